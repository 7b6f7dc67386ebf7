"""Warns about the faults without an effect that a user's own code has injected into a world.

Theory of operation
===================

An injector that is started by a user's code gets an `InjectionReport`, which warns when the world
ends. The commands and harnesses of kactors report their coverage themselves, so theirs get none.

Faults that were drawn at random may well miss. Their reports go into a `_Tally` for each line of
code that injects them, which warns of what has never had an effect in any world, and of the kinds
and hosts that their strategy offered but never drew. That is a gap only where chance does not
explain it; see `_Tally.is_mistake`.

`report_pending` reports the tallies, and the worlds that nobody has closed. The pytest plugin calls
it after each test, and Python calls it at the end of the program.
"""

import atexit
import inspect
import sys
import warnings
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from typing import Final, NamedTuple

from kactors.errors import UntestedWarning
from kactors.evidence.notice import Notice
from kactors.faults.fault import Fault
from kactors.faults.host import ClockDrift, ClockJump
from kactors.faults.reasons import (
    fault_name,
    finds_no_target,
    unchecked_targets,
    why_missed,
    worth_a_warning,
)
from kactors.faults.when import Point, ProbeHit
lazy from kactors.faults.injector import Injector, WithoutEffect
lazy from kactors.faults.worlds import WorldTarget

#: The modules that pass a user's call on to an injector.
_BETWEEN: Final = ("kactors.faults.", "kactors.actors.world", "kactors.actors.live_world")
_MACHINE: Final = "kactors.testing.actors."
#: Fewer different faults of one kind, or at one target, may all miss by chance.
_MISSES_MIN: Final = 3


class Place(NamedTuple):
    """The line of code that has injected faults.

    Attributes:
        in_search: whether it is part of a `Subject`, whose hunt reports on all its runs together.
    """

    file: str
    line: int
    module: str
    in_search: bool = False

    def warn(self, untested: Sequence[Notice]) -> None:
        """Warn as if this line had done so; once, since a warning may be raised as an error."""
        if untested:
            warning = UntestedWarning(*untested)
            warnings.warn_explicit(warning, UntestedWarning, self.file, self.line, self.module)


def users_place() -> Place | None:
    """Return the line that is injecting faults; None if kactors itself reports about them."""
    frame, place = inspect.currentframe(), None
    while frame is not None:
        module = frame.f_globals.get("__name__", "")
        if module.startswith("kactors.search."):
            return place and place._replace(in_search=True)
        if place is None and not module.startswith(_BETWEEN):
            if module.startswith("kactors.") and not module.startswith(_MACHINE):
                return None
            place = Place(frame.f_code.co_filename, frame.f_lineno, module)
        frame = frame.f_back
    return place


class _Tally:
    """The effects of the random faults that one line of code has injected into many worlds."""

    def __init__(self) -> None:
        self._plans = 0
        self._effective: set[str] = set()
        self._reasons: dict[Fault, str] = {}
        self._misses: Counter[Fault] = Counter()
        self._offered: dict[str, None] = {}
        self._without_target: set[Fault] = set()

    def add(
        self, faults: Sequence[Fault], missed: dict[Fault, str], without_target: Iterable[Fault]
    ) -> None:
        """Count the faults of one plan.

        Args:
            missed: the reasons of those without an effect.
            without_target: those of them that have not found their target.
        """
        self._plans += 1
        self._without_target.update(without_target)
        self._reasons |= missed
        self._misses.update(missed.keys())
        for fault in faults:
            self._offered |= dict.fromkeys(_classes(*_draws.get(fault, ((), ()))))
            if fault not in missed:
                self._effective.update(_classes_of(fault))

    def warnings(self, drawn: Collection[str]) -> Iterator[Notice]:
        """Yield a sentence for each kind of fault and each target that has never had an effect.

        Args:
            drawn: the classes of all faults that strategies have drawn.
        """
        for name in self._offered:
            if name not in drawn and name not in self._effective:
                text = (
                    f"no {name} was ever drawn; allow more examples (`max_examples` of "
                    "Hypothesis), or more faults in each"
                )
                yield Notice("fault-never-started", text, case="drawn", fault=name)
        classes: dict[str, list[Fault]] = {}
        for fault in self._reasons:
            for name in _classes_of(fault):
                if name not in self._effective:
                    classes.setdefault(name, []).append(fault)
        told: set[Fault] = set()
        # The largest class is the best explanation, and a fault is blamed on only one.
        for name, faults in sorted(classes.items(), key=lambda item: -len(item[1])):
            untold = [fault for fault in faults if fault not in told]
            if len(untold) >= (_MISSES_MIN if self._effective else 1):
                told.update(faults)
                example = f"{untold[0]!r} {self._reasons[untold[0]]}"
                text = f"no {name} ever had an effect; for example, {example}"
                case = "" if self.is_mistake(untold) else "drawn"
                yield Notice("fault-without-effect", text, case=case, fault=name)
        for fault, reason in self._reasons.items():
            if self._is_written(fault) and fault not in told:
                gap = gap_of(fault, reason)
                yield gap.reworded(f"in all {self._plans} runs, {gap}")

    def is_mistake(self, missed: Sequence[Fault]) -> bool:
        """Return whether the test, and not chance, has kept a class of faults from any effect."""
        if any(map(self._is_written, missed)):
            return True
        if sum(self._misses[fault] for fault in missed) < _MISSES_MIN:
            return False
        return not self._effective or self._without_target.issuperset(missed)

    def _is_written(self, fault: Fault) -> bool:
        """Return whether a fault has missed in every plan, so that it was not drawn."""
        return self._misses[fault] == self._plans >= _MISSES_MIN


