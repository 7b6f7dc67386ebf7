"""A control plane for benchmarks in a single process: etcd, apiserver and scheduler.

The control plane nodes are hosts of a simulated world: messages are encoded, and writes go through
Raft to simulated disks. Latencies are virtual and cost no real time, but they determine which
messages, writes and syncs are batched. So they are those of processes on one machine with a real
disk.

As in upstream's benchmark, three admission plugins are disabled, and there are no kubelets.

Source: kubernetes test/integration/scheduler_perf/util.go (``mustSetupCluster``).
"""

from collections.abc import Callable
from typing import Final

from kactors.actors import Address, RequestError, System, World
from kactors.actors.requester import HostRequester
from kactors.actors.world_host import WorldHost
from kactors.api.features import MINOR
from kactors.apiserver.admission.chain import PLUGINS
from kactors.apiserver.admission.defaults import TaintNodesByCondition
from kactors.apiserver.admission.pods import Priority
from kactors.apiserver.admission.service_account import ServiceAccount
from kactors.apiserver.authentication.tokens import TokenAuthority
from kactors.apiserver.authentication.user import KUBE_SCHEDULER, admin_user, component_user
from kactors.apiserver.config import ApiServerConfig
from kactors.apiserver.http.config import HttpFrontConfig
from kactors.apiserver.messages import Health
from kactors.apiserver.server import ApiServer
from kactors.client.config import ClientConfig
from kactors.client.rest import Client
from kactors.cluster.detail import SHORTCUTS
from kactors.cluster.fast_etcd.member import FastMember
from kactors.cluster.fast_etcd.shared_store import SharedStore
from kactors.cluster.http_front import HTTP_FRONT, kubeconfig
from kactors.etcd.client import EtcdClient
from kactors.etcd.server.config import MemberConfig
from kactors.etcd.server.member import MEMBER_POLICY, EtcdMember
from kactors.evidence.digest import Digest
from kactors.runtime import sleep
from kactors.scheduler.config import SchedulerConfig
from kactors.scheduler.core import SchedulerCore
from kactors.scheduler.scheduler import Scheduler, SchedulerContext
from kactors.storage.disk_faults import SsdLatency
from kactors.transport.latency import Constant
from kactors.transport.link import same_everywhere
lazy from kactors.apiserver.http.front import HttpFront

#: The host of the benchmark, which creates pods and looks on.
CLIENT: Final = "client"
_OFF: Final = (Priority, ServiceAccount, TaintNodesByCondition)
_NEAR: Final = Constant(0.0001)
_DISK: Final = SsdLatency(sync_min_ns=2_000_000, sync_extra_ns_mean=400_000)
_INSTANT: Final = Constant(0.000001)
_INSTANT_DISK: Final = SsdLatency(sync_min_ns=1000, sync_extra_ns_mean=1)
_ETCD: Final = "etcd"
_APISERVER: Final = "apiserver"


class _NoDigest(Digest):
    """A digest that ignores all events, because benchmark runs are never compared."""

    __slots__ = ()

    def add(self, *_: object, **__: object) -> None:
        """Ignore an event."""


def bench_world(seed: int, *, instant: bool = False) -> World:
    """Return the simulated world for the control plane; if ``instant``, almost without delays.

    Such a world is for replays of traces, whose cluster is at the level of detail ``fast``.
    """
    latency, disk = (_INSTANT, _INSTANT_DISK) if instant else (_NEAR, _DISK)
    near = same_everywhere(latency, loopback=latency)
    shortcuts = SHORTCUTS if instant else ()
    return World(
        seed,
        timing="ideal",
        latency_of=near,
        disk_latency=disk,
        digest=_NoDigest(),
        shortcuts=shortcuts,
    )


class BenchCluster:
    """A control plane whose only scheduler runs on the first node.

    Args:
        world: the simulated world.
        masters: the number of nodes, each with a member of etcd and an apiserver.
        seed: the seed of the key that signs tokens.
        new_core: creates the scheduler's core; None for a control plane without a scheduler and
            without admission, to which another scheduler connects through `serve_http`.
        minor: the second number of the release whose API is served.
        fast: whether the members of etcd share one store.

    Attributes:
        schedulers: all incarnations of the scheduler, the current one last.
    """

    def __init__(
        self,
        world: World,
        masters: int,
        seed: int,
        new_core: Callable[[SchedulerConfig, int], SchedulerCore] | None,
        minor: int = MINOR,
        *,
        fast: bool = False,
    ) -> None:
        self._minor = minor
        self._fast = fast
        self._shared: SharedStore | None = None
        names = [f"m{number}" for number in range(1, masters + 1)]
        self._authority = TokenAuthority.from_seed(seed)
        self._members = tuple(Address(name, _ETCD) for name in names)
        self._replicas = tuple(Address(name, _APISERVER) for name in names)
        self._plugins = [plugin for plugin in PLUGINS if new_core and plugin not in _OFF]
        self.schedulers: list[Scheduler] = []
        for name in names:
            self._deploy_master(world, name)
        if new_core is not None:
            self._deploy_scheduler(world.hosts[names[0]], new_core)
        world.add_host(CLIENT)

    def _deploy_scheduler(
        self, host: WorldHost, new_core: Callable[[SchedulerConfig, int], SchedulerCore]
    ) -> None:
        scheduler = self._authority.for_user(component_user(KUBE_SCHEDULER))
        context = SchedulerContext(
            config=ClientConfig(replicas=self._replicas, token=scheduler), new_core=new_core
        )

        def scheduler_of_life() -> Scheduler:
            self.schedulers.append(Scheduler(context))
            return self.schedulers[-1]

        host.deploy(scheduler_of_life, "kube-scheduler")

    def _deploy_master(self, world: World, name: str) -> None:
        initial = tuple((member.host, f"actor://{member}") for member in self._members)
        member = MemberConfig(name=name, initial=initial)
        server = ApiServerConfig(
            etcd=self._members, authority=self._authority, plugins=self._plugins, minor=self._minor
        )
        host = world.add_host(name)
        if self._fast:
            shared = self._shared = self._shared or SharedStore(world, member)
            host.deploy(lambda: FastMember(member, shared), _ETCD, policy=MEMBER_POLICY)
        else:
            host.deploy(lambda: EtcdMember(member), _ETCD, policy=MEMBER_POLICY)
        host.deploy(lambda: ApiServer(server), _APISERVER)

    def serve_http(self, world: World, host: str) -> str:
        """Let the programs of a host use the API with all permissions; return their kubeconfig."""
        token, replica = self._authority.for_user(admin_user()), self._replicas[0]
        config = HttpFrontConfig(
            apiserver=replica,
            authority=self._authority,
            minor=self._minor,
            origins=False,
            tokens={host: token},
        )
        world.hosts[replica.host].deploy(lambda: HttpFront(config), HTTP_FRONT)
        return kubeconfig(token, f"http://{replica.host}:{config.port}")

    async def admin(self, system: System) -> Client:
        """Return a client with all rights, after all apiservers are ready."""
        for replica in self._replicas:
            while not await _is_replica_ready(system, replica):
                await sleep(0.1)
        token = self._authority.for_user(admin_user())
        config = ClientConfig(replicas=self._replicas, token=token, timeout=600.0)
        return Client.connect(HostRequester(system, "bench"), config)

    def etcd(self, system: System) -> EtcdClient:
        """Return a client for etcd."""
        return EtcdClient(HostRequester(system, "bare"), list(self._members))


async def _is_replica_ready(system: System, replica: Address) -> bool:
    try:
        return (await system.ref(replica).request(Health(), timeout=1.0)).ready
    except RequestError:
        return False
