"""``kactors bench scheduler --trace`` and ``--generate``: policies compared on a workload."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from math import isfinite
from pathlib import Path
from typing import Final

import attrs

from kactors.bench.command.external import dump_of, external_schedulers, require_distinct
from kactors.bench.command.options import (
    GENERATED_NODES,
    GENERATED_PODS,
    NODE_SIZE,
    SHIFTS,
    BenchOptions,
)
from kactors.bench.command.session import Session
from kactors.bench.errors import BenchError
from kactors.bench.notices import assumption, named, needless, omission, regression
from kactors.console.safe_output import write_text
from kactors.evidence.notice import Notice
from kactors.evidence.verdict import Judgement
from kactors.system.signals import interrupts
lazy from kactors.api.objects import Object
lazy from kactors.bench.command.trace_figures import PodTable, as_csv, as_text
lazy from kactors.bench.command.trace_remarks import remarks
lazy from kactors.bench.command.trace_report import draw_trace_report
lazy from kactors.bench.traces import cells
lazy from kactors.bench.traces.events import NodeChange, Notes, Trace, initial_nodes, make_node
lazy from kactors.bench.traces.generator import generate
lazy from kactors.bench.traces.gpu_sharing import share_gpus
lazy from kactors.bench.traces.inflation import Inflation
lazy from kactors.bench.traces.readers.loading import load_trace, read_events
lazy from kactors.bench.traces.readers.objects import replayed_node
lazy from kactors.bench.traces.results.baseline_file import read_baseline
lazy from kactors.bench.traces.results.comparing import Comparison, Contender, earlier_rounds
lazy from kactors.bench.traces.simulation.external_replay import ExternalContender
lazy from kactors.bench.traces.simulation.policies import (
    Policy,
    parts_without_effect,
    read_policies,
)

#: A change of a node after more than ten years has a date, which counts from 1970.
_DATES_FROM_NS: Final = 10 * 365 * 86_400 * 10**9


def compare_on_trace(options: BenchOptions) -> Judgement:
    """Replay a trace with each policy, and show the results; return the verdict.

    Raises:
        BenchError: the trace, a policy or the baseline is invalid.
    """
    session = Session(options)
    has_ours = options.policies or options.plugins or not options.schedulers
    with options.runner.enforced():
        policies = (
            read_policies(options.policies, options.settings(), options.ties) if has_ours else []
        )
        contenders = _with_executables(policies, options)
    inflation = _inflation(options.inflate)
    with ExitStack() as stack:
        with options.runner.enforced():
            whole = stack.enter_context(_open_trace(options))
            comparison = _prepare(whole, inflation, contenders, session)
        pods = PodTable(comparison.original.resources)
        if options.pods_csv_file is not None:
            comparison.on_pod = pods.add
        shifts = SHIFTS if options.shifts is None else options.shifts
        if len(contenders) == 1 or inflation:
            shifts = 0
        total = comparison.trace.pods * len(contenders) * (options.rounds + shifts)
        with session.measuring(), options.display.counting("replaying pods", total) as reach:
            comparison.run(
                contenders,
                options.rounds,
                lambda name, count: reach(count, name),
                lambda: _write_files(comparison, session, is_final=False),
                shifts=shifts,
            )
    with interrupts():  # a first Ctrl-C would now only lose the result
        kept = len(comparison.outcomes[0].results) if comparison.outcomes else 0
        write_text(pods.text_before(options.seed + kept), options.pods_csv_file)
        if not options.takes_stdout:
            options.display.show(
                "\n".join([as_text(comparison), "", *remarks(comparison)]).rstrip()
            )
        session.warn(comparison.warnings())
        if options.fail_on_regression:
            session.findings += [
                regression(outcome.name, change.key, change)
                for outcome in comparison.outcomes
                for change in comparison.changes(outcome)
                if change.regressed(options.tolerated_share)
            ]
        _write_files(comparison, session, is_final=True)
        return session.conclude()


def _prepare(
    whole: Trace, inflation: Inflation | None, contenders: Sequence[Contender], session: Session
) -> Comparison:
    """Check the trace, the policies and the baseline, and print what is known before a replay."""
    options = session.options
    trace = share_gpus(whole) if options.share_gpus else whole
    comparison = Comparison(trace, options.seed, inflation=inflation)
    trace, warnings = comparison.trace, list(_options_without_effect(whole, options))
    if trace.is_batch and options.nodes and options.node_size is None:
        text = f"the nodes are assumed to have {NODE_SIZE}: give theirs with --node-size"
        warnings.append(assumption("node-size", text))
    if options.shifts and len(contenders) == 1:
        warnings.append(
            omission(
                "shifts",
                "--shifts has no effect with only one policy: add another --policy to compare with",
            )
        )
    if options.baseline is not None:
        comparison.baseline = read_baseline(options.baseline, comparison, warnings.append)
    for contender in contenders:
        if isinstance(contender, Policy):  # a mistake should not wait for the other replays
            notes = parts_without_effect(contender, trace, comparison.overview())
            warnings += [named(f"policy {contender.name}", note) for note in notes]
        before = earlier_rounds(comparison.baseline, contender.name)
        options.require_rounds(contender.name, len(before))
    session.warn((*trace.notes, *comparison.overview().warnings, *warnings))
    for line in str(comparison.overview()).splitlines():
        options.display.say(line)
    if inflation:
        options.display.say(f"Inflated to {inflation}, the first round has {trace.pods:,} pods.")
    return comparison


def _options_without_effect(trace: Trace, options: BenchOptions) -> Iterator[Notice]:
    if options.pods is not None and options.pods > trace.pods:
        within = "" if options.until is None else " within --until"
        text = (
            f"--pods has no effect, because the trace has only {trace.pods:,}{within}; leave it out"
        )
        yield needless("pods", text)
    if options.speedup and not (options.until or any(event.at_ns for event in trace.events())):
        yield omission(
            "speedup", "--speedup has no effect, because all pods arrive at once; leave it out"
        )
    if options.share_gpus and not any(note.code == "gpu-share-rounded" for note in trace.notes):
        text = (
            "--share-gpus shares nothing, because no pod requests a fraction of one GPU; leave "
            "it out"
        )
        yield needless("share-gpus", text)


def _with_executables(policies: Sequence[Policy], options: BenchOptions) -> list[Contender]:
    """Return the policies, followed by the executables of --scheduler."""
    if not options.schedulers:
        return list(policies)
    schedulers = external_schedulers(options)
    for scheduler in schedulers if policies and options.kubernetes is None else ():
        if scheduler.minor is not None and scheduler.minor < options.minor:
            options.display.say(
                f"warning: {scheduler.name} is of Kubernetes 1.{scheduler.minor}, and the policies "
                f"are of 1.{options.minor}: to compare like with like, add --kubernetes "
                f"1.{scheduler.minor}"
            )
    contenders: list[Contender] = [
        attrs.evolve(policy, scheduler_name=options.scheduler_name) for policy in policies
    ]
    contenders += [ExternalContender(other, options.minor) for other in schedulers]
    require_distinct([contender.name for contender in contenders])
    return contenders


def _write_files(comparison: Comparison, session: Session, *, is_final: bool) -> None:
    """Add the results so far to the session, and write them in the place of earlier ones."""
    options = session.options
    results = (result for outcome in comparison.outcomes for result in outcome.results)
    session.has_scheduled = any(result["waiting_s"]["count"] for result in results)
    session.complete = comparison.complete
    session.findings = list(dict.fromkeys((*session.findings, *comparison.problems())))
    if options.report is not None:
        write_text(draw_trace_report(comparison, session.judgement), options.report)
    if options.json_file is not None:
        session.write_json(comparison.as_json(), is_final=is_final)
    if options.csv_file is not None:
        write_text(as_csv(comparison), options.csv_file)


@contextmanager
def _open_trace(options: BenchOptions) -> Iterator[Trace]:
    if options.generate is not None:
        yield _generated_trace(options, options.generate)
        return
    if not isfinite(options.speedup or 1.0):
        raise BenchError("--speedup must be a finite number")
    with ExitStack() as stack:
        with options.display.counting("reading pods") as reach:
            trace = stack.enter_context(
                load_trace(
                    options.traces,
                    nodes=_nodes(options, options.nodes),
                    priorities=_priorities(options.priorities),
                    pods=options.pods,
                    until_ns=_until_ns(options.until),
                    speedup=options.speedup or 1.0,
                    progress=reach,
                    trace_format=options.trace_format,
                    columns=options.columns,
                )
            )
        yield trace


def _generated_trace(options: BenchOptions, description: str) -> Trace:
    """Return a generated workload, on the nodes of the files and options."""
    if options.speedup is not None or options.priorities:
        raise BenchError("--speedup and --priority are for files: set rate= and priority=")
    default = None if options.traces or options.cluster else GENERATED_NODES
    changes = initial_nodes(_nodes(options, options.nodes or default))
    texts: list[Notice] = []
    for file in options.traces:
        notes = Notes(str(file))
        for event in read_events(file, notes, {}):
            if not isinstance(event, NodeChange):
                raise BenchError(f"{file} has pods: with --generate, --trace gives only nodes")
            changes.append(event)
        texts += notes
    changes.sort(key=lambda change: change.at_ns)
    if dates := [change.at_ns for change in changes if change.at_ns > _DATES_FROM_NS]:
        changes = [
            it._replace(at_ns=it.at_ns - dates[0]) if it.at_ns >= dates[0] else it for it in changes
        ]
        changes.sort(key=lambda change: change.at_ns)
        text = (
            "the generated pods begin to arrive at the first date of a node; remove the dates to "
            "have all nodes from the start"
        )
        texts.append(assumption("first-date", text))
    trace = generate(
        description,
        options.pods or GENERATED_PODS,
        changes,
        options.seed,
        shares=options.share_gpus,
        until_ns=_until_ns(options.until),
    )
    return attrs.evolve(trace, notes=(*texts, *trace.notes))


def _nodes(options: BenchOptions, count: int | None) -> list[Object]:
    """Return the nodes of --cluster, and those of --nodes."""
    if count is None and options.node_size is not None:
        raise BenchError("--node-size needs --nodes")
    capacity = []
    try:
        for key, text in cells.pairs(options.node_size or NODE_SIZE).items():
            name = cells.resource_name(key)
            if name is None:
                raise BenchError(f"--node-size: {key!r} is not a resource: write {NODE_SIZE}")
            capacity.append((name, cells.whole_amount(text, name)))
    except ValueError as problem:
        raise BenchError(f"--node-size: {problem}") from None
    dumped = [] if options.cluster is None else _dumped_nodes(options.cluster, options)
    taken = {node["metadata"]["name"] for node in dumped}
    names = (f"node-{number}" for number in range((count or 0) + len(taken)))
    free = [name for name in names if name not in taken]
    return [*dumped, *(make_node(name, tuple(capacity)) for name in free[: count or 0])]


def _dumped_nodes(file: Path, options: BenchOptions) -> list[Object]:
    dump = dump_of(file)
    if dump.of("Pod"):
        options.display.say(
            f"warning: {file}: only the nodes are used; the replay starts without pods"
        )
    return [replayed_node(node) for node in dump.nodes]


def _until_ns(text: str | None) -> int | None:
    try:
        return None if text is None else max(cells.duration(text), 1)
    except ValueError as problem:
        raise BenchError(f"--until: {problem}") from None


def _inflation(text: str | None) -> Inflation | None:
    if text is None:
        return None
    # The percent sign is required, because 1.3 could mean 130 %.
    parts = re.fullmatch(r"\s*(\S+?)\s*=\s*([0-9]{1,6}(\.[0-9]+)?)\s*%\s*", text)
    if parts is None:
        raise BenchError(f"--inflate: write a resource and a percentage, as in gpu=130%: {text!r}")
    return Inflation(parts[1], float(parts[2]))


def _priorities(texts: tuple[str, ...]) -> Mapping[str, int]:
    try:
        named = cells.pairs(",".join(texts))
        return {name: cells.priority(text) for name, text in named.items()}
    except ValueError as problem:
        raise BenchError(f"--priority: {problem}") from None
