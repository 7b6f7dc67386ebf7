"""The data from which a cluster is started, for simulated and live clusters alike.

A cluster is built in three steps:

1. The user describes it with a `Topology`: the numbers of nodes, the zones and the settings.
2. A `Blueprint` adds what the components of one cluster share, such as the issuer of their tokens
   and the network's routes. Its methods derive the configuration of each component.
3. `kactors.cluster.components` turns the blueprint into a `HostPlan` for each *host* (machine). It
   has an `ActorPlan` for each component on that host, because components run as actors.

A *simulated* cluster runs in one process with virtual time; a *live* one has real processes. A
*knob* is a setting in the topology, named ``component.field``, which overrides that field of the
component's configuration. A *lean* topology saves time by not storing the Events of built-in
components. *Upstream* is the real Kubernetes, whose behaviour kactors imitates.
"""

from collections.abc import Callable
from typing import Any, Final

import attrs
from attrs import AttrsInstance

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
from kactors.cluster.knobs import COMPONENTS, configured
from kactors.cluster.topology import Machine, Topology
from kactors.controllers.certificates.authority import SigningAuthority
from kactors.interpreter import classes
from kactors.node.claimed_volumes import VolumeStore
from kactors.node.machine import MakeRuntime, NodeMachine, simulated
from kactors.node.proxy.dataplane import Underlay
lazy from kactors.cloud.state import CloudState
lazy from kactors.cluster.fast_etcd.shared_store import SharedStore


@classes.frozen
class RequestLimit:
    """A component's client-side rate limit: requests per second, and the size of a burst."""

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
    """An actor that is started whenever its host boots.

    Attributes:
        name: the actor's name, which is its address on the host.
        factory: creates the actor at each start.
        policy: decides how the actor is restarted after a failure; None for the standard policy.
    """

    name: str
    factory: Callable[[], Actor]
    policy: RestartPolicy | None = None


@classes.frozen
class HostPlan:
    """A host with its actors.

    Attributes:
        actors: the actors that are started at each boot.
        machine: the state that the components of a worker node share; None on other hosts.
        size: the cores and the memory of a simulated host; None if CPU time and memory are not
            simulated for it.
    """

    name: str
    zone: str
    actors: tuple[ActorPlan, ...]
    machine: NodeMachine | None = None
    size: Machine | None = None


@classes.frozen
class Blueprint:
    """The topology of one cluster, with everything else that its components are configured from.

    Attributes:
        authority: issues the bearer token of each component. The apiservers verify tokens with it.
        cloud: the cloud that the nodes are in, if the topology has one.
        plugins: the user's own plugins for the schedulers.
        audit: the audit log of the apiservers, if there is one.
        signing: signs CertificateSigningRequests; without it, they get no certificate.
        service_hosts: whether a host named ``NAME.NAMESPACE.svc`` serves that Service's webhooks.
        api_services: whether the apiservers create APIServices for their own groups.
        proxy_certificate: the files of the certificate and the key with which the apiservers call
            extension servers.
        fault_log: called with the traceback of an unexpected exception in an apiserver's request
            handler. Without it, such an exception ends the apiserver.
        addons: further Kubernetes objects that must exist in the cluster.
        underlay: the routes between nodes, which map an IP address to the host that receives it.
        store: the contents of PersistentVolumes.
        runtime_of: takes the name of a node, and returns the factory of its container runtime.
        tokens: by the name of a simulated host, the bearer token that is assumed for requests of
            the user's programs there that carry none.
        on_event: called with each Event when a component records it, stored or not.
        on_unstored_event: called with each Event that a lean topology keeps out of the store.
        spared_nodes: the nodes into which no fault will be injected. To save time they send no
            heartbeats, and count as alive. Nodes can be added during a run, but not removed.
        shared_store: the one store that replaces the members of etcd at the level of detail
            ``fast``; None if each member has its own and replicates it with Raft.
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
        """Return the cloud's route table, or fixed routes between the nodes without a cloud."""
        return self.cloud or wires(self.topology)

    def client_of(
        self, user: User, limit: RequestLimit | None = None, master: str = ""
    ) -> ClientConfig:
        """Return the client configuration of a component.

        Args:
            user: the identity with which the component authenticates.
            limit: the rate limit, unless the knob ``client.qps`` is set. None for the client of an
                administrator, which has no limit.
            master: the host of a component that uses only the apiserver there, as with kubeadm.
        """
        token = self.authority.for_user(user)
        replicas = apiservers(self.topology)
        if master and self.has_upstream_delays:
            replicas = tuple(replica for replica in replicas if replica.host == master)
        recovery = self.recovery
        if limit is None:
            # Each command of an administrator connects anew, so it does not stay with a silent
            # apiserver as a long-running program with client-go does.
            recovery["client_go"] = False
        config = self.configured("client", ClientConfig, replicas=replicas, token=token, **recovery)
        if limit is None:
            return config
        # Built-in components never change the objects that they read, so they need no copies. In a
        # lean topology their Events go to the listeners instead of the apiserver.
        divert = self._notify_unstored_event_listeners if self.topology.lean else None
        config = attrs.evolve(
            config, own_copies=False, divert_events=divert, on_event=self._notify_event_listeners
        )
        if "qps" in self.topology.knobs_of("client"):
            return config
        return attrs.evolve(config, qps=limit.qps, burst=limit.burst)

    @property
    def has_upstream_delays(self) -> bool:
        """True if components imitate the time that upstream's take to recover from a failure.

        Only simulated clusters do, unless the knob ``timing.quick`` is set.
        """
        is_simulated = self.is_down is not None
        return is_simulated and not self.timing.quick

    @property
    def recovery(self) -> dict[str, Any]:
        """The fields of a `ClientConfig` that decide how a component recovers from failures.

        With upstream's delays, a client behaves like the client-go of the cluster's minor version.
        Otherwise it keeps the defaults. Each call returns a new dictionary.
        """
        if not self.has_upstream_delays:
            return {}
        return {"client_go": True, "is_down": self.is_down, "minor": self.topology.minor}

    def _notify_event_listeners(self, event: Object) -> None:
        for listener in self.on_event:
            listener(event)

    def _notify_unstored_event_listeners(self, event: Object) -> None:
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
            # As upstream, the next leader then has to wait until the Lease has expired.
            config = attrs.evolve(config, release_on_cancel=False)
        return config

    @property
    def timing(self) -> Timing:
        """The speed at which processes start and stop, from the knobs ``timing.*``."""
        return self.configured("timing", Timing)

    def configured[ConfigT: AttrsInstance](
        self, component: str, config: type[ConfigT], **fixed: Any
    ) -> ConfigT:
        """Return an instance of the class ``config``, with the knobs of ``component`` applied.

        ``fixed`` has the fields that the cluster sets itself, which are not available as knobs.
        """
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
