"""Types of the Common Expression Language.

Source: github.com/google/cel-go ``common/types/types.go`` and ``checker/format.go``;
github.com/google/cel-go ``checker/types.go``.
"""

import json
from collections.abc import Mapping, Sequence
from functools import cache
from importlib.resources import files
from typing import Final, TypeAlias

import attrs


@attrs.frozen(cache_hash=True)
class Type:
    """A type of the expression language, with its parameters.

    Attributes:
        kind: ``struct``, ``opaque`` and ``param`` have names; others are one of the language's.
        parameters: types of items, of keys and values, and so on.
    """

    kind: str
    name: str = ""
    parameters: "tuple[Type, ...]" = ()

    def __str__(self) -> str:
        if not self.parameters:
            return self.name
        return f"{self.name}({', '.join(map(str, self.parameters))})"

    @property
    def is_dyn(self) -> bool:
        """True if the type is only known at evaluation, or erroneous."""
        return self.kind in {"dyn", "error"}

    @property
    def optional(self) -> "Type | None":
        """The type of the wrapped value if this is an optional type, else None."""
        return self.parameters[0] if self.name == "optional_type" else None


def _simple_type(name: str) -> Type:
    return Type(name, name)


BOOL: Final = _simple_type("bool")
BYTES: Final = _simple_type("bytes")
DOUBLE: Final = _simple_type("double")
DURATION: Final = _simple_type("duration")
DYN: Final = _simple_type("dyn")
ERROR: Final = Type("error", "!error!")
INT: Final = _simple_type("int")
NULL: Final = _simple_type("null")
STRING: Final = _simple_type("string")
TIMESTAMP: Final = _simple_type("timestamp")
TYPE: Final = _simple_type("type")
UINT: Final = _simple_type("uint")
_PLAIN: Final = {
    kind.name: kind
    for kind in (BOOL, BYTES, DOUBLE, DURATION, DYN, INT, NULL, STRING, TIMESTAMP, TYPE, UINT)
}


def list_of(item: Type) -> Type:
    """Return the type of lists with this item type."""
    return Type("list", "list", (item,))


def map_of(key: Type, value: Type) -> Type:
    """Return the type of maps with these key and value types."""
    return Type("map", "map", (key, value))


def optional_of(value: Type) -> Type:
    """Return the optional type for values of this type."""
    return Type("opaque", "optional_type", (value,))


def opaque(name: str) -> Type:
    """Return an opaque type, whose values only functions can use."""
    return Type("opaque", name)


def struct(name: str) -> Type:
    """Return a type with named fields."""
    return Type("struct", name)


def parameter(name: str) -> Type:
    """Return a type parameter, which each call binds."""
    return Type("param", name)


def read_type(text: str) -> Type:
    """Parse a type; unknown names without a dot are type parameters.

    Example:
        >>> str(read_type("map(string,list(A))"))
        'map(string, list(A))'
    """
    name, _, rest = text.partition("(")
    parts, depth, start = [], 0, 0
    for at, sign in enumerate(rest):
        if sign in ",)" and depth == 0:
            parts.append(rest[start:at])
            start = at + 1
        depth += (sign == "(") - (sign == ")")
    inner = tuple(read_type(part) for part in parts if part)
    if name in _PLAIN and not inner:
        return _PLAIN[name]
    if name in {"list", "map", "type"}:
        return Type(name, name, inner)
    if name[:1] == "!":
        return struct(name[1:])
    return Type("opaque", name, inner) if inner or "." in name else parameter(name)


@attrs.frozen
class Overload:
    """One signature of a function.

    Attributes:
        name: the unique name of the overload.
        method: whether the first operand is a target.
        result: the type of what it returns.
        parameters: the type parameters that a call determines.
    """

    name: str
    method: bool
    operands: tuple[Type, ...]
    result: Type
    parameters: tuple[Type, ...]


@attrs.define(eq=False)
class Declared:
    """The declaration of a value: its type, and the limits that costs are estimated from.

    Attributes:
        fields: the fields of a structure, by their names in expressions; ``*`` stands for all
            other names.
        key, item: the key and item of keys and of values or items.
        elements_max: the maximum number of elements or characters.
        size_min: the minimum size in JSON, in bytes.
    """

    type: Type = DYN
    fields: "dict[str, Declared]" = attrs.field(factory=dict)
    key: "Declared | None" = None
    item: "Declared | None" = None
    elements_max: int = 0
    size_min: int = 0


