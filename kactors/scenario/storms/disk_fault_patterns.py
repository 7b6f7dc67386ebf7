"""Patterns of disk faults on masters, where etcd writes."""

from collections.abc import Callable
from typing import Final

from kactors.faults import disk as disks
from kactors.faults import host as hosts
from kactors.faults.fault import Fault
from kactors.faults.when import At, Until
from kactors.scenario.storms.draw import Draw, milliseconds

#: How often the power fails while writes are torn, and how many seconds are between two times:
#: enough for a member on a very slow disk to come up and to write again.
_TEARS: Final = 6
_BETWEEN_TEARS_S: Final = 6.0


def slow_disk(draw: Draw) -> tuple[Fault, ...]:
    """Return a slow disk."""
    begin, end = draw.span()
    return (disks.SlowDisk(draw.named_master(), draw.pick((10, 100, 1000)), start=begin, end=end),)


def stalled_disk(draw: Draw) -> tuple[Fault, ...]:
    """Return a hanging disk."""
    begin, end = draw.span()
    return (disks.StalledDisk(draw.named_master(), start=begin, end=end),)


def _failing_disk(draw: Draw, kind: Callable[..., Fault], amount: float) -> tuple[Fault, ...]:
    """Return a failing disk of a master, whose etcd member then stops and counts as down."""
    host, (begin, end) = draw.named_master(), draw.span()
    if not draw.budget.permits(host, begin.seconds, end.seconds + 5.0):
        return ()
    return (kind(host, amount, start=begin, end=end),)


def full_disk(draw: Draw) -> tuple[Fault, ...]:
    """Return a disk that is full, or nearly full."""
    return _failing_disk(draw, disks.DiskFull, draw.pick((0, 4096, 65536)))


def disk_error(kind: Callable[..., Fault], draw: Draw) -> tuple[Fault, ...]:
    """Return a disk on which a share of the writes, or of the syncs, fails."""
    return _failing_disk(draw, kind, draw.probability())


def read_error(draw: Draw) -> tuple[Fault, ...]:
    """Return a restart of a master while its disk is unreadable."""
    host, (begin, end) = draw.named_master(), draw.span()
    if not draw.budget.permits(host, begin.seconds, end.seconds + 10.0):
        return ()
    up = Until(milliseconds(begin.seconds + 0.5))
    return (
        disks.DiskReadError(host, start=begin, end=end),
        hosts.Bounce(host, start=At(milliseconds(begin.seconds + 0.1)), end=up),
    )


def torn_write(draw: Draw) -> tuple[Fault, ...]:
    """Return repeated power failures during writes.

    The disk is so slow that there is nearly always a pending write, and later records are combined
    into larger writes, because one within a sector cannot be torn.
    """
    lasts_s = _TEARS * _BETWEEN_TEARS_S
    share = max(0.0, 1.0 - lasts_s / draw.chaos_s)  # later, it would not be over with chaos
    host, begin_s = draw.named_master(), milliseconds(draw.start() * share)
    end_s = milliseconds(begin_s + lasts_s)
    if not draw.budget.permits(host, begin_s, end_s):
        return ()
    begin, end = At(begin_s), Until(end_s)
    faults: list[Fault] = [
        disks.TornWrite(host, start=begin, end=end),
        disks.SlowDisk(host, draw.pick((1500, 3000)), start=begin, end=end),
    ]
    for number in range(_TEARS):
        down_s = begin_s + (number + 0.5 + 0.3 * draw.chance.random()) * _BETWEEN_TEARS_S
        up = Until(milliseconds(down_s + 0.2))
        faults.append(hosts.Bounce(host, start=At(milliseconds(down_s)), end=up))
    return tuple(faults)


def lying_disk(kind: Callable[..., Fault], draw: Draw) -> tuple[Fault, ...]:
    """Return a disk that corrupts data silently, followed by its replacement.

    The damage only shows after a crash, so the host must not crash before its disk is replaced.
    """
    host, (begin, end) = draw.named_master(), draw.span()
    back = Until(milliseconds(end.seconds + 1.0 + 4.0 * draw.chance.random()))
    share = draw.probability()
    if not draw.budget.permits(host, begin.seconds, back.seconds, alone=True, forgets=True):
        return ()
    return (
        kind(host, probability=share, start=begin, end=end),
        disks.LoseDisk(host, start=At(end.seconds), end=back),
    )


def bit_rot(draw: Draw) -> tuple[Fault, ...]:
    """Return a restart of a master with corrupted data, followed by a new disk.

    A member with a damaged log does not start, however often it is restarted.
    """
    faults = lying_disk(disks.BitRot, draw)
    if not faults:
        return ()
    rot, _ = faults
    assert isinstance(rot.start, At), "patterns begin at times"
    (host,), begin_s = rot.hosts(), rot.start.seconds
    up = Until(milliseconds(begin_s + 0.03))
    return (*faults, hosts.Bounce(host, start=At(milliseconds(begin_s + 0.01)), end=up))
