"""Validation of webhooks, their rules, RuntimeClasses and APIServices.

Source: kubernetes staging/src/k8s.io/apiserver/pkg/util/webhook/validation.go; kubernetes
pkg/apis/admissionregistration/validation/validation.go; kubernetes
staging/src/k8s.io/kube-aggregator/pkg/apis/apiregistration/validation,
pkg/apis/node/validation/validation.go.
"""

import base64
import binascii
import re
from collections.abc import Iterator, Sequence
from typing import Final

from kactors.api.field_errors import FieldError, duplicate, invalid, required
from kactors.api.meta import name_of
from kactors.api.names import is_dns1035_label, is_dns1123_subdomain
from kactors.api.objects import Object
from kactors.api.schema.types import as_internal
from kactors.api.validation import rules as k8s
from kactors.api.validation.common import LABEL_SELECTOR, validate_label_selector, wildcard_alone
from kactors.api.validation.metadata import validate_labels
from kactors.api.validation.resources import validate_resources
from kactors.api.validation.scheduling import TOLERATIONS
lazy from kactors.api.expressions.admission import Environment
lazy from kactors.api.go_urls import MalformedUrl, parse_url

_REVIEWS: Final = ("v1", "v1beta1")
_NO_EFFECTS: Final = ("None", "NoneOnDryRun")
_EFFECTS: Final = ("None", "NoneOnDryRun", "Some", "Unknown")
_SELECTORS: Final = ("namespaceSelector", "objectSelector")
_FORM: Final = "; desired format: https://host[/path]"
_PEM: Final = re.compile(
    rb"-----BEGIN CERTIFICATE-----\s++([A-Za-z0-9+/=\s]+)-----END CERTIFICATE-----"
)
_STATIC: Final = ".static.k8s.io"


def validate_webhooks(configuration: Object) -> list[FieldError]:
    """Return the errors in a configuration of webhooks."""
    return _WEBHOOKS(configuration)


def validate_webhooks_update(new: Object, old: Object) -> list[FieldError]:
    """Return the errors in updated webhooks; tolerated old errors may remain."""
    after, before = new.get("webhooks") or (), old.get("webhooks") or ()
    versions = [webhook.get("admissionReviewVersions") for webhook in before]
    return _WEBHOOKS(
        new,
        any_name=len({webhook.get("name") for webhook in before}) < len(before),
        any_effect=any(webhook.get("sideEffects") not in _NO_EFFECTS for webhook in before),
        any_version=any(listed and not _has_known_version(listed) for listed in versions),
        any_label_value=any(
            validate_label_selector(webhook.get(name)) for webhook in before for name in _SELECTORS
        ),
        same_conditions=_conditions_of(before) == _conditions_of(after),
    )


def _conditions_of(webhooks: Sequence[Object]) -> list[object]:
    return [webhook.get("matchConditions") for webhook in webhooks]


def _has_known_version(versions: Sequence[str]) -> bool:
    return any(version in _REVIEWS for version in versions)


def _check_webhook_name(name: str, path: str) -> list[FieldError]:
    if faults := is_dns1123_subdomain(name):
        return [invalid(path, name, ",".join(faults))]
    detail = "should be a domain with at least three segments separated by dots"
    return [invalid(path, name, detail)] if name.count(".") < 2 else []


def _check_side_effects(webhook: Object, path: str, any_effect: bool) -> list[FieldError]:
    allowed = _EFFECTS if any_effect else _NO_EFFECTS
    detail = f"must specify one of {', '.join(allowed)}"
    return k8s.required_pointer("sideEffects", k8s.enum(*allowed), detail=detail)(webhook, path)


def validate_client_config(client: Object, path: str) -> Iterator[FieldError]:
    """Yield the errors in the client configuration of a webhook, except for the CA bundle."""
    url, service = client.get("url"), client.get("service")
    if (url is None) == (service is None):
        yield required(path, "exactly one of url or service is required")
    elif url is not None:
        yield from _url_errors(url, f"{path}.url")
    else:
        yield from _service_errors(service or {}, f"{path}.service")


def _url_errors(text: str, path: str) -> Iterator[FieldError]:
    try:
        url = parse_url(text)
    except MalformedUrl as problem:
        yield required(path, f"url must be a valid URL: {problem}{_FORM}")
        return
    if url.scheme != "https":
        yield invalid(path, url.scheme, f"'https' is the only allowed URL scheme{_FORM}")
    if not url.host:
        yield invalid(path, url.host, f"host must be specified{_FORM}")
    if url.user:
        yield invalid(path, url.user, "user information is not permitted in the URL")
    if url.fragment:
        yield invalid(path, url.fragment, "fragments are not permitted in the URL")
    if url.query:
        yield invalid(path, url.query, "query parameters are not permitted in the URL")


