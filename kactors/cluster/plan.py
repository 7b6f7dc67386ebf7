"""The plan of a cluster: hosts and their actors, for simulated and live clusters."""

from collections.abc import Callable
from typing import TYPE_CHECKING, Any, Final

import attrs

from kactors.actors import Actor, RestartPolicy
from kactors.api.objects import Object
from kactors.api.timing import Timing
from kactors.apiserver.audit.auditor import AuditConfig
from kactors.apiserver.authentication.tokens import TokenAuthority
from kactors.apiserver.authentication.user import User
from kactors.client.config import ClientConfig
from kactors.client.leader_election import LeaderElectionConfig
from kactors.cluster.addresses import apiservers, wires
from kactors.cluster.custom_components import CustomPlugin
from kactors.cluster.errors import InvalidTopology
from kactors.cluster.knobs import COMPONENTS, ConfigT, configured
from kactors.cluster.topology import Machine, Topology
from kactors.controllers.certificates.authority import SigningAuthority
from kactors.interpreter import classes
from kactors.node.claimed_volumes import VolumeStore
from kactors.node.machine import MakeRuntime, NodeMachine, simulated
from kactors.node.proxy.dataplane import Underlay

if TYPE_CHECKING:
    from kactors.cloud.state import CloudState
    from kactors.cluster.fast_etcd.shared_store import SharedStore


@classes.frozen
class RequestLimit:
    """The request rate limit of a component."""

    qps: float
    burst: int


#: ``--kube-api-qps`` and ``--kube-api-burst`` of the controller managers, for each controller.
CONTROLLER_LIMIT: Final = RequestLimit(20.0, 30)
#: ``clientConnection`` of KubeSchedulerConfiguration; ``kubeAPIQPS`` of KubeletConfiguration.
SCHEDULER_LIMIT: Final = RequestLimit(50.0, 100)
KUBELET_LIMIT: Final = RequestLimit(50.0, 100)
#: ``clientConnection`` of KubeProxyConfiguration; ``--kube-client-qps`` of cluster-autoscaler.
PROXY_LIMIT: Final = RequestLimit(5.0, 10)
AUTOSCALER_LIMIT: Final = RequestLimit(5.0, 10)


@classes.frozen
class ActorPlan:
    """An actor that starts with each life of a host.

    Attributes:
        factory: creates the actor at each start.
        policy: the policy of its supervisor; by default the standard policy.
    """

    name: str
    factory: Callable[[], Actor]
    policy: RestartPolicy | None = None


@classes.frozen
class HostPlan:
    """A host with its actors.

    Attributes:
        actors: the actors that each of its lives begins with.
        machine: the machine of a node, which its programs share.
        size: the cores and the memory of a simulated host; None if its work costs nothing.
    """

    name: str
    zone: str
    actors: tuple[ActorPlan, ...]
    machine: NodeMachine | None = None
    size: Machine | None = None


