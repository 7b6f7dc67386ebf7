"""Changes of the cluster's members, executed by the leader.

A member is added as a learner and promoted when it has caught up: Raft's core refuses voters that
do not know the configuration in which they learned (`kactors.raft.membership`). So a `MemberAdd`
for a voter adds a learner as well, which the response shows; `MemberPromote` makes it a voter.

Source: ``server/etcdserver/server.go`` of etcd, AddMember to UpdateMember.
"""

from collections.abc import Awaitable, Callable

from kactors.etcd.client_errors import BadUrl
from kactors.etcd.driver.driver import Driver
from kactors.etcd.errors import (
    BadMemberUrls,
    EtcdError,
    LearnerNotReady,
    NotEnoughStarted,
    PeerUrlExists,
    TooManyRequests,
    UnhealthyCluster,
)
from kactors.etcd.member_url import MemberUrl
from kactors.etcd.messages.cluster import (
    Member,
    MemberAdd,
    MemberAddResponse,
    MemberPromote,
    MemberRemove,
    MembersResponse,
    MemberUpdate,
)
from kactors.etcd.server.applier import EntryResult, MemberAction, MemberChange, MemberUpdated
from kactors.etcd.server.config import member_id
from kactors.etcd.server.membership import Membership
from kactors.raft.configuration import Action, ConfChange
from kactors.raft.configuration import MemberChange as RaftChange
from kactors.raft.errors import ConfChangeRefused, ConfRefusal
from kactors.replication.membership import has_caught_up, keeps_majority
from kactors.runtime import sleep
from kactors.wire import encode

Enter = Callable[[MemberUpdated], Awaitable[EntryResult]]
"""Enters something into the log and returns its answer."""


class Reconfiguration:
    """Changes the members of a cluster, on the leader.

    Args:
        driver: the Raft driver of this member.
        enter: writes an update of a member to the log.
        learners_max: the maximum number of learners.
    """

    def __init__(self, driver: Driver, enter: Enter, *, token: str, learners_max: int) -> None:
        self._driver = driver
        self._enter = enter
        self._token = token
        self._learners_max = learners_max

    async def add(self, request: MemberAdd) -> MemberAddResponse:
        """Add a learner."""
        self._check_leads()
        _check_urls(request.peer_urls)
        raft = self._driver.raft
        salt = (str(raft.term), str(raft.log.last_index))
        number = member_id(self._token, request.peer_urls[0], *salt)
        name = MemberUrl.parse(request.peer_urls[0]).host
        member = Member(number, name, request.peer_urls, is_learner=True)
        self._check_place_is_free(member)
        self._membership.check_add(member, learners_max=self._learners_max)
        answer = await self._propose_conf_change(Action.ADD_LEARNER, MemberAction.ADD, member)
        return MemberAddResponse(answer.header, member, answer.members)

    async def remove(self, request: MemberRemove) -> MembersResponse:
        """Remove a member permanently, unless the others could not continue without it."""
        raft = self._driver.raft
        # Only answers from now on count: a member that has just crashed still looks active.
        term, since = raft.term, raft.now + 1
        while True:
            self._check_leads()
            if raft.term != term:  # a new leader takes every member for active at first
                raise UnhealthyCluster
            self._membership.check_remove(request.id)
            if keeps_majority(raft, request.id, since):
                break
            if not keeps_majority(raft, request.id):
                raise NotEnoughStarted
            await sleep(self._driver.tick_seconds / 2)
        member = self._require_member(request.id)
        return await self._propose_conf_change(Action.REMOVE, MemberAction.REMOVE, member)

    async def promote(self, request: MemberPromote) -> MembersResponse:
        """Promote a learner to a voting member."""
        self._check_leads()
        self._membership.check_promote(request.id)
        if not has_caught_up(self._driver.raft, request.id):
            raise LearnerNotReady
        member = self._require_member(request.id)
        return await self._propose_conf_change(Action.ADD_VOTER, MemberAction.PROMOTE, member)

    async def update(self, request: MemberUpdate) -> MembersResponse:
        """Change the URLs of a member."""
        self._check_leads()
        self._membership.check_update(request.id, request.peer_urls)
        _check_urls(request.peer_urls)
        before = self._require_member(request.id)
        urls = request.peer_urls
        url = MemberUrl.parse(urls[0])
        if url.host == url.endpoint:  # etcd's clients give only an address
            known = MemberUrl.parse(before.peer_urls[0])
            if known.host != known.endpoint:
                url = MemberUrl(known.host, known.actor, url.endpoint)
                urls = (str(url), *urls[1:])
        updated = Member(before.id, url.host, urls, before.client_urls, before.is_learner)
        self._check_place_is_free(updated)
        answer = await self._enter(MemberUpdated(updated))
        assert isinstance(answer, MembersResponse), f"{answer} answers an update"
        return answer

    @property
    def _membership(self) -> Membership:
        return self._driver.applier.store.membership

    def _require_member(self, number: int) -> Member:
        member = self._membership.get(number)
        assert member is not None, f"member {number} was checked to be there"
        return member

    def _check_place_is_free(self, member: Member) -> None:
        """Raise `PeerUrlExists` if another member's messages go to the same actor or endpoint."""
        url = MemberUrl.parse(member.peer_urls[0])
        for other in self._membership.members:
            taken = MemberUrl.parse(other.peer_urls[0])
            same_endpoint = url.endpoint is not None and url.endpoint == taken.endpoint
            clashes = url.actor == taken.actor if url.host == taken.host else same_endpoint
            if clashes and other.id != member.id:
                raise PeerUrlExists

    def _check_leads(self) -> None:
        if not self._driver.leads():
            raise self._driver.not_leader()

    async def _propose_conf_change(
        self, action: Action, meaning: MemberAction, member: Member
    ) -> MembersResponse:
        change = ConfChange(
            (RaftChange(action, member.id),), context=encode(MemberChange(meaning, member))
        )
        try:
            answer = await self._driver.change_configuration(change)
        except ConfChangeRefused as refused:
            raise _error_for_refusal(refused.reason) from refused
        assert isinstance(answer, MembersResponse), f"{answer} answers a change of members"
        return answer


def _error_for_refusal(reason: ConfRefusal) -> EtcdError:
    match reason:
        case ConfRefusal.NOT_CAUGHT_UP:
            return LearnerNotReady()
        case ConfRefusal.NO_VOTERS:
            return NotEnoughStarted()
        case ConfRefusal.TERM_NOT_COMMITTED:
            return UnhealthyCluster()
        case _:
            return TooManyRequests()


def _check_urls(urls: tuple[str, ...]) -> None:
    """Check that a list of URLs is not empty and well-formed.

    Raises:
        BadMemberUrls: the list is empty, or contains a malformed URL.
    """
    try:
        hosts = [MemberUrl.parse(url) for url in urls]
    except BadUrl as problem:
        raise BadMemberUrls from problem
    if not hosts:
        raise BadMemberUrls