_PORT: Final = k8s.pointer(
    "port", k8s.between(1, 65535, "port is not valid: must be between 1 and 65535, inclusive")
)
_SERVICE: Final = k8s.table(
    # Upstream hands over name and namespace in the wrong order, so that each error names the other.
    k8s.required("namespace", at="name"),
    k8s.required("name", at="namespace"),
    _PORT,
)


def _service_errors(service: Object, path: str) -> Iterator[FieldError]:
    yield from _SERVICE(service, path)
    url_path, field_path = service.get("path") or "/", f"{path}.path"
    if url_path == "/":
        return
    if url_path == "//":
        yield invalid(field_path, url_path, "segment[0] may not be empty")
        return
    if not url_path.startswith("/"):
        yield invalid(field_path, url_path, "must start with a '/'")
    for at, segment in enumerate(url_path[1:].removesuffix("/").split("/")):
        if not segment:
            yield invalid(field_path, url_path, f"segment[{at}] may not be empty")
            continue
        for fault in is_dns1123_subdomain(segment):
            yield invalid(field_path, url_path, f"segment[{at}]: {fault}")


def find_bundle_fault(bundle: str) -> str:
    """Return why a ``caBundle`` contains no valid certificate; empty if it does."""
    start = "unable to load root certificates: "
    try:
        blocks = _PEM.findall(base64.b64decode(bundle))
        for block in blocks:
            base64.b64decode(b"".join(block.split()), validate=True)
    except (binascii.Error, ValueError) as problem:
        return f"{start}{problem}"
    return "" if blocks else f"{start}unable to parse bytes as PEM block"


def static_name_warnings(obj: Object, old: Object | None) -> list[str]:
    """Return a warning about a name with the suffix for static configurations."""
    del old
    if not name_of(obj).endswith(_STATIC):
        return []
    detail = (
        "are reserved for static manifest-based configurations and cannot be managed via the API"
    )
    return [f'metadata.name: names ending with "{_STATIC}" {detail}']


def _check_resources(resources: Sequence[str], path: str) -> list[FieldError]:
    errors = []
    whole: list[str] = []  # resources with all their subresources
    parts: list[str] = []  # subresources of all resources
    plain = False
    for index, text in enumerate(resources):
        field_path = f"{path}[{index}]"
        if not text:
            errors.append(required(field_path))
            continue
        resource, slash, part = text.partition("/")
        if not slash:
            plain = text != "*"
            continue
        detail = "if '{}' is present, must not specify " + text
        if resource in whole:
            errors.append(invalid(field_path, text, detail.format(f"{resource}/*")))
        if part in parts:
            errors.append(invalid(field_path, text, detail.format(f"*/{part}")))
        if part == "*":
            whole.append(resource)
        if resource == "*":
            parts.append(part)
    if "*/*" in resources and len(resources) > 1:
        detail = "if '*/*' is present, must not specify other resources"
        errors.append(invalid(path, resources, detail))
    if "*" in resources and plain:
        detail = "if '*' is present, must not specify other resources without subresources"
        errors.append(invalid(path, resources, detail))
    return errors


def _check_condition_expression(expression: str, path: str, has_params: bool) -> list[FieldError]:
    if not (expression := expression.strip()):
        return [required(path)]
    fault = Environment.of(params=bool(has_params)).find_fault(expression, ("bool",))
    return [invalid(path, expression, fault)] if fault else []


