"""``kactors store``: tests a replicated store under random faults."""

from __future__ import annotations

from typing import IO, Final

import attrs
import click

from kactors.cli.common.output import OutputPath
from kactors.cli.common.progress import progress
from kactors.cli.common.searching import Search, all_failures_option, search_options, shrink_option
from kactors.cli.common.shared_options import warn_given
from kactors.console.safe_output import warn_unwritten, write_text
lazy from kactors.evidence.verdict import Judgement
lazy from kactors.faults import FaultPlan
lazy from kactors.search.campaign import Campaign
lazy from kactors.search.limits import TimeUp
lazy from kactors.search.overruns import in_time
lazy from kactors.search.run_summary import Run
lazy from kactors.search.runner import Runner
lazy from kactors.search.subject_hunt import SubjectHunt, failures_text
lazy from kactors.testing.evidence import drawn_without_effect
lazy from kactors.testing.stores import StoreError, report
lazy from kactors.testing.stores.calibration import run_without_faults
lazy from kactors.testing.stores.report import history_text, hunt_evidence
lazy from kactors.testing.stores.run import StoreOutcome, StoreSubject
lazy from kactors.testing.stores.source import StoreSource

_TIME_UP: Final = "the time limit came before the run had ended"
_INTERRUPTED: Final = "the command was interrupted before the run had ended"


@click.command()
@click.argument("name", metavar="STORE")
@search_options(50, faults_text="the store's own list")
@shrink_option()
@all_failures_option
@click.option(
    "--schedule",
    "number",
    type=click.IntRange(min=0),
    metavar="NUMBER",
    help="Run only the schedule with this number, counted from 0. A failure is not shrunk.",
)
@click.option("--no-faults", is_flag=True, help="Run one schedule without its faults.")
@click.option(
    "--operation",
    "operations",
    multiple=True,
    metavar="NAME",
    help="Use only this one of the store's operations, such as transfer. Can be repeated.",
)
@click.option(
    "--history",
    type=OutputPath(),
    metavar="FILE",
    help="Write the history of the failing or only run, or else of schedule 0, to FILE as "
    "JSON lines for `kactors check`.",
)
@click.option(
    "--logs", is_flag=True, help="Print more of each member's output in a failing or single run."
)
@click.pass_context
def store(
    context: click.Context,
    name: str,
    search: Search,
    number: int | None,
    operations: tuple[str, ...],
    history: IO[str] | None,
    *,
    no_faults: bool,
    shrink: bool,
    keep_going: bool,
    logs: bool,
) -> None:
    """Test a replicated store in any language with random faults.

    STORE is a Python file with the commands of the members and a client (FILE.py, FILE.py:NAME or
    module:NAME), or one of etcd, etcd-serializable and redis-sentinel, which have to be installed.
    The unmodified members run in virtual time, with reboots, power losses of one member or all,
    stopped processes, partitions, slow links and wrong clocks, most of them aimed at the leader.
    The faults are scaled to the time that the store needs to start and to fail over. The responses
    to clients have to be linearizable, or to meet the weaker guarantee that the file names.

    A failure is saved in --replays at once, and then shrunk. Ctrl-C ends the hunt and reports the
    runs so far.

    Examples:
      kactors store my_store.py
      kactors store redis-sentinel --runs 100
      kactors store my_store.py --fault stop --fault bit-rot --operation snapshot
      kactors store my_store.py --no-faults --history history.jsonl --logs

    Exit status:
      0  every run passed
      1  a run failed
      2  usage error, a store that does not start, or a hunt in a store that does not work
         without faults
      3  inconclusive: a listed fault or operation was not tested, too few requests were answered,
         the store never failed over, a history was too hard to check, runs are missing, or the
         hunt was interrupted
    """
    is_hunt = number is None and not no_faults
    accepted = tuple(rule.value for rule in search.acceptance.rules)
    source = StoreSource(name, search.faults, operations, accepted)
    try:
        if not no_faults:
            with (
                search.runner.enforced(),
                progress("measuring how the store starts and fails over"),
            ):
                source = source.measured()
        hunt = SubjectHunt(
            source=source,
            runner=search.runner,
            files=search.files,
            seed=search.seed,
            shrinks=shrink,
            keep_going=keep_going and is_hunt,
        )
        if is_hunt:
            campaign, outcome, judgement = _hunt(
                hunt, search.runs_wanted, needs_outcome=history is not None
            )
        else:
            campaign, outcome = _run_one(hunt, number or 0, no_faults=no_faults)
            left_out = report.other_workloads(outcome)
            judgement = search.runner.judge(campaign, [*drawn_without_effect(campaign), *left_out])
    except StoreError as problem:
        raise click.UsageError(str(problem)) from problem
    except KeyboardInterrupt as problem:
        _write_history(history, None, _TIME_UP if isinstance(problem, TimeUp) else _INTERRUPTED)
        raise
    _write_history(history, outcome, _why_unfinished(search.runner))
    if no_faults and outcome is not None and outcome.kind == "start":
        text = f"the store does not work without faults: {outcome.violation}"
        raise click.UsageError("\n".join((text, *report.log_lines(outcome, whole=logs))))
    failed = outcome if outcome is not None and outcome.new_findings else None
    body = report.as_json(
        campaign, failed, search.runner.wall_s, is_hunt=is_hunt, measurements=source.measurements
    )
    shown = report.log_lines(outcome, whole=logs) if outcome and (logs or failed) else []
    summary = report.as_text(body, campaign, failed, judgement)
    text = "\n".join((summary, *shown)) + failures_text(campaign)
    search.write(campaign, body, text, judgement)
    context.exit(judgement.exit_status)


