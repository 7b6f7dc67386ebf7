"""``kactors maelstrom``: tests programs in any language that speak Maelstrom's protocol."""

from __future__ import annotations

import re
import shutil
from hashlib import sha256
from pathlib import Path
from shlex import join
from typing import IO, TYPE_CHECKING, Any, Final

import click

from kactors.cli.hunting import Hunting, hunting_options
from kactors.cli.options import seed_option
from kactors.cli.output import echo, writable_directory
from kactors.cli.subjects import hunt_subject, shrink_option, untested_faults, verdict_text

if TYPE_CHECKING:
    from kactors.evidence.verdict import Judgement
    from kactors.faults import FaultPlan
    from kactors.search.campaign import Campaign, Run
    from kactors.testing.maelstrom.run import MaelstromOutcome
    from kactors.testing.maelstrom.settings import Settings

#: Names that are written out, so that the help needs no simulation.
WORKLOADS: Final = (
    "broadcast", "echo", "g-counter", "g-set", "kafka", "lin-kv", "pn-counter",
    "txn-list-append", "txn-rw-register", "unique-ids",
)  # fmt: skip
NEMESES: Final = (
    "partition", "kill", "pause", "clock", "packet", "stop", "reboot", "bounce",
    "bounce-majority", "bounce-all", "bridge", "ring", "isolate", "deaf", "mute", "cut",
    "delay", "clock-jump", "clock-back", "clock-drift", "slow-disk", "stalled-disk", "torn-write",
    "disk-error", "bit-rot", "lose-disk", "loss", "duplicate", "reorder",
)  # fmt: skip
TOPOLOGIES: Final = ("grid", "line", "total", "tree", "tree2", "tree3", "tree4")
MODELS: Final = (
    "read-uncommitted", "read-committed", "repeatable-read", "snapshot-isolation", "serializable",
    "conflict-serializable", "strict-serializable", "strong-serializable",
)  # fmt: skip
_SHRINKING_RUNS: Final = 20
#: Options of the command that repeats a test, besides its seed and faults.
_REPEATED: Final = {
    "workload", "program", "node_count", "concurrency", "rate", "time_limit", "latency",
    "latency_dist", "topology", "model", "availability", "key_count", "max_txn_length",
    "max_writes_per_key", "log_stderr", "store",
}  # fmt: skip


class _Maelstrom(click.Command):
    """A command that ignores the word ``test`` before its options, as Maelstrom requires it."""

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        """Remove the word ``test``."""
        return super().parse_args(ctx, args[1:] if args[:1] == ["test"] else args)


