"""The sentences below the table of a replayed trace."""

from collections.abc import Iterator, Sequence
from itertools import groupby
from statistics import fmean
from typing import Final

from kactors.bench.command.trace_figures import (
    CLASSES_SHOWN,
    PRIORITIES_SHOWN,
    SOME_ROUNDS,
    STARVING_WAITS,
    VARYING_REASONS,
    figure_table,
    figure_text,
    shown_classes,
    starving_classes,
)
from kactors.bench.traces.events import SECOND
from kactors.bench.traces.results.comparing import COMPARED, Comparison, Result
from kactors.bench.traces.results.job_classes import STARVING_FACTOR
from kactors.bench.traces.results.ranking import Pair
from kactors.console.plain_text import counted, listed

#: A replay that lasts this many times as long as its arrivals mostly shows a cluster that empties.
_TAIL_FACTOR: Final = 20
#: A smaller difference between the mean waits of a class is not worth a remark.
_DIFFERENT_S: Final = 60
_REASONS: Final = {
    "stuck": ", as most of them would wait forever",
    "mean": f", as their mean wait is at least {STARVING_FACTOR} times that of the others",
    "p50": f", as their median wait is at least {STARVING_FACTOR} times that of the others",
    SOME_ROUNDS: " in some rounds",
    VARYING_REASONS: " in all rounds, but not always for the same reason",
}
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
        pods = counted(max(unfinished), "unfinished pod")
        if len(unfinished) > 1:
            pods = f"up to {pods}"
        yield f"The makespan is not that of the whole workload: it leaves out {pods}."
    if any(result["jobs"]["never_started"] for result in results):
        sections = ['"jobs waited for"']
        if any(it.section == STARVING_WAITS for it in figure_table(comparison, brief=True)):
            sections.append(f'"{STARVING_WAITS}"')
        yield (
            f"Jobs that never started count under {listed(sections)}, for as long as they waited, "
            "and in no other waits of jobs."
        )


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
        f"arrivals shifted by up to {figure_text(ranking.shift_s, 's')}; otherwise it is a tie:"
    )
    for figure, pairs in groupby(ranking.pairs, lambda pair: pair.figure):
        yield f"  {COMPARED[figure][0]}: {_verdicts(list(pairs))}"
    if classes := _classes_behind_ties(comparison, ranking.pairs):
        yield (
            "Despite a tie in the mean wait, these classes wait at least twice as long in one "
            f"column, which may be chance: {listed(classes)}."
        )


def _verdicts(pairs: Sequence[Pair]) -> str:
    """Return the verdicts on all pairs of columns by one figure."""
    texts = []
    unranked: dict[str, list[str]] = {}
    for pair in pairs:
        first, second = sorted(pair.names, key=lambda name: name != pair.leader)
        if pair.obstacle:
            unranked.setdefault(pair.obstacle, []).append(f"{first} against {second}")
        elif pair.verdict == "firm":
            texts.append(f"{first} is firmly better than {second}")
        elif pair.verdict == "open":
            texts.append(f"{first} and {second} are not fully compared")
    for obstacle, names in unranked.items():
        which = "" if len(names) == len(pairs) else f" of {listed(names, len(names))}"
        texts.append(f"no ranking{which}, because {obstacle}")
    if texts and any(pair.verdict == "tie" for pair in pairs):
        texts.append("the rest are ties")
    return "; ".join(texts) or "a tie"


def _classes_behind_ties(comparison: Comparison, pairs: Sequence[Pair]) -> list[str]:
    """Return the classes whose mean waits in the table are far apart for two columns that tie."""
    names = [outcome.name for outcome in comparison.outcomes]
    tied = [it.names for it in pairs if it.figure == "jobs.waiting_s.mean" and it.verdict == "tie"]
    classes = []
    for figure, cells in figure_table(comparison, brief=True).items():
        if figure.section != "mean wait by class":
            continue
        means = {name: fmean(cell) for name, cell in zip(names, cells, strict=True) if cell}
        waits = (sorted(means[name] for name in two) for two in tied if means.keys() >= set(two))
        if any(high >= max(2 * low, low + _DIFFERENT_S) for low, high in waits):
            classes.append(figure.name)
    return classes


def _on_classes(comparison: Comparison) -> Iterator[str]:
    columns: dict[tuple[str, str], list[str]] = {}
    for outcome in comparison.outcomes:
        for reason, names in starving_classes(outcome).items():
            columns.setdefault((reason, listed(names, CLASSES_SHOWN)), []).append(outcome.name)
    for (reason, text), users in columns.items():
        yield f"Under {listed(users, len(users))}, these jobs starve{_REASONS[reason]}: {text}."
    results = (result for outcome in comparison.outcomes for result in outcome.results)
    if any(_has_partial_comparison(result["jobs"]) for result in results):
        yield "For a size that starves, the others are only the other sizes of the same resource."
    shown = shown_classes(comparison)
    classes = [
        it for outcome in comparison.outcomes for it in outcome.results[0]["jobs"]["classes"]
    ]
    kinds = {it["by"] for it in classes if it["name"] in shown}
    if any(it["by"] in kinds and it["name"] not in shown for it in classes):
        yield "Smaller teams or priorities are left out of the classes; --json and --csv have all."


def _has_partial_comparison(jobs: Result) -> bool:
    """Return whether a class starves in comparison with only some of the other jobs."""
    return any(
        it["arrived"] + it["starvation"]["others_waiting_s"]["count"] < jobs["arrived"]
        for it in jobs["classes"]
        if {"mean", "p50"} & {*it["starvation"]["reasons"]}
    )


def _on_costs(comparison: Comparison) -> Iterator[str]:
    """Yield the ratios of CPU times; of a single round, the table already says all."""
    texts: dict[str, list[str]] = {}
    for outcome in comparison.outcomes:
        if (cost := comparison.relative_cost(outcome)) and cost[1].interval:
            ratio = str(cost[1]) if cost[1].differs else "no difference beyond noise"
            texts.setdefault(cost[0], []).append(f"{outcome.name}, {ratio}")
    for first, ratios in texts.items():
        yield f"CPU time compared with {first}: {'; '.join(ratios)}."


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
    yield from _on_costs(comparison)
    for outcome in comparison.outcomes:
        if comparison.baseline:
            for change in [*map(str, comparison.changes(outcome))] or ["not measured"]:
                yield f"{outcome.name}, compared with earlier: {change}"
