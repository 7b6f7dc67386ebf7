"""API discovery: the groups, versions and resources that the apiserver serves.

There are two formats: a single document for all groups (``APIGroupDiscoveryList``), and the older
format with one document for each group and version.

Source: ``staging/src/k8s.io/apiserver/pkg/endpoints/discovery`` of Kubernetes;
``staging/src/k8s.io/kube-aggregator/pkg/apiserver/handler_discovery.go`` of Kubernetes.
"""

import base64
import hashlib
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Final, NamedTuple

from kactors import __version__
from kactors.actors.actor import Actor
from kactors.api.codec import decode
from kactors.api.objects import Object
from kactors.api.registry import GroupVersion, group_versions
from kactors.api.releases import full_version
from kactors.api.resource import Resource
from kactors.apiserver.http.config import HttpFrontConfig
from kactors.apiserver.messages import ExtensionKinds
from kactors.system import platforms

#: The parameters of the media type of the aggregated document, as clients send them in ``Accept``.
AGGREGATED: Final = ";g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList"


def root(resources: Iterable[Resource]) -> Object:
    """Return the document at ``/``, a list of paths."""
    paths = {
        "/api",
        "/api/v1",
        "/apis",
        "/healthz",
        "/livez",
        "/metrics",
        "/metrics/slis",
        "/openapi/v2",
        "/openapi/v3",
        "/readyz",
        "/version",
    }
    for group_version in group_versions(resources):
        if group_version.group:
            paths |= {f"/apis/{group_version.group}", f"/apis/{group_version.name}"}
    return {"paths": sorted(paths)}


def versions(address: str) -> Object:
    """Return the document at ``/api``, the versions of the core group."""
    return {
        "kind": "APIVersions",
        "versions": ["v1"],
        "serverAddressByClientCIDRs": [{"clientCIDR": "0.0.0.0/0", "serverAddress": address}],
    }


def _versions_of(resources: Iterable[Resource]) -> dict[str, list[GroupVersion]]:
    """Return the versions of each group, in order of preference."""
    by_group: dict[str, list[GroupVersion]] = {}
    for group_version in group_versions(resources):
        by_group.setdefault(group_version.group, []).append(group_version)
    return by_group


def _api_group(name: str, of: Iterable[GroupVersion]) -> Object:
    versions = [
        {"groupVersion": group_version.name, "version": group_version.version}
        for group_version in of
    ]
    return {"name": name, "versions": versions, "preferredVersion": versions[0]}


def group_list(resources: Iterable[Resource]) -> Object:
    """Return the document at ``/apis``, a list of all groups except the core group."""
    groups = [_api_group(name, of) for name, of in _versions_of(resources).items() if name]
    return {"kind": "APIGroupList", "apiVersion": "v1", "groups": groups}


def group_of(resources: Iterable[Resource], name: str) -> Object | None:
    """Return the document of one group, or ``None`` if it does not exist."""
    versions = _versions_of(resources).get(name)
    return (
        {"kind": "APIGroup", "apiVersion": "v1", **_api_group(name, versions)} if versions else None
    )


def resource_list(resources: Iterable[Resource], group: str, version: str) -> Object | None:
    """Return the list of resources in one version of a group, or ``None`` if it does not exist."""
    for served in group_versions(resources):
        if (served.group, served.version) == (group, version):
            break
    else:
        return None
    listed: list[Object] = []
    for resource in served.resources:
        listed.append(
            {
                "name": resource.plural,
                "singularName": resource.singular,
                "namespaced": resource.namespaced,
                "kind": resource.kind,
                **_shared(resource),
            }
        )
        if resource.storage_prefix:
            listed[-1]["storageVersionHash"] = _storage_version_hash(resource)
        for name, (group_version, kind), verbs in _subresources(resource):
            listed.append(
                {
                    "name": f"{resource.plural}/{name}",
                    "singularName": "",
                    "namespaced": resource.namespaced,
                    "kind": kind,
                    "verbs": verbs,
                }
            )
            if group_version is not None:
                listed[-1] |= {"group": group_version[0], "version": group_version[1]}
    document = {"kind": "APIResourceList", "groupVersion": served.name, "resources": listed}
    return {"apiVersion": "v1", **document} if group else document


