"""The actors on masters and nodes, as plans."""

from collections.abc import Iterator, Mapping
from functools import partial

import attrs

from kactors.actors import Actor
from kactors.actors.supervision import above, at_least
from kactors.api.errors import MalformedQuantity
from kactors.api.features import enabled
from kactors.api.quantity import milli_value
from kactors.api.registry import REGISTRY
from kactors.api.timing import Timing
from kactors.apiserver.authentication.user import (
    KUBE_CONTROLLER_MANAGER,
    KUBE_PROXY,
    KUBE_SCHEDULER,
    admin_user,
    component_user,
    node_user,
    service_account_user,
)
from kactors.apiserver.config import ApiServerConfig
from kactors.apiserver.server import ApiServer
from kactors.client.config import ClientConfig
from kactors.cluster.addon_manager import ADDON_MANAGER, AddonManager, AddonManagerConfig
from kactors.cluster.addresses import (
    APISERVER,
    CONTROLLER_MANAGER,
    ETCD,
    KUBELET,
    SCHEDULER,
    apiservers,
    dns_ip,
    etcd_members,
    master_ips,
    node_ips,
    pod_cidrs,
    service_cidr,
)
from kactors.cluster.custom_components import scheduler_with
from kactors.cluster.dns import dns_manifests
from kactors.cluster.errors import InvalidTopology
from kactors.cluster.plan import (
    CONTROLLER_LIMIT,
    KUBELET_LIMIT,
    PROXY_LIMIT,
    SCHEDULER_LIMIT,
    ActorPlan,
    Blueprint,
    HostPlan,
)
from kactors.cluster.processes import (
    APISERVER_LISTENS_AFTER,
    APISERVER_START,
    ETCD_POLICY,
    ETCD_START,
    MANAGER_START,
    PROXY_START,
    SCHEDULER_START,
    process_policy,
)
from kactors.cluster.topology import Machine, NodePool
from kactors.controllers.certificates.controllers import SigningController
from kactors.controllers.controller_manager import (
    CONTROLLERS,
    ControllerManager,
    Kind,
    ManagerConfig,
)
from kactors.controllers.endpoints import EndpointsController
from kactors.controllers.endpointslice.controller import EndpointSliceController
from kactors.controllers.node_lifecycle.controller import NodeLifecycleController
from kactors.controllers.node_lifecycle.decisions import EvictionRates, Grace
from kactors.controllers.root_ca_publisher import RootCACertPublisher, TrustBundlePublisher
from kactors.controllers.service_account_tokens import TokensController
from kactors.etcd.server.config import MemberConfig
from kactors.etcd.server.member import MEMBER_POLICY, EtcdMember
from kactors.interpreter import classes
from kactors.node.capacity import DEFAULT_CAPACITY
from kactors.node.config import KubeletConfig
from kactors.node.dns.server import COREDNS, coredns
from kactors.node.ingress.controller import INGRESS_IMAGE, ingress_program
from kactors.node.kube_proxy import ZONE_LABEL, KubeProxy, KubeProxyConfig
from kactors.node.kubelet import Kubelet
from kactors.node.machine import NodeMachine
from kactors.node.network import NodeNetwork
from kactors.node.proxy.dataplane import NETWORK_ACTOR
from kactors.node.runtime.pod_networks import Accept
from kactors.scheduler.config import SchedulerConfig
from kactors.scheduler.scheduler import Scheduler, SchedulerContext
lazy from kactors.cluster.cloud import cloud_controller_manager, cluster_autoscaler
lazy from kactors.cluster.fast_etcd.member import FastMember
lazy from kactors.cluster.kubelet_front import simulated_server
lazy from kactors.etcd.grpc.config import FRONT, ClientUrl, FrontConfig
lazy from kactors.etcd.grpc.front import EtcdFront

_SYSTEM = "kube-system"

#: In a lean cluster, a pod is reported as starting only if that takes so long.
_LEAN_PENDING_SECONDS = 5.0


@classes.frozen(kw_only=True)
class NodeLifecycleTimes:
    """The knobs of the node lifecycle controller.

    Attributes:
        grace: the time after which silent nodes count as lost.
        monitor_period: seconds between two looks at all nodes.
    """

    grace: Grace = NodeLifecycleController.grace
    rates: EvictionRates = NodeLifecycleController.rates
    monitor_period: float = attrs.field(
        default=NodeLifecycleController.monitor_period, validator=above(0)
    )