@cache
def functions() -> Mapping[str, Sequence[Overload]]:
    """Return the overloads of all functions, by their names.

    ``api/schema/expression_functions.json`` has a text for each overload: function, name of the
    overload, ``f`` for functions or ``m`` for methods, types of operands, ``->``, type of the
    result.

    Source: github.com/google/cel-go ``common/stdlib`` and ``ext``, kubernetes
    staging/src/k8s.io/apiserver/pkg/cel/{library,environment} (Apache License 2.0).
    """
    text = (files("kactors.api") / "schema/expression_functions.json").read_text(encoding="utf-8")
    overloads: dict[str, list[Overload]] = {}
    for line in json.loads(text)["overloads"]:
        function, name, kind, *operands, _, result = line.split()
        types = tuple(map(read_type, operands))
        result_type = read_type(result)
        parameters = dict.fromkeys(
            parameter
            for declared in (*types, result_type)
            for parameter in _type_parameters_in(declared)
        )
        overloads.setdefault(function, []).append(
            Overload(name, kind == "m", types, result_type, tuple(parameters))
        )
    return overloads


def _type_parameters_in(kind: Type) -> list[Type]:
    if kind.kind == "param":
        return [kind]
    return [parameter for inner in kind.parameters for parameter in _type_parameters_in(inner)]


Bindings: TypeAlias = dict[Type, Type]
"""Assignments of types to type parameters."""


_NULLABLE: Final = frozenset({"opaque", "struct", "duration", "timestamp", "null"})


def assign(known: Bindings, ones: Sequence[Type], others: Sequence[Type]) -> Bindings | None:
    """Bind type parameters so that values of the given types fit; return None if impossible.

    Args:
        known: the existing bindings, which are not changed.
        others: the types that are expected.

    Returns:
        None if the values do not fit.
    """
    if len(ones) != len(others):
        return None
    bindings = dict(known)
    return (
        bindings
        if all(_unify(bindings, *pair) for pair in zip(ones, others, strict=True))
        else None
    )


def _unify(known: Bindings, first: Type, other: Type) -> bool:
    if other.kind == "param":
        valid, has_meaning = _stands_for(known, first, other)
        if valid or has_meaning:
            return valid
    if first.kind == "param":
        return _stands_for(known, other, first)[0]
    if first.is_dyn or other.is_dyn:
        return True
    if first.kind == "null":
        return other.kind in _NULLABLE
    if other.kind == "null":
        return first.kind in _NULLABLE
    if first.kind != other.kind:
        return False
    if first.kind == "type":
        return True
    if first.kind in {"opaque", "list", "map"}:
        return (
            first.name == other.name
            and len(first.parameters) == len(other.parameters)
            and all(
                _unify(known, *pair)
                for pair in zip(first.parameters, other.parameters, strict=True)
            )
        )
    return first.name == other.name


def _stands_for(known: Bindings, actual: Type, parameter: Type) -> tuple[bool, bool]:
    """Return whether a parameter can be bound to a type, and whether it was bound before."""
    if actual == parameter:
        return True, True
    if (meaning := known.get(parameter)) is not None:
        if actual == meaning:
            return True, True
        if not _unify(known, actual, meaning):
            return False, True
        wider = most_general(actual, meaning)
        if _is_free_of(known, parameter, wider):
            known[parameter] = wider
        return True, True
    if _is_free_of(known, parameter, actual):
        known[parameter] = actual
        return True, False
    return False, False


def _is_free_of(known: Bindings, parameter: Type, within: Type) -> bool:
    if parameter == within:
        return False
    if within.kind == "param":
        meaning = known.get(within)
        return meaning is None or _is_free_of(known, parameter, meaning)
    return all(_is_free_of(known, parameter, inner) for inner in within.parameters)


def most_general(first: Type, other: Type) -> Type:
    """Return the more general one of two compatible types."""
    return first if _is_less_specific(first, other) else other


def _is_less_specific(first: Type, other: Type) -> bool:
    if first.is_dyn or first.kind == "param":
        return True
    if other.is_dyn or other.kind == "param" or first.kind != other.kind:
        return False
    if first.kind in {"opaque", "list", "map"}:
        return (
            first.name == other.name
            and len(first.parameters) == len(other.parameters)
            and all(map(_is_less_specific, first.parameters, other.parameters, strict=True))
        )
    return first.kind == "type" or first == other


def substitute(known: Bindings, type_: Type, *, final: bool = False) -> Type:
    """Return a type with its parameters replaced; with ``final``, unbound ones become dynamic."""
    while (meaning := known.get(type_)) is not None:
        type_ = meaning
    if type_.kind == "param":
        return DYN if final else type_
    if not type_.parameters:
        return type_
    inner = tuple(substitute(known, parameter, final=final) for parameter in type_.parameters)
    return type_ if inner == type_.parameters else Type(type_.kind, type_.name, inner)
