"""Applies the faults of pods' networks in a simulated cluster."""

from collections.abc import Collection
from typing import Any

from kactors.api.meta import uid_of
from kactors.api.objects import Object, field
from kactors.cluster.errors import NotReady
from kactors.cluster.observer import Observer
from kactors.cluster.pod_query import PodQuery
from kactors.transport.streams.sim.pod_links import PodLinks
lazy from kactors.faults.network import Direction
lazy from kactors.faults.pod_network import PodNetworkFault, PodPartition


class PodNetworkFaults:
    """Selects the pods of a fault when it starts, and sets its rule for them."""

    def __init__(self, links: PodLinks, observer: Observer) -> None:
        self._links = links
        self._observer = observer

    def begin_fault(self, owner: str, fault: Any) -> None:
        """Apply a fault from now on."""
        assert isinstance(fault, PodNetworkFault), fault
        try:
            selected = self._select(PodQuery.parse(fault.pods))
            # Chaos Mesh refuses these too: their network is that of the node.
            pods = [uid_of(pod) for pod in selected if not field(pod, "spec", "hostNetwork")]
            peers = list(fault.peer_hosts)
            for query in map(PodQuery.parse, fault.peers):
                # "One pod, and one peer" with the same labels means two different pods.
                peers += map(_link_end_of, self._select(query, but=pods if query.count else ()))
        except NotReady:  # etcd has never started, so there are no pods
            return
        self._links.set(
            owner,
            fault.rule,
            pods,
            peers if fault.peers or fault.peer_hosts else None,
            outgoing=fault.direction is not Direction.IN,
            incoming=fault.direction is not Direction.OUT,
            spare_node=isinstance(fault, PodPartition) and fault.spare_node,
        )

    def end_fault(self, owner: str) -> None:
        """End a fault."""
        self._links.clear(owner)

    def felt(self, owner: str) -> bool:
        """Return whether a fault has affected a packet."""
        return self._links.felt(owner)

    def _select(self, query: PodQuery, but: Collection[str] = ()) -> list[Object]:
        def objects(resource: str) -> list[Object]:
            return [obj for obj in self._observer.objects(resource) if uid_of(obj) not in but]

        return query.pods_of(objects)


def _link_end_of(pod: Object) -> str:
    return str(pod["spec"]["nodeName"]) if field(pod, "spec", "hostNetwork") else uid_of(pod)
