"""Raft implementations as subjects of `kactors.search`."""

from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from copy import copy
from functools import partial
from typing import Any, Final, Self

import attrs

from kactors import search
from kactors.evidence.acceptance import Acceptance
from kactors.evidence.notice import Notice
from kactors.faults.injector import Counts
from kactors.search import Hunt as AnyHunt
from kactors.search import Subject, explore
from kactors.search.run_summary import fault_evidence
from kactors.search.signatures import refined
from kactors.search.subject import with_ideal_timing
from kactors.testing.raft.adapters.load import implementation_of, load_implementation
from kactors.testing.raft.adapters.ours import OURS
from kactors.testing.raft.adapters.protocol import Implementation, Testable
from kactors.testing.raft.checks.adapter_check import (
    checks_of,
    hunt_evidence,
    untested_sizes,
    working_sizes,
)
from kactors.testing.raft.checks.specification import with_specification
from kactors.testing.raft.errors import InvalidSchedule
from kactors.testing.raft.run import RaftOutcome, run, run_evidence
from kactors.testing.raft.schedules.aimed_storm import aimed_storm_for
from kactors.testing.raft.schedules.dice import Dice
from kactors.testing.raft.schedules.fault_choice import (
    kinds_named,
    untested_named_kinds,
    with_only_kinds,
)
from kactors.testing.raft.schedules.knobs import Knobs
from kactors.testing.raft.schedules.schedule import (
    Calm,
    Kind,
    Origin,
    RaftFault,
    Schedule,
    Tally,
    Target,
    accepted_ids,
    fitted,
)
from kactors.testing.raft.schedules.storm import storm
from kactors.testing.raft.verdict import conclude, with_pytests

_MILD: Final = Knobs()


@attrs.frozen
class Scope:
    """Restrictions for the schedules of a hunt.

    Attributes:
        members: the cluster sizes, in order; empty for those that storms draw, 1 to 7.
        safety_only: end each run with its last fault, and do not check that the cluster recovers.
        specification: compare each step with the TLA+ specification; what that does not know is
            left out of the schedules.
        aimed: odd numbers are aimed storms, as in ``kactors raft hunt``; five of six for a Raft
            with its own I/O, whose random storms are costly.
        faults: the only kinds of faults; empty for all.
        accepted: the ids of accepted findings, gaps and warnings, as for ``--accept``.
    """

    members: tuple[int, ...] = ()
    safety_only: bool = False
    specification: bool = False
    aimed: bool = False
    faults: tuple[Kind, ...] = ()
    accepted: tuple[str, ...] = attrs.field(default=(), converter=accepted_ids)

    def aims(self, number: int, tested: Implementation = OURS) -> bool:
        """Return whether schedule ``number`` is an aimed storm."""
        period = 6 if hasattr(tested, "world_class") else 2
        # These are mostly about what the specification lacks: changes, hints and snapshots.
        return self.aimed and number > 0 and number % period > 0 and not self.specification

    def limit(self, schedule: Schedule) -> Schedule:
        """Return the schedule with an allowed size, and without a recovery phase if requested."""
        if self.members and schedule.knobs.members not in self.members:
            members = self.members[schedule.seed % len(self.members)]
            schedule = attrs.evolve(schedule, knobs=attrs.evolve(schedule.knobs, members=members))
        if self.faults:
            schedule = with_only_kinds(schedule, self.faults)
        if self.specification:
            schedule = with_specification(schedule)
        if self.accepted:
            schedule = attrs.evolve(schedule, accepted=self.accepted)
        return attrs.evolve(schedule, calm=Calm.NONE) if self.safety_only else schedule

    def prepare(self, drawn: Schedule, implementation: Implementation) -> Schedule:
        """Return a schedule that was just drawn, as it suits the implementation and this scope."""
        working = attrs.evolve(self, members=working_sizes(implementation, self.members))
        return working.limit(fitted(attrs.evolve(drawn, origin=Origin.DRAWN), implementation))


