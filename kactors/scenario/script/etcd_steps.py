"""Steps of ``etcdctl``: changes of the members of etcd, and maintenance of its database.

A member that has lost its disk has no vote. To restore the vote, remove the member and add it
again, on the same host, before it is started with an empty disk. Then it is a learner, and votes
after its promotion.
"""

from abc import ABC, abstractmethod
from contextlib import suppress
from typing import ClassVar, TypeAlias

from kactors.interpreter import classes
from kactors.scenario.script.steps import ScriptStep, Step
lazy from kactors.etcd import messages
lazy from kactors.etcd.client import EtcdClient
lazy from kactors.etcd.errors import Compacted, MemberNotFound, MemberNotLearner, PeerUrlExists
lazy from kactors.etcd.member_url import MemberUrl
lazy from kactors.etcd.messages import Alarm, AlarmAction, Range
lazy from kactors.etcd.messages.cluster import Member
lazy from kactors.scenario.runner.view import View


@classes.frozen(repr=False, kw_only=True)
class EtcdStep(ScriptStep, ABC):
    """A step of an administrator that uses etcd directly."""

    #: Whether the step needs real members, which the level of detail ``fast`` does not have.
    needs_exact: ClassVar[bool] = True

    @abstractmethod
    async def perform(self, etcd: EtcdClient) -> None:
        """Execute the step. Raises the client's errors."""


AnyStep: TypeAlias = Step | EtcdStep
"""A step of a script."""


@classes.frozen(repr=False)
class _OfMember(EtcdStep):
    """A step for the member on one master.

    Attributes:
        host: a control plane node, a zone, or a role such as ``@leader``.
    """

    host: str
    host_field = "host"

    def unmatched(self, view: View) -> str:
        """Describe a host that is not a control plane node."""
        masters = view.cluster.topology.master_names
        if self.host in masters or self.named_roles():
            return ""
        return f"no control plane node `{self.host}`; there are {', '.join(masters)}"

    async def _find_member(self, etcd: EtcdClient) -> Member | None:
        """Return the present member on the master; None if there is none."""
        for member in await etcd.members():
            hosts = [MemberUrl.parse(url).address.host for url in member.peer_urls]
            if self.host in hosts:
                return member
        return None


@classes.frozen(repr=False)
class RemoveMember(_OfMember):
    """``etcdctl member remove``."""

    async def perform(self, etcd: EtcdClient) -> None:
        """Remove the member; do nothing if it does not exist."""
        if member := await self._find_member(etcd):
            with suppress(MemberNotFound):
                await etcd.member_remove(member.id)


@classes.frozen(repr=False)
class AddMember(_OfMember):
    """``etcdctl member add --learner``: a new member, which starts with an empty disk."""

    async def perform(self, etcd: EtcdClient) -> None:
        """Add the member as a learner, unless it exists."""
        with suppress(PeerUrlExists):
            await etcd.member_add(str(MemberUrl(self.host)))


@classes.frozen(repr=False)
class PromoteMember(_OfMember):
    """``etcdctl member promote``: a learner votes as soon as it has caught up."""

    async def perform(self, etcd: EtcdClient) -> None:
        """Promote the member, unless it is a voter.

        Raises:
            LearnerNotReady: the learner has not caught up.
            MemberNotFound: the member does not exist.
        """
        member = await self._find_member(etcd)
        if member is None:
            raise MemberNotFound
        with suppress(MemberNotLearner):
            await etcd.member_promote(member.id)


@classes.frozen(repr=False, kw_only=True)
class CompactHistory(EtcdStep):
    """``etcdctl compact --physical``: forget all old versions. The database does not shrink."""

    needs_exact: ClassVar[bool] = False

    async def perform(self, etcd: EtcdClient) -> None:
        """Compact up to the present revision."""
        revision = (await etcd.range(Range(b"/"))).header.revision
        with suppress(Compacted):  # an apiserver or an earlier try was faster
            await etcd.compact(revision, physical=True)


@classes.frozen(repr=False, kw_only=True)
class Defragment(EtcdStep):
    """``etcdctl defrag --cluster``: shrink the database of each member to what is in use."""

    async def perform(self, etcd: EtcdClient) -> None:
        """Defragment one member after the other."""
        for member in await etcd.members():
            address = MemberUrl.parse(member.peer_urls[0]).address
            await etcd.session.ask_one(address, messages.Defragment())


@classes.frozen(repr=False, kw_only=True)
class DisarmAlarms(EtcdStep):
    """``etcdctl alarm disarm``: accept writes again, unless the database is still full."""

    async def perform(self, etcd: EtcdClient) -> None:
        """Deactivate all alarms."""
        for alarm in (await etcd.session.read(Alarm(AlarmAction.GET))).alarms:
            await etcd.session.write(Alarm(AlarmAction.DEACTIVATE, alarm.member_id, alarm.alarm))
