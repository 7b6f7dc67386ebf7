"""Abandoned resource versions: those that clients saw before time was set back.

When the cluster goes back in time, a client may keep the resource version of an object from the
abandoned future. If a later change got the same number, the client would confuse the two states. So
etcd skips all revisions of that future (`AdvanceRevision`), and an apiserver answers requests with
one of them as after a compaction, with 410, so that clients list again.
"""

from collections.abc import Callable
from functools import partial
from typing import Final
from urllib.parse import parse_qs

from kactors.actors.errors import RequestError
from kactors.api.errors import Expired
from kactors.apiserver.http.config import HttpFrontConfig
from kactors.apiserver.http.front import HttpFront
from kactors.apiserver.http.writing import refusal
from kactors.cluster.addresses import ADMIN_HOST, APISERVER
from kactors.cluster.http_front import HTTP_FRONT
from kactors.cluster.simulated import SimulatedCluster
from kactors.etcd.errors import EtcdError
from kactors.etcd.messages.maintenance import AdvanceRevision
from kactors.etcd.server.member_base import MemberBase
from kactors.runtime import sleep
from kactors.transport.envelope import Address
from kactors.transport.http.messages import Response
from kactors.transport.http.server import Exchange, HttpLimits

#: The apiservers' port for external clients; programs of the scenario use the usual port.
PLAYED_PORT: Final = 6444

#: Clients live in real time, so how long they take in virtual time means nothing.
_LIMITS: Final = HttpLimits(idle_seconds=1e9, head_seconds=1e9, body_seconds=1e9)
_AGAIN_S: Final = 0.2


class Futures:
    """The ranges of abandoned resource versions.

    Args:
        cluster: the cluster, whose store skips them.
    """

    def __init__(self, cluster: SimulatedCluster) -> None:
        self._cluster = cluster
        self._gone: list[range] = []

    def abandon(self, now: int, last: int) -> None:
        """Skip the revisions above ``now`` up to ``last``, and reject requests that name them."""
        if last <= now:
            return
        self._gone.append(range(now + 1, last + 1))
        machine = self._cluster.world.hosts[ADMIN_HOST].machine
        machine.spawn(self._skip, last, name="skip revisions")

    def has(self, revision: int) -> bool:
        """Return whether a revision was abandoned."""
        return any(revision in span for span in self._gone)

    async def _skip(self, last: int) -> None:
        """Make etcd skip revisions, as soon as it has a leader."""
        observer = self._cluster.observer
        while True:
            for host, member in observer.of_kind(MemberBase):
                if member.leads and host == observer.etcd_leader():
                    try:
                        await member.write(AdvanceRevision(last))
                    except EtcdError, RequestError:
                        continue
                    return
            await sleep(_AGAIN_S)


class _PlayedFront(HttpFront):
    """The HTTP front end of an apiserver, which rejects abandoned resource versions."""

    def __init__(self, config: HttpFrontConfig, is_gone: Callable[[int], bool]) -> None:
        super().__init__(config)
        self._is_gone = is_gone

    async def handle(self, exchange: Exchange) -> Response | None:
        """Answer a request; with 410 if its resource version was abandoned."""
        target = exchange.request.target
        if "resourceVersion=" in target:
            query = parse_qs(target.partition("?")[2])
            version = query.get("resourceVersion", [""])[0]
            if version.isdecimal() and self._is_gone(int(version)):
                return refusal(Expired(f"too old resource version: {version}: time was taken back"))
        return await super().handle(exchange)


def serve(cluster: SimulatedCluster, futures: Futures) -> None:
    """Start the HTTP front end of every apiserver."""
    world, blueprint = cluster.world, cluster.blueprint
    masters = blueprint.topology.master_names
    for master in masters:
        config = HttpFrontConfig(
            apiserver=Address(master, APISERVER),
            authority=blueprint.authority,
            minor=blueprint.topology.minor,
            address="0.0.0.0",  # noqa: S104 - of a simulated host
            port=PLAYED_PORT,
            limits=_LIMITS,
        )
        front = partial(_PlayedFront, config, futures.has)
        world.hosts[master].deploy(front, f"{HTTP_FRONT}-played")
