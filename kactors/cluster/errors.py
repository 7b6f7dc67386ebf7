"""The errors of clusters and their topologies."""

from kactors.errors import KactorsError


class ClusterError(KactorsError):
    """Base of the errors about whole clusters."""


class InvalidTopology(ClusterError, ValueError):
    """A topology is contradictory; the message names the necessary change."""

    def __init__(self, *args: object, literal: str = "") -> None:
        super().__init__(*args)
        #: The name of an invalid knob, by which a loader finds its line.
        self.literal = literal


class NotReady(ClusterError):
    """A cluster has not reached a state in time; the message names what is missing."""
