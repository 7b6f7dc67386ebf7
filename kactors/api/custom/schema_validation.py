"""Validation of the schemas of a CustomResourceDefinition.

Source: ``pkg/apis/apiextensions/validation/validation.go`` of k8s.io/apiextensions-apiserver, from
`validateCustomResourceDefinitionValidation` on.
"""

from collections.abc import Iterator
from typing import Any, Final

import attrs

from kactors.api.custom.default_validation import validate_defaults
from kactors.api.custom.forms import OF_EVERY_OBJECT
from kactors.api.custom.paths import find_field
from kactors.api.custom.rule_compiler import RULES, CompiledRule, compile_rule
from kactors.api.custom.rule_types import PER_RULE, RuleScope, over_budget
from kactors.api.custom.structural import find_unsupported, shown_rule, validate_structural
from kactors.api.field_errors import (
    FieldError,
    FieldErrorType,
    forbidden,
    invalid,
    not_supported,
    required,
)
from kactors.api.objects import Object

_TYPES: Final = ("array", "boolean", "integer", "number", "object", "string")
_REASONS: Final = (
    "FieldValueDuplicate",
    "FieldValueForbidden",
    "FieldValueInvalid",
    "FieldValueRequired",
)
#: The fields allowed at the root of a schema with a status subresource.
_AT_ROOT: Final = {
    "description": "Description", "type": "Type", "format": "Format", "title": "Title",
    "maximum": "Maximum", "exclusiveMaximum": "ExclusiveMaximum", "minimum": "Minimum",
    "exclusiveMinimum": "ExclusiveMinimum", "maxLength": "MaxLength", "minLength": "MinLength",
    "pattern": "Pattern", "maxItems": "MaxItems", "minItems": "MinItems",
    "uniqueItems": "UniqueItems", "multipleOf": "MultipleOf", "required": "Required",
    "items": "Items", "properties": "Properties", "externalDocs": "ExternalDocs",
    "example": "Example", "x-kubernetes-preserve-unknown-fields": "XPreserveUnknownFields",
    RULES: "XValidations",
}  # fmt: skip
_LIST_TYPE: Final = "x-kubernetes-list-type"
_MAP_TYPE: Final = "x-kubernetes-map-type"
_MAP_KEYS: Final = "x-kubernetes-list-map-keys"


@attrs.frozen
class Allowed:
    """Exemptions for errors that an existing definition already has.

    Attributes:
        any_type: unknown types.
        unstructural: schemas that are not structural.
        unpruned_defaults: defaults with unknown fields.
        sets_of_structures: lists of type ``set`` whose items are not atomic.
        loose_keys: lists of type ``map`` whose keys may be missing.
        any_rules: rules that are too expensive or no longer compile, which would prevent even
            the removal of a finalizer.
    """

    any_type: bool = False
    unstructural: bool = False
    unpruned_defaults: bool = False
    sets_of_structures: bool = False
    loose_keys: bool = False
    any_rules: bool = False


def validate_schema(
    schema: Object, path: str, *, has_status: bool, allowed: Allowed
) -> list[FieldError]:
    """Return the errors in the schema of a kind.

    Args:
        schema: an ``openAPIV3Schema``.
        has_status: whether the status has a subresource.
        allowed: the errors that are permitted because the definition already has them.
    """
    errors: list[FieldError] = []
    if has_status:
        errors += _root_errors(schema, path)
    if schema.get("nullable"):
        errors.append(forbidden(f"{path}.nullable", "nullable cannot be true at the root"))
    scope, unsupported = None, ""
    if not allowed.unstructural:
        unsupported = find_unsupported(schema)
        if not unsupported:
            structural_errors = validate_structural(schema, path) or list(
                validate_defaults(schema, path, pruned=not allowed.unpruned_defaults)
            )
            errors += structural_errors
            if not structural_errors and not allowed.any_rules:
                scope = RuleScope(schema, is_object=True)
    checker = _Checker(allowed)
    checker.check(schema, path, _Place(is_root=True), scope)
    errors += [*checker.errors, *checker.rule_errors]
    if not errors and unsupported:
        errors.append(invalid(path, "", unsupported))
    if scope is not None:
        errors += scope.total.errors(path)
    return errors


def _root_errors(schema: Object, path: str) -> Iterator[FieldError]:
    for name, value in schema.items():
        if value in (None, "", False, [], {}):
            continue
        if name == "type" and value != "object":
            detail = (
                'only "object" is allowed as the type at the root of the schema if the status '
                "subresource is enabled"
            )
            yield invalid(f"{path}.type", value, detail)
            return
        if name not in _AT_ROOT:
            detail = (
                f"only [{' '.join(_AT_ROOT.values())}] fields are allowed at the root of the "
                "schema if the status subresource is enabled"
            )
            yield invalid(path, schema, detail)
            return


