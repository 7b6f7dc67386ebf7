"""Answers the requests of one run of helm: discovery, the release's history, and ``lookup``."""

import json
import re
from base64 import b64encode
from collections.abc import Iterable, Sequence
from typing import Final, NamedTuple
from urllib.parse import unquote

from kactors.api.meta import name_of, namespace_of
from kactors.api.objects import Object, field
from kactors.api.registry import REGISTRY
from kactors.api.releases import full_version, minor_of, public_registry
from kactors.api.resource import Resource
from kactors.apiserver.http import discovery
from kactors.scenario.charts.storage import present_objects, stored_objects
from kactors.scenario.manifest_rendering import ChartOptions

_PATH: Final = re.compile(
    r"/(?:api|apis/(?P<group>[^/]+))/(?P<version>[^/]+)"
    r"(?:(?:/namespaces/(?P<namespace>[^/]+))?/(?P<plural>[^/]+)(?:/(?P<name>[^/]+))?)?"
)
_AGGREGATED: Final = re.compile(r"g=apidiscovery\.k8s\.io;v=(\w+)")
_TYPE: Final = re.compile(r"(?:([a-z0-9.-]+)/)?([a-z0-9-]+)(?:/([\w-]+))?")
#: The ending of the plural of a kind that is not built in.
_STAND_IN: Final = "-objects"


class Lookup(NamedTuple):
    """A call of ``lookup`` with the objects that it found; the name is empty for a list."""

    kind: str
    namespace: str
    name: str
    objects: Sequence[Object]

    def __str__(self) -> str:
        return f"{self.kind} {self.name}" if self.name else f"all objects of the kind {self.kind}"


def type_of(obj: Object) -> str:
    """Return the API version and the kind of an object, as ``.Capabilities`` has them."""
    return f"{obj['apiVersion']}/{obj['kind']}"


class RenderingApi:
    """The read-only API of a cluster that has the definitions and installed objects of options.

    ``helm upgrade`` discovers the API once for ``.Capabilities``. After rendering, it does so again
    to check the kinds and the owners of all objects. Those checks are left to the simulation, so
    from then on the API has just the kinds of the chart, and no objects.

    Source: helm pkg/action/upgrade.go, ``prepareUpgrade`` and ``performUpgrade``.

    Args:
        types: the types that the chart is expected to render; see `type_of`.
        is_empty: whether ``lookup`` finds nothing at all.
    """

    def __init__(
        self, options: ChartOptions, types: Iterable[str] = (), *, is_empty: bool = False
    ) -> None:
        self.lookups: list[Lookup] = []
        self._options, self._is_empty = options, is_empty
        self._namespace = options.namespace or "default"
        self._minor = minor_of(options.kubernetes)
        self._discoveries = 0
        self._served = self._extended(public_registry(self._minor).served(), options.definitions)
        expected = dict.fromkeys(("v1/Secret", *map(type_of, options.installed), *types))
        self._all = self._extended(self._served, expected)
        # Helm repeats the later discovery twice for each object, so it should be short.
        self._expected = [r for r in self._all if f"{r.api_version}/{r.kind}" in expected]

    @property
    def has_rendered(self) -> bool:
        """True once helm has begun to check the rendered objects."""
        return self._discoveries > 1

    def answer(self, target: str, accept: str) -> Object | None:
        """Return the document at a path with its query; None if there is none."""
        path, _, query = target.partition("?")
        if path == "/version":
            # Without our suffix, whose plus sign is invalid in labels and tags of images.
            release = {"gitVersion": f"v{full_version(self._minor)}"}
            return discovery.version_info(self._minor) | release
        # The lookup of an unknown kind asks for /api or /api/NAME, too, but without a timeout.
        is_discovery = query.startswith("timeout=")
        if is_discovery and path in {"/api", "/apis"}:
            return self._groups(accept, core=path == "/api")
        if "owner%3Dhelm" in query:
            return {"apiVersion": "v1", "kind": "SecretList", "items": [self._first_revision()]}
        if not (match := _PATH.fullmatch(path)):
            return None
        group, version, namespace, plural, name = map(unquote, match.groups(""))
        if not plural:
            return self._resources(group, version) if is_discovery else None
        for resource in () if self.has_rendered or self._is_empty else self._all:
            if (resource.group, resource.version, resource.plural) == (group, version, plural):
                return self._look_up(resource, namespace, name)
        return None

    def _groups(self, accept: str, *, core: bool) -> Object:
        self._discoveries += core
        resources = self._expected if self.has_rendered else self._served
        if match := _AGGREGATED.search(accept):
            version = {"apiVersion": f"apidiscovery.k8s.io/{match[1]}"}
            return discovery.aggregated(resources, core=core) | version
        return discovery.versions("") if core else discovery.group_list(resources)

    def _resources(self, group: str, version: str) -> Object:
        """Return the resources of a version, even of an unknown one, for which lookups would fail.

        Source: helm pkg/engine/lookup_func.go, ``getAPIResourceForGVK``.
        """
        if document := discovery.resource_list(self._all, group, version):
            return document
        self.lookups.append(Lookup("objects of", "", f"{group}/{version}".lstrip("/"), ()))
        return {"kind": "APIResourceList", "resources": []}

    def _look_up(self, resource: Resource, namespace: str, name: str) -> Object | None:
        installed, kubernetes = present_objects(self._options), self._options.kubernetes
        objects = [
            obj
            for obj in stored_objects(resource, installed, self._namespace, kubernetes)
            if namespace in ("", namespace_of(obj)) and name in ("", name_of(obj))
        ]
        # Only lists span namespaces. The scope of a stand-in is a guess.
        if name and not namespace and resource.namespaced and _STAND_IN not in resource.plural:
            objects = []
        self.lookups.append(Lookup(resource.kind, namespace, name, objects))
        if name:
            return next(iter(objects), None)
        kind = resource.list_kind
        return {"apiVersion": resource.api_version, "kind": kind, "metadata": {}, "items": objects}

    def _extended(self, resources: Sequence[Resource], types: Iterable[str]) -> list[Resource]:
        """Return resources with a stand-in for each further type, or API version without a kind."""
        by_type = {(known.group, known.version, known.kind): known for known in resources}
        cluster_scoped = [
            (field(obj, "spec", "group"), field(obj, "spec", "names", "kind"))
            for obj in self._options.installed
            if field(obj, "spec", "scope") == "Cluster"
        ]
        for match in filter(None, map(_TYPE.fullmatch, dict.fromkeys(types))):
            group, version, kind = match.groups("")
            kind = kind or "Unknown"  # client-go takes a version without resources for a failure
            if (group, version, kind) not in by_type:
                model = REGISTRY.by_name("nodes" if (group, kind) in cluster_scoped else "secrets")
                by_type[group, version, kind] = Resource(
                    kind=kind,
                    group=group,
                    version=version,
                    plural=kind.lower() + _STAND_IN,
                    strategy=model.strategy,
                )
        return list(by_type.values())

    def _first_revision(self) -> Object:
        """Return the smallest record from which Helm upgrades.

        Source: helm pkg/storage/driver/util.go, ``decodeRelease``.
        """
        name = self._options.release
        record = {
            "name": name,
            "namespace": self._namespace,
            "version": 1,
            "info": {"status": "deployed"},
            "chart": {"metadata": {"name": name}},
        }
        return {"data": {"release": b64encode(b64encode(json.dumps(record).encode())).decode()}}
