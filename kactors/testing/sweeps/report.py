"""The report of a failed run: a sentence, a short timeline, and a page with all events and logs."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from html import escape
from itertools import groupby
from textwrap import indent
from typing import Final

import attrs

from kactors.console.html_page import BASE_STYLE, html_page
from kactors.console.terminal_text import printable
from kactors.runtime.clock import NANOSECONDS
from kactors.testing.sweeps.timeline import CLIENT, Event
lazy from kactors.evidence.notice import Notice
lazy from kactors.testing.sweeps.aims import Aim

_BEFORE, _AFTER = 5, 6
"""The numbers of points that the text shows around a fault."""
_ROWS_MAX: Final = 1000
_LOG_LENGTH: Final = 20_000
_FAULTS: Final = {
    "bounce": "{victim} lost power",
    "bounce-partly": "{victim} lost power, and a part of its unsynced changes,",
    "kill": "{victim} was killed",
    "reboot": "{victim} got SIGTERM",
    "stop": "{victim} stalled for {stall:g} s",
    "reset": "the connections between {host} and {peer} were reset",
    "cut": "the link from {host} to {peer} failed for {stall:g} s",
}
_STYLE: Final = """table { width: 100%; table-layout: fixed; }
th { position: sticky; top: 0; background: var(--band); text-align: left; }
th:first-child { width: 7em; }
td, th { padding: 2px 8px; border-left: 1px solid var(--rule); overflow-wrap: anywhere;
  vertical-align: top; }
