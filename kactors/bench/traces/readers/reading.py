"""Reads the files of one trace, whose formats are recognized by their content."""

import io
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from itertools import chain
from pathlib import Path
from typing import Any, Final

from kactors.api.objects import Object
from kactors.bench.traces.events import Notes, TraceError
from kactors.bench.traces.readers import google
from kactors.bench.traces.readers.converters import Converter
from kactors.bench.traces.readers.files import open_source
from kactors.bench.traces.readers.formats import Formats, Match, built_in_layouts
from kactors.bench.traces.readers.json_records import rows_of, title_of
from kactors.bench.traces.readers.recording import Recording, is_recorded, json_values
from kactors.bench.traces.readers.refusals import check_columns, notes_on_ignored
from kactors.bench.traces.readers.rows import Rows
from kactors.bench.traces.readers.sacct import SacctConverter
from kactors.bench.traces.readers.simkube import SimKubeTrace, is_packed_trace, unpacked_parts
from kactors.bench.traces.readers.swf import SwfConverter
from kactors.bench.traces.readers.table import Table
from kactors.bench.traces.submissions import Entry, Origin, Submission
from kactors.system.decoding import decode_text, text_blocks, text_lines

_CONVERTERS: Final[dict[str, type[Converter]]] = {
    "": Converter,
    "swf": SwfConverter,
    "sacct": SacctConverter,
    "tasks-2011": google.Tasks2011,
    "tasks-2019": google.Tasks2019,
    "machines-2011": google.Machines2011,
    "machines-2019": google.Machines2019,
}
_BINARY: Final = {b"PAR1": "Parquet", b"SQLite format 3": "SQLite", b"ARROW1": "Arrow"}


class Reading(ExitStack):
    """Converts files to events, in any order. Its methods raise `TraceError`.

    Args:
        priorities: the priorities for names in the priority column, in lowercase.

    Attributes:
        is_batch: whether a file so far has been the log of a batch system.
    """

    def __init__(self, formats: Formats, priorities: Mapping[str, int]) -> None:
        super().__init__()
        self._formats = formats
        self._priorities = priorities
        self._converters: dict[str | int, tuple[str, Converter, Rows]] = {}
        self._tables = 0
        self.is_batch = False

    def events(self, file: Path, notes: Notes) -> Iterator[Entry]:
        """Yield the events of a file, except for those that depend on other files."""
        with open_source(file) as source:
            name = str(file)
            start = decode_text(source.head, lenient=True).lstrip()
            for magic, kind in _BINARY.items():
                if source.head.startswith(magic):
                    raise TraceError(f"{file}: this is a file of {kind}: export its table as CSV")
            if is_packed_trace(source.head):
                self._formats.accept("simkube")
                parts = unpacked_parts(io.BufferedReader(source))
                yield from _of_simkube(parts, name, notes)
            elif not start:
                raise TraceError(f"{file}: the file is empty: give a file with pods or nodes")
            elif start.startswith(("{", "[")):
                values = json_values(text_blocks(source, may_be_cut=True), name, notes)
                yield from self._of_json(values, name, notes)
            elif start.startswith(("apiVersion:", "---")):
                raise TraceError(
                    f"{file}: this is YAML: record with `-o json`, or give a dump with --cluster"
                )
            else:
                table = Table(text_lines(source), name, notes, self._formats)
                yield from self._of_table(table, name, notes)

    def rest(self) -> Iterator[Entry]:
        """Yield the events that are known only after the last file."""
        if unused := self._formats.unused():
            problem = f"{unused[0]}: correct the option, or leave it out"
            raise TraceError(". ".join([problem, *self._formats.columns()]))
        for file, converter, rows in self._converters.values():
            with _located(file):
                for row in converter.rest():
                    yield from rows.events(row, 0)

    def has_priority(self, name: str) -> bool:
        """Return whether a row so far has had a priority with this name."""
        return any(name.lower() in rows.priority_names for *_, rows in self._converters.values())

    def spare_nodes(self) -> list[Object]:
        """Return the nodes that the files describe in passing."""
        for file, converter, _ in self._converters.values():
            with _located(file):
                if nodes := list(converter.spare_nodes()):
                    return nodes
        return []

    def _converter(
        self, match: Match, head: Sequence[str], file: str, notes: Notes, rows: Rows
    ) -> Converter:
        names, layout = match
        self._formats.accept(layout.family, match)
        notes.format = layout.title
        self.is_batch |= layout.is_batch
        kind = _CONVERTERS[layout.converter]
        key = layout.title if kind.SPANS_FILES else self._tables
        self._tables += 1
        if key not in self._converters:
            self._converters[key] = file, kind(names, notes, self), rows
        converter = self._converters[key][1]
        converter.names, converter.notes = names, notes
        converter.begin_file(head)
        return converter

    def _of_table(self, table: Table, file: str, notes: Notes) -> Iterator[Entry]:
        layout, first_line = table.layout, table.line
        rows = Rows(
            layout,
            notes,
            self._priorities,
            decimal_comma=table.decimal_comma,
            day_first=table.day_first,
            is_spaced=table.is_spaced,
        )
        try:
            converter = self._converter((table.names, layout), table.head, file, notes, rows)
            ignored = {name: table.spelling(name) for name in check_columns(table.names, layout)}
            for note in notes_on_ignored(ignored, table.names, layout):
                notes.add(note)
            for given in table:
                for row in converter.rows(given, table.line):
                    yield from rows.events(row, table.line)
            table.line = first_line
            rows.finish()
        except ValueError as problem:
            raise TraceError(f"{file}:{table.line}: {problem}") from None

    def _of_json(
        self, values: Iterator[tuple[int, Any]], file: str, notes: Notes
    ) -> Iterator[Entry]:
        line, first = next(values, (0, None))
        if not line:
            raise TraceError(f"{file}:1: the first JSON value is invalid or cut off")
        values = chain([(line, first)], values)
        if isinstance(first, dict) and "events" in first and first.keys() & {"version", "config"}:
            self._formats.accept("simkube")
            parts = sorted(first.items(), key=lambda part: part[0] == "events")
            yield from _of_simkube(parts, file, notes)
            return
        if is_recorded(first):
            self._formats.accept("kubectl")
            yield from Recording(file, notes).events(values)
            return
        try:
            title = title_of(first[0] if isinstance(first, list) else first)
            layout = built_in_layouts()[title]
            match = self._formats.adapted(layout, [*layout.used()])
            rows = Rows(match[1], notes, self._priorities)
            converter = self._converter(match, (), file, notes, rows)
            for line, value in values:
                is_list = isinstance(value, list)
                for item in value if is_list else [value]:
                    notes.rows.read += 1
                    for given in rows_of(item, title, notes):
                        for row in converter.rows(given, 0 if is_list else line):
                            yield from rows.events(row, 0 if is_list else line)
        except ValueError as problem:
            raise TraceError(f"{file}:{line}: {problem}") from None


def _of_simkube(parts: Iterable[tuple[str, Any]], file: str, notes: Notes) -> Iterator[Entry]:
    for arrival in SimKubeTrace(file, notes).events(parts):
        notes.rows.read += 1
        yield Submission(arrival, Origin(notes.index))


@contextmanager
def _located(file: str) -> Iterator[None]:
    try:
        yield
    except ValueError as problem:
        raise TraceError(f"{file}: {problem}") from None
