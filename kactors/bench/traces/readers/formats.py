"""Chooses the layout of each table: a built-in one, the user's, or that of plain names."""

import re
from collections.abc import Iterator, Mapping, Sequence
from fnmatch import fnmatchcase
from functools import cache
from operator import attrgetter
from os.path import exists
from pathlib import Path
from typing import Final

import attrs

from kactors.bench.traces.cells import number, plain_number
from kactors.bench.traces.events import TraceError
from kactors.bench.traces.readers.layouts import (
    POD_FIELDS,
    Column,
    Layout,
    normal_name,
    plain_field,
    respelled,
)
from kactors.bench.traces.readers.mapping import (
    parse_column,
    parse_field,
    parse_pattern,
    read_mappings,
)
from kactors.bench.traces.readers.sacct import is_sacct_header
from kactors.console.plain_text import listed

_PLAIN: Final = Layout(title="CSV")
#: No built-in layout without a header has more columns.
_WIDEST: Final = 18
#: The formats that are not defined by a mapping.
_OTHER_FAMILIES: Final = ("csv", "kubectl", "simkube")
_KIND: Final = attrgetter("title", "nodes", "files", "header")

#: The names of the columns of a file, and the layout that has only those that the file has.
Match = tuple[list[str], Layout]


@cache
def built_in_layouts() -> dict[str, Layout]:
    """Return the built-in layouts by their titles."""
    layouts = read_mappings(Path(__file__).with_suffix(".yaml"), built_in=True)
    return {layout.title: layout for layout in layouts}


def family_names() -> list[str]:
    """Return the names of the built-in formats."""
    families = {layout.family for layout in built_in_layouts().values()}
    return sorted({*families, *_OTHER_FAMILIES})


