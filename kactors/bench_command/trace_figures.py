"""The figures of replayed traces, as a table for the terminal, for reports, and as CSV."""

import csv
import io
from collections.abc import Iterator
from typing import Final, NamedTuple

from kactors.bench.traces.comparing import Comparison, Result
from kactors.bench.traces.events import SECOND
from kactors.bench.traces.summaries import PERCENTILES

#: Tables show this many priorities, the highest ones; JSON and CSV have all.
_PRIORITIES_SHOWN: Final = 8
#: A replay that lasts this many times as long as its arrivals mostly shows a cluster that empties.
_TAIL_FACTOR: Final = 20
_STATISTICS: Final = ("mean", *(f"p{percent}" for percent in PERCENTILES), "max")
_TIME_UNITS: Final = ((86400, "d"), (3600, "h"), (60, "min"), (1, "s"), (1e-3, "ms"), (1e-6, "µs"))


class Figure(NamedTuple):
    """The name of a figure; ``unit`` is ``s``, ``share``, ``bytes``, or empty for a number."""

    section: str
    name: str
    unit: str = ""


def _figures(result: Result, *, brief: bool) -> Iterator[tuple[Figure, float | None]]:
    pods, workload = result["pods"], "workload"
    yield Figure(workload, "pods arrived"), pods["arrived"]
    yield Figure(workload, "pods finished"), pods["finished"]
    yield Figure(workload, "pods deleted while waiting"), pods["withdrawn"]
    yield Figure(workload, "pods running at the end"), pods["running"]
    yield Figure(workload, "pods waiting at the end"), pods["pending"]
    yield Figure(workload, "pods never scheduled"), result["never_scheduled"]
    yield Figure(workload, "preemptions"), result["preemptions"]
    yield Figure(workload, "evictions by removed nodes"), result["displaced"]
    yield Figure(workload, "makespan", "s"), result["makespan_s"]
    yield Figure(workload, "pods finished per hour"), result["finished_per_hour"]
    yield Figure(workload, "nodes in use, mean"), result["nodes_used"]
    for statistic in _STATISTICS:
        yield Figure("waiting time", statistic, "s"), result["waiting_s"][statistic]
    groups = result["priorities"]
    if brief:
        groups = groups[:_PRIORITIES_SHOWN] if len(groups) > 1 else ()
    for group in groups:
        section, waits = f"priority {group['priority']}", group["waiting_s"]
        yield Figure(section, "pods scheduled"), waits["count"]
        yield Figure(section, "pods never scheduled"), group["never_scheduled"]
        yield Figure(section, "preemptions"), group["preemptions"]
        for statistic in ("mean", "p50", "p99") if brief else _STATISTICS:
            yield Figure(section, f"waiting time, {statistic}", "s"), waits[statistic]
    for section in ("utilization", "fragmentation"):
        for resource, share in result[section].items():
            yield Figure(section, resource, "share"), share
    yield Figure("scheduler", "pods per CPU second"), result["pods_per_cpu_second"]
    yield Figure("scheduler", "CPU time", "s"), result["cpu_seconds"]
    attempts = result["attempt_s"]
    yield Figure("scheduler", "attempts"), attempts["count"] or None
    for statistic in ("p50", "p99") if brief else _STATISTICS:
        latency = attempts[statistic] if attempts["count"] else None
        yield Figure("scheduler", f"latency of an attempt, {statistic}", "s"), latency
    yield Figure("scheduler", "memory", "bytes"), result["memory_bytes"]


def figure_table(comparison: Comparison, *, brief: bool) -> dict[Figure, list[float | None]]:
    """Return each figure with its value for each policy, in the first round."""
    columns = [dict(_figures(outcome.results[0], brief=brief)) for outcome in comparison.outcomes]
    figures = dict.fromkeys(figure for column in columns for figure in column)
    return {figure: [column.get(figure) for column in columns] for figure in figures}


