"""The listener of a live node at the kubelet's port, 10250."""

import ssl
from contextlib import suppress
from typing import Final

from kactors.actors import Actor
from kactors.apiserver.authentication.user import node_user
from kactors.client.config import ClientConfig
from kactors.cluster.kubelet_front import KubeletHttps
from kactors.cluster.plan import ActorPlan, Blueprint, HostPlan
from kactors.node.node_status import KUBELET_PORT
from kactors.transport.streams import StreamError, accept_all, network_of

KUBELET_SERVER: Final = "kubelet-https"


def kubelet_server(blueprint: Blueprint, plan: HostPlan, tls: ssl.SSLContext) -> ActorPlan:
    """Return the plan of a node's HTTPS server."""
    machine, client = plan.machine, blueprint.client_of(node_user(plan.name))
    assert machine is not None, f"{plan.name} is no node"
    return ActorPlan(
        KUBELET_SERVER, lambda: KubeletListener(plan.name, machine.node_ip, client, tls)
    )


class KubeletListener(Actor):
    """Serves the kubelet's HTTP server on its node, see `KubeletHttps`.

    Args:
        address: the address to listen at.
        client: the client for the apiservers, with the node's identity.
        tls: the TLS context of the server, which accepts client certificates.
    """

    def __init__(self, node: str, address: str, client: ClientConfig, tls: ssl.SSLContext) -> None:
        self._node = node
        self._address = address
        self._config = client
        self._tls = tls

    async def on_start(self) -> None:
        """Start to listen; do nothing if another kubelet uses the port."""
        server = KubeletHttps(self, self._node, self._config)
        with suppress(StreamError):
            listener = await network_of(self.host).listen(
                KUBELET_PORT, host=self._address, tls=self._tls
            )
            self.start_soon(accept_all, listener, server.accept, name="accept")