@classes.frozen(kw_only=True)
class EndpointTimes:
    """The knobs of the controllers of Endpoints and EndpointSlices.

    Attributes:
        batch_seconds: the time for which changes of pods are collected before one write.
    """

    batch_seconds: float = attrs.field(
        default=EndpointSliceController.batch_seconds, validator=at_least(0)
    )


def masters(blueprint: Blueprint) -> Iterator[HostPlan]:
    """Yield the masters of a cluster."""
    size = blueprint.topology.master_machine
    for number, name in enumerate(blueprint.topology.master_names, 1):
        actors = (
            etcd_member(blueprint, name),
            *etcd_front(blueprint, number),
            apiserver(blueprint, number),
            scheduler(blueprint, name),
            controller_manager(blueprint, name),
            *_cloud_controllers(blueprint),
            *addons(blueprint),
        )
        left_out = (*blueprint.topology.without, *blueprint.topology.replaced)
        remaining = tuple(actor for actor in actors if actor.name not in left_out)
        yield HostPlan(name, blueprint.topology.zone(number), remaining, size=size)


def _cloud_controllers(blueprint: Blueprint) -> Iterator[ActorPlan]:
    if blueprint.cloud is not None:
        yield from cloud_controller_manager(blueprint)
        yield from cluster_autoscaler(blueprint)


def etcd_member(blueprint: Blueprint, host: str) -> ActorPlan:
    """Return the plan of the etcd member on ``host``."""
    config, shared = etcd_config(blueprint, host), blueprint.shared_store
    own = ETCD_POLICY if blueprint.has_upstream_delays else MEMBER_POLICY
    policy = process_policy(blueprint, ETCD_START, own)
    if shared is not None:
        return ActorPlan(ETCD, lambda: FastMember(config, shared), policy)
    return ActorPlan(ETCD, lambda: EtcdMember(config), policy)


def etcd_config(blueprint: Blueprint, host: str) -> MemberConfig:
    """Return the settings of the etcd member on ``host``."""
    members = etcd_members(blueprint.topology)
    initial = tuple((member.host, f"actor://{member}") for member in members)
    topology = blueprint.topology
    urls = dict(zip(topology.master_names, topology.etcd_client_urls, strict=False))
    client_urls = (urls[host],) if host in urls else ()
    return blueprint.configured(
        "etcd", MemberConfig, name=host, initial=initial, client_urls=client_urls
    )


def etcd_front(blueprint: Blueprint, number: int) -> Iterator[ActorPlan]:
    """Yield the gRPC front end of etcd on master ``number``, if it is enabled."""
    if urls := blueprint.topology.etcd_client_urls:
        knobs = blueprint.topology.knobs_of("etcd")
        timing = {name: knobs[name] for name in ("progress_seconds",) if name in knobs}
        config = FrontConfig(urls=(ClientUrl.parse(urls[number - 1]),), member=ETCD, **timing)
        yield ActorPlan(FRONT, lambda: EtcdFront(config))


def apiserver(blueprint: Blueprint, number: int) -> ActorPlan:
    """Return the plan of the apiserver on master ``number``."""
    topology = blueprint.topology
    is_chosen = "service_cidr" in topology.knobs_of("apiserver")
    config = blueprint.configured(
        "apiserver",
        ApiServerConfig,
        etcd=etcd_members(blueprint.topology),
        authority=blueprint.authority,
        minor=topology.minor,
        advertise_address=master_ips(topology, number)[0],
        stands_for=_checked_weights(topology.stands_for),
        audit=blueprint.audit,
        service_hosts=blueprint.service_hosts,
        api_services=blueprint.api_services,
        proxy_certificate=blueprint.proxy_certificate,
        fault_log=blueprint.fault_log,
        is_down=blueprint.recovery.get("is_down"),
        grpc_backoff=blueprint.has_upstream_delays,
        **({} if is_chosen else {"service_cidr": service_cidr(topology)}),
    )
    policy = process_policy(blueprint, APISERVER_START)
    if policy and topology.masters == 1:  # A load balancer passes over one that is starting.
        policy = attrs.evolve(policy, listens_after=APISERVER_LISTENS_AFTER)
    return ActorPlan(APISERVER, lambda: ApiServer(config), policy)