class Formats:
    """The formats that the files of one trace may have, with the options of the user.

    Args:
        trace_format: the name of a built-in format, or the path of a mapping file.
        columns: the texts of ``--column``.

    Attributes:
        family: the built-in format that the user has named; empty if there is none.

    Raises:
        TraceError: an argument is invalid.
    """

    def __init__(self, trace_format: str | None = None, columns: Sequence[str] = ()) -> None:
        self.family = ""
        self._own: list[Layout] = []
        self._of_pods: dict[str, Column] = {}
        self._of_nodes: dict[str, Column] = {}
        self._ignore: list[str] = []
        # What the user has asked for, and no file has needed so far.
        self._unused: dict[object, str] = {}
        # The columns of the tables so far, by the title of their layout.
        self._columns: dict[str, list[str]] = {}
        if trace_format is not None:
            self._choose(trace_format)
        for text in columns:
            try:
                self._add_column(text)
            except ValueError as problem:
                raise TraceError(f"--column {text}: {problem}") from None
        for nodes, given in ((False, self._of_pods), (True, self._of_nodes)):
            if any(map(_is_position, given.values())):
                self._own.append(Layout(title="CSV without a header", columns=given, nodes=nodes))

    def _choose(self, name: str) -> None:
        if name.lower() in family_names():
            self.family = name.lower()
            self._unused[self.family] = f"--format {name}: no file has this format"
        elif exists(name):  # noqa: PTH110 - Path.exists raises for a name that is too long
            self._own = read_mappings(Path(name))
            for index, layout in enumerate(self._own):
                wanted = ", ".join(layout.header or layout.used())
                self._unused[index] = f"--format {name}: no file has the columns {wanted}"
        else:
            raise TraceError(
                f"--format {name}: there is no such format or file: write one of "
                f"{', '.join(family_names())}, or the path of a mapping file"
            )

    def _add_column(self, text: str) -> None:
        key, equals, value = (part.strip() for part in text.partition("="))
        if not equals:
            raise ValueError("write FIELD=COLUMN[:UNIT], as in cpu=req_cpu:millicores")
        if key == "ignore":
            for pattern in map(parse_pattern, value.split(",")):
                self._ignore.append(pattern)
                self._unused["ignore", pattern] = f"--column {text}: no file has {pattern}"
            return
        field = parse_field(key.removeprefix("node."))
        nodes = key.startswith("node.") or field == "node"
        field = "node" if nodes and field == "name" else field
        given = self._of_nodes if nodes else self._of_pods
        if field in given:
            raise ValueError(f"{key} is given twice: keep one")
        given[field] = parse_column(field, value)
        self._unused[field, given[field]] = (
            f"--column {text}: no list of nodes has this column"
            if nodes
            else f"--column {text}: no file of pods has this column (for nodes, write node.{key})"
        )

    def with_header(
        self, cells: Sequence[str], file: str, *, is_first: bool = False
    ) -> Match | None:
        """Return how a table is read whose header has these cells; None if they are no header.

        Args:
            is_first: whether no row comes before them.
        """
        names = [normal_name(cell) for cell in cells]
        usual = self._built_in(cells, names) or self._plain(names, is_first=is_first)
        fields = usual[1].columns.keys() if usual else set()
        for layout in self._own_of(file):
            known = respelled(names, [*layout.used(), *layout.header])
            wanted = [column.names for column in layout.columns.values()] or [layout.header]
            if any(map(_is_position, layout.columns.values())):
                continue
            # A mapping of pods may name only columns that a list of nodes has too, and vice versa.
            if layout.nodes:
                is_other_kind = bool(fields & POD_FIELDS - {"name"})
            else:
                is_other_kind = bool(
                    usual and usual[1].nodes and not POD_FIELDS & {*layout.columns}
                )
            if layout.columns:
                fits = all(any(name in known for name in names) for names in wanted)
            else:
                fits = known == list(layout.header) if layout.header else usual is not None
            if fits and not is_other_kind:
                return self.adapted(layout, known)
        return usual

    def _own_of(self, file: str) -> Iterator[Layout]:
        return (layout for layout in self._own if fnmatchcase(Path(file).name, layout.files))

    def _candidates(self) -> list[Layout]:
        layouts = () if self.family == "csv" else built_in_layouts().values()
        return sorted(layouts, key=lambda layout: layout.family != self.family)

    def _built_in(self, cells: Sequence[str], names: list[str]) -> Match | None:
        joined = [name.replace("_", "") for name in names]
        for layout in self._candidates():
            if layout.family == "sacct":
                fits = is_sacct_header(joined if self.family == "sacct" else cells)
            else:
                marks = [mark.replace("_", "") for mark in layout.marks]
                fits = bool(marks) and all(mark in joined for mark in marks)
            if fits:
                return self.adapted(layout, respelled(names, [*layout.used(), *layout.marks]))
        return None

    def _plain(self, names: list[str], *, is_first: bool) -> Match | None:
        if not (self._of_pods or self._of_nodes or any(map(plain_field, names))):
            return None
        as_pods, as_nodes = (
            self.adapted(attrs.evolve(_PLAIN, nodes=nodes), names) for nodes in (False, True)
        )
        fields = {*as_pods[1].columns}
        if "node" in self._of_nodes and self._of_nodes["node"].names[0] in as_nodes[0]:
            fields.discard("name")  # the column with the names of the nodes may be called so
        is_list = "node" in as_nodes[1].columns and not fields & POD_FIELDS
        match = as_nodes if is_list else as_pods
        return match if self._is_header(match, is_first=is_first) else None

    def _is_header(self, match: Match, *, is_first: bool) -> bool:
        """Return whether cells name two columns, and do not just equal the 3 of ``cpu=3``."""
        names, layout = match
        positions = [] if is_first and is_numbered(names) else _positions(len(names))
        named = [column for column in layout.columns.values() if column.names[0] not in positions]
        if len(named) < 2:
            return False
        if all(map(_is_position, named)):
            given = self._of_nodes if layout.nodes else self._of_pods
            return is_first and given.keys() <= layout.columns.keys()
        return True

    def without_header(self, cells: Sequence[str], delimiter: str, file: str) -> Match | None:
        """Return how a table is read that has this row, if a built-in layout recognizes it."""
        if any(cells[_WIDEST:]):
            return self.extended_swf(cells, delimiter, file) if self.family == "swf" else None
        row = ",".join(map(_plain_cell, cells[:_WIDEST]))
        for layout in self._candidates():
            # Any table of 18 numbers would pass for the Standard Workload Format.
            if layout.family == "swf" != self.family and not delimiter.isspace():
                continue
            width = len(layout.header)
            if any(len(own.header) == width for own in self._own_of(file)):
                continue
            if 0 < width <= len(cells) and re.fullmatch(f"(?:{layout.pattern}),*", row):
                return self.adapted(layout, layout.header)
        return None

    def is_swf(self, file: str) -> bool:
        """Return whether ``--format`` or its name says that a file is SWF."""
        return self.family == "swf" or (not self.family and ".swf" in Path(file.lower()).suffixes)

    def extended_swf(self, cells: Sequence[str], delimiter: str, file: str) -> Match | None:
        """Return the layout of SWF if a row begins with its fields, whatever follows them."""
        # Any wide table of numbers would pass, but hardly a log knows all fields of a job.
        if not delimiter.isspace() or not (self.is_swf(file) or "-1" in cells[:_WIDEST]):
            return None
        match = self.without_header(cells[:_WIDEST], delimiter, file)
        return match if match and match[1].family == "swf" else None

    def by_width(self, width: int, file: str) -> Match | None:
        """Return how the user wants a table without a header to be read that is so wide.

        Raises:
            TraceError: several mappings fit.
        """
        numbers = _positions(width)
        named = [layout for layout in self._candidates() if layout.family == self.family]
        fitting = [
            layout
            for layout in (*self._own_of(file), *named)
            if len(layout.header) == width
            or (not layout.header and layout.columns and {*layout.used()} <= {*numbers})
        ]
        if len(fitting) > 1:
            raise TraceError(
                f"{file}: several mappings fit this file, which has no header: put them in a "
                "mapping file, and tell them apart with the key `files`"
            )
        return self.adapted(fitting[0], fitting[0].header or numbers) if fitting else None

    def adapted(self, layout: Layout, names: Sequence[str]) -> Match:
        """Return a layout with the options of the user, and only with columns that are there."""
        given = self._of_nodes if layout.nodes else self._of_pods
        names = respelled(names, [name for column in given.values() for name in column.names])
        made = layout.used() if layout.converter else ()
        # A pattern with * stands only for columns that have no meaning.
        ignore = [
            name
            for name in (*self._ignore, *(() if layout.family else layout.ignore))
            if "*" not in name
        ]
        if needed := [name for name in layout.reads if matches(name, ignore)]:
            raise TraceError(f"--column ignore={needed[0]}: {layout.title} needs this column")
        there = {name for name in (*names, *made) if not matches(name, ignore)}
        chosen = {
            field: _inherited(column, layout.columns.get(field))
            for field, column in _present(given, {*names, *there}).items()
        }
        taken = {name for column in chosen.values() for name in column.names}
        columns = {**_present(layout.columns, there - taken), **chosen}
        explicit = {*chosen, *(() if layout.family else columns)}
        taken.update(name for column in columns.values() for name in column.names)
        # The column that a field would have had is left out on purpose.
        displaced = [
            name for field in chosen for name in layout.columns.get(field, Column(())).names
        ]
        for name in names:
            if name in there and name not in taken and (meaning := plain_field(name)):
                if meaning[0] in explicit:
                    displaced.append(name)
                elif not layout.family:
                    columns.setdefault(*meaning)
        ignored = (*layout.ignore, *self._ignore, *displaced)
        return names, attrs.evolve(layout, columns=columns, ignore=ignored)

    def accept(self, family: str, match: Match | None = None) -> None:
        """Record that a file is read in a built-in format, or with a layout."""
        self._unused.pop(family or "csv", None)
        if match is None:
            return
        names, layout = match
        self._columns.setdefault(layout.title, []).extend(names)
        for field, column in (self._of_nodes if layout.nodes else self._of_pods).items():
            if {*column.names} & {*layout.columns.get(field, Column(())).names}:
                self._unused.pop((field, column), None)
        for pattern in self._ignore:
            if any(matches(name, [pattern]) for name in names):
                self._unused.pop(("ignore", pattern), None)
        for index, own in enumerate(self._own):
            has_columns = all({*column.names} & {*names} for column in own.columns.values())
            if has_columns and _KIND(own) == _KIND(layout):
                self._unused.pop(index, None)

    def expected(self) -> str:
        """Return what the tables of ``--format NAME`` look like, if no file has been one so far."""
        forms = [
            f"rows of {len(layout.header)} fields"
            if layout.header
            else f"a header with {', '.join(layout.marks)}"
            for layout in self._candidates()
            if layout.family in self._unused and (layout.header or layout.marks)
        ]
        return f"--format {self.family} needs {' or '.join(forms)}" if forms else ""

    def unused(self) -> list[str]:
        """Return a sentence on each option that no file has needed so far."""
        return list(self._unused.values())

    def columns(self) -> list[str]:
        """Return a sentence on the columns of each kind of table so far."""
        return [
            f"The columns ({title}) are called {listed(filter(None, names), len(names))}"
            for title, names in self._columns.items()
        ]


