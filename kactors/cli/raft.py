"""``kactors raft``: tests implementations of Raft with random faults."""

from __future__ import annotations

import sys
from collections.abc import Iterable
from itertools import count, groupby
from pathlib import Path
from shlex import quote
from typing import IO, TYPE_CHECKING, Any, Final

import attrs
import click

from kactors.cli.hunting import Hunting, hunting_options
from kactors.cli.options import import_from_here, seed_option
from kactors.cli.output import OutputPath, echo
from kactors.cli.subjects import (
    hunt_subject,
    schedules_option,
    shrink_option,
    shrink_with_progress,
    untested_faults,
    verdict_text,
)

if TYPE_CHECKING:
    from kactors.evidence.verdict import Judgement
    from kactors.raft.trace import TraceEvent
    from kactors.search.campaign import Campaign
    from kactors.testing.raft.protocol import Capability
    from kactors.testing.raft.schedule import Schedule
    from kactors.testing.raft.subject import Scope

_MEMBERS_MAX: Final = 7
#: CPU seconds for the scripts without faults, which take less than one.
_CHECK_LIMIT_S: Final = 30.0


def _importable(context: click.Context, parameter: click.Parameter, value: str) -> str:
    """Return the name of an implementation, if there is one."""
    from kactors.testing.raft.load import NoImplementation, load_implementation

    import_from_here()
    try:
        load_implementation(value)
    except NoImplementation as problem:
        raise click.BadParameter(str(problem), context, parameter) from None
    return value


def _sizes(
    context: click.Context, parameter: click.Parameter, value: str | None
) -> tuple[int, ...]:
    """Parse ``MIN:MAX`` or one number of members."""
    if value is None:
        return ()
    first, colon, last = value.partition(":")
    last = last if colon else first
    if first.isdecimal() and last.isdecimal():
        sizes = tuple(range(int(first), int(last) + 1))
        if sizes and sizes[0] >= 1 and sizes[-1] <= _MEMBERS_MAX:
            return sizes
    raise click.BadParameter(
        f"{value!r} is not a cluster size: write one number or MIN:MAX, from 1 to {_MEMBERS_MAX}",
        context,
        parameter,
    )


