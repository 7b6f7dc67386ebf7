"""The rules of admission policies and their bindings.

Source: kubernetes pkg/apis/admissionregistration/validation/validation.go.
"""

import re
from typing import Final

from kactors.api.custom.paths import MalformedPath, compile_path
from kactors.api.expressions.admission import Environment
from kactors.api.field_errors import FieldError, invalid, required
from kactors.api.meta import name_of
from kactors.api.names import is_dns1035_label, is_dns1123_subdomain
from kactors.api.objects import Object
from kactors.api.validation import rules as k8s
from kactors.api.validation.common import validate_label_selector
from kactors.api.validation.metadata import CONDITIONS
from kactors.api.validation.webhooks import (
    FAILURE_POLICY,
    MATCH_CONDITIONS,
    MATCH_POLICY,
    REINVOCATION_POLICY,
    RULES,
)

_IDENTIFIER: Final = re.compile(r"[_a-zA-Z][_a-zA-Z0-9]*")
_RESERVED: Final = (
    "true", "false", "null", "in", "as", "break", "const", "continue", "else", "for", "function",
    "if", "import", "let", "loop", "package", "namespace", "return", "var", "void", "while",
)  # fmt: skip
_LONGEST_AUDIT: Final = 5 * 1024


def validate_validating_policy(policy: Object, old: Object | None = None) -> list[FieldError]:
    """Return the errors in a ValidatingAdmissionPolicy, or with its change from ``old``."""
    has_variables = bool((policy.get("spec") or {}).get("variables"))
    return _validate_policy(_VALIDATING_SPEC, policy, old, has_variables=has_variables)


def validate_mutating_policy(policy: Object, old: Object | None = None) -> list[FieldError]:
    """Return the errors in a MutatingAdmissionPolicy, or with its change from ``old``."""
    return _validate_policy(_MUTATING_SPEC, policy, old, has_variables=True)


def _validate_policy(
    rules: k8s.Rule, policy: Object, old: Object | None, *, has_variables: bool
) -> list[FieldError]:
    spec: Object = policy.get("spec") or {}
    before: Object = (old or {}).get("spec") or {}
    if before and spec == before:
        return []  # a stored policy that no longer compiles must be able to lose its finalizers
    return rules(
        spec,
        "spec",
        name=name_of(policy),
        has_params="paramKind" in spec,
        # Checking a variable adds it to the environment, for the expressions after it.
        environment=Environment.of(params="paramKind" in spec, variables=has_variables),
        same_conditions=all(
            spec.get(name) == before.get(name) for name in ("paramKind", "matchConditions")
        ),
    )


def _check_param_version(version: str, path: str) -> list[FieldError]:
    if version.count("/") > 1:
        return [invalid(path, version, f"unexpected GroupVersion string: {version}")]
    errors = []
    group, _, number = version.rpartition("/")
    if group and (faults := is_dns1123_subdomain(group)):
        errors.append(invalid(path, group, ",".join(faults)))
    if not number:
        errors.append(invalid(path, version, "version must be specified"))
    elif faults := is_dns1035_label(number):
        errors.append(invalid(path, number, ",".join(faults)))
    return errors


def _kind_faults(kind: str) -> list[str]:
    faults = ",".join(is_dns1035_label(kind.lower()))
    return [f"may have mixed case, but should otherwise match: {faults}"] if faults else []


def _check_variable(variable: Object, path: str, environment: Environment) -> list[FieldError]:
    name, expression = variable.get("name") or "", variable.get("expression") or ""
    errors = []
    if not name.strip():
        errors.append(required(f"{path}.name", "name is not specified"))
    elif not _IDENTIFIER.fullmatch(name) or name in _RESERVED:
        errors.append(invalid(f"{path}.name", name, "must be a valid CEL identifier"))
    if not expression.strip():
        errors.append(required(f"{path}.expression", "expression is not specified"))
    elif fault := environment.add(name, expression):
        errors.append(invalid(f"{path}.expression", expression, fault))
    return errors


