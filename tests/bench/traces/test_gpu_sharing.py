"""Pods share single GPUs, and a workload is inflated to a demand."""

import importlib.util
from collections import Counter
from pathlib import Path

import numpy as np
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from kactors.bench import (
    GPU_MILLI,
    Comparison,
    GpuScorePlugin,
    Inflation,
    Policy,
    Settings,
    load_trace,
    make_node,
    share_gpus,
)
from kactors.bench.errors import BenchError
from kactors.bench.traces.events import GPU, NodeChange, PodArrival, gang_of
from kactors.bench.traces.results.fragmentation import SharedGpus, fragmentation
from kactors.bench.traces.results.meter import Meter
from kactors.bench.workloads.config import read_scheduler_config
from kactors.cluster import ReservePlugin
from kactors.scheduler.node_info import NodeFacts
from tests.bench.traces.helpers import written

pytestmark = pytest.mark.usefixtures("young_garbage_only")

EXAMPLE = Path(__file__).parents[3] / "examples" / "gpu_sharing"
OWN_SCORES = read_scheduler_config(EXAMPLE / "own_scores.yaml")
DEFAULT = Policy("default")
_spec = importlib.util.spec_from_file_location("placement", EXAMPLE / "placement.py")
placement = importlib.util.module_from_spec(_spec)
_spec.loader.exec_module(placement)


def nodes_with(*gpus):
    return [make_node(f"n{at}", (("cpu", 8000), (GPU, count))) for at, count in enumerate(gpus)]


def own(plugin):
    return Policy("own", Settings(config=OWN_SCORES, plugins=[plugin]), ties="first")


def replay(folder, rows, gpus, policy=DEFAULT):
    """Return the record of each pod by its name, and the result."""
    text = "\n".join(["name,arrival,duration,gpu,priority,cpu", *rows])
    pods = {}
    with load_trace([written(folder, text)], nodes=nodes_with(*gpus)) as trace:
        comparison = Comparison(
            share_gpus(trace), on_pod=lambda _policy, _seed, pod: pods.update({pod.name: pod})
        )
        comparison.run([policy])
    assert not list(comparison.problems())
    return pods, comparison.outcomes[0].results[0]


def test_a_share_waits_for_one_gpu_with_room_although_the_node_has_enough(tmp_path):
    rows = ["a,0,100,0.6,,", "b,0,200,0.6,,", "c,1,10,0.6,,", "d,2,10,0.4,,", "e,3,10,1,,"]

    pods, _ = replay(tmp_path, rows, [2])

    assert [pods[name].start_s for name in "abcde"] == [0, 0, 100, 2, 110]


def test_a_share_preempts_only_what_frees_one_gpu(tmp_path):
    rows = ["a,0,100,0.7,0,", "b,1,100,0.6,0,", "c,2,10,0.6,1,"]

    pods, _ = replay(tmp_path, rows, [2])

    assert [pods[name].evictions for name in "abc"] == [0, 1, 0]
    assert (pods["c"].start_s, pods["b"].start_s) == (2, 12)


def fragments(typical, cpu, gpus):
    def unusable(need, wanted):
        fitting = sum(free >= min(wanted, 1000) for free in gpus)
        if not wanted or need > cpu or fitting * 1000 < wanted:
            return sum(gpus)
        return sum(free for free in gpus if free < min(wanted, 1000))

    return sum(unusable(*size) * count for size, count in typical.items()) / typical.total()


def places_of_fgd(jobs, counts):
    """Return the node of each job in turn, without numpy or a scheduler."""
    typical, nodes, places = Counter(), [(8000, [1000] * count) for count in counts], []
    for size, count in Counter(jobs).most_common():
        if typical.total() < 0.95 * len(jobs):
            typical[size] = count
    for need, wanted in jobs:
        ways = []
        for at, (cpu, gpus) in enumerate(nodes):
            afters = [[*gpus[:i], gpus[i] - wanted, *gpus[i + 1 :]] for i in range(len(gpus))]
            if wanted >= 1000:
                afters = [
                    [free - 1000 * (i >= len(gpus) - wanted / 1000) for i, free in enumerate(gpus)]
                ]
                afters *= len(gpus) * 1000 >= wanted
            for order, after in enumerate(afters):
                if min(after) >= 0 and need <= cpu:
                    gain = fragments(typical, cpu, gpus) - fragments(typical, cpu - need, after)
                    score = int(100 / (1 + np.exp(-round(gain, 6) / 1000)))
                    ways.append((-score, at, order, (cpu - need, sorted(after))))
        places.append(f"n{min(ways)[1]}" if ways else "")
        if ways:
            nodes[min(ways)[1]] = min(ways)[3]
    return places


JOBS = st.tuples(st.sampled_from([500, 3000]), st.sampled_from([0, 250, 470, 810, 1000, 2000]))


@pytest.mark.slow
@settings(max_examples=25, deadline=None, derandomize=True)
@given(st.lists(JOBS, min_size=1, max_size=25), st.lists(st.integers(1, 4), min_size=1, max_size=4))
def test_the_example_of_fgd_places_pods_as_a_plain_calculation(tmp_path_factory, jobs, counts):
    rows = [f"p{at},{at},,{gpu / 1000},,{cpu}m" for at, (cpu, gpu) in enumerate(jobs)]

    pods, _ = replay(tmp_path_factory.mktemp("fgd"), rows, counts, own(placement.FGD))

    assert [pods[f"p{at}"].node for at in range(len(jobs))] == places_of_fgd(jobs, counts)


