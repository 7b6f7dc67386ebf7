"""Connections to a live cluster, for commands and for its supervisor."""

from collections.abc import AsyncIterator, Awaitable
from contextlib import asynccontextmanager
from typing import Final, NamedTuple

import attrs

from kactors.actors.errors import RequestError
from kactors.actors.live_world import LiveWorld
from kactors.actors.requester import HostRequester
from kactors.api.errors import ApiError
from kactors.api.meta import is_true, name_of
from kactors.api.objects import Object, field
from kactors.api.times import parse_time
from kactors.apiserver.messages import Health
from kactors.client.config import ClientConfig, WarningHandler, ignore_warning
from kactors.client.errors import ClientError
from kactors.client.rest import Client
from kactors.cluster.addresses import apiservers, etcd_members
from kactors.cluster.live import identities
from kactors.cluster.live.data_directory import DataDirectory
from kactors.cluster.live.events import Seen
from kactors.cluster.live.transports import transport_of
from kactors.cluster.topology import Topology
from kactors.etcd.errors import EtcdError
from kactors.etcd.messages import Status
from kactors.runtime import open_nursery
from kactors.transport.envelope import Address


class Access(NamedTuple):
    """Access to a running cluster: a requester and an authenticated client.

    Attributes:
        requester: sends requests to any actor.
        client: sends requests to the apiservers, as a user with all rights.
    """

    requester: HostRequester
    client: Client


@asynccontextmanager
async def connect_to_cluster(
    data: DataDirectory,
    host: str,
    *,
    timeout: float = 30.0,
    on_warning: WarningHandler = ignore_warning,
) -> AsyncIterator[Access]:
    """Connect to the cluster as a host without actors of its own, on asyncio or trio.

    Args:
        host: the name for the host's certificate; simultaneous connections need different ones.
        timeout: the timeout of each call in seconds.
        on_warning: called with each warning of the apiservers.

    Raises:
        LiveClusterError, TlsError: files are missing from the directory, or invalid.
    """
    settings = data.settings()
    replicas = apiservers(settings.topology)
    token = identities.admin_token(data.pki)
    # A client with a shorter timeout than that of one replica would never try another one.
    config = ClientConfig(
        replicas=replicas,
        token=token,
        timeout=timeout,
        read_timeout=min(5.0, timeout / 2),
        write_timeout=min(10.0, timeout),
        on_warning=on_warning,
    )
    async with LiveWorld() as world:
        machine = world.add_host(host, transport_of(data, settings, host))
        requester = HostRequester(machine.system, host)
        yield Access(requester, Client.connect(requester, config))


_ASK_SECONDS: Final = 1.0
_LIST_SECONDS: Final = 2.0


#: The namespace in which kubelets renew their Leases.
_NODE_LEASES: Final = "kube-node-lease"


async def check_health(access: Access, topology: Topology, *, since_ns: int) -> Seen:
    """Query the state of all components; omit answers that take more than two seconds.

    Args:
        access: the connection to the cluster.
        topology: the masters and nodes to check.
        since_ns: the earliest valid heartbeat, in nanoseconds since 1970; a node without a later
            one is not ready, whatever its status.
    """
    looks = _Checks(access, since_ns)
    async with open_nursery() as nursery:
        for replica in apiservers(topology):
            nursery.start_soon(looks.apiserver, replica)
        for member in etcd_members(topology):
            nursery.start_soon(looks.member, member)
        if topology.node_names:  # otherwise the list would only hold others' nodes, maybe thousands
            nursery.start_soon(looks.list_nodes)
    order = topology.master_names
    return Seen(
        etcd_leader=max(looks.leaders)[1] if looks.leaders else "",
        apiservers=tuple(name for name in order if name in looks.serving),
        nodes=tuple(name for name in topology.node_names if name in looks.ready),
    )


@attrs.define
class _Checks:
    _access: Access
    _since_ns: int
    serving: list[str] = attrs.field(factory=list)
    leaders: list[tuple[int, str]] = attrs.field(factory=list)
    ready: list[str] = attrs.field(factory=list)

    async def apiserver(self, replica: Address) -> None:
        """Record whether an apiserver is ready."""
        health = await _or_none(
            self._access.requester.request(replica, Health(), timeout=_ASK_SECONDS)
        )
        if health is not None and health.ready:
            self.serving.append(replica.host)

    async def member(self, member: Address) -> None:
        """Record whether an etcd member is the leader."""
        status = await _or_none(
            self._access.requester.request(member, Status(), timeout=_ASK_SECONDS)
        )
        if status is not None and status.leader == status.header.member_id:
            self.leaders.append((status.header.raft_term, member.host))

    async def list_nodes(self) -> None:
        client = self._access.client.impatient(_LIST_SECONDS)
        nodes = await _or_none(client.resource("nodes").list())
        leases = await _or_none(client.resource("leases").list(_NODE_LEASES))
        if nodes is None or leases is None:
            return
        alive = {name_of(lease) for lease in leases.items if self._is_fresh(lease)}
        self.ready += [
            name_of(node)
            for node in nodes.items
            if is_true(node, "Ready") and name_of(node) in alive
        ]

    def _is_fresh(self, lease: Object) -> bool:
        renewed = field(lease, "spec", "renewTime")
        return renewed is not None and parse_time(renewed) >= self._since_ns


async def _or_none[AnswerT](asking: Awaitable[AnswerT]) -> AnswerT | None:
    """Return an answer; ``None`` after an error."""
    try:
        return await asking
    except RequestError, EtcdError, ApiError, ClientError:
        return None
