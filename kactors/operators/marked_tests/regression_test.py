"""Generates a regression test that injects the faults of a failure.

It is the failed test with ``cluster.inject(...)`` in the place of the random faults. It has the
same imports, and imports whatever else it uses from the test's own file. So it can be in the same
file, or in one beside it.
"""

import ast
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from importlib.util import decode_source
from itertools import chain
from typing import Any, Final

import pytest

from kactors.operators.scripted.schedule import FaultsOfPart
lazy from kactors import scenario

_LOOPS: Final = (ast.For, ast.AsyncFor, ast.While, ast.FunctionDef, ast.AsyncFunctionDef)
#: Tests in classes inside of classes are left out.
_DEPTH: Final = 2
_Function = ast.FunctionDef | ast.AsyncFunctionDef


def regression_test(
    item: pytest.Item, marker: Mapping[str, Any], seed: int, parts: Sequence[FaultsOfPart]
) -> str:
    """Return the source of a test that injects these faults.

    Args:
        marker: the arguments of its marker ``kactors``.
        seed: the seed of all randomness but the faults.
        parts: the faults that are needed, by parts of the test.

    Returns:
        Source code; an empty text if that of the failed test is not found, or if the test
        has its cluster only through other fixtures.
    """
    try:
        source = decode_source(item.path.read_bytes())
        tree = ast.parse(source)
    except OSError, ValueError, SyntaxError:
        return ""
    classes = [node.name for node in item.listchain() if isinstance(node, pytest.Class)]
    name = getattr(item, "originalname", None) or item.name.partition("[")[0]
    path = _find(tree, [*classes, name])
    if path is None:
        return ""
    *outer, function = path
    if {"cluster", "kactors_cluster"}.isdisjoint(argument.arg for argument in function.args.args):
        return ""
    function.decorator_list = [
        decorator for decorator in function.decorator_list if not _is_marker(decorator)
    ]
    lines = source.split("\n")  # as Python counts them, for which a form feed ends none
    imports = _Imports()
    text = _with_faults(lines, function, _marker(marker, seed, imports), parts)
    for part in parts:
        for fault in part.faults:
            imports.add_names(fault)
    wanted: list[ast.AST] = [function]
    for outer_class in outer:
        head, members = _class(lines, outer_class)
        text = "\n\n".join([head, *(_source_of(lines, member) for member in members), text])
        wanted += [*outer_class.decorator_list, *outer_class.bases, *members]
    test: Any = item
    fixtures = chain(*test._fixtureinfo.name2fixturedefs.values())  # also those that others need
    names = _used_names(wanted) | {fixture.func.__name__ for fixture in fixtures}
    undefined = names & vars(test.module).keys()
    for statement in tree.body:
        if isinstance(statement, ast.Import | ast.ImportFrom):
            undefined -= imports.add(statement, names)
    for name in undefined:
        if not name.startswith("__"):
            imports.add_from(test.module.__name__, name)
    return "\n\n\n".join(["\n".join(imports.lines()), text])


def _class(lines: Sequence[str], node: ast.ClassDef) -> tuple[str, list[ast.stmt]]:
    """Return the first line of a class with a new name, and its statements other than tests."""
    head = "\n".join(lines[_first_line(node) - 1 : _first_line(node.body[0]) - 1]).rstrip()
    members = [member for member in node.body if not getattr(member, "name", "").startswith("test")]
    return head.replace(f"class {node.name}", f"class {node.name}WithFaults", 1), members


def _find(tree: ast.Module, names: Sequence[str]) -> list[Any] | None:
    """Return the syntax node of a function, after those of the classes around it."""
    path: list[Any] = []
    body: Iterable[ast.stmt] = tree.body
    for name in names:
        node = next(
            (statement for statement in body if getattr(statement, "name", None) == name), None
        )
        if node is None:
            return None
        path.append(node)
        body = getattr(node, "body", ())
    return path if isinstance(path[-1], _Function) and len(path) <= _DEPTH else None


def _first_line(node: ast.stmt) -> int:
    """Return the line on which a statement begins, including its decorators."""
    decorators = getattr(node, "decorator_list", None)
    return min([node.lineno, *(decorator.lineno for decorator in decorators or ())])


def _source_of(lines: Sequence[str], node: ast.stmt) -> str:
    return "\n".join(lines[_first_line(node) - 1 : _last_line(node)])


