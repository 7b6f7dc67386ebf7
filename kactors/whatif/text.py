"""Answers as text for terminals; JSON output contains all details."""

from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Final

from kactors.console.plain_text import listed
from kactors.whatif.comparison import Comparison, figure_text, label_of
from kactors.whatif.reports import DrainReport, EvictionReport, FitReport, LoadReport, OutageReport
from kactors.whatif.table import Table
from kactors.whatif.trial import PREEMPTION_SENTENCE

Answer = DrainReport | EvictionReport | FitReport | LoadReport | OutageReport | Table
"""The results of `kactors.whatif.DumpedCluster`'s questions."""

#: Maximum rows shown, the worst first.
_ROWS_MAX: Final = 40
_CONSUMERS_MAX: Final = 10
_BAR_WIDTH: Final = 20


def lines_of(answer: Answer) -> Iterator[str]:
    """Yield the lines of an answer, without its notes."""
    match answer:
        case OutageReport():
            yield from _outage_lines(answer)
        case DrainReport():
            yield from _drain_lines(answer)
        case FitReport():
            yield from _fit_lines(answer)
        case EvictionReport():
            yield from _eviction_lines(answer)
        case LoadReport():
            yield from _load_lines(answer)
        case Comparison():
            yield str(answer.statistics())
            if moved := answer[-1]["moved"]:
                yield ""
                yield from _first_rows(sorted(moved, key=lambda row: row["to"] != "(pending)"))
        case _:
            if len(answer) > _ROWS_MAX:
                yield from _first_rows(sorted(_compact(answer), key=_is_unremarkable))
            elif answer:
                yield str(_compact(answer))
            elif not answer.conclusion:
                yield "There are no pods to place."
            if answer.conclusion:
                yield from ("", answer.conclusion) if answer else (answer.conclusion,)


def _is_unremarkable(row: Mapping[str, Any]) -> bool:
    """Return whether a row can be left out sooner than one about a pending or evicting pod."""
    return not ("pod" in row and (row.get("reason") or row.get("evicts")))


def _compact(table: Table) -> Table:
    """Return a table without empty columns, and with shortened reasons."""
    columns = [column for column in table.columns if any(row.get(column) for row in table)]
    return Table(
        {
            column: _without_tail(row[column]) if column == "reason" else row.get(column)
            for column in columns
        }
        for row in table
    )


def _without_tail(reason: Any) -> str:
    """Return a scheduler message without the sentence about preemption."""
    text = str(reason or "")
    return text if "No preemption victims found" not in text else PREEMPTION_SENTENCE.sub("", text)


def _outage_lines(answer: OutageReport) -> Iterator[str]:
    yield f"Lost nodes: {len(answer.nodes):,}, with {answer.pods:,} pods."
    if answer.workloads:
        yield "Workloads with too few ready pods:"
        yield from _first_rows(
            {
                "workload": outage.workload,
                "pods": outage.pods,
                "fewest_ready": outage.fewest,
                "duration": _duration(outage.seconds),
            }
            for outage in answer.workloads
        )
    after = answer.recovered_s
    yield (
        "Not everything has recovered."
        if after is None
        else f"Everything has recovered {_duration(after)} after the loss."
    )
    yield from _pending_lines(answer.pending)


def _drain_lines(answer: DrainReport) -> Iterator[str]:
    if answer.seconds is not None:
        yield f"{answer.node} is empty after {_duration(answer.seconds)}: {answer.pods:,} pods."
    else:
        yield f"{answer.node} is not drained: {len(answer.left):,} of {answer.pods:,} pods stay."
        yield f"They are: {listed(answer.left, 5)}"
    for budget, blocked_s in answer.blocked.items():
        if rule := answer.never.get(budget):
            yield f"The budget {budget} never allows an eviction ({rule}): change it or add pods."
        else:
            yield f"The budget {budget} allows no eviction for {_duration(blocked_s)}."
    yield from _first_rows(
        {"pod": pod, "goes_to": node or "-"} for pod, node in answer.moves.items()
    )
    yield from _pending_lines(answer.pending)


def _fit_lines(answer: FitReport) -> Iterator[str]:
    if not answer.reason:
        yield f"At least {answer.count:,} more pods like {answer.pod} fit."
    else:
        pods = "1 more pod" if answer.count == 1 else f"{answer.count:,} more pods"
        yield f"{pods} like {answer.pod} would fit."
    yield from _first_rows({"node": node, "pods": count} for node, count in answer.nodes.items())
    if answer.reason:
        yield f"The next one would not: {answer.reason}"