def _write_history(file: IO[str] | None, outcome: StoreOutcome | None, why_not: str) -> None:
    """Write the history of a run if it is wanted; without a run, say why the file is unchanged."""
    if file is None:
        return
    if outcome is None:
        warn_unwritten(file.name, f"there is no history, because {why_not}")
    else:
        write_text(history_text(outcome), file)


def _why_unfinished(runner: Runner) -> str:
    if runner.interrupted:
        return _INTERRUPTED
    return _TIME_UP if runner.out_of_time else "the process of the run has died"


def _hunt(
    hunt: SubjectHunt, runs: int | None, *, needs_outcome: bool
) -> tuple[Campaign, StoreOutcome | None, Judgement]:
    """Return the runs, the outcome of the failure or else of schedule 0, and the verdict."""
    subject = hunt.subject
    assert isinstance(subject, StoreSubject), "its source is a store"
    with hunt.runner.enforced(), progress("running the store without faults"):
        check = run_without_faults(subject.store, subject.accepted)
    runner = hunt.runner
    first_runs: list[Run] = []

    def keep_first(run: Run) -> None:
        if run.seed == 0:
            first_runs.append(run)

    hunt.on_run = keep_first
    # Any other failure without faults may be a mistake of the client, unless the hunt repeats it.
    has_crashed = any(
        check.kinds[finding.id] in {"exit", "error"} for finding in check.new_findings
    )
    campaign, failed = hunt.run(runs, (-1, check) if has_crashed else None)
    for finding in check.new_findings:
        text = f"the store does not work without faults: {finding.with_id}"
        if failed is None:
            raise click.UsageError(text)
        if hunt.keep_going and all(finding.id != other.id for other in campaign.findings):
            runner.display.say(f"Also, {text}")
    outcome = None if failed is None else failed.outcome
    if outcome is None and needs_outcome and first_runs:
        outcome = first_runs[0].outcome
        if outcome is None and not runner.interrupted:  # a journal has no outcomes
            with in_time(runner, "the run for --history"):
                outcome = subject.run(subject.draw(hunt.seed, 0))
    campaign.passed_over += check.findings if hunt.keep_going else check.accepted_findings
    evidence = hunt_evidence(subject.store, campaign, subject.measurements)
    for name, coverage in campaign.coverage.items():
        campaign.coverage[name] = report.with_gaps(coverage)
    return campaign, outcome, runner.judge(campaign, drawn_without_effect(campaign), evidence)


def _run_one(hunt: SubjectHunt, number: int, *, no_faults: bool) -> tuple[Campaign, StoreOutcome]:
    """Run the schedule with this number."""
    warn_given(["runs", "jobs", "engine", "resume", "shrink", "keep_going"], "on a single run")
    if no_faults:
        warn_given(["faults"], "with --no-faults")
    schedule = hunt.subject.draw(hunt.seed, number)
    return hunt.run_one(attrs.evolve(schedule, plan=FaultPlan()) if no_faults else schedule)
