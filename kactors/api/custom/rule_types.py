"""The types of values in validation rules, with their maximum sizes, from a schema.

Source: kubernetes staging/src/k8s.io/apiserver/pkg/cel/{common/schemas,escaping,limits}.go;
``pkg/apis/apiextensions/validation/cel_validation.go`` of k8s.io/apiextensions- apiserver.
"""

import re
from collections.abc import Mapping
from functools import cache
from typing import Any, Final

import attrs

from kactors.api.expressions.call_costs import MOST
from kactors.api.expressions.types import (
    BOOL,
    BYTES,
    DOUBLE,
    DURATION,
    DYN,
    INT,
    STRING,
    TIMESTAMP,
    Declared,
    Type,
    list_of,
    map_of,
    struct,
)
from kactors.api.field_errors import FieldError, forbidden
from kactors.api.objects import Object, field
from kactors.api.schema import definition

REQUEST_BYTES: Final = 3 * 1024 * 1024
"""The size of the largest request that is taken."""
SELF: Final = "@self"
"""The name of the type of whole objects."""
_RESERVED: Final = frozenset(
    {"true", "false", "null", "in", "as", "break", "const", "continue", "else", "for", "function",
     "if", "import", "let", "loop", "package", "namespace", "return", "var", "void", "while"}
)  # fmt: skip
_NAME: Final = re.compile(r"[A-Za-z_./-][A-Za-z0-9_./-]*", re.ASCII)
_ESCAPES: Final = {"__": "__underscores__", ".": "__dot__", "-": "__dash__", "/": "__slash__"}
_TEXT: Final[Object] = {"type": "string"}
_LONGEST_NAME: Final = 253


#: Formats of text: the type, the least size in JSON and the greatest length.
_FORMATS: Final[dict[str, tuple[Type, int, int]]] = {
    "byte": (BYTES, 2, REQUEST_BYTES - 2),
    "duration": (DURATION, 3, 32),
    "date": (TIMESTAMP, 12, 12),
    "date-time": (TIMESTAMP, 21, 32),
}
_SIMPLE: Final = {"boolean": (BOOL, 4), "number": (DOUBLE, 1), "integer": (INT, 1)}


def escaped(name: str) -> str:
    """Return a field's name as rules have to write it; empty if they cannot use it."""
    if name in _RESERVED:
        return f"__{name}__"
    if not _NAME.fullmatch(name):
        return ""
    return re.sub("__|[-./]", lambda match: _ESCAPES[match.group()], name)


def with_type_and_meta(schema: Object) -> Object:
    """Return the schema of a whole object with ``kind``, ``apiVersion`` and ``metadata``."""
    properties = schema.get("properties") or {}
    meta = properties.get("metadata") or {}
    names = meta.get("properties") or {}
    texts = (
        properties.get("kind"),
        properties.get("apiVersion"),
        names.get("name"),
        names.get("generateName"),
    )
    if meta.get("type") == "object" and all((text or {}).get("type") == "string" for text in texts):
        return schema
    limits = {
        name: field(names, name, "maxLength", default=_LONGEST_NAME)
        for name in ("name", "generateName")
    }
    names = {
        name: {**_TEXT, "maxLength": min(limit, _LONGEST_NAME)} for name, limit in limits.items()
    }
    own = {"kind": _TEXT, "apiVersion": _TEXT, "metadata": {"type": "object", "properties": names}}
    return {**schema, "properties": {**properties, **own}}


def declare(schema: Object, path: str = SELF, *, is_object: bool = False) -> Declared | None:
    """Return the type of a schema's values in rules; None if rules cannot use them.

    Args:
        path: the path of the values, which becomes the name of their type.
        is_object: whether they are whole objects.
    """
    if schema.get("x-kubernetes-int-or-string"):
        longest = schema.get("maxLength")
        most = REQUEST_BYTES - 2 if longest is None else max(longest, 0) * 4
        return Declared(DYN, elements_max=most, size_min=1)
    if is_object:
        schema = with_type_and_meta(schema)
    kind = schema.get("type")
    if kind == "array":
        return _declare_list(schema, path)
    if kind == "object":
        others = schema.get("additionalProperties")
        if isinstance(others, dict):
            return _declare_map(schema, others, path)
        return _declare_structure(schema, path)
    if kind == "string":
        return _declare_text(schema)
    if kind in _SIMPLE:
        simple_type, size = _SIMPLE[kind]
        return Declared(simple_type, size_min=size)
    return None


