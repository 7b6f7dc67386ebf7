"""``kactors raft``: tests implementations of Raft with random faults."""

from __future__ import annotations

import os
import sys
from pathlib import Path
from typing import IO, Final

import attrs
import click

from kactors.cli.common.frame import restart_command
from kactors.cli.common.options import seed_option
from kactors.cli.common.output import OutputPath, echo
from kactors.cli.common.progress import Terminal
from kactors.cli.common.searching import (
    Search,
    all_failures_option,
    search_errors,
    search_options,
    shrink_option,
)
from kactors.cli.common.shared_options import accept_options, fault_option, warn_given
from kactors.console.safe_output import write_text
from kactors.search.user_code import import_from
lazy from kactors.evidence.acceptance import Acceptance
lazy from kactors.evidence.verdict import judge
lazy from kactors.raft.trace import TraceEvent, ndjson
lazy from kactors.search.overruns import in_time
lazy from kactors.search.run_summary import cpu_s
lazy from kactors.search.runner import Runner
lazy from kactors.search.subject_hunt import UNLIMITED, SubjectHunt, failures_text, shrink_in_time
lazy from kactors.testing.raft.adapters.load import NoImplementation, is_hosted, load_implementation
lazy from kactors.testing.raft.checks.adapter_check import BrokenImplementation, checks_of
lazy from kactors.testing.raft.checks.specification import unknown_to_the_specification
lazy from kactors.testing.raft.report import hunt_report
lazy from kactors.testing.raft.run import RaftOutcome, run
lazy from kactors.testing.raft.schedules.fault_choice import kinds_named
lazy from kactors.testing.raft.source import RaftSource
lazy from kactors.testing.raft.subject import RaftSubject, Scope

_MEMBERS_MAX: Final = 7


def fix_hash_seed(implementation: str) -> None:
    """Start the command again with fixed hashes, if it tests a Raft with its own I/O.

    Such Rafts often iterate over a set of addresses, whose order would differ in the next process,
    so that no failure could be replayed.
    """
    is_own_process = sys.stdout is sys.__stdout__ and {"raft", "replay", "shrink"} & {*sys.argv}
    is_random = os.environ.get("PYTHONHASHSEED", "random") == "random"
    if implementation and is_own_process and is_random and is_hosted(implementation):
        restart_command(os.environ | {"PYTHONHASHSEED": "0"})


def _with_fixed_hashes(_context: click.Context, _parameter: click.Parameter, value: str) -> str:
    fix_hash_seed(value)  # before the timer of a limit is set, which would kill the new program
    return value


def _sizes(
    context: click.Context, parameter: click.Parameter, value: str | None
) -> tuple[int, ...]:
    """Parse ``MIN:MAX`` or one number of members."""
    if value is None:
        return ()
    first, colon, last = value.partition(":")
    last = last if colon else first
    if first.isdecimal() and last.isdecimal() and 1 <= int(first) <= int(last) <= _MEMBERS_MAX:
        return tuple(range(int(first), int(last) + 1))
    raise click.BadParameter(
        f"{value!r} is not a cluster size: write one number or MIN:MAX, from 1 to {_MEMBERS_MAX}",
        context,
        parameter,
    )


implementation_option: Final = click.option(
    "--implementation",
    callback=_with_fixed_hashes,
    default="",
    metavar="MODULE[:NAME]",
    help="Raft implementation to test: a module with the functions start and submit, or a class "
    "or an adapter in a module. MODULE may be a path, FILE.py.  [default: the built-in one]",
)
members_option: Final = click.option(
    "--members",
    metavar="MIN:MAX",
    callback=_sizes,
    help="Cluster sizes to test, such as 3 or 3:5 (3, 4 and 5).  [default: 1:7]",
)
only_option: Final = click.option(
    "--only",
    type=click.Choice(["safety"]),
    help="Check only safety, and not that the cluster recovers after the faults.  [default: both]",
)
spec_option: Final = click.option(
    "--spec",
    "specification",
    is_flag=True,
    help="Compare each step with the TLA+ specification of etcd/raft, and end at the first "
    "difference.",
)


