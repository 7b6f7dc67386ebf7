"""The messages and the progress of a search."""

import sys
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext
from time import monotonic  # noqa: TID251 - how long a search takes, which no run sees
from typing import Final, TypeAlias

from kactors.console.terminal_text import printable

#: Takes the number of steps that were completed, and a detail to show or None.
Advance: TypeAlias = Callable[[int, str | None], None]

LINE_S: Final = 30.0
"""The time between two lines of progress in a log."""
_IN_SECONDS_MAX: Final = 90


class Tally:
    """Counts the steps of an activity; ``str`` gives them, with an estimate of the time left."""

    def __init__(self, label: str, total: int | None) -> None:
        self.done = 0
        self._label, self._total, self._began = label, total, monotonic()

    def __str__(self) -> str:
        text = f"{self._label}: {self.done:,}"
        if not self._total:
            return text
        text += f" of {self._total:,}"
        if not 0 < self.done < self._total:
            return text
        left_s = (monotonic() - self._began) / self.done * (self._total - self.done)
        left = f"{left_s:.0f} s" if left_s < _IN_SECONDS_MAX else f"{left_s / 60:.0f} min"
        return f"{text}, about {left} left"


class Display:
    """Prints messages to standard error, and shows no progress; commands override that."""

    def say(self, text: str) -> None:
        """Print a message, which may contain output of the program under test."""
        sys.stderr.write(f"{printable(text)}\n")

    def say_interrupted(self) -> None:
        """Print that the search was interrupted, so that its result is incomplete."""
        self.say("Interrupted: the result below covers only what was done until then.")

    def progress(self, label: str, total: int | None = None) -> AbstractContextManager[Advance]:
        """Return a context in which the progress of an activity is shown."""
        del label, total
        return nullcontext(lambda _count, _note: None)

    @contextmanager
    def counting(self, label: str, total: int | None = None) -> Iterator[Callable[..., None]]:
        """Like `progress`, but yield a function that takes the number of all steps so far."""
        done = 0

        def reach(count: int, note: str | None = None) -> None:
            nonlocal done
            advance(count - done, note)
            done = count

        with self.progress(label, total) as advance:
            yield reach


class ScriptDisplay(Display):
    """Also prints a line of progress every half minute, for a search that a script has started."""

    @contextmanager
    def progress(self, label: str, total: int | None = None) -> Iterator[Advance]:
        """Show the progress of an activity while the context lasts."""
        tally, shown = Tally(label, total), monotonic()

        def advance(count: int, _note: str | None) -> None:
            nonlocal shown
            tally.done += count
            if monotonic() - shown >= LINE_S:
                shown = monotonic()
                self.say(str(tally))

        yield advance
