"""Tells a row of totals, as spreadsheets add it, from a job or a node that is called ``sum``."""

from collections.abc import Sequence
from math import isclose, isnan, nan
from typing import Final

from kactors.bench.traces.cells import resource_name
from kactors.bench.traces.readers.converters import Row
from kactors.bench.traces.readers.layouts import TIMES, Layout

_WORDS: Final = frozenset({"total", "totals", "grand total", "sum"})


class Totals:
    """The sums of the amounts and durations in the rows of a table so far."""

    def __init__(self, names: Sequence[str], layout: Layout) -> None:
        fields = {name: field for field, column in layout.columns.items() for name in column.names}
        self._first = names[0]
        self._arrivals = [name for name in names if fields.get(name) == "arrival"]
        self._summed = [
            name
            for name in names
            if fields.get(name) == "duration" or resource_name(fields.get(name, ""))
        ]
        numeric = (*layout.reads, *self._summed, *(it for it in fields if fields[it] in TIMES))
        self._may_be_name = self._first not in numeric
        self._sums = dict.fromkeys(self._summed, 0.0)
        self._count = 0

    def is_labelled(self, row: Row) -> bool:
        """Return whether a row begins with a word such as ``Total``."""
        return row[self._first].lower() in _WORDS

    def are_in(self, row: Row) -> bool:
        """Return whether the next row holds totals; if not, add it to the sums."""
        if not self._may_be_name:
            return self.is_labelled(row)
        numbers = {name: _number(row[name]) for name in self._summed if row.get(name)}
        if self.is_labelled(row) and (self._lacks_arrival(row) or self._adds_up(numbers)):
            return True
        for name, number in numbers.items():
            self._sums[name] += number
        self._count += 1
        return False

    def _lacks_arrival(self, row: Row) -> bool:
        return bool(self._arrivals) and not any(map(row.get, self._arrivals))

    def _adds_up(self, numbers: dict[str, float]) -> bool:
        matches = [
            isclose(number, self._sums[name], rel_tol=0.01)
            for name, number in numbers.items()
            if not isnan(number + self._sums[name])
        ]
        if not self._arrivals:
            return self._count > 0 and all(matches)
        return self._count > 1 and bool(matches) and all(matches)  # two jobs may well be alike


def _number(text: str) -> float:
    """Return a plain number. Any other cell, such as ``500m``, makes its column's sum unknown."""
    try:
        return float(text)
    except ValueError:
        return nan
