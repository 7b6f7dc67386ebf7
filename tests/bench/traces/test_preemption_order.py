"""The order of the waiting pods around a preemption is that of kube-scheduler."""

import pytest

from kactors.bench import Policy, Settings, load_trace
from kactors.bench.meters.external import read_scheduler
from kactors.bench.traces.events import make_node
from kactors.bench.traces.simulation.external_replay import ExternalContender
from tests.bench.test_external import needs_kube_scheduler
from tests.bench.traces.helpers import GIB, replayed, written

NODE = make_node("a", (("cpu", 8000), ("memory", 64 * GIB)))
#: The node is full but for one core. ``old`` has failed once more than ``young``.
QUEUE = """\
keeper,0,1000,2,9
early,0,200,1,9
victim,0,1000,4,0
short,0,30,1,9
old,10,100,2,0
young,50,100,2,0
"""


@pytest.fixture(params=["backlog", "queue", pytest.param("real", marks=needs_kube_scheduler)])
def scheduler(request):
    """Return a scheduler of Kubernetes 1.34."""
    if request.param != "real":
        return Policy("default", Settings(minor=34), backlog=request.param == "backlog")
    real = read_scheduler("kube-scheduler")
    if real.minor != 34:
        pytest.skip("kube-scheduler is not that of 1.34")
    return ExternalContender(real, 34)


def starts(folder, scheduler, rows):
    """Return the second in which each pod has started last."""
    text, pods = f"name,arrival,duration,cpu,priority\n{rows}", []
    with load_trace([written(folder, text)], nodes=[NODE]) as trace:
        replay = scheduler.replay(trace)
        replay.meter.on_pod = pods.append
        replay.run()
    return {pod.name: round(pod.start_s) for pod in pods}


@pytest.mark.slow
def test_the_room_that_a_preemptor_leaves_over_goes_to_the_oldest_pod(tmp_path, scheduler):
    started = starts(tmp_path, scheduler, f"{QUEUE}urgent,100,500,3,9\n")

    assert (started["urgent"], started["old"], started["young"]) == (100, 100, 200)


@pytest.mark.slow
def test_the_binding_of_a_preemptor_lets_a_young_pod_overtake(tmp_path, scheduler):
    started = starts(tmp_path, scheduler, f"{QUEUE}urgent,100,500,4,9\n")

    assert (started["young"], started["old"]) == (200, 300)


def test_from_1_35_on_the_binding_of_a_preemptor_changes_no_place(tmp_path):
    policy = Policy("default", Settings(minor=35))

    started = starts(tmp_path, policy, f"{QUEUE}urgent,100,500,4,9\n")

    assert (started["old"], started["young"]) == (200, 300)


@pytest.mark.slow
def test_a_victim_returns_behind_the_pods_that_wait(tmp_path, scheduler):
    rows = "keeper,0,1000,6,9\nvictim,0,1000,2,0\nold,10,100,2,0\nurgent,100,50,2,9\n"

    started = starts(tmp_path, scheduler, rows)

    assert (started["old"], started["victim"]) == (150, 250)


@pytest.mark.slow
def test_a_victim_overtakes_if_it_returns_while_the_others_are_tried(tmp_path, scheduler):
    """``urgent`` is first in the queue, so the victim is back before its binding is seen."""
    rows = "keeper,0,1000,4,9\nvictim,0,70,2,0\nearly,0,60,2,9\nurgent,5,50,4,9\nold,10,100,4,0\n"

    started = starts(tmp_path, scheduler, rows)

    assert (started["urgent"], started["victim"], started["old"]) == (60, 110, 180)


@pytest.mark.slow
def test_a_victim_returns_after_the_binding_if_no_other_pod_waits(tmp_path, scheduler):
    """With one more attempt, ``victim`` would have a longer backoff than ``young``."""
    rows = "keeper,0,1000,5,9\nfirst,0,30,1,9\nvictim,0,100,2,0\nurgent,5,26,2,9\nyoung,6,100,2,0\n"

    started = starts(tmp_path, scheduler, rows)

    assert (started["victim"], started["young"]) == (31, 131)


@pytest.mark.slow
@pytest.mark.parametrize("backlog", [True, False])
@pytest.mark.parametrize(("victim_cores", "evictions"), [(8, 2), (4, 4), (1, 16)])
def test_the_pods_of_an_array_job_share_the_room_of_their_victims(
    tmp_path, backlog, victim_cores, evictions
):
    nodes = [make_node(f"n{index}", (("cpu", 8000), ("memory", GIB))) for index in range(8)]
    rows = f"0,1000,{victim_cores},0\n" * (64 // victim_cores) + "100,100,1,9\n" * 16
    policy = Policy("default", backlog=backlog)

    result = replayed(
        tmp_path, f"arrival,duration,cpu,priority\n{rows}", nodes=nodes, policy=policy
    )

    assert result["preemptions"] == evictions
