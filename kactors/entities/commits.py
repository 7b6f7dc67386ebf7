"""The commits of one activation, each of which stores the turns that have ended since the last.

A turn does not wait for the store, but its answer does. So the requests that arrive during one
commit share the next, and each of them still has its own turn, deadline, observer and answer.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Any, Final

from kactors.actors.pending_reply import Deferred, PendingReply
from kactors.entities.messages import TryAgain
from kactors.entities.record import NO_RECORD, Record
from kactors.entities.store import Row
from kactors.runtime import Waiter, waiter
lazy from kactors.entities.region import Region

#: The turns of one commit must not push each other's receipts and events out of the record.
_TURNS_MAX: Final = 128
_GROWTH_BYTES_MAX: Final = 32 << 10
#: Tiny events count for more, because a record also limits their number.
_EVENT_BYTES_MIN: Final = 128

_Answers = list[tuple[PendingReply[Any], object]]


class Commits:
    """Writes the record of an entity, and holds answers back until the store has confirmed them.

    Args:
        on_failure: called when a commit has failed, after which no other is made.

    Attributes:
        version: the version of the stored record.
        stored: the last record that is known to be stored.
        record: the record after the last turn.
    """

    def __init__(self, region: Region, key: str, on_failure: Callable[[], None]) -> None:
        self.is_loaded = False
        self.version = 0
        self.stored = self.record = NO_RECORD
        self._region = region
        self._key = key
        self._on_failure = on_failure
        self._answers: _Answers = []
        self._growth_bytes = 0
        self._is_committing = False
        self._problem = ""
        self._waiter: Waiter[None] | None = None

    @property
    def is_full(self) -> bool:
        """True if the next commit has no room for another turn."""
        return len(self._answers) >= _TURNS_MAX or self._growth_bytes >= _GROWTH_BYTES_MAX

    async def load(self) -> None:
        """Read the record from the store."""
        self.version, self.stored = await self._region.batches.load(self._key)
        self.record, self.is_loaded = self.stored, True

    def stage(self, record: Record, growth_bytes: int = 0) -> None:
        """Make a record the one that the next turn sees, and that the next commit writes.

        Args:
            growth_bytes: the size of the answer that the turn has added; its events count, too.
        """
        if record != self.record:
            for event in record.events.after(self.record.events.last):
                growth_bytes += max(len(event), _EVENT_BYTES_MIN)
            self.record = record.with_check(self._region.wall_ms)
            self._growth_bytes += growth_bytes

    def postpone_check(self, *, is_delayed: bool) -> None:
        """Stage a later time for the check of the record; see `Record.with_check`."""
        self.record = self.record.with_check(self._region.wall_ms, is_delayed=is_delayed)

    def answer(self, answer: object) -> Any:
        """Return the result for a handler whose answer is to follow the next commit."""
        return Deferred(partial(self._hold, answer))

    async def flush(self) -> None:
        """Wait until all turns are stored; raise `TryAgain` if they will never be."""
        while self.record is not self.stored and not self._problem:
            self._commit()
            self._waiter = waiter()
            await self._waiter.wait()
        if self._problem:
            raise TryAgain(self._problem)

    def _hold(self, answer: object, reply: PendingReply[Any]) -> None:
        if self._problem:
            reply.refuse(TryAgain(self._problem))
        else:
            self._answers.append((reply, answer))
            self._commit()

    def _commit(self) -> None:
        """Begin to write the record, or to confirm that the stored one is the latest."""
        if self._is_committing:
            return
        self._is_committing, batches = True, self._region.batches
        if self.record is self.stored:
            answers, self._answers = self._answers, []
            batches.versions.add(self._key, partial(self._compare_version, answers))
        else:
            batches.saves.add_later(self._write)  # further turns may end until then

    def _write(self) -> None:
        record = self.record = self.record.pruned(self._region.wall_ms() * 1000)
        answers, self._answers, self._growth_bytes = self._answers, [], 0
        row = Row(self._key, self.version + 1, record.encode(), record.due_ms)
        self._region.batches.saves.add(row, partial(self._finish, answers, row.version, record))

    def _compare_version(self, answers: _Answers, version: int | TryAgain) -> None:
        is_latest = version if isinstance(version, TryAgain) else version == self.version
        self._finish(answers, self.version, self.stored, is_latest)

    def _finish(
        self, answers: _Answers, version: int, record: Record, is_latest: bool | TryAgain
    ) -> None:
        self._is_committing = False
        if isinstance(is_latest, TryAgain):
            self._fail(answers, is_latest)
        elif not is_latest:
            self._fail(answers, TryAgain("another activation has changed the entity"))
        else:
            self.version, self.stored = version, record
            self._region.note_commit(self._key, version, record)
            for reply, answer in answers:
                reply.answer(answer)
            if self._answers:
                self._commit()
        if self._waiter is not None:
            self._waiter.wake(None)
            self._waiter = None

    def _fail(self, answers: _Answers, failure: TryAgain) -> None:
        self._problem = failure.reason
        self._on_failure()
        for reply, _ in answers:
            reply.refuse(failure)
        for reply, _ in self._answers:  # their turns have not reached the store
            reply.refuse(TryAgain(failure.reason))
