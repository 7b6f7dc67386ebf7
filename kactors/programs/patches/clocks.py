"""The clocks of programs: those of their host.

`datetime.now` and similar methods belong to C types, which many modules have imported by name. So
the methods are replaced in the types themselves.
"""

import calendar
import gc
import math
import os
import sys
import time
from collections.abc import Iterator
from contextlib import suppress
from datetime import UTC, date, datetime, tzinfo
from functools import partial, wraps
from importlib import import_module
from typing import Any, Final

from kactors.evidence.notice import Notice
from kactors.programs.patches.caches import note_callers
from kactors.programs.patches.importing import when_imported
from kactors.programs.patches.in_place import (
    can_change,
    change,
    change_type,
    copy_of,
    with_originals,
)
from kactors.programs.patches.replacing import Replacement, for_all_code, replacements_in
from kactors.programs.plain_code import PlainCode
from kactors.programs.processes.clock import latest_ns, read_ns
from kactors.runtime.clock import NANOSECONDS
from kactors.system.platforms import IS_LINUX
lazy from kactors.programs.processes.thread import ProgramThread

_WALL_CLOCKS: Final = (0, 5, 8, 11) if IS_LINUX else (time.CLOCK_REALTIME,)
"""``CLOCK_REALTIME``, its coarse and alarm forms, which Python does not name, and ``CLOCK_TAI``."""
_sleep: Final = copy_of(time.sleep)
_TRAVEL: Final = "time-machine has set the time, but simulated clocks ignore it: use freezegun."


def _read_ns(thread: "ProgramThread | PlainCode", *, advance: bool = True) -> int:
    host = thread.process.host
    # Plain code waits with the kernel's timers, which know nothing of readings.
    if isinstance(thread, PlainCode):
        return host.clock.monotonic_ns()
    return read_ns(host) if advance else latest_ns(host)


def wall_ns(thread: "ProgramThread") -> int:
    """Return the host's wall time in nanoseconds since the epoch."""
    thread.ask_time()
    host = thread.process.host
    caller = note_callers(host)
    # A replay with another level of logging must take the same course.
    is_for_log = caller == "logging.LogRecord.__init__"
    hatch = getattr(sys.modules.get("time_machine"), "escape_hatch", None)
    is_travelling = hatch is not None and hatch.is_travelling() is True  # unlike a mock's result
    if is_travelling and not is_for_log and not caller.startswith("_pytest."):
        host.report_limit(Notice("not-simulated", _TRAVEL, feature="time-machine"))
    return _read_ns(thread, advance=not is_for_log) + host.clock.offset_ns


def monotonic_ns(thread: "ProgramThread") -> int:
    """Return the host's monotonic time in nanoseconds."""
    thread.ask_time()
    note_callers(thread.process.host)
    return _read_ns(thread)


def wall(thread: "ProgramThread") -> float:
    """Return the host's wall time in seconds since the epoch."""
    return wall_ns(thread) / NANOSECONDS


def monotonic(thread: "ProgramThread") -> float:
    """Return the host's monotonic time in seconds."""
    return monotonic_ns(thread) / NANOSECONDS


def _simulated_sleep(thread: "ProgramThread", seconds: float) -> None:
    if not 0 <= seconds < math.inf:
        _sleep(seconds)  # raises what Python does
    thread.sleep(seconds)


def _clock_gettime_ns(thread: "ProgramThread", clock: int) -> int:
    return wall_ns(thread) if clock in _WALL_CLOCKS else monotonic_ns(thread)


def _clock_gettime(thread: "ProgramThread", clock: int) -> float:
    return _clock_gettime_ns(thread, clock) / NANOSECONDS


_gmtime, _strftime, _asctime = copy_of(time.gmtime), copy_of(time.strftime), copy_of(time.asctime)


def _simulated_gmtime(thread: "ProgramThread", seconds: float | None = None) -> time.struct_time:
    return _gmtime(wall(thread) if seconds is None else seconds)


def _localtime(thread: "ProgramThread", seconds: float | None = None) -> time.struct_time:
    return time.struct_time((*_simulated_gmtime(thread, seconds), "UTC", 0))


def _mktime(_: "ProgramThread", moment: tuple[int, ...]) -> float:
    years, month = divmod(moment[1] - 1, 12)
    return float(calendar.timegm((moment[0] + years, month + 1, *moment[2:])))


