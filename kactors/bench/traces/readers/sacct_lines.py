"""Splits the output of ``sacct --parsable``, which does not quote the texts that users write.

Such a text may contain bars and line breaks. The forms of the other columns show where it ends.
"""

import re
from collections.abc import Collection, Iterable, Iterator, Sequence
from typing import Final

_FREE_TEXT: Final = re.compile(
    r"\w*comment|constraints|container|extra|jobname|licenses|std(err|in|out)|submitline|wckey"
    r"|workdir"
)
_FORMS: Final = {
    name: re.compile(form)
    for names, form in {
        "jobid jobidraw": r"\d+([_+.]\S+)?",
        "submit eligible start end": r"\d{9,}|\d+[-/.]\d+[-/.]\d.*|Unknown|None",
        "elapsed": r"(\d+-)?\d+(:\d+)+",
        "elapsedraw alloccpus ncpus reqcpus nnodes allocnodes reqnodes": r"[\d.]+[KM]?",
        "alloctres reqtres": r"([^\s=,]+=[\d.]+[KMGTP]?(,|$))*",
        "reqmem": r"([\d.]+[KMGTP]?[cn?]?)?",
        "state": r"[A-Z_]{2,}( by -?\d+)?\+?",
        "exitcode": r"\d+:\d+",
        "": "",  # --parsable ends each line with a bar
    }.items()
    for name in names.split(" ")
}
#: More bars than this in the texts of one row are not sorted out.
_BARS_MAX: Final = 500


class SacctLines:
    """Finds the rows and the cells of one file.

    Args:
        names, used: its columns, and those whose values are read.
    """

    def __init__(self, names: Sequence[str], used: Collection[str]) -> None:
        self._names = [name.replace("_", "") for name in names]
        self._free = [index for index, name in enumerate(self._names) if _FREE_TEXT.fullmatch(name)]
        # These have no form, and give neither a time nor an amount.
        formless = {"nodelist", "cluster", "account", "user"}
        self._matters = [name in used and name not in formless for name in names]

    def records(self, lines: Iterable[str]) -> Iterator[str]:
        """Yield the text of each row, which may have several lines."""
        record = ""
        for line in lines:
            if record and not self._continues(record, line):
                yield record
                record = ""
            in_last_cell = self._names[-1] and record.count("|") >= len(self._names) - 1
            record += line.replace("|", " ") if in_last_cell else line
        yield record

    def _continues(self, record: str, line: str) -> bool:
        if not (self._free and record.strip()):
            return False
        bars, last, first_text = record.count("|"), len(self._names) - 1, self._free[0]
        ends_with_text = self._free[-1] == last or not (
            self._names[-1] or record.rstrip().endswith("|")
        )
        if bars < first_text or (bars >= last and (line.count("|") >= last or not ends_with_text)):
            return False
        # A new row shows by the first of its columns that has a form.
        cells = zip(self._names, line.split("|")[:-1], strict=False)
        return not next((_fits(name, cell) for name, cell in cells if name in _FORMS), False)

    def cells(self, record: str) -> list[str]:
        """Return the cells of a row; they are too many if no text can hold its extra bars.

        Raises:
            ValueError: the row can be read in several ways.
        """
        pieces = record.split("|")
        extra = len(pieces) - len(self._names)
        if not 0 < extra <= _BARS_MAX:
            return pieces
        # The cells so far, by the number of bars within them and by the values that matter.
        readings: dict[tuple[int, tuple[str, ...]], list[str]] = {(0, ()): []}
        for index, name in enumerate(self._names):
            before, readings = readings, {}
            for (taken, values), row in before.items():
                for bars in range(taken, (extra if index in self._free else taken) + 1):
                    cell = "|".join(pieces[index + taken : index + bars + 1])
                    if _fits(name, cell):
                        key = bars, (*values, cell) if self._matters[index] else values
                        readings.setdefault(key, [*row, cell])
        rows = [row for (bars, _), row in readings.items() if bars == extra]
        if len(rows) > 1:
            raise ValueError(
                "a text in this row contains |, and it is not clear which one: run sacct without "
                "free texts such as JobName and Constraints"
            )
        return rows[0] if rows else pieces


def _fits(name: str, cell: str) -> bool:
    return name not in _FORMS or bool(_FORMS[name].fullmatch(cell.strip()))