@click.group()
def raft() -> None:
    """Search for bugs in a Raft implementation with random faults."""


@raft.command("hunt")
@implementation_option
@members_option
@only_option
@spec_option
@search_options(2000)
@shrink_option()
@all_failures_option
@click.pass_context
def hunt_command(
    context: click.Context,
    implementation: str,
    members: tuple[int, ...],
    only: str | None,
    search: Search,
    *,
    specification: bool,
    shrink: bool,
    keep_going: bool,
) -> None:
    """Run random schedules of faults until one violates a property.

    Each run takes a cluster through power losses, lost messages, partitions, slow disks and wrong
    clocks in virtual time, and checks the safety of Raft after every step. Then the cluster, or
    only a quorum of it, is healed, and has to elect a leader and commit again.

    An --implementation first gets a few checks without faults, or with one restart.

    A failure is saved in --replays at once, and then shrunk. Its diagram goes there too. Ctrl-C
    ends the hunt and reports the runs so far.

    Examples:
      kactors raft hunt --implementation myraft_hunt
      kactors raft hunt --implementation myraft:Raft
      kactors raft hunt --implementation myraft:Raft --members 3 --only safety --max-time 10m
      kactors raft hunt --runs 20000 --fault bounce --json hunt.json

    Exit status:
      0  every run passed
      1  a run violated a property
      2  usage error
      3  inconclusive: there is a gap in what was tested, runs are missing or unfinished, or it was
         interrupted
    """
    runner, runs = search.runner, search.runs_wanted
    with runner.enforced():
        scope = _scope(implementation, members, only, search.faults, specification, aimed=True)
    scope = attrs.evolve(scope, accepted=[rule.value for rule in search.acceptance.rules])
    source = RaftSource(implementation, scope, search.replays)
    began_s = cpu_s()
    checks: list[RaftOutcome] = []

    def note_check(outcome: RaftOutcome) -> None:
        checks.append(outcome)
        if outcome.violation is not None:
            runner.display.say(outcome.violation.text)

    try:
        failed_check = source.failed_check(runner, note_check) if implementation else None
    except BrokenImplementation as problem:
        raise click.UsageError(str(problem)) from None
    checks_s = cpu_s() - began_s

    explainer = hunt_report.Explainer(source, runner, search.seed, shrinks=shrink)
    campaign, failed = SubjectHunt(
        source=source,
        runner=runner,
        files=search.files,
        seed=search.seed,
        shrinks=shrink,
        keep_going=keep_going,
        on_found=explainer.announce,
    ).run(runs, failed_check)
    campaign.sums["cpu_s"] = campaign.sums.get("cpu_s", 0.0) + checks_s
    explanation = "" if failed is None else explainer.document(failed)
    body, judgement = hunt_report.conclude(
        source, campaign, runner, runs or UNLIMITED, explanation, checks
    )
    if failed is None:
        text = hunt_report.as_text(body, explanation, judgement)
    else:
        by_number = source.command_of(search.seed, failed.number)
        shown = body | {"replay": failed.command or by_number}
        text = hunt_report.as_text(shown, explanation, judgement) + failures_text(campaign)
        body["replay"] = by_number  # the key `file` has the shrunk one
    search.write(campaign, body, text, judgement)
    context.exit(judgement.exit_status)


def _scope(
    implementation: str,
    members: tuple[int, ...],
    only: str | None,
    faults: tuple[str, ...],
    specification: bool,
    *,
    aimed: bool,
) -> Scope:
    """Load the implementation, and return the restrictions that the options give."""
    has_own_io = is_hosted(implementation)  # loads the harness, before users' modules can hide any
    import_from()
    if has_own_io:
        purpose = "to find its state and its timeout"
        echo(f"Running {implementation} without faults, {purpose} ...", err=True)
    try:
        tested = load_implementation(implementation)
    except NoImplementation as problem:
        raise click.BadParameter(str(problem), param_hint="'--implementation'") from None
    if hasattr(tested, "summary"):
        echo(tested.summary, err=True)
    kinds = kinds_named(faults, tested, members)
    return Scope(members, only == "safety", specification, aimed, kinds)


