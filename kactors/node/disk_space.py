"""The used space of a node's disk, as ``statfs`` would tell it to the kubelet."""

from kactors.node.runtime.simulated import SimulatedRuntime
from kactors.storage.sim_disk import SimDisk
from kactors.storage.unreliable_disk import UnreliableDisk


class DiskSpace:
    """Adds up containers, images, and the space that the fault `DiskFull` takes.

    The fault counts as a file of a fixed size that belongs to no pod. So the removal of images and
    pods makes room, but often not enough.
    """

    def __init__(self, runtime: SimulatedRuntime, disk: object) -> None:
        self._runtime = runtime
        self._disk = disk if isinstance(disk, SimDisk | UnreliableDisk) else None
        self._limit: int | None = None  # for which the size of that file was computed
        self._filler_bytes = 0

    @property
    def is_filled(self) -> bool:
        """True while a fault takes space, and until `used` has seen its end."""
        limit = None if self._disk is None else self._disk.faults.capacity_bytes
        return limit is not None or self._limit is not None

    def used(self, capacity: int) -> int:
        """Return the used bytes of a disk of this size."""
        runtime, disk = self._runtime, self._disk
        used = sum(runtime.written(container.id) for container in runtime.containers())
        used += sum(runtime.images().values())
        if disk is not None and (limit := disk.faults.capacity_bytes) != self._limit:
            free = capacity if limit is None else limit - disk.used_bytes
            self._limit, self._filler_bytes = limit, max(0, capacity - free - used)
        return used + self._filler_bytes

    def has_room(self, capacity: int, size: int) -> bool:
        """Return False if the fault leaves less than ``size`` bytes of a disk free."""
        if self.is_filled and self.used(capacity) + size > capacity:
            self.note_shortage()
            return False
        return True

    def note_shortage(self) -> None:
        """Count a shortage as an effect of the fault, if there is one."""
        if self._disk is not None and self._filler_bytes:
            self._disk.felt["full"] += 1
