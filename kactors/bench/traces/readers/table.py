"""Splits a table into rows, as people, spreadsheets and programs write it."""

import csv
import re
from collections.abc import Iterable, Iterator, Sequence
from itertools import chain, pairwise
from operator import itemgetter
from typing import Final

from kactors.bench.notices import needless
from kactors.bench.traces import cells
from kactors.bench.traces.events import Notes, TraceError
from kactors.bench.traces.readers.converters import Row
from kactors.bench.traces.readers.formats import Formats, Match, is_numbered
from kactors.bench.traces.readers.layouts import normal_name
from kactors.bench.traces.readers.refusals import unknown_table
from kactors.bench.traces.readers.sacct_lines import SacctLines
from kactors.bench.traces.readers.totals import Totals

_DELIMITERS: Final = {
    ",": "commas",
    ";": "semicolons",
    "\t": "tabs",
    "|": "vertical bars",
    " ": "white space",
}
#: Delimiters that are part of a value: those in a list of nodes, and the space before a time.
_WITHIN_VALUE: Final = re.compile(r"\{[^{}]*\}|\[[^][]*\]|(?<=[-/.]\d\d) (?=\d\d?:\d\d)")
_DECIMAL_COMMA: Final = re.compile(r"\d+,\d+")
#: The layout is looked for in this many lines that are no comments, and this many in all.
_HEADER_LINES: Final = 50
_HEAD_LINES: Final = 2000
_COMMENT: Final = re.compile(r"#+\s|\s*;(?!\S.*;)")
#: The start of a comment below the header; errors of spreadsheets, such as #N/A, are cells.
_MARKED: Final = re.compile(r"\s*(```|#(?!(N/A|[A-Z/0]+[!?])(\W|$)))", re.IGNORECASE)
_BAR_OR_TIME: Final = re.compile(r"\||\d:\d\d")
_OPEN_QUOTATION: Final = "a quotation mark is not closed"
#: The line below the header of a table whose columns have fixed widths.
_RULE: Final = re.compile(r"-+( +-+)+\s*")


