"""The Python interface that the releases showed, as text, compared with today's.

Shown is what the pages of a release (README, manual, guides, scenarios) import or name, what its
packages export, what these return, and the entries of the API reference with their members.

A line without an indent is a module. Those below it are its names, with the members of a class
after it::

    api.fields
     selects(selector obj strict=)
     Selector(text) .matches(obj) .text

An argument with ``=`` has a default; ``*`` and ``/`` are those of Python. A module with ``~``
before it was not shown itself, but programs were given objects of its classes. It is named as it is
today: change the line when the class moves. ``python tests/released_api.py`` adds what this
checkout shows to ``released_api.txt``.
"""

import ast
import inspect
import re
import sys
import typing
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from enum import Enum
from importlib import import_module
from inspect import Parameter
from pathlib import Path
from pkgutil import walk_packages
from textwrap import dedent
from types import ModuleType
from typing import Any, Final

import attrs

from kactors.interpreter.exports import exported_names

ROOT: Final = "kactors."
_BY_POSITION: Final = (Parameter.POSITIONAL_ONLY, Parameter.POSITIONAL_OR_KEYWORD)
_VARIABLE: Final = (Parameter.VAR_POSITIONAL, Parameter.VAR_KEYWORD)
_PAGES: Final = ("README.md", "docs/**/*.md", "docs/**/*.py", "scenarios/*.py")
_CODE: Final = re.compile(r"^```(?:python|py)\b.*?\n(.*?)^```", re.MULTILINE | re.DOTALL)
_NAMED: Final = re.compile(r"\bkactors((?:\.[a-z_0-9]+)*)\.([A-Za-z_]\w*)")


# -- writing -------------------------------------------------------------------------------------


