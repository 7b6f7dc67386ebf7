"""Validation of the versions of a CustomResourceDefinition.

Source: ``pkg/apis/apiextensions/validation/validation.go`` of k8s.io/apiextensions-apiserver.
"""

from collections.abc import Callable, Iterator, Sequence
from typing import Any, Final

import attrs

from kactors.api.custom.default_validation import has_unpruned_defaults
from kactors.api.custom.paths import find_field
from kactors.api.custom.schema_validation import (
    Allowed,
    map_list_faults,
    set_faults,
    validate_schema,
)
from kactors.api.custom.structural import (
    find_unsupported,
    holds_anywhere,
    schemas_of,
    validate_structural,
)
from kactors.api.field_errors import FieldError, duplicate, invalid, required, too_many
from kactors.api.objects import Object

_COLUMN_TYPES: Final = ("boolean", "date", "integer", "number", "string")
_COLUMN_FORMATS: Final = (
    "byte",
    "date",
    "date-time",
    "double",
    "float",
    "int32",
    "int64",
    "password",
)
_TYPES: Final = ("array", "boolean", "integer", "number", "object", "string")
_SELECTABLE_MAX: Final = 8
_UNSET: Final = "`version.schema.openAPIV3Schema` is not included"


def deprecation_errors(version: Object, path: str) -> Iterator[FieldError]:
    """Yield the errors in the deprecation warning of a version."""
    warning = version.get("deprecationWarning")
    if warning is None:
        return
    if not version.get("deprecated"):
        yield invalid(path, warning, "can only be set for deprecated versions")
        return
    if len(warning.encode("utf-8", "replace")) > 256:
        yield invalid(path, warning, "must be <= 256 characters long")
    if not warning:
        yield invalid(path, warning, "must not be an empty string")
    position = next(
        (at for at, character in enumerate(warning) if not character.isprintable()), None
    )
    if position is not None:
        at = len(warning[:position].encode("utf-8", "replace"))
        detail = (
            "must only contain printable UTF-8 characters; non-printable character found at "
            f"index {at}"
        )
        yield invalid(path, warning, detail)


class VersionChecker:
    """Checks the versions of a definition, or the fields that all versions share.

    Args:
        old: the definition before the change, if there was one.
    """

    def __init__(self, spec: Object, old: Object | None) -> None:
        self._spec = spec
        self._allowed = _allowed(spec, old)
        before = {} if old is None else (old.get("spec") or {})
        self._before = {version.get("name"): version for version in before.get("versions") or ()}

    def errors(self, version: Object, path: str, parts: set[str]) -> list[FieldError]:
        """Return the errors in some fields of a version.

        Args:
            path: the path of the part; ``spec`` for what all have.
            parts: names of fields of a version.
        """
        errors: list[FieldError] = []
        schema = (version.get("schema") or {}).get("openAPIV3Schema")
        before = self._before.get(version.get("name")) or {}
        if "schema" in parts and schema is not None:
            section = "validation" if path == "spec" else "schema"
            errors += validate_schema(
                schema,
                f"{path}.{section}.openAPIV3Schema",
                has_status=self._has_status(version, whole=path == "spec"),
                allowed=self._allowed_for(schema, before),
            )
        if "subresources" in parts and version.get("subresources"):
            errors += _scale_errors(
                version["subresources"].get("scale"), f"{path}.subresources.scale"
            )
        if "additionalPrinterColumns" in parts:
            for at, column in enumerate(version.get("additionalPrinterColumns") or ()):
                errors += _column_errors(column, f"{path}.additionalPrinterColumns[{at}]")
        if "selectableFields" in parts and (fields := version.get("selectableFields")):
            many = len(before.get("selectableFields") or ()) > _SELECTABLE_MAX
            unchanged = many and before["selectableFields"] == fields
            errors += _selectable_errors(fields, schema, path, kept=unchanged)
        return errors

    def _has_status(self, version: Object, *, whole: bool) -> bool:
        versions = self._spec["versions"] if whole else [version]
        return any(
            (version.get("subresources") or {}).get("status") is not None for version in versions
        )

    def _allowed_for(self, schema: Object, before: Object) -> Allowed:
        unchanged = (before.get("schema") or {}).get("openAPIV3Schema") == schema
        if not unchanged:
            return self._allowed
        return attrs.evolve(self._allowed, any_rules=True)


def _path_errors(path: str, field_path: str) -> list[FieldError]:
    if path.startswith("."):
        return []
    return [invalid(field_path, path, "must be a simple json path starting with .")]


