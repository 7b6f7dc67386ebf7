"""Progress of long work, on standard error: updated on a terminal, a line now and then in a log."""

from __future__ import annotations

import os
import sys
import time  # noqa: TID251 - how long a command takes, which no run sees
from collections.abc import Iterator
from contextlib import contextmanager
from shutil import get_terminal_size
from threading import Event, Lock, Thread  # noqa: TID251 - the display, outside of all runs
from time import perf_counter  # noqa: TID251 - real time, which no run sees
from typing import Final, Self

import attrs
lazy from rich.console import Console
lazy from rich.progress import BarColumn, MofNCompleteColumn, TaskID, TextColumn, TimeElapsedColumn
lazy from rich.progress import Progress as Bar

from kactors.cli.common.output import echo
from kactors.console.terminal_text import printable
from kactors.interpreter import classes
from kactors.search.display import Advance, Display

#: Seconds before the first line in a log, and the longest time between two.
_FIRST_S: Final = 5.0
_LONGEST_S: Final = 60.0
#: Held while a bar is drawn. A fork waits for it, or it could inherit a locked standard error.
_DRAWING: Final = Lock()
os.register_at_fork(
    before=_DRAWING.acquire, after_in_parent=_DRAWING.release, after_in_child=_DRAWING.release
)


@classes.define
class Progress:
    """The progress of a command.

    Attributes:
        what: a description, such as "running schedules".
        total: the number of steps; None if unknown.
        done: the number of completed steps.
        note: the latest detail, such as a name or a count of failures.
    """

    what: str
    total: int | None = None
    done: int = 0
    note: str = ""
    _bar: Bar | None = None
    _task: TaskID | None = None
    _began: float = attrs.field(init=False)
    _pause: float = _FIRST_S
    _next: float = attrs.field(init=False)

    def __attrs_post_init__(self) -> None:
        self._began = time.monotonic()
        self._next = self._began + self._pause

    def advance(self, count: int = 1, note: str | None = None) -> None:
        """Add completed steps, and update the display.

        Args:
            count: the number of completed steps.
            note: a new detail to display; None keeps the earlier one.
        """
        self.done += count
        self.note = self.note if note is None else note
        if self._bar is not None and self._task is not None:
            text = f"{self.what} ({self.note})" if self.note else self.what
            self._bar.update(self._task, completed=self.done, description=printable(text))
        elif time.monotonic() >= self._next:
            self._write_line()

    def _write_line(self) -> None:
        now = time.monotonic()
        echo(f"{self} after {now - self._began:.0f} s", err=True)
        self._pause = min(2 * self._pause, _LONGEST_S)
        self._next = now + self._pause

    def __str__(self) -> str:
        """Return the progress as text."""
        count = f"{self.done:,}" + (f" of {self.total:,}" if self.total is not None else "")
        return f"{self.what}: {count}" + (f" ({self.note})" if self.note else "")


@contextmanager
def progress(label: str, total: int | None = None) -> Iterator[Progress]:
    """Display the progress of a command while the context lasts.

    Args:
        label: the activity, beginning with a verb in -ing.
        total: the number of steps, if it is known.
    """
    bar = counting_progress()
    if not bar.console.is_terminal:
        yield Progress(label, total)
        return
    ended = Event()
    painter = Thread(target=_redraw, args=(bar, ended), daemon=True)
    with bar:
        task = bar.add_task(label, total=total)
        painter.start()
        try:
            yield Progress(label, total, bar=bar, task=task)
        finally:
            ended.set()
            painter.join()


def _redraw(bar: Bar, ended: Event) -> None:
    while not ended.wait(_UPDATE_S):
        with _DRAWING:
            bar.refresh()


def counting_progress() -> Bar:
    """Return a progress bar with count, total and elapsed time, which disappears at the end."""
    return Bar(
        TextColumn("{task.description}", markup=False),
        BarColumn(),
        MofNCompleteColumn(),
        TimeElapsedColumn(),
        console=Console(stderr=True),
        transient=True,
        auto_refresh=False,
    )


class Terminal(Display):
    """The display of a search in a command."""

    @contextmanager
    def progress(self, label: str, total: int | None = None) -> Iterator[Advance]:
        """Show the progress of an activity while the context lasts."""
        with progress(label, total) as shown:
            yield shown.advance


def say_interrupted() -> None:
    """Print that the command was interrupted, and its result is incomplete."""
    Terminal().say_interrupted()


#: A command that is done sooner shows nothing.
_QUIET_S: Final = 2.0
#: Seconds between two updates on a terminal, and between two lines elsewhere.
_UPDATE_S, _LINE_S = 0.2, 30.0


class StatusLine:
    """A line that is updated in place on a terminal, and printed at intervals in a log.

    Unlike progress bars it needs no thread. A context manager: the line is removed at its end.
    """

    def __init__(self) -> None:
        self._terminal = sys.stderr.isatty()
        self._began = perf_counter()
        self._next = self._began + (_QUIET_S if self._terminal else _LINE_S)
        self._shown = False

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.clear()

    def show(self, text: str) -> None:
        """Update the text; the display is refreshed at limited intervals."""
        now = perf_counter()
        if now < self._next:
            return
        self._next = now + (_UPDATE_S if self._terminal else _LINE_S)
        line = printable(f"{text} ({now - self._began:.0f} s elapsed)")
        if self._terminal:
            width = get_terminal_size().columns
            sys.stderr.write(f"\r\x1b[K{line[: width - 1]}")
            sys.stderr.flush()
            self._shown = True
        else:
            echo(line, err=True)

    def clear(self) -> None:
        """Remove the line, so that another text can be printed."""
        if self._shown:
            sys.stderr.write("\r\x1b[K")
            sys.stderr.flush()
            self._shown = False
