"""The command line of a hunt in a user's own `kactors.search.Subject`."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from typing import Any, Final

import click
lazy import attrs

from kactors.cli.common.frame import framed
from kactors.cli.common.output import echo
from kactors.cli.common.searching import Search, all_failures_option, search_options, shrink_option
from kactors.cli.main import inconclusive_if_interrupted
from kactors.console.plain_text import counted
from kactors.console.terminal_text import shell_command
from kactors.evidence.supervision_log import quiet_supervisors
lazy from kactors.search import Subject
lazy from kactors.search.overruns import in_time
lazy from kactors.search.python_source import PythonSource
lazy from kactors.search.replay_file import SubjectSource
lazy from kactors.search.subject_hunt import (
    SubjectHunt,
    failures_text,
    run_alone,
    untested_faults,
    verdict_text,
)

#: The default of ``--runs``.
SUBJECT_RUNS: Final = 100


def hunt_subject(
    search: Search,
    source: SubjectSource,
    runs: int | None,
    *,
    shrink: bool,
    keep_going: bool = False,
    command_of: Callable[[int], str] = lambda _: "",
) -> int:
    """Hunt and write the results; return the exit status.

    Args:
        command_of: returns the command for a schedule's number, in case it cannot be saved.
    """
    runner = search.runner
    hunt = SubjectHunt(
        source=source,
        runner=runner,
        files=search.files,
        seed=search.seed,
        shrinks=shrink,
        keep_going=keep_going,
    )
    campaign, failed = hunt.run(runs)
    violation = "new violation" if campaign.failures else "violation"
    text = f"No {violation} in {counted(campaign.runs, 'run')}."
    if failed is not None:
        command = failed.command or command_of(failed.number)
        for failure in campaign.failures.values():
            failure.run = attrs.evolve(
                failure.run, command=failure.again or command_of(failure.run.seed)
            )
        text = str(failed.outcome.violation)
        with in_time(runner, "the explanation of the failure"):
            text = source.explain(failed.schedule, failed.outcome).text
        text += f"\nAgain: {command}" if command else ""
    text += failures_text(campaign)
    untested = (*untested_faults(campaign), *campaign.named_without_effect(search.faults))
    # The gap of a named kind replaces its warning.
    judgement = runner.judge(campaign, list({one.id: one for one in untested}.values()))
    body = campaign.as_json(runner.wall_s)
    search.write(campaign, body, verdict_text(judgement, text), judgement)
    return judgement.exit_status


def hunt_command(make: Callable[[], Subject[Any, Any]]) -> click.Command:
    """Return a command that hunts in a subject, as ``kactors hunt FILE`` does, for a script.

    Args:
        make: the subject's class, defined at the top level of a module.
    """

    @click.command(help=f"Search for a schedule in which {make().name} fails.")
    @inconclusive_if_interrupted()
    @search_options(SUBJECT_RUNS)
    @click.option(
        "--replay", type=click.IntRange(min=0), metavar="NUMBER", help="Run only this schedule."
    )
    @shrink_option()
    @all_failures_option
    @click.pass_context
    def hunt(
        context: click.Context,
        search: Search,
        replay: int | None,
        *,
        shrink: bool,
        keep_going: bool,
    ) -> None:
        source = PythonSource(make, search.faults)
        if replay is not None:
            subject = source.subject()
            schedule = subject.draw(search.seed, replay)
            campaign, outcome = run_alone(subject, schedule, replay, search.acceptance)
            judgement = search.runner.judge(campaign)
            echo(verdict_text(judgement, source.explain(outcome.schedule, outcome).text))
            context.exit(judgement.exit_status)
        context.with_resource(quiet_supervisors())  # only a replay shows the crashes of actors

        def command_of(number: int) -> str:
            path = context.command_path
            program = ("python", Path(path)) if path.endswith(".py") else path.split()
            faults = ("--fault", ",".join(search.faults)) if search.faults else ()
            return shell_command(*program, "--seed", search.seed, "--replay", number, *faults)

        runs = search.runs_wanted
        context.exit(
            hunt_subject(
                search, source, runs, shrink=shrink, keep_going=keep_going, command_of=command_of
            )
        )

    return framed(hunt)
