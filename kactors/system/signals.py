"""Turns Ctrl-C and SIGTERM into one `KeyboardInterrupt`, at a moment at which it does no harm."""

import math
import os
import signal
import sys
import time  # noqa: TID251 - signals come in real time
from collections.abc import Callable, Generator
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from types import FrameType
from typing import Any

from kactors.interpreter import classes

#: Signals that follow each other within this time are one request: ``timeout`` sends its signal to
#: the command, and then to the command's process group.
_ONE_REQUEST_SECONDS = 0.5


@classes.define
class Requests:
    """Distinguishes requests to stop from repeated signals of the same request."""

    _latest: float = -math.inf

    def is_new(self) -> bool:
        """Return whether the signal that has just arrived is another request."""
        now = time.monotonic()
        if now - self._latest < _ONE_REQUEST_SECONDS:
            return False
        self._latest = now
        return True


@contextmanager
def handled(number: int, handler: Callable[[int, FrameType | None], None]) -> Generator[None]:
    """Handle a signal in the context, unless this is not the main thread, to which signals go."""
    with ExitStack() as stack:
        with suppress(ValueError):
            stack.callback(signal.signal, number, signal.signal(number, handler))
        yield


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
def uninterrupted() -> Generator[None]:
    """Put off Ctrl-C, SIGTERM and time limits until the end of a step that must not be half done.

    A second request is not put off, in case the step hangs. A fork that begins in the context
    ignores Ctrl-C and SIGTERM until it has its own handlers.
    """
    process = os.getpid()
    put_off: dict[int, Callable[[], object]] = {}

    def hold(handler: Any, requests: Requests, number: int, frame: FrameType | None) -> None:
        if os.getpid() != process:
            if number == signal.SIGALRM:  # timers are not inherited, so it is the fork's own
                handler(number, frame)
        elif requests.is_new():
            if number in put_off:
                handler(number, frame)
            put_off[number] = partial(handler, number, frame)

    try:
        # A signal mask would not do: if another thread gets a signal, this one runs the handler.
        with ExitStack() as stack:
            for number in (signal.SIGINT, signal.SIGTERM, signal.SIGALRM):
                if callable(handler := signal.getsignal(number)):
                    stack.enter_context(handled(number, partial(hold, handler, Requests())))
            yield
    finally:
        for handle in put_off.values():
            handle()


@contextmanager
def no_lost_ctrl_c() -> Generator[None]:
    """Raise KeyboardInterrupt again if Python has ignored it.

    Python ignores exceptions in destructors, callbacks of weak references and the hooks of a fork.
    """
    before = sys.unraisablehook

    def on_ignored(ignored: Any) -> None:
        process = os.getpid()

        def interrupt(_frame: FrameType, event: str, _argument: object) -> None:
            if event.endswith("call"):  # the first event is the return from the hook
                sys.setprofile(None)
                if os.getpid() == process:
                    raise KeyboardInterrupt

        if ignored.exc_type is KeyboardInterrupt:
            # A new signal would be handled in this hook, whose exceptions are ignored, too.
            sys.setprofile(interrupt)
        else:
            before(ignored)

    sys.unraisablehook = on_ignored
    try:
        yield
    finally:
        sys.unraisablehook = before


@contextmanager
def sigterm_as_ctrl_c() -> Generator[None]:
    """Treat SIGTERM like Ctrl-C: CI systems, `timeout` and service managers send it."""
    requests = Requests()

    def handle_sigterm(_number: int, frame: FrameType | None) -> None:
        if not requests.is_new():
            return
        interrupt = signal.getsignal(signal.SIGINT)
        if not callable(interrupt):  # a shell starts background commands with Ctrl-C ignored
            interrupt = signal.default_int_handler
        interrupt(signal.SIGINT, frame)

    with handled(signal.SIGTERM, handle_sigterm):
        yield
