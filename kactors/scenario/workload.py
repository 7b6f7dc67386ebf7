"""Functions that create objects for scenarios.

They return dicts as in Kubernetes' documentation; all other objects can be written as such dicts.
"""

import json
import warnings
from collections.abc import Iterable, Mapping
from typing import Any

from kactors.api.behaviour_annotations import PREFIX
from kactors.api.objects import Object, field
from kactors.api.schema.types import definition
from kactors.errors import UntestedWarning
from kactors.evidence.notice import Notice

_PORT = 8080
_MOUNT, _DEVICE = ("volumeMounts", "mountPath"), ("volumeDevices", "devicePath")


def behaviour_annotations(behaviour: Mapping[str, object]) -> dict[str, str]:
    """Return the behaviour annotations for keys such as ``ready-seconds``."""
    return {
        key if key.startswith(PREFIX) else PREFIX + key: str(value)
        for key, value in behaviour.items()
    }


def pod_template(
    name: str,
    image: str = "",
    *,
    annotations: Object | None = None,
    behaviour: Mapping[str, object] | None = None,
    container: Object | None = None,
    **spec: Any,
) -> Object:
    """Return a template of pods of one container, which listens on port 8080.

    Args:
        name: the name of the container, and the pods' label ``app``.
        image: the image; ``NAME:1`` by default.
        annotations: the annotations of the pods.
        behaviour: the behaviour of the simulated containers, such as ``{"ready-seconds": 5}``.
        container: further fields of the container, such as its probes and resources.
        spec: further fields of the pods. Their ``volumes`` are mounted at ``/mnt/NAME``, unless a
            container has ``volumeMounts`` or ``volumeDevices`` of its own.
    """
    defaults = {"name": name, "image": image or f"{name}:1", "ports": [{"containerPort": _PORT}]}
    metadata: Object = {"labels": {"app": name}}
    if annotations or behaviour:
        metadata["annotations"] = {**(annotations or {}), **behaviour_annotations(behaviour or {})}
    spec = {"containers": [{**defaults, **(container or {})}], **spec}
    return _with_mounts({"metadata": metadata, "spec": spec})


def _with_mounts(template: Object, claims: Iterable[Object] = ()) -> Object:
    """Mount volumes and claims in the first container, since the kubelet ignores unused ones."""
    spec = field(template, "spec")
    names = [field(volume, "name") for volume in field(spec, "volumes", default=())]
    of_volumes = [{"name": name, "mountPath": f"/mnt/{name}"} for name in names]
    containers = field(spec, "containers", default=())
    for container in (*containers, *field(spec, "initContainers", default=())):
        # The mounts that `pod_template` has added are not the user's own.
        has_own = field(container, "volumeMounts") not in (None, of_volumes or None)
        if has_own or "volumeDevices" in container:
            return template
    modes = {field(c, "metadata", "name"): field(c, "spec", "volumeMode") for c in claims}
    uses: Object = {}
    for name, mode in (dict.fromkeys(names) | modes).items():
        kind, path = _DEVICE if mode == "Block" else _MOUNT
        uses.setdefault(kind, []).append({"name": name, path: f"/mnt/{name}"})
    if not (uses and containers):
        return template
    first, *others = containers
    return {**template, "spec": {**spec, "containers": [{**first, **uses}, *others]}}


