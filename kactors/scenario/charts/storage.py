"""The objects that ``lookup`` finds: those of any cluster and the installed ones, as stored."""

import json
from collections.abc import Iterator, Sequence
from contextlib import suppress
from functools import lru_cache
from hashlib import sha256
from typing import Final
from uuid import UUID  # noqa: TID251 - only for its format

from kactors.api.errors import ApiError, UnknownKind
from kactors.api.meta import name_of, namespace_of
from kactors.api.objects import Object, core_object, deep_copy, field
from kactors.api.releases import minor_of, public_registry
from kactors.api.resource import Resource
from kactors.api.schema.conform import conform
from kactors.api.volume_binding import default_storage_class as default_class_of
from kactors.client.rest import Client
from kactors.cluster.builtin_manifests import DEFAULT_STORAGE_CLASS, default_storage_class
from kactors.cluster.dns import dns_service
from kactors.cluster.manifests import located
from kactors.cluster.simulated import SimulatedCluster
from kactors.cluster.topology import OPTIONAL, NodePool, Topology
from kactors.scenario.manifest_rendering import ChartOptions

#: A new cluster has none of these.
_INITIALLY_ABSENT: Final = ("PersistentVolumeClaim", "CustomResourceDefinition")
_ANY_SCHEMA: Final = {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
#: The kinds from whose objects admission takes defaults.
_CLASSES: Final = {"PersistentVolumeClaim": "StorageClass", "Ingress": "IngressClass"}
#: Two in each zone, as in the smallest cluster of a check.
_NODES: Final = 6
_CREATED: Final = {"creationTimestamp": "2026-01-01T00:00:00Z", "resourceVersion": "1"}


def present_objects(options: ChartOptions) -> list[Object]:
    """Return the objects of a cluster and the installed ones, with one default StorageClass."""

    def is_default(obj: Object) -> bool:
        is_valid = isinstance(obj["metadata"].get("annotations"), dict)
        return obj["kind"] == "StorageClass" and is_valid and bool(default_class_of([obj]))

    objects = [*options.cluster, *options.installed]
    defaults = [default_storage_class(DEFAULT_STORAGE_CLASS), *filter(is_default, objects)]
    return [defaults[-1], *(obj for obj in objects if not is_default(obj))]


def stored_objects(
    resource: Resource, installed: Sequence[Object], namespace: str, kubernetes: str
) -> list[Object]:
    """Return all objects of a resource, which must not be changed.

    Custom resources, and invalid objects, which the check reports, only get a uid and a status.

    Args:
        installed: objects of any kind, with their namespaces.
        namespace: that of the release.
    """
    given = [
        obj
        for obj in installed
        if (obj["apiVersion"].rpartition("/")[0], obj["kind"]) == (resource.group, resource.kind)
    ]
    objects = {_key_of(obj): {"status": {}, **obj} for obj in given}
    is_built_in = public_registry(minor_of(kubernetes)).has_version(
        resource.group, resource.version
    )
    # The nodes of a dump have been stored before, and are the only ones.
    is_settled = resource.kind == "Node" if given else resource.kind in _INITIALLY_ABSENT
    if is_built_in and resource.kind == "Secret":  # most lookups, which need not start a cluster
        for obj in given:
            with suppress(ApiError):
                secret = conform(resource.schema, deep_copy(obj), minor_of(kubernetes)).obj
                resource.strategy.default(secret)
                objects[_key_of(obj)] = secret | {"metadata": secret["metadata"] | _CREATED}
    elif is_built_in and not is_settled:
        classes = [obj for obj in installed if obj["kind"] == _CLASSES.get(resource.kind)]
        text = json.dumps([*classes, *map(_without_schemas, given)], default=str)
        for obj in _through_api_server(
            resource.api_version, resource.kind, text, namespace, kubernetes
        ):
            key = _key_of(obj)
            is_crd = resource.kind == "CustomResourceDefinition" and key in objects
            objects[key] = obj | {"spec": obj["spec"] | objects[key]["spec"]} if is_crd else obj
    return [_with_uid(objects[key]) for key in sorted(objects)]


def _key_of(obj: Object) -> tuple[str, str]:
    return str(namespace_of(obj)), name_of(obj)


def _with_uid(obj: Object) -> Object:
    """Return an object with a uid that is the same in the installation and in each upgrade."""
    uid = UUID(bytes=sha256(repr((obj["kind"], _key_of(obj))).encode()).digest()[:16], version=4)
    return obj | {"metadata": obj["metadata"] | {"uid": str(uid)}}


def _without_schemas(obj: Object) -> Object:
    """Return a CRD with open schemas, because the validation of its own can take seconds."""
    versions = field(obj, "spec", "versions")
    if obj["kind"] != "CustomResourceDefinition" or not isinstance(versions, list):
        return obj
    schema = {"schema": {"openAPIV3Schema": _ANY_SCHEMA}, "selectableFields": None}
    versions = [version | schema for version in versions if isinstance(version, dict)]
    return obj | {"spec": obj["spec"] | {"versions": versions}}


@lru_cache(maxsize=32)  # the search for values renders many times
def _through_api_server(
    api_version: str, kind: str, manifests: str, namespace: str, kubernetes: str
) -> Sequence[Object]:
    """Create the objects of a JSON list in a new cluster, and return all of their kind.

    A cluster for each kind is cheaper than one with the whole release, since charts look up few
    kinds, and no webhook, quota or policy of the release gets in the way.
    """
    given = [obj for obj in json.loads(manifests) if isinstance(namespace_of(obj), str)]
    pools, without = ((NodePool(count=_NODES),), ()) if kind == "Node" else ((), OPTIONAL)
    topology = Topology(
        masters=1, pools=pools, without=without, detail="fast", kubernetes=kubernetes
    )

    async def store(client: Client) -> Sequence[Object]:
        names = dict.fromkeys([namespace, *(_key_of(obj)[0] or namespace for obj in given)])
        namespaces = [core_object("Namespace", name) for name in names]
        usual = [obj for obj in _usual_objects(cluster, namespace) if obj["kind"] == kind]
        for obj in (*given, *namespaces) if kind == "Namespace" else (*namespaces, *given, *usual):
            with suppress(ApiError, UnknownKind):
                objects, manifest = await located(client, obj)
                await objects.create(manifest)
        type_meta = {"apiVersion": api_version, "kind": kind}
        with suppress(ApiError, UnknownKind):  # reviews, for example, cannot be listed
            objects, _ = await located(client, {**type_meta, "metadata": {}})
            return [type_meta | obj for obj in (await objects.list()).items]
        return ()

    with SimulatedCluster(topology, 0) as cluster:
        cluster.wait_until_ready()
        return cluster.call(store)


def _usual_objects(cluster: SimulatedCluster, namespace: str) -> Iterator[Object]:
    """Yield what controllers and add-ons create in any cluster; running them takes much longer."""
    signing = cluster.blueprint.signing
    assert signing is not None, "simulated clusters have an authority"
    yield dns_service()
    for name in dict.fromkeys((namespace, "default", "kube-public", "kube-system")):
        yield core_object("ServiceAccount", "default", namespace=name)
        root = core_object("ConfigMap", "kube-root-ca.crt", namespace=name)
        yield root | {"data": {"ca.crt": signing.pem}}
