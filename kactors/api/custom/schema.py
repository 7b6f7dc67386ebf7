"""The structure of a custom kind in one version, prepared once.

Source: ``pkg/apiserver/customresource_handler.go``, `unstructuredSchemaCoercer`, of
k8s.io/apiextensions-apiserver.
"""

from collections.abc import Iterable, Mapping, Sequence
from functools import cached_property

import attrs

from kactors.api.custom.forms import OF_EVERY_OBJECT, EmbeddedCheck, Form, ListCheck
from kactors.api.errors import BadRequest
from kactors.api.field_errors import FieldError
from kactors.api.objects import Object, deep_copy
from kactors.api.patch.apply.shapes import ATOMIC, UNTYPED, Shape, scalar_shape, shape_of
from kactors.api.schema import Conformed, conform
from kactors.interpreter import classes
lazy from kactors.api.custom.rules import RuleCheck, compile_rules
lazy from kactors.api.custom.validation import Validator, compile_schema

_META = "meta.v1.ObjectMeta"
_PRESERVE = "x-kubernetes-preserve-unknown-fields"


#: The schema of a version that does not exist.
_NOTHING: Object = {"type": "object"}
_SCALARS = {"string": "string", "integer": "numeric", "number": "numeric", "boolean": "boolean"}


class CustomStructure:
    """The structure of a custom kind in one version.

    Args:
        root: the ``openAPIV3Schema``; if it is empty, all fields are preserved.
        versions: the schemas of all versions, by their names.
        prunes: whether unknown fields are removed; definitions of version ``v1beta1`` keep them.
    """

    def __init__(
        self, root: Object, versions: Mapping[str, Object] | None = None, *, prunes: bool = True
    ) -> None:
        self.root = root
        self._prunes = prunes
        self.versions = versions or {}
        self._stored_forms: dict[str, Form] = {}

    def __repr__(self) -> str:
        return f"CustomStructure({self.root!r})"

    @cached_property
    def _pruning_form(self) -> Form:
        return self._form_of(self.root)

    def _form_of(self, root: Object, *, is_lenient: bool = False) -> Form:
        return Form(root if root and self._prunes else {_PRESERVE: True}, is_lenient=is_lenient)

    @cached_property
    def validator(self) -> "Validator":
        """The checks of the schema."""
        return compile_schema(self.root)

    @cached_property
    def status_validator(self) -> "Validator":
        """The checks of the status alone."""
        return compile_schema((self.root.get("properties") or {}).get("status") or {})

    @cached_property
    def lists(self) -> ListCheck:
        """The checks of lists of type ``set`` and ``map``."""
        return ListCheck(self.root)

    @cached_property
    def embedded(self) -> EmbeddedCheck:
        """The checks of objects that are parts of others."""
        return EmbeddedCheck(self.root)

    @cached_property
    def rules(self) -> "RuleCheck | None":
        """The validation rules; None if there are none."""
        return compile_rules(self.root, is_object=True)

    def conform(self, obj: Object) -> Conformed:
        """Return an object without unknown fields.

        Raises:
            BadRequest: the metadata has a value of a wrong type.
        """
        meta = obj.get("metadata")
        try:
            known = conform(_META, {} if meta is None else meta)
        except (AttributeError, TypeError) as problem:
            raise BadRequest("metadata is no object") from problem
        unknown: list[str] = []
        rest = {key: item for key, item in obj.items() if key not in OF_EVERY_OBJECT}
        pruned = self._pruning_form.prune(rest, "", unknown)
        head: Object = {"apiVersion": obj.get("apiVersion"), "kind": obj.get("kind")}
        paths = (*(f"metadata.{path}" for path in known.unknown), *sorted(unknown))
        return Conformed({**head, "metadata": known.obj, **pruned}, paths)

    def unknown_in(self, version: str, obj: Object) -> Sequence[str]:
        """Return the fields of an object that are unknown in another version of the kind."""
        return CustomStructure(self.versions.get(version, _NOTHING)).conform(obj).unknown

    def default(self, obj: Object) -> None:
        """Set the defaults of the schema in an object."""
        self._pruning_form.default(obj)

    def completed(self, obj: Object) -> Object:
        """Return a copy of an object with the defaults of the schema."""
        defaulted: Object = deep_copy(obj)
        self._pruning_form.default(defaulted)
        return defaulted

    def decoded(self, obj: Object) -> Object:
        """Return a stored object, pruned and defaulted by today's schema of its own version."""
        version = obj["apiVersion"].rpartition("/")[2]
        if (form := self._stored_forms.get(version)) is None:
            root = self.versions.get(version, self.root)
            form = self._stored_forms[version] = self._form_of(root, is_lenient=True)
        head = {key: item for key, item in obj.items() if key in OF_EVERY_OBJECT}
        rest = form.prune({key: item for key, item in obj.items() if key not in head}, "", [])
        form.default(rest)
        return {**head, **rest}

    def broken_rules(self, obj: Object) -> list[FieldError]:
        """Return the validation rules that an object violates, whose defaults are not set yet.

        Upstream checks these rules even for objects of another kind, which it gives no defaults.
        """
        if self.rules is None:
            return []
        obj = self.conform(obj).obj
        return [] if self.validator.errors(obj) else self.rules.errors(obj)

    @cached_property
    def shape(self) -> Shape:
        """The shape of the objects, which determines how fine-grained field ownership is."""
        lenient = not self.root or not self._prunes or self.root.get(_PRESERVE) is True
        return _CustomShape(named=True, schema=self.root, root=True, holds="map", lenient=lenient)