#: All schedules that storms draw.
EVERYTHING: Final = Scope()
#: Alternates between random and event-triggered faults, which finds the most bugs.
AIMED: Final = Scope(aimed=True)


def _unique(sentences: Iterable[Notice]) -> tuple[Notice, ...]:
    return tuple(dict.fromkeys(sentences))


def _one_of_each_id(findings: Iterable[Notice]) -> tuple[Notice, ...]:
    return tuple({finding.id: finding for finding in findings}.values())


@attrs.define
class Hunt(AnyHunt[RaftOutcome]):
    """The totals of a search over many random schedules.

    Attributes:
        virtual_ns, steps, acknowledged, served: sums over all runs.
        tally: the counts of all faults.
        ignored: the number of runs with each accepted finding, by its id.
        limits: sentences about what the runs could not check.
        unfinished: the first reason why a run has ended early; empty if none has.
        undecided: the sum over all runs.
        accepted_findings: one for each id.
    """

    virtual_ns: int = 0
    steps: int = 0
    acknowledged: int = 0
    served: int = 0
    tally: Tally = attrs.field(factory=Tally)
    ignored: dict[str, int] = attrs.field(factory=dict)
    limits: tuple[Notice, ...] = attrs.field(default=(), converter=_unique)
    unfinished: str = ""
    undecided: int = 0
    accepted_findings: tuple[Notice, ...] = attrs.field(default=(), converter=_one_of_each_id)

    def _add_counters(self, other: Any) -> None:
        first = self.unfinished or other.unfinished
        super()._add_counters(other)
        self.unfinished = first


class RaftSubject(Subject[Schedule, RaftOutcome]):
    """An implementation of Raft, under the schedules of a scope.

    Args:
        implementation: an adapter, a plain class, or the name of one of these as `load` has it.
        scope: the restrictions for the schedules.
    """

    sums = ("steps", "acknowledged", "served")
    together = 50
    limit_s = 60.0
    patience = 150

    def __init__(self, implementation: Testable | str = OURS, scope: Scope = EVERYTHING) -> None:
        self.implementation = (
            load_implementation(implementation)
            if isinstance(implementation, str)
            else implementation_of(implementation)
        )
        self.name = self.implementation.name
        self.scope = scope
        if getattr(self.implementation, "libraries", None):  # which each new worker imports
            self.together = 500
        if hasattr(self.implementation, "world_class"):  # programs have their own limits of steps
            self.limit_s *= 10
        self.parts = (_removable_faults,)
        self.simpler = (
            with_ideal_timing,
            self._with_milder_settings,
            _with_simpler_faults,
            _with_shorter_times,
        )

    def draw(self, seed: int, number: int) -> Schedule:
        """Return schedule ``number`` of the series ``seed``."""
        return nth_schedule(seed, number, self.implementation, self.scope)

    def run(self, schedule: Schedule) -> RaftOutcome:
        """Run a schedule."""
        return run(schedule, self.implementation)

    def with_faults(self, names: Sequence[str]) -> Self:
        """Return a subject whose schedules have only the named faults."""
        narrowed = copy(self)
        kinds = kinds_named(names, self.implementation, self.scope.members)
        narrowed.scope = attrs.evolve(self.scope, faults=kinds)
        return narrowed

    def signature(self, outcome: RaftOutcome) -> str | None:
        """Return the violated property, or the exception that has stopped a member."""
        violation = outcome.violation
        return None if violation is None else refined(violation.invariant, violation.place)

    def accepting(self, schedule: Schedule, ids: Sequence[str]) -> Schedule:
        """Return a schedule whose run also goes on after these findings."""
        return attrs.evolve(schedule, accepted=(*schedule.accepted, *ids))

    def finding(self, outcome: RaftOutcome) -> Notice:
        """Return the violation of a failed run."""
        assert outcome.violation is not None, "the run has failed"
        return outcome.violation.finding

    def size(self, schedule: Schedule) -> tuple[int, ...]:
        """Return the numbers of faults, of members and of unusual settings, and the seconds."""
        pairs = zip(attrs.astuple(schedule.knobs), attrs.astuple(_MILD), strict=True)
        unusual = sum(value != mild for value, mild in pairs)
        return len(schedule.faults), schedule.knobs.members, unusual, schedule.chaos_ms // 1000

    def can_shrink(self, outcome: RaftOutcome) -> bool:
        """Return whether a schedule has a fault, or a setting besides its size."""
        knobs, mild = outcome.schedule.knobs, fitted(Schedule(), self.implementation).knobs
        return bool(outcome.schedule.faults) or knobs != attrs.evolve(mild, members=knobs.members)

    def quicker(self, outcome: RaftOutcome) -> Callable[[Schedule], Schedule]:
        """Return a function that removes the recovery phase, if the failure does not need it."""
        short = partial(attrs.evolve, calm=Calm.NONE)
        if self.signature(self.run(short(outcome.schedule))) == self.signature(outcome):
            return short
        return super().quicker(outcome)

    def _with_milder_settings(self, schedule: Schedule) -> Iterator[Schedule]:
        """Yield schedules whose settings are closer to the defaults, in the sizes of the scope."""
        knobs, mild = schedule.knobs, fitted(Schedule(), self.implementation).knobs
        sizes = working_sizes(self.implementation, self.scope.members)
        candidates = [attrs.evolve(mild, members=knobs.members)]
        for name, value in attrs.asdict(mild).items():
            with suppress(InvalidSchedule):  # some settings go only together
                candidates.append(attrs.evolve(knobs, **{name: value}))
        candidates += (attrs.evolve(knobs, members=size) for size in range(1, knobs.members))
        for candidate in candidates:
            is_allowed = not sizes or candidate.members in (*sizes, knobs.members)
            if is_allowed and candidate != knobs:
                milder = attrs.evolve(schedule, knobs=candidate)
                # The defaults have features that the specification lacks, so it would object.
                yield with_specification(milder) if schedule.specification else milder


