"""Converts the rows of a table to events, as its layout says."""

import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from decimal import Decimal
from fnmatch import fnmatchcase
from functools import partial
from math import ceil
from typing import Final
from unicodedata import normalize

from kactors.api.objects import Object
from kactors.bench.notices import assumption, distortion, needless
from kactors.bench.traces import cells
from kactors.bench.traces.events import (
    GPU,
    GPU_MODEL,
    NODES_MAX,
    ROUNDED_UP,
    SECOND,
    START,
    WHOLE_GANG,
    Amounts,
    NodeChange,
    Notes,
    PodArrival,
    make_node,
    make_pod,
    pod_spec,
)
from kactors.bench.traces.readers.converters import NOTES, ROWS, SHIFT, Row
from kactors.bench.traces.readers.formats import built_in_layouts
from kactors.bench.traces.readers.jobs import PODS_MAX
from kactors.bench.traces.readers.layouts import Layout, normal_name
from kactors.bench.traces.submissions import Entry, Origin, Submission
from kactors.evidence.notice import Notice

#: These cells say that there was a value, which is not known.
_UNKNOWN: Final = frozenset({"nan", "na", "n/a", "#n/a"})
_EMPTY: Final = _UNKNOWN | frozenset({"", "-", "null", "none", "<none>", "\\n"})
#: The numbers that spreadsheets have for the days from 2009 to 2036, if they were seconds.
_DAY_NUMBERS: Final = range(40_000 * SECOND, 50_000 * SECOND)
_ACTIONS: Final = {
    "add_node": "put",
    "remove_node": "remove",
    "cordon": "cordon",
    "uncordon": "uncordon",
}
#: The formats that state the nodes of a job, rather than processes that may share a node.
_COUNTING_NODES: Final = frozenset({"sacct", "helios", "acme", "philly"})
_SHORTENED_TEAM: Final = distortion(
    "shortened-team",
    "the name of a team ends with +, so sacct may have cut it off, and teams whose names begin "
    "alike count as one: run sacct with --parsable2, or widen the column, as in Account%40",
)
_INVALID_WAIT: Final = needless(
    "invalid-wait",
    "a recorded wait is negative or not a time, and counts as unknown; check the column's values",
)
_DECIMALS: Final = (
    "a separator before three digits counts as a decimal one, and not as thousands; if it "
    "separates thousands, remove it from the file"
)
_PLAIN_CELL: Final = re.compile(r"[\w:-]*", re.ASCII)


