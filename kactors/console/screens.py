"""Lets whoever runs a test deal with the findings of its worlds, before they are raised.

The pytest plugin lets a test go on after a finding that the session accepts, and a search takes
each finding as a failure of its run.
"""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Final

#: Gets an exception whose argument is a finding, and returns whether it has dealt with it.
Screen = Callable[[Exception], bool]

# Not a context variable, because a test may end its world in another thread or context.
_screens: Final[list[Screen]] = []


@contextmanager
def screening(screen: Screen) -> Iterator[None]:
    """Pass the findings of the worlds that end in this context to a screen, and to no outer one."""
    _screens.append(screen)
    try:
        yield
    finally:
        _screens.pop()


def is_screened(error: Exception) -> bool:
    """Pass an error to the innermost screen; return whether that has dealt with it."""
    return bool(_screens) and _screens[-1](error)