def _simulated_strftime(thread: "ProgramThread", form: str, moment: Any = None) -> str:
    return _strftime(form, _localtime(thread) if moment is None else moment)


def _as_text(thread: "ProgramThread", moment: Any = None) -> str:
    return _asctime(_simulated_gmtime(thread) if moment is None else moment)


def _seconds_as_text(thread: "ProgramThread", seconds: float | None = None) -> str:
    return _asctime(_simulated_gmtime(thread, seconds))


def _times(thread: "ProgramThread") -> os.times_result:
    seconds = monotonic(thread)
    return os.times_result((seconds, 0.0, 0.0, 0.0, seconds))


def replacements() -> Iterator[Replacement]:
    """Yield replacements for clocks; a simulated host's time zone is UTC."""
    yield from replacements_in(os, {"times": _times}, for_all_code)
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
            "localtime": _localtime,
            "mktime": _mktime,
            "strftime": _simulated_strftime,
            "asctime": _as_text,
            "ctime": _seconds_as_text,
        },
        for_all_code,
    )


_real: Final = dict(vars(datetime))


def _from_timestamp(_: object, cls: Any, timestamp: float, tz: tzinfo | None = None) -> Any:
    moment = _real["fromtimestamp"](cls, timestamp, tz or UTC)
    return moment if tz is not None else moment.replace(tzinfo=None)


def _date_from_timestamp(thread: object, cls: Any, timestamp: float) -> Any:
    return cls.fromordinal(_from_timestamp(thread, datetime, timestamp // 1).toordinal())


def _simulated_now(thread: "ProgramThread", cls: Any, tz: tzinfo | None = None) -> Any:
    return _from_timestamp(thread, cls, wall_ns(thread) // 1_000 / 1e6, tz)


def _simulated_today(thread: "ProgramThread", cls: Any) -> Any:
    if issubclass(cls, datetime):
        return _simulated_now(thread, cls)
    return _date_from_timestamp(thread, cls, wall(thread))


def _real_utcnow(cls: Any) -> Any:
    """Do without the original, whose warning would name our module and so pass users' filters."""
    return _real["now"](cls, UTC).replace(tzinfo=None)


def _aware(moment: datetime) -> datetime:
    return moment.replace(tzinfo=UTC) if moment.utcoffset() is None else moment


def _timestamp(_: object, moment: datetime) -> Any:
    return _real["timestamp"](_aware(moment))


def _in_zone(_: object, moment: datetime, tz: tzinfo | None = None) -> Any:
    return _real["astimezone"](_aware(moment), tz or UTC)


def replace_dates() -> None:
    """Replace the methods of `datetime` and `date` that use the clock or the local time zone."""
    # time-machine keeps the methods that it finds at its import, and overwrites their memory.
    with suppress(ImportError):
        import_module("_time_machine")
    for name, method in (("timestamp", _timestamp), ("astimezone", _in_zone)):
        replacement = for_all_code(_real[name], method)
        replacement.__module__ = "datetime"  # where pickle looks for it
        change_type(datetime, name, replacement)
    class_methods: tuple[tuple[type, str, Any], ...] = (
        (datetime, "now", _simulated_now),
        (datetime, "utcnow", _simulated_now),
        (datetime, "fromtimestamp", _from_timestamp),
        (date, "today", _simulated_today),
        (date, "fromtimestamp", _date_from_timestamp),
    )
    for owner, name, simulated in class_methods:
        original = vars(owner)[name]
        if name == "utcnow":
            original = wraps(original)(_real_utcnow)
        change_type(owner, name, classmethod(for_all_code(original, simulated)))
    # Each ``default_factory=datetime.now`` so far has made an object of its own.
    gc.unfreeze()  # frozen objects would not be searched; freezing again would leak the world
    names = {name for _, name, _ in class_methods}
    for bound in gc.get_referrers(datetime, date):
        if can_change(bound) and bound.__name__ in names:
            change(bound, getattr(bound.__self__, bound.__name__))
    when_imported("time_machine", _give_way)


def _give_way(time_machine: Any) -> None:
    """Let time-machine change the original functions; with ours it would crash the interpreter."""
    extension = time_machine._time_machine
    for name in ("patch", "unpatch", "patch_if_needed"):
        if hasattr(extension, name):
            setattr(extension, name, partial(with_originals, getattr(extension, name)))
