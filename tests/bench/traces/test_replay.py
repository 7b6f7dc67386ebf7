"""Replays of traces whose results can be worked out by hand, and properties of all replays."""

import math
from collections import Counter

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from kactors.bench.settings import Settings
from kactors.bench.traces.events import SECOND, PodArrival, TraceError, initial_nodes, make_node
from kactors.bench.traces.generator import generate
from kactors.bench.traces.readers.loading import load_trace
from kactors.bench.traces.results.comparing import Comparison
from kactors.bench.traces.results.fragmentation import fragmentation
from kactors.bench.traces.results.meter import Meter
from kactors.bench.traces.results.summaries import Curves, Sketch
from kactors.bench.traces.simulation.player import Player
from kactors.bench.traces.simulation.policies import Policy
from kactors.bench.traces.simulation.replay import _deep_size
from kactors.scheduler.cache import Cache
from kactors.scheduler.framework.plugin import (
    Code,
    FilterPlugin,
    PermitPlugin,
    QueueSortPlugin,
    ScorePlugin,
    Status,
    Wait,
)
from kactors.scheduler.vector.plugin import VectorFilterPlugin, VectorScorePlugin
from tests.bench.traces.helpers import GIB, NODE, facts, read, replayed, written
from tests.seeds import usually

NODES = [
    make_node(f"n{number}", (("cpu", 8000), ("memory", 64 * GIB), ("nvidia.com/gpu", 4)))
    for number in range(4)
]


def test_a_pod_waits_until_another_has_ended(tmp_path):
    result = replayed(tmp_path, "arrival,duration,cpu,gpu\n0,100,3,1\n40,100,2,2\n")

    assert (result["makespan_s"], result["finished_per_hour"]) == (200, 36)
    assert (result["waiting_s"]["mean"], result["waiting_s"]["max"]) == (30, 60)
    assert result["utilization"] == pytest.approx(
        {"cpu": 5 / 8, "memory": 0, "nvidia.com/gpu": 3 / 4}
    )
    assert result["pods"] == {
        "arrived": 2,
        "finished": 2,
        "withdrawn": 0,
        "running": 0,
        "pending": 0,
    }


def test_a_victim_of_preemption_waits_and_begins_again(tmp_path):
    result = replayed(tmp_path, "arrival,duration,cpu,priority\n0,100,4,0\n30,20,4,5\n")

    high, low = result["priorities"]
    assert (high["priority"], high["waiting_s"]["max"], high["preemptions"]) == (5, 0, 0)
    assert (low["priority"], low["waiting_s"]["max"], low["preemptions"]) == (0, 20, 1)
    assert result["makespan_s"] == 150


def test_a_gang_starts_when_all_its_pods_have_arrived_and_fit(tmp_path):
    result = replayed(tmp_path, "arrival,duration,cpu,gang\n0,50,2,\n10,10,2,g\n20,10,2,g\n")

    assert result["waiting_s"]["mean"] == pytest.approx((0 + 40 + 30) / 3)
    assert result["makespan_s"] == 60


def test_a_gang_preempts_pods_of_lower_priority(tmp_path):
    trace = "arrival,duration,cpu,replicas,gang,priority\n0,100,2,2,,0\n30,20,2,2,g,5\n"

    result = replayed(tmp_path, trace)

    assert (result["preemptions"], result["makespan_s"]) == (2, 150)


def test_an_evicted_pod_does_not_wait_for_members_of_its_gang_that_have_finished(tmp_path):
    trace = "arrival,duration,cpu,gang,priority\n0,5,2,g,0\n0,50,2,g,0\n10,10,4,,9\n"

    assert replayed(tmp_path, trace)["makespan_s"] == 70


def test_nodes_are_added_cordoned_and_removed(tmp_path):
    trace = """
        arrival,event,name,cpu,duration
        0,add-node,a,1,
        0,pod,p,1,100
        10,add-node,b,1,
        10,cordon,b,,
        20,remove-node,a,,
        50,uncordon,b,,
    """

    result = replayed(tmp_path, trace, nodes=())

    assert (result["displaced"], result["waiting_s"]["max"], result["makespan_s"]) == (1, 30, 150)


def test_a_change_of_an_unknown_node_is_an_error(tmp_path):
    with pytest.raises(TraceError, match="remove the node x, which does not exist"):
        replayed(tmp_path, "arrival,event,name,cpu\n0,pod,p,1\n5,remove-node,x,\n")


