"""``kactors check``: checks recorded histories for linearizability or isolation."""

from __future__ import annotations

from typing import IO, Any

import click

from kactors.checking.isolation import LEVELS
from kactors.checking.linearizability import DEFAULT_BUDGET
from kactors.cli.common.options import json_option
from kactors.cli.common.output import echo, echo_notices, prints_text
from kactors.cli.common.shared_options import (
    accept_options,
    is_given,
    max_time_option,
    report_option,
)
from kactors.console.safe_output import write_json, write_text
from kactors.evidence.acceptance import Acceptance
lazy from kactors.checking.errors import MalformedHistory
lazy from kactors.search.error_locations import users_line, with_callers
lazy from kactors.search.overruns import killed_if_stuck
lazy from kactors.search.runner import Runner
lazy from kactors.search.user_code import CannotLoad
lazy from kactors.testing.history_files import HistoryCheck


@click.command()
@click.argument("history", type=click.File("rb"))
@click.option(
    "--model",
    default="",
    metavar="MODEL",
    help="Model to check against: register, append, set, queue, lock, lease, counter, or your own "
    "as FILE.py, FILE.py:CLASS or MODULE:CLASS.  [default: the one that fits the operations]",
)
@click.option(
    "--initial",
    metavar="VALUE",
    help="Initial value of registers, texts or a counter, such as 0.  [default: registers are "
    "absent, texts empty, and a counter is 0]",
)
@click.option(
    "--isolation",
    type=click.Choice(LEVELS),
    default="serializable",
    show_default=True,
    help="Isolation level that a history of transactions must have.",
)
@click.option(
    "--max-steps",
    type=click.IntRange(min=1),
    default=DEFAULT_BUDGET,
    show_default=True,
    help="Maximum number of search steps before giving up.",
)
@max_time_option()
@accept_options
@report_option
@json_option
@click.pass_context
def check(
    context: click.Context,
    /,
    history: IO[bytes],
    report: IO[str] | None,
    json_file: IO[str] | None,
    max_time: float | None,
    acceptance: Acceptance,
    **settings: Any,
) -> None:
    """Check a recorded history for consistency.

    Operations are checked for linearizability, transactions for their isolation level. HISTORY is
    a file of kactors, Jepsen (history.edn or its log), Elle, Maelstrom or Porcupine; '-' reads
    standard input. The format and the model are detected.

    Examples:
      kactors check history.edn --report failure.html
      kactors check transactions.json --isolation snapshot-isolation
      kactors check queue.jsonl --model mymodels:PriorityQueue

    Exit status:
      0  the history is consistent
      1  it is not
      2  usage error, such as an option without effect, or a malformed history
      3  unknown: a limit was reached, the check was interrupted, no read was answered, or a part
         of the history was not checked
    """
    name, given = report.name if report else None, [*filter(is_given, settings)]
    runner = Runner(acceptance=acceptance)
    runner.limit(max_time)
    history_check = HistoryCheck(runner=runner, report_name=name, given=given, **settings)
    try:
        with killed_if_stuck(runner):
            answer, judgement = history_check.of(history)
    except CannotLoad as problem:
        raise click.UsageError(str(problem), context) from None
    except (MalformedHistory, TypeError, ValueError) as problem:
        reason = with_callers(problem) if users_line(problem) else problem
        raise click.UsageError(f"{history.name}: {reason}", context) from None
    if report is not None and answer.page is not None:
        write_text(answer.page(), report)
    write_json(judgement.as_json() | answer.body, json_file)
    if prints_text():
        echo(answer.text)
    echo_notices(judgement)
    says_unknown = not answer.findings and not (answer.is_decided and answer.has_answers)
    if judgement.reason and not says_unknown:
        echo(judgement.headline, err=True)
    context.exit(judgement.exit_status)