def _parse_nemesis_kinds(
    context: click.Context, parameter: click.Parameter, value: str | None
) -> tuple[str, ...]:
    kinds = tuple(part.strip() for part in (value or "").split(",") if part.strip())
    for kind in kinds:
        if kind not in NEMESES:
            known = ", ".join(NEMESES)
            raise click.BadParameter(f"{kind!r} is not one of {known}", context, parameter)
    return kinds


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
        raise click.UsageError(f"--concurrency {value} is no number: write 10, or 2n for each node")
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
    help="Number of clients, such as 10, or 2n for two of each node.",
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
    type=click.FloatRange(min=0, min_open=True),
    default=60.0,
    show_default=True,
    help="Length of the test, in seconds of virtual time.",
)
@click.option(
    "--test-count",
    type=click.IntRange(min=1),
    default=1,
    show_default=True,
    help="Number of tests, each with the next random seed; the first failure ends them.",
)
@seed_option
@click.option(
    "--nemesis",
    callback=_parse_nemesis_kinds,
    metavar="FAULTS",
    help=f"Faults to inject, separated by commas: {', '.join(NEMESES)}.",
)
@click.option(
    "--nemesis-interval",
    type=click.FloatRange(min=0, min_open=True),
    default=10.0,
    show_default=True,
    help="Mean time between two steps of the nemesis, in seconds.",
)
@click.option(
    "--faults",
    "plan",
    type=click.File("r", encoding="utf-8"),
    metavar="FILE",
    help="Fault plan to inject instead, such as the faults.yaml of an earlier test, or manifests "
    "of Chaos Mesh.",
)
@click.option(
    "--latency",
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
    help="Neighbors that the broadcast workload tells each node.",
)
@click.option(
    "--consistency-models",
    "model",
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
@shrink_option
@click.option(
    "--store",
    type=click.Path(file_okay=False, path_type=Path),
    default="store",
    show_default=True,
    help="Directory for histories, results and the logs of the nodes.",
)
@hunting_options("--budget")
@click.argument("args", nargs=-1, metavar="[-- ARGS]...")
@click.pass_context
def maelstrom(
    context: click.Context,
    workload: str,
    program: str,
    node_count: int,
    concurrency: str,
    rate: float,
    time_limit: float,
    test_count: int,
    seed: int,
    nemesis: tuple[str, ...],
    nemesis_interval: float,
    plan: Any,
    latency: float,
    latency_dist: str,
    topology: str,
    model: str,
    availability: float | None,
    key_count: int,
    max_txn_length: int,
    max_writes_per_key: int,
    log_stderr: bool,
    shrink: bool,
    store: Path,
    hunting: Hunting,
    args: tuple[str, ...],
) -> None:
    """Test programs in any language with Maelstrom's protocol.

    The program reads messages as lines of JSON from standard input, and writes them to standard
    output. It runs as a cluster in virtual time, with Maelstrom's workloads, checkers, services
    and options; waits and timeouts of the program cost no time. ARGS are passed to it.

    Examples:
      kactors maelstrom -w echo --bin ./echo.py
      kactors maelstrom -w broadcast --bin ./broadcast.py --rate 10 --nemesis partition
      kactors maelstrom -w lin-kv --bin ./raft.js --nemesis partition,kill --test-count 100

    Exit status:
      0  every test has passed
      1  a test has failed
      2  usage error
      3  inconclusive: nothing was tested, tests are missing, or the command was interrupted
    """
    from kactors.testing.maelstrom.process import why_no_tracer
    from kactors.testing.maelstrom.run import ProgramSubject, save
    from kactors.testing.maelstrom.settings import Settings

    folder = context.with_resource(writable_directory(store))
    faults, warnings = _read_plan(plan, node_count, time_limit)
    first = Settings(
        workload=workload,
        command=(_find_program(program), *args),
        folder=folder.resolve(),
        node_count=node_count,
        concurrency=_concurrency(concurrency, node_count),
        rate=rate,
        time_limit=time_limit,
        nemesis=nemesis,
        nemesis_interval=nemesis_interval,
        plan=faults,
        latency_ms=latency,
        latency_dist=latency_dist,
        topology=topology,
        consistency_model=model,
        availability=availability,
        key_count=key_count,
        max_txn_length=max_txn_length,
        max_writes_per_key=max_writes_per_key,
    )
    last: list[MaelstromOutcome] = []

    def command_of(_number: int, schedule: Settings, *, shrunk: bool) -> str:
        del shrunk
        return _command_of(schedule, args) if folder == store else ""

    def see(run: Run) -> None:
        """Keep the latest outcome."""
        last[:] = [run.outcome or last[0]] if run.outcome or last else []

    campaign, failure = hunt_subject(
        hunting,
        ProgramSubject,
        (first,),
        seed=seed,
        schedules=test_count,
        save=command_of,
        shrinks=shrink,
        shrinking_runs=_SHRINKING_RUNS,
        options=sha256(Path(first.command[0]).read_bytes()).hexdigest(),
        preload=["kactors.testing.maelstrom.run"],
        see=see,
    )
    outcome = failure.outcome if failure is not None else last[0] if last else None
    if outcome is not None:
        save(outcome)
        if outcome.real_time:
            warnings.append(
                f"the test ran in real time, and may differ when it is repeated: {why_no_tracer()}"
            )
    judgement = hunting.judge(campaign, (*warnings, *untested_faults(campaign)))

    def show_results() -> None:
        if outcome is None:
            echo(verdict_text(judgement, ""))
            return
        echo(_as_text(outcome, campaign.runs, judgement))
        if folder == store:
            click.echo(f"History, results and logs: {outcome.settings.folder}")
            if failure is not None:
                click.echo(f"Again: {failure.command}")
        if failure is not None and (logs := _logs(outcome.settings, 10 if log_stderr else 3)):
            echo(logs)

    hunting.write(campaign, as_json(campaign, outcome, hunting.wall_s), show_results, judgement)
    context.exit(judgement.exit_status)


def as_json(campaign: Campaign, outcome: MaelstromOutcome | None, wall_s: float) -> dict[str, Any]:
    """Return the JSON object of ``--json``.

    Args:
        campaign: the tests until the first failure.
        outcome: the outcome of the failed test, or of the last one; None if there was none.
        wall_s: the duration in real seconds.
    """
    again = next((failure.again for failure in campaign.failures.values()), None)
    return {
        "tests": campaign.runs,
        "failed": len(campaign.failures),
        "seed": None if outcome is None else outcome.settings.seed,
        "problems": [] if outcome is None else list(outcome.problems),
        "faults": [] if outcome is None else [repr(fault) for fault in outcome.plan],
        "facts": {} if outcome is None else outcome.facts,
        "replay": again,
        "virtual_s": round(campaign.virtual_s, 3),
        "wall_s": round(wall_s, 3),
        "complete": campaign.complete,
    }


def _find_program(program: str) -> str:
    """Return the path of a program: a local file, or a command.

    Raises:
        UsageError: the program does not exist.
    """
    path = Path(program)
    if path.is_file():
        return str(path.resolve())
    command = shutil.which(program) if path.name == program else None
    if command is None:
        raise click.UsageError(f"there is no program {program!r}")
    return command


def _read_plan(
    file: IO[str] | None, node_count: int, time_limit: float
) -> tuple[FaultPlan | None, list[str]]:
    """Return the faults of ``--faults``, with a warning for each part that was left out."""
    if file is None:
        return None, []
    from kactors.errors import KactorsError
    from kactors.scenario.chaos_manifests import read_fault_file

    try:
        fault_file = read_fault_file(
            file.read(), [f"n{number}" for number in range(node_count)], time_limit
        )
    except KactorsError as problem:
        raise click.UsageError(f"--faults: {problem}") from problem
    return fault_file.plan, [f"left out: {note}" for note in fault_file.ignored]


def _as_text(outcome: MaelstromOutcome, count: int, judgement: Judgement) -> str:
    settings = outcome.settings
    lines = []
    if outcome.problems:
        lines.append(f"{settings.workload} failed with seed {settings.seed}:")
        lines += [*outcome.problems, *judgement.warning_lines()]
        if outcome.plan:
            lines += ["", "Faults:", *(f"  {fault!r}" for fault in outcome.plan)]
    else:
        tests = "the test has passed" if count == 1 else f"all {count} tests have passed"
        lines.append(verdict_text(judgement, f"{settings.workload}: {tests}"))
    facts = ", ".join(f"{value:,} {name}" for name, value in outcome.facts.items())
    lines += ["", f"{facts}; {outcome.virtual_s:.0f} s of virtual time"]
    return "\n".join(lines)


def _command_of(settings: Settings, args: tuple[str, ...]) -> str:
    """Return the command that repeats a test."""
    context = click.get_current_context()
    parameters = {param.name: param for param in context.command.params}
    words = ["kactors", "maelstrom"]
    for name, value in context.params.items():
        option = parameters[name]
        source = context.get_parameter_source(name)
        if name not in _REPEATED or source is None or source.name != "COMMANDLINE":
            continue
        if isinstance(value, bool):
            words.append(option.opts[0] if value else option.secondary_opts[0])
        else:
            words += [option.opts[0], str(value)]
    words += ["--seed", str(settings.seed)]
    if settings.plan:
        words += ["--faults", str(settings.folder / "faults.yaml")]
    return join([*words, "--", *args] if args else words)


def _logs(settings: Settings, count: int) -> str:
    """Return the last lines that each node has written to standard error."""
    parts = []
    for name in settings.nodes:
        file = settings.folder / f"{name}.log"  # missing if another machine ran the test
        text = file.read_text(encoding="utf-8", errors="replace") if file.is_file() else ""
        parts += [f"--- {name}", *text.splitlines()[-count:]] if text else []
    return "\n".join(parts)
