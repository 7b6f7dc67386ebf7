"""Kinds with several versions, converted as upstream's tests of server-side apply do it."""

from collections.abc import Callable
from typing import Any

import attrs

from kactors.api.objects import Object
from kactors.api.patch.apply.managers import MissingVersion
from kactors.api.patch.apply.shapes import Shape


@attrs.frozen
class Kind:
    """A kind whose objects are the same in all versions.

    Attributes:
        form: returns the shape of the objects in a version.
        served: the versions; all if there are none.
    """

    form: Callable[[str], Shape]
    served: tuple[str, ...] = ()

    def shape(self, version: str) -> Shape:
        """Return the shape of objects in a version. Raises: MissingVersion."""
        self._check(version)
        return self.form(version)

    def convert(self, obj: Object, old: str, new: str) -> Object:
        """Return an object of one version in another one. Raises: MissingVersion."""
        self._check(new)
        return obj if old == new else self.converted(obj, old, new)

    def converted(self, obj: Any, old: str, new: str) -> Any:
        """Return a value in another version."""
        del old, new
        return obj

    def _check(self, version: str) -> None:
        if self.served and version not in self.served:
            raise MissingVersion(version)


class Suffixed(Kind):
    """A kind whose fields end with the name of their version: ``name_v1``."""

    def converted(self, obj: Any, old: str, new: str) -> Any:
        """Return a value in another version."""
        if isinstance(obj, list):
            return [self.converted(child, old, new) for child in obj]
        if not isinstance(obj, dict):
            return obj
        return {
            name.removesuffix(old) + new if name.endswith(old) else name: self.converted(
                value, old, new
            )
            for name, value in obj.items()
        }


class Repeated(Kind):
    """A kind whose fields, below the top, are one letter, as often as their version's number."""

    def converted(self, obj: Any, old: str, new: str) -> Any:
        """Return a value in another version."""
        del old
        return {name: _repeated(value, int(new[1:])) for name, value in obj.items()}


def _repeated(value: Any, times: int) -> Any:
    if not isinstance(value, dict):
        return value
    # Fields with the same letter become one, and an empty map becomes null.
    return {name[0] * times: _repeated(value[name], times) for name in sorted(value)} or None


class Reliant(Kind):
    """A kind with a field that has another name in each version, and must be there."""

    names = ("field_foo_rely_on_bar", "required_field_bar")

    def converted(self, obj: Any, old: str, new: str) -> Any:
        """Return a value in another version."""
        old_name, new_name = self.names if new == "v2" else reversed(self.names)
        assert new == "v2" or old_name in obj
        return {new_name if name == old_name else name: value for name, value in obj.items()}


KINDS = {"same": Kind, "suffixed": Suffixed, "repeated": Repeated, "reliant": Reliant}
