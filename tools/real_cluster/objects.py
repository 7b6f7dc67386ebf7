"""The Kubernetes objects of the scenarios, for the image of `containers`."""

import zlib
from collections.abc import Mapping, Sequence
from typing import Any, Final

from kactors.api.objects import Object
from kactors.scenario.workload import pod_template, service
from tools.real_cluster.containers import ECHO_PORT, HTTP_PORT

PAGE: Final = {"httpGet": {"port": HTTP_PORT, "path": "/"}}
PROBE: Final = {**PAGE, "periodSeconds": 2}


def manifest(api_version: str, kind: str, name: str, **fields: Any) -> Object:
    """Return an object with a name and the given fields."""
    return {"apiVersion": api_version, "kind": kind, "metadata": {"name": name}, **fields}


def template_of(
    name: str,
    *,
    does: Mapping[str, object] | None = None,
    container: Object | None = None,
    prefer: Sequence[str] = (),
    apart: bool = False,
    tolerate_s: int = 0,
    pre_stop_s: int = 0,
    **spec: Any,
) -> Object:
    """Return a pod template.

    Args:
        does: its behaviour annotations.
        container: fields of the container; by default a readiness probe.
        prefer: the nodes to which the pods go if they can.
        apart: whether each pod needs a node of its own.
        tolerate_s: how long the pods stay on a lost node, instead of five minutes.
    """
    ports = [{"containerPort": port} for port in (HTTP_PORT, ECHO_PORT)]
    container = {"ports": ports, **({"readinessProbe": PROBE} if container is None else container)}
    if pre_stop_s:
        container["lifecycle"] = {"preStop": {"sleep": {"seconds": pre_stop_s}}}
    hostname = "kubernetes.io/hostname"
    if prefer:
        nodes = {"matchExpressions": [{"key": hostname, "operator": "In", "values": [*prefer]}]}
        spec.setdefault("affinity", {})["nodeAffinity"] = {
            "preferredDuringSchedulingIgnoredDuringExecution": [
                {"weight": 100, "preference": nodes}
            ]
        }
    if apart:
        term = {"labelSelector": {"matchLabels": {"app": name}}, "topologyKey": hostname}
        spec.setdefault("affinity", {})["podAntiAffinity"] = {
            "requiredDuringSchedulingIgnoredDuringExecution": [term]
        }
    if tolerate_s:
        toleration = {"operator": "Exists", "effect": "NoExecute", "tolerationSeconds": tolerate_s}
        spec["tolerations"] = [
            {"key": f"node.kubernetes.io/{key}", **toleration}
            for key in ("not-ready", "unreachable")
        ]
    # With one image for all, no new one appears on a simulated node; the real nodes have all.
    return pod_template(name, image="server:1", behaviour=does, container=container, **spec)


def init_container(name: str = "init", port: int = 9000) -> Object:
    """Return a further container of a pod, with a port of its own."""
    env = [{"name": "PORT", "value": str(port)}]
    return {"name": name, "image": "server:1", "ports": [{"containerPort": port}], "env": env}


def sidecar(*probes: str) -> Object:
    """Return the sidecar ``side``, with probes of the given kinds."""
    port = 9090
    probe = {"httpGet": {"port": port}, "periodSeconds": 2, "failureThreshold": 6}
    return init_container("side", port) | {"restartPolicy": "Always"} | dict.fromkeys(probes, probe)


def out_of_memory() -> dict[str, Any]:
    """Return arguments of `template_of` for a container that exceeds its memory limit."""
    limits = {"resources": {"limits": {"memory": "32Mi"}}}
    return {"does": {"memory-bytes": 64_000_000}, "container": limits}


def workload_of(
    name: str, replicas: int, kind: str = "Deployment", spec: Object | None = None, **pods: Any
) -> Object:
    """Return a Deployment, StatefulSet or DaemonSet; ``pods`` are arguments of `template_of`."""
    own = {"DaemonSet": {}, "StatefulSet": {"replicas": replicas, "serviceName": name}}
    common = {"selector": {"matchLabels": {"app": name}}, "template": template_of(name, **pods)}
    fields = {**own.get(kind, {"replicas": replicas}), **common, **(spec or {})}
    return manifest("apps/v1", kind, name, spec=fields)


def address_of_service(name: str) -> str:
    """Return the fixed cluster IP of a Service."""
    return f"10.96.1.{zlib.crc32(name.encode()) % 250 + 1}"


def service_of(name: str) -> Object:
    """Return a Service with both ports of the image."""
    ports = [
        {"name": "http", "port": 80, "targetPort": HTTP_PORT},
        {"name": "echo", "port": ECHO_PORT},
    ]
    return service(name, clusterIP=address_of_service(name), ports=ports)


def served(name: str, replicas: int, **options: Any) -> tuple[Object, Object]:
    """Return a workload and its Service."""
    return workload_of(name, replicas, **options), service_of(name)


def job_spec(name: str, seconds: int, exit_code: int, policy: str, **pods: Any) -> Object:
    """Return the spec of a Job whose pods exit after a time."""
    does = {"run-seconds": seconds, "exit-code": exit_code, "term-exit-code": 143}
    return {"template": template_of(name, does=does, container={}, restartPolicy=policy, **pods)}


def job_of(name: str, spec: Object, **fields: Any) -> Object:
    """Return a Job."""
    return manifest("batch/v1", "Job", name, spec={**spec, **fields})


def budget_of(name: str, **rule: int) -> Object:
    """Return a PodDisruptionBudget for the pods of a workload."""
    spec = {"selector": {"matchLabels": {"app": name}}, **rule}
    return manifest("policy/v1", "PodDisruptionBudget", name, spec=spec)
