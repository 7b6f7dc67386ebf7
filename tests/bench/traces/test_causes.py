"""A replay names what its jobs have waited for."""

import pytest

from kactors.bench.traces.events import make_node
from kactors.bench.traces.results.causes import cause_of
from kactors.bench.traces.simulation.policies import Policy
from tests.bench.traces.helpers import GIB, replayed

NODE = make_node("n", (("cpu", 4000), ("memory", 16 * GIB), ("nvidia.com/gpu", 2), ("pods", 5)))
HEADER = "arrival,duration,cpu,memory,gpu,replicas,gang,gpu_model,event,name"


def waited_for(folder, rows, *, backlog=True):
    lines = [row + "," * (HEADER.count(",") - row.count(",")) for row in (HEADER, *rows.split())]
    policy = Policy("default", backlog=backlog)
    return replayed(folder, "\n".join(lines), nodes=[NODE], policy=policy)["jobs"]["waited_for"]


@pytest.mark.slow
@pytest.mark.parametrize("backlog", [True, False])
@pytest.mark.parametrize(
    ("rows", "shares"),
    [
        ("0,10,1", {}),
        ("0,10,3,1Gi,1,3", {"cpu": 1}),
        ("0,10,1,9Gi,1,3", {"memory": 1}),
        ("0,10,1,1Gi,2,3", {"nvidia.com/gpu": 1}),
        ("0,10,3,9Gi,,2", {"cpu and memory": 1}),
        ("0,10,0.1,,,11", {"the limit on pods": 1}),
        ("0,10,1 0,10,1,,1,,,T4", {"node selectors": 1}),
        ("0,,,,,,,,cordon,n 0,10,1 5,,,,,,,,uncordon,n", {"cordons": 1}),
        ("0,,,,,,,,remove-node,n 0,10,1 5,,4,,,,,,add-node,m", {"a node": 1}),
        ("0,10,1,,,,g 5,10,1,,,,g", {"the rest of the gang": 1}),
        ("0,10,4 0,10,1,,,,g 10,10,1,,,,g", {"the rest of the gang": 1}),
        ("0,10,4 0,10,1,,1,,,T4", {"node selectors": 1}),
        ("0,40,2 0,10,2,,,,g 10,10,2,,,,g", {"the rest of the gang": 0.25, "cpu": 0.75}),
        ("0,10,4 0,10,1,,,4,g 50,30,1,9Gi,,2", {"cpu": 0.25, "memory": 0.75}),
    ],
)
def test_a_planted_cause_is_named(tmp_path, rows, shares, backlog):
    assert waited_for(tmp_path, rows, backlog=backlog) == shares


def test_a_rejection_that_is_out_of_date_does_not_get_all_the_blame(tmp_path):
    rows = "0,11,4 1,80,1,9Gi 1,80,1,9Gi"

    assert waited_for(tmp_path, rows, backlog=False) == {"cpu": 0.2, "memory": 0.8}
    assert waited_for(tmp_path, rows) == {"cpu": 0.1, "cpu, then memory": 0.9}


@pytest.mark.parametrize(
    ("reasons", "cause"),
    [
        ("2 Insufficient cpu, 2 Insufficient memory.", ("cpu", "memory")),
        ("3 Too many pods. preemption: 0/3 nodes are available: 3 No.", ("the limit on pods",)),
        (
            "1 Insufficient cpu, 1 node(s) had untolerated taint {a.b/c: }, 2 Insufficient a.b/x.",
            ("a.b/x", "taints"),
        ),
        ("3 node(s) had no single GPU with room.", ("kactors.dev/gpu-milli",)),
        ("3 hot, loud nodes.", ("hot, loud nodes",)),
        ("the quota is used up.", ("the quota is used up",)),
        ("", ("unknown",)),
    ],
)
def test_the_cause_is_read_from_the_message(reasons, cause):
    assert cause_of(f"0/3 nodes are available: {reasons}") == cause