FAILURE_POLICY: Final = k8s.enum("Fail", "Ignore")
MATCH_POLICY: Final = k8s.enum("Equivalent", "Exact")
REINVOCATION_POLICY: Final = k8s.enum("IfNeeded", "Never")
_OPERATION: Final = k8s.enum("*", "CONNECT", "CREATE", "DELETE", "UPDATE")
RULES: Final = k8s.items(
    k8s.items_of("resourceNames", k8s.PATH_SEGMENT, k8s.unique()),
    k8s.required("operations", wildcard_alone("operations"), k8s.items(_OPERATION)),
    k8s.required("apiGroups", wildcard_alone("API groups")),
    k8s.required("apiVersions", wildcard_alone("API versions"), k8s.items(k8s.not_empty())),
    k8s.required("resources", _check_resources),
    k8s.pointer("scope", k8s.enum("*", "Cluster", "Namespaced")),
)
"""The rules of a webhook or policy, which select requests."""
_CONDITION: Final = k8s.table(
    k8s.text("expression", k8s.using(_check_condition_expression, "has_params")),
    k8s.required("name", k8s.LABEL_KEY, k8s.unique()),
)
MATCH_CONDITIONS: Final = k8s.unless(
    "same_conditions", k8s.optional("matchConditions", k8s.max_items(64), k8s.items(_CONDITION))
)
_REVIEW_VERSIONS: Final = k8s.table(
    k8s.items(k8s.first(k8s.unique("duplicate version"), k8s.formatted(is_dns1035_label))),
    k8s.unless(
        "any_version",
        k8s.satisfies(_has_known_version, f"must include at least one of {', '.join(_REVIEWS)}"),
    ),
)
_WEBHOOK: Final = k8s.table(
    k8s.required("name", _check_webhook_name),
    k8s.optional("rules", RULES),
    k8s.pointer("failurePolicy", FAILURE_POLICY),
    k8s.pointer("matchPolicy", MATCH_POLICY),
    k8s.using(_check_side_effects, "any_effect"),
    k8s.pointer(
        "timeoutSeconds", k8s.between(1, 30, "the timeout value must be between 1 and 30 seconds")
    ),
    k8s.optional("namespaceSelector", LABEL_SELECTOR),
    k8s.optional("objectSelector", LABEL_SELECTOR),
    k8s.pointer("reinvocationPolicy", REINVOCATION_POLICY),
    k8s.struct("clientConfig", validate_client_config),
    MATCH_CONDITIONS,
    k8s.required(
        "admissionReviewVersions",
        _REVIEW_VERSIONS,
        detail=f"must specify one of {', '.join(_REVIEWS)}",
    ),
    k8s.unless("any_name", k8s.optional("name", k8s.unique())),
)
_WEBHOOKS: Final = k8s.items_of("webhooks", _WEBHOOK)


def _check_api_service_name(service: Object, _: str) -> list[FieldError]:
    spec: Object = service.get("spec") or {}
    wanted = f"{spec.get('version') or ''}.{spec.get('group') or ''}"
    detail = f'must be `spec.version+"."+spec.group`: "{wanted}"'
    return k8s.enum(wanted, detail=detail)(name_of(service), "metadata.name")


def _forbid_bundle(bundle: str, path: str) -> list[FieldError]:
    size = len(bundle.rstrip("=")) * 3 // 4  # after decoding
    return [invalid(path, f"{size} bytes", "local APIServices may not have a caBundle")]


_LOCAL_API: Final = k8s.table(
    k8s.optional("caBundle", _forbid_bundle),
    k8s.optional(
        "insecureSkipTLSVerify",
        k8s.rejected("local APIServices may not have insecureSkipTLSVerify"),
    ),
)
_VERIFIED: Final = k8s.optional(
    "insecureSkipTLSVerify", k8s.rejected("may not be true if caBundle is present")
)
_REMOTE_API: Final = k8s.table(
    k8s.struct("service", k8s.requires("namespace", "name"), _PORT),
    k8s.when("caBundle", "", otherwise=_VERIFIED),
)
_HAS_GROUP: Final = k8s.required(
    "group", detail="only v1 may have an empty group and it better be legacy kube"
)
validate_api_service: Final = k8s.table(
    _check_api_service_name,
    k8s.struct(
        "spec",
        k8s.when("version", "v1", otherwise=_HAS_GROUP),
        k8s.optional("group", k8s.DNS_SUBDOMAIN),
        k8s.text("version", k8s.formatted(is_dns1035_label)),
        k8s.number(
            "groupPriorityMinimum", k8s.between(1, 20_000, "must be positive and less than 20000")
        ),
        k8s.number("versionPriority", k8s.between(1, 1000, "must be positive and less than 1000")),
        k8s.when("service", "", _LOCAL_API, otherwise=_REMOTE_API),
    ),
)
validate_api_service_status: Final = k8s.status(
    k8s.items_of("conditions", k8s.text("status", k8s.enum("True", "False", "Unknown")))
)


def _check_overhead(amounts: Object, path: str) -> list[FieldError]:
    return validate_resources({"limits": amounts}, path)


def _check_unique_tolerations(tolerations: Sequence[Object], path: str) -> list[FieldError]:
    names = ("key", "operator", "value", "effect")
    keys = [[toleration.get(name) or "" for name in names] for toleration in tolerations]
    return [
        duplicate(f"{path}[{index}]", as_internal("core.Toleration", tolerations[index]))
        for index, key in enumerate(keys)
        if key in keys[:index]
    ]


validate_runtime_class: Final = k8s.table(
    k8s.required("handler", k8s.DNS_LABEL),
    k8s.optional("overhead", k8s.optional("podFixed", _check_overhead, at="")),
    k8s.optional(
        "scheduling",
        k8s.optional("nodeSelector", validate_labels),
        k8s.optional("tolerations", TOLERATIONS, _check_unique_tolerations),
    ),
)
validate_runtime_class_update: Final = k8s.update(
    validate_runtime_class, k8s.generated(k8s.immutable("handler", lambda handler: handler or ""))
)
