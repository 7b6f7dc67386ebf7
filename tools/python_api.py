"""Generates the reference of the public Python API from signatures and docstrings.

`tools.refresh_docs` puts the result into ``docs/reference/python_api.md``. The text must not
depend on the version of Python, because a test compares it with the page. So it takes types from
the source, and has no members that are inherited from the standard library.
"""

import inspect
import re
import sys
import textwrap
from collections.abc import Callable, Iterator
from enum import Enum
from functools import cached_property
from importlib import import_module
from types import UnionType
from typing import Any, Final, get_args

from kactors import PUBLIC_MODULES
from kactors.interpreter.exports import exported_names
from tools.internal_members import internal_members_of
from tools.source_types import field_types, parameter_types

#: The public modules in the order of the page: the framework, its three uses, and the extras.
GROUPS: Final = {
    "The framework": ("actors", "runtime", "transport", "faults", "replication", "entities"),
    "Chaos scenarios and clusters": ("scenario", "cluster", "client"),
    "Tests of Raft and of other protocols": ("testing.raft", "testing"),
    "Scheduler benchmarks": ("bench",),
    "Extras": ("operators", "whatif"),
}

_SECTION: Final = re.compile(
    r"^(Args|Attributes|Raises|Returns|Yields|Examples?):\n((?: .*\n?|\n)+)", re.MULTILINE
)
_WIDTH: Final = 120
_SIGNATURE_WIDTH: Final = 100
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


def _section(title: str, body: str, label: Callable[[str], str | None]) -> Iterator[str]:
    body = textwrap.dedent(body).strip("\n")
    if title.startswith("Example"):
        yield f"```text\n{body}\n```"
    elif title in {"Returns", "Yields"}:
        yield _prose(f"{title}: {body}")
    else:
        prefix = "Raises " if title == "Raises" else ""
        entries = (entry.partition(":") for entry in re.split(r"\n(?=\S)", body))
        labelled = ((label(name), text) for name, _, text in entries)
        if items := [_prose(f"{prefix}`{name}`:{text}", "- ") for name, text in labelled if name]:
            yield "\n".join(items)


def docstring_as_markdown(
    docstring: str | None, label: Callable[[str], str | None] = str
) -> list[str]:
    """Return the blocks of Markdown for a docstring in Google's style.

    ``label`` returns the text for the name of an argument or attribute, or None to leave it out.
    """
    text, *sections = _SECTION.split(inspect.cleandoc(docstring or ""))
    blocks = list(_paragraphs(text))
    for title, body, following in zip(sections[::3], sections[1::3], sections[2::3], strict=True):
        blocks += [*_section(title, body, label), *_paragraphs(following)]
    return blocks


def _default_as_source(default: object) -> str:
    if isinstance(default, Enum) and _is_ours(default):
        return f"{type(default).__name__}.{default.name}"
    is_literal = default in (None, ()) or isinstance(default, str | bytes | int | float)
    is_short = is_literal and len(repr(default)) <= _DEFAULT_LONGEST
    return repr(default) if is_short else "..."


def _signature(name: str, function: Any, types: dict[str, str]) -> tuple[str, list[str], str]:
    """Return the text before the parameters, the parameters, and the text after them."""
    parameters = inspect.signature(function).parameters
    # The types are added afterwards, because commas in them would hide where parameters end.
    plain = inspect.Signature(
        [
            parameter.replace(annotation=parameter.empty, default=parameter.empty)
            for parameter in parameters.values()
            if parameter.name not in {"self", "cls"}
        ]
    )
    words = []
    for word in filter(None, str(plain)[1:-1].split(", ")):
        key = word.lstrip("*")
        has_default = key in parameters and parameters[key].default is not inspect.Parameter.empty
        default = f" = {_default_as_source(parameters[key].default)}" if has_default else ""
        words.append(_typed(word, types.get(key)) + default)
    prefix = "async " if inspect.iscoroutinefunction(function) else ""
    result = types.get("return", "None")
    return f"{prefix}{name}(", words, ")" if result == "None" else f") -> {result}"


def _one_line(head: str, parameters: list[str], tail: str) -> str:
    return f"{head}{', '.join(parameters)}{tail}"


