"""Tests of admission by limits, Pod Security Standards, classes and protections."""

from typing import Any

import pytest

from kactors.api.errors import Forbidden
from kactors.api.objects import Object
from kactors.api.pod_security import pod_security_violations
from tests.apiserver.cluster import Api, Cluster, opened, pod, refusal, service_account

pytestmark = pytest.mark.usefixtures("without_default_roles")

GOOD = {
    "securityContext": {"runAsNonRoot": True, "seccompProfile": {"type": "RuntimeDefault"}},
    "containers": [
        {
            "name": "a",
            "image": "img",
            "securityContext": {
                "allowPrivilegeEscalation": False,
                "capabilities": {"drop": ["ALL"]},
            },
        }
    ],
}


def run(story: Any) -> None:
    """Play a story."""

    async def prepared(api: Api) -> None:
        await api.create(service_account())
        await story(api)

    with Cluster() as cluster:
        cluster.run(prepared)


def container(**resources: Object) -> list[Object]:
    """Return one container with resources."""
    return [{"name": "main", "image": "web:1", "resources": resources}]


def claim(storage: str, **spec: Any) -> Object:
    """Return a claim to be created."""
    wanted = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": storage}}}
    return {
        "apiVersion": "v1",
        "kind": "PersistentVolumeClaim",
        "metadata": {"name": "c", "namespace": "default"},
        "spec": {**wanted, **spec},
    }


def test_a_limit_range_fills_in_and_refuses() -> None:
    """Defaults for what containers lack; minima, maxima and ratios for what they say."""
    limits = [
        {
            "type": "Container",
            "default": {"cpu": "500m"},
            "defaultRequest": {"cpu": "100m"},
            "min": {"cpu": "50m"},
            "max": {"cpu": "1"},
            "maxLimitRequestRatio": {"cpu": "5"},
        },
        {"type": "PersistentVolumeClaim", "max": {"storage": "5Gi"}},
    ]
    limit_range = {
        "apiVersion": "v1",
        "kind": "LimitRange",
        "metadata": {"name": "r", "namespace": "default"},
        "spec": {"limits": limits},
    }

    async def story(api: Api) -> None:
        await api.create(limit_range)
        made = await api.create(pod("plain"))
        (found,) = made["spec"]["containers"]
        assert found["resources"] == {"requests": {"cpu": "100m"}, "limits": {"cpu": "500m"}}
        assert made["metadata"]["annotations"]["kubernetes.io/limit-ranger"] == (
            "LimitRanger plugin set: cpu request for container main; cpu limit for container main"
        )
        for resources, why in (
            ({"limits": {"cpu": "2"}}, "maximum cpu usage per Container is 1, but limit is 2"),
            (
                {"requests": {"cpu": "10m"}, "limits": {"cpu": "40m"}},
                "minimum cpu usage per Container is 50m, but request is 10m",
            ),
            (
                {"requests": {"cpu": "100m"}, "limits": {"cpu": "900m"}},
                "cpu max limit to request ratio per Container is 5, but provided ratio is 9.000000",
            ),
        ):
            problem = await refusal(api.create(pod("p", containers=container(**resources))))
            assert isinstance(problem, Forbidden)
            assert str(problem) == f'pods "p" is forbidden: {why}'
        more = {"containers": [{"name": "main", "resources": {"limits": {"cpu": "2"}}}]}
        problem = await refusal(
            api.patch(
                *("pods", "default", "plain"),
                {"spec": more},
                subresource="resize",
                form="strategic-merge-patch",
            )
        )
        assert "maximum cpu usage per Container is 1, but limit is 2" in str(problem)
        assert isinstance(await refusal(api.create(claim("6Gi"))), Forbidden)

    run(story)


def test_a_namespace_enforces_a_standard_and_warns_of_another() -> None:
    """Pods are refused, workloads give warnings, and good pods pass."""
    prefix = "pod-security.kubernetes.io"
    labels = {f"{prefix}/enforce": "baseline", f"{prefix}/warn": "restricted"}

    async def story(api: Api) -> None:
        await api.patch("namespaces", "", "default", {"metadata": {"labels": labels}})

        problem = await refusal(api.create(pod("host", hostNetwork=True)))
        assert str(problem) == (
            'pods "host" is forbidden: violates PodSecurity "baseline:latest": '
            "host namespaces (hostNetwork=true)"
        )
        warned = await api.ask("create", "pods", "default", body=pod("plain"))
        assert len(warned.warnings) == 1
        assert warned.warnings[0].startswith('would violate PodSecurity "restricted:latest": ')
        good = await api.ask("create", "pods", "default", body=pod("good", **GOOD))
        assert good.warnings == ()

    run(story)


