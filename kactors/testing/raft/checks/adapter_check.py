"""The first checks of an implementation: ordinary schedules with no faults, or with one restart.

They come before a hunt, because a mistake in an adapter or in the basic protocol is easiest to
understand in them.
"""

from collections.abc import Callable, Iterable
from itertools import zip_longest
from typing import Final

from kactors.errors import KactorsError
from kactors.evidence.acceptance import Acceptance
from kactors.evidence.notice import Notice
from kactors.evidence.verdict import Evidence
from kactors.testing.raft.adapters.ours import OURS
from kactors.testing.raft.adapters.protocol import Implementation
from kactors.testing.raft.checks.recovery_phase import Goal
from kactors.testing.raft.report.transcript import describe_step
from kactors.testing.raft.run import RaftOutcome, run
from kactors.testing.raft.schedules.knobs import Knobs
from kactors.testing.raft.schedules.schedule import Calm, Kind, RaftFault, Schedule, Target, fitted
from kactors.testing.raft.simulation.recorder import Recorder

_SIZES: Final = tuple(range(1, 8))
#: With this seed, `Calm.MAJORITY` keeps the leader down in a cluster of any size.
_LEADER_DOWN: Final = 55
#: By the identity of each implementation, which is kept so that no other one gets that identity.
_ALONE: Final[dict[int, tuple[Implementation, bool]]] = {}
NOT_REPEATABLE: Final = (
    "two runs with the same seed differ, so no failure could be replayed: take the time and random "
    "numbers only from the harness, keep no state outside of a member, and do not iterate over sets"
)


class BrokenImplementation(KactorsError):
    """An implementation cannot be driven at all, or not repeatably."""


def first_checks(sizes: tuple[int, ...] = ()) -> tuple[Schedule, ...]:
    """Return the schedules of the checks, in clusters of the given sizes; by default of any."""
    usual, *others = (
        Knobs(members=min(sizes or _SIZES, key=lambda size: abs(size - wanted)))
        for wanted in (3, 2, 5)
    )
    restarts = (
        RaftFault(Kind.BOUNCE, Target.MOST_BEHIND),
        RaftFault(Kind.BOUNCE),
        RaftFault(Kind.BOUNCE_ALL),
    )
    schedules = (
        Schedule(usual, seed=1),
        *(Schedule(usual, (fault,), seed=1) for fault in restarts),
        Schedule(usual, calm=Calm.MAJORITY, seed=1),
        *(Schedule(knobs, seed=1) for knobs in others),
        Schedule(usual, calm=Calm.MAJORITY, seed=_LEADER_DOWN),
    )
    return tuple(dict.fromkeys(schedules))


def checks_of(implementation: Implementation, sizes: tuple[int, ...] = ()) -> tuple[Schedule, ...]:
    """Return `first_checks`, and those that an implementation adds after its calibration."""
    checks = first_checks(working_sizes(implementation, sizes))
    further = getattr(implementation, "further_checks", None)
    return checks if further is None else (*checks, *further(checks[0].knobs))


def hunt_evidence(tested: Implementation, acceptance: Acceptance, writes: float) -> list[Evidence]:
    """Return the evidence that a hunt as a whole needs, given its acknowledged writes."""
    evidence = []
    for violation in getattr(tested, "violations", ()):
        lack = (
            "no run has repeated a failure of the calibration, the first runs that measure your "
            "Raft and cannot be replayed. Look for the bug in your Raft, make more runs to get a "
            "replay (raise --runs or --max-time), or accept its id if it is known. The failure: "
            f"{violation.finding.with_id}"
        )
        is_accepted = acceptance.accepts(violation.finding)
        evidence.append(Evidence("calibration-passed", lack, is_accepted, in_every_run=True))
    # A cluster that does nothing is safe, and its liveness may have been left out.
    evidence.append(
        Evidence(
            "operation-acknowledged",
            "no write was ever committed: "
            "check that a leader is elected, and that it accepts commands",
            writes > 0,
        )
    )
    return evidence