td:first-child, small { color: var(--soft); } small { display: block; }
.remark { font-weight: 600; } .cause { background: var(--bad-band); color: var(--bad); }
a { color: var(--blue); } pre { white-space: pre-wrap; }
"""


@attrs.frozen
class Failure:
    """A failed run.

    Attributes:
        what: a clause, such as "the check failed".
        origin: the class of the error with its line.
        logs: the output of each program.
        finding: its cause, without the name of the test.
        delay: the virtual seconds by which the check of its run was put off.
    """

    what: str
    origin: str
    message: str
    events: Sequence[Event]
    logs: Mapping[str, str]
    finding: Notice
    delay: float = 0.0


@attrs.frozen
class Report:
    """The description of a failure and its causes.

    Attributes:
        opening: the sentences about the causes.
        causes: a clause for each of them, by the index of the event before which it has struck.
        remark: a further sentence below the headline.
    """

    failure: Failure
    opening: str
    causes: Mapping[int, str]
    remark: str = ""

    @property
    def headline(self) -> str:
        """The causes, and where the test has failed."""
        return f"{self.opening} {self.failure.what}, with {self.failure.origin}"

    def text(self, *, with_message: bool = True) -> str:
        """Return the headline, the error's message, and the events around each cause."""
        rows = []
        for (time, host, text), repetitions in groupby(self._rows_near_causes()):
            count = len(list(repetitions))
            if count > 1 and text:
                text += f"  ({count} times)"
            rows.append((time, host, text))
        width = max((len(host) for _, host, _ in rows), default=0)
        lines = (f"{time:>12}  {host:{width}}  {text}".rstrip() for time, host, text in rows)
        message = f":\n{indent(self.failure.message, '    ')}" if with_message else "."
        head = filter(None, (self.headline + message, self.remark))
        return printable("\n".join((*head, "", *lines)).rstrip())

    def _rows_near_causes(self) -> Iterator[tuple[str, str, str]]:
        events = self.failure.events
        centers = [*self.causes] or [len(events) - _AFTER]
        shown = {index for at in centers for index in range(at - _BEFORE, at + _AFTER)}
        for index, event in enumerate(events):
            if index in self.causes:
                yield _time_of(event), "", f"*** {self.causes[index]}"
            elif index in shown or not event.kind:
                place = f"  ({event.place})" if event.place else ""
                yield _time_of(event), event.host, event.action + place
            else:
                yield "...", "", ""

    def page(self, accept_line: str = "") -> str:
        """Return an HTML page, in which each host has a column."""
        failure, events = self.failure, self.failure.events
        hosts = list(dict.fromkeys(event.host for event in events))
        first = max(0, min(self.causes, default=len(events)) - _ROWS_MAX // 2)
        shown = range(first, min(len(events), first + _ROWS_MAX))
        part = f"events {shown.start + 1:,} to {shown.stop:,} of {len(events):,}"
        link = ' <a href="#cause">Go to the cause.</a>' if self.causes else ""
        logs = "".join(
            f"<h2>Output of {_html(name)}</h2>\n<pre>{_html(log[-_LOG_LENGTH:])}</pre>\n"
            for name, log in failure.logs.items()
            if log
        )
        body = f"""<h1>{_html(failure.what.capitalize())}</h1>
<p>{_html(self.headline)}. {_html(self.remark)}</p><pre>{_html(failure.message)}</pre>
<p>{_html(accept_line)}</p>
<h2>Timeline</h2><p>These are {part}, in virtual time.{link}</p>
<table><tr><th>Time</th>{"".join(f"<th>{_html(host)}</th>" for host in hosts)}</tr>
{"".join(self._row(index, hosts) for index in shown)}</table>
{logs}"""
        return html_page(self.headline, body, BASE_STYLE + _STYLE)

    def _row(self, index: int, hosts: list[str]) -> str:
        event = self.failure.events[index]
        time = f"<td>{_time_of(event)}</td>"
        if index in self.causes:
            anchor = ' id="cause"' if index == min(self.causes) else ""
            cell = f'<td colspan="{len(hosts)}">{_html(self.causes[index])}</td>'
            return f'<tr class="remark cause"{anchor}>{time}{cell}</tr>\n'
        text = f"{_html(event.action)}<small>{_html(event.place)}</small>"
        cells = "".join(f"<td>{text}</td>" if host == event.host else "<td></td>" for host in hosts)
        style = "" if event.kind else ' class="remark"'
        return f"<tr{style}>{time}{cells}</tr>\n"


def report_of(failure: Failure, aims: Sequence[Aim], stall: float) -> Report:
    """Return the report of a sweep's failure."""
    events, causes, sentences = failure.events, {}, []
    for aim in aims:
        for index in (index for index, event in enumerate(events) if aim.is_at(event)):
            causes[index] = strike_of(aim, events[index], stall)
            earlier = [event for event in events[:index] if event.host == aim.victim and event.kind]
            sentence = strike_of(aim, events[index], stall, *earlier[-1:])
            if not any(map(_has_line_of_service, (events[index], *earlier[-1:]))):
                sentence += _last_line(events[:index])
            sentences.append(f"{sentence}. Then")
    calm = "Without any fault,"
    if failure.delay:
        calm = f"Without any fault, but with a check that comes {failure.delay:g} s later,"
    return Report(failure, " ".join(sentences) or calm, causes)


def _has_line_of_service(event: Event) -> bool:
    """Return whether the `Event.place` of a point is in a service, and not in the workload."""
    is_own = bool(event.lines) and event.kind != "delivery"
    asker = event.host if is_own or event.kind == "delivery" else event.peer
    return bool(event.place) and asker != CLIENT


def _last_line(events: Sequence[Event]) -> str:
    """Return a clause with the latest line of a service, for a point in a library or a server."""
    for event in reversed(events):
        if event.lines and event.kind != "delivery" and event.host != CLIENT:
            return f"; your code had last run on {event.host}, which {event.action} ({event.place})"
    return ""


def strike_of(aim: Aim, point: Event, stall: float, previous: Event | None = None) -> str:
    """Return a clause about a fault and its point, and the previous point of its victim."""
    fault = _FAULTS[aim.fault].format(stall=stall, **aim._asdict())

    def clause(event: Event) -> str:
        subject = "it" if fault.startswith(f"{event.host} ") else event.host
        return f"{subject} {event.action}" + (f" ({event.place})" if event.place else "")

    after = f" after {clause(previous)}, and" if previous else ""
    return f"{fault}{after} before {clause(point)}"


def _time_of(event: Event) -> str:
    return f"{event.at_ns / NANOSECONDS:.4f} s"


def _html(text: str) -> str:
    return escape(printable(text))
