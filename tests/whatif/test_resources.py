"""The figures of ``kactors whatif`` cover every resource, and its tables end after 40 rows."""

import json

import pytest

from kactors.scheduler.config import Profile, SchedulerConfig
from kactors.whatif import load
from kactors.whatif.table import Table
from kactors.whatif.text import lines_of

GPU = "nvidia.com/gpu"
PACKING = SchedulerConfig(
    profiles=(
        Profile(plugin_args={"NodeResourcesFit": {"scoringStrategy": {"type": "MostAllocated"}}}),
    )
)


@pytest.fixture
def cluster(tmp_path):
    """Return 30 nodes with four GPUs, of which two pods with one GPU each would take half."""
    amounts = {"cpu": "8", "memory": "8Gi", "pods": "110", GPU: "4"}
    nodes = [
        {"kind": "Node", "metadata": {"name": f"n{number}"}, "status": {"allocatable": amounts}}
        for number in range(30)
    ]

    def pod(number, gpus):
        wanted = {"cpu": "1", "memory": "1Gi", GPU: str(gpus)}
        container = {"name": "c", "image": "x", "resources": {"limits": wanted, "requests": wanted}}
        metadata = {"name": f"p{number}", "namespace": "default"}
        return {"kind": "Pod", "metadata": metadata, "spec": {"containers": [container]}}

    pods = [*(pod(number, 1) for number in range(60)), pod(60, 4)]
    items = [{"apiVersion": "v1", **obj} for obj in (*nodes, *pods)]
    file = tmp_path / "dump.json"
    file.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": items}))
    return load(file)


def test_a_comparison_has_the_share_and_the_fragmentation_of_gpus(cluster):
    comparison = cluster.compare(PACKING, SchedulerConfig())

    figures = {row["figure"]: (row["against"], row["config"]) for row in comparison}
    assert figures["pending pods"] == (1, 0)
    assert figures[f"{GPU} requested"] == pytest.approx((60 / 120, 64 / 120))
    assert figures[f"{GPU} fragmented"] == pytest.approx((1 / 61, 0))
    text = "\n".join(lines_of(comparison))
    assert text.count("default/p") == 40
    assert text.endswith(f"... and {len(comparison[-1]['moved']) - 40} more: --json writes all")


def test_an_eviction_has_the_figures_of_gpus(cluster):
    assert f"{GPU} fragmented" in "\n".join(lines_of(cluster.evict()))


def test_a_long_table_of_new_pods_begins_with_the_pending_ones():
    rows = [{"pod": f"p{number}", "reason": "full" * (number == 49)} for number in range(50)]

    table, more = lines_of(Table(rows))

    assert table.splitlines()[1].split() == ["p49", "full"]
    assert more == "... and 10 more: --json writes all"
