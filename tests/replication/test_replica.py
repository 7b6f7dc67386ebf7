"""Commands, queries, errors and sessions of a replicated state machine."""

import asyncio
import logging
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from kactors.actors import Actor, Request, System
from kactors.actors.live_world import LiveWorld
from kactors.actors.shutdown import shut_down
from kactors.faults import At, Cut, For, Isolate, StalledDisk
from kactors.replication import (
    ClusterUnavailable,
    CommandFailed,
    OutcomeUnknown,
    Replica,
    ReplicaClient,
    ReplicaConfig,
    ReplicaConfigError,
    SnapshotPolicy,
)
from kactors.replication.messages import OpenSession, Submit
from kactors.replication.values import COMMAND_LIMITS, RESULT_LIMITS, pack, unpack
from kactors.runtime import move_on_after, open_nursery, sleep
from kactors.storage.live_disk import LiveDisk
from kactors.wire import WireError, message, remote_error
from kactors.wire.errors import FrameTooLarge
from tests.loops import run_on_loop
from tests.replication.group import HOSTS, Group, Journal


@message("test.replication.withdraw")
class Withdraw(Request[int]):
    """A command, whose result is the new balance."""

    amount: int


@message("test.replication.balance")
class Balance:
    """The snapshot of an account."""

    amount: int


@remote_error("test.replication.overdrawn")
class Overdrawn(Exception):
    """There is not enough money."""

    balance: int


class Account:
    """A state machine that can refuse commands, and fail."""

    def __init__(self) -> None:
        self.balance = 100

    def apply(self, command: Any) -> Any:
        if command == "a range, please":
            return range(1)
        if command.amount > self.balance:
            raise Overdrawn(self.balance)
        self.balance -= command.amount
        return self.balance

    def snapshot(self) -> Balance:
        return Balance(self.balance)

    def restore(self, snapshot: Balance) -> None:
        self.balance = snapshot.amount


@pytest.mark.slow
@pytest.mark.parametrize("hosts", [("a",), ("a", "b"), ("e", "d", "c", "b", "a")])
def test_the_state_survives_the_loss_of_power_on_all_hosts(hosts: tuple[str, ...]) -> None:
    group = Group(hosts=hosts)
    assert [group.apply(number) for number in range(30)] == list(range(30))
    for host in hosts:
        group.world.crash(host)
    for host in hosts:
        group.restart(host)
    assert group.query() == list(range(30))


def test_the_same_seed_gives_the_same_run() -> None:
    def digest(seed: int) -> str:
        group = Group(seed)
        group.apply("line")
        return group.world.digest

    assert digest(1) == digest(1) != digest(2)


def test_messages_are_commands_and_snapshots_and_declared_errors_reach_the_client() -> None:
    group = Group(machine=Account)
    assert [group.apply(Withdraw(5)) for _ in range(19)][-1] == 5
    with pytest.raises(Overdrawn) as refusal:
        group.apply(Withdraw(6))
    assert refusal.value.balance == 5


def test_a_command_that_raises_stops_no_replica(caplog: pytest.LogCaptureFixture) -> None:
    group = Group(machine=Account)
    with pytest.raises(CommandFailed, match=r"Account\.apply raised AttributeError"):
        group.apply("not a withdrawal")
    with pytest.raises(CommandFailed, match="has run, but its result cannot be sent"):
        group.apply("a range, please")
    with pytest.raises(CommandFailed, match="Account has no method query"):
        group.query()
    assert group.apply(Withdraw(1)) == 99
    assert "command.amount" in caplog.text
    assert not any(group.world.hosts[host].system.failures for host in HOSTS)


@pytest.mark.parametrize("command", [object(), b"x" * (2 << 20)], ids=type)
def test_a_command_that_cannot_be_encoded_is_refused_by_the_client(command: object) -> None:
    group = Group()
    with pytest.raises(WireError):
        group.apply(command)
    assert group.query() == []


def test_a_command_that_the_leader_cannot_decode_does_not_enter_the_log() -> None:
    group = Group()
    leader = group.leader()

    async def submit(system: System) -> None:
        await system.ref(f"{leader}/journal").request(
            Submit(3, 0, 0, b"\xc7\x09\x00\x91\xa7unknown")
        )

    with pytest.raises(CommandFailed, match="cannot read the command"):
        group.world.call("client", submit)


@pytest.mark.slow
@pytest.mark.parametrize("error", [asyncio.CancelledError, GeneratorExit, BaseException])
def test_an_error_that_is_no_exception_is_an_answer_too(error: type[BaseException]) -> None:
    class Raises(Journal):
        def apply(self, command: Any) -> Any:
            raise error

    group = Group(machine=Raises)
    with group.world:
        with pytest.raises(CommandFailed, match=f"Raises.apply raised {error.__name__}"):
            group.apply("line")
        assert group.query() == []