def test_a_stricter_level_warns_about_the_pods_that_are_there() -> None:
    """Those with the same faults together; a level that is enforced is warned of, too."""
    enforce = "pod-security.kubernetes.io/enforce"

    async def story(api: Api) -> None:
        for name in ("a", "b", "c"):
            await api.create(pod(name, hostNetwork=True))
        await api.create(pod("good", **GOOD))
        levels = {"baseline": 2, "privileged": 0, "restricted": 2}
        for level, warnings in levels.items():
            labels = {"metadata": {"labels": {enforce: level}}}
            form = {"content_type": "application/merge-patch+json", "body": labels}
            answer = await api.ask("patch", "namespaces", "", "default", **form)
            assert len(answer.warnings) == warnings
            if level == "baseline":
                assert answer.warnings == (
                    (
                        'existing pods in namespace "default" violate the new PodSecurity enforce '
                        'level "baseline:latest"'
                    ),
                    "a (and 2 other pods): host namespaces",
                )
        job = {"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "j"}}
        spec = {**pod("x")["spec"], "restartPolicy": "Never"}
        body = {**job, "spec": {"template": {"spec": spec}}}
        (warning,) = (await api.ask("create", "jobs", "default", body=body)).warnings
        assert warning.startswith('would violate PodSecurity "restricted:latest": ')

    run(story)


@pytest.mark.parametrize(
    ("level", "change", "said"),
    [
        ("baseline", {"hostPID": True}, "host namespaces (hostPID=true)"),
        ("baseline", {"volumes": [{"name": "h", "hostPath": {}}]}, 'hostPath volumes (volume "h")'),
        (
            "restricted",
            {"volumes": [{"name": "h", "nfs": {}}]},
            'restricted volume types (volume "h" uses restricted volume type "nfs")',
        ),
        (
            "restricted",
            {"securityContext": {**GOOD["securityContext"], "runAsUser": 0}},
            "runAsUser=0 (pod must not set runAsUser=0)",
        ),
    ],
)
def test_standards(level: str, change: Object, said: str) -> None:
    """Each rule is named with what breaks it; what is good breaks none."""
    assert pod_security_violations(level, GOOD) == []
    assert pod_security_violations(level, {**GOOD, **change}) == [said]
    assert pod_security_violations("privileged", {**GOOD, **change}) == []


def test_a_pod_gets_what_its_runtime_class_says() -> None:
    """Overhead, nodes and tolerations; a class that is not there is refused."""
    runtime_class = {
        "apiVersion": "node.k8s.io/v1",
        "kind": "RuntimeClass",
        "metadata": {"name": "slow"},
        "handler": "h",
        "overhead": {"podFixed": {"cpu": "10m"}},
        "scheduling": {"nodeSelector": {"rt": "y"}},
    }

    async def story(api: Api) -> None:
        await api.create(runtime_class)
        made = await api.create(pod("p", runtimeClassName="slow"))
        assert made["spec"]["overhead"] == {"cpu": "10m"}
        assert made["spec"]["nodeSelector"] == {"rt": "y"}
        problem = await refusal(api.create(pod("q", runtimeClassName="none")))
        assert str(problem).endswith('pod rejected: RuntimeClass "none" not found')

    run(story)


def test_a_bound_pod_has_the_zone_of_its_node() -> None:
    """As a label, so that selectors and the pod itself can use it."""
    zone = {"topology.kubernetes.io/zone": "z1"}
    node = {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {"name": "n1", "labels": {**zone, "other": "x"}},
    }

    async def story(api: Api) -> None:
        await api.create(node)
        await api.create(pod("p"))
        binding = {"metadata": {"name": "p"}, "target": {"kind": "Node", "name": "n1"}}
        await api.post("pods", "default", "p", "binding", binding)
        assert (await api.get("pods", "default", "p"))["metadata"]["labels"] == zone

    run(story)


def test_claims_are_protected_and_grow_only_if_their_class_allows_it() -> None:
    """A finalizer keeps a claim until its controller has seen that no pod uses it."""
    storage_class = {
        "apiVersion": "storage.k8s.io/v1",
        "kind": "StorageClass",
        "metadata": {"name": "fixed"},
        "provisioner": "example.com/p",
    }

    async def story(api: Api) -> None:
        await api.create(storage_class)
        made = await api.create(claim("1Gi", storageClassName="fixed"))
        assert made["metadata"]["finalizers"] == ["kubernetes.io/pvc-protection"]
        where = ("persistentvolumeclaims", "default", "c")
        await api.patch(*where, {"status": {"phase": "Bound"}}, "status")
        more = {"spec": {"resources": {"requests": {"storage": "2Gi"}}}}
        assert isinstance(await refusal(api.patch(*where, more)), Forbidden)

    run(story)


def test_priority_classes_of_the_system_stay() -> None:
    async def story(api: Api) -> None:
        name = "system-node-critical"
        problem = await refusal(api.delete("priorityclasses", "", name))
        assert "this is a system priority class and cannot be deleted" in str(problem)
        assert opened(await api.ask("get", "priorityclasses", "", name))

    run(story)
