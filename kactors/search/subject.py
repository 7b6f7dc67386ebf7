"""The interface of subjects, and what one process does with them: exploring and shrinking."""

import dataclasses
import sys
from abc import ABC, abstractmethod
from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, nullcontext, suppress
from typing import Any, Generic, Protocol, Self, TypeAlias, TypeVar

import attrs

from kactors.evidence.notice import Notice, as_finding, without_details
from kactors.interpreter import classes
from kactors.search.cpu_limit import EndlessLoop
from kactors.search.delta_debugging import Search
from kactors.search.signatures import is_covered_by

ScheduleT = TypeVar("ScheduleT", bound=Hashable)


class SubjectOutcome(Protocol):
    """The outcome of a run.

    Besides the numbers that a subject's sums name, it may have ``virtual_s``, the duration of the
    run; ``faults``, a `kactors.faults.injector.Counts` for each kind of fault, by default those of
    the plans that the run has injected; and ``limits``, sentences that become warnings, such as
    those of `Simulation.limits_met`. An outcome that knows more about what it has tested gives a
    whole `kactors.evidence.verdict.Coverage` as ``coverage``.
    Its ``probes`` count the states that it has reached, by name. If a limit has ended the run,
    ``unfinished`` gives the reason, and the run tests nothing. ``accepted_findings`` are those
    after which it went on.
    """

    @property
    def schedule(self) -> Any:
        """The schedule that was run."""

    @property
    def violation(self) -> Any:
        """The violated property with details; None if the run passed."""


OutcomeT = TypeVar("OutcomeT", bound=SubjectOutcome)
HuntT = TypeVar("HuntT", bound="Hunt[Any]")
#: Returns a schedule's removable items, and a function that builds a schedule from a subset.
Parts: TypeAlias = Callable[
    [ScheduleT], tuple[Sequence[Any], Callable[[tuple[Any, ...]], ScheduleT]]
]
#: Returns simpler schedules, the simplest first.
Simpler: TypeAlias = Callable[[ScheduleT], Iterable[ScheduleT]]


class Subject(ABC, Generic[ScheduleT, OutcomeT]):
    """A system under test.

    Attributes:
        name: the name in reports.
        parts: returns the removable parts of a schedule, the most disruptive ones first.
        simpler: functions that simplify a schedule once no more parts can be removed.
        sums: names of an outcome's numbers that are added up over all runs.
        together: the number of schedules that one process runs, to save the cost of its start.
        returns_outcomes: campaigns see the outcomes of all runs, not only those of failures.
        limit_s: CPU seconds after which a run is assumed to be in an endless loop.
        patience: shrinking ends after this many runs in a row without a smaller `size`; None to
            try everything.
    """

    name: str = ""
    parts: Sequence[Parts[ScheduleT]] = ()
    simpler: Sequence[Simpler[ScheduleT]] = ()
    sums: Sequence[str] = ()
    together: int = 20
    returns_outcomes: bool = False
    limit_s: float = 600.0
    patience: int | None = None

    @abstractmethod
    def draw(self, seed: int, number: int) -> ScheduleT:
        """Return schedule ``number`` of the series ``seed``."""

    @abstractmethod
    def run(self, schedule: ScheduleT) -> OutcomeT:
        """Run a schedule."""

    def returns_outcome(self, number: int) -> bool:
        """Return whether a campaign sees the outcome of a schedule even if it passes."""
        del number
        return self.returns_outcomes

    def with_faults(self, names: Sequence[str]) -> Self:
        """Return a subject whose schedules have only the named faults, for ``--fault``.

        By default, the other faults of `kactors.faults` are removed from its `parts`.

        Raises:
            UnknownFault: the subject has no fault of one of the names.
        """
        from kactors.search.fault_filter import with_only_faults  # which imports this module

        return with_only_faults(self, names)

    def signature(self, outcome: OutcomeT) -> Hashable:
        """Return the signature of a failure, which smaller schedules must keep; else None."""
        return None if outcome.violation is None else violation_text(outcome.violation)

    def finding(self, outcome: OutcomeT) -> Notice:
        """Return the first violation of a failed run, whose id groups and accepts failures.

        The id has the `signature` that a subclass defines. Otherwise it has the statement that has
        raised the violation, or else its text without numbers and quoted values.
        """
        from kactors.runtime.statements import exception_fields  # which --help must not load

        violation, signature = outcome.violation, str(self.signature(outcome))
        text = violation_text(violation)
        if type(self).signature is Subject.signature:
            if isinstance(violation, BaseException):
                return Notice("exception", text, subject=self.name, **exception_fields(violation))
            signature = without_details(text)
        return as_finding(text, self.name, signature or text)

    def further_violations(self, outcome: OutcomeT) -> Mapping[str, str]:
        """Return the texts of a run's violations besides the first, by their other signatures."""
        del outcome
        return {}

    def accepting(self, schedule: ScheduleT, ids: Sequence[str]) -> ScheduleT:
        """Return a schedule whose run goes on after accepted violations, if its runs can."""
        del ids
        return schedule

    def has_failure(self, outcome: OutcomeT, saved: str) -> bool:
        """Return whether a run has the failure whose signature a replay file holds."""
        signatures = (str(self.signature(outcome)), *self.further_violations(outcome))
        return any(is_covered_by(signature, saved) for signature in signatures)

    def faults(self, schedule: ScheduleT) -> int:
        """Return the number of faults in a schedule."""
        return len(self.parts[0](schedule)[0]) if self.parts else 0

    def size(self, schedule: ScheduleT) -> tuple[int, ...]:
        """Return the measures by which a schedule is easier to read, the most important first."""
        return (self.faults(schedule),)

    def can_shrink(self, outcome: OutcomeT) -> bool:
        """Return whether shrinking a schedule is worth the time."""
        del outcome
        return True

    def quicker(self, outcome: OutcomeT) -> Callable[[ScheduleT], ScheduleT]:
        """Return a function that shortens schedules, if the failure does not need the rest."""
        del outcome
        return lambda schedule: schedule