@attrs.frozen
class _Place:
    """The context of a schema within the root schema, which restricts what it may contain.

    Attributes:
        is_root: whether it is the whole schema.
        in_meta: whether it is in the metadata.
        no_default: the reason why defaults are forbidden; empty if they are allowed.
        uncorrelated: the part whose values cannot be matched with those before an update; may be
            empty.
    """

    is_root: bool = False
    in_meta: bool = False
    no_default: str = ""
    uncorrelated: str = ""

    def without_old_values(self, path: str) -> "_Place":
        """Return the context of items below a list or map whose old values cannot be identified."""
        return attrs.evolve(self, is_root=False, uncorrelated=self.uncorrelated or path)


class _Checker:
    """Collects the errors of a schema, with those of its rules in a separate list."""

    def __init__(self, allowed: Allowed) -> None:
        self._allowed = allowed
        self.errors: list[FieldError] = []
        self.rule_errors: list[FieldError] = []

    def check(self, schema: Any, path: str, position: _Place, scope: RuleScope | None) -> None:
        """Check a schema and all in it."""
        if not isinstance(schema, dict):
            return
        before = len(self.errors)
        self.errors += self._openapi_errors(schema, path, position)
        self._check_fields(schema, path, position, scope)
        inner = attrs.evolve(position, is_root=False)
        for name in ("allOf", "oneOf", "anyOf"):
            for at, branch in enumerate(schema.get(name) or ()):
                self.check(branch, f"{path}.{name}[{at}]", inner, None)
        self.check(schema.get("not"), f"{path}.not", inner, None)
        for name in ("definitions", "dependencies"):
            for key, child in (schema.get(name) or {}).items():
                self.check(child, f"{path}.{name}[{key}]", inner, None)
        self._check_items(schema, path, inner, scope)
        self.errors += _list_and_map_errors(schema, path, self._allowed)
        for at, rule in enumerate(schema.get(RULES) or ()):
            self.errors += _rule_text_errors(schema, rule, f"{path}.{RULES}[{at}]")
        if len(self.errors) == before and scope is not None and schema.get(RULES):
            self._check_rules(schema, path, position, scope)

    def _openapi_errors(self, schema: Object, path: str, context: _Place) -> Iterator[FieldError]:
        kind = schema.get("type") or ""
        if kind and kind not in _TYPES and not self._allowed.any_type:
            yield not_supported(f"{path}.type", kind, _TYPES)
        if schema.get("default") is not None and context.no_default:
            yield forbidden(f"{path}.default", f"must not be set {context.no_default}")
        for name in (
            "id",
            "additionalItems",
            "patternProperties",
            "definitions",
            "dependencies",
            "$ref",
        ):
            if schema.get(name) not in (None, "", {}):
                yield forbidden(f"{path}.{name}", f"{name} is not supported")
        if kind == "null":
            detail = "type cannot be set to null, use nullable as an alternative"
            yield forbidden(f"{path}.type", detail)
        if isinstance(schema.get("items"), list):
            yield forbidden(f"{path}.items", "items must be a schema object and not an array")
        if context.in_meta and schema.get("x-kubernetes-embedded-resource"):
            detail = "must not be used inside of resource meta"
            yield forbidden(f"{path}.x-kubernetes-embedded-resource", detail)
        if schema.get("uniqueItems"):
            detail = (
                "uniqueItems cannot be set to true since the runtime complexity becomes quadratic"
            )
            yield forbidden(f"{path}.uniqueItems", detail)

    def _check_fields(
        self, schema: Object, path: str, context: _Place, scope: RuleScope | None
    ) -> None:
        others, properties = schema.get("additionalProperties"), schema.get("properties") or {}
        inner = attrs.evolve(context, is_root=False)
        if others is not None:
            if properties and others is not True:
                detail = "additionalProperties and properties are mutual exclusive"
                self.errors.append(forbidden(f"{path}.additionalProperties", detail))
            below = inner
            if context.in_meta:
                why = "inside additionalProperties applying to object metadata"
                below = attrs.evolve(inner, no_default=why)
            if isinstance(others, dict):
                around = None if scope is None else scope.below(others)
                self.check(others, f"{path}.additionalProperties", below, around)
        whole = context.is_root or schema.get("x-kubernetes-embedded-resource")
        for name, child in properties.items():
            below = inner
            if schema.get(_MAP_TYPE) not in {None, "granular", "atomic"}:
                below = below.without_old_values(path)
            if whole and name in OF_EVERY_OBJECT:
                why = f"in top-level {name}" if context.is_root else below.no_default
                below = attrs.evolve(below, in_meta=True, no_default=why)
            around = None if scope is None else scope.below(child, name)
            self.check(child, f"{path}.properties[{name}]", below, around)

    def _check_items(
        self, schema: Object, path: str, context: _Place, scope: RuleScope | None
    ) -> None:
        items = schema.get("items")
        if schema.get(_LIST_TYPE) != "map":
            context = context.without_old_values(path)
        if isinstance(items, dict):
            around = None if scope is None else scope.below(items)
            self.check(items, f"{path}.items", context, around)
        for at, item in enumerate(items if isinstance(items, list) else ()):
            self.check(item, f"{path}.items[{at}]", context, None)

    # -- rules ----------------------------------------------------------------------------------

    def _check_rules(self, schema: Object, path: str, context: _Place, scope: RuleScope) -> None:
        declared, structures = scope.declared, scope.structures()
        if declared is None:
            detail = (
                f"internal error: failed to construct type information for {RULES} rules: "
                "unable to convert structural schema to CEL declarations"
            )
            error = FieldError(FieldErrorType.INTERNAL, f"{path}.{RULES}", "", detail)
            self.rule_errors.append(error)
            return
        for at, rule in enumerate(schema[RULES]):
            rule_path = f"{path}.{RULES}[{at}]"
            compiled = compile_rule(rule, declared, structures, scope.path)
            self._check_costs(compiled, rule_path, scope)
            if compiled.fault:
                self.rule_errors.append(
                    invalid(f"{rule_path}.rule", shown_rule(rule), compiled.fault)
                )
            if compiled.message_fault:
                detail = compiled.message_fault
                fault = invalid(f"{rule_path}.messageExpression", shown_rule(rule), detail)
                self.rule_errors.append(fault)
            if compiled.uses_old and context.uncorrelated:
                detail = (
                    "oldSelf cannot be used on the uncorrelatable portion of the schema within "
                    f"{context.uncorrelated}"
                )
                self.rule_errors.append(invalid(f"{rule_path}.rule", rule["rule"], detail))
            elif not compiled.uses_old and rule.get("optionalOldSelf") is not None:
                detail = "may not be set if oldSelf is not used in rule"
                shown = rule["optionalOldSelf"]
                self.rule_errors.append(invalid(f"{rule_path}.optionalOldSelf", shown, detail))

    def _check_costs(self, compiled: CompiledRule, rule_path: str, scope: RuleScope) -> None:
        costs = [("rule", "estimated rule cost", scope.cost_of_all(compiled.cost))]
        if compiled.message is not None:
            subject = "estimated messageExpression cost"
            costs.append(("messageExpression", subject, compiled.message_cost))
        for name, subject, cost in costs:
            if cost > PER_RULE:
                detail = over_budget(subject, cost, PER_RULE)
                self.rule_errors.append(forbidden(f"{rule_path}.{name}", detail))
            scope.total.add(f"{rule_path}.{name}", cost)