implementation_option: Final = click.option(
    "--implementation",
    callback=_importable,
    default="",
    metavar="MODULE:NAME",
    help="Raft implementation to test: a class or an object.  [default: the one of kactors]",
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
pages_option: Final = click.option(
    "--pages",
    type=click.Path(file_okay=False, path_type=Path),
    default=".",
    show_default=True,
    help="Directory for failures: a text and an HTML diagram for each.",
)


@click.group()
def raft() -> None:
    """Test a Raft implementation with random faults."""


@raft.command("hunt")
@schedules_option(2000)
@seed_option
@implementation_option
@members_option
@only_option
@spec_option
@shrink_option
@pages_option
@hunting_options()
@click.pass_context
def hunt_command(
    context: click.Context,
    schedules: int,
    seed: int,
    implementation: str,
    members: tuple[int, ...],
    only: str | None,
    pages: Path,
    hunting: Hunting,
    *,
    specification: bool,
    shrink: bool,
) -> None:
    """Run random schedules of faults until one violates a property.

    A schedule runs a cluster in virtual time with crashes, lost messages, partitions, slow disks
    and wrong clocks, and checks the safety of Raft after every step. Then the cluster, or only a
    quorum of it, is healed, and has to elect a leader and commit again. A failure is saved in
    --pages at once, and then shrunk. Ctrl-C ends the hunt with the results until then.

    Examples:
      kactors raft hunt --implementation myraft:Raft
      kactors raft hunt --implementation myraft:Raft --members 3 --only safety --time-limit 10m
      kactors raft hunt --schedules 20000 --json hunt.json

    Exit status:
      0  no violation
      1  a violation
      2  usage error
      3  inconclusive: nothing was tested, runs are missing, or the hunt was interrupted
    """
    from kactors.testing.raft.load import load_implementation
    from kactors.testing.raft.subject import RaftSubject, Scope

    if implementation:
        members = _check(implementation, members)
    scope = Scope(members, safety_only=only == "safety", specification=specification, aimed=True)
    schedules = hunting.number_of(schedules)
    explanation = ""

    def save_failure(number: int, schedule: Schedule, *, shrunk: bool) -> str:
        nonlocal explanation
        command = _replay_command(implementation, seed, number, scope)
        explanation = _save_failure(schedule, implementation, pages, command, shrunk=shrunk)
        return command

    module = sys.modules.get(implementation.partition(":")[0])
    source = getattr(module, "__file__", None)
    campaign, _ = hunt_subject(
        hunting,
        RaftSubject,
        (implementation, scope),
        seed=seed,
        schedules=schedules,
        save=save_failure,
        shrinks=shrink,
        options=Path(source).read_text(encoding="utf-8", errors="replace") if source else "",
        preload=["kactors.testing.raft", *filter(None, [implementation.partition(":")[0]])],
    )
    tests_all = not (implementation or specification)  # these leave kinds of faults out
    body = as_json(campaign, hunting, schedules, explanation, tests_all=tests_all)
    body |= states_json(campaign, load_implementation(implementation).capabilities)
    judgement = hunting.judge(
        campaign, untested_faults(campaign, _possible(body["never_felt"], implementation))
    )
    hunting.write(campaign, body, lambda: echo(as_text(body, explanation, judgement)), judgement)
    context.exit(judgement.exit_status)


def _possible(kinds: list[str], implementation: str) -> list[str]:
    """Return the kinds of faults that can affect an implementation at all."""
    from kactors.testing.raft.class_adapter import ClassRaft
    from kactors.testing.raft.load import load_implementation
    from kactors.testing.raft.schedule import Kind

    # A plain class saves its whole state as one record, so none of its writes can be torn.
    is_plain = isinstance(load_implementation(implementation), ClassRaft)
    return [kind for kind in kinds if not (is_plain and kind == Kind.TORN_WRITE.value)]


def _replay_command(implementation: str, seed: int, number: int, scope: Scope) -> str:
    """Return the command that repeats a schedule."""
    parts = [f"kactors raft replay {number} --seed {seed}"]
    if implementation:
        parts.append(f"--implementation {quote(implementation)}")
    if members := scope.members:
        parts.append(f"--members {members[0]}:{members[-1]}")
    if scope.safety_only:
        parts.append("--only safety")
    if scope.aims(number):
        parts.append("--aimed")
    if scope.specification:
        parts.append("--spec")
    return " ".join(parts)


def _save_failure(
    schedule: Schedule, implementation: str, pages: Path, command: str, *, shrunk: bool
) -> str:
    """Write a failure, with its page, to the folder of pages, and return its explanation.

    A text of the same name as the page holds the explanation and the command that replays it.
    """
    from kactors.safe_output import replace_file
    from kactors.testing.raft.load import load_implementation
    from kactors.testing.raft.survive import explain

    failure = explain(schedule, load_implementation(implementation), pages=pages)
    if failure.page is not None:
        file = failure.page.with_suffix(".txt")
        replace_file(file, f"{failure}\n\nThe whole schedule again: {command}\n")
        if not shrunk:
            echo(f"{failure.violation.text} Saved in {file}", err=True)
    return str(failure)


def _check(implementation: str, members: tuple[int, ...]) -> tuple[int, ...]:
    """Return the cluster sizes in which an implementation works without faults.

    Raises:
        UsageError: the implementation fails even without faults.
    """
    from kactors.search.cpu_limit import EndlessLoop, endless_loops_end
    from kactors.testing.raft.adapter_check import check_adapter, elects_alone
    from kactors.testing.raft.load import load_implementation

    tested = load_implementation(implementation)
    try:
        with endless_loops_end(_CHECK_LIMIT_S):
            problem = check_adapter(tested)
    except EndlessLoop as endless:
        problem = f"{tested.name} does not work without faults: {endless}"
    if problem:
        raise click.UsageError(problem)
    if 1 not in (members or (1,)) or elects_alone(tested):
        return members
    left = tuple(member for member in members or range(1, _MEMBERS_MAX + 1) if member > 1)
    if not left:
        raise click.UsageError(f"{tested.name} does not work as a cluster of one member")
    click.echo(f"{tested.name} does not work as a cluster of one member: tested from 2", err=True)
    return left


@raft.command("replay")
@click.argument("number", type=click.IntRange(min=0))
@seed_option
@implementation_option
@members_option
@only_option
@spec_option
@click.option(
    "--aimed",
    is_flag=True,
    help="Odd numbers are schedules with aimed faults, as in a hunt. Without this option they are "
    "plain storms, as in the hunts of earlier releases.",
)
@click.option(
    "--trace",
    type=OutputPath(),
    metavar="FILE",
    help="Write a trace for the TLA+ specification of etcd/raft to FILE, as JSON lines.",
)
@shrink_option
@pages_option
@click.pass_context
def replay(
    context: click.Context,
    number: int,
    seed: int,
    implementation: str,
    members: tuple[int, ...],
    only: str | None,
    trace: IO[str] | None,
    *,
    specification: bool,
    aimed: bool,
    shrink: bool,
    pages: Path,
) -> None:
    """Run schedule NUMBER of a hunt again, and explain its failure.

    Give the options --seed, --implementation, --members and --only of that hunt, and --aimed.
    A hunt that fails prints the whole command.

    Examples:
      kactors raft replay 4711 --aimed --implementation myraft:Raft --no-shrink

    Exit status:
      0  no violation
      1  a violation
      2  usage error
    """
    from kactors.raft.trace import ndjson
    from kactors.testing.raft.run import run
    from kactors.testing.raft.specification import unknown_to_the_specification
    from kactors.testing.raft.subject import RaftSubject, Scope
    from kactors.testing.raft.survive import explain

    scope = Scope(members, safety_only=only == "safety", specification=specification, aimed=aimed)
    subject = RaftSubject(implementation, scope)
    schedule = subject.draw(seed, number)

    def write_event(event: TraceEvent) -> None:
        if trace is not None:
            trace.write(ndjson(event) + "\n")

    outcome = run(
        schedule, subject.implementation, observe=write_event if trace is not None else None
    )
    if trace is not None and (unknown := unknown_to_the_specification(schedule)):
        click.echo(
            f"warning: the trace specification does not support: {', '.join(unknown)}", err=True
        )
    if outcome.violation is None:
        seconds = outcome.virtual_ns / 1e9
        click.echo(
            f"No violation in {seconds:.3f} s of virtual time, {outcome.steps:,} steps.\n{schedule}"
        )
        return
    if shrink:
        schedule, _ = shrink_with_progress(subject, outcome)
    echo(explain(schedule, subject.implementation, pages=pages))
    context.exit(1)


def as_json(
    campaign: Campaign, hunting: Hunting, schedules: int, explanation: str, *, tests_all: bool
) -> dict[str, Any]:
    """Return the JSON object of ``--json``.

    Args:
        campaign: the runs until the first failure.
        hunting: the state of the hunt.
        explanation: the explanation of the failure; may be empty.
        tests_all: every kind of fault is expected to have an effect. Another implementation may
            not offer all.
    """
    from kactors.faults.injector import Counts
    from kactors.testing.raft.schedule import Kind

    failure = next(iter(campaign.failures.values()), None)
    cpu_s = campaign.sums.get("cpu_s", 0.0)
    faults = {kind.value: campaign.faults.get(kind.value, Counts(0, 0, 0)) for kind in Kind}
    return {
        "schedules": campaign.runs,
        "schedules_requested": schedules,
        "violated": len(campaign.failures),
        "violation": None if failure is None else failure.run.text,
        "explanation": explanation or None,
        "replay": None if failure is None else failure.again,
        "virtual_h": round(campaign.virtual_s / 3600, 3),
        "cpu_s": round(cpu_s, 3),
        "wall_s": round(hunting.wall_s, 3),
        "schedules_per_cpu_s": round(campaign.runs / cpu_s, 2) if cpu_s else None,
        **{name: campaign.sums.get(name, 0) for name in ("steps", "acknowledged", "served")},
        "faults": {kind: attrs.asdict(counts) for kind, counts in faults.items()},
        "never_felt": [
            kind
            for kind, counts in faults.items()
            if not counts.felt and (tests_all or counts.armed)
        ],
        "interrupted": hunting.interrupted,
        "out_of_time": hunting.out_of_time,
        "lost": _ranges(number for _, number in hunting.lost),
    }


def states_json(campaign: Campaign, capabilities: frozenset[Capability]) -> dict[str, Any]:
    """Return the fields of ``--json`` about the abstract states that the schedules have reached."""
    from kactors.testing.raft.coverage import possible_states

    states = {name: campaign.probes.get(name, 0) for name in possible_states(capabilities)}
    never = [name for name, schedules in states.items() if not schedules]
    return {"states": states, "states_never_reached": never}


def _states_text(body: dict[str, Any]) -> list[str]:
    """Return the number of states that were reached, and the others by role and place."""
    total, never = len(body["states"]), body["states_never_reached"]
    lines = [f"States reached: {total - len(never)} of {total}."]
    if never and not body["violated"]:
        lines[0] += " Never reached:"
        for member, names in groupby(never, lambda name: name.rpartition(", ")[0]):
            lines.append(f"  {member}: {', '.join(name.rpartition(', ')[2] for name in names)}")
    return lines


def _ranges(numbers: Iterable[int]) -> list[list[int]]:
    """Return the ranges of consecutive numbers as ``[start, stop]`` pairs."""
    places = count()
    runs = (list(run) for _, run in groupby(sorted(numbers), lambda number: number - next(places)))
    return [[run[0], run[-1] + 1] for run in runs]


def as_text(body: dict[str, Any], explanation: str, judgement: Judgement) -> str:
    """Return the result as text: verdict, explanation and statistics."""
    lines = [verdict_text(judgement, explanation or _verdict(body))]
    if body["replay"]:
        lines.append(f"The whole schedule again: {body['replay']} --no-shrink")
    lines.append("")
    rate = body["schedules_per_cpu_s"]
    lines.append(
        f"{body['schedules']:,} schedules, {body['virtual_h']:,} hours of virtual time, "
        f"{body['cpu_s']:,.1f} s of CPU time"
        + (f" ({rate:,} schedules per second)" if rate else "")
    )
    lines.append(
        f"Client requests answered: {body['acknowledged']:,} writes, {body['served']:,} reads"
    )
    lines.append(f"{'FAULT':22}{'PLANNED':>9}{'INJECTED':>10}{'EFFECTIVE':>11}")
    lines.extend(
        f"{kind:22}{counts['armed']:9}{counts['fired']:10}{counts['felt']:11}"
        for kind, counts in body["faults"].items()
        if counts["armed"]
    )
    lines.extend(_states_text(body))
    return "\n".join(lines)


def _verdict(body: dict[str, Any]) -> str:
    """Return the verdict if no schedule has failed."""
    count = body["schedules"]
    if body["out_of_time"]:
        return f"The time limit ended the hunt after {count:,} schedules: no violation until then."
    return f"No violation in {count:,} schedules."