def _is_embedded_resource(schema: Object) -> bool:
    return bool(schema.get("x-kubernetes-embedded-resource"))


def _declare_list(schema: Object, path: str) -> Declared | None:
    items = schema.get("items")
    if not isinstance(items, dict):
        return None
    item = declare(items, f"{path}.@idx", is_object=_is_embedded_resource(items))
    if item is None:
        return None
    most = schema.get("maxItems")
    most = (REQUEST_BYTES - 2) // (item.size_min + 1) if most is None else max(most, 0)
    return Declared(list_of(item.type), item=item, elements_max=most, size_min=2)


def _declare_map(schema: Object, others: Object, path: str) -> Declared | None:
    item = declare(others, f"{path}.@elem", is_object=_is_embedded_resource(others))
    if item is None:
        return None
    most = schema.get("maxProperties")
    most = (REQUEST_BYTES - 2) // (item.size_min + 6) if most is None else max(most, 0)
    key = Declared(STRING, size_min=2)
    return Declared(map_of(STRING, item.type), key=key, item=item, elements_max=most, size_min=2)


def _declare_structure(schema: Object, path: str) -> Declared:
    declared = Declared(struct(path), size_min=2)
    required = schema.get("required") or ()
    for name, inner in (schema.get("properties") or {}).items():
        spelled = escaped(name)
        field = declare(inner, f"{path}.{spelled}", is_object=_is_embedded_resource(inner))
        if field is None:
            continue
        if spelled:
            declared.fields[spelled] = field
        if name in required and inner.get("default") is None:
            declared.size_min += len(name.encode()) + field.size_min + 4
    return declared


def _declare_text(schema: Object) -> Declared:
    longest: Any = schema.get("maxLength")
    if schema.get("format") in _FORMATS:
        kind, size, most = _FORMATS[schema["format"]]
        if kind is BYTES and longest is not None:
            most = max(longest, 0)
        return Declared(kind, elements_max=most, size_min=size)
    if longest is not None:
        most = max(longest, 0) * 4
    elif known := schema.get("enum"):
        most = max(len(choice.encode()) if isinstance(choice, str) else 0 for choice in known)
    else:
        most = REQUEST_BYTES - 2
    return Declared(STRING, elements_max=most, size_min=2)


def structures_in(declared: Declared) -> dict[str, Declared]:
    """Return all structure types within a type, by their names."""
    structures: dict[str, Declared] = {}
    waiting = [declared]
    while waiting:
        current = waiting.pop()
        if current.type.kind == "struct":
            structures[current.type.name] = current
            waiting.extend(current.fields.values())
        if current.item is not None:
            waiting.append(current.item)
    return structures


PER_RULE: Final = 10_000_000
"""The greatest estimated cost of a rule."""
PER_DEFINITION: Final = 100_000_000
"""The greatest estimated cost of all rules of a version."""


def over_budget(subject: str, cost: int, limit: int) -> str:
    """Return the error message for a rule whose estimated cost is too high."""
    factor = cost / limit
    if factor > 100:
        shown = "more than 100x"
    else:
        shown = f"{factor:f}x" if factor < 1.5 else f"{factor:.1f}x"
    return (
        f"{subject} exceeds budget by factor of {shown} (try simplifying the rule, or adding "
        "maxItems, maxProperties, and maxLength where arrays, maps, and strings are declared)"
    )


@attrs.define
class TotalCost:
    """The total estimated cost of all rules in one version.

    Attributes:
        total: their sum.
        dearest: the four most expensive rules, with their paths.
    """

    total: int = 0
    dearest: list[tuple[int, str]] = attrs.field(factory=list)

    def add(self, path: str, cost: int) -> None:
        """Add the cost of the rule at a path."""
        self.total = min(self.total + cost, MOST)
        if cost >= PER_DEFINITION // 100:
            self.dearest = sorted([*self.dearest, (cost, path)], key=lambda pair: -pair[0])[:4]

    def errors(self, path: str) -> list[FieldError]:
        """Return an error if the total is too high.

        Args:
            path: the path of the schema.
        """
        if self.total <= PER_DEFINITION:
            return []
        detail = (
            "contributed to estimated rule cost total exceeding cost limit for entire OpenAPIv3 "
            "schema"
        )
        subject = "x-kubernetes-validations estimated rule cost total for entire OpenAPIv3 schema"
        errors = [forbidden(rule_path, detail) for _, rule_path in self.dearest]
        return [*errors, forbidden(path, over_budget(subject, self.total, PER_DEFINITION))]


