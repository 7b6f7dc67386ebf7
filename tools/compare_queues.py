"""Compares the mean waits of our scheduler and of kube-scheduler on generated, overloaded traces.

Usage: ``python -m tools.compare_queues FIRST_SEED COUNT``, with kube-scheduler in the PATH. It runs
on a simulated host, as with ``--scheduler``. The exit status is 1 unless all traces agree.
docs/results/scheduling.md has the method and the results.
"""

# ruff: noqa: T201
import sys
from collections.abc import Sequence
from itertools import product
from statistics import fmean
from typing import Final

import attrs

from kactors.api.objects import Object
from kactors.bench import Policy, Settings
from kactors.bench.command.options import SHIFTS
from kactors.bench.meters.external import ExternalScheduler, read_scheduler
from kactors.bench.traces.events import GPU, Trace, initial_nodes, make_node
from kactors.bench.traces.generator import generate
from kactors.bench.traces.results.comparing import Comparison, Contender
from kactors.bench.traces.simulation.external_replay import ExternalContender
from kactors.scheduler.config import SchedulerConfig

TOLERANCE: Final = 0.05
#: The runs of our scheduler, and the most runs of kube-scheduler, for a trace and a configuration.
RUNS: Final = 5
_PODS: Final = 50
_PACES: Final = ("rate=1/m,duration=exponential(20m)", "rate=1/s,duration=exponential(20s)")
_SIZES: Final = "gpu=choice(1:4,2:2,4:1,8:1),cpu=choice(1,2,3,4)"
_PRIORITIES: Final = ("", "0,100", "0,50,100")
#: The number of nodes, and the GPUs of each.
_CLUSTERS: Final = ((1, 16), (3, 8))
_KINDS: Final = tuple(product(_CLUSTERS, _PRIORITIES, _PACES))
_HEADER: Final = {
    "apiVersion": "kubescheduler.config.k8s.io/v1",
    "kind": "KubeSchedulerConfiguration",
}
_PACKING: Final = {"type": "MostAllocated", "resources": [{"name": GPU, "weight": 1}]}
#: The second one differs from the default with priorities, and also on several nodes.
CONFIGS: Final[dict[str, Object]] = {
    "default": _HEADER,
    "packing without preemption": {
        **_HEADER,
        "profiles": [
            {
                "schedulerName": "default-scheduler",
                "plugins": {"postFilter": {"disabled": [{"name": "DefaultPreemption"}]}},
                "pluginConfig": [
                    {"name": "NodeResourcesFit", "args": {"scoringStrategy": _PACKING}}
                ],
            }
        ],
    },
}


@attrs.frozen
class Waits:
    """The mean waits in seconds under one configuration: ours, and kube-scheduler's in each run."""

    ours: float
    theirs: Sequence[float]

    @property
    def error(self) -> float:
        """Our difference from the mean of kube-scheduler's runs, as a share of that."""
        return self.ours / fmean(self.theirs) - 1

    @property
    def agree(self) -> bool:
        """Whether ours is within the tolerance, or within the spread of kube-scheduler's runs."""
        return abs(self.error) <= TOLERANCE or min(self.theirs) <= self.ours <= max(self.theirs)


@attrs.frozen
class Verdict:
    """The comparison on one trace.

    Attributes:
        waits: by the name of the configuration.
        firm: the configuration whose wait is firmly shorter under our scheduler, if there is one.
    """

    waits: dict[str, Waits]
    firm: str | None

    @property
    def is_reversed(self) -> bool:
        """Whether kube-scheduler contradicts our firm ranking."""
        best = min(self.waits, key=lambda name: fmean(self.waits[name].theirs))
        return self.firm not in {None, best}

    @property
    def agrees(self) -> bool:
        """Whether the waits under all configurations agree, and the ranking too."""
        return all(waits.agree for waits in self.waits.values()) and not self.is_reversed


def trace_of(seed: int) -> tuple[str, Trace]:
    """Return a description and a trace. Consecutive seeds go through all kinds of traces."""
    (count, gpus), priorities, pace = _KINDS[seed % len(_KINDS)]
    size = (("cpu", 64_000), ("memory", 256 * 2**30), (GPU, gpus))
    nodes = initial_nodes([make_node(f"node-{number}", size) for number in range(count)])
    workload = f"{pace},{_SIZES}" + (f",priority=choice({priorities})" if priorities else "")
    text = f"nodes={count} {pace.partition(',')[0]} priorities={priorities or 'none'}"
    return text, generate(workload, _PODS, nodes, seed)


def compare(trace: Trace, scheduler: ExternalScheduler) -> Verdict:
    """Replay a trace under each configuration, with both schedulers."""
    minor = scheduler.minor or Settings().minor
    policies, waits = [], {}
    for name, config in CONFIGS.items():
        policy = Policy(name, Settings(config=SchedulerConfig.from_object(config), minor=minor))
        real = ExternalContender(attrs.evolve(scheduler, config=config), minor)
        ours = fmean(_mean_wait(policy, trace, seed) for seed in range(RUNS))
        theirs = [_mean_wait(real, trace, 0)]
        if not Waits(ours, theirs).agree:
            theirs += [_mean_wait(real, trace, seed) for seed in range(1, RUNS)]
        policies.append(policy)
        waits[name] = Waits(ours, theirs)
    comparison = Comparison(trace)
    comparison.run(policies, shifts=SHIFTS)
    assert comparison.ranking is not None
    pair = next(it for it in comparison.ranking.pairs if it.figure == "jobs.waiting_s.mean")
    return Verdict(waits, pair.leader)


def _mean_wait(contender: Contender, trace: Trace, seed: int) -> float:
    replay = contender.replay(trace, seed, lambda _pods: None)
    replay.run()
    return float(replay.meter.result()["waiting_s"]["mean"])


def main(first: int, count: int) -> int:
    """Print a line for each trace, and the totals; return the exit status."""
    scheduler, verdicts = read_scheduler("kube-scheduler"), []
    for seed in range(first, first + count):
        text, trace = trace_of(seed)
        verdicts.append(verdict := compare(trace, scheduler))
        cells = [
            f"{it.ours:.1f} s against {min(it.theirs):.1f} to {max(it.theirs):.1f} "
            f"in {len(it.theirs)}, {it.error:+.1%}{'' if it.agree else ' DIFFERS'}"
            for it in verdict.waits.values()
        ]
        ranking = f"firm: {verdict.firm}" if verdict.firm else "tie"
        ranking += " REVERSED" if verdict.is_reversed else ""
        print(seed, text, *cells, ranking, sep=" | ", flush=True)
    agreeing = sum(verdict.agrees for verdict in verdicts)
    print(
        f"traces that agree: {agreeing} of {count}; "
        f"firm rankings: {sum(verdict.firm is not None for verdict in verdicts)}, "
        f"of which reversed: {sum(verdict.is_reversed for verdict in verdicts)}"
    )
    return int(agreeing < count)


if __name__ == "__main__":
    if len(sys.argv) != 3 or not all(word.isdecimal() for word in sys.argv[1:]):
        sys.exit(__doc__)
    sys.exit(main(*map(int, sys.argv[1:])))
