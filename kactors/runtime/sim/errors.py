"""Errors that end a simulated run."""

from collections.abc import Sequence

from kactors.runtime.errors import RuntimeInterfaceError


class Cancelled(BaseException):
    """Raised by checkpoints inside a cancelled scope, and caught by that scope.

    A `BaseException`, so that ``except Exception`` does not stop a cancellation.
    """


class SimulationError(RuntimeInterfaceError):
    """A simulation cannot continue."""


class DeadlockError(SimulationError):
    """A task waits, but no event is left that could wake it.

    The message lists the tasks that wait in the user's code, if there are any.

    Attributes:
        waiting: a line for each task: its host, its name, and the position at which it waits.
    """

    def __init__(self, at_ns: int, waiting: Sequence[str], ours: Sequence[str] = ()) -> None:
        self.waiting = (*waiting, *ours)
        lines = "\n  ".join(waiting or ours)
        if waiting and ours:
            lines += f"\n  and {len(ours)} in kactors and libraries (see the attribute `waiting`)"
        super().__init__(
            f"at {at_ns / 1e9:.9f} s no event is left, but {len(self.waiting)} tasks wait:"
            f"\n  {lines}"
        )


class LivelockError(SimulationError):
    """Tasks wake each other endlessly while virtual time does not advance.

    Attributes:
        task: the name of the task that ran last.
        predicate: its fault in words, to follow its name in a sentence.
        host: the name of that task's host; empty if it is unknown.
    """

    def __init__(self, at_ns: int, steps: int, task: str, host: str = "") -> None:
        self.host = host
        self.task, self.predicate = task, f"has taken {steps} steps without letting any time pass"
        super().__init__(
            f"{steps} steps were taken at {at_ns / 1e9:.9f} s and time does not move; the last was "
            f"of {task}\nLet its loop sleep, or raise `steps_at_one_instant_max`"
        )


class NeverAwaitsError(SimulationError):
    """A task runs for too long without awaiting anything; see `LivelockError` for attributes."""

    def __init__(self, task: str, cpu_seconds: float, where: str, host: str = "") -> None:
        self.task, self.host = task, host
        self.predicate = f"has computed for {cpu_seconds:g} CPU seconds, last seen at {where}"
        super().__init__(
            f"{task} has run for {cpu_seconds:g} s of processor time without awaiting, last seen "
            f"at {where}\nLet it await something, or raise `step_seconds_max`"
        )
