"""The wrappers that choose between a function of Python and its simulation.

They stay after the first simulated program, so code that looks for a caller has to skip them.
"""

from collections.abc import Callable
from types import CodeType
from typing import Any, Final

DISPATCHERS: Final[set[CodeType]] = set()


def dispatcher(function: Callable[..., Any]) -> Callable[..., Any]:
    """Add the code of a function to `DISPATCHERS`."""
    DISPATCHERS.add(function.__code__)
    return function