def figure_text(value: float | None, unit: str) -> str:
    """Return a value for people.

    Example:
        >>> [figure_text(*pair) for pair in [(5400, "s"), (0.125, "share"), (12345.6, "")]]
        ['1.50 h', '12.5 %', '12,346']
    """
    if value is None:
        return "-"
    if unit == "share":
        return f"{100 * value:.{2 if 0 < value < 0.01 else 1}f} %"
    if unit == "bytes":
        return f"{value / 2**20:,.1f} MiB"
    if unit == "s":
        factor, name = next((pair for pair in _TIME_UNITS if value >= pair[0]), (1, "s"))
        return f"{_digits(value / factor)} {name}" if value else "0 s"
    return f"{value:,}" if isinstance(value, int) else _digits(value)


def _digits(value: float) -> str:
    if value < 0.1:
        return f"{value:.2g}"
    return f"{value:,.{0 if value >= 100 else 1 if value >= 10 else 2}f}"


def column_names(comparison: Comparison) -> list[str]:
    """Return the names of the policies; that of an interrupted replay says so."""
    return [
        outcome.name + ("" if outcome.results[0]["complete"] else " (interrupted)")
        for outcome in comparison.outcomes
    ]


def remarks(comparison: Comparison) -> Iterator[str]:
    """Yield what a table leaves out: further priorities and rounds, and the baseline."""
    results = [outcome.results[0] for outcome in comparison.outcomes]
    if any(len(result["priorities"]) > _PRIORITIES_SHOWN for result in results):
        yield f"These are the highest {_PRIORITIES_SHOWN} priorities; --json and --csv have all."
    busy_s = comparison.trace.span_ns / SECOND
    end_s = max((result["series"]["end_s"][-1] for result in results), default=0.0)
    if 0 < _TAIL_FACTOR * busy_s < end_s:
        yield (
            f"Pods arrive for about {figure_text(busy_s, 's')}, but means and plots cover "
            f"{figure_text(end_s, 's')}; --until stops the replay earlier."
        )
    for outcome in comparison.outcomes:
        if len(rounds := outcome.rounds) > 1:
            rates = [values["pods_per_cpu_second"] for values in rounds]
            waits = [values["mean_waiting_s"] for values in rounds]
            yield (
                f"{outcome.name}, in {len(rounds)} rounds: {min(rates):,.0f} to {max(rates):,.0f} "
                f"pods per CPU second, a mean waiting time of {figure_text(min(waits), 's')} to "
                f"{figure_text(max(waits), 's')}"
            )
        if comparison.baseline:
            for change in [*map(str, outcome.changes(comparison.baseline))] or ["not measured"]:
                yield f"{outcome.name}, compared with earlier: {change}"


def as_text(comparison: Comparison) -> str:
    """Return the figures with one column for each policy."""
    trace = comparison.trace
    rows, section = [["", *column_names(comparison)]], ""
    for figure, values in figure_table(comparison, brief=True).items():
        if figure.section != section:
            section = figure.section
            rows.append([section, *[""] * len(values)])
        rows.append([f"  {figure.name}", *(figure_text(value, figure.unit) for value in values)])
    first, *widths = (max(map(len, column)) for column in zip(*rows, strict=True))
    lines = [
        "   ".join([label.ljust(first), *map(str.rjust, texts, widths)]).rstrip()
        for label, *texts in rows
    ]
    title = f"{trace.title}: {trace.pods:,} pods on {trace.nodes:,} nodes"
    return "\n".join([title, "", *lines, "", *remarks(comparison)]).rstrip()


def as_csv(comparison: Comparison) -> str:
    """Return all figures, one in each row, with one column for each policy."""
    text = io.StringIO()
    writer = csv.writer(text, lineterminator="\n")
    writer.writerow(["section", "figure", "unit", *map(_inert, column_names(comparison))])
    for figure, values in figure_table(comparison, brief=False).items():
        writer.writerow([*map(_inert, figure), *values])
    return text.getvalue()


def _inert(text: str) -> str:
    """Return a text that a spreadsheet does not take for a formula."""
    text = " ".join(text.split())
    return f"'{text}" if text.startswith(("=", "+", "-", "@")) else text
