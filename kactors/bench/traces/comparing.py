"""Runs several schedulers on one trace, and compares their results with earlier ones."""

import gc
import json
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import Any, Final, Protocol

import attrs

from kactors.bench.comparison import Change
from kactors.bench.errors import BenchError
from kactors.bench.progress import Progress
from kactors.bench.traces.events import Trace
from kactors.bench.traces.meter import Meter

#: The result of one replay; see `Meter.result`.
Result = Mapping[str, Any]
#: The values of the compared figures in each round, by the name of a policy.
Baseline = Mapping[str, Sequence[Mapping[str, float]]]

#: The figures that are compared with a baseline: their labels, and whether more is better.
COMPARED: Final = {
    "pods_per_cpu_second": ("pods per CPU second", True),
    "mean_waiting_s": ("mean waiting time", False),
    "p99_waiting_s": ("99th percentile of waiting time", False),
    "makespan_s": ("makespan", False),
    "never_scheduled": ("pods never scheduled", False),
    "preemptions": ("preemptions", False),
}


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
    """The results of one scheduler, one for each round; only the last may be incomplete."""

    name: str
    results: list[Result] = attrs.field(factory=list)

    @property
    def rounds(self) -> list[dict[str, float]]:
        """The compared figures of each complete round."""
        return [
            {
                "mean_waiting_s": result["waiting_s"]["mean"],
                "p99_waiting_s": result["waiting_s"]["p99"],
                **{name: result[name] for name in COMPARED if name in result},
            }
            for result in self.results
            if result["complete"]
        ]

    def changes(self, baseline: Baseline) -> list[Change]:
        """Compare with the policy of the same name, or with the only one of the baseline."""
        before, now = earlier_rounds(baseline, self.name), self.rounds
        return [
            Change(
                label,
                tuple(values[name] for values in before),
                tuple(values[name] for values in now),
                more_is_better,
            )
            for name, (label, more_is_better) in (COMPARED.items() if before and now else ())
        ]


def earlier_rounds(baseline: Baseline, name: str) -> Sequence[Mapping[str, float]]:
    """Return the rounds that a policy is compared with; empty if there are none."""
    return next(iter(baseline.values())) if len(baseline) == 1 else baseline.get(name, ())


@attrs.define
class Comparison:
    """The results of all schedulers on one trace, so far.

    Attributes:
        seed: the schedulers' seed in the first round; each further round takes the next.
        complete: whether all replays have ended.
    """

    trace: Trace
    seed: int = 0
    baseline: Baseline = attrs.field(factory=dict)
    outcomes: list[Outcome] = attrs.field(factory=list)
    complete: bool = False

    def run(
        self,
        contenders: Sequence[Contender],
        rounds: int = 1,
        progress: Callable[[str, int], None] = lambda _name, _pods: None,
        after_each: Callable[[], None] = lambda: None,
    ) -> None:
        """Replay the trace with each scheduler; the results are kept if this is interrupted.

        Args:
            progress: called with the current scheduler's name, and the pods of all replays so far.
            after_each: called after each replay.
        """
        # Rounds are the outer loop, so that a busy spell of the machine slows all schedulers.
        for number in range(rounds):
            for index, contender in enumerate(contenders):
                before = (number * len(contenders) + index) * self.trace.pods
                tell = partial(_tell, progress, contender.name, before)
                replay = contender.replay(self.trace, self.seed + number, tell)
                try:
                    replay.run()
                finally:
                    if not number:
                        self.outcomes.append(Outcome(contender.name))
                    self.outcomes[index].results.append(replay.meter.result())
                del replay
                gc.collect()  # or the next replay would pay for this one's garbage
                after_each()
        self.complete = True

    def problems(self) -> Iterator[str]:
        """Yield the invalid results of all rounds."""
        for outcome in self.outcomes:
            texts = (text for result in outcome.results for text in result["problems"])
            yield from (f"{outcome.name}: {text}" for text in dict.fromkeys(texts))

    def warnings(self) -> Iterator[str]:
        """Yield the notes about the replays."""
        for outcome in self.outcomes:
            yield from (f"{outcome.name}: {note}" for note in outcome.results[0]["notes"])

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
            },
            "seed": self.seed,
            "complete": self.complete,
            "policies": [
                {
                    "name": outcome.name,
                    **outcome.results[0],
                    "rounds": outcome.rounds,
                    "changes": [change.as_json() for change in outcome.changes(self.baseline)],
                }
                for outcome in self.outcomes
            ],
        }


def _tell(progress: Callable[[str, int], None], name: str, before: int, pods: int) -> None:
    progress(name, before + pods)


def read_baseline(file: Path, trace: Trace) -> Baseline:
    """Read the results that ``--json`` has written for the same trace.

    Raises:
        BenchError: the file has another format, or is about a trace of another size.
    """
    try:
        earlier = json.loads(file.read_bytes())
        size = (int(earlier["trace"]["pods"]), int(earlier["trace"]["nodes"]))
        baseline = {
            policy["name"]: [
                {name: float(values[name]) for name in COMPARED} for values in policy["rounds"]
            ]
            for policy in earlier["policies"]
        }
    except (ValueError, KeyError, TypeError) as problem:
        raise BenchError(
            f"{file} is not what `kactors bench scheduler --json` writes for a trace: {problem!r}"
        ) from problem
    if size != (trace.pods, trace.nodes):
        raise BenchError(
            f"{file} is about {size[0]:,} pods on {size[1]:,} nodes, but this trace has "
            f"{trace.pods:,} on {trace.nodes:,}: record the baseline again"
        )
    return baseline