@classes.frozen(eq=False)
class _CustomShape(Shape):
    """The shape of a value with a structural schema.

    Source: k8s.io/kube-openapi ``pkg/schemaconv/openapi.go``.

    Attributes:
        root: whether it is an object with a kind and metadata.
        lenient: whether unknown fields are preserved in it, or in a value around it.
    """

    schema: Object = attrs.field(kw_only=True)
    root: bool = attrs.field(kw_only=True, default=False)
    lenient: bool = attrs.field(kw_only=True, default=False)

    def names(self, name: str) -> bool:
        """Return whether the schema has a field of this name."""
        return name in self._properties or (self.root and name in OF_EVERY_OBJECT)

    def child(self, name: str) -> Shape | None:
        """Return the shape of a field."""
        if self.root and name == "metadata":
            return shape_of(_META)
        if self.root and name in OF_EVERY_OBJECT:
            return ATOMIC
        if name in self._properties:
            return _shape_of_schema(self._properties[name], lenient=self.lenient)
        others = self.schema.get("additionalProperties")
        if isinstance(others, dict):
            return _shape_of_schema(others, lenient=self.lenient)
        if others is None:
            others = self.lenient or not self._properties
        return UNTYPED if others else None

    @property
    def _properties(self) -> Object:
        properties: Object = self.schema.get("properties") or {}
        return properties

    @property
    def item(self) -> Shape:
        """The shape of a list's items."""
        return _shape_of_schema(self.schema["items"], lenient=self.lenient)


def _shape_of_schema(schema: Object, *, lenient: bool = False) -> Shape:
    kind, lenient = schema.get("type"), lenient or schema.get(_PRESERVE) is True
    if kind == "array":
        keys: Iterable[str] = ()
        if schema.get("x-kubernetes-list-type") == "set":
            keys = ("=",)
        elif schema.get("x-kubernetes-list-type") == "map":
            keys = schema.get("x-kubernetes-list-map-keys") or ()
        if not keys:
            return _CustomShape(atomic=True, schema=schema, holds="list", lenient=lenient)
        fields = (schema.get("items") or {}).get("properties") or {}
        defaults = {key: fields[key]["default"] for key in keys if "default" in fields.get(key, {})}
        return _CustomShape(
            keys=tuple(keys), defaults=defaults, schema=schema, holds="list", lenient=lenient
        )
    if kind == "string" and schema.get("format") not in {None, "", "byte"}:
        return scalar_shape("scalar")
    if kind in _SCALARS:
        return scalar_shape(_SCALARS[kind])
    if kind != "object":
        return UNTYPED
    return _CustomShape(
        atomic=schema.get("x-kubernetes-map-type") == "atomic",
        named=bool(schema.get("properties")),
        schema=schema,
        root=bool(schema.get("x-kubernetes-embedded-resource")),
        holds="map",
        lenient=lenient,
    )
