"""The columns of the CSV files that are known: our own, and those of Alibaba's GPU traces.

Source: github.com/alibaba/clusterdata, the README files of cluster-trace-gpu-v2020, -v2023, -v2025
and cluster-trace-v2026-spot-gpu.
"""

import re
from collections.abc import Mapping, Sequence
from decimal import Decimal
from typing import Final

import attrs

from kactors.bench.traces.cells import BYTE_UNITS, GIB, MIB, is_in_bytes, resource_name
from kactors.bench.traces.events import GPU
from kactors.plain_text import TIME_UNITS

TIMES: Final = ("arrival", "scheduled", "end", "duration")


@attrs.frozen
class Column:
    """The meaning of a column.

    Attributes:
        field: the name of a column of the plain layout, or that of a resource.
        unit: what a number without a unit stands for; None for the field's default.
    """

    field: str
    unit: Decimal | int | None = None


@attrs.frozen(kw_only=True)
class Layout:
    """A kind of CSV file.

    Attributes:
        marks: the columns by which it is recognized.
        columns: the meaning of the columns that are used.
        nodes: whether its rows are nodes.
        gangs: whether the pods of one row start together.
        priorities: the priorities for names in the priority column.
        required: columns without which a row is skipped, because the data set has such rows.
    """

    title: str
    marks: tuple[str, ...] = ()
    columns: Mapping[str, Column] = attrs.field(factory=dict)
    nodes: bool = False
    gangs: bool = False
    priorities: Mapping[str, int] = attrs.field(factory=dict)
    required: tuple[str, ...] = ()


def _columns(**fields: str | tuple[str, Decimal | int]) -> dict[str, Column]:
    return {
        name: Column(field) if isinstance(field, str) else Column(*field)
        for name, field in fields.items()
    }


PLAIN: Final = Layout(title="CSV")
_ALIBABA: Final = (
    Layout(
        title="Alibaba 2023, pods",
        marks=("cpu_milli", "num_gpu", "gpu_milli"),
        columns=_columns(
            name="name",
            cpu_milli=("cpu", 1),
            memory_mib=("memory", MIB),
            num_gpu=GPU,
            gpu_milli="gpu_milli",
            gpu_spec="gpu_model",
            qos="priority",
            creation_time="arrival",
            scheduled_time="scheduled",
            deletion_time="end",
        ),
    ),
    Layout(
        title="Alibaba 2023, nodes",
        marks=("sn", "cpu_milli", "memory_mib"),
        columns=_columns(
            sn="name", cpu_milli=("cpu", 1), memory_mib=("memory", MIB), gpu=GPU, model="gpu_model"
        ),
        nodes=True,
    ),
    Layout(
        title="Alibaba 2020, tasks",
        marks=("inst_num", "plan_cpu", "plan_mem"),
        columns=_columns(
            job_name="name",
            inst_num="replicas",
            start_time="arrival",
            end_time="finish",
            plan_cpu=("cpu", 10),
            plan_mem=("memory", GIB),
            plan_gpu=(GPU, Decimal("0.01")),
        ),
        required=("start_time", "plan_cpu", "inst_num"),
    ),
    Layout(
        title="Alibaba 2020, machines",
        marks=("cap_cpu", "cap_mem"),
        columns=_columns(
            machine="name",
            gpu_type="gpu_model",
            cap_cpu="cpu",
            cap_mem=("memory", GIB),
            cap_gpu=GPU,
        ),
        nodes=True,
    ),
    Layout(
        title="Alibaba 2025, instances",
        marks=("instance_sn", "cpu_request"),
        columns=_columns(
            instance_sn="name",
            cpu_request="cpu",
            gpu_request=GPU,
            memory_request=("memory", GIB),
            creation_time="arrival",
            scheduled_time="scheduled",
            deletion_time="end",
        ),
    ),
    Layout(
        title="Alibaba 2026, jobs",
        marks=("worker_num", "submit_time", "job_type"),
        columns=_columns(
            job_name="name",
            gpu_model="gpu_model",
            cpu_request="cpu",
            gpu_request=GPU,
            worker_num="replicas",
            submit_time="arrival",
            duration="duration",
            job_type="priority",
        ),
        gangs=True,
        priorities={"hp": 1, "spot": 0},
    ),
    Layout(
        title="Alibaba 2026, nodes",
        marks=("gpu_capacity_num", "cpu_num"),
        columns=_columns(
            node_name="name", gpu_model="gpu_model", gpu_capacity_num=GPU, cpu_num="cpu"
        ),
        nodes=True,
    ),
)

