"""The configuration of one node."""

from collections.abc import Container, Mapping
from typing import Final

import attrs

from kactors.actors.supervision import above
from kactors.api.features import MINOR
from kactors.api.objects import Object
from kactors.api.timing import Timing
from kactors.client.config import ClientConfig
from kactors.interpreter import classes
from kactors.node.capacity import DEFAULT_CAPACITY

DEFAULT_EVICTION: Final[Mapping[str, str]] = {
    "memory.available": "100Mi",
    "nodefs.available": "10%",
    "imagefs.available": "15%",
}


@classes.frozen(kw_only=True)
class KubeletConfig:
    """The configuration of a kubelet; times in seconds, defaults are upstream's.

    Attributes:
        node: the name of the Node.
        node_ip: its address.
        second_ip: its address of the other family, if it has both.
        client: how to reach the apiservers, as ``system:node:NAME``.
        labels: of the Node, besides those of every node.
        capacity: resources of the Node, as quantities.
        reserved: what of it is not for pods.
        minor: the second number of the Kubernetes release.
        external_cloud: a cloud controller manager initialises the Node: it is tainted until then,
            and its addresses and zone come from there.
        provider_id: of the Node, if known.
        pod_cidr: range of pod addresses, or one of each family with a comma between them; by
            default the Node's ``spec.podCIDRs`` are waited for.
        taints: that the Node is registered with.
        lease_seconds: the duration of the Node's Lease, which is renewed four times in that period.
        status_seconds: the time between two computations of the Node's status.
        report_seconds: the Node's status is reported at least this often, even if unchanged.
        sync_seconds: the period at which mounted ConfigMaps and Secrets are read again.
        events: whether the lifecycle of pods is reported as Events.
        pending_seconds: the time for which a starting pod's status is not reported.
        detailed_events: whether Events also report that an image was pulled, that a container was
            created, and the changes of the Node, as upstream's do. Each is a write.
        secure_keys: whether the keys of pods are really random, instead of following from the seed.
        eviction_hard: what must be available, as quantities or percentages by signal; pods are
            evicted below that.
        pressure_seconds: for how long the condition of a shortage outlasts it.
        controller_attach_detach: volumes with a driver are attached by a controller, which is
            waited for.
        static_pods: manifests of pods that this node runs whether an apiserver knows them or not.
        timing: the speed at which sandboxes, containers and the kubelet itself start and stop.
        spared_nodes: the nodes whose heartbeats nobody checks, and which so send none.
    """

    node: str
    node_ip: str
    client: ClientConfig
    labels: Mapping[str, str] = attrs.field(factory=dict)
    capacity: Mapping[str, str] = DEFAULT_CAPACITY
    reserved: Mapping[str, str] = attrs.field(factory=dict)
    minor: int = MINOR
    external_cloud: bool = False
    provider_id: str = ""
    pod_cidr: str = ""
    taints: tuple[Object, ...] = ()
    lease_seconds: int = attrs.field(default=40, validator=above(0))
    status_seconds: float = attrs.field(default=10.0, validator=above(0))
    report_seconds: float = attrs.field(default=300.0, validator=above(0))
    sync_seconds: float = attrs.field(default=60.0, validator=above(0))
    events: bool = True
    detailed_events: bool = True
    pending_seconds: float = 0.0
    secure_keys: bool = False
    eviction_hard: Mapping[str, str] = DEFAULT_EVICTION
    pressure_seconds: float = attrs.field(default=300.0, validator=above(0))
    controller_attach_detach: bool = True
    static_pods: tuple[Object, ...] = ()
    second_ip: str = ""
    timing: Timing = attrs.field(factory=Timing)
    spared_nodes: Container[str] = attrs.field(default=(), eq=False, repr=False)

    @property
    def node_ips(self) -> tuple[str, ...]:
        """The node's addresses, the main one first."""
        return (self.node_ip, self.second_ip) if self.second_ip else (self.node_ip,)
