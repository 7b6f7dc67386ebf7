"""The hunt for planted bugs behind ``kactors mutants`` and ``kactors corpus``, and its table."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from contextlib import AbstractContextManager
from typing import IO, TYPE_CHECKING, Any, Final, Generic, Protocol, TypeVar

import attrs
import click

from kactors.cli.hunting import Group, Hunting
from kactors.cli.output import is_stdout, write_json, write_text

if TYPE_CHECKING:
    from rich.table import Table

    from kactors.search.campaign import Run

T = TypeVar("T")
RowT = TypeVar("RowT")
CommandT = TypeVar("CommandT", bound=Callable[..., Any])

#: Results of each hunt: after the search, and after shrinking.
_RESULTS: Final = 2

only_option: Final = click.option(
    "--only",
    multiple=True,
    metavar="NAME",
    help="Hunt only the bug of this name. Repeatable.  [default: all bugs]",
)


def corpus_option(default: str) -> Callable[[CommandT], CommandT]:
    """Return the option ``--corpus``, given to the command as ``package``."""
    return click.option(
        "--corpus",
        "package",
        default=default,
        show_default=True,
        help="Python package whose modules define the bugs.",
    )


class Bug(Protocol):
    """A bug that can be planted."""

    @property
    def apply(self) -> Callable[[], AbstractContextManager[None]]:
        """Return a context in which the code has the bug."""


def check_all(bugs: Iterable[Bug]) -> None:
    """Plant each bug once, so that one that does not fit the code raises before the hunt."""
    for bug in bugs:
        with bug.apply():
            pass


@attrs.frozen
class Column:
    """A column of the table.

    Attributes:
        name: its heading.
        is_text: aligned to the left; numbers are aligned to the right.
        least: its minimum width on a terminal; None to fit its cells without wrapping.
        is_code: shown as code in Markdown.
    """

    name: str
    is_text: bool = False
    least: int | None = 0
    is_code: bool = False


@attrs.frozen(kw_only=True)
class BugHunt(Generic[T, RowT]):
    """The form of a command's results.

    Attributes:
        kind: the class of the results of single hunts.
        save: writes the replay file of a result.
        rows: returns the rows of the table for these results.
        run_of: returns a result as a run, whose signature is empty if the bug was found.
        columns: the columns of the table.
        cells: returns the cells of a row.
        is_found: returns whether a row's bug was found.
        as_json: returns the JSON object for the rows.
        markdown: the file of ``--markdown``; None if there is none.
    """

    kind: type[T]
    save: Callable[[T], object]
    rows: Callable[[list[T]], list[RowT]]
    run_of: Callable[[T], Run]
    columns: Sequence[Column]
    cells: Callable[[RowT], Sequence[str]]
    is_found: Callable[[RowT], bool]
    as_json: Callable[[Sequence[RowT]], Any]
    markdown: IO[str] | None

    def run(
        self,
        hunting: Hunting,
        function: Callable[..., Iterable[T]],
        groups: Sequence[Group],
        total: int,
        label: str,
    ) -> bool:
        """Hunt each bug in the workers, and write the results; return whether all were found.

        The files are updated with each result.

        Args:
            hunting: the command's options.
            function: yields two results for each hunt: after the search, and after shrinking.
            total: the number of bugs.
            label: describes the bugs that were found, such as "mutants found".
        """
        places = {group: index for index, group in enumerate(groups)}
        results: dict[int, T] = {}
        problem: Exception | None = None

        def result_rows() -> list[RowT]:
            return self.rows([results[index] for index in sorted(results)])

        def take(group: Group, result: T) -> None:
            """Store the result of one group, and update the report."""
            results[places[group]] = result
            self.save(result)
            if not is_stdout(hunting.json_file):
                write_json(self.as_json(result_rows()), hunting.json_file)
            if not is_stdout(self.markdown):
                write_text(self.as_markdown(result_rows()), self.markdown)

        try:
            hunting.make_runs(
                function, groups, lambda _: None,
                kind=self.kind, what="hunting planted bugs", total=len(groups), results=_RESULTS,
                preload=[self.kind.__module__], at_once=take,
            )  # fmt: skip
        except click.exceptions.Exit:
            raise
        except Exception as bug:  # noqa: BLE001 - raised again once the results are written
            problem = bug
        table_rows = result_rows()
        count = sum(map(self.is_found, table_rows))
        self._write_results(
            hunting, table_rows, list(results.values()), f"{count} of {total} {label}"
        )
        if problem is not None:
            raise problem
        return hunting.complete and count == total

    def _write_results(
        self, hunting: Hunting, rows: list[RowT], results: list[T], summary: str
    ) -> None:
        from rich.console import Console

        from kactors.search.campaign import Campaign

        def show_results() -> None:
            if is_stdout(self.markdown):
                write_text(self.as_markdown(rows), self.markdown)
            else:
                Console().print(self.as_table(rows))
                click.echo(summary)

        campaign = Campaign(complete=hunting.complete)
        for result in results:
            campaign.add(self.run_of(result))
        if not is_stdout(self.markdown):
            write_text(self.as_markdown(rows), self.markdown)
        hunting.write(campaign, self.as_json(rows), show_results)

    def as_table(self, rows: Sequence[RowT]) -> Table:
        """Return a table for a terminal; bugs that were not found are red."""
        from rich.table import Table

        table = Table()
        for column in self.columns:
            table.add_column(
                column.name,
                justify="left" if column.is_text else "right",
                no_wrap=column.least is None,
                min_width=column.least or None,
            )
        for row in rows:
            table.add_row(*self.cells(row), style=None if self.is_found(row) else "red")
        return table

    def as_markdown(self, rows: Sequence[RowT]) -> str:
        """Return the lines of a Markdown table."""
        head = [column.name for column in self.columns]
        rule = ["---" if column.is_text else "--:" for column in self.columns]
        cells = [
            [
                f"`{text}`" if column.is_code else text.replace("|", "\\|")
                for column, text in zip(self.columns, self.cells(row), strict=True)
            ]
            for row in rows
        ]
        return "".join(f"| {' | '.join(row)} |\n" for row in (head, rule, *cells))
