"""The transports between the hosts of a live cluster: TCP with mutual TLS."""

from collections.abc import Callable, Sequence
from contextlib import suppress
from datetime import UTC, datetime
from typing import Final

from kactors.actors import Actor
from kactors.actors.errors import RequestError
from kactors.apiserver.messages import Health
from kactors.cluster.live.data_directory import DataDirectory
from kactors.cluster.live.machines.namespaces import MachineTransport
from kactors.cluster.live.machines.plan import inner_endpoint
from kactors.cluster.live.settings import LiveSettings
from kactors.cluster.plan import ActorPlan
from kactors.runtime import open_nursery, sleep
from kactors.transport.envelope import Address, Transport
from kactors.transport.tcp import TcpTransport
from kactors.transport.tls import load_tls


def transport_of(
    data: DataDirectory,
    settings: LiveSettings,
    host: str,
    *,
    inside: bool = False,
    to_nodes: bool = False,
) -> Callable[[int], Transport]:
    """Return a factory for the transport of each life of a host.

    Args:
        host: the host whose transport it is.
        to_nodes: whether to connect to nodes as well, not only to masters.
        inside: whether the host and this process are in the cluster's own network.

    Raises:
        TlsError: its certificate is of no use.
    """
    tls = load_tls(data.pki, host, now=datetime.now(UTC))  # noqa: TID251 - live-only module
    topology, endpoints = settings.topology, settings.endpoints
    # Masters answer nodes and clients where these have called from.
    wide = to_nodes or host in topology.node_names
    dialled = settings.hosts if wide else topology.master_names
    kind: type[TcpTransport] = TcpTransport
    if inside:
        kind = MachineTransport
        endpoints = {name: inner_endpoint(settings, name) for name in settings.hosts}
        dialled = topology.master_names  # nodes need each other for simulated traffic alone
    peers = {name: endpoints[name] for name in dialled if name != host}

    def make_transport(incarnation: int) -> Transport:
        return kind(
            host=host,
            incarnation=incarnation,
            listen=endpoints.get(host),
            peers=peers,
            tls=tls,
        )

    return make_transport


PRESENCE: Final = "presence"
_PERIOD: Final = 10.0


class NodePresence(Actor):
    """Sends a request to every apiserver regularly, to keep the connections open.

    Masters reach nodes only over connections that these have opened. A kubelet stays with one
    apiserver; without more, the others could not fetch the logs of its containers.

    Args:
        apiservers: the addresses of all apiservers.
    """

    def __init__(self, apiservers: Sequence[Address]) -> None:
        self._apiservers = apiservers

    async def on_start(self) -> None:
        """Connect to every master."""
        self.start_soon(self._run)

    async def _run(self) -> None:
        """Contact every apiserver periodically."""
        while True:
            async with open_nursery() as nursery:
                for apiserver in self._apiservers:
                    nursery.start_soon(self._ask, apiserver)
            await sleep(_PERIOD)

    async def _ask(self, apiserver: Address) -> None:
        """Send a health request, and ignore its outcome."""
        with suppress(RequestError):
            await self.request(apiserver, Health(), timeout=_PERIOD)


def presence(apiservers: Sequence[Address]) -> ActorPlan:
    """Return the plan of the actor for one node."""
    return ActorPlan(PRESENCE, lambda: NodePresence(apiservers))
