"""Linearizable reads: a member answers from its own state after it has applied the read index.

Reads that arrive together share one request to the leader (`Raft.read_index`). The reply may be
lost, or the leader may change; then the request is repeated, for as long as the reads wait.
"""

from typing import Protocol

from kactors.interpreter import classes
from kactors.raft.core import Raft
from kactors.raft.errors import ReadDropped
from kactors.raft.ready import ReadState
from kactors.runtime.interface import current


class Reader(Protocol):
    """A waiting read; for example a `kactors.runtime.Waiter`."""

    def wake(self, may_read: bool, /) -> object:
        """Continue the read, or report that there is no leader."""


@classes.define(eq=False)
class _Asked:
    """Reads that wait for the same read index, with the tick of the request."""

    tick: int
    readers: list[Reader]


class Reads:
    """The reads that wait at one member.

    Args:
        raft: provides read indexes.
        retry_ticks: the number of ticks after which a request is repeated.

    Attributes:
        new: reads for which no read index was requested yet.
        answers: ``(index, reads)`` pairs: the reads that wait until this index is applied.
    """

    def __init__(self, raft: Raft, *, retry_ticks: int) -> None:
        self._raft = raft
        self._retry_ticks = retry_ticks
        self.new: list[Reader] = []
        self._asked: dict[int, _Asked] = {}
        self.answers: list[tuple[int, _Asked]] = []
        self._number = 0
        self._leaderless_ticks = 0

    def register(self, reader: Reader) -> None:
        """Add a read: ``reader`` is woken when it may read, or with False without a leader."""
        self.new.append(reader)

    def register_at(self, index: int, reader: Reader) -> None:
        """Wake ``reader`` after this member has applied the entry at an index."""
        self.answers.append((index, _Asked(self._raft.now, [reader])))

    def ask(self) -> None:
        """Request a read index for all new reads, of which there must be at least one."""
        # A retry gets a new number, too. With the old one, the answer to an earlier attempt would
        # release reads that have begun since (https://github.com/etcd-io/etcd/issues/20418).
        self._number += 1
        try:
            self._raft.read_index(self._number)
        except ReadDropped:
            return  # no leader, or too many: asked again at the next tick
        self._asked[self._number] = _Asked(self._raft.now, self.new)
        self.new = []

    def answered(self, state: ReadState) -> None:
        """Record a read index; its reads continue after it is applied."""
        asked = self._asked.pop(state.context, None)
        if asked is not None:
            self.answers.append((state.index, asked))

    def dropped(self, context: int) -> None:
        """Repeat a request for a read index that will not be answered."""
        asked = self._asked.pop(context, None)
        if asked is not None:
            self.new += asked.readers

    def release(self, applied_index: int) -> None:
        """Wake all reads whose index is applied."""
        waiting, self.answers = self.answers, []
        batch = current.runtime.batch
        batch.begin()
        try:
            for index, asked in waiting:
                if index > applied_index:
                    self.answers.append((index, asked))
                    continue
                for reader in asked.readers:
                    reader.wake(True)
        finally:
            batch.end()

    def tick(self) -> None:
        """Repeat requests without a response; fail all reads after a long time without a leader."""
        self._leaderless_ticks = 0 if self._raft.leader is not None else self._leaderless_ticks + 1
        if self._leaderless_ticks >= 2 * self._retry_ticks:
            new, self.new = self.new, []
            for reader in new:
                reader.wake(False)
        if not self._asked:
            return
        before = self._raft.now - self._retry_ticks
        for context in [number for number, asked in self._asked.items() if asked.tick <= before]:
            self.dropped(context)
