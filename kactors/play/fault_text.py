"""Parses faults that users type, such as ``Partition(["m1"], ["m2", "m3"])``.

Only calls of faults and literals are accepted; nothing is evaluated.
"""

import ast
from difflib import get_close_matches
from inspect import getmembers
from typing import Any, Final

import attrs

import kactors.faults as known
from kactors.faults import At, For
from kactors.faults.errors import FaultError
from kactors.faults.fault import Fault
from kactors.play.errors import CannotPlay

_NAMES: Final[dict[str, type[Any]]] = {
    name: value
    for name, value in getmembers(known)
    if isinstance(value, type) and attrs.has(value) and name != "FaultPlan"
}
_FAULTS: Final = sorted(name for name, cls in _NAMES.items() if issubclass(cls, Fault))


def parse_fault(text: str, seconds: float | None = None) -> Fault:
    """Parse a fault.

    Args:
        text: a constructor call, such as ``Crash("n1")``.
        seconds: the duration; by default that in the text, or unlimited.

    Raises:
        CannotPlay: the text does not describe a fault.
    """
    try:
        tree = ast.parse(text.strip(), mode="eval").body
    except (SyntaxError, ValueError, RecursionError) as problem:
        raise CannotPlay(f"{text!r} is not a fault: {_usage_hint()}") from problem
    if not isinstance(tree, ast.Call):
        raise CannotPlay(f"{text!r} is not a fault: {_usage_hint()}")
    try:
        fault = _evaluate_call(tree, seconds)
    except (FaultError, TypeError, ValueError) as problem:
        raise CannotPlay(f"{text}: {problem}") from problem
    if not isinstance(fault, Fault):
        raise CannotPlay(f"{text!r} is not a fault: {_usage_hint()}")
    return fault


def _usage_hint() -> str:
    return f'write one like Partition(["m1"], ["m2", "m3"]); there are {", ".join(_FAULTS)}'


def _evaluate_call(node: ast.Call, seconds: float | None = None) -> Any:
    name = node.func.id if isinstance(node.func, ast.Name) else ast.unparse(node.func)
    kind = _NAMES.get(name)
    if kind is None:
        near = get_close_matches(name, _FAULTS, n=1)
        raise CannotPlay(
            f"there is no fault {name!r}: "
            + (f"did you mean {near[0]}?" if near else f"there are {', '.join(_FAULTS)}")
        )
    arguments = [_evaluate_argument(argument) for argument in node.args]
    if len(arguments) > 1 and _takes_groups(kind):
        arguments = [tuple(arguments)]
    options: dict[str, Any] = {
        keyword.arg: _evaluate_argument(keyword.value)
        for keyword in node.keywords
        if keyword.arg is not None
    }
    if issubclass(kind, Fault):
        _set_times(options, seconds, lasting=kind.lasting)
    return kind(*arguments, **options)


def _set_times(options: dict[str, Any], seconds: float | None, *, lasting: bool) -> None:
    """Set the start to now, and the end."""
    options.setdefault("start", At(0))
    if lasting and seconds is not None:
        options.pop("forever", None)
        options["end"] = For(seconds)
    elif lasting and "end" not in options:
        options["forever"] = True


def _takes_groups(kind: type) -> bool:
    """Return whether a fault's only arguments are groups of hosts, which can be separate."""
    needed = [
        field
        for field in attrs.fields(kind)
        if field.default is attrs.NOTHING and not field.kw_only
    ]
    return len(needed) == 1 and needed[0].metadata.get("names") == "groups"


def _evaluate_argument(node: ast.expr) -> Any:
    if isinstance(node, ast.Call):
        return _evaluate_call(node)
    if isinstance(node, ast.List | ast.Tuple):
        return tuple(_evaluate_argument(element) for element in node.elts)
    try:
        return ast.literal_eval(node)
    except ValueError:
        raise CannotPlay(
            f"{ast.unparse(node)} is not a string, a number or a list: quote names"
        ) from None
