"""The output of the commands for objects, with errors in kubectl's style."""

from collections.abc import Callable

import attrs

from kactors.api.errors import ApiError


@attrs.frozen
class Terminal:
    """The two streams of a command.

    Attributes:
        write: takes text for standard output.
        warn: takes a line for standard error.
    """

    write: Callable[[str], None]
    warn: Callable[[str], None]

    def line(self, text: str) -> None:
        """Print a line."""
        self.write(f"{text}\n")

    def error(self, text: str) -> None:
        """Print an error after which the command goes on."""
        self.warn(f"Error: {text}")


def refusal(problem: Exception) -> str:
    """Return an error message in kubectl's style."""
    if isinstance(problem, ApiError):
        return f"from server ({problem.reason or problem.code}): {problem}"
    return str(problem)