def _list_and_map_errors(schema: Object, path: str, allowed: Allowed) -> Iterator[FieldError]:
    kind = schema.get("type") or ""
    list_type, map_type = schema.get(_LIST_TYPE), schema.get(_MAP_TYPE)
    if schema.get("x-kubernetes-preserve-unknown-fields") is False:
        field_path = f"{path}.x-kubernetes-preserve-unknown-fields"
        yield invalid(field_path, False, "must be true or undefined")
    for name, value, wanted, known in (
        (_MAP_TYPE, map_type, "object", ("atomic", "granular")),
        (_LIST_TYPE, list_type, "array", ("atomic", "set", "map")),
    ):
        if value is not None and kind != wanted:
            detail = f"must be {wanted} if {name} is specified"
            yield (
                invalid(f"{path}.type", kind, detail) if kind else required(f"{path}.type", detail)
            )
        if value is not None and value not in known:
            yield not_supported(f"{path}.{name}", value, known)
    if kind == "array" and list_type == "set" and not allowed.sets_of_structures:
        yield from set_faults(schema, path)
    if schema.get(_MAP_KEYS) and list_type != "map":
        detail = f"must be map if {_MAP_KEYS} is non-empty"
        field_path = f"{path}.{_LIST_TYPE}"
        yield (
            required(field_path, detail)
            if list_type is None
            else invalid(field_path, list_type, detail)
        )
    if list_type == "map":
        yield from _key_errors(schema, path)
    if not allowed.loose_keys:
        yield from map_list_faults(schema, path)