def test_pods_that_never_fit_are_counted_and_explained(tmp_path):
    result = replayed(
        tmp_path, "name,arrival,duration,end,cpu\nbig,0,1,,9\ngone,0,,5,9\nok,1,99d,,1\n"
    )

    assert result["never_scheduled"] == 2
    assert (result["pods"]["pending"], result["pods"]["withdrawn"]) == (1, 1)
    assert "the first is big: 0/1 nodes are available: 1 Insufficient cpu" in result["notes"][0]
    assert result["attempt_s"]["count"] < 10


def test_bin_packing_keeps_room_for_a_large_pod(tmp_path):
    trace = "arrival,duration,cpu,gpu,replicas\n0,100,1,1,4\n1,10,1,4,1\n"

    spread = replayed(tmp_path, trace, nodes=NODES)
    packed = replayed(tmp_path, trace, nodes=NODES, policy=Policy("packing", packs=True))

    assert (spread["waiting_s"]["max"], packed["waiting_s"]["max"]) == (99, 0)
    assert spread["fragmentation"]["nvidia.com/gpu"] > packed["fragmentation"]["nvidia.com/gpu"]


def test_a_comparison_takes_further_policies(tmp_path):
    with load_trace([written(tmp_path, "cpu,replicas\n1,4\n")], nodes=NODES) as trace:
        comparison = Comparison(trace)
        comparison.run([Policy("default")], rounds=2)
        comparison.run([Policy("packing", packs=True)], rounds=2)

    used = [[result["nodes_used"] for result in it.results] for it in comparison.outcomes]
    assert used == [[4, 4], [1, 1]]


def with_plugin(plugin):
    return Policy(plugin.name, Settings(plugins=[plugin]))


def test_a_plugin_can_sort_the_queue(tmp_path):
    class Newest(QueueSortPlugin):
        name = "Newest"

        def sort_key(self, queued, /):
            return (-queued.added_ns,)

    trace = "arrival,duration,cpu\n0,100,4\n10,50,4\n20,5,4\n"

    assert replayed(tmp_path, trace)["waiting_s"]["max"] == 130
    assert replayed(tmp_path, trace, policy=with_plugin(Newest))["waiting_s"]["max"] == 95


def test_a_pod_that_a_plugin_rejects_without_events_is_tried_again(tmp_path):
    class Alone(FilterPlugin):
        name = "Alone"

        def filter(self, _state, _pod, node, /):
            return Status(Code.UNSCHEDULABLE, ("taken",)) if node.pods else None

    result = replayed(tmp_path, "duration,cpu\n10,1\n10,1\n", policy=with_plugin(Alone))

    assert result["pods"]["finished"] == 2


def test_a_replay_ends_although_a_plugin_never_permits_a_pod(tmp_path):
    class Never(PermitPlugin):
        name = "Never"

        def permit(self, _state, _pod, _node, /):
            return Wait(SECOND)

    result = replayed(tmp_path, "arrival,cpu,replicas\n0,3,3\n", policy=with_plugin(Never))

    assert (result["complete"], result["never_scheduled"]) == (True, 3)


def test_an_error_of_a_plugin_is_a_problem(tmp_path):
    class Wild(ScorePlugin):
        name = "Wild"

        def score(self, _state, _pod, _node, /):
            return 1000

    result = replayed(tmp_path, "arrival,cpu\n0,1\n", nodes=NODES, policy=with_plugin(Wild))

    assert "allowed are 0 to 100" in result["problems"][0]


def scored_by(tmp_path, scores, nodes=NODES):
    class Mine(VectorScorePlugin):
        name = "Mine"

        def score_nodes(self, _state, _pod, nodes, /):
            return scores(nodes)

    trace = "arrival,duration,gpu\n0,5,1\n1,5,1\n9,5,1\n"
    return replayed(tmp_path, trace, nodes=nodes, policy=with_plugin(Mine))


@pytest.mark.parametrize("memory", [GIB, 2**47], ids=["vector form", "plain form"])
@pytest.mark.parametrize(("best", "count", "warnings"), [(1, 2, 1), (100, 2, 0), (1, 1, 0)])
def test_scores_that_never_differ_get_a_warning(tmp_path, memory, best, count, warnings):
    size = (("memory", memory), ("nvidia.com/gpu", 4))
    nodes = [make_node(f"n{number}", size) for number in range(count)]

    result = scored_by(tmp_path, lambda it: best * it.requested("nvidia.com/gpu") / 4, nodes)

    assert [note.startswith("Mine never preferred") for note in result["notes"]] == [
        True
    ] * warnings


