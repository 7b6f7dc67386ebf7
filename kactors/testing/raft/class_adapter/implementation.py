"""Adapts a plain class to the interface of Raft implementations."""

import pickle
import random  # noqa: TID251 - seeded; it is handed to the class under test
from collections.abc import Callable
from threading import Thread  # noqa: TID251 - classes that are threads are refused
from typing import Any, Final

from kactors.testing.raft.class_adapter.clock import (
    CLOCK,
    TickStep,
    TimeSource,
    replace_clocks,
    time_source,
)
from kactors.testing.raft.class_adapter.disk import ClassStorage, LogReader
from kactors.testing.raft.class_adapter.member import ClassMember
from kactors.testing.raft.class_adapter.names import UnknownShape, missing_methods
from kactors.testing.raft.dice import Dice
from kactors.testing.raft.knobs import Knobs
from kactors.testing.raft.protocol import Adapter, Seat

#: Calls of ``tick`` within which an isolated member has to start an election.
_CALLS_MAX: Final = 20_000
#: Members whose timeouts are measured: random ones differ by a factor of two.
_ASKED: Final = 5
#: Without a unit, time passes in steps that grow: from a microsecond, by a twentieth each.
_FIRST, _GROWTH, _LONGEST = 1e-6, 1.05, 1e13


class ClassRaft(Adapter):
    """A class with ``tick``, ``receive`` and ``propose``.

    Attributes:
        pace: the speed of its time, which gives its elections the usual duration.
        base: 1 for classes that count their log from 0.

    Raises:
        UnknownShape: the class has no suitable method; the message says which is missing.
    """

    def __init__(self, made: Callable[..., Any]) -> None:
        self.made = made
        self.name = getattr(made, "__name__", "the Raft under test")
        self.pace = TickStep()
        self.base = 0
        self._reader = LogReader()
        if isinstance(made, type):
            if issubclass(made, Thread):
                raise UnknownShape(
                    f"{self.name} is a thread: remove this base class, and do in tick() what "
                    "run() does in a loop"
                )
            if missing := missing_methods(made):
                raise UnknownShape(missing)
        replace_clocks(made)
        self._detect_conventions()

    def _detect_conventions(self) -> None:
        """Start single members, to detect the class's log format and time unit."""
        CLOCK.was_read = False
        member = self._standalone_member(0)
        self._reader = LogReader.of_new(member.last_index)
        self.base = 1 if member.view().commit_index < 0 else 0
        source = time_source(member.tick_method)
        if source is TimeSource.CLOCK and self._counts_calls():
            source = TimeSource.CALLS
        waits = [
            self._election_timeout(self._standalone_member(seed), source)
            for seed in range(1, _ASKED + 1)
        ]
        self.pace = TickStep.of(source, sum(waits) / len(waits))

    def _counts_calls(self) -> bool:
        """Return whether a member starts an election while its clock stands still.

        It may still read the clock for its log messages.
        """
        member = self._standalone_member(0)
        for _ in range(_CALLS_MAX // 10):
            member.tick_at(0, TimeSource.CALLS)
            member.output()
            if member.view().term > 0:
                return True
        return False

    def _election_timeout(self, member: ClassMember, source: TimeSource) -> float:
        """Return the election timeout of a member, in the time unit of its class.

        Raises:
            UnknownShape: the method never completes.
        """
        now = _FIRST
        for calls in range(1, _CALLS_MAX + 1):
            member.tick_at(now, source)
            member.output()
            if member.view().term > 0:
                return calls if source is TimeSource.CALLS else now
            now = min(now * _GROWTH, _LONGEST)
        raise UnknownShape(
            f"{self.name} starts no election in {_CALLS_MAX:,} ticks: time has to come from tick() "
            "alone, and not from a clock or a thread"
        )

    def _standalone_member(self, seed: int) -> ClassMember:
        def chance(term: int, attempt: int) -> Dice:
            """Return the random stream of an election attempt."""
            return Dice(seed, term, attempt)

        seat = Seat(
            member=1, storage=self.new_disk(1), knobs=Knobs(members=3), boot=1, chance=chance
        )
        return ClassMember(self, seat)

    def random(self, seat: Seat) -> random.Random:
        """Return the random generator for a member."""
        seed = seat.chance(0, seat.boot).below(1 << 32)
        if seat.member == 1 and seat.boot == 1:
            random.seed(seed)
        return random.Random(seed)  # noqa: S311 - for simulations

    def new_disk(self, member: int) -> ClassStorage:
        """Return an empty disk."""
        del member
        return ClassStorage(self._reader)

    def start(self, seat: Seat) -> ClassMember:
        """Start a member with its disk."""
        return ClassMember(self, seat)

    def describe(self, message: Any) -> str:
        """Return the ``repr`` of a message."""
        return super().describe(pickle.loads(message))  # noqa: S301 - pickled by a member
