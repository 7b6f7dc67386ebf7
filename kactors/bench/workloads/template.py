"""Templates of objects: YAML with actions of Go's text/template.

A template sees ``.Index``, ``.Count`` and the ``templateParams`` of its operation.

Source: kubernetes test/integration/scheduler_perf/operations.go (``getSpecFromTextTemplateFile``).
"""

import json
import re
from collections.abc import Mapping, Sequence
from functools import lru_cache
from pathlib import Path
from typing import Any, Final

import attrs

from kactors.api.objects import Object
from kactors.api.schema.types import definition
from kactors.bench.errors import BrokenConfig, BrokenTemplate
from kactors.bench.workloads.document import read_document
from kactors.bench.workloads.go_template.execution import NO_VALUE, Execution
from kactors.bench.workloads.go_template.functions import FUNCTIONS
from kactors.bench.workloads.go_template.syntax import Tree, parse
from kactors.wire.documents import MalformedDocument, decoded

_COUNTER: Final = re.compile(r"0|[1-9][0-9]{0,8}")


@attrs.frozen
class Template:
    """A template from which objects are created.

    Attributes:
        text: the text with its actions.
        fixed: the object, if there are no actions.
        values: the names and values of further fields, such as ``{{.podsPerGroup}}``.
    """

    file: Path
    text: str
    fixed: Object | None = None
    values: tuple[tuple[str, object], ...] = ()

    def with_values(self, values: Mapping[str, object], count: int = 1) -> "Template":
        """Return the template with further fields, after a trial with the first of its objects.

        Raises:
            BrokenConfig: an action fails, or the result is not an object.
        """
        template = attrs.evolve(self, values=tuple(values.items()))
        if count:
            template.object(0, count)
        return template

    def object(self, index: int, count: int) -> Object:
        """Return the object with this ``index``, from 0; parts of it may be shared with others.

        Raises:
            BrokenConfig: an action fails, or the result is not an object.
        """
        if self.fixed is not None:
            return self.fixed
        data = {**dict(self.values), "Index": index, "Count": count}
        try:
            run = Execution(_tree(self.text), data)
        except BrokenTemplate as problem:
            raise BrokenConfig(self.file, problem.line, str(problem)) from problem
        obj = _from_form(self.file, run) if index > 1 else None
        obj = obj or _parse_object(self.file, "".join(run.pieces))
        if run.missing_line and NO_VALUE in str(obj):
            raise BrokenConfig(
                self.file,
                run.missing_line,
                f"a field without a value is printed: add it to templateParams, or use one of "
                f"{', '.join(f'.{name}' for name, value in data.items() if value is not None)}",
            )
        return obj


@lru_cache(maxsize=256)
def _tree(text: str) -> Tree:
    return parse(text, FUNCTIONS)


def _from_form(file: Path, run: Execution) -> Object | None:
    """Return the object of a template's output without parsing YAML; None if that is necessary."""
    shape: list[str | None] = [*run.pieces]
    numbers = []
    for index in run.printed:
        if _COUNTER.fullmatch(run.pieces[index]):
            numbers.append(int(run.pieces[index]))
            shape[index] = None
    return _form(file, tuple(shape)).fill(numbers)


class _Form:
    """An object with markers for the numbers that a template has printed.

    Most objects of a template differ only in such numbers, and replacing markers is much faster
    than parsing YAML again. A marker is a large number, so that it is parsed as a number where one
    is expected, and as text within a string.

    Args:
        shape: the pieces of the output, with None for each number.
    """

    FIRST: Final = 987_654_321_000_000
    MARKER: Final = re.compile(r"987654321[0-9]{6}")

    def __init__(self, file: Path, shape: tuple[str | None, ...]) -> None:
        self._file = file
        self._shape = shape
        self._uses = 0
        self._marked: Object | None = None

    def fill(self, numbers: Sequence[int]) -> Object | None:
        """Return the object with these numbers; None if its text must be parsed instead."""
        self._uses += 1
        if self._uses == 2:  # a shape that occurs only once is not worth the preparation
            self._marked = self._prepare(len(numbers))
        return self._marked and self._fill_in(self._marked, numbers)

    def _prepare(self, count: int) -> Object | None:
        """Return the object with markers, unless YAML reads small numbers differently there."""
        if any("987654321" in piece for piece in self._shape if piece):
            return None
        trial = [11 + number % 7 for number in range(count)]  # 011 would be read as octal
        try:
            marked = self._parse(range(self.FIRST, self.FIRST + count))
            return marked if self._fill_in(marked, trial) == self._parse(trial) else None
        except BrokenConfig:
            return None

    def _parse(self, numbers: Sequence[int]) -> Object:
        left = iter(numbers)
        pieces = (str(next(left)) if piece is None else piece for piece in self._shape)
        return _parse_object(self._file, "".join(pieces))

    def _fill_in(self, node: Any, numbers: Sequence[int]) -> Any:
        if isinstance(node, dict):
            return {
                self._fill_in(name, numbers): self._fill_in(value, numbers)
                for name, value in node.items()
            }
        if isinstance(node, list):
            return [self._fill_in(item, numbers) for item in node]
        if isinstance(node, str):
            return self.MARKER.sub(lambda mark: str(numbers[int(mark[0]) - self.FIRST]), node)
        is_marker = isinstance(node, int) and 0 <= node - self.FIRST < len(numbers)
        return numbers[node - self.FIRST] if is_marker else node


_form = lru_cache(maxsize=64)(_Form)


def read_template(file: Path) -> Template:
    """Read a template; only `Template.with_values` tries its actions.

    Raises:
        BrokenConfig: the result is not an object.
    """
    try:
        text = decoded(file.read_bytes())
    except OSError as problem:
        raise BrokenConfig(file, 1, f"the template cannot be read: {problem.strerror}") from problem
    except MalformedDocument as problem:
        raise BrokenConfig(file, problem.line, problem.problem) from problem
    return Template(file, text, None if "{{" in text else _parse_object(file, text))


def _parse_object(file: Path, text: str) -> Object:
    document = read_document(file, text)
    value = document.value
    if not isinstance(value, dict) or not isinstance(value.get("kind"), str):
        raise document.broken(
            "does not produce an object: write apiVersion, kind, metadata and so on"
        )
    if not isinstance(value.get("metadata") or {}, dict):
        raise document.broken("metadata is not a mapping: write a name, or generateName")
    kind = value["kind"]
    obj: Object = with_texts(value, f"@core.v1.{kind}") if kind in {"Node", "Pod"} else value
    return obj


def with_texts(value: Any, wanted: str) -> Any:
    """Return a value with text for each number or truth value where its type (`Field`) has text.

    Source: sigs.k8s.io/yaml (``convertToJSONableObject``).
    """
    if isinstance(value, list) and wanted.startswith("["):
        return [with_texts(item, wanted[1:]) for item in value]
    if isinstance(value, dict) and wanted.startswith("{"):
        return {key: with_texts(item, wanted[1:]) for key, item in value.items()}
    if isinstance(value, dict) and wanted.startswith("@"):
        types = {name: field.type for name, field in definition(wanted[1:]).fields.items()}
        return {key: with_texts(item, types.get(key, "")) for key, item in value.items()}
    return json.dumps(value) if wanted == "s" and isinstance(value, int | float) else value
