"""Lines of progress on standard error."""

import os
import time
from typing import Final

import click

_PERIOD_SECONDS: Final = 15


class Progress:
    """Counts stories, and says at the end what they have cost."""

    def __init__(self, title: str, total: int) -> None:
        self._title, self._total, self._done = title, total, 0
        self._began = self._shown = time.monotonic()
        self._cpu_seconds = sum(os.times()[:4])

    def advance(self, count: int = 1, detail: str = "") -> None:
        """Count finished stories, and print a line if one is due."""
        self._done += count
        now = time.monotonic()
        if self._done == self._total:
            used = sum(os.times()[:4]) - self._cpu_seconds
            detail = f" in {now - self._began:.0f} s, with {used:.0f} CPU s"
        elif now < self._shown + _PERIOD_SECONDS:
            return
        self._shown = now
        click.echo(f"{self._title}: {self._done} of {self._total} stories{detail}", err=True)
