"""The work for each pod does not grow with the number of unequal pods that wait."""

import pytest

from kactors.bench.traces.events import make_node
from kactors.bench.traces.gpu_sharing import share_gpus
from kactors.bench.traces.readers.loading import load_trace
from kactors.bench.traces.simulation.policies import Policy
from kactors.bench.traces.simulation.rooms import Rooms
from kactors.bench.traces.simulation.size_tree import SizeTree
from kactors.runtime.random import Random
from tests.bench.traces.helpers import GIB, written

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


@pytest.mark.parametrize(
    ("columns", "rows"),
    [
        ("cpu", ["8"]),
        ("cpu,priority", ["8,0", "8,0", "5,1"]),
        ("cpu,replicas,gang_size", ["3,3,3", "3,1,1"]),
        ("cpu,node_selector", ["8,pool=a", "8,pool=a", "0,pool=b"]),
        ("cpu,ephemeral-storage", ["1,1Gi"]),
        ("cpu,gpu", ["1,0.6"]),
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