class Shown:
    """The interface that one release showed.

    Attributes:
        modules: module -> name -> the members that programs may use.
        returned: the same of classes that no page and no package names.
    """

    def __init__(self, tree: Path) -> None:
        self.modules: dict[str, dict[str, set[str]]] = {}
        self.returned: dict[str, dict[str, set[str]]] = {}
        self._attributes: set[str] = set()
        named = self._read_pages(tree)
        for module, name in sorted(named):
            self._add_path(module, name)
        for module in _packages():
            for name in exported_names(module.__name__):
                if hasattr(module, name):  # some packages import names only for annotations
                    self._add(module.__name__, name, whole=True)
        for module_name, names in self.modules.items():
            for name in names:
                value = getattr(import_module(module_name), name)
                place = self.returned.get(getattr(value, "__module__", ""), {})
                self.modules[module_name][name] |= place.pop(getattr(value, "__name__", ""), set())
        self._add_api_reference()

    def _add_api_reference(self) -> None:
        """Add the classes of the API reference, with the members that it lists."""
        from tools.python_api import entries, shown_attributes, shown_members

        for entry in entries():
            if entry.directive not in {"autoclass", "autoexception"}:
                continue
            module = entry.path.rpartition(".")[0]
            # The reference tells programs to import errors, even from internal modules.
            is_imported = entry.name in self.modules.get(module, {}) or issubclass(
                entry.value, BaseException
            )
            modules = self.modules if is_imported else self.returned
            members = modules.setdefault(module, {}).setdefault(entry.name, set())
            members.update(shown_members(entry.value))
            # An attribute that only some other method sets could not be looked for later.
            members.update(
                name for name in shown_attributes(entry.value) if _has(entry.value, name)
            )

    def _read_pages(self, tree: Path) -> set[tuple[str, str]]:
        """Return what the pages import or name, and note the attributes that their code uses."""
        named: set[tuple[str, str]] = set()
        for page in (path for pattern in _PAGES for path in sorted(tree.glob(pattern))):
            text = page.read_text()
            named.update((f"kactors{module}", name) for module, name in _NAMED.findall(text))
            for code in [text] if page.suffix == ".py" else _CODE.findall(text):
                with suppress(SyntaxError):
                    nodes = list(ast.walk(ast.parse(code)))
                    self._attributes |= {n.attr for n in nodes if isinstance(n, ast.Attribute)}
                    named |= {
                        (node.module, alias.name)
                        for node in nodes
                        if isinstance(node, ast.ImportFrom) and node.module
                        for alias in node.names
                        if node.module.partition(".")[0] == "kactors"
                    }
        return named

    def _add_path(self, module: str, name: str) -> None:
        """Add a name of a module, or a module that is named itself."""
        with suppress(ImportError):
            import_module(f"{module}.{name}")
            self.modules.setdefault(f"{module}.{name}", {})
            return
        with suppress(ImportError):
            if hasattr(import_module(module), name):
                self._add(module, name, whole=False)

    def _add(self, module: str, name: str, *, whole: bool, returned: bool = False) -> None:
        """Add a name of a module, members of its class, and the classes of what these return.

        With ``whole`` these are all public members, else those that pages use. ``returned`` means
        that programs are given objects of the class, and import it nowhere.
        """
        value = getattr(import_module(module), name)
        modules = self.returned if returned else self.modules
        known = modules.setdefault(module, {}).setdefault(name, set())
        if not isinstance(value, type) or not value.__module__.startswith(ROOT):
            return
        members = {
            key: member
            for kind in reversed(value.__mro__)
            if kind.__module__.startswith(ROOT)
            for key, member in vars(kind).items()
        }
        attributes = _assigned(value)
        members = {
            key: member
            for key, member in (attributes | members).items()
            if key in self._attributes or (whole and key in members and not key.startswith("_"))
            if key == "__init__" or not key.startswith("_")  # a page's own classes have those
        }
        new = members.keys() - known
        known |= new
        for key in sorted(new & self._attributes):
            for kind in _returned(value, key, members[key]):
                if kind.__module__.startswith(ROOT) and "<" not in kind.__qualname__:
                    self._add(kind.__module__, kind.__name__, whole=False, returned=True)

    def lines(self) -> Iterator[str]:
        """Yield a line for each module, name and member."""
        for mark, modules in (("", self.modules), ("~", self.returned)):
            for module_name, names in sorted(modules.items()):
                module = import_module(module_name)
                yield mark + module_name.removeprefix(ROOT)
                for name in sorted(names):
                    if mark and not names[name]:
                        continue
                    value = getattr(module, name)
                    yield f" {name}{_written(None if mark else arguments_of(value))}"
                    for key in sorted(names[name]):
                        member = inspect.getattr_static(value, key, None)
                        yield f"  {key}{_written(arguments_of(member))}"


def _packages() -> Iterator[ModuleType]:
    for found in walk_packages(import_module("kactors").__path__, ROOT):
        if found.ispkg:
            yield import_module(found.name)


def _assigned(kind: type) -> dict[str, Any]:
    """Return the attributes that are declared or that a constructor sets, with classes if known."""
    found: dict[str, Any] = {}
    for owner in reversed(kind.__mro__):
        if not owner.__module__.startswith(ROOT):
            continue
        found = dict.fromkeys(inspect.get_annotations(owner)) | found
        if not inspect.isfunction(make := vars(owner).get("__init__")):
            continue
        scope = dict(vars(sys.modules[owner.__module__]))
        with suppress(NameError):
            scope |= typing.get_type_hints(make)
        try:
            tree = ast.parse(dedent(inspect.getsource(make)))
        except OSError, SyntaxError:
            continue  # it was generated
        for node in ast.walk(tree):
            if not isinstance(node, ast.Assign | ast.AnnAssign):
                continue
            made = node.value.func if isinstance(node.value, ast.Call) else node.value
            name = ast.unparse(node.annotation if isinstance(node, ast.AnnAssign) else made or node)
            for target in ast.walk(node):
                if isinstance(target, ast.Attribute) and isinstance(target.ctx, ast.Store):
                    found[target.attr] = scope.get(name)
    return found


