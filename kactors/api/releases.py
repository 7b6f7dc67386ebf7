"""The releases of Kubernetes that a cluster can have, and the resources that each one serves.

An older release serves the groups and versions that it had by default. Fields, defaults, validation
and all components are its own if it is in `kactors.api.features.PATCHES`, and otherwise those of
the oldest release there.
"""

import re
from collections.abc import Iterable, Iterator, Mapping
from copy import copy
from functools import cache
from typing import Final

import attrs

from kactors.api.features import MINOR, PATCHES, enabled
from kactors.api.objects import Object
from kactors.api.resource import Resource
lazy from kactors.api.kinds import ALL
lazy from kactors.api.kinds.removed import REMOVED_VERSIONS
lazy from kactors.api.registry import REGISTRY, Registry

#: The first release without Deployments in ``extensions/v1beta1``.
OLDEST_MINOR: Final = 16
DEFAULT_RELEASE: Final = f"1.{MINOR}"
FIRST_WITH_WARNINGS: Final = 19
_DEPRECATED_SINCE: Final = re.compile(r"deprecated (?:in|since) v1\.([0-9]{1,3})(?:[+,;]|$)")
#: The releases of deprecations whose warnings name none.
_DEPRECATIONS: Final = {
    "topology-aware-hints is deprecated": 27,
    "FQDN endpoints are deprecated": 27,
    '"PreferClose" is deprecated': 35,
    "externalIPs is deprecated": 36,
}
#: Fields of `FIELDS_SINCE` for which zero is the default.
_ZERO_BY_DEFAULT: Final = ("minReadySeconds", "maxSurge")

#: The release that introduced a stable version, or one resource of it, if that was after 1.16.
_STABLE_SINCE: Final = {
    "admissionregistration.k8s.io/v1 mutatingadmissionpolicies": 36,
    "admissionregistration.k8s.io/v1 mutatingadmissionpolicybindings": 36,
    "admissionregistration.k8s.io/v1 validatingadmissionpolicies": 30,
    "admissionregistration.k8s.io/v1 validatingadmissionpolicybindings": 30,
    "authentication.k8s.io/v1 selfsubjectreviews": 28,
    "autoscaling/v2": 23,
    "batch/v1 cronjobs": 21,
    "certificates.k8s.io/v1": 19,
    "certificates.k8s.io/v1 clustertrustbundles": 37,
    "certificates.k8s.io/v1 podcertificaterequests": 37,
    "discovery.k8s.io/v1": 21,
    "events.k8s.io/v1": 19,
    "flowcontrol.apiserver.k8s.io/v1": 29,
    "metrics.k8s.io/v1": 37,
    "networking.k8s.io/v1 ingressclasses": 19,
    "networking.k8s.io/v1 ingresses": 19,
    "networking.k8s.io/v1 ipaddresses": 33,
    "networking.k8s.io/v1 servicecidrs": 33,
    "node.k8s.io/v1": 20,
    "policy/v1": 21,
    "resource.k8s.io/v1": 34,
    "resource.k8s.io/v1 devicetaintrules": 37,
    "storage.k8s.io/v1 csidrivers": 18,
    "storage.k8s.io/v1 csinodes": 17,
    "storage.k8s.io/v1 csistoragecapacities": 24,
    "storage.k8s.io/v1 volumeattributesclasses": 34,
    "storagemigration.k8s.io/v1": 37,
}

#: Fields of workloads, with the first release that keeps them by default. Paths begin in ``spec``
#: and lead through lists. Fields that our API server sets by default are left out.
FIELDS_SINCE: Final[Mapping[str, Mapping[str, int]]] = {
    "pods": {
        "containers.lifecycle.preStop.sleep": 30,
        "containers.livenessProbe.grpc": 24,
        "containers.readinessProbe.grpc": 24,
        "containers.resizePolicy": 33,
        "containers.securityContext.appArmorProfile": 30,
        "containers.securityContext.seccompProfile": 19,
        "containers.startupProbe": 18,
        "hostUsers": 33,
        "initContainers.restartPolicy": 29,
        "resourceClaims": 34,
        "resources": 34,
        "schedulingGates": 27,
        "securityContext.appArmorProfile": 30,
        "securityContext.fsGroupChangePolicy": 20,
        "securityContext.seccompProfile": 19,
        "topologySpreadConstraints": 18,
        "topologySpreadConstraints.matchLabelKeys": 27,
        "topologySpreadConstraints.minDomains": 27,
        "topologySpreadConstraints.nodeAffinityPolicy": 26,
        "topologySpreadConstraints.nodeTaintsPolicy": 26,
        "volumes.ephemeral": 21,
        "volumes.image": 35,
    },
    "statefulsets": {"minReadySeconds": 23, "ordinals": 27},
    "daemonsets": {"updateStrategy.rollingUpdate.maxSurge": 22},
    "jobs": {
        "backoffLimitPerIndex": 29,
        "podFailurePolicy": 26,
        "successPolicy": 31,
        "ttlSecondsAfterFinished": 21,
    },
    "cronjobs": {"timeZone": 25},
    "poddisruptionbudgets": {"unhealthyPodEvictionPolicy": 27},
    "services": {"trafficDistribution": 31},
}


