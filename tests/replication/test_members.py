"""Founding a group, changing its members, and replacing lost disks."""

from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from kactors.actors import System
from kactors.actors.live_world import LiveWorld
from kactors.faults import At, For, Isolate, Reboot
from kactors.replication import (
    ClusterUnavailable,
    MembershipRefused,
    OutcomeUnknown,
    Replica,
    ReplicaClient,
    ReplicaConfig,
)
from kactors.replication.membership import keeps_majority
from kactors.storage.live_disk import LiveDisk
from kactors.transport import UnixTransport
from kactors.transport.latency import Constant
from kactors.transport.link import LinkRule
from tests.loops import run_on_loop
from tests.replication.group import HOSTS, Group, Journal
from tests.seeds import for_seeds


@pytest.mark.slow
def test_all_members_are_replaced_and_the_client_follows() -> None:
    group = Group()
    for old, new in zip(HOSTS, "def", strict=True):
        for number in range(10):
            group.apply(number)
        group.deploy(new, members=tuple(group.voters()))
        group.call(group.client.add_member, new)
        group.call(group.client.remove_member, old)
        group.world.crash(old)
    assert group.voters() == ["d", "e", "f"]
    assert group.query() == list(range(10)) * 3


def test_a_new_replica_that_lists_itself_waits_to_be_added(
    caplog: pytest.LogCaptureFixture,
) -> None:
    group = Group()
    group.apply("line")
    group.deploy("d", members=(*HOSTS, "d"))
    group.world.run_for(10)
    assert caplog.text.count("call add_member('d')") == 1
    group.call(group.client.add_member, "d")
    group.call(group.client.add_member, "d")
    assert group.voters() == [*HOSTS, "d"]
    assert group.replicas["d"].machine.lines == ["line"]


def test_an_address_survives_snapshots_and_restarts_and_leaves_with_its_member() -> None:
    def addresses() -> list[str | None]:
        return [member.address for member in group.call(group.client.members)]

    group = Group()
    group.deploy("d")
    group.call(group.client.add_member, "d", "10.0.0.4:7000")
    group.call(group.client.add_member, "a", "10.0.0.1:7000")
    for number in range(20):
        group.apply(number)
    for host in group.replicas:
        group.world.crash(host)
        group.restart(host)
    assert addresses() == ["10.0.0.1:7000", None, None, "10.0.0.4:7000"]
    group.call(group.client.remove_member, "d")
    group.lose_disk("d")
    group.call(group.client.add_member, "d")
    assert addresses() == ["10.0.0.1:7000", None, None, None]


@pytest.mark.slow
@pytest.mark.live
def test_members_and_clients_reach_a_host_that_only_the_group_knows(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)  # the path of a socket must be short
    config = ReplicaConfig(election_seconds=0.2)

    def add_host(world: LiveWorld, name: str):
        options = {"host": name, "listen": f"unix:{name}.sock", "peers": {"a": "unix:a.sock"}}
        disk = stack.enter_context(LiveDisk(name))
        return world.add_host(
            name, lambda life: UnixTransport(incarnation=life, **options), disk=disk
        )

    async def main() -> None:
        async with LiveWorld(faults=True) as world:
            for name in "abc":
                add_host(world, name).deploy(lambda: Replica(Journal, ["a"], config), "journal")
            admin, user = (ReplicaClient(add_host(world, n).system, "journal", ["a"]) for n in "xy")
            with pytest.raises(MembershipRefused, match="unix:"):
                await admin.add_member("b", "no address")
            for name in "bc":
                await admin.add_member(name, f"unix:{name}.sock")
            await user.apply("first")
            await admin.remove_member("a")
            world.hosts["a"].machine.crash()
            assert await user.apply("second") == 1

    with ExitStack() as stack:
        run_on_loop("asyncio", main)


