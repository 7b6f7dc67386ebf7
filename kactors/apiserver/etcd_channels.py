"""The times at which the resources of an API server reconnect to an etcd that was down.

Upstream has a gRPC channel for each resource, and each backs off by itself while its connections
are refused. So some resources are served long before others. The attempts are computed, not sent.

Source: apiserver ``storagebackend/factory/etcd3.go`` (newETCD3Storage), grpc-go
``backoff/backoff.go``.
"""

from math import inf
from typing import Final

from kactors.etcd.client_errors import ClusterUnavailable
from kactors.runtime import Random, current_time, sleep
from kactors.transport.envelope import Address

_FIRST_SECONDS: Final = 1.0
_LONGEST_SECONDS: Final = 120.0
_FACTOR: Final = 1.6
_JITTER: Final = 0.2


class EtcdChannels:
    """The backoff of each resource since all of etcd's ``members`` began to refuse connections.

    Attributes:
        may_back_off: False if every resource is known to be connected.
        refused_at: the latest time at which all members refused.
    """

    def __init__(self, members: int, random: Random) -> None:
        self.may_back_off = False
        self._members = members
        self._random = random
        self._refusing: set[Address] = set()
        self.refused_at = self._down_at = self._up_at = -inf
        self._attempts: dict[bytes, tuple[float, float]] = {}  # the next, and the pause before it

    def note(self, member: Address, has_refused: bool) -> None:
        """Record that a member has refused or accepted a connection."""
        if not has_refused:
            self._refusing.clear()  # the others are not asked again, and may be back as well
            self._up_at = min(self._up_at, current_time())
            return
        self._refusing.add(member)
        if len(self._refusing) == self._members:
            self.refused_at = current_time()
            if self._up_at < inf:
                self.may_back_off, self._down_at, self._up_at = True, current_time(), inf
                self._attempts.clear()

    async def wait_for(self, key: bytes, seconds: float) -> None:
        """Wait until the resource of a key is connected.

        Raises:
            ClusterUnavailable: that takes more than ``seconds``.
        """
        parts, end = key.split(b"/")[2:4], current_time() + seconds
        if not any(parts):  # the list of all keys, which upstream does not have
            return
        is_nested = b"." in parts[0] or parts[0] == b"services"  # which also holds the Endpoints
        resource = b"/".join(parts) if is_nested else parts[0]
        while (due := self._next_attempt(resource)) > (now := current_time()):
            await sleep(min(due, end) - now + 1e-6)  # clocks count nanoseconds, and sums do not
            if current_time() > end:
                raise ClusterUnavailable(f"the client for {resource.decode()} has not reconnected")
        self.may_back_off = now < self._up_at + _LONGEST_SECONDS * (1 + _JITTER)

    def _next_attempt(self, resource: bytes) -> float:
        """Return the time of the first attempt that has not been refused."""
        due, pause = self._attempts.get(resource, (self._down_at + _FIRST_SECONDS, _FIRST_SECONDS))
        while due <= min(self._up_at, current_time()):
            pause = min(_FACTOR * pause, _LONGEST_SECONDS)
            due += pause * self._random.uniform(1 - _JITTER, 1 + _JITTER)
        self._attempts[resource] = due, pause
        return due
