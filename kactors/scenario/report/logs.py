"""The logs of a run on its page: a row on the time axis for each, and all lines in one list."""

import re
from collections.abc import Iterator, Sequence
from html import escape
from typing import Final

from kactors.console.terminal_text import printable
from kactors.scenario.report.axis import Axis
from kactors.scenario.report.markup import WIDTH, heading, path, plot, row, tag, text_at
from kactors.scenario.runner.logs import LogLine, LogTail, SourceLog

#: The rows and the lines that a page has at most; more would slow down a browser.
_ROWS_MAX: Final = 30
_LINES_MAX: Final = 20_000
_WIDTH_MAX: Final = 2_000
_HEIGHT: Final = 16
_ERROR: Final = re.compile(r"\b(error|fatal|panic|exception|critical)\b|^[EF]\d{4} ", re.IGNORECASE)


def log_rows(axis: Axis, logs: Sequence[SourceLog]) -> Iterator[str]:
    """Yield a row for each log, with a mark wherever it has lines; errors are taller and red."""
    if not logs:
        return
    yield heading("Logs")
    for log in logs[:_ROWS_MAX]:
        marks: dict[str, dict[int, None]] = {"open": {}, "broken": {}}
        for line in log.lines():
            look = "broken" if _ERROR.search(line.text) else "open"
            marks[look][min(int(axis.x(line.at_s)), int(WIDTH) - 2)] = None
        shapes = [
            path("".join(f"M{x} {top}h2v{_HEIGHT - 2 * top}h-2z" for x in marks[look]), look)
            for look, top in (("open", 4), ("broken", 0))
            if marks[look]
        ]
        details = tag("small", escape(log.container))
        yield row(log.owner, plot(_HEIGHT, shapes), details=details, title=log.name)
    if len(logs) > _ROWS_MAX:
        text = f"{len(logs) - _ROWS_MAX} more logs are only in the list below"
        yield row("…", plot(_HEIGHT, (), [text_at(4, 0, text, "soft")]))


def log_list(axis: Axis, logs: Sequence[SourceLog]) -> str:
    """Return the lines of all logs in the order of time; empty if there are none."""
    if not logs:
        return ""
    most = _lines_for_each([len(log.entries) for log in logs])
    # By true times, because those of lines are rounded, and an answer would precede its request.
    lines = [
        (at_ns, line, log)
        for log in logs
        for (at_ns, _), line in zip([*log.entries][-most:], log.redacted_lines(most), strict=True)
    ]
    lines.sort(key=lambda entry: entry[0])
    items = "".join(_log_item(axis, line, log) for _, line, log in lines)
    left_out = sum(len(log.entries) + log.dropped for log in logs) - len(lines)
    summary = f"{len(lines):,} lines of {len(logs)} {'log' if len(logs) == 1 else 'logs'}"
    if left_out:
        summary += f"; {left_out:,} earlier lines are left out, and --logs writes more of them"
    listed = tag("ol", items, id="logs", tabindex=0, aria_label="Logs")
    return tag("details", tag("summary", summary) + listed, class_="plan logs", open="open") + "\n"


def _lines_for_each(lengths: Sequence[int]) -> int:
    """Return how many lines each log may show, so that only the longest ones are cut."""
    left = _LINES_MAX
    for done, length in enumerate(sorted(lengths)):
        share = left // (len(lengths) - done)
        if length > share:
            return max(share, 1)
        left -= length
    return _LINES_MAX


def _log_item(axis: Axis, line: LogLine, log: SourceLog) -> str:
    name = f"{log.owner}/{log.container}".rstrip("/")
    text = printable(line.text[:_WIDTH_MAX])
    if len(line.text) > _WIDTH_MAX:
        text += "..."
    parts = tag("time", f"{line.at_s:.3f} s") + tag("b", escape(name)) + tag("span", escape(text))
    look = "error" if _ERROR.search(line.text) else ""
    return tag("li", parts, class_=look, data_x=f"{axis.x(line.at_s) / WIDTH:.4f}")


def draw_tails(tails: Sequence[LogTail]) -> str:
    """Return the last lines of the logs that belong to a violation."""
    return "".join(tag("pre", escape("\n".join(tail.text_lines()))) for tail in tails)