def _scale_errors(scale: Object | None, path: str) -> list[FieldError]:
    if scale is None:
        return []
    errors = []
    for name, parts, shown in (
        ("specReplicasPath", (".spec.",), ".spec"),
        ("statusReplicasPath", (".status.",), ".status"),
        ("labelSelectorPath", (".spec.", ".status."), "either .spec or .status"),
    ):
        json_path, field_path = scale.get(name) or "", f"{path}.{name}"
        if not json_path:
            errors += [] if name == "labelSelectorPath" else [required(field_path)]
        elif faults := _path_errors(json_path, field_path):
            errors += faults
        elif not json_path.startswith(parts):
            errors.append(invalid(field_path, json_path, f"should be a json path under {shown}"))
    return errors


def _column_errors(column: Object, path: str) -> Iterator[FieldError]:
    if not column.get("name"):
        yield required(f"{path}.name")
    detail = f"must be one of {','.join(_COLUMN_TYPES)}"
    if not column.get("type"):
        yield required(f"{path}.type", detail)
    elif column["type"] not in _COLUMN_TYPES:
        yield invalid(f"{path}.type", column["type"], detail)
    if column.get("format") and column["format"] not in _COLUMN_FORMATS:
        known = f"must be one of {','.join(_COLUMN_FORMATS)}"
        yield invalid(f"{path}.format", column["format"], known)
    if not column.get("jsonPath"):
        yield required(f"{path}.JSONPath")
    else:
        yield from _path_errors(column["jsonPath"], f"{path}.JSONPath")


def _selectable_errors(
    fields: Sequence[Object], schema: Object | None, path: str, *, kept: bool
) -> Iterator[FieldError]:
    whole, path = path == "spec", f"{path}.selectableFields"
    if schema is None:
        condition = "validations.schema is included" if whole else _UNSET
        yield invalid(path, "", f"may only be set when {condition}")
        return
    if fault := find_unsupported(schema):
        yield invalid(f"{path.removesuffix('.selectableFields')}.schema.openAPIV3Schema", "", fault)
    seen = set()
    for at, field in enumerate(fields):
        field_path, json_path = f"{path}[{at}].jsonPath", field.get("jsonPath") or ""
        if not json_path:
            yield required(field_path)
            continue
        target = find_field(json_path, schema, brackets=False)
        if target.fault:
            yield invalid(field_path, json_path, f"is an invalid path: {target.fault}")
            continue
        if f"{target.path}.".startswith(".metadata."):
            yield invalid(field_path, json_path, "must not point to fields in metadata")
        if target.schema.get("type") not in {"string", "boolean", "integer"}:
            detail = (
                "must point to a field of type string, boolean or integer. Enum string fields and "
                "strings with formats are allowed."
            )
            yield invalid(field_path, json_path, detail)
        if target.path in seen:
            yield duplicate(field_path, json_path)
        seen.add(target.path)
    if len(seen) > _SELECTABLE_MAX and not kept:
        yield too_many(path, len(seen), _SELECTABLE_MAX)


def _allowed(spec: Object, old: Object | None) -> Allowed:
    """Return the errors that an existing definition may keep in an update."""
    if old is None:
        return Allowed()
    schemas = list(schemas_of(old.get("spec") or {}))
    plain = [schema for schema in schemas if not find_unsupported(schema)]

    def some(holds: Callable[[Object], Any]) -> bool:
        """Return whether a predicate holds anywhere in the schemas."""
        return any(holds_anywhere(schema, holds) for schema in schemas)

    return Allowed(
        any_type=some(lambda part: part.get("type") and part["type"] not in _TYPES),
        unstructural=_may_lack_structure(spec)
        and (len(plain) < len(schemas) or any(validate_structural(schema, "") for schema in plain)),
        unpruned_defaults=any(map(has_unpruned_defaults, plain)),
        sets_of_structures=some(lambda part: any(set_faults(part, ""))),
        loose_keys=some(lambda part: any(map_list_faults(part, ""))),
    )


def _may_lack_structure(spec: Object) -> bool:
    """Return whether the definition may be without a structural schema."""
    return bool(spec.get("preserveUnknownFields")) and not any(
        holds_anywhere(schema, _needs_structure) for schema in schemas_of(spec)
    )


def _needs_structure(schema: Object) -> bool:
    return schema.get("default") is not None or any(
        value for name, value in schema.items() if name.startswith("x-kubernetes-")
    )
