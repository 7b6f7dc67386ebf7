"""The applier: applies committed entries to a state, and returns the results to their proposers.

A proposer waits for an entry with a certain index *and* term. If another leader's entry is
committed at that index, its own entry will certainly never be committed.
"""

import math
from abc import ABC, abstractmethod
from collections.abc import Sequence
from typing import Any, Protocol

from kactors.interpreter import classes
from kactors.raft.messages import Entry
from kactors.runtime.interface import current


class Proposer(Protocol):
    """Waits for the result of a proposal; for example a `kactors.runtime.Waiter`."""

    def wake(self, outcome: Any, /) -> object:
        """Receive the result of the entry or an error; None if it will never be committed."""


@classes.frozen(weakref_slot=False)
class PendingProposal:
    """A proposed entry with its waiting proposer."""

    term: int
    entered: object
    proposer: Proposer


class Applier[StoreT, ResultT](ABC):
    """Applies log entries in order; a subclass says what an entry does to the state.

    Attributes:
        store: the replicated state.
        pending: the waiting proposers by log index.
        applied_bytes: the size of all entries applied since the member has started.
        members_changed: whether the list of members has changed; reset by the reader.
    """

    def __init__(self, store: StoreT) -> None:
        self.store = store
        self.pending: dict[int, PendingProposal] = {}
        self.applied_bytes = 0
        self.members_changed = True

    @abstractmethod
    def apply_entry(self, entry: Entry, entered: Any, *, answered: bool) -> ResultT | None:
        """Apply one committed entry, and return its result.

        Args:
            entry: a command, a change of members, or the empty entry of a new leader.
            entered: the command before it was encoded, if it was proposed here; otherwise None.
            answered: whether a proposer waits for the result, which must not be None then.
        """

    @abstractmethod
    def adopt(self, store: Any) -> None:
        """Replace the state with the content of a leader's snapshot."""

    def apply(self, entries: Sequence[Entry]) -> None:
        """Apply committed entries, and send their responses together."""
        batch = current.runtime.batch
        batch.begin()
        try:
            self._apply(entries)
        finally:
            batch.end()

    def _apply(self, entries: Sequence[Entry]) -> None:
        """Apply committed entries, and wake their proposers."""
        waiting = self.pending
        for entry in entries:
            self.applied_bytes += len(entry.data)
            pending = waiting.pop(entry.index, None) if waiting else None
            if pending is not None and pending.term == entry.term:
                pending.proposer.wake(self.apply_entry(entry, pending.entered, answered=True))
                continue
            self.apply_entry(entry, None, answered=False)
            if pending is not None:
                pending.proposer.wake(None)

    def fail_pending(self, error: Exception, *, after: int = 0, upto: float = math.inf) -> None:
        """Answer the proposers of all entries in a range of indexes with the same error."""
        for index in [index for index in self.pending if after < index <= upto]:
            self.pending.pop(index).proposer.wake(error)
