"""The root of every exception that kactors raises on purpose.

There are three kinds of failures:

1. A bug in kactors is an ``assert``. It stops the run and is not caught.
2. A condition that one actor meets and handles itself is an exception; each
   package keeps its own in an ``errors`` module, all of them below `KactorsError`.
3. A condition that another actor must learn about is a message.

Every error message says what was requested, what was found and what to do next.
"""


class KactorsError(Exception):
    """Any failure that kactors raises on purpose."""


class UntestedWarning(KactorsError, UserWarning):
    """A simulation has left something untested, such as a fault that has had no effect."""
