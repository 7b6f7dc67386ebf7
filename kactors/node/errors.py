"""The errors of a node's components, which other components handle."""

from kactors.errors import KactorsError


class NodeError(KactorsError):
    """Base of the errors of nodes; never raised itself."""


class MalformedBehaviour(NodeError, ValueError):
    """An annotation for a simulated behaviour is malformed."""


class ImagePullError(NodeError):
    """An image could not be pulled; the pull is retried after a back-off."""


class NetworkNotReady(NodeError):
    """A sandbox cannot get an address, because the node has no pod CIDR yet."""


class NoSuchContainer(NodeError, LookupError):
    """The runtime has no container with the requested id."""


class ContainerNotStarted(NodeError):
    """A container could not be created or started; this is retried.

    Attributes:
        reason: as the container's status has it, such as ``CreateContainerConfigError``.
    """

    def __init__(self, reason: str, message: str) -> None:
        super().__init__(message)
        self.reason = reason


class ProbeErrored(NodeError):
    """A probe could not be executed, such as a missing command; it neither passes nor fails."""


class SandboxFailed(NodeError):
    """The runtime could not create a sandbox; this is retried."""


class VolumeNotReady(NodeError):
    """A volume cannot be mounted yet; the pod waits in ``ContainerCreating``."""


class VolumeNotAttached(VolumeNotReady):
    """A volume is not attached to the node yet, which is normal for up to two minutes."""


class VolumeFailed(NodeError, OSError):
    """The storage behind a mounted volume has failed."""


class ConfigMissing(NodeError):
    """A container cannot be created, because its environment refers to a missing object."""


class ConnectionFailed(NodeError):
    """A connection through the network of nodes failed; the subclasses distinguish how."""


class ConnectionRefused(ConnectionFailed):
    """The connection was refused: nothing listens there, or a Service has no endpoints."""


class ConnectionTimedOut(ConnectionFailed):
    """No answer arrived: packets are dropped, the address is unused, or its host is down."""


class LookupFailed(NodeError):
    """A name could not be resolved, because no server answered or the query failed."""


class NoSuchName(LookupFailed):
    """A name does not exist, according to an authoritative server."""