@classes.frozen
class Blueprint:
    """The topology, and the client identities for its components.

    Attributes:
        authority: issues the identity of each component; the apiservers' own.
        cloud: the cloud that the nodes are in, if the topology has one.
        plugins: the user's own plugins for the schedulers.
        audit: the audit log of the apiservers, if there is one.
        signing: signs certificate requests; without it, they wait.
        service_hosts, api_services, proxy_certificate, fault_log: see `ApiServerConfig`.
        underlay: maps addresses to the hosts that receive their packets.
        store: the storage behind claimed volumes.
        runtime_of: returns what makes the runtime of a node's containers, by the node's name.
        addons: further objects that are to be there.
        tokens: the tokens of programs on simulated hosts, by host, for those whose clients send
            none.
        on_event: called with each Event when a component records it, stored or not.
        on_unstored_event: called with each Event that a lean topology keeps out of the store.
        spared_nodes: the nodes that no fault will strike. To save time they send no heartbeats,
            and count as alive. Nodes can be added during a run, but not removed.
        shared_store: the store of all members of etcd, if they are not to replicate their own.
        is_down: returns whether a simulated host is off; None in a live cluster.
    """

    topology: Topology
    authority: TokenAuthority
    cloud: "CloudState | None" = None
    plugins: tuple[CustomPlugin, ...] = ()
    audit: AuditConfig | None = None
    signing: SigningAuthority | None = attrs.field(default=None, kw_only=True)
    service_hosts: bool = attrs.field(default=True, kw_only=True)
    api_services: bool = attrs.field(default=False, kw_only=True)
    proxy_certificate: tuple[str, str] | None = attrs.field(default=None, kw_only=True)
    fault_log: Callable[[str], None] | None = attrs.field(default=None, kw_only=True)
    addons: tuple[Object, ...] = attrs.field(default=(), kw_only=True)
    underlay: Underlay = attrs.field(eq=False)
    store: VolumeStore = attrs.field(factory=VolumeStore, eq=False)
    runtime_of: Callable[[str], MakeRuntime] = attrs.field(default=lambda _: simulated, eq=False)
    tokens: dict[str, str] = attrs.field(factory=dict, eq=False, kw_only=True)
    on_event: list[Callable[[Object], None]] = attrs.field(factory=list, eq=False, kw_only=True)
    on_unstored_event: list[Callable[[Object], None]] = attrs.field(
        factory=list, eq=False, kw_only=True
    )
    spared_nodes: set[str] = attrs.field(factory=set, eq=False, kw_only=True)
    shared_store: "SharedStore | None" = attrs.field(default=None, eq=False, kw_only=True)
    is_down: Callable[[str], bool] | None = attrs.field(default=None, eq=False, kw_only=True)

    @underlay.default
    def _underlying_network(self) -> Underlay:
        return self.cloud or wires(self.topology)

    def client_of(
        self, user: User, limit: RequestLimit | None = None, master: str = ""
    ) -> ClientConfig:
        """Return the client configuration of a component.

        Args:
            limit: the rate limit, unless knobs of clients set another one.
            master: the host of a component that uses only the apiserver there, as with kubeadm.
        """
        token = self.authority.for_user(user)
        replicas = apiservers(self.topology)
        if master and self.has_upstream_delays:
            replicas = tuple(replica for replica in replicas if replica.host == master)
        # Administrators have no limit, and each of their commands connects anew.
        recovery = self.recovery | ({} if limit else {"client_go": False})
        config = self.configured("client", ClientConfig, replicas=replicas, token=token, **recovery)
        if limit is None:
            return config
        divert = self._pass_on_event if self.topology.lean else None
        config = attrs.evolve(
            config, own_copies=False, divert_events=divert, on_event=self._note_event
        )
        if "qps" in self.topology.knobs_of("client"):
            return config
        return attrs.evolve(config, qps=limit.qps, burst=limit.burst)

    @property
    def has_upstream_delays(self) -> bool:
        """True if components recover as slowly as upstream's; live ones never wait on purpose."""
        return self.is_down is not None and not self.timing.quick

    @property
    def recovery(self) -> dict[str, Any]:
        """The fields of a `ClientConfig` that decide how a component recovers from failures."""
        if not self.has_upstream_delays:
            return {}
        return {"client_go": True, "is_down": self.is_down, "minor": self.topology.minor}

    def _note_event(self, event: Object) -> None:
        for listener in self.on_event:
            listener(event)

    def _pass_on_event(self, event: Object) -> None:
        for listener in self.on_unstored_event:
            listener(event)

    def election(self, name: str) -> LeaderElectionConfig:
        """Return the leader election settings of a component.

        Controller managers do not release their Lease when they stop, unless a knob requests it.
        """
        config = self.configured("election", LeaderElectionConfig, name=name)
        if name.endswith("controller-manager") and (
            "release_on_cancel" not in self.topology.knobs_of("election")
        ):
            config = attrs.evolve(config, release_on_cancel=False)
        return config

    @property
    def timing(self) -> Timing:
        """The speed at which processes start and stop, from the knobs ``timing.*``."""
        return self.configured("timing", Timing)

    def configured(self, component: str, config: type[ConfigT], **fixed: Any) -> ConfigT:
        """Return a component's configuration; see `kactors.cluster.knobs.configured`."""
        return configured(component, self.topology.knobs_of(component), config, **fixed)

    def check_knobs(self) -> None:
        """Raise an error if a knob belongs to no component.

        Raises:
            InvalidTopology: a knob belongs to no component.
        """
        for name, _ in self.topology.knobs:
            if "." not in name or name.partition(".")[0] not in COMPONENTS:
                raise InvalidTopology(
                    f"the knob {name!r} belongs to no component: begin it with one of "
                    f"{', '.join(COMPONENTS)}, and a dot",
                    literal=name,
                )