def _checked_weights(weights: tuple[tuple[str, int], ...]) -> tuple[tuple[str, int], ...]:
    """Return `Topology.stands_for`. Raises: `InvalidTopology`, if it names an unknown resource."""
    for name, _ in weights:
        if "." not in name and all(resource.plural != name for resource in REGISTRY):
            raise InvalidTopology(
                f"stands_for names {name!r}: give the plural name of a resource, such as 'pods', "
                "or 'widgets.example.com' for a custom one"
            )
    return weights


def scheduler(blueprint: Blueprint, host: str) -> ActorPlan:
    """Return the plan of the scheduler on ``host``."""
    configured = blueprint.configured("scheduler", SchedulerConfig)
    config, new_core = scheduler_with(blueprint.plugins, configured)
    context = SchedulerContext(
        config=blueprint.client_of(component_user(KUBE_SCHEDULER), SCHEDULER_LIMIT, host),
        scheduler=attrs.evolve(config, minor=blueprint.topology.minor),
        election=blueprint.election(SCHEDULER),
        new_core=new_core,
        exits=blueprint.has_upstream_delays,
    )
    policy = process_policy(blueprint, SCHEDULER_START)

    def create(*_plugins: object) -> Scheduler:
        return Scheduler(context)

    # A factory that is given a user's code is run like the user's own actors.
    return ActorPlan(SCHEDULER, partial(create, *blueprint.plugins), policy)


def controller_manager(blueprint: Blueprint, host: str) -> ActorPlan:
    """Return the plan of the controller manager on ``host``."""

    def as_account(name: str) -> ClientConfig:
        return blueprint.client_of(service_account_user(_SYSTEM, name), CONTROLLER_LIMIT, host)

    config = ManagerConfig(
        controllers=controllers(blueprint),
        client=blueprint.client_of(component_user(KUBE_CONTROLLER_MANAGER), CONTROLLER_LIMIT, host),
        as_account=as_account,
        election=blueprint.election(CONTROLLER_MANAGER),
        minor=blueprint.topology.minor,
        exits=blueprint.has_upstream_delays,
        timing=_simulated_timing(blueprint),
    )
    policy = process_policy(blueprint, MANAGER_START)
    return ActorPlan(CONTROLLER_MANAGER, lambda: ControllerManager(config), policy)


def _simulated_timing(blueprint: Blueprint) -> Timing:
    """Return the timing of work that takes its own time in a live cluster."""
    return blueprint.timing if blueprint.has_upstream_delays else Timing(quick=True)


def controllers(blueprint: Blueprint) -> Mapping[str, Kind]:
    """Return the controllers that a manager runs, with their settings."""
    chosen = blueprint.configured("node-lifecycle", NodeLifecycleTimes)

    class Tuned(NodeLifecycleController):
        grace, rates = chosen.grace, chosen.rates
        monitor_period, spared_nodes = chosen.monitor_period, blueprint.spared_nodes

    endpoint_times = blueprint.configured("endpoints", EndpointTimes)

    class Endpoints(EndpointsController):
        batch_seconds = endpoint_times.batch_seconds

    class Slices(EndpointSliceController):
        batch_seconds = endpoint_times.batch_seconds

    certificates = "" if blueprint.signing is None else blueprint.signing.pem

    class Signer(SigningController):
        authority = blueprint.signing

    class Publisher(RootCACertPublisher):
        root_ca = certificates

    class BundlePublisher(TrustBundlePublisher):
        root_ca = certificates

    class Tokens(TokensController):
        root_ca = certificates

    classes = {
        "node-lifecycle-controller": Tuned,
        "endpoints-controller": Endpoints,
        "endpointslice-controller": Slices,
        "certificatesigningrequest-signing-controller": Signer,
        "root-ca-certificate-publisher-controller": Publisher,
        "kube-apiserver-serving-clustertrustbundle-publisher-controller": BundlePublisher,
        "serviceaccount-token-controller": Tokens,
    }
    return {
        name: attrs.evolve(kind, factory=classes.get(name, kind.factory))
        for name, kind in CONTROLLERS.items()
        if not kind.feature or enabled(kind.feature, blueprint.topology.minor)
    }


def addons(blueprint: Blueprint) -> Iterator[ActorPlan]:
    """Yield the addon manager, if DNS or a default StorageClass is enabled."""
    topology = blueprint.topology
    replicas = topology.dns_servers
    if replicas or blueprint.addons or topology.knobs_of("addons").get("storage_class"):
        config = blueprint.configured(
            "addons",
            AddonManagerConfig,
            client=blueprint.client_of(admin_user("system:addon-manager")),
            manifests=(
                *(dns_manifests(replicas, dns_ip(topology)) if replicas else ()),
                *blueprint.addons,
            ),
        )
        yield ActorPlan(ADDON_MANAGER, lambda: AddonManager(config))


