"""Tables of results: lists of dictionaries that print as columns, and that pandas accepts."""

from collections.abc import Iterable
from html import escape
from typing import Any


class Table(list[dict[str, Any]]):
    """Rows with the same keys; supports ``pandas.DataFrame(table)``.

    Attributes:
        notes: the ignored fields and the assumptions, one sentence each.
        conclusion: the answer in one sentence; empty if the rows are the answer.
    """

    def __init__(
        self,
        iterable: Iterable[dict[str, Any]] = (),
        /,
        *,
        notes: Iterable[str] = (),
        conclusion: str = "",
    ) -> None:
        super().__init__(iterable)
        self.notes = tuple(notes)
        self.conclusion = conclusion

    @property
    def columns(self) -> tuple[str, ...]:
        """The keys of all rows, in the order of their first occurrence."""
        return tuple(dict.fromkeys(key for row in self for key in row))

    def cells(self) -> list[list[str]]:
        """Return the rows as text; None and empty values become an empty text."""
        columns = self.columns
        return [[_cell_text(row.get(column)) for column in columns] for row in self]

    def __str__(self) -> str:
        """Return the rows in aligned columns with a header, as kubectl prints them."""
        rows = [[_heading(column) for column in self.columns], *self.cells()]
        widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
        return "\n".join(
            "   ".join(cell.ljust(width) for cell, width in zip(row, widths, strict=True)).rstrip()
            for row in rows
        )

    def _repr_html_(self) -> str:
        """Return the table as HTML, for notebooks."""
        head = _html_row("th", self.columns)
        return f"<table>{head}{''.join(_html_row('td', row) for row in self.cells())}</table>"


def _heading(column: str) -> str:
    """Return the header of a column; names of plugins are unchanged."""
    return column.upper().replace("_", " ") if column.islower() else column


def _html_row(tag: str, cells: Iterable[str]) -> str:
    return f"<tr>{''.join(f'<{tag}>{escape(cell)}</{tag}>' for cell in cells)}</tr>"


def _cell_text(value: Any) -> str:
    if value is None:
        return ""
    if isinstance(value, float):
        return f"{value:.3g}"
    if isinstance(value, tuple | list):
        return ", ".join(map(str, value))
    return " ".join(str(value).split())
