"""Runs several schedulers on one trace, and compares their results with earlier ones."""

import gc
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import partial
from itertools import combinations
from statistics import fmean, stdev
from typing import Any, Final, Protocol

import attrs

from kactors.bench.notices import doubt, named, unmeasured
from kactors.bench.progress import Progress
from kactors.bench.results.comparison import Change, Ratio
from kactors.bench.traces.events import SECOND, Trace
from kactors.bench.traces.inflation import Inflation
from kactors.bench.traces.results.causes import POD_LIMIT
from kactors.bench.traces.results.meter import Meter, PodRecord
from kactors.bench.traces.results.overview import Overview, overview
from kactors.bench.traces.results.ranking import RANKED, Pair, Ranking
from kactors.bench.traces.shifting import shift_limit_ns, shifted
from kactors.evidence.notice import Notice

#: The result of one replay; see `Meter.result`.
Result = Mapping[str, Any]
#: The values of the compared figures in each round, by the name of a policy.
Baseline = Mapping[str, Sequence[Mapping[str, float]]]

#: The cost of a policy includes the replay, and that of an executable is its own, so the two are
#: never compared.
POLICY_RATE: Final = "pods_per_cpu_second"
EXECUTABLE_COST: Final = "scheduler_cpu_seconds_per_pod"
#: The figures that are compared with a baseline: their labels, and whether more is better.
COMPARED: Final = {
    POLICY_RATE: ("pods per CPU second", True),
    EXECUTABLE_COST: ("own CPU time per pod in µs", False),
    "mean_waiting_s": ("mean waiting time", False),
    "p99_waiting_s": ("99th percentile of waiting time", False),
    "makespan_s": ("makespan", False),
    "never_scheduled": ("pods never scheduled", False),
    "preemptions": ("preemptions", False),
    "jobs.waiting_s.mean": ("mean wait of a job", False),
    "jobs.waiting_s.p99": ("99th percentile of the wait of a job", False),
    "jobs.bounded_slowdown.mean": ("mean bounded slowdown", False),
    "jobs.never_started": ("jobs never started", False),
}
#: Figures that are 0 for lack of pods, each with the figure that is 0 only then.
_NEEDS: Final = {
    "mean_waiting_s": "waiting_s.count",
    "p99_waiting_s": "waiting_s.count",
    "makespan_s": "makespan_s",
    "jobs.waiting_s.mean": "jobs.waiting_s.count",
    "jobs.waiting_s.p99": "jobs.waiting_s.count",
    "jobs.bounded_slowdown.mean": "jobs.finished",
}
#: With inflation, the figure that is compared as well, for each resource.
_FINAL: Final = "final_utilization."


class Run(Protocol):
    """One replay of a trace by some scheduler."""

    meter: Meter

    def run(self) -> None:
        """Replay the trace; the meter has the results so far even if this is interrupted."""


class Contender(Protocol):
    """A scheduler that can replay traces."""

    @property
    def name(self) -> str:
        """Its name in the results."""

    def replay(self, trace: Trace, seed: int, progress: Progress) -> Run:
        """Prepare a replay; ``progress`` takes the number of pods that have arrived."""


