"""Expressions in the Common Expression Language, with Kubernetes' functions.

An expression is parsed, its types are checked, its cost is estimated, and then it is evaluated, as
by upstream.

Source: github.com/google/cel-go; kubernetes staging/src/k8s.io/apiserver/pkg/cel.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import lru_cache
from typing import Any

from kactors.api.expressions.checker import check
from kactors.api.expressions.errors import CompilationError as CompilationError
from kactors.api.expressions.errors import ExpressionError as ExpressionError
from kactors.api.expressions.evaluator import PER_CALL, Run, Step, compile_node
from kactors.api.expressions.kubernetes_functions import read_version as read_version
from kactors.api.expressions.nodes import Node, names_in
from kactors.api.expressions.parser import parse
from kactors.api.expressions.types import DYN, Declared, Type
from kactors.api.expressions.values import type_of

__all__ = [
    "CompilationError",
    "ExpressionError",
    "check_expression",
    "evaluate",
    "find_fault",
    "find_type_fault",
    "read_version",
]


def check_expression(
    expression: str,
    variables: Mapping[str, Type],
    structures: Mapping[str, Declared] | None = None,
    *,
    binds: bool = True,
) -> Node:
    """Return the syntax tree of an expression, with the type of each part.

    Args:
        structures: the fields of structures, by the names of their types.
        binds: whether ``cel.bind`` is known.

    Raises:
        CompilationError: the expression is invalid.
    """
    root = parse(expression, binds=binds)
    check(expression, root, variables, structures)
    return root


def find_fault(expression: str, known: Iterable[str] | None = None) -> str:
    """Return why an expression does not compile; empty if it does.

    Args:
        known: the names of the variables; None if they are unknown.
    """
    return _examined(expression, None if known is None else tuple(known))[0]


def find_type_fault(
    expression: str,
    known: Iterable[str] | None = None,
    *,
    wanted: Sequence[str] = ("bool",),
) -> str:
    """Return why an expression does not compile, or has a wrong type; empty if it is valid.

    Args:
        known: the names of the variables; None if they are unknown.
        wanted: the allowed types; a type that cannot be determined is also allowed.
    """
    fault, result_type = _examined(expression, None if known is None else tuple(known))
    shown = "null_type" if result_type.kind == "null" else str(result_type)
    if fault or result_type.is_dyn or shown in wanted:
        return fault
    kinds = wanted[0] if len(wanted) == 1 else f"one of [{' '.join(wanted)}]"
    return f"must evaluate to {kinds} but got {shown}"


@lru_cache(maxsize=1024)
def _examined(expression: str, known: tuple[str, ...] | None) -> tuple[str, Type]:
    """Return why an expression does not compile, and its type."""
    try:
        if known is None:
            known = tuple(names_in(parse(expression)))
        return "", check_expression(expression, _of_any_type(known)).type
    except ExpressionError as problem:
        return f"compilation failed: {problem}", DYN


def evaluate(
    expression: str,
    variables: Mapping[str, Any],
    *,
    limit: int = PER_CALL,
    spend: Callable[[int], None] | None = None,
) -> Any:
    """Return the value of an expression.

    Args:
        limit: the limit of the cost.
        spend: called with the cost, even if the evaluation fails.

    Raises:
        ExpressionError: the evaluation failed, or is too expensive.
    """
    run = Run(variables, limit)
    try:
        return _compile_expression(expression, tuple(variables))(run)
    finally:
        if spend is not None:
            spend(run.cost)


@lru_cache(maxsize=4096)
def _compile_expression(expression: str, names: tuple[str, ...]) -> Step:
    try:
        return compile_node(check_expression(expression, _of_any_type(names)))
    except CompilationError as problem:
        raise ExpressionError(f"compilation failed: {problem}") from problem


def _of_any_type(names: Iterable[str]) -> Mapping[str, Type]:
    """Return variables of dynamic type, and the structures for mutations."""
    return dict.fromkeys((*names, "Object", "JSONPatch"), DYN)


def type_name(value: Any) -> str:
    """Return the name of a value's type in the language."""
    return str(type_of(value))
