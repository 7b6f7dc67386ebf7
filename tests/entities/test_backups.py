"""Listings, backups and restores, and the end of a deleted entity's bytes."""

import stat
from functools import partial
from hashlib import sha256
from types import SimpleNamespace

import msgpack
import pytest
from hypothesis import given
from hypothesis import strategies as st

from kactors.actors import LiveWorld
from kactors.entities import (
    ClusterUnavailable,
    EntityClient,
    EntityConfigError,
    OutcomeUnknown,
    PostgresStore,
    backup,
    deploy_entities,
    store,
)
from kactors.entities.backup import BackupError
from kactors.entities.replicated_store import ReplicatedStore
from kactors.replication import LiveDisk, ReplicaConfig, SnapshotPolicy
from kactors.runtime import sleep, sleep_forever
from tests.entities.notebooks import (
    MEMBERS,
    Append,
    Notebook,
    Read,
    Schedule,
    Site,
    tables,
    together,
)
from tests.entities.scripts import pass_five_minutes
from tests.entities.test_live import LOOPS
from tests.entities.test_record import RECORD

pytestmark = pytest.mark.slow

IDS = ["", "ä/:", "1", "10", "2", "B", "a"]


@pytest.fixture(autouse=True)
def _small_pages(monkeypatch):
    monkeypatch.setattr(store, "PAGE_ROWS_MAX", 2)


@pytest.fixture
def site():
    site = Site()
    for entity_id in reversed(IDS):
        site.ask(Append(f"<{entity_id}>"), entity_id)
    return site


@pytest.fixture
def path(site, tmp_path):
    assert site.run(site.client.backup, tmp_path / "backup") == len(IDS)
    return tmp_path / "backup"


def ids(site, kind=Notebook, **options):
    return site.run(partial(site.client.ids, kind, **options))


def file_of(*blocks):
    """Return a backup in format 1."""
    data, checksum = b"kactors entities backup 1\n", b""
    for body in map(msgpack.packb, blocks):
        checksum = sha256(checksum + body).digest()
        data += len(body).to_bytes(4) + body + checksum
    return data


def test_pages_of_ids_are_full_and_leave_out_deleted_entities(site):
    site.ask(Read(), "only read")
    assert ids(site) == IDS
    for entity_id in IDS[1:4]:
        site.run(site.client.ref(Notebook, entity_id).delete)
    assert ids(site, limit=3) == ["", "2", "B"]
    assert ids(site, after="", limit=1) == ["2"]
    assert ids(site, after="B", limit=3) == ["a"]
    with pytest.raises(EntityConfigError, match="at least 1"):
        ids(site, limit=0)


def test_a_file_in_format_1_is_restored_and_similar_kinds_are_listed_apart(tmp_path):
    site, kinds = Site(), ["A", "A9", "A9ü", "AA", "A_"]
    rows = {f"{kind}:{number}": RECORD for number, kind in enumerate(kinds)}
    (tmp_path / "backup").write_bytes(file_of({"": b""}, rows, {}))
    assert site.run(site.client.restore, str(tmp_path / "backup")) == 5
    assert [ids(site, kind) for kind in (*kinds, "B")] == [["0"], ["1"], ["2"], ["3"], ["4"], []]


def test_a_damaged_record_is_restored_as_it_is_but_a_later_format_is_refused(tmp_path, caplog):
    site, path = Site(), tmp_path / "backup"
    path.write_bytes(file_of({"": b""}, {"A:1": RECORD, "A:2": b"\x63"}, {}))
    with pytest.raises(BackupError, match="format 99"):
        site.run(site.client.restore, path)
    rows = {"A:1": RECORD, "A:2": RECORD[:-1]}
    path.write_bytes(file_of({"": b""}, rows, {}))
    assert site.run(site.client.restore, path) == 2
    assert tables(site).data["A:2"] == RECORD[:-1]
    assert ids(site, "A") == ["1", "2"]
    assert caplog.text.count("the record of A:2 was damaged before the backup") == 1


def test_a_restore_brings_back_states_and_reminders_and_fences_activations(site, path):
    site.ask(Schedule("!", 10))
    site.run(site.client.backup, path)
    assert stat.S_IMODE(path.stat().st_mode) == 0o600
    new = Site()
    assert new.ask(Read(), "2") == new.ask(Read(), "a") == ""
    assert new.run(new.client.restore, path) == len(IDS)
    assert (new.ask(Read(), "2"), new.ask(Append("+"), "a")) == ("<2>", "<a>+")
    new.world.run_for(15)
    assert new.ask(Read()) == "<1>!"
    with pytest.raises(BackupError, match="already has entities"):
        new.run(new.client.restore, path)
    assert new.ask(Read(), "a") == "<a>+"


def test_a_backup_without_rows_keeps_the_floor(site, tmp_path):
    path, data, new = tmp_path / "backup", file_of({"": RECORD}, {}), Site()
    path.write_bytes(data)
    with pytest.raises(BackupError, match="already has entities"):
        site.run(site.client.restore, path)
    assert new.run(new.client.restore, path) == new.run(new.client.backup, path) == 0
    assert path.read_bytes() == data


def test_nobody_sees_an_interrupted_restore_and_only_its_file_completes_it(path, monkeypatch):
    new, restore, other = Site(), ReplicatedStore.restore, path.with_name("other")
    other.write_bytes(file_of({"": b""}, {"A:1": RECORD}, {}))

    async def only_first(self, mark, floor, rows):
        return await (restore(self, mark, floor, rows) if floor else sleep_forever())

    with monkeypatch.context() as patch:
        patch.setattr(ReplicatedStore, "restore", only_first)
        with pytest.raises(OutcomeUnknown, match="Restore the same file again"):
            new.run(new.client.restore, path)
    assert len(tables(new).data) == 2
    client = EntityClient(new.world.hosts["client"].system, MEMBERS, timeout=1)
    read = partial(client.ref(Notebook, "a").request, Read())
    for error in together(new, read, partial(client.ids, Notebook), partial(client.backup, path)):
        assert "is being restored" in str(error)
    assert sorted(path.parent.iterdir()) == [path, other]
    with pytest.raises(BackupError, match="another backup"):
        new.run(new.client.restore, other)
    assert new.run(new.client.restore, path) == len(IDS)
    assert ids(new) == IDS


