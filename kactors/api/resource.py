"""One entry of the registry: a resource, and all that follows from its kind.

Source: kubernetes staging/src/k8s.io/apimachinery/pkg/apis/meta/v1/types.go (APIResource),
pkg/registry/*/*/storage; kubernetes pkg/registry/apps/deployment/storage/storage.go,
pkg/apis/autoscaling/v1.
"""

from collections.abc import Callable, Mapping, Sequence
from typing import Any, Protocol

import attrs

from kactors.api.errors import qualified
from kactors.api.field_errors import FieldError, invalid
from kactors.api.fields import Getter
from kactors.api.labels import LabelSelector
from kactors.api.meta import name_of, namespace_of
from kactors.api.objects import Object, field, put
from kactors.api.strategy import Strategy
from kactors.interpreter import classes
lazy from kactors.api.schema import Conformed

VERBS = ("create", "delete", "deletecollection", "get", "list", "patch", "update", "watch")
PROXIED = ("create", "delete", "get", "patch", "update")
"""The verbs of resources that are reached through a proxy."""


def text_at(*path: str, absent: str = "") -> Getter:
    """Return a function that reads the field at ``path`` as text, for field selectors."""

    def read_field(obj: Object) -> str:
        value: Any = obj
        for name in path:
            value = value.get(name) if isinstance(value, dict) else None
        if value.__class__ is str:
            text: str = value
            return text
        if value is None:
            return absent
        if isinstance(value, bool):
            return "true" if value else "false"
        return str(value)

    return read_field


_COMMON_FIELDS: dict[str, Getter] = {
    "metadata.name": name_of,
    "metadata.namespace": namespace_of,
}


def _with_common_fields(fields: Mapping[str, Getter]) -> dict[str, Getter]:
    return {**_COMMON_FIELDS, **fields}


@classes.frozen
class Subresource:
    """A subresource, with its own URL.

    Attributes:
        name: ``status``, ``scale``, ``binding`` and so on.
        kind: the kind of its objects; empty means the resource's own.
        group, version: the group and version of that kind, if it is not the resource's own.
        verbs: the supported verbs.
    """

    name: str
    kind: str = ""
    group: str = ""
    version: str = ""
    verbs: tuple[str, ...] = ("get", "patch", "update")


@classes.frozen
class Conversion:
    """The conversion between the stored version of objects and another served version.

    Both functions return a new object, which may share parts with the given one.

    Attributes:
        stored: the resource whose form is stored.
        to_stored: makes the stored form of an object.
        from_stored: makes the served form of an object.
        labels: the fields that selectors name otherwise in the served form, with their names in the
            stored one.
        webhook: the ``WebhookClientConfig`` of a webhook that converts objects before them.
    """

    stored: "Resource"
    to_stored: Callable[[Object], Object]
    from_stored: Callable[[Object], Object]
    labels: Mapping[str, str] = attrs.field(factory=dict)
    webhook: Object | None = None


class Structure(Protocol):
    """The structure of a custom kind; built-in kinds have a `Definition` instead."""

    def conform(self, obj: Object) -> "Conformed":
        """Return an object without unknown fields, and the paths of these."""
        ...

    def unknown_in(self, version: str, obj: Object) -> Sequence[str]:
        """Return the fields of an object that another version of the kind does not have."""
        ...

    def decoded(self, obj: Object) -> Object:
        """Return a stored object, pruned and defaulted by today's schema of its own version."""
        ...

    def broken_rules(self, obj: Object) -> "list[FieldError]":
        """Return the validation rules that an object violates, whose defaults are not set yet."""
        ...

    @property
    def shape(self) -> Any:
        """The shape of the objects, which determines how fine-grained field ownership is."""
        ...


