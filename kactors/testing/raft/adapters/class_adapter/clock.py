"""The clock of a class under test: how it learns the time, and in which unit.

A class either counts the calls of ``tick()``, or gets the time or the elapsed time as an argument,
or reads the machine's clock, which is replaced while a member runs. The unit of time is unknown: it
is derived from the time that a follower waits for its leader; see `calibration`.
"""

import re
import sys
import threading  # noqa: TID251 - replaced in the module under test
import time  # noqa: TID251 - replaced in the module under test
from collections.abc import Callable
from enum import StrEnum
from inspect import getmodule, isclass, isfunction, ismodule
from math import floor, log10
from types import ModuleType
from typing import Any, Final

import attrs

from kactors.runtime.user_modules import resolved
from kactors.testing.raft.adapters.class_adapter.names import UnknownShape, snake_case
from kactors.testing.raft.schedules.knobs import Knobs

#: Ticks of the harness that an average class waits before it stands for election.
_WAIT_TICKS: Final = 1.5 * Knobs().election_ticks
#: Names of a parameter for the time since the last call: by any of their words, or as a whole.
_ELAPSED: Final = re.compile(
    r"(.*_)?(dt|delta|elapsed|interval|duration|passed)(_.*)?|ms|milliseconds|seconds|ticks|n"
)


class TimeSource(StrEnum):
    """The way in which a class reads the time."""

    CALLS = "it counts the calls of tick()"
    NOW = "tick() is given the time"
    ELAPSED = "tick() is given the time since the last call"
    CLOCK = "it reads the clock of its machine"


@attrs.frozen
class TickStep:
    """The time step of a class.

    Attributes:
        source: the way in which the class receives the time.
        step: the time between two calls of ``tick``, in the unit of the class.
        calls: calls in one tick of the harness.
    """

    source: TimeSource = TimeSource.CALLS
    step: float = 1
    calls: int = 1

    @classmethod
    def of(cls, source: TimeSource, wait: float) -> "TickStep":
        """Return the time step for a class with this election timeout.

        Steps are round numbers, because some classes send heartbeats when the time is a multiple of
        50.
        """
        if source is TimeSource.CALLS:
            return cls(source, 1, max(1, round(wait / _WAIT_TICKS)))
        finest = wait / (2 * _WAIT_TICKS)
        power = 10.0 ** floor(log10(finest))
        step = max(digit * power for digit in (1, 2, 5) if digit * power <= max(finest, power))
        step = round(step) if step >= 1 else step
        return cls(source, step, max(1, round(wait / _WAIT_TICKS / step)))

    def time_after(self, calls: int) -> float:
        """Return the time of the class after a number of calls."""
        return calls * self.step if self.step >= 1 else round(calls * self.step, 12)


class _Clock:
    """The clocks that classes read: virtual time within a run, real time otherwise.

    Attributes:
        variables: the real value and the replacement of each clock, by its module and name.
    """

    def __init__(self) -> None:
        self._time_s: Callable[..., float] | None = None
        self.variables: dict[tuple[ModuleType, str], tuple[Any, Any]] = {}
        self.was_read = False

    def give_to(self, time_s: Callable[..., float] | None) -> None:
        """Install the clock of a member that runs; None restores the real ones, for other tests."""
        self._time_s = time_s
        for (module, name), values in self.variables.items():
            old, new = values[::-1] if time_s is None else values
            if vars(module).get(name) is old:  # or else the user has assigned something else
                setattr(module, name, new)

    def read(self, real: Callable[[], Any]) -> Callable[[], Any]:
        """Return a replacement for a function that returns the time."""
        in_ns, is_wall = real.__name__.endswith("_ns"), real.__name__.startswith("time")

        def read() -> Any:
            if self._time_s is None:
                return real()
            self.was_read = True
            now_s = self._time_s(is_wall=is_wall)
            return int(now_s * 1e9) if in_ns else now_s

        return read

    def refuse(self, real: Any, sentence: str) -> Callable[..., Any]:
        """Return a replacement that raises an error, for a function that members cannot use."""

        def refuse(*arguments: Any, **named: Any) -> Any:
            if self._time_s is None:
                return real(*arguments, **named)
            raise UnknownShape(sentence)

        return refuse


#: One for all members: only one of them runs at a time.
CLOCK: Final = _Clock()
_THREADS: Final = (
    "a member cannot start threads or timers: send heartbeats and begin elections in tick(), "
    "which is called at regular intervals"
)


def _original(function: Any) -> Any:
    """Return the original function of the standard library, if it was replaced."""
    return getattr(function, "__wrapped__", function)


# By identity, because the hash of a function changes when it is patched for simulations.
_REPLACED: Final[dict[int, Any]] = {
    **{
        id(_original(function)): CLOCK.read(function)
        for function in (
            time.time, time.monotonic, time.perf_counter,
            time.time_ns, time.monotonic_ns, time.perf_counter_ns,
        )
    },
    id(_original(time.sleep)): CLOCK.refuse(
        time.sleep, "a member cannot sleep: return from each method at once, and continue in tick()"
    ),
    id(threading.Thread): CLOCK.refuse(threading.Thread, _THREADS),
    id(threading.Timer): CLOCK.refuse(threading.Timer, _THREADS),
}  # fmt: skip


def find_clocks(owner: Any) -> None:
    """Register with `CLOCK` the clocks in a class's modules, and in the user's that these use."""
    modules = [*filter(None, map(getmodule, getattr(owner, "__mro__", (owner,))))]
    packages = {module.__name__.partition(".")[0] for module in modules}
    for module in modules:  # which grows
        package, file = module.__name__.partition(".")[0], getattr(module, "__file__", None) or ""
        is_library = "-packages" in file and package not in packages
        if is_library or package == "kactors" or package in sys.stdlib_module_names:
            continue
        for name, variable in list(vars(module).items()):
            value = vars(module)[name] = resolved(variable)
            if (replacement := _replacement(value)) is not value:
                CLOCK.variables[module, name] = value, replacement
            origin = getmodule(value) if ismodule(value) or callable(value) else None
            modules += [origin] if origin and origin not in modules else []
            if isclass(value) and origin is module:
                _replace_defaults(vars(value).get("__init__"))
    _replace_defaults(owner.__init__)


def _replace_defaults(function: Any) -> None:
    """Replace the clocks among a constructor's defaults, as in ``clock=time.monotonic``."""
    if isfunction(function):
        function.__defaults__ = tuple(map(_replacement, function.__defaults__ or ()))
        for name, default in (named := function.__kwdefaults__ or {}).items():
            named[name] = _replacement(default)


def _replacement(value: Any) -> Any:
    """Return the replacement for a module's attribute, mostly itself."""
    if value is time or value is threading:
        copy = ModuleType(value.__name__)
        vars(copy).update((name, _replacement(part)) for name, part in vars(value).items())
        return copy
    return _REPLACED.get(id(_original(value)), value) if callable(value) else value


def time_source(parameters: list[str]) -> TimeSource:
    """Guess how a class reads the time, from the parameters of ``tick`` and from its calls."""
    if not parameters:
        return TimeSource.CLOCK if CLOCK.was_read else TimeSource.CALLS
    return TimeSource.ELAPSED if _ELAPSED.fullmatch(snake_case(parameters[0])) else TimeSource.NOW
