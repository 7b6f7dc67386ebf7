"""Runs the clients of a scenario's load, and records the results of their requests.

Each client is a task on a node, so it ends with the node's host and meets the faults of its
network. Once a second, a task outside of the cluster starts and stops clients.

Readers do not use `kactors.client`, which gives up on a replica after five seconds and sends a
second request beside a slow one. Programs that overload real clusters wait a minute for one.
"""

from collections.abc import Callable, Iterator
from contextlib import suppress
from typing import Final, NamedTuple

import attrs

from kactors.actors import RequestError
from kactors.actors.reference import Ref
from kactors.api.codec import decode, encode_value
from kactors.api.errors import (
    AlreadyExists,
    ApiError,
    BadRequest,
    Expired,
    Invalid,
    NotFound,
    UnknownKind,
    from_status,
)
from kactors.api.meta import labels_of, namespace_of, uid_of
from kactors.api.objects import Object
from kactors.api.requests import DISCARD, ApiRequest, ApiResponse, ApiWatch
from kactors.apiserver.authentication.user import admin_user, service_account_user
from kactors.client.errors import ClientError
from kactors.client.rate_limiter import Backoff
from kactors.client.resources import MERGE_PATCH, find_resource
from kactors.cluster.addresses import ADMIN_HOST, APISERVER
from kactors.cluster.builtin_manifests import cluster_role_binding
from kactors.cluster.manifests import custom_resource, ensure_exists, resource_of
from kactors.cluster.simulated import SimulatedCluster
from kactors.evidence.notice import Notice
from kactors.runtime import CancelScope, Random, cancel_scope, current_time, sleep
from kactors.runtime.random import small_stream
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.load.kinds import COUNT_MAX, Listers, Load, Readers, Watchers, Writers
from kactors.scenario.load.log import LoadLog
from kactors.scenario.runner.view import View
from kactors.transport.envelope import Address

_NAMESPACE: Final = "default"
#: The errors after which a client tries again.
_FAILURES: Final = (ApiError, ClientError, RequestError)
#: Permanent errors: the scenario's request is invalid.
_WRONG: Final = (BadRequest, Invalid, UnknownKind)
#: Maximum wait of a load for the definition of its custom resource.
_DEFINED_WITHIN_S: Final = 30


class _LoadResource(NamedTuple):
    """The group, the version and the plural name of a load's resource, and its scope."""

    names: tuple[str, str, str]
    namespaced: bool


class _Running(NamedTuple):
    """The task of a client: its cancel scope, and the life of the host on which it runs."""

    scope: CancelScope
    incarnation: int


