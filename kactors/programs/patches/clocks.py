"""The clocks of programs: those of their host.

`datetime.now` and similar methods belong to C types, which many modules have imported by name. So
the methods are replaced in the types themselves.
"""

import ctypes
import gc
import time
from collections.abc import Iterator
from datetime import UTC, date, datetime, tzinfo
from typing import TYPE_CHECKING, Any

from kactors.programs.current import current
from kactors.programs.patches.replacing import Replacement, replacements_in
from kactors.runtime.clock import NANOSECONDS

if TYPE_CHECKING:
    from kactors.programs.thread import ProgramThread


def wall_ns(thread: "ProgramThread") -> int:
    """Return the host's wall time in nanoseconds since the epoch."""
    thread.ask_time()
    return thread.process.host.clock.wall_ns()


def monotonic_ns(thread: "ProgramThread") -> int:
    """Return the host's monotonic time in nanoseconds."""
    thread.ask_time()
    return thread.process.host.clock.monotonic_ns()


def wall(thread: "ProgramThread") -> float:
    """Return the host's wall time in seconds since the epoch."""
    return wall_ns(thread) / NANOSECONDS


def monotonic(thread: "ProgramThread") -> float:
    """Return the host's monotonic time in seconds."""
    return monotonic_ns(thread) / NANOSECONDS


def _simulated_sleep(thread: "ProgramThread", seconds: float) -> None:
    if seconds < 0:
        raise ValueError("sleep length must be non-negative")
    thread.sleep(seconds)


def _clock_gettime_ns(thread: "ProgramThread", clock: int) -> int:
    return wall_ns(thread) if clock == time.CLOCK_REALTIME else monotonic_ns(thread)


def _clock_gettime(thread: "ProgramThread", clock: int) -> float:
    return _clock_gettime_ns(thread, clock) / NANOSECONDS


_gmtime, _strftime, _asctime = time.gmtime, time.strftime, time.asctime


def _simulated_gmtime(thread: "ProgramThread", seconds: float | None = None) -> time.struct_time:
    return _gmtime(wall(thread) if seconds is None else seconds)


def _simulated_strftime(thread: "ProgramThread", form: str, moment: Any = None) -> str:
    return _strftime(form, _simulated_gmtime(thread) if moment is None else moment)


def _as_text(thread: "ProgramThread", moment: Any = None) -> str:
    return _asctime(_simulated_gmtime(thread) if moment is None else moment)


def _seconds_as_text(thread: "ProgramThread", seconds: float | None = None) -> str:
    return _asctime(_simulated_gmtime(thread, seconds))


def replacements() -> Iterator[Replacement]:
    """Yield replacements for clocks; a simulated host's time zone is UTC."""
    yield from replacements_in(
        time,
        {
            "time": wall,
            "time_ns": wall_ns,
            "monotonic": monotonic,
            "monotonic_ns": monotonic_ns,
            "perf_counter": monotonic,
            "perf_counter_ns": monotonic_ns,
            "process_time": monotonic,
            "process_time_ns": monotonic_ns,
            "thread_time": monotonic,
            "thread_time_ns": monotonic_ns,
            "clock_gettime": _clock_gettime,
            "clock_gettime_ns": _clock_gettime_ns,
            "sleep": _simulated_sleep,
            "gmtime": _simulated_gmtime,
            "localtime": _simulated_gmtime,
            "strftime": _simulated_strftime,
            "asctime": _as_text,
            "ctime": _seconds_as_text,
        },
    )


_now, _utcnow = datetime.__dict__["now"], datetime.__dict__["utcnow"]
_today = date.__dict__["today"]


def _wall_seconds() -> float:
    assert current.thread is not None, "only asked while a program runs"
    return wall_ns(current.thread) // 1_000 / 1e6


def _patched_now(cls: Any, tz: tzinfo | None = None) -> Any:
    if current.thread is None:
        return _now.__get__(None, cls)(tz)
    moment = cls.fromtimestamp(_wall_seconds(), tz or UTC)
    return moment if tz is not None else moment.replace(tzinfo=None)


def _patched_utcnow(cls: Any) -> Any:
    if current.thread is None:
        return _utcnow.__get__(None, cls)()
    return cls.fromtimestamp(_wall_seconds(), UTC).replace(tzinfo=None)


def _patched_today(cls: Any) -> Any:
    if current.thread is None:
        return _today.__get__(None, cls)()
    if issubclass(cls, datetime):
        return cls.now()
    return cls.fromordinal(datetime.fromtimestamp(_wall_seconds(), UTC).toordinal())


def replace_dates() -> None:
    """Replace the methods of `datetime` and `date` that return the present time."""
    for owner, methods in (
        (datetime, {"now": _patched_now, "utcnow": _patched_utcnow}),
        (date, {"today": _patched_today}),
    ):
        (namespace,) = gc.get_referents(owner.__dict__)
        for name, method in methods.items():
            namespace[name] = classmethod(method)
        ctypes.pythonapi.PyType_Modified(ctypes.py_object(owner))