class Table:
    """The rows of a text, which can be read once.

    Attributes:
        head: the first lines.
        names, layout: the columns, and their meaning.
        line: the line that is being read.
        is_spaced: whether spaces separate the columns, which may then have fixed widths.

    Raises:
        TraceError: the text has no known layout.
    """

    def __init__(self, lines: Iterable[str], file: str, notes: Notes, formats: Formats) -> None:
        self._notes = notes
        self._rest = iter(lines)
        self.head: list[str] = []
        remaining = _HEADER_LINES
        for text in self._rest:
            self.head.append(text)
            remaining -= not _COMMENT.match(text)
            if not remaining or len(self.head) == _HEAD_LINES:
                break
        table_start = self._find_layout(file, formats)
        if table_start is None:
            if expected := formats.expected():
                self._refuse(file, expected)
            raise TraceError(
                ". ".join([f"{file}:1: {unknown_table(self.head)}", *formats.unused()])
            )
        self._start, self._delimiter, (self.names, self.layout) = table_start
        self.line = self._start + 1
        self._is_swf = self.layout.family == "swf"
        for line, above in enumerate(self.head[: self._start], 1):
            if above.strip("\n\t ,;") and not (above.startswith("sep=") or self._is_remark(above)):
                notes.rows.read += 1
                notes.skip(
                    "above-header",
                    "a line above the header was ignored; check that it is not a job",
                    line,
                )
        self.decimal_comma = self._delimiter == ";"
        self.is_spaced = self._delimiter == " "
        rows = (text for text in self.head[self._start :] if not _MARKED.match(text))
        self.day_first = cells.day_comes_first(" ".join(rows))

    def spelling(self, name: str) -> str:
        """Return the name of a column as the header has it."""
        return self._spellings.get(name, name)

    def _refuse(self, file: str, expected: str) -> None:
        """Say how the first row, if there is one, differs from the format that was asked for."""
        for line, text in enumerate(self.head, 1):
            if text.strip() and not _COMMENT.match(text):
                delimiters = self._regular_delimiters(line - 1) or _DELIMITERS
                width, delimiter = max((len(_split(text, it)), it) for it in delimiters)
                shape = f"{width} fields separated by {delimiter!r}" if width > 1 else "one field"
                raise TraceError(
                    f"{file}:{line}: this line has {shape}, but {expected}: correct the file, or "
                    "leave out --format and name its columns, as in --column arrival=2 --column "
                    "cpu=5"
                )

    def _find_layout(self, file: str, formats: Formats) -> tuple[int, str, Match] | None:
        """Return the index of the header or the first row, the delimiter, and the layout."""
        self._header: list[str] = []
        self._spellings: dict[str, str] = {}
        # A comment may mention some columns, but some programs also write the header as one.
        numbered = [pair for pair in enumerate(self.head) if not _COMMENT.match(pair[1])]
        numbered.sort(key=lambda pair: pair[1].startswith("#"))
        comments = [pair for pair in enumerate(self.head) if _COMMENT.match(pair[1])]
        if any(formats.extended_swf(_split(text, " "), " ", file) for _, text in numbered):
            comments = [pair for pair in comments if pair[1].startswith("#")]  # not SWF's remarks
        numbered += comments[:_HEADER_LINES]
        for index, text in numbered:
            headers = []
            for delimiter in _DELIMITERS:
                row = _split(text, delimiter)
                if len(row) < 2:
                    continue
                if match := formats.without_header(row, delimiter, file):
                    return self._first_row(index, len(match[0]), delimiter), delimiter, match
                match = formats.with_header(row, file, is_first=index == numbered[0][0])
                # A title may mention some columns, so most words between spaces must be known.
                if match and (delimiter != " " or match[1].family or 2 * _known(match) > len(row)):
                    headers.append((delimiter, match, row))
            if headers:
                delimiter, match, row = max(headers, key=lambda header: _known(header[1]))
                # People add titles of their own to a published file, whose format they then name.
                for below, line in enumerate(
                    self.head if formats.family and not match[1].family else ()
                ):
                    named = formats.without_header(_split(line, delimiter), delimiter, file)
                    if named and named[1].family == formats.family:
                        return self._first_row(below, len(named[0]), delimiter), delimiter, named
                self._header = [normal_name(cell) for cell in row]
                if is_numbered(self._header):
                    note = (
                        "a line numbers the columns, so it is taken for a header; check that it "
                        "is not a job"
                    )
                    self._notes.assume("numbered-header", note, index + 1)
                self._spellings = dict(zip(match[0], map(str.strip, row), strict=True))
                return index, delimiter, match
        for index, _ in numbered:
            if table_start := self._begin_without_header(index, file, formats):
                return table_start
        return None

    def _begin_without_header(
        self, index: int, file: str, formats: Formats
    ) -> tuple[int, str, Match] | None:
        """Return what `_find_layout` does, if a table without a header can begin in a line."""
        text = self.head[index]
        likely = [" "] if formats.is_swf(file) else []
        likely += self._regular_delimiters(index)
        candidates: list[tuple[int, str, Match]] = []
        for delimiter in dict.fromkeys([*likely, *_DELIMITERS]):
            row = _split(text, delimiter)
            if len(row) < 2:
                continue
            match = formats.by_width(len(row), file)
            swf = formats.extended_swf(row, delimiter, file)
            # Options that name no request only add to the format, and do not describe a table.
            if swf and not (match and any(map(cells.resource_name, match[1].columns))):
                return self._first_row(index, len(swf[0]), delimiter), delimiter, swf
            if match:
                unsplit = _count_unsplit(row, match)
                candidates.append((unsplit, delimiter, match))
                if not unsplit:
                    break
        if not candidates:
            return None
        _, delimiter, match = min(candidates, key=itemgetter(0))
        if any(map(_has_delimiter, _split(text, delimiter))):
            note = (
                f"there is no header, and cells are split at {_DELIMITERS[delimiter]}; add a "
                "header if that is wrong"
            )
            self._notes.assume("delimiter", note)
        return index, delimiter, match

    def _regular_delimiters(self, start: int) -> list[str]:
        """Return the delimiters that split all rows from an index on into equally many cells."""
        rows = [
            _WITHIN_VALUE.sub("_", text)
            for text in self.head[start:]
            if text.strip() and not (_COMMENT.match(text) or _MARKED.match(text))
        ]
        widths = {it: {len(_split(row, it)) for row in rows} for it in _DELIMITERS}
        return [it for it, found in widths.items() if len(found) == 1 and found != {1}]

    def _first_row(self, recognized: int, width: int, delimiter: str) -> int:
        """Return the index of the first row, which need not be the one that was recognized."""
        for index, text in enumerate(self.head[:recognized]):
            row = _split(text, delimiter)
            is_data = any(cell[:1].isdigit() for cell in row) and not _MARKED.match(text)
            if (
                len(row) >= width
                and sum(map(bool, row)) > 2
                and is_data
                and not _COMMENT.match(text)
            ):
                return index
        return recognized

    def _is_remark(self, text: str) -> bool:
        return self._is_swf and text.lstrip().startswith(";")

    def _is_at_header(self) -> bool:
        return bool(self._header) and self.line == self._start + 1

    def _is_job_of_sacct(self, text: str) -> bool:
        """Return whether a line is a job whose name comes first, which sacct cannot quote."""
        begins_with_name = self.layout.family == "sacct" and self.names[0] == "job_name"
        return begins_with_name and bool(_BAR_OR_TIME.search(text))

    def _is_comment(self, text: str) -> bool:
        """Return whether a line is a comment, which must not be split, as it may say anything."""
        return bool(_MARKED.match(text)) and not (
            self._is_at_header() or self._is_job_of_sacct(text)
        )

    def _count_comment(self) -> None:
        self._notes.rows.read += 1
        self._notes.skip("comment", "a comment was ignored; this needs no action", self.line)

    def _cells_of_sacct(self) -> Iterator[list[str]]:
        lines = SacctLines(self.names, {*self.layout.used()})
        self.line += 1
        for record in lines.records(chain(self.head[self._start + 1 :], self._rest)):
            if "\n" in record.strip():
                text = "a text of a job continues in the next line; check that no job is missing"
                self._notes.assume("continued-line", text, self.line)
            if self._is_comment(record):
                self._count_comment()
            else:
                yield lines.cells(record)
            self.line += record.count("\n")

    def _cells(self) -> Iterator[list[str]]:
        lines: Iterable[str] = chain(self.head[self._start :], self._rest)
        below = "".join(self.head[self._start + 1 : self._start + 2])
        if self._header and _RULE.fullmatch(below):
            starts = [dashes.start() for dashes in re.finditer("-+", below)]
            if len(starts) == len(self.names):
                for text in lines:
                    if self._is_comment(text):
                        self._count_comment()
                    elif not _RULE.fullmatch(text):
                        yield _cut(text, starts)
                    self.line += 1
                return
        record: list[str] = []

        def without_comments() -> Iterator[str]:
            for text in lines:
                if not record and self._is_comment(text):
                    self._count_comment()
                    record.append("")
                elif not record and self._is_remark(text):
                    record.append("")
                else:
                    record.append(_spaced(text, self._delimiter))
                yield record[-1]

        try:
            for row in _reader(without_comments(), self._delimiter):
                if len(record) > 1:
                    self._check_quotation(record, row)
                yield row
                self.line += len(record)
                record.clear()
        except csv.Error as problem:
            raise ValueError(_OPEN_QUOTATION if len(record) > 1 else str(problem)) from None

    def _check_quotation(self, record: Sequence[str], row: Sequence[str]) -> None:
        """Keep a stray quotation mark from swallowing the rows after it in silence."""
        next(_reader(record, self._delimiter, strict=True))
        if len(row) < len(self.names):
            raise ValueError(_OPEN_QUOTATION)
        if any(text.count(self._delimiter) >= len(self.names) - 1 for text in record[1:]):
            text = (
                "a cell in quotation marks includes further lines, which look like rows: check "
                "for a missing quotation mark"
            )
            self._notes.assume("continued-line", text, self.line)

    def __iter__(self) -> Iterator[Row]:
        """Yield the rows that hold data; raises `ValueError` for one that is malformed."""
        names, notes, totals = self.names, self._notes, Totals(self.names, self.layout)
        is_raw = (
            self.layout.family == "sacct"
            and self._delimiter == "|"
            and '"' not in self.head[self._start]
        )
        for row in self._cells_of_sacct() if is_raw else self._cells():
            texts = [text.strip() for text in row]
            if not any(texts) or self._is_header(texts):
                continue
            # A spreadsheet puts a comment that contains the delimiter in quotation marks.
            if not any(texts[1:]) and self._is_comment(texts[0]):
                self._count_comment()
                continue
            notes.rows.read += 1
            if self._is_swf and self._delimiter.isspace() and any(texts[len(names) :]):
                text = (
                    f"the fields after the first {len(names)} are ignored, as SWF defines no "
                    "more; check that the file is in this format"
                )
                notes.add(needless("extra-fields", text), self.line)
                del texts[len(names) :]
            named = dict(zip(names, texts, strict=False))
            if totals.are_in(named):
                notes.skip("totals", "a row of totals was ignored; this needs no action", self.line)
            elif any(texts[len(names) :]):
                remedy = "put values that contain the delimiter in quotation marks"
                if self.layout.family == "sacct":  # which cannot quote
                    remedy = "run sacct without free texts such as JobName and Constraints"
                raise ValueError(
                    f"this row has {len(texts)} cells, but the header has {len(names)}: {remedy}"
                )
            else:
                if any(names[len(texts) :]):
                    note = (
                        "a row is shorter than the header; its last cells count as empty, so "
                        "check that the file is complete"
                    )
                    notes.assume("short-row", note, self.line)
                if totals.is_labelled(named):
                    note = "a row is named like totals, but is not the sum of those above it"
                    notes.assume(
                        "not-totals",
                        f"{note}, so it is replayed; remove it if it is not a job",
                        self.line,
                    )
                yield named

    def _is_header(self, texts: Sequence[str]) -> bool:
        """Return whether a row is the header, which joined files have several times."""
        if self._is_at_header():
            return True
        return len(texts) == len(self._header) and all(
            normal_name(text) == name
            for text, name in zip(reversed(texts), reversed(self._header), strict=True)
        )


