"""The messages between replicas and their clients."""

from kactors.actors.request import Request
from kactors.wire import message


@message("replication.result")
class Result:
    """The answer to a command or a query.

    Attributes:
        value: the packed result, or the packed exception.
        hosts: the present members, so that a client can follow changes of the group.
        addresses: the hosts for which the group has an address, each with that address.
        group: the ID of the group, in the answer to `OpenSession`.
    """

    value: bytes
    hosts: tuple[str, ...]
    addresses: tuple[tuple[str, str], ...] = ()
    group: int = 0


@message("replication.open_session")
class OpenSession(Request[Result]):
    """Asks for a new session, whose ID is the result."""


@message("replication.submit")
class Submit(Request[Result]):
    """Asks to apply a command, unless it was applied before; also the entry in the log.

    Attributes:
        session: the ID of the client's session.
        sequence: the number of the command within the session.
        oldest: the lowest number for which the client still waits. Earlier results are forgotten,
            and earlier commands that arrive late are not applied.
        command: the packed command.
        group: the ID of the group that has opened the session; a stored entry may lack it.
    """

    session: int
    sequence: int
    oldest: int
    command: bytes
    group: int = 0


@message("replication.query")
class Query(Request[Result]):
    """Asks for a linearizable read; ``query`` is the packed argument of the read."""

    query: bytes


@message("replication.group_member")
class GroupMember:
    """A member of a group of replicas.

    Attributes:
        host: the name of its host.
        id: its ID in Raft, which is never used again.
        votes: false while a new member, or one that has lost its disk, catches up.
        leads: whether it is the leader.
        address: the address that `ReplicaClient.add_member` was given, if any.
    """

    host: str
    id: int
    votes: bool
    leads: bool
    address: str | None = None


@message("replication.group")
class Group:
    """The ID of a group, and its members."""

    id: int
    members: tuple[GroupMember, ...]


@message("replication.list_members")
class ListMembers(Request[Group]):
    """Asks for the present members, as a linearizable read."""


@message("replication.add_member")
class AddMember(Request[Group]):
    """Asks the leader to note a host's address, and to add it as a learner if it is no member."""

    host: str
    address: str | None = None


@message("replication.remove_member")
class RemoveMember(Request[Group]):
    """Asks the leader to remove the member with an ID, unless it is removed already."""

    id: int
