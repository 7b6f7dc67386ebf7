"""Charts of load: the processors and the memory of masters, and the requests of each load."""

from collections.abc import Iterator, Sequence
from typing import Final

from kactors.cluster.topology import Machine
from kactors.scenario.report.axis import Axis
from kactors.scenario.report.charts import areas
from kactors.scenario.report.markup import heading, key, plot, rect, row, tag, text_at
from kactors.scenario.report.series import Stretch, latency_row, requests_row
from kactors.scenario.runner.timeline import Timeline

_HEIGHT: Final = 48
#: Share of a master's cores or memory from which a run without a load gets these charts.
_NOTABLE_SHARE: Final = 0.5


def load_rows(
    axis: Axis, stretches: Sequence[Stretch], timeline: Timeline, machine: Machine
) -> Iterator[str]:
    """Yield the rows of all masters and loads; none if the masters were nearly idle."""
    loads = list(dict.fromkeys(name for stretch in stretches for name in stretch.load))
    highest = max(
        (
            max(usage.cpu, usage.memory_gib / machine.memory_gib)
            for stretch in stretches
            if stretch.end_s > 0
            for usage in stretch.masters.values()
        ),
        default=0.0,
    )
    if not loads and highest < _NOTABLE_SHARE:
        return
    ends = [axis.x(stretch.end_s) for stretch in stretches]
    yield heading("Load")
    for master in stretches[-1].masters:
        usages = [stretch.masters[master] for stretch in stretches]
        cpu = areas(ends, [("area pending", [usage.cpu for usage in usages])], 1.0, _HEIGHT)
        cores = f"{machine.cores:g} {'core' if machine.cores == 1 else 'cores'}"
        yield row(f"CPU of {master}", plot(_HEIGHT, cpu, [text_at(0, 0, cores, "tick")]))
        sizes = [usage.memory_gib for usage in usages]
        memory = areas(ends, [("area running", sizes)], machine.memory_gib, _HEIGHT)
        kills = [
            rect(axis.x(kill.begin_s), axis.x(kill.begin_s), 0, _HEIGHT, "finding", kill.text)
            for kill in timeline.overloads
            if kill.host == master and kill.kind == "memory"
        ]
        limit = text_at(0, 0, f"{machine.memory_gib:g} GiB", "tick")
        legend = tag("div", key("finding", "killed"), class_="keys") if kills else ""
        yield row(f"memory of {master}", plot(_HEIGHT, memory + kills, [limit]), details=legend)
    for name in loads:
        samples = [stretch.load.get(name) for stretch in stretches]
        yield latency_row(f"latency of {name}", ends, samples)
        yield requests_row(f"requests of {name}", ends, stretches, samples)
