"""Object templates in the subset of Go's text/template that upstream uses.

A placeholder is ``{{.Index}}``, ``{{.Count}}``, a number, or a function of two of these:
``{{DivideInt .Index 10}}``.

Source: kubernetes test/integration/scheduler_perf/util.go (``getSpecFromTextTemplateFile``).
"""

import operator
import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import lru_cache
from pathlib import Path
from typing import Any, Final

import attrs

from kactors.api.objects import Object
from kactors.bench.document import read_document
from kactors.bench.errors import BrokenConfig, BrokenTemplate
from kactors.wire.documents import MalformedDocument, decoded

Number = int | float

_PLACEHOLDER: Final = re.compile(r"\{\{-?(.*?)-?\}\}")


def _on_integers(function: Callable[[int, int], int]) -> Callable[[Number, Number], Number]:
    return lambda a, b: function(int(a), int(b))


FUNCTIONS: Final[Mapping[str, Callable[[Number, Number], Number]]] = {
    "AddFloat": operator.add,
    "AddInt": _on_integers(operator.add),
    "DivideFloat": operator.truediv,
    "DivideInt": _on_integers(operator.floordiv),
    "Mod": _on_integers(operator.mod),
    "MultiplyFloat": operator.mul,
    "MultiplyInt": _on_integers(operator.mul),
    "SubtractFloat": operator.sub,
    "SubtractInt": _on_integers(operator.sub),
}


@attrs.frozen
class Template:
    """A template from which objects are created.

    Attributes:
        text: the text with placeholders.
        fixed: the object, if there are no placeholders.
        values: the values of additional placeholders such as ``{{.podsPerGroup}}``.
    """

    file: Path
    text: str
    fixed: Object | None = None
    values: tuple[tuple[str, Number | str], ...] = ()

    def with_values(self, values: Mapping[str, Number | str]) -> "Template":
        """Return the template with values for additional placeholders.

        Raises:
            BrokenConfig: the result is not an object.
        """
        named = tuple((f".{name}", value) for name, value in values.items())
        return _check_template(attrs.evolve(self, fixed=None, values=named))

    def object(self, index: int, count: int) -> Object:
        """Return the object with this ``index``, from 0; parts of it may be shared with others.

        Raises:
            BrokenTemplate: a placeholder cannot be evaluated.
            BrokenConfig: the result is not an object.
        """
        if self.fixed is not None:
            return self.fixed
        values = self.fill_places(index, count)
        if index < 2:
            return self.parse(values)
        return _form(self).fill(values) or self.parse(values)

    def fill_places(self, index: int, count: int) -> list[Number | str]:
        """Return the values of all placeholders in order.

        Raises:
            BrokenTemplate: a placeholder cannot be evaluated.
        """
        values: dict[str, Number | str] = {".Index": index, ".Count": count, **dict(self.values)}
        return [
            _evaluate(expression.split(), values) for expression in _PLACEHOLDER.findall(self.text)
        ]

    def parse(self, values: Iterable[Number | str]) -> Object:
        """Insert values for the placeholders, and parse the resulting object.

        Raises:
            BrokenConfig: the result is not an object.
        """
        left = iter(values)
        return _parse_object(self.file, _PLACEHOLDER.sub(lambda _: str(next(left)), self.text))


class _Form:
    """An object with markers for its placeholders.

    Replacing markers is faster than parsing YAML again. A marker is a large number, so that it is
    parsed as a number where one is expected, and as text within a string.
    """

    FIRST: Final = 987_654_321_000_000

    def __init__(self, template: Template) -> None:
        count = len(_PLACEHOLDER.findall(template.text))
        self._marks = {self.FIRST + number: number for number in range(count)}
        self._text = re.compile("|".join(map(str, self._marks)))
        self._form = template.parse(self._marks)
        values = template.fill_places(3, 7)
        self._good = self._fill_in(self._form, values) == template.parse(values)

    def fill(self, values: Sequence[Number | str]) -> Object | None:
        """Return the object with these values; None if its text must be parsed instead."""
        return self._fill_in(self._form, values) if self._good else None

    def _fill_in(self, node: Any, values: Sequence[Number | str]) -> Any:
        if isinstance(node, dict):
            return {
                self._fill_in(name, values): self._fill_in(value, values)
                for name, value in node.items()
            }
        if isinstance(node, list):
            return [self._fill_in(item, values) for item in node]
        if isinstance(node, str):
            return self._text.sub(lambda mark: str(values[self._marks[int(mark[0])]]), node)
        return values[self._marks[node]] if node in self._marks else node


_form = lru_cache(maxsize=64)(_Form)


def read_template(file: Path, *, check: bool = True) -> Template:
    """Read a template, and check that it creates an object.

    Args:
        check: whether to check it; False if it requires values from `Template.with_values`.

    Raises:
        BrokenConfig: the result is not an object.
    """
    try:
        text = decoded(file.read_bytes())
    except OSError as problem:
        raise BrokenConfig(file, 1, f"the template cannot be read: {problem.strerror}") from problem
    except MalformedDocument as problem:
        raise BrokenConfig(file, problem.line, problem.problem) from problem
    template = Template(file, text)
    return _check_template(template) if check else template


def _check_template(template: Template) -> Template:
    text = template.text
    try:
        first = template.object(0, 1)
    except BrokenTemplate as problem:
        line = 1 + text[: text.find("{{")].count("\n")
        raise BrokenConfig(template.file, line, str(problem)) from problem
    return template if _PLACEHOLDER.search(text) else Template(template.file, text, first)


def _evaluate(words: list[str], values: Mapping[str, Number | str]) -> Number | str:
    match words:
        case [word]:
            return values[word] if word in values else _number_or_variable(word, values)
        case [name, left, right] if name in FUNCTIONS:
            try:
                return FUNCTIONS[name](
                    _number_or_variable(left, values), _number_or_variable(right, values)
                )
            except ZeroDivisionError:
                raise BrokenTemplate(
                    f"'{{{{{' '.join(words)}}}}}' divides by zero: change it"
                ) from None
    raise BrokenTemplate(
        f"'{{{{{' '.join(words)}}}}}' is not understood: write .Index, .Count, a number, or one of "
        f"{', '.join(FUNCTIONS)} of two of these"
    )


def _number_or_variable(word: str, values: Mapping[str, Number | str]) -> Number:
    value = values.get(word)
    if isinstance(value, int | float):
        return value
    try:
        return float(word) if "." in word else int(word)
    except ValueError:
        raise BrokenTemplate(
            f"{word!r} in a template is not understood: write .Index, .Count or a number"
        ) from None


def _parse_object(file: Path, text: str) -> Object:
    document = read_document(file, text)
    value = document.value
    if not isinstance(value, dict) or not isinstance(value.get("kind"), str):
        raise document.broken("makes no object: write apiVersion, kind, metadata and so on")
    if not isinstance(value.get("metadata") or {}, dict):
        raise document.broken("metadata is no mapping: write a name, or generateName")
    obj: Object = value
    return obj
