"""The pods that go for a critical one.

Source of the table: kubernetes pkg/kubelet/preemption/preemption_test.go.
"""

import pytest

from kactors.api.objects import Object
from kactors.node.pods.pressure import pods_to_preempt
from tests.node.cluster import NodeCluster
from tests.node.objects import container, pod

CRITICAL = 2_000_000_000
QUICK = {"pull-seconds": "1", "up-seconds": "0.1", "stop-seconds": "0.1"}


def asking(
    name: str, cpu: str = "", memory: str = "", *, sure: bool = False, **spec: int
) -> Object:
    """Return a pod that requests this, and gets no more if it is ``sure`` of it."""
    requests = {key: text for key, text in (("cpu", cpu), ("memory", memory)) if text}
    resources = {"requests": requests, **({"limits": requests} if sure else {})}
    return pod(name, containers=[container(resources=resources)], **spec)


OTHERS = [
    asking("best"),
    asking("burst", "100m", "100Mi"),
    asking("large-burst", "300m", "300Mi"),
    asking("sure", "100m", "100Mi", sure=True),
    asking("large-sure", "300m", "300Mi", sure=True),
    asking("critical", "900m", "900Mi", priority=CRITICAL),
]
MI = 2**20


@pytest.mark.parametrize(
    ("missing", "expected"),
    [
        ({"pods": 1}, ["best"]),
        ({"cpu": 100}, ["burst"]),
        ({"cpu": 200}, ["large-burst"]),
        ({"cpu": 400}, ["burst", "large-burst"]),
        ({"cpu": 500}, ["sure", "burst", "large-burst"]),
        ({"cpu": 700, "memory": 700 * MI}, ["large-sure", "burst", "large-burst"]),
        ({"cpu": 900}, []),
    ],
)
def test_few_pods_go_and_those_that_count_least(
    missing: dict[str, int], expected: list[str]
) -> None:
    """None if all together would not do; never one that is critical itself."""
    found = pods_to_preempt(asking("new", priority=CRITICAL), OTHERS, missing)
    assert sorted(pod["metadata"]["name"] for pod in found) == sorted(expected)


def test_a_critical_pod_takes_the_place_of_another() -> None:
    """Which fails, and says why; a pod that is not critical is rejected."""
    with NodeCluster() as cluster:
        cluster.run_pod("old", containers=[container(resources={"requests": {"cpu": "3"}})],
                        behaviour=QUICK)  # fmt: skip
        cluster.until(lambda: cluster.ready("old"), 10)
        more = [container(resources={"requests": {"cpu": "2"}})]
        cluster.run_pod("plain", containers=more, behaviour=QUICK)
        cluster.run_pod("critical", containers=more, behaviour=QUICK, priority=CRITICAL)
        cluster.until(lambda: cluster.ready("critical"), 10)
        cluster.until(lambda: cluster.status("old")["phase"] == "Failed", 5)
        assert cluster.status("plain")["reason"] == "OutOfcpu"
        assert cluster.status("old")["reason"] == "Preempting"
