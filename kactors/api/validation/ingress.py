"""Validation of Ingresses and IngressClasses.

Source: kubernetes pkg/apis/networking/validation/validation.go.
"""

from typing import Final

from kactors.api.field_errors import FieldError, invalid, required
from kactors.api.meta import annotations_of
from kactors.api.names import Faults, is_dns1123_subdomain, is_dns1123_wildcard
from kactors.api.objects import Object, field
from kactors.api.validation import rules as k8s
from kactors.api.validation.addresses import NOT_AN_IP, address_warnings, validate_address
from kactors.api.validation.common import KIND_AND_NAME, domain_prefixed_path

INGRESS_CLASS: Final = "kubernetes.io/ingress.class"
"""The annotation that named the class before there was a field."""
_INVALID_SEQUENCES: Final = ("//", "/./", "/../", "%2f", "%2F")
_INVALID_ENDS: Final = ("/..", "/.")


def validate_ingress(ingress: Object) -> list[FieldError]:
    """Return the errors in a new Ingress, whose class must not be set in two ways."""
    spec: Object = ingress.get("spec") or {}
    errors = _SPEC(spec, "spec")
    annotation, name = annotations_of(ingress).get(INGRESS_CLASS), spec.get("ingressClassName")
    if annotation is not None and name is not None and annotation != name:
        detail = "must match `ingressClassName` when both are specified"
        errors.append(invalid(f"annotations.{INGRESS_CLASS}", annotation, detail))
    return errors


def ingress_warnings(ingress: Object, old: Object | None) -> list[str]:
    """Return a warning if the deprecated annotation for the class is used."""
    named = (ingress.get("spec") or {}).get("ingressClassName") is not None
    if old is not None or named or INGRESS_CLASS not in annotations_of(ingress):
        return []
    detail = "is deprecated, please use 'spec.ingressClassName' instead"
    return [f'annotation "{INGRESS_CLASS}" {detail}']


def ingress_status_warnings(ingress: Object) -> list[str]:
    """Return warnings about the addresses in the status of an Ingress."""
    points = ((ingress.get("status") or {}).get("loadBalancer") or {}).get("ingress") or ()
    return [
        warning
        for index, point in enumerate(points)
        if point.get("ip")
        for warning in address_warnings(f"status.loadBalancer.ingress[{index}]", point["ip"])
    ]


def validate_ingress_update(new: Object, old: Object) -> list[FieldError]:
    """Return the errors in an update of an Ingress; some errors of the old one may remain."""
    before: Object = old.get("spec") or {}
    wildcards = [rule for rule in before.get("rules") or () if "*" in rule.get("host", "")]
    return _SPEC(
        new.get("spec") or {},
        "spec",
        any_secret=any(map(_SECRET_NAME, before.get("tls") or ())),
        any_wildcard_rule=any(map(_HTTP, wildcards)),
    )


def _require_backend(spec: Object, path: str) -> list[FieldError]:
    if spec.get("rules") or "defaultBackend" in spec:
        return []
    return [invalid(path, None, "either `defaultBackend` or `rules` must be specified")]


def _host_faults(host: str) -> Faults:
    return is_dns1123_wildcard(host) if "*" in host else is_dns1123_subdomain(host)


def _check_http_rule(rule: Object, path: str, any_wildcard_rule: bool) -> list[FieldError]:
    return [] if any_wildcard_rule and "*" in rule.get("host", "") else _HTTP(rule, path)


def _ambiguous_parts(text: str) -> list[str]:
    faults = [f"must not contain '{part}'" for part in _INVALID_SEQUENCES if part in text]
    return faults + [f"cannot end with '{part}'" for part in _INVALID_ENDS if text.endswith(part)]


def _check_one_backend(backend: Object, path: str) -> list[FieldError]:
    if ("resource" in backend) != ("service" in backend):
        return []
    both, neither = (
        "cannot set both resource and service backends",
        "resource or service backend is required",
    )
    return [invalid(path, "", both if "service" in backend else neither)]


