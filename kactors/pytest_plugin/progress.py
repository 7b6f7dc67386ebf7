"""Progress of a running test on the terminal, and the first lines of a failure."""

import sys
from time import monotonic  # noqa: TID251 - how long a test takes, which nothing in it sees
from typing import Any, Final

import pytest

from kactors.search.display import LINE_S

_FIRST_S: Final = 2.0


class Progress:
    """Displays a test's progress: on a terminal at once, in logs after 2 s, then every 30 s.

    Attributes:
        text: the latest step, in words.
    """

    def __init__(self, item: pytest.Item) -> None:
        config = item.config
        self.text = "it was about to begin"
        self._capture: Any = config.pluginmanager.getplugin("capturemanager")
        self._terminal = sys.__stdout__ is not None and sys.__stdout__.isatty()
        verbosity = config.get_verbosity()
        # Workers of pytest-xdist have no terminal.
        self._quiet = hasattr(config, "workerinput") or verbosity < -1
        # With -q, a log gets lines only from tests that would be silent for a long time.
        self._shown_s = monotonic() - (0 if verbosity < 0 else LINE_S - _FIRST_S)

    def __call__(self, text: str) -> None:
        """Display the current activity."""
        self.text = text
        if self._terminal:
            # The cursor goes back, so that pytest's own output takes the place of this.
            self._write_uncaptured(f"\x1b[K {text}\x1b[{len(text) + 1}D")
        elif monotonic() - self._shown_s >= LINE_S:
            self._shown_s = monotonic()
            self._write_uncaptured(f" [{text}]")

    def end(self) -> None:
        """Remove the progress line."""
        if self._terminal:
            self._write_uncaptured("\x1b[K")

    def _write_uncaptured(self, text: str) -> None:
        if self._quiet or self._capture is None:
            return
        with self._capture.global_and_fixture_disabled():
            sys.stdout.write(text)
            sys.stdout.flush()


def say_first(report: pytest.TestReport, text: str) -> None:
    """Put a sentence at the beginning of a failure's text and of its line in the summary."""
    longrepr: Any = report.longrepr
    crash = getattr(longrepr, "reprcrash", None)
    if crash is not None:
        crash.message = f"{text} {crash.message}"
    entries = getattr(getattr(longrepr, "reprtraceback", None), "reprentries", None)
    if entries:
        entries[0].lines.insert(0, f"    # {text}")
    elif isinstance(longrepr, str):
        report.longrepr = f"{text}\n{longrepr}"