def aggregated(resources: Iterable[Resource], *, core: bool) -> Object:
    """Return the aggregated document, either for the core group or for all others."""
    items = []
    for name, versions in _versions_of(resources).items():
        if (not name) is not core:
            continue
        metadata: Object = {"name": name} if name else {}
        items.append(
            {
                "metadata": {**metadata, "creationTimestamp": None},
                "versions": [
                    {
                        "version": group_version.version,
                        "resources": [
                            _discovery_entry(resource) for resource in group_version.resources
                        ],
                        "freshness": "Current",
                    }
                    for group_version in versions
                ],
            }
        )
    return {
        "kind": "APIGroupDiscoveryList",
        "apiVersion": "apidiscovery.k8s.io/v2",
        "metadata": {},
        "items": items,
    }


def _discovery_entry(resource: Resource) -> Object:
    own = (resource.group, resource.version)
    discovered: Object = {
        "resource": resource.plural,
        "responseKind": _group_version_kind(own, resource.kind),
        "scope": "Namespaced" if resource.namespaced else "Cluster",
        "singularResource": resource.singular,
        **_shared(resource),
    }
    subresources = [
        {
            "subresource": name,
            "responseKind": _group_version_kind(group_version or own, kind),
            "verbs": verbs,
        }
        for name, (group_version, kind), verbs in _subresources(resource)
    ]
    return {**discovered, "subresources": subresources} if subresources else discovered


def _group_version_kind(group_version: tuple[str, str], kind: str) -> Object:
    return {"group": group_version[0], "version": group_version[1], "kind": kind}


def _shared(resource: Resource) -> Object:
    """Return the description of a resource that both formats have in common."""
    details: Object = {"verbs": list(resource.verbs)}
    if resource.short_names:
        details["shortNames"] = list(resource.short_names)
    if resource.categories:
        details["categories"] = list(resource.categories)
    return details


def _subresources(
    resource: Resource,
) -> Iterator[tuple[str, tuple[tuple[str, str] | None, str], list[str]]]:
    """Yield the name, group and version (if different), kind and verbs of each subresource."""
    for subresource in sorted(resource.subresources, key=lambda subresource: subresource.name):
        group_version = (subresource.group, subresource.version) if subresource.version else None
        yield (
            subresource.name,
            (group_version, subresource.kind or resource.kind),
            list(subresource.verbs),
        )


#: Upstream stores these in the version of the release before, so that a downgrade can read them.
_STORED_AS_BETA: Final = {
    "clustertrustbundles.certificates.k8s.io": "v1beta1",
    "devicetaintrules.resource.k8s.io": "v1beta2",
    "podcertificaterequests.certificates.k8s.io": "v1beta1",
    "storageversionmigrations.storagemigration.k8s.io": "v1beta1",
}


def _storage_version_hash(resource: Resource) -> str:
    """Return a hash of the version in which a resource is stored.

    Source: ``endpoints/discovery/storageversionhash.go``.
    """
    stored = resource if resource.conversion is None else resource.conversion.stored
    version = _STORED_AS_BETA.get(stored.qualified_name, stored.version)
    storage_version = f"{stored.group}/{version}/{stored.kind}"
    return base64.b64encode(hashlib.sha256(storage_version.encode()).digest()[:8]).decode()


class Extensions(NamedTuple):
    """The resources and documents of the extension servers.

    Attributes:
        kinds: the ``APIResourceList`` of each server.
        documents: the paths of their OpenAPI v3 documents, and the URLs at which these can be read.
    """

    kinds: Sequence[Object] = ()
    documents: Mapping[str, str] = frozendict()


