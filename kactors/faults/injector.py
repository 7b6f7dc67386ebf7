"""Applies a fault plan to a world: begins and ends each fault, and records its effect.

Theory of operation
===================

A *world* is the set of hosts on which a test runs, simulated or real. The injector reaches it
through `FaultTarget`, and decides only *when* a fault begins and ends. The change itself, such as
crashing a host, is made by the fault's `Effect`. All times are *true time*: the world's own clock,
which faults of the hosts' clocks do not change.

Each fault passes through these states, which its `_FaultState` records:

1. *Armed*: its start is scheduled, or the injector waits for its *trigger*, an event such as a
   message being sent.
2. *Due*: that time or trigger has come. It still does not begin if its target is missing.
3. *Fired*: its effect has begun. A *lasting* fault, such as a cut link, is then *active* until its
   end, which is also a time or a trigger. Others, such as a crash, are instantaneous.
4. *Felt*: it has affected a message, a write, a read or a task. A fault that is never felt has
   tested nothing, and reports say so.

Faults that fire at the same time do so in the order of the plan, after others have ended.

Two kinds of names are replaced by hosts only when a fault is due. A *role* (or *symbol*), such as
``@leader``, stands for the host that has it then. A *zone* stands for the hosts that it has then.

To *heal* is to undo what faults have done, including instantaneous ones: a crashed host is
restarted. A test calls `Injector.heal` before it checks that the system recovers. No fault begins
or ends after that.
"""

from collections import Counter
from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager
from functools import partial
from math import inf
from typing import Any

import attrs

from kactors.actors.world_host import zones_of
from kactors.evidence.trace import Level, Recorder
from kactors.faults.errors import InvalidFaultError, UnsupportedFaultError
from kactors.faults.fault import Effect, Fault, FaultTarget, Overlaps
from kactors.faults.host import Crash, KillActor, Restart
from kactors.faults.network_fault import NetworkFault
from kactors.faults.plan import FaultPlan, sort_key
from kactors.faults.reasons import needs_one_of
from kactors.faults.untested import InjectionReport, users_place
from kactors.faults.watcher import AwaitedTrigger, TriggerWatcher
from kactors.faults.when import ActorStarted, At, For, Until, When
from kactors.faults.worlds import WorldTarget
from kactors.faults.zones import Zones, with_own_names, without_zones
from kactors.interpreter import classes

# The two phases of one instant, in their order. So a fault can begin just when another one ends.
_ENDS_FIRST = 0
_THEN_STARTS = 1

#: One list for each open `started_injectors` block; blocks can be nested.
_collectors: list[list["Injector"]] = []


@contextmanager
def started_injectors() -> Iterator[list["Injector"]]:
    """Collect the injectors that are started within a block, in any world."""
    _collectors.append([])
    try:
        yield _collectors[-1]
    finally:
        _collectors.pop()


@classes.frozen
class Counts:
    """Counters for the faults of one kind.

    Attributes:
        armed: the number of faults in the plan.
        fired: how many have begun.
        felt: how many of these have affected any operation or message.
    """

    armed: int
    fired: int
    felt: int


@classes.frozen
class FiredFault:
    """One fault that has fired: its span and its effect.

    Attributes:
        fault: the fault, with names of hosts instead of symbols.
        began_ns: true time.
        ended_ns: true time; None while it lasts, or if it is never ended.
        felt: whether it has affected anything so far.
        planned: the fault as in the plan.
        owner: the name under which its effects are known.
    """

    fault: Fault
    began_ns: int
    ended_ns: int | None
    felt: bool
    planned: Fault | None = attrs.field(default=None, eq=False, repr=False)
    owner: str = attrs.field(default="", eq=False, repr=False)


@classes.frozen
class WithoutEffect:
    """One fault of a plan that has made no difference so far.

    Attributes:
        fault: as in the plan.
        due: whether its time or its trigger has come.
        began: whether it has begun, which requires that its target existed.
        attempted: the fault with its roles replaced by hosts. None if it is not due, if no host had
            one of the roles, or if it was due only after its end.
    """

    fault: Fault
    due: bool
    began: bool
    attempted: Fault | None = None


