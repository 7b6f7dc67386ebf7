"""The entries of a schedule that break nothing: requests of clients, operators and drivers.

Each function takes the target and `Fault.pick`.
"""

from collections.abc import Callable
from typing import Final

from kactors.testing.raft.adapters.protocol import Capability
from kactors.testing.raft.schedules.schedule import Kind
from kactors.testing.raft.simulation import requests
from kactors.testing.raft.simulation.process import Process

#: The sizes of the commands in a batch; None is an empty one, and 300 is above each small limit.
_BATCHES: Final = ((0, 0, 0), (300,), (None,), (30, None, 30, 30), (), (0, 300, 0))


def compact(process: Process, pick: int) -> None:
    """Create a snapshot."""
    process.do(process.applier.compact, pick % 3)


def burst(process: Process, pick: int) -> None:
    """Propose many commands, and read from every member that considers itself the leader."""
    world = process.world
    for _ in range(4 << pick % 4):
        world.clients.write(process)
    for running in world.running:
        if running.leads and Capability.READS in world.implementation.capabilities:
            world.clients.read(running)


def reads(process: Process, pick: int) -> None:
    """Read from every member, once or several times."""
    for running in (1 + pick % 3) * process.world.running:
        process.world.clients.read(running)


def any_transfer(process: Process, pick: int) -> None:
    """Ask the target for a transfer to any member, or to one that does not exist."""
    process.do(requests.transfer, process, 1 + pick % (len(process.world.processes) + 1))


def batch(process: Process, pick: int) -> None:
    """Propose several commands at once."""
    process.world.clients.write_batch(process, _BATCHES[pick % len(_BATCHES)])


def hint(process: Process, pick: int) -> None:
    """Tell a follower to campaign, all to forget their leader, both, or that a member is silent."""
    choice, way = divmod(pick, 4)
    followers = [running for running in process.world.running if not running.leads]
    if way in (1, 2):
        for follower in followers:
            follower.do(requests.forget_leader, follower)
    if way in (0, 2):
        candidate = followers[choice % len(followers)] if process.leads and followers else process
        candidate.do(requests.campaign, candidate)
    if way == 3:
        others = [member for member in process.world.processes if member != process.member]
        if others:
            process.do(requests.report_unreachable, process, others[choice % len(others)])


WORKLOAD: Final[dict[Kind, Callable[[Process, int], None]]] = {
    Kind.COMPACT: compact,
    Kind.BURST: burst,
    Kind.READS: reads,
    Kind.ANY_TRANSFER: any_transfer,
    Kind.BATCH: batch,
    Kind.HINT: hint,
}
