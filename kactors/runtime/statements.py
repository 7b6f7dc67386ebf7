"""Identifies the statement that has raised an exception, in a way that survives edits.

A statement is known by its syntax without its messages, and by the conditions around it. So the id
of a finding stays when lines are moved or reformatted, or when a message is reworded.
"""

import ast
import linecache
import traceback
from collections.abc import Iterator
from copy import deepcopy
from functools import lru_cache
from types import FrameType
from typing import NamedTuple

from kactors.evidence.notice import joint_fields, short_digest, without_details
from kactors.interpreter.source_files import is_foreign, is_installed
from kactors.runtime.frames import is_users


class _Statement(NamedTuple):
    """A statement in a traceback.

    Attributes:
        shape: its function, the conditions around it, and its code without messages.
        has_message: whether its own code spells out what the exception says.
    """

    shape: str
    has_message: bool


def is_own(frame: FrameType) -> bool:
    """Return whether a frame counts for ids, which must not depend on where libraries are."""
    return is_users(frame) and not is_installed(frame.f_code.co_filename)


def exception_fields(error: BaseException) -> dict[str, str]:
    """Return the fields of a finding about an exception: its class, function and statement."""
    if isinstance(error, BaseExceptionGroup):  # whose own statement is the same for every bug
        return joint_fields(map(exception_fields, error.exceptions))
    try:
        message = str(error)
    except Exception:  # noqa: BLE001 - whatever the `__str__` of a user's class raises
        message = ""
    calls = list(traceback.walk_tb(error.__traceback__))
    foreign = [(frame, line) for frame, line in calls if is_foreign(frame)]
    own = [(frame, line) for frame, line in foreign if is_own(frame)] or foreign or calls[-1:]
    if not own:
        return {"exception": type(error).__name__, "message": without_details(message)}
    # Checks often share a helper, so that only its callers tell them apart. Other exceptions are
    # one bug wherever their function was called from.
    is_check = isinstance(error, AssertionError) or not isinstance(error, Exception)
    statements = [_statement_at(frame, line, message) for frame, line in own]
    parts = [statement.shape for statement in (statements if is_check else statements[-1:])]
    authors = [statement.shape for statement in statements if statement.has_message]
    # A message that comes from data or from a library is all that tells two reasons apart.
    parts.append(authors[-1] if authors else without_details(message))
    # One `raise ... from` may wrap many bugs. The errors of libraries differ with the fault.
    origin = list(traceback.walk_tb(getattr(error.__cause__, "__traceback__", None)))[-1:]
    parts += [_statement_at(frame, line, "").shape for frame, line in origin if is_own(frame)]
    return {
        "exception": type(error).__name__,
        "function": own[-1][0].f_code.co_name,
        "statement": short_digest("\n".join(parts)),
    }


def _statement_at(frame: FrameType, line: int, message: str) -> _Statement:
    code = frame.f_code
    source = "".join(linecache.getlines(code.co_filename, frame.f_globals))
    if (statement := _find(source, line)) is None:
        return _Statement(f"{code.co_qualname} {line - code.co_firstlineno}", has_message=False)
    shape, node = statement
    if isinstance(node, ast.Assert) and node.msg is None:  # pytest adds the values as a message
        return _Statement(shape, has_message=True)
    texts = (text for part in _messages(node) for text in _literals(part))
    return _Statement(shape, has_message=any(text in message for text in texts))


@lru_cache(maxsize=256)
def _find(source: str, line: int) -> tuple[str, ast.AST] | None:
    """Return the shape of the innermost statement at a line, and its node; None without source."""
    try:
        statements = list(_statements(ast.parse(source), ()))
    except SyntaxError, ValueError:  # the file was edited after its import
        return None
    around = [
        entry for entry in statements if entry[1].lineno <= line <= (entry[1].end_lineno or 0)
    ]
    if not around:
        return None
    context, node = around[-1]
    code = _without_messages(node)
    # The same check may stand twice in a function, such as before and after a fault.
    twins = [other for c, other in statements if c == context and _without_messages(other) == code]
    return "\n".join((*context, code, str(twins.index(node)))), node


def _statements(
    parent: ast.AST, context: tuple[str, ...]
) -> Iterator[tuple[tuple[str, ...], ast.stmt]]:
    """Yield each statement with the names of its classes and functions, and its conditions."""
    if isinstance(parent, ast.ClassDef | ast.FunctionDef | ast.AsyncFunctionDef):
        context = (*context, parent.name)
    elif isinstance(parent, ast.If):
        context = (*context, ast.unparse(parent.test))
    for node in ast.iter_child_nodes(parent):
        if isinstance(node, ast.stmt):
            yield context, node
        if not isinstance(node, ast.expr):
            yield from _statements(node, context)


def _without_messages(statement: ast.stmt) -> str:
    """Return the first line of a statement, in Python's own formatting."""
    if isinstance(statement, ast.Assert):
        return f"assert {ast.unparse(statement.test)}"
    if isinstance(statement, ast.Raise):
        return "raise"
    statement = deepcopy(statement)
    messages = list(_messages(statement))
    for call in ast.walk(statement):
        if isinstance(call, ast.Call):
            call.args = [argument for argument in call.args if argument not in messages]
            call.keywords = [keyword for keyword in call.keywords if keyword.value not in messages]
    return ast.unparse(statement).partition("\n")[0]


def _messages(statement: ast.AST) -> Iterator[ast.expr]:
    """Yield the expressions of a statement that are sentences for people."""
    match statement:
        case ast.Assert(msg=ast.expr() as message) | ast.Raise(exc=ast.expr() as message):
            yield message
        case ast.Expr(value=ast.Call() as call):
            for argument in (*call.args, *(keyword.value for keyword in call.keywords)):
                is_text = isinstance(argument, ast.Constant | ast.JoinedStr)
                if is_text and any(" " in text for text in _literals(argument)):
                    yield argument


def _literals(expression: ast.expr) -> Iterator[str]:
    """Yield the strings in an expression that have a word."""
    for node in ast.walk(expression):
        if isinstance(node, ast.Constant) and isinstance(text := node.value, str):
            yield from filter(without_details, [text])