def _with_faults(
    lines: Sequence[str], function: _Function, marker: str, parts: Sequence[FaultsOfPart]
) -> str:
    """Return a test's source with another name and marker, and with faults."""
    indent = " " * function.col_offset
    has_long_name = any(argument.arg == "kactors_cluster" for argument in function.args.args)
    call = "kactors_cluster.inject(" if has_long_name else "cluster.inject("
    inserted: dict[int, list[str]] = {}
    for part in parts:
        if part.faults:
            before = _statement_at(function, part.line)
            added = [call, *(f"    {fault}," for fault in part.faults), ")"]
            inserted.setdefault(before.lineno, []).extend(
                " " * before.col_offset + line for line in added
            )
    faults = (fault for part in parts for fault in part.faults)
    kinds = dict.fromkeys(
        re.sub(r"(?<!^)(?=[A-Z])", "_", fault.partition("(")[0]).lower() for fault in faults
    )
    name = f"{function.name}_with_{'_and_'.join(kinds)}"

    decorators = [
        lines[decorator.lineno - 1 : decorator.end_lineno] for decorator in function.decorator_list
    ]
    texts = [line for decorator in decorators for line in decorator]
    texts.append(f"{indent}@pytest.mark.kactors({marker})")
    first = lines[function.lineno - 1]
    texts.append(first.replace(function.name, name, 1))
    for number in range(function.lineno + 1, (function.end_lineno or 0) + 1):
        texts += inserted.get(number, [])
        texts.append(lines[number - 1])
    return "\n".join(texts)


def _statement_at(function: _Function, line: int) -> ast.stmt:
    """Return the statement at a line; for one in a loop the loop: faults are injected once."""
    body = function.body
    docstring = ast.get_docstring(function, clean=False) is not None
    statement = body[1] if docstring and len(body) > 1 else body[0]
    inner: ast.AST | None = function
    while inner is not None:
        inner = next(
            (child for child in _statements(inner) if child.lineno <= line <= _last_line(child)),
            None,
        )
        if inner is not None:
            statement = inner
            if isinstance(inner, _LOOPS):
                break
    return statement


def _is_marker(decorator: ast.expr) -> bool:
    return "mark.kactors" in ast.unparse(decorator)


def _statements(node: ast.AST) -> Iterator[ast.stmt]:
    """Yield the statements directly inside another one."""
    for child in ast.iter_child_nodes(node):
        if isinstance(child, ast.stmt):
            yield child
        elif isinstance(child, ast.ExceptHandler | ast.match_case):
            yield from child.body


def _last_line(node: ast.stmt) -> int:
    return node.end_lineno or node.lineno


def _marker(arguments: Mapping[str, Any], seed: int, imports: "_Imports") -> str:
    """Return the marker's new arguments: the same cluster, without random faults."""
    texts = ["storm=None", f"seeds={[seed] if seed else 1}"]
    for name, value in arguments.items():
        if name == "oracles":
            texts.append(f"oracles={_oracles(value, imports)}")
        elif name not in ("storm", "seeds"):
            imports.add_names(repr(value))
            texts.append(f"{name}={value!r}")
    return ", ".join(texts)


def _oracles(oracles: Sequence[Any], imports: "_Imports") -> str:
    """Return the source of a list of oracles. Built-in ones are public only through `ORACLES`."""
    items = []
    if names := [oracle.name for oracle in oracles if oracle in scenario.ORACLES]:
        imports.add_from("kactors.scenario", "ORACLES")
        items.append(f"*(oracle for oracle in ORACLES if oracle.name in {names})")
    for oracle in oracles:
        if oracle not in scenario.ORACLES:
            imports.add_from(oracle.__module__, oracle.__name__)
            items.append(oracle.__name__)
    return f"[{', '.join(items)}]"


class _Imports:
    """The imports of the generated file."""

    def __init__(self) -> None:
        self._plain: dict[str, None] = {"import pytest": None}
        self._from: dict[str, dict[str, None]] = {}

    def add(self, node: ast.Import | ast.ImportFrom, names: set[str]) -> set[str]:
        """Copy an import, with only the names that are needed; return all that it binds."""
        for alias in node.names:
            if _bound_name(alias) not in names and getattr(node, "module", "") != "__future__":
                continue
            text = alias.name if alias.asname is None else f"{alias.name} as {alias.asname}"
            if isinstance(node, ast.Import):
                self._plain[f"import {text}"] = None
            else:
                self.add_from("." * node.level + (node.module or ""), text)
        return set(map(_bound_name, node.names))

    def add_from(self, module: str, name: str) -> None:
        """Import a name from a module."""
        self._from.setdefault(module, {})[name] = None

    def add_names(self, expression: str) -> None:
        """Import the classes that the source of a fault or topology mentions."""
        for node in ast.walk(ast.parse(expression, mode="eval")):
            if isinstance(node, ast.Name) and hasattr(scenario, node.id):
                self.add_from("kactors.scenario", node.id)

    def lines(self) -> list[str]:
        """Return the source."""
        named = [
            f"from {module} import {', '.join(sorted(names))}"
            for module, names in sorted(self._from.items())
        ]
        future = [line for line in named if line.startswith("from __future__")]
        return [*future, *sorted(self._plain), *(line for line in named if line not in future)]


def _bound_name(alias: ast.alias) -> str:
    """Return the name that an import binds."""
    return alias.asname or alias.name.partition(".")[0]


def _used_names(nodes: Iterable[ast.AST]) -> set[str]:
    """Return all names used in some source, including arguments, which may be fixtures."""
    inner = [child for node in nodes for child in ast.walk(node)]
    return {child.id for child in inner if isinstance(child, ast.Name)} | {
        child.arg for child in inner if isinstance(child, ast.arg)
    }