@pytest.mark.parametrize(
    ("scores", "problem"),
    [
        (lambda nodes: nodes.free("gpu"), "'gpu', which is not a resource"),
        (lambda _: math.nan, "nan for node n"),
        (lambda _: math.inf, "inf for node n"),
    ],
)
def test_a_mistake_in_a_vectorized_score_is_named(tmp_path, scores, problem):
    assert problem in scored_by(tmp_path, scores)["problems"][0]


@pytest.mark.parametrize("resource", ["gpu", "hugepages-2Mi", "amd.com/gpu"])
def test_a_filter_can_ask_for_an_absent_resource_but_not_for_an_invalid_one(tmp_path, resource):
    class Unused(VectorFilterPlugin):
        name = "Unused"

        def filter_nodes(self, _state, _pod, nodes, /):
            return nodes.requested(resource) == 0

    result = replayed(tmp_path, "arrival,cpu\n0,1\n", policy=with_plugin(Unused))

    assert bool(result["problems"]) == (resource == "gpu")


def test_the_meter_objects_to_a_scheduler_that_overfills_a_node():
    class Pods(list):
        put = list.append

    trace = generate("cpu=3,rate=1000/s", 3, initial_nodes([NODE]))
    meter, objects = Meter(trace), Pods()
    player = Player(trace, objects, meter)
    player.advance(SECOND)

    for pod, node in zip(objects[1:], ("n", "n", "ghost"), strict=True):
        player.bound(pod["metadata"]["uid"], node)

    assert meter.problems == [
        "at 1 s: pod pod-1 was bound to n, which lacks cpu",
        "at 1 s: pod pod-2 was bound to ghost, which does not exist",
    ]


def decisions(trace, *, backlog):
    replay = Policy("default", backlog=backlog).replay(trace)
    replay.run()
    result = replay.meter.result()
    return {key: result[key] for key in ("pods", "priorities", "makespan_s", "utilization")}, result


@pytest.mark.slow
@pytest.mark.parametrize(
    "more",
    ["", *usually([], nightly=["priority=choice(0,5)"]), "gang=choice(1,3),priority=choice(0,5)"],
)
@pytest.mark.parametrize("seed", range(usually(1, nightly=3)))
def test_the_backlog_saves_attempts_and_changes_no_result(more, seed):
    settings = f"rate=1/m,duration=exponential(30m),cpu=choice(1,3),gpu=choice(0,1,4),{more}"
    trace = generate(settings, 60, initial_nodes(NODES[:1]), seed)

    (held, fast), (queued, slow) = decisions(trace, backlog=True), decisions(trace, backlog=False)

    assert held == queued
    assert held["pods"]["finished"] > 10
    assert fast["attempt_s"]["count"] < slow["attempt_s"]["count"] / 2


@pytest.mark.slow
def test_memory_follows_the_pods_that_are_alive(monkeypatch):
    monkeypatch.setattr(Cache, "CHANGES_MAX", 20)
    sizes = []
    for pods in (500, 2500):
        trace = generate("duration=exponential(10s),gang=choice(1,2)", pods, initial_nodes(NODES))
        replay = Policy("default").replay(trace)
        replay.run()
        sizes.append(_deep_size(replay))

    assert sizes[1] < 1.2 * sizes[0]


@pytest.mark.slow
def test_generated_workloads_follow_their_settings_and_their_seed():
    settings = "rate=30/m,duration=lognormal(1m,1),cpu=uniform(1,3),gpu=choice(0:3,8:1)"

    def pods(seed):
        events = generate(settings, 2000, initial_nodes(NODES), seed).events()
        return [facts(event) for event in events if isinstance(event, PodArrival)]

    _, arrivals, durations, _, cpus, _, gpus = zip(*pods(1), strict=True)

    assert arrivals[-1] == pytest.approx(4000, rel=0.1)
    assert sorted(durations)[1000] == pytest.approx(60, rel=0.1)
    assert (min(cpus), max(cpus)) == (1, 3)
    assert gpus.count(8) == pytest.approx(500, rel=0.15)
    assert pods(1) == pods(1) != pods(2)


@pytest.mark.parametrize(
    "setting", ["rate=0", "rate=1/week", "cpu=normal(1)", "size=1", "gpu=choice(1:-1)", "memory=4"]
)
def test_a_bad_setting_is_named(setting):
    with pytest.raises(TraceError, match=setting.partition("=")[0]):
        generate(setting, 1, initial_nodes(NODES))


@pytest.mark.slow
@settings(max_examples=50, deadline=None)
@given(st.lists(st.just(0.0) | st.floats(1e-9, 1e9), min_size=1), st.integers(1, 100))
def test_percentiles_are_within_a_percent(values, percent):
    sketch = Sketch()
    for value in values:
        sketch.add(value)

    exact = sorted(values)[math.ceil(len(values) * percent / 100) - 1]
    assert sketch.percentile(percent) == pytest.approx(exact, rel=0.01, abs=0)