def _check_validation_expression(
    expression: str, path: str, environment: Environment
) -> list[FieldError]:
    if not expression.strip():
        return [required(path, "expression is not specified")]
    fault = environment.find_fault(expression, ("bool",))
    return [invalid(path, expression, fault)] if fault else []


def _check_message_expression(
    expression: str, path: str, environment: Environment
) -> list[FieldError]:
    fault = environment.without_authorizer().find_fault(expression, ("string",))
    return [invalid(path, expression, fault)] if fault else []


def _check_audit_key(key: str, path: str, policy_name: str) -> list[FieldError]:
    return k8s.LABEL_KEY(f"{policy_name}/{key}", path)


def _check_audit_expression(written: str, path: str, environment: Environment) -> list[FieldError]:
    if not (expression := written.strip()):
        return [required(path, "valueExpression is not specified")]
    if len(expression.encode()) > _LONGEST_AUDIT:
        return [required(path, f"must not exceed {_LONGEST_AUDIT} bytes in length")]
    fault = environment.find_fault(expression, ("string", "null_type"))
    return [invalid(path, written, fault)] if fault else []


def _require_validation_or_audit(spec: Object, path: str) -> list[FieldError]:
    names = ("validations", "auditAnnotations")
    detail = "validations or auditAnnotations must contain at least one item"
    return (
        [] if any(map(spec.get, names)) else [required(f"{path}.{name}", detail) for name in names]
    )


def _field_reference(text: str, path: str) -> list[FieldError]:
    """Return the errors in the ``fieldRef`` of an expression warning."""
    if not (text := text.strip()):
        return [required(path)]
    try:
        compile_path(f".{text.removeprefix('.')}")
    except MalformedPath as problem:
        return [invalid(path, text, f"invalid JSONPath: {problem}")]
    return []


_PATCHES: Final = {
    "ApplyConfiguration": ("applyConfiguration", "Object"),
    "JSONPatch": ("jsonPatch", "list(JSONPatch)"),
}
"""The field of each type of patch, and the type of its expression."""


def _check_patch(mutation: Object, path: str, environment: Environment) -> list[FieldError]:
    kind = mutation["patchType"]
    name, wanted = _PATCHES[kind]
    patch, field_path = mutation.get(name), f"{path}.{name}"
    errors = []
    if patch is None:
        errors.append(required(field_path, f"must be specified when patchType is {kind}"))
    elif not (expression := (patch.get("expression") or "").strip()):
        errors.append(required(f"{field_path}.expression"))
    elif fault := environment.with_patches().find_fault(expression, wanted=(wanted,)):
        errors.append(invalid(f"{field_path}.expression", expression, fault))
    detail = f"must not be specified when patchType is {kind}"
    return errors + [
        invalid(f"{path}.{other}", f"{{{other}}}", detail)
        for other, _ in _PATCHES.values()
        if other != name and other in mutation
    ]


