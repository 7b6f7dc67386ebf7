"""The messages and the progress of a search."""

import sys
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext
from typing import TypeAlias

from kactors.safe_output import printable

#: Takes the number of steps that were completed, and a detail to show or None.
Advance: TypeAlias = Callable[[int, str | None], None]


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
