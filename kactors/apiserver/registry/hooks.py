"""Additional behaviour of single kinds: leases of Events, and checks of ResourceClaims."""

from typing import Final

from kactors.api.errors import Invalid
from kactors.api.field_errors import forbidden
from kactors.api.kinds.core import NAMESPACE
from kactors.api.meta import labels_of, name_of
from kactors.api.objects import Object, field
from kactors.apiserver.backend import Backend
from kactors.apiserver.registry.write import KindHooks, Write
from kactors.etcd.client import EtcdClient
from kactors.interpreter import classes
from kactors.runtime import Lock, current_time

# Admin access to devices: for claims in namespaces that have the label for it.
#
# Source: kubernetes pkg/registry/resource/utils.go.

#: The resources of which it is asked, each with its group.
DEVICE_CLAIMS: Final = (
    ("resource.k8s.io", "resourceclaims"),
    ("resource.k8s.io", "resourceclaimtemplates"),
)


_LABEL: Final = "resource.kubernetes.io/admin-access"
_SPECS: Final = {"ResourceClaim": ("spec",), "ResourceClaimTemplate": ("spec", "spec")}


@classes.frozen
class AdminAccess(KindHooks):
    """Checks the admin access of new ResourceClaims and templates, and of a claim's status.

    Attributes:
        backend: provides the namespaces.
    """

    backend: Backend

    async def check(self, write: Write, new: Object, old: Object | None) -> None:
        """Check one of these objects.

        Raises:
            Invalid: the object requests admin access, which its namespace does not allow.
        """
        resource = write.resource
        if old is None:
            requests = field(new, *_SPECS[resource.kind], "devices", "requests", default=())
            wanted = [(request.get("exactly") or {}).get("adminAccess") for request in requests]
            path = "spec.devices.requests"
        elif write.subresource == "status" and not any(_admin_access_flags(old)):
            wanted, path = _admin_access_flags(new), "status.allocation.devices.results"
        else:
            return
        if not any(wanted):
            return
        namespace = await self.backend.find(NAMESPACE, "", write.namespace)
        if namespace is None or labels_of(namespace).get(_LABEL) != "true":
            detail = (
                f"admin access to devices requires the `{_LABEL}: true` label on the containing "
                "namespace"
            )
            error = forbidden(f"{path}[{wanted.index(True)}].adminAccess", detail)
            raise Invalid(resource.kind, name_of(new), [error], group=resource.group)


def _admin_access_flags(claim: Object) -> list[bool | None]:
    results = field(claim, "status", "allocation", "devices", "results", default=())
    return [result.get("adminAccess") for result in results]


#: Objects created within this time share a lease.
REUSE_SECONDS: Final = 60.0


#: Maximum share by which a short time to live is extended.
_REUSE_SHARE: Final = 0.05
_OBJECTS_MAX: Final = 1000


@classes.define
class _Lease:
    id: int
    expires: float
    objects: int = 0


class EventLeases(KindHooks):
    """Provides the etcd leases with which Events expire.

    A lease serves many objects, so that etcd has not one for each: an object created within a
    minute of the last lease shares that one, up to a number of objects. It lives a little longer
    than requested.

    Source: ``staging/src/k8s.io/apiserver/pkg/storage/etcd3/lease_manager.go`` of Kubernetes.

    Args:
        etcd: the client that grants the leases.
        seconds: the lifetime of an Event after its last write.
    """

    def __init__(self, etcd: EtcdClient, seconds: int = 3600) -> None:
        self._etcd = etcd
        self._seconds = seconds
        self._latest: dict[int, _Lease] = {}
        self._lock = Lock()

    async def lease(self) -> int:
        """Return the lease for an Event."""
        return await self.lease_for(self._seconds)

    async def lease_for(self, seconds: int) -> int:
        """Return a lease that lasts for ``seconds``, or slightly longer.

        Raises:
            ClusterUnavailable, OutcomeUnknown: etcd did not grant a lease.
        """
        lease = self._usable(seconds)
        if lease is None:
            async with self._lock:  # or a burst of objects would get a lease each
                lease = self._usable(seconds)
                if lease is None:
                    lease = self._latest[seconds] = await self._grant_lease(seconds)
        lease.objects += 1
        return lease.id

    def _usable(self, seconds: int) -> _Lease | None:
        """Return the latest lease, or None if it expires too early or has too many keys."""
        lease = self._latest.get(seconds)
        if lease is None or lease.objects >= _OBJECTS_MAX:
            return None
        return None if lease.expires < current_time() + seconds else lease

    async def _grant_lease(self, seconds: int) -> _Lease:
        extra = min(REUSE_SECONDS, seconds * _REUSE_SHARE)
        asked_at = current_time()
        answer = await self._etcd.grant(seconds + round(extra))
        return _Lease(answer.id, asked_at + answer.ttl)
