"""Reads the table of custom resources, and evaluates its paths and templates.

The format is described in docs/reference/custom_resources.md.
"""

import re
from collections.abc import Collection, Iterable, Iterator, Mapping
from fnmatch import fnmatchcase
from functools import cache
from itertools import product
from pathlib import Path
from typing import Any, Final

import attrs

from kactors.api.objects import Object
from kactors.scenario.errors import InvalidScenario
from kactors.wire.documents import MalformedDocument, read_documents

Rule = Mapping[str, tuple[str, ...]]
"""An item of ``produces``, ``calls`` or ``scales``, with all fields of its section."""

_COMMON: Final = ("kind", "name", "forEach", "if", "unless")
_FIELDS: Final = {
    "produces": (*_COMMON, "namespace", "keys", "moreKeysIf", "labels", "labelsFrom"),
    "calls": (*_COMMON, "namespace", "port", "targetPort"),
    "scales": ("kind", "name", "min", "max", "fixed", "pausedIf"),
}
_REQUIRED: Final = {"produces": ("kind",), "calls": ("name",), "scales": ("kind", "name", "min")}
_PRODUCTS: Final = ("Secret", "ConfigMap", "Service", "ServiceAccount", "PersistentVolumeClaim")
_PATH: Final = r"\w[\w./-]*"
_TEMPLATE: Final = rf"([\w.*/=-]|\{{{_PATH}(\|{_PATH})*(\|'[\w.*-]+')?\}})+"
#: The syntax of each field, and its description.
_SYNTAX: Final = {
    "group": (r"[a-z0-9.*-]+", "an API group without a version, such as example.com"),
    "labels": (rf"\*|{_PATH}={_TEMPLATE}", 'a label such as "app={metadata.name}"'),
    **dict.fromkeys(
        ("forEach", "labelsFrom", "min", "max", "fixed"), (_PATH, "a path such as spec.target")
    ),
    **dict.fromkeys(
        ("if", "unless", "moreKeysIf", "pausedIf"),
        (rf"{_PATH}(=\S+)?", "a condition such as spec.create or spec.mode=Merge"),
    ),
    **dict.fromkeys(
        ("kind", "name", "namespace", "keys", "port", "targetPort"),
        (_TEMPLATE, 'a name, or a template in quotes such as "{metadata.name}-tls"'),
    ),
}
#: A value that SOPS has encrypted, or that a template engine has yet to fill in.
_UNREADABLE: Final = re.compile(r"ENC\[|\{\{|\$\{")


@attrs.frozen
class Entry:
    """The effects of some kinds."""

    groups: tuple[str, ...]
    kinds: tuple[str, ...]
    produces: tuple[Rule, ...]
    calls: tuple[Rule, ...]
    scales: tuple[Rule, ...]


@attrs.frozen
class Table:
    """The built-in table, extended by the user's entries."""

    entries: tuple[Entry, ...] = ()

    def entry_of(self, obj: Object) -> Entry | None:
        """Return the last entry for the group and the kind of an object."""
        group = obj["apiVersion"].rpartition("/")[0]
        for entry in reversed((*_built_in_entries(), *self.entries)):
            if matches(obj["kind"], entry.kinds) and matches(group, entry.groups):
                return entry
        return None


def read_table(paths: Iterable[Path | str] = ()) -> Table:
    """Return the built-in table with the entries of some files, of which later ones win.

    Raises:
        InvalidScenario: a file is unreadable, or is not in the format of the table.
    """
    return Table(tuple(entry for path in paths for entry in _entries_in(Path(path))))


@cache
def _built_in_entries() -> list[Entry]:
    return _entries_in(Path(__file__).with_name("custom_resources.yaml"))


def _entries_in(path: Path) -> list[Entry]:
    try:
        items = [item for part in read_documents(path.read_bytes()) for item in _items(part.value)]
    except OSError as problem:
        raise InvalidScenario(f"cannot read {path}: {problem.strerror}") from None
    except MalformedDocument as problem:
        raise InvalidScenario(f"{path}: {problem}") from None
    if not items:
        raise InvalidScenario(f"{path} is empty: list entries with a group and a kind in it")
    return [_entry(item, f"{path}, entry {number}") for number, item in enumerate(items, 1)]


