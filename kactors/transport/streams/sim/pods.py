"""The network stack of a pod: an address and ports of its own, on the links of its node."""

from kactors.transport.streams.sim.pod_links import LinkEnd
from kactors.transport.streams.sim.tcp_stack import TcpStack


class PodStack(TcpStack):
    """The streams of one pod, which its containers share.

    Args:
        node: the stack of the node, whose links, routes and power the pod uses.
        name: the name in traces and errors; a number is added if an earlier pod had it.
        address: the pod's primary address.
        uid: the pod's UID, by which faults of its network know it.
    """

    def __init__(self, node: TcpStack, name: str, address: str, uid: str = "") -> None:
        super().__init__(node.network, node.network.unused_name(name))
        self.node, self.host = node, node.host
        self.link_end = LinkEnd(node.name, uid)
        self._removed = False
        self.network.names.assign(self.name, address)
        node.pods[self] = None

    @property
    def answers(self) -> bool:
        """True if the pod exists, and its node runs."""
        return not self._removed and self.node.answers

    @property
    def absence(self) -> str:
        """The reason why nothing answers at this address."""
        return "pod removed" if self._removed and self.node.answers else self.node.absence

    def crash(self, *, power: bool) -> None:
        """Remove the pod: nothing answers at its address any more."""
        super().crash(power=power)
        self._removed = True
        self.node.pods.pop(self, None)
