"""``kactors bench scheduler`` without a trace: pods per second, as scheduler_perf measures them."""

from __future__ import annotations

import textwrap
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from pathlib import Path
from typing import Final

import attrs
lazy from rich.box import SIMPLE_HEAD
lazy from rich.table import Table

from kactors.api.pods import is_terminal
from kactors.bench.command.external import dump_of, live_targets
from kactors.bench.command.options import NODES, PODS, UPSTREAM_FILTER, BenchOptions
from kactors.bench.command.session import Session
from kactors.bench.errors import BenchError, NoWorkload
from kactors.bench.notices import distortion, named, needless, regression, unmeasured
from kactors.console.safe_output import write_text
from kactors.evidence.notice import Notice
from kactors.evidence.verdict import Judgement
from kactors.system.signals import interrupts
lazy from kactors.bench.command import workload_figures as figures
lazy from kactors.bench.command.report import draw_report
lazy from kactors.bench.command.workload_figures import by_workload
lazy from kactors.bench.data_items import as_data_items
lazy from kactors.bench.results.record import CPU_PER_POD, LIVE, WorkloadRecord
lazy from kactors.bench.results.rounds import Earlier, Rounds, read_earlier
lazy from kactors.bench.run import run_workload
lazy from kactors.bench.settings import Settings
lazy from kactors.bench.workloads.cases import workload_of, workload_on
lazy from kactors.bench.workloads.config import LabelFilter, Workload, WorkloadEntry, read_entries
lazy from kactors.bench.workloads.gates import without_effect
lazy from kactors.bench.workloads.operations import CreateNodes, CreateObjects, CreatePods

#: Pipes and logs have 80 columns, in which a table has room for this many executables.
_WIDTH: Final = 80
_COLUMNS: Final = 3


def measure_workloads(options: BenchOptions) -> Judgement | None:
    """Run the chosen workloads, and show the results; return the verdict, or None for --list.

    Raises:
        BenchError: the options or their files are invalid.
    """
    session = Session(options)
    results: list[Rounds] = []
    with options.runner.enforced():
        chosen = _chosen_workloads(options)
    if options.listed:
        return None
    setup = _setup(chosen, options)
    earlier = {} if options.baseline is None else read_earlier(options.baseline, setup)
    if options.meter == LIVE:
        all_settings = [
            [Settings(target=target) for target in targets]
            for targets in live_targets(options, chosen)
        ]
    else:
        with options.runner.enforced():
            all_settings = [[options.settings()]] * len(chosen)
        _name_gates(chosen, session)
    for workload, contenders in zip(chosen, all_settings, strict=True):
        for result in _empty_rounds(workload, contenders):
            options.require_rounds(result.title, len(result.before(earlier, options.meter)))
            if earlier and result.scheduler and not result.before(earlier, CPU_PER_POD):
                text = (
                    "the baseline lacks the scheduler's own CPU time, so only the rate is "
                    "compared, which mostly measures the control plane: record it again"
                )
                case = "" if options.fail_on_regression else "unasked"
                session.warn([named(result.title, unmeasured("earlier-usage", text).in_case(case))])
    if earlier and options.profile:
        text = "--profile slows down the run, which the comparison includes: leave it out"
        case = "" if options.fail_on_regression else "slight"
        session.warn([distortion("profiling", text).in_case(case)])

    def keep(*, is_final: bool = False) -> None:
        """Write the results so far, replacing earlier files."""
        if options.report is not None:
            write_text(draw_report(results, earlier, session.judgement), options.report)
        if options.json_file is not None:
            groups = by_workload(results)
            items = (
                item for group in groups for rounds in group for item in rounds.items(group[0])
            )
            session.write_json({**as_data_items(items), "setup": setup}, is_final=is_final)

    with session.measuring():
        for workload, contenders in zip(chosen, all_settings, strict=True):
            _run(workload, contenders, session, results)
            if options.fail_on_regression:
                latest = results[-len(contenders) :]
                session.findings += _regressions(latest, earlier, options.tolerated_share)
            keep()
        session.complete = all(record.complete for result in results for record in result.records)
    with interrupts():  # a first Ctrl-C would now only lose the result
        keep(is_final=True)
        if not options.takes_stdout:
            _show(results, earlier, options)
        elif earlier:  # the JSON has no place for the comparison
            for result in results:
                options.display.say(result.compared_in_words(earlier))
        return session.conclude()


