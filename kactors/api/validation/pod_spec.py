"""The rules of a pod's spec, alone or in a template.

Source: kubernetes pkg/apis/core/validation/validation.go, ``ValidatePodSpec``.
"""

from collections import defaultdict
from collections.abc import Sequence
from typing import Final

from kactors.api.codec import Memo
from kactors.api.features import VALIDATED_MINOR, validated_with
from kactors.api.field_errors import FieldError, forbidden, invalid, not_found
from kactors.api.names import is_dns_search_domain
from kactors.api.objects import Object
from kactors.api.schema.types import as_internal
from kactors.api.validation import rules as k8s
from kactors.api.validation.addresses import validate_address
from kactors.api.validation.common import PREEMPTION_POLICY, faulty
from kactors.api.validation.containers import (
    EPHEMERAL_CONTAINERS,
    INIT_CONTAINERS,
    REGULAR_CONTAINERS,
    TRIMMED_IMAGE,
    containers_with_paths,
)
from kactors.api.validation.metadata import validate_labels
from kactors.api.validation.resources import validate_pod_resources, validate_resources
from kactors.api.validation.scheduling import AFFINITY, TOLERATIONS, validate_topology_spread
from kactors.api.validation.security import (
    POD_SECURITY,
    validate_host_processes,
    validate_operating_system,
)
from kactors.api.validation.tolerances import Tolerances, tolerances_of
from kactors.api.validation.volumes import validate_volumes

_valid_specs: Final[dict[tuple[int, bool], Memo[bool]]] = defaultdict(Memo)
"""Specs without a fault, by release and by whether they are those of pods or of templates."""


def validate_pod_spec(
    spec: Object, path: str, *, old: Object | None = None, pod: Object | None = None
) -> list[FieldError]:
    """Return the errors in a pod's spec; results for valid specs are cached.

    Args:
        old: the old spec, whose errors may remain if upstream tolerates them.
        pod: the metadata of the pod; None for a template.
    """
    known = _valid_specs[VALIDATED_MINOR.get(), pod is not None]
    key = known.key_of_pod_spec(spec)
    if known.get(key):
        return []
    errors = _check_pod_spec(spec, path, pod, {})
    if errors and old is not None and any((tolerated := tolerances_of(old)).values()):
        return _check_pod_spec(spec, path, pod, tolerated)
    if not errors and not (pod and _is_named(spec)):
        known.put(key, True)
    return errors


def _is_named(spec: Object) -> bool:
    """Return whether the spec has fields whose validation needs the pod's metadata."""
    volumes = spec.get("volumes")
    return "resourceClaims" in spec or bool(
        volumes and any("ephemeral" in volume for volume in volumes)
    )


def _check_pod_spec(
    spec: Object, path: str, pod: Object | None, tolerated: Tolerances
) -> list[FieldError]:
    volumes, errors = validate_volumes(
        spec.get("volumes") or (),
        f"{path}.volumes",
        pod_name=(pod or {}).get("name") or "",
        of_pod=pod is not None or validated_with("ImageVolumesInTemplates"),
        any_token_path=tolerated.get("any_token_path", False),
    )
    claims = [name for claim in spec.get("resourceClaims") or () if (name := claim.get("name"))]
    errors += _SPEC(
        spec,
        path,
        spec=spec,
        pod=pod,
        volumes=volumes,  # only the valid ones, by name
        claims=claims,
        containers=list(containers_with_paths(spec, path)),
        container_names=set(),  # filled as the three lists of containers are checked
        **tolerated,
    )
    return errors if pod is None else errors + _ONLY_OF_PODS(spec, path)


def _check_claim_source(claim: Object, path: str) -> list[FieldError]:
    named, templated = "resourceClaimName" in claim, "resourceClaimTemplateName" in claim
    if named != templated:
        return []
    detail = (
        "at most one of `resourceClaimName` or `resourceClaimTemplateName` may be specified"
        if named
        else "must specify one of: `resourceClaimName`, `resourceClaimTemplateName`"
    )
    return [invalid(path, as_internal("core.PodResourceClaim", claim), detail)]


