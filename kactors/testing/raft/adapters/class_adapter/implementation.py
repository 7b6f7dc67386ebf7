"""Adapts a plain class to the interface of Raft implementations."""

import pickle
import random  # noqa: TID251 - seeded; it is handed to the class under test
from collections.abc import Callable
from contextlib import nullcontext, suppress
from math import ceil, inf
from signal import ITIMER_PROF, getitimer
from threading import Thread, current_thread, main_thread  # noqa: TID251 - classes that are threads are refused
from typing import Any, Final

from kactors.evidence.notice import Notice
from kactors.search.cpu_limit import endless_loops_end
from kactors.testing.raft.adapters.class_adapter.arguments import (
    constructor_parameters,
    find_method,
    required,
)
from kactors.testing.raft.adapters.class_adapter.calibration import (
    CALLS_MAX,
    Timers,
    answers_reads,
    first_timeout,
    lone_member,
    meaning_of_argument,
    steady_timers,
)
from kactors.testing.raft.adapters.class_adapter.clock import (
    CLOCK,
    TickStep,
    TimeSource,
    find_clocks,
    time_source,
)
from kactors.testing.raft.adapters.class_adapter.disk import ClassStorage, LogReader
from kactors.testing.raft.adapters.class_adapter.member import ClassMember
from kactors.testing.raft.adapters.class_adapter.names import UnknownShape, missing_methods
from kactors.testing.raft.adapters.protocol import Adapter, Capability, Seat
from kactors.testing.raft.schedules.schedule import Kind
from kactors.testing.raft.simulation.clocks import EPOCH_NS

#: CPU seconds for measuring a class, which takes a small part of one.
_LIMIT_S: Final = 30.0
#: Two measurements of a random timeout differ by less than this factor.
_NOISE: Final = 1.5
_REMEDY: Final = "state the mean election timeout by ClassRaft({}, election_timeout=...)"


