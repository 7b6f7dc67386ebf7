"""The messages between the replicas of a group, which clients need not load."""

from typing import Final

from kactors.actors.request import Request
from kactors.raft.messages import Message
from kactors.replication.fingerprint import Fingerprint
from kactors.wire import message

#: The value of `Founding.disk` once the disk has a log. The number of an empty disk is never 0.
STARTED: Final = 0


@message("replication.raft_messages")
class RaftMessages:
    """Messages of Raft from one member of a group to another."""

    group: int
    sender: int
    target: int
    messages: tuple[Message, ...]


@message("replication.compare_at")
class CompareAt:
    """Asks a member for a `StateHash` at an index; see `kactors.replication.comparison`."""

    group: int
    index: int
    detailed: bool


@message("replication.state_hash")
class StateHash:
    """The state of a member after it has applied the entry at ``index``.

    Attributes:
        version: the version of its state machine; see `kactors.replication.fingerprint`.
        packed: the hash of its snapshot's bytes.
        detailed: whether a fingerprint was asked for.
        fingerprint: None if it was not, or if the state is too large.
    """

    group: int
    member: int
    index: int
    version: bytes
    packed: bytes
    detailed: bool
    fingerprint: Fingerprint | None


@message("replication.founding")
class Founding:
    """What a replica knows about the beginning of its group; see `kactors.replication.startup`.

    Attributes:
        hosts: the members with which the replica was configured.
        disk: a random number that identifies its empty disk; `STARTED` once the disk has a log.
        founders: the numbers of the disks with which it has founded the group, in the order of
            ``hosts``; empty if it has not founded it.
    """

    hosts: tuple[str, ...]
    disk: int
    founders: tuple[int, ...] = ()

    @property
    def is_starting(self) -> bool:
        """True until the replica has founded or joined a group, and so has a log."""
        return self.disk != STARTED


@message("replication.ask_founding")
class AskFounding(Request[Founding]):
    """Asks a replica for its `Founding`."""
