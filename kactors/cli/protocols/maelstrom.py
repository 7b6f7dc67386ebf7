"""``kactors maelstrom``: tests programs in any language that speak Maelstrom's protocol."""

from __future__ import annotations

import re
from pathlib import Path
from typing import IO, Any, Final

import click

from kactors.cli.common.options import POSITIVE_DURATION, fault_plan_option
from kactors.cli.common.output import writable_directory
from kactors.cli.common.searching import Search, all_failures_option, search_options, shrink_option
from kactors.cli.common.shared_options import is_given, warn_given
from kactors.console.plain_text import counted
from kactors.console.safe_output import report_unwritten
from kactors.evidence.notice import Notice
lazy from kactors.errors import KactorsError
lazy from kactors.faults import FaultPlan
lazy from kactors.faults.names import UnknownFault, choose_faults
lazy from kactors.scenario.chaos_manifests.reader import left_out_warnings, read_fault_file
lazy from kactors.search.campaign import Campaign
lazy from kactors.search.run_summary import Run
lazy from kactors.search.subject_hunt import SubjectHunt, failures_text, verdict_text
lazy from kactors.testing.evidence import drawn_without_effect
lazy from kactors.testing.maelstrom import report
lazy from kactors.testing.maelstrom.messages import CannotStart
lazy from kactors.testing.maelstrom.nemesis import FAULTS, NEMESES, least_nodes
lazy from kactors.testing.maelstrom.run import MaelstromOutcome, save
lazy from kactors.testing.maelstrom.settings import Settings
lazy from kactors.testing.maelstrom.source import MaelstromSource, NoProgram, find_program

#: Names that are written out, so that the help needs no simulation.
WORKLOADS: Final = (
    "broadcast", "echo", "g-counter", "g-set", "kafka", "lin-kv", "pn-counter",
    "txn-list-append", "txn-rw-register", "unique-ids",
)  # fmt: skip
TOPOLOGIES: Final = ("grid", "line", "total", "tree", "tree2", "tree3", "tree4")
MODELS: Final = (
    "read-uncommitted",
    "read-committed",
    "repeatable-read",
    "snapshot-isolation",
    "serializable",
    "conflict-serializable",
    "strict-serializable",
    "strong-serializable",
)
#: The runs without --runs, if the first one has left a named fault without an effect.
_RUNS_FOR_FAULTS: Final = 4
_TRANSACTIONS: Final = ("txn-list-append", "txn-rw-register")
#: The parameters that only some workloads read, and these workloads.
_OF_WORKLOADS: Final[dict[str, tuple[str, ...]]] = {
    "topology": ("broadcast",),
    "key_count": (*_TRANSACTIONS, "kafka"),
    **dict.fromkeys(("consistency_model", "max_txn_length", "max_writes_per_key"), _TRANSACTIONS),
}


class _Maelstrom(click.Command):
    """A command that ignores the word ``test`` before its options, as Maelstrom requires it."""

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        """Remove the word ``test``."""
        return super().parse_args(ctx, args[1:] if args[:1] == ["test"] else args)


def _parse_models(context: click.Context, parameter: click.Parameter, value: str) -> str:
    models = [part.strip() for part in value.split(",")]
    for model in models:
        if model not in MODELS:
            known = ", ".join(MODELS)
            raise click.BadParameter(f"{model!r} is not one of {known}", context, parameter)
    return ",".join(models)


def _parse_availability(
    context: click.Context, parameter: click.Parameter, value: str | None
) -> float | None:
    if value is None:
        return None
    try:
        share = 1.0 if value == "total" else float(value)
    except ValueError:
        share = -1.0
    if not 0 <= share <= 1:
        raise click.BadParameter("write 'total' or a number from 0 to 1", context, parameter)
    return share


def _concurrency(value: str, nodes: int) -> int:
    """Parse a number of clients: ``10``, or ``2n`` for two clients per node."""
    match = re.fullmatch(r"(\d*)(n?)", value)
    count = 0
    if match is not None and value:
        count = int(match[1] or 1) * (nodes if match[2] else 1)
    if not count:
        raise click.UsageError(
            f"--concurrency {value} is not a number: write 10, or 2n for each node"
        )
    return count


