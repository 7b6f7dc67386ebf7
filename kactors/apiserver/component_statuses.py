"""ComponentStatuses: the health of the control plane, checked at each request.

Etcd is healthy if it returns its revision. The scheduler and the controller manager are healthy
while one of their replicas renews its lease; upstream's apiserver requests their ``/healthz``
instead.

Source: ``pkg/registry/core/componentstatus/rest.go`` of Kubernetes.
"""

from typing import Final

from kactors.api.codec import encode
from kactors.api.errors import ApiError, NotFound
from kactors.api.objects import Object, field
from kactors.api.requests import ApiRequest, ApiResponse, StoredObject
from kactors.api.times import parse_time
from kactors.apiserver.backend import Backend
from kactors.apiserver.cache.watch_cache import check_fields
from kactors.apiserver.errors import UnknownMethod
from kactors.apiserver.options import ListOptions
from kactors.apiserver.storage import ETCD_ERRORS
from kactors.interpreter import classes

_PLURAL: Final = "componentstatuses"
_LEASED: Final = {"controller-manager": "kube-controller-manager", "scheduler": "kube-scheduler"}
_ETCD: Final = "etcd-0"
_DEFAULT_SECONDS: Final = 15


@classes.frozen
class ComponentStatuses:
    """Handles requests for ComponentStatuses.

    Attributes:
        backend: provides etcd and the watch caches.
    """

    backend: Backend

    async def answer(self, request: ApiRequest) -> ApiResponse | None:
        """Handle a request for ComponentStatuses; return ``None`` for other requests.

        Raises:
            NotFound: there is no such component.
            UnknownMethod: the request is not a read.
        """
        if (request.group, request.resource) != ("", _PLURAL):
            return None
        if request.verb == "list":
            statuses = [await self._component_status(name) for name in (*_LEASED, _ETCD)]
            options = ListOptions.parse(request.query)
            resource = self.backend.registry.get("", "v1", _PLURAL)
            check_fields(resource, options.fields)
            statuses = [
                status
                for status in statuses
                if options.labels.matches({})
                and options.fields.matches_object(status, resource.field_labels)
            ]
            return ApiResponse(
                200, items=tuple(StoredObject(encode(status), 0) for status in statuses)
            )
        if request.verb != "get":
            raise UnknownMethod
        if request.name not in {*_LEASED, _ETCD}:
            raise NotFound(_PLURAL, request.name)
        return ApiResponse(200, encode(await self._component_status(request.name)))

    async def _component_status(self, name: str) -> Object:
        problem = await self._problem(name)
        condition = {
            "type": "Healthy",
            "status": "False" if problem else "True",
            "message": problem or "ok",
        }
        return {
            "kind": "ComponentStatus",
            "apiVersion": "v1",
            "metadata": {"name": name},
            "conditions": [condition],
        }

    async def _problem(self, name: str) -> str:
        """Return why a component is unhealthy; empty if it is healthy."""
        if name == _ETCD:
            try:
                await self.backend.storage.current_revision()
            except (ApiError, *ETCD_ERRORS) as problem:
                return str(problem)
            return ""
        leases = self.backend.registry.get("coordination.k8s.io", "v1", "leases")
        lease = self.backend.cached(leases, "kube-system", _LEASED[name])
        renewed = field(lease or {}, "spec", "renewTime")
        if not renewed:
            return "no replica has taken its lease"
        seconds = field(lease or {}, "spec", "leaseDurationSeconds", default=_DEFAULT_SECONDS)
        if self.backend.wall_ns() > parse_time(renewed) + seconds * 10**9:
            return f"no replica has renewed its lease since {renewed}"
        return ""
