"""Faults within the processes of a cluster: what a supervisor wants, and its effect."""

import socket
from pathlib import Path

import pytest
import trio  # noqa: TID251 - the hosts are live

from kactors.actors import Actor, Address
from kactors.actors.errors import RequestError
from kactors.actors.handlers import serves
from kactors.actors.live_world import LiveWorld
from kactors.actors.requester import HostRequester
from kactors.api.kubelet_requests import GetUsage, Usage
from kactors.cluster.live.child import Child
from kactors.cluster.live.control import HostControl
from kactors.cluster.live.data_directory import DataDirectory
from kactors.cluster.live.desired_faults import (
    DesiredFaults,
    DesiredRule,
    FaultApplier,
    FaultChannel,
    FaultStatus,
    until_end_of_input,
)
from kactors.cluster.live.settings import NODES_PROCESS
from kactors.faults.worlds import LiveTarget
from kactors.storage.disk_faults import DiskFaults
from kactors.transport.latency import Constant, Exponential
from kactors.transport.link import LinkRule
from kactors.transport.memory import MemoryHub

HOUR_NS = 3_600_000_000_000


class Kubelet(Actor):
    """Says that nothing runs."""

    @serves
    def on_usage(self, asked: GetUsage) -> Usage:
        """Answer."""
        del asked
        return Usage(())


def test_orders_and_reports_are_lines() -> None:
    rule = LinkRule(latency=Exponential(0.1, minimum=0.01), loss=0.5)
    desired = DesiredFaults(
        rules=[DesiredRule("late", ("m1",), ("n1", "n2"), rule)],
        spared=("m2",), down={"n1"}, paused={"n2"}, jumps={"m1": 5}, drifts={"m1": -3},
        kills={"m1/etcd": 2}, disks={"m1": DiskFaults(capacity_bytes=100)},
    )  # fmt: skip
    line = desired.line()
    assert line.count(b"\n") == 1
    again = DesiredFaults.read(line)
    assert again.rules == desired.rules
    assert again.disks["m1"].capacity_bytes == 100
    assert again.line() == line
    status = FaultStatus({"late": 7}, {"m1": 100})
    assert FaultStatus.read(status.line()) == status


def test_what_a_former_life_of_a_process_has_felt_counts() -> None:
    before = FaultStatus({"cut": 7}, {"m1": 100})
    assert before.followed_by(FaultStatus({"late": 1}, {"m1": 3})) == FaultStatus(
        {"cut": 7, "late": 1}, {"m1": 3}
    )


async def _hosts() -> None:
    hub, down, started = MemoryHub(), list[str](), list[str]()
    async with LiveWorld(faults=True) as world:
        for name in ("n1", "n2"):
            host = world.add_host(name, lambda _, name=name: hub.transport(name))  # type: ignore[misc]
            host.deploy(Kubelet, "kubelet")
        died = list[Address]()
        world.lives.on_died.append(died.append)
        applier = FaultApplier(LiveTarget(world), down.append, started.append)
        desired = DesiredFaults()

        def give() -> FaultStatus:
            return FaultStatus.read(applier.apply(desired.line()))

        asking = HostRequester(world.hosts["n1"].system, "test")

        async def ask(seconds: float = 30.0) -> bool:
            try:
                await asking.request(Address("n2", "kubelet"), GetUsage(), timeout=seconds)
            except RequestError:
                return False
            return True

        give()
        while not await ask(0.2):
            pass  # they have yet to listen
        desired.rules = [DesiredRule("cut", ("n1",), ("n2",), LinkRule(cut=True))]
        give()
        assert not await ask(0.2)
        desired.rules = [DesiredRule("late", ("n2",), ("n1",), LinkRule(latency=Constant(0.3)))]
        status = give()
        assert status.felt["cut"] > 0
        assert status.activity["n1"] > 0
        assert not await ask(0.1)
        assert await ask()
        desired.spared = ("n1", "n2")
        give()
        assert await ask()

        clock = world.hosts["n1"].machine.clock
        before_ns = clock.wall_ns()
        desired.jumps["n1"], desired.drifts["n1"], desired.down = HOUR_NS, 500, {"n2"}
        desired.kills["n2/kubelet"] = 1
        give()
        give()  # says the same: nothing is done twice
        assert HOUR_NS <= clock.wall_ns() - before_ns < 2 * HOUR_NS
        assert clock.drift_ppm == 500
        while not died:
            await trio.sleep(0.01)
        assert died == [Address("n2", "kubelet")]
        desired.down = set()
        give()
        assert (down, started) == (["n2"], ["n2"])


@pytest.mark.live
def test_hosts_do_what_is_ordered_once() -> None:
    trio.run(_hosts)


async def _over_a_channel() -> None:
    here, there = socket.socketpair()
    desired, heard = DesiredFaults(), list[DesiredFaults]()
    channel = FaultChannel(desired)

    def apply(line: bytes) -> bytes:
        heard.append(DesiredFaults.read(line))
        return FaultStatus({"x": len(heard)}, {}).line()

    with here, trio.fail_after(180):
        async with trio.open_nursery() as nursery:
            nursery.start_soon(channel.run, here)
            nursery.start_soon(until_end_of_input, there.detach(), apply)
            while channel.status.felt != {"x": 1}:
                await trio.sleep(0.01)
            desired.down.add("n1")
            desired.changed()
            while not heard[-1].down:
                await trio.sleep(0.01)
            here.shutdown(socket.SHUT_RDWR)  # the supervisor ends, and so do both tasks


@pytest.mark.slow
@pytest.mark.live
def test_changes_are_told_at_once_until_the_supervisor_ends() -> None:
    trio.run(_over_a_channel)


@pytest.mark.live
def test_nodes_that_share_a_process_go_down_and_stand_still_one_by_one(tmp_path: Path) -> None:
    desired = DesiredFaults()
    nodes = Child(DataDirectory(tmp_path), NODES_PROCESS, lambda _: None, desired)
    control = HostControl({NODES_PROCESS: nodes}, desired=desired)
    control.crash("n1")
    control.pause("n2")
    assert (desired.down, desired.paused) == ({"n1"}, {"n2"})
    assert (control.up("n1"), control.up("n2"), control.paused("n2")) == (False, True, True)
    assert control.lives("n1") == control.lives("n2") + 1
    control.heal()
    assert (desired.down, desired.paused) == (set(), set())
    assert control.up("n1")
