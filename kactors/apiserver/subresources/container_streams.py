"""Connects a user to a container through its node: logs, commands, ports.

Source: ``pkg/registry/core/pod/strategy.go`` of Kubernetes, `LogLocation` and `streamLocation`.
"""

from collections.abc import Iterable
from typing import Final

from kactors.api.codec import encode
from kactors.api.errors import BadRequest, Invalid
from kactors.api.field_errors import forbidden, invalid
from kactors.api.meta import name_of, uid_of
from kactors.api.objects import Object, field
from kactors.api.requests import ApiResponse
from kactors.api.resource import Resource
from kactors.apiserver.backend import Backend
from kactors.apiserver.handlers.get import read
from kactors.apiserver.options import Query

#: Subresources of pods that lead to a container.
CONNECTIONS: Final = ("attach", "exec", "log", "portforward")
_LEAST: Final = {"tailLines": 0, "limitBytes": 1, "sinceSeconds": 1}
_KINDS: Final = ("containers", "initContainers", "ephemeralContainers")


async def connect(
    backend: Backend, resource: Resource, pod_key: tuple[str, str], subresource: str, query: Query
) -> ApiResponse:
    """Return the node, UID and container for a connection to a pod.

    The node of an unscheduled pod is empty; only its logs can be requested, which are empty as
    well.

    Args:
        backend: provides the objects.
        resource: the resource ``pods``.
        pod_key: the namespace and name of the pod.
        subresource: one of `CONNECTIONS`.
        query: may contain the name of the container.

    Raises:
        NotFound: the pod does not exist.
        BadRequest: the container does not exist, or the pod is not on a node yet.
    """
    if subresource == "log":
        check_log_options(pod_key[1], query)
    pod = (await read(backend, resource, *pod_key)).object
    node = field(pod, "spec", "nodeName", default="")
    container = ""
    if subresource != "portforward":
        container = _container_of(pod, query.get("container", ""))
    if not node and subresource != "log":
        raise BadRequest(f"pod {name_of(pod)} does not have a host assigned")
    target = {"node": node, "uid": uid_of(pod), "container": container}
    return ApiResponse(200, encode(target))


def check_log_options(pod: str, query: Query) -> None:
    """Raise `Invalid` for log options that are out of range."""
    faults = []
    for name, least in _LEAST.items():
        text = query.get(name, "")
        if text.removeprefix("-").isdecimal() and int(text) < least:
            detail = "must be greater than or equal to 0" if not least else "must be greater than 0"
            faults.append(invalid(name, int(text), detail))
    if query.get("sinceSeconds") and query.get("sinceTime"):
        detail = "at most one of `sinceTime` or `sinceSeconds` may be specified"
        faults = [fault for fault in faults if fault.field != "sinceSeconds"]
        faults.append(forbidden("[]", detail))
    if faults:
        raise Invalid("PodLogOptions", pod, faults)


def _container_names(containers: Iterable[Object]) -> list[str]:
    return [spec["name"] for spec in containers]


def _container_of(pod: Object, wanted: str) -> str:
    """Return the requested container; by default the only one."""
    by_kind = [_container_names(field(pod, "spec", kind, default=())) for kind in _KINDS]
    if wanted:
        if not any(wanted in names for names in by_kind):
            raise BadRequest(f"container {wanted} is not valid for pod {name_of(pod)}")
        return wanted
    names, initial, ephemeral = by_kind
    if len(names) == 1:
        return names[0]
    raise BadRequest(
        f"a container name must be specified for pod {name_of(pod)}, "
        f"choose one of: [{' '.join(initial + names + ephemeral)}]"
    )
