"""The operation of a client, with its times and its result."""

from typing import Final

from kactors.checking.actions import Get
from kactors.interpreter import classes

_MILLISECOND: Final = 1_000_000


def time_text(ns: int) -> str:
    """Format a time; histories that only count their events keep their small numbers.

    Example:
        >>> time_text(13_043_800_469), time_text(17)
        ('13.043800 s', '17 ns')
    """
    return f"{ns / 1e9:.6f} s" if ns >= _MILLISECOND else f"{ns} ns"


@classes.frozen(kw_only=True)
class Operation:
    """One operation of a client.

    Times are nanoseconds of one clock for the whole history (true time in the simulated world). An
    operation precedes another in real time if it returned *before* the other was called. Within
    one nanosecond the sequence numbers decide. Without them, the two are concurrent unless they
    belong to the same client.

    Attributes:
        client: the name of the client, which may have several concurrent operations.
        action: the requested action, such as a `Get` or a `Put`, or a value that a user-defined
            model supports.
        result: the result; undefined without a ``return_ns``, or with an ``error``.
        call_ns: when the request was sent.
        return_ns: when the response arrived. None if there was none: the operation may have been
            executed, at any later time, or not at all.
        error: why the operation was refused; it was certainly not executed.
        revision: the store's revision in the response, or None.
        serializable: whether it is a read that may return an outdated revision.
        call_sequence, return_sequence: the places of the call and the return among all events of
            the history, from one counter; None if they were not recorded.
    """

    client: str
    action: object
    result: object = None
    call_ns: int
    return_ns: int | None
    error: str | None = None
    revision: int | None = None
    serializable: bool = False
    call_sequence: int | None = None
    return_sequence: int | None = None

    @property
    def unknown(self) -> bool:
        """True if it is unknown whether the operation was executed."""
        return self.return_ns is None and self.error is None

    def __str__(self) -> str:
        span = f"{self.call_ns}..{'?' if self.return_ns is None else self.return_ns} ns"
        if self.return_ns == self.call_ns:
            span = f"at {time_text(self.call_ns)}"
        elif self.call_ns >= _MILLISECOND:
            end = "?" if self.return_ns is None else time_text(self.return_ns)
            span = f"{time_text(self.call_ns)} to {end}"
        return f"{self.client}: {self.action} -> {self.answer} ({span})"

    @property
    def answer(self) -> str:
        """The result as readable text."""
        if self.error is not None:
            return f"refused: {self.error}"
        if self.return_ns is None:
            return "unknown"
        if self.result is None:
            return "absent" if isinstance(self.action, Get) else "ok"
        return repr(self.result) if isinstance(self.result, str | bytes) else str(self.result)