def _chosen_workloads(options: BenchOptions) -> list[Workload]:
    """Return the workloads that the options select; with --list, print them instead."""
    nodes, pods, case, cluster = options.nodes, options.pods, options.case, options.cluster
    if options.config is None:
        if options.workload is not None or options.label_filter is not None or options.listed:
            raise BenchError("--workload, --label-filter and --list need --config FILE")
        workload = _workload(cluster, case or "basic", nodes, pods or PODS)
        # The built-in thresholds are for an API server on upstream's CI machines.
        keeps_threshold = options.meter == "end-to-end"
        return [workload if keeps_threshold else attrs.evolve(workload, threshold=None)]
    if (nodes, pods, case, cluster) != (None, None, None, None):
        raise BenchError("--config cannot be combined with --nodes, --pods, --case or --cluster")
    entries = _choose(options.config, options.workload, options.label_filter, every=options.listed)
    if options.listed:
        options.display.show(_listing(entries))
        return []
    return [listing.read() for listing in entries]


def _setup(chosen: Sequence[Workload], options: BenchOptions) -> dict[str, object]:
    """Return what a baseline must have in common with this run, beyond the names of workloads."""
    setup: dict[str, object] = {"--masters": options.masters}
    for workload in chosen:
        steps = workload.operations
        setup[workload.title] = {
            "nodes": sum(step.count for step in steps if isinstance(step, CreateNodes)),
            "pods": sum(step.count for step in steps if isinstance(step, CreatePods)),
            "objects": sum(len(step.objects) for step in steps if isinstance(step, CreateObjects)),
        }
    return setup


def _regressions(results: Sequence[Rounds], earlier: Earlier, tolerance: float) -> Iterator[Notice]:
    """Yield the workloads that are significantly slower than before, or cannot be compared."""
    for result in results:
        comparison = result.compared(earlier)
        if comparison is None:
            if all(record.complete for record in result.records):
                cause = (
                    "none of its measured pods was scheduled: lower their requests, add nodes, or "
                    "correct the plugin that rejects them"
                )
            else:
                cause = (
                    "its run ended before a pod was measured: correct the workload's error if one "
                    "is reported, and otherwise raise --max-time"
                )
            text = (
                f"{result.title}: there is no throughput to compare with the baseline, because "
                f"{cause}"
            )
            yield Notice("regression", text, name=result.title, figure="no-throughput")
        elif comparison.differs and comparison.ratio < 1 - tolerance:
            yield regression(result.title, "throughput", comparison.verdict)
        if (change := result.cost_compared(earlier)) is not None and change.regressed(tolerance):
            yield regression(result.title, "cpu-time", change)


def _workload(dump: Path | None, case: str, nodes: int | None, pods: int) -> Workload:
    """Return a workload with these numbers of nodes and pods, or one for a dumped cluster.

    Raises:
        BenchError: the file is not a dump, the cluster has no free capacity, or both the dump and
            the number of nodes are given.
    """
    if dump is None:
        return workload_of(case, nodes or NODES, pods)
    if nodes is not None:
        raise BenchError("--cluster cannot be combined with --nodes")
    by_kind = dump_of(dump).objects
    objects = [
        obj
        for kind in sorted(by_kind, key=lambda kind: kind == "Pod")
        for obj in by_kind[kind]
        if not is_terminal(obj)
    ]
    return workload_on(case, objects, pods, dump_name=dump.stem)


def _choose(
    config: Path, name: str | None, labels: str | None, *, every: bool
) -> list[WorkloadEntry]:
    """Return the selected workloads of a file.

    Raises:
        BenchError: the file is invalid, or does not exist.
    """
    known = read_entries(config)
    default = "" if name is not None or every else UPSTREAM_FILTER
    matches = LabelFilter.parse(default if labels is None else labels)
    chosen = [
        workload
        for workload in known
        if matches(workload.labels) and name in {None, workload.case, workload.title}
    ]
    if not chosen:
        titles = ", ".join(workload.title for workload in known)
        raise NoWorkload(
            f"{config}: no workload matches: choose one of these with --workload or "
            f"--label-filter: {titles}"
        )
    return chosen


