"""The part of a member's driver that applies entries, answers clients and takes snapshots."""

from collections import deque
from functools import partial
from typing import Any

from kactors.checking.raft_view import holds
from kactors.testing.raft.adapters.pending import Pending
from kactors.testing.raft.adapters.protocol import Capability, Output
from kactors.testing.raft.adapters.traits import Trait
from kactors.testing.raft.checks.rules import Rule
from kactors.testing.raft.simulation.clients import Guarantee
from kactors.testing.raft.simulation.machine import StateMachine, number_of
lazy from kactors.testing.raft.simulation.process import Process


class Applier:
    """Applies the outputs of a member in their order, from its start to its stop.

    Attributes:
        queue: the outputs that wait for a slow state machine.
        pending: the futures that the member has returned; None before the first.
    """

    def __init__(self, process: "Process") -> None:
        self._process = process
        self.queue: deque[Output] = deque()
        self.pending: Pending | None = None
        self._compacted_at = 0
        #: (context, index) of reads whose index is not applied yet.
        self._reads: list[tuple[Any, int]] = []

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
            world.observer.restored(process.member, process.machine.index, process.machine.state)
            process.core.applied(process.machine.index)
        if output.committed:
            self._apply_entries(output)
        if world.knobs.durable_state and (output.committed or output.snapshot is not None):
            process.checkpoint = process.machine.copy()
        self._reads += output.reads
        if self._reads:
            self._answer_reads()
        for request, result in output.answers:
            self._send_answer(request, result)

    def await_answer(self, data: bytes, future: Any) -> None:
        """Tell the client of a command the outcome of a future, once it has one."""
        if self.pending is None:
            self.pending = Pending()
        self.pending.watch(future, partial(self._send_answer, data))

    def _send_answer(self, request: Any, result: Any) -> None:
        # In a step of its own, so that the observer has seen what the present one commits.
        self._process.world.after(0, self._deliver_answer, request, result)

    def _deliver_answer(self, request: Any, result: Any) -> None:
        process, world = self._process, self._process.world
        if process.applier is not self:
            return  # the member has crashed
        if isinstance(request, bytes):
            if request:
                world.clients.told(number_of(request), result)
        elif (index := self._index_read(result)) is not None:
            world.clients.answered(process.member, request, index, process.machine)
        world.check()

    def _index_read(self, result: Any) -> int | None:
        """Return the latest index whose state explains the result of a read; None for a failure."""
        world, member = self._process.world, self._process.member
        observer = world.observer
        if type(result) is int:
            if result <= observer.highest:
                return result
            seen = f"entry {result}"
        elif isinstance(result, bytes):
            # Entries without a command leave the state as it is.
            latest = observer.highest
            for index in range(latest, 0, -1):
                _, payload = observer.decided(index) or (0, b"")
                payload = world.commands.get(index, payload)  # a log may encode it in any way
                if payload and payload == result:
                    return latest
                latest = index - 1 if payload else latest
            if not result:
                return latest
            seen = f"the command {result.strip()!r}"
        else:
            return None
        text = f"Member {member} answered a read with {seen}, which is not committed."
        observer.note(Guarantee.LINEARIZABLE, text, member)
        return None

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
            world.observer.applied(process.member, index, expected, machine.state)
            world.commands[index] = data
            if data:
                world.clients.applied(process.member, data, index)
        process.core.applied(machine.index)
        if 0 < world.knobs.snapshot_every <= machine.index - self._compacted_at:
            self.compact(world.knobs.snapshot_keep)

    def _answer_reads(self) -> None:
        process, waiting = self._process, []
        for context, index in self._reads:
            if index <= process.machine.index:
                process.world.clients.answered(process.member, context, index, process.machine)
            else:
                waiting.append((context, index))
        self._reads = waiting

    def compact(self, keep: int) -> None:
        """Create a snapshot of the state machine, and compact the log."""
        process = self._process
        if Capability.SNAPSHOTS in process.world.implementation.capabilities:
            self._compacted_at = process.machine.index
            process.world.coverage.snapshots.took(process.member, process.machine.index)
            process.core.compact(process.machine.index, process.machine.save(), keep)