def nth_schedule(
    seed: int,
    number: int,
    implementation: Testable = OURS,
    scope: Scope = EVERYTHING,
) -> Schedule:
    """Return schedule ``number`` of the search with ``seed``; -1 is the first of the checks."""
    tested, dice = implementation_of(implementation), Dice(seed, 0x40A7, number)
    if number < 0:
        drawn = checks_of(tested, scope.members)[-number - 1]
    elif scope.aims(number, tested):
        drawn = aimed_storm_for(dice, tested)
    else:
        drawn = storm(dice, tested.capabilities)
    return scope.prepare(drawn, tested)


def hunt(
    seed: int,
    numbers: Iterable[int],
    implementation: Testable = OURS,
    scope: Scope = EVERYTHING,
    *,
    accepted: Iterable[str] = (),
) -> Hunt:
    """Run schedules until one violates a property.

    Warnings become Python warnings of the category `NotChecked`.

    A violation raises no exception, so assert that `Hunt.found` is None.

    Args:
        seed: the seed of the series of schedules.
        numbers: the numbers of the schedules, for instance ``range(1000)``.
        implementation: an adapter, a plain class, or a module that starts members.
        scope: the restrictions for the schedules.
        accepted: ids of findings, gaps and warnings to accept, besides those in `Scope.accepted`.

    Raises:
        Inconclusive: no run has failed, but there is a gap, or evidence such as a committed write
            is missing.

    Example:
        Without ``implementation``, kactors' own Raft is tested.

        >>> from kactors.testing.raft import hunt
        >>> result = hunt(seed=1, numbers=range(2))
        >>> result.found is None, result.acknowledged > 0
        (True, True)
    """
    scope = attrs.evolve(scope, accepted=(*scope.accepted, *accepted_ids(accepted)))
    own = Acceptance.of(scope.accepted)  # other tests share the ids of pytest
    scope = attrs.evolve(scope, accepted=with_pytests(scope.accepted))
    subject = RaftSubject(implementation, scope)
    result = explore(subject, seed, numbers, Hunt())
    acceptance = Acceptance.of(scope.accepted)
    faults = {kind.value: Counts(*attrs.astuple(n)) for kind, n in result.tally.counts.items()}
    evidence = (
        *run_evidence(result),
        *hunt_evidence(subject.implementation, acceptance, result.acknowledged),
        *fault_evidence(faults),
    )
    lacks = [needed.warning for needed in evidence if not needed.observed]
    result.limits += tuple(untested_sizes(subject.implementation, scope.members))
    if result.found is None:
        result.limits += tuple(untested_named_kinds(scope.faults, faults))
    result.limits += tuple(own.unused(result.accepted_findings, (*result.limits, *lacks)))
    findings = [*result.accepted_findings]
    if result.found is not None:
        findings.append(subject.finding(result.found))
    conclude(result.limits, evidence, scope.accepted, findings)
    return result


