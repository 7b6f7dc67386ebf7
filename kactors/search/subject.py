"""The interface of a system that a search can test, and the search within one process.

A `Subject` is a system under test, such as an implementation of Raft. It *draws* (generates)
*schedules* from a seed. A schedule is an immutable value with everything that decides a run: the
settings, the faults and a seed for the rest. So running a schedule twice gives the same *outcome*.
An outcome has a *violation* if the run broke a property of the system.

A *hunt* runs many schedules to find a violation. `explore` is the simplest hunt, and `Hunt` holds
its totals. The commands use `kactors.search.subject_hunt` instead, which spreads the runs over
processes and collects them in a *campaign*.

`shrink_schedule` then *shrinks* a failing schedule: it removes and simplifies parts of it for as
long as the run fails in the same way. The subject says how, in `Subject.parts` and
`Subject.simpler`; `items_of`, `plainer`, `milder` and `with_ideal_timing` provide the usual entries
for these.

A failure has two identities. Its *signature* is what shrinking and replay files compare to tell
whether two runs fail in the same way. Its *finding* is the message for the user, with an id by
which reports group failures, and by which the user can *accept* a failure as known.
"""

import dataclasses
import sys
from abc import ABC, abstractmethod
from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, nullcontext, suppress
from typing import Any, Protocol, Self

import attrs

from kactors.console.redaction.known import redact
from kactors.evidence.notice import Notice, as_finding, without_details
from kactors.interpreter import classes
from kactors.search.cpu_limit import EndlessLoop
from kactors.search.delta_debugging import Search
lazy from kactors.runtime.statements import exception_fields
lazy from kactors.search.fault_filter import with_only_faults


class SubjectOutcome(Protocol):
    """The outcome of a run.

    Only the two properties below are required, and the counters that `Subject.sums` names. Reports
    also use these attributes if the outcome has them:

    * ``virtual_s``: the duration of the run in virtual seconds.
    * ``faults``: a `kactors.faults.injector.Counts` for each kind of fault. By default, the faults
      of the plans that the run has injected are counted.
    * ``limits``: sentences about what was not tested, which become warnings; those of
      ``Simulation.limits_met`` keep their kind.
    * ``coverage``: a whole `kactors.evidence.verdict.Coverage`, for an outcome that knows more
      about what it has tested.
    * ``probes``: the number of times that the run has reached each interesting state, by name.
    * ``unfinished``: the reason, if a limit has ended the run. Such a run tests nothing.
    * ``accepted_findings``: the accepted failures after which the run went on.
    """

    @property
    def schedule(self) -> Any:
        """The schedule that was run."""

    @property
    def violation(self) -> Any:
        """The violated property with details; None if the run passed."""


#: A function that takes a schedule. It returns a list of items that can be removed from it, such as
#: its faults, and a function that builds the schedule with only some of these items.
type Parts[ScheduleT] = Callable[
    [ScheduleT], tuple[Sequence[Any], Callable[[tuple[Any, ...]], ScheduleT]]
]
#: A function that takes a schedule, and returns simpler variants of it, the simplest first.
type Simpler[ScheduleT] = Callable[[ScheduleT], Iterable[ScheduleT]]


class Subject[ScheduleT: Hashable, OutcomeT: SubjectOutcome](ABC):
    """A system under test.

    Attributes:
        name: the name in reports.
        parts: one function for each list of removable items in a schedule, in the order in which
            they are shrunk. The first one is taken to return the faults.
        simpler: functions that simplify a schedule once no more parts can be removed.
        sums: the names of an outcome's counters that are added up over all runs.
        together: the number of schedules that one process runs, to save the cost of its start.
        returns_outcomes: whether workers send back the outcomes of all runs, and not only those of
            failures.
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

        By default, schedules are drawn as usual, and the other faults are then removed from them.

        Raises:
            UnknownFault: the subject has no fault of one of the names.
        """
        return with_only_faults(self, names)

    def signature(self, outcome: OutcomeT) -> Hashable:
        """Return the signature of a failure, which shrinking must keep; None if the run passed."""
        return None if outcome.violation is None else violation_text(outcome.violation)

    def finding(self, outcome: OutcomeT) -> Notice:
        """Return the first violation of a failed run, whose id groups and accepts failures.

        If a subclass defines `signature`, the id is made from that. The default signature is the
        whole text, which differs between runs with the same bug. So the id is then made from the
        statement that has raised the violation, or else from its text without numbers and quoted
        values.
        """
        violation, signature = outcome.violation, str(self.signature(outcome))
        text = violation_text(violation)
        if type(self).signature is Subject.signature:  # the subclass does not override it
            if isinstance(violation, BaseException):
                return Notice("exception", text, subject=self.name, **exception_fields(violation))
            signature = without_details(text)
        return as_finding(text, self.name, signature or text)

    def further_violations(self, outcome: OutcomeT) -> Mapping[str, str]:
        """Return the texts of a run's violations besides the first, keyed by their signatures."""
        del outcome
        return {}

    def accepting(self, schedule: ScheduleT, ids: Sequence[str]) -> ScheduleT:
        """Return a schedule whose run goes on after the findings with these ids, if possible."""
        del ids
        return schedule

    def has_failure(self, outcome: OutcomeT, saved: str) -> bool:
        """Return whether a run has the failure whose signature a replay file holds."""
        signatures = (str(self.signature(outcome)), *self.further_violations(outcome))
        return redact(saved) in map(redact, signatures)

    def faults(self, schedule: ScheduleT) -> int:
        """Return the number of faults in a schedule."""
        return len(self.parts[0](schedule)[0]) if self.parts else 0

    def size(self, schedule: ScheduleT) -> tuple[int, ...]:
        """Return the size of a schedule, as measures that are compared in order."""
        return (self.faults(schedule),)

    def can_shrink(self, outcome: OutcomeT) -> bool:
        """Return whether shrinking a schedule is worth the time."""
        del outcome
        return True

    def quicker(self, outcome: OutcomeT) -> Callable[[ScheduleT], ScheduleT]:
        """Return a function that shrinking applies to each schedule, to make its run faster.

        For example, the Raft subject drops the final recovery phase if the failure comes earlier.
        """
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
    """Return the text of a violation."""
    text = str(violation)
    if not text and violation:
        # The error of a bare `assert` has no message, but must not be taken for a pass.
        return repr(violation)
    return text


