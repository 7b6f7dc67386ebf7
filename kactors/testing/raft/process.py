"""One member with its driver, disk and state machine, and the faults that affect them.

The driver follows the contract of `kactors.testing.raft.protocol`, and may be slow or crash between
any two of its steps.
"""

from collections import deque
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, Any

from kactors.checking.raft_view import MemberView, Role, Vote
from kactors.testing.raft.dice import Dice, mix
from kactors.testing.raft.machine import StateMachine
from kactors.testing.raft.protocol import Capability, Output, Seat, Storage
from kactors.testing.raft.schedule import Effect

if TYPE_CHECKING:
    from kactors.testing.raft.world import World

_MS = 1_000_000


class StepCrash(Exception):
    """A planned power failure between two steps of the driver."""


class TornWrite(StepCrash):
    """A planned power failure during a write of several records."""


class Process:
    """A member of the cluster, running or not.

    Attributes:
        member: its id.
        core: the running member, ``None`` while it is down.
        view: the latest observed state.
        boot: counts its starts.
        joining: whether it may start with an empty disk.
        gone: whether it will never be started again.
        pauses: the active effects that pause it.
        fuse: the number of small steps until the power fails; 0 for never.
        tear: the most records that survive a power failure during its next write of several
            records; 0 for all.
        tick_ns: the duration of its ticks.
        slowness: a factor on the time that the disk needs.
        stalled_until_ns: no write is durable before.
    """

    def __init__(self, world: "World", member: int, storage: Storage, *, joining: bool) -> None:
        self.world = world
        self.member = member
        self.storage = storage
        self.joining = joining
        self.core: Any = None
        self.view: MemberView | None = None
        self.boot = 0
        self.gone = False
        self.pauses: list[Effect] = []
        self.fuse = 0
        self.tear = 0
        self.fuse_effect: Effect | None = None
        self.tick_ns = world.knobs.tick_ms * _MS
        self.slowness = 1
        self.disk_effects: list[Effect] = []
        self.stalled_until_ns = 0
        self.machine = StateMachine()
        self._checkpoint = StateMachine()
        self._forget()

    def _forget(self) -> None:
        """Discard the state in memory."""
        #: Written without a sync: a power loss may take it.
        self.cached: list[Any] = []
        #: Taken from the core, and not durable.
        self.pipeline: deque[Output] = deque()
        #: Records of the first of these that are on the disk.
        self._written = 0
        self._syncing = 0
        self._syncs = 0
        self._applying: deque[Output] = deque()
        self._missed_ticks = 0
        self._backlog: list[tuple[Callable[..., None], tuple[Any, ...]]] = []
        self._draining = False
        self._compacted_at = 0
        #: (index, context) of reads whose index is not applied yet.
        self._reads: list[tuple[int, Any]] = []

    @property
    def up(self) -> bool:
        """True if the process is running, even if it is paused."""
        return self.core is not None

    @property
    def leads(self) -> bool:
        """True if the member considers itself the leader."""
        return self.view is not None and self.core is not None and self.view.role is Role.LEADER

    # Life

    def start(self) -> None:
        """Start the member with the contents of its disk."""
        if self.core is not None or self.gone:
            return
        world, knobs = self.world, self.world.knobs
        self.boot += 1
        snapshot = self.storage.snapshot
        self.machine = StateMachine.load(*snapshot) if snapshot is not None else StateMachine()
        if self._checkpoint.index > self.machine.index:
            self.machine = self._checkpoint.copy()
        seed, boot = mix(world.seed, self.member), self.boot
        seat = Seat(
            member=self.member,
            storage=self.storage,
            knobs=knobs,
            boot=boot,
            chance=lambda term, attempt: Dice(seed, term, attempt),
            applied_index=self.machine.index,
            joining=self.joining,
            observe=world.observe,
            power=self._write_by_itself,
        )
        try:
            self.core = world.implementation.start(seat)
            self.view = self.core.view()
        except Exception as problem:  # noqa: BLE001 - whatever it raises is a finding
            world.stopped_by(self.member, problem)
            return
        world.note(self.member, "start", f"boot {boot}")
        world.observer.started(self.member, self.view, self.core, self.storage)
        phase = mix(seed, boot) % self.tick_ns
        world.after(phase, self._clock, boot)
        self.act(self._nothing)

    def _nothing(self) -> None:
        """Do nothing, so that only the outputs of the member are handled."""

    def crash(self, *, power: bool, torn: bool = False) -> None:
        """Crash: unsynced writes may be lost; if ``torn``, all of them are."""
        if self.core is None:
            return
        cached = list(self.cached)
        under_way = [record for output in self.pipeline for record in output.records]
        del under_way[: self._written]
        # What the operating system was given is not lost with the process.
        sure = [] if power else cached
        loose = cached + under_way if power else under_way
        dice = Dice(self.world.seed, self.member, self.boot, 7)
        survivors = [] if torn else sure + loose[: dice.below(len(loose) + 1)]
        self.stop()
        for record in survivors:
            self.storage.write(record)
        if survivors:
            self.world.observer.wrote(self.member, self.storage)

    def stop(self) -> None:
        """Stop the member permanently, because it was removed."""
        self.core = None
        self.fuse = self.tear = 0
        self.pauses.clear()
        self._forget()
        self.world.observer.stopped(self.member)
        self.world.note(self.member, "stop", "")

    def wipe(self) -> None:
        """Crash the process, and replace its disk by an empty one."""
        self.crash(power=True)
        self.world.observer.wiped(self.member)
        self.storage = self.world.implementation.empty(self.member)
        self._checkpoint = StateMachine()
        self.joining = True

    def heal(self) -> None:
        """End all faults of the process, its clock and its disk."""
        self.fuse = self.tear = 0
        self.tick_ns = self.world.knobs.tick_ms * _MS
        self.slowness = 1
        self.stalled_until_ns = 0
        self.disk_effects.clear()
        for effect in list(self.pauses):
            self.resume(effect)

    # Time

    def _clock(self, boot: int) -> None:
        """Tick the member, and schedule the next tick."""
        if boot != self.boot or self.core is None:
            return
        self.world.after(self.tick_ns, self._clock, boot)
        if self.pauses:
            self._missed_ticks += 1
            for effect in self.pauses:
                effect.felt = True
        else:
            self.act(self.core.tick)

    def rush(self, ticks: int) -> None:
        """Execute many ticks at once."""
        for _ in range(ticks):
            if self.core is not None and not self.pauses:
                self.act(self.core.tick)

    def resume(self, effect: Effect) -> None:
        """End a pause; after the last one, execute all postponed actions, ticks first."""
        if effect not in self.pauses:
            return
        self.pauses.remove(effect)
        if self.pauses:
            return
        missed, self._missed_ticks = self._missed_ticks, 0
        self.rush(missed)
        backlog, self._backlog = self._backlog, []
        for action, arguments in backlog:
            self.do(action, *arguments)

    # Events

    def do(self, action: Callable[..., None], *arguments: Any) -> None:
        """Execute an action, or postpone it until the end of a pause."""
        if self.core is None:
            return
        if self.pauses:
            self._backlog.append((action, arguments))
        else:
            self.act(action, *arguments)

    def act(self, action: Callable[..., Any], *arguments: Any) -> None:
        """Execute an action, and process its results."""
        world = self.world
        try:
            action(*arguments)
            core = self.core
            if core is None:
                return
            if not world.drain_ns:
                self._settle()
            # No further drain after a drain: those found nothing, and were most events of a
            # schedule.
            elif not self._draining and action != self._settle:
                self._draining = True
                world.after(world.drain_ns, self._drain, self.boot)
            self.view = view = core.view()
            world.observer.stepped(self.member, view, core)
            if world.recorder is not None:
                lost = world.observer.rewritten(self.member)
                world.recorder.viewed(world.now_ns, self.member, view, lost)
        except StepCrash as crash:
            if self.fuse_effect is not None:
                self.fuse_effect.felt = True
            self.crash(power=True, torn=isinstance(crash, TornWrite))
        except Exception as problem:  # noqa: BLE001 - whatever it raises is a finding
            world.stopped_by(self.member, problem)
        world.check()

    def receive(self, source: int, message: Any) -> None:
        """Process a message."""
        if self.core is not None:
            self.core.receive(source, message)

    def _drain(self, boot: int) -> None:
        """Process the member's outputs, unless it has restarted meanwhile."""
        if boot == self.boot and self.core is not None:
            self._draining = False
            self.do(self._settle)

    def _settle(self) -> None:
        """Process all outputs of the member."""
        core = self.core
        output = core.output()
        while output is not None:
            self._handle_output(output)
            output = core.output()

    # The contract

    def _handle_output(self, output: Output) -> None:
        for to, message in output.messages_now:
            self._send_message(to, message)
        if self.fuse:
            self._count_down_to_crash()
        slow = self.world.sync_ns or self.slowness > 1 or self.stalled_until_ns
        if self.pipeline or (output.sync and slow):
            self.pipeline.append(output)
            self._sync()
        else:
            self._finish(output)
            self._written = 0

    def _sync(self) -> None:
        """Start a sync if the disk is idle and there is unsynced data."""
        world = self.world
        if self._syncing or not self.pipeline:
            return
        self._syncing = len(self.pipeline)
        self._syncs += 1
        needed = world.sync_ns or (_MS if self.slowness > 1 else 0)
        chance = mix(world.seed, self.member << 40 | self.boot << 24 | self._syncs)
        needed = needed * self.slowness * (512 + chance % 1024) >> 10
        wait = self.stalled_until_ns - world.now_ns
        if wait > needed or self.slowness > 1:
            needed = max(wait, needed)
            for effect in self.disk_effects:
                effect.felt = True
        world.after(needed, self._synced, self.boot)

    def _synced(self, boot: int) -> None:
        """Complete a sync, unless the member has restarted meanwhile."""
        if boot == self.boot and self.core is not None:
            self.do(self._complete_sync)

    def _complete_sync(self) -> None:
        count, self._syncing = self._syncing, 0
        for _ in range(count):
            self._finish(self.pipeline[0])
            self.pipeline.popleft()
            self._written = 0
        self._sync()

    def _finish(self, output: Output) -> None:
        """Continue after ``output`` is durable: send messages, and apply entries."""
        if output.records:
            self._write_records(output)
        core = self.core
        core.persisted(output.number)
        for to, message in output.messages:
            if self.fuse:
                self._count_down_to_crash()
            self._send_message(to, message)
        if output.committed or output.reads or output.snapshot is not None:
            if self.world.apply_ns:
                self._applying.append(output)
                self.world.after(self.world.apply_ns, self._apply_next, self.boot)
            else:
                self._apply_committed(output)

    def _write_records(self, output: Output) -> None:
        if not output.sync:
            self.cached.extend(output.records)
            return
        storage = self.storage
        for record in self.cached:
            storage.write(record)
        self.cached.clear()
        last = len(output.records) - 1
        torn_at = min(self.tear, last) if self.tear and last else None
        for index, record in enumerate(output.records):
            if self.fuse:
                self._count_down_to_crash()
            if index == torn_at:
                raise TornWrite
            storage.write(record)
            self._written = index + 1
        self.world.observer.wrote(self.member, storage)

    def _send_message(self, to: int, message: Any) -> None:
        world = self.world
        promises = world.implementation.promises(self.member, to, message)
        if promises:
            world.observer.sent(self.member, promises, self.storage)
            if isinstance(promises[0], Vote) and promises[0].candidate != self.member:
                world.last_voter = self.member
        if to in world.processes:
            world.transmit(self.member, to, self.view.term if self.view else 0, message)

    def _write_by_itself(self, messages: Sequence[tuple[int, Any]]) -> None:
        """Cut the power before a write by the member itself, if that is planned."""
        if self.fuse == 1:
            for to, message in messages:
                self._send_message(to, message)
        if self.fuse:
            self._count_down_to_crash()

    def _count_down_to_crash(self) -> None:
        self.fuse -= 1
        if not self.fuse:
            raise StepCrash

    # Applying

    def _apply_next(self, boot: int) -> None:
        if boot == self.boot and self.core is not None:
            self.do(self._apply_oldest)

    def _apply_oldest(self) -> None:
        if self._applying:
            self._apply_committed(self._applying.popleft())

    def _apply_committed(self, output: Output) -> None:
        world, machine = self.world, self.machine
        if output.snapshot is not None:
            self.machine = machine = StateMachine.load(*output.snapshot)
            world.observer.restored(self.member, machine.index, machine.digest)
            self.core.applied(machine.index)
        for index, _, data in output.committed:
            if self.fuse:
                self._count_down_to_crash()
            expected = machine.index + 1
            machine.apply(index, data)
            world.observer.applied(self.member, index, expected, machine.digest)
            if data:
                world.clients.applied(self.member, data)
        if output.committed:
            self.core.applied(machine.index)
            if world.knobs.snapshot_every:
                self._maybe_compact()
        if world.knobs.durable_state and (output.committed or output.snapshot is not None):
            self._checkpoint = machine.copy()
        for context, index in output.reads:
            self._reads.append((index, context))
        if self._reads:
            self._answer_reads()

    def _answer_reads(self) -> None:
        waiting = []
        for index, context in self._reads:
            if index <= self.machine.index:
                self.world.clients.answered(self.member, context, index, self.machine)
            else:
                waiting.append((index, context))
        self._reads = waiting

    def _maybe_compact(self) -> None:
        if self.machine.index - self._compacted_at >= self.world.knobs.snapshot_every:
            self.compact(self.world.knobs.snapshot_keep)

    def compact(self, keep: int) -> None:
        """Create a snapshot of the state machine, and compact the log."""
        if Capability.SNAPSHOTS in self.world.implementation.capabilities:
            self._compacted_at = self.machine.index
            self.core.compact(self.machine.index, self.machine.save(), keep)
