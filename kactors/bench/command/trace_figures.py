"""The figures of replayed traces, as a table for the terminal, for reports, and as CSV."""

import csv
import io
from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from decimal import Decimal
from itertools import chain, groupby
from statistics import fmean, stdev
from typing import Final, NamedTuple

from kactors.bench.traces.cells import is_in_bytes
from kactors.bench.traces.results.comparing import EXECUTABLE_COST, Comparison, Outcome, Result
from kactors.bench.traces.results.job_figures import OTHER_CAUSES
from kactors.bench.traces.results.meter import PodRecord
from kactors.bench.traces.results.summaries import PERCENTILES
from kactors.console.plain_text import counted

#: Tables show this many priorities, the highest ones; JSON and CSV have all.
PRIORITIES_SHOWN: Final = 8
#: The same for the largest causes of waiting.
_CAUSES_SHOWN: Final = 6
#: The same for the largest teams, priorities, and starving classes of jobs.
CLASSES_SHOWN: Final = 8
#: These stand for the reason of a class to starve if none holds in every round.
SOME_ROUNDS: Final = "some rounds"
VARYING_REASONS: Final = "varying reasons"
#: The section with the waits by which classes starve.
STARVING_WAITS: Final = "waits of starving classes"
#: The field of a pod that becomes one column for each resource.
_SIZE: Final = PodRecord._fields.index("requests")
_STATISTICS: Final = ("mean", *(f"p{percent}" for percent in PERCENTILES), "max")
_TIME_UNITS: Final = ((86400, "d"), (3600, "h"), (60, "min"), (1, "s"), (1e-3, "ms"), (1e-6, "µs"))


class Figure(NamedTuple):
    """The name of a figure; ``unit`` is ``s``, ``share``, ``bytes``, or empty for a number."""

    section: str
    name: str
    unit: str = ""


_Figures = Iterator[tuple[Figure, float | None]]


def _statistic(summary: Result, name: str) -> float | None:
    """Return a statistic of some times; None if there are no times."""
    return summary[name] if summary["count"] else None


def _of_inflation(result: Result) -> _Figures:
    yield Figure("workload", "limit of the demand", "share"), result["window_s"] / 100
    for name, label in (("arrived", "arrived"), ("running", "placed"), ("pending", "not placed")):
        yield Figure("workload", f"pods {label}"), result["pods"][name]
    yield Figure("workload", "preemptions"), result["preemptions"]
    for resource, share in result["final_utilization"].items():
        yield Figure("allocated at the end", resource, "share"), share
    for resource, share in result["final_fragmentation"].items():
        yield Figure("fragmentation at the end", resource, "share"), share


def _of_jobs(jobs: Result, causes: Sequence[str], *, brief: bool) -> _Figures:
    statistics = ("mean", "p50", "p99", "max") if brief else _STATISTICS
    for name in ("arrived", "finished", "never_started"):
        yield Figure("jobs", name.replace("_", " ")), jobs[name]
    for label, key, unit in (
        ("wait", "waiting_s", "s"),
        ("completion time", "completion_s", "s"),
        ("bounded slowdown", "bounded_slowdown", ""),
    ):
        for name in statistics:
            yield Figure("jobs", f"{label}, {name}", unit), _statistic(jobs[key], name)
    if recorded := jobs["recorded"]:
        section = "jobs with a recorded wait"
        yield Figure(section, "compared"), recorded["waiting_s"]["count"]
        yield Figure(section, "never started in the replay"), recorded["never_started"]
        for name in statistics:
            for label, key in (("recorded", "waiting_s"), ("simulated", "simulated_waiting_s")):
                yield Figure(section, f"{name}, {label}", "s"), _statistic(recorded[key], name)
    shares = dict.fromkeys(causes, 0.0)
    for name, share in jobs["waited_for"].items():
        shares[name if name in shares else OTHER_CAUSES] += share
    for name, share in shares.items():
        yield Figure("jobs waited for", name, "share"), share