def _entry(item: Any, place: str) -> Entry:
    _check_fields(item, ("group", "kind", *_FIELDS), ("group", "kind"), place)
    sections = {
        name: tuple(_rule(rule, name, f"{place}, {name}") for rule in _items(item.get(name)))
        for name in _FIELDS
    }
    if sections["scales"][1:]:
        raise InvalidScenario(f"{place}: scales takes only one rule")
    kinds = _texts(item, "kind", place)
    if not all(re.fullmatch(r"[A-Za-z0-9*-]+", kind) for kind in kinds):
        raise InvalidScenario(f"{place}: kind must be as in a manifest, such as Database")
    return Entry(_texts(item, "group", place), kinds, **sections)


def _rule(item: Any, section: str, place: str) -> Rule:
    _check_fields(item, _FIELDS[section], _REQUIRED[section], place)
    rule = {key: _texts(item, key, place) for key in _FIELDS[section]}
    for kind in rule["kind"] if section == "produces" else ():
        if kind not in {*_PRODUCTS, "Pod", "*"} and "{" not in kind:
            raise InvalidScenario(
                f"{place}: the kind {kind} has no effect: use {', '.join(_PRODUCTS)}, Pod for a "
                "workload, or the section scales for an autoscaler"
            )
    return rule


def _check_fields(item: Any, known: Collection[str], required: Iterable[str], place: str) -> None:
    if not isinstance(item, dict):
        raise InvalidScenario(f"{place}: expected a map with {' and '.join(required)}")
    for key in item:
        if key not in known:
            raise InvalidScenario(f"{place}: there is no field {key!r}: use {', '.join(known)}")
    for key in required:
        if not _items(item.get(key)):
            raise InvalidScenario(f"{place}: the field {key} is missing: add it")


def _texts(item: Object, key: str, place: str) -> tuple[str, ...]:
    pattern, description = _SYNTAX[key]
    values = _items(item.get(key))
    if not all(type(value) in {str, int} and re.fullmatch(pattern, str(value)) for value in values):
        raise InvalidScenario(f"{place}: {key} must be {description}, or a list of these")
    return tuple(map(str, values))


def _items(value: Any) -> list[Any]:
    return [item for item in (value if isinstance(value, list) else [value]) if item is not None]


def matches(text: str, patterns: Iterable[str]) -> bool:
    """Return whether a text matches one of some patterns, in which ``*`` stands for anything."""
    return any(fnmatchcase(text, p) if "*" in p else text == p for p in patterns)


def values_at(scope: Any, *paths: str) -> Iterator[Any]:
    """Yield the values at dotted paths, which lead through all items of lists."""
    for path in paths if isinstance(scope, dict) else ():
        # The last key may have dots itself, as that of an annotation does.
        key, _, rest = (path, "", "") if path in scope else path.partition(".")
        for item in _items(scope.get(key)):
            yield from values_at(item, rest) if rest else [item]


def holds(scope: Object, conditions: Iterable[str]) -> bool:
    """Return whether any condition is true."""
    return any(
        matches(text, [wanted.lower()]) if wanted else text not in {"", "false", "0", "{}"}
        for path, _, wanted in (condition.partition("=") for condition in conditions)
        for text in (str(value).lower() for value in values_at(scope, path))
    )


def scopes_of(obj: Object, rule: Rule) -> Iterator[Object]:
    """Yield the parts of an object to which a rule applies, each with the object's metadata."""
    for part in values_at(obj, *rule["forEach"]) if rule["forEach"] else [obj]:
        if isinstance(part, dict):
            scope = {"metadata": obj["metadata"]} | part
            if (not rule["if"] or holds(scope, rule["if"])) and not holds(scope, rule["unless"]):
                yield scope


def expanded(scope: Object, templates: Iterable[str]) -> list[str]:
    """Return the texts that templates stand for; one with a missing field stands for none.

    Example:
        >>> expanded({"users": [{"id": "a"}, {"id": "b"}]}, ["{name|users.id}-key", "{name}"])
        ['a-key', 'b-key']
    """
    texts: list[str] = []
    for template in templates:
        parts = enumerate(re.split(r"[{}]", template))
        choices = [_first_present(scope, part) if n % 2 else [part] for n, part in parts]
        texts += map("".join, product(*choices))
    return texts


def _first_present(scope: Object, alternatives: str) -> list[str]:
    for path in alternatives.split("|"):
        values = [path.strip("'")] if path.startswith("'") else values_at(scope, path)
        texts = [str(key) for v in values for key in (v if isinstance(v, dict) else [v])]
        if any(texts):
            return ["*" if _UNREADABLE.search(text) else text for text in texts if text]
    return []