_CLAIMS: Final = k8s.items(
    k8s.required("name", k8s.first(k8s.unique(), k8s.DNS_LABEL)),
    _check_claim_source,
    k8s.pointer("resourceClaimName", k8s.DNS_SUBDOMAIN),
    k8s.pointer("resourceClaimTemplateName", k8s.DNS_SUBDOMAIN),
)


def _check_claims(claims: Sequence[Object], path: str, pod: Object | None) -> list[FieldError]:
    if "kubernetes.io/config.mirror" in ((pod or {}).get("annotations") or {}):
        return [forbidden("[]", "static pods do not support resource claims")] * len(claims)
    return _CLAIMS(claims, path)


def _check_host_network_port(port: Object, path: str, pod: Object | None) -> list[FieldError]:
    number = port.get("hostPort") or 0
    # A template may leave the host port out: it is a default of pods only.
    if (pod is None and not number) or number == (port.get("containerPort") or 0):
        return []
    detail = "must match `containerPort` when `hostNetwork` is true"
    return [invalid(f"{path}.hostPort", number, detail)]


def _check_search_domain(search: str, path: str) -> list[FieldError]:
    name = search.removesuffix(".")
    return [] if search == "." else faulty(path, name, is_dns_search_domain(name))


def _forbid_devices(spec: Object, path: str) -> list[FieldError]:
    return [
        forbidden(f"{container_path}.volumeDevices", "when `hostUsers` is false")
        for container_path, container in containers_with_paths(spec, path)
        if container.get("volumeDevices")
    ]


def _check_hostname_override(_: str, path: str, spec: Object) -> list[FieldError]:
    return [
        forbidden(path, f"may not be specified when {key} is true")
        for key in ("setHostnameAsFQDN", "hostNetwork")
        if spec.get(key)
    ]


def _check_overhead(overhead: Object, path: str, any_huge_pages: bool) -> list[FieldError]:
    return validate_resources({"limits": overhead}, path, any_huge_pages=any_huge_pages)


def _file_keys(spec: Object, _: str, containers: Sequence[tuple[str, Object]]) -> list[FieldError]:
    """Check that variables from files refer to ``emptyDir`` volumes."""
    errors = []
    for container_path, container in containers:
        for index, variable in enumerate(container.get("env") or ()):
            reference = (variable.get("valueFrom") or {}).get("fileKeyRef")
            if reference is None:
                continue
            volumes = {volume.get("name") or "": volume for volume in spec.get("volumes") or ()}
            name = reference.get("volumeName") or ""
            name_path = f"{container_path}.env[{index}].valueFrom.fileKeyRef.volumeName"
            if name not in volumes:
                errors.append(not_found(name_path, name))
            elif "emptyDir" not in volumes[name]:
                detail = "referenced volume must be of type emptyDir"
                errors.append(invalid(name_path, name, detail))
    return errors