def starving_classes(outcome: Outcome) -> dict[str, list[str]]:
    """Return the names of the classes that starve, by the reason; the most jobs come first.

    A reason must hold in every round, so that it is also true of the means in the table. Without
    such a reason, a class is listed under `VARYING_REASONS` or `SOME_ROUNDS`.
    """
    classes = (it for result in outcome.results for it in result["jobs"]["classes"])
    reasons: defaultdict[str, list[list[str]]] = defaultdict(list)
    for it in sorted(classes, key=lambda it: -it["arrived"]):
        if it["starves"]:
            reasons[it["name"]].append(it["starvation"]["reasons"])
    names: dict[str, list[str]] = {}
    for name, rounds in reasons.items():
        constant = (reason for reason in rounds[0] if all(reason in it for it in rounds))
        is_always = len(rounds) == len(outcome.results)
        reason = next(constant, VARYING_REASONS) if is_always else SOME_ROUNDS
        names.setdefault(reason, []).append(name)
    return names


def _shown_starving(comparison: Comparison) -> Iterator[tuple[str, str]]:
    """Yield each starving class that the remarks name, with the reason."""
    for outcome in comparison.outcomes:
        for reason, names in starving_classes(outcome).items():
            yield from ((name, reason) for name in names[:CLASSES_SHOWN])


def shown_classes(comparison: Comparison) -> list[str]:
    """Return the names of the classes of jobs that tables show: the largest, and the starving."""
    jobs = [result["jobs"] for outcome in comparison.outcomes for result in outcome.results]
    starving = {name for name, _ in _shown_starving(comparison)}
    fullest: Result = max(jobs, key=lambda figures: figures["arrived"], default={"classes": []})
    names: list[str] = []
    for kind, members in groupby(fullest["classes"], lambda it: it["by"]):
        sizes = Counter({it["name"]: it["arrived"] for it in members})
        largest = dict(sizes.most_common(None if kind == "size" else CLASSES_SHOWN))
        names += [
            name for name in sizes if len(sizes) > 1 and (name in largest or name in starving)
        ]
    return names


def _of_classes(jobs: Result, shown: Sequence[str] | None) -> _Figures:
    """Yield the figures of some classes of jobs, or of all."""
    classes = {it["name"]: it for it in jobs["classes"]}
    for label, key, unit in (
        ("jobs", "arrived", ""),
        ("jobs never started", "never_started", ""),
        ("mean wait", "waiting_s", "s"),
        ("mean completion time", "completion_s", "s"),
        ("mean bounded slowdown", "bounded_slowdown", ""),
    ):
        for name in classes if shown is None else shown:
            value = classes.get(name, {}).get(key)
            mean = _statistic(value, "mean") if isinstance(value, dict) else value
            yield Figure(f"{label} by class", name, unit), mean


def _deciding_statistics(comparison: Comparison) -> list[tuple[str, str]]:
    """Return the starving classes, each with the statistics by which some column finds it."""
    pairs = (
        (name, statistic)
        for name, reason in _shown_starving(comparison)
        for statistic in ("mean", "p50")
        if reason in {statistic, SOME_ROUNDS, VARYING_REASONS}
    )
    return list(dict.fromkeys(pairs))


def _of_starvation(jobs: Result, starving: Sequence[tuple[str, str]]) -> _Figures:
    """Yield a statistic of the waits of each of these classes, and of the other jobs."""
    classes = {it["name"]: it["starvation"] for it in jobs["classes"]}
    for name, statistic in starving:
        label = "median" if statistic == "p50" else statistic
        for word, key in (("of", "waiting_s"), ("without", "others_waiting_s")):
            value = classes[name][key][statistic] if name in classes else None
            yield Figure(STARVING_WAITS, f"{label} {word} {name}", "s"), value


def _causes(comparison: Comparison, *, brief: bool) -> list[str]:
    """Return the causes of waiting in all replays, the largest first."""
    shares: Counter[str] = Counter()
    for outcome in comparison.outcomes:
        for result in outcome.results:
            shares.update(result["jobs"]["waited_for"])
    names = [name for name, _ in shares.most_common(_CAUSES_SHOWN if brief else None)]
    if len(names) < len(shares):
        names.append(OTHER_CAUSES)
    return names