@pytest.mark.slow
def test_cached_scores_change_no_decision_while_pods_come_go_and_preempt(tmp_path):
    sizes = (0.3, 1, 0.55, 2, 0.3, 0.8, 0.15)
    rows = [f"p{at},{at},{5 + at * 7 % 31},{sizes[at % 7]},{at % 3},1" for at in range(120)]
    uncached = type("Uncached", (placement.FGD,), {"caches_scores": False})

    (cached, result), (plain, _) = (
        replay(tmp_path, rows, [4, 2, 1, 2], own(plugin)) for plugin in (placement.FGD, uncached)
    )

    assert cached == plain
    assert result["preemptions"] > 0
    assert result["pods"]["finished"] == 120


class Emptiest(GpuScorePlugin, ReservePlugin):
    """Prefers the emptiest GPU, and has Reserve methods of its own."""

    name = "Emptiest"

    def score_gpus(self, _pod, _nodes, before, after):
        return (before * (before != after)).max(axis=1) / 10

    def reserve(self, *_):
        pass

    unreserve = reserve


@pytest.mark.slow
def test_a_victim_does_not_take_the_gpu_that_it_has_left(tmp_path):
    rows = ["a,0,100,0.5,1,", "victim,1,100,0.3,0,", "high,2,10,1,1,"]

    pods, _ = replay(tmp_path, rows, [2], own(Emptiest))

    assert (pods["victim"].evictions, pods["victim"].start_s, pods["high"].start_s) == (1, 2, 2)


def test_a_plugin_chooses_the_gpu_too(tmp_path):
    rows = ["a,0,100,0.2,,", "b,1,100,0.2,,", "whole,2,10,1,,"]

    waits = [
        replay(tmp_path, rows, [2], it)[0]["whole"].waiting_s for it in (DEFAULT, own(Emptiest))
    ]

    assert waits == [0, 98]


def test_the_meter_objects_to_an_overfull_gpu_and_to_a_whole_one_made_of_rests(tmp_path):
    with load_trace([written(tmp_path, "cpu,gpu\n1,0.5")], nodes=nodes_with(2)) as trace:
        meter = Meter(share_gpus(trace))
    for node, pods in {
        "one": [(600, 0), (600, 0)],
        "two": [(400, 0), (400, 1), (1000, None)],
    }.items():
        meter.node_changed(node, NodeFacts.of(make_node(node, ((GPU_MILLI, 2000),))))
        for wanted, gpu in pods:
            meter.pod_started(str(wanted), (0, 0, wanted), node, gpu)

    assert [problem.split(" pod ")[1] for problem in meter.problems] == [
        "600 was bound to one, where no single GPU has room",
        "1000 was bound to two, where no single GPU has room",
    ]


@pytest.mark.parametrize(("wanted", "unusable"), [(100, 0), (500, 200), (1000, 800), (2000, 1800)])
def test_the_rest_of_a_gpu_is_a_fragment_for_larger_pods(wanted, unusable):
    gpus = SharedGpus(0, 1000, [[200, 600]])

    assert fragmentation([[1800]], Counter({(wanted,): 1}), 1, gpus) == [unusable / 1800]


def test_a_plugin_for_shared_gpus_needs_them_and_no_second_one(tmp_path):
    both = Policy("both", Settings(plugins=[placement.FGD, placement.BestFit]))

    with load_trace([written(tmp_path, "cpu,gpu\n1,0.5")], nodes=nodes_with(2)) as trace:
        with pytest.raises(BenchError, match="FGD needs --share-gpus"):
            own(placement.FGD).scheduler(trace)
        with pytest.raises(BenchError, match="FGD and BestFit assign GPUs"):
            both.scheduler(share_gpus(trace))


JOBS_WITH_GANG = "name,arrival,duration,gpu,replicas,gang_size\na,0,1,0.5,1,\nb,9,1,1,2,2"


@pytest.mark.parametrize("percent", [50, 130, 400])
def test_inflation_adds_whole_jobs_up_to_the_demand(tmp_path, percent):
    inflation = Inflation("gpu", percent)

    with load_trace([written(tmp_path, JOBS_WITH_GANG)], nodes=nodes_with(8, 8, 4)) as trace:
        first, again, other = (
            list(inflation.of(share_gpus(trace), seed).events()) for seed in (1, 1, 2)
        )

    pods = [event for event in first if isinstance(event, PodArrival)]
    asked = [
        int(it.pod["spec"]["containers"][0]["resources"]["requests"][GPU_MILLI]) for it in pods
    ]
    assert 200 * percent - 2000 < sum(asked) <= 200 * percent
    assert pods[-1].at_ns == sum(asked) * 10**9 // 200
    assert set(Counter(gang_of(it.pod) for it in pods if it.gang_size).values()) == {2}
    assert len({it.pod["metadata"]["name"] for it in pods}) == len(pods)
    assert {it.duration_ns for it in pods} == {None}
    assert sum(isinstance(event, NodeChange) for event in first) == 3
    assert first == again != other


@pytest.mark.parametrize(
    ("inflation", "complaint"),
    [
        (Inflation("cpu", 100), "no pod requests cpu"),
        (Inflation("tpu", 100), "no node has tpu"),
        (Inflation("gpu", 1), "the first job alone exceeds"),
        (Inflation("gpu", 1e9), "would take over"),
    ],
)
def test_an_impossible_inflation_is_refused(tmp_path, inflation, complaint):
    with (
        load_trace([written(tmp_path, JOBS_WITH_GANG)], nodes=nodes_with(8)) as trace,
        pytest.raises(BenchError, match=complaint),
    ):
        inflation.of(trace)