def test_a_command_that_is_too_large_is_refused_with_advice_that_can_be_followed() -> None:
    with pytest.raises(FrameTooLarge, match="fixed limit of 1048576: divide the data"):
        Group().apply(bytes(2 << 20))


@pytest.mark.slow
@pytest.mark.parametrize(("size", "sent"), [(1, 256), (20_000, 8)])
def test_calls_beyond_a_bound_wait_in_the_client_and_change_nothing_meanwhile(
    size: int, sent: int
) -> None:
    group = Group(config=ReplicaConfig())
    group.apply("first")
    outcomes: list[type] = []

    async def apply(timeout: float) -> None:
        try:
            outcomes.append(type(await group.client.apply(bytes(size), timeout=timeout)))
        except ClusterUnavailable as error:
            outcomes.append(type(error))

    async def burst() -> None:
        async with open_nursery() as nursery:
            for _ in range(sent + 5):
                nursery.start_soon(apply, 30)
            await sleep(1e-6)
            await apply(1e-6)

    group.call(burst)
    assert outcomes == [ClusterUnavailable] + [int] * (sent + 5)
    assert group.apply("last") == sent + 6


def test_a_snapshot_that_fails_is_logged_and_a_live_replica_continues(
    caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("kactors.replication.replica.SimulatedHost", type("NoHost", (), {}))

    class Forgetful(Journal):
        def snapshot(self) -> Any:
            return iter(self.lines) if self.lines else []

    group = Group(machine=Forgetful)
    assert [group.apply(number) for number in range(20)] == list(range(20))
    errors = [record.getMessage() for record in caplog.records if record.levelno == logging.ERROR]
    assert "Forgetful.snapshot has failed" in errors[0]


@pytest.mark.slow
def test_a_replica_that_was_down_gets_a_snapshot_of_many_chunks() -> None:
    group = Group()
    absent = next(host for host in HOSTS if host != group.leader())
    group.world.crash(absent)
    for _ in range(12):
        group.apply(bytes(900_000))
    group.restart(absent)
    group.world.run_for(5)
    assert len(group.replicas[absent].machine.lines) == 12


def test_a_command_whose_answer_is_lost_is_applied_once() -> None:
    group = Group()
    group.apply("first")
    leader = group.leader()
    group.world.inject(Cut(leader, "client", one_way=True, start=At(0), end=For(3)))
    assert group.apply("second") == 1
    assert group.query() == ["first", "second"]


def test_a_snapshot_holds_the_results_that_clients_may_ask_for_again() -> None:
    group = Group(hosts=("a",))

    async def submit(system: System, sequence: int) -> bytes:
        request = Submit(session, sequence, 0, pack(sequence, COMMAND_LIMITS), group_id)
        return (await system.ref("a/journal").request(request)).value

    async def open_session(system: System) -> tuple[int, int]:
        opened = await system.ref("a/journal").request(OpenSession())
        return unpack(opened.value, RESULT_LIMITS), opened.group

    group.leader()
    session, group_id = group.world.call("client", open_session)
    results = [group.world.call("client", submit, sequence) for sequence in range(30)]
    group.world.crash("a")
    group.restart("a")
    assert group.query() == list(range(30))
    assert [group.world.call("client", submit, sequence) for sequence in range(30)] == results
    assert group.query() == list(range(30))


def test_tasks_that_share_a_client_share_one_session() -> None:
    group = Group(config=ReplicaConfig(sessions_max=1))

    async def apply_together() -> None:
        async with open_nursery() as nursery:
            for number in range(200):
                nursery.start_soon(group.client.apply, number)

    group.call(apply_together)
    assert sorted(group.query()) == list(range(200))


def test_a_session_keeps_only_the_results_for_which_its_client_may_wait() -> None:
    group = Group()
    for number in range(20):
        group.apply(number)
    (session,) = group.replicas[group.leader()]._state.sessions.values()
    assert list(session.results) == [19]


def test_a_client_whose_session_has_expired_opens_another() -> None:
    group = Group(config=ReplicaConfig(sessions_max=1))
    other = group.new_client()
    for number in range(4):
        group.call((other if number % 2 else group.client).apply, number)
    assert group.query() == [0, 1, 2, 3]


def test_a_command_in_doubt_is_not_repeated_in_a_new_session() -> None:
    group = Group(config=ReplicaConfig(sessions_max=1))
    group.apply("first")
    leader = group.leader()
    group.world.inject(Cut(leader, "client", one_way=True, start=At(0), end=For(3)))
    elsewhere = group.world.add_host("elsewhere")
    other = ReplicaClient(elsewhere.system, "journal", HOSTS)
    elsewhere.machine.spawn(other.apply, "other")
    with pytest.raises(OutcomeUnknown, match="session has expired"):
        group.apply("second")
    assert group.query().count("second") == 1


def test_without_a_majority_the_error_says_whether_the_command_may_be_applied() -> None:
    group = Group()
    group.apply("first")
    leader = group.leader()
    for host in HOSTS:
        if host != leader:
            group.world.crash(host)
    with pytest.raises(OutcomeUnknown, match="may still take effect"):
        group.apply("second", timeout=5)
    with pytest.raises(ClusterUnavailable, match=f"{leader}: .*Nothing was changed"):
        group.query(timeout=5)


def test_a_wrong_name_is_in_the_error() -> None:
    group = Group()
    client = ReplicaClient(group.world.hosts["client"].system, "ledger", HOSTS, timeout=1)
    with pytest.raises(ClusterUnavailable, match="a/ledger"):
        group.call(client.apply, "line")


def test_a_leader_that_is_cut_off_answers_no_query_from_its_old_state() -> None:
    group = Group()
    leader = group.leader()
    stale = ReplicaClient(group.world.hosts[leader].system, "journal", [leader], timeout=5)
    group.world.inject(Isolate(leader, start=At(0), forever=True))
    group.apply("new")
    with pytest.raises(ClusterUnavailable):
        group.world.call(leader, lambda _: stale.query())


def test_a_leader_whose_disk_hangs_lets_another_lead() -> None:
    group = Group()
    leader = group.leader()
    group.world.inject(StalledDisk(leader, start=At(0), forever=True))
    assert group.apply("line") == 0
    assert group.leader() != leader


def test_a_leader_that_is_stopped_hands_over_before_an_election_timeout() -> None:
    group = Group()
    group.apply("first")
    group.world.hosts[group.leader()].undeploy("journal")
    began = group.world.time
    group.apply("second")
    assert group.world.time - began < 1


def test_a_leader_hands_over_when_the_shutdown_of_its_host_begins() -> None:
    group = Group()
    group.apply("first")
    host = group.world.hosts[group.leader()]

    class Slow(Actor):
        async def on_stop(self) -> None:
            await sleep(4)

    host.deploy(Slow, "slow")
    host.machine.spawn(shut_down, [host], 20)
    group.world.run_for(0.01)
    assert group.apply("second", timeout=0.5) == 1


class Asynchronous(Journal):
    """Would wait in the middle of a command."""

    async def apply(self, command: Any) -> None: ...


@pytest.mark.parametrize(
    ("machine", "members", "text"),
    [
        (Journal, "abc", "give the names of hosts"),
        (Journal, [], "give the names of hosts"),
        (Journal, ["a/journal"], "give the names of hosts"),
        (Journal, ["a", "a"], "only once"),
        (dict, HOSTS, "dict has no method apply"),
        (Asynchronous, HOSTS, "Asynchronous.apply is async"),
    ],
)
def test_mistakes_are_refused_at_once(machine: Any, members: Any, text: str) -> None:
    with pytest.raises(ReplicaConfigError, match=text):
        Replica(machine, members)


@pytest.mark.slow
@pytest.mark.live
def test_two_groups_share_real_disks_on_every_loop(live_loop: str, tmp_path: Path) -> None:
    config = ReplicaConfig(election_seconds=0.2, snapshots=SnapshotPolicy(entries=3))

    async def main(disks: dict[str, LiveDisk]) -> list[Any]:
        async with LiveWorld() as world:
            for name in HOSTS:
                host = world.add_host(name, disk=disks[name])
                host.deploy(lambda: Replica(Journal, HOSTS, config), "one")
                host.deploy(lambda: Replica(Journal, HOSTS, config), "two")
            clients = [ReplicaClient(host.system, name, HOSTS) for name in ("one", "two")]
            for number in range(8):
                await clients[number % 2].apply(number)
            return [await client.query() for client in clients]

    for starts in (1, 2):
        with ExitStack() as stack:
            disks = {name: stack.enter_context(LiveDisk(tmp_path / name)) for name in HOSTS}
            journals = run_on_loop(live_loop, partial(main, disks))
        assert journals == [[0, 2, 4, 6] * starts, [1, 3, 5, 7] * starts]


def test_calls_that_are_cancelled_early_get_past_a_dead_replica() -> None:
    group = Group()
    group.apply("a")
    group.world.crash(group.leader())
    group.world.run_for(5)

    async def query() -> Any:
        with move_on_after(0.3):
            return await group.client.query()

    assert [group.call(query), group.call(query)] == [None, ["a"]]
