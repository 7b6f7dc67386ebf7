"""Faults of disks: most change the switches and rates of a disk that fails on command."""

from typing import Any, ClassVar

import attrs

from kactors.faults.checks import check_count, check_probability, check_size
from kactors.faults.errors import UnsupportedFaultError
from kactors.faults.fault import (
    Effect,
    FaultTarget,
    FaultyDisk,
    Overlap,
    Overlaps,
    kind_of_fault,
)
from kactors.faults.host import Down, HostFault
from kactors.storage.disk_faults import MILLION, DiskFaults


class _Misbehaving(Effect["DiskFault"]):
    """The effect of a disk fault; several faults of one disk are combined."""

    def __init__(
        self, target: FaultTarget, fault: "DiskFault", owner: str, overlaps: Overlaps
    ) -> None:
        super().__init__(target, fault, owner, overlaps)
        self._faults: Overlap[tuple[DiskFault, int], dict[str, Any]] = overlaps.of(
            _Misbehaving, lambda host: _require_disk(target, host, fault).faults.settings()
        )
        self._count_before = 0
        self._active = False

    def begin(self) -> bool:
        """Activate the fault on the disk."""
        disk = _require_disk(self._target, self._fault.host, self._fault)
        self._count_before = disk.felt[self._fault.counter]
        self._active = True
        self._faults.add(self._fault.host, self._owner, (self._fault, disk.used_bytes))
        self._apply()
        return True

    def end(self) -> None:
        """Undo this fault; others of the same disk stay."""
        if self._faults.remove(self._fault.host, self._owner):
            self.felt()
            self._active = False
            self._apply()

    def felt(self) -> bool:
        """Return whether the fault has affected an operation of the disk."""
        if self._active:
            disk = _require_disk(self._target, self._fault.host, self._fault)
            self._felt = disk.felt[self._fault.counter] > self._count_before
        return self._felt

    def _apply(self) -> None:
        """Set the disk to its baseline with the changes of all faults."""
        host = self._fault.host
        wanted = DiskFaults(**self._faults.baseline(host))
        for fault, used_bytes in self._faults.values(host):
            fault.change(wanted, used_bytes)
        _require_disk(self._target, host, self._fault).faults.become(wanted)


def _require_disk(target: FaultTarget, host: str, fault: "DiskFault") -> FaultyDisk:
    disk = target.disk(host)
    if disk is None:
        raise UnsupportedFaultError(
            f"{fault!r}: {host} has no disk that supports injected faults: use a simulated one"
        )
    return disk


@attrs.frozen(repr=False)
class DiskFault(HostFault):
    """A fault of one host's disk, while the host runs on."""

    effect = _Misbehaving

    counter: ClassVar[str]
    """The name under which a disk counts the operations that have met the fault."""

    def change(self, faults: DiskFaults, used_bytes: int) -> None:
        """Apply this fault to a disk's settings, in addition to other faults.

        Args:
            faults: the settings.
            used_bytes: the used space of the disk at the start of the fault.
        """
        raise NotImplementedError


@attrs.frozen(repr=False)
class OperationFault(DiskFault):
    """A fault that affects a share of one kind of disk operations.

    Attributes:
        probability: the share of operations that the fault affects.
    """

    probability: float = attrs.field(default=1.0, validator=check_probability)

    def change(self, faults: DiskFaults, used_bytes: int) -> None:
        """Combine this fault's rate with the present one, as independent probabilities."""
        del used_bytes
        name = f"{self.counter}_per_million"
        own, other = round(self.probability * MILLION), getattr(faults, name)
        setattr(faults, name, MILLION - (MILLION - own) * (MILLION - other) // MILLION)


@kind_of_fault
@attrs.frozen(repr=False)
class DiskReadError(OperationFault):
    """A share of disk reads fails with ``EIO``."""

    live = True
    counter = "read_error"


@kind_of_fault
@attrs.frozen(repr=False)
class DiskWriteError(OperationFault):
    """A share of disk writes fails with ``EIO``, possibly after a part was written."""

    live = True
    counter = "write_error"


@kind_of_fault
@attrs.frozen(repr=False)
class DiskSyncError(OperationFault):
    """A share of disk syncs fails with ``EIO``; the data may be lost.

    Finds programs that repeat a failed sync and trust the second result.
    """

    live = True
    counter = "sync_error"


@kind_of_fault
@attrs.frozen(repr=False)
class DiskFull(DiskFault):
    """A disk is full: writes fail with ``ENOSPC``, and a kubelet evicts its pods.

    The kubelet does so if ``free_bytes`` is below its threshold. Its node then has the condition
    ``DiskPressure``, and takes no pods until five minutes after the shortage.

    Attributes:
        free_bytes: the remaining free space.
    """

    live = True
    counter = "full"

    free_bytes: int = attrs.field(default=0, validator=check_size)

    def change(self, faults: DiskFaults, used_bytes: int) -> None:
        """Limit the capacity to what was used when the fault began, and ``free_bytes``."""
        capacity_bytes = used_bytes + self.free_bytes
        if faults.capacity_bytes is None or capacity_bytes < faults.capacity_bytes:
            faults.capacity_bytes = capacity_bytes


@kind_of_fault
@attrs.frozen(repr=False)
class SlowDisk(DiskFault):
    """A disk is slow: every operation takes ``factor`` times as long."""

    live = True
    counter = "slow"

    factor: int = attrs.field(default=10, validator=check_count)

    def change(self, faults: DiskFaults, used_bytes: int) -> None:
        """Multiply the time of every operation, also by the factors of other faults."""
        del used_bytes
        faults.slowdown *= self.factor


@kind_of_fault
@attrs.frozen(repr=False)
class StalledDisk(DiskFault):
    """A disk hangs: no operation ends before the fault does.

    Finds programs that keep sending heartbeats while a sync does not return.
    """

    live = True
    counter = "stalled"

    def change(self, faults: DiskFaults, used_bytes: int) -> None:
        """Make all operations of the disk hang."""
        del used_bytes
        faults.stalled = True


@kind_of_fault
@attrs.frozen(repr=False)
class BitRot(OperationFault):
    """A share of disk reads returns a flipped bit; the damage is permanent."""

    counter = "bit_rot"


@kind_of_fault
@attrs.frozen(repr=False)
class MisdirectedWrite(OperationFault):
    """A share of disk writes goes to the wrong place, without an error."""

    counter = "misdirected_write"


@kind_of_fault
@attrs.frozen(repr=False)
class LostWrite(OperationFault):
    """A share of disk writes never happens, though write and sync report success."""

    counter = "lost_write"


@kind_of_fault
@attrs.frozen(repr=False)
class TornWrite(DiskFault):
    """If a host crashes, unsynced writes may be on its disk in part."""

    counter = "torn_write"

    def change(self, faults: DiskFaults, used_bytes: int) -> None:
        """Make a crash leave unsynced writes partly on the disk."""
        del used_bytes
        faults.torn_writes = True


class _DownWithoutDisk(Down):
    """Stops a host and empties its disk, and starts it again."""

    loses_disk = True


@kind_of_fault
@attrs.frozen(repr=False)
class LoseDisk(HostFault):
    """A host goes down, and starts again with an empty disk when the fault ends.

    Finds members that vote twice in a term because they have lost their first vote.
    """

    stops_host: ClassVar[bool] = True
    live = True
    effect = _DownWithoutDisk
