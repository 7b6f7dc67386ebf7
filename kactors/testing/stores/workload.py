"""The base of a store's workloads, which choose the requests of clients and check the answers."""

from abc import ABC, abstractmethod
from collections.abc import Iterator, Sequence
from typing import Any, Final, NamedTuple

from kactors.checking import Cas, Get, Operation, Put
from kactors.checking.object_models import Call
from kactors.evidence.notice import Notice
from kactors.runtime import Random

Action = Get | Put | Cas | Call

#: The client that checks the recovery.
FINAL_CLIENT: Final = "reader-0"


class WrongAnswer(TypeError):
    """A method of the user's client has returned a value of the wrong type."""


class Violation(NamedTuple):
    """A broken promise.

    Attributes:
        kind: the promise, as in the field ``promise`` of the JSON.
        symptom: what tells it from other violations of its kind.
    """

    kind: str
    symptom: str
    finding: Notice


class Checked(NamedTuple):
    """The result of checking the history of a workload.

    Attributes:
        undecided: the number of its parts that were too hard to check.
        limits: warnings about what the check could not see.
    """

    violations: Sequence[Violation]
    undecided: int = 0
    limits: Sequence[Notice] = ()


class Request(NamedTuple):
    """An action, and the member that is asked first."""

    member: str
    action: Action


class Workload(ABC):
    """The requests of one run.

    Attributes:
        allows_stale_reads: whether a read may miss an earlier write, whatever the promise is.
        reads_take_data: whether a final read without an answer may have removed something.
    """

    allows_stale_reads = False
    reads_take_data = False

    @abstractmethod
    def draw(self, client: str, number: int, chance: Random) -> Request:
        """Return the next request of a client."""

    @abstractmethod
    def perform(self, connection: Any, action: Any) -> object:
        """Call the method of the user's client for an action; return the result.

        Raises:
            WrongAnswer: the answer has the wrong type.
        """

    @abstractmethod
    def is_read(self, action: Any) -> bool:
        """Return whether an action changes nothing."""

    @abstractmethod
    def final_reads(self) -> Iterator[Action]:
        """Yield the actions that show all data; each is answered before the next is asked for."""

    @abstractmethod
    def separate_writes(self, values: Iterator[str]) -> Iterator[Action]:
        """Yield tries of a write that shows that the store works, and hides no other's loss."""

    @abstractmethod
    def check(self, history: Sequence[Operation], *, is_read: bool) -> Checked:
        """Check the history of a run.

        Args:
            is_read: whether all `final_reads` were answered.
        """

    def lacks_writes(self, history: Sequence[Operation]) -> bool:
        """Return whether the `final_reads` have missed writes, which a repetition may find."""
        del history
        return False

    def note(self, operation: Operation) -> None:  # noqa: B027 - not all depend on the answers
        """Learn from an operation that was answered."""

    def note_no_answer(self, action: Any) -> None:  # noqa: B027 - as above
        """Learn that the outcome of an action is unknown."""

    def give_up(self, action: Any) -> None:  # noqa: B027 - as above
        """Learn that no member has taken an action."""

    def is_write(self, operation: Operation) -> bool:
        """Return whether an operation that was answered has changed the store."""
        return not self.is_read(operation.action) and operation.result is not False

    def late_read(self, action: Action) -> Action:
        """Return the read that is sent after an action has waited for a member to wake."""
        return action