_MATCH: Final = k8s.table(
    k8s.required_pointer("matchPolicy", MATCH_POLICY),
    k8s.required_pointer("namespaceSelector", validate_label_selector),
    k8s.required_pointer("objectSelector", validate_label_selector),
    k8s.optional("resourceRules", RULES),
    k8s.optional("excludeResourceRules", RULES),
)
_MUTATED: Final = k8s.items(k8s.enum("*", "CONNECT", "CREATE", "UPDATE"), indexed=False)
_MUTATED_MATCH: Final = k8s.optional(
    "resourceRules", k8s.items(k8s.optional("operations", _MUTATED), indexed=False)
)
_POLICY: Final = k8s.table(
    k8s.required_pointer("failurePolicy", FAILURE_POLICY),
    k8s.pointer(
        "paramKind",
        k8s.required("apiVersion", _check_param_version),
        k8s.required("kind", k8s.formatted(_kind_faults)),
    ),
    k8s.required_pointer("matchConstraints", _MATCH, k8s.required("resourceRules")),
)
_VARIABLES: Final = k8s.items_of("variables", k8s.using(_check_variable, "environment"))
_NOT_BLANK: Final = k8s.satisfies(str.strip, "must be non-empty if specified")
_ONE_LINE: Final = k8s.satisfies(
    lambda text: not re.search("[\n\r]", text.strip()), "must not contain line breaks"
)
_VALIDATION: Final = k8s.table(
    k8s.text("expression", k8s.using(_check_validation_expression, "environment")),
    k8s.optional(
        "messageExpression",
        k8s.first(_NOT_BLANK, k8s.using(_check_message_expression, "environment")),
    ),
    k8s.optional("message", _NOT_BLANK, _ONE_LINE),
    k8s.pointer("reason", k8s.enum("Forbidden", "Invalid", "RequestEntityTooLarge")),
)
_AUDITS: Final = k8s.items(
    k8s.text("key", k8s.using(_check_audit_key, "name")),
    k8s.text("valueExpression", k8s.using(_check_audit_expression, "environment")),
    k8s.text("key", k8s.unique()),
)
_VALIDATING_SPEC: Final = k8s.table(
    _POLICY,
    MATCH_CONDITIONS,
    _VARIABLES,
    _require_validation_or_audit,
    k8s.items_of("validations", _VALIDATION),
    k8s.optional(
        "auditAnnotations",
        k8s.max_items(20, "must not have more than 20 auditAnnotations"),
        _AUDITS,
    ),
)
_MUTATION: Final = k8s.first(
    k8s.required("patchType", k8s.enum(*_PATCHES)), k8s.using(_check_patch, "environment")
)
_MUTATING_SPEC: Final = k8s.table(
    _POLICY,
    k8s.optional("matchConstraints", _MUTATED_MATCH),
    MATCH_CONDITIONS,
    _VARIABLES,
    k8s.required(
        "mutations", k8s.items(_MUTATION), detail="mutations must contain at least one item"
    ),
    k8s.required("reinvocationPolicy", REINVOCATION_POLICY),
)
_WARNING: Final = k8s.table(k8s.required("warning"), k8s.text("fieldRef", _field_reference))
validate_policy_status: Final = k8s.status(
    k8s.optional("typeChecking", k8s.items_of("expressionWarnings", _WARNING)),
    k8s.optional("conditions", CONDITIONS),
)

_EXCLUSIVE: Final = k8s.forbidden("name and selector are mutually exclusive")
_NEITHER: Final = "one of name or selector must be specified"
_PARAM_REF: Final = k8s.table(
    k8s.optional("name", k8s.PATH_SEGMENT),
    k8s.having("selector", k8s.optional("name", _EXCLUSIVE)),
    k8s.optional("selector", validate_label_selector),
    k8s.when(
        "name",
        "",
        k8s.required_pointer("selector", detail=_NEITHER, at=""),
        otherwise=k8s.pointer("selector", _EXCLUSIVE),
    ),
    k8s.required("parameterNotFoundAction", k8s.enum("Deny", "Allow")),
)
_BINDING: Final = k8s.table(
    k8s.required("policyName", k8s.DNS_SUBDOMAIN),
    k8s.pointer("paramRef", _PARAM_REF),
    k8s.pointer("matchResources", _MATCH),
)
_ACTIONS: Final = k8s.table(
    k8s.items(k8s.enum("Audit", "Deny", "Warn"), k8s.unique()),
    k8s.satisfies(
        lambda actions: "Deny" not in actions or "Warn" not in actions,
        "must not contain both Deny and Warn (repeating the same validation failure information "
        "in the API response and headers serves no purpose)",
    ),
)
validate_validating_policy_binding: Final = k8s.struct(
    "spec",
    _BINDING,
    k8s.generated(
        k8s.required("validationActions", detail="at least one validation action is required")
    ),
    k8s.optional("validationActions", _ACTIONS),
)
validate_mutating_policy_binding: Final = k8s.struct(
    "spec", _BINDING, k8s.optional("matchResources", _MUTATED_MATCH)
)
