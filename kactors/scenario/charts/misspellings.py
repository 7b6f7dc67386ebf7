"""Finds misspelt keys among the user's values, which helm ignores without a word.

Charts may read keys that their defaults lack, so a key counts only if nothing suggests a use.
"""

import re
from base64 import b64decode
from collections.abc import Iterator, Sequence
from contextlib import suppress
from difflib import SequenceMatcher
from functools import cached_property
from pathlib import Path
from typing import Final

import attrs

from kactors.api.objects import Object
from kactors.evidence.notice import Notice
from kactors.scenario.charts.commands import keys_set_by
from kactors.scenario.charts.values import ChartValues, Key, joined, parse_values, texts_of
from kactors.scenario.manifest_files import leaves_of, texts_in
from kactors.scenario.manifest_rendering import ChartOptions, values_in

_SUBJECT: Final = "chart-values"
#: Two names are a slip of each other from this likeness on, as ``replicas`` and ``repilcas`` are.
_ALIKE: Final = 0.85
#: The files of a chart, besides its templates, that declare or document values.
_DECLARATIONS: Final = frozenset(
    {"values.yaml", "values.schema.json", "Chart.yaml", "requirements.yaml", "README.md"}
)
#: An action of a template that takes all keys of a map, whatever their names.
_TAKES_ALL: Final = re.compile(
    r"\{\{[^}]*?\b(?:range|keys|to[A-Z]\w+|merge\w*|tplvalues)\b[^}]*\}\}"
)
_ANCHOR: Final = re.compile(r"[\s\[{,]&[^\s&]")


def misspelt_values(chart: Path, options: ChartOptions, objects: Sequence[Object]) -> list[Notice]:
    """Return a gap for each misspelt key in the values with which a chart has rendered objects."""
    files = [values_in(Path(file)) for file in options.values]
    given: Object = {}
    for values in (*map(parse_values, files), *options.overrides):
        given = joined(given, dict(values))
    for key in keys_set_by(options.settings):
        given = joined(_nested(key), given)
    if not given:
        return []
    uses = _Uses(chart, given, files, objects)
    # Most values pass this test, which saves parsing the chart's defaults.
    if all(uses.mentions(path[-1]) for path, _ in leaves_of(given) if isinstance(path[-1], str)):
        return []
    return [
        _gap(key, meant)
        for key, meant in _near_misses(given, ChartValues.read(chart).defaults)
        if not uses.may_use(key, meant)
    ]


def is_misspelt_value(notice: Notice) -> bool:
    """Return whether a notice is one of `misspelt_values`."""
    return notice.code == "ignored-input" and notice.fields.get("of") == _SUBJECT


def _gap(key: Key, meant: str) -> Notice:
    name, likely = ".".join(key), ".".join((*key[:-1], meant))
    text = f"the chart does not read the value `{name}`: write `{likely}`, or remove it"
    return Notice("ignored-input", text, input=name, of=_SUBJECT)


def _nested(key: Key) -> Object:
    return {key[0]: _nested(key[1:])} if key else {}


def _near_misses(given: Object, defaults: Object, parent: Key = ()) -> Iterator[tuple[Key, str]]:
    """Yield each key that the defaults lack, with the name of the sibling that it resembles."""
    for name, value in given.items():
        if name == "global":  # it is shared with charts that are not here
            continue
        if name not in defaults:
            meant = max(defaults, key=lambda other: _likeness(name, other), default="")
            if _likeness(name, meant) >= _ALIKE:
                yield (*parent, name), meant
        elif isinstance(value, dict) and isinstance(defaults[name], dict):
            yield from _near_misses(value, defaults[name], (*parent, name))


def _likeness(one: str, other: str) -> float:
    if re.sub(r"\d", "", one) == re.sub(r"\d", "", other):  # members of a series
        return 0.0
    ratio = SequenceMatcher(None, one.lower(), other.lower()).ratio()
    # Swapped letters weigh too much in a short name.
    return max(ratio, _ALIKE) if sorted(one) == sorted(other) else ratio


@attrs.define
class _Uses:
    """The texts in which the use of a value would show.

    Attributes:
        given: all of the user's values.
        files: the texts of the user's values files.
        objects: what the chart has rendered.
    """

    chart: Path
    given: Object
    files: Sequence[str]
    objects: Sequence[Object]

    def mentions(self, name: str) -> bool:
        """Return whether a template or the chart's documentation has a name."""
        return self._words.issuperset(re.findall(r"\w+", name))

    def may_use(self, key: Key, meant: str) -> bool:
        """Return whether a key may serve a purpose, although it resembles the name ``meant``."""
        name = key[-1]
        return (
            self.mentions(name)
            or self._is_free_form(key[:-1], meant)
            or self._holds_anchor(name)
            or self._is_rendered(name)
        )

    def _is_free_form(self, parent: Key, member: str) -> bool:
        """Return whether the chart may take any key in a map, of which one member is known."""
        if not parent:
            return False
        if not re.search(rf'[."]{re.escape(member)}\b', self._templates):
            return True
        names = "|".join(map(re.escape, parent))
        whole = re.compile(rf'[."$](?:{names})(?![\w.])')
        return any(map(whole.search, _TAKES_ALL.findall(self._templates)))

    def _holds_anchor(self, name: str) -> bool:
        """Return whether a values file defines an anchor of YAML in or below a key."""
        block = re.compile(rf"(?m)^( *).*\b{re.escape(name)}\b.*(?:\n(?:\1[ -].*| *#.*|\r?$))*")
        blocks = (match[0] for text in self.files for match in block.finditer(text))
        return any(map(_ANCHOR.search, blocks))

    def _is_rendered(self, name: str) -> bool:
        """Return whether the objects have a name, perhaps in the style of a variable or a flag."""
        letters = "[_.-]?".join(re.findall(r"[^\W_]", name))
        return bool(re.search(rf"(?i)(?<![a-z\d]){letters}(?![a-z\d])", self._output))

    @cached_property
    def _texts(self) -> list[tuple[Key, str]]:
        """The files of the chart, without those of the user's that lie among them."""
        texts = texts_of(self.chart)
        return [(p, text) for p, text in texts if p == ("values.yaml",) or text not in self.files]

    @cached_property
    def _templates(self) -> str:
        """All that helm may execute; ``tpl`` also takes other files, and the user's values."""
        own = (text for path, text in self._texts if "templates" in path or ".Values" in text)
        return "\n".join((*own, *(text for text in texts_in(self.given) if "{{" in text)))

    @cached_property
    def _words(self) -> set[str]:
        declarations = (text for path, text in self._texts if path[-1] in _DECLARATIONS)
        return set(re.findall(r"\w+", "\n".join((self._templates, *declarations))))

    @cached_property
    def _output(self) -> str:
        objects = list(self.objects)
        texts = [*(str(path[-1]) for path, _ in leaves_of(objects)), *texts_in(objects)]
        for text in texts_in([obj.get("data") for obj in objects if obj["kind"] == "Secret"]):
            with suppress(ValueError):
                texts.append(b64decode(text).decode(errors="replace"))
        return "\n".join(texts)
