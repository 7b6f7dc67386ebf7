"""Errors of expressions."""

from collections.abc import Iterable

import attrs

from kactors.api.errors import ExpressionError as ExpressionError  # noqa: PLC0414 - exported


@attrs.frozen(order=True)
class Issue:
    """An error at one position of an expression.

    Attributes:
        offset: the offset of the character at which the fault is.
        message: the description of the error.
    """

    offset: int
    message: str = attrs.field(order=False)


class CompilationError(ExpressionError):
    """An expression does not compile.

    Args:
        source: the text of the expression.
    """

    def __init__(self, source: str, issues: Iterable[Issue]) -> None:
        super().__init__("\n".join(_shown(source, issue) for issue in sorted(issues)))


def _shown(source: str, issue: Issue) -> str:
    """Return an error with its source line and a position mark, as cel-go prints it."""
    before = source[: issue.offset]
    line, column = before.count("\n"), len(before) - (before.rfind("\n") + 1)
    text = source.split("\n")[line].replace("\t", " ")
    mark = "".join("." if character < "\x80" else "\uff0e" for character in text[:column])
    mark += "^" if text[column : column + 1] < "\x80" else "\uff3e"
    return f"ERROR: <input>:{line + 1}:{column + 1}: {issue.message}\n | {text}\n | {mark}"
