"""The base of the workloads."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Iterable, Iterator, Sequence
from typing import Any, ClassVar, Final

import attrs

from kactors.evidence.notice import Notice
lazy from kactors.checking.events import Event
lazy from kactors.runtime import Random
lazy from kactors.testing.maelstrom.clients import Client
lazy from kactors.testing.maelstrom.settings import Settings

#: The error of a compare-and-set that found another value, or none.
PRECONDITION_FAILED: Final = "precondition failed"
#: One in five comparisons succeeds at random, so this many contain a success.
_LUCKLESS_MAX: Final = 60


@attrs.frozen
class OperationHistory:
    """The operations of a run and their results.

    Attributes:
        events: every invocation and its end.
        final_from: the position of the first event after the recovery.
    """

    events: Sequence[Event]
    final_from: int

    def ended(self, name: str, kind: str = "ok") -> Iterator[Event]:
        """Yield the completions of one kind of operation."""
        return (event for event in self.events if event.type == kind and event.f == name)

    def final(self, name: str) -> Iterator[Event]:
        """Yield the successful ends of one kind of operation after the recovery."""
        return OperationHistory(self.events[self.final_from :], 0).ended(name)

    def never_done(self) -> Iterator[Notice]:
        """Yield a finding for each kind of operation that never succeeded."""
        for name in dict.fromkeys(event.f for event in self.events):
            ends = [event for event in self.events if event.f == name and event.type != "invoke"]
            if any(end.type == "ok" for end in ends):
                continue
            # A comparison that fails was made; only a long row of them means something.
            failed = [end for end in ends if end.error != PRECONDITION_FAILED]
            if failed or len(ends) > _LUCKLESS_MAX:
                error = (failed or ends)[0].error
                text = f"none of {len(ends)} operations {name!r} succeeded; the first one: {error}"
                yield Notice("operation-never-succeeded", text, operation=name)


@attrs.frozen
class Finding:
    """The result of a check.

    Attributes:
        problems: the problems, one sentence each; empty if there are none.
        facts: numbers about the run.
        undecided: the parts of the history that were too hard to check.
        signatures: the signatures of those problems whose first words do not identify them.
    """

    problems: tuple[Notice, ...]
    facts: dict[str, Any] = attrs.field(factory=dict)
    undecided: int = 0
    signatures: dict[str, str] = attrs.field(factory=dict)


class Workload(ABC):
    """One of Maelstrom's workloads.

    Args:
        chance: the random stream for operations.

    Attributes:
        idempotent: operations that change nothing, so that an unknown outcome is a failure.
        reads_finally: whether each client ends with a read.
    """

    idempotent: ClassVar[frozenset[str]] = frozenset({"read"})
    reads_finally: ClassVar[bool] = False

    def __init__(self, settings: Settings, chance: Random) -> None:
        self.settings = settings
        self.chance = chance

    async def prepare(self, client: Client) -> None:  # noqa: B027 - most nodes need nothing
        """Send a node the messages that must precede the first request."""

    @abstractmethod
    def next(self) -> tuple[str, Any]:
        """Return the name and the value of the next operation."""

    @abstractmethod
    async def invoke(self, client: Client, name: str, value: Any) -> Any:
        """Execute an operation, and return its result.

        Raises:
            RequestFailed: the request was not executed, or its outcome is unknown.
        """

    def final(self, client: Client) -> Iterable[tuple[str, Any]]:
        """Return the final operations of a client, after the faults."""
        del client
        return [("read", None)] if self.reads_finally else []

    @abstractmethod
    def check(self, history: OperationHistory) -> Finding:
        """Check a history, and return the violations in it."""
