"""The members of the cluster, as a part of the replicated state.

Raft has its own set of voters. This module contains the data for operators and clients: names,
URLs, and the removed IDs, which must never be used again.

Source: ``server/etcdserver/api/membership/cluster.go`` of etcd.
"""

from collections.abc import Iterable

from kactors.actors.request import Request
from kactors.errors import KactorsError
from kactors.etcd.errors import (
    BadMemberUrls,
    EtcdError,
    MemberExists,
    MemberNotFound,
    MemberNotLearner,
    PeerUrlExists,
    TooManyLearners,
)
from kactors.etcd.messages.cluster import Member, MembersResponse
from kactors.raft.messages import Message
from kactors.wire import message, remote_error

#: etcd's own default.
DEFAULT_LEARNERS_MAX = 1


class Membership:
    """The members of a cluster.

    The ``check_`` methods must be called before a change is proposed; the changes themselves cannot
    fail.
    """

    def __init__(self, members: Iterable[Member] = (), removed: Iterable[int] = ()) -> None:
        self._members = {member.id: member for member in members}
        self._removed = dict.fromkeys(removed)

    @property
    def members(self) -> tuple[Member, ...]:
        """All members, sorted by ID."""
        return tuple([self._members[name] for name in sorted(self._members)])

    @property
    def removed(self) -> tuple[int, ...]:
        """The IDs of removed members, sorted."""
        return tuple(sorted(self._removed))

    def get(self, member: int) -> Member | None:
        """Return a member, or None if it does not exist."""
        return self._members.get(member)

    # Checks -----------------------------------------------------------------------------------

    def check_add(self, member: Member, *, learners_max: int = DEFAULT_LEARNERS_MAX) -> None:
        """Check whether a member can be added.

        Raises:
            MemberNotFound: its ID belongs to a removed member.
            MemberExists, PeerUrlExists: its ID or a URL is in use.
            BadMemberUrls: the new member has no URL, or a malformed one.
            TooManyLearners: the cluster already has the maximum number of learners.
        """
        learners = sum(other.is_learner for other in self._members.values())
        problem: EtcdError | None = self._problem_of_urls(member.id, member.peer_urls)
        if member.id in self._removed:
            problem = MemberNotFound()
        elif member.id in self._members:
            problem = MemberExists()
        elif problem is None and member.is_learner and learners >= learners_max:
            problem = TooManyLearners()
        if problem is not None:
            raise problem

    def check_update(self, member: int, peer_urls: tuple[str, ...]) -> None:
        """Check whether a member's URLs can be changed.

        Raises:
            MemberNotFound: the member does not exist.
            PeerUrlExists, BadMemberUrls: as `check_add`.
        """
        self._require_member(member)
        problem = self._problem_of_urls(member, peer_urls)
        if problem is not None:
            raise problem

    def check_remove(self, member: int) -> None:
        """Check whether a member can be removed.

        Raises:
            MemberNotFound: the member does not exist.
        """
        self._require_member(member)

    def check_promote(self, member: int) -> None:
        """Check whether a member can be promoted.

        Raises:
            MemberNotFound: the member does not exist.
            MemberNotLearner: the member is already a voter.
        """
        if not self._require_member(member).is_learner:
            raise MemberNotLearner

    # Changes ----------------------------------------------------------------------------------

    def put(self, member: Member) -> None:
        """Add or replace a member; ignored if its ID was removed."""
        if member.id not in self._removed:
            self._members[member.id] = member

    def remove(self, member: int) -> None:
        """Remove a member permanently."""
        self._members.pop(member, None)
        self._removed[member] = None

    def promote(self, member: int) -> None:
        """Change a learner to a voting member."""
        before = self._members.get(member)
        if before is not None:
            self._members[member] = Member(
                before.id, before.name, before.peer_urls, before.client_urls, is_learner=False
            )

    def _require_member(self, member: int) -> Member:
        info = self._members.get(member)
        if info is None:
            raise MemberNotFound
        return info

    def _problem_of_urls(self, member: int, peer_urls: tuple[str, ...]) -> EtcdError | None:
        if not peer_urls or not all(map(_is_url, peer_urls)):
            return BadMemberUrls()
        others = (other for other in self._members.values() if other.id != member)
        taken = {url for other in others for url in other.peer_urls}
        return PeerUrlExists() if any(url in taken for url in peer_urls) else None


def _is_url(text: str) -> bool:
    scheme, separator, rest = text.partition("://")
    return bool(scheme and separator and rest.rpartition(":")[2]) and " " not in text


@message("etcd.peer", shared=True)
class PeerMessages:
    """A batch of Raft messages from one member to another.

    It contains the receiver's member ID: a member that was removed and added again has a new ID at
    the same address, and must not receive messages for the old one.
    """

    cluster_id: int
    sender: int
    target: int
    messages: tuple[Message, ...]


@message("etcd.publish")
class Publish(Request[MembersResponse]):
    """Publish the name and the client URLs of a member that has started."""

    member: Member


@message("etcd.started")
class Started:
    """The response to `HasStarted`: true if the member is known to have run before."""

    started: bool


@remote_error("etcd.memory-lost")
class MemoryLost(KactorsError):
    """This member has lost its disk, so it does not know whether another one has run before."""


@message("etcd.has_started")
class HasStarted(Request[Started]):
    """Ask whether a member has run before; sent by a member with an empty disk."""

    member_id: int
