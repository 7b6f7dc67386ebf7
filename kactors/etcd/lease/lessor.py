"""The lessor: the replicated state of leases and the keys attached to them.

It changes only by log entries, and contains no absolute times. Only the leader decides that a
lease has expired, see `kactors.etcd.lease.keeper`.

Source: ``server/lease/lessor.go`` of etcd.
"""

from collections.abc import Iterator, Sequence

import attrs

from kactors.etcd.errors import EtcdError, LeaseExists, LeaseNotFound, LeaseTtlTooLarge
from kactors.etcd.messages.lease import Checkpoint
from kactors.etcd.mvcc.kvstore import Change
from kactors.interpreter import classes

#: Seconds; more is refused, as by etcd.
TTL_MAX = 9_000_000_000


@classes.define
class Lease:
    """One lease.

    Attributes:
        id: the lease ID, never 0.
        ttl: the time to live in seconds.
        remaining_ttl: the remaining seconds at the last checkpoint; 0 for the full ``ttl``.
        keys: the attached keys.
    """

    id: int
    ttl: int
    remaining_ttl: int = 0
    keys: dict[bytes, None] = attrs.field(factory=dict)


class Lessor:
    """The leases of a store."""

    def __init__(self) -> None:
        self._leases: dict[int, Lease] = {}
        self._granted: list[Lease] = []
        self._ended: list[int] = []

    def __contains__(self, lease: object) -> bool:
        return lease in self._leases

    def __iter__(self) -> Iterator[Lease]:
        """Yield the leases, sorted by ID."""
        return iter([self._leases[name] for name in sorted(self._leases)])

    def __len__(self) -> int:
        return len(self._leases)

    def get(self, lease: int) -> Lease | None:
        """Return a lease, or None if it does not exist."""
        return self._leases.get(lease)

    def grant(self, lease: int, ttl: int) -> Lease:
        """Create a lease.

        Raises:
            LeaseNotFound: the ID is 0, which is not valid.
            LeaseExists: the ID is in use.
            LeaseTtlTooLarge: ``ttl`` exceeds `TTL_MAX`.
        """
        problem = _problem_of_grant(lease, ttl, exists=lease in self._leases)
        if problem is not None:
            raise problem
        return self.add(Lease(lease, ttl))

    def add(self, lease: Lease) -> Lease:
        """Add an existing lease, for example from a snapshot."""
        self._leases[lease.id] = lease
        self._granted.append(lease)
        return lease

    def take_news(self) -> tuple[list[Lease], list[int]]:
        """Return the leases granted and the IDs revoked since the last call."""
        news = self._granted, self._ended
        self._granted, self._ended = [], []
        return news

    def replace(self, other: "Lessor") -> None:
        """Replace all leases with those of ``other``."""
        self._ended += self._leases
        self._leases = {}
        for lease in other:
            self.add(lease)

    def revoke(self, lease: int) -> Sequence[bytes]:
        """Remove a lease; return its keys, sorted, which the caller must delete.

        Raises:
            LeaseNotFound: the lease does not exist.
        """
        ended = self._leases.pop(lease, None)
        if ended is None:
            raise LeaseNotFound
        self._ended.append(lease)
        return sorted(ended.keys)

    def checkpoint(self, checkpoint: Checkpoint) -> None:
        """Record the remaining time of a lease; ignored if the lease does not exist."""
        lease = self._leases.get(checkpoint.id)
        if lease is not None:
            lease.remaining_ttl = checkpoint.remaining_ttl

    def follow(self, change: Change) -> None:
        """Detach a changed key from its previous lease, and attach it to the new one."""
        kv, previous = change
        before = 0 if previous is None else previous.lease
        if before == kv.lease:
            return
        # A revoked lease is gone before its keys are.
        if before and before in self._leases:
            del self._leases[before].keys[kv.key]
        if kv.lease:
            self._leases[kv.lease].keys[kv.key] = None


def _problem_of_grant(lease: int, ttl: int, *, exists: bool) -> EtcdError | None:
    if not lease:
        return LeaseNotFound()
    if ttl > TTL_MAX:
        return LeaseTtlTooLarge()
    return LeaseExists() if exists else None
