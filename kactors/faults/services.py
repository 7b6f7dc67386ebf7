"""Faults outside of all hosts: of volumes, the cloud, other clients of the API, and pods."""

from collections.abc import Collection
from typing import ClassVar, Protocol

import attrs

from kactors.faults.checks import (
    HOST,
    check_host,
    check_probability,
    check_seconds,
    check_signal,
    check_size,
    check_text,
)
from kactors.faults.fault import Effect, Fault, FaultTarget, Overlaps, kind_of_fault
from kactors.interpreter import classes


class FaultyService(Protocol):
    """A service that fails on command; faults overlap, each under the name of its owner."""

    def begin_fault(self, owner: str, fault: Fault) -> None:
        """Apply a fault from now on."""
        ...

    def end_fault(self, owner: str) -> None:
        """End a fault; do nothing if it has not begun."""
        ...

    def felt(self, owner: str) -> bool:
        """Return whether a fault has made a difference so far."""
        ...


class _ServiceFails(Effect["ServiceFault"]):
    """The effect of a fault of a service."""

    def __init__(
        self, target: FaultTarget, fault: "ServiceFault", owner: str, overlaps: Overlaps
    ) -> None:
        super().__init__(target, fault, owner, overlaps)
        self._service: FaultyService | None = target.service_of(fault)

    def begin(self) -> bool:
        """Make the service fail; return False if the world has no such service."""
        if self._service is None:
            return False
        self._service.begin_fault(self._owner, self._fault)
        return True

    def end(self) -> None:
        """Restore the service."""
        if self._service is not None:
            self._service.end_fault(self._owner)

    def heal(self, core: Collection[str] | None) -> None:
        """End the fault: every host may need the service."""
        del core
        self.end()

    def felt(self) -> bool:
        """Return whether the fault has affected a call."""
        return self._service is not None and self._service.felt(self._owner)


@classes.frozen(repr=False)
class ServiceFault(Fault):
    """A fault of a service outside of all hosts."""

    effect = _ServiceFails


class PacketFault(ServiceFault):
    """The base of the faults in `kactors.faults.pod_network`, for code that need not load them."""

    __slots__ = ()


@classes.frozen(repr=False)
class VolumeFault(ServiceFault):
    """A fault of one volume.

    Attributes:
        claim: the PVC that is bound to the volume, as ``namespace/name``; ``*`` matches any text.
    """

    claim: str = attrs.field(validator=check_text)


@kind_of_fault
@classes.frozen(repr=False)
class VolumeLost(VolumeFault):
    """A volume is gone: it cannot be mounted, read or written."""


@kind_of_fault
@classes.frozen(repr=False)
class VolumeReadOnly(VolumeFault):
    """A volume becomes read-only, as a file system does after errors."""


@kind_of_fault
@classes.frozen(repr=False)
class VolumeFull(VolumeFault):
    """A volume has no space left: files cannot be created or grow."""


@kind_of_fault
@classes.frozen(repr=False)
class VolumeStuck(VolumeFault):
    """A volume cannot be unmounted, which delays the end of its pod."""


@kind_of_fault
@classes.frozen(repr=False)
class CloudOutage(ServiceFault):
    """A share of the calls to the cloud's API fails.

    Attributes:
        probability: the share of calls that fail.
    """

    probability: float = attrs.field(default=1.0, validator=check_probability)


@kind_of_fault
@classes.frozen(repr=False)
class CloudQuota(ServiceFault):
    """The cloud refuses to create more than a number of instances.

    Attributes:
        instances: the maximum number of instances.
    """

    instances: int = attrs.field(default=0, validator=check_size)


@kind_of_fault
@classes.frozen(repr=False)
class ConflictingWrites(ServiceFault):
    """Another client changes objects right before updates of them arrive.

    Only an update with a resource version is refused, and the next update of the same object is
    not. So a writer that reads the object again and repeats its work succeeds.

    Attributes:
        writer: a pattern for the address of the actor that updates, as ``host/name`` or ``host``.
        resource: a pattern for the plural name of the objects' kind.
    """

    writer: str = attrs.field(default="*", validator=check_text)
    resource: str = attrs.field(default="*", validator=check_text)


@kind_of_fault
@classes.frozen(repr=False)
class StaleCaches(ServiceFault):
    """A client that starts during this fault reads from an API server whose cache is frozen.

    Its informers list the objects as they were at the beginning of the fault, and receive no
    changes until it ends. Watches that are already open continue, so a client sees the outdated
    state only after it restarts.

    Attributes:
        host: the host of the client.
        resource: a pattern for the plural names of the kinds; Kubernetes has a cache for each.
        after_restart: whether only a later life of the host reads it. Otherwise a client that
            lists again and again sees the old state at once.
    """

    host: str = attrs.field(validator=check_host, metadata=HOST)
    resource: str = attrs.field(default="*", validator=check_text)
    after_restart: bool = attrs.field(default=False, kw_only=True)


@kind_of_fault
@classes.frozen(repr=False)
class DeletePods(ServiceFault):
    """Pods are deleted, as by ``kubectl delete pod``; their controllers replace them.

    Attributes:
        pods: a query, as ``NAMESPACE/KEY=VALUE,...`` or ``NAMESPACE/NAME,...``; the conditions of
            `kactors.cluster.pod_query` can follow, such as ``?count=1``.
        grace: the grace period of their containers, in seconds. [default: each pod's own]
    """

    lasting: ClassVar[bool] = False

    pods: str = attrs.field(validator=check_text)
    grace: float | None = attrs.field(
        default=None, validator=attrs.validators.optional(check_seconds)
    )


@kind_of_fault
@classes.frozen(repr=False)
class KillContainers(ServiceFault):
    """Containers of pods are killed, and killed again if they restart before the fault ends.

    Attributes:
        pods: a query, as for `DeletePods`.
        container: the name of the container, or ``#0`` for the first one of each pod.
            [default: all containers]
    """

    pods: str = attrs.field(validator=check_text)
    container: str = ""


@kind_of_fault
@classes.frozen(repr=False)
class KillProcess(ServiceFault):
    """A randomly chosen process in each of the selected containers gets a signal.

    A simulated container has a single process, which only the signals 9 and 15 affect.

    Attributes:
        pods: a query, as for `DeletePods`.
        process: a pattern for the name of the process, as ``ps -o comm`` shows it.
        container: the name of the container. [default: all containers]
        signal: the number of the signal.
    """

    lasting: ClassVar[bool] = False

    pods: str = attrs.field(validator=check_text)
    process: str = attrs.field(default="*", validator=check_text)
    container: str = ""
    signal: int = attrs.field(default=9, validator=check_signal)


@kind_of_fault
@classes.frozen(repr=False)
class OutOfMemory(ServiceFault):
    """Containers end as if they had exceeded their memory limit: ``OOMKilled``, exit code 137.

    Attributes:
        pods: a query, as for `DeletePods`.
        container: the name of the container. [default: all containers]
    """

    lasting: ClassVar[bool] = False

    pods: str = attrs.field(validator=check_text)
    container: str = ""
