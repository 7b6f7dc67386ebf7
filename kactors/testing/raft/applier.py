"""The part of a member's driver that applies entries, answers reads and takes snapshots."""

from collections import deque
from typing import TYPE_CHECKING, Any

from kactors.checking.raft_view import holds
from kactors.testing.raft.machine import StateMachine
from kactors.testing.raft.protocol import Capability, Output
from kactors.testing.raft.rules import Rule
from kactors.testing.raft.traits import Trait

if TYPE_CHECKING:
    from kactors.testing.raft.process import Process


class Applier:
    """Applies the outputs of a member in their order, from its start to its stop.

    Attributes:
        queue: the outputs that wait for a slow state machine.
    """

    def __init__(self, process: "Process") -> None:
        self._process = process
        self.queue: deque[Output] = deque()
        self._compacted_at = 0
        #: (index, context) of reads whose index is not applied yet.
        self._reads: list[tuple[int, Any]] = []

    def add(self, output: Output) -> None:
        """Apply an output, now or after the delay of the state machine."""
        process = self._process
        if process.world.apply_ns:
            self.queue.append(output)
            process.world.after(process.world.apply_ns, self._apply_next, process.boot)
        else:
            self._apply(output)

    def _apply_next(self, boot: int) -> None:
        if boot == self._process.boot:
            self._process.do(self._apply_oldest)

    def _apply_oldest(self) -> None:
        if self.queue:
            self._apply(self.queue.popleft())

    def _apply(self, output: Output) -> None:
        process, world = self._process, self._process.world
        if output.snapshot is not None:
            process.machine = StateMachine.load(*output.snapshot)
            world.observer.restored(process.member, process.machine.index, process.machine.digest)
            process.core.applied(process.machine.index)
        if output.committed:
            self._apply_entries(output)
        if world.knobs.durable_state and (output.committed or output.snapshot is not None):
            process.checkpoint = process.machine.copy()
        for context, index in output.reads:
            self._reads.append((index, context))
        if self._reads:
            self._answer_reads()

    def _apply_entries(self, output: Output) -> None:
        process, world, machine = self._process, self._process.world, self._process.machine
        last = output.committed[-1]
        if Trait.DURABLE in world.rulebook.traits and not holds(
            process.storage, last.index, last.term
        ):
            text = f"handed out entry {last.index} to be applied before it was on its own disk"
            world.rulebook.report(Rule.APPLIES_DURABLE, process.member, text)
        for index, _, data in output.committed:
            if process.fuse:
                process.count_down_to_crash()
            expected = machine.index + 1
            machine.apply(index, data)
            world.observer.applied(process.member, index, expected, machine.digest)
            if data:
                world.clients.applied(process.member, data, index)
        process.core.applied(machine.index)
        if 0 < world.knobs.snapshot_every <= machine.index - self._compacted_at:
            self.compact(world.knobs.snapshot_keep)

    def _answer_reads(self) -> None:
        process, waiting = self._process, []
        for index, context in self._reads:
            if index <= process.machine.index:
                process.world.clients.answered(process.member, context, index, process.machine)
            else:
                waiting.append((index, context))
        self._reads = waiting

    def compact(self, keep: int) -> None:
        """Create a snapshot of the state machine, and compact the log."""
        process = self._process
        if Capability.SNAPSHOTS in process.world.implementation.capabilities:
            self._compacted_at = process.machine.index
            process.world.coverage.snapshots.took(process.member, process.machine.index)
            process.core.compact(process.machine.index, process.machine.save(), keep)
