"""The clocks of programs: those of their host.

`datetime.now` and similar methods belong to C types, which many modules have imported by name. So
the methods are replaced in the types themselves.
"""

import gc
import time
from collections.abc import Iterator
from datetime import UTC, date, datetime, tzinfo
from functools import partial
from types import BuiltinFunctionType
from typing import TYPE_CHECKING, Any

from kactors.programs.patches.importing import when_imported
from kactors.programs.patches.in_place import change, change_type, copy_of, with_originals
from kactors.programs.patches.replacing import Replacement, for_all_code, replacements_in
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


_gmtime, _strftime, _asctime = copy_of(time.gmtime), copy_of(time.strftime), copy_of(time.asctime)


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
        for_all_code,
    )


def _simulated_now(thread: "ProgramThread", cls: Any, tz: tzinfo | None = None) -> Any:
    moment = cls.fromtimestamp(wall_ns(thread) // 1_000 / 1e6, tz or UTC)
    return moment if tz is not None else moment.replace(tzinfo=None)


def _simulated_today(thread: "ProgramThread", cls: Any) -> Any:
    if issubclass(cls, datetime):
        return _simulated_now(thread, cls)
    return cls.fromordinal(_simulated_now(thread, datetime).toordinal())


def replace_dates() -> None:
    """Replace the methods of `datetime` and `date` that return the present time."""
    methods = {}
    for owner, name, simulated in (
        (datetime, "now", _simulated_now),
        (datetime, "utcnow", _simulated_now),
        (date, "today", _simulated_today),
    ):
        methods[name] = for_all_code(vars(owner)[name], simulated)
        change_type(owner, name, classmethod(methods[name]))
    # Each ``default_factory=datetime.now`` so far has made an object of its own.
    gc.unfreeze()  # frozen objects would not be searched; freezing again would leak the world
    for bound in gc.get_referrers(datetime, date):
        if type(bound) is BuiltinFunctionType and bound.__name__ in methods:
            change(bound, partial(methods[bound.__name__], bound.__self__))
    when_imported("time_machine", _give_way)


def _give_way(time_machine: Any) -> None:
    """Let time-machine change the original functions; with ours it would crash the interpreter."""
    extension = time_machine._time_machine
    for name in ("patch", "unpatch", "patch_if_needed"):
        if hasattr(extension, name):
            setattr(extension, name, partial(with_originals, getattr(extension, name)))
