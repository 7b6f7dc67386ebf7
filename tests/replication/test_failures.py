"""A replica returns after a failure of its disk, and gives up if it can never serve again."""

import errno
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from kactors.actors import System
from kactors.faults import At, Cut, DiskFull, For
from kactors.raft.messages import AppendEntries, AppendEntriesReply, HeartbeatReply
from kactors.replication import CommandFailed, OutcomeUnknown, ReplicaConfig, state
from kactors.replication import replica as replica_module
from kactors.replication.messages import Submit
from kactors.replication.peer_messages import RaftMessages
from kactors.replication.values import unpack
from kactors.transport.envelope import Address
from kactors.wire import Malformed
from tests.replication.group import HOSTS, Group, Journal


@pytest.mark.parametrize(
    "error",
    [
        PermissionError("not your lock"),
        TimeoutError("the lease has ended"),
        OSError(errno.ENOSPC, "the volume is full"),
        MemoryError("the quota is used up"),
    ],
    ids=lambda error: type(error).__name__,
)
def test_any_exception_that_refuses_a_command_is_an_answer(error: Exception) -> None:
    class Refusing(Journal):
        def apply(self, command: Any) -> Any:
            if command == "refused":
                raise error
            return super().apply(command)

    group = Group(machine=Refusing)
    with pytest.raises(CommandFailed, match=type(error).__name__):
        group.apply("refused")
    assert group.apply("line") == 0
    assert not any(group.world.hosts[host].system.failures for host in HOSTS)


@pytest.mark.skipif(not Path("/dev/full").exists(), reason="needs a device that is always full")
def test_a_real_failure_of_a_disk_in_apply_restarts_the_replica() -> None:
    with Path("/dev/full").open("wb", buffering=0) as full:
        failing = [full]

        class Writing(Journal):
            def apply(self, command: Any) -> Any:
                if failing and self is group.replicas["b"].machine:
                    failing.pop().write(b"line")
                return super().apply(command)

        group = Group(machine=Writing)
        group.apply("line")
        group.world.run_for(5)
    assert group.world.hosts["b"].system.failures == 1
    assert group.replicas["b"].machine.lines == ["line"]


@pytest.mark.slow
def test_a_replica_returns_by_itself_after_its_disk_was_full() -> None:
    group = Group(config=ReplicaConfig())
    group.apply("first")
    group.world.inject(DiskFull("c", start=At(0), end=For(60)))
    group.world.run_for(1)
    group.apply("x" * 10_000)
    group.world.run_for(70)
    assert group.world.hosts["c"].system.failures > 6
    group.world.crash("a")
    assert group.apply("last") == 2


def make_old(monkeypatch: pytest.MonkeyPatch, group: Group, old: set[str]) -> None:
    """Let the replicas on some hosts fail to read the command or the line ``new``."""

    def read(self: Any, what: str, data: bytes, limits: Any) -> Any:
        is_old = any(group.replicas[host]._state is self for host in old)
        return original(self, what, b"\xc1" if is_old and b"new" in data else data, limits)

    original = state.ReplicatedState._read
    monkeypatch.setattr(state.ReplicatedState, "_read", read)


@pytest.mark.parametrize("what", ["command", "snapshot"])
def test_an_old_follower_gives_up_at_what_it_cannot_read_and_returns_upgraded(
    monkeypatch: pytest.MonkeyPatch, what: str
) -> None:
    group = Group()
    follower = next(host for host in HOSTS if host != group.leader())
    old = {follower}
    make_old(monkeypatch, group, old)
    if what == "snapshot":
        group.world.crash(follower)
    lines = ["new", *range(20)]
    for line in lines:
        group.apply(line)
    if what == "snapshot":
        group.restart(follower)
    group.world.run_for(5)
    ((host, reason),) = group.world.given_up
    assert host == follower
    assert f"cannot read the {what} at position" in reason
    old.clear()
    group.restart(follower)
    group.world.run_for(5)
    assert group.replicas[follower].machine.lines == lines


def test_only_the_leader_refuses_a_command_that_it_cannot_read() -> None:
    group = Group()
    leader = group.leader()
    follower = next(host for host in HOSTS if host != leader)
    group.world.run_for(1)

    async def submit(system: System) -> None:
        await system.ref(f"{follower}/journal").request(Submit(3, 0, 0, b"\xc1"))

    with pytest.raises(Exception, match=f"its leader is {leader}"):
        group.world.call("client", submit)


