"""Live replicas compare their states by messages, and one that differs stops.

The protocol runs here on simulated hosts, which the replicas are made to take for real ones.
"""

from pathlib import Path
from typing import Any

import pytest

from kactors.actors.errors import GaveUpError
from kactors.actors.live_world import LiveWorld
from kactors.replication import (
    ClusterUnavailable,
    OutcomeUnknown,
    Replica,
    ReplicaClient,
    ReplicaConfig,
    replica,
)
from kactors.replication.comparison import Comparison
from kactors.runtime import sleep
from kactors.storage.live_disk import LiveDisk
from tests.loops import run_on_loop
from tests.replication.group import HOSTS, Group, Journal
from tests.replication.test_state_checker import Pickled, Queue, Reshaped, Untidy


@pytest.fixture(autouse=True)
def _as_if_live(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(replica, "SimulatedHost", type("NoHost", (), {}))


def damage(group: Group, *hosts: str) -> None:
    """Give each of some replicas a state of its own."""
    group.world.run_for(0.1)
    for host in hosts:
        group.replicas[host].machine.lines[0] = f"damaged on {host}"
    group.apply("later")


def stopped(group: Group) -> dict[str, str]:
    group.world.run_for(5)
    return dict(group.world.given_up)


@pytest.mark.slow
@pytest.mark.parametrize("leads", [False, True])
def test_a_replica_that_differs_stops_until_its_directory_is_deleted(leads: bool) -> None:
    group = Group()
    group.apply("first")
    host = next(host for host in HOSTS if (host == group.leader()) == leads)
    damage(group, host)
    ((name, reason),) = stopped(group).items()
    assert name == host
    assert "who are a majority" in reason
    assert "state_version" in reason
    assert group.query() == ["first", "later"]
    group.world.given_up.clear()
    group.restart(host)
    assert stopped(group) == {host: reason}
    group.world.given_up.clear()
    group.restart(host)
    group.lose_disk(host)
    group.world.given_up.clear()
    assert not stopped(group)
    assert group.replicas[host].machine.lines == ["first", "later"]


def test_a_replica_that_differs_is_found_in_an_idle_group() -> None:
    group = Group()
    group.apply("first")
    assert not stopped(group)
    group.replicas["b"].machine.lines.clear()
    assert list(stopped(group)) == ["b"]


@pytest.mark.slow
def test_a_replica_that_differs_is_found_while_commands_keep_coming() -> None:
    group = Group()
    group.apply("first")
    damage(group, "b")

    async def write() -> None:
        while not group.world.given_up:
            await group.client.apply("line")
            await sleep(0.01)

    began = group.world.time
    group.call(write)
    assert group.world.time - began < 5
    assert list(stopped(group)) == ["b"]


@pytest.mark.parametrize("hosts", [("a", "b"), HOSTS])
def test_all_replicas_stop_if_no_state_has_a_majority(hosts: tuple[str, ...]) -> None:
    group = Group(hosts=hosts)
    group.apply("first")
    damage(group, *hosts[1:])
    reasons = stopped(group)
    assert sorted(reasons) == list(hosts)
    assert all("no state has a majority" in reason for reason in reasons.values())


def test_two_that_differ_refuse_clients_until_the_third_decides() -> None:
    group = Group()
    group.apply("first")
    group.world.crash("c")
    group.apply("second")
    damage(group, "a")
    assert not stopped(group)
    with pytest.raises(ClusterUnavailable, match="waits for the other members to decide"):
        group.query(timeout=2)
    with pytest.raises((ClusterUnavailable, OutcomeUnknown)):
        group.apply("refused", timeout=2)
    group.restart("c")
    assert list(stopped(group)) == ["a"]
    assert group.query() == ["first", "second", "later"]


@pytest.mark.parametrize("machine", [Untidy, Pickled])
def test_equal_states_with_other_bytes_stop_nobody(
    machine: type, caplog: pytest.LogCaptureFixture
) -> None:
    group = Group(machine=machine)
    for _ in range(12):
        group.apply("job")
    group.world.crash("b")
    group.restart("b")
    assert not stopped(group)
    assert len({member._state.snapshot()[1] for member in group.replicas.values()}) == 2
    assert not caplog.text


def test_versions_are_compared_only_with_themselves(caplog: pytest.LogCaptureFixture) -> None:
    group = Group(machine=Queue)
    for host in HOSTS:
        group.apply("job")
        group.world.crash(host)
        group.machines[host] = Reshaped
        group.restart(host)
        assert not stopped(group)
    assert "the state of a is not compared: it runs another version" in caplog.text
    group.replicas["c"].machine.count += 1
    group.apply("job")
    assert list(stopped(group)) == ["c"]


@pytest.mark.slow
def test_members_that_do_not_answer_stop_nobody_but_are_reported(
    monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    monkeypatch.setattr(Comparison, "_send_to_others", lambda *_: None)
    group = Group()
    group.apply("first")
    group.world.run_for(70)
    assert group.apply("second") == 1
    assert caplog.text.count("no majority has confirmed this replica's state") == 3


def test_a_state_that_is_too_large_to_examine_is_reported(caplog: pytest.LogCaptureFixture) -> None:
    group = Group(config=ReplicaConfig(compare_values_max=2))
    group.apply("first")
    damage(group, "a")
    assert not stopped(group)
    assert "raise ReplicaConfig.compare_values_max" in caplog.text


def test_the_comparison_can_be_turned_off() -> None:
    group = Group(config=ReplicaConfig(compare_seconds=None))
    group.apply("first")
    damage(group, "a")
    assert not stopped(group)


def test_a_slow_snapshot_is_taken_rarely() -> None:
    times: list[float] = []

    class Slow(Journal):
        def snapshot(self) -> Any:
            if self.lines and self is group.replicas["a"].machine:
                times.append(group.world.time)
            return self.lines

    group = Group(hosts=("a",), machine=Slow, config=ReplicaConfig())
    group.apply("first")
    comparison = group.replicas["a"]._comparison
    assert comparison is not None
    comparison._now = lambda: group.world.time + 0.1 * len(times)
    for _ in range(25):
        group.apply("line")
        group.world.run_for(1)
    assert [round(time - times[0]) for time in times] == [0, 10, 20]


@pytest.mark.live
def test_a_process_whose_replica_differs_ends_with_an_error(tmp_path: Path) -> None:
    config = ReplicaConfig(election_seconds=0.2, compare_seconds=0.05)

    class Addressed(Journal):
        def apply(self, command: Any) -> None:
            self.lines.append(id(self))

    async def main() -> None:
        with LiveDisk(tmp_path / "a") as one, LiveDisk(tmp_path / "b") as other:
            async with LiveWorld() as world:
                for name, disk in {"a": one, "b": other}.items():
                    host = world.add_host(name, disk=disk)
                    host.deploy(lambda: Replica(Addressed, ["a", "b"], config), "journal")
                await ReplicaClient(host.system, "journal", ["a", "b"]).apply("line")
                await sleep(30)

    with pytest.raises(GaveUpError, match="does not serve, because its state at position"):
        run_on_loop("asyncio", main)


def test_a_live_replica_whose_restore_fails_an_assertion_gives_up() -> None:
    class Strict(Journal):
        def restore(self, snapshot: Any) -> None:
            raise AssertionError("an unknown shape")

    assert "an unknown shape" in stopped(Group(hosts=("a",), machine=Strict))["a"]
