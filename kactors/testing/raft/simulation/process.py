"""One member with its driver, disk and state machine, and the faults that affect them.

The driver follows the contract of `adapters.protocol`, and may be slow or crash between
any two of its steps.
"""

from collections import deque
from collections.abc import Callable, Sequence
from functools import partial
from typing import Any

from kactors.checking.raft_view import MemberView, Role, Vote
from kactors.evidence.notice import as_warning
from kactors.testing.raft.adapters.protocol import Capability, Output, Seat, Storage
from kactors.testing.raft.adapters.traits import Trait
from kactors.testing.raft.checks.coverage import Circumstance
from kactors.testing.raft.checks.rules import MemberRules
from kactors.testing.raft.errors import StepCrash, TornWrite
from kactors.testing.raft.schedules.dice import Dice, mix
from kactors.testing.raft.schedules.schedule import Effect, Kind, Moment
from kactors.testing.raft.simulation.applier import Applier
from kactors.testing.raft.simulation.clocks import Clocks
from kactors.testing.raft.simulation.machine import StateMachine
lazy from kactors.testing.raft.simulation.world import World

_MS = 1_000_000


class Process:
    """A member of the cluster, running or not.

    Attributes:
        member: its id.
        core: the running member, ``None`` while it is down.
        view: the latest observed state.
        rules: checks each step; None while it is down, or if the implementation declares nothing.
        boot: counts its starts.
        joining: whether it may start with an empty disk.
        gone: whether it will never be started again.
        pauses: the active effects that pause it.
        fuse: the number of small steps until the power fails; 0 for never.
        tear: the most records that survive a power failure during its next write of several
            records; 0 for all.
        slowness: a factor on the time that the disk needs.
        stalled_until_ns: no write is durable before.
        checkpoint: the state machine's own copy on disk.
        writes_fail: whether the next write stops the member.
        ticks_from_ns: no tick comes before.
        sync_done_ns: the end of the latest sync.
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
        self.clocks = Clocks(world)
        self.slowness = 1
        self.disk_effects: list[Effect] = []
        self.stalled_until_ns = self.ticks_from_ns = 0
        self.writes_fail = False
        self._applies_early = world.knobs.apply_early and (
            Trait.APPLIES_EARLY in world.rulebook.traits
        )
        self._has_snapshots = Capability.SNAPSHOTS in world.implementation.capabilities
        self.machine = StateMachine()
        self.checkpoint = StateMachine()
        for limit in getattr(world.implementation, "limits", ()):
            world.warn(as_warning(limit))
        self._forget()

    def _forget(self) -> None:
        """Discard the state in memory."""
        self.rules: MemberRules | None = None
        #: The view after an event, while no output can have changed it; views are expensive.
        self._latest_view: MemberView | None = None
        #: Written without a sync: a power loss may take it.
        self.cached: list[Any] = []
        #: Taken from the core, and not durable.
        self.pipeline: deque[Output] = deque()
        #: Records of the first of these that are on the disk, or cached.
        self._written = 0
        self._syncing = self._syncs = self.sync_done_ns = 0
        self.applier = Applier(self)
        self._missed_ticks = 0
        self._backlog: list[tuple[Callable[..., object], tuple[Any, ...]]] = []
        self._draining = False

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
        world = self.world
        self.boot += 1
        self.clocks.restart()
        seed, boot = mix(world.seed, self.member), self.boot
        try:
            self.machine = StateMachine.load(*self.storage.snapshot or (0, b""))
            world.observer.restored(self.member, self.machine.index, self.machine.state)
            if self.checkpoint.index > self.machine.index:
                self.machine = self.checkpoint.copy()
            seat = Seat(
                member=self.member,
                storage=self.storage,
                knobs=world.knobs,
                boot=boot,
                chance=lambda term, attempt: Dice(seed, term, attempt),
                applied_index=self.machine.index,
                joining=self.joining,
                observe=world.observe,
                power=partial(self._write_by_itself, self.applier),
                monotonic_ns=self.clocks.monotonic_ns,
                wall_ns=self.clocks.wall_ns,
            )
            self.core = world.implementation.start(seat)
            self.view = self.core.view()
            world.note(self.member, "start", f"boot {boot}")
            world.observer.started(self.member, self.view, self.core, self.storage)
        except (Exception, SystemExit) as problem:  # noqa: BLE001 - whatever it raises is a finding
            world.stopped_by(self.member, problem)
            return
        world.coverage.stepped(self.member, self.view)
        if boot > 1:
            self.note(Circumstance.RESTARTED)
        if world.rulebook.meaning is not None:
            self._start_rules(self.view)
        phase = mix(seed, boot) % self.clocks.tick_ns
        world.after(phase, self._clock, boot)
        self.act(self._nothing)

    def _start_rules(self, view: MemberView) -> None:
        world, member = self.world, self.member
        on_snapshot = partial(world.coverage.snapshot_part, member)
        self.rules = MemberRules(world.rulebook, member, self.core, self.storage, view, on_snapshot)
        lease_ns = world.rulebook.leases_until_ns.get(member, 0) - world.now_ns
        self.rules.elections.lease_ticks = lease_ns // (world.knobs.tick_ms * _MS)

    def note(self, circumstance: Circumstance) -> None:
        """Record for the coverage that the member is in a circumstance."""
        if self.view is not None:
            self.world.coverage.note(self.member, self.view, circumstance)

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
        try:
            for record in survivors:
                self.storage.write(record)
            if survivors:
                self.world.observer.wrote(self.member, self.storage)
        except Exception as problem:  # noqa: BLE001 - whatever its disk raises is a finding
            self.world.stopped_by(self.member, problem)

    def stop(self) -> None:
        """Stop the member, and discard all that is not on its disk."""
        world = self.world
        if self.rules is not None:
            self.rules.stopped()
            if world.rulebook.has_leases:
                left_ns = self.rules.elections.protection_ticks() * world.knobs.tick_ms * _MS
                world.rulebook.leases_until_ns[self.member] = world.now_ns + left_ns
        self.core = None
        self.cancel_crash()
        world.coverage.stopped(self.member)
        self.pauses.clear()
        self._forget()
        world.observer.stopped(self.member)
        world.note(self.member, "stop", "")

    def cancel_crash(self) -> None:
        """Cancel the crash that is planned for a later step or write."""
        self.fuse = self.tear = 0
        self.writes_fail = False

    def wipe(self) -> None:
        """Crash the process, and replace its disk by an empty one."""
        self.crash(power=True)
        self.world.observer.wiped(self.member)
        self.world.rulebook.wiped_in[self.member] = self.world.coverage.term
        self.storage = self.world.implementation.empty(self.member)
        self.checkpoint = StateMachine()
        self.joining = True

    def heal(self) -> None:
        """End all faults of the process, its clock and its disk."""
        self.cancel_crash()
        self.clocks.heal()
        self.slowness = 1
        self.stalled_until_ns = self.ticks_from_ns = 0
        self.disk_effects.clear()
        for effect in list(self.pauses):
            self.resume(effect)

    # Time

    def _clock(self, boot: int) -> None:
        """Tick the member, and schedule the next tick."""
        if boot != self.boot or self.core is None:
            return
        self.world.after(self.clocks.tick_ns, self._clock, boot)
        if self.pauses:
            self._missed_ticks += 1
            for effect in self.pauses:
                effect.felt = True
        elif self.world.now_ns >= self.ticks_from_ns:
            self.act(self._tick)
            if self.world.coverage.awaited is Moment.STEADY and self._is_steady_leader():
                self.world.coverage.moment(Moment.STEADY, self.member)

    def _is_steady_leader(self) -> bool:
        view = self.view
        is_level = view is not None and view.commit_index == view.last_index
        return is_level and self.leads and self.world.leader() is self

    def _tick(self) -> None:
        self.core.tick()
        if self.rules is not None:
            self._latest_view = view = self.core.view()
            self.rules.ticked(view)

    def rush(self, ticks: int) -> None:
        """Execute many ticks at once."""
        for _ in range(ticks):
            if self.core is not None and not self.pauses:
                self.act(self._tick)

    def suspend(self, effect: Effect) -> None:
        """Begin a pause."""
        self.pauses.append(effect)

    def resume(self, effect: Effect) -> None:
        """End a pause; after the last one, execute all postponed ticks and actions."""
        if effect not in self.pauses:
            return
        self.pauses.remove(effect)
        if self.pauses:
            return
        missed, self._missed_ticks = self._missed_ticks, 0
        backlog, self._backlog = self._backlog, []
        early = 0
        if effect.kind is Kind.STOP:
            # Some of the input wins the race, and a timer may fire only once for all it missed.
            dice = Dice(self.world.seed, self.member, self.world.now_ns)
            early = (len(backlog), dice.below(len(backlog) + 1), 0)[dice.below(3)]
            missed = min(missed, 1) if dice.below(2) else missed
        for action, arguments in backlog[:early]:
            self.do(action, *arguments)
        self.rush(missed)
        for action, arguments in backlog[early:]:
            self.do(action, *arguments)

    # Events

    def do(self, action: Callable[..., object], *arguments: Any) -> None:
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
            is_drained = not world.drain_ns or action == self._settle
            if not world.drain_ns:
                self._settle()
            # No further drain after a drain: those found nothing, and were most events of a
            # schedule.
            elif not self._draining and not is_drained:
                self._draining = True
                world.after(world.drain_ns, self._drain, self.boot)
            view, self._latest_view = self._latest_view or core.view(), None
            if view != self.view:
                self._note_view(view)
            if is_drained and self.rules is not None:
                applied = None if self.applier.queue else self.machine.index
                self.rules.drained(is_written=not self.pipeline, applied_index=applied)
            if world.recorder is not None:
                lost = world.observer.rewritten(self.member)
                world.recorder.viewed(world.now_ns, self.member, view, lost)
        except StepCrash as crash:
            if self.fuse_effect is not None:
                self.fuse_effect.felt = True
            self.crash(power=True, torn=isinstance(crash, TornWrite))
        except (Exception, SystemExit) as problem:  # noqa: BLE001 - whatever it raises is a finding
            world.stopped_by(self.member, problem)
        world.check()

    def _note_view(self, view: MemberView) -> None:
        world, before = self.world, self.view
        self.view = view
        world.observer.stepped(self.member, view, self.core)
        world.coverage.stepped(self.member, view)
        if (
            before is not None
            and (view.last_index != before.last_index or view.last_term != before.last_term)
            and world.observer.rewritten(self.member)
        ):
            self.note(Circumstance.TRUNCATING)
        if self.rules is not None:
            self.rules.stepped(view)

    def receive(self, source: int, message: Any) -> None:
        """Process a message."""
        if self.core is not None:
            self.core.receive(source, message)
            if self.rules is not None:
                self._latest_view = view = self.core.view()
                self.rules.received(source, message, view)
            elif self._has_snapshots:
                self.world.coverage.received(self.member, source, message)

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
        if self.applier.pending is not None:
            self.applier.pending.poll()

    # The contract

    def _handle_output(self, output: Output) -> None:
        if self.rules is not None:
            self._latest_view = None
            self.rules.produced(output)
        for to, message in output.messages_now:
            self._send_message(to, message)
        if self._applies_early and output.committed and self._is_next_to_apply(output):
            self.applier.add(output)
            output = output._replace(committed=(), reads=(), answers=())
        if self.fuse:
            self.count_down_to_crash()
        slow = self.world.sync_ns or self.slowness > 1 or self.stalled_until_ns
        if self.pipeline or (output.sync and slow):
            self.pipeline.append(output)
            self._sync()
        else:
            self._finish(output)
            self._written = 0

    def _is_next_to_apply(self, output: Output) -> bool:
        """Return whether no snapshot or entry that has to be applied first waits for the disk."""
        return output.snapshot is None and not any(
            earlier.committed or earlier.snapshot is not None for earlier in self.pipeline
        )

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
        self.sync_done_ns = world.now_ns + needed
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
        if output.records or (output.sync and self.cached):
            self._write_records(output)
        core = self.core
        core.persisted(output.number)
        if output.sync and self.rules is not None:
            self.rules.stepped(core.view())
        for to, message in output.messages:
            if self.fuse:
                self.count_down_to_crash()
            self._send_message(to, message)
        if output.committed or output.reads or output.answers or output.snapshot is not None:
            self.applier.add(output)

    def _write_records(self, output: Output) -> None:
        if not output.sync:
            self.cached.extend(output.records)
            self._written = len(output.records)
            return
        if self.writes_fail:
            raise StepCrash
        storage = self.storage
        for record in self.cached:
            storage.write(record)
        self.cached.clear()
        last = len(output.records) - 1
        torn_at = min(self.tear, last) if self.tear and last else None
        for index, record in enumerate(output.records):
            if self.fuse:
                self.count_down_to_crash()
            if index == torn_at:
                raise TornWrite
            storage.write(record)
            self._written = index + 1
            if index < last and self.rules is not None:
                self.rules.disk.wrote_part()
        self.world.observer.wrote(self.member, storage)
        if self.rules is not None:
            self.rules.disk.wrote()

    def _send_message(self, to: int, message: Any) -> None:
        world = self.world
        promises = world.implementation.promises(self.member, to, message)
        if promises:
            world.observer.sent(self.member, promises, self.storage)
            if isinstance(promises[0], Vote) and promises[0].candidate != self.member:
                world.last_voter = self.member
            elif not isinstance(promises[0], Vote):
                world.last_acknowledger = self.member
        if to in world.processes:
            world.transmit(self.member, to, self.view.term if self.view else 0, message)

    def _write_by_itself(self, life: Applier, messages: Sequence[tuple[int, Any]]) -> None:
        """Cut the power before a write by the member itself, if that is planned."""
        if life is not self.applier:
            raise GeneratorExit  # a coroutine from before a crash is being collected
        if self.writes_fail:
            raise StepCrash
        if self.fuse == 1:
            for to, message in messages:
                self._send_message(to, message)
        if self.fuse:
            self.count_down_to_crash()

    def count_down_to_crash(self) -> None:
        """Count one small step of the driver, and cut the power if it was the last."""
        self.fuse -= 1
        if not self.fuse:
            raise StepCrash
