"""Commands are applied exactly once, and queries are linearizable, under any faults."""

from contextlib import suppress

import pytest
from hypothesis import example, given, settings

from kactors.faults import (
    At,
    Cut,
    DiskReadError,
    FaultPlan,
    For,
    LoseDisk,
    Partition,
    Reboot,
    SlowDisk,
)
from kactors.replication import ClusterUnavailable, OutcomeUnknown
from kactors.runtime import current_time, open_nursery, sleep
from kactors.testing.actors import fault_plans, seeds
from kactors.testing.actors.strategies import KINDS
from kactors.testing.mutants import Edit, edited
from tests.replication.group import HOSTS, Group
from tests.replication.test_members import lose_the_only_reachable_copy
from tests.seeds import usually

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("faults_may_miss")]

SECONDS = 10
#: Two lost disks stop a group for good, and two slowdowns of one disk multiply to many minutes.
SURVIVABLE = [kind for kind in KINDS if kind not in (LoseDisk, SlowDisk)]


def check_journal(seed: int, plan: FaultPlan) -> None:
    """Write with three clients and read at each replica during the faults; check every answer."""
    group = Group(seed)
    group.apply("first")
    group.world.inject(plan)
    positions: dict[str, int] = {"first": 0}
    refused: list[str] = []
    reads: list[list[str]] = []

    async def work(name: str) -> None:
        writer = group.new_client(timeout=4)
        end, number = current_time() + SECONDS, 0
        while current_time() < end:
            line, number = f"{name}{number}", number + 1
            newest = max(positions.values())
            try:
                positions[line] = await writer.apply(line)
                assert positions[line] > newest, "a later command comes later in the journal"
            except ClusterUnavailable:
                refused.append(line)
            except OutcomeUnknown:
                pass
            await sleep(0.3)

    async def read(host: str) -> None:
        end = current_time() + SECONDS
        while current_time() < end:
            newest = max([*positions.values(), *(len(lines) - 1 for lines in reads)])
            with suppress(ClusterUnavailable):
                reads.append(await group.new_client(hosts=(host,), timeout=1).query())
                assert len(reads[-1]) > newest, "a query sees all that was answered before it"
            await sleep(0.5)

    async def everybody() -> None:
        async with open_nursery() as nursery:
            for host in HOSTS:
                nursery.start_soon(work, host)
                nursery.start_soon(read, host)

    group.call(everybody)
    group.apply("last")
    group.world.run_for(5)
    journal = group.query()
    assert len(journal) == len(set(journal)), "no command is applied twice"
    assert {line: journal.index(line) for line in positions} == positions
    assert not set(refused) & set(journal)
    assert all(lines == journal[: len(lines)] for lines in reads)
    assert all(group.replicas[host].machine.lines == journal for host in HOSTS)


@settings(max_examples=usually(10, nightly=20), derandomize=True)
@given(seeds(), fault_plans([*HOSTS], kinds=SURVIVABLE, seconds=SECONDS))
@example(  # kinds that ten plans may lack
    0,
    FaultPlan([Reboot("a", start=At(1), end=For(1)), DiskReadError("a", start=At(1), end=For(4))]),
)
def test_faults_of_networks_hosts_and_disks_break_no_promise(seed: int, plan: FaultPlan) -> None:
    check_journal(seed, plan)


def planted(module: str, name: str, before: str, after: str):
    return edited(Edit(f"kactors.replication.{module}", name, before, after))()


LOST_ANSWERS = FaultPlan(
    [Cut(host, "client", one_way=True, start=At(1), end=For(3)) for host in HOSTS]
)


def test_the_check_objects_to_a_command_that_is_applied_twice() -> None:
    check_journal(0, LOST_ANSWERS)
    with (
        planted("state", "ReplicatedState.submit", "not in session.results", ">= 0"),
        pytest.raises(AssertionError, match="applied twice"),
    ):
        check_journal(0, LOST_ANSWERS)


@pytest.mark.filterwarnings("ignore::kactors.faults.UntestedWarning")  # the bug may end it early
def test_the_check_objects_to_a_stale_read() -> None:
    plan = FaultPlan([Partition((("a",), ("b", "c")), start=At(1), end=For(7))])
    check_journal(0, plan)
    barrier = "await self._running_driver().read_barrier()"
    with (
        planted("replica", "Replica.on_query", barrier, "pass"),
        pytest.raises(ExceptionGroup) as failure,
    ):
        check_journal(0, plan)
    assert failure.group_contains(AssertionError, match="a query sees all")


def test_a_replica_that_took_its_old_place_with_a_new_disk_would_lose_a_command() -> None:
    trusting = "if False and any(_excludes("
    by_name = "founding.hosts.index(self._actor.host.name)"
    with (
        planted("startup", "Startup._find_founders", "if any(_excludes(", trusting),
        planted("startup", "Startup._found", "founding.founders.index(founding.disk)", by_name),
    ):
        assert lose_the_only_reachable_copy() == []