@pytest.mark.slow
@settings(max_examples=30, deadline=None)
@given(st.lists(st.tuples(st.integers(1, 10**12), st.integers(0, 99)), min_size=1, max_size=9))
def test_curves_keep_their_area_in_few_intervals(steps):
    levels, now_ns = [0], 0
    curves = Curves(0, levels, lambda: [0.0])
    for length_ns, levels[0] in steps:
        now_ns += length_ns
        curves.advance(now_ns)

    intervals = curves.intervals()
    starts = [0, *(end for end, _ in intervals)]
    area = sum(
        (end - start) * means[0] for start, (end, means) in zip(starts, intervals, strict=False)
    )
    assert area == pytest.approx(sum(length * level for length, level in steps))
    assert len(intervals) <= Curves.INTERVALS_MAX


def test_free_gpus_on_a_node_without_cpu_are_fragmented():
    free = [[0, 3], [4, 1]]

    assert fragmentation(free, Counter({(1, 1): 1, (1, 0): 3}), 2) == [0, 0.75]


@pytest.mark.parametrize(
    ("selector", "change", "share"),
    [("", "", 0), ("T4", "", 0.5), ("", "cordon,0,,,v,\n", 0.5), ("T4|V100", "", 0)],
)
def test_free_gpus_on_a_node_that_a_pod_may_not_use_are_fragmented(
    tmp_path, selector, change, share
):
    text = (
        "event,arrival,duration,gpu,name,gpu_model\nadd-node,0,,8,t,T4\nadd-node,0,,8,v,V100\n"
        f"{change}pod,0,1,1,p,{selector}\n"
    )

    result = replayed(tmp_path, text, nodes=())

    assert result["final_fragmentation"]["nvidia.com/gpu"] == share


@pytest.mark.parametrize(("cores", "tries"), [(16, 2), (15, 6)])
def test_a_gang_is_tried_again_only_when_its_smallest_pod_fits_often_enough(tmp_path, cores, tries):
    nodes = [make_node(f"n{number}", (("cpu", 2000),)) for number in range(8)]
    rows = "".join(f"0,{10 + number},2,1\n" for number in range(8)) + f"1,1,{cores},8\n"
    file = written(tmp_path, f"arrival,duration,cores,workers\n{rows}")

    with load_trace([file], nodes=nodes, columns=["cpu=cores:per-job", "workers=workers"]) as trace:
        replay = Policy("default").replay(trace)
        replay.run()

    assert replay.meter.result()["waiting_s"]["max"] == 16
    assert replay.meter.attempts.count == 8 + tries * 8


def test_the_warnings_are_about_the_first_pods_if_only_these_are_replayed(tmp_path):
    text = "name,arrival,duration,cpu,replicas,gang_size\njob,0,1,1,3,2\nhuge,1,1,99,1,\n"

    cut, whole = (read(tmp_path, text, pods=pods)[1] for pods in (2, 3))

    assert "leaves out 1 of the pods of the gang job" in cut
    assert not whole


def test_the_old_flag_for_memory_per_cpu_is_no_amount(tmp_path):
    text = "JobID|Submit|Elapsed|NCPUS|ReqMem\n1|2020-01-01T00:00:00|00:01:00|4|2147484672Mn\n"

    (pod,), _ = read(tmp_path, text)

    assert pod[4:6] == (4, 4)


def test_an_amount_that_is_marked_as_missing_is_a_warning(tmp_path):
    _, notes = read(
        tmp_path, "M1,1,j_1,1,Terminated,10,20,100,-1\nM2,1,j_1,1,Terminated,9,20,100,1\n"
    )

    assert notes.endswith(
        "-1 in column plan_mem counts as no memory; fill in the value if it matters (line 1)"
    )


@pytest.mark.parametrize("second", [10, 11])
def test_a_gang_of_unequal_pods_is_tried_until_they_come_in_an_order_that_fits(tmp_path, second):
    nodes = [make_node(f"n{cores}", (("cpu", 1000 * cores),)) for cores in (6, 4)]
    text = f"name,arrival,duration,cpu,gang\na,0,75,5,\nb,4,56,2,\ng0,10,54,4,g\ng1,{second},54,6,g"

    held, queued = (
        replayed(tmp_path, text, nodes=nodes, policy=Policy("default", backlog=backlog))
        for backlog in (True, False)
    )

    assert held["pods"]["finished"] == queued["pods"]["finished"] == 4
