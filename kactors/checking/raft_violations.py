"""The names of the checks of a Raft implementation, and the record of a violation of one.

`Invariant` lists the safety properties that `kactors.checking.raft_invariants` monitors. The test
harness for Raft derives further groups of checks from `RaftCheck`. All of them report a
`Violation`, which becomes a finding with a stable id.
"""

from abc import abstractmethod
from collections.abc import Mapping
from enum import StrEnum, nonmember

import attrs

from kactors.evidence.notice import Notice, without_details


class RaftCheck(StrEnum):
    """The base of the groups of checks. The id of a finding has the group and the check's name."""

    @property
    @abstractmethod
    def group(self) -> str:
        """The name of the group."""

    @property
    def is_of_progress(self) -> bool:
        """True if a violation means that the cluster as a whole makes no progress."""
        return False


class Invariant(RaftCheck):
    """The safety properties of Raft; the values are readable descriptions."""

    group = nonmember("safety")

    ELECTION_SAFETY = "election safety: a term has at most one leader"
    LEADER_APPEND_ONLY = "leader append-only: a leader never replaces its own entries"
    LOG_MATCHING = "log matching: equal index and term mean equal logs up to there"
    LEADER_COMPLETENESS = "leader completeness: a leader has all that was committed before"
    STATE_MACHINE_SAFETY = "state machine safety: one entry is committed at an index"
    MONOTONE_TERM = "a member's term does not go back"
    MONOTONE_COMMIT = "a commit index does not go back"
    VOTE_ONCE = "a member votes for one candidate in a term"
    PERSISTED_BEFORE_SENT = "what a message promises is durable before it leaves"
    COMMITTED_ON_QUORUM = "what is committed is durable on a quorum"
    LINEARIZABLE_READ = "a read sees all that was committed before it was asked"
    EXACTLY_ONCE = "a state machine applies every entry once and in order"
    SNAPSHOT_IS_STATE = "a snapshot is the state at its index"


@attrs.frozen
class Violation:
    """A violation of a safety property.

    Attributes:
        text: a description that names the members and their entries.
        member: the member concerned; 0 if it is not a specific one.
        place: the line that has raised an exception, which tells it from others of its class.
        cause: the fields of its finding.
        is_stuck: whether the cluster as a whole gets nowhere, so that the run cannot go on.
        is_exception: whether a member has raised an exception.
        is_misuse: whether that is the harness's own, which does not know how to drive the member.
        survived: the finding, if a thread or a task has failed and its member has gone on.
    """

    invariant: str
    text: str
    member: int
    place: str = attrs.field(default="", eq=False, repr=False)
    cause: Mapping[str, str] = attrs.field(factory=dict, eq=False, repr=False)
    is_stuck: bool = attrs.field(default=False, eq=False, repr=False)
    is_exception: bool = attrs.field(default=False, eq=False, repr=False)
    is_misuse: bool = attrs.field(default=False, eq=False, repr=False)
    survived: Notice | None = attrs.field(default=None, eq=False, repr=False)

    @classmethod
    def of(cls, check: str, text: str, member: int, place: str = "", **fields: str) -> "Violation":
        """Return the violation of a `RaftCheck`, or of a user's rule, which is only a sentence."""
        if not isinstance(check, RaftCheck):
            return cls(str(check), text, member, place)
        cause = cause_of(check.group, check.name) | fields
        return cls(check.value, text, member, place, cause, is_stuck=check.is_of_progress)

    @property
    def finding(self) -> Notice:
        """The violation with the id of its cause."""
        if self.survived is not None:
            return self.survived.reworded(str(self))
        if self.is_exception:
            return Notice("member-stopped", str(self), **self.cause)
        cause = self.cause or cause_of("custom", without_details(self.invariant))
        return Notice("raft-violation", str(self), **cause)

    def __str__(self) -> str:
        return f"{self.text} Violated: {self.invariant}."


def cause_of(group: str, name: str) -> dict[str, str]:
    """Return the fields of the finding of a check."""
    return {"group": group, "check": name.lower().replace("_", "-")}