def test_each_step_of_a_restore_may_lose_its_answer(path, monkeypatch):
    new, restore, seen = Site(), ReplicatedStore.restore, set()

    async def lossy(self, *step):
        result = await restore(self, *step)
        if step not in seen:
            seen.add(step)
            raise ConnectionResetError
        return result

    monkeypatch.setattr(ReplicatedStore, "restore", lossy)
    assert new.run(new.client.restore, path) == len(IDS)
    assert ids(new) == IDS


def test_a_long_backup_whose_host_falls_silent_begins_again_with_another(site, path, monkeypatch):
    complete, export = path.read_bytes(), ReplicatedStore.export

    async def hanging(self, write):
        monkeypatch.setattr(ReplicatedStore, "export", export)
        await export(self, write)
        for number in range(8):
            await sleep(4)
            await write([store.Row(f"A:{number}", 1, RECORD)])
        await sleep_forever()

    monkeypatch.setattr(ReplicatedStore, "export", hanging)
    assert site.run(site.client.backup, path) == len(IDS)
    assert path.read_bytes() == complete


def test_a_member_without_a_majority_gives_no_old_list(site):
    for host in MEMBERS[:2]:
        site.world.hosts[host].machine.crash()
    with pytest.raises(ClusterUnavailable, match="no answer from the store"):
        ids(site)


def test_a_store_without_the_methods_is_named(site, path, monkeypatch):
    client = site.client
    calls = {
        "scan": (client.ids, "A"),
        "export": (client.backup, path),
        "restore": (client.restore, path),
    }
    for method, call in calls.items():
        monkeypatch.delattr(ReplicatedStore, method)
        with pytest.raises(EntityConfigError, match=f"ReplicatedStore has no method {method}"):
            site.run(*call)


def check(path, data):
    """Restore some bytes with a client that raises `AttributeError` once it needs a host."""
    path.write_bytes(data)
    backup.restore(SimpleNamespace(system=SimpleNamespace(is_simulated=True)), path, 1).send(None)


def test_every_cut_and_every_changed_byte_is_refused_before_a_host_is_asked(tmp_path):
    data = file_of({"": b""}, {"A:1": RECORD}, {})
    for at, byte in enumerate(data):
        for damaged in (data[:at], data[:at] + bytes([byte ^ 1]) + data[at + 1 :], data + b"\n"):
            with pytest.raises(BackupError):
                check(tmp_path / "backup", damaged)
    with pytest.raises(BackupError, match="format 2: upgrade"):
        check(tmp_path / "backup", data.replace(b"1\n", b"2\n"))


VALUES = st.sampled_from(["", "A:1", RECORD, RECORD[:-1], b"\2", None, 1]) | st.binary() | st.text()


@given(block=VALUES | st.dictionaries(VALUES, VALUES))
def test_a_block_of_something_else_is_refused_despite_its_checksum(tmp_path_factory, block):
    path = tmp_path_factory.getbasetemp() / "generated backup"
    for blocks in ([block], [{"": b""}, block]):
        with pytest.raises(BackupError):
            check(path, file_of(*blocks, {"no kind": RECORD}, {}))


@pytest.mark.live
def test_a_live_backup_moves_entities_to_postgres_and_back(server, tmp_path):
    path = tmp_path / "backup"

    async def main(number, factory):
        with LiveDisk(tmp_path / str(number)) as disk:
            async with LiveWorld() as world:
                host, quick = world.add_host("a", disk=disk), ReplicaConfig(election_seconds=0.2)
                deploy_entities(host, [Notebook], ["a"], store=factory, replicas=quick)
                client = EntityClient(host.system, ["a"])
                if number:
                    assert await client.restore(path) == len(IDS)
                for entity_id in IDS:
                    text = await client.ref(Notebook, entity_id).request(Append("x" * 100_000))
                    assert len(text) == 100_000 * (number + 1)
                assert await client.ids(Notebook) == IDS
                assert await client.backup(path) == len(IDS)

    LOOPS["trio"](partial(main, 0, None))
    LOOPS["asyncio"](partial(main, 1, partial(PostgresStore, server.dsn)))
    LOOPS["trio"](partial(main, 2, None))


def test_a_deleted_entitys_bytes_leave_the_disks_with_the_second_snapshot():
    site = Site(replicas=ReplicaConfig(snapshots=SnapshotPolicy(entries=40)))
    two_snapshots = 2 * 40 / 4 + 2  # each of four hosts adds an entry in a second

    def is_on_disk(text):
        disks = [site.world.hosts[name].machine.disk for name in MEMBERS]
        return any(text in disk.content(name) for disk in disks for name in disk.paths())

    site.ask(Append("a secret"), "private-id")
    site.world.run_for(two_snapshots)
    site.ask(Append("."), "private-id")
    site.run(site.client.ref(Notebook, "private-id").delete)
    assert is_on_disk(b"a secret")
    site.world.run_for(two_snapshots)
    assert not is_on_disk(b"a secret")
    assert is_on_disk(b"private-id")
    pass_five_minutes(site)
    site.world.run_for(two_snapshots)
    assert not is_on_disk(b"private-id")
    assert not tables(site).keys