def shrink(
    schedule: Schedule,
    implementation: Testable = OURS,
    *,
    runs: int | None = None,
    progress: Callable[[Schedule], None] | None = None,
    scope: Scope = EVERYTHING,
) -> Schedule:
    """Return the smallest schedule with the same violation; ``schedule`` itself if it has none.

    Args:
        schedule: the failing schedule.
        implementation: the Raft implementation.
        runs: the maximum number of schedules to try; None for no limit.
        progress: called after each try with the smallest schedule so far.
        scope: that of the hunt, whose cluster sizes are kept.
    """
    subject = RaftSubject(implementation, scope)
    outcome = subject.run(schedule)
    if outcome.violation is None:
        return schedule
    return search.shrink_schedule(subject, outcome, runs=runs, progress=progress)[0]


# How schedules become smaller -------------------------------------------------------------------


def _removable_faults(
    schedule: Schedule,
) -> tuple[Sequence[int], Callable[[tuple[Any, ...]], Schedule]]:
    return range(len(schedule.faults)), partial(_with_only, schedule)


def _with_only(schedule: Schedule, places: tuple[int, ...]) -> Schedule:
    """Return the schedule with only some faults, at their original times."""
    faults: list[RaftFault] = []
    waited = 0
    for index, fault in enumerate(schedule.faults):
        waited += fault.after_ms
        if index in places:
            faults.append(attrs.evolve(fault, after_ms=waited))
            waited = 0
    return attrs.evolve(schedule, faults=tuple(faults), wind_down_ms=schedule.wind_down_ms + waited)


def _with_simpler_faults(schedule: Schedule) -> Iterator[Schedule]:
    """Yield schedules with simpler faults."""
    if schedule.calm not in {Calm.ALL, Calm.NONE}:
        yield attrs.evolve(schedule, calm=Calm.ALL)
    for index, fault in enumerate(schedule.faults):
        plainer = (
            attrs.evolve(fault, when=None),
            attrs.evolve(fault, pick=0),
            attrs.evolve(fault, pick=fault.pick // 2),
            attrs.evolve(fault, target=Target.LEADER),
        )
        for candidate in plainer:
            if candidate != fault:
                yield _with_fault(schedule, index, candidate)


def _with_shorter_times(schedule: Schedule) -> Iterator[Schedule]:
    """Yield schedules with shorter times."""
    if schedule.wind_down_ms:
        yield attrs.evolve(schedule, wind_down_ms=0)
    if schedule.warm_up_ms > 1000:
        yield attrs.evolve(schedule, warm_up_ms=schedule.warm_up_ms // 2)
    for index, fault in enumerate(schedule.faults):
        for name, value_ms in (("after_ms", fault.after_ms), ("span_ms", fault.span_ms)):
            for shorter_ms in (0, value_ms // 2, value_ms // 100 * 100):
                if shorter_ms < value_ms:
                    change: dict[str, Any] = {name: shorter_ms}
                    yield _with_fault(schedule, index, attrs.evolve(fault, **change))


def _with_fault(schedule: Schedule, index: int, fault: RaftFault) -> Schedule:
    faults = schedule.faults
    return attrs.evolve(schedule, faults=(*faults[:index], fault, *faults[index + 1 :]))
