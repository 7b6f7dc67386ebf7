"""The table of clients: their calls, the share that was served, and the longest gap."""

from collections.abc import Sequence
from html import escape
from itertools import pairwise

from kactors.checking.availability import Availability
from kactors.scenario.report.markup import table, tag

_HEADINGS = ("clients of", "calls", "served", "longest gap")


def availability_table(rows: Sequence[Availability], *, scenarios: Sequence[str] = ()) -> str:
    """Return a table with a row for each service; empty without any.

    Args:
        rows: the rows of one run or of many.
        scenarios: the scenario of each row, for a campaign.
    """
    if not rows:
        return ""
    first = ("scenario",) if scenarios else ()
    lines = ["".join(_table_cells(row)) for row in rows]
    # A scenario is named only in the first of its rows.
    for number, (above, scenario) in enumerate(pairwise(("", *scenarios))):
        lines[number] = tag("td", "" if scenario == above else escape(scenario)) + lines[number]
    drawn = table((*first, *_HEADINGS), lines, numbers=("calls", "served"))
    names = [f"{scenario}: " for scenario in scenarios] or [""] * len(rows)
    problems = "".join(_problems(row, name) for row, name in zip(rows, names, strict=True))
    if problems:
        drawn += tag("details", tag("summary", "Why calls were not served") + problems)
    return tag("div", drawn, class_="clients") + "\n"


def _table_cells(row: Availability) -> list[str]:
    look = "number" if row.served == row.calls else "number failed"
    return [
        tag("th", escape(row.service), scope="row"),
        tag("td", f"{row.calls:,}", class_="number"),
        tag("td", row.percent, class_=look),
        tag("td", escape(row.gap)),
    ]


def _problems(row: Availability, prefix: str) -> str:
    """Return the clients whose calls failed, and a line for each reason; empty if none failed."""
    if row.served == row.calls:
        return ""
    items = "".join(
        tag("li", f"{count:,} not served: {escape(problem)}")
        for problem, count in row.problems.items()
    )
    name = tag("b", escape(prefix + row.service))
    return tag("p", f"{name}, failed calls by client: {escape(row.losers)}") + tag("ul", items)