def deployment(
    name: str,
    replicas: int = 1,
    *,
    image: str = "",
    behaviour: Mapping[str, object] | None = None,
    container: Object | None = None,
    **spec: Any,
) -> Object:
    """Return a Deployment.

    The result is a plain manifest, whose fields the apiserver validates when it is applied.

    Args:
        name: the name of the workload, and its pods' label ``app``.
        replicas: the number of pods.
        image: see `pod_template`.
        behaviour: see `pod_template`.
        container: see `pod_template`.
        spec: further fields of the workload, of its pods or of their container, such as
            ``strategy``, ``nodeSelector`` or ``readinessProbe``, and the pods' ``labels`` and
            ``annotations``.

    Raises:
        ValueError: ``labels`` or ``annotations`` is not a mapping.

    Example:
        Each further field is placed where it belongs.

        >>> from kactors.scenario import deployment
        >>> web = deployment("web", 3, minReadySeconds=5, nodeSelector={"disk": "ssd"}, args=["-v"])
        >>> pod = web["spec"]["template"]["spec"]
        >>> web["spec"]["minReadySeconds"], pod["nodeSelector"], pod["containers"][0]["args"]
        (5, {'disk': 'ssd'}, ['-v'])
    """
    template = _template_of(name, image, behaviour, container, spec)
    return _workload_manifest("Deployment", name, {"replicas": replicas}, template, spec)


def stateful_set(
    name: str,
    replicas: int = 1,
    *,
    image: str = "",
    behaviour: Mapping[str, object] | None = None,
    container: Object | None = None,
    **spec: Any,
) -> Object:
    """Return a StatefulSet, which uses the Service with its name; arguments as for `deployment`.

    Its ``volumeClaimTemplates`` are mounted like the volumes of `pod_template`.
    """
    template = _template_of(name, image, behaviour, container, spec)
    if claims := spec.get("volumeClaimTemplates"):
        template = _with_mounts(template, claims)
    first = {"replicas": replicas, "serviceName": name}
    return _workload_manifest("StatefulSet", name, first, template, spec)


def daemon_set(
    name: str,
    *,
    image: str = "",
    behaviour: Mapping[str, object] | None = None,
    container: Object | None = None,
    **spec: Any,
) -> Object:
    """Return a DaemonSet; arguments as for `deployment`."""
    template = _template_of(name, image, behaviour, container, spec)
    return _workload_manifest("DaemonSet", name, {}, template, spec)


def _warn_of_ignored_fields(workload: str, text: str) -> None:
    gap = Notice("ignored-input", text, input="pod-fields", of=workload)
    warnings.warn(UntestedWarning(gap), stacklevel=4)


def _template_of(
    name: str, image: str, behaviour: Any, container: Any, spec: Object, **pod: Any
) -> Any:
    """Take the pod template out of the fields of a workload, or else make one of its pod's fields.

    Args:
        pod: the defaults of the pod's fields.
    """
    of_container = _take_fields(spec, "core.v1.Container")
    of_pod = _take_fields(spec, "core.v1.PodSpec")
    labels, annotations = spec.pop("labels", None), spec.pop("annotations", None)
    if not all(isinstance(one or {}, Mapping) for one in (labels, annotations)):
        raise ValueError(f"give the labels and annotations of {name} as mappings, as {{tier: web}}")
    if "template" in spec:
        if image or behaviour or container or of_container or of_pod or labels or annotations:
            text = f"the fields of the pods and containers of {name} are ignored"
            _warn_of_ignored_fields(name, f"{text}: set them in its template")
        return spec.pop("template")
    # Of the fields that both have, only resources are usually meant for the container.
    if "restartPolicy" in of_container:
        of_pod["restartPolicy"] = of_container.pop("restartPolicy")
    if isinstance(security := of_container.get("securityContext"), Mapping):
        of_container["securityContext"] = security = dict(security)
        of_pod["securityContext"] = _take_fields(security, "core.v1.PodSecurityContext")
    if isinstance(env := of_container.get("env"), Mapping):
        of_container["env"] = [
            {"name": key, "value": value if isinstance(value, str) else json.dumps(value)}
            for key, value in env.items()
        ]
    container = of_container | (container or {})
    if "containers" in of_pod and (image or any(container.values())):
        text = f"the fields of the container of {name} are ignored: set them in its containers"
        _warn_of_ignored_fields(name, text)
    template = pod_template(
        name,
        image,
        annotations=annotations,
        behaviour=behaviour,
        container=container,
        **pod | of_pod,
    )
    template["metadata"]["labels"].update(labels or {})
    return template


