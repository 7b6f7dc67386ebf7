"""Charges the work of an API server to the processor and the memory of its host.

The costs are those of `kactors.api.costs`. They are charged behind priority and fairness, so a
request holds its seats while it waits for a core. On a host without limits, as in the live world,
nothing is computed.

Two means keep the simulation of a large load cheap. A client that sets the query parameter
`DISCARD` is charged for its list or watch in full, but receives no objects. And each stored object
of a resource can stand for many (`ApiServerConfig.stands_for`) in lists and in the cache's memory.
"""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from typing import Final, NamedTuple

from kactors.api import costs
from kactors.api.requests import DISCARD, ApiRequest, ApiResponse, ApiWatch, WatchBatch, WatchEvent
from kactors.api.resource import Resource
from kactors.apiserver.authentication.user import User
from kactors.apiserver.backend import Backend
from kactors.apiserver.cache.entry import ERROR
from kactors.apiserver.cache.watch_cache import Selection, WatchCache, select
from kactors.apiserver.handlers.get import list_objects
from kactors.apiserver.handlers.watch import Sink
from kactors.apiserver.options import ListOptions
from kactors.interpreter import classes
from kactors.runtime import sleep
from kactors.runtime.hardware import Hardware, Process
from kactors.transport.envelope import Address

#: Objects up to this stored size cost no more than a pod.
_LARGE_BYTES: Final = 2500
#: The back-off of a kubelet before it restarts a container: none at first, then doubling.
_BACKOFF_FIRST_S: Final = 10.0
_BACKOFF_LONGEST_S: Final = 300.0
_REMEMBERED_MAX: Final = 4096
_UPKEEP: Final = "the API server's upkeep"


class _Totals(NamedTuple):
    """The number of some objects, and the sum of their stored sizes."""

    objects: int
    size_bytes: int

    @property
    def json_size(self) -> float:
        """The average size of the objects as JSON."""
        return costs.json_size(self.size_bytes / self.objects) if self.objects else 0.0


