"""The simulated cloud of a cluster: instances, the cloud's API and its controllers.

Knobs named ``cloud.*`` are the fields of `CloudFaults`, which can also be changed while the cluster
runs.
"""

from collections.abc import Iterator
from typing import Final

from kactors.actors import Actor, RequestError
from kactors.apiserver.authentication.user import (
    CLOUD_CONTROLLER_MANAGER,
    admin_user,
    component_user,
)
from kactors.cloud.manager import CloudControllerManager, CloudControllerManagerConfig
from kactors.cloud.messages import LoadBalancer, NodeGroup
from kactors.cloud.node_controllers import BETA_LABELS
from kactors.cloud.service import CloudApi
from kactors.cloud.state import CloudFaults, CloudState
from kactors.cluster.addresses import node_ips, pods_cidr
from kactors.cluster.autoscaler.autoscaler import AutoscalerConfig, ClusterAutoscaler
from kactors.cluster.plan import (
    AUTOSCALER_LIMIT,
    CONTROLLER_LIMIT,
    ActorPlan,
    Blueprint,
    HostPlan,
)
from kactors.cluster.processes import MANAGER_START, process_policy
from kactors.cluster.topology import CloudOptions, NodePool, Topology
from kactors.node.capacity import DEFAULT_CAPACITY
from kactors.node.kube_proxy import ZONE_LABEL
from kactors.node.proxy.health_checks import CheckProxy
from kactors.runtime import sleep
from kactors.transport.envelope import Address

#: Outside of the cluster.
CLOUD_HOST: Final = "cloud"
AUTOSCALER: Final = "cluster-autoscaler"
CLOUD_MANAGER: Final = "cloud-controller-manager"
_API: Final = "cloud-api"
_TYPE_LABEL: Final = "node.kubernetes.io/instance-type"


def launched(topology: Topology) -> CloudState | None:
    """Return a new cloud with an instance for each node; ``None`` if the topology has no cloud."""
    options = topology.cloud
    if options is None:
        return None
    state = CloudState(options.region, options.ip_mode)
    for (number, pool), name in zip(topology.each_node(), topology.node_names, strict=True):
        launch(state, topology, number, name, pool)
    names = iter(topology.node_names)
    for pool in topology.pools:
        instances = tuple(next(names) for _ in range(pool.count))
        if pool.most:
            labels = {
                "kubernetes.io/os": "linux",
                "kubernetes.io/arch": "amd64",
                "topology.kubernetes.io/region": options.region,
                ZONE_LABEL: state.find("", instances[0]).zone,
                _TYPE_LABEL: options.instance_type,
                **({"node-pool": pool.name} if pool.default_labels else {}),
                **dict(pool.labels),
            }
            labels |= {beta: labels[stable] for beta, stable in BETA_LABELS.items()}
            state.groups[pool.name] = NodeGroup(
                pool.name,
                pool.least,
                pool.most,
                pool.priority,
                tuple({**DEFAULT_CAPACITY, **dict(pool.capacity)}.items()),
                tuple(labels.items()),
                pool.taints,
                instances,
            )
    return state


def cluster_autoscaler(blueprint: Blueprint) -> Iterator[ActorPlan]:
    """Yield a replica of the cluster autoscaler if node pools can change their size."""
    if blueprint.cloud is not None and blueprint.cloud.groups:
        config = blueprint.configured(
            "autoscaler",
            AutoscalerConfig,
            client=blueprint.client_of(admin_user(AUTOSCALER), AUTOSCALER_LIMIT),
            api=Address(CLOUD_HOST, _API),
            election=blueprint.election(AUTOSCALER),
        )
        yield ActorPlan(AUTOSCALER, lambda: ClusterAutoscaler(config))


def launch(
    state: CloudState, topology: Topology, number: int, name: str, pool: NodePool | None = None
) -> None:
    """Launch the instance of a node, in the zone and of the type that its pool's labels name."""
    options, labels = topology.cloud or CloudOptions(), dict(pool.labels if pool else ())
    state.launch(
        name,
        zone=labels.get(ZONE_LABEL, topology.zone(number)),
        internal_ip=",".join(node_ips(topology, number)),
        kind=labels.get(_TYPE_LABEL, options.instance_type),
    )


def cloud_api(blueprint: Blueprint) -> Iterator[HostPlan]:
    """Yield the host that serves the cloud's API, if there is a cloud."""
    state = blueprint.cloud
    if state is not None:
        state.troubles = blueprint.configured("cloud", CloudFaults)
        checks = ActorPlan("health-checks", lambda: BalancerHealthChecks(state))
        yield HostPlan(CLOUD_HOST, "", (ActorPlan(_API, lambda: CloudApi(state)), checks))


def cloud_controller_manager(blueprint: Blueprint) -> Iterator[ActorPlan]:
    """Yield a replica of the cloud controller manager, if there is a cloud."""
    if blueprint.cloud is None:
        return
    config = CloudControllerManagerConfig(
        client=blueprint.client_of(component_user(CLOUD_CONTROLLER_MANAGER), CONTROLLER_LIMIT),
        api=Address(CLOUD_HOST, _API),
        cluster_cidr=pods_cidr(blueprint.topology),
        election=blueprint.election(CLOUD_MANAGER),
        exits=blueprint.has_upstream_delays,
    )
    policy = process_policy(blueprint, MANAGER_START)
    yield ActorPlan(CLOUD_MANAGER, lambda: CloudControllerManager(config), policy)


PERIOD_SECONDS: Final = 5.0
_TIMEOUT_SECONDS: Final = 2.0
_FAILURES: Final = 2
NOTICE_SECONDS: Final = _FAILURES * PERIOD_SECONDS
"""The longest time for which a load balancer uses a node that reports itself as unhealthy."""


class BalancerHealthChecks(Actor):
    """Checks the nodes of all load balancers, every five seconds.

    A node that has failed two checks in a row gets no connections until it has passed one. A node
    port whose traffic must stay on its node (``externalTrafficPolicy: Local``) is healthy where an
    endpoint is.
    """

    def __init__(self, state: CloudState) -> None:
        self._state = state
        self._failures: dict[tuple[str, str], int] = {}  # in a row, by load balancer and node

    async def on_start(self) -> None:
        """Start the health checks."""
        self.start_soon(self._run, name="health checks")

    async def _run(self) -> None:
        """Check the nodes of all load balancers periodically."""
        while True:
            await sleep(PERIOD_SECONDS)
            balancers = self._state.load_balancers
            self._failures = {key: n for key, n in self._failures.items() if key[0] in balancers}
            for balancer in balancers.values():
                for node in balancer.nodes:  # a dead node delays no other check
                    self.start_soon(self._check, balancer, node, name="health check")

    async def _check(self, balancer: LoadBalancer, node: str) -> None:
        """Run one health check of a node, and record whether it gets connections."""
        check = CheckProxy(balancer.service if balancer.local else "")
        try:
            target = Address(node, "kube-proxy")
            healthy = (await self.request(target, check, timeout=_TIMEOUT_SECONDS)).healthy
        except RequestError:
            healthy = False
        key = balancer.name, node
        self._failures[key] = 0 if healthy else self._failures.get(key, 0) + 1
        unhealthy = self._state.unhealthy.setdefault(balancer.name, set())
        if healthy:
            unhealthy.discard(node)
        elif self._failures[key] >= _FAILURES:
            unhealthy.add(node)
