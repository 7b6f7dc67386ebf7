"""Errors in pod specs that updates may keep, although new pods must not have them.

Some rules have become stricter over time. Objects from before such a rule can still be updated: as
in upstream, values that violate the rules below may stay if they are unchanged.

Source: kubernetes pkg/api/pod/util.go, ``GetValidationOptionsFromPodSpecAndMeta``.
"""

from typing import TypedDict

from kactors.api.objects import Object, field
from kactors.api.validation.common import RELATIVE_PATH, validate_label_selector
from kactors.api.validation.containers import containers_with_paths
from kactors.api.validation.resources import validate_resources
from kactors.api.validation.scheduling import PREFERRED, REQUIRED, has_bad_value
from kactors.api.validation.security import host_sysctl_fault


class Tolerances(TypedDict, total=False):
    """Options of a pod's tables: invalid values that are accepted because the old spec had them.

    Attributes:
        any_token_path: paths of tokens that lead out of their volume.
        any_huge_pages: parts of huge pages.
        any_resize_policy: init containers that have to be restarted to be resized.
        any_sysctl: kernel parameters of namespaces that the pod shares with its host.
        any_selinux_policy: all policies for SELinux labels of volumes.
        any_label_value: values that no label can have, in the selectors of pod affinity.
        any_node_value: invalid values in node selectors.
        any_spread_selector: malformed selectors in topology spread constraints.
        any_device: raw devices in a pod with users of its own.
        comparing_tolerations: tolerations that compare numbers.
    """

    any_token_path: bool
    any_huge_pages: bool
    any_resize_policy: bool
    any_sysctl: bool
    any_selinux_policy: bool
    any_label_value: bool
    any_node_value: bool
    any_spread_selector: bool
    any_device: bool
    comparing_tolerations: bool


def tolerances_of(spec: Object) -> Tolerances:
    """Return the errors of a spec that its next version may keep."""
    containers = [container for _, container in containers_with_paths(spec, "")]
    context: Object = spec.get("securityContext") or {}
    return Tolerances(
        any_token_path=any(map(_has_escaping_token_path, spec.get("volumes") or ())),
        any_huge_pages=any(
            _has_parts(container.get("resources") or {}) for container in containers
        ),
        any_resize_policy=any(
            policy.get("restartPolicy") == "RestartContainer"
            for container in spec.get("initContainers") or ()
            if container.get("restartPolicy") != "Always"
            for policy in container.get("resizePolicy") or ()
        ),
        any_sysctl=any(
            host_sysctl_fault(sysctl.get("name") or "", spec)
            for sysctl in context.get("sysctls") or ()
        ),
        any_selinux_policy="seLinuxChangePolicy" in context,
        any_label_value=_has_bad_selector(spec),
        any_node_value=_has_bad_node_value(spec),
        any_spread_selector=any(
            validate_label_selector(constraint.get("labelSelector"), "")
            for constraint in spec.get("topologySpreadConstraints") or ()
        ),
        any_device=spec.get("hostUsers") is False
        and any(container.get("volumeDevices") for container in containers),
        comparing_tolerations=any(
            toleration.get("operator") in {"Lt", "Gt"}
            for toleration in spec.get("tolerations") or ()
        ),
    )


def _has_escaping_token_path(volume: Object) -> bool:
    for source in (volume.get("projected") or {}).get("sources") or ():
        path = (source.get("serviceAccountToken") or {}).get("path") or ""
        if path.startswith("..") or RELATIVE_PATH(path):
            return True
    return False


def _has_parts(resources: Object) -> bool:
    errors = validate_resources(resources, "")
    return any("is not positive integer multiple of" in error.detail for error in errors)


def _has_bad_selector(spec: Object) -> bool:
    for name in ("podAffinity", "podAntiAffinity"):
        affinity = field(spec, "affinity", name, default={})
        terms = [*(affinity.get(REQUIRED) or ())]
        terms += [
            preferred.get("podAffinityTerm") or {} for preferred in affinity.get(PREFERRED) or ()
        ]
        for term in terms:
            for selector in ("labelSelector", "namespaceSelector"):
                if validate_label_selector(term.get(selector), ""):
                    return True
    return False


def _has_bad_node_value(spec: Object) -> bool:
    selector = field(spec, "affinity", "nodeAffinity", REQUIRED)
    return selector is not None and has_bad_value(selector)
