"""The root of every exception that kactors raises on purpose.

There are three kinds of failures:

1. A bug in kactors is an ``assert``. It stops the run and is not caught.
2. A condition that one actor meets and handles itself is an exception; each
   package keeps its own in an ``errors`` module, all of them below `KactorsError`.
3. A condition that another actor must learn about is a message.

Every error message says what was requested, what was found and what to do next.
"""

import builtins
from functools import partial
from typing import Any


def reduce_error(error: Any) -> tuple[Any, ...]:
    """Let `copy` and `pickle` avoid a constructor, which may take other arguments than ``args``."""
    cls, arguments, *state = _built_in_base(type(error)).__reduce__(error)
    if getattr(cls, "__slots__", ()):  # the state lacks them, so only the constructor sets them
        return cls, arguments, *state
    if isinstance(error, OSError) and error.errno is not None:  # a constructor may have set it
        state = [{**vars(error), "errno": error.errno}]
    return partial(_restore_error, cls), arguments, *state


def _restore_error(cls: Any, *arguments: object) -> Any:
    error = _built_in_base(cls).__new__(cls, *arguments)
    _built_in_base(cls).__init__(error, *arguments)
    return error


def _built_in_base(cls: Any) -> Any:
    """Return the base that decides the layout in memory; the ``__new__`` of others may refuse."""
    return cls if cls is getattr(builtins, cls.__name__, None) else _built_in_base(cls.__base__)


def ungrouped(error: BaseException) -> Any:
    """Return an exception without enclosing groups that contain nothing else."""
    while isinstance(error, BaseExceptionGroup) and len(error.exceptions) == 1:
        error = error.exceptions[0]
    return error


class KactorsError(Exception):
    """Any failure that kactors raises on purpose."""

    __reduce__ = reduce_error


class UntestedWarning(KactorsError, UserWarning):
    """A simulation has left something untested, such as a fault that has had no effect.

    Its arguments are gaps and warnings with codes, each of which begins on a new line of its text.
    """

    def __str__(self) -> str:
        return "\n".join(map(str, self.args))
