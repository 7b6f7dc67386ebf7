"""The files and lines in which the steps, faults and objects of a scenario are written."""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from functools import lru_cache
from itertools import takewhile
from operator import eq
from pathlib import Path
from typing import Any, Final, NamedTuple

import attrs

from kactors.api.meta import kind_of, name_of, namespace_of
from kactors.api.objects import Object, field
from kactors.console.plain_text import listed
from kactors.interpreter import classes
from kactors.scenario.kustomizations import UncertainOrigin, files_for, is_kustomization
from kactors.scenario.python_lines import lines_in_python
from kactors.wire.documents import MalformedDocument, read_documents

#: The comment in which a replay file in YAML names the file of its scenario.
ORIGINAL: Final = "# Original: "
_FILES_MAX: Final = 2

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
        line: None if it has to be found in the source of a scenario in Python.
        lines: the line of each value in its document; None if the file has to be read for them.
        keys: where it is in that document.
        forms: the faults or steps that it stands for in a run, with full targets and without zones.
    """

    part: Any
    file: Path
    line: int | None
    lines: Mapping[Keys, int] | None = None
    keys: Keys = ()
    forms: tuple[Any, ...] = ()

    def position(self, path: Keys = ()) -> Position:
        """Return the position of a field, or of the nearest thing around it that the file has."""
        if self.lines is None and is_kustomization(self.file):
            with suppress(UncertainOrigin, OSError, MalformedDocument):
                return _in_kustomization(self.part, self.file, path)
        if self.lines is None:
            return _in_manifest(self).position(path)
        root = self.keys
        own = {
            keys[len(root) :]: line
            for keys, line in self.lines.items()
            if keys[: len(root)] == root
        }
        is_object = ("kind",) in own and ("metadata",) in own
        prefixes = (path[:end] for end in range(len(path), 0, -1))
        lines = (own.get(keys) if is_object else _line_by_name(own, keys) for keys in prefixes)
        return Position(str(self.file), next(filter(None, lines), self.line))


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
        python: the file and the source of a scenario in Python.
    """

    definitions: Sequence[Definition] = ()
    python: tuple[Path, str] | None = None

    def find(self, part: Any) -> Definition | None:
        """Return the definition of a step, a fault or an object; None if it is not certain."""
        definition = self._definition_of(part)
        if self.python is None or (definition is not None and definition.line is not None):
            return definition
        if definition is not None:
            return _in_python(definition.part, *self.python)
        return _in_python(part, *self.python) if isinstance(part, dict) else None

    def _definition_of(self, part: Any) -> Definition | None:
        equal = [one for one in self.definitions if part in (one.part, *one.forms)]
        if equal:
            return next((one for one in equal if one.part is part), equal[0])
        # A role has been replaced by its host since, or a zone that can grow.
        alike = [
            one
            for one in self.definitions
            if any(type(form) is type(part) and _start(form) == _start(part) for form in one.forms)
        ]
        return alike[0] if len(alike) == 1 else None

    def moved_to(self, original: "Places") -> "Places":
        """Return the places with those of another scenario, for the parts that it has just once."""
        moved = []
        for own in self.definitions:
            same = [one for one in original.definitions if own.part in (one.part, *one.forms)]
            place = same[0] if len(same) == 1 else own
            moved.append(attrs.evolve(place, part=own.part, forms=own.forms))
        return attrs.evolve(self, definitions=tuple(moved))

    def position(self, part: Any, path: Keys = ()) -> Position:
        """Return the position of a step, a fault or an object, or of a field in it."""
        definition = self.find(part)
        return Position() if definition is None else definition.position(path)

    def label(self, step: Any) -> str:
        """Return the summary of a step; of an `Apply`, with the other files that it applies."""
        summary: str = step.summary
        own = self._definition_of(step)
        objects = filter(None, map(self._definition_of, getattr(step, "applied", ())))
        files = [one.file.name for one in objects if own is None or one.file != own.file]
        return f"{summary} from {listed(files, _FILES_MAX)}" if files else summary


def _start(part: Any) -> object:
    return getattr(part, "at_s", getattr(part, "start", None))


def _line_by_name(lines: Mapping[Keys, int], path: Keys) -> int | None:
    """Return the line of the one key that ends most like a path, if one does.

    Short forms, patches and Python have a field under its name, but in another place.
    """
    shared = {keys: _shared_end(keys, path) for keys in lines if isinstance(path[-1], str)}
    most = max(shared.values(), default=0)
    best = [keys for keys, count in shared.items() if count == most]
    return lines[best[0]] if most and len(best) == 1 else None