def _of_workload(
    result: Result,
    causes: Sequence[str],
    classes: Sequence[str],
    starving: Sequence[tuple[str, str]],
    *,
    brief: bool,
) -> _Figures:
    pods, workload = result["pods"], "workload"
    yield Figure(workload, "window", "s"), result["window_s"]
    yield Figure(workload, "pods arrived"), pods["arrived"]
    yield Figure(workload, "pods finished"), pods["finished"]
    yield Figure(workload, "pods deleted while waiting"), pods["withdrawn"]
    yield Figure(workload, "pods running at the end"), pods["running"]
    yield Figure(workload, "pods waiting at the end"), pods["pending"]
    yield Figure(workload, "pods never scheduled"), result["never_scheduled"]
    yield Figure(workload, "preemptions"), result["preemptions"]
    yield Figure(workload, "evictions by removed nodes"), result["displaced"]
    yield Figure(workload, "makespan", "s"), result["makespan_s"] if pods["finished"] else None
    yield Figure(workload, "pods finished per hour"), result["finished_per_hour"]
    yield Figure(workload, "nodes in use, mean"), result["nodes_used"]
    yield from _of_jobs(result["jobs"], causes, brief=brief)
    yield from _of_classes(result["jobs"], classes if brief else None)
    yield from _of_starvation(result["jobs"], starving)
    section = "pods' waiting time" if brief else "waiting time"  # programs read the latter in CSV
    for statistic in _STATISTICS:
        yield Figure(section, statistic, "s"), _statistic(result["waiting_s"], statistic)
    groups = result["priorities"]
    if brief:
        groups = groups[:PRIORITIES_SHOWN] if len(groups) > 1 else ()
    for group in groups:
        section, waits = f"priority {group['priority']}", group["waiting_s"]
        yield Figure(section, "pods scheduled"), waits["count"]
        yield Figure(section, "pods never scheduled"), group["never_scheduled"]
        yield Figure(section, "preemptions"), group["preemptions"]
        for statistic in ("mean", "p50", "p99") if brief else _STATISTICS:
            yield Figure(section, f"waiting time, {statistic}", "s"), _statistic(waits, statistic)
    for section in ("utilization", "fragmentation"):
        for resource, share in result[section].items():
            yield Figure(section, resource, "share"), share


def _of_executable(result: Result) -> _Figures:
    yield Figure("executable alone", "CPU time", "s"), result["scheduler_cpu_seconds"]
    yield Figure("executable alone", "CPU time per pod", "s"), result[EXECUTABLE_COST]
    yield Figure("executable alone", "peak resident memory", "bytes"), result["memory_bytes"]
    yield Figure("executable with the simulation", "CPU time", "s"), result["cpu_seconds"]


def _of_policy(result: Result, *, brief: bool) -> _Figures:
    yield Figure("scheduler", "pods per CPU second"), result["pods_per_cpu_second"]
    yield Figure("scheduler", "CPU time", "s"), result["cpu_seconds"]
    attempts = result["attempt_s"]
    yield Figure("scheduler", "attempts"), attempts["count"] or None
    for statistic in ("p50", "p99") if brief else _STATISTICS:
        latency = _statistic(attempts, statistic)
        yield Figure("scheduler", f"latency of an attempt, {statistic}", "s"), latency
    yield Figure("scheduler", "memory", "bytes"), result["memory_bytes"]


def figure_table(comparison: Comparison, *, brief: bool) -> dict[Figure, list[list[float]]]:
    """Return each figure with the values of the rounds, for each policy."""
    table: dict[Figure, list[list[float]]] = {}
    causes, classes = _causes(comparison, brief=brief), shown_classes(comparison)
    starving = _deciding_statistics(comparison)
    for column, outcome in enumerate(comparison.outcomes):
        for result in outcome.results:
            for figure, value in chain(
                _of_inflation(result)
                if comparison.inflation
                else _of_workload(result, causes, classes, starving, brief=brief),
                _of_executable(result)
                if outcome.is_executable
                else _of_policy(result, brief=brief),
            ):
                cells = table.setdefault(figure, [[] for _ in comparison.outcomes])
                if value is not None:
                    cells[column].append(value)
    idle = [figure for figure in table if brief and figure.section == "jobs never started by class"]
    if not any(any(cell) for figure in idle for cell in table[figure]):
        for figure in idle:
            del table[figure]
    return table


