"""Defaults that several kinds share: of pods, their templates, containers and volumes.

Source: kubernetes pkg/apis/core/v1/defaults.go, zz_generated.defaults.go.
"""

import re
from collections.abc import Iterator
from functools import lru_cache
from typing import Any, Final

from kactors.api.objects import Object, deep_copy, field
from kactors.api.pods import all_containers, is_pod_level, total_quantities
from kactors.api.quantity import parse_quantity

_MAY_BE_EMPTY: Final = frozenset((
    "completionMode", "failurePolicy", "fsGroupPolicy", "internalTrafficPolicy", "ipFamilyPolicy",
    "ipMode", "matchPolicy", "maxSurge", "maxUnavailable", "podReplacementPolicy",
    "preemptionPolicy", "reclaimPolicy", "reinvocationPolicy", "scope",
    "selectPolicy", "volumeBindingMode", "volumeMode",
))  # fmt: skip
"""Fields that are pointers in upstream: empty text is a value there, if a wrong one."""


def fill(obj: Object, **values: Any) -> None:
    """Set each missing field of ``obj``, which the caller must be allowed to change.

    An empty text counts as missing as well, unless upstream distinguishes the two.
    """
    for name, value in values.items():
        present = obj.get(name)
        if present is None or (present == "" and name not in _MAY_BE_EMPTY):
            obj[name] = value


def part(obj: Object, name: str) -> Object:
    """Return the dict at ``name``, after creating it if it is missing."""
    inner = obj.get(name)
    if not isinstance(inner, dict):
        inner = obj[name] = {}
    return inner


_PROBES = ("livenessProbe", "readinessProbe", "startupProbe")
_PROBE_NUMBERS = {
    "timeoutSeconds": 1,
    "periodSeconds": 10,
    "successThreshold": 1,
    "failureThreshold": 3,
}


_HOST_PART = "[a-zA-Z0-9]([a-zA-Z0-9-]*[a-zA-Z0-9])?"
_PART = r"[a-z0-9]+(([._]|__|-+)[a-z0-9]+)*"
_IMAGE = re.compile(
    rf"(({_HOST_PART}(\.{_HOST_PART})*|\[[a-fA-F0-9:]+\])(:[0-9]+)?/)?{_PART}(/{_PART})*"
    r"(:(?P<tag>\w[\w.-]{0,127}))?"
    r"(?P<digest>@[A-Za-z][A-Za-z0-9]*([-_+.][A-Za-z][A-Za-z0-9]*)*:[0-9a-fA-F]{32,})?",
    re.ASCII,
)


@lru_cache(maxsize=4096)
def image_tag(image: str) -> str:
    """Return the tag of an image's name: ``latest`` if there is neither tag nor digest.

    An invalid name has no tag. Source: ``reference/regexp.go`` of
    github.com/distribution/reference.
    """
    match = _IMAGE.fullmatch(image)
    if match is None:
        return ""
    return match["tag"] or ("" if match["digest"] else "latest")


def default_container(container: Object) -> None:
    """Set the defaults of a container, an init container or an ephemeral container."""
    latest = image_tag(container.get("image") or "") == "latest"
    fill(
        container,
        imagePullPolicy="Always" if latest else "IfNotPresent",
        terminationMessagePath="/dev/termination-log",
        terminationMessagePolicy="File",
        resources={},
    )
    for port in container.get("ports") or ():
        fill(port, protocol="TCP")
    for variable in container.get("env") or ():
        if (reference := (variable.get("valueFrom") or {}).get("resourceFieldRef")) is not None:
            fill(reference, divisor="0")
        if (reference := (variable.get("valueFrom") or {}).get("fieldRef")) is not None:
            fill(reference, apiVersion="v1")
        if (reference := (variable.get("valueFrom") or {}).get("fileKeyRef")) is not None:
            fill(reference, optional=False)
    for name in _PROBES:
        if (probe := container.get(name)) is not None:
            _default_probe(probe)
    lifecycle: Object = container.get("lifecycle") or {}
    for name in ("postStart", "preStop"):
        _default_http_get(lifecycle.get(name) or {})


def _default_probe(probe: Object) -> None:
    for name, value in _PROBE_NUMBERS.items():
        # For upstream, zero is as if nothing had been said.
        probe[name] = probe.get(name) or value
    _default_http_get(probe)
    if (action := probe.get("grpc")) is not None:
        action.setdefault("service", "")


def _default_http_get(handler: Object) -> None:
    if (action := handler.get("httpGet")) is not None:
        fill(action, path="/", scheme="HTTP")


_MODE = 0o644
_TOKEN_SECONDS = 3600
_SOURCES: dict[str, Object] = {
    "hostPath": {"type": ""},
    "iscsi": {"iscsiInterface": "default"},
    "rbd": {"pool": "rbd", "user": "admin", "keyring": "/etc/ceph/keyring"},
    "azureDisk": {
        "cachingMode": "ReadWrite", "fsType": "ext4", "readOnly": False, "kind": "Shared"
    },
    "scaleIO": {"storageMode": "ThinProvisioned", "fsType": "xfs"},
}  # fmt: skip