@attrs.define(eq=False)
class RuleScope:
    """The position of a schema whose rules are checked, with the types that they can use.

    Attributes:
        total: the costs so far.
        path: names the type.
        count: the maximum number of such values in an object; None if there is no limit.
        is_object: whether the values are whole objects.
    """

    schema: Object
    total: TotalCost = attrs.field(factory=TotalCost)
    path: str = SELF
    count: int | None = 1
    is_object: bool = False
    _declared: Declared | None = None

    @property
    def declared(self) -> Declared | None:
        """The type and size of the values in rules; None if rules cannot use them."""
        if self._declared is None:
            whole = self.is_object or bool(self.schema.get("x-kubernetes-embedded-resource"))
            self._declared = declare(self.schema, self.path, is_object=whole)
        return self._declared

    def structures(self) -> dict[str, Declared]:
        """Return the structure types within the type of the values."""
        return {} if self.declared is None else structures_in(self.declared)

    def below(self, schema: Object, name: str = "") -> "RuleScope":
        """Return the scope of a schema within this one.

        Args:
            schema: the schema of a field, or of items.
            name: the name of the field; empty for items.
        """
        declared: Declared | None = None
        if self._declared is not None:
            known = self._declared
            declared = known.fields.get(escaped(name)) if name else known.item
        more = _most_items(self.schema)
        count = None if self.count is None or more is None else min(self.count * more, MOST)
        inner = escaped(name) or ("@idx" if self.schema.get("type") == "array" else "@elem")
        path = f"{self.path}.{inner}"
        return RuleScope(schema, self.total, path, count, declared=declared)

    def cost_of_all(self, cost: int) -> int:
        """Return the cost of a rule multiplied by the greatest number of values in an object."""
        count = self.count
        if count is None:
            size = self.declared.size_min if self.declared else 0
            count = REQUEST_BYTES // (size + 1)
        return min(cost * count, MOST)


def _most_items(schema: Object) -> int | None:
    """Return the greatest number of items or values; 1 for the fields of a structure."""
    name = "maxItems" if schema.get("type") == "array" else "maxProperties"
    if schema.get("type") != "array" and (
        schema.get("type") != "object" or schema.get("additionalProperties") is None
    ):
        return 1
    most = schema.get(name)
    return None if most is None else max(most, 0)


_ANYTHING: Final = struct("object")


#: The plain types, by the letters of `kactors.api.schema.types`.
_PLAIN: Final = {
    "s": STRING, "i": INT, "l": INT, "f": DOUBLE, "b": BOOL, "y": BYTES, "t": TIMESTAMP,
    "u": TIMESTAMP, "x": DYN, "*": _ANYTHING,
}  # fmt: skip


@cache
def structures_of(name: str) -> Mapping[str, Declared]:
    """Return all structure types within a definition, by their names.

    Quantities are not seen: upstream's schemas give them no type.

    The source is staging/src/k8s.io/apiserver/pkg/cel/{common/schemas,openapi/resolver/refs}.go in
    kubernetes.

    Args:
        name: the name of the definition, and of the type of whole objects.
    """
    structures = {_ANYTHING.name: Declared(_ANYTHING)}
    waiting = [name]
    while waiting:
        current = waiting.pop()
        if current in structures:
            continue
        declared = structures[current] = Declared(struct(current))
        for field_name, member in definition(current).fields.items():
            kind = _type(member.type)
            if kind is not None:
                declared.fields[escaped(field_name)] = Declared(kind)
            if member.definition is not None:
                waiting.append(member.definition.name)
    return structures


def _type(text: str) -> Type | None:
    """Return the type of a field in expressions; None if they cannot use it."""
    if text[0] in "[{":
        item = _type(text[1:])
        if item is None:
            return None
        return list_of(item) if text[0] == "[" else map_of(STRING, item)
    return struct(text[1:]) if text[0] == "@" else _PLAIN.get(text)
