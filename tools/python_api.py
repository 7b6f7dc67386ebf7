"""The entries of the API reference, and the objects that the names in docstrings refer to.

The pages in ``docs/reference/python`` give each public name one directive of autodoc, such as
``.. autoclass:: Actor``. A class that programs get back from calls, but do not import, is given
with its full path. This module reads those directives, so the pages are the only list of what is
documented. It does not need Sphinx; `tools.autodoc_hooks` uses it during the build.
"""

import inspect
import pkgutil
import re
import sys
from collections.abc import Iterator
from enum import Enum
from functools import cache, cached_property
from pathlib import Path
from typing import Any, Final, NamedTuple

import attrs

from tools.internal_members import internal_members_of
from tools.source_types import value_in

PAGES: Final = Path(__file__).parents[1] / "docs/reference/python"

#: A section of a docstring in Google's style, with its title and its indented body.
SECTION: Final = re.compile(r"^(Args|Attributes):\n((?: .*\n?|\n(?= ))+)", re.MULTILINE)

_MODULE: Final = re.compile(r"^\.\. module:: (\S+)$", re.MULTILINE)
_DIRECTIVE: Final = re.compile(r"^\.\. (auto\w+):: (\S+)$", re.MULTILINE)


class Entry(NamedTuple):
    """One directive of a page.

    Attributes:
        page: the public module that the page describes.
        directive: such as ``autoclass``.
        path: the dotted name under which links find the entry.
        value: the class, function or constant.
    """

    page: str
    directive: str
    path: str
    value: Any

    @property
    def name(self) -> str:
        """The last part of the path."""
        return self.path.rpartition(".")[2]

    @property
    def is_exported(self) -> bool:
        """False for a class that programs are given, and do not import."""
        return self.path == f"{self.page}.{self.name}"


@cache
def entries() -> list[Entry]:
    """Return the entries of all pages."""
    found = []
    for file in sorted(PAGES.glob("*.rst")):
        text = file.read_text(encoding="utf-8")
        (page,) = _MODULE.findall(text)
        for directive, name in _DIRECTIVE.findall(text):
            path = name if "." in name else f"{page}.{name}"
            module, _, name_in_module = path.rpartition(".")
            value = pkgutil.resolve_name(f"{module}:{name_in_module}")
            found.append(Entry(page, directive, path, value))
    return found


@cache
def _entries_by_identity() -> dict[int, Entry]:
    return {id(entry.value): entry for entry in entries()}


def entry_of(value: object, name: str | None = None) -> Entry | None:
    """Return the entry that describes a value; a constant must also have the given name."""
    entry = _entries_by_identity().get(id(value))
    if entry is not None and entry.directive == "autodata" and entry.name != name:
        return None  # equal numbers and strings can be the same object
    return entry


def is_ours(value: object) -> bool:
    """Return whether kactors defines a class or a function."""
    return str(getattr(value, "__module__", "")).startswith("kactors")


def _classes_shown_as(owner: type) -> list[type]:
    """Return a class and those of its bases whose members appear in no other entry."""
    documented = [base for base in owner.__mro__[1:] if entry_of(base)]
    elsewhere = {ancestor for base in documented for ancestor in base.__mro__}
    return [base for base in owner.__mro__ if is_ours(base) and base not in elsewhere]


def function_of(member: Any) -> Any:
    """Return the function behind a method or a property, or None for any other member."""
    if isinstance(member, property):
        return member.fget
    if isinstance(member, cached_property):
        return member.func
    function = getattr(member, "__func__", member)
    return function if inspect.isfunction(function) else None


def section_items(docstring: str | None, title: str) -> Iterator[tuple[str, str]]:
    """Yield each name of a docstring's ``Args`` or ``Attributes``, with its description."""
    for section in SECTION.finditer(inspect.cleandoc(docstring or "")):
        if section[1] == title:
            for item in re.split(r"\n(?=    \S)", section[2]):
                names, _, description = item.strip().partition(":")
                for name in names.split(", "):
                    yield name, " ".join(description.split())


@cache
def shown_attributes(owner: type) -> dict[str, str]:
    """Return the descriptions of a class's attributes, also from bases that have no entry.

    A field without a description appears in the constructor's signature. A class that is not
    exported is shown without one, so its fields are listed here.
    """
    internal = internal_members_of(owner)
    attributes: dict[str, str] = {}
    for base in _classes_shown_as(owner):
        for name, description in section_items(base.__doc__, "Attributes"):
            attributes.setdefault(name, description)
    entry = entry_of(owner)
    if entry and not entry.is_exported and attrs.has(owner):
        for name in attrs.fields_dict(owner):
            attributes.setdefault(name, "")
    return {
        name: description
        for name, description in attributes.items()
        if name not in internal and not name.startswith("_")
    }


@cache
def shown_members(owner: type) -> set[str]:
    """Return the methods, properties and enum values that the entry of a class lists.

    A method that overrides one of a documented base is described at that base.
    """
    inherited = {name for base in owner.__mro__[1:] if entry_of(base) for name in dir(base)}
    omitted = inherited | internal_members_of(owner) | shown_attributes(owner).keys()
    names = set(owner.__members__) if issubclass(owner, Enum) else set()
    for base in _classes_shown_as(owner):
        names.update(name for name, member in vars(base).items() if function_of(member))
    return {name for name in names - omitted if not name.startswith("_")}


def path_of_member(owner: type, name: str) -> str | None:
    """Return the path of the entry that describes a member of a class, if there is one."""
    for base in owner.__mro__:
        entry = entry_of(base)
        if entry and (name in shown_members(base) or name in shown_attributes(base)):
            return f"{entry.path}.{name}"
    return None


def path_of(reference: str, module: str, page: str) -> str | None:
    """Return the path of the entry for a name like ``World`` or ``World.call``, if there is one.

    The name means what it means in ``module``. A module need not import what its docstrings
    mention, so any other name is looked up among the entries, first those of ``page``.
    """
    if reference.startswith("kactors."):
        return _path_of_full_name(reference)
    name, _, member = reference.partition(".")
    value = value_in(module, name)
    if value is None:
        named = [entry for entry in _entries_by_identity().values() if entry.name == name]
        candidates = [entry for entry in named if entry.page == page] or named
        if len(candidates) != 1:
            return None
        value = candidates[0].value
    if member:
        return path_of_member(value, member) if isinstance(value, type) else None
    entry = entry_of(value, name)
    return entry.path if entry else None


def _path_of_full_name(reference: str) -> str | None:
    if any(entry.page == reference for entry in entries()):
        return reference
    parts = reference.split(".")
    for length in range(len(parts) - 1, 1, -1):
        module = ".".join(parts[:length])
        if module in sys.modules:
            return path_of(".".join(parts[length:]), module, module)
    return None


def constant_description(name: str, value: object) -> str:
    """Return the ``#:`` comment above an exported constant, from the module that defines it."""
    definition = re.compile(rf"((?:^#: .*\n)+){name}\b", re.MULTILINE)
    for module_name, module in sorted(sys.modules.items()):
        is_source = module_name.startswith("kactors.") and vars(module).get(name) is value
        if is_source and (comment := definition.search(inspect.getsource(module))):
            return comment[1].replace("#: ", "")
    return ""