def default_volume(volume: Object) -> None:
    """Set the defaults of a pod's volume; without a source, it becomes an ``emptyDir``."""
    if not any(key != "name" for key in volume):
        volume["emptyDir"] = {}
    for name in ("secret", "configMap", "downwardAPI", "projected"):
        if (source := volume.get(name)) is not None:
            fill(source, defaultMode=_MODE)
    _default_items(volume.get("downwardAPI") or {})
    for source in (volume.get("projected") or {}).get("sources") or ():
        _default_items(source.get("downwardAPI") or {})
        if (projection := source.get("serviceAccountToken")) is not None:
            fill(projection, expirationSeconds=_TOKEN_SECONDS)
    default_source(volume)
    if (image := volume.get("image")) is not None:
        latest = image_tag(image.get("reference") or "") == "latest"
        fill(image, pullPolicy="Always" if latest else "IfNotPresent")
    template = (volume.get("ephemeral") or {}).get("volumeClaimTemplate")
    if template is not None:
        part(template, "metadata")
        default_claim_spec(part(template, "spec"))


def default_source(volume: Object) -> None:
    """Set the defaults of volume sources that pods and PersistentVolumes have in common."""
    for name, values in _SOURCES.items():
        if (source := volume.get(name)) is not None:
            fill(source, **values)


def _default_items(source: Object) -> None:
    for item in source.get("items") or ():
        if (reference := item.get("fieldRef")) is not None:
            fill(reference, apiVersion="v1")
        if (reference := item.get("resourceFieldRef")) is not None:
            fill(reference, divisor="0")


def default_claim(claim: Object) -> None:
    """Set the defaults of a PersistentVolumeClaim."""
    default_claim_spec(part(claim, "spec"))
    fill(part(claim, "status"), phase="Pending")


def default_claim_spec(spec: Object) -> None:
    """Set the defaults of a PersistentVolumeClaim's spec."""
    fill(spec, volumeMode="Filesystem")


def containers_of(spec: Object) -> Iterator[Object]:
    """Yield init containers, then containers, then ephemeral ones."""
    for name in ("initContainers", "containers", "ephemeralContainers"):
        yield from spec.get(name) or ()


def default_pod(pod: Object) -> None:
    """Set the defaults of a pod; missing requests become equal to the limits."""
    spec = part(pod, "spec")
    for name in ("containers", "initContainers"):
        for container in spec.get(name) or ():
            _default_requests(container)
    fill(spec, enableServiceLinks=True)
    if spec.get("hostNetwork"):
        _default_host_ports(spec)
    default_pod_spec(spec)


def _default_requests(container: Object) -> None:
    limits = (container.get("resources") or {}).get("limits")
    if limits:
        requests = part(container["resources"], "requests")
        for name, amount in limits.items():
            requests.setdefault(name, amount)


def default_pod_resources(spec: Object, *, all_limits: bool) -> None:
    """Complete the requests and limits of a whole pod from each other and from its containers'.

    Source: kubernetes pkg/api/pod/util.go, ``DefaultPodLevelResources``.

    Args:
        all_limits: whether a resource that every container limits gets a limit, too.
    """
    resources = spec.get("resources") or {}
    limits, requests = resources.get("limits") or {}, resources.get("requests") or {}
    if not (limits or requests):
        return
    pod = {"spec": {name: spec.get(name) or () for name in ("containers", "initContainers")}}
    total_limits = total_quantities(pod, "limits")
    for name, amount in total_limits.items():
        if name.startswith("hugepages-") and name not in requests:
            limits.setdefault(name, str(amount))
    if limits or all_limits:
        for name, amount in total_quantities(pod, "requests").items():
            if name in {"cpu", "memory"}:
                requests.setdefault(name, str(amount))
    for name in filter(is_pod_level, limits):
        requests.setdefault(name, limits[name])
    for name in filter(is_pod_level, requests if all_limits else ()):
        own = [field(container, "resources", "limits", name) for container in all_containers(pod)]
        if own and all(own):
            limits.setdefault(name, str(max(total_limits[name], parse_quantity(requests[name]))))
    resources.update(
        {key: texts for key, texts in (("limits", limits), ("requests", requests)) if texts}
    )


def _default_host_ports(spec: Object) -> None:
    for name in ("containers", "initContainers"):
        for container in spec.get(name) or ():
            for port in container.get("ports") or ():
                port["hostPort"] = port.get("hostPort") or port.get("containerPort", 0)


def default_pod_spec(spec: Object) -> None:
    """Set the defaults of a pod spec, in a pod or in a template."""
    fill(
        spec,
        dnsPolicy="ClusterFirst",
        restartPolicy="Always",
        terminationGracePeriodSeconds=30,
        schedulerName="default-scheduler",
    )
    if spec.get("securityContext") is None:
        spec["securityContext"] = {}
    # The older name of the field goes along, as upstream's conversion has it.
    fill(spec, serviceAccountName=spec.get("serviceAccount"))
    if account := spec.get("serviceAccountName"):
        spec["serviceAccount"] = account
    else:
        spec.pop("serviceAccountName", None)
    for volume in spec.get("volumes") or ():
        default_volume(volume)
    for container in containers_of(spec):
        default_container(container)


def default_template(spec: Object) -> Object:
    """Set the defaults of the pod template in a workload's spec; return its labels."""
    template = part(spec, "template")
    default_pod_spec(part(template, "spec"))
    labels: Object = (template.get("metadata") or {}).get("labels") or {}
    copied: Object = deep_copy(labels)
    return copied
