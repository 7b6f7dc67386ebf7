"""The errors of replicated state machines and of their clients."""

from typing import Final

from kactors.errors import KactorsError
from kactors.wire import remote_error

#: The remedy for a member whose disk cannot be trusted.
REPLACE_MEMBER: Final = (
    "remove this member from the cluster, empty its disk, and add it as a new one (a copy of "
    "another member's directory, or an older one of its own, must not take the place of this one: "
    "it would forget votes and acknowledgements)"
)


class OutcomeUnknown(KactorsError):
    """A request has no answer in time: it may have taken effect, or may still do so.

    Query the state to find out, or send a new command if applying the change twice is harmless.
    """


class ClusterUnavailable(KactorsError):
    """No replica has served the request in time. It was certainly not executed: retry later."""


class MemberFailed(KactorsError):
    """A member cannot continue with the data on its disk; the message contains the remedy."""


class ReplicasDiffer(KactorsError, AssertionError):
    """Simulated replicas have different states or results, or cannot save their state."""


class SnapshotMalformed(KactorsError):
    """A snapshot is malformed: download it again, from another member."""


class SnapshotFailed(KactorsError):
    """A state machine's ``snapshot`` has raised an exception, or returned what cannot be stored."""


class ReplicaConfigError(KactorsError, ValueError):
    """The settings of a replica or a client are invalid, or a state machine lacks a method."""


@remote_error("replication.command-failed")
class CommandFailed(KactorsError):
    """A command or a query has no result; ``problem`` says why.

    Usually the state machine's ``apply`` or ``query`` has raised an exception that is not declared
    with ``remote_error``, or has returned a result that cannot be sent. Each replica that has run
    it logs the traceback and continues, and what a command had changed until then remains.

    It is also raised if the leader cannot decode the command or the query, or if a query is sent to
    a state machine without the method ``query``. The state machine was then not called.
    """

    problem: str

    def __str__(self) -> str:
        return self.problem


@remote_error("replication.membership-refused")
class MembershipRefused(KactorsError):
    """A member cannot be added or removed; nothing was changed."""

    reason: str

    def __str__(self) -> str:
        return self.reason


# The client handles the following errors itself -------------------------------------------------


@remote_error("replication.redirect")
class Redirect(KactorsError):
    """The replica is not the leader, or is not ready; the request was not executed.

    Attributes:
        leader: the host of the leader, if the replica knows it.
        hosts: the members that the replica knows.
        reason: the state of the replica in words.
        addresses: the hosts for which the group has an address, each with that address.
    """

    leader: str | None
    hosts: tuple[str, ...]
    reason: str
    addresses: tuple[tuple[str, str], ...] = ()

    def __str__(self) -> str:
        return self.reason


@remote_error("replication.leadership-lost")
class LeadershipLost(KactorsError):
    """The replica has lost its leadership, and does not know whether the entry was committed."""


@remote_error("replication.session-expired")
class SessionExpired(KactorsError):
    """The client's session was removed to make room for newer ones."""
