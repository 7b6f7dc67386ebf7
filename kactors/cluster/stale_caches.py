"""Applies the faults `StaleCaches`: one client reads an apiserver's cache of the past.

A real cluster needs a second apiserver for this, whose watch of etcd hangs. Here the client's lists
are read from etcd at the old revision instead, which it cannot tell apart, so that a cluster with
one master will do.

Source: kubernetes#59848, "Kubernetes is vulnerable to stale reads".
"""

from typing import Any, Final

import attrs

from kactors import wire
from kactors.actors import World
from kactors.api.requests import ApiRequest, ApiWatch
from kactors.apiserver.options import EXACT
from kactors.cluster.addresses import APISERVER
from kactors.cluster.errors import NotReady
from kactors.cluster.observer import Observer
from kactors.faults.watcher import tag_of
from kactors.faults.when import matches
from kactors.interpreter import classes
from kactors.transport.envelope import Envelope
from kactors.transport.hooks import Verdict
from kactors.wire import evolve

_TAGS: Final = ("api.request", "api.watch")


def client_host(world: World, envelope: Envelope, request: ApiRequest | ApiWatch) -> str:
    """Return the host of a request's client, also if the request came through the HTTP front."""
    if request.origin is None:
        return envelope.source.host
    return world.network.tcp.names.host(request.origin.address)


def accepts_any_age(request: ApiRequest) -> bool:
    """Return whether a request is a list that any cache may answer, as informers send at first."""
    return request.verb == "list" and request.query.get("resourceVersion") == "0"


@classes.define
class _Cache:
    """The cache that one client reads.

    Attributes:
        pattern: the resources whose caches stand still.
        spared: the incarnation of the host that does not read it; None for none.
        listed: the resources that the client has listed from it.
        watches: the client's watches of them, which wait until the cache catches up.
    """

    host: str
    pattern: str
    revision: int
    spared: int | None
    listed: set[str] = attrs.Factory(set)
    watches: list[Envelope] = attrs.Factory(list)


class OldCaches:
    """Answers lists from the past while faults last."""

    def __init__(self, world: World, observer: Observer) -> None:
        self._world = world
        self._observer = observer
        self._caches: dict[str, _Cache] = {}
        self._felt: set[str] = set()

    def begin_fault(self, owner: str, fault: Any) -> None:
        """Keep the present state for a client; do nothing if etcd has never started."""
        try:
            revision = self._observer.store().mvcc.revision
        except NotReady:
            return
        if not self._caches:
            self._world.network.on_deliver.append(self._intercept_request)
        spared = self._incarnation(fault.host) if fault.after_restart else None
        self._caches[owner] = _Cache(fault.host, fault.resource, revision, spared)

    def _incarnation(self, host: str) -> int:
        return self._world.hosts[host].machine.incarnation

    def end_fault(self, owner: str) -> None:
        """End a fault, so that lists are up to date again."""
        cache, network = self._caches.pop(owner, None), self._world.network
        if cache is None:
            return
        if not self._caches:
            network.on_deliver.remove(self._intercept_request)
        for message in network.held:
            if any(message.envelope is watch for watch in cache.watches):
                network.release(message)

    def felt(self, owner: str) -> bool:
        """Return whether a list was answered from the past."""
        return owner in self._felt

    def _intercept_request(self, envelope: Envelope) -> Verdict:
        if envelope.target.name != APISERVER or tag_of(envelope.payload) not in _TAGS:
            return Verdict.PASS
        request = wire.decode(envelope.payload)
        assert isinstance(request, ApiRequest | ApiWatch), request
        host = client_host(self._world, envelope, request)
        for owner, cache in self._caches.items():
            if cache.host != host or not matches(cache.pattern, request.resource):
                continue
            if cache.spared is not None and cache.spared == self._incarnation(host):
                continue
            if isinstance(request, ApiWatch):
                if request.resource in cache.listed:
                    cache.watches.append(envelope)
                    return Verdict.HOLD
            elif accepts_any_age(request):
                self._felt.add(owner)
                cache.listed.add(request.resource)
                self._redeliver_at_old_revision(envelope, request, cache.revision)
                return Verdict.DROP
        return Verdict.PASS

    def _redeliver_at_old_revision(
        self, envelope: Envelope, request: ApiRequest, revision: int
    ) -> None:
        query = {**request.query, "resourceVersion": str(revision), "resourceVersionMatch": EXACT}
        query.pop("limit", None)  # caches ignore it
        deliver = self._world.network.port(envelope.target.host).deliver
        assert deliver is not None, "hooks see only the messages to hosts that listen"
        deliver(envelope._replace(payload=wire.encode(evolve(request, query=query))))