def test_a_member_without_a_replica_gets_no_vote_and_can_be_removed() -> None:
    group = Group()
    group.world.add_host("empty")
    with pytest.raises(OutcomeUnknown, match="is its replica deployed"):
        group.call(group.client.add_member, "empty", timeout=5)
    assert group.voters() == list(HOSTS)
    group.call(group.client.remove_member, "empty")
    assert len(group.call(group.client.members)) == 3


def test_a_removal_that_would_stop_the_group_is_refused() -> None:
    group = Group()
    leader = group.leader()
    down, other = (host for host in HOSTS if host != leader)
    group.world.crash(down)
    group.world.run_for(2)
    with pytest.raises(MembershipRefused, match="would not be a majority"):
        group.call(group.client.remove_member, other)
    with pytest.raises(MembershipRefused, match="'x' is no member; the members are a, b, c"):
        group.call(group.client.remove_member, "x")
    alone = Group(hosts=("a",))
    with pytest.raises(MembershipRefused):
        alone.call(alone.client.remove_member, "a")


def test_a_host_that_is_added_again_with_its_old_disk_says_what_to_do(
    caplog: pytest.LogCaptureFixture,
) -> None:
    group = Group()
    group.call(group.client.remove_member, "c")
    with pytest.raises(OutcomeUnknown):
        group.call(group.client.add_member, "c", timeout=5)
    assert "delete the replica's directory" in caplog.text
    group.lose_disk("c")
    group.call(group.client.add_member, "c")
    assert group.voters() == list(HOSTS)


@pytest.mark.slow
@for_seeds(range(3))
def test_every_disk_can_be_lost_in_turn(seed: int) -> None:
    group = Group(seed)
    for host in HOSTS:
        group.apply(host)
        group.lose_disk(host)
        group.world.run_for(10)
    assert group.voters() == list(HOSTS)
    assert group.query() == list(HOSTS)


def lose_the_only_reachable_copy() -> object:
    """Commit a line on two replicas; one loses its disk, the other is cut off. Return a query."""
    group = Group()
    leader = group.leader()
    behind, wiped = (host for host in HOSTS if host != leader)
    group.world.crash(behind)
    group.apply("acknowledged")
    group.world.inject(Isolate(leader, start=At(0), end=For(20)))
    group.restart(behind)
    group.lose_disk(wiped)
    return group.query(timeout=60)


@pytest.mark.slow
def test_a_replica_that_has_lost_its_disk_elects_nobody() -> None:
    assert lose_the_only_reachable_copy() == ["acknowledged"]


def test_a_new_group_says_for_whom_it_waits() -> None:
    group = Group()
    group.world.crash("c")
    with pytest.raises(ClusterUnavailable, match="all members are up, and c did not answer"):
        group.apply("line", timeout=10)
    group.restart("c")
    assert group.apply("line") == 0


def test_first_members_with_different_lists_do_not_start(caplog: pytest.LogCaptureFixture) -> None:
    group = Group(hosts=("a",))
    group.deploy("x", members=("x", "y"))
    group.deploy("y", members=("x", "y", "z"))
    group.world.run_for(10)
    assert "give all first members the same list" in caplog.text
    assert not group.replicas["x"].leads
    assert not group.replicas["y"].leads


@pytest.mark.slow
@for_seeds(range(40))
def test_a_loss_of_power_at_any_moment_of_the_founding_does_no_harm(seed: int) -> None:
    group = Group(seed)
    for position, host in enumerate(HOSTS):
        moment = 0.0005 * (seed + position) + 0.1 * (seed % 2)
        group.world.inject(Reboot(host, start=At(moment), end=For(0.001)))
    assert group.apply("line") == 0
    assert group.voters() == list(HOSTS)


@pytest.mark.parametrize("leads", [False, True])
def test_a_member_that_has_just_crashed_does_not_count_for_a_removal(leads: bool) -> None:
    group = Group()
    down = next(host for host in HOSTS if (host == group.leader()) == leads)
    group.apply("first")
    group.world.crash(down)
    other = next(host for host in HOSTS if host not in (down, group.leader()))
    with pytest.raises(MembershipRefused, match="would not be a majority"):
        group.call(group.client.remove_member, other)
    assert group.apply("second") == 1