@click.command(cls=_Maelstrom)
@click.option(
    "-w",
    "--workload",
    type=click.Choice(WORKLOADS),
    default="lin-kv",
    show_default=True,
    help="Requests that clients make, and the properties that are checked.",
)
@click.option("--bin", "program", required=True, metavar="FILE", help="Program that runs a node.")
@click.option(
    "--node-count",
    type=click.IntRange(1, 50),
    default=5,
    show_default=True,
    help="Number of nodes.",
)
@click.option(
    "--concurrency",
    default="1n",
    show_default=True,
    metavar="COUNT",
    help="Number of clients, such as 10, or 2n for two per node.",
)
@click.option(
    "--rate",
    type=click.FloatRange(min=0),
    default=5.0,
    show_default=True,
    help="Requests per second, of all clients together.",
)
@click.option(
    "--time-limit",
    type=POSITIVE_DURATION,
    metavar="DURATION",
    default=60.0,
    show_default=True,
    help="Length of each run, in virtual time.",
)
@click.option("--nemesis", default="", hidden=True)  # --fault, with the names of Maelstrom
@click.option(
    "--nemesis-interval",
    type=POSITIVE_DURATION,
    metavar="DURATION",
    default=10.0,
    show_default=True,
    help="Mean duration of a fault, and of the pause after it.",
)
@fault_plan_option(
    "plan",
    "Inject the faults of FILE instead of random ones: a fault plan, or Chaos Mesh manifests.",
)
@click.option(
    "--latency",
    "latency_ms",
    type=click.FloatRange(min=0),
    default=0.0,
    show_default=True,
    help="Mean latency between nodes, in milliseconds.",
)
@click.option(
    "--latency-dist",
    type=click.Choice(["constant", "uniform", "exponential"]),
    default="constant",
    show_default=True,
    help="Distribution of latencies.",
)
@click.option(
    "--topology",
    type=click.Choice(TOPOLOGIES),
    default="grid",
    show_default=True,
    help="Topology that the broadcast workload sends to the nodes.",
)
@click.option(
    "--consistency-models",
    "consistency_model",
    callback=_parse_models,
    default="strict-serializable",
    show_default=True,
    metavar="MODELS",
    help=f"Consistency models that transactions must satisfy: {', '.join(MODELS)}.",
)
@click.option(
    "--availability",
    callback=_parse_availability,
    metavar="SHARE",
    help="Share of requests that must succeed: 'total', or a number from 0 to 1.  [default: any]",
)
@click.option(
    "--key-count",
    type=click.IntRange(min=1),
    default=10,
    show_default=True,
    help="Number of keys that transactions use at a time.",
)
@click.option(
    "--max-txn-length",
    type=click.IntRange(min=1),
    default=4,
    show_default=True,
    help="Maximum number of operations in a transaction.",
)
@click.option(
    "--max-writes-per-key",
    type=click.IntRange(min=1),
    default=16,
    show_default=True,
    help="Maximum number of writes to a key.",
)
@click.option(
    "--log-stderr",
    is_flag=True,
    help="Print more of each node's standard error after a failure.",
)
@click.option(
    "--store",
    type=click.Path(file_okay=False, path_type=Path),
    default="store",
    show_default=True,
    help="Directory for histories, results and the logs of the nodes.",
)
@search_options(1, faults_text="none")
@click.option("--test-count", type=click.IntRange(min=1), hidden=True)  # Maelstrom's --runs
@shrink_option()
@all_failures_option
@click.argument("args", nargs=-1, metavar="[-- ARGS]...")
@click.pass_context
def maelstrom(
    context: click.Context,
    /,
    search: Search,
    store: Path,
    test_count: int | None,
    *,
    shrink: bool,
    keep_going: bool,
    **options: Any,
) -> None:
    """Test programs in any language with Maelstrom's protocol.

    The program reads messages as lines of JSON from standard input, and writes them to standard
    output. It runs as a cluster in virtual time, with Maelstrom's workloads, checkers, services
    and options; waits and timeouts of the program cost no time. ARGS are passed to it. Maelstrom's
    own --nemesis and --test-count are accepted for --fault and --runs.

    Examples:
      kactors maelstrom -w echo --bin ./echo.py
      kactors maelstrom -w broadcast --bin ./broadcast.py --rate 10 --fault partition
      kactors maelstrom -w lin-kv --bin ./raft.js --fault partition,bounce --runs 100

    Exit status:
      0  every run passed
      1  a run failed
      2  usage error
      3  inconclusive: there is a gap in what was tested, runs are missing, or the command was
         interrupted
    """
    runs = _runs_wanted(search, test_count)
    folder = context.with_resource(writable_directory(store))
    log_length = 10 if options.pop("log_stderr") else 3
    accepted = tuple(rule.value for rule in search.acceptance.rules)
    settings, warnings = _settings(folder, search.faults, accepted=accepted, **options)
    outcomes: list[MaelstromOutcome] = []

    def keep_latest(run: Run) -> None:
        outcomes[:] = [run.outcome] if run.outcome else outcomes
        if run.outcome and run.outcome.unwritten:
            report_unwritten(run.outcome.settings.folder, run.outcome.unwritten)

    try:
        hunt = SubjectHunt(
            source=MaelstromSource(settings),
            runner=search.runner,
            files=search.files,
            seed=search.seed,
            shrinks=shrink,
            keep_going=keep_going,
            on_run=keep_latest,
        )
        campaign, failed = hunt.run(runs)
        is_default = runs is not None and test_count is None and not is_given("runs")
        # By chance, the few faults of one run may all fall between the rounds of a slow gossip.
        if is_default and settings.nemesis and failed is None and _has_missed_a_fault(campaign):
            campaign, failed = hunt.run(_RUNS_FOR_FAULTS)
    except CannotStart as problem:
        raise click.UsageError(str(problem)) from None
    outcome = failed.outcome if failed else next(iter(outcomes), None)
    if outcome is not None:
        save(outcome)
    judgement = search.runner.judge(campaign, (*warnings, *drawn_without_effect(campaign)))
    lines = [verdict_text(judgement, f"No violation in {counted(campaign.runs, 'run')}.")]
    if outcome is not None:
        lines = [report.as_text(outcome, campaign.runs, judgement)]
        if folder == store:
            lines.append(f"History, results and logs: {outcome.settings.folder}")
        if failed is not None:
            if failed.command:
                lines.append(f"Again: {failed.command}")
            lines += report.log_lines(outcome.settings, log_length)
    body = report.as_json(campaign, outcome, search.runner.wall_s)
    search.write(campaign, body, "\n".join(lines) + failures_text(campaign), judgement)
    context.exit(judgement.exit_status)


