"""Stores run as they are, and broken promises are found."""

import re
import shutil
import subprocess
from pathlib import Path

import attrs
import pytest
from click.testing import CliRunner

from kactors.cli.main import main
from kactors.faults import At, FaultPlan, For, Partition
from kactors.testing.stores import BrokenPromise, Store, StoreError
from kactors.testing.stores.calibration import check_store
from kactors.testing.stores.ready_made import READY_MADE
from kactors.testing.stores.run import Schedule, StoreSubject
from kactors.testing.stores.store import load_store
from tests.guides.programs import TUTORIAL, with_diffs
from tests.programs.native.conftest import Compile

DOCS = Path(__file__).parents[3] / "docs"
GUIDE = DOCS / "guides" / "stores"
PAGE = (TUTORIAL / "stores.md").read_text(encoding="utf-8")
CUT = Partition((("m1",), ("m2", "m3")), start=At(1), end=For(5))
SCHEDULE = Schedule(1, FaultPlan((CUT,)), 4, 6.0)

needs_etcd = pytest.mark.skipif(not shutil.which("etcd"), reason="apt-get install etcd-server")
needs_redis = pytest.mark.skipif(
    not shutil.which("redis-sentinel"), reason="apt-get install redis-server redis-sentinel"
)


def replayed() -> tuple[int, str]:
    """Run the guide's replay file on the store in the current folder."""
    command = ["replay", str(GUIDE / "stale.json"), "--subject", str(GUIDE / "store.py")]
    result = CliRunner().invoke(main, command)
    return result.exit_code, result.output


@pytest.fixture(scope="module")
def servers(go_program: Compile, tmp_path_factory: pytest.TempPathFactory) -> tuple[Path, Path]:
    """Return the server of the guide, and the same one as the guide mends it."""
    source = (GUIDE / "main.go").read_text(encoding="utf-8")
    mended = tmp_path_factory.mktemp("mended") / "mended.go"
    mended.write_text(with_diffs(source, PAGE), encoding="utf-8")
    return go_program(GUIDE / "main.go"), go_program(mended)


@pytest.mark.slow
def test_the_guides_server_answers_stale_reads_until_it_is_mended(
    servers: tuple[Path, Path], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    shutil.copy(servers[0], "server")

    status, output = replayed()

    assert status == 1
    assert "not linearizable" in output
    assert repr(CUT) in output

    shutil.copy(servers[1], "server")

    status, output = replayed()

    assert status == 0, output


@pytest.mark.slow
@pytest.mark.nightly
def test_a_hunt_finds_the_stale_read_and_its_replay_passes_with_the_fix(
    servers: tuple[Path, Path], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    shutil.copy(servers[0], "server")

    found = CliRunner().invoke(main, ["store", str(GUIDE / "store.py"), "-j1", "--no-shrink"])

    assert found.exit_code == 1
    assert "not linearizable: no order of the operations explains this answer" in found.output

    shutil.copy(servers[1], "server")
    (saved,) = Path("replays").glob("*.json")

    assert "No promise was broken." in CliRunner().invoke(main, ["replay", str(saved)]).output


def test_the_guide_shows_the_store_file_that_is_tested() -> None:
    source = (GUIDE / "store.py").read_text(encoding="utf-8")

    assert source[source.index("from urllib") :] in PAGE


@pytest.mark.slow
@needs_etcd
def test_etcd_is_linearizable_and_a_run_repeats() -> None:
    subject = StoreSubject(READY_MADE["etcd"])

    first, again = subject.run(SCHEDULE), subject.run(SCHEDULE)

    assert first.violation is None
    assert first.answered > 10
    assert again.history == first.history


@pytest.mark.slow
@needs_etcd
def test_serializable_reads_of_etcd_are_stale() -> None:
    """About half of the seeds have a client that reads from the member that is cut off."""
    subject = StoreSubject(READY_MADE["etcd-serializable"])

    kinds = (subject.run(attrs.evolve(SCHEDULE, seed=seed)).kind for seed in range(1, 8))

    assert "linearizable" in kinds


@pytest.mark.slow
@needs_etcd
def test_etcd_revokes_leases_that_are_kept_alive() -> None:
    """The schedule is that of the page about bugs in public programs."""
    about = subprocess.run(["etcd", "--version"], capture_output=True, text=True, check=True)
    if "3.4.23" not in about.stdout:
        pytest.skip("later versions keep the leases")
    schedule = Schedule.from_json((DOCS / "found" / "etcd_leases.json").read_text())

    outcome = StoreSubject(load_store(DOCS / "found" / "etcd_leases.py")).run(schedule)

    assert outcome.kind == "client"
    assert "after m1 has renewed it" in (outcome.violation or "")


@pytest.mark.slow
@needs_redis
def test_a_failover_of_redis_loses_acknowledged_writes() -> None:
    store = attrs.evolve(READY_MADE["redis-sentinel"], recovery=16.0)
    long_cut = attrs.evolve(CUT, end=For(8))

    outcome = StoreSubject(store).run(Schedule(1, FaultPlan((long_cut,)), 2, 9.0))

    assert outcome.kind == "durable"


class Client:
    """A client whose store does not exist."""

    def __init__(self, member: str) -> None:
        self.member = member

    def read(self, key: str) -> str | None:
        raise ConnectionError(f"{self.member} has no {key}")

    def write(self, key: str, value: str) -> None:
        raise ConnectionError(f"{self.member} has no {key} for {value}")


class StrictClient(Client):
    """A client that finds a broken promise at once."""

    def read(self, key: str) -> str | None:
        raise BrokenPromise(f"{key} is gone")

    def write(self, key: str, value: str) -> None:
        pass


class MistakenClient(Client):
    """A client that returns bytes."""

    def read(self, key: str) -> str | None:
        return key.encode()  # type: ignore[return-value]

    def write(self, key: str, value: str) -> None:
        pass


def test_a_store_that_does_not_work_is_told_before_the_hunt() -> None:
    store = Store(members={"m1": "sh -c 'echo no port; sleep 1000'"}, client=Client)

    with pytest.raises(StoreError, match=r"(?s)without faults.*m1 has no.*no port"):
        check_store(store)


def test_a_promise_that_the_client_checks_ends_the_run() -> None:
    store = Store(members={"m1": "sleep 1000"}, client=StrictClient, faults=("disk",))

    outcome = StoreSubject(store).run(Schedule(1, FaultPlan(), 1))

    assert outcome.kind == "client"
    assert re.fullmatch(r"client-0: \w+ is gone", outcome.violation or "")


def test_a_mistake_in_a_client_is_no_fault_of_the_store() -> None:
    store = Store(members={"m1": "sleep 1000"}, client=MistakenClient)

    with pytest.raises(StoreError, match=r"read has returned b'.+': return a string"):
        check_store(store)


def test_a_missing_program_is_named() -> None:
    with pytest.raises(StoreError, match=r"m1: './missing' is neither a command"):
        check_store(Store(members={"m1": "./missing"}, client=Client))
