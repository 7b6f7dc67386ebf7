"""Handles Ctrl-C and SIGTERM: an interrupted command keeps its partial result."""

import signal
from collections.abc import Callable, Generator
from contextlib import contextmanager
from types import FrameType

import click

from kactors.cli.output import echo
from kactors.evidence.verdict import EXIT_STATUS
from kactors.signals import Requests, handled, no_lost_ctrl_c, sigterm_as_ctrl_c


@contextmanager
def interrupts() -> Generator[Callable[[], bool]]:
    """Yield a function that returns whether Ctrl-C was pressed; a second one ends the command."""
    pressed = False
    requests = Requests()

    def press(number: int, frame: FrameType | None) -> None:
        """Handle Ctrl-C."""
        nonlocal pressed
        if not requests.is_new():
            return
        if pressed:
            signal.default_int_handler(number, frame)
        pressed = True

    with handled(signal.SIGINT, press):
        yield lambda: pressed


@contextmanager
def inconclusive_if_interrupted() -> Generator[None]:
    """End a command as inconclusive if Ctrl-C or SIGTERM comes before it has a result."""
    with sigterm_as_ctrl_c(), no_lost_ctrl_c():
        try:
            yield
        except KeyboardInterrupt:  # click would end with 1, as if a test had failed
            echo("Interrupted before there was a result.", err=True)
            raise click.exceptions.Exit(EXIT_STATUS["inconclusive"]) from None
