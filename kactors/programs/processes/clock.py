"""The time that a Python program sees, which on a strict host advances with each reading.

Theory of operation
===================

A reading cannot move the kernel's time, because other events may be due meanwhile. So readings run
ahead of it, by a microsecond each, until it catches up. All hosts share that lead, or a message
could seem to arrive before it was sent. A wait begins at the latest reading, and so it never
measures less than was asked for, and equal waits end in the order in which they began. See ADR 59.
"""

from __future__ import annotations

from typing import Final

from kactors.programs.plain_code import running_imports
lazy from kactors.runtime.sim import SimHost

_READING_NS: Final = 1_000
"""The resolution of `datetime`, and more than the rounding errors of `time.time`."""
SLACK_NS: Final = 50_000
"""The default timer slack of Linux, within which threads can race, and timers share a turn."""


def latest_ns(host: SimHost) -> int:
    """Return a host's monotonic time, which is not before any reading so far."""
    kernel = host.kernel
    true_ns = max(kernel.now_ns, kernel.read_ns)
    return host.clock.local_ns(true_ns) if kernel.skewed else true_ns


def read_ns(host: SimHost) -> int:
    """Return a host's monotonic time for a program that asks for it."""
    kernel = host.kernel
    if not kernel.strict_hosts:
        return host.clock.local_ns(kernel.now_ns) if kernel.skewed else kernel.now_ns
    # Only the first run in a process imports a shared module, and must not differ from the others.
    if not running_imports():
        kernel.read_ns = max(kernel.read_ns, kernel.now_ns) + _READING_NS
    return latest_ns(host)


def lead_ns(host: SimHost) -> int:
    """Return by how much the latest reading is ahead of the kernel's time."""
    return latest_ns(host) - host.clock.monotonic_ns()