def purpose_of(check: Schedule) -> str:
    """Return a few words about a check, for the display of progress."""
    faults = dict.fromkeys(fault.kind.label for fault in check.faults)
    rest = "a minority stays down" if check.calm is Calm.MAJORITY else "no faults"
    return f"{check.knobs.members} members, {', '.join(faults) or rest}"


def check_adapter(
    implementation: Implementation,
    schedules: Iterable[Schedule] | None = None,
    on_outcome: Callable[[RaftOutcome], object] = lambda _: None,
) -> RaftOutcome | None:
    """Run the first checks; return the outcome of the first that fails, or None.

    Args:
        schedules: the checks, as they were drawn for a hunt; by default `first_checks`.
        on_outcome: called after each check, before a failure is repeated.

    Raises:
        BrokenImplementation: the implementation cannot be driven, or its runs do not repeat.
    """
    if schedules is None:
        schedules = (fitted(schedule, implementation) for schedule in first_checks())
    for index, schedule in enumerate(schedules):
        outcome = run(schedule, implementation, recorder=(first := Recorder()))
        violation = outcome.violation
        if violation is not None and violation.is_misuse:
            raise BrokenImplementation(f"{implementation.name} cannot be tested: {violation.text}")
        on_outcome(outcome)
        if index == 0 or violation is not None:
            again = run(schedule, implementation, recorder=(second := Recorder()))
            if again.digest != outcome.digest:
                problem = NOT_REPEATABLE + _first_difference(implementation, first, second)
                raise BrokenImplementation(f"{implementation.name} cannot be tested: {problem}")
        if violation is not None:
            return outcome
    return None


def _first_difference(implementation: Implementation, *recorders: Recorder) -> str:
    """Return the first events in which two runs differ; empty if the records do not show it."""
    runs = (
        (
            f"{step.at_ns / 1e9:.6f} s  {text}"
            for step in recorder.happenings
            if step.kind != "send" and (text := describe_step(step, implementation))
        )
        for recorder in recorders
    )
    for first, second in zip_longest(*runs, fillvalue="the end"):
        if first != second:
            return f". The first difference is:\n  first run:  {first}\n  second run: {second}"
    return ""


def elects_alone(implementation: Implementation) -> bool:
    """Return whether a cluster of one member commits writes; some implementations need two."""
    if id(implementation) not in _ALONE:
        schedule = fitted(Schedule(Knobs(members=1), seed=1), implementation)
        violation = run(schedule, implementation).violation
        # Any other violation is a bug, which a hunt has to report.
        fails = violation is not None and (
            violation.is_exception or violation.invariant == Goal.SERVES
        )
        _ALONE[id(implementation)] = implementation, not fails
    return _ALONE[id(implementation)][1]


def working_sizes(implementation: Implementation, sizes: tuple[int, ...] = ()) -> tuple[int, ...]:
    """Return the cluster sizes without 1, if the implementation cannot work alone.

    Args:
        sizes: the sizes to test; empty for all. If that is only 1, its failure is the result.
    """
    wanted = sizes or _SIZES
    if implementation is OURS or 1 not in wanted or len(wanted) == 1:
        return sizes
    return sizes if elects_alone(implementation) else tuple(size for size in wanted if size > 1)


def untested_sizes(implementation: Implementation, sizes: tuple[int, ...] = ()) -> list[Notice]:
    """Return a notice if `working_sizes` leaves out a size; a gap if the user has asked for it."""
    if working_sizes(implementation, sizes) == sizes:
        return []
    name = implementation.name
    text = (
        f"{name} does not work as a cluster of one member, so only larger clusters are tested: "
        "let a member without peers elect itself, or ask only for larger sizes (on the command "
        "line, with --members)"
    )
    return [Notice("single-member-not-tested", text, case="" if sizes else "drawn")]