def _known(match: Match) -> int:
    return len({*match[0]} & {*match[1].used()})


def _has_delimiter(cell: str) -> bool:
    return any(delimiter in cell.strip() for delimiter in _DELIMITERS)


def _count_unsplit(row: Sequence[str], match: Match) -> int:
    """Return how many of the cells that are read look like several, as after a wrong split."""
    names, layout = match
    used = (cell for name, cell in zip(names, row, strict=True) if name in layout.used())
    texts = (cell for cell in used if not _DECIMAL_COMMA.fullmatch(cell))
    return sum(_has_delimiter(_WITHIN_VALUE.sub("_", text)) for text in texts)


def _spaced(text: str, delimiter: str) -> str:
    """Return a line in which tabs count as spaces, if those are its delimiter."""
    return text.replace("\t", " ").strip(" \n") + "\n" if delimiter == " " else text


def _reader(lines: Iterable[str], delimiter: str, *, strict: bool = False) -> Iterator[list[str]]:
    return csv.reader(lines, delimiter=delimiter, skipinitialspace=True, strict=strict)


def _split(text: str, delimiter: str) -> list[str]:
    try:
        return next(_reader([_spaced(text, delimiter)], delimiter), [])
    except csv.Error:
        return []


def _cut(text: str, starts: Sequence[int]) -> list[str]:
    """Return the cells of a line whose columns begin at fixed positions."""
    if any(text[start - 1 : start].strip() for start in starts[1:]):
        raise ValueError("this row does not fit the columns of the header: use a delimiter")
    return [text[start:end] for start, end in pairwise([*starts, None])]
