"""Reads type annotations as the source spells them, for the reference of the Python API.

The annotations at run time would not do. Their printed form depends on the version of Python, and
it has the definitions of type aliases in place of their names.
"""

import ast
import inspect
import re
from collections.abc import Iterator
from functools import cache
from importlib import import_module
from typing import Any, Final, TypeAlias

from kactors import PUBLIC_MODULES

_Function: TypeAlias = ast.FunctionDef | ast.AsyncFunctionDef
#: A longer definition would be harder to read in a signature than the name of its alias.
_ALIAS_LONGEST: Final = 60


def _definitions_in(body: list[ast.stmt], prefix: str) -> Iterator[tuple[str, ast.stmt]]:
    for node in body:
        if isinstance(node, ast.ClassDef):
            yield prefix + node.name, node
            yield from _definitions_in(node.body, f"{prefix}{node.name}.")
        elif isinstance(node, _Function) and not _is_decorated(node, ".setter"):
            yield prefix + node.name, node


@cache
def _statements(module: str) -> list[ast.stmt]:
    """Return the top-level statements of one of kactors' modules, and none for other modules."""
    if not module.startswith("kactors"):
        return []
    return ast.parse(inspect.getsource(import_module(module))).body


@cache
def _aliases(module: str) -> dict[str, str]:
    """Return the short definitions of the type aliases that a module defines."""
    aliases = {}
    for node in _statements(module):
        match node:
            case (
                ast.AnnAssign(ast.Name(name), ast.Name("TypeAlias"), ast.expr() as value)
                | ast.Assign([ast.Name(name)], ast.BinOp(op=ast.BitOr()) | ast.Subscript() as value)
                | ast.TypeAlias(ast.Name(name), [], value)
            ) if len(ast.unparse(value)) <= _ALIAS_LONGEST:
                aliases[name] = _unquoted(value)
    return aliases


@cache
def _origins(module: str) -> dict[str, str]:
    """Return the module from which each name is imported."""
    return {
        alias.name: str(node.module)
        for node in _statements(module)
        if isinstance(node, ast.ImportFrom)
        for alias in node.names
    }


@cache
def value_in(module: str, name: str) -> Any:
    """Return what a name means in a module; None if it has no such name."""
    return getattr(import_module(module), name, None)


@cache
def _is_public(module: str, name: str) -> bool:
    """Return whether a name of a module is exported, and not merely spelled like one that is."""
    value = getattr(import_module(module), name, None)
    return any(
        name in import_module(public).__all__ and getattr(import_module(public), name) is value
        for public in PUBLIC_MODULES
    )


@cache
def _definitions(module: str) -> dict[str, ast.stmt]:
    """Return the classes, functions and methods of a module by qualified name."""
    return dict(_definitions_in(_statements(module), ""))


def _is_decorated(function: _Function, ending: str) -> bool:
    return any(ast.unparse(decorator).endswith(ending) for decorator in function.decorator_list)


def _unquoted(annotation: ast.expr) -> str:
    text = ast.unparse(annotation)
    return text if "Literal[" in text else text.replace("'", "")


def _text(annotation: ast.expr, module: str) -> str:
    """Return an annotation without `Final` or `ClassVar`, with internal aliases spelled out."""

    def spelled_out(name: re.Match[str]) -> str:
        origin = _origins(module).get(name[0], module)
        definition = _aliases(origin).get(name[0])
        return name[0] if definition is None or _is_public(origin, name[0]) else definition

    text = re.sub(r"^(?:Final|ClassVar)(?:\[(.*)\])?$", r"\1", _unquoted(annotation))
    return re.sub(r"(?<![\w.'])_?[A-Z]\w*(?![\w\[])", spelled_out, text)


def parameter_types(function: Any) -> dict[str, str]:
    """Return the type of each parameter of a function, and that of its result as ``return``."""
    node = _definitions(function.__module__).get(function.__qualname__)
    if not isinstance(node, _Function):
        return {}
    types = {
        parameter.arg: _text(parameter.annotation, function.__module__)
        for parameter in ast.walk(node.args)
        if isinstance(parameter, ast.arg) and parameter.annotation
    }
    if node.returns:
        types["return"] = _text(node.returns, function.__module__)
        if _is_decorated(node, "contextmanager"):
            # The annotation is that of the generator, which callers never see.
            types["return"] = re.sub(
                r"Iterator|Generator", "ContextManager", types["return"], count=1
            )
    return types


@cache
def field_types(owner: type) -> dict[str, str]:
    """Return the types of the annotated attributes of a class and of its bases."""
    types = {}
    for base in reversed(owner.__mro__):
        definition = _definitions(base.__module__).get(base.__qualname__)
        if not isinstance(definition, ast.ClassDef):
            continue
        for node in ast.walk(definition):
            match node:
                case ast.AnnAssign(target=ast.Attribute(ast.Name("self"), name)):
                    types[name] = _text(node.annotation, base.__module__)
                case ast.AnnAssign(target=ast.Name(name)) if node in definition.body:
                    types[name] = _text(node.annotation, base.__module__)
    return types