def _runs_wanted(search: Search, test_count: int | None) -> int | None:
    """Return the number of runs, which ``--runs`` or Maelstrom's ``--test-count`` gives."""
    if test_count is None:
        return search.runs_wanted
    if is_given("runs") and search.runs != test_count:
        raise click.UsageError(
            "--runs and --test-count are two names of one option, and have different values: give "
            "only --runs"
        )
    return test_count


def _has_missed_a_fault(campaign: Campaign) -> bool:
    """Return whether a complete hunt has the gap of an untested fault, which is not accepted."""
    gaps = (gap for tested in campaign.coverage.values() for gap in tested.untested.values())
    return campaign.complete and not all(map(campaign.acceptance.accepts, filter(None, gaps)))


def _settings(
    folder: Path,
    faults: tuple[str, ...],
    *,
    program: str,
    args: tuple[str, ...],
    concurrency: str,
    nemesis: str,
    plan: IO[str] | None,
    **others: Any,
) -> tuple[Settings, list[Notice]]:
    """Return the settings that the options give, and notices about input that is not used."""
    try:
        command = (find_program(program), *args)
    except NoProgram as problem:
        raise click.UsageError(str(problem)) from None
    kinds = _fault_kinds(faults, nemesis)
    fault_plan, warnings = _read_plan(plan, others["node_count"], others["time_limit"])
    if kinds and plan is not None:
        option = "--fault" if faults else "--nemesis"
        raise click.UsageError(
            f"{option} and --fault-plan both choose the faults: give one of them"
        )
    for kind in kinds:
        if least_nodes(kind) > others["node_count"]:
            raise click.UsageError(
                f"the fault {kind} needs {least_nodes(kind)} nodes, and the cluster has "
                f"{others['node_count']}: give a larger --node-count, or leave the fault out"
            )
    settings = Settings(
        command=command,
        folder=folder.resolve(),
        concurrency=_concurrency(concurrency, others["node_count"]),
        nemesis=kinds,
        plan=fault_plan,
        **others,
    )
    unused = [name for name, users in _OF_WORKLOADS.items() if settings.workload not in users]
    warn_given(unused, f"with the workload {settings.workload}")
    if not settings.latency_ms:
        warn_given(["latency_dist"], "without --latency")
    if plan is not None:
        warn_given(["nemesis_interval"], "with --fault-plan")
    elif not kinds:
        warn_given(["nemesis_interval"], "without --fault")
    return settings, warnings


def _fault_kinds(faults: tuple[str, ...], nemesis: str) -> tuple[str, ...]:
    """Return the faults of ``--fault``, or those of ``--nemesis``, which has further names."""
    kinds = choose_faults(faults, FAULTS, "maelstrom")
    try:  # one by one, because a name that is repeated draws its faults twice
        names = filter(None, map(str.strip, nemesis.split(",")))
        nemeses = tuple(choose_faults([name], NEMESES, "maelstrom")[0] for name in names)
    except UnknownFault as problem:
        raise click.UsageError(f"--nemesis: {problem}") from None
    if kinds and nemeses and kinds != nemeses:
        raise click.UsageError(
            "--fault and --nemesis are two names of one option, and have different values: give "
            "only --fault"
        )
    return kinds or nemeses


def _read_plan(
    file: IO[str] | None, node_count: int, time_limit: float
) -> tuple[FaultPlan | None, list[Notice]]:
    """Return the faults of ``--fault-plan``, with a notice for each part that was left out."""
    if file is None:
        return None, []
    try:
        fault_file = read_fault_file(
            file.read(), [f"n{number}" for number in range(node_count)], time_limit
        )
    except KactorsError as problem:
        raise click.UsageError(f"--fault-plan: {problem}") from problem
    return fault_file.plan, left_out_warnings(fault_file)
