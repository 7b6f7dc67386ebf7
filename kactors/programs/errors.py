"""The errors of programs on simulated hosts."""

from kactors.errors import KactorsError
from kactors.programs.current import current


class ProgramError(KactorsError):
    """A program cannot be run with these arguments."""


class NotSimulated(ProgramError, NotImplementedError, OSError):
    """A program has called a function that would leave the simulated world."""

    def __init__(self, *arguments: object) -> None:
        super().__init__(*arguments)
        # Programs catch `OSError` around their connections, and then merely seem to be broken.
        process = current.thread.process if current.thread is not None else None
        if process is not None and process.observer is not None:
            process.errors.add(self)


def or_as_executable(process: object) -> str:
    """Return the end of a refusal: how the code of a process can run under the tracer instead."""
    if getattr(process, "observer", None) is not None:  # a Raft's harness, which has no `env`
        return ", or test the server as an executable, with `kactors store`"
    if getattr(process, "is_command", False):
        return ", or run the program as an executable, as in `env python3 service.py`"
    return ', or run this code as an executable, as in `run_program("env python3 service.py")`'
