"""``kactors bench scheduler`` without a trace: pods per second, as scheduler_perf measures them."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

import attrs

from kactors.bench.errors import BenchError
from kactors.bench_command.external import live_table, live_targets
from kactors.bench_command.options import NODES, PODS, UPSTREAM_FILTER, BenchOptions
from kactors.safe_output import write_json, write_text

if TYPE_CHECKING:
    from rich.table import Table

    from kactors.bench.config import Workload, WorkloadEntry
    from kactors.bench.rounds import Earlier, Rounds
    from kactors.bench.settings import Settings


@attrs.define
class _BenchResults:
    """The results so far.

    Attributes:
        results: the results of each started workload.
        problems: descriptions of invalid results.
        complete: whether all workloads were completed.
    """

    results: list[Rounds] = attrs.field(factory=list)
    problems: list[str] = attrs.field(factory=list)
    complete: bool = True


def measure_workloads(options: BenchOptions) -> bool:
    """Run the chosen workloads, and show the results; return whether all is well.

    Raises:
        BenchError: the options or their files are invalid.
    """
    from kactors.bench.data_items import as_data_items
    from kactors.bench.record import LIVE
    from kactors.bench.rounds import read_earlier
    from kactors.bench.settings import Settings
    from kactors.bench_command.report import draw_report

    chosen = _chosen_workloads(options)
    if options.listed:
        return True
    settings = Settings() if options.meter == LIVE else options.settings()
    earlier = {} if options.baseline is None else read_earlier(options.baseline)
    for workload in chosen:
        counts = (
            len(rates)
            for (name, meter), rates in earlier.items()
            if name.startswith(f"{workload.title}/") and meter == options.meter
        )
        options.require_rounds(workload.title, max(counts, default=0))
    if options.meter == LIVE:
        all_settings = [Settings(target=target) for target in live_targets(options, chosen)]
    else:
        all_settings = [settings] * len(chosen)
        _name_gates(chosen, options)

    def keep(session: _BenchResults) -> None:
        """Write the results so far, replacing earlier files."""
        if options.report is not None:
            write_text(draw_report(session.results, earlier, session.problems), options.report)
        if options.json_file is not None:
            items = [item for result in session.results for item in result.items()]
            write_json(as_data_items(items), options.json_file)

    session = _run(chosen, all_settings, options, keep=None if options.takes_stdout else keep)
    keep(session)
    if not options.takes_stdout:
        table = live_table if options.meter == LIVE else _table
        options.display.show(table(session.results, earlier))
        if any(result.typical.profile is not None for result in session.results):
            options.display.show(_plugin_table(session.results))
    failures = list(session.problems)
    if options.fail_on_regression and session.complete:
        failures += _regressions(session.results, earlier, options.tolerated_share)
    for failure in failures:
        options.display.say(failure)
    return session.complete and not failures


def _chosen_workloads(options: BenchOptions) -> list[Workload]:
    """Return the workloads that the options select; with --list, print them instead."""
    nodes, pods, case, cluster = options.nodes, options.pods, options.case, options.cluster
    if options.config is None:
        if options.workload is not None or options.label_filter is not None or options.listed:
            raise BenchError("--workload, --label-filter and --list need --config FILE")
        workload = _workload(cluster, case or "basic", nodes, pods or PODS)
        # The built-in thresholds are those of upstream's CI machines, not of the user's cluster.
        return [attrs.evolve(workload, threshold=None) if options.meter == "live" else workload]
    if (nodes, pods, case, cluster) != (None, None, None, None):
        raise BenchError("--config cannot be combined with --nodes, --pods, --case or --cluster")
    entries = _choose(options.config, options.workload, options.label_filter, every=options.listed)
    if options.listed:
        options.display.show(_listing(entries))
        return []
    return [listing.read() for listing in entries]


def _regressions(results: Sequence[Rounds], earlier: Earlier, tolerance: float) -> Iterator[str]:
    """Yield the workloads that are significantly slower than before, or cannot be compared."""
    for result in results:
        comparison = result.compared(earlier)
        if comparison is None:
            yield f"{result.workload.title}: there is no throughput to compare with the baseline"
        elif comparison.differs and comparison.ratio < 1 - tolerance:
            yield f"regression: {result.workload.title}: {comparison.verdict}"


def _workload(dump: Path | None, case: str, nodes: int | None, pods: int) -> Workload:
    """Return a workload with these numbers of nodes and pods, or one for a dumped cluster.

    Raises:
        BenchError: the file is not a dump, the cluster has no free capacity, or both the dump and
            the number of nodes are given.
    """
    from kactors.api.objects import field
    from kactors.bench.cases import workload_of, workload_on

    if dump is None:
        return workload_of(case, nodes or NODES, pods)
    if nodes is not None:
        raise BenchError("--cluster cannot be combined with --nodes")
    from kactors.whatif.dump import read_dump
    from kactors.whatif.errors import BadDump

    try:
        by_kind = read_dump(dump).objects
    except BadDump as problem:
        raise BenchError(str(problem)) from problem
    objects = [
        obj
        for kind in sorted(by_kind, key=lambda kind: kind == "Pod")
        for obj in by_kind[kind]
        if field(obj, "status", "phase") not in {"Succeeded", "Failed"}
    ]
    return workload_on(case, objects, pods, dump_name=dump.stem)


def _choose(
    config: Path, name: str | None, labels: str | None, *, every: bool
) -> list[WorkloadEntry]:
    """Return the selected workloads of a file.

    Raises:
        BenchError: the file is invalid, or does not exist.
    """
    from kactors.bench.config import LabelFilter, read_entries
    from kactors.bench.errors import NoWorkload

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


def _listing(entries: Sequence[WorkloadEntry]) -> Table:
    """Return a table of the workloads of a file."""
    from rich.table import Table

    table = Table()
    for name in ("WORKLOAD", "LABELS"):
        table.add_column(name, overflow="fold")
    table.add_column("CI THRESHOLD", justify="right")
    for workload in entries:
        threshold = "" if workload.threshold is None else f"{workload.threshold:,.0f}"
        table.add_row(workload.title, ", ".join(workload.labels), threshold)
    return table


def _name_gates(chosen: Sequence[Workload], options: BenchOptions) -> None:
    """Warn of feature gates in the workloads that have no effect."""
    from kactors.bench.gates import without_effect

    gates = dict.fromkeys(gate for workload in chosen for gate in without_effect(workload.gates))
    if gates:
        options.display.say(f"warning: these feature gates have no effect: {', '.join(gates)}")


def _run(
    chosen: Sequence[Workload],
    all_settings: Sequence[Settings],
    options: BenchOptions,
    *,
    keep: Callable[[_BenchResults], None] | None,
) -> _BenchResults:
    """Run all workloads until an interrupt; ``keep`` is called after each."""
    from kactors.bench.record import Record
    from kactors.bench.rounds import Rounds
    from kactors.bench.run import run_workload

    session, rounds = _BenchResults(), options.rounds
    try:
        for workload, settings in zip(chosen, all_settings, strict=True):
            result = Rounds(workload)
            session.results.append(result)
            label = f"scheduling pods of {workload.title}"
            with options.display.counting(label, workload.pods * rounds) as reach:
                for number in range(rounds):
                    record = Record(workload, options.meter)
                    if number:
                        record.baseline = result.records[0].baseline
                    result.records.append(record)
                    tell = partial(_update_progress, reach, number * workload.pods)
                    problems = run_workload(
                        record, tell, seed=options.seed, masters=options.masters, settings=settings
                    )
                    session.problems += [f"{workload.title}: {problem}" for problem in problems]
            warnings = (warning for record in result.records for warning in record.warnings)
            for warning in dict.fromkeys(warnings):
                options.display.say(f"warning: {workload.title}: {warning}")
            if keep is not None:
                keep(session)
    except KeyboardInterrupt:
        session.complete = False
        options.display.say_interrupted()
    return session


def _update_progress(reach: Callable[[int], None], before: int, count: int) -> None:
    """Update the progress with the scheduled pods of this round."""
    reach(before + count)


def _table(results: Sequence[Rounds], earlier: Earlier) -> Table:
    """Return a table with one row for each workload; ratios use CPU time, which is more stable."""
    from rich.box import SIMPLE_HEAD
    from rich.table import Table

    # A row fits into 80 columns, which is what pipes and logs have.
    meters = ", ".join(dict.fromkeys(result.typical.meter for result in results))
    names = [result.typical.baseline.name for result in results if result.typical.baseline]
    known = any(result.workload.threshold is not None for result in results)
    table = Table(
        title=f"pods scheduled per second ({meters})", box=SIMPLE_HEAD, padding=(0, 1, 0, 0)
    )
    table.add_column("workload", overflow="fold")
    baseline_name = next(iter(names), "baseline")
    for name in ("pods", "wall", "CPU", baseline_name, "ratio", *["CI threshold"] * known):
        table.add_column(name, justify="right")
    for result in results:
        record = result.typical
        throughput, baseline = record.throughput, record.baseline
        if throughput is None or not throughput.count:
            continue
        threshold = record.workload.threshold
        table.add_row(
            record.workload.title,
            f"{throughput.count:,}",
            f"{throughput.buckets()['Average']:,.0f}",
            f"{record.pods_per_cpu_second:,.0f}",
            "" if baseline is None else f"{baseline.rate:,.0f}",
            "" if baseline is None else f"{record.pods_per_cpu_second / baseline.rate:,.2f}",
            *(["" if threshold is None else f"{threshold:,.0f}"] if known else ()),
        )
    if earlier:
        table.caption_justify = "left"
        table.caption = "\n".join(result.compared_in_words(earlier) for result in results)
    return table


def _plugin_table(results: Sequence[Rounds]) -> Table:
    """Return a table of the time spent in each plugin, the slowest first."""
    from rich.table import Table

    table = Table(title="time in plugins")
    for name in ("workload", "at", "plugin"):
        table.add_column(name, overflow="fold")
    for name in ("calls", "seconds"):
        table.add_column(name, justify="right")
    for result in results:
        times = result.typical.profile
        for point, plugin, calls, seconds in () if times is None else times.rows():
            table.add_row(result.workload.title, point, plugin, f"{calls:,}", f"{seconds:,.3f}")
    return table