def _with(schedule: Any, name: str, value: Any) -> Any:
    """Return a copy of a schedule (attrs or dataclass) with another value in one field."""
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
    """Return a function for `Subject.simpler` that resets settings to their defaults.

    Args:
        name: the field of a schedule that holds an attrs instance. Each variant resets one setting.
    """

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
    """Yield the schedule without random delays; an entry for `Subject.simpler`.

    A shrunk schedule then has such delays only if its failure is a race.
    """
    if schedule.timing not in {None, "ideal"}:
        yield attrs.evolve(schedule, timing="ideal")


def milder(name: str) -> Simpler[Any]:
    """Return a function for `Subject.simpler` that shortens the faults of a plan in a field."""
    return lambda schedule: (
        _with(schedule, name, plan) for plan in getattr(schedule, name).milder()
    )


@classes.define
class Hunt[OutcomeT: SubjectOutcome]:
    """The totals of a hunt.

    A subclass adds a field for each counter that it sums up, named as in the outcomes.

    Attributes:
        schedules: the number of schedules that were run.
        found: the outcome of a run with a violation; None if there was none.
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
        """Add the counters of an outcome or of another hunt to the fields of the subclass."""
        for field in attrs.fields(type(self))[len(attrs.fields(Hunt)) :]:
            setattr(self, field.name, plus(getattr(self, field.name), getattr(other, field.name)))


def plus(first: Any, other: Any) -> Any:
    """Add two numbers, two attrs instances of numbers, or two mappings of these."""
    if isinstance(first, Mapping):
        sums = dict(first)
        for key, value in other.items():
            sums[key] = plus(first[key], value) if key in first else value
        return sums
    if attrs.has(type(first)):
        arguments = {}
        for field in attrs.fields(type(first)):
            # The alias is the name of the field in the constructor.
            arguments[field.alias] = plus(getattr(first, field.name), getattr(other, field.name))
        return type(first)(**arguments)
    return first + other


def explore[ScheduleT: Hashable, OutcomeT: SubjectOutcome, HuntT: "Hunt[Any]"](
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


def shrink_schedule[ScheduleT: Hashable, OutcomeT: SubjectOutcome](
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
        further: the signature of one of the `Subject.further_violations`, to keep that one instead
            of the first violation.
        cause: the id of a finding that has to stay, too, because failures with one signature may
            have different ids.
        each_run: returns a context for each try, such as a limit of its CPU time.
    """
    wanted = subject.signature(outcome)
    assert wanted is not None, "a run that did not fail cannot be shrunk"
    tried: set[ScheduleT] = set()
    smallest_size = subject.size(outcome.schedule)
    runs_without_progress = 0
    quicker: Callable[[ScheduleT], ScheduleT]

    def fails_alike(attempt: OutcomeT) -> bool:
        signature = subject.signature(attempt)
        if further:
            fails = further in {str(signature), *subject.further_violations(attempt)}
        else:
            fails = signature == wanted
        if fails and cause:
            return any(finding.id == cause for finding in findings_of(subject, attempt).values())
        return fails

    def try_schedule(schedule: ScheduleT) -> OutcomeT | None:
        """Run a candidate for `search`; return its outcome if it fails in the same way."""
        nonlocal smallest_size, runs_without_progress
        if schedule in tried:
            return None
        tried.add(schedule)
        with each_run():
            attempt = subject.run(quicker(schedule))
        if progress is not None:
            progress(search.best)
        fails = fails_alike(attempt)
        runs_without_progress += 1
        if fails and subject.size(schedule) < smallest_size:
            smallest_size, runs_without_progress = subject.size(schedule), 0
        if is_late() or runs_without_progress == subject.patience:
            search.left = 0  # with no runs left, the search tries nothing further
        return attempt if fails else None

    # `Search` does the delta debugging, and keeps the smallest failing schedule in `best`.
    best: ScheduleT = outcome.schedule
    search = Search(best, outcome, try_schedule, sys.maxsize if runs is None else runs)
    before = None
    try:
        # This may run a schedule, so it belongs where an interrupt is handled.
        quicker = subject.quicker(outcome)
        # One simplification can make another possible, so repeat until a round changes nothing.
        while before is not search.best and search.left > 0:
            before = search.best
            for parts in subject.parts:
                search.drop(*parts(search.best))
            for simpler in subject.simpler:
                search.descend(simpler)
    except KeyboardInterrupt, EndlessLoop:
        if interrupted is None:
            raise
        interrupted()
    return search.best, search.failure