@attrs.define(eq=False)
class LoadRunner:
    """Starts and stops the clients of one load.

    Attributes:
        view: returns the state of the cluster.
        seed: the seed of the run.
        refuse: called with an error that ends the run.
        log: the results of the requests.
    """

    load: Load
    view: Callable[[], View]
    seed: int
    refuse: Callable[[InvalidScenario], None]
    log: LoadLog = attrs.field(factory=LoadLog)
    _running: dict[tuple[str, str, int], _Running] = attrs.field(factory=dict)
    _started: int = 0

    @property
    def cluster(self) -> SimulatedCluster:
        """The cluster."""
        return self.view().cluster

    def start(self) -> None:
        """Run the load from its ``start_s`` on; call this at time 0."""
        self.cluster.world.hosts[ADMIN_HOST].machine.spawn(self._run, name=self.load.name)

    def wrong(self, problem: Exception | str) -> None:
        """End the run with an error, because the load cannot work."""
        text = f"the load {self.load.name} is refused: {problem}: make it fit the cluster"
        self.refuse(InvalidScenario(text, literal=self.load.name))

    async def _run(self) -> None:
        """Start and stop the load's clients until the load ends."""
        load = self.load
        await sleep(load.start_s)
        target = await self._prepare()
        if target is None:
            return
        token = self.cluster.blueprint.authority.for_user(
            admin_user(load.name) if load.admin else service_account_user(_NAMESPACE, load.name)
        )
        while load.runs_at(now_s := max(load.start_s, self.view().now_s)):
            self._adjust(dict.fromkeys(self._wanted()), target, token)
            await sleep(1.0 if load.until_s is None else min(1.0, load.until_s - now_s))
        self._adjust({}, target, token)

    async def _prepare(self) -> _LoadResource | None:
        """Grant the rights of the clients, and find their resource; None if it does not exist."""
        load, client = self.load, self.cluster.client()
        binding = cluster_role_binding(f"load:{load.name}", "cluster-admin", load.name, _NAMESPACE)
        undefined_s = 0
        while True:
            try:
                await ensure_exists(client, binding)
                if isinstance(load, Writers):
                    kind, namespaced = await resource_of(client, load.manifest)
                else:
                    assert isinstance(load, Readers), f"{load!r} neither reads nor writes"
                    custom = await custom_resource(client, load.resource)
                    kind, namespaced = custom or (find_resource(load.resource), True)
                return _LoadResource((kind.group, kind.version, kind.resource), namespaced)
            except UnknownKind as problem:
                undefined_s += 1
                if undefined_s > _DEFINED_WITHIN_S:
                    self.wrong(problem)
                    return None
                self.log.problem = str(problem)
            except _FAILURES as problem:
                self.log.problem = str(problem)
            await sleep(1.0)

    def _wanted(self) -> Iterator[tuple[str, str, int]]:
        """Yield the host, the pod and the number of each client that is to run now."""
        load, view = self.load, self.view()
        if not load.pods_of:
            hosts = view.cluster.topology.node_names or (ADMIN_HOST,)
            yield from ((hosts[number % len(hosts)], "", number) for number in range(load.count))
            return
        pods = view.truth.objects("pods").values()
        chosen = {uid_of(pod) for pod in pods if labels_of(pod).get("app") == load.pods_of}
        # The clients of a deleted pod run until its kubelet has heard of that.
        chosen.update(uid for _, uid, _ in self._running)
        nodes = {box.pod_uid: box.node for box in view.running if box.pod_uid in chosen}
        if len(nodes) * load.count > COUNT_MAX:
            self.wrong(f"it has more than {COUNT_MAX:,} clients")
            return
        for uid, node in nodes.items():
            yield from ((node, uid, number) for number in range(load.count))

    def _adjust(
        self, wanted: dict[tuple[str, str, int], None], target: _LoadResource, token: str
    ) -> None:
        """Stop the clients that are not wanted, and start those that do not run."""
        cluster = self.cluster
        hosts = cluster.world.hosts
        for key, running in tuple(self._running.items()):
            host = hosts[key[0]].machine
            if key not in wanted or not host.up or host.incarnation != running.incarnation:
                del self._running[key]
                self.log.served.pop(key, None)
                running.scope.cancel()
        for key in wanted:
            host = hosts[key[0]].machine
            if key not in self._running and host.up:
                self._started += 1
                chance = small_stream(self.seed, "load", self.load.name, self._started)
                client = _Client(self, cluster, key, self._started, target, token, chance)
                running = self._running[key] = _Running(cancel_scope(), host.incarnation)
                host.spawn(client.run, running.scope, name=self.load.name)


