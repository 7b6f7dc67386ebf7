"""Raises what has broken in a user's own world, which has no verdict, when that world ends."""

from collections.abc import Sequence

from kactors.console.screens import is_screened


class BackgroundError(AssertionError):
    """Something has broken in a world without ending the test; its argument is the finding.

    Attributes:
        maker: for an unhandled error, see `kactors.runtime.frames.maker_of`.
    """

    maker: str | None = None


def raise_findings(errors: Sequence[Exception], failure: BaseException | None = None) -> None:
    """Raise the first error that is not screened, with the others as its notes.

    Args:
        failure: the exception that has ended the world. It gets the notes, and nothing is raised.
    """
    __tracebackhide__ = True
    left = [error for error in errors if not is_screened(error)]
    if failure is None and not left:
        return
    carrier = left[0] if failure is None else failure
    for error in errors:
        if error is not carrier:
            carrier.add_note("\n".join((str(error), *getattr(error, "__notes__", ()))))
    if failure is None:
        raise carrier
