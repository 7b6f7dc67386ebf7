"""Pods behind a Service: as they say themselves, and as its slices do."""

from kactors.scenario.oracle import Oracle
from kactors.scenario.runner.convergence import ready_endpoints, ready_pods, services_with_pods
from tests.scenario.oracles.stage import Stage, pod

LABELS = {"app": "web"}


def service(name="web", namespace="default", **spec):
    """Return a Service that selects the pods of web."""
    metadata = {"name": name, "namespace": namespace, "uid": name}
    spec["selector"] = LABELS
    return {"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": spec}


def test_the_selector_of_an_external_name_has_no_effect() -> None:
    stage = Stage(Oracle)
    stage.write(service(), service("away", type="ExternalName"))

    assert [name for _, name, _ in services_with_pods(stage.truth)] == ["web"]


def test_only_pods_that_are_ready_and_stay_are_behind_a_service() -> None:
    stage = Stage(Oracle)
    stage.write(
        pod("a", ip="10.0.0.1", ready=True, labels=LABELS),
        pod("b", ip="10.0.0.2", ready=True, labels=LABELS, deleted=True),
        pod("c", ip="10.0.0.3", labels=LABELS),
        pod("d", ip="10.0.0.4", ready=True),
    )

    assert ready_pods(stage.truth, service()) == {"10.0.0.1": "uid-of-a"}
    assert ready_pods(stage.truth, service(namespace="other")) == {}
    assert len(ready_pods(stage.truth, service(publishNotReadyAddresses=True))) == 3


def test_an_endpoint_is_ready_unless_it_says_otherwise() -> None:
    silent, ready = {"addresses": ["1"]}, {"addresses": ["2"], "conditions": {"ready": True}}
    other = {"addresses": ["3"], "conditions": {"ready": False}}

    assert list(ready_endpoints([{"endpoints": [silent, other, ready]}, {}])) == [silent, ready]