@attrs.define(eq=False)
class _Client:
    """One client of a load.

    Attributes:
        key: its host, its pod, and its number there.
        number: its number among all clients of the load so far.
        replica: the master to which it is connected; empty before its first request.
        revision: the revision from which a watcher resumes; 0 if it has to list.
        writes: the number of writes so far.
    """

    runner: LoadRunner
    cluster: SimulatedCluster
    key: tuple[str, str, int]
    number: int
    target: _LoadResource
    token: str
    chance: Random
    replica: str = ""
    revision: int = 0
    writes: int = 0

    async def run(self, scope: CancelScope) -> None:
        """Send requests until ``scope`` is cancelled."""
        load, log = self.runner.load, self.runner.log
        period_s = load.period_s if isinstance(load, Listers | Writers) else 0.0
        backoff = Backoff(self.chance, load.retry_s, max(load.retry_s, load.backoff_s))
        with scope:
            await sleep(load.ramp_s * self.chance.random() + period_s * self.chance.random())
            while True:
                begun = current_time()
                if isinstance(load, Watchers):
                    log.served.setdefault(self.key, False)
                try:
                    await self._make_request(load)
                except _WRONG as problem:
                    self.runner.wrong(problem)
                    return
                except _FAILURES as problem:
                    log.failed(self.key, str(problem))
                    if isinstance(problem, RequestError):
                        self.replica = self.chance.choice(self._replicas())
                    await sleep(backoff.next() if load.backoff_s else load.retry_s)
                else:
                    backoff.reset()
                    await sleep(max(0.0, begun + period_s - current_time()))

    async def _make_request(self, load: Load) -> None:
        begun, log = current_time(), self.runner.log
        if isinstance(load, Writers):
            await self._write(load)
        elif isinstance(load, Listers):
            await self._list(load, cached=load.cached, limit=load.page_size)
        elif isinstance(load, Watchers):
            if self.revision:
                await self._watch(load)
                return
            self.revision = await self._list(load, cached=True, limit=0)
        log.answered(self.key, current_time() - begun)

    def _replicas(self) -> list[str]:
        """Return the masters to which a load balancer would connect a client."""
        return self.cluster.observer.apiservers() or list(self.cluster.topology.master_names)

    def _connection(self) -> Ref:
        """Return this client's API server; the client keeps it as long as it serves."""
        replicas = self._replicas()
        if self.replica not in replicas:
            self.replica = replicas[self.number % len(replicas)]
        host = self.key[0]
        source = Address(host, f"{self.runner.load.name}-{self.number}")
        system = self.cluster.world.hosts[host].system
        return system.ref(Address(self.replica, APISERVER), source=source)

    def _query_of(self, load: Readers) -> dict[str, str]:
        query = {DISCARD: "protobuf" if load.protobuf else "json"}
        if load.label_selector:
            query["labelSelector"] = load.label_selector
        if load.own_node:
            query["fieldSelector"] = f"spec.nodeName={self.key[0]}"
        return query

    async def _list(self, load: Readers, *, cached: bool, limit: int) -> int:
        """List the resource; return the revision. Raises: `ApiError`, `RequestError`."""
        query = self._query_of(load)
        if cached:
            query["resourceVersion"] = "0"
        if limit:
            query["limit"] = str(limit)
        request = ApiRequest(
            "list", *self.target.names, load.namespace, query=query, token=self.token
        )
        return (await self._send(request)).revision

    async def _watch(self, load: Watchers) -> None:
        """Read one watch to its end. Raises: `ApiError`, `RequestError`."""
        query = self._query_of(load)
        query |= {"resourceVersion": str(self.revision), "allowWatchBookmarks": "true"}
        request = ApiWatch(*self.target.names, load.namespace, query, self.token, confirm=True)
        async with self._connection().open_stream(request) as batches:
            async for batch in batches:
                for event in batch.events:
                    if event.type == "ERROR":
                        problem = from_status(decode(event.body))
                        if isinstance(problem, Expired):
                            self.revision = 0
                        raise problem
                    self.revision = event.revision
                self.runner.log.served[self.key] = True

    async def _write(self, load: Writers) -> None:
        """Create the object, or change it if it exists. Raises: `ApiError`, `RequestError`."""
        self.writes += 1
        name = load.manifest["metadata"].get("name")
        change = {"metadata": {"annotations": {"write": f"{self.number}.{self.writes}"}}}
        stored = b""
        if name:
            with suppress(NotFound):
                stored = await self._store(load, change, name)
        if not stored:
            try:
                stored = await self._store(load, load.padded)
            except AlreadyExists:  # another client was faster
                return
        elif len(stored) < load.padding_bytes:  # somebody else has created it
            stored = await self._store(load, load.padded, name)
        if len(stored) < load.padding_bytes:
            text = (
                f"padding_bytes of the load {load.name} was ignored, because the API server drops "
                "the field: write a ConfigMap, or a custom resource that keeps spec.padding"
            )
            warning = Notice("ignored-input", text, input="padding_bytes", of=load.name)
            self.cluster.world.hosts[self.key[0]].machine.report_limit(warning)

    async def _store(self, load: Writers, body: Object, name: str = "") -> bytes:
        """Patch the object with a name, or else create one; return it as it is stored."""
        request = ApiRequest(
            "patch" if name else "create",
            *self.target.names,
            (namespace_of(load.manifest) or _NAMESPACE) if self.target.namespaced else "",
            name,
            body=encode_value(body),
            content_type=MERGE_PATCH if name else "",
            token=self.token,
        )
        return (await self._send(request)).body

    async def _send(self, request: ApiRequest) -> ApiResponse:
        response = await self._connection().request(request, timeout=self.runner.load.timeout_s)
        if response.code >= 400:
            raise from_status(decode(response.body))
        return response
