"""The faults of one run of a test: random ones, and those that the test injects."""

from typing import Final

import attrs

from kactors.faults.errors import UnknownHostError
from kactors.faults.fault import SYMBOL, Fault
from kactors.faults.injector import FiredFault, Injector
from kactors.faults.plan import FaultPlan
from kactors.faults.when import At, For, Until
from kactors.operators.scripted.injected_faults import InjectedFaults
from kactors.operators.scripted.options import CONTROLLER, Options
from kactors.operators.scripted.schedule import Aim, FaultsOfPart, Place, Replay, drawn
from kactors.runtime.clock import NANOSECONDS
from kactors.scenario.runner.run_environment import RunEnvironment
from kactors.scenario.storms.program_faults import Writer
from kactors.search.fault_filter import is_wanted

#: An aimed fault may begin somewhat later than in the run without faults.
_AFTER_CASE_S: Final = 1.0


@attrs.frozen
class _DeferredFault:
    """A fault that names a host which does not exist yet.

    Attributes:
        fault: the fault, with times that count from ``injected_s``.
        injected_s: the scenario time at which it was injected or drawn.
        line: the file and line at which the test has injected it; empty for a drawn fault.
        place: the place of a drawn fault; None for one of the test.
    """

    fault: Fault
    injected_s: float
    line: str = ""
    place: Place | None = None