def minor_of(release: object) -> int:
    """Return the minor version of a release.

    Raises:
        ValueError: clusters cannot have this release.

    Example:
        >>> minor_of("1.24"), minor_of("v1.18.20")
        (24, 18)
    """
    if not isinstance(release, str):  # 1.20 would be read as 1.2
        raise ValueError(f'give the release as a string, such as "{DEFAULT_RELEASE}"')  # noqa: TRY004
    match = re.fullmatch(r"v?1\.([0-9]{1,3})(\.[0-9]+\S*)?", release.strip())
    if match is None or not OLDEST_MINOR <= int(match[1]) <= MINOR:
        raise ValueError(f"give a release from 1.{OLDEST_MINOR} to {DEFAULT_RELEASE}")
    return int(match[1])


def full_version(minor: int) -> str:
    """Return a release as nodes and servers report it, such as ``1.24.0``."""
    return f"1.{minor}.{PATCHES.get(minor, 0)}"


@cache
def internal_registry(minor: int) -> Registry:
    """Return the resources that an apiserver handles.

    These are all of today's, which the built-in components use in every release, and the removed
    versions of the release.
    """
    if minor == MINOR:
        return REGISTRY
    warns = minor >= FIRST_WITH_WARNINGS
    removed = [
        attrs.evolve(version.resource, deprecated=version.warning_in(minor))
        if warns and minor >= version.deprecated
        else version.resource
        for version in REMOVED_VERSIONS
        if version.introduced <= minor < version.removed
    ]
    return Registry(_in_release(resource, minor) for resource in (*ALL, *removed))


def _in_release(resource: Resource, minor: int) -> Resource:
    """Return a copy of a resource whose strategy follows an older release."""
    strategy = copy(resource.strategy)
    strategy.minor = minor
    if resource.kind == "CSINode" and not enabled("CSINodeStatus", minor):
        resource = attrs.evolve(resource, subresources=())
    conversion = resource.conversion
    if conversion is not None:
        conversion = attrs.evolve(conversion, stored=_in_release(conversion.stored, minor))
    return attrs.evolve(resource, strategy=strategy, conversion=conversion)


@cache
def public_registry(minor: int) -> Registry:
    """Return the resources that clients of a release discover and use over HTTP."""
    if minor == MINOR:
        return REGISTRY
    resources = internal_registry(minor).served()
    return Registry(resource for resource in resources if _stable_since(resource) <= minor)


def _stable_since(resource: Resource) -> int:
    version = resource.api_version
    return _STABLE_SINCE.get(f"{version} {resource.plural}") or _STABLE_SINCE.get(version, 0)


def later_fields(resource: str, obj: Object, minor: int) -> Iterator[tuple[str, int]]:
    """Yield the fields of an object that a release would drop, each with its first release.

    Example:
        >>> list(later_fields("cronjobs", {"spec": {"timeZone": "UTC"}}, 24))
        [('spec.timeZone', 25)]
    """
    for path, since in FIELDS_SINCE[resource].items():
        if minor < since and _is_set(obj.get("spec"), path.split(".")):
            yield f"spec.{path}", since


def _is_set(value: object, keys: list[str]) -> bool:
    if isinstance(value, list):
        return any(_is_set(item, keys) for item in value)
    if not isinstance(value, dict):
        return False
    inner = value.get(keys[0])
    if len(keys) > 1:
        return _is_set(inner, keys[1:])
    return bool(inner) or (isinstance(inner, int) and keys[0] not in _ZERO_BY_DEFAULT)


def warnings_in(minor: int, warnings: Iterable[str]) -> tuple[str, ...]:
    """Return the warnings that a release would send, of those that today's built-in rules give.

    Example:
        >>> warnings_in(32, ["v1 Endpoints is deprecated in v1.33+", "unknown field"])
        ('unknown field',)
    """

    def is_sent(warning: str) -> bool:
        since = _DEPRECATED_SINCE.findall(warning)
        since += [release for text, release in _DEPRECATIONS.items() if text in warning]
        return minor >= max([FIRST_WITH_WARNINGS, *map(int, since)])

    return tuple(filter(is_sent, warnings))


def find_removed(api_version: str, kind: str) -> tuple[Resource, str] | None:
    """Return the resource of a kind in a removed version, and advice for its users."""
    if "beta" not in api_version:
        return None
    for version in REMOVED_VERSIONS:
        if (version.resource.api_version, version.resource.kind) == (api_version, kind):
            first, last = max(version.introduced, OLDEST_MINOR), version.removed - 1
            instead = f"use {version.replacement}, or " if version.replacement else ""
            return version.resource, (
                f"Kubernetes 1.{first} to 1.{last} serve it: {instead}give the cluster such a "
                f'release, with Topology(kubernetes="1.{last}") or --kubernetes 1.{last}'
            )
    return None