def test_a_refusal_after_an_unanswered_attempt_leaves_the_outcome_unknown(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    def unpack_once(data: bytes, limits: Any) -> Any:
        if len(group.replicas[leader].machine.lines) > 1:
            raise Malformed("an unknown field")
        return unpack(data, limits)

    group = Group()
    group.apply("first")
    leader = group.leader()
    monkeypatch.setattr(replica_module, "unpack", unpack_once)
    group.world.inject(Cut(leader, "client", one_way=True, start=At(0), end=For(2)))
    with pytest.raises(OutcomeUnknown, match="cannot read the command"):
        group.apply("second")


def test_a_replica_whose_restore_fails_gives_up_at_once() -> None:
    class Broken(Journal):
        def restore(self, snapshot: Any) -> None:
            raise KeyError("count")

    group = Group()
    group.apply("line")
    group.world.crash("a")
    group.machines["a"] = Broken
    group.restart("a")
    group.world.run_for(1)
    assert group.world.given_up == [("a", "a/journal cannot go on: KeyError: 'count'")]


def test_a_snapshot_that_does_not_fit_leaves_the_room_to_the_log() -> None:
    group = Group(hosts=("a",))
    group.apply("x" * 600_000)
    disk = group.world.hosts["a"].system.host.disk
    disk.faults.capacity_bytes = disk.used_bytes + 300_000
    for _ in range(20):
        group.apply("x" * 5000)
    assert not group.world.hosts["a"].system.failures


def leave_behind(group: Group) -> str:
    """Crash a follower, and write until it needs a snapshot; return its host."""
    follower = next(host for host in HOSTS if host != group.leader())
    group.world.crash(follower)
    for number in range(9):
        group.apply(number)
    group.world.run_for(0.1)
    return follower


def test_a_leader_replaces_its_damaged_snapshot(caplog: pytest.LogCaptureFixture) -> None:
    group = Group()
    follower = leave_behind(group)
    disk = group.world.hosts[group.leader()].system.host.disk
    disk.rot(max(path for path in disk.paths() if path.endswith(".snap")), 20)
    group.restart(follower)
    group.world.run_for(3)
    assert group.replicas[follower].machine.lines == list(range(9))
    assert "is damaged or missing" in caplog.text


@pytest.mark.parametrize("microseconds", range(0, 500, 100))
def test_a_replica_stops_cleanly_while_it_takes_a_snapshot(microseconds: int) -> None:
    group = Group()
    follower = next(host for host in HOSTS if host != group.leader())
    for number in range(6):
        group.apply(number)
    system = group.world.hosts[follower].system

    def writes_snapshot() -> bool:
        return any(path.endswith(".part") for path in system.host.disk.paths())

    async def stop(_: System) -> None:
        system.stop("journal")

    assert group.world.run_until(writes_snapshot, timeout=3)
    group.world.run_for(microseconds / 1e6)
    group.world.call(follower, stop)
    group.world.run_for(1)
    assert not system.failures


def test_the_snapshots_that_a_leader_sends_do_not_pile_up() -> None:
    group = Group()
    for _ in range(3):
        follower = leave_behind(group)
        group.restart(follower)
        group.world.run_for(2)
    paths = group.world.hosts[follower].system.host.disk.paths()
    assert sum(path.endswith(".snap") for path in paths) == 2


@pytest.mark.parametrize("avoided", [("a",), HOSTS[::-1]])
def test_a_client_does_not_wait_for_a_host_that_it_avoids(avoided: tuple[str, ...]) -> None:
    group = Group()
    group.apply("first")
    group.world.crash("a")
    group.world.run_for(5)
    client = group.new_client()

    async def apply() -> Any:
        for host in avoided:
            client.avoid(host)
        return await client.apply("second", timeout=0.5)

    assert group.call(apply) == 1


def test_a_client_that_avoids_all_hosts_asks_the_one_that_has_exited_first() -> None:
    group = Group()
    group.apply("first")
    group.world.crash("a")
    group.world.run_for(5)
    client = group.new_client()

    async def avoid(host: str) -> None:
        client.avoid(host)

    for host in ("b", "a", "c"):
        group.call(partial(avoid, host))
        group.world.run_for(0.1)
    assert group.call(lambda: client.apply("second", timeout=0.5)) == 1


@pytest.mark.slow
def test_a_burst_of_late_replies_gets_two_probes(monkeypatch: pytest.MonkeyPatch) -> None:
    group = Group(config=ReplicaConfig())
    members = group.call(group.client.members)
    absent = next(member for member in members if not member.leads)
    leader = group.replicas[group.leader()]
    group.world.crash(absent.host)
    for number in range(20):
        group.apply(str(number))
    driver, sent = leader._running_driver(), []
    raft, head = driver.raft, driver.storage.head
    disk = raft.progress[absent.id].disk or 0
    rejection = AppendEntriesReply(raft.term, success=False, index=raft.log.last_index, disk=disk)
    monkeypatch.setattr(leader, "send", lambda _, batch: sent.extend(batch.messages))

    async def reply(_: System) -> None:
        for message in [rejection, HeartbeatReply(raft.term, 1, disk)] * 50:
            batch = RaftMessages(head.cluster_id, absent.id, head.member_id, (message,))
            leader.on_raft_messages(batch, Address(absent.host, "journal"))

    group.world.call(leader.host.name, reply)
    group.world.run_for(0.01)
    assert sum(isinstance(one, AppendEntries) and bool(one.entries) for one in sent) == 2
