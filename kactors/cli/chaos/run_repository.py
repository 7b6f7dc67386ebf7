"""``kactors run ROOT --all``: checks the applications of a repository."""

from __future__ import annotations

from pathlib import Path
from typing import Final

import click

from kactors.cli.common.output import echo, prints_text
from kactors.cli.common.progress import StatusLine
from kactors.cli.common.scenarios import BROKEN
from kactors.cli.common.shared_options import refuse_given
from kactors.errors import KactorsError
from kactors.search.limits import Limits
from kactors.system.signals import interrupts
lazy from kactors.evidence.acceptance import Acceptance
lazy from kactors.resilience.command import BadOptions
lazy from kactors.resilience.report.result import Result
lazy from kactors.resilience.report.text import finding_lines, table_lines
lazy from kactors.resilience.repository import summary
lazy from kactors.resilience.repository.survey import Survey
lazy from kactors.search.overruns import killed_if_stuck

_OF_ONE_RELEASE: Final = (
    "values",
    "settings",
    "previous_values",
    "previous_settings",
    "release",
    "patches",
    "write_events",
    "report",
)


def run_repository(context: click.Context, root: Path, acceptance: Acceptance) -> int:
    """Check a repository with the options of the command; return the exit status."""
    refuse_given(_OF_ONE_RELEASE, "is for a single application: leave it out, or leave out --all.")
    limits = Limits()
    limits.limit(context.params["max_time"])
    options, is_shown = context.params | {"acceptance": acceptance}, prints_text()

    def look(progress: str) -> bool:
        """Display the progress; return whether the check has to end."""
        line.show(progress)
        return interrupted() or limits.is_late()

    def show(result: Result) -> None:
        """Print the result of one application."""
        if is_shown:
            line.clear()
            findings = finding_lines(result, suggests_patches=False)  # --all refuses the option
            echo("\n".join((*table_lines(result), *findings, "")))

    survey = Survey(root, options, look, show)
    try:
        with (
            killed_if_stuck(limits),
            interrupts() as interrupted,
            StatusLine() as line,
            limits.enforced(),
        ):
            survey.run()
    except KeyboardInterrupt:  # also the time limit
        pass
    except BadOptions as problem:
        raise click.UsageError(str(problem)) from None
    except KactorsError as problem:
        echo(f"Error: {problem}", err=True)
        return BROKEN
    with interrupts():  # the verdict stands, so its reports are finished
        outcome = survey.outcome(out_of_time=limits.is_late())
        summary.write_files(outcome, options)
        if is_shown:
            echo("\n".join(summary.lines(outcome)))
    return outcome.judgement.exit_status
