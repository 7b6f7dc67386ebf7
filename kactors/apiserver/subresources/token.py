"""The subresource ``token`` of service accounts, which issues tokens with an expiry time.

Source: ``pkg/registry/core/serviceaccount/storage/token.go`` of Kubernetes.
"""

from typing import Final

from kactors.api.errors import BadRequest, Conflict, Invalid, NotFound
from kactors.api.field_errors import FieldError, invalid
from kactors.api.meta import uid_of
from kactors.api.objects import Object, field
from kactors.api.times import format_time
from kactors.apiserver.admission.plugin import Operation
from kactors.apiserver.admission.service_account import TOKEN_SECONDS
from kactors.apiserver.authentication.tokens import (
    BoundObject,
    ServiceAccountClaims,
    TokenAuthority,
)
from kactors.apiserver.handlers.get import read
from kactors.apiserver.registry.object_store import ObjectStore
from kactors.apiserver.registry.write import Write

_SECOND_NS: Final = 10**9
_GROUP: Final = "authentication.k8s.io"
DEFAULT_SECONDS: Final = 3600
_LEAST_SECONDS: Final = 600
_YEAR_SECONDS: Final = 365 * 24 * 3600
_MOST_SECONDS: Final = 1 << 32
#: Annotates the audit events of a request for a token with the token's id.
_ISSUED: Final = "authentication.kubernetes.io/issued-credential-id"
_BOUND_RESOURCES: Final = {"Pod": "pods", "Secret": "secrets", "Node": "nodes"}


async def create_token(
    store: ObjectStore, write: Write, request: Object, authority: TokenAuthority
) -> Object:
    """Return a ``TokenRequest`` whose status contains a new token for the service account.

    Raises:
        NotFound: the service account, or the object to bind the token to, does not exist.
        Conflict: the object to bind the token to has another UID.
        Invalid, BadRequest: the request is malformed.
    """
    metadata: Object = request.get("metadata") or {}
    _check_identity(write, metadata)
    account = (await read(store.backend, write.resource, write.namespace, write.name)).object
    if metadata.get("uid", uid_of(account)) != uid_of(account):
        raise Conflict(
            "TokenRequest",
            write.name,
            f"the UID in the token request ({metadata['uid']}) does not match the UID of the "
            f"service account ({uid_of(account)})",
            group=_GROUP,
        )
    request.setdefault("spec", {}).setdefault("expirationSeconds", DEFAULT_SECONDS)
    admission = write.admission(Operation.CREATE, request, None)
    await store.admission.admit(admission)
    # A webhook may have changed or removed these.
    spec = request.setdefault("spec", {})
    seconds = spec.setdefault("expirationSeconds", DEFAULT_SECONDS)
    audiences = spec.get("audiences") or [authority.issuer]
    if faults := _expiration_errors(seconds):
        raise Invalid("TokenRequest", "", faults, group=_GROUP)
    await store.admission.validate(admission)
    bound, node = await _bound(store, write, spec.get("boundObjectRef"))
    now_s = store.backend.wall_ns() // _SECOND_NS
    # The token that every pod gets outlasts its announced end, for programs that never reload it.
    is_mounted = seconds == TOKEN_SECONDS and bound is not None and bound.kind == "Pod"
    lifetime = _YEAR_SECONDS if is_mounted and audiences == [authority.issuer] else seconds
    claims = ServiceAccountClaims(
        write.namespace,
        write.name,
        uid_of(account),
        now_s + lifetime,
        tuple(audiences),
        bound,
        store.backend.uid(),
        node,
    )
    if write.notes is not None:
        write.notes.add(_ISSUED, f"JTI={claims.id}")
    return {
        "kind": "TokenRequest",
        "apiVersion": f"{_GROUP}/v1",
        "metadata": {
            **metadata,
            "name": write.name,
            "namespace": write.namespace,
            "uid": uid_of(account),
            "creationTimestamp": format_time(now_s * _SECOND_NS),
        },
        "spec": {"boundObjectRef": None, **spec, "audiences": audiences},
        "status": {
            "token": authority.for_service_account(claims, now_s=now_s),
            "expirationTimestamp": format_time((now_s + seconds) * _SECOND_NS),
        },
    }


def _check_identity(write: Write, metadata: Object) -> None:
    """Raise `Invalid` if a request names another service account than its path."""
    for part, wanted in (("name", write.name), ("namespace", write.namespace)):
        if (value := metadata.get(part)) and value != wanted:
            detail = f"must match the service account {part} if specified"
            fault = invalid(f"metadata.{part}", value, detail)
            raise Invalid("TokenRequest", write.name, [fault], group=_GROUP)


def _expiration_errors(seconds: int) -> list[FieldError]:
    path = "spec.expirationSeconds"
    if seconds < _LEAST_SECONDS:
        return [invalid(path, seconds, "may not specify a duration less than 10 minutes")]
    if seconds > _MOST_SECONDS:
        return [invalid(path, seconds, "may not specify a duration larger than 2^32 seconds")]
    return []


async def _bound(
    store: ObjectStore, write: Write, ref: Object | None
) -> tuple[BoundObject | None, BoundObject | None]:
    """Return the object to bind a token to, and the node of a pod; None for either without one."""
    if not ref:
        return None, None
    kind, name, uid = ref.get("kind", ""), ref.get("name", ""), ref.get("uid", "")
    group, _, version = str(ref.get("apiVersion") or "").rpartition("/")
    if group or kind not in _BOUND_RESOURCES:
        raise BadRequest(f"cannot bind token to object of type {group}/{version}, Kind={kind}")
    if not name:
        raise BadRequest("the bound object reference must have a name")
    backend = store.backend
    resource = backend.registry.get("", "v1", _BOUND_RESOURCES[kind])
    namespace = write.namespace if resource.namespaced else ""
    bound = await backend.find(resource, namespace, name)
    if bound is None:
        raise NotFound(resource.plural, name)
    if kind == "Pod" and field(bound, "spec", "serviceAccountName") != write.name:
        raise BadRequest(
            f'cannot bind token for serviceaccount "{write.name}" to pod running with different '
            "serviceaccount name."
        )
    if uid and uid != uid_of(bound):
        raise Conflict(
            kind,
            name,
            f"the UID in the bound object reference ({uid}) does not match the UID in record. The "
            "object might have been deleted and then recreated",
        )
    node = field(bound, "spec", "nodeName") if kind == "Pod" else None
    if not node:
        return BoundObject(kind, name, uid_of(bound)), None
    its_node = await backend.find(backend.registry.get("", "v1", "nodes"), "", node)
    node_uid = "" if its_node is None else uid_of(its_node)
    return BoundObject(kind, name, uid_of(bound)), BoundObject("Node", node, node_uid)