def nodes(blueprint: Blueprint) -> Iterator[HostPlan]:
    """Yield the nodes of a cluster."""
    topology = blueprint.topology
    for (number, pool), name in zip(topology.each_node(), topology.node_names, strict=True):
        yield node(blueprint, number, name, pool)


def node(blueprint: Blueprint, number: int, name: str, pool: NodePool) -> HostPlan:
    """Return the plan of one node, whose number counts from 1.

    Knobs: ``kubelet.*`` are `KubeletConfig`'s, ``kube-proxy.*`` `KubeProxyConfig`'s.
    """
    ip, *second = node_ips(blueprint.topology, number)
    runtime = blueprint.runtime_of(name)
    machine = NodeMachine(ip, runtime, blueprint.store, "".join(second))
    actors = (
        kubelet(blueprint, number, name, pool, machine),
        kube_proxy(blueprint, name, machine),
        network(blueprint, name, machine),
    )
    return HostPlan(name, blueprint.topology.zone(number, pool), actors, machine, _size_of(pool))


def _size_of(pool: NodePool) -> Machine:
    """Return the machine of a pool's nodes, on whose cores their kubelets work."""
    try:
        return Machine(cores=milli_value({**DEFAULT_CAPACITY, **dict(pool.capacity)}["cpu"]) / 1000)
    except InvalidTopology, MalformedQuantity:  # the API server judges the capacity of a node
        return Machine()


def kube_proxy(blueprint: Blueprint, name: str, machine: NodeMachine) -> ActorPlan:
    """Return the plan of a node's kube-proxy."""
    client = blueprint.client_of(component_user(KUBE_PROXY), PROXY_LIMIT)
    config = blueprint.configured(
        "kube-proxy", KubeProxyConfig, node=name, client=client, timing=_simulated_timing(blueprint)
    )
    policy = process_policy(blueprint, PROXY_START)
    return ActorPlan("kube-proxy", lambda: KubeProxy(config, machine), policy)


def network(blueprint: Blueprint, name: str, machine: NodeMachine) -> ActorPlan:
    """Return the plan of a node's network."""
    replicas = apiservers(blueprint.topology)
    programs = {
        COREDNS: coredns(replicas, **blueprint.recovery),
        INGRESS_IMAGE: ingress_program(replicas),
    }
    policies = blueprint.client_of(admin_user("system:network-policies"))
    dns = dns_ip(blueprint.topology) if blueprint.topology.dns_servers else ""

    def server(actor: Actor) -> Accept:
        return simulated_server(blueprint, name, machine.node_ips, actor)

    return ActorPlan(
        NETWORK_ACTOR,
        lambda: NodeNetwork(name, machine, blueprint.underlay, programs, policies, dns, server),
    )


def kubelet(
    blueprint: Blueprint, number: int, name: str, pool: NodePool, machine: NodeMachine
) -> ActorPlan:
    """Return the plan of the kubelet on node ``number``."""
    in_cloud = blueprint.topology.cloud is not None
    labels = dict(pool.labels)
    if pool.default_labels:
        labels.setdefault("node-pool", pool.name)
    if pool.default_labels and not in_cloud:
        labels.setdefault(ZONE_LABEL, blueprint.topology.zone(number))
    config = blueprint.configured(
        "kubelet",
        KubeletConfig,
        node=name,
        node_ip=machine.node_ip,
        client=blueprint.client_of(node_user(name), KUBELET_LIMIT),
        labels=labels,
        capacity={**DEFAULT_CAPACITY, **dict(pool.capacity)},
        minor=blueprint.topology.minor,
        external_cloud=in_cloud,
        pending_seconds=_LEAN_PENDING_SECONDS if blueprint.topology.lean else 0.0,
        pod_cidr="" if in_cloud else ",".join(pod_cidrs(blueprint.topology, number)),
        second_ip="".join(machine.node_ips[1:]),
        timing=blueprint.timing,
        spared_nodes=blueprint.spared_nodes,
        taints=tuple(
            {"key": key, "value": value, "effect": effect} for key, value, effect in pool.taints
        ),
    )
    return ActorPlan(KUBELET, lambda: Kubelet(config, machine))
