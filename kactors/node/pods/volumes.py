"""The files in a pod's volumes, computed from ConfigMaps, Secrets, tokens and pod fields.

Source: kubernetes pkg/volume/configmap, pkg/volume/secret, pkg/volume/projected,
pkg/volume/downwardapi; kubernetes pkg/fieldpath/fieldpath.go;
``ExtractResourceValueByContainerName`` in pkg/api/v1/resource/helpers.go;
``podFieldSelectorRuntimeValue`` in pkg/kubelet/kubelet_pods.go.
"""

import json
from base64 import b64decode
from collections.abc import Callable, Iterator, Mapping
from typing import Final

from kactors.api.meta import annotations_of, labels_of, name_of, namespace_of, uid_of
from kactors.api.objects import Object, field
from kactors.api.pods import all_containers
from kactors.api.quantity import milli_value, value
from kactors.interpreter import classes
from kactors.node.errors import VolumeNotReady
from kactors.node.pods.containers import every_container

Files = Mapping[str, bytes]


_WRITTEN: Final = ("projected", "configMap", "secret", "downwardAPI")
_SOURCES: Final = (("configMap", "configmaps", "name"), ("secret", "secrets", "secretName"))


@classes.frozen
class Reference:
    """A reference of a pod to an object, such as a ConfigMap.

    Attributes:
        resource: for instance ``configmaps``.
        name: the name, in the namespace of the pod if the resource is namespaced.
        optional: the pod does without it.
    """

    resource: str
    name: str
    optional: bool = False


@classes.frozen
class TokenWanted:
    """A service account token in a projected volume.

    Attributes:
        audience: the service that accepts the token; empty for the apiservers.
        seconds: the validity in seconds.
        path: the file.
    """

    audience: str
    seconds: int
    path: str


Find = Callable[[Reference], Object | None]
FindToken = Callable[[TokenWanted], str]


def as_mounted(pod: Object) -> Object:
    """Return a pod without the volumes that no container uses, which a kubelet ignores.

    Source: kubernetes pkg/kubelet/volumemanager/populator (processPodVolumes).
    """
    used = {
        use.get("name")
        for container in every_container(pod)
        for kind in ("volumeMounts", "volumeDevices")
        for use in container.get(kind) or ()
    }
    volumes = [volume for volume in pod["spec"].get("volumes") or () if volume.get("name") in used]
    return {**pod, "spec": {**pod["spec"], "volumes": volumes}}


def _sources(volume: Object) -> Iterator[Object]:
    """Yield the sources of a volume: itself, or its projected sources."""
    if "projected" in volume:
        yield from volume["projected"].get("sources") or ()
    else:
        yield volume


def _source_reference(source: Object) -> tuple[Reference, Object] | None:
    for kind, resource, name in _SOURCES:
        if kind in source:
            settings = source[kind]
            called = settings.get(name) or settings.get("name") or ""
            return Reference(resource, called, bool(settings.get("optional"))), settings
    return None


def references_of(pod: Object) -> tuple[Reference, ...]:
    """Return the ConfigMaps and Secrets in the volumes of a pod, each once."""
    references = {
        pair[0]: None
        for volume in pod["spec"].get("volumes") or ()
        for source in _sources(volume)
        if (pair := _source_reference(source)) is not None
    }
    return tuple(references)


def tokens_of(pod: Object) -> tuple[TokenWanted, ...]:
    """Return the tokens in the volumes of a pod."""
    return tuple(
        _token_request(source["serviceAccountToken"])
        for volume in pod["spec"].get("volumes") or ()
        for source in _sources(volume)
        if "serviceAccountToken" in source
    )


def certificate_sources(pod: Object) -> list[tuple[str, Object]]:
    """Return the sources of trust bundles and certificates, with the names of their volumes."""
    return [
        (volume["name"], source)
        for volume in pod["spec"].get("volumes") or ()
        for source in _sources(volume)
        if "clusterTrustBundle" in source or "podCertificate" in source
    ]


def _token_request(source: Object) -> TokenWanted:
    seconds = source.get("expirationSeconds") or 3600
    return TokenWanted(source.get("audience") or "", seconds, source["path"])


def is_written_by_cluster(volume: Object) -> bool:
    """Return whether the cluster provides the files of a volume, rather than containers."""
    return any(kind in volume for kind in _WRITTEN)


def needs_objects(pod: Object) -> bool:
    """Return whether the files in a pod's volumes may change while it is running."""
    claims = any("persistentVolumeClaim" in volume for volume in pod["spec"].get("volumes") or ())
    return claims or bool(references_of(pod) or tokens_of(pod) or certificate_sources(pod))


