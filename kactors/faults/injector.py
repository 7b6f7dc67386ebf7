"""Applies a plan to a world: begins and ends its faults, heals, and counts.

Theory of operation
===================

When the injector starts, each fault of the plan is *armed*: its start is scheduled, or its trigger
is watched for. At that time, or when the trigger occurs, it *fires*: its effect begins, and its end
is scheduled or watched for. It is *felt* when it affects a message, a write, a read or a task.
Faults that fire at the same time do so in the order of the plan, after others have ended.

`Injector.heal` ends all faults, or only those that affect a core of hosts and the links between
them; then the other faults last until the end of the run. No fault begins or ends after that.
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

_ENDS_FIRST = 0
_THEN_STARTS = 1

_collections: list[list["Injector"]] = []


@contextmanager
def started_injectors() -> Iterator[list["Injector"]]:
    """Collect the injectors that are started within a block, in any world."""
    _collections.append([])
    try:
        yield _collections[-1]
    finally:
        _collections.pop()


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
        ended_ns: true time; nothing while it lasts, or if it was left broken for good.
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
        began: whether it has begun: its target was there.
        attempted: the fault with hosts for its symbols, if it has had them and was due in time.
    """

    fault: Fault
    due: bool
    began: bool
    attempted: Fault | None = None


@classes.define(eq=False)
class _Course:
    """The progress of one fault.

    Attributes:
        fault: the fault as in the plan, with its symbols unresolved.
        owner: a name that also distinguishes it from equal faults.
        order: its sort key among simultaneous events; the same in any plan with this fault.
        armed: whether its start is scheduled, or its trigger is being watched.
        effect: its effect, from its start on.
        attempted: as in `WithoutEffect`.
        fired: the fault that has begun, with its symbols resolved to hosts.
        began_ns, ended_ns: true time.
        active: whether it has begun and not ended.
        healed: its effect was undone before or at its end.
        due: its time or trigger has come, whether or not it could begin then.
        watch: while it waits for a trigger.
        down: the incarnations of those of its hosts that were down at its start, and at its end.
        of_zone: the fault of a zone, if this is the first of the faults that it stands for.
        parts: all of those faults, for the hosts that there were at its start.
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
        # It stays on the agenda meanwhile: an action may add to this instant, or clear it.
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
        self._overlaps = target.overlaps if isinstance(target, WorldTarget) else Overlaps()
        self._first_zones = self._zones()
        self.plan = plan.of_hosts(self._first_zones)
        self._courses = self._courses_of(plan)
        #: The host that a `Crash` of each role has struck; it has lost the role by its `Restart`.
        self._crashed: dict[str, str | None] = {}
        self._started_ns = 0
        self._closed = self._reported = False

    def start(self, until_s: float = inf) -> None:
        """Arm the faults; their times count from now.

        Args:
            until_s: leave those that begin later to `arm`.

        Raises:
            UnknownHostError: the plan names a role that the world does not have.
        """
        if isinstance(self._target, WorldTarget) and (place := users_place()):
            for fault in self.plan:
                self._target.check_roles(fault)
            if not place.in_search:
                InjectionReport(self, self._target, place)
                self._reported = True
        for injectors in _collections:
            injectors.append(self)
        self._started_ns = self._target.now_ns()
        self.arm(until_s)

    def arm(self, until_s: float) -> None:
        """Arm the faults that begin until a time, if they are not armed yet."""
        for course in self._courses:
            start = course.fault.start
            if course.armed or course.due or (isinstance(start, At) and start.seconds > until_s):
                continue
            course.armed = True
            if isinstance(start, At):
                at_ns = self._started_ns + start.ns
                order = (_THEN_STARTS, course.order)
                self._schedule.add(at_ns, order, partial(self._begin_fault, course))
            else:
                self._wait(course, start, _THEN_STARTS)

    def replace_unarmed(self, plan: FaultPlan) -> None:
        """Replace the plan by another one that has the same armed faults."""
        armed = {course.owner: course for course in self._courses if course.armed}
        courses = self._courses_of(plan)
        self.plan = plan.of_hosts(self._first_zones)
        added = [course for course in self._courses if course.due and not course.armed]
        self._courses = [armed.pop(course.owner, course) for course in courses] + added
        assert not armed, f"the other plan lacks {', '.join(armed)}"

    def _zones(self) -> Zones:
        return zones_of(self._target.world_hosts) if isinstance(self._target, WorldTarget) else {}

    def _courses_of(self, given: FaultPlan) -> list[_Course]:
        plan = given.of_hosts(self._first_zones)
        plan.check(self._target.hosts())
        for fault in plan:
            if check_fault := getattr(self._target, "check_fault", None):  # those of worlds have it
                check_fault(fault)
            if not hasattr(fault, "effect"):
                raise UnsupportedFaultError(
                    f"{fault!r} has no effect: give its class one, "
                    "or derive it from a fault that has one"
                )
        owners = _random_stream_names(plan)
        courses = [
            _Course(fault, owner, (*sort_key(fault), owner))
            for fault, owner in zip(plan.faults, owners, strict=True)
        ]
        for fault in given:
            if (parts := without_zones(fault, self._first_zones)) != (fault,):
                first = next(one for one in courses if one.fault == parts[0] and not one.parts)
                first.of_zone, first.parts = fault, parts
        return courses

    def heal(self, core: Collection[str] | None = None) -> None:
        """End every fault and bring up every host that one has brought down.

        Args:
            core: heal only these hosts and the links among them; what concerns others stays
                as it is, for good.
        """
        self._closed = True
        self._schedule.clear()
        for course in self._courses:
            if course.watch is not None:
                self._watcher.forget(course.watch)
        if core is not None:
            self._target.rules.spare(core)
        for course in self._courses:
            if course.effect is not None:
                course.effect.heal(core)
                if course.active and core is None:
                    self._mark_ended(course)

    def heal_begun(self) -> None:
        """End the faults that have begun; those that wait for a time or a trigger still do."""
        for course in self._courses:
            if course.effect is not None and not course.healed:
                course.healed = True
                course.effect.heal(None)
                if course.active:
                    self._mark_ended(course)

    @property
    def next_ns(self) -> int | None:
        """The next instant at which a fault begins or ends by the clock; nothing if none does."""
        return self._schedule.next_ns

    @property
    def unhealed_since_ns(self) -> int | None:
        """The start of the latest fault whose effect lasts until it is healed, if there is one."""
        return max(
            (
                course.began_ns
                for course in self._courses
                if course.fired is not None
                and not course.healed
                and (course.active or not course.fired.lasting)
            ),
            default=None,
        )

    def without_effect(self) -> tuple[WithoutEffect, ...]:
        """Return the faults that have affected nothing so far, in the order of the plan."""
        return tuple(
            WithoutEffect(course.fault, course.due, course.effect is not None, course.attempted)
            for course in self._courses
            if course.effect is None or not course.effect.felt()
        )

    def mistaken(self) -> dict[Fault, str]:
        """Return the faults that have begun, but cannot have done what was meant, with reasons."""
        reasons = {}
        for course in self._courses:
            fault, down = course.fired, self._still_down(course) if course.active else course.down
            if isinstance(fault, NetworkFault) and needs_one_of(fault, down):
                reasons[course.fault] = f"had no effect: {', '.join(down)} was down all the while"
            elif fault is not None and course.watch is not None:
                reasons[course.fault] = f"never ended: its trigger {fault.end!r} never occurred"
        return reasons

    def _still_down(self, course: _Course) -> dict[str, int]:
        incarnation = self._target.incarnation
        return {host: life for host, life in course.down.items() if incarnation(host) == life}

    def counts(self) -> dict[str, Counts]:
        """Return the counters for each kind of fault in the plan, sorted by kind."""
        counts: dict[str, Counts] = {}
        for kind in sorted({course.fault.kind for course in self._courses}):
            courses = [course for course in self._courses if course.fault.kind == kind]
            fired = [course.effect for course in courses if course.effect is not None]
            felt = sum(effect.felt() for effect in fired)
            counts[kind] = Counts(armed=len(courses), fired=len(fired), felt=felt)
        return counts

    def spans(self) -> tuple[FiredFault, ...]:
        """Return the periods of the faults that have fired, in the order of the plan."""
        return tuple(
            FiredFault(
                course.fired,
                course.began_ns,
                course.ended_ns,
                course.effect.felt(),
                course.of_zone or course.fault,
                course.effect.owner,
            )
            for course in self._courses
            if course.fired is not None and course.effect is not None
        )

    def active(self) -> tuple[Fault, ...]:
        """Return the faults that have begun and not ended, in the order of the plan."""
        return tuple(course.shown for course in self._courses if course.active)

    def outgrown(self) -> tuple[Fault, ...]:
        """Return the faults of zones that have spared hosts which joined while they lasted."""
        return tuple(
            course.of_zone
            for course in self._courses
            if course.of_zone and (course.outgrown or self._spares_hosts(course))
        )

    def _spares_hosts(self, course: _Course) -> bool:
        if course.of_zone is None or not (course.active or isinstance(course.fired, Crash)):
            return False
        return without_zones(course.of_zone, self._zones()) != course.parts

    def _begin_fault(self, course: _Course) -> None:
        if course.of_zone is None:
            self._begin_as(course, course.fault)
            return
        # Hosts are only ever appended, so the first parts are those that have courses already.
        planned, course.parts = len(course.parts), without_zones(course.of_zone, self._zones())
        self._begin_as(course, course.parts[0])
        for fault in course.parts[planned:]:
            host = fault.hosts()[0]
            if (host, self._target.incarnation(host)) not in self._overlaps.switched_off:
                added = _Course(fault, fault.key, (*sort_key(fault), fault.key))
                self._begin_as(added, fault)
                if added.effect is not None:
                    self._courses.append(added)

    def _begin_as(self, course: _Course, of_hosts: Fault) -> None:
        course.due = True
        fault = self._resolved(of_hosts)
        if self._closed or fault is None:
            return
        now_ns = self._target.now_ns()
        if isinstance(fault.end, Until) and self._started_ns + fault.end.ns <= now_ns:
            return  # its trigger came when it should have been over
        course.attempted = fault
        owner = self._overlaps.unique_owner(course.owner)
        effect = fault.effect(self._target, fault, owner, self._overlaps)
        if not effect.begin():
            return
        course.effect = effect
        course.fired = fault
        course.began_ns = now_ns
        if isinstance(fault, NetworkFault) and self._reported:
            down = (host for host in fault.hosts() if not self._target.up(host))
            course.down = {host: self._target.incarnation(host) for host in down}
        course.ended_ns = None if fault.lasting else now_ns
        course.active = fault.lasting
        self._record_event("fault begins" if fault.lasting else "fault", course)
        match fault.end:
            case For(ns=ns):
                self._schedule_end(course, now_ns + ns)
            case Until(ns=ns):
                self._schedule_end(course, self._started_ns + ns)
            case When() as when:
                self._wait(course, when, _ENDS_FIRST)

    def _end_fault(self, course: _Course) -> None:
        if not self._closed and course.effect is not None and course.active:
            course.effect.end()
            self._mark_ended(course)

    def _mark_ended(self, course: _Course) -> None:
        course.down = self._still_down(course)
        course.outgrown = self._spares_hosts(course)
        course.active = False
        course.ended_ns = self._target.now_ns()
        self._record_event("fault ends", course)

    def _schedule_end(self, course: _Course, at_ns: int) -> None:
        self._schedule.add(at_ns, (_ENDS_FIRST, course.order), partial(self._end_fault, course))

    def _wait(self, course: _Course, when: When, phase: int) -> None:
        """Begin or end a fault when its trigger has fired and its delay has passed."""
        step = self._end_fault if phase == _ENDS_FIRST else self._begin_fault
        # A start is announced just before the actor is created.
        lacks_actor = isinstance(course.fault, KillActor) and isinstance(when.trigger, ActorStarted)

        def on_fired() -> None:
            course.watch = None
            if when.delay_ns or lacks_actor or self._watcher.hold_program_at(when.trigger):
                at_ns = self._target.now_ns() + when.delay_ns
                self._schedule.add(at_ns, (phase, course.order), partial(step, course))
            else:
                step(course)

        course.watch = self._watcher.watch(
            when.trigger, when.occurrence, on_fired, first=phase == _ENDS_FIRST
        )

    def _resolved(self, fault: Fault) -> Fault | None:
        """Return the fault with hosts for its symbols; nothing if no host plays the part."""
        by_name = {name: self._target.resolve(name) for name in fault.named_roles()}
        if isinstance(fault, Crash):
            self._crashed |= by_name
        elif isinstance(fault, Restart) and self._crashed.get(fault.host):
            by_name[fault.host] = self._crashed.pop(fault.host)
        if None in by_name.values():
            return None
        try:
            return (
                with_own_names(fault, lambda name: by_name.get(name) or name) if by_name else fault
            )
        except InvalidFaultError:  # such as a link from a role to the host that has the role
            return None

    def _record_event(self, event: str, course: _Course) -> None:
        if self._recorder is not None:
            self._recorder.record_world(
                event,
                Level.FAULT,
                kind=course.fault.kind,
                fault=repr(course.shown),
                owner=course.owner,
            )


def _random_stream_names(plan: FaultPlan) -> list[str]:
    """Name each fault so that its random stream does not depend on the plan's other faults."""
    seen: Counter[str] = Counter()
    owners = []
    for fault in plan.faults:
        seen[fault.key] += 1
        count = seen[fault.key]
        owners.append(fault.key if count == 1 else f"{fault.key} #{count}")
    return owners