def _take_fields(spec: Object, kind: str) -> Object:
    """Remove and return the fields of a kind; they may be spelled as in Python."""
    known = {name.lower(): name for name in definition(kind).fields}
    names = {key: known.get(key.replace("_", "").lower()) for key in spec}
    return {name: spec.pop(key) for key, name in names.items() if name}


def _workload_manifest(
    kind: str, name: str, first: Object, template: Object, spec: Object
) -> Object:
    selector = {"matchLabels": {"app": name}}
    spec = {**first, "selector": selector, "template": template, **spec}
    return _manifest("apps/v1", kind, name, spec)


def _manifest(api_version: str, kind: str, name: str, spec: Object) -> Object:
    metadata = {"name": name, "namespace": "default"}
    return {"apiVersion": api_version, "kind": kind, "metadata": metadata, "spec": spec}


def disruption_budget(name: str, min_available: int | str) -> Object:
    """Return a PodDisruptionBudget for the pods of a workload of the same name.

    Args:
        name: the name of the budget, and the pods' label ``app``.
        min_available: the number or percentage of pods that evictions must leave, such as
            ``"50%"``.
    """
    spec = {"minAvailable": min_available, "selector": {"matchLabels": {"app": name}}}
    return _manifest("policy/v1", "PodDisruptionBudget", name, spec)


def autoscaler(name: str, min_replicas: int, max_replicas: int, *, cpu_percent: int = 60) -> Object:
    """Return a HorizontalPodAutoscaler for the Deployment with the same name.

    Its containers need a CPU request. Annotate the Service with
    ``behaviour.kactors.dev/load-milli`` to add load.

    Args:
        name: the name of the autoscaler and of the Deployment.
        min_replicas: the minimum number of replicas.
        max_replicas: the maximum number of replicas.
        cpu_percent: the target for the average CPU usage, in percent of the requests.
    """
    target = {"type": "Utilization", "averageUtilization": cpu_percent}
    spec = {
        "scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": name},
        "minReplicas": min_replicas,
        "maxReplicas": max_replicas,
        "metrics": [{"type": "Resource", "resource": {"name": "cpu", "target": target}}],
    }
    return _manifest("autoscaling/v2", "HorizontalPodAutoscaler", name, spec)


def job(
    name: str, completions: int, *, parallelism: int = 5, seconds: float = 5, **spec: Any
) -> Object:
    """Return a Job whose pods succeed after some seconds.

    Args:
        name: the name of the Job.
        completions: the number of pods that must succeed.
        parallelism: the maximum number of concurrent pods.
        seconds: the duration of each pod.
        spec: further fields of the Job, of its pods or of their container, as for `deployment`.
    """
    behaviour = {} if "template" in spec else {"run-seconds": f"{seconds:.15g}"}
    behaviour |= spec.pop("behaviour", {})
    # Pods have a deadline, too, but that of the Job is meant.
    own = _take_fields(spec, "batch.v1.JobSpec")
    if "template" in own:
        spec["template"] = own.pop("template")
    container = spec.pop("container", None)
    template = _template_of(name, "", behaviour, container, spec, restartPolicy="Never")
    defaults = {"completions": completions, "parallelism": parallelism, "template": template}
    return _manifest("batch/v1", "Job", name, defaults | own | spec)


def service(name: str, **spec: Any) -> Object:
    """Return a Service for the pods with the same name, from port 80 to their port 8080.

    The result is a plain manifest, whose fields the apiserver validates when it is applied.

    Args:
        name: the name of the Service, and the pods' label ``app``.
        spec: further fields of the Service, such as ``type="NodePort"``.

    Example:
        >>> from kactors.scenario import service
        >>> spec = service("web", type="NodePort")["spec"]
        >>> spec["selector"], spec["ports"], spec["type"]
        ({'app': 'web'}, [{'port': 80, 'targetPort': 8080}], 'NodePort')
    """
    defaults = {"selector": {"app": name}, "ports": [{"port": 80, "targetPort": _PORT}]}
    return _manifest("v1", "Service", name, defaults | spec)
