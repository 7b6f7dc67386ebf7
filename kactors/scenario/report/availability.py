"""The table of clients: their calls, the share that was served, and the longest gap."""

from collections.abc import Iterator, Sequence
from html import escape

from kactors.checking.availability import Availability
from kactors.scenario.report.markup import tag

_HEADINGS = ("clients of", "calls", "served", "longest gap", "not served")


def availability_table(rows: Sequence[Availability], *, scenarios: Sequence[str] = ()) -> str:
    """Return a table with a row for each service; empty without any.

    Args:
        rows: the rows of one run or of many.
        scenarios: the scenario of each row, for a campaign.
    """
    if not rows:
        return ""
    first = ("scenario",) if scenarios else ()
    head = "".join(tag("th", heading, scope="col") for heading in (*first, *_HEADINGS))
    lines = [
        tag(
            "tr",
            "".join([*_scenario(scenarios, number), *_table_cells(row)]),
            class_=_row_css_class(row),
        )
        + "".join(_problems(row, len(first)))
        for number, row in enumerate(rows)
    ]
    table = tag("table", tag("thead", tag("tr", head)) + tag("tbody", "".join(lines)))
    return tag("div", table, class_="clients") + "\n"


def _scenario(scenarios: Sequence[str], number: int) -> list[str]:
    """Return the table cell for a row's scenario, which is merged over its rows."""
    if not scenarios:
        return []
    same = number > 0 and scenarios[number - 1] == scenarios[number]
    return [tag("td", "" if same else escape(scenarios[number]))]


def _table_cells(row: Availability) -> list[str]:
    return [
        tag("th", escape(row.service), scope="row"),
        tag("td", f"{row.calls:,}", class_="number"),
        tag("td", row.percent, class_="number share"),
        tag("td", escape(row.gap)),
        tag("td", escape(row.losers) or "-"),
    ]


def _problems(row: Availability, before: int) -> Iterator[str]:
    """Yield a line for each reason of failed calls."""
    empty = tag("td") * before
    for problem, count in row.problems.items():
        text = tag("td", f"{count:,} not served: {escape(problem)}", colspan=len(_HEADINGS))
        yield tag("tr", empty + text, class_="problem")


def _row_css_class(row: Availability) -> str:
    return "" if row.served == row.calls else "lossy"
