"""Founding a group, changing its members, and replacing lost disks."""

import pytest

from kactors.faults import At, For, Isolate, Reboot
from kactors.replication import ClusterUnavailable, MembershipRefused, OutcomeUnknown
from tests.replication.group import HOSTS, Group
from tests.seeds import for_seeds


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


@for_seeds(range(40))
def test_a_loss_of_power_at_any_moment_of_the_founding_does_no_harm(seed: int) -> None:
    group = Group(seed)
    for position, host in enumerate(HOSTS):
        moment = 0.0005 * (seed + position) + 0.1 * (seed % 2)
        group.world.inject(Reboot(host, start=At(moment), end=For(0.001)))
    assert group.apply("line") == 0
    assert group.voters() == list(HOSTS)