def _eviction_lines(answer: EvictionReport) -> Iterator[str]:
    moved = [pod for pod in answer.pods if pod.node and pod.node != pod.was_on]
    yield f"{len(moved):,} of {len(answer.pods):,} evicted pods would go to another node."
    order = sorted(answer.pods, key=lambda pod: (bool(pod.node), pod.node == pod.was_on))
    yield from _first_rows(
        {"pod": pod.pod, "from": pod.was_on, "to": pod.node or "-", "reason": pod.reason}
        for pod in order
    )
    yield str(
        Table(
            {
                "figure": label,
                "before": figure_text(answer.before[name], unit),
                "after": figure_text(answer.after.get(name, 0.0), unit),
            }
            for name in answer.before
            for label, unit in [label_of(name)]
        )
    )


def _load_lines(answer: LoadReport) -> Iterator[str]:
    today, spare = answer.cases[0], answer.headroom
    yield (
        f"Masters: {answer.masters}, with {answer.cores:g} cores and {answer.memory_gib:g} GiB "
        f"each. {today.cores:.2f} cores are busy ({_percent_text(today.cpu_share)}):"
    )
    yield str(
        Table(
            {
                "work": part.name,
                "per_second": f"{part.per_second:,.2f}",
                "cores": f"{part.cores:.3f}",
                "share": f"{part.share:4.0%} {'#' * round(part.share * _BAR_WIDTH)}",
            }
            for part in answer.consumers[:_CONSUMERS_MAX]
        )
    )
    if answer.measured_apiserver_cores is not None:
        yield (
            f"API servers need {answer.apiserver_cores:.2f} cores by these costs, and have used "
            f"{answer.measured_apiserver_cores:.2f} by their metrics."
        )
    yield ""
    yield "In addition, the control plane can sustain one of these:"
    yield f"  {spare.pods_per_second:,.0f} replaced pods a second"
    yield (
        f"  {spare.lists_per_second:,.1f} lists of all pods a second, and at most "
        f"{spare.concurrent_lists:,} at once on a master"
    )
    if spare.agent_period_s is not None:
        period = f"{spare.agent_period_s:.2g} s" if spare.agent_period_s < 10 else ""
        yield (
            "  an agent on every node that lists all pods every "
            f"{period or _duration(spare.agent_period_s)}"
        )
    yield ""
    yield str(
        Table(
            {
                "case": case.case,
                "nodes": f"{case.nodes:,}",
                "pods": f"{case.pods:,}",
                "agents": f"{case.agents:,}",
                "cpu": _percent_text(case.cpu_share),
                "one_lost": _percent_text(case.cpu_share_one_lost),
                "memory": f"{case.memory_gib:,.1f} GiB",
                "at_restart": f"{case.restart_memory_gib:,.1f} GiB",
                "verdict": case.verdict,
            }
            for case in answer.cases
        )
    )


def _percent_text(share: float | None) -> str:
    return "-" if share is None else f"{share:,.{1 if share < 0.1 else 0}%}"


def _pending_lines(pending: Mapping[str, str]) -> Iterator[str]:
    if pending:
        yield f"Pods without a node: {len(pending):,}"
        yield from _first_rows({"pod": pod, "reason": reason} for pod, reason in pending.items())


def _first_rows(rows: Iterable[dict[str, Any]]) -> Iterator[str]:
    """Yield the first rows of a table, which may have thousands."""
    all_rows = list(rows)
    if all_rows:
        yield str(Table(all_rows[:_ROWS_MAX]))
    if len(all_rows) > _ROWS_MAX:
        yield f"... and {len(all_rows) - _ROWS_MAX:,} more: --json writes all"


def _duration(seconds: float) -> str:
    """Return a duration as text.

    Example:
        >>> [_duration(seconds) for seconds in (12.4, 360, 3725)]
        ['12 s', '6 min', '1 h 2 min']
    """
    if seconds < 120:
        return f"{seconds:.0f} s"
    minutes = round(seconds / 60)
    return f"{minutes} min" if minutes < 60 else f"{minutes // 60} h {minutes % 60} min"
