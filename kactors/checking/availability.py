"""The availability of a service in a run: how many calls were served, and the longest gap."""

import re
from collections.abc import Iterable
from typing import Any, Final

import attrs

from kactors.interpreter import classes

_MOST_CLIENTS: Final = 3
#: Maximum problems reported for a service.
_PROBLEMS_MAX: Final = 3
#: The random end of a pod's name, in which the same problem differs from run to run.
_POD_SUFFIX: Final = re.compile(r"(\bpod \S+)-[bcdfghj-np-tv-xz24-9]{5}(?![\w-])")


@classes.frozen(kw_only=True)
class Availability:
    """The results of one Service's clients, or of the API's.

    Attributes:
        service: the Service's name as it was called, or ``API``.
        calls: the number of completed calls or requests.
        served: the number of correctly answered calls.
        longest_gap_s: longest time that one client went without an answer.
        gap_from: the client with the longest gap: a node, a pod or a client of the API.
        gap_at_s: scenario time at which the gap began.
        not_served_from: the number of failed calls by client, the highest first.
        problems: why calls were not served, each with the number of calls, most first.
    """

    service: str
    calls: int
    served: int
    longest_gap_s: float
    gap_from: str
    gap_at_s: float
    not_served_from: dict[str, int] = attrs.field(factory=dict)
    problems: dict[str, int] = attrs.field(factory=dict)

    @property
    def share(self) -> float | None:
        """The share of calls that were served, from 0 to 1; None without calls."""
        return self.served / self.calls if self.calls else None

    @property
    def percent(self) -> str:
        """The share in percent as text; 100% only if every call was served."""
        if self.share is None:
            return "-"
        return "100%" if self.served == self.calls else f"{min(99.99, 100 * self.share):.4g}%"

    @property
    def gap(self) -> str:
        """The longest gap as text: duration, client and time."""
        if not self.gap_from:
            return "-"
        return f"{seconds(self.longest_gap_s)} from {self.gap_from}, at {self.gap_at_s:.1f} s"

    @property
    def losers(self) -> str:
        """The clients with failed calls, as text."""
        named = [f"{client} {count}" for client, count in self.not_served_from.items()]
        more = f" and {len(named) - _MOST_CLIENTS} more" if len(named) > _MOST_CLIENTS else ""
        return ", ".join(named[:_MOST_CLIENTS]) + more

    def as_json(self) -> dict[str, Any]:
        """Return the JSON object: the fields, and the share."""
        share = None if self.share is None else round(self.share, 6)
        return {**attrs.asdict(self), "share": share}


def seconds(value: float) -> str:
    """Return a duration as text, in milliseconds below a second."""
    return f"{1000 * value:.0f} ms" if value < 1 else f"{value:.1f} s"


def merge(rows: Iterable[Availability]) -> Availability:
    """Merge the rows of one service in several runs; the longest gap is that of a single run."""
    all_rows = tuple(rows)
    worst = max(all_rows, key=lambda row: row.longest_gap_s)
    lost: dict[str, int] = {}
    for row in all_rows:
        for client, count in row.not_served_from.items():
            lost[client] = lost.get(client, 0) + count
    firsts: dict[str, str] = {}
    problems = [
        (firsts.setdefault(_POD_SUFFIX.sub(r"\1", text), text), count)
        for row in all_rows
        for text, count in row.problems.items()
    ]
    return attrs.evolve(
        worst,
        calls=sum(row.calls for row in all_rows),
        served=sum(row.served for row in all_rows),
        not_served_from=dict(sorted(lost.items(), key=lambda pair: (-pair[1], pair[0]))),
        problems=most_frequent(problems),
    )


def most_frequent(problems: Iterable[tuple[str, int]]) -> dict[str, int]:
    """Return the most frequent problems, each with its count."""
    counts: dict[str, int] = {}
    for text, count in problems:
        counts[text] = counts.get(text, 0) + count
    frequent = sorted(counts.items(), key=lambda pair: (-pair[1], pair[0]))
    return dict(frequent[:_PROBLEMS_MAX])