@attrs.define
class Outcome:
    """The results of one scheduler, one for each round; an interrupted first one is incomplete."""

    name: str
    results: list[Result] = attrs.field(factory=list)

    @property
    def rounds(self) -> list[dict[str, float]]:
        """The figures of each complete round; dots join the names of nested ones."""
        causes = [name for result in self.results for name in result["jobs"]["waited_for"]]
        return [
            {
                **{f"jobs.waited_for.{name}": 0.0 for name in causes},
                "mean_waiting_s": result["waiting_s"]["mean"],
                "p99_waiting_s": result["waiting_s"]["p99"],
                **dict(_numbers({**result, "series": None}, "")),
            }
            for result in self.results
            if result["complete"]
        ]

    @property
    def is_executable(self) -> bool:
        """Whether the scheduler is a program, and not a policy of kactors' scheduler."""
        return self.results[0]["detail"] is not None

    def summary(self) -> dict[str, dict[str, float | None]]:
        """Return ``mean``, ``stdev``, ``min`` and ``max`` of each figure of `rounds`."""
        rounds = self.rounds
        names = dict.fromkeys(name for values in rounds for name in values)
        return {name: _spread([it[name] for it in rounds if name in it]) for name in names}

    def changes(self, baseline: Baseline, *, inflated: bool = False) -> list[Change]:
        """Compare with the policy of the same name, or with the only one of the baseline."""
        before, now = earlier_rounds(baseline, self.name), self.rounds
        if not before or not now:
            return []
        figures = {
            name: (f"{name.removeprefix(_FINAL)} allocated at the end, in percent", True)
            for name in now[0]
            if inflated and name.startswith(_FINAL)
        }
        factors = dict.fromkeys(figures, 100.0) | {EXECUTABLE_COST: 1e6}
        return [
            Change(
                label,
                tuple(values[name] * factors.get(name, 1) for values in before),
                tuple(values[name] * factors.get(name, 1) for values in now),
                more_is_better,
                name,
            )
            for name, (label, more_is_better) in (COMPARED | figures).items()
            if all(name in values for values in (*before, *now))
            and not (name == POLICY_RATE and self.is_executable)
            and name not in _without_pods((*before, *now))
        ]


def _without_pods(rounds: Sequence[Mapping[str, float]]) -> list[str]:
    """Return the figures that no pod has contributed to in some round."""
    return [name for name, count in _NEEDS.items() if any(it.get(count) == 0 for it in rounds)]


def _after(progress: Progress, before: int, pods: int) -> None:
    progress(before + pods)


def _spread(values: Sequence[float]) -> dict[str, float | None]:
    """Return the mean, the sample's standard deviation (None for one value) and the extremes."""
    deviation = stdev(values) if len(values) > 1 else None
    return {"mean": fmean(values), "stdev": deviation, "min": min(values), "max": max(values)}


def _numbers(values: Result, prefix: str) -> Iterator[tuple[str, float]]:
    for name, value in values.items():
        if name == "priorities":
            for group in value:
                yield from _numbers({**group, "priority": None}, f"priority.{group['priority']}.")
        elif isinstance(value, dict):
            yield from _numbers(value, f"{prefix}{name}.")
        elif isinstance(value, int | float) and not isinstance(value, bool):
            yield f"{prefix}{name}", value


def earlier_rounds(baseline: Baseline, name: str) -> Sequence[Mapping[str, float]]:
    """Return the rounds that a policy is compared with; empty if there are none."""
    return next(iter(baseline.values())) if len(baseline) == 1 else baseline.get(name, ())