def volume_files(
    pod: Object,
    volume: Object,
    find: Find,
    token: FindToken,
    allocatable: Mapping[str, str] = frozendict(),
) -> Files:
    """Return the files of one volume: of ConfigMaps, Secrets, tokens and the pod itself.

    Volumes on a disk (emptyDir, hostPath, claims) are empty at first.

    Args:
        volume: the volume's entry in the pod's spec.
        find: returns the object of a reference, or ``None`` if it does not exist.
        allocatable: the allocatable resources of the node, which are the default limits.

    Raises:
        VolumeNotReady: an object, one of its keys, or a named container is missing.
    """
    files: dict[str, bytes] = {}
    for source in _sources(volume):
        pair = _source_reference(source)
        if pair is not None:
            files.update(_object_files(pod, *pair, find))
        elif "serviceAccountToken" in source:
            wanted = _token_request(source["serviceAccountToken"])
            files[wanted.path] = token(wanted).encode()
        elif "downwardAPI" in source:
            for item in source["downwardAPI"].get("items") or ():
                files[item["path"]] = _downward(pod, item, allocatable).encode()
    return files


def _downward(pod: Object, item: Object, allocatable: Mapping[str, str]) -> str:
    """Return the content of one file of a downward API volume."""
    if "fieldRef" in item:
        return pod_field(pod, item["fieldRef"]["fieldPath"])
    selector = item["resourceFieldRef"]
    wanted = selector["containerName"]
    if (container := container_named(pod, wanted)) is None:
        raise VolumeNotReady(f"container {wanted} not found")
    return resource_field(container, selector, default_limits(pod, allocatable))


def _object_files(pod: Object, reference: Reference, source: Object, find: Find) -> Files:
    obj = find(reference)
    if obj is None:
        if reference.optional:
            return {}
        kind = reference.resource.removesuffix("s")
        raise VolumeNotReady(f'{kind} "{reference.name}" not found in {namespace_of(pod)}')
    data: dict[str, bytes] = {}
    if reference.resource == "secrets":
        data |= {key: b64decode(text) for key, text in (obj.get("data") or {}).items()}
    else:
        data |= {key: text.encode() for key, text in (obj.get("data") or {}).items()}
        data |= {key: b64decode(text) for key, text in (obj.get("binaryData") or {}).items()}
    items = source.get("items")
    if not items:
        return data
    files = {}
    for item in items:
        if item["key"] in data:
            files[item["path"]] = data[item["key"]]
        elif not reference.optional:
            raise VolumeNotReady(f"{name_of(obj)} has no key {item['key']}")
    return files


def image_volumes(pod: Object, container: Object) -> tuple[Object, ...]:
    """Return the image volumes that a container mounts."""
    mounted = {mount["name"] for mount in container.get("volumeMounts") or ()}
    volumes = pod["spec"].get("volumes") or ()
    return tuple([volume for volume in volumes if "image" in volume and volume["name"] in mounted])


_MAPS: Final = ("metadata.labels", "metadata.annotations")


def pod_field(pod: Object, path: str) -> str:
    """Return a field of a pod as text, as the downward API provides it; empty if it is missing."""
    status: Object = pod.get("status") or {}
    known = {
        "metadata.name": name_of(pod),
        "metadata.namespace": namespace_of(pod),
        "metadata.uid": uid_of(pod),
        "spec.nodeName": field(pod, "spec", "nodeName", default=""),
        "spec.serviceAccountName": field(pod, "spec", "serviceAccountName", default=""),
        "status.hostIP": status.get("hostIP") or "",
        "status.hostIPs": ",".join(address["ip"] for address in status.get("hostIPs") or ()),
        "status.podIP": status.get("podIP") or "",
        "status.podIPs": ",".join(address["ip"] for address in status.get("podIPs") or ()),
    }
    if path in known:
        return str(known[path])
    values: Mapping[str, str]
    for name, values in zip(_MAPS, (labels_of(pod), annotations_of(pod)), strict=True):
        if path == name:
            lines = (
                f"{key}={json.dumps(values[key], ensure_ascii=False)}" for key in sorted(values)
            )
            return "\n".join(lines)
        prefix = f"{name}['"
        if path.startswith(prefix):
            return values.get(path[len(prefix) : -2], "")
    return ""


def container_named(pod: Object, name: str) -> Object | None:
    """Return the container that a ``resourceFieldRef`` names. Source: ``findContainerInPod``."""
    return next((spec for spec in all_containers(pod) if spec["name"] == name), None)


def default_limits(pod: Object, allocatable: Mapping[str, str]) -> Mapping[str, str]:
    """Return the limits that the downward API gives for containers that have none of their own."""
    return {**allocatable, **(field(pod, "spec", "resources", "limits") or {})}


def resource_field(container: Object, selector: Object, allocatable: Mapping[str, str]) -> str:
    """Return a container's request or limit in units of the divisor, rounded up.

    Args:
        container: the container that the selector refers to.
        selector: a ``ResourceFieldSelector``.
        allocatable: the allocatable resources of the node, which are the default limits.
    """
    kind, _, name = selector["resource"].partition(".")
    amounts = field(container, "resources", kind, default={}) or {}
    text = amounts.get(name)
    if text is None or not milli_value(text):
        text = allocatable.get(name, "0") if kind == "limits" else "0"
    divisor = str(selector.get("divisor") or "1")
    divisor = "1" if divisor == "0" else divisor
    measure = milli_value if name == "cpu" else value
    return str(-(-measure(text) // max(1, measure(divisor))))
