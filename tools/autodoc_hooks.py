"""A Sphinx extension that adapts autodoc to kactors' source code; ``docs/conf.py`` loads it.

* Signatures have the types as the source spells them, and no long default values.
* A class lists the members that `tools.python_api` selects.
* A name in single backticks becomes a link. An argument, a field, a name of the standard library or
  an internal name becomes plain code.
* Sphinx reports any other name, which fails the build. It also reports an internal name after "see"
  or in a ``Raises`` section, because a reader would need its entry.
"""

import builtins
import inspect
import pkgutil
import re
import sys
from contextlib import suppress
from enum import Enum
from functools import cache
from types import UnionType
from typing import Any, Final, NamedTuple, get_args

from docutils import nodes
from sphinx import addnodes
from sphinx.application import Sphinx
from sphinx.domains.python import _parse_annotation
from sphinx.ext import napoleon

from tools import python_api
from tools.internal_members import internal_members_of
from tools.python_api import entry_of, function_of, is_ours, path_of, path_of_member
from tools.source_types import field_types, parameter_types, value_in

_DEFAULT_LONGEST: Final = 40
_REFERENCE: Final = re.compile(r"(?P<see>\b[Ss]ee\s+)?(?<![`:\w])`(?P<name>[A-Za-z_][\w.]*)`(?!`)")
_CODE: Final = re.compile(r"``(.+?)``", re.DOTALL)
_RAISES: Final = re.compile(r"(?<=:raises )[\w., ]+(?=:)")
_NAME_IN_TYPE: Final = re.compile(r"Literal\[.*?\]|[A-Za-z_][\w.]*")
#: The prefix of a name that has no entry and is shown without a link, such as ``Callable``.
_UNLINKED: Final = "unlinked."


class _Scope(NamedTuple):
    """The place of a docstring or a signature, which decides what its names mean.

    Attributes:
        page: the public module whose page is being built.
        modules: the modules whose names it can use, the nearest first.
        owner: the class that is being described, if any.
        arguments: the names of the function's arguments.
    """

    page: str
    modules: list[str]
    owner: type | None = None
    arguments: frozenset[str] = frozenset()

    def module_of(self, reference: str) -> str:
        """Return the nearest module that knows the first part of a dotted name."""
        name = reference.partition(".")[0]
        knowing = (module for module in self.modules if value_in(module, name) is not None)
        return next(knowing, self.modules[0])


class _Source(str):
    """A text that `inspect.Signature` prints without quotation marks."""

    __slots__ = ()

    def __repr__(self) -> str:
        return str(self)


@cache
def _entry_named(path: str) -> python_api.Entry | None:
    return next((entry for entry in python_api.entries() if entry.path == path), None)


def _scope_of(path: str) -> tuple[_Scope, Any]:
    """Return the scope of an entry or of a member, and its class, function or constant."""
    owner = None
    if entry := _entry_named(path):
        value = entry.value
    else:
        owner_path, _, name = path.rpartition(".")
        entry = _entry_named(owner_path)
        assert entry is not None, f"{path} is on no page of the API reference"
        owner = entry.value
        value = function_of(inspect.getattr_static(owner, name))
    if inspect.isroutine(value):
        arguments = frozenset(inspect.signature(value).parameters)
        return _Scope(entry.page, [value.__module__], owner, arguments), value
    if entry.directive == "autodata":
        return _Scope(entry.page, [entry.page]), value
    modules = [base.__module__ for base in entry.value.__mro__ if is_ours(base)]
    return _Scope(entry.page, modules, entry.value), value


# -- signatures ----------------------------------------------------------------------------------


def _linked_type(annotation: str, scope: _Scope) -> _Source:
    """Return an annotation with full paths, of which Sphinx shows the last part (``~``)."""

    def linked(name: re.Match[str]) -> str:
        if name[0] == "None" or name[0].startswith("Literal["):
            return name[0]
        module = scope.module_of(name[0])
        path = None if hasattr(builtins, name[0]) else path_of(name[0], module, scope.page)
        return f"~{path or _UNLINKED + name[0]}"

    return _Source(_NAME_IN_TYPE.sub(linked, annotation))


def _short_default(default: object) -> object:
    if default is inspect.Parameter.empty:
        return default
    if isinstance(default, Enum) and is_ours(default):
        return _Source(f"{type(default).__name__}.{default.name}")
    is_literal = default in (None, ()) or type(default) in (str, bytes, int, float, bool)
    return default if is_literal and len(repr(default)) <= _DEFAULT_LONGEST else _Source("...")