def _listing(entries: Sequence[WorkloadEntry]) -> str:
    """Return a line for each workload; a table would break names, which users copy."""
    lines = []
    for workload in entries:
        facts = [f"labels: {', '.join(workload.labels)}"] if workload.labels else []
        facts += [f"threshold: {workload.threshold:,g}"] if workload.threshold else []
        lines.append(workload.title + (f"  ({'; '.join(facts)})" if facts else ""))
    return "\n".join(lines)


def _name_gates(chosen: Sequence[Workload], session: Session) -> None:
    """Warn of feature gates in the workloads that have no effect."""
    gates = dict.fromkeys(gate for workload in chosen for gate in without_effect(workload.gates))
    if gates:
        text = f"these feature gates have no effect: {', '.join(gates)}"
        session.warn([needless("gates", text)])


def _run(
    workload: Workload, contenders: Sequence[Settings], session: Session, begun: list[Rounds]
) -> None:
    """Run all rounds of a workload; ``begun`` gets the results even if this is interrupted."""
    options, results = session.options, _empty_rounds(workload, contenders)
    label, turns = f"scheduling pods of {workload.title}", _turns(len(results), options.rounds)
    with options.display.counting(label, workload.pods * len(turns)) as reach:
        for done, index in enumerate(turns):
            result, record = results[index], WorkloadRecord(workload, options.meter)
            if not result.records:
                begun.append(result)
            result.records.append(record)
            problems = run_workload(
                record,
                partial(_update_progress, reach, done * workload.pods),
                seed=options.seed,
                masters=options.masters,
                settings=contenders[index],
            )
            session.findings += [named(result.title, problem) for problem in problems]
            # A workload may only check the placement, and measure nothing.
            if result.measured or any(pod["spec"].get("nodeName") for pod in record.pods):
                session.has_scheduled = True
    for result in results:
        for record in result.records:
            session.warn(named(result.title, warning) for warning in record.warnings)


def _empty_rounds(workload: Workload, contenders: Sequence[Settings]) -> list[Rounds]:
    """Return a place for the runs of each executable, or of the only scheduler."""
    programs = (settings.target and settings.target.scheduler for settings in contenders)
    return [Rounds(workload, scheduler=program.name if program else "") for program in programs]


def _turns(contenders: int, rounds: int) -> list[int]:
    """Return the order of the runs.

    Every second round is reversed, so that neither going first nor a machine that gets slower
    favours anyone.

    Example:
        >>> _turns(2, 4)
        [0, 1, 1, 0, 0, 1, 1, 0]
    """
    order = range(contenders)
    return [index for number in range(rounds) for index in order[:: -1 if number % 2 else 1]]


def _update_progress(reach: Callable[[int], None], before: int, count: int) -> None:
    """Update the progress with the scheduled pods of this round."""
    reach(before + count)


def _show(results: Sequence[Rounds], earlier: Earlier, options: BenchOptions) -> None:
    """Print the figures of each workload below its name, and then what they mean."""
    show = options.display.show
    for group in figures.by_workload(results):
        if not any(result.measured for result in group):
            show(f"{group[0].workload.title}: nothing was measured\n")
            continue
        show(_wrapped(figures.title(group)))
        for start in range(0, len(group), _COLUMNS):
            part = group[start : start + _COLUMNS]
            show(_table(["", *(result.scheduler for result in part)], figures.rows(part)))
        if (times := group[0].typical.profile) is not None:
            rows = [
                [f"{point}: {plugin}", f"{calls:,}", figures.duration([seconds])]
                for point, plugin, calls, seconds in times.rows()
            ]
            show(_table(["time in plugins", "calls", "time"], rows))
        if findings := list(figures.findings(group, earlier)):
            show("\n".join(map(_wrapped, findings)) + "\n")
    for text in figures.explanations(results):
        show(_wrapped(text))


def _wrapped(text: str) -> str:
    indent = "    " if text.startswith(" ") else ""
    return textwrap.fill(
        text, _WIDTH, subsequent_indent=indent, break_long_words=False, break_on_hyphens=False
    )


def _table(headings: Sequence[str], rows: Sequence[Sequence[str]]) -> Table:
    """Return a table with labels in its first column, and numbers in the others."""
    table = Table(box=SIMPLE_HEAD, padding=(0, 1, 0, 0), show_header=any(headings))
    for column, name in enumerate(headings):
        table.add_column(name, justify="right" if column else "left", overflow="fold")
    for cells in rows:
        table.add_row(*cells)
    return table