class Meter:
    """Charges the CPU time and memory of one replica's requests, watches and caches.

    Args:
        hardware: the replica's host, whose member of etcd reads the lists from a quorum.
        etcd: the name of that member's actor.
        stands_for: the number of objects that each stored one stands for, by resource.
    """

    def __init__(
        self,
        backend: Backend,
        process: Process,
        hardware: Hardware,
        etcd: str,
        stands_for: Mapping[str, int],
    ) -> None:
        self.process = process
        self._backend = backend
        self._hardware = hardware
        self._etcd = etcd
        self._stands_for = stands_for
        self._connected: set[Address] = set()
        self._selected: dict[tuple[object, ...], tuple[int, _Totals]] = {}
        self._cache_memory: dict[WatchCache, tuple[int, float]] = {}

    def weight_of(self, group: str, plural: str) -> int:
        """Return the number of objects that each stored object of a resource stands for."""
        weights = self._stands_for
        return weights.get(f"{plural}.{group}") or weights.get(plural, 1) if weights else 1

    # -- the life of the process -----------------------------------------------------------

    async def start(self) -> None:
        """Charge the time of a restart, if the replica was killed for lack of memory.

        The time of an ordinary start is left to the replica's supervisor.
        """
        kills = self.process.recent_kills
        if kills > 1:
            await sleep(min(_BACKOFF_FIRST_S * 2 ** (kills - 2), _BACKOFF_LONGEST_S))
        self.process.resize(costs.APISERVER_BYTES, "the program")
        if kills:
            await self.process.work(costs.START, "the API server's start")

    async def fill_caches(self) -> None:
        """Charge the time and the memory for filling the watch caches."""
        if self.process.limited:
            pods = self._measure_caches() / costs.CACHED_POD_BYTES
            await self.process.work(pods * costs.SCAN_QUORUM, "the API server's start")

    async def run(self) -> None:
        """Charge the background work and the memory of the caches each second, until cancelled."""
        reflector = self._backend.reflector
        revision = reflector.revision
        while self.process.limited:
            await sleep(1.0)
            changes, revision = reflector.revision - revision, reflector.revision
            self.process.charge(costs.IDLE + changes * costs.CACHE_EVENT, _UPKEEP)
            if changes:
                self._measure_caches()

    def _measure_caches(self) -> float:
        """Update the memory of the caches that have changed; return the memory of all."""
        known = self._cache_memory
        for (group, plural), cache in self._backend.caches.by_name.items():
            if cache not in known or known[cache][0] != cache.version:
                known[cache] = cache.version, self._cache_memory_bytes(cache, group, plural)
                name = f"{plural}.{group}" if group else plural
                self.process.resize(known[cache][1], f"the cache of {name}")
        return sum(size for _, size in known.values())

    def _cache_memory_bytes(self, cache: WatchCache, group: str, plural: str) -> float:
        if plural in costs.UNCACHED_RESOURCES:
            return 0.0
        size = _Totals(len(cache), cache.size_bytes).json_size
        objects = len(cache) * self.weight_of(group, plural)
        return costs.cache_bytes(objects, size) + cache.stored_changes * size

    # -- requests --------------------------------------------------------------------------

    def is_connected(self, client: Address) -> bool:
        """Return whether a client needs no `connect`."""
        return client in self._connected or not self.process.limited

    async def connect(self, client: Address) -> None:
        """Charge the time of a client's TLS handshake."""
        await self.process.work(costs.HANDSHAKE, "TLS handshakes")
        self._connected.add(client)

    async def receive(
        self, user: User, resource: Resource, request: ApiRequest, count: int = 1
    ) -> None:
        """Charge the time to decode, admit and store ``count`` requests, except lists."""
        verb = request.verb
        if verb == "list" or not self.process.limited:
            return
        if verb == "get":
            seconds = costs.GET_CACHED if "resourceVersion" in request.query else costs.GET_QUORUM
        else:
            custom = resource.structure is not None
            seconds = costs.write_seconds(verb, request.resource, custom=custom)
        await self.process.work(count * seconds, f"{verb} {request.resource} by {user.name}")

    async def respond(
        self, user: User, resource: Resource, request: ApiRequest, response: ApiResponse
    ) -> ApiResponse:
        """Charge the additional time for a large object; return the response."""
        excess = len(response.body) - _LARGE_BYTES
        if excess > 0 and self.process.limited:
            per_byte = costs.WRITE_BYTE if resource.structure is None else costs.WRITE_CUSTOM_BYTE
            seconds = excess * (costs.READ_BYTE if request.verb == "get" else per_byte)
            await self.process.work(seconds, f"{request.verb} {request.resource} by {user.name}")
        return response

    async def list_objects(
        self, user: User, resource: Resource, request: ApiRequest
    ) -> ApiResponse:
        """Answer a list, which uses memory until the cores have encoded it.

        Raises: as `list_objects`.
        """
        backend, options = self._backend, ListOptions.parse(request.query)
        discard = request.query.get(DISCARD)
        if not (discard or self.process.limited):
            return await list_objects(backend, resource, request.namespace, options)
        selection = select(resource, request.namespace, options.labels, options.fields)
        cache = backend.cache_of(resource)
        if discard:
            await backend.wait_for(0)
            returned = self._select(cache, selection, request)
            response = ApiResponse(200, revision=backend.reflector.revision)
        else:
            response = await list_objects(backend, resource, request.namespace, options)
            returned = _Totals(
                len(response.items), sum([len(item.body) for item in response.items])
            )
        # Components speak protobuf; requests over HTTP have an origin, and are taken for JSON.
        protobuf = discard == "protobuf" if discard else request.origin is None
        cost = self._cost_of_list(resource, selection, options, returned, protobuf=protobuf)
        purpose = f"list {request.resource} by {user.name}"
        self.process.allocate(cost.memory_bytes, purpose)
        try:
            if cost.etcd_seconds:
                await self._hardware.process(self._etcd).work(cost.etcd_seconds, purpose)
            await self.process.work(cost.seconds, purpose)
        finally:
            self.process.allocate(-cost.memory_bytes, purpose)
        return response

    def _select(self, cache: WatchCache, selection: Selection, request: ApiRequest) -> _Totals:
        """Return the totals of a list's objects; they are counted once for each state."""
        query = request.query
        selectors = query.get("labelSelector"), query.get("fieldSelector")
        if not (request.namespace or any(selectors)):
            return _Totals(len(cache), cache.size_bytes)
        key = (cache.prefix, request.namespace, *selectors)
        version, totals = self._selected.get(key, (-1, _Totals(0, 0)))
        if version != cache.version:
            entries = cache.select(selection.scope, selection.matches)
            totals = _Totals(len(entries), sum([len(entry.body) for entry in entries]))
            if len(self._selected) >= _REMEMBERED_MAX:
                self._selected.clear()
            self._selected[key] = cache.version, totals
        return totals

    def _cost_of_list(
        self,
        resource: Resource,
        selection: Selection,
        options: ListOptions,
        returned: _Totals,
        *,
        protobuf: bool,
    ) -> costs.ListCost:
        cache, scope = self._backend.cache_of(resource), selection.scope
        quorum = options.revision is None or resource.plural in costs.UNCACHED_RESOURCES
        weight = 1 if scope.name else self.weight_of(resource.group, resource.plural)
        scanned = returned.objects
        # Only the cache has indexes. The first page of a list pays for the scan of all pages.
        scans = selection.whole if quorum and not scope.name else selection.matches
        if scans is not None and not options.continue_token and (quorum or scope.trigger is None):
            scanned = cache.count_in(scope.namespace)
        # The pods that stored ones stand for are on other nodes.
        matching = returned.objects * (weight if scope.trigger is None else 1)
        sample = returned if returned.objects else _Totals(len(cache), cache.size_bytes)
        return costs.list_cost(
            matching,
            sample.json_size,
            scanned=scanned * (weight if quorum or scope.trigger is None else 1),
            quorum=quorum,
            protobuf=protobuf,
            custom=resource.structure is not None,
            page=options.limit if quorum else 0,  # the cache ignores a limit
        )

    # -- watches ---------------------------------------------------------------------------

    @contextmanager
    def watch(self, user: User, request: ApiWatch, out: Sink) -> Iterator[Sink]:
        """Use the memory of a watch; yield a sink that takes the time to send events to ``out``."""
        process, discard = self.process, DISCARD in request.query
        if not (discard or process.limited):
            yield out
            return
        purpose = f"watch {request.resource} by {user.name}"
        process.charge(costs.LIST, purpose)
        process.allocate(costs.WATCH_BYTES, "watches")
        try:
            yield _MeteredSink(out, process, purpose, discard)
        finally:
            process.allocate(-costs.WATCH_BYTES, "watches")


@classes.define
class _MeteredSink:
    """Charges the events of one watch; see `Sink`.

    Attributes:
        discard: whether the client receives only the revision of each batch.
    """

    out: Sink
    process: Process
    purpose: str
    discard: bool

    async def send(self, batch: WatchBatch, /) -> None:
        """Send a batch after its CPU time. Meanwhile further events queue up for the watcher."""
        seconds = 0.0
        for event in batch.events:
            seconds += costs.WATCH_EVENT
            if len(event.body) > _LARGE_BYTES:
                seconds += (len(event.body) - _LARGE_BYTES) * costs.READ_BYTE
        if not self.process.try_work(seconds, self.purpose):
            await self.process.work(seconds, self.purpose)
        if self.discard and batch.events and (last := batch.events[-1]).type != ERROR:
            batch = WatchBatch((WatchEvent(last.type, b"", last.revision),))
        await self.out.send(batch)