def _shared_end(keys: Keys, path: Keys) -> int:
    """Return the number of equal keys at the end of two paths, ignoring annotations' prefixes."""
    names = ([str(key).rpartition("/")[2] for key in reversed(one)] for one in (keys, path))
    return len([*takewhile(bool, map(eq, *names, strict=False))])


def _in_manifest(definition: Definition) -> Definition:
    """Return an object's definition with its lines; a template or a kustomization has none."""
    with suppress(OSError, MalformedDocument):
        for start, written in _objects_in(definition.file, definition.file.read_bytes()):
            if start == definition.line and _is_written_as(definition.part, written.part):
                return written
    return attrs.evolve(definition, line=None, lines={})


@lru_cache(maxsize=256)  # each field of a kustomization needs all its files
def _objects_in(file: Path, text: bytes) -> list[tuple[int, Definition]]:
    """Return the objects of a file as they are written, each with the line of its document."""
    objects = []
    for document in read_documents(text, repeated=[]):
        if not isinstance(document.value, dict):
            continue
        items = document.value.get("items")
        members: list[tuple[Keys, Any]] = [((), document.value)]
        if isinstance(items, list):
            members += [(("items", index), item) for index, item in enumerate(items)]
        for keys, written in members:
            line = document.lines.get(keys, document.line)
            objects.append((document.line, Definition(written, file, line, document.lines, keys)))
    return objects


def _in_kustomization(obj: Object, index: Path, path: Keys) -> Position:
    """Return the position of a field in the last patch that sets it, or else in the resource.

    Raises:
        UncertainOrigin: the files do not account for the object, or for the field's value.
    """
    identity = (kind_of(obj), name_of(obj))
    layers = [
        (one, is_patch)
        for file, is_patch in files_for(index, obj, path)
        for _, one in _objects_in(file, file.read_bytes())
        if (field(one.part, "kind"), field(one.part, "metadata", "name")) == identity
    ]
    if sum(not is_patch for _, is_patch in layers) != 1:
        raise UncertainOrigin
    reached = [(one, _followed(one.part, obj, path)) for one, _ in layers]
    present, value = _followed(obj, obj, path)
    for one, (keys, written) in reached[::-1]:
        if path and len(keys) == len(path):
            if not _is_part_of(written, value if present == path else None):
                raise UncertainOrigin
            return one.position(keys)
    # A missing field belongs in the first file that has everything around it.
    for one, (keys, _) in reached:
        if len(keys) == len(present):
            return one.position(keys)
    raise UncertainOrigin


def _followed(written: Any, rendered: Any, path: Keys) -> tuple[Keys, Any]:
    """Return as much of a rendered object's path as a file has, with its indices and its value."""
    keys: Keys = ()
    own: Any
    for key in path:
        if isinstance(written, dict) and isinstance(rendered, dict) and key in written:
            own, rendered = key, rendered.get(key)
        elif isinstance(written, list) and isinstance(rendered, list) and isinstance(key, int):
            fitting = [
                number
                for item in rendered[key : key + 1]
                for number, other in enumerate(written)
                if _is_same_item(other, item)
            ]
            if len(fitting) > 1:
                raise UncertainOrigin
            if not fitting:
                break
            own, rendered = fitting[0], rendered[key]
        else:
            break
        keys, written = (*keys, own), written[own]
    return keys, written


def _is_same_item(written: Any, rendered: Any) -> bool:
    """Return whether an item of a list has become a rendered one; patches change their order."""
    name = field(written, "name")
    return name == field(rendered, "name") if name else _is_part_of(written, rendered)


def _is_part_of(written: Any, rendered: Any) -> bool:
    if isinstance(written, dict) and isinstance(rendered, dict):
        return all(_is_part_of(value, rendered.get(key)) for key, value in written.items())
    if isinstance(written, list) and isinstance(rendered, list):
        return all(any(_is_part_of(item, other) for other in rendered) for item in written)
    return bool(written == rendered)


def _is_written_as(obj: Object, written: Any) -> bool:
    metadata = field(written, "metadata")
    return (
        isinstance(metadata, dict)
        and written.get("kind") == kind_of(obj)
        and metadata.get("name", name_of(obj)) == name_of(obj)
        and metadata.get("namespace") in (None, namespace_of(obj))
    )


def _in_python(part: Any, file: Path, source: str) -> Definition | None:
    lines = lines_in_python(part, source)
    return None if lines is None else Definition(part, file, *lines)
