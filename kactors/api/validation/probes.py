"""Validation of probes and lifecycle handlers.

Source: kubernetes pkg/apis/core/validation/validation.go, ``validateProbe``,
``validateHandler``.
"""

from collections.abc import Mapping
from typing import Final

from kactors.api.field_errors import FieldError, forbidden, invalid, required
from kactors.api.names import is_http_header_name
from kactors.api.objects import Object
from kactors.api.validation import rules as k8s
from kactors.api.validation.common import port_name_or_number

_EXEC: Final = k8s.required("command")
_HTTP_GET: Final = k8s.table(
    k8s.required("path"),
    k8s.number("port", port_name_or_number),
    k8s.text("scheme", k8s.enum("HTTP", "HTTPS")),
    k8s.optional(
        "httpHeaders",
        k8s.items(k8s.text("name", k8s.formatted(is_http_header_name), at=""), indexed=False),
    ),
)
_TCP_SOCKET: Final = k8s.number("port", port_name_or_number)
_GRPC: Final = k8s.number("port", k8s.PORT_NUMBER)


def _handler(handler: Object, path: str, actions: Mapping[str, k8s.Check]) -> list[FieldError]:
    """Return the errors in a probe or hook, which must have exactly one of ``actions``."""
    present = [name for name in actions if handler.get(name) is not None]
    if not present:
        return [required(path, "must specify a handler type")]
    name, *others = present
    errors = [*actions[name](handler[name], f"{path}.{name}")]
    detail = "may not specify more than 1 handler type"
    return errors + [forbidden(f"{path}.{other}", detail) for other in others]


def _check_hook(hook: Object, path: str, spec: Object) -> list[FieldError]:
    grace_s = spec.get("terminationGracePeriodSeconds")
    detail = f"must be non-negative and less than terminationGracePeriodSeconds ({grace_s})"

    def check_sleep(action: Object, sleep_path: str) -> list[FieldError]:
        seconds = action.get("seconds") or 0
        fits = grace_s is None or 0 <= seconds <= grace_s
        return [] if fits else [invalid(sleep_path, seconds, detail)]

    return _handler(hook, path, {**_ACTIONS, "sleep": check_sleep})


_ACTIONS: Final = {"exec": _EXEC, "httpGet": _HTTP_GET, "tcpSocket": _TCP_SOCKET}
_PROBE_ACTIONS: Final = {**_ACTIONS, "grpc": _GRPC}
_PROBE: Final = k8s.table(
    lambda probe, path: _handler(probe, path, _PROBE_ACTIONS),
    k8s.non_negative("initialDelaySeconds", "timeoutSeconds", "periodSeconds"),
    k8s.non_negative("successThreshold", "failureThreshold"),
    k8s.pointer("terminationGracePeriodSeconds", k8s.minimum(1, "must be greater than 0")),
)
_ONE_SUCCESS: Final = k8s.number("successThreshold", k8s.between(1, 1, "must be 1"))
_NO_GRACE: Final = k8s.pointer(
    "terminationGracePeriodSeconds", k8s.rejected("must not be set for readinessProbes")
)
_HOOK: Final = k8s.using(_check_hook, "spec")
HOOKS_AND_PROBES: Final = k8s.table(
    k8s.pointer("lifecycle", k8s.pointer("postStart", _HOOK), k8s.pointer("preStop", _HOOK)),
    k8s.pointer("livenessProbe", _PROBE, _ONE_SUCCESS),
    k8s.pointer("readinessProbe", _PROBE, _NO_GRACE),
    k8s.pointer("startupProbe", _PROBE, _ONE_SUCCESS),
)
"""The fields of regular containers and sidecars; the option ``spec`` is the pod's spec."""
