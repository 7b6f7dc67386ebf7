"""Shapes: the structure of objects as far as field ownership is concerned.

A value that is *atomic* has one owner as a whole: a scalar, and those lists and maps that upstream
marks so. Other lists are sets, or have items that are identified by keys.
"""

from collections.abc import Mapping
from functools import cache
from typing import Any, Final

import attrs

from kactors.api.schema import Definition, Field, definition
from kactors.interpreter import classes


@classes.frozen(eq=False)
class Shape:
    """The shape of a value: a structure, map or list with parts, or an atomic value.

    Attributes:
        atomic: whether the value has a single owner.
        named: whether the schema defines the names of the fields; otherwise the value is a map or a
            list.
        keys: the fields that identify the items of a list; ``("=",)`` for a set.
        defaults: the defaults of the keys.
        present: the fields that always exist, because upstream's types require them.
        holds: the required type: ``numeric``, ``string``, ``boolean``, ``scalar``, ``list`` or
            ``map``; empty for any.
    """

    atomic: bool = False
    named: bool = False
    keys: tuple[str, ...] = ()
    defaults: Mapping[str, Any] = frozendict()
    present: frozenset[str] = frozenset()
    holds: str = ""

    def child(self, name: str) -> "Shape | None":
        """Return the shape of a field, or of any item of a map; None if there is no such field."""
        del name
        return None

    def names(self, name: str) -> bool:
        """Return whether the schema names this field, rather than allowing any field."""
        del name
        return self.named

    @property
    def item(self) -> "Shape":
        """The shape of a list's items."""
        return ATOMIC


ATOMIC: Final = Shape(atomic=True)


class _Untyped(Shape):
    """The shape of a value without a schema: maps have fields, everything else is atomic."""

    def child(self, name: str) -> Shape:
        """Return the shape of a field, which is also untyped."""
        del name
        return self


UNTYPED: Final = _Untyped()


@classes.frozen(eq=False)
class _Struct(Shape):
    """The shape of a definition."""

    definition: Definition = attrs.field(kw_only=True)

    def child(self, name: str) -> Shape | None:
        """Return the shape of a field."""
        field = self.definition.fields.get(name)
        if field is None:
            return None
        if field.type[0] == "@":
            # A field can be granular though its definition is atomic elsewhere.
            return _struct_shape(field.type[1:], field.atomic)
        return _shape_of_type(field.type, field.keys, field.atomic)


@classes.frozen(eq=False)
class _Items(Shape):
    """The shape of a map or a list."""

    type: str = attrs.field(kw_only=True)

    def child(self, name: str) -> Shape:
        """Return the shape of the items."""
        del name
        return _shape_of_type(self.type)

    @property
    def item(self) -> Shape:
        """The shape of the items."""
        return _shape_of_type(self.type)


def shape_of(name: str) -> Shape:
    """Return the shape of a definition such as ``core.v1.Pod``."""
    return _struct_shape(name, definition(name).atomic)


@cache
def _struct_shape(name: str, atomic: bool) -> Shape:
    structure = definition(name)
    present = {
        key
        for key, field in structure.fields.items()
        if field.type[0] in "@[{" and _is_present(name, key, field)
    }
    return _Struct(
        atomic=atomic, named=True, present=frozenset(present), holds="map", definition=structure
    )


@cache
def _shape_of_type(text: str, keys: tuple[str, ...] = (), atomic: bool = False) -> Shape:
    if text[0] == "@":
        return shape_of(text[1:])
    if text[0] == "{":
        return _Items(atomic=atomic, holds="map", type=text[1:])
    if text[0] != "[":
        return scalar_shape(_SCALARS.get(text, ""))
    if not keys:
        return _Items(atomic=True, holds="list", type=text[1:])
    defaults = _key_defaults(text[1:], keys)
    return _Items(keys=keys, defaults=defaults, holds="list", type=text[1:])


@cache
def scalar_shape(holds: str) -> Shape:
    """Return the shape of a scalar; see `Shape.holds`."""
    return Shape(atomic=True, holds=holds)


#: Times and quantities are checked when they are decoded.
_SCALARS: Final = {
    "s": "string", "y": "string", "i": "numeric", "l": "numeric", "f": "numeric", "b": "boolean",
    "q": "scalar", "x": "scalar", "t": "scalar", "u": "scalar",
}  # fmt: skip


def _key_defaults(item: str, keys: tuple[str, ...]) -> Mapping[str, Any]:
    if item[0] != "@":
        return {}
    fields = definition(item[1:]).fields
    defaults: dict[str, Any] = {}
    for key in keys:
        if key == "protocol":
            defaults[key] = "TCP"
        elif fields[key].required or item == "@core.v1.LocalObjectReference":
            defaults[key] = 0 if fields[key].type in {"i", "l"} else ""
    return defaults


def _is_present(name: str, key: str, field: Field) -> bool:
    """Return whether upstream always writes a field, even if it is empty."""
    if (name, key) in _ABSENT:
        return False
    return field.required or key in _EMBEDDED or (key == "devices" and field.type[0] == "@")


_EMBEDDED: Final = frozenset(
    {"metadata", "spec", "status", "template", "strategy", "updateStrategy", "jobTemplate",
     "resources", "involvedObject", "source", "loadBalancer", "nodeInfo", "daemonEndpoints"}
)  # fmt: skip
_ABSENT: Final = frozenset(
    {
        ("admissionregistration.v1.ValidatingAdmissionPolicyBindingSpec", "validationActions"),
        ("core.v1.PodSpec", "resources"),
        ("core.v1.ReplicationControllerSpec", "template"),
        ("core.v1.ContainerStatus", "resources"),
        ("core.v1.PodStatus", "resources"),
    }
)
