"""The simulated clients: programs that call Services, and clients of the API.

Both are values in a scenario, and everything they do is recorded. Goals judge the calls, and the
oracle of linearizability judges the responses of the API.
"""

import itertools
import re
from collections.abc import Awaitable, Iterable, Iterator
from typing import Any, Final

import attrs

from kactors.actors.supervision import above, at_least
from kactors.api.errors import AlreadyExists, ApiError, Conflict, NotFound
from kactors.api.objects import Object, field
from kactors.checking.actions import Action, Cas, Get, Put
from kactors.checking.operation import Operation
from kactors.client.errors import ClientError, WriteOutcomeUnknown
from kactors.cluster.addresses import ADMIN_HOST
from kactors.cluster.traffic import TrafficTarget, service_named
from kactors.faults.checks import as_call
from kactors.interpreter import classes
from kactors.runtime import Random, current_time_ns, sleep
from kactors.runtime.random import stream
from kactors.scenario.errors import InvalidScenario
lazy from kactors.client.resource_client import ResourceClient
lazy from kactors.cloud.service_controller import wants_balancer
lazy from kactors.cluster.simulated import SimulatedCluster

_NAMESPACE: Final = "default"
HISTORIES: Final = "history-"
"""The ConfigMaps of these clients have names that begin so."""
HISTORY_NAME: Final = re.compile(rf"{HISTORIES}\d+")

#: Reads, and unconditional writes, among ten operations.
_READS: Final = 5
_PUTS: Final = 3


def named_port_problem(service: str) -> str:
    """Describe the mistake in a Service that is written with the name of its port; may be empty.

    Example:
        >>> named_port_problem("web:http")
        "`http` is not a port number: write the number of the Service's port, as in `web:80`"
    """
    parts = re.fullmatch(r"([^:]+):([a-zA-Z][\w-]*)", service)
    if parts is None:
        return ""
    name, port = parts.groups()
    remedy = f"write the number of the Service's port, as in `{name}:80`"
    return f"`{port}` is not a port number: {remedy}"


def _name_tuple(names: Iterable[str]) -> tuple[str, ...]:
    return (names,) if isinstance(names, str) and names else tuple(names)


