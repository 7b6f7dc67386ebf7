"""Generates the reference of the public Python API from signatures and docstrings.

`tools.refresh_docs` puts the result into ``docs/python_api.md``. The text must not depend on the
version of Python, because a test compares it with the page. So it has no type annotations, whose
printed form changes, and no members that are inherited from the standard library.
"""

import inspect
import re
import sys
import textwrap
from collections.abc import Iterator
from enum import Enum
from functools import cached_property
from importlib import import_module
from types import UnionType
from typing import Any, Final, get_args

from kactors import PUBLIC_MODULES
from kactors.exports import exported_names

_SECTION: Final = re.compile(
    r"^(Args|Attributes|Raises|Returns|Yields|Examples?):\n((?: .*\n?|\n)+)", re.MULTILINE
)
_WIDTH: Final = 120
_DEFAULT_LONGEST: Final = 40


def _is_ours(value: object) -> bool:
    return str(getattr(value, "__module__", "")).startswith("kactors")


def _prose(text: str, bullet: str = "") -> str:
    """Return a paragraph of a docstring as wrapped Markdown."""
    text = " ".join(text.split()).replace("``", "`")
    # Spaces in code stay unbroken, as do those before what Markdown would read as a new list.
    text = re.sub(r"`[^`]*`| (?=(\d+\.|[-+*>]) )", lambda part: part[0].replace(" ", "\0"), text)
    indent = " " * len(bullet)
    return textwrap.fill(
        text,
        _WIDTH,
        initial_indent=bullet,
        subsequent_indent=indent,
        break_long_words=False,
        break_on_hyphens=False,
    ).replace("\0", " ")


def _paragraphs(text: str) -> Iterator[str]:
    for paragraph in filter(str.strip, text.strip("\n").split("\n\n")):
        if paragraph.startswith((" ", ">>>")):
            yield f"```text\n{textwrap.dedent(paragraph)}\n```"
        elif paragraph.startswith("* "):
            yield "\n".join(_prose(item, "- ") for item in re.split(r"(?m)^\* ", paragraph)[1:])
        else:
            yield _prose(paragraph.replace("::", ":") if paragraph.endswith("::") else paragraph)


def _section(title: str, body: str) -> Iterator[str]:
    body = textwrap.dedent(body).strip("\n")
    if title.startswith("Example"):
        yield f"```text\n{body}\n```"
    elif title in {"Returns", "Yields"}:
        yield _prose(f"{title}: {body}")
    else:
        prefix = "Raises " if title == "Raises" else ""
        entries = (entry.partition(":") for entry in re.split(r"\n(?=\S)", body))
        yield "\n".join(_prose(f"{prefix}`{name}`:{text}", "- ") for name, _, text in entries)


def docstring_as_markdown(docstring: str | None) -> list[str]:
    """Return the blocks of Markdown for a docstring in Google's style."""
    text, *sections = _SECTION.split(inspect.cleandoc(docstring or ""))
    blocks = list(_paragraphs(text))
    for title, body, following in zip(sections[::3], sections[1::3], sections[2::3], strict=True):
        blocks += [*_section(title, body), *_paragraphs(following)]
    return blocks


class _Source(str):
    """Text that `inspect.Signature` prints without quotes."""

    __slots__ = ()

    def __repr__(self) -> str:
        return str(self)


def _default_as_source(default: object) -> object:
    if default is inspect.Parameter.empty:
        return default
    if isinstance(default, Enum) and _is_ours(default):
        return _Source(f"{type(default).__name__}.{default.name}")
    is_literal = default in (None, ()) or isinstance(default, str | bytes | int | float)
    is_short = is_literal and len(repr(default)) <= _DEFAULT_LONGEST
    return _Source(repr(default) if is_short else "...")


def _signature(name: str, function: Any) -> str:
    parameters = [
        parameter.replace(annotation=parameter.empty, default=_default_as_source(parameter.default))
        for parameter in inspect.signature(function).parameters.values()
        if parameter.name not in {"self", "cls"}
    ]
    prefix = "async " if inspect.iscoroutinefunction(function) else ""
    return f"{prefix}{name}{inspect.Signature(parameters)}"


