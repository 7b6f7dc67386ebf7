"""Shapes of the schemas that upstream's tests of server-side apply are written for."""

from collections.abc import Mapping
from typing import Any

import attrs

from kactors.api.patch.apply.shapes import ATOMIC, UNTYPED, Shape, scalar_shape

Types = Mapping[str, Any]


@attrs.frozen(eq=False)
class SchemaShape(Shape):
    """The shape of a map or a list of such a schema."""

    types: Types = attrs.field(kw_only=True)
    found: Types = attrs.field(kw_only=True)

    def child(self, name: str) -> Shape | None:
        """Return the shape of a field."""
        for field in self.found["map"].get("fields") or ():
            if field["name"] == name:
                return shape(self.types, field["type"])
        others = self.found["map"].get("elementType")
        return shape(self.types, others) if others else None

    @property
    def item(self) -> Shape:
        """The shape of a list's items."""
        return shape(self.types, self.found["list"]["elementType"])


def shape(types: Types, reference: Types) -> Shape:
    """Return the shape to which a reference leads."""
    name = reference.get("namedType")
    found = dict(reference if name is None else types.get(name, {}))
    if (found.get("scalar") == "untyped" and "map" in found) or name == "__untyped_deduced_":
        return ATOMIC if name == "__untyped_atomic_" else UNTYPED
    if relationship := reference.get("elementRelationship"):
        for kind in ("list", "map"):
            if kind in found:
                found[kind] = {**found[kind], "elementRelationship": relationship}
    if "list" in found:
        return _list_shape(types, found)
    if "map" in found:
        return SchemaShape(
            atomic=found["map"].get("elementRelationship") == "atomic",
            named=not found["map"].get("elementType"),
            holds="map",
            types=types,
            found=found,
        )
    holds = found.get("scalar") or ""
    return scalar_shape("scalar" if holds == "untyped" else holds)


def _list_shape(types: Types, found: Types) -> Shape:
    if found["list"].get("elementRelationship") != "associative":
        return SchemaShape(atomic=True, holds="list", types=types, found=found)
    keys = tuple(found["list"].get("keys") or ("=",))
    element = found["list"]["elementType"]
    element = types.get(element.get("namedType") or "", element)
    fields = (element.get("map") or {}).get("fields") or ()
    defaults = {
        field["name"]: field["default"]
        for field in fields
        if field["name"] in keys and field.get("default") is not None
    }
    return SchemaShape(keys=keys, defaults=defaults, holds="list", types=types, found=found)