def _returned(owner: type, key: str, member: Any) -> Iterator[type]:
    """Yield the classes of an attribute's value, or of a method's result."""
    with suppress(Exception):
        if isinstance(member, type):
            hint = member
        elif isinstance(member, property):
            hint = typing.get_type_hints(member.fget).get("return")
        elif inspect.isfunction(getattr(member, "__func__", member)):
            hint = typing.get_type_hints(getattr(member, "__func__", member)).get("return")
        else:
            hint = typing.get_type_hints(owner).get(key)
        todo = [hint]
        while todo:
            kind = todo.pop()
            todo.extend(typing.get_args(kind))
            if isinstance(kind, type):
                yield kind


def merged(releases: Iterable[str]) -> Iterator[str]:
    """Yield the lines of several releases, each once; returned classes have today's names."""
    modules: dict[str, dict[str, set[str]]] = {}
    for release in releases:
        section = place = name = ""
        for line in _one_member_a_line(release):
            if line.startswith("  "):
                modules[place][name].add(line)
                continue
            if not line.startswith(" "):
                section = place = line
                continue
            name = line
            if section.startswith("~"):
                value = getattr(import_module(ROOT + section[1:]), line[1:])
                place, name = f"~{value.__module__.removeprefix(ROOT)}", f" {value.__name__}"
            modules.setdefault(place, {}).setdefault(name, set())
    for module, names in sorted(modules.items()):
        yield module
        for name in sorted(names):
            yield name + "".join(f" .{member.strip()}" for member in sorted(names[name]))


def _one_member_a_line(text: str) -> list[str]:
    return text.replace(" .", "\n  ").splitlines()


def _written(arguments: list[Parameter] | None) -> str:
    if arguments is None:
        return ""
    words, before = [], None
    for argument in arguments:
        if before is Parameter.POSITIONAL_ONLY and argument.kind is not before:
            words.append("/")
        if argument.kind is Parameter.KEYWORD_ONLY and before not in (
            Parameter.VAR_POSITIONAL,
            Parameter.KEYWORD_ONLY,
        ):
            words.append("*")
        stars = {Parameter.VAR_POSITIONAL: "*", Parameter.VAR_KEYWORD: "**"}.get(argument.kind, "")
        words.append(
            f"{stars}{argument.name}{'=' if argument.default is not argument.empty else ''}"
        )
        before = argument.kind
    if before is Parameter.POSITIONAL_ONLY:
        words.append("/")
    return f"({' '.join(words)})"


# -- reading -------------------------------------------------------------------------------------


def _read(words: list[str]) -> list[Parameter]:
    """Return the arguments that `_written` has written."""
    found: list[Parameter] = []
    kind = Parameter.POSITIONAL_OR_KEYWORD
    for word in words:
        name = word.strip("*=")
        if word == "/":
            found = [parameter.replace(kind=Parameter.POSITIONAL_ONLY) for parameter in found]
        elif word.startswith("**"):
            found.append(Parameter(name, Parameter.VAR_KEYWORD))
        elif word.startswith("*"):
            kind = Parameter.KEYWORD_ONLY
            found += [Parameter(name, Parameter.VAR_POSITIONAL)] if name else []
        else:
            found.append(
                Parameter(name, kind, default=None if word[-1] == "=" else Parameter.empty)
            )
    return found


def arguments_of(value: Any) -> list[Parameter] | None:
    """Return the arguments that callers give; None for what is not called, or not described."""
    if isinstance(value, classmethod | staticmethod):
        value = value.__func__
    is_function = inspect.isfunction(value)
    if not is_function and not (
        isinstance(value, type)
        and not issubclass(value, Enum)
        and any(map(inspect.isfunction, (value.__init__, value.__new__)))
    ):
        return None
    found = list(inspect.signature(value).parameters.values())
    return found[1:] if is_function and found and found[0].name in {"self", "cls"} else found


