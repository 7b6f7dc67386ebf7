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
        if current.thread is not None:
            current.thread.process.failed(self)