def _code(head: str, parameters: list[str], tail: str) -> str:
    """Return a signature as a code block, with a line for each parameter if it is long."""
    text = _one_line(head, parameters, tail)
    if len(text) > _SIGNATURE_WIDTH:
        text = "\n".join([head, *(f"    {parameter}," for parameter in parameters), tail])
    return f"```text\n{text}\n```"


def _members(owner: type, documented: dict[int, str]) -> Iterator[str]:
    """Yield an item for each public method and property, except those of documented bases."""
    inherited = {name for base in owner.__mro__[1:] if id(base) in documented for name in dir(base)}
    omitted = inherited | internal_members_of(owner)
    members = {
        name: member
        for base in filter(_is_ours, reversed(owner.__mro__))
        for name, member in vars(base).items()
        if not name.startswith("_") and name not in omitted
    }
    for name, member in members.items():
        function = getattr(member, "__func__", member)
        if isinstance(member, property | cached_property):
            getter = member.fget if isinstance(member, property) else member.func
            usage = _typed(name, parameter_types(getter).get("return"))
        elif inspect.isfunction(function):
            usage = _one_line(*_signature(name, function, parameter_types(function)))
        else:
            continue
        summary = (function.__doc__ or "").partition("\n\n")[0]
        yield _prose(f"`{usage}`: {summary}" if summary else f"`{usage}`", "- ")


def _typed(name: str, annotation: str | None) -> str:
    return f"{name}: {annotation}" if annotation else name


def _class_entry(name: str, value: type, documented: dict[int, str]) -> Iterator[str]:
    internal, fields = internal_members_of(value), field_types(value)
    constructor = value if issubclass(value, tuple) else value.__init__  # type: ignore[misc]  # no instance
    has_constructor = any("__init__" in vars(base) for base in filter(_is_ours, value.__mro__))
    is_protocol = getattr(value, "_is_protocol", False)
    # attrs generates constructors from the fields, and drops the underscore of a private field.
    types = {field.lstrip("_"): annotation for field, annotation in fields.items()}
    types |= parameter_types(constructor) if has_constructor else {}
    typed_above: set[str] = set()
    if (has_constructor or constructor is value) and not is_protocol and "__init__" not in internal:
        yield _code(*_signature(f"class {name}", constructor, types))
        typed_above.update(inspect.signature(constructor).parameters)

    def label(attribute: str) -> str | None:
        if attribute in internal:
            return None
        return attribute if attribute in typed_above else _typed(attribute, types.get(attribute))

    docstring = inspect.cleandoc(value.__doc__ or "")
    if "__init__" in internal:
        docstring = _SECTION.sub(lambda part: "" if part[1] == "Args" else part[0], docstring)
    yield from docstring_as_markdown(docstring, label)
    if bases := [base for base in value.__mro__[1:] if id(base) in documented]:
        yield f"Base class: `{bases[0].__name__}`."
    if issubclass(value, Enum):
        yield _prose("Values: " + ", ".join(f"`{member.name}`" for member in value) + ".")
    if items := list(_members(value, documented)):
        yield from ("Members:", "\n".join(items))


def _entry(name: str, value: Any, documented: dict[int, str]) -> Iterator[str]:
    yield f"### `{name}`"
    if isinstance(value, UnionType):
        yield "The type " + " or ".join(f"`{part.__name__}`" for part in get_args(value)) + "."
    elif get_args(value):
        yield f"An alias of `{value}`."
    elif inspect.isclass(value):
        yield from _class_entry(name, value, documented)
    elif inspect.isroutine(value):
        yield _code(*_signature(name, value, parameter_types(value)))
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


def _contents() -> Iterator[str]:
    for title, names in GROUPS.items():
        links = (f"[`kactors.{name}`](#kactors{name.replace('.', '')})" for name in names)
        yield f"- {title}: {', '.join(links)}"


def as_markdown() -> str:
    """Return the reference of all public modules; each name is described in only one of them."""
    exports = {
        module: {name: getattr(import_module(module), name) for name in exported_names(module)}
        for module in PUBLIC_MODULES
    }
    homes: dict[int, str] = {}
    for module, values in exports.items():
        for value in values.values():
            homes.setdefault(id(value), module)
    blocks = ["\n".join(_contents())]
    for module in (f"kactors.{name}" for names in GROUPS.values() for name in names):
        values = exports[module]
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