class RunFaults:
    """Arms the faults of a run, and reports which of them had an effect.

    Args:
        replay: the seed of the run, and which of the random faults to inject.
        aim: the record of the run without faults.
        followed: whether to record the events that were closest to the trigger of a fault that
            never starts.

    Attributes:
        injectors: the injectors of all faults.
    """

    def __init__(
        self,
        environment: RunEnvironment,
        options: Options,
        replay: Replay,
        aim: Aim,
        *,
        followed: bool = False,
    ) -> None:
        self.injectors: list[Injector] = environment.injectors
        self._environment = environment
        self._options = options
        self._replay = replay
        self._aim = aim
        self._lines: list[int] = []
        self._chosen: dict[Place, Fault] = {}
        self._armed: dict[Place, str] = {}
        self._later: list[_DeferredFault] = []
        self._drawn: list[Injector] = []
        self._injected = InjectedFaults(environment.world, options.chaos, followed=followed)

    def begin_part(self, writers: tuple[Writer, ...], line: int) -> float:
        """Arm the random faults of the next part; return for how many seconds they may begin.

        Args:
            writers: the programs and controllers that run already.
            line: the line of the test with which the part begins.
        """
        part = len(self._lines)
        self._lines.append(line)
        options, replay = self._options, self._replay
        chosen = {
            (part, number): fault
            for number, fault in enumerate(drawn(options, replay, part, writers, self._aim))
            if (replay.kept is None or (part, number) in replay.kept)
            and (not replay.only or is_wanted(fault, replay.only))
        }
        self._chosen |= chosen
        self._later = [later for later in self._later if later.place is None]
        if not chosen:
            return 0.0
        if isinstance(options.storm, FaultPlan):  # a plan in the marker is the test's own
            self._armed |= {position: repr(fault) for position, fault in chosen.items()}
            self.inject(FaultPlan(tuple(chosen.values())), "the marker")
        else:
            now_s = self._environment.clock.now_s
            self._later += [
                _DeferredFault(fault, now_s, place=position) for position, fault in chosen.items()
            ]
            self.arm()
        case = self._aim.case(self._replay.seed) if options.storm == CONTROLLER else None
        return options.chaos if case is None else case.lasts_s + _AFTER_CASE_S

    def inject(self, plan: FaultPlan, line: str) -> Injector:
        """Arm faults of the test itself; those of missing hosts as soon as their hosts exist."""
        now_s = self._environment.clock.now_s
        ready = [fault for fault in plan if self._is_ready(fault)]
        self._later += [_DeferredFault(fault, now_s, line) for fault in plan if fault not in ready]
        injector = self._environment.world.inject(FaultPlan(tuple(ready)))
        self.injectors.append(injector)
        self._injected.add(injector, line)
        return injector

    def arm(self) -> None:
        """Arm the faults that were waiting for a host which exists by now."""
        now_s = self._environment.clock.now_s
        ready = [later for later in self._later if self._is_ready(later.fault)]
        faults = []
        for pending in ready:
            fault, waited_s = pending.fault, now_s - pending.injected_s
            if isinstance(fault.start, At) and waited_s:
                start = At(round(max(0.0, fault.start.seconds - waited_s), 6))
                fault = attrs.evolve(fault, start=start)
            if isinstance(fault.end, Until) and waited_s:
                if (left_s := round(fault.end.seconds - waited_s, 6)) <= 0:
                    continue  # `check` reports it
                fault = attrs.evolve(fault, end=Until(left_s))
            self._later.remove(pending)
            if pending.place is None:
                self.inject(FaultPlan((fault,)), pending.line)
            else:
                self._armed[pending.place] = repr(fault)
                faults.append(fault)
        if faults:
            injector = self._environment.world.inject(FaultPlan(tuple(faults)))
            self.injectors.append(injector)
            self._drawn.append(injector)

    def _is_ready(self, fault: Fault) -> bool:
        """Return whether all hosts exist that a fault names."""
        try:
            world = self._environment.world
            FaultPlan((fault,)).check((*world.hosts, *world.zones))
        except UnknownHostError:
            return False
        return True

    def heal_drawn(self) -> None:
        """End all random faults; those of the test keep their own durations."""
        for injector in self._drawn:
            injector.heal()

    def waits_for(self, settling_since_ns: int) -> str:
        """Describe a fault of the test that has not begun or ended yet; empty if none."""
        return self._injected.waits_for(settling_since_ns)

    def check(self) -> None:
        """Raise an error if a fault that the test injected had no effect.

        This is checked only if no random fault has begun, because that may have prevented others.

        Raises:
            FaultWithoutEffect: a fault had no effect; the message says what it waited for.
        """
        __tracebackhide__ = True
        if not any(injector.spans() for injector in self._drawn):
            self._injected.check(
                (later.fault, later.line) for later in self._later if later.place is None
            )

    # -- reports -----------------------------------------------------------------------------

    def begun(self) -> dict[Place, Fault]:
        """Return the random faults that have begun, by their position in the schedule.

        Faults that name a role such as ``@leader`` are included, and so are those of a plan in the
        marker: the text of a fault changes when its role, zone or host becomes known.
        """
        spans = self._spans_by_fault()
        return {
            position: fault
            for position, fault in self._chosen.items()
            if self._armed.get(position) in spans
            or isinstance(self._options.storm, FaultPlan)
            or any(name.startswith(SYMBOL) for name in fault.hosts())
        }

    def own(self) -> tuple[str, ...]:
        """Return the test's own faults that have begun, as text."""
        drawn_texts = self._armed.values()
        return tuple(text for text in sorted(self._spans_by_fault()) if text not in drawn_texts)

    def own_injectors(self) -> list[Injector]:
        """Return the injectors of the test's own faults."""
        return [injector for injector in self.injectors if injector not in self._drawn]

    def by_part(self) -> tuple[FaultsOfPart, ...]:
        """Return the random faults that have begun, as a test would inject them."""
        spans, begun = self._spans_by_fault(), self.begun()
        return tuple(
            FaultsOfPart(
                line,
                tuple(
                    repr(_as_it_was(fault, spans.get(self._armed.get(position, ""))))
                    for position, fault in begun.items()
                    if position[0] == part
                ),
            )
            for part, line in enumerate(self._lines)
        )

    def _spans_by_fault(self) -> dict[str, FiredFault]:
        return {repr(span.fault): span for injector in self.injectors for span in injector.spans()}


def _as_it_was(fault: Fault, span: FiredFault | None) -> Fault:
    """Return a fault with its actual duration, which the end of its part may have shortened."""
    if span is None or span.ended_ns is None or not isinstance(fault.end, For):
        return fault
    lasted_s = round((span.ended_ns - span.began_ns) / NANOSECONDS, 6)
    return fault if lasted_s >= fault.end.seconds else attrs.evolve(fault, end=For(lasted_s))
