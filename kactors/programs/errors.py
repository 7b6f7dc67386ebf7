"""The errors of programs on simulated hosts."""

import sys
from typing import Final

from kactors.errors import KactorsError
from kactors.evidence.notice import Notice
from kactors.programs.current import current
from kactors.runtime.frames import calling

AS_EXECUTABLE: Final = (
    "as an executable, with `env` before its command, as in "
    '`run_program(host, "env python3 service.py")`'
)
"""The end of a warning's advice to run a Python program in a real process."""
_PROBING: Final = ("ctypes.util", "platform", "uuid", "kactors.programs.patches.sqlite")
"""Modules that merely try a call, such as the start of ``uname``, and do well without it."""


class ProgramError(KactorsError):
    """A program cannot be run with these arguments, or it has failed.

    A program has failed if it has exited with a status other than 0 and stays down, or exits again
    at each start. An exit that the test has caused with a signal does not count. The world raises
    this error at its end, unless the test has read `Program.exits` since the failure or has passed
    ``may_fail=True``.

    A wait for a server that does not come up raises this error, too.
    """


class NotSimulated(ProgramError, NotImplementedError, OSError):
    """A program has called a function that would leave the simulated world."""

    def __init__(self, *arguments: object) -> None:
        super().__init__(*arguments)
        # Programs catch `OSError` around their connections, and then merely seem to be broken.
        process = current.thread.process if current.thread is not None else None
        if process is not None and process.observer is not None:
            process.errors.tell_observer(self)
        elif process is not None:
            report_refusal(str(self))


class NeedsProcess(ProgramError):
    """Python commands need real processes, but have run too far to begin again in this world.

    Attributes:
        programs: the name of the host and of the program, for each of them.
    """

    def __init__(self, text: str, programs: tuple[tuple[str, str], ...] = ()) -> None:
        super().__init__(text)
        self.programs = programs


def report_refusal(reason: str) -> None:
    """Report a refusal to the running program, if any: the interpreter cannot do what it needs.

    For a command this usually does not return, see `kactors.programs.placement`.
    """
    if current.thread is None or current.thread.process.dead:
        return
    if not any(frame.f_globals.get("__name__") in _PROBING for frame in calling(sys._getframe())):
        current.thread.process.on_refusal(reason)


def is_refusal(error: BaseException | None) -> bool:
    """Return whether an error is a `NotSimulated`, or was raised because of one."""
    seen: set[int] = set()
    while error is not None and id(error) not in seen:
        if isinstance(error, NotSimulated):
            return True
        if isinstance(error, BaseExceptionGroup):
            return all(map(is_refusal, error.exceptions))
        seen.add(id(error))
        error = error.__cause__ or error.__context__
    return False


def refusal_warning(name: str, reason: str) -> Notice:
    """Return the warning about a refusal that a program may catch."""
    text = f"A call was refused that works on a real machine: {reason}."
    return Notice("not-simulated", text, feature="refusal", of=name)


def or_as_executable(process: object) -> str:
    """Return the end of a refusal: how the code of a process can run under the tracer instead."""
    if getattr(process, "observer", None) is not None:  # a Raft's harness, which has no `env`
        return ", or test the server as an executable, with `kactors store`"
    if getattr(process, "is_command", False):
        return ""  # it gets a real process by itself
    return ', or run this code as a command, as in `run_program("python service.py")`'
