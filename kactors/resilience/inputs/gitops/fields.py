"""Typed access to the fields of a custom resource, which no schema has validated."""

from collections.abc import Iterator
from typing import Any, Final

import attrs

from kactors.api.meta import name_of
from kactors.api.objects import Object
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.manifest_files import Origin
from kactors.wire.documents import MalformedDocument, read_documents

_TYPE_NAMES: Final = {str: "a string", dict: "a map", list: "a list", bool: "true or false"}


@attrs.define(eq=False)
class Fields:
    """A map that records which keys were read, so that no other is ignored silently.

    Attributes:
        owner: the name of the object in messages.
        prefix: the path of the map in that object.
        title: the kind and the name of the object, for ids.
    """

    data: Object
    owner: str
    prefix: str = ""
    title: str = ""
    _read: dict[str, list["Fields"]] = attrs.field(factory=dict, init=False)

    def get(self, key: str, kind: type) -> Any:
        """Return a field, or the empty value of its type."""
        self._read.setdefault(key, [])
        return self._checked(key, self.data.get(key), kind)

    def text(self, key: str) -> str:
        """Return a string; empty if it is missing."""
        return str(self.get(key, str))

    def texts(self, key: str) -> list[str]:
        """Return a list of strings."""
        return [self._checked(f"{key}[]", item, str) for item in self.get(key, list)]

    def map(self, key: str) -> "Fields":
        """Return a nested map."""
        if not self._read.get(key):
            self._read[key] = [
                Fields(self.get(key, dict), self.owner, f"{self.prefix}{key}.", self.title)
            ]
        return self._read[key][0]

    def maps(self, key: str) -> list["Fields"]:
        """Return a list of maps."""
        self._read[key] = [
            Fields(self._checked(f"{key}[]", item, dict), self.owner, f"{self.prefix}{key}[].")
            for item in self.get(key, list)
        ]
        return self._read[key]

    def required(self, key: str) -> str:
        """Return a string that must not be empty."""
        if not self.text(key):
            raise InvalidScenario(f"{self.owner}: add {self.prefix}{key}")
        return self.text(key)

    def unread(self) -> Iterator[str]:
        """Yield the paths of the fields that are set and were not read."""
        for key, value in self.data.items():
            if value and key not in self._read:
                yield f"{self.prefix}{key}"
            for inner in self._read.get(key, ()):
                yield from inner.unread()

    def _checked(self, key: str, value: Any, kind: type) -> Any:
        if kind is str and isinstance(value, int | float):  # such as a version without quotes
            return str(value).lower()
        if value is not None and not isinstance(value, kind):
            raise InvalidScenario(f"{self.owner}: {self.prefix}{key} must be {_TYPE_NAMES[kind]}")
        return kind() if value is None else value


@attrs.frozen
class Manifest:
    """An object with its place in the repository."""

    obj: Object
    origin: Origin

    def __str__(self) -> str:
        return f"{self.obj['kind']} {self.name}"

    @property
    def name(self) -> str:
        """The object's name."""
        return name_of(self.obj)

    @property
    def namespace(self) -> str:
        """The object's namespace; empty if it has none."""
        return str(self.obj["metadata"].get("namespace") or "")

    def fields(self, key: str = "spec") -> Fields:
        """Return a top-level map, with no field read yet."""
        return Fields(self.obj, f"{self} in {self.origin.file}", title=str(self)).map(key)

    def with_metadata(self, part: str, pairs: Object) -> "Manifest":
        """Return it with further ``labels`` or ``annotations``."""
        metadata = self.obj["metadata"] | {part: self.fields("metadata").get(part, dict) | pairs}
        return Manifest(self.obj | {"metadata": metadata}, self.origin)


def parse_values(text: str | bytes, subject: object) -> Iterator[Any]:
    """Yield the documents of a YAML text that are not empty."""
    try:
        yield from (d.value for d in read_documents(text, []) if d.value is not None)
    except MalformedDocument as problem:
        raise InvalidScenario(f"{subject}:{problem.line}: {problem.problem}") from None


def parse_map(text: str | bytes, subject: object) -> Object:
    """Return the first document of a YAML text, which must be a map or empty."""
    value: Any = next(parse_values(text, subject), {})
    if not isinstance(value, dict):
        raise InvalidScenario(f"{subject} must contain a map")
    return value