def _check_service_port(backend: Object, path: str) -> list[FieldError]:
    port: Object = backend["service"].get("port") or {}
    if port.get("number") and port.get("name"):
        return [invalid(path, "", "cannot set both port name & port number")]
    if not port.get("number") and not port.get("name"):
        return [required(path, "port name or number is required")]
    return _PORT(port, f"{path}.service.port")


_PORT: Final = k8s.table(
    k8s.optional("name", k8s.PORT_NAME), k8s.optional("number", k8s.PORT_NUMBER)
)
_REFERENCE: Final = k8s.table(k8s.pointer("apiGroup", k8s.DNS_SUBDOMAIN), KIND_AND_NAME)
_BACKEND: Final = k8s.first(
    _check_one_backend,
    k8s.pointer("resource", _REFERENCE),
    k8s.having(
        "service", k8s.struct("service", k8s.required("name", k8s.DNS_LABEL)), _check_service_port
    ),
)
_ABSOLUTE: Final = k8s.satisfies(lambda text: text.startswith("/"), "must be an absolute path")
_HTTP_PATH: Final = k8s.first(
    k8s.required_pointer("pathType", detail="pathType must be specified"),
    k8s.table(
        k8s.text("pathType", k8s.enum("Exact", "ImplementationSpecific", "Prefix")),
        k8s.when(
            "pathType",
            ("Exact", "Prefix"),
            k8s.text("path", _ABSOLUTE, k8s.formatted(_ambiguous_parts)),
        ),
        k8s.when("pathType", "ImplementationSpecific", k8s.optional("path", _ABSOLUTE)),
        k8s.struct("backend", _BACKEND),
    ),
)
_HTTP: Final = k8s.pointer("http", k8s.required("paths", k8s.items(_HTTP_PATH)))
_HOST: Final = k8s.formatted(_host_faults)
_RULE: Final = k8s.table(
    k8s.optional("host", NOT_AN_IP, _HOST), k8s.using(_check_http_rule, "any_wildcard_rule")
)
_SECRET_NAME: Final = k8s.optional("secretName", k8s.DNS_SUBDOMAIN)
_TLS: Final = k8s.table(k8s.items_of("hosts", _HOST), k8s.unless("any_secret", _SECRET_NAME))
_SPEC: Final = k8s.table(
    _require_backend,
    k8s.pointer("defaultBackend", _BACKEND),
    k8s.items_of("rules", _RULE),
    k8s.items_of("tls", _TLS),
    k8s.pointer("ingressClassName", k8s.DNS_SUBDOMAIN),
)
_STATUS_POINTS: Final = k8s.items(
    k8s.optional("ip", k8s.using(validate_address, "known_addresses")),
    k8s.optional("hostname", k8s.DNS_SUBDOMAIN, NOT_AN_IP),
)


def validate_ingress_status(new: Object, old: Object) -> list[FieldError]:
    """Return the errors in the status of an Ingress."""
    after, before = (
        field(ingress, "status", "loadBalancer", "ingress", default=()) for ingress in (new, old)
    )
    known = [point.get("ip") for point in before]
    return _STATUS_POINTS(after, "status.loadBalancer.ingress", known_addresses=known)


_PARAMETERS: Final = k8s.table(
    _REFERENCE,
    k8s.text("scope", k8s.enum("Cluster", "Namespace")),
    k8s.when(
        "scope",
        "Cluster",
        k8s.pointer("namespace", k8s.forbidden("`parameters.scope` is set to 'Cluster'")),
    ),
    k8s.when(
        "scope",
        "Namespace",
        k8s.required_pointer(
            "namespace", k8s.DNS_LABEL, detail="`parameters.scope` is set to 'Namespace'"
        ),
    ),
)
validate_ingress_class: Final = k8s.struct(
    "spec",
    k8s.text("controller", k8s.max_bytes(250), domain_prefixed_path),
    k8s.pointer("parameters", _PARAMETERS),
)
validate_ingress_class_update: Final = k8s.update(
    k8s.immutable("spec.controller", lambda name: name or ""), validate_ingress_class
)
