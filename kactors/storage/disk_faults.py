"""The faults of a simulated disk: switches and rates, set while it runs."""

from enum import Enum
from typing import Any, Protocol

import attrs

from kactors.interpreter import classes
from kactors.runtime.synchronization import Event

MILLION = 1_000_000


def _per_million(instance: object, field: "attrs.Attribute[int]", value: int) -> None:
    if not 0 <= value <= MILLION:
        raise ValueError(
            f"{type(instance).__name__}.{field.name} is {value!r}: "
            f"give 0 (never) to {MILLION} (always)"
        )


def _wake_after_stall(instance: "DiskFaults", field: "attrs.Attribute[bool]", value: bool) -> bool:
    """Wake the operations that hang when the stall ends."""
    del field
    if not value:
        resumed, instance._resumed = instance._resumed, Event()
        resumed.set()
    return value


@classes.define(kw_only=True, eq=False)
class DiskFaults:
    """The present faults of a disk; every attribute may be set at any time.

    Rates are per million operations of the respective kind. `SimDisk.felt` counts how often each
    fault had an effect, under the names in quotes.

    Attributes:
        read_error_per_million: opening, listing or reading fails with ``EIO``; "read_error".
        write_error_per_million: writing fails with ``EIO`` after some of the sectors were
            written; creating, renaming, truncating, deleting fail without effect; "write_error".
        sync_error_per_million: a sync fails with ``EIO``: some unsynced sectors are durable,
            the others never will be although reads show them; "sync_error".
        lost_write_per_million: a write is acknowledged and so is its sync, but it never
            reaches the medium; "lost_write".
        misdirected_write_per_million: a write reaches another sector of its file and not its
            own, which stays unseen until the next crash; "misdirected_write".
        bit_rot_per_million: a bit of what is being read has flipped for good; "bit_rot".
        capacity_bytes: writes and creations beyond it fail with ``ENOSPC``; "full".
        slowdown: every operation takes this many times as long; "slow".
        stalled: every operation hangs until this is False again; "stalled".
        torn_writes: a power failure may keep some sectors of a write and not others;
            else each file keeps a prefix of its unsynced writes; "torn_write".
        loses_all_unsynced: a power failure keeps nothing that was not synced, instead of a random
            part.
    """

    read_error_per_million: int = attrs.field(default=0, validator=_per_million)
    write_error_per_million: int = attrs.field(default=0, validator=_per_million)
    sync_error_per_million: int = attrs.field(default=0, validator=_per_million)
    lost_write_per_million: int = attrs.field(default=0, validator=_per_million)
    misdirected_write_per_million: int = attrs.field(default=0, validator=_per_million)
    bit_rot_per_million: int = attrs.field(default=0, validator=_per_million)
    capacity_bytes: int | None = None
    slowdown: int = attrs.field(default=1, validator=attrs.validators.ge(1))
    stalled: bool = attrs.field(default=False, on_setattr=_wake_after_stall)
    torn_writes: bool = True
    loses_all_unsynced: bool = False
    _resumed: Event = attrs.field(factory=Event, init=False, repr=False)

    @property
    def spares_writes(self) -> bool:
        """True if writes to files succeed at once, as on a disk without faults."""
        return not (
            self.stalled
            or self.write_error_per_million
            or self.lost_write_per_million
            or self.misdirected_write_per_million
            or self.capacity_bytes is not None
        )

    def settings(self) -> dict[str, Any]:
        """Return the present value of each setting by name."""
        return {
            field.name: getattr(self, field.name)
            for field in attrs.fields(DiskFaults)
            if field.init
        }

    def become(self, wanted: "DiskFaults") -> None:
        """Change the settings that differ from ``wanted``."""
        for name, value in wanted.settings().items():
            if getattr(self, name) != value:
                setattr(self, name, value)

    def heal(self) -> None:
        """Reset all settings to those of a disk without faults, and resume hanging operations."""
        for field in attrs.fields(DiskFaults):
            if field.init:
                setattr(self, field.name, field.default)

    async def wait_resumed(self) -> None:
        """Return once the disk is not stalled."""
        while self.stalled:
            await self._resumed.wait()


class DiskOperation(Enum):
    """One kind of call on a disk or on one of its files."""

    OPEN = "open"
    CREATE = "create"
    READ = "read"
    WRITE = "write"
    TRUNCATE = "truncate"
    SYNC = "sync"
    LIST = "list"
    EXISTS = "exists"
    MAKE_DIRECTORY = "make_directory"
    RENAME = "rename"
    DELETE = "delete"
    SYNC_DIRECTORY = "sync_directory"


_NS_PER_S = 1_000_000_000


class Chance(Protocol):
    """The random source of a simulated disk: a stream, or a test that tries every answer."""

    def below(self, bound: int) -> int:
        """Draw an integer in ``[0, bound)``."""
        ...


class DiskLatency(Protocol):
    """Computes the time that one operation takes."""

    def draw_ns(self, operation: DiskOperation, size_bytes: int, chance: Chance) -> int:
        """Return nanoseconds; 0 lets the operation end at once, without suspending."""
        ...


@classes.frozen
class NoLatency:
    """Every operation takes no time at all and never suspends."""

    def draw_ns(self, operation: DiskOperation, size_bytes: int, chance: Chance) -> int:
        """Return 0 for every operation; draws nothing."""
        del operation, size_bytes, chance
        return 0


@classes.frozen(kw_only=True)
class SsdLatency:
    """A solid-state disk: writes go to the cache at once, syncs and reads take time.

    A sync or read takes its minimum, plus a uniform extra with the given mean, plus the transfer.
    One sync in ``slow_one_in`` coincides with the drive's garbage collection and takes
    ``slow_factor`` times as long.

    Attributes:
        sync_min_ns: the fastest sync, of a file or a directory.
        sync_extra_ns_mean: the mean of the additional random delay.
        read_min_ns: the fastest read.
        read_extra_ns_mean: the mean of the additional random delay.
        bytes_per_s: the transfer rate of reads and of what is synced.
    """

    sync_min_ns: int = 80_000
    sync_extra_ns_mean: int = 40_000
    read_min_ns: int = 60_000
    read_extra_ns_mean: int = 20_000
    bytes_per_s: int = 1_000_000_000
    slow_one_in: int = 1_000
    slow_factor: int = 20

    def draw_ns(self, operation: DiskOperation, size_bytes: int, chance: Chance) -> int:
        """Draw for syncs and reads; everything else happens in memory and takes nothing."""
        if operation is DiskOperation.WRITE:
            return 0
        if operation is DiskOperation.SYNC or operation is DiskOperation.SYNC_DIRECTORY:
            took = self.sync_min_ns + chance.below(2 * self.sync_extra_ns_mean + 1)
            if not chance.below(self.slow_one_in):
                took *= self.slow_factor
        elif operation is DiskOperation.READ:
            took = self.read_min_ns + chance.below(2 * self.read_extra_ns_mean + 1)
        else:
            return 0
        return took + size_bytes * _NS_PER_S // self.bytes_per_s
