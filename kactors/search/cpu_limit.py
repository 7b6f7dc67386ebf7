"""A CPU time limit for code that may not terminate."""

import signal
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

from kactors.errors import KactorsError
from kactors.search.error_locations import located
lazy from kactors.runtime.sim.watchdog import Interrupter

#: An exception that is raised while an object is finalised is lost: it is raised again after this.
_AGAIN_S: Final = 0.2
_SIGNALS: Final = {signal.ITIMER_PROF: signal.SIGPROF, signal.ITIMER_REAL: signal.SIGALRM}


class EndlessLoop(KactorsError):
    """The code under test does not return."""


class TookTooLong(BaseException):
    """The limit was exceeded.

    Not an `Exception`, so that the interrupted code does not catch it.
    """


@contextmanager
def interrupted_after(
    seconds: float, error: type[BaseException], *, timer: int = signal.ITIMER_PROF
) -> Iterator[None]:
    """Raise an error in the context when a timer expires; only in the main thread.

    Args:
        seconds: the time until the error.
        timer: ``ITIMER_PROF`` for CPU time, ``ITIMER_REAL`` for real time.
    """
    interrupter = Interrupter()
    before = signal.signal(_SIGNALS[timer], lambda _, frame: interrupter.interrupt(error(), frame))
    signal.setitimer(timer, seconds, _AGAIN_S)
    try:
        yield
    finally:
        signal.setitimer(timer, 0)
        signal.signal(_SIGNALS[timer], before)
        interrupter.close()


@contextmanager
def cpu_limit(seconds: float) -> Iterator[None]:
    """Interrupt code in the context that uses more CPU time; only in the main thread.

    Raises:
        TookTooLong: the limit was exceeded; raised at the present position of the code.
    """
    with interrupted_after(seconds, TookTooLong):
        yield


@contextmanager
def endless_loops_end(seconds: float) -> Iterator[None]:
    """Interrupt code under test that never returns; only in a main thread.

    Args:
        seconds: the CPU time limit for the whole context.

    Raises:
        EndlessLoop: the limit was exceeded; the message contains the position in the code.
    """
    try:
        with cpu_limit(seconds):
            yield
    except TookTooLong as problem:
        raise EndlessLoop(
            f"still running after {seconds:g} s of CPU time: is there an endless loop? "
            f"{located(problem)}"
        ) from None