@raft.command("replay")
@click.argument("number", type=click.IntRange(min=0))
@seed_option
@implementation_option
@members_option
@only_option
@accept_options
@spec_option
@fault_option(default_text="all")
@click.option(
    "--aimed",
    is_flag=True,
    help="Draw the schedule as a hunt does, which aims many faults at rare moments.",
)
@click.option(
    "--check",
    is_flag=True,
    help="NUMBER is that of one of the first checks, which come before the schedules of a hunt.",
)
@click.option(
    "--trace",
    type=OutputPath(),
    metavar="FILE",
    help="Write a trace for the TLA+ specification of etcd/raft to FILE, as JSON lines.",
)
@shrink_option()
@click.option(
    "--pages",
    type=click.Path(file_okay=False, path_type=Path),
    default=".",
    show_default=True,
    help="Directory for the HTML diagram of a failure.",
)
@click.pass_context
def replay(
    context: click.Context,
    number: int,
    seed: int,
    implementation: str,
    members: tuple[int, ...],
    only: str | None,
    faults: tuple[str, ...],
    trace: IO[str] | None,
    acceptance: Acceptance,
    *,
    specification: bool,
    aimed: bool,
    check: bool,
    shrink: bool,
    pages: Path,
) -> None:
    """Run schedule NUMBER of a hunt, whether or not it has failed.

    Give the options of that hunt, and --aimed. A hunt that fails prints the whole command. To
    repeat the shrunk failure that a hunt has saved, use `kactors replay FILE`.

    Examples:
      kactors raft replay 4711 --aimed --implementation myraft:Raft --no-shrink

    Exit status:
      0  the run passed
      1  the run violated a property
      2  usage error
      3  inconclusive: the run has a gap, was ended early, or its history was too hard to check
    """
    with search_errors():
        scope = _scope(implementation, members, only, faults, specification, aimed=aimed)
    scope = attrs.evolve(scope, accepted=[rule.value for rule in acceptance.rules])
    subject = RaftSubject(implementation, scope)
    if check:
        warn_given(["seed", "aimed"], "with --check: the first checks are always the same")
        checks = len(checks_of(subject.implementation, members))
        if not 1 <= number <= checks:
            raise click.UsageError(f"--check: the first checks have the numbers 1 to {checks}")
    schedule = subject.draw(seed, -number if check else number)

    lines: list[str] = []

    def note_event(event: TraceEvent) -> None:
        lines.append(ndjson(event) + "\n")

    outcome = run(
        schedule, subject.implementation, observe=note_event if trace is not None else None
    )
    write_text("".join(lines), trace)
    if trace is not None and not lines:
        echo(f"warning: the trace is empty, because {subject.name} has reported no step", err=True)
    elif trace is not None and (unknown := unknown_to_the_specification(schedule)):
        echo(f"warning: the trace specification does not support: {', '.join(unknown)}", err=True)
    runner = Runner(display=Terminal())
    if shrink and outcome.violation is not None:
        schedule, outcome = shrink_in_time(runner, subject, outcome)
    text = str(outcome.violation or "")
    with in_time(runner, "the explanation of the failure"):
        text = RaftSource(implementation, scope, pages).explain(schedule, outcome).text
    echo(text)
    findings = [] if outcome.violation is None else [outcome.violation.finding]
    findings += outcome.accepted_findings
    is_whole = outcome.violation is None
    judgement = judge(
        outcome.coverage, findings=findings, acceptance=acceptance, reports_unused=is_whole
    )
    for remark in judgement.remarks:
        echo(remark.with_kind, err=True)
    for finding in outcome.accepted_findings:
        echo(f"accepted: {finding.with_id}", err=True)
    context.exit(judgement.exit_status)
