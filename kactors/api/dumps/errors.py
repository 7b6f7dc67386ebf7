"""The errors of dumps."""

from kactors.errors import KactorsError


class WhatIfError(KactorsError, ValueError):
    """A dump cannot be read, or cannot answer a question; the message contains a remedy."""


class BadDump(WhatIfError):
    """A file is not a dump of objects."""


class UnknownObject(WhatIfError):
    """A question refers to an object that the dump lacks."""
