"""Exceptions of the Raft harness."""

from kactors.errors import KactorsError


class HarnessError(KactorsError):
    """Base of errors in the use of the harness; a bug in Raft raises `PropertyBroken`."""


class NotChecked(UserWarning):
    """A test has passed, with a warning about something that was not checked."""


class InvalidSchedule(HarnessError, ValueError):
    """A schedule has invalid settings."""


class EndlessMessages(HarnessError):
    """A member never stops sending messages to itself."""


class StepCrash(Exception):
    """A planned power failure between two steps of the driver."""


class TornWrite(StepCrash):
    """A planned power failure during a write of several records."""