@classes.frozen(repr=False)
class Calls:
    """Programs that call a Service by its name, each at a steady rate.

    Several `Calls` of one name, such as one for each port, are counted and judged together.

    A failed call does not fail the run by itself: add a goal with `Served` or `FasterThan`.

    Attributes:
        service: the name of the Service as programs use it, such as ``web`` or ``web.default``.
        hosts: the nodes on which the clients run; by default there is one on each node. The
            host ``admin`` is outside of the cluster, and calls through the Service's load balancer.
        port: the port of the Service. If that is 80, and the Service has only another one, that
            one is called.
        period_s: the mean time between two calls of a client; it varies by up to 50%.
        timeout_s: the timeout of a call.
        path: the path of an HTTP GET, such as ``/health``: a call is then served only with a status
            below 400. Without it, a real program gets no request, and only has to listen. A call
            over a new TCP connection takes two round trips.
        protocol: ``TCP``, ``UDP`` or ``SCTP``.
        keep_alive: whether a client keeps its connections open for later calls, as most HTTP and
            gRPC libraries do. A connection stays with its pod, even one that is no longer ready,
            until that pod's container ends or a call times out.

    Raises:
        InvalidScenario: ``path`` or ``protocol`` is malformed, or ``keep_alive`` is combined with a
            ``path`` or with another protocol than TCP.
        PolicyError: ``period_s`` or ``timeout_s`` is not positive.

    Example:
        Two nodes each send about five requests a second to a Service in the namespace ``shop``.
        `Always` shows a whole run.

        >>> from kactors.scenario import Calls
        >>> calls = Calls("web.shop", hosts=("n1", "n2"), path="/health", period_s=0.2)
        >>> calls.service_key
        ('shop', 'web')
    """

    service: str
    hosts: tuple[str, ...] = attrs.field(default=(), converter=_name_tuple)
    port: int = attrs.field(default=80, kw_only=True)
    period_s: float = attrs.field(default=1.0, kw_only=True, validator=above(0))
    timeout_s: float = attrs.field(default=2.0, kw_only=True, validator=above(0))
    path: str = attrs.field(default="", kw_only=True)
    protocol: str = attrs.field(default="TCP", kw_only=True)
    keep_alive: bool = attrs.field(default=False, kw_only=True)

    def __attrs_post_init__(self) -> None:
        if self.protocol not in {"TCP", "UDP", "SCTP"}:
            raise InvalidScenario(f"protocol is {self.protocol!r}: give TCP, UDP or SCTP")
        if self.path and not re.fullmatch("/[!-~]*", str(self.path)):
            raise InvalidScenario(
                f"path is {self.path!r}: give the path of a URL, such as '/health'"
            )
        try:
            _ = self.target
        except ValueError as problem:
            raise InvalidScenario(str(problem)) from None

    def __repr__(self) -> str:
        return as_call(self)

    @property
    def target(self) -> TrafficTarget:
        """The `TrafficTarget` of these calls."""
        return TrafficTarget(
            name=self.service,
            port=self.port,
            period_seconds=self.period_s,
            timeout_seconds=self.timeout_s,
            page=self.path,
            protocol=self.protocol,
            keep_alive=self.keep_alive,
        )

    @property
    def service_key(self) -> tuple[str, str]:
        """The namespace and the name of the Service."""
        name, _, rest = self.service.partition(".")
        return rest.partition(".")[0] or _NAMESPACE, name

    def check_reachable(self, service: Object | None, *, has_cloud: bool) -> None:
        """Raise `InvalidScenario` if a client outside calls a Service without a load balancer."""
        if ADMIN_HOST not in self.hosts or not service_named(self.service):
            return
        needs = [] if has_cloud else ["the topology `cloud: true`"]
        if service is not None and not wants_balancer(service):
            has_class = field(service, "spec", "loadBalancerClass")
            needs.append(
                f"the Service {'no loadBalancerClass' if has_class else '`type: LoadBalancer`'}"
            )
        if needs:
            raise InvalidScenario(
                f"`{ADMIN_HOST}` is outside of the cluster, and `{self.service}` has no load "
                f"balancer: give {' and '.join(needs)}, or omit `hosts` to call from the nodes"
            )

    def fitted_to(self, service: Object | None) -> "Calls":
        """Return the calls with the only port of their Service in place of the default port."""
        ports = field(service or {}, "spec", "ports", default=())
        if self.port != 80 or len(ports) != 1 or ports[0]["port"] == 80:
            return self
        protocol = ports[0].get("protocol", "TCP") if self.protocol == "TCP" else self.protocol
        return attrs.evolve(self, port=ports[0]["port"], protocol=protocol)


@classes.frozen(repr=False)
class ApiClients:
    """Clients that read and write ConfigMaps, each one operation at a time.

    Attributes:
        count: the number of clients.
        keys: the number of ConfigMaps that they share.
        period_s: the mean time between two operations of a client; it varies by up to 50%.
        timeout_s: the timeout of a request.
    """

    count: int = attrs.field(default=3, validator=at_least(0))
    keys: int = attrs.field(default=4, kw_only=True, validator=at_least(1))
    period_s: float = attrs.field(default=0.5, kw_only=True, validator=above(0))
    timeout_s: float = attrs.field(default=8.0, kw_only=True, validator=above(0))

    def __repr__(self) -> str:
        return as_call(self)


@attrs.define(eq=False)
class ApiLoad:
    """The load of API clients in one run.

    Args:
        cluster: the cluster.
        clients: the number of clients, and the rate of their requests.
        seed: the seed of the run.
        operations: a list to which finished operations are added.
    """

    _cluster: "SimulatedCluster"
    _clients: ApiClients
    _seed: int
    _operations: list[Operation]
    _stopped: bool = False
    _sequence: Iterator[int] = attrs.field(factory=lambda: itertools.count(1))
    _under_way: dict[str, Operation] = attrs.field(factory=dict)
    _cut_off: int = 0

    @property
    def finished(self) -> list[Operation]:
        """The operations so far, except for those that were cancelled by `stop`."""
        return self._operations[: len(self._operations) - self._cut_off]

    def start(self) -> None:
        """Start the clients."""
        machine = self._cluster.world.hosts[ADMIN_HOST].machine
        for number in range(self._clients.count):
            machine.spawn(self._live, number, name=f"client {number} of the API")

    def stop(self) -> None:
        """Stop the clients; the outcome of unfinished requests stays unknown."""
        self._stopped = True
        self._operations += self._under_way.values()
        self._cut_off += len(self._under_way)
        self._under_way.clear()

    async def _live(self, number: int) -> None:
        """Run one client, which reads and writes random keys."""
        clients = self._clients
        requester = self._cluster.client(timeout=clients.timeout_s)
        maps = requester.resource("configmaps")
        chance = stream(self._seed, "api client", number)
        client = _Client(
            f"client-{number}", maps, chance, self._operations, self._under_way, self._sequence
        )
        await sleep(clients.period_s * chance.random())
        while not self._stopped:
            await client.act(f"{HISTORIES}{chance.below(clients.keys)}")
            await sleep(clients.period_s * (0.5 + chance.random()))


