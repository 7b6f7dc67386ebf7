"""Admission: the node has the last word."""

from typing import Any

import pytest

from kactors.api.objects import Object
from kactors.node.pods.admission import admit
from kactors.node.runtime.cri import NO_FEATURES, RuntimeFeatures
from tests.node.objects import container, pod

ALLOCATABLE = {"cpu": "2", "memory": "4Gi", "pods": "3", "example.com/gpu": "0"}
NODE: Object = {
    "metadata": {"name": "n1", "labels": {"zone": "a"}},
    "spec": {"taints": [{"key": "k", "effect": "NoExecute"}, {"key": "s", "effect": "NoSchedule"}]},
}
TOLERATES = [{"operator": "Exists"}]


def asking(cpu: str, **spec: Any) -> Object:
    """Return a pod that tolerates everything and asks for cpu."""
    asked = container(resources={"requests": {"cpu": cpu}})
    return pod(containers=[asked], tolerations=TOLERATES, **spec)


@pytest.mark.parametrize("name", ["example.com/gpu", "deviceclass.resource.kubernetes.io/gpu"])
def test_a_resource_that_a_claim_provides_needs_no_capacity(name: str) -> None:
    one = pod(containers=[container(resources={"requests": {name: "1"}})], tolerations=TOLERATES)
    status = {"extendedResourceClaimStatus": {"requestMappings": [{"resourceName": name}]}}

    assert admit(one, NODE, [], ALLOCATABLE) is not None
    assert admit({**one, "status": status}, NODE, [], ALLOCATABLE) is None


@pytest.mark.parametrize(
    ("one", "reason"),
    [
        (asking("1"), None),
        (asking("1500m"), "OutOfcpu"),
        (asking("1", nodeSelector={"zone": "b"}), "NodeAffinity"),
        (asking("1", nodeSelector={"zone": "a"}), None),
        (pod(), "TaintToleration"),
        (pod(tolerations=[{"key": "k", "operator": "Exists"}]), None),
        (pod(tolerations=TOLERATES, containers=[container(ports=[{"hostPort": 80}])]), "NodePorts"),
        (pod(tolerations=TOLERATES, containers=[container(ports=[{"hostPort": 81}])]), None),
        (pod(tolerations=TOLERATES, initContainers=[
            container("side", restartPolicy="Always", ports=[{"hostPort": 80, "hostIP": "1.2.3.4"}])
        ]), "NodePorts"),
        (pod(tolerations=TOLERATES, resources={"requests": {"cpu": "9"}}), "OutOfcpu"),
        (pod(tolerations=TOLERATES, containers=[
            container(resources={"requests": {"example.com/gpu": "1"}})]), "OutOfexample.com/gpu"),
        (pod(tolerations=TOLERATES, containers=[
            container(resources={"requests": {"example.com/elsewhere": "1"}})]), None),
        (asking("9", nodeSelector={"zone": "b"}), "OutOfcpu"),
        ({**pod(), "metadata": {"annotations": {"kubernetes.io/config.source": "file"}}}, None),
        (asking("1", os={"name": "windows"}), "PodOSNotSupported"),
    ],
)  # fmt: skip
def test_a_pod_is_taken_or_refused_with_a_reason(one: Object, reason: str | None) -> None:
    """NoSchedule taints are the scheduler's affair: a pod that is bound is bound."""
    taken = [asking("1"), pod(containers=[container(ports=[{"hostPort": 80}])])]
    found = admit(one, NODE, taken, ALLOCATABLE)
    assert (found.reason if found else None) == reason


@pytest.mark.parametrize(
    ("profile", "refused"),
    [("", False), ("Unconfined", False), ("RuntimeDefault", True), ("Localhost", True)],
)
def test_a_profile_of_apparmor_needs_a_host_with_it(profile: str, refused: bool) -> None:
    """The rows of upstream's ``TestValidateBadHost``, for pods and for their containers."""
    context = {"appArmorProfile": {"type": profile}} if profile else {}
    for one in (
        pod(tolerations=TOLERATES, securityContext=context),
        pod(tolerations=TOLERATES, containers=[container(securityContext=context)]),
    ):
        assert admit(one, NODE, [], ALLOCATABLE) is None
        features = RuntimeFeatures(without_apparmor="AppArmor is not enabled on the host")
        found = admit(one, NODE, [], ALLOCATABLE, features)
        assert (found is not None) == refused
        if found is not None:
            assert found.reason == "AppArmor"
            assert found.message == "Cannot enforce AppArmor: AppArmor is not enabled on the host"


@pytest.mark.parametrize(("policy", "refused"), [(None, False), ("Merge", False), ("Strict", True)])
def test_a_policy_for_groups_needs_a_runtime_that_knows_it(
    policy: str | None, refused: bool
) -> None:
    """Source: ``rejectPodAdmissionBasedOnSupplementalGroupsPolicy``."""
    one = pod(tolerations=TOLERATES, securityContext={"supplementalGroupsPolicy": policy})
    assert admit(one, NODE, [], ALLOCATABLE) is None
    found = admit(one, NODE, [], ALLOCATABLE, NO_FEATURES)
    assert (found is not None) == refused
    if found is not None:
        assert found.reason == "SupplementalGroupsPolicyNotSupported"


def test_the_number_of_pods_is_a_resource() -> None:
    """The message says what was asked, used and there."""
    found = admit(asking("1m"), NODE, [asking("1m")] * 3, ALLOCATABLE)
    assert found is not None
    assert found.reason == "OutOfpods"
    assert found.message.endswith("pods, requested: 1, used: 3, capacity: 3")