def matches(text: str, patterns: Sequence[str]) -> bool:
    """Return whether a text matches any of some patterns with ``*``, whatever its underscores."""
    plain = text.replace("_", "")
    return any(fnmatchcase(plain, pattern.replace("_", "")) for pattern in patterns)


def is_numbered(names: Sequence[str]) -> bool:
    """Return whether cells count up from 0 or 1, as pandas writes a header without names."""
    numbers = [name for name in names if name]
    return numbers in (_positions(len(numbers)), ["0", *_positions(len(numbers) - 1)])


def _plain_cell(text: str) -> str:
    """Return a cell without commas, and a number in its shortest form without an exponent."""
    text = text.strip()
    try:
        return f"{number(plain_number(text, decimal_comma=False)).normalize():f}"
    except ValueError:
        return text.replace(",", ".")


def _inherited(column: Column, old: Column | None) -> Column:
    """Return a column with what the user has left unsaid taken from the one that it replaces."""
    if old is None:
        return column
    keeps_unit = column.unit is None and column.names[0] in old.names
    return Column(column.names, old.unit if keeps_unit else column.unit, column.per or old.per)


def _positions(width: int) -> list[str]:
    return [str(index + 1) for index in range(width)]


def _is_position(column: Column) -> bool:
    return column.names[0].isdecimal()


def _present(columns: Mapping[str, Column], names: set[str]) -> dict[str, Column]:
    return {
        field: attrs.evolve(column, names=found)
        for field, column in columns.items()
        if (found := tuple(name for name in column.names if name in names))
    }
