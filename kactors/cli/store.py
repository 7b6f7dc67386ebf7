"""``kactors store``: tests a replicated store under random faults."""

from __future__ import annotations

import io
from pathlib import Path
from shlex import join
from typing import IO, TYPE_CHECKING, Any, Final

import attrs
import click

from kactors.cli.failure_files import FailureFiles
from kactors.cli.hunting import Hunting, hunting_options
from kactors.cli.options import replays_option, seed_option
from kactors.cli.output import OutputPath, echo, write_text
from kactors.cli.progress import progress
from kactors.cli.subjects import (
    hunt_subject,
    schedules_option,
    shrink_option,
    untested_faults,
    verdict_text,
)

if TYPE_CHECKING:
    from kactors.evidence.verdict import Judgement
    from kactors.search.campaign import Campaign
    from kactors.testing.stores import Store
    from kactors.testing.stores.run import Schedule, StoreOutcome, StoreSubject

#: Names that are written out, so that the help needs no simulation.
READY_MADE: Final = ("etcd", "etcd-serializable", "redis-sentinel")
_SHRINKING_RUNS: Final = 60
#: Lines of each member's output that a failure shows without --logs.
_LAST_LINES: Final = 3
_TOO_FEW_ANSWERS: Final = (
    "too few requests were answered to say whether the store keeps its promises. See how long "
    "they take, and which fail, with: --no-faults --history FILE --logs"
)


@click.command()
@click.argument("name", metavar="STORE")
@schedules_option(50)
@seed_option
@click.option(
    "--replay",
    type=click.Path(exists=True, dir_okay=False, path_type=Path),
    metavar="FILE",
    help="Run the schedule of this replay file again, and nothing else.",
)
@click.option(
    "--schedule",
    "number",
    type=click.IntRange(min=0),
    metavar="NUMBER",
    help="Run only the schedule with this number, counted from 0.",
)
@click.option("--no-faults", is_flag=True, help="Run one schedule without its faults.")
@click.option(
    "--fault",
    "faults",
    multiple=True,
    metavar="NAME",
    help="Draw this fault, such as stop or bounce-all, instead of those that the store names. "
    "Can be repeated.",
)
@click.option(
    "--operation",
    "operations",
    multiple=True,
    metavar="NAME",
    help="Draw only this one of the store's operations, such as transfer. Can be repeated.",
)
@click.option(
    "--history",
    type=OutputPath(),
    metavar="FILE",
    help="Write the requests and answers of the failing or only run, or else of schedule 0, as "
    "JSON lines for kactors check.",
)
@shrink_option
@click.option(
    "--logs", is_flag=True, help="Print more of each member's output in a failing or single run."
)
@replays_option
@hunting_options()
@click.pass_context
def store(
    context: click.Context,
    name: str,
    schedules: int,
    seed: int,
    replay: Path | None,
    number: int | None,
    faults: tuple[str, ...],
    operations: tuple[str, ...],
    history: IO[str] | None,
    replays: Path,
    hunting: Hunting,
    *,
    no_faults: bool,
    shrink: bool,
    logs: bool,
) -> None:
    """Test a replicated store in any language with random faults.

    STORE is a Python file with the commands of the members and a client, or one of etcd,
    etcd-serializable and redis-sentinel, which have to be installed. The members run as they are,
    in virtual time, with crashes, power failures of one member or all, stopped processes,
    partitions, slow links and wrong clocks, most of them aimed at the leader. The answers that
    clients get have to be linearizable, or what the file promises. Ctrl-C ends the hunt with the
    results until then.

    Examples:
      kactors store my_store.py
      kactors store redis-sentinel --schedules 100
      kactors store my_store.py --fault stop --fault corruption --operation snapshot
      kactors store my_store.py --no-faults --history history.jsonl --logs
      kactors store my_store.py --replay replays/my_store_17.json --logs

    Exit status:
      0  every promise was kept
      1  a promise was broken
      2  usage error, or a store that does not work without faults
      3  inconclusive: too few requests were answered, no fault started, runs are missing, or the
         hunt was interrupted
    """
    from kactors.checking import write_history
    from kactors.faults import FaultPlan
    from kactors.testing.stores import StoreError
    from kactors.testing.stores.run import Schedule, check_store

    files = FailureFiles(replays)

    def save_failure(_number: int, schedule: Any, *, shrunk: bool) -> str:
        del shrunk  # the smaller one replaces the first
        file = files.write_text(f"{Path(name).stem}_{schedule.seed}.json", schedule.to_json())
        return "" if file is None else _replay_command(name, file)

    if replay is not None and number is not None:
        raise click.UsageError("--replay and --schedule both name a schedule: give one of them")
    is_single = replay is not None or number is not None or no_faults
    try:
        subject = named_subject(name, faults, operations)
        if not is_single:
            with progress("running the store without faults"):
                check_store(subject.store)
            campaign, failure = hunt_subject(
                hunting,
                named_subject,
                (name, faults, operations),
                seed=seed,
                schedules=schedules,
                save=save_failure,
                shrinks=shrink,
                shrinking_runs=_SHRINKING_RUNS,
                preload=["kactors.testing.stores.run"],
            )
            outcome = None if failure is None else failure.outcome
            if outcome is None and history is not None:
                outcome = subject.run(subject.draw(seed, 0))
        else:
            words = ["--seed", str(seed), "--schedule", str(number or 0)]
            words += [*map("--fault={}".format, faults), *map("--operation={}".format, operations)]
            schedule = subject.draw(seed, number or 0)
            if replay is not None:
                words = ["--replay", str(replay)]
                schedule = Schedule.from_json(replay.read_text(encoding="utf-8", errors="replace"))
            if no_faults:
                words, schedule = [*words, "--no-faults"], attrs.evolve(schedule, plan=FaultPlan())
            campaign, outcome = _run_one(
                subject, schedule, join(["kactors", "store", name, *words])
            )
    except StoreError as problem:
        raise click.UsageError(str(problem)) from problem
    failed = outcome if outcome is not None and outcome.violation else None
    body = as_json(campaign, failed, hunting.wall_s, is_hunt=not is_single)
    if history is not None and outcome is not None:
        lines = io.StringIO()
        write_history(outcome.history, lines)
        write_text(lines.getvalue(), history)

    def show_results() -> None:
        echo(_as_text(body, judgement))
        if outcome is not None and (logs or outcome is failed):
            for member, log in outcome.logs.items():
                if shown := log if logs else "\n".join(log.splitlines()[-_LAST_LINES:]):
                    echo(f"--- {member}\n{shown}")

    if not body["enough_answers"]:
        coverage = campaign.coverage[subject.name]
        campaign.coverage[subject.name] = attrs.evolve(coverage, idle=_TOO_FEW_ANSWERS)
    judgement = hunting.judge(campaign, untested_faults(campaign))
    hunting.write(campaign, body, show_results, judgement)
    context.exit(judgement.exit_status)


