"""Validation of containers and their restart rules."""

from collections.abc import Iterator, Sequence
from typing import Final

from kactors.api.field_errors import FieldError, duplicate, invalid, not_found
from kactors.api.objects import Object
from kactors.api.pods import RESTART_ALL
from kactors.api.validation import rules as k8s
from kactors.api.validation.common import PROTOCOL
from kactors.api.validation.probes import HOOKS_AND_PROBES
from kactors.api.validation.references import ENV, ENV_FROM
from kactors.api.validation.resources import validate_resources
from kactors.api.validation.security import CONTAINER_SECURITY
from kactors.api.validation.volumes import PULL_POLICY, validate_devices, validate_mounts


def containers_with_paths(spec: Object, path: str) -> Iterator[tuple[str, Object]]:
    """Yield init containers, containers and ephemeral containers with their paths."""
    for name in ("initContainers", "containers", "ephemeralContainers"):
        for index, container in enumerate(spec.get(name) or ()):
            yield f"{path}.{name}[{index}]", container


def _host_ports(containers: Sequence[Object], path: str) -> list[FieldError]:
    """Return errors for duplicate host ports."""
    errors = []
    taken: list[str] = []
    for index, container in enumerate(containers):
        for position, port in enumerate(container.get("ports") or ()):
            if not port.get("hostPort"):
                continue
            wanted = f"{port.get('protocol')}/{port.get('hostIP') or ''}/{port['hostPort']}"
            if wanted in taken:
                errors.append(duplicate(f"{path}[{index}].ports[{position}].hostPort", wanted))
            taken.append(wanted)
    return errors


def _host_ports_of_init(container: Object, path: str) -> list[FieldError]:
    """Check an init container as a list of its own, so that errors have index 0 as upstream's."""
    return _host_ports([container], path.rpartition("[")[0])


def _check_unique_name(name: str, path: str, names: set[str]) -> list[FieldError]:
    errors = [duplicate(path, name)] if name in names else []
    names.add(name)
    return errors


def _check_unique_init_name(
    name: str, path: str, names: set[str], spec: Object
) -> list[FieldError]:
    errors = _check_unique_name(name, path, names)
    # Upstream compares an empty name only with the names of regular containers.
    regular = spec.get("containers") or ()
    return errors if name or not all(container.get("name") for container in regular) else []


def _check_target_exists(name: str, path: str, spec: Object) -> list[FieldError]:
    targets = (*(spec.get("containers") or ()), *(spec.get("initContainers") or ()))
    return [] if any(target.get("name") == name for target in targets) else [not_found(path, name)]


def _check_resize_restart(policy: str, path: str, spec: Object) -> list[FieldError]:
    if spec.get("restartPolicy") != "Never" or policy == "NotRequired":
        return []
    return [invalid(path, policy, "must be 'NotRequired' when pod `restartPolicy` is 'Never'")]


_PORT: Final = k8s.table(
    k8s.optional("name", k8s.first(k8s.PORT_NAME, k8s.unique())),
    k8s.required("containerPort", k8s.PORT_NUMBER),
    k8s.optional("hostPort", k8s.PORT_NUMBER),
    k8s.required("protocol", PROTOCOL),
)
_RESIZE_POLICY: Final = k8s.table(
    k8s.required("resourceName", k8s.enum("cpu", "memory"), at=""),
    k8s.required("restartPolicy", k8s.enum("NotRequired", "RestartContainer"), at=""),
    k8s.text("restartPolicy", k8s.using(_check_resize_restart, "spec"), at=""),
)


def _resize_policies(policies: Sequence[Object], path: str, spec: Object) -> list[FieldError]:
    """Return the errors in resize policies; only duplicates have an index upstream."""
    errors = []
    names = [policy.get("resourceName") or "" for policy in policies]
    for index, policy in enumerate(policies):
        if names[index] in names[:index]:
            errors.append(duplicate(f"{path}[{index}]", names[index]))
        errors += _RESIZE_POLICY(policy, path, spec=spec)
    return errors


_CONTAINER: Final = k8s.table(
    k8s.required("name", k8s.DNS_LABEL),
    k8s.required("image"),
    k8s.required("terminationMessagePolicy", k8s.enum("File", "FallbackToLogsOnError")),
    k8s.items_of("ports", _PORT),
    k8s.optional("env", ENV),
    k8s.optional("envFrom", ENV_FROM),
    k8s.having("volumeMounts", k8s.using(validate_mounts, "volumes")),
    k8s.having("volumeDevices", k8s.using(validate_devices, "volumes")),
    k8s.required("imagePullPolicy", PULL_POLICY),
    k8s.optional("resources", k8s.using(validate_resources, "claims", "any_huge_pages")),
    k8s.optional("resizePolicy", k8s.using(_resize_policies, "spec")),
    k8s.optional("securityContext", CONTAINER_SECURITY),
)
TRIMMED_IMAGE: Final = k8s.optional(
    "image",
    k8s.satisfies(
        lambda image: image == image.strip(), "must not have leading or trailing whitespace"
    ),
)