def _code(signature: str) -> str:
    return f"```text\n{textwrap.fill(signature, _WIDTH, subsequent_indent='    ')}\n```"


def _members(owner: type, documented: dict[int, str]) -> Iterator[str]:
    """Yield a row for each public method and property, except those of documented base classes."""
    inherited = {name for base in owner.__mro__[1:] if id(base) in documented for name in dir(base)}
    members = {
        name: member
        for base in filter(_is_ours, reversed(owner.__mro__))
        for name, member in vars(base).items()
        if not name.startswith("_") and name not in inherited
    }
    for name, member in members.items():
        function = getattr(member, "__func__", member)
        if isinstance(member, property | cached_property):
            usage = name
        elif inspect.isfunction(function):
            usage = _signature(name, function)
        else:
            continue
        summary = " ".join((function.__doc__ or "").partition("\n\n")[0].split())
        cells = (f"`{usage}`", summary.replace("``", "`"))
        yield "| {} | {} |".format(*(cell.replace("|", "\\|") for cell in cells))


def _class_entry(name: str, value: type, documented: dict[int, str]) -> Iterator[str]:
    has_constructor = any("__init__" in vars(base) for base in filter(_is_ours, value.__mro__))
    if has_constructor and not getattr(value, "_is_protocol", False):
        yield _code(f"class {_signature(name, value.__init__)}")  # type: ignore[misc]  # no instance
    elif issubclass(value, tuple):
        yield _code(f"class {_signature(name, value)}")
    yield from docstring_as_markdown(value.__doc__)
    if bases := [base for base in value.__mro__[1:] if id(base) in documented]:
        yield f"Base class: `{bases[0].__name__}`."
    if issubclass(value, Enum):
        yield _prose("Values: " + ", ".join(f"`{member.name}`" for member in value) + ".")
    if rows := list(_members(value, documented)):
        yield "\n".join(["| member | description |", "|---|---|", *rows])


def _entry(name: str, value: Any, documented: dict[int, str]) -> Iterator[str]:
    yield f"### `{name}`"
    if isinstance(value, UnionType):
        yield "The type " + " or ".join(f"`{part.__name__}`" for part in get_args(value)) + "."
    elif get_args(value):
        yield f"An alias of `{value}`."
    elif inspect.isclass(value):
        yield from _class_entry(name, value, documented)
    elif inspect.isroutine(value):
        yield _code(_signature(name, value))
        yield from docstring_as_markdown(value.__doc__)
    else:
        yield _constant_description(name, value)


def _constant_description(name: str, value: object) -> str:
    """Return the ``#:`` comment above a constant, which has no docstring of its own."""
    definition = re.compile(rf"((?:^#: .*\n)+){name}\b", re.MULTILINE)
    for module_name, module in sorted(sys.modules.items()):
        is_source = module_name.startswith("kactors.") and vars(module).get(name) is value
        if is_source and (comment := definition.search(inspect.getsource(module))):
            return _prose(comment[1].replace("#: ", ""))
    raise ValueError(f"the public constant {name} needs a comment that begins with '#:'")


def as_markdown() -> str:
    """Return the reference of all public modules; a name is described where it occurs first."""
    exports = {
        module: {name: getattr(import_module(module), name) for name in exported_names(module)}
        for module in PUBLIC_MODULES
    }
    homes: dict[int, str] = {}
    for module, values in exports.items():
        for value in values.values():
            homes.setdefault(id(value), module)
    blocks = ["\n".join(f"- [`{module}`](#{module.replace('.', '')})" for module in exports)]
    for module, values in exports.items():
        # The rest of a package's docstring is a guide to its internal modules.
        summary, *_ = docstring_as_markdown(import_module(module).__doc__)
        blocks += [f"## `{module}`", summary]
        for home in PUBLIC_MODULES:
            names = [f"`{name}`" for name, value in values.items() if homes[id(value)] == home]
            if names and home != module:
                blocks.append(
                    _prose(f"This module also exports from `{home}`: {', '.join(names)}.")
                )
        for name, value in values.items():
            if homes[id(value)] == module:
                blocks += _entry(name, value, homes)
    return "\n\n".join(blocks)
