"""Reads traces in CSV as people and spreadsheets save them."""

import csv
import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from functools import partial
from itertools import chain, islice
from math import ceil
from typing import Final, TypeVar
from unicodedata import normalize

from kactors.bench.traces import cells
from kactors.bench.traces.events import (
    GPU,
    GPU_MODEL,
    ROUNDED_UP,
    SECOND,
    START,
    WHOLE_GANG,
    Amounts,
    Event,
    NodeChange,
    Notes,
    PodArrival,
    TraceError,
    make_node,
    make_pod,
    pod_spec,
)
from kactors.bench.traces.layouts import Layout, implied_header, layout_of, normal_name

T = TypeVar("T")

_DELIMITERS: Final = (",", ";", "\t", "|", " ")
#: The header is looked for in this many lines.
_HEADER_LINES: Final = 50
#: These cells say that there was a value, which is not known.
_UNKNOWN: Final = frozenset({"nan", "na", "n/a", "#n/a"})
_EMPTY: Final = _UNKNOWN | frozenset({"", "-", "null", "none", "<none>", "\\n"})
_TOTALS: Final = frozenset({"total", "totals", "grand total", "sum"})
#: The numbers that spreadsheets have for the days from 2009 to 2036, if they were seconds.
_DAY_NUMBERS: Final = range(40_000 * SECOND, 50_000 * SECOND)
_ACTIONS: Final = {
    "add_node": "put",
    "remove_node": "remove",
    "cordon": "cordon",
    "uncordon": "uncordon",
}
_REPLICAS_MAX: Final = 1_000_000
_PRIORITY_MAX: Final = 2**31 - 1
_PLAIN_CELL: Final = re.compile(r"[\w:-]*", re.ASCII)


def read_table(
    lines: Iterable[str], file: str, notes: Notes, priorities: Mapping[str, int]
) -> Iterator[Event]:
    """Yield the events of a CSV file, in the order of its rows.

    Args:
        priorities: the priorities for names in the priority column, in lowercase.

    Raises:
        TraceError: the file has no known header, or a row is invalid.
    """
    rest = iter(lines)
    head = list(islice(rest, _HEADER_LINES))
    skipped, delimiter, names, layout = _find_header(head, file, notes)
    notes.format = layout.title
    reader = csv.reader(chain(head[skipped:], rest), delimiter=delimiter, skipinitialspace=True)
    rows = _Rows(
        layout,
        names,
        notes,
        priorities,
        decimal_comma=delimiter == ";",
        day_first=cells.day_comes_first(" ".join(head[skipped:])),
    )
    line = skipped + 1
    try:
        rows.check_header()
        for row in reader:
            if reader.line_num + skipped > line and len(row) < len(names):
                raise ValueError("a quotation mark is not closed")  # noqa: TRY301 - gets its line below
            yield from rows.events(row, line)
            line = skipped + reader.line_num + 1
    except (ValueError, csv.Error) as problem:
        raise TraceError(f"{file}:{line}: {problem}") from None
    rows.check_times()


def _find_header(
    head: Sequence[str], file: str, notes: Notes
) -> tuple[int, str, list[str], Layout]:
    """Return the number of lines before the header, the delimiter, the names and the layout."""
    for index, text in enumerate(head):
        candidates = []
        for delimiter in _DELIMITERS:
            try:
                row = next(csv.reader([text], delimiter=delimiter, skipinitialspace=True), [])
            except csv.Error:
                continue
            names = [normal_name(name) for name in implied_header(row) or row]
            layout = layout_of(names)
            # A title may mention some columns, so most words between spaces must be known.
            if layout and (delimiter != " " or 2 * len(layout.columns) > len(names)):
                candidates.append((delimiter, names, layout))
        if candidates and not (text.startswith("# ") and _has_header(head[index + 1 :], file)):
            for line, above in enumerate(head[:index], 1):
                if above.strip("\n\t ,;") and not above.startswith("sep="):
                    notes.add("a line above the header was ignored", line)
            return index, *max(candidates, key=lambda candidate: len(candidate[2].columns))
    raise TraceError(
        f"{file}:1: this is not a known trace format. A CSV file needs a header with columns such "
        "as arrival, duration, cpu and memory; see docs/guides/scheduler_traces.md for all "
        "formats"
    )


def _has_header(lines: Sequence[str], file: str) -> bool:
    try:
        _find_header(lines, file, Notes(file))
    except TraceError:
        return False
    return True


