"""The base of the code that prepares rows where a mapping alone cannot express a format."""

from collections.abc import Iterable, Sequence
from contextlib import ExitStack
from decimal import Decimal
from functools import lru_cache
from typing import ClassVar, Final

from kactors.api.objects import Object
from kactors.bench.traces import cells
from kactors.bench.traces.events import Notes

#: The cells of a row by the names of their columns.
Row = dict[str, str]
#: Keys that a converter may add to a row: warnings that apply if it is replayed, one in each line
#: as ``topic: text``, and the seconds by which it arrives later than it says.
NOTES: Final = "(notes)"
SHIFT: Final = "(shift)"
#: Another is the number of rows of files that it stands for, if that is not 1.
ROWS: Final = "(rows)"


class Converter:
    """Passes the rows of a file on unchanged. Subclasses raise `ValueError` for invalid ones.

    Args:
        names: the columns.
        stack: closes temporary files after the last row.
    """

    #: Whether one converter reads all files of its format, because their rows belong together.
    SPANS_FILES: ClassVar[bool] = False

    def __init__(self, names: Sequence[str], notes: Notes, stack: ExitStack) -> None:
        self.names = names
        self.notes = notes
        self.stack = stack
        self.begin()

    def begin(self) -> None:
        """Check the columns, and prepare for the first row."""

    def begin_file(self, head: Sequence[str]) -> None:
        """Prepare for the rows of a file that has these first lines."""

    def rows(self, row: Row, line: int) -> Iterable[Row]:  # noqa: ARG002 - subclasses need it
        """Return the rows that a row of the file stands for, as far as they are known yet."""
        return (row,)

    def rest(self) -> Iterable[Row]:
        """Return the remaining rows, after the last row of the last file."""
        return ()

    def spare_nodes(self) -> Iterable[Object]:
        """Return the nodes that the file describes in passing, for a trace that has no others."""
        return ()


def number_in(row: Row, name: str) -> Decimal:
    """Return the number in a column."""
    text = row.get(name, "")
    try:
        return Decimal(text) if text.isdecimal() else _number(text)
    except ValueError as problem:
        raise ValueError(f"column {name}: {problem}") from None


@lru_cache(maxsize=4096)
def _number(text: str) -> Decimal:
    return cells.number(cells.plain_number(text, decimal_comma=False))
