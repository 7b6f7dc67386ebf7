"""The files and lines in which the steps, faults and objects of a scenario are written."""

import ast
import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from functools import lru_cache
from pathlib import Path
from typing import Any, NamedTuple

from kactors import classes
from kactors.api.meta import kind_of, name_of
from kactors.wire.documents import MalformedDocument, decoded, read_documents

Keys = tuple[str | int, ...]
"""The keys and indices that lead to a value."""


class Position(NamedTuple):
    """A file and a line in it; None if they are not known."""

    file: str | None = None
    line: int | None = None


@classes.frozen
class Definition:
    """The place of a step, a fault or an object.

    Attributes:
        lines: the line of each value in its document; None if the file has to be read for them.
        keys: where it is in that document.
        forms: the faults or steps that it stands for in a run, if its targets have short forms.
    """

    part: Any
    file: Path
    line: int
    lines: Mapping[Keys, int] | None = None
    keys: Keys = ()
    forms: tuple[Any, ...] = ()

    def position(self, path: Keys = ()) -> Position:
        """Return the position of a field, or of the nearest thing around it that the file has."""
        lines, root = self.lines, self.keys
        if lines is None:
            lines, root = _lines_of_manifest(self.file, self.line)
        own = {keys[len(root) :]: line for keys, line in lines.items() if keys[: len(root)] == root}
        if ("kind",) in own and ("metadata",) in own:
            found = [own[path[:end]] for end in range(len(path), 0, -1) if path[:end] in own]
        else:  # Short forms, patches and Python have a field under its name, but in another place.
            names = [key.rpartition("/")[2] for key in reversed(path) if isinstance(key, str)]
            found = [
                line
                for name in names
                for keys, line in own.items()
                if keys and str(keys[-1]).rpartition("/")[2] == name
            ]
        return Position(str(self.file), next(iter(found), self.line))


_collections: list[list[Definition]] = []


@contextmanager
def collected_definitions() -> Iterator[list[Definition]]:
    """Collect the definitions that are read within a block."""
    _collections.append([])
    try:
        yield _collections[-1]
    finally:
        _collections.pop()


def note_definition(definition: Definition) -> None:
    """Pass a definition to the scenario that is being loaded, if one is."""
    if _collections:
        _collections[-1].append(definition)


@classes.frozen
class Places:
    """The definitions of one scenario.

    Attributes:
        definitions: those that were read from YAML.
        python: the file and the source of a scenario in Python.
    """

    definitions: Sequence[Definition] = ()
    python: tuple[Path, str] | None = None

    def find(self, part: Any) -> Definition | None:
        """Return the definition of a step, a fault or an object; None if it is not certain."""
        alike = []
        for definition in self.definitions:
            forms = definition.forms or (definition.part,)
            if part in forms:
                return definition
            # A zone or a role has been replaced by its hosts since.
            if any(type(form) is type(part) and _start(form) == _start(part) for form in forms):
                alike.append(definition)
        if len(alike) == 1 and _start(part) is not None:
            return alike[0]
        return _in_python(part, *self.python) if self.python else None

    def position(self, part: Any, path: Keys = ()) -> Position:
        """Return the position of a step, a fault or an object, or of a field in it."""
        definition = self.find(part)
        return Position() if definition is None else definition.position(path)


def _start(part: Any) -> object:
    return getattr(part, "at_s", getattr(part, "start", None))


def _lines_of_manifest(file: Path, line: int) -> tuple[Mapping[Keys, int], Keys]:
    """Return the lines of the document that has an object, and the keys of the object in it."""
    with suppress(OSError, MalformedDocument):  # such as the template of a chart
        for document in read_documents(decoded(file.read_bytes())):
            items = (keys for keys, at in document.lines.items() if at == line and len(keys) == 2)
            if root := next((keys for keys in items if keys[0] == "items"), ()):
                return document.lines, root
            if document.line == line:
                return document.lines, ()
    return {}, ()


def _in_python(part: Any, file: Path, source: str) -> Definition | None:
    """Return the only call or dict in a file that can have made a step, a fault or an object."""
    is_object = isinstance(part, dict)
    kind = kind_of(part) if is_object else type(part).__name__
    nodes = _nodes_by_kind(source).get(kind.lower(), [])
    if is_object:
        nodes = [node for node in nodes if name_of(part) in _constants(node)]
    if nodes[1:]:
        words = set(re.findall(r"[\w.-]+", repr(part)))
        words |= {word.removesuffix(".0") for word in words}
        nodes = [
            node
            for node in nodes
            if words.issuperset(re.findall(r"[\w.-]+", " ".join(map(str, _constants(node)))))
        ]
    if len(nodes) != 1:
        return None
    lines: dict[Keys, int] = {}
    for inner in ast.walk(nodes[0]):
        if isinstance(inner, ast.keyword) and inner.arg:
            lines.setdefault((0, inner.arg), inner.lineno)
        elif isinstance(inner, ast.Constant) and isinstance(inner.value, str):
            lines.setdefault((0, inner.value), inner.lineno)
    return Definition(part, file, nodes[0].lineno, lines)


@lru_cache(maxsize=4)
def _nodes_by_kind(source: str) -> dict[str, list[ast.expr]]:
    """Return the calls of a file by the function's name, and its dicts by their ``kind``."""
    nodes: dict[str, list[ast.expr]] = {}
    for node in ast.walk(ast.parse(source)):
        match node:
            case ast.Call(ast.Name(name) | ast.Attribute(attr=name)):
                nodes.setdefault(name.replace("_", "").lower(), []).append(node)
            case ast.Dict(keys, values):
                for key, value in zip(keys, values, strict=True):
                    match key, value:
                        case ast.Constant("kind"), ast.Constant(str(kind)):
                            nodes.setdefault(kind.lower(), []).append(node)
    return nodes


def _constants(node: ast.expr) -> list[object]:
    return [inner.value for inner in ast.walk(node) if isinstance(inner, ast.Constant)]