@classes.define(eq=False)
class _FaultState:
    """The progress of one fault.

    Attributes:
        fault: the fault as in the plan, with its symbols unresolved.
        owner: its unique name in the plan. It labels the changes that the fault makes, such as
            rules on links, and seeds its random numbers.
        order: its sort key among simultaneous events; the same in any plan with this fault.
        armed: whether its start is scheduled, or its trigger is being watched.
        effect: its effect, from its start on.
        attempted: as in `WithoutEffect`.
        fired: the fault that has begun, with its symbols resolved to hosts.
        began_ns, ended_ns: true time.
        active: whether it has begun and not ended.
        healed: whether `Injector.heal_begun` has undone its effect.
        due: its time or trigger has come, whether or not it could begin then.
        watch: the trigger of its start or end, while it waits for one.
        down: for a network fault, those of its hosts that were down at its start, each with its
            incarnation (the count of its boots). At its end, hosts that have booted are removed.
        of_zone: the fault as the user wrote it, if that names a zone. It expands to one or more
            faults of hosts, each with its own state. Only the first of these states has this field.
        parts: in that first state, all faults of the expansion; updated when the fault is due.
        outgrown: whether further hosts had joined its zones at its end.
    """

    fault: Fault
    owner: str
    order: tuple[Any, ...]
    armed: bool = False
    effect: Effect[Any] | None = None
    attempted: Fault | None = None
    fired: Fault | None = None
    began_ns: int = 0
    ended_ns: int | None = None
    active: bool = False
    healed: bool = False
    due: bool = False
    watch: AwaitedTrigger | None = None
    down: dict[str, int] = attrs.field(factory=dict)
    of_zone: Fault | None = None
    parts: tuple[Fault, ...] = ()
    outgrown: bool = False

    @property
    def shown(self) -> Fault:
        """The fault as in the plan, but with the hosts that its zones had at its start."""
        return self.parts[0] if self.parts else self.fault


class ActionSchedule:
    """Runs actions at instants of true time, those of one instant in a fixed order.

    A world may run simultaneous events in any order, but the order of a plan is defined.

    Args:
        call_at: the world's function that schedules a call.
    """

    def __init__(self, call_at: Callable[[int, Callable[[Any], None], Any], object]) -> None:
        self._call_at = call_at
        self._due: dict[int, list[tuple[tuple[Any, ...], Callable[[], None]]]] = {}

    def add(self, true_ns: int, order: tuple[Any, ...], action: Callable[[], None]) -> None:
        """Schedule an action; actions of the same instant run in the order of ``order``."""
        if true_ns not in self._due:
            self._due[true_ns] = []
            self._call_at(true_ns, self._run_due_actions, true_ns)
        self._due[true_ns].append((order, action))

    @property
    def next_ns(self) -> int | None:
        """The next instant at which an action is due; None if no action is left."""
        return min((at_ns for at_ns, actions in self._due.items() if actions), default=None)

    def clear(self) -> None:
        """Forget all actions that are not yet due."""
        for actions in self._due.values():
            actions.clear()

    def _run_due_actions(self, true_ns: int) -> None:
        # The list stays in `_due` meanwhile, and is sorted again for each action, because an action
        # may add to this instant, or clear it.
        due = self._due[true_ns]
        while due:
            due.sort(key=lambda entry: entry[0])
            _, action = due.pop(0)
            action()
        del self._due[true_ns]