def test_a_voter_that_has_lost_its_disk_does_not_count_for_a_removal() -> None:
    group = Group()
    raft = group.replicas[group.leader()]._driver.raft
    wiped, other = raft.others
    group.lose_disk(HOSTS[wiped - 1])
    assert group.world.run_until(lambda: raft.progress[wiped].recovering, timeout=5)
    assert not keeps_majority(raft, other)


def test_the_only_founder_does_not_serve_a_second_group_after_losing_its_disk(
    caplog: pytest.LogCaptureFixture,
) -> None:
    group = Group(hosts=("a",))
    for host in "bc":
        group.deploy(host)
        group.call(group.client.add_member, host)
    assert "would found a second group" in caplog.text
    group.apply("line")
    group.lose_disk("a")
    group.world.run_for(5)
    assert "has founded a second group" in dict(group.world.given_up)["a"]
    assert group.query() == ["line"]


def test_a_session_of_an_earlier_group_is_not_taken_for_one_of_the_present() -> None:
    group = Group(hosts=("a",))
    for number in range(3):
        group.apply(number)
    group.lose_disk("a")
    newer = group.new_client()
    group.call(newer.apply, "first")
    group.apply("second")
    group.call(newer.apply, "third")
    assert group.query() == ["first", "second", "third"]


def test_a_member_is_removed_although_a_tick_outlasts_the_clients_attempt() -> None:
    group = Group(config=ReplicaConfig(election_seconds=12))
    follower = next(host for host in HOSTS if host != group.leader())
    group.call(group.client.remove_member, follower)
    assert follower not in group.voters()


def delete_log(group: Group, host: str) -> None:
    async def delete(system: System) -> None:
        disk = system.host.disk
        for name in await disk.list("replica-journal/wal"):
            await disk.delete(f"replica-journal/wal/{name}")
        await disk.sync_directory("replica-journal/wal")

    group.world.call(host, delete)
    group.world.crash(host)
    group.restart(host)
    group.world.run_for(3)


def test_a_replica_that_has_lost_only_its_log_joins_but_founds_no_group() -> None:
    three, alone = Group(), Group(hosts=("a",))
    for group in (three, alone):
        group.apply("line")
        delete_log(group, "a")
    assert three.replicas["a"].machine.lines == ["line"]
    with pytest.raises(ClusterUnavailable, match="its disk has no log"):
        alone.query(timeout=1)


def _founding_of(group: Group, host: str) -> Any:
    startup = getattr(group.replicas.get(host), "_startup", None)
    return startup and startup.founding


def test_a_first_member_that_missed_the_founding_needs_only_one_founder() -> None:
    group = Group()
    founding_of = partial(_founding_of, group)
    assert group.world.run_until(
        lambda: any(founding_of(host) and founding_of(host).founders for host in HOSTS), timeout=5
    )
    late = next(host for host in HOSTS if not founding_of(host).founders)
    group.world.crash(late)
    assert group.apply("first") == 0
    group.world.crash(next(host for host in HOSTS if host != late))
    group.restart(late)
    assert group.apply("second") == 1


def test_a_late_answer_from_a_new_disk_founds_no_second_group() -> None:
    """While b's first question is on its way to c, the others found a group and c loses it."""
    group = Group(config=ReplicaConfig(election_seconds=0.05))
    world = group.world
    world.crash("b")
    world.run_for(1.05)  # the others are about to ask again
    world.network.rules.set("slow", "b", "c", LinkRule(latency=Constant(0.9), reorder=1.0))
    group.restart("b")
    assert world.run_until(lambda: _founding_of(group, "b"), timeout=1)
    world.run_for(0.001)
    world.network.rules.clear("slow")
    assert group.call(group.new_client(("a",)).apply, "first", timeout=0.5) == 0
    world.crash("a")
    group.lose_disk("c")
    with pytest.raises(ClusterUnavailable):
        group.query(timeout=5)
    assert not _founding_of(group, "c").founders