@attrs.define
class Comparison:
    """The results of all schedulers on one trace, so far.

    Attributes:
        trace: the workload of the first round; only inflation makes that of the others differ.
        seed: the seed of the first round; each further round takes the next.
        complete: whether all replays have ended.
        inflation: the demand to which the trace is inflated, anew with the seed of each round.
        on_pod: called for each pod of each replay, with the scheduler's name and the seed.
        original: the workload before any inflation.
        ranking: which differences are firm; None if that was not checked.
    """

    trace: Trace
    seed: int = 0
    baseline: Baseline = attrs.field(factory=dict)
    outcomes: list[Outcome] = attrs.field(factory=list)
    complete: bool = False
    inflation: Inflation | None = attrs.field(default=None, kw_only=True)
    on_pod: Callable[[str, int, PodRecord], None] | None = attrs.field(default=None, kw_only=True)
    original: Trace = attrs.field(init=False)
    ranking: Ranking | None = attrs.field(init=False, default=None)
    _problems: list[Notice] = attrs.field(init=False, factory=list)
    _overview: Overview | None = attrs.field(init=False, default=None)

    def __attrs_post_init__(self) -> None:
        self.original = self.trace
        self.trace = self._trace_of(self.seed)

    def _trace_of(self, seed: int) -> Trace:
        return self.inflation.of(self.original, seed) if self.inflation else self.original

    def overview(self) -> Overview:
        """Return the summary of the trace before any inflation; it needs the trace to be open."""
        if self._overview is None:
            self._overview = overview(self.original, inflated=self.inflation is not None)
        return self._overview

    def run(
        self,
        contenders: Sequence[Contender],
        rounds: int = 1,
        progress: Callable[[str, int], None] = lambda _name, _pods: None,
        after_each: Callable[[], None] = lambda: None,
        *,
        shifts: int = 0,
    ) -> None:
        """Replay the trace with each scheduler; the results are kept if this is interrupted.

        Args:
            progress: called with the current scheduler's name, and the pods of all replays so far.
            after_each: called after each replay.
            shifts: the number of further replays, with shifted arrivals, that a difference must
                survive to be firm in the `ranking`. They change no figure. An inflated workload
                has no ranking, because each of its rounds has another order already.
        """
        self.overview()
        self.complete = False
        pairs = [(contender, Outcome(contender.name)) for contender in contenders]
        try:
            # Rounds are the outer loop, so that a busy spell of the machine slows all schedulers,
            # and every other round runs backwards, so that none always follows the same one.
            for number, seed in enumerate(range(self.seed, self.seed + rounds)):
                trace = self._trace_of(seed) if number else self.trace
                for contender, outcome in pairs[:: -1 if number % 2 else 1]:
                    self._replay(contender, outcome, trace, seed, partial(progress, outcome.name))
                    gc.collect()  # or the next replay would pay for this one's garbage
                    after_each()
        finally:
            # Means over different seeds could not be compared, so a round counts for all or none.
            if shared := min((len(outcome.rounds) for _, outcome in pairs), default=0):
                for _, outcome in pairs:
                    del outcome.results[shared:]
        if shifts and len(pairs) > 1 and not self.inflation:
            self._rank(contenders, [outcome for _, outcome in pairs], shifts, progress)
        self.complete = True

    def _rank(
        self,
        contenders: Sequence[Contender],
        outcomes: Sequence[Outcome],
        shifts: int,
        progress: Callable[[str, int], None],
    ) -> None:
        rounds = {outcome.name: outcome.results for outcome in outcomes}
        count = len(outcomes[0].results)
        pairs = [
            Pair(figure, names, count + shifts, has_limit=self.trace.until_ns is not None)
            for figure in RANKED
            for names in combinations(rounds, 2)
        ]
        for pair in pairs:
            for number in range(count):
                pair.add({name: rounds[name][number] for name in pair.names})
        limit_ns = shift_limit_ns(self.trace, self.overview().jobs)
        self.ranking = Ranking(shifts, limit_ns / SECOND, pairs)
        for number in range(count, count + shifts):
            # Only an open pair can still become firm, so the others need no further replay.
            pairs, results = [pair for pair in pairs if pair.verdict == "open"], {}
            trace = shifted(self.trace, limit_ns, self.seed + number)
            for column, contender in enumerate(contenders, number * len(contenders)):
                if any(contender.name in pair.names for pair in pairs):
                    reach = partial(_after, partial(progress, contender.name), column * trace.pods)
                    results[contender.name] = self._shifted_result(contender, trace, number, reach)
            for pair in pairs:
                pair.add(results)

    def _shifted_result(
        self, contender: Contender, trace: Trace, number: int, progress: Progress
    ) -> Result:
        replay = contender.replay(trace, self.seed + number, progress)
        replay.run()
        self._problems += [
            named(contender.name, problem.reworded(f"with shifted arrivals, {problem}"))
            for problem in replay.meter.problems
        ]
        return replay.meter.result()

    def _replay(
        self, contender: Contender, outcome: Outcome, trace: Trace, seed: int, progress: Progress
    ) -> None:
        before = self.trace.pods * sum(len(it.results) for it in self.outcomes)
        replay = contender.replay(trace, seed, partial(_after, progress, before))
        if self.on_pod is not None:
            replay.meter.on_pod = partial(self.on_pod, outcome.name, seed)
        try:
            replay.run()
        finally:
            outcome.results.append(replay.meter.result())
            self._problems += [named(outcome.name, problem) for problem in replay.meter.problems]
            if len(outcome.results) == 1:
                self.outcomes.append(outcome)

    def problems(self) -> Iterator[Notice]:
        """Yield the invalid results of all rounds, also of one that does not count."""
        yield from dict.fromkeys(self._problems)

    def warnings(self) -> Iterator[Notice]:
        """Yield the notes about the replays."""
        for outcome in self.outcomes:
            for note in outcome.results[0]["notes"]:
                is_intended = self.inflation and note.code == "pods-still-wait"
                if not is_intended:
                    yield named(outcome.name, note)
            if any(POD_LIMIT in cause for cause in outcome.results[0]["jobs"]["waited_for"]):
                yield named(
                    outcome.name,
                    doubt(
                        "pod-limit",
                        f"jobs waited for {POD_LIMIT} of a node, which is 110 in Kubernetes: "
                        "set another with pods= in --node-size, or in the list of nodes",
                    ),
                )
            before = () if self.inflation else earlier_rounds(self.baseline, outcome.name)
            for name in _without_pods((*before, *outcome.rounds)) if before else ():
                yield named(
                    outcome.name,
                    unmeasured(
                        name,
                        f"the {COMPARED[name][0]} is not compared, because nothing has one in the "
                        "baseline or in this run; compare runs in which jobs start and finish",
                    ),
                )

    def changes(self, outcome: Outcome) -> list[Change]:
        """Return how a scheduler's figures differ from the baseline."""
        return outcome.changes(self.baseline, inflated=self.inflation is not None)

    def relative_cost(self, outcome: Outcome) -> tuple[str, Ratio] | None:
        """Return the first scheduler of the same kind, and a later one's CPU time against it."""
        first = next(it for it in self.outcomes if it.is_executable == outcome.is_executable)
        if first is outcome:
            return None
        figure = "scheduler_cpu_seconds" if outcome.is_executable else "cpu_seconds"
        pairs = list(zip(first.rounds, outcome.rounds, strict=False))
        costs = ([pair[side].get(figure, 0.0) for pair in pairs] for side in (0, 1))
        return first.name, Ratio.of(*costs)

    def as_json(self) -> dict[str, Any]:
        """Return the results as plain data; details are those of the first round."""
        trace = self.trace
        return {
            "trace": {
                "title": trace.title,
                "pods": trace.pods,
                "nodes": trace.nodes,
                "resources": trace.resources,
                "notes": trace.notes,
                "rows": trace.rows and trace.rows.as_json(),
                "shares_gpus": trace.shares_gpus,
                "inflation": self.inflation and str(self.inflation),
                "until_s": trace.until_ns and trace.until_ns / SECOND,
                "speedup": trace.speedup,
                "overview": self._overview and self._overview.as_json(),
            },
            "seed": self.seed,
            "complete": self.complete,
            "ranking": self.ranking and self.ranking.as_json(),
            "policies": [
                {
                    "name": outcome.name,
                    **outcome.results[0],
                    "rounds": outcome.rounds,
                    "changes": [change.as_json() for change in self.changes(outcome)],
                    "summary": outcome.summary(),
                    "relative_cpu_time": (cost := self.relative_cost(outcome))
                    and {"to": cost[0], **cost[1].as_json()},
                }
                for outcome in self.outcomes
            ],
        }