class Injector:
    """Applies one plan to one world, once.

    Args:
        target: the world.
        plan: the faults to inject. A zone stands for the hosts that it has when a fault begins.
        recorder: traces every beginning and end.

    Raises:
        UnknownHostError: the plan names a host that the world does not have.
        UnsupportedFaultError: it has a kind of fault without an effect.
    """

    def __init__(
        self, target: FaultTarget, plan: FaultPlan, *, recorder: Recorder | None = None
    ) -> None:
        self._target = target
        self._recorder = recorder
        self._watcher = TriggerWatcher(target)
        self._schedule = ActionSchedule(target.call_at)
        # Shared by all injectors of a world, so that the end of one fault does not undo the effect
        # of another one on the same host.
        self._overlaps = target.overlaps if isinstance(target, WorldTarget) else Overlaps()
        self._initial_zones = self._zones()
        self.plan = plan.of_hosts(self._initial_zones)
        self._states = self._states_of(plan)
        #: The host that had each role when a `Crash` named it. A later `Restart` of that role means
        #: this host, although a host that is down has no role.
        self._crashed_by_role: dict[str, str | None] = {}
        self._started_ns = 0
        self._is_healed = False

    def start(self, until_s: float = inf) -> None:
        """Arm the faults; their times count from now.

        Args:
            until_s: arm only the faults that start within this many seconds, or on a trigger. The
                caller arms the others later, with `arm`.

        Raises:
            UnknownHostError: the plan names a role that the world does not have.
        """
        # If a user's own code injects the plan, nothing else warns about faults without an effect.
        # `users_place` returns that line of code, and None for the test runners of kactors.
        if isinstance(self._target, WorldTarget) and (place := users_place()):
            for fault in self.plan:
                self._target.check_roles(fault)
            if not place.in_search:
                # The report registers itself with the world, and warns when that ends.
                InjectionReport(self, self._target, place)
        for injectors in _collectors:
            injectors.append(self)
        self._started_ns = self._target.now_ns()
        self.arm(until_s)

    def arm(self, until_s: float) -> None:
        """Arm the faults that begin until a time, if they are not armed yet."""
        for state in self._states:
            start = state.fault.start
            if state.armed or state.due or (isinstance(start, At) and start.seconds > until_s):
                continue
            state.armed = True
            if isinstance(start, At):
                at_ns = self._started_ns + start.ns
                order = (_THEN_STARTS, state.order)
                self._schedule.add(at_ns, order, partial(self._begin_fault, state))
            else:
                self._await_trigger(state, start, _THEN_STARTS)

    def replace_unarmed(self, plan: FaultPlan) -> None:
        """Replace the plan by another one that has the same armed faults."""
        armed = {state.owner: state for state in self._states if state.armed}
        states = self._states_of(plan)
        self.plan = plan.of_hosts(self._initial_zones)
        # These are in no plan: `_begin_fault` has added them for hosts that joined a zone.
        added = [state for state in self._states if state.due and not state.armed]
        self._states = [armed.pop(state.owner, state) for state in states] + added
        assert not armed, f"the other plan lacks {', '.join(armed)}"

    def _zones(self) -> Zones:
        return zones_of(self._target.world_hosts) if isinstance(self._target, WorldTarget) else {}

    def _states_of(self, given: FaultPlan) -> list[_FaultState]:
        """Check a plan, expand its zones, and return a new state for each resulting fault."""
        plan = given.of_hosts(self._initial_zones)
        plan.check(self._target.hosts())
        for fault in plan:
            # The method is optional: the targets of worlds have it, but `FaultTarget` does not.
            if check_fault := getattr(self._target, "check_fault", None):
                check_fault(fault)
            if not hasattr(fault, "effect"):
                raise UnsupportedFaultError(
                    f"{fault!r} has no effect: give its class one, "
                    "or derive it from a fault that has one"
                )
        owners = _owner_names(plan)
        states = [
            _FaultState(fault, owner, (*sort_key(fault), owner))
            for fault, owner in zip(plan.faults, owners, strict=True)
        ]
        for fault in given:
            parts = without_zones(fault, self._initial_zones)
            if parts != (fault,):  # It names a zone, so link it to the state of its first part.
                first = next(one for one in states if one.fault == parts[0] and not one.parts)
                first.of_zone, first.parts = fault, parts
        return states

    def heal(self, core: Collection[str] | None = None) -> None:
        """End every fault and bring up every host that one has brought down.

        Args:
            core: heal only these hosts and the links among them. The faults of other hosts then
                last until the end of the run.
        """
        self._is_healed = True
        self._schedule.clear()
        for state in self._states:
            if state.watch is not None:
                self._watcher.forget(state.watch)
        if core is not None:
            self._target.rules.spare(core)
        for state in self._states:
            if state.effect is not None:
                state.effect.heal(core)
                if state.active and core is None:
                    self._mark_ended(state)

    def heal_begun(self) -> None:
        """End the faults that have begun; those that wait for a time or a trigger still do."""
        for state in self._states:
            if state.effect is not None and not state.healed:
                state.healed = True
                state.effect.heal(None)
                if state.active:
                    self._mark_ended(state)

    @property
    def next_ns(self) -> int | None:
        """The next instant at which a fault begins or ends by the clock; None if none does."""
        return self._schedule.next_ns

    @property
    def unhealed_since_ns(self) -> int | None:
        """The start of the latest fault whose effect lasts until it is healed, if there is one."""
        return max(
            (
                state.began_ns
                for state in self._states
                if state.fired is not None
                and not state.healed
                and (state.active or not state.fired.lasting)
            ),
            default=None,
        )

    def without_effect(self) -> tuple[WithoutEffect, ...]:
        """Return the faults that have affected nothing so far, in the order of the plan."""
        return tuple(
            WithoutEffect(state.fault, state.due, state.effect is not None, state.attempted)
            for state in self._states
            if state.effect is None or not state.effect.felt()
        )

    def mistaken(self) -> dict[Fault, str]:
        """Return the faults that have begun, but cannot have done what was meant, with reasons."""
        reasons = {}
        for state in self._states:
            fault = state.fired
            down = self._still_down(state) if state.active else state.down
            # A network fault tests nothing if each of its links ends at a host that is down.
            if isinstance(fault, NetworkFault) and needs_one_of(fault, down):
                reasons[state.fault] = (
                    f"had no effect: {', '.join(down)} {'was' if len(down) == 1 else 'were'} down "
                    "all the while; start it while its hosts are up"
                )
            elif fault is not None and state.watch is not None:
                reasons[state.fault] = (
                    f"never ended: its trigger {fault.end!r} never occurred; choose another, or "
                    "give a duration"
                )
        return reasons

    def _still_down(self, state: _FaultState) -> dict[str, int]:
        """Return the hosts that were down at the start of a fault, and have not booted since."""
        return {
            host: incarnation
            for host, incarnation in state.down.items()
            if self._target.incarnation(host) == incarnation
        }

    def counts(self) -> dict[str, Counts]:
        """Return the counters for each kind of fault in the plan, sorted by kind."""
        counts: dict[str, Counts] = {}
        for kind in sorted({state.fault.kind for state in self._states}):
            states = [state for state in self._states if state.fault.kind == kind]
            fired = [state.effect for state in states if state.effect is not None]
            felt = sum(effect.felt() for effect in fired)
            counts[kind] = Counts(armed=len(states), fired=len(fired), felt=felt)
        return counts

    def spans(self) -> tuple[FiredFault, ...]:
        """Return the periods of the faults that have fired, in the order of the plan."""
        return tuple(
            FiredFault(
                state.fired,
                state.began_ns,
                state.ended_ns,
                state.effect.felt(),
                state.of_zone or state.fault,
                state.effect.owner,
            )
            for state in self._states
            if state.fired is not None and state.effect is not None
        )

    def active(self) -> tuple[Fault, ...]:
        """Return the faults that have begun and not ended, in the order of the plan."""
        return tuple(state.shown for state in self._states if state.active)

    def outgrown(self) -> tuple[Fault, ...]:
        """Return the faults of zones that missed some hosts, which joined the zone later."""
        return tuple(
            state.of_zone
            for state in self._states
            if state.of_zone and (state.outgrown or self._zone_has_grown(state))
        )

    def _zone_has_grown(self, state: _FaultState) -> bool:
        """Return whether hosts have joined the zone of a fault that is still in effect."""
        # A crash is instantaneous, and so never active, but its hosts stay down.
        if state.of_zone is None or not (state.active or isinstance(state.fired, Crash)):
            return False
        return without_zones(state.of_zone, self._zones()) != state.parts

    def _begin_fault(self, state: _FaultState) -> None:
        """Begin a fault that is due; that of a zone also on hosts that have joined the zone."""
        if state.of_zone is None:
            self._begin_as(state, state.fault)
            return
        # Hosts are only ever appended, so the first parts are those that have states already.
        planned = len(state.parts)
        state.parts = without_zones(state.of_zone, self._zones())
        self._begin_as(state, state.parts[0])
        for fault in state.parts[planned:]:
            host = fault.hosts()[0]
            # A host that was switched off, and not by a fault, is left alone.
            if (host, self._target.incarnation(host)) not in self._overlaps.switched_off:
                added = _FaultState(fault, fault.key, (*sort_key(fault), fault.key))
                self._begin_as(added, fault)
                if added.effect is not None:
                    self._states.append(added)

    def _begin_as(self, state: _FaultState, expanded: Fault) -> None:
        """Begin the effect of ``expanded``, the state's fault without zones, and arm its end."""
        state.due = True
        fault = self._resolved(expanded)
        if self._is_healed or fault is None:
            return
        now_ns = self._target.now_ns()
        if isinstance(fault.end, Until) and self._started_ns + fault.end.ns <= now_ns:
            return  # its trigger came when it should have been over
        state.attempted = fault
        owner = self._overlaps.unique_owner(state.owner)
        effect = fault.effect(self._target, fault, owner, self._overlaps)
        if not effect.begin():
            return  # its target does not exist
        state.effect = effect
        state.fired = fault
        state.began_ns = now_ns
        if isinstance(fault, NetworkFault) and isinstance(self._target, WorldTarget):
            down = (host for host in fault.hosts() if not self._target.up(host))
            state.down = {host: self._target.incarnation(host) for host in down}
        state.ended_ns = None if fault.lasting else now_ns
        state.active = fault.lasting
        self._record_event("fault begins" if fault.lasting else "fault", state)
        match fault.end:
            case For(ns=ns):  # counts from the start of the fault
                self._schedule_end(state, now_ns + ns)
            case Until(ns=ns):  # counts from the start of the plan
                self._schedule_end(state, self._started_ns + ns)
            case When() as when:
                self._await_trigger(state, when, _ENDS_FIRST)

    def _end_fault(self, state: _FaultState) -> None:
        if not self._is_healed and state.effect is not None and state.active:
            state.effect.end()
            self._mark_ended(state)

    def _mark_ended(self, state: _FaultState) -> None:
        state.down = self._still_down(state)
        state.outgrown = self._zone_has_grown(state)
        state.active = False
        state.ended_ns = self._target.now_ns()
        self._record_event("fault ends", state)

    def _schedule_end(self, state: _FaultState, at_ns: int) -> None:
        self._schedule.add(at_ns, (_ENDS_FIRST, state.order), partial(self._end_fault, state))

    def _await_trigger(self, state: _FaultState, when: When, phase: int) -> None:
        """Begin or end a fault when its trigger has fired and its delay has passed."""
        step = self._end_fault if phase == _ENDS_FIRST else self._begin_fault
        # `ActorStarted` occurs just before the actor is created, so there is none to kill yet.
        lacks_actor = isinstance(state.fault, KillActor) and isinstance(when.trigger, ActorStarted)

        def on_fired() -> None:
            state.watch = None
            # This runs inside the code that has caused the trigger. If that is the thread of a
            # program, it cannot be killed from within, so it is held until the scheduled step.
            if when.delay_ns or lacks_actor or self._watcher.hold_program_at(when.trigger):
                at_ns = self._target.now_ns() + when.delay_ns
                self._schedule.add(at_ns, (phase, state.order), partial(step, state))
            else:
                step(state)

        state.watch = self._watcher.watch(
            when.trigger, when.occurrence, on_fired, first=phase == _ENDS_FIRST
        )

    def _resolved(self, fault: Fault) -> Fault | None:
        """Return the fault with its roles replaced by hosts; None if no host has one of them."""
        by_name = {name: self._target.resolve(name) for name in fault.named_roles()}
        if isinstance(fault, Crash):
            self._crashed_by_role |= by_name
        elif isinstance(fault, Restart) and self._crashed_by_role.get(fault.host):
            by_name[fault.host] = self._crashed_by_role.pop(fault.host)
        if None in by_name.values():
            return None
        if not by_name:
            return fault
        try:
            return with_own_names(fault, lambda name: by_name.get(name) or name)
        except InvalidFaultError:  # such as a link from a role to the host that has the role
            return None

    def _record_event(self, event: str, state: _FaultState) -> None:
        if self._recorder is not None:
            self._recorder.record_world(
                event,
                Level.FAULT,
                kind=state.fault.kind,
                fault=repr(state.shown),
                owner=state.owner,
            )


def _owner_names(plan: FaultPlan) -> list[str]:
    """Return a unique name for each fault, which also seeds its random numbers.

    The name comes from the fault itself and not from its index, so that removing other faults from
    the plan does not change what this one does.
    """
    seen: Counter[str] = Counter()
    owners = []
    for fault in plan.faults:
        seen[fault.key] += 1
        count = seen[fault.key]
        owners.append(fault.key if count == 1 else f"{fault.key} #{count}")
    return owners