def _parameters(function: Any, types: dict[str, str], scope: _Scope) -> str:
    parameters = []
    for name, parameter in inspect.signature(function).parameters.items():
        if name not in {"self", "cls"}:
            annotation = _linked_type(types[name], scope) if types.get(name) else parameter.empty
            default = _short_default(parameter.default)
            parameters.append(parameter.replace(annotation=annotation, default=default))
    return str(inspect.Signature(parameters))


def _constructor_of(owner: type) -> Any:
    """Return the constructor of a class, or None if programs do not call it."""
    entry = entry_of(owner)
    if entry is None or not entry.is_exported or "__init__" in internal_members_of(owner):
        return None
    if issubclass(owner, Enum) or getattr(owner, "_is_protocol", False):
        return None
    if issubclass(owner, tuple):
        return owner
    has_one = any("__init__" in vars(base) for base in owner.__mro__ if is_ours(base))
    return owner.__init__ if has_one else None  # type: ignore[misc]  # there is no instance


def _signature(
    _app: Sphinx, what: str, path: str, _value: Any, _options: Any, found: str | None, _result: Any
) -> tuple[str, str] | None:
    """Return the parameters and the result of a function, or the parameters of a class."""
    if not found:
        return None  # autodoc 9.0 fails if a hook supplies a signature where it has found none
    if what in {"class", "exception"}:
        scope, owner = _scope_of(path)
        constructor = _constructor_of(owner)
        if constructor is None:
            return "", ""
        # attrs generates a constructor from the fields, and drops a private field's underscore.
        types = {name.lstrip("_"): kind for name, kind in field_types(owner).items()}
        return _parameters(constructor, types | parameter_types(constructor), scope), ""
    if what in {"function", "method", "decorator"}:
        scope, function = _scope_of(path)
        types = parameter_types(function)
        result = _linked_type(types["return"], scope) if "return" in types else ""
        return _parameters(function, types, scope), result
    return None


def _add_type_of_property(app: Sphinx, domain: str, what: str, content: nodes.Element) -> None:
    """Add the type to the heading of a property, for which autodoc asks no extension."""
    if (domain, what) != ("py", "property"):
        return
    heading = content.parent[0]
    scope, getter = _scope_of(f"{heading['module']}.{heading['fullname']}")
    if annotation := parameter_types(getter).get("return"):
        heading += addnodes.desc_annotation(
            "", "", nodes.Text(": "), *_parse_annotation(_linked_type(annotation, scope), app.env)
        )


# -- members and docstrings ----------------------------------------------------------------------


def _omit_member_from_contents(
    _app: Sphinx, domain: str, _what: str, content: nodes.Element
) -> None:
    """Keep members out of the table of contents, which the theme copies for every page."""
    if domain == "py" and content.parent[0]["class"]:
        content.parent["no-contents-entry"] = True


def _skip_member(app: Sphinx, _what: str, name: str, *_: Any) -> bool:
    document = app.env.current_document
    entry = _entry_named(f"{document.autodoc_module}.{document.autodoc_class}")
    return entry is None or name not in python_api.shown_members(entry.value)


def _class_docstring(owner: type, docstring: str, scope: _Scope) -> str:
    """Return a docstring with the class's bases, and with the attributes that programs use."""
    has_constructor = _constructor_of(owner) is not None
    text = python_api.SECTION.sub(
        lambda section: section[0] if section[1] == "Args" and has_constructor else "", docstring
    )
    if bases := _visible_bases(owner):
        text += "\n\nBases: " + ", ".join(bases)
    entry = entry_of(owner)
    if entry and not entry.is_exported and issubclass(owner, BaseException):
        text += f"\n\nDefined in ``{owner.__module__}``."
    types = field_types(owner)
    for name, description in python_api.shown_attributes(owner).items():
        text += f"\n\n.. attribute:: {name}\n"
        if types.get(name):
            text += f"   :type: {_linked_type(types[name], scope)}\n"
        text += f"\n   {_capitalized(description)}"
    return text


def _capitalized(description: str) -> str:
    """Begin a description with a capital letter, unless its first word is a name like ``etcd``."""
    if description.startswith(("etcd", "kactors", "kube", "asyncio", "trio", "gRPC")):
        return description
    return description[:1].upper() + description[1:]


def _visible_bases(owner: type) -> list[str]:
    """Return the markup of the nearest bases that have an entry or are built-in exceptions."""
    found = []
    for base in owner.__bases__:
        if entry := entry_of(base):
            found.append(f":py:class:`~{entry.path}`")
        elif base.__module__ == "builtins" and issubclass(base, BaseException):
            found.append(f"``{base.__name__}``")
        else:
            found += _visible_bases(base)
    return list(dict.fromkeys(found))