async def extension_kinds(actor: Actor, config: HttpFrontConfig) -> Extensions:
    """Request the resources of the extension servers from the apiserver.

    Raises:
        RequestError: the apiserver does not answer.
    """
    answer = await actor.request(config.apiserver, ExtensionKinds(), timeout=config.request_seconds)
    return Extensions([decode(body) for body in answer.lists], dict(answer.documents))


def with_versions(document: Object | None, kinds: Iterable[Object], group: str) -> Object | None:
    """Add the versions of extension servers to a group's document.

    Returns:
        The document; None if the group has no versions at all.
    """
    for name, version in _group_versions(kinds):
        if name == group:
            document = _group_with_version(document, name, version)
    return document


def with_groups(document: Object, kinds: Sequence[Object]) -> Object:
    """Add the groups of extension servers to the list of groups."""
    groups = {entry["name"]: entry for entry in document["groups"]}
    for name, version in _group_versions(kinds):
        known = groups.get(name)
        groups[name] = _group_with_version(known, name, version)
    return {**document, "groups": list(groups.values())}


def with_items(document: Object, kinds: Sequence[Object]) -> Object:
    """Add the resources of extension servers to the aggregated document."""
    items = {entry["metadata"].get("name", ""): entry for entry in document["items"]}
    for resource_list, (name, version) in zip(kinds, _group_versions(kinds), strict=True):
        known = items.get(name) or {
            "metadata": {"name": name, "creationTimestamp": None},
            "versions": [],
        }
        discovered = {
            "version": version,
            "resources": _extension_resources(resource_list),
            "freshness": "Current",
        }
        items[name] = {**known, "versions": [*known["versions"], discovered]}
    return {**document, "items": list(items.values())}


def _group_versions(kinds: Iterable[Object]) -> Iterator[tuple[str, str]]:
    for resource_list in kinds:
        group, _, version = resource_list["groupVersion"].partition("/")
        yield group, version


def _group_with_version(known: Object | None, group: str, version: str) -> Object:
    entry = {"groupVersion": f"{group}/{version}", "version": version}
    if known is None:
        own: Object = {"kind": "APIGroup", "apiVersion": "v1", "name": group}
        return {**own, "versions": [entry], "preferredVersion": entry}
    return {**known, "versions": [*known["versions"], entry]}


def _extension_resources(kinds: Object) -> list[Object]:
    """Return the resources of one version in the aggregated format."""
    group, _, version = kinds["groupVersion"].partition("/")
    by_name: dict[str, Object] = {}
    for resource in kinds["resources"]:
        name, _, subresource = resource["name"].partition("/")
        group_version = {
            "group": resource.get("group") or group,
            "version": resource.get("version") or version,
        }
        kind = {
            "responseKind": {**group_version, "kind": resource["kind"]},
            "verbs": resource["verbs"],
        }
        if subresource:
            if name in by_name:
                subresources = by_name[name].setdefault("subresources", [])
                subresources.append({"subresource": subresource, **kind})
            continue
        by_name[name] = {
            "resource": name,
            "scope": "Namespaced" if resource["namespaced"] else "Cluster",
            "singularResource": resource.get("singularName") or "",
            **kind,
            **{
                field: resource[field]
                for field in ("shortNames", "categories")
                if resource.get(field)
            },
        }
    return list(by_name.values())


def version_info(minor: int) -> Object:
    """Return the document of ``/version``, with which clients compare their own version."""
    return {
        "major": "1",
        "minor": str(minor),
        "gitVersion": f"v{full_version(minor)}+kactors.{__version__}",
        "gitCommit": "",
        "gitTreeState": "clean",
        "buildDate": "1970-01-01T00:00:00Z",
        "goVersion": "",
        "compiler": "",
        "platform": f"linux/{platforms.processor()}",
    }