@attrs.define(eq=False)
class _Client:
    """A client whose written values are unique in the run."""

    _name: str
    _maps: "ResourceClient"
    _chance: Random
    _operations: list[Operation]
    _under_way: dict[str, Operation]
    _sequence: Iterator[int]
    _count: int = 0
    #: The last read of each key: value and resource version.
    _read: dict[str, tuple[str | None, str]] = attrs.field(factory=dict)

    async def act(self, key: str) -> None:
        """Execute an operation, and record it."""
        draw = self._chance.below(10)
        read = self._read.get(key)
        if draw < _READS or read is None:
            await self._read_key(key)
        elif draw < _READS + _PUTS and read[1]:  # an update needs an object that exists
            value = self._next_value()
            work = self._maps.update(config_map(key, value=value))
            await self._write_and_record(Put(key, value), work)
        else:
            await self._compare_and_swap(key, *read)

    async def _read_key(self, key: str) -> None:
        begun = self._begin(Get(key))
        try:
            stored = await self._maps.get(key, _NAMESPACE)
            read = (field(stored, "data", "value"), stored["metadata"]["resourceVersion"])
        except NotFound:
            read = (None, "")
        except (ApiError, ClientError) as problem:
            self._record_operation(begun, error=str(problem))
            return
        self._read[key] = read
        self._record_operation(begun, result=read[0])

    async def _compare_and_swap(self, key: str, value: str | None, version: str) -> None:
        new = self._next_value()
        wanted = config_map(key, value=new)
        if version:
            wanted["metadata"]["resourceVersion"] = version
            work = self._maps.update(wanted)
        else:
            work = self._maps.create(wanted)
        await self._write_and_record(Cas(key, value, new), work)

    async def _write_and_record(self, action: Action, work: Awaitable[Object]) -> None:
        swapped = isinstance(action, Cas)
        begun = self._under_way[self._name] = self._begin(action)
        try:
            await work
        except WriteOutcomeUnknown:
            self._end(begun)
        except (ApiError, ClientError) as refused:
            if swapped and isinstance(refused, Conflict | AlreadyExists):
                self._record_operation(begun, result=False)
            else:
                self._record_operation(begun, error=str(refused))
        else:
            self._record_operation(begun, result=True if swapped else None)

    def _begin(self, action: Action) -> Operation:
        """Return an operation that is called now, and has no answer yet."""
        return Operation(
            client=self._name,
            action=action,
            call_ns=current_time_ns(),
            return_ns=None,
            call_sequence=next(self._sequence),
        )

    def _record_operation(self, begun: Operation, **answer: Any) -> None:
        """Record an operation that returns now, with its ``result`` or its ``error``."""
        now_ns, sequence = current_time_ns(), next(self._sequence)
        self._end(attrs.evolve(begun, return_ns=now_ns, return_sequence=sequence, **answer))

    def _end(self, done: Operation) -> None:
        """Record a finished operation, unless `stop` has recorded it as unfinished."""
        write = self._under_way.pop(self._name, None)
        if write is not None or isinstance(done.action, Get):
            self._operations.append(done)

    def _next_value(self) -> str:
        self._count += 1
        return f"{self._name}/{self._count}"


def config_map(name: str, **data: str) -> Object:
    """Return a ConfigMap in the default namespace."""
    metadata = {"name": name, "namespace": _NAMESPACE}
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data}