def _constant_docstring(path: str, value: object) -> str:
    text = python_api.constant_description(path.rpartition(".")[2], value)
    if isinstance(value, UnionType):
        text += "\nThe type " + " or ".join(f"`{kind.__name__}`" for kind in get_args(value)) + "."
    elif get_args(value):
        text += f"\nAn alias of ``{value}``."
    assert text, f"the public constant {path} needs a comment that begins with '#:'"
    return text


def _is_plain_code(reference: str, scope: _Scope) -> bool:
    """Return whether a name rightly has no entry: a field, or a name from outside kactors."""
    name = reference.partition(".")[0]
    if scope.owner is not None:
        constructor = _constructor_of(scope.owner)
        if name in field_types(scope.owner):
            return True
        if constructor is not None and name in inspect.signature(constructor).parameters:
            return True
    value = value_in(scope.module_of(name), name)
    if value is None:
        return hasattr(builtins, name) or name in sys.stdlib_module_names
    if inspect.ismodule(value):
        return not value.__name__.startswith("kactors")
    return (inspect.isclass(value) or inspect.isroutine(value)) and not is_ours(value)


def _is_internal(reference: str, scope: _Scope) -> bool:
    """Return whether a name exists in kactors, so that it lacks an entry but is no mistake."""
    if scope.owner is not None and hasattr(scope.owner, reference):
        return True
    name, _, rest = reference.partition(".")
    if name == "kactors":
        with suppress(ImportError, AttributeError):
            return pkgutil.resolve_name(reference) is not None
        return False
    value = value_in(scope.module_of(name), name)
    if value is None:
        return False
    return (
        not rest or hasattr(value, rest) or (inspect.isclass(value) and rest in field_types(value))
    )


def _target_of(reference: str, scope: _Scope) -> str | None:
    member = path_of_member(scope.owner, reference) if scope.owner else None
    return member or path_of(reference, scope.module_of(reference), scope.page)


def _linked_name(match: re.Match[str], scope: _Scope) -> str:
    """Return the markup for a name in single backticks."""
    see, reference = match["see"] or "", match["name"]
    if reference in scope.arguments:
        return f"{see}``{reference}``"
    if target := _target_of(reference, scope):
        # A full name may lead through an internal module, which programs should not import.
        title = target if reference.startswith("kactors.") else reference
        return f"{see}:py:obj:`{title} <{target}>`"
    if _is_plain_code(reference, scope) or (not see and _is_internal(reference, scope)):
        return f"{see}``{reference}``"
    return f"{see}:py:obj:`{reference}`"


def _linked_errors(match: re.Match[str], scope: _Scope) -> str:
    """Return the classes of one item of a ``Raises`` section, with their full paths."""
    paths = []
    for name in match[0].split(", "):
        if target := _target_of(name, scope):
            paths.append(f"~{target}")
        elif _is_plain_code(name, scope):
            paths.append(f"~{_UNLINKED}{name}")
        else:
            paths.append(name)
    return ", ".join(paths)


def _convert_docstring(
    _app: Sphinx, what: str, path: str, _value: Any, _options: Any, lines: list[str]
) -> None:
    """Replace the lines of a docstring in Google's style by reStructuredText with links."""
    scope, value = _scope_of(path)
    text = "\n".join(lines)
    if what in {"class", "exception"}:
        text = _class_docstring(value, text, scope)
    elif what == "data":
        text = _constant_docstring(path, value)
    # As an extension, napoleon would take the words before a colon for the type of a property.
    text = str(napoleon.GoogleDocstring(text, napoleon.Config(), what="function"))
    # In reStructuredText, code cannot begin or end with a space.
    text = _CODE.sub(lambda code: f"``{code[1].strip()}``", text)
    text = _REFERENCE.sub(lambda match: _linked_name(match, scope), text)
    text = _RAISES.sub(lambda match: _linked_errors(match, scope), text)
    lines[:] = [*text.splitlines(), ""]


def _show_unlinked(
    _app: Sphinx, _environment: Any, reference: addnodes.pending_xref, text: nodes.Element
) -> nodes.Element | None:
    """Show a name without a link if it was marked so."""
    return text if reference["reftarget"].startswith(_UNLINKED) else None


def setup(app: Sphinx) -> None:
    """Register the hooks."""
    app.connect("autodoc-process-signature", _signature)
    app.connect("autodoc-skip-member", _skip_member)
    app.connect("autodoc-process-docstring", _convert_docstring)
    app.connect("object-description-transform", _add_type_of_property)
    app.connect("object-description-transform", _omit_member_from_contents)
    app.connect("missing-reference", _show_unlinked)