def cell_text(values: Sequence[float], unit: str) -> str:
    """Return the mean of some rounds with their standard deviation, unless all are equal.

    Example:
        >>> cell_text([0.951, 0.953], "share"), cell_text([3, 3], "")
        ('95.20 ± 0.14 %', '3')
    """
    if len(set(values)) < 2:
        return figure_text(values[0] if values else None, unit)
    mean, deviation = fmean(values), stdev(values)
    if unit == "share":
        return f"{100 * mean:.2f} ± {100 * deviation:.2f} %"
    return f"{figure_text(mean, unit)} ± {figure_text(deviation, unit)}"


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
        return format(Decimal(f"{value:.2g}"), "f")
    return f"{value:,.{0 if value >= 100 else 1 if value >= 10 else 2}f}"


def column_names(comparison: Comparison) -> list[str]:
    """Return the names of the policies; that of an interrupted replay says so."""
    return [
        outcome.name + ("" if outcome.results[0]["complete"] else " (interrupted)")
        for outcome in comparison.outcomes
    ]


def workload_text(comparison: Comparison) -> str:
    """Return the size of the workload."""
    trace = comparison.trace
    if comparison.inflation:
        return f"pods inflated to {comparison.inflation} of {counted(trace.nodes, 'node')}"
    counts = (outcome.results[0]["nodes"] for outcome in comparison.outcomes)
    return f"{counted(trace.pods, 'pod')} on {counted(max(counts, default=trace.nodes), 'node')}"


def as_text(comparison: Comparison) -> str:
    """Return the figures with one column for each policy."""
    rows, section = [["", *column_names(comparison)]], ""
    for figure, values in figure_table(comparison, brief=True).items():
        if figure.section != section:
            section = figure.section
            rows.append([section, *[""] * len(values)])
        rows.append([f"  {figure.name}", *(cell_text(cell, figure.unit) for cell in values)])
    first, *widths = (max(map(len, column)) for column in zip(*rows, strict=True))
    lines = [
        "   ".join([label.ljust(first), *map(str.rjust, texts, widths, strict=True)]).rstrip()
        for label, *texts in rows
    ]
    title = f"{comparison.trace.title}: {workload_text(comparison)}"
    return "\n".join([title, "", *lines])


def as_csv(comparison: Comparison) -> str:
    """Return all figures, one in each row, with a column of means for each policy.

    After more than one round, a column of standard deviations follows for each policy.
    """
    text, names = io.StringIO(), column_names(comparison)
    has_spread = any(len(outcome.rounds) > 1 for outcome in comparison.outcomes)
    names += [f"{name} (standard deviation)" for name in names if has_spread]
    writer = csv.writer(text, lineterminator="\n")
    writer.writerow(["section", "figure", "unit", *map(_inert, names)])
    for figure, values in figure_table(comparison, brief=False).items():
        means = (fmean(cell) if len(set(cell)) > 1 else next(iter(cell), None) for cell in values)
        deviations = (stdev(cell) if len(cell) > 1 else None for cell in values if has_spread)
        writer.writerow([*map(_inert, figure), *means, *deviations])
    return text.getvalue()


class PodTable:
    """A CSV file with one row for each pod of each replay."""

    def __init__(self, resources: Sequence[str]) -> None:
        self._text = io.StringIO()
        self._starts: dict[int, int] = {}
        self._writer = csv.writer(self._text, lineterminator="\n")
        units = map(_unit_suffix, resources)
        requests = (_inert(name + unit) for name, unit in zip(resources, units, strict=True))
        names = PodRecord._fields
        self._writer.writerow(["policy", "seed", *names[:_SIZE], *requests, *names[_SIZE + 1 :]])

    def add(self, policy: str, seed: int, pod: PodRecord) -> None:
        """Add a row."""
        self._starts.setdefault(seed, self._text.tell())
        cells = (policy, seed, *pod[:_SIZE], *pod.requests, *pod[_SIZE + 1 :])
        self._writer.writerow(_inert(cell) if isinstance(cell, str) else cell for cell in cells)

    def text_before(self, seed: int) -> str:
        """Return the file without the round of a seed, which was interrupted."""
        return self._text.getvalue()[: self._starts.get(seed)]


def _inert(text: str) -> str:
    """Return a text that a spreadsheet does not take for a formula."""
    text = " ".join(text.split())
    return f"'{text}" if text.startswith(("=", "+", "-", "@")) else text


def _unit_suffix(resource: str) -> str:
    """Return the end of the name of a resource's column, which states its unit."""
    if resource == "cpu":
        return "_milli"
    return "_bytes" if is_in_bytes(resource) else ""