_DNS_CONFIG: Final = k8s.table(
    k8s.optional(
        "nameservers",
        k8s.max_items(3, "must not have more than 3 nameservers"),
        k8s.items(validate_address),
    ),
    k8s.optional(
        "searches",
        k8s.max_items(32, "must not have more than 32 search paths"),
        k8s.satisfies(
            lambda searches: len(" ".join(searches)) <= 2048,
            "must not have more than 2048 characters (including spaces) in the search list",
        ),
        k8s.items(_check_search_domain),
    ),
    k8s.items_of("options", k8s.required("name", detail="must not be empty", at="")),
)
_NAME_SERVER: Final = k8s.required(
    "nameservers", detail="must provide at least one DNS nameserver when `dnsPolicy` is None"
)
_OWN_DNS: Final = k8s.required_pointer(
    "dnsConfig",
    k8s.first(_NAME_SERVER, _DNS_CONFIG),
    detail="must provide `dnsConfig` when `dnsPolicy` is None",
)
_NOT_WITH_OWN_USERS: Final = k8s.forbidden("when `hostUsers` is false")
_OWN_USERS: Final = k8s.table(
    k8s.optional("hostNetwork", _NOT_WITH_OWN_USERS),
    k8s.optional("hostPID", _NOT_WITH_OWN_USERS, at="HostPID"),
    k8s.optional("hostIPC", _NOT_WITH_OWN_USERS, at="HostIPC"),
    k8s.unless("any_device", _forbid_devices),
)
_HOST_NETWORK_PORTS: Final = k8s.items_of("ports", k8s.using(_check_host_network_port, "pod"))
_HOST_ALIAS: Final = k8s.table(
    k8s.text("ip", validate_address), k8s.items_of("hostnames", k8s.DNS_SUBDOMAIN)
)
_SPEC: Final = k8s.table(
    k8s.optional("resourceClaims", k8s.using(_check_claims, "pod")),
    k8s.required("containers", REGULAR_CONTAINERS),
    k8s.optional("initContainers", INIT_CONTAINERS),
    k8s.optional("ephemeralContainers", EPHEMERAL_CONTAINERS),
    k8s.pointer("resources", k8s.using(validate_pod_resources, "spec", "claims")),
    k8s.when("hostNetwork", True, k8s.items_of("containers", _HOST_NETWORK_PORTS)),
    k8s.required("restartPolicy", k8s.enum("Always", "OnFailure", "Never")),
    k8s.required(
        "dnsPolicy", k8s.enum("ClusterFirstWithHostNet", "ClusterFirst", "Default", "None")
    ),
    k8s.optional("nodeSelector", validate_labels),
    k8s.struct("securityContext", POD_SECURITY),
    k8s.optional("affinity", AFFINITY),
    k8s.when("dnsPolicy", "None", _OWN_DNS, otherwise=k8s.pointer("dnsConfig", _DNS_CONFIG)),
    k8s.items_of("readinessGates", k8s.text("conditionType", k8s.LABEL_KEY)),
    k8s.items_of("schedulingGates", k8s.text("name", k8s.LABEL_KEY, k8s.unique(), at="")),
    k8s.optional(
        "topologySpreadConstraints", k8s.using(validate_topology_spread, "any_spread_selector")
    ),
    k8s.using(validate_host_processes, "containers"),
    k8s.when("hostUsers", False, _OWN_USERS),
    k8s.pointer("hostnameOverride", k8s.using(_check_hostname_override, "spec")),
    k8s.pointer("hostnameOverride", k8s.max_length(64), k8s.DNS_SUBDOMAIN),
    k8s.optional("serviceAccountName", k8s.DNS_SUBDOMAIN),
    k8s.optional("nodeName", k8s.DNS_SUBDOMAIN),
    k8s.pointer("activeDeadlineSeconds", k8s.between(1, 2**31 - 1)),
    k8s.optional("hostname", k8s.DNS_LABEL),
    k8s.optional("subdomain", k8s.DNS_LABEL),
    k8s.optional("tolerations", TOLERATIONS),
    k8s.items_of("hostAliases", _HOST_ALIAS),
    k8s.optional("priorityClassName", k8s.DNS_SUBDOMAIN),
    k8s.pointer("runtimeClassName", k8s.DNS_SUBDOMAIN),
    k8s.pointer("preemptionPolicy", PREEMPTION_POLICY),
    k8s.optional("overhead", k8s.using(_check_overhead, "any_huge_pages")),
    k8s.having("os", k8s.using(validate_operating_system, "containers")),
    k8s.using(_file_keys, "containers"),
)
_NO_TOKEN: Final = k8s.pointer(
    "serviceAccountToken", k8s.forbidden("must not be specified when serviceAccountName is not set")
)
_VOLUME_WITHOUT_TOKEN: Final = k8s.optional("projected", k8s.items_of("sources", _NO_TOKEN))
_ONLY_OF_PODS: Final = k8s.table(
    k8s.having(
        "volumes",
        k8s.when("serviceAccountName", "", k8s.items_of("volumes", _VOLUME_WITHOUT_TOKEN)),
    ),
    k8s.items_of("containers", TRIMMED_IMAGE),
    k8s.items_of("initContainers", TRIMMED_IMAGE),
)