def set_faults(schema: Object, path: str) -> Iterator[FieldError]:
    """Yield the errors in the item schema of a list of type ``set``."""
    items = schema.get("items")
    if schema.get(_LIST_TYPE) != "set" or not isinstance(items, dict):
        return
    detail = f"must be atomic as item of a list with {_LIST_TYPE}=set"
    list_type = items.get(_LIST_TYPE)
    if items.get("type") == "array" and list_type not in {None, "atomic"}:
        yield invalid(f"{path}.items.{_LIST_TYPE}", list_type, detail)
    if items.get("type") == "object" and items.get(_MAP_TYPE) != "atomic":
        yield invalid(f"{path}.items.{_MAP_TYPE}", list_type, detail)


def _key_errors(schema: Object, path: str) -> Iterator[FieldError]:
    """Yield the errors in the keys of a list of type ``map``."""
    keys, items = schema.get(_MAP_KEYS) or (), schema.get("items")
    if not keys:
        detail = f"must not be empty if {_LIST_TYPE} is map"
        yield required(f"{path}.{_MAP_KEYS}", detail)
    if items is None:
        yield required(f"{path}.items", f"must have a schema if {_LIST_TYPE} is map")
        return
    if isinstance(items, list):
        detail = f"must only have a single schema if {_LIST_TYPE} is map"
        yield invalid(f"{path}.items", items, detail)
        return
    if items.get("type") != "object":
        detail = f"must be object if parent array's {_LIST_TYPE} is map"
        yield invalid(f"{path}.items.type", items.get("type") or "", detail)
        return
    seen = set()
    for key in keys:
        key_schema = (items.get("properties") or {}).get(key)
        if key_schema is None:
            detail = "entries must all be names of item properties"
            yield invalid(f"{path}.{_MAP_KEYS}", keys, detail)
        elif key_schema.get("type") in {"array", "object"}:
            detail = f"must be a scalar type if parent array's {_LIST_TYPE} is map"
            yield invalid(f"{path}.items.properties[{key}].type", "object", detail)
        if key in seen:
            yield invalid(f"{path}.{_MAP_KEYS}", keys, "must not contain duplicate entries")
        seen.add(key)


def map_list_faults(schema: Object, path: str) -> Iterator[FieldError]:
    """Yield items and keys of ``set`` and ``map`` lists that could be null or missing."""
    items, list_type = schema.get("items"), schema.get(_LIST_TYPE)
    if not isinstance(items, dict) or list_type not in {"set", "map"}:
        return
    if items.get("nullable"):
        detail = f"cannot be nullable when {_LIST_TYPE} is {list_type}"
        yield forbidden(f"{path}.items.nullable", detail)
    if list_type == "set":
        return
    for key in schema.get(_MAP_KEYS) or ():
        key_schema = (items.get("properties") or {}).get(key)
        if key_schema is None:
            continue
        key_path = f"{path}.items.properties[{key}]"
        if key not in (items.get("required") or ()) and key_schema.get("default") is None:
            detail = (
                f"this property is in {_MAP_KEYS}, so it must have a default or be a required "
                "property"
            )
            yield required(f"{key_path}.default", detail)
        if key_schema.get("nullable"):
            detail = f"this property is in {_MAP_KEYS}, so it cannot be nullable"
            yield forbidden(f"{key_path}.nullable", detail)


def _rule_text_errors(schema: Object, rule: Object, path: str) -> Iterator[FieldError]:
    """Yield the errors in the message, reason or path of a rule."""
    text, message = rule.get("rule") or "", rule.get("message") or ""
    if not text.strip():
        yield required(f"{path}.rule", "rule is not specified")
    elif message and not message.strip():
        yield invalid(f"{path}.message", message, "must be non-empty if specified")
    elif _has_lines(message.strip()):
        yield invalid(f"{path}.message", message, "must not contain line breaks")
    elif _has_lines(text.strip()) and not message.strip():
        detail = "message must be specified if rule contains line breaks"
        yield required(f"{path}.message", detail)
    expression = rule.get("messageExpression") or ""
    if expression and not expression.strip():
        detail = "messageExpression must be non-empty if specified"
        yield required(f"{path}.messageExpression", detail)
    if rule.get("reason") is not None and rule["reason"] not in _REASONS:
        yield not_supported(f"{path}.reason", rule["reason"], _REASONS)
    if not (field_path := rule.get("fieldPath") or ""):
        return
    if not field_path.strip():
        yield invalid(f"{path}.fieldPath", field_path, "must be non-empty if specified")
    if _has_lines(field_path):
        yield invalid(f"{path}.fieldPath", field_path, "must not contain line breaks")
    if not find_unsupported(schema) and find_field(field_path, schema).fault:
        yield invalid(f"{path}.fieldPath", field_path, "must be a valid path")


def _has_lines(text: str) -> bool:
    return "\n" in text or "\r" in text