@classes.frozen(eq=False)
class Resource:
    """A resource of the API: its names, kind, versions and rules.

    Attributes:
        kind: for instance ``Deployment``.
        group, version: ``apps``, ``v1``; the core group is empty.
        plural: the name in URLs, ``deployments``.
        short_names, categories: aliases for users of kubectl, and groups such as ``all``.
        subresources: apart from the resource itself.
        field_labels: the fields that field selectors support, with functions that read them.
        storage_prefix: the directory below ``/registry`` under which objects are stored; empty if
            none are: a review is answered and forgotten.
        verbs: the supported verbs.
        schema: the name of its type in the extract of upstream's OpenAPI.
        conversion: the conversion from and to the form in which objects are stored, if that is
            another version's.
        structure: the structure of a custom kind, instead of ``schema``.
        columns: the columns of a custom kind's tables.
        scale_paths: the paths of a custom kind with a scale: the replicas that shall be,
            those that are, and
            the selector, as simple JSON paths.
        deprecated: the warning with every answer, if the version is on its way out.
        custom_singular, custom_list_kind: the names that the definition of a custom kind gives.
        api_version: group and version as objects say them: ``apps/v1``, ``v1``.
    """

    kind: str
    group: str
    version: str
    plural: str
    strategy: Strategy
    short_names: tuple[str, ...] = ()
    categories: tuple[str, ...] = ()
    subresources: tuple[Subresource, ...] = ()
    field_labels: Mapping[str, Getter] = attrs.field(factory=dict, converter=_with_common_fields)
    storage_prefix: str = attrs.field()
    verbs: tuple[str, ...] = VERBS
    schema: str = attrs.field()
    conversion: Conversion | None = None
    structure: Structure | None = None
    columns: tuple[Any, ...] = ()
    scale_paths: tuple[str, ...] = ()
    deprecated: str = ""
    custom_singular: str = attrs.field(default="", repr=False)
    custom_list_kind: str = attrs.field(default="", repr=False)
    api_version: str = attrs.field(init=False)
    namespaced: bool = attrs.field(init=False)

    @storage_prefix.default
    def _default_storage_prefix(self) -> str:
        return self.plural

    @schema.default
    def _default_schema(self) -> str:
        return f"{self.group.partition('.')[0] or 'core'}.{self.version}.{self.kind}"

    @api_version.default
    def _api_version(self) -> str:
        return f"{self.group}/{self.version}" if self.group else self.version

    @namespaced.default
    def _namespaced(self) -> bool:
        return self.strategy.namespaced

    @property
    def stored(self) -> bool:
        """Return whether this is the stored version of the objects."""
        return bool(self.storage_prefix) and self.conversion is None

    @property
    def minor(self) -> int:
        """The minor version of the release whose fields and rules the resource has."""
        return self.strategy.minor

    @property
    def singular(self) -> str:
        """The singular name, in lower case."""
        return self.custom_singular or self.kind.lower()

    @property
    def list_kind(self) -> str:
        """The kind of lists of these objects."""
        return self.custom_list_kind or f"{self.kind}List"

    @property
    def qualified_name(self) -> str:
        """The resource with its group, as errors and RBAC name it: ``deployments.apps``."""
        return qualified(self.plural, self.group)

    @property
    def words(self) -> tuple[str, ...]:
        """The names by which users may call it, in lower case."""
        return self.plural, self.singular, *self.short_names, self.qualified_name, self.kind.lower()

    def subresource(self, name: str) -> Subresource | None:
        """Return the subresource of this name; ``None`` if there is none."""
        return next(
            (subresource for subresource in self.subresources if subresource.name == name), None
        )

    def fields_of(self, obj: Object) -> dict[str, str]:
        """Return the values of all fields that field selectors support."""
        return {label: get(obj) for label, get in self.field_labels.items()}


SCALE = Subresource("scale", "Scale", "autoscaling", "v1")


_PATHS = (".spec.replicas", ".status.replicas", ".spec.selector")
_IDENTITY = ("name", "namespace", "uid", "resourceVersion", "creationTimestamp")


def scale_of(obj: Object, paths: Sequence[str] = ()) -> Object:
    """Return the ``Scale`` of an object with replicas.

    Args:
        paths: the paths of a custom kind, see `Resource.scale_paths`.

    Raises:
        MalformedSelector: the object's selector cannot be understood.
    """
    meta: Object = obj.get("metadata") or {}
    wanted, present, chosen = (tuple(path.split(".")[1:]) for path in paths or _PATHS)
    if paths:
        selector = field(obj, *chosen, default="") if chosen else ""
    else:
        structured = field(obj, *chosen)
        if obj.get("kind") == "ReplicationController":
            structured = {"matchLabels": structured}  # its selector is plain labels
        selector = _text(structured)
    return {
        "kind": "Scale",
        "apiVersion": "autoscaling/v1",
        "metadata": {name: meta[name] for name in _IDENTITY if name in meta},
        "spec": {"replicas": field(obj, *wanted, default=0)},
        "status": {
            "replicas": field(obj, *present, default=0),
            **({"selector": selector} if selector else {}),
        },
    }


def _text(selector: Object | None) -> str:
    """Return a selector as a ``Scale`` contains it, such as ``key=value``."""
    labels = dict((selector or {}).get("matchLabels") or {})
    parts = []
    for requirement in LabelSelector.from_object(selector).requirements:
        key = requirement.key
        is_label = requirement.operator == "in" and requirement.values == (labels.get(key),)
        parts.append(f"{key}={labels.pop(key)}" if is_label else str(requirement))
    return ",".join(parts)


def set_scale(obj: Object, scale: Object, paths: Sequence[str] = ()) -> None:
    """Set the replicas of ``obj``, which the caller may change, as ``scale`` demands."""
    wanted = (paths or _PATHS)[0].split(".")[1:]
    put(obj, field(scale, "spec", "replicas", default=0), *wanted)


def validate_scale(scale: Object) -> list[FieldError]:
    """Return the errors in a ``Scale``."""
    replicas = field(scale, "spec", "replicas", default=0)
    if replicas >= 0:
        return []
    return [invalid("spec.replicas", replicas, "must be greater than or equal to 0")]
