"""The hunt for planted bugs behind ``kactors mutants`` and ``kactors corpus``, and its table."""

from collections.abc import Callable, Iterable, Sequence
from contextlib import AbstractContextManager
from typing import Any, Final, Protocol

import attrs

from kactors.search.campaign import Campaign
from kactors.search.run_summary import Run
from kactors.search.runner import Group, Runner

#: Results of each hunt: after the search, and after shrinking.
_RESULTS: Final = 2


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


@attrs.define(kw_only=True)
class BugHunt[T, RowT]:
    """The hunts for some bugs, and the form of their results.

    Attributes:
        kind: the class of the results of single hunts.
        label: describes the bugs that were found, such as "mutants found".
        total: the number of bugs.
        save: writes the replay file of a result; returns the command that replays it, or "".
        rows: returns the rows of the table for these results.
        run_of: returns a result as a run, whose signature is empty if the bug was found.
        columns: the columns of the table.
        cells: returns the cells of a row.
        is_found: returns whether a row's bug was found.
        as_json: returns the JSON object for the rows.
        commands: for each group whose bug was found, the command that replays the failure.
    """

    kind: type[T]
    label: str
    total: int
    save: Callable[[T], str]
    rows: Callable[[list[T]], list[RowT]]
    run_of: Callable[[T], Run]
    columns: Sequence[Column]
    cells: Callable[[RowT], Sequence[str]]
    is_found: Callable[[RowT], bool]
    as_json: Callable[[Sequence[RowT]], Any]
    commands: dict[int, str] = attrs.field(factory=dict, init=False)
    _groups: Sequence[Group] = attrs.field(default=(), init=False)
    _results: dict[int, T] = attrs.field(factory=dict, init=False)

    def run(
        self,
        runner: Runner,
        function: Callable[..., Iterable[T]],
        groups: Sequence[Group],
        on_result: Callable[[], object],
        options: str = "",
    ) -> None:
        """Hunt each bug in the workers.

        Args:
            function: yields two results for each hunt: after the search, and after shrinking.
            on_result: called whenever the table has changed.
            options: see `Runner.make_runs`.
        """
        self._groups = groups
        places = {group: index for index, group in enumerate(groups)}

        def take(group: Group, result: T) -> None:
            self._results[places[group]] = result
            self.commands[places[group]] = self.save(result)
            on_result()

        runner.make_runs(
            function,
            groups,
            lambda _: None,
            kind=self.kind,
            activity="hunting planted bugs",
            total=len(groups),
            results=_RESULTS,
            preload=[self.kind.__module__],
            at_once=take,
            options=options,
        )

    def table(self) -> list[RowT]:
        """Return the rows for the results so far."""
        return self.rows([self._results[index] for index in sorted(self._results)])

    def count_found(self) -> int:
        """Return the number of bugs that were found."""
        return sum(map(self.is_found, self.table()))

    def has_missed(self) -> bool:
        """Return whether a bug was not found, although all its hunts have a result."""
        names = [group.name for group in self._groups]
        unfinished = {name for place, name in enumerate(names) if place not in self._results}
        results = [one for place, one in self._results.items() if names[place] not in unfinished]
        return not all(map(self.is_found, self.rows(results)))

    def campaign(self, *, complete: bool) -> Campaign:
        """Return the hunts as runs, which fail if they have missed their bug."""
        campaign = Campaign(complete=complete)
        for result in self._results.values():
            campaign.add(self.run_of(result))
        return campaign

    def as_markdown(self) -> str:
        """Return the lines of a Markdown table."""
        head = [column.name for column in self.columns]
        rule = ["---" if column.is_text else "--:" for column in self.columns]
        cells = [
            [
                f"`{text}`" if column.is_code else text.replace("|", "\\|")
                for column, text in zip(self.columns, self.cells(row), strict=True)
            ]
            for row in self.table()
        ]
        return "".join(f"| {' | '.join(row)} |\n" for row in (head, rule, *cells))
