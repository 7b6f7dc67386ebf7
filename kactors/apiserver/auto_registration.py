"""APIServices of the groups that the apiserver itself serves, as ``kubectl get apiservices`` shows.

They change nothing: only those that name a Service lead elsewhere.

Source: ``pkg/controlplane/apiserver/aggregator.go``, ``cmd/kube-apiserver/app/aggregator.go``
and ``pkg/controlplane/controller/crdregistration`` of Kubernetes.
"""

from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Final

from kactors.api.codec import decode
from kactors.api.errors import AlreadyExists, ApiError, NotFound
from kactors.api.meta import labels_of, name_of
from kactors.api.objects import Object
from kactors.api.registry import REGISTRY
from kactors.api.releases import public_registry
from kactors.apiserver.authentication.user import LOOPBACK
from kactors.apiserver.cache.watchers import EVERYTHING
from kactors.apiserver.custom_resources import CustomResources
from kactors.apiserver.options import DeleteOptions
from kactors.apiserver.registry.deletion import delete
from kactors.apiserver.registry.object_store import ObjectStore
from kactors.apiserver.registry.write import Write
from kactors.apiserver.storage import ETCD_ERRORS
from kactors.runtime import Event, sleep

_RESOURCE: Final = REGISTRY.get("apiregistration.k8s.io", "v1", "apiservices")


#: Marks the objects that are kept here, and whether they are of a custom group.
_MANAGED: Final = "kube-aggregator.kubernetes.io/automanaged"
_BUILT_IN, _CUSTOM = "onstart", "true"


#: By group: its own priority, and that of each version.
_PRIORITIES: Final[Mapping[str, tuple[int, Mapping[str, int]]]] = {
    "": (18000, {"v1": 1}),
    "admissionregistration.k8s.io": (16700, {"v1": 15, "v1beta1": 12, "v1alpha1": 9}),
    "apiextensions.k8s.io": (16700, {"v1": 15}),
    "apps": (17800, {"v1": 15}),
    "authentication.k8s.io": (17700, {"v1": 15, "v1beta1": 9, "v1alpha1": 1}),
    "authorization.k8s.io": (17600, {"v1": 15}),
    "autoscaling": (17500, {"v1": 15, "v2": 30}),
    "batch": (17400, {"v1": 15}),
    "certificates.k8s.io": (17300, {"v1": 15, "v1beta1": 9, "v1alpha1": 1}),
    "coordination.k8s.io": (16500, {"v1": 15, "v1beta1": 13, "v1alpha2": 12}),
    "discovery.k8s.io": (16200, {"v1": 15}),
    "events.k8s.io": (17750, {"v1": 15}),
    "flowcontrol.apiserver.k8s.io": (16100, {"v1": 21}),
    "networking.k8s.io": (17200, {"v1": 15, "v1beta1": 9}),
    "node.k8s.io": (16300, {"v1": 15}),
    "policy": (17100, {"v1": 15}),
    "rbac.authorization.k8s.io": (17000, {"v1": 15}),
    "resource.k8s.io": (16200, {"v1": 21, "v1beta2": 15, "v1beta1": 9, "v1alpha3": 1}),
    "scheduling.k8s.io": (16600, {"v1": 15}),
    "storage.k8s.io": (16800, {"v1": 15, "v1beta1": 9, "v1alpha1": 1}),
    "storagemigration.k8s.io": (15800, {"v1": 15}),
}
_CUSTOM_PRIORITY: Final = (1000, 100)
_PAUSE_SECONDS: Final = 1.0


class LocalApiServices:
    """Maintains an APIService for each group version that the apiserver itself serves.

    Args:
        store: writes the objects.
        minor: the second number of the release.
        log: called with each log message.
    """

    def __init__(
        self, store: ObjectStore, custom: CustomResources, minor: int, log: Callable[[str], None]
    ) -> None:
        self._minor = minor
        self._store = store
        self._custom = custom
        self._log = log
        self._news = Event()

    def changed(self) -> None:
        """Signal that the definitions of custom resources have changed."""
        self._news.set()

    async def run(self) -> None:
        """Create missing and delete obsolete APIServices until cancelled."""
        while True:
            try:
                await self._sync_api_services()
            except (ApiError, *ETCD_ERRORS) as problem:
                self._log(f"the APIServices of local groups are not complete yet: {problem}")
                await sleep(_PAUSE_SECONDS)
                continue
            await self._news.wait()
            self._news = Event()

    async def _sync_api_services(self) -> None:
        wanted = self._wanted()
        cache = self._store.backend.cache_of(_RESOURCE)
        present = {entry.name: entry.object for entry in cache.select(EVERYTHING)}
        for name, obj in wanted.items():
            if name not in present:
                with suppress(AlreadyExists):  # another replica was faster
                    await self._store.create(Write(LOOPBACK, _RESOURCE, name=name), obj)
        for name, obj in present.items():
            if labels_of(obj).get(_MANAGED) == _CUSTOM and name not in wanted:
                with suppress(NotFound):
                    write = Write(LOOPBACK, _RESOURCE, name=name)
                    await delete(self._store, write, DeleteOptions())

    def _wanted(self) -> dict[str, Object]:
        """Return the APIServices of all served group versions by name."""
        services, served = {}, public_registry(self._minor)
        for group, (priority, versions) in _PRIORITIES.items():
            for version, version_priority in versions.items():
                if served.has_version(group, version):
                    service = _api_service(group, version, (priority, version_priority), _BUILT_IN)
                    services[name_of(service)] = service
        for body in self._custom.definitions():
            spec = decode(body)["spec"]
            for version in spec["versions"]:
                if version.get("served"):
                    priorities = _CUSTOM_PRIORITY
                    service = _api_service(spec["group"], version["name"], priorities, _CUSTOM)
                    services.setdefault(name_of(service), service)
        return services


def _api_service(group: str, version: str, priorities: tuple[int, int], managed: str) -> Object:
    of_group, of_version = priorities
    spec = {"version": version, "groupPriorityMinimum": of_group, "versionPriority": of_version}
    return {
        "apiVersion": _RESOURCE.api_version,
        "kind": _RESOURCE.kind,
        "metadata": {"name": f"{version}.{group}", "labels": {_MANAGED: managed}},
        "spec": {"group": group, **spec} if group else spec,
    }
