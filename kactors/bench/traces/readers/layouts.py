"""The meaning of the columns of a table: fields, units, and the names that need no mapping."""

import re
from collections.abc import Iterator, Mapping, Sequence
from decimal import Decimal
from typing import Final

import attrs

from kactors.bench.traces.cells import BYTE_UNITS, is_in_bytes, resource_name
from kactors.bench.traces.events import GPU
from kactors.console.durations import TIME_UNITS

TIMES: Final = ("arrival", "scheduled", "end", "finish", "duration", "wait")
#: A table with one of these fields is not a list of nodes.
POD_FIELDS: Final = frozenset(
    {"name", "event", "duration", "scheduled", "finish", "end", "workers", "gang", "priority"}
)
#: Each field, with the other names that its column may have without a mapping.
_NAMES: Final = {
    "name": "pod pod_name job job_name id job_id",
    "node": "node_name",
    "namespace": "",
    "team": "",
    "event": "",
    "arrival": "arrival_time time timestamp submit submit_time creation_time created",
    "scheduled": "scheduled_time",
    "end": "deletion_time deleted",
    "finish": "finish_time end_time",
    "duration": "runtime run_time",
    "wait": "wait_time",
    "priority": "",
    "replicas": "count",
    "gang": "pod_group",
    "gang_size": "min_count",
    "labels": "",
    "node_selector": "",
    "gpu_model": "",
    "cpu": "cpus cpu_request cores",
    "memory": "mem memory_request ram",
    GPU: "gpu gpus num_gpu num_gpus gpu_request",
    "ephemeral-storage": "ephemeral_storage",
    "pods": "max_pods",
}
_PLAIN_FIELDS: Final = {
    name: field for field, others in _NAMES.items() for name in (field, *others.split())
}
#: The last three need a mapping, because they change the meaning of other columns.
FIELDS: Final = (*_NAMES, "workers", "gpu_share", "job")
#: The built-in tables whose rows are replayed with Kubernetes' limits.
_OF_KUBERNETES: Final = ("alibaba-2023", "alibaba-2025")


@attrs.frozen
class Column:
    """The mapping of one field to columns, with their unit and scope.

    Attributes:
        names: the columns, of which the first one with a value counts.
        unit: what a number without a unit stands for; None for the field's default.
        per: whether an amount is that of one ``pod``, of the whole ``job``, or of one ``cpu``;
            empty if the mapping does not say, which counts as ``pod``.
    """

    names: tuple[str, ...]
    unit: Decimal | int | None = None
    per: str = ""


@attrs.frozen(kw_only=True)
class Layout:
    """A kind of table; docs/reference/trace_formats.md describes the attributes that users can set.

    Attributes:
        columns: the columns of the fields that are used.
        nodes: whether its rows are nodes.
        header: the names of the columns of a file that has none.
        missing: the values that count as empty, by column; ``*`` stands for all columns.
        identity: the columns that tell apart the jobs that are submitted at one time.
        family: the name of a built-in format, which may have several kinds of files.
        marks: the columns by which a built-in layout is recognized.
        pattern: matches its rows, with commas and plain numbers, if its files have no header.
        converter: the name of the `Converter` that prepares its rows.
        reads: the columns that the converter uses.
    """

    title: str
    columns: Mapping[str, Column] = attrs.field(factory=dict)
    nodes: bool = False
    files: str = "*"
    header: tuple[str, ...] = ()
    ignore: tuple[str, ...] = ()
    missing: Mapping[str, tuple[str, ...]] = attrs.field(factory=dict)
    require: tuple[str, ...] = ()
    skip: Mapping[str, tuple[str, ...]] = attrs.field(factory=dict)
    priorities: Mapping[str, int] = attrs.field(factory=dict)
    identity: tuple[str, ...] = ()
    family: str = ""
    marks: tuple[str, ...] = ()
    pattern: str = ""
    converter: str = ""
    reads: tuple[str, ...] = ()

    @property
    def is_batch(self) -> bool:
        """Whether its rows are the jobs of a batch system."""
        if self.family:
            return not self.nodes and self.family not in _OF_KUBERNETES
        return "workers" in self.columns or any(
            column.per == "job" for column in self.columns.values()
        )

    def used(self) -> Iterator[str]:
        """Yield the names of the columns whose values are read."""
        for column in self.columns.values():
            yield from column.names
        yield from (*self.skip, *self.reads, *self.identity)


def normal_name(header: str) -> str:
    """Return the name of a column in one spelling.

    Example:
        >>> [normal_name(text) for text in (" Memory (GiB) ", "gangSize", "example.com/my-fpga")]
        ['memory_gib', 'gang_size', 'example.com/my-fpga']
    """
    header = header.strip()
    for spelling in (header, header.lower()):
        if resource_name(spelling) == spelling:
            return spelling
    header = re.sub(r"(?<=[a-z]{2})(?=[A-Z])", "_", header)
    return "_".join(re.findall(r"[^\W_]+", header.lower()))


def respelled(names: Sequence[str], known: Sequence[str]) -> list[str]:
    """Return names in the spelling of known ones that differ only in their underscores."""
    spellings = {name.replace("_", ""): name for name in known}
    return [name if name in known else spellings.get(name.replace("_", ""), name) for name in names]


def units_of(field: str) -> Mapping[str, Decimal | int]:
    """Return the units of a field by their names; the default has the empty name."""
    if field in TIMES:
        return {"": TIME_UNITS["s"], **TIME_UNITS, "utc": TIME_UNITS["s"]}
    if is_in_bytes(field):
        return {"": 1, **BYTE_UNITS}
    if field == "cpu":
        return {"": 1000, "cores": 1000, "millicores": 1, "m": 1, "milli": 1, "percent": 10}
    if field == "gpu_share" or resource_name(field):
        return {"": 1, "count": 1, "milli": Decimal("0.001"), "percent": Decimal("0.01")}
    return {}


def plain_field(name: str) -> tuple[str, Column] | None:
    """Return the meaning that a name has without a mapping; it may end with a unit."""
    if field := _PLAIN_FIELDS.get(name) or resource_name(name):
        return field, Column((name,))
    stem, _, unit = name.rpartition("_")
    field = _PLAIN_FIELDS.get(stem, "")
    # A column such as cpu_percent usually holds a measurement, not a request.
    if unit in units_of(field) and unit not in {"", "percent"}:
        return field, Column((name,), units_of(field)[unit])
    return None