class Rows:
    """Converts the rows of one table to events; methods raise `ValueError` for invalid ones.

    Args:
        priorities: the priorities for names in the priority column, in lowercase.
        decimal_comma, day_first, is_spaced: how the file writes numbers, dates and columns.

    Attributes:
        priority_names: the keys of ``priorities`` that rows have had.
    """

    def __init__(
        self,
        layout: Layout,
        notes: Notes,
        priorities: Mapping[str, int],
        *,
        decimal_comma: bool = False,
        day_first: bool | None = None,
        is_spaced: bool = False,
    ) -> None:
        self._may_be_cut_off = is_spaced and layout.family == "sacct"
        self._day_first = day_first
        self._layout = layout
        self._notes = notes
        self._priorities = {**layout.priorities, **priorities}
        self.priority_names: set[str] = set()
        self._never_preempts = (
            bool(layout.family)
            and layout.is_batch
            and "priority" in layout.columns.keys() - built_in_layouts()[layout.title].columns
        )
        if self._never_preempts:
            text = (
                "the priorities of batch jobs order the queue, and do not preempt, so expect no "
                "evictions; this needs no action"
            )
            notes.assume("no-preemption", text)
        self._decimal_comma = decimal_comma
        self._units = {field: column.unit for field, column in layout.columns.items()}
        self._headers = {
            field: " or ".join(column.names) for field, column in layout.columns.items()
        }
        self._resources = sorted(field for field in self._units if cells.resource_name(field))
        self._per = {name: layout.columns[name].per for name in self._resources}
        # An amount for each CPU belongs to whatever the CPUs belong to.
        self._totals = [
            name
            for name, per in self._per.items()
            if (self._per.get("cpu") if per == "cpu" else per) == "job"
        ]
        self._sources = [
            (field, name, self._missing(name))
            for field, column in layout.columns.items()
            for name in reversed(column.names)
        ]
        self._has_dates: bool | None = None
        self._day_numbers = True
        self._has_pods = False
        self._row: dict[str, str] = {}
        self._line = self._rows = 0
        self._row_notes: list[Notice] = []

    def _missing(self, name: str) -> frozenset[str]:
        texts = [*self._layout.missing.get("*", ()), *self._layout.missing.get(name, ())]
        return _EMPTY | {text + zeros for text in texts for zeros in ("", ".0", ".00", ",0", ",00")}

    def finish(self) -> None:
        """Report, after the last row, what concerns the whole table."""
        if self._has_pods and not self._resources:
            raise ValueError(
                "no column holds a request, so no pod requests anything: name one, as in "
                "--column cpu=COLUMN or --column gpu=COLUMN"
            )
        if self._has_pods and "arrival" not in self._units:
            text = (
                "there is no column 'arrival', so all pods arrive at once: if another column has "
                "the times, add --column arrival=COLUMN"
            )
            self._notes.assume("no-arrival", text)
        is_own = not self._layout.family
        if is_own and "workers" in self._units and not all(self._per.values()):
            text = (
                "amounts count for each worker, unless they are marked with :per-job; if a "
                "column has a job's total, give it as in --column cpu=COLUMN:per-job"
            )
            self._notes.assume("per-worker", text)
        if self._day_numbers and self._has_dates is not None:
            if not is_own:
                raise ValueError(
                    "a spreadsheet seems to have turned the dates into numbers: use the original"
                )
            raise ValueError(
                "the times may be seconds or a spreadsheet's dates: end the names of their columns "
                "with _s or _days"
            )

    def events(self, row: Row, line: int) -> Iterable[Entry]:
        """Return the events of a row."""
        self._line, self._rows, self._row = line, int(row.get(ROWS, 1)), {}
        for name, patterns in self._layout.skip.items():
            for pattern in patterns:
                if fnmatchcase(row.get(name, "").lower(), pattern):
                    message = (
                        f"a row whose {name} is {pattern} was ignored; this needs no action "
                        "unless such rows are jobs to replay"
                    )
                    self._skip(f"{name}={pattern}", message)
                    return ()
        notes = (note.partition(": ") for note in row.get(NOTES, "").splitlines())
        self._row_notes = [assumption(topic, text) for topic, _, text in notes]
        for field, name, missing in self._sources:
            text = row.get(name, "")
            if text.lower() not in missing:
                self._row[field] = text
            elif text.lower() in _UNKNOWN and field in {*self._resources, "duration", "priority"}:
                self._assume(
                    f"empty-{field}",
                    f"{text} in column {name} counts as empty; fill in the value if it matters",
                )
        for field in self._layout.require:
            if field not in self._row:
                message = (
                    f"a row without {self._headers.get(field, field)} was ignored; fill in the "
                    "value to have it replayed"
                )
                self._notes.lose(f"no-{field}", message, line, self._rows)
                return ()
        for field, name, _ in self._sources:
            is_marked = row.get(name, "").lower() not in _EMPTY  # as missing, by a value such as -1
            if is_marked and field not in self._row and field in self._resources:
                self._assume(
                    f"no-{field}",
                    f"{row[name]} in column {name} counts as no {field}; fill in the value if it "
                    "matters",
                )
        event = normal_name(self._row["event"]) if "event" in self._row else ""
        if event in _ACTIONS or (self._layout.nodes and not event):
            return self._nodes(_ACTIONS.get(event, "put"))
        if event not in {"", "pod"}:
            known = ", ".join(name.replace("_", "-") for name in _ACTIONS)
            raise ValueError(f"the event {self._row['event']!r} is unknown: write pod, {known}")
        return self._pods(row)

    def _skip(self, topic: str, text: str) -> None:
        self._notes.skip(topic, text, self._line, self._rows)

    def _assume(self, topic: str, text: str) -> None:
        self._row_notes.append(assumption(topic, text))

    def _read[T](self, field: str, parse: Callable[[str], T]) -> T | None:
        text = self._row.get(field)
        try:
            return None if text is None else parse(text)
        except ValueError as problem:
            raise ValueError(f"column {self._headers[field]}: {problem}") from None

    def _numeric[T](self, field: str, parse: Callable[[str], T]) -> T | None:
        """Read a cell that a spreadsheet may have formatted as a number."""
        if field not in self._row:
            return None

        def parse_plain(text: str) -> T:
            if not _PLAIN_CELL.fullmatch(text):
                text = normalize("NFKC", text).removeprefix("'").replace("\u2212", "-")
                if self._decimal_comma and cells.AMBIGUOUS.fullmatch(text):
                    note = f"column {self._headers[field]}: {_DECIMALS}"
                    self._assume(f"decimals-of-{field}", note)
                text = cells.plain_number(text, decimal_comma=self._decimal_comma)
            return parse(text)

        return self._read(field, parse_plain)

    def _moment(self, field: str) -> int | None:
        def parse(text: str) -> int:
            if self._day_first is not None:
                text = cells.year_first(text, day_first=self._day_first)
            at_ns = cells.moment(text, self._units[field] or SECOND)
            is_date = cells.is_date(text)
            if self._has_dates not in {None, is_date}:
                raise ValueError(f"{text!r}: write all times as dates, or none")
            self._has_dates = is_date
            self._day_numbers &= at_ns in _DAY_NUMBERS and self._units[field] is None
            return at_ns

        return self._numeric(field, parse)

    def _count(self, field: str) -> int | None:
        return self._numeric(field, lambda text: cells.integer(text, 0, PODS_MAX))

    def _amount(self, resource: str, text: str) -> Decimal:
        # A cell that repeats the unit in its column's name has the column's unit, which for a name
        # such as mem_GB may be GiB.
        unit, suffix = self._units[resource], self._headers[resource].rpartition("_")[2].lower()
        if unit is not None and suffix in cells.BYTE_UNITS and text.lower().endswith(suffix):
            text = text[: -len(suffix)]
        return cells.amount(text, resource, unit)

    def _exact_amounts(self) -> dict[str, Decimal]:
        amounts = {}
        for name in self._resources:
            exact = self._numeric(name, partial(self._amount, name))
            if exact is not None:
                amounts[name] = exact
        for name, per in self._per.items():
            if per == "cpu" and name in amounts:
                if "cpu" not in amounts:
                    raise ValueError(f"{name} is given for each CPU, but the CPUs are missing")
                amounts[name] = cells.bounded(amounts[name] * amounts["cpu"] / 1000, name)
        return amounts

    def _rounded(self, amounts: Mapping[str, Decimal]) -> Amounts:
        for name, exact in amounts.items():
            if "/" in name and exact % 1:
                text = (
                    f"an amount of {name} is rounded up to a whole number, as Kubernetes "
                    "allocates no fractions of it; for finer amounts, use a smaller unit"
                )
                self._assume(f"rounded-{name}", text)
        return tuple((name, ceil(exact)) for name, exact in amounts.items())

    def _requests(self, count: int) -> tuple[Amounts, int]:
        """Return the amounts of a row of pods, and the thousandths of a GPU that each one needs."""
        amounts, share = self._exact_amounts(), 0
        if any(name == "pods" for name in amounts):
            raise ValueError("column pods is the capacity of a node: write 'replicas' for pods")
        gpus = amounts.get(GPU, Decimal(0))
        unit = self._units.get("gpu_share")
        part = self._numeric("gpu_share", partial(cells.amount, resource=GPU, unit=unit))
        if part and gpus and part > 1:
            raise ValueError(
                f"column {self._headers['gpu_share']}: this is more than one GPU: give its unit, "
                "such as milli or percent"
            )
        if part and part < 1 < gpus:
            self._assume(
                "several-gpu-shares",
                "shares of several GPUs count as whole ones, so expect a higher demand for GPUs; "
                "this needs no action",
            )
        per_pod = gpus / count if GPU in self._totals and gpus % 1 else gpus
        if 0 < per_pod <= 1 and (per_pod < 1 or (part or 1) < 1):
            share = min(ceil(per_pod * (part or 1) * 1000), 999)
            amounts[GPU] = Decimal(count if GPU in self._totals else 1)
            self._row_notes.append(ROUNDED_UP)
        return self._rounded(amounts), share

    def _priority(self, text: str) -> int:
        if text.lower() in self._priorities:
            self.priority_names.add(text.lower())
            return self._priorities[text.lower()]
        if not text[0].isalpha():
            return cells.priority(text)
        if not self._layout.family:
            raise ValueError(f"{text!r} is not a number: give it one with --priority {text}=NUMBER")
        note = f"{text} counts as priority 0; --priority {text}=NUMBER sets another"
        self._assume(f"priority-{text}", note)
        return 0

    def _names(self, name: str, count: int | None) -> Sequence[str]:
        if count == 0:
            self._skip("no-replicas", "a row with 0 replicas was ignored; this needs no action")
        if count is None or count == 1:
            return (name,)
        return [f"{name}-{number}" for number in range(count)]

    def _nodes(self, action: str) -> Iterator[NodeChange]:
        given = self._row.get("node") or self._row.get("name")
        if given is None:
            raise ValueError("a node needs a name, in the column 'node' or 'name'")
        at_ns, capacity = self._moment("arrival"), self._rounded(self._exact_amounts())
        if action == "put" and not capacity:
            raise ValueError(f"the node {given} has no resources: fill in cpu, memory or others")
        labels = dict(self._read("labels", cells.labels) or {})
        if "gpu_model" in self._row:
            labels[GPU_MODEL] = self._row["gpu_model"]
        for note in self._row_notes:
            self._notes.add(note, self._line)
        count = self._count("replicas")
        if (count or 0) > NODES_MAX:
            raise ValueError(f"{count:,} nodes are too many: the limit is {NODES_MAX:,}")
        for number, name in enumerate(self._names(given, count)):
            node = make_node(name, capacity, labels) if action == "put" else None
            rows = 0 if number else self._rows
            yield NodeChange(START if at_ns is None else at_ns, name, action, node, rows)

    def _wait(self, at_ns: int | None, start_ns: int | None) -> int | None:
        """Return the recorded wait. An invalid one is no error, as a replay can do without."""
        wait_ns = None if at_ns is None or start_ns is None else start_ns - at_ns
        # A converter leaves the wait empty if its times do not give it.
        if "wait" in (self._units if self._layout.converter else self._row):
            try:
                unit_ns = self._units["wait"] or SECOND
                wait_ns = self._numeric("wait", lambda text: cells.duration(text, unit_ns))
            except ValueError:
                wait_ns = -1
        if wait_ns is not None and wait_ns < 0:
            self._row_notes.append(_INVALID_WAIT)
            return None
        return wait_ns

    def _times(self) -> tuple[int, int | None, int | None, int | None]:
        """Return the arrival, the recorded wait, the duration and the lifetime of a pod."""
        at_ns = self._moment("arrival")
        if at_ns is None and "arrival" in self._units and not self._layout.family:
            raise ValueError(f"column {self._headers['arrival']} is empty: fill in a time")
        unit_ns = self._units.get("duration") or SECOND
        if self._row.get("duration", "").lower() in {"inf", "infinity", "forever"}:
            del self._row["duration"]
        duration_ns = self._numeric("duration", lambda text: cells.duration(text, unit_ns))
        try:
            scheduled_ns = self._moment("scheduled")
        except ValueError:
            if not self._layout.family or self._units.keys() & {"end", "finish"}:
                raise
            scheduled_ns = None  # it would give only the recorded wait
            self._row_notes.append(_INVALID_WAIT)
        end_ns, finish_ns = map(self._moment, ("end", "finish"))
        wait_ns = self._wait(at_ns, scheduled_ns)
        if at_ns is None:  # it existed before the trace began
            at_ns, scheduled_ns = 0, scheduled_ns or 0
        if scheduled_ns is not None and finish_ns is None:
            finish_ns, end_ns = end_ns, None
        if finish_ns is not None and duration_ns is None:
            duration_ns = finish_ns - (
                at_ns + (wait_ns or 0) if scheduled_ns is None else scheduled_ns
            )
        lifetime_ns = None if end_ns is None else end_ns - at_ns
        if duration_ns is None and lifetime_ns is None:
            self._assume(
                "no-end", "a pod has no duration, and runs until the end; give it one to let it end"
            )
        return at_ns, wait_ns, duration_ns, lifetime_ns

    def _pods(self, given: Row) -> Iterator[Submission]:
        self._has_pods = True
        row, (at_ns, wait_ns, *ends) = self._row, self._times()
        if any(end is not None and end < 0 for end in ends):
            if not self._layout.family:
                raise ValueError("this pod ends before it begins")
            # Users cannot correct a published trace.
            text = "a job that ends before it begins was ignored; correct its times"
            self._notes.lose("ends-too-early", text, self._line, self._rows)
            return
        if "node" in row:
            text = (
                "the node of a pod is ignored: the scheduler chooses it; use a node selector for "
                "a pod that must stay there"
            )
            self._row_notes.append(needless("node-of-pod", text))
        name, workers = row.get("name") or f"pod-{self._line}", self._count("workers")
        if self._totals and not workers:
            workers = None
        count = self._count("replicas") if workers is None else workers
        gang, size = row.get("gang", ""), self._count("gang_size")
        if gang or (workers or 1) > 1:
            size = size or WHOLE_GANG
        requests, share = self._requests(count or 1)
        labels, namespace = self._read("labels", cells.labels), row.get("namespace", "default")
        pod = make_pod(name, self._spec(requests), namespace=namespace, labels=labels, gang=gang)
        if self._may_be_cut_off and row.get("team", "").endswith("+"):
            self._row_notes.append(_SHORTENED_TEAM)
        if count == 0:
            self._skip("no-replicas", "a row with 0 replicas was ignored; this needs no action")
            return
        if count is None:
            count = 0 if self._totals and not size else 1
        at_ns += int(given.get(SHIFT, 0)) * SECOND
        job = f"{namespace}/{row['job']}" if "job" in row else ""
        apart = bool(size) and workers != 1 and self._layout.family in _COUNTING_NODES
        arrival = PodArrival(at_ns, pod, ends[0], ends[1], size or 0, share, job, 1, wait_ns, apart)
        arrival = arrival._replace(team=row["team"]) if "team" in row else arrival
        yield Submission(arrival, self._origin(given), count, requests, tuple(self._totals))

    def _origin(self, given: Row) -> Origin:
        names, family = self._layout.identity, self._layout.family
        values = [given[name] for name in names if name in given]
        identity: tuple[str, ...] = ()
        # A part of an identity, such as the name of a task without its job, is shared by others.
        is_whole = len(values) == len(names) or family == "sacct"
        if values and is_whole and values[0].lower() not in _EMPTY:
            identity = (family or ",".join(names), *values)
        is_named, notes = "name" in self._row, tuple(self._row_notes)
        return Origin(self._notes.index, self._line, identity, is_named, notes, self._rows)

    def _spec(self, requests: Amounts) -> Object:
        selector = dict(self._read("node_selector", cells.labels) or {})
        if "gpu_model" in self._row:
            selector[GPU_MODEL] = self._row["gpu_model"]
        terms = tuple((key, tuple(values.split("|"))) for key, values in selector.items())
        priority = self._numeric("priority", self._priority) or 0
        spec = pod_spec(requests, priority, terms)
        # The priority 0 gets no PriorityClass, without which an API server refuses this policy.
        return {**spec, "preemptionPolicy": "Never"} if priority and self._never_preempts else spec