class _Rows:
    """Converts the rows of one file to events; methods raise `ValueError` for invalid ones."""

    def __init__(
        self,
        layout: Layout,
        names: Sequence[str],
        notes: Notes,
        priorities: Mapping[str, int],
        *,
        decimal_comma: bool,
        day_first: bool | None,
    ) -> None:
        self._day_first = day_first
        self._layout = layout
        self._names = names
        self._notes = notes
        self._priorities = {**layout.priorities, **priorities}
        self._decimal_comma = decimal_comma
        self._used = [
            (index, layout.columns[name])
            for index, name in enumerate(names)
            if name in layout.columns
        ]
        self._units = {column.field: column.unit for _, column in self._used}
        self._headers = {column.field: names[index] for index, column in self._used}
        self._resources = sorted(field for field in self._units if cells.resource_name(field))
        self._has_dates: bool | None = None
        self._day_numbers = True
        self._row: dict[str, str] = {}
        self._line = 0

    def check_header(self) -> None:
        """Report the columns that are ignored, and refuse two with the same meaning."""
        for index, column in self._used:
            others = [self._names[at] for at, other in self._used if other.field == column.field]
            if len(others) > 1:
                raise ValueError(
                    f"the columns {self._names[index]} and {others[-1]} mean the same: remove one"
                )
        ignored = [name for name in self._names if name and name not in self._layout.columns]
        if ignored:
            self._notes.add(f"these columns are ignored: {', '.join(ignored)}")
        if not self._layout.nodes and "arrival" not in self._units:
            self._notes.add("there is no column 'arrival', so all pods arrive at once")

    def check_times(self) -> None:
        """Warn, after the last row, if a spreadsheet seems to have written dates as numbers."""
        if self._day_numbers and self._has_dates is not None:
            self._notes.add(
                "the times are read as seconds, but look like a spreadsheet's dates: if they are, "
                "end the names of their columns with _days"
            )

    def events(self, row: Sequence[str], line: int) -> Iterable[Event]:
        """Return the events of a row."""
        texts = [text.strip() for text in row]
        if not any(texts) or self._is_header(texts):
            return ()
        if texts[0].startswith(("#", "```")) and texts[0].lower() not in _EMPTY:
            self._notes.add("a comment was ignored", line)
            return ()
        if texts[0].lower() in _TOTALS:
            self._notes.add("a row of totals was ignored", line)
            return ()
        if any(texts[len(self._names) :]):
            raise ValueError(
                f"this row has {len(texts)} cells, but the header has {len(self._names)}: put "
                "values that contain the delimiter in quotation marks"
            )
        if any(self._names[len(texts) :]):
            self._notes.add("a row is shorter than the header; its last cells count as empty", line)
        self._line = line
        self._row = {
            column.field: texts[index]
            for index, column in self._used
            if index < len(texts) and texts[index].lower() not in _EMPTY
        }
        for index, column in self._used if len(self._row) < len(self._used) else ():
            is_number = column.field in self._resources or column.field in {"duration", "priority"}
            if is_number and index < len(texts) and texts[index].lower() in _UNKNOWN:
                self._notes.add(
                    f"{texts[index]} in column {self._names[index]} counts as empty", line
                )
        for name in self._layout.required:
            if self._layout.columns[name].field not in self._row:
                self._notes.add(f"a row without {name} was ignored", line)
                return ()
        event = normal_name(self._row["event"]) if "event" in self._row else ""
        if event in _ACTIONS or (self._layout.nodes and not event):
            return self._nodes(_ACTIONS.get(event, "put"))
        if event not in {"", "pod"}:
            known = ", ".join(name.replace("_", "-") for name in _ACTIONS)
            raise ValueError(f"the event {self._row['event']!r} is unknown: write pod, {known}")
        return self._pods()

    def _is_header(self, texts: Sequence[str]) -> bool:
        """Return whether a row is the header, which joined files have several times."""
        index = self._used[-1][0]
        name = self._names[index]
        if index >= len(texts) or texts[index][:1].lower() != name[:1]:
            return False
        return [*map(normal_name, texts)] == self._names

    def _read(self, field: str, parse: Callable[[str], T]) -> T | None:
        text = self._row.get(field)
        try:
            return None if text is None else parse(text)
        except ValueError as problem:
            raise ValueError(f"column {self._headers[field]}: {problem}") from None

    def _numeric(self, field: str, parse: Callable[[str], T]) -> T | None:
        """Read a cell that a spreadsheet may have formatted as a number."""

        def parse_plain(text: str) -> T:
            if not _PLAIN_CELL.fullmatch(text):
                text = normalize("NFKC", text).removeprefix("'").replace("\u2212", "-")
                text = cells.plain_number(text, decimal_comma=self._decimal_comma)
            return parse(text)

        return self._read(field, parse_plain)

    def _moment(self, field: str) -> int | None:
        def parse(text: str) -> int:
            if self._day_first is not None:
                text = cells.year_first(text, day_first=self._day_first)
            at_ns = cells.moment(text, int(self._units[field] or SECOND))
            if self._has_dates not in {None, cells.is_date(text)}:
                raise ValueError(f"{text!r}: write all times as dates, or none")
            self._has_dates = cells.is_date(text)
            self._day_numbers &= at_ns in _DAY_NUMBERS and self._units[field] is None
            return at_ns

        return self._numeric(field, parse)

    def _count(self, field: str) -> int | None:
        return self._numeric(field, lambda text: cells.integer(text, 0, _REPLICAS_MAX))

    def _amounts(self) -> tuple[Amounts, int]:
        """Return the amounts, rounded up, and the thousandths of a single GPU that is shared."""
        amounts, share = [], 0
        for name in self._resources:
            exact = self._numeric(
                name, partial(cells.amount, resource=name, unit=self._units[name])
            )
            if exact is None:
                continue
            milli = self._numeric("gpu_milli", cells.number) if name == GPU else None
            is_shared = exact % 1 or (exact and 0 < (milli or 0) < 1000)
            if name == GPU and is_shared and exact <= 1:
                share = min(ceil(exact * (milli or 1000)), 999)
                self._notes.add(ROUNDED_UP, self._line)
            elif "/" in name and is_shared:
                self._notes.add(f"an amount of {name} is rounded up to a whole number", self._line)
            amounts.append((name, ceil(exact)))
        return tuple(amounts), share

    def _priority(self, text: str) -> int:
        if text.lower() in self._priorities:
            return self._priorities[text.lower()]
        if not text[0].isalpha():
            return cells.integer(text, -_PRIORITY_MAX - 1, _PRIORITY_MAX)
        if not self._layout.marks:
            raise ValueError(f"{text!r} is not a number: give it one with --priority {text}=NUMBER")
        self._notes.add(f"{text} counts as priority 0; --priority {text}=NUMBER sets another")
        return 0

    def _names_of_row(self, name: str) -> Iterable[str]:
        replicas = self._count("replicas")
        if replicas == 0:
            self._notes.add("a row with 0 replicas was ignored", self._line)
        if replicas is None or replicas == 1:
            return (name,)
        return (f"{name}-{number}" for number in range(replicas))

    def _nodes(self, action: str) -> Iterator[NodeChange]:
        given = self._row.get("node") or self._row.get("name")
        if given is None:
            raise ValueError("a node needs a name, in the column 'node' or 'name'")
        at_ns, (capacity, _) = self._moment("arrival"), self._amounts()
        if action == "put" and not capacity:
            raise ValueError(f"the node {given} has no resources: fill in cpu, memory or others")
        labels = dict(self._read("labels", cells.labels) or {})
        if "gpu_model" in self._row:
            labels[GPU_MODEL] = self._row["gpu_model"]
        for name in self._names_of_row(given):
            node = make_node(name, capacity, labels) if action == "put" else None
            yield NodeChange(START if at_ns is None else at_ns, name, action, node)

    def _times(self) -> tuple[int, int | None, int | None]:
        """Return the arrival, the duration and the lifetime of a pod."""
        at_ns = self._moment("arrival")
        if at_ns is None and "arrival" in self._units and not self._layout.marks:
            raise ValueError(f"column {self._headers['arrival']} is empty: fill in a time")
        unit_ns = int(self._units.get("duration") or SECOND)
        if self._row.get("duration", "").lower() in {"inf", "infinity", "forever"}:
            del self._row["duration"]
        duration_ns = self._numeric("duration", lambda text: cells.duration(text, unit_ns))
        scheduled_ns, end_ns, finish_ns = map(self._moment, ("scheduled", "end", "finish"))
        if at_ns is None:  # it existed before the trace began
            at_ns, scheduled_ns = 0, scheduled_ns or 0
        if scheduled_ns is not None and finish_ns is None:
            finish_ns, end_ns = end_ns, None
        if finish_ns is not None and duration_ns is None:
            duration_ns = finish_ns - (at_ns if scheduled_ns is None else scheduled_ns)
        lifetime_ns = None if end_ns is None else end_ns - at_ns
        if min(duration_ns or 0, lifetime_ns or 0) < 0:
            raise ValueError("this pod ends before it begins")
        if duration_ns is None and lifetime_ns is None:
            self._notes.add("a pod has no duration, and runs until the end", self._line)
        return at_ns, duration_ns, lifetime_ns

    def _pods(self) -> Iterator[PodArrival]:
        row, times, (requests, share) = self._row, self._times(), self._amounts()
        if "node" in row:
            self._notes.add("the node of a pod is ignored: the scheduler chooses it", self._line)
        if any(name == "pods" for name, _ in requests):
            raise ValueError("column pods is the capacity of a node: write 'replicas' for pods")
        selector = dict(self._read("node_selector", cells.labels) or {})
        if "gpu_model" in row:
            selector[GPU_MODEL] = row["gpu_model"]
        terms = tuple((key, tuple(values.split("|"))) for key, values in selector.items())
        spec = pod_spec(requests, self._numeric("priority", self._priority) or 0, terms)
        name, gang = row.get("name") or f"pod-{self._line}", row.get("gang", "")
        size = self._count("gang_size")
        if not gang and (size or (self._layout.gangs and (self._count("replicas") or 1) > 1)):
            gang, size = f"{name}-{self._line}", size or self._count("replicas")
        labels, namespace = self._read("labels", cells.labels), row.get("namespace", "default")
        for replica in self._names_of_row(name):
            pod = make_pod(replica, spec, namespace=namespace, labels=labels, gang=gang)
            yield PodArrival(times[0], pod, *times[1:], (size or WHOLE_GANG) if gang else 0, share)
