"""Raises what has broken in a user's own world, unless whoever runs the test deals with it.

A world has no verdict, so it raises its findings when it ends. The pytest plugin and the searches
put a *screen* in between: the plugin lets a test go on after a finding that the session accepts,
and a search takes each finding as a failure of its run.
"""

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from typing import Final

#: Gets an exception whose argument is a finding, and returns whether it has dealt with it.
Screen = Callable[[Exception], bool]

# Not a context variable, because a test may end its world in another thread or context.
_screens: Final[list[Screen]] = []


class BackgroundError(AssertionError):
    """Something has broken in a world without ending the test; its argument is the finding.

    Attributes:
        maker: for an unhandled error, see `kactors.runtime.frames.maker_of`.
    """

    maker: str | None = None


@contextmanager
def screening(screen: Screen) -> Iterator[None]:
    """Pass the findings of the worlds that end in this context to a screen, and to no outer one."""
    _screens.append(screen)
    try:
        yield
    finally:
        _screens.pop()


def raise_findings(errors: Sequence[Exception], failure: BaseException | None = None) -> None:
    """Raise the first error that the screen leaves, with the others as its notes.

    Args:
        failure: the exception that has ended the world. It gets the notes, and nothing is raised.
    """
    __tracebackhide__ = True
    left = [error for error in errors if not (_screens and _screens[-1](error))]
    if failure is None and not left:
        return
    carrier = left[0] if failure is None else failure
    for error in errors:
        if error is not carrier:
            carrier.add_note("\n".join((str(error), *getattr(error, "__notes__", ()))))
    if failure is None:
        raise carrier
