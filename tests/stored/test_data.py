"""The data of replicas, entities, ``kactors etcd`` and ``kactors up``."""

import asyncio
import json
from datetime import UTC, datetime, timedelta

import pytest
import trio  # noqa: TID251 - processes are live
from click.testing import CliRunner

from kactors.actors import LiveWorld
from kactors.cli.main import main as kactors
from kactors.client import HostRequester
from kactors.cluster import connect_to_cluster
from kactors.cluster.live.data_directory import DataDirectory
from kactors.cluster.live.settings import free_endpoints
from kactors.entities.placement import key_of, shard_of
from kactors.entities.replicated_store import GetDue
from kactors.etcd.client.client import EtcdClient
from kactors.etcd.messages import Range
from kactors.etcd.server.config import MemberConfig
from kactors.etcd.server.member import EtcdMember
from kactors.replication import LiveDisk
from kactors.transport.envelope import Address
from kactors.transport.tls import load_certificate
from tests.cluster.live.running import up
from tests.stored.files import each_stored, unpacked
from tests.stored.project import accounts, replicas
from tests.stored.project.accounts import Account, Deposit

pytestmark = pytest.mark.live

IDS = [f"{number:02}" for number in range(1, 13)]


@each_stored("replicas.tar.xz")
def test_a_replica_has_its_state_and_takes_further_commands(file, tmp_path):
    values = asyncio.run(replicas.append(unpacked(file, tmp_path), ["more"]))
    assert values == [*replicas.VALUES, "more"]


async def check_accounts(client, *, has_events):
    assert await client.ids(Account) == IDS
    for one in IDS:
        assert await client.ref(Account, one).request(Deposit(0)) == int(one)
    assert await client.ref(Account, "12").request(Deposit(100)) == 112
    first_event = await anext(client.ref(Account, "12").subscribe(0))
    assert first_event == (1, 12 if has_events else 100)


@each_stored("entities.tar.xz")
def test_entities_have_their_states_events_and_reminders(file, tmp_path):
    keys = [key_of("Account", one) for one in IDS]

    async def main():
        async with accounts.bank(unpacked(file, tmp_path)) as client:
            reminded = await client._views.group.query(
                GetDue(list(map(shard_of, keys)), 1 << 62, 99)
            )
            assert set(reminded) == set(keys)
            await check_accounts(client, has_events=file.parent.name != "0.3.0")

    asyncio.run(main())


@each_stored("entities.backup")
def test_a_backup_of_entities_is_restored(file, tmp_path):
    async def main():
        async with accounts.bank(tmp_path) as client:
            await client.restore(file)
            await check_accounts(client, has_events=True)

    asyncio.run(main())


@pytest.mark.parametrize("from_snapshot", [False, True])
@each_stored("etcd.tar.xz")
def test_etcd_has_its_keys_and_their_history(file, from_snapshot, tmp_path):
    data = unpacked(file, tmp_path)
    if from_snapshot:
        data = tmp_path / "restored"
        restore = ["etcdctl", "snapshot", "restore", str(tmp_path / "etcd.snapshot")]
        member = ["--name", "a", "--data-dir", str(data), "--initial-cluster", "a=127.0.0.1:1"]
        assert CliRunner().invoke(kactors, [*restore, *member]).exit_code == 0
    config = MemberConfig(name="a", initial=(("a", "actor://a/etcd"),), tick_seconds=0.01)

    async def read(system):
        client = EtcdClient(HostRequester(system), [Address("a", "etcd")])
        return [await client.range(Range(b"key", b"kez", revision=one)) for one in (0, 7)]

    async def main():
        with LiveDisk(data) as disk:
            async with LiveWorld() as world:
                world.add_host("a", disk=disk).deploy(lambda: EtcdMember(config), "etcd")
                return await world.call("a", read)

    now, before = ({kv.key: kv.value for kv in answer.kvs} for answer in asyncio.run(main()))
    assert before == {b"key%d" % number: b"value%d" % number for number in range(1, 7)}
    assert now == {key: value for key, value in before.items() if key != b"key2"}


@pytest.mark.slow
@each_stored("up.tar.xz")
def test_a_cluster_comes_up_with_its_objects(file, tmp_path):
    data = unpacked(file, tmp_path)
    tomorrow = datetime.now(UTC) + timedelta(days=1)  # noqa: TID251 - the cluster is live
    if load_certificate(data / "pki" / "ca.crt").not_valid_after_utc < tomorrow:
        for certificate in data.rglob("*.crt"):
            certificate.unlink()  # `kactors up` renews an authority only if it is missing
    settings = json.loads((data / "cluster.json").read_text())
    master, node, https = free_endpoints(3, str(data))
    settings["endpoints"] = {"m1": master, "n1": node}
    if "https" in settings:
        settings["https"] = {"m1": https}
    (data / "cluster.json").write_text(json.dumps(settings))

    async def main():
        async with up(data) as cluster:
            await cluster.until_ready()
            async with connect_to_cluster(DataDirectory(data), "client-0") as (_, client):
                web = await client.resource("deployments").get("web", "default")
                service = await client.resource("services").get("web", "default")
            assert await cluster.stop() == 0
        assert web["spec"]["template"]["spec"]["containers"][0]["image"] == "web:1"
        assert web["spec"]["replicas"] == 1
        assert service["spec"]["selector"] == {"app": "web"}

    trio.run(main)
