"""A YAML parser that records the line number of every value.

Source: kubernetes test/integration/scheduler_perf/scheduler_perf.go decodes strictly: unknown
fields are errors.
"""

from collections import defaultdict
from collections.abc import Collection, Iterator
from functools import partial
from pathlib import Path as FilePath
from typing import Any, Self

import attrs

from kactors.api.other_tools import other_tool_advice
from kactors.bench.errors import BrokenConfig
from kactors.wire.documents import MalformedDocument, Path, read_documents

_REQUIRED = sentinel("_REQUIRED")


@attrs.frozen
class Part:
    """A value in a YAML document, with its position.

    Attributes:
        value: the value: a mapping, list, string, number, boolean or None.
    """

    file: FilePath
    value: Any
    _path: Path
    _lines: dict[Path, int]

    @property
    def line(self) -> int:
        """The line number, from 1."""
        return self._lines[self._path]

    def broken(self, problem: str) -> BrokenConfig:
        """Return an error that refers to this value."""
        return BrokenConfig(self.file, self.line, problem)

    # -- mappings --------------------------------------------------------------------------

    def check_fields(self, subject: str, known: Collection[str]) -> None:
        """Check that this is a mapping without unknown fields.

        Raises:
            BrokenConfig: the value is not a mapping, or has an unknown field.
        """
        for name in self.unknown_fields(subject, known):
            raise self._child(name).broken(
                f"{subject} has the unknown field {name!r}: use {', '.join(sorted(known))}"
            )

    def unknown_fields(self, subject: str, known: Collection[str]) -> list[str]:
        """Return the names of this mapping's unknown fields; see `check_fields`."""
        if not isinstance(self.value, dict):
            raise self.broken(f"{subject} is {self.value!r}: write a mapping of fields")
        lowered = {name.lower() for name in known}
        return [name for name in self.value if str(name).lower() not in lowered]

    def part(self, name: str) -> Self | None:
        """Return a field; None if it is missing or null. As in Go, case does not matter."""
        if name not in self.value:
            name = next((key for key in self.value if str(key).lower() == name.lower()), name)
        return None if self.value.get(name) is None else self._child(name)

    def mapping(self, name: str) -> dict[str, Any]:
        """Return a field that is a mapping; empty if it is missing."""
        return dict(self._typed_field(name, dict, "a mapping", {}))

    def file_beside(self, noun: str) -> FilePath:
        """Return the file that this value names, from this file's folder or from its parent."""
        if not isinstance(self.value, str):
            raise self.broken(f"found {self.value!r}: write the path of a {noun}")
        folder = self.file.parent
        for base in (folder, folder.parent):
            if (base / self.value).is_file():
                return base / self.value
        raise self.broken(
            f"there is no {noun} {self.value!r}: it was looked for in {folder} and {folder.parent}"
        )

    def text(self, name: str, default: Any = _REQUIRED) -> str:
        """Return a string field; ``default`` if it is missing."""
        text: str = self._typed_field(name, str, "text", default)
        return text

    def integer(self, name: str, default: Any = _REQUIRED) -> int:
        """Return a non-negative integer field; ``default`` if it is missing."""
        number: int = self._typed_field(name, int, "an integer from 0", default)
        return number

    def truth(self, name: str) -> bool:
        """Return a boolean field; False if it is missing."""
        return bool(self._typed_field(name, bool, "true or false", False))

    def parts(self, name: str) -> list[Self]:
        """Return the items of a list field; empty if it is missing."""
        field = self.part(name)
        return [] if field is None else list(field.items())

    def texts(self, name: str) -> tuple[str, ...]:
        """Return the items of a field that is a list of strings."""
        parts = self.parts(name)
        for part in parts:
            if not isinstance(part.value, str):
                raise part.broken(f"{name} has the item {part.value!r}: write text")
        return tuple(part.value for part in parts)

    def items(self) -> Iterator[Self]:
        """Yield the items of this list."""
        if not isinstance(self.value, list):
            raise self.broken(f"found {self.value!r}: write a list")
        for number in range(len(self.value)):
            yield self._child(number)

    def _child(self, key: str | int) -> Self:
        return type(self)(self.file, self.value[key], (*self._path, key), self._lines)

    def _typed_field(self, name: str, kind: type, words: str, default: Any) -> Any:
        field = self.part(name)
        if field is None:
            if default is _REQUIRED:
                raise self.broken(f"the field {name!r} is missing: write {words}")
            return default
        value = field.value
        # Python takes truth values for integers; YAML's authors do not.
        wrong = type(value) is not kind
        if wrong or (isinstance(value, int) and value < 0):
            raise field.broken(f"{name} is {value!r}: write {words}")
        return value


def read_document(file: FilePath, text: str | None = None) -> Part:
    """Parse a YAML file.

    Args:
        text: its content; by default it is read from the file.

    Raises:
        BrokenConfig: the file cannot be read, or is not valid YAML.
    """
    documents = read_parts(file, text)
    if len(documents) > 1:
        raise documents[1].broken("a second document begins: write one in a file")
    return documents[0] if documents else Part(file, None, (), {(): 1})


def read_parts(file: FilePath, text: str | None = None) -> list[Part]:
    """Return all documents of a file that are not empty; see `read_document`."""
    try:
        content = file.read_bytes() if text is None else text
        if advice := other_tool_advice(content):
            raise BrokenConfig(file, 1, advice)
        documents = [document for document in read_documents(content) if document.value is not None]
    except OSError as problem:
        raise BrokenConfig(file, 1, f"cannot be read: {problem.strerror}") from problem
    except MalformedDocument as problem:
        raise BrokenConfig(file, problem.line, problem.problem) from problem
    # JSON does not say where its values stand.
    return [
        Part(file, document.value, (), defaultdict(partial(int, document.line), document.lines))
        for document in documents
    ]
