"""Containers restart by rules of their own, and all of a pod if one of them says so."""

from typing import Any

import pytest

from kactors.api.objects import Object
from kactors.cluster.simulated import SimulatedCluster
from kactors.cluster.topology import Topology
from kactors.node.runtime.behaviour import PREFIX
from tests.cluster.running import run_until

pytestmark = pytest.mark.slow


def pod(name: str, action: str, **spec: Any) -> Object:
    """Return a pod that never restarts, but for the container ``main``, which ends with 42."""
    codes = {"operator": "In", "values": [42]}
    main = {
        "name": "main",
        "image": "web:1",
        "restartPolicy": "Never",
        "restartPolicyRules": [{"action": action, "exitCodes": codes}],
    }
    behaviour = {"exit-code.main": "42", "run-seconds.main": "3", "run-seconds.other": "never"}
    annotations = {PREFIX + key: value for key, value in behaviour.items()}
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": name, "namespace": "default", "annotations": annotations},
        "spec": {
            "restartPolicy": "Never",
            "containers": [main, {"name": "other", "image": "web:1"}],
            **spec,
        },
    }


def restarts(cluster: SimulatedCluster, name: str) -> dict[str, int]:
    """Return how often each container of a pod was started anew, as the API shows it."""
    found = cluster.observer.object("pods", name, "default")
    assert found is not None
    status = found["status"]
    assert status["phase"] in {"Pending", "Running"}
    listed = [*status.get("initContainerStatuses", ()), *status.get("containerStatuses", ())]
    return {status["name"]: status["restartCount"] for status in listed}


def test_the_end_of_one_container_restarts_it_or_all() -> None:
    """One by one with back-off; all at once, with the same address and init containers, without."""
    topology = Topology.of(masters=1, nodes=1, dns_replicas=0)
    with SimulatedCluster(topology, seed=1) as cluster:
        cluster.wait_until_ready()
        cluster.world.run_for(3)
        first = {"name": "first", "image": "web:1"}
        cluster.apply(pod("one", "Restart"), pod("all", "RestartAllContainers",
                                                 initContainers=[first]))  # fmt: skip
        run_until(cluster, lambda: restarts(cluster, "one").get("main") == 2, 60)
        address = (cluster.observer.object("pods", "all", "default") or {})["status"]["podIP"]
        assert restarts(cluster, "one") == {"main": 2, "other": 0}
        times = restarts(cluster, "all")["main"]
        assert times > 2
        run_until(cluster, lambda: restarts(cluster, "all")["main"] == times + 1, 60)
        assert restarts(cluster, "all") == dict.fromkeys(("first", "main", "other"), times + 1)
        after = cluster.observer.object("pods", "all", "default") or {}
        assert after["status"]["podIP"] == address