#: The files of 2020 have no header. These are their columns, and patterns of their rows.
_HEADERLESS: Final = {
    "job_name task_name inst_num status start_time end_time plan_cpu plan_mem plan_gpu gpu_type": (
        re.compile(r"[0-9a-f]{24},[^,]*,[\d.]*,(Terminated|Failed|Running|Waiting)(,[^,]*){6}")
    ),
    "machine gpu_type cap_cpu cap_mem cap_gpu": re.compile(r"[0-9a-f]{24},\w+(,[\d.]+){3}"),
}

#: The fields of the plain layout, each with the other names that its column may have.
_NAMES: Final = {
    "name": "pod pod_name job job_name id job_id",
    "node": "node_name",
    "namespace": "",
    "event": "",
    "arrival": "arrival_time time timestamp submit submit_time creation_time created",
    "scheduled": "scheduled_time",
    "end": "deletion_time deleted",
    "finish": "finish_time end_time",
    "duration": "runtime run_time",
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
_FIELDS: Final = {
    name: field for field, others in _NAMES.items() for name in (field, *others.split())
}


def normal_name(header: str) -> str:
    """Return the name of a column in one spelling.

    Example:
        >>> [normal_name(text) for text in (" Memory (GiB) ", "gangSize", "example.com/my-fpga")]
        ['memory_gib', 'gang_size', 'example.com/my-fpga']
    """
    header = header.strip()
    if resource_name(header) == header:
        return header
    if resource_name(header.lower()) == header.lower():
        return header.lower()
    header = re.sub(r"(?<=[a-z]{2})(?=[A-Z])", "_", header)
    return "_".join(re.findall(r"[^\W_]+", header.lower()))


def implied_header(cells: Sequence[str]) -> list[str] | None:
    """Return the header for the first row of a known file that has none."""
    line = ",".join(cells)
    return next((names.split() for names, row in _HEADERLESS.items() if row.fullmatch(line)), None)


def layout_of(names: Sequence[str]) -> Layout | None:
    """Return the layout of a header with normal names; None if it is not a header."""
    for layout in _ALIBABA:
        if all(mark in names for mark in layout.marks):
            return layout
    columns = {name: column for name in names if (column := _plain_column(name))}
    fields = {column.field for column in columns.values()}
    if len(fields) < 2:
        return None
    nodes = "node" in fields and not fields & {"name", "duration", "event"}
    return attrs.evolve(PLAIN, columns=columns, nodes=nodes)


def _plain_column(name: str) -> Column | None:
    """Return the meaning of a name, which may end with a unit."""
    if field := _FIELDS.get(name) or resource_name(name):
        return Column(field)
    stem, _, unit = name.rpartition("_")
    field = _FIELDS.get(stem, "")
    units: Mapping[str, Decimal | int] = {}
    if field in {*TIMES, "finish"}:
        units = {**TIME_UNITS, "utc": TIME_UNITS["s"]}
    elif is_in_bytes(field):
        units = BYTE_UNITS
    elif field == "cpu":
        units = {"m": 1, "milli": 1, "millicores": 1, "cores": 1000}
    elif field == GPU:
        units = {"milli": Decimal("0.001"), "count": 1}
    return Column(field, units[unit]) if unit in units else None
