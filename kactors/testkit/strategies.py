"""hypothesis strategies for faults and fault plans.

They are built to shrink well. Every fault of a plan is drawn on its own, with an absolute start, so
removing one does not move or change the others. Times are whole numbers of steps, which shrink to
small round values. All kinds of faults begin with the same choices (kind, start, duration, host),
so hypothesis can replace a fault by one of a simpler kind at the same time and place.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any, Final

from hypothesis import strategies as st
from hypothesis.errors import InvalidArgument

from kactors.faults import (
    At,
    Bounce,
    ClockDrift,
    ClockJump,
    Clog,
    Constant,
    Cut,
    Delay,
    DiskFull,
    DiskReadError,
    DiskSyncError,
    DiskWriteError,
    Duplicate,
    Fault,
    FaultPlan,
    For,
    Isolate,
    LoseDisk,
    Loss,
    Partition,
    Pause,
    Reboot,
    Reorder,
    SlowDisk,
    StalledDisk,
    TornWrite,
)

_Arguments = Callable[[st.DrawFn, str, list[str]], tuple[Any, ...]]
"""Draws the positional arguments of a fault, given its host and all other hosts."""

_PROBABILITIES: Final = (0.1, 0.3, 0.5, 0.9)
_STEPS: Final = 100


def _of_host(*values: object) -> _Arguments:
    """Return the arguments of a fault of one host, with one of some values if it needs one."""
    return lambda draw, host, _: (host, draw(st.sampled_from(values))) if values else (host,)


def _of_link(*values: object) -> _Arguments:
    """Return the arguments of a fault between two hosts, with one of some values."""

    def arguments(draw: st.DrawFn, host: str, others: list[str]) -> tuple[Any, ...]:
        ends = (host, draw(st.sampled_from(others)) if others else "*")
        return (*ends, draw(st.sampled_from(values))) if values else ends

    return arguments


def _of_partition(draw: st.DrawFn, host: str, others: list[str]) -> tuple[Any, ...]:
    joining = draw(st.lists(st.sampled_from(others), unique=True, max_size=len(others) - 1))
    side = (host, *(other for other in others if other in joining))
    return ((side, tuple(other for other in others if other not in joining)),)


_ARGUMENTS: Final[Mapping[type[Fault], _Arguments]] = {
    Isolate: _of_host(),
    Cut: _of_link(),
    Partition: _of_partition,
    Pause: _of_host(),
    Reboot: _of_host(),
    Bounce: _of_host(),
    Delay: _of_link(Constant(0.01), Constant(0.1), Constant(1.0)),
    Loss: _of_link(*_PROBABILITIES),
    Duplicate: _of_link(*_PROBABILITIES),
    Reorder: _of_link(*_PROBABILITIES),
    Clog: _of_link(),
    ClockJump: _of_host(1, -1, 60, -60, 3600, -3600),
    ClockDrift: _of_host(1_000, -1_000, 100_000, -100_000),
    SlowDisk: _of_host(10, 100, 1000),
    StalledDisk: _of_host(),
    TornWrite: _of_host(),
    DiskFull: _of_host(),
    DiskReadError: _of_host(*_PROBABILITIES),
    DiskWriteError: _of_host(*_PROBABILITIES),
    DiskSyncError: _of_host(*_PROBABILITIES),
    LoseDisk: _of_host(),
}

KINDS: Final = tuple(_ARGUMENTS)
"""All kinds of faults that the strategies can draw."""

DEFAULT_KINDS: Final = KINDS[: KINDS.index(Clog) + 1]
"""The faults of the network and of hosts, which every distributed system has to survive."""


def seeds() -> st.SearchStrategy[int]:
    """Return a strategy for the seed of a world."""
    return st.integers(0, 2**32 - 1)


def faults(
    hosts: Iterable[str], *, kinds: Sequence[type[Fault]] = DEFAULT_KINDS, seconds: float = 10.0
) -> st.SearchStrategy[Fault]:
    """Return a strategy for one fault, which is over after ``seconds``.

    A fault shrinks towards the first of ``kinds``, the first of ``hosts``, an early start and a
    short duration. Starts and durations are multiples of a hundredth of ``seconds``.

    Raises:
        InvalidArgument: there is no host or no kind, a kind is not one of `KINDS`, or ``seconds``
            is not a positive number.
    """
    if isinstance(hosts, str):
        raise InvalidArgument(f"hosts is the string {hosts!r}: give a list of names")
    # The order of a set would differ from process to process, and with it the examples.
    names = sorted(hosts) if isinstance(hosts, set | frozenset) else list(dict.fromkeys(hosts))
    possible = [kind for kind in kinds if kind is not Partition or len(names) > 1]
    if not names or not possible:
        raise InvalidArgument("give at least one host and one kind; a Partition needs two hosts")
    for kind in kinds:
        if kind not in _ARGUMENTS:
            raise InvalidArgument(
                f"there is no strategy for {getattr(kind, '__name__', kind)}: choose among "
                f"{', '.join(known.__name__ for known in KINDS)}, or build it with st.builds"
            )
    if not 0 < seconds < float("inf"):
        raise InvalidArgument(f"seconds is {seconds!r}: give a positive number")
    return _fault(names, possible, seconds)


@st.composite
def _fault(draw: st.DrawFn, hosts: list[str], kinds: list[type[Fault]], seconds: float) -> Fault:
    kind = draw(st.sampled_from(kinds))
    start = draw(st.integers(0, _STEPS - 1))
    # Cut off, and not drawn from what is left, so that the start can shrink on its own.
    duration = min(draw(st.integers(1, _STEPS)), _STEPS - start)
    host = draw(st.sampled_from(hosts))
    arguments = _ARGUMENTS[kind](draw, host, [other for other in hosts if other != host])
    times: dict[str, Any] = {"start": At(round(start * seconds / _STEPS, 9))}
    if kind.lasting:
        times["end"] = For(round(duration * seconds / _STEPS, 9))
    return kind(*arguments, **times)


def fault_plans(
    hosts: Iterable[str],
    *,
    kinds: Sequence[type[Fault]] = DEFAULT_KINDS,
    seconds: float = 10.0,
    max_faults: int = 8,
) -> st.SearchStrategy[FaultPlan]:
    """Return a strategy for plans of up to ``max_faults`` faults; see `faults` for the rest.

    After ``seconds`` every fault has ended, and every host is up again.
    """
    one_fault = faults(hosts, kinds=kinds, seconds=seconds)
    return st.lists(one_fault, max_size=max_faults).map(FaultPlan)
