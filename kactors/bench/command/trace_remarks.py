"""The sentences below the table of a replayed trace."""

from collections.abc import Iterator, Sequence
from itertools import groupby
from math import comb
from typing import Final

from kactors.bench.command.trace_figures import (
    CLASSES_SHOWN,
    PRIORITIES_SHOWN,
    figure_text,
    shown_classes,
    starving_classes,
)
from kactors.bench.traces.events import SECOND
from kactors.bench.traces.results.comparing import COMPARED, Comparison, Result
from kactors.bench.traces.results.job_classes import STARVING_FACTOR
from kactors.plain_text import counted, listed

#: A replay that lasts this many times as long as its arrivals mostly shows a cluster that empties.
_TAIL_FACTOR: Final = 20
_TIES: Final = {"random": "a random one", "first": "the first one"}


def _on_window(comparison: Comparison, results: Sequence[Result]) -> Iterator[str]:
    trace = comparison.trace
    if comparison.inflation:
        yield f"The window is the rise of the demand from 0 to {comparison.inflation.percent:g} %."
        if comparison.overview().has_recorded_waits:
            yield "The recorded waits cannot be compared, because --inflate replaces all times."
        return
    ends = dict.fromkeys(_end_of_window(result, trace.until_ns) for result in results)
    yield f"Means and rates cover the window from the first arrival to {' or '.join(ends)}."
    if comparison.overview().has_recorded_waits and trace.speedup != 1:
        yield (
            "The recorded waits cannot be compared with the simulated ones, because "
            f"--speedup {trace.speedup:g} changes the load."
        )
    elif comparison.overview().has_recorded_waits and trace.is_batch:
        yield (
            "The replay has no reservations (backfill), fair share or limits of users, so small "
            "jobs overtake wide ones, which may wait much longer than recorded."
        )
    unfinished = {result["pods"]["running"] + result["pods"]["pending"] for result in results}
    if any(unfinished):
        yield (
            "The makespan is not that of the whole workload: it leaves out "
            f"{'up to ' * (len(unfinished) > 1)}{counted(max(unfinished), 'unfinished pod')}."
        )
    if any(result["jobs"]["never_started"] for result in results):
        yield "Jobs that never started count only in what jobs waited for, and not in the waits."


def _end_of_window(result: Result, until_ns: int | None) -> str:
    if not result["complete"]:
        return "the interrupt"
    if until_ns is not None and result["window_s"] == until_ns / SECOND:
        return "--until"
    if result["pods"]["running"] or result["pods"]["pending"]:
        return "the last arrival, start or end of a pod"
    return "the end of the last pod"


def _on_queues(comparison: Comparison) -> Iterator[str]:
    names: dict[str, list[str]] = {}
    for outcome in comparison.outcomes:
        if queue := outcome.results[0]["queue"]:
            order = "priority" if queue["sort"] == "PrioritySort" else queue["sort"]
            rule = f"whenever they might fit, in the order of backoff, {order} and last attempt"
        else:
            rule = "by the executable's own rules"
        names.setdefault(rule, []).append(outcome.name)
    for rule, users in names.items():
        yield f"Waiting pods were tried {rule}: {', '.join(users)}."


def _on_ranking(comparison: Comparison) -> Iterator[str]:
    if (ranking := comparison.ranking) is None:
        return
    yield (
        f"A difference is firm if it survives {counted(ranking.shifts, 'further replay')} with "
        f"arrivals shifted by up to {figure_text(ranking.shift_s, 's')}, and the better figure "
        "covers at least as many jobs; otherwise it is a tie:"
    )
    for figure, pairs in groupby(ranking.pairs, lambda pair: pair.figure):
        texts = []
        for pair in pairs:
            first, second = sorted(pair.names, key=lambda name: name != pair.leader)
            if pair.verdict == "firm":
                texts.append(f"{first} is firmly better than {second}")
            elif pair.verdict == "open":
                texts.append(f"{first} and {second} are not fully compared")
        rest = "; the rest are ties" * (len(texts) < comb(len(comparison.outcomes), 2))
        yield f"  {COMPARED[figure][0]}: {'; '.join(texts) + rest if texts else 'a tie'}"


def _on_classes(comparison: Comparison) -> Iterator[str]:
    for outcome in comparison.outcomes:
        if starving := starving_classes(outcome.results[0]["jobs"]):
            yield (
                f"Under {outcome.name}, these jobs starve, as most of them can never start, or "
                f"their mean or median wait is at least {STARVING_FACTOR} times that of the "
                f"others: {listed(starving, CLASSES_SHOWN)}."
            )
    shown = shown_classes(comparison)
    classes = [
        it for outcome in comparison.outcomes for it in outcome.results[0]["jobs"]["classes"]
    ]
    kinds = {it["by"] for it in classes if it["name"] in shown}
    if any(it["by"] in kinds and it["name"] not in shown for it in classes):
        yield "Smaller teams or priorities are left out of the classes; --json and --csv have all."


def remarks(comparison: Comparison) -> Iterator[str]:
    """Yield what a table leaves out: its conditions, further priorities, and comparisons."""
    results = [outcome.results[0] for outcome in comparison.outcomes]
    yield from _on_ranking(comparison)
    if not comparison.inflation:
        yield from _on_classes(comparison)
    if results:
        yield from _on_window(comparison, results)
    if (rounds := max((len(it.rounds) for it in comparison.outcomes), default=0)) > 1:
        seeds = f"{comparison.seed} to {comparison.seed + rounds - 1}"
        yield f"Figures are the mean ± the standard deviation over the seeds {seeds}."
    for rule, meaning in _TIES.items():
        if names := [it.name for it in comparison.outcomes if it.results[0]["ties"] == rule]:
            yield f"Of equally good nodes, {meaning} was chosen by: {', '.join(names)}."
    yield from _on_queues(comparison)
    if len({outcome.is_executable for outcome in comparison.outcomes}) > 1:
        yield (
            'The figures under "scheduler" are those of kactors\' algorithm without an API server, '
            "and cannot be compared with an executable's."
        )
    priorities = max((len(result["priorities"]) for result in results), default=0)
    if priorities > PRIORITIES_SHOWN and not comparison.inflation:
        yield f"These are the highest {PRIORITIES_SHOWN} priorities; --json and --csv have all."
    busy_s = comparison.trace.span_ns / SECOND
    end_s = max((result["window_s"] for result in results), default=0.0)
    if 0 < _TAIL_FACTOR * busy_s < end_s and comparison.trace.until_ns is None:
        yield (
            f"Pods arrive for about {figure_text(busy_s, 's')}, but means and plots cover "
            f"{figure_text(end_s, 's')}; --until stops the replay earlier."
        )
    for outcome in comparison.outcomes:
        if cost := comparison.relative_cost(outcome):
            yield f"CPU time of {outcome.name}, compared with {cost[0]}: {cost[1]}"
        if comparison.baseline:
            for change in [*map(str, comparison.changes(outcome))] or ["not measured"]:
                yield f"{outcome.name}, compared with earlier: {change}"
