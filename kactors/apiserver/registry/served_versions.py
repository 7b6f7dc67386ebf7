"""Conversion between the served versions of a resource, for field management.

Managed fields are recorded in the version in which each manager has written the object.
"""

from collections.abc import Callable

import attrs

from kactors.api.codec import Memo
from kactors.api.errors import ApiError
from kactors.api.objects import Object
from kactors.api.patch.apply.managers import MissingVersion
from kactors.api.patch.apply.merge import find_fault
from kactors.api.patch.apply.shapes import Shape, shape_of
from kactors.api.resource import Conversion, Resource
from kactors.interpreter import classes

Converted = dict[tuple[bytes | None, str], Object]
"""Objects that webhooks have converted, by their bytes and the version."""


class NotConverted(Exception):
    """An object must first be converted by a webhook.

    Attributes:
        form: the custom resource.
        conversion: how the resource is converted.
        version: the target version: that of ``form``, or the stored one.
    """

    def __init__(self, obj: Object, form: Resource, conversion: Conversion, version: str) -> None:
        super().__init__(version)
        self.obj, self.form, self.conversion, self.version = obj, form, conversion, version


def shape_in(resource: Resource) -> Shape:
    """Return the structure of a resource's objects, in the resource's version."""
    return shape_of(resource.schema) if resource.structure is None else resource.structure.shape


def to_served(resource: Resource, obj: Object) -> Object:
    """Return a stored object in the version of a resource that has no `Conversion`."""
    if resource.structure is None:
        return obj
    obj = resource.structure.decoded(obj)
    if obj["apiVersion"] == resource.api_version:
        return obj
    return resource.structure.conform({**obj, "apiVersion": resource.api_version}).obj


def alone(resource: Resource) -> "ServedVersions":
    """Return the `ServedVersions` of a resource with a single version."""
    return ServedVersions(resource, {resource.api_version: resource}.get)


@classes.frozen
class ServedVersions:
    """The versions of one resource; see `Versions`.

    Attributes:
        stored: the resource in the stored version; for a custom kind, in that of the request.
        find: returns the resource in another version; None if it is not served.
        converted: a cache of objects converted by webhooks, which the caller fills.
    """

    stored: Resource
    find: Callable[[str], Resource | None]
    converted: Converted = attrs.field(factory=dict)

    def _require_version(self, version: str) -> Resource:
        if (form := self.find(version)) is None:
            raise MissingVersion(version)
        return form

    def shape(self, version: str) -> Shape:
        """Return the structure of objects in a version, or raise `MissingVersion`."""
        return shape_in(self._require_version(version))

    def convert(self, obj: Object, old: str, new: str) -> Object:
        """Convert an object from one version to another.

        Raises:
            MissingVersion: one of the versions is unknown.
            NotConverted: a webhook must convert the object first.
            ApiError: the object has fields that the other version lacks.
        """
        if old == new:
            return obj
        source, target = self._require_version(old), self._require_version(new)
        if target.structure is None:
            return self.from_stored(self.to_stored(obj, source), target)
        conversion = target.conversion or source.conversion
        if conversion is not None:
            obj = self._reviewed(obj, target, conversion, new)
        relabelled = {**obj, "apiVersion": new}
        if fault := find_fault(shape_in(target), relabelled):
            raise ApiError(fault)
        return relabelled

    def to_stored(self, obj: Object, form: Resource) -> Object:
        """Convert an object to the stored version."""
        if (conversion := form.conversion) is None or form is self.stored:
            return obj
        return conversion.to_stored(obj)

    def from_stored(self, obj: Object, form: Resource) -> Object:
        """Convert an object from the stored version."""
        if (conversion := form.conversion) is None or form is self.stored:
            return obj
        return conversion.from_stored(obj)

    def _reviewed(
        self, obj: Object, form: Resource, conversion: Conversion, version: str
    ) -> Object:
        """Return an object as converted by the webhook; unchanged if there is no webhook."""
        if conversion.webhook is None or obj.get("apiVersion") == version:
            return obj
        converted = self.converted.get((Memo.key_of(obj), version))
        if converted is None:
            raise NotConverted(obj, form, conversion, version)
        return converted