class ClassRaft(Adapter):
    """A class with ``tick``, ``receive`` and ``propose``.

    Args:
        made: the class.
        election_timeout: its mean election timeout, in its own unit of time or in calls of
            ``tick``; by default it is measured.
        reads: whether a method such as ``read`` is tested as a linearizable read.

    Attributes:
        expression: the Python code by which a test names this implementation.
        pace: the speed of its time, which gives its elections the usual duration.
        base: 1 for classes that count their log from 0.
        parameters: the meanings of the parameters of its constructor.
        heartbeat_ticks: the time between its heartbeats, which the knobs do not change.
        has_wall_clock: False if ``time.time()`` has to be the time that ``tick`` is given.
        limits: sentences about what is not tested, or may be measured wrongly.
        summary: a sentence about what was found, so that users can correct it.

    Raises:
        UnknownShape: the class has no suitable method; the message says which is missing.
    """

    #: The kinds of faults that cannot affect a class, each with the reason.
    without_effect: Final = {Kind.TORN_WRITE: "it saves its whole state as one record"}

    def __init__(
        self, made: Callable[..., Any], *, election_timeout: float | None = None, reads: bool = True
    ) -> None:
        is_number = isinstance(election_timeout, int | float) and 0 < election_timeout < inf
        if election_timeout is not None and not is_number:
            raise UnknownShape(f"election_timeout is {election_timeout!r}: use a positive number")
        self.made = made
        self.name = getattr(made, "__name__", "the Raft under test")
        self.expression = getattr(made, "__name__", "...")
        if election_timeout or not reads or not isinstance(made, type):
            self.expression = f"ClassRaft({self.expression}, {election_timeout=}, {reads=})"
        self.pace = TickStep()
        self.base = self.heartbeat_ticks = self._first_term = 0
        self.has_reads, self.has_wall_clock = False, True
        self.limits: list[Notice] = []
        self._reader = LogReader()
        if isinstance(made, type):
            if issubclass(made, Thread):
                raise UnknownShape(
                    f"{self.name} is a thread: remove this base class, and do in tick() what "
                    "run() does in a loop"
                )
            if missing := missing_methods(made):
                raise UnknownShape(missing)
        self.parameters = constructor_parameters(made, self.name)
        find_clocks(made)
        # There is one timer, and only the main thread gets its signal.
        may_limit = current_thread() is main_thread() and not getitimer(ITIMER_PROF)[0]
        with endless_loops_end(_LIMIT_S) if may_limit else nullcontext():
            CLOCK.was_read = False
            member = lone_member(self, 0)
            view = member.view()
            self.base, self._first_term = int(view.commit_index < 0), view.term
            self._reader = LogReader(min(view.last_index, 1), self.base)
            self._set_pace(member, election_timeout)
            if reads:
                self._detect_reads(member)
            self.summary += f"; {lone_member(self, 0).guesses()}"

    def _steady_timers(self, source: TimeSource, calls: int = CALLS_MAX) -> Timers | None:
        try:
            return steady_timers(self, source, calls)
        except UnknownShape:
            raise
        except Exception:  # noqa: BLE001 - a run shows it with its transcript
            return None

    def _confirmed(self, guess: TimeSource, parameter: str) -> TimeSource:
        """Return the meaning of the argument of ``tick`` by an experiment; else warn of a guess."""
        with suppress(Exception):  # a run shows it with its transcript
            if (source := meaning_of_argument(self)) is not None:
                return source
        text = (
            f"{guess}, because its parameter is named {parameter!r}, but no experiment with "
            f"{self.name} has confirmed that; 'now' stands for the time, and 'elapsed' for the "
            "time since the last call. "
            "If the guess is wrong, rename the parameter"
        )
        # If the timers do not fit the guess, that is a gap of its own.
        self.limits.append(Notice("tick-guessed", text))
        return guess

    def _set_pace(self, member: ClassMember, stated: float | None) -> None:
        """Detect how the class learns the time, and scale that time to its election timeout."""
        if not (names := required(member.tick_method)):
            member.tick_at(0, TimeSource.CALLS)  # it may read the clock only there
        source = time_source(names)
        if names:
            source = self._confirmed(source, names[0])
        # A class that counts calls may still read the clock for its log messages.
        if source is TimeSource.CLOCK and self._steady_timers(TimeSource.CALLS, CALLS_MAX // 10):
            source = TimeSource.CALLS
        first, steady = first_timeout(self, source), self._steady_timers(source)
        if source is TimeSource.NOW and max((first or 0, *(steady or ()))) > EPOCH_NS / 2e9:
            self.has_wall_clock = False  # it compares the argument of tick() with time.time()
            first, steady = first_timeout(self, source), self._steady_timers(source)
        wait = first
        # Within the noise the first timeout counts, on which stored schedules depend.
        if steady and not (first and 1 / _NOISE < first / steady.election < _NOISE):
            wait = steady.election
        if not (wait := stated or wait):
            raise UnknownShape(
                f"{self.name} starts no election in {CALLS_MAX:,} ticks: time has to come from "
                "tick() or from the module time, and not from a thread"
            )
        self.pace = TickStep.of(source, wait)
        if steady:
            self.heartbeat_ticks = ceil(steady.heartbeat / self.pace.step / self.pace.calls)
        self.summary = f"{self.name}: {source}; election timeout about {wait:.3g}"
        if doubt := _doubt(wait, steady, is_stated=stated is not None):
            text = f"{self.name} {doubt}; {_REMEDY.format(self.name)}"
            is_refuted = steady is not None and not _fits(wait, steady)
            case = "" if stated is None or is_refuted else "stated"
            self.limits.append(Notice("election-timeout-uncertain", text, case=case))

    def _detect_reads(self, member: ClassMember) -> None:
        """Offer reads if the class has a method for them whose answers are understood."""
        try:
            if find_method(member.raft, "read") is None:
                return
            self.has_reads = True
            self.has_reads = answers_reads(self)
            problem = "its leader answers none with an index, a command or a list of commands"
        except Exception as raised:  # noqa: BLE001 - the method may mean something else
            self.has_reads, problem = False, f"{type(raised).__name__}: {raised}"
        if not self.has_reads:
            text = (
                f"the reads of {self.name} were not tested: {problem}. To test them, let the "
                "leader answer a read with the last index or command that it has applied; "
                f"to leave them out, test ClassRaft({self.name}, reads=False)"
            )
            self.limits.append(Notice("answers-not-checked", text, request="read"))
            return
        self.capabilities = frozenset({Capability.READS})
        # It is not told whether leases are allowed, so it may always use one.
        self.always_leases = True
        self.monotonic_leases = self.pace.source is TimeSource.CLOCK

    def random(self, seat: Seat) -> "random.Random":
        """Return the random generator for a member."""
        seed = seat.chance(0, seat.boot).below(1 << 32)
        if seat.member == 1 and seat.boot == 1:
            random.seed(seed)
        return random.Random(seed)  # noqa: S311 - for simulations

    def new_disk(self, member: int) -> ClassStorage:
        """Return an empty disk."""
        del member
        return ClassStorage(self._reader, self._first_term)

    def start(self, seat: Seat) -> ClassMember:
        """Start a member with its disk."""
        return ClassMember(self, seat)

    def describe(self, message: Any) -> str:
        """Return the description of a pickled message."""
        return super().describe(pickle.loads(message))  # noqa: S301 - pickled by a member


def _fits(wait: float, steady: Timers) -> bool:
    """Return whether an election timeout is about the time for which followers wait."""
    return 1 / 3 < wait / steady.election < 3


def _doubt(wait: float, steady: Timers | None, *, is_stated: bool) -> str:
    """Return why an election timeout may be wrong; empty if it fits what was measured."""
    tested = f"is tested with an election timeout of {wait:.3g}"
    if steady is None:
        return "" if is_stated else f"{tested}, which could not be confirmed under a leader"
    if not _fits(wait, steady):
        return f"{tested}, but its followers wait for {steady.election:.3g}"
    if 2 * steady.heartbeat > wait:
        return f"{tested}, but sends heartbeats only every {steady.heartbeat:.3g}"
    return ""