def findings_of(subject: Subject[Any, Any], outcome: Any) -> dict[str, Notice]:
    """Return all violations of a run by their signatures, beginning with the first."""
    if outcome.violation is None:
        return {}
    first = subject.finding(outcome)
    findings = {str(subject.signature(outcome)) or str(first): first}
    for signature, text in subject.further_violations(outcome).items():
        findings.setdefault(signature, as_finding(text, subject.name, signature))
    return findings


def violation_text(violation: object) -> str:
    """Return the text of a violation; the error of a bare ``assert`` has none, but must count."""
    return str(violation) or (repr(violation) if violation else "")


def _with(schedule: Any, name: str, value: Any) -> Any:
    """Return an instance of attrs or of a dataclass with another value in a field."""
    replace: Any = attrs.evolve if attrs.has(type(schedule)) else dataclasses.replace
    return replace(schedule, **{name: value})


def items_of(name: str) -> Parts[Any]:
    """Return an entry for `Subject.parts` that removes the items of a field."""

    def items_and_rebuilder(
        schedule: Any,
    ) -> tuple[Sequence[Any], Callable[[tuple[Any, ...]], Any]]:
        items = getattr(schedule, name)
        return tuple(items), lambda remaining: _with(schedule, name, type(items)(remaining))

    return items_and_rebuilder


def plainer(name: str) -> Simpler[Any]:
    """Return a function for `Subject.simpler` that resets a field's settings to defaults."""

    def simpler_schedules(schedule: Any) -> Iterator[Any]:
        settings = getattr(schedule, name)
        plain = type(settings)()
        for field in attrs.fields(type(settings)):
            value = getattr(plain, field.name)
            if getattr(settings, field.name) != value:
                with suppress(ValueError):  # some settings go only together
                    changed = attrs.evolve(settings, **{field.name: value})
                    yield _with(schedule, name, changed)

    return simpler_schedules


def with_ideal_timing(schedule: Any) -> Iterator[Any]:
    """Yield a schedule without its timing, so that only a failure that is a race keeps it."""
    if schedule.timing not in {None, "ideal"}:
        yield attrs.evolve(schedule, timing="ideal")


def milder(name: str) -> Simpler[Any]:
    """Return a function for `Subject.simpler` that shortens the faults of a plan in a field."""
    return lambda schedule: (
        _with(schedule, name, plan) for plan in getattr(schedule, name).milder()
    )


