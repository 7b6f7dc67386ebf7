"""The overview of a trace: its jobs, span, requests and offered load."""

import json

import pytest

from kactors.bench.traces.events import initial_nodes
from kactors.bench.traces.generator import generate
from kactors.bench.traces.readers.loading import load_trace
from kactors.bench.traces.results.overview import overview
from tests.bench.traces.helpers import GIB, NODE, replayed, written

TRACE = """
    event,name,arrival,duration,cpu,memory,replicas,gang
    pod,a,100,50,1,1Gi,2,g
    pod,endless,120,,2,1Gi,,
    add-node,late,150,,4,16Gi,,
    pod,b,200,10,4,1Gi,,
    remove-node,late,900,,,,,
"""


def test_the_offered_load_is_the_work_over_the_capacity_between_the_arrivals(tmp_path):
    file = written(tmp_path, TRACE)
    with load_trace([file], nodes=[NODE]) as trace:
        found = overview(trace)

    assert json.loads(json.dumps(found.as_json())) == {
        "formats": [{"file": str(file), "format": "CSV"}],
        "jobs": 3,
        "pods": 4,
        "nodes": 2,
        "span_s": 100,
        "load_span_s": 100,
        "pods_by_priority": {"0": 4},
        "requests": {"cpu": 8, "memory": 4 * GIB, "nvidia.com/gpu": 0},
        "capacity": {"cpu": 8, "memory": 32 * GIB, "nvidia.com/gpu": 2},
        "offered_load": {
            "cpu": (2 * 50 + 2 * 80 + 4 * 10) / (4 * 100 + 4 * 50),
            "memory": (2 * 50 + 80 + 10) / (16 * 100 + 16 * 50),
            "nvidia.com/gpu": 0,
        },
    }
    assert str(found).splitlines()[:4] == [
        f"Read {file} as CSV.",
        "Rows read: 5; replayed: 5.",
        "3 jobs with 4 pods arrive over 100 s, on 2 nodes.",
        "  cpu: 8 cores requested in all, capacity 8 cores, offered load 50% over 100 s",
    ]


def test_pods_that_arrive_at_once_have_no_offered_load(tmp_path):
    file = written(tmp_path, "duration,cpu,replicas,gang\n50,1,2,g\n")
    with load_trace([file], nodes=[NODE]) as trace:
        found = overview(trace)

    assert found.offered_load["cpu"] is None
    assert "1 job with 2 pods arrives at once, on 1 node." in str(found)


def test_a_node_that_is_removed_before_the_first_pod_does_not_count(tmp_path):
    text = "event,name,arrival,cpu\nadd-node,gone,0,64\nremove-node,gone,5,\npod,p,10,1\n"
    with load_trace([written(tmp_path, text)], nodes=[NODE]) as trace:
        totals = overview(trace)

    assert (totals.nodes, totals.capacity["cpu"]) == (1, 4)
    assert replayed(tmp_path, text)["nodes"] == 1


def test_a_generated_trace_offers_its_rate_times_its_duration():
    trace = generate("rate=1/s,duration=2s,cpu=1", 2000, initial_nodes([NODE]), 0)

    assert overview(trace).offered_load["cpu"] == pytest.approx(2 / 4, rel=0.1)