def misses_of(injector: "Injector") -> list["WithoutEffect"]:
    """Return the faults of a user's own simulation that have tested nothing."""
    return [
        entry
        for entry in worth_a_warning(injector.without_effect(), injector.plan.faults)
        # Only messages are counted as their effect, but a user's code may just read the time.
        if not (entry.began and isinstance(entry.fault, ClockJump | ClockDrift))
    ]


def gap_of(fault: Fault, reason: str) -> Notice:
    """Return the gap for a fault that the user has written, given what became of it."""
    return Notice("fault-without-effect", f"the fault {fault!r} {reason}", fault=fault_name(fault))


def _classes_of(fault: Fault) -> tuple[str, ...]:
    targets = dict.fromkeys((*fault.hosts(), *unchecked_targets(fault)))
    classes = _classes((type(fault),), tuple(targets))
    if any(isinstance(trigger, Point) for trigger in fault.triggers()):
        return (*classes, "fault at a point")
    return classes


def _classes(kinds: tuple[type[Fault], ...], hosts: tuple[str, ...]) -> tuple[str, ...]:
    return (
        *(f"fault of the kind {kind.__name__}" for kind in kinds),
        *(f"fault of {name!r}" for name in hosts),
    )


def note_draw(fault: Fault, kinds: tuple[type[Fault], ...], hosts: tuple[str, ...]) -> None:
    """Note that a strategy has drawn a fault, and the kinds and hosts among which it has chosen."""
    _draws[fault] = kinds, hosts


#: Each fault that a strategy has drawn, with the kinds and the hosts that the strategy offers.
_draws: dict[Fault, tuple[tuple[type[Fault], ...], tuple[str, ...]]] = {}
_tallies: dict[Place, _Tally] = {}
_open_reports: dict["InjectionReport", None] = {}


class InjectionReport:
    """Reports the faults of one injector that had no effect, when their world ends."""

    def __init__(self, injector: "Injector", target: "WorldTarget", place: Place) -> None:
        self._injector = injector
        self._target = target
        self._place = place
        hypothesis = sys.modules.get("hypothesis")  # it is optional, and slow to import
        in_example: Callable[[], bool] = getattr(hypothesis, "currently_in_test_context", bool)
        self._is_random = target.random_faults or in_example()
        _open_reports[self] = None
        target.on_end.append(self.finish)

    def finish(self, failed: bool = False) -> None:
        """Report once; a world that has ended with an exception did not get to all faults."""
        if self not in _open_reports:
            return
        del _open_reports[self]
        if failed:
            return
        target, faults = self._target, self._injector.plan.faults
        misses = misses_of(self._injector)
        missed = {
            entry.fault: why_missed(entry, target.world_hosts)
            + ("".join(map(target.hint, entry.fault.hosts())) if not entry.began else "")
            for entry in misses
        }
        missed = self._injector.mistaken() | missed
        for fault in missed:
            if not target.probes and any(isinstance(part, ProbeHit) for part in fault.triggers()):
                missed[fault] += "; give the world `probes=kactors.runtime.probes.Probes(seed)`"
        if self._is_random:
            without_target = (entry.fault for entry in misses if finds_no_target(entry))
            _tallies.setdefault(self._place, _Tally()).add(faults, missed, without_target)
        else:
            self._place.warn([gap_of(fault, reason) for fault, reason in missed.items()])


@atexit.register
def report_pending() -> None:
    """Warn about the worlds that are still open, and about all random faults so far."""
    for report in list(_open_reports):
        report.finish()
    report_random_faults()


def report_random_faults() -> None:
    """Warn about the random faults so far, and begin to count anew."""
    tallies = dict(_tallies)
    drawn = {name for fault in _draws for name in _classes_of(fault)}
    _tallies.clear()
    _draws.clear()
    for place, tally in tallies.items():
        notices = list(tally.warnings(drawn))
        # The partitions of a `WorldMachine` are its own choice, even if its hosts never talk.
        if place.module.startswith(_MACHINE):
            notices = [notice.in_case("drawn") for notice in notices]
        place.warn(notices)
