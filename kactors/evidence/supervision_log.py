"""The switch for the log records of supervisors, which `kactors.actors.logs` writes.

It is a module of its own so that a command can use it without importing the actor framework.
"""

import os
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

VARIABLE: Final = "KACTORS_LOG_SUPERVISION"
"""The environment variable whose value ``0`` turns the records of supervisors off."""


def supervisors_are_quiet() -> bool:
    """Return whether the records of supervisors are turned off."""
    return os.environ.get(VARIABLE) == "0"


@contextmanager
def quiet_supervisors() -> Iterator[None]:
    """Turn the records of supervisors off, unless the environment asks for them.

    This is for commands that crash actors on purpose and report failures in their own way. It uses
    the environment and not the logger's level, so that it also reaches worker processes.
    """
    if VARIABLE in os.environ:
        yield
        return
    os.environ[VARIABLE] = "0"
    try:
        yield
    finally:
        os.environ.pop(VARIABLE, None)