# Source: kubernetes pkg/apis/core/validation/validation.go, ``validateContainerRestartPolicy``.
_RESTART_RULE: Final = k8s.table(
    k8s.text("action", k8s.enum("Restart", RESTART_ALL)),
    k8s.required_pointer(
        "exitCodes",
        k8s.text("operator", k8s.enum("In", "NotIn")),
        k8s.optional("values", k8s.max_items(255)),
        detail="must be specified",
    ),
)
_RESTART_POLICY: Final = k8s.pointer("restartPolicy", k8s.enum("Always", "Never", "OnFailure"))
_RESTART_RULES: Final = k8s.optional(
    "restartPolicyRules", k8s.max_items(20), k8s.items(_RESTART_RULE)
)
_RULES_HAVE_POLICY: Final = k8s.having(
    "restartPolicyRules",
    k8s.required_pointer(
        "restartPolicy", detail="must specify restartPolicy when restart rules are used"
    ),
)

_NOT_FOR_INIT: Final = k8s.forbidden(
    "may not be set for init containers without restartPolicy=Always"
)
_NO_RESTART: Final = k8s.rejected(
    "must not be set to 'RestartContainer' for non-sidecar initContainers"
)
_NOT_A_SIDECAR: Final = k8s.table(
    k8s.pointer("lifecycle", _NOT_FOR_INIT),
    k8s.pointer("livenessProbe", _NOT_FOR_INIT),
    k8s.pointer("readinessProbe", _NOT_FOR_INIT),
    k8s.pointer("startupProbe", _NOT_FOR_INIT),
    k8s.unless(
        "any_resize_policy",
        k8s.items_of(
            "resizePolicy",
            k8s.when("restartPolicy", "RestartContainer", k8s.text("restartPolicy", _NO_RESTART)),
        ),
    ),
)
_NOT_FOR_EPHEMERAL: Final = k8s.forbidden("cannot be set for an Ephemeral Container")
_EPHEMERAL_MOUNT: Final = k8s.table(
    k8s.optional("subPath", _NOT_FOR_EPHEMERAL), k8s.optional("subPathExpr", _NOT_FOR_EPHEMERAL)
)

# The options of these tables are listed in `kactors.api.validation.pod_spec`.
REGULAR_CONTAINERS: Final = k8s.table(
    k8s.items(
        _CONTAINER,
        k8s.text("name", k8s.using(_check_unique_name, "container_names")),
        HOOKS_AND_PROBES,
        _RULES_HAVE_POLICY,
        _RESTART_POLICY,
        _RESTART_RULES,
    ),
    _host_ports,
)
INIT_CONTAINERS: Final = k8s.items(
    _CONTAINER,
    _RESTART_POLICY,
    k8s.first(_RULES_HAVE_POLICY, _RESTART_RULES),
    k8s.text("name", k8s.using(_check_unique_init_name, "container_names", "spec")),
    _host_ports_of_init,
    k8s.when("restartPolicy", "Always", HOOKS_AND_PROBES, otherwise=_NOT_A_SIDECAR),
)
EPHEMERAL_CONTAINERS: Final = k8s.items(
    _CONTAINER,
    TRIMMED_IMAGE,
    k8s.text("name", k8s.using(_check_unique_name, "container_names")),
    k8s.optional("targetContainerName", k8s.using(_check_target_exists, "spec")),
    k8s.optional("ports", _NOT_FOR_EPHEMERAL),
    k8s.optional("resources", _NOT_FOR_EPHEMERAL),
    k8s.optional("resizePolicy", _NOT_FOR_EPHEMERAL),
    k8s.pointer("restartPolicy", _NOT_FOR_EPHEMERAL),
    k8s.optional("restartPolicyRules", _NOT_FOR_EPHEMERAL),
    k8s.pointer("livenessProbe", _NOT_FOR_EPHEMERAL),
    k8s.pointer("readinessProbe", _NOT_FOR_EPHEMERAL),
    k8s.pointer("startupProbe", _NOT_FOR_EPHEMERAL),
    k8s.pointer("lifecycle", _NOT_FOR_EPHEMERAL),
    k8s.items_of("volumeMounts", _EPHEMERAL_MOUNT),
)
