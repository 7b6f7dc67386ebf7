"""The exceptions of the evidence layer."""

from kactors.errors import KactorsError


class EvidenceError(KactorsError):
    """Base of this layer's exceptions; never raised itself."""


class WindowError(EvidenceError):
    """The requested range of events is invalid."""
