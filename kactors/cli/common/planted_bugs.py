"""The options and the output that ``kactors mutants`` and ``kactors corpus`` share."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from typing import IO, Any, Final

import click
lazy from rich.table import Table

from kactors.cli.common.output import echo, echo_table, prints_text
from kactors.cli.common.searching import Search
from kactors.console.safe_output import is_stdout, write_json, write_text
from kactors.evidence.verdict import EXIT_STATUS
lazy from kactors.search.journal import JournalError
lazy from kactors.search.planted_bugs import BugHunt
lazy from kactors.search.runner import Group

only_option: Final = click.option(
    "--only",
    multiple=True,
    metavar="NAME",
    help="Hunt only the bug of this name. Can be repeated.  [default: all bugs]",
)


def corpus_option[CommandT: Callable[..., Any]](default: str) -> Callable[[CommandT], CommandT]:
    """Return the option ``--corpus``, given to the command as ``package``."""
    return click.option(
        "--corpus",
        "package",
        default=default,
        show_default=True,
        help="Python package whose modules define the bugs.",
    )


def hunt_bugs(
    bugs: BugHunt[Any, Any],
    search: Search,
    function: Callable[..., Iterable[Any]],
    groups: Sequence[Group],
    markdown: IO[str] | None,
    options: str = "",
) -> int:
    """Hunt the bugs and write the results, after each hunt; return the exit status."""

    def update_files() -> None:
        if not is_stdout(search.json_file):
            write_json(bugs.as_json(bugs.table()), search.json_file)
        if not is_stdout(markdown):
            write_text(bugs.as_markdown(), markdown)

    problem: Exception | None = None
    try:
        bugs.run(search.runner, function, groups, update_files, options)
    except JournalError:
        raise
    except Exception as bug:  # noqa: BLE001 - raised again once the results are written
        problem = bug
    count, complete = bugs.count_found(), search.runner.complete
    search.write(bugs.campaign(complete=complete), bugs.as_json(bugs.table()), "")
    write_text(bugs.as_markdown(), markdown)
    if prints_text():
        echo_table(_as_table(bugs))
        for _, command in sorted(bugs.commands.items()):
            if command:
                echo(command)
        echo(f"{count} of {bugs.total} {bugs.label}")
    if problem is not None:
        raise problem
    if bugs.has_missed():
        return EXIT_STATUS["violated"]
    return EXIT_STATUS["held" if complete and count == bugs.total else "inconclusive"]


def _as_table(bugs: BugHunt[Any, Any]) -> Table:
    """Return a table for a terminal; bugs that were not found are red."""
    table = Table()
    for column in bugs.columns:
        table.add_column(
            column.name,
            justify="left" if column.is_text else "right",
            no_wrap=column.least is None,
            min_width=column.least or None,
        )
    for row in bugs.table():
        table.add_row(*bugs.cells(row), style=None if bugs.is_found(row) else "red")
    return table
