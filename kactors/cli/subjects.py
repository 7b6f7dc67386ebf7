"""Hunts in any subject: schedules are run until one breaks a promise, and that one is shrunk."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from math import inf
from time import monotonic  # noqa: TID251 - the time limit of a command is real
from typing import TYPE_CHECKING, Any, Final, Protocol, TypeVar

import attrs
import click

from kactors.cli.hunting import Group, Hunting, hunting_options
from kactors.cli.options import seed_option
from kactors.cli.output import echo
from kactors.cli.progress import progress
from kactors.evidence.supervision_log import quiet_supervisors
from kactors.search import Subject, shrink

if TYPE_CHECKING:
    from kactors.evidence.verdict import Judgement
    from kactors.search.campaign import Campaign, Run

CommandT = TypeVar("CommandT", bound=Callable[..., Any])
_NOT_SHRUNK: Final = "the schedule below is not fully shrunk."

shrink_option = click.option(
    "--shrink/--no-shrink",
    default=True,
    show_default=True,
    help="Shrink the failing schedule to the faults that are needed.",
)


def schedules_option(default: int, *names: str) -> Callable[[CommandT], CommandT]:
    """Return the option ``--schedules``, given to the command under this name."""
    return click.option(
        "--schedules",
        *names,
        "schedules",
        type=click.IntRange(min=1),
        default=default,
        show_default=True,
        help="Number of random schedules to run.",
    )


class Save(Protocol):
    """Writes the files of a failure."""

    def __call__(self, number: int, schedule: Any, /, *, shrunk: bool) -> str:
        """Return the command that repeats it."""


@attrs.frozen
class FailedSchedule:
    """A schedule that has violated a property.

    Attributes:
        number: its place in the series.
        schedule: the smallest that fails in the same way.
        command: repeats it.
    """

    number: int
    schedule: Any
    outcome: Any
    command: str


def hunt_subject(
    hunting: Hunting,
    make: Callable[..., Subject[Any, Any]],
    arguments: tuple[Any, ...],
    *,
    seed: int,
    schedules: int,
    save: Save,
    shrinks: bool,
    shrinking_runs: int | None = None,
    options: str = "",
    preload: Sequence[str] = (),
    see: Callable[[Run], object] = lambda _: None,
) -> tuple[Campaign, FailedSchedule | None]:
    """Run schedules until one fails and all before it held; then shrink that one.

    A failure is saved as soon as it is known, and again once it is shrunk.

    Args:
        hunting: the command's options.
        make: creates the subject; must be importable by name.
        seed: the seed of the series of schedules.
        schedules: the number of schedules; ignored if only the time is limited.
        save: writes the files of a failure.
        shrinks: whether the failing schedule is shrunk.
        shrinking_runs: the maximum number of runs for shrinking; None for no limit.
        options: see `Hunting.make_runs`.
        preload: see `Hunting.make_runs`.
        see: called with each run, in their order.

    Raises:
        ClickException: a schedule never ends.
    """
    from kactors.search.campaign import Campaign, Run, run_schedules
    from kactors.search.cpu_limit import EndlessLoop

    subject = make(*arguments)
    schedules = hunting.number_of(schedules)
    campaign = Campaign(unit="schedule")
    known: list[int] = []

    def at_once(_group: Group, run: Run) -> None:
        if run.outcome is not None and run.signature and (not known or run.seed < known[-1]):
            known.append(run.seed)
            save(run.seed, run.outcome.schedule, shrunk=False)

    def add_run(run: Run) -> bool:
        campaign.add(run)
        see(run)
        return bool(run.signature)

    size = hunting.group_size(schedules, subject.together)
    groups = (
        Group(subject.name, (make, arguments, seed), tuple(range(first, end)), "schedule")
        for first in range(0, schedules, size)
        for end in (min(first + size, schedules),)
    )
    try:
        hunting.make_runs(
            run_schedules, groups, add_run,
            kind=Run, total=schedules, options=options, preload=preload, at_once=at_once,
        )  # fmt: skip
    except EndlessLoop as problem:
        raise click.ClickException(str(problem)) from None
    campaign.complete = hunting.complete
    for failure in campaign.failures.values():
        run = failure.run
        outcome = run.outcome or subject.run(subject.draw(seed, run.seed))
        schedule = outcome.schedule
        if shrinks and not hunting.interrupted and subject.can_shrink(outcome):
            schedule, outcome = shrink_with_progress(
                subject, outcome, shrinking_runs, hunting.until
            )
            failure.shrunk_faults = subject.faults(schedule)
        command = save(run.seed, schedule, shrunk=True)
        failure.run = attrs.evolve(run, command=command)
        return campaign, FailedSchedule(run.seed, schedule, outcome, command)
    return campaign, None


def untested_faults(campaign: Campaign, kinds: Sequence[str] | None = None) -> list[str]:
    """Return a warning about the kinds of faults that had no effect, unless the hunt ended early.

    Args:
        kinds: these kinds; by default those that were planned in some schedule.
    """
    kinds = campaign.faults_without_effect if kinds is None else kinds
    if campaign.failures or not campaign.runs or not campaign.complete or not kinds:
        return []
    return [f"these faults never had an effect, so they were not tested: {', '.join(kinds)}"]


def verdict_text(judgement: Judgement, result: str) -> str:
    """Return the beginning of a hunt's output: its result, and directly below it the warnings.

    Args:
        result: the sentence for a pass, or the description of the failure.
    """
    headline = judgement.headline if judgement.reason else result
    return "\n".join((headline, *judgement.warning_lines()))


def shrink_with_progress(
    subject: Subject[Any, Any], outcome: Any, runs: int | None = None, until: float = inf
) -> tuple[Any, Any]:
    """Return the smallest schedule that fails in the same way, or the smallest until Ctrl-C.

    Args:
        until: the time limit, by the clock of `monotonic`.
    """
    with progress("shrinking the schedule", runs) as shown:
        smallest = shrink(
            subject,
            outcome,
            runs=runs,
            progress=lambda best: shown.advance(note=f"{subject.faults(best)} faults left"),
            interrupted=lambda: click.echo(f"Interrupted: {_NOT_SHRUNK}", err=True),
            is_late=lambda: monotonic() > until,
        )
    if monotonic() > until:
        click.echo(f"The time limit has passed: {_NOT_SHRUNK}", err=True)
    return smallest


def hunt_command(make: Callable[[], Subject[Any, Any]]) -> click.Command:
    """Return a command that hunts in a custom subject, with the options of all hunts.

    Args:
        make: the subject's class, defined at the top level of a module.
    """

    @click.command(help=f"Look for a schedule that breaks a promise of {make().name}.")
    @schedules_option(100, "--runs")
    @seed_option
    @click.option(
        "--replay", type=click.IntRange(min=0), metavar="NUMBER", help="Run only this schedule."
    )
    @shrink_option
    @hunting_options()
    @click.pass_context
    def hunt(
        context: click.Context,
        schedules: int,
        seed: int,
        replay: int | None,
        hunting: Hunting,
        *,
        shrink: bool,
    ) -> None:
        if replay is not None:
            outcome = make().run(make().draw(seed, replay))
            click.echo(f"{outcome.violation or 'No violation.'}\n{outcome.schedule}")
            context.exit(0 if outcome.violation is None else 1)
        context.with_resource(quiet_supervisors())  # only a replay shows the crashes of actors

        def save_failure(number: int, _schedule: Any, *, shrunk: bool) -> str:
            del shrunk
            python = "python " if context.command_path.endswith(".py") else ""
            return f"{python}{context.command_path} --seed {seed} --replay {number}"

        campaign, failure = hunt_subject(
            hunting, make, (), seed=seed, schedules=schedules, save=save_failure, shrinks=shrink
        )
        text = f"No violation in {campaign.runs} runs."
        if failure is not None:
            text = f"{failure.outcome.violation}\n{failure.schedule}\nAgain: {failure.command}"
        judgement = hunting.judge(campaign, untested_faults(campaign))
        body = campaign.as_json(hunting.wall_s)
        hunting.write(campaign, body, lambda: echo(verdict_text(judgement, text)), judgement)
        context.exit(judgement.exit_status)

    return hunt