@classes.define
class Hunt(Generic[OutcomeT]):
    """The totals of a hunt. Subclasses have a field for each number in an outcome.

    Attributes:
        schedules: the number of schedules that were run.
        found: the run that broke a promise, None if none did.
    """

    schedules: int = 0
    found: OutcomeT | None = None

    def add(self, outcome: OutcomeT) -> None:
        """Count one run."""
        self.schedules += 1
        self._add_counters(outcome)
        if outcome.violation is not None:
            self.found = outcome

    def merge(self, other: Self) -> None:
        """Add the result of another part of the same hunt."""
        self.schedules += other.schedules
        self._add_counters(other)
        self.found = self.found or other.found

    def _add_counters(self, other: Any) -> None:
        for field in attrs.fields(type(self))[2:]:
            setattr(self, field.name, plus(getattr(self, field.name), getattr(other, field.name)))


def plus(first: Any, other: Any) -> Any:
    """Add two numbers, two attrs instances of numbers, or two mappings of these."""
    if isinstance(first, Mapping):
        return {
            **first,
            **other,
            **{key: plus(first[key], other[key]) for key in first if key in other},
        }
    if attrs.has(type(first)):
        pairs = ((field.name, field.alias) for field in attrs.fields(type(first)))
        return type(first)(
            **{alias: plus(getattr(first, name), getattr(other, name)) for name, alias in pairs}
        )
    return first + other


def explore(
    subject: Subject[ScheduleT, OutcomeT], seed: int, numbers: Iterable[int], result: HuntT
) -> HuntT:
    """Run schedules until one violates a property; return the totals of all runs.

    Args:
        subject: the system under test.
        seed: the seed of the series of schedules.
        numbers: the numbers of the schedules, for instance ``range(1000)``.
        result: the object to which the totals are added.
    """
    for number in numbers:
        result.add(subject.run(subject.draw(seed, number)))
        if result.found is not None:
            break
    return result


def shrink_schedule(
    subject: Subject[ScheduleT, OutcomeT],
    outcome: OutcomeT,
    *,
    runs: int | None = None,
    progress: Callable[[ScheduleT], None] | None = None,
    interrupted: Callable[[], None] | None = None,
    is_late: Callable[[], bool] = lambda: False,
    further: str = "",
    cause: str = "",
    each_run: Callable[[], AbstractContextManager[object]] = nullcontext,
) -> tuple[ScheduleT, OutcomeT]:
    """Return the smallest schedule that fails in the same way, with its outcome.

    Every part of the result is necessary, unless a limit was reached or `Subject.patience` ended.

    Args:
        subject: the system under test.
        outcome: the outcome of the failing run.
        runs: the maximum number of schedules to try; None for no limit.
        progress: called after each try with the smallest schedule so far.
        interrupted: called if Ctrl-C or an endless loop ends the search, which then returns the
            smallest so far.
        is_late: asked after each try; the search ends if it returns True.
        further: the signature of a further violation, which is kept instead of the first.
        cause: the id of a finding that has to stay, too; one signature may have several.
        each_run: returns a context for each try, such as a limit of its CPU time.
    """
    wanted = subject.signature(outcome)
    assert wanted is not None, "a run that did not fail cannot be shrunk"
    tried: set[ScheduleT] = set()
    size, fruitless = subject.size(outcome.schedule), 0
    quicker: Callable[[ScheduleT], ScheduleT]

    def try_schedule(schedule: ScheduleT) -> OutcomeT | None:
        nonlocal size, fruitless
        if schedule in tried:
            return None
        tried.add(schedule)
        with each_run():
            outcome = subject.run(quicker(schedule))
        if progress is not None:
            progress(search.best)
        signature = subject.signature(outcome)
        fails = signature == wanted
        if further:
            fails = further in {str(signature), *subject.further_violations(outcome)}
        if fails and cause:
            fails = any(finding.id == cause for finding in findings_of(subject, outcome).values())
        fruitless += 1
        if fails and subject.size(schedule) < size:
            size, fruitless = subject.size(schedule), 0
        if is_late() or fruitless == subject.patience:
            search.left = 0
        return outcome if fails else None

    best: ScheduleT = outcome.schedule
    search = Search(best, outcome, try_schedule, sys.maxsize if runs is None else runs)
    before = None
    try:
        quicker = subject.quicker(outcome)
        while before is not search.best and search.left > 0:
            before = search.best
            for parts in subject.parts:
                search.drop(*parts(search.best))
            for simpler in subject.simpler:
                search.descend(simpler)
    except (KeyboardInterrupt, EndlessLoop):
        if interrupted is None:
            raise
        interrupted()
    return search.best, search.failure
