"""The lease service of a member."""

from math import ceil

from kactors.actors.handlers import serves
from kactors.etcd.errors import LeaseNotFound
from kactors.etcd.messages.lease import (
    LeaseGrant,
    LeaseGrantResponse,
    LeaseKeepAlive,
    LeaseKeepAliveResponse,
    LeaseLeases,
    LeaseLeasesResponse,
    LeaseRevoke,
    LeaseRevokeResponse,
    LeaseTimeToLive,
    LeaseTimeToLiveResponse,
)
from kactors.etcd.server.member_base import MemberBase
from kactors.wire import evolve

_LEASE_BITS = 62
_LEASE_MIN, _LEASE_MAX = -(2**63), 2**63 - 1


class LeaseService(MemberBase):
    """Handles requests for leases; every handler may raise an `EtcdError`."""

    @serves
    async def lease_grant(self, request: LeaseGrant) -> LeaseGrantResponse:
        """Grant a lease; its ID must fit into a signed 64-bit integer."""
        if not _LEASE_MIN <= request.id <= _LEASE_MAX:
            raise LeaseNotFound
        # As in etcd, a lease lasts for at least one and a half election timeouts.
        ttl_min = ceil(round(1.5 * self.config.election_seconds, 3))
        if request.ttl < ttl_min:
            request = evolve(request, ttl=ttl_min)
        if not request.id:
            request = evolve(request, id=self._free_lease())
        answer = await self.write(request)
        assert isinstance(answer, LeaseGrantResponse), f"{answer} answers a grant"
        return answer

    @serves
    async def lease_revoke(self, request: LeaseRevoke) -> LeaseRevokeResponse:
        """Revoke a lease and delete its keys."""
        answer = await self.write(request)
        assert isinstance(answer, LeaseRevokeResponse), f"{answer} answers a revocation"
        return answer

    @serves
    async def lease_keep_alive(self, request: LeaseKeepAlive) -> LeaseKeepAliveResponse:
        """Renew a lease."""
        return await self.parts.leases.keep_alive(request)

    @serves
    async def lease_time_to_live(self, request: LeaseTimeToLive) -> LeaseTimeToLiveResponse:
        """Return the remaining time of a lease."""
        return await self.parts.leases.time_to_live(request)

    @serves
    async def lease_leases(self, _request: LeaseLeases) -> LeaseLeasesResponse:
        """Return all leases."""
        await self.driver.read_barrier()
        store = self.store
        ids = tuple([lease.id for lease in store.lessor])
        return LeaseLeasesResponse(store.header(store.mvcc.revision), ids)

    def _free_lease(self) -> int:
        """Choose an unused ID, derived from the log's position to be repeatable."""
        chance = self.random("lease", *self.lease_chance_key(), self._next_grant_number())
        while True:
            name = 1 + chance.below(1 << _LEASE_BITS)
            if name not in self.store.lessor:
                return name

    def lease_chance_key(self) -> tuple[int, int]:
        """Return the term and the position of the log."""
        raft = self.parts.driver.raft
        return raft.term, raft.log.last_index

    _grants = 0

    def _next_grant_number(self) -> int:
        self._grants += 1
        return self._grants