# -- comparing -----------------------------------------------------------------------------------


def broken_promises(text: str, renamed: Mapping[str, Mapping[str, str]]) -> Iterator[str]:
    """Yield what programs written against a release miss today.

    Args:
        text: of the release.
        renamed: earlier names of arguments, as in `kactors.deprecated_names.ARGUMENTS`.
    """
    module: Any = None
    kind: Any = None
    place = owner = ""
    for line in _one_member_a_line(text):
        name, bracket, words = line.strip().partition("(")
        if line.startswith("#"):
            continue
        if not line.startswith(" "):
            place = name.removeprefix("~")
            module = import_module(place if place == "kactors" else ROOT + place)
            continue
        if line.startswith("  "):
            found, is_there = inspect.getattr_static(kind, name, None), _has(kind, name)
            path = f"{place}.{owner}.{name}"
        else:
            owner, found = name, getattr(module, name, None)
            kind = found
            is_there, path = hasattr(module, name), f"{place}.{name}"
        if not is_there:
            yield f"{path} is missing"
        elif bracket and (today := arguments_of(found)) is not None:
            before = _read(words.removesuffix(")").split())
            for problem in _differences(before, today, _earlier(found, renamed)):
                yield f"{path} {problem}"


def _has(kind: Any, member: str) -> bool:
    """Return whether a class, or its objects, have a member; a class that is missing has all."""
    return (
        kind is None
        or hasattr(kind, member)
        or (attrs.has(kind) and member in attrs.fields_dict(kind))
        or (isinstance(kind, type) and member in _assigned(kind))
    )


def _earlier(found: Any, renamed: Mapping[str, Mapping[str, str]]) -> Mapping[str, str]:
    """Return the earlier names of a function's, or of a class's, arguments."""
    function = getattr(found, "__func__", found)
    path = f"{function.__module__.removeprefix(ROOT)}:{function.__qualname__}"
    ways = (path, f"{path}.__init__", f"{path}.__new__")
    return next((renamed[way] for way in ways if way in renamed), {})


def _differences(
    before: list[Parameter], today: list[Parameter], renamed: Mapping[str, str]
) -> Iterator[str]:
    """Yield why calls with the arguments of before fail, or mean something else."""
    names = {parameter.name: parameter for parameter in today}
    kinds = {parameter.kind for parameter in today}
    known = [
        parameter.replace(name=renamed.get(parameter.name, parameter.name)) for parameter in before
    ]
    for was, renamed_parameter in zip(before, known, strict=True):
        by_name = renamed_parameter.kind not in (*_VARIABLE, Parameter.POSITIONAL_ONLY)
        if by_name and renamed_parameter.name not in names and Parameter.VAR_KEYWORD not in kinds:
            yield f"has lost its argument {was.name}"
    optional = {parameter.name for parameter in known if parameter.default is not parameter.empty}
    given = {parameter.name for parameter in known} - optional
    for new_parameter in today:
        if (
            new_parameter.default is new_parameter.empty
            and new_parameter.kind not in _VARIABLE
            and new_parameter.name not in given
        ):
            yield f"has come to require {new_parameter.name}"
    wanted, found = ([parameter.name for parameter in side if parameter.kind in _BY_POSITION]
                     for side in (known, today))  # fmt: skip
    is_whole = Parameter.VAR_POSITIONAL not in kinds and set(wanted) <= set(found)
    if is_whole and found[: len(wanted)] != wanted:
        yield "takes its arguments in another order"


if __name__ == "__main__":
    record = Path(__file__).with_suffix(".txt")
    sys.path.insert(0, str(record.parents[1]))  # for `tools`
    heading, earlier = record.read_text().split("\n", 1)
    release = "\n".join(Shown(record.parents[1]).lines())
    record.write_text("\n".join((heading, *merged((earlier, release)), "")))
