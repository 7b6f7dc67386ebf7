"""An etcd cluster as a subject of `kactors.search`."""

from collections.abc import Callable, Iterable, Iterator

import attrs

from kactors import search
from kactors.evidence.notice import Notice
from kactors.evidence.verdict import Evidence
from kactors.faults.injector import Counts
from kactors.search import Hunt as AnyHunt
from kactors.search import Subject, explore, items_of, milder, plainer
from kactors.search.run_summary import fault_evidence
from kactors.search.subject import with_ideal_timing
from kactors.testing.etcd.run import EtcdOutcome, run
from kactors.testing.etcd.schedule import Schedule
from kactors.testing.etcd.storm import storm
from kactors.testing.raft.schedules.dice import Dice
from kactors.testing.raft.verdict import conclude

_KEY = 0xE7CD


@attrs.define
class Hunt(AnyHunt[EtcdOutcome]):
    """The result of a hunt.

    Attributes:
        virtual_s, answered, revisions, responses, leases, deaths: sums over all runs.
        counts: the results of all faults by kind.
    """

    virtual_s: float = 0.0
    answered: int = 0
    revisions: int = 0
    responses: int = 0
    leases: int = 0
    deaths: int = 0
    counts: dict[str, Counts] = attrs.field(factory=dict)


def nth_schedule(seed: int, number: int) -> Schedule:
    """Return schedule ``number`` of the hunt with ``seed``."""
    return storm(Dice(seed, _KEY, number))


class StoreSubject(Subject[Schedule, EtcdOutcome]):
    """A cluster of members and clients.

    Args:
        schedule_of: returns the schedules.
    """

    limit_s = 60.0
    parts = (items_of("plan"), items_of("workers"))

    def __init__(
        self,
        schedule_of: Callable[[int, int], Schedule] = nth_schedule,
        run_one: Callable[[Schedule], EtcdOutcome] = run,
    ) -> None:
        self._schedule_of = schedule_of
        self._run_one = run_one
        self.simpler = (
            with_ideal_timing,
            plainer("knobs"),
            _shorter_schedules,
            _with_simpler_workers,
        )

    def draw(self, seed: int, number: int) -> Schedule:
        """Return schedule ``number`` of the series ``seed``."""
        return self._schedule_of(seed, number)

    def run(self, schedule: Schedule) -> EtcdOutcome:
        """Run a schedule."""
        return self._run_one(schedule)

    def signature(self, outcome: EtcdOutcome) -> tuple[str, str] | None:
        """Return the violated property with its kind."""
        return None if outcome.violation is None else outcome.violation.signature

    def finding(self, outcome: EtcdOutcome) -> Notice:
        """Return the violation of a failed run."""
        name, detail = self.signature(outcome) or ("", "")
        check = name.lower().replace("_", "-")
        text = f"{outcome.violation}\nThis is a bug in kactors' own etcd: report it with the seed."
        return Notice("etcd-violation", text, check=check, detail=detail)


def hunt(
    seed: int, numbers: Iterable[int], *, schedule_of: Callable[[int, int], Schedule] = nth_schedule
) -> Hunt:
    """Run schedules until one violates a property.

    Args:
        seed: the seed of the series of schedules.
        numbers: the numbers of the schedules, for instance ``range(1000)``.
        schedule_of: returns the schedules.

    Raises:
        Inconclusive: no run has failed, but no request was answered or no fault had an effect.
    """
    result = explore(StoreSubject(schedule_of), seed, numbers, Hunt())
    if result.found is None:
        lack = "no request was answered: make more runs, or give the schedules fewer faults"
        answers = Evidence("operation-acknowledged", lack, result.answered > 0)
        conclude((), (answers, *fault_evidence(result.counts)))
    return result


def shrink(
    outcome: EtcdOutcome, *, runs_max: int = 300, run_one: Callable[[Schedule], EtcdOutcome] = run
) -> EtcdOutcome:
    """Return the outcome of a smaller schedule that violates the same property.

    Args:
        outcome: the outcome of the failing run.
        runs_max: the maximum number of schedules to try.
    """
    return search.shrink_schedule(StoreSubject(run_one=run_one), outcome, runs=runs_max)[1]


# How schedules become smaller -------------------------------------------------------------------


def _shorter_schedules(schedule: Schedule) -> Iterator[Schedule]:
    if schedule.chaos_ms > 1000:
        yield attrs.evolve(schedule, chaos_ms=max(1000, schedule.chaos_ms * 3 // 4))
    yield from milder("plan")(schedule)


def _with_simpler_workers(schedule: Schedule) -> Iterator[Schedule]:
    for index, worker in enumerate(schedule.workers):
        for changed in (attrs.evolve(worker, pick=0), attrs.evolve(worker, home=0)):
            if changed != worker:
                workers = (*schedule.workers[:index], changed, *schedule.workers[index + 1 :])
                yield attrs.evolve(schedule, workers=workers)