def _replay_command(name: str, file: Path) -> str:
    return join(["kactors", "store", name, "--replay", str(file)])


def _run_one(
    subject: StoreSubject, schedule: Schedule, command: str
) -> tuple[Campaign, StoreOutcome]:
    """Run one schedule, which the command repeats."""
    from kactors.search.campaign import Campaign, run_of

    outcome = subject.run(schedule)
    campaign = Campaign(unit="schedule")
    campaign.add(attrs.evolve(run_of(subject, 0, outcome), command=command))
    return campaign, outcome


def named_subject(
    name: str, faults: tuple[str, ...] = (), operations: tuple[str, ...] = ()
) -> StoreSubject:
    """Return the subject for a store's name, with other faults or operations if they are given."""
    from kactors.testing.stores.run import StoreSubject

    whole = _find(name)
    narrowed = attrs.evolve(
        whole, faults=faults or whole.faults, operations=operations or whole.operations
    )
    return StoreSubject(narrowed, Path(name).stem)


def _find(name: str) -> Store:
    """Return the store in a file, or a ready-made one.

    Raises:
        StoreError: the store does not exist, or its description is invalid.
    """
    from kactors.testing.stores import StoreError
    from kactors.testing.stores.ready_made import READY_MADE as STORES
    from kactors.testing.stores.store import load_store

    if name in STORES:
        return STORES[name]
    if not Path(name).is_file():
        raise StoreError(f"there is no file {name!r}: give one, or {', '.join(READY_MADE)}")
    return load_store(Path(name))


def as_json(
    campaign: Campaign, failure: StoreOutcome | None, wall_s: float, *, is_hunt: bool = True
) -> dict[str, Any]:
    """Return the JSON object of ``--json``.

    Args:
        campaign: the runs until the first failure.
        failure: the outcome of the smallest schedule that fails; None if none does.
        wall_s: its duration in real seconds.
        is_hunt: whether the schedules were random ones, in which enough requests must be answered.
    """
    from kactors.testing.stores.run import ANSWERS_MIN

    answered = campaign.sums.get("answered", 0)
    again = next((failure.again for failure in campaign.failures.values()), None)
    return {
        "schedules": campaign.runs,
        "violation": None if failure is None else failure.violation,
        "promise": None if failure is None else failure.kind,
        "faults": [] if failure is None else [repr(fault) for fault in failure.schedule.plan],
        "operations": [] if failure is None else [str(step) for step in failure.schedule.steps],
        "clients": None if failure is None else failure.schedule.clients,
        "replay": again,
        "answered": answered,
        "enough_answers": not is_hunt or answered >= ANSWERS_MIN * campaign.runs,
        "unknown": campaign.sums.get("unknown", 0),
        "complete": campaign.complete,
        "wall_s": round(wall_s, 3),
    }


def _as_text(body: dict[str, Any], judgement: Judgement) -> str:
    result = body["violation"] or f"No promise was broken in {body['schedules']} schedules."
    lines = [verdict_text(judgement, result)]
    if body["violation"]:
        lines += ["", f"Faults, with {body['clients']} clients:"]
        lines += [f"  {fault}" for fault in body["faults"]] or ["  none"]
        if body["operations"]:
            lines += ["Operations:", *(f"  {step}" for step in body["operations"])]
        lines += ["", f"Again: {body['replay']}"] if body["replay"] else []
    requests = f"{body['answered']:,} answered, {body['unknown']:,} with an unknown outcome"
    lines += ["", f"Schedules: {body['schedules']}. Requests: {requests}."]
    return "\n".join(lines)
