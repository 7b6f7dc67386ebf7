"""The work for each pod does not grow with the number of unequal pods that wait."""

import pytest

from kactors.bench.traces.events import make_node
from kactors.bench.traces.gpu_sharing import share_gpus
from kactors.bench.traces.readers.loading import load_trace
from kactors.bench.traces.simulation.policies import Policy
from kactors.bench.traces.simulation.replay import Replay
from kactors.bench.traces.simulation.rooms import Rooms
from kactors.bench.traces.simulation.size_tree import SizeTree
from kactors.runtime.random import Random
from tests.bench.traces.helpers import GIB, written
from tests.seeds import usually

CAPACITY = (("cpu", 8000), ("memory", 64 * GIB), ("ephemeral-storage", GIB), ("nvidia.com/gpu", 2))
NODES = [make_node(name, CAPACITY, {"pool": name}) for name in "ab"]


def test_the_tree_finds_the_same_item_as_a_scan():
    random, tree, places = Random(1), SizeTree(), {}
    sizes = [(random.randint(-3, 3), random.randrange(20) * GIB) for _ in range(60)]
    for _ in range(500):
        added, removed = random.randrange(60), random.randrange(60)
        places[added] = random.random()
        tree.add(added, sizes[added], places[added])
        places.pop(removed, None)
        tree.discard(removed)
        room = random.choice(sizes)

        def fits(size, room=room):
            return size[0] <= room[0] and size[1] <= room[1]

        fitting = (item for item in places if fits(sizes[item]))
        assert tree.first(fits) == min(fitting, key=places.get, default=None)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("columns", "rows"),
    [
        ("cpu", ["8"]),
        ("cpu,priority", ["8,0", "8,0", "5,1"]),
        ("cpu,replicas,gang_size", ["3,3,3", "3,1,1"]),
        ("cpu,node_selector", ["8,pool=a", "8,pool=a", "0,pool=b"]),
        ("cpu,ephemeral-storage", ["1,1Gi"]),
        ("cpu,gpu", ["1,0.6"]),
        ("cpu,gpu,priority", ["1,0.6,1", "1,0.6,1", "1,0.1,0"]),
        ("cpu,gpu,replicas,gang_size", ["1,0.6,2,2"]),
        ("cpu,node_selector,priority", ["8,pool=a,1", "8,pool=a,1", "8,pool=b,0"]),
        ("cpu,node_selector,replicas,gang_size", ["4,pool=a,2,2", "0,pool=b,2,2"]),
    ],
)
def test_an_end_neither_tries_nor_looks_at_all_waiting_pods(tmp_path, monkeypatch, columns, rows):
    looks, may_fit = [], Rooms.may_fit
    monkeypatch.setattr(Rooms, "may_fit", lambda *args: looks.append(1) or may_fit(*args))
    lines = [f"{job},1000,{100 + job}Mi,{rows[job % len(rows)]}\n" for job in range(100)]
    file = written(tmp_path, f"arrival,duration,memory,{columns}\n" + "".join(lines))

    with load_trace([file], nodes=NODES) as trace:
        replay = Policy("default").replay(share_gpus(trace) if "gpu" in columns else trace)
        replay.run()

    result = replay.meter.result()
    assert result["pods"]["finished"] == replay.meter.arrived
    assert result["attempt_s"]["count"] < 2.5 * replay.meter.arrived
    assert len(looks) < 12 * len(lines)


def test_the_room_that_a_gangs_victims_leave_goes_to_the_first_job_that_waits(tmp_path):
    """If the last job started after the first eviction, the one before it would preempt it."""
    jobs = "0,100,8,1Gi,2,2,2\n1,10,4,1Gi,1,2,2\n2,10,4,1Gi,0,1,1\n3,50,4,40Gi,3,2,2\n"
    text = "arrival,duration,cpu,memory,priority,replicas,gang_size\n" + jobs
    pods = []

    with load_trace([written(tmp_path, text)], nodes=NODES) as trace:
        replay = Policy("default").replay(trace)
        replay.meter.on_pod = pods.append
        replay.run()

    assert sum(pod.evictions for pod in pods) == 2


class Retrying(Replay):
    """Tries all pods of the backlog whenever the replay has decided that none of them can start."""

    def _schedule(self, now_ns):
        steps = list(self._steps)
        progressed = super()._schedule(now_ns)
        if self._steps and self._steps[0] not in steps:
            return progressed  # It has only stopped for an eviction.
        steps = list(self._steps)
        for uid in self._waiting:
            self._backlog.give_back(uid)
        assert not super()._schedule(now_ns)
        assert list(self._steps) == steps
        return progressed


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(usually(2, nightly=60)))
def test_no_pod_that_could_start_or_preempt_is_left_waiting(tmp_path, seed):
    random, text = (
        Random(seed),
        "arrival,duration,cpu,gpu,priority,node_selector,replicas,gang_size",
    )
    columns = ("30 70 200", "1 3 5", "0 0.3 0.6 1", "0 1 2", "pool=a pool=b  ", "1,1 1,1 2,2 3,3")
    for job in range(20):
        text += f"\n{5 * job}," + ",".join(random.choice(cells.split(" ")) for cells in columns)

    with load_trace([written(tmp_path, text)], nodes=NODES) as trace:
        shared = share_gpus(trace)
        replay = Retrying(shared, Policy("default").scheduler(shared))
        replay.run()

    assert replay.meter.result()["pods"]["finished"] > 10
