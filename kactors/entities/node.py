"""A node: one process with a host that runs entities, its client, its readiness and its metrics."""

from __future__ import annotations

import signal
from collections import Counter
from collections.abc import AsyncIterator, Callable, Collection, Iterable, Iterator, Mapping
from contextlib import asynccontextmanager, nullcontext
from datetime import UTC, datetime
from os import PathLike
from pathlib import Path
from typing import Any, Final

lazy from prometheus_client import Metric, generate_latest
lazy from prometheus_client.core import GaugeMetricFamily

from kactors.actors.live_world import LiveWorld
from kactors.actors.observation import Observer
from kactors.actors.world_host import WorldHost
from kactors.entities.client import EntityClient
from kactors.entities.entity import Entity
from kactors.entities.messages import GROUP, REGION, EntityConfigError
from kactors.entities.placement import kind_of
from kactors.entities.region import Region, deploy_entities
from kactors.replication.client import ReplicaClient
from kactors.runtime import cancelled_class, sleep
from kactors.storage.live_disk import LiveDisk
from kactors.transport.tcp import TcpTransport
from kactors.transport.tls import TlsConfig, load_tls

_POLL_SECONDS: Final = 0.005


class Node(EntityClient):
    """The client of a live host, which also reports on that host; `open_node` makes one.

    It is a collector, which a registry of ``prometheus_client`` takes.

    Attributes:
        group: the client of the Raft group, which lists, adds and removes its members.
        world: the world of the process.
        host: the host, on which further actors can be deployed.
    """

    def __init__(
        self, world: LiveWorld, host: WorldHost, members: Collection[str], timeout: float = 30.0
    ) -> None:
        super().__init__(host.system, members, timeout=timeout)
        self.group = ReplicaClient(host.system, GROUP, members, timeout=timeout)
        self.world = world
        self.host = host

    @property
    def is_ready(self) -> bool:
        """True if the host has joined, has caught up, reaches its store, and is not stopping.

        A node that is only a client is ready until it stops.
        """
        if not self.host.has_actor(REGION):
            return self.host.system.running and self.host.system.shutdown_deadline is None
        region = self._region()
        return region is not None and region.is_ready

    async def wait_for_signal(self) -> signal.Signals:
        """Wait for SIGTERM or SIGINT, and return it."""
        return await self.world.wait_for_signal()

    def metrics(self) -> str:
        """Return the metrics of the host, in the text format of Prometheus."""
        return generate_latest(self).decode()

    def collect(self) -> Iterator[Metric]:
        """Yield the families of metrics of the host."""
        yield from self._metrics.collect()
        yield GaugeMetricFamily("kactors_entity_ready", "1 if this host is ready.", self.is_ready)
        waiting: Counter[str] = Counter()
        if (region := self._region()) is not None:
            for backlog in list(region.couriers.backlogs.values()):
                for receiver, stored in backlog.items():
                    waiting[kind_of(receiver)] += len(stored)
        posts = GaugeMetricFamily(
            "kactors_entity_waiting_posts", "The stored posts, by receiver.", labels=["kind"]
        )
        for kind, count in waiting.items():
            posts.add_metric([kind], count)
        yield posts

    def _region(self) -> Region | None:
        cell = self.host.system.cells.get(REGION)
        actor = None if cell is None else cell.actor
        return actor if isinstance(actor, Region) else None


@asynccontextmanager
async def open_node(
    kinds: Iterable[Callable[[], Entity[Any]]],
    name: str,
    peers: Mapping[str, str],
    folder: str | PathLike[str] | None,
    *,
    tls: str | PathLike[str] | TlsConfig | None,
    insecure: bool = False,
    listen: str | None = None,
    timeout: float = 30.0,
    observer: Observer | None = None,
    **options: Any,
) -> AsyncIterator[Node]:
    """Run a host with entities in this process, under asyncio or trio; an async context manager.

    It is entered as soon as the host listens, and hands its entities over when the block ends. If
    the host fails, the block is cancelled, and a server that handles SIGTERM gets that signal.

    Args:
        kinds: the classes of the entities; none for a process that is only a client.
        name: the name of this host.
        peers: the ``host:port`` of each member of the Raft group, by its name.
        folder: the directory for the data of a member; other hosts need none.
        tls: the directory with ``ca.crt``, ``NAME.crt`` and ``NAME.key``, or the loaded
            certificates. With None, anybody who can connect may pose as any host, so the node
            listens only at loopback addresses.
        insecure: whether a node without TLS may listen at other addresses, too.
        listen: the ``host:port`` to listen at; by default that in ``peers``.
        timeout: the seconds after which a request gives up, unless it names another limit.
        observer: the hook for traces, around each request and each handler.
        options: further arguments of `deploy_entities`, such as ``store``.

    Raises:
        EntityConfigError: a class or a setting is invalid.
        EndpointError: the node cannot listen at its address, or not without TLS.
        GaveUpError: the host cannot go on; the text has the remedy.
    """
    if not isinstance(peers, Mapping):
        raise EntityConfigError(f"peers is {peers!r}: give a dict, such as {{'a': 'host:7000'}}")
    kinds = [kinds] if callable(kinds) else list(kinds)
    is_only_client = not kinds and name not in peers
    if is_only_client and options:
        raise EntityConfigError(f"{name!r} is only a client: remove {', '.join(options)}")
    listen = listen or peers.get(name)
    if kinds and listen is None:
        raise EntityConfigError(
            f"{name!r} is none of the peers ({', '.join(peers)}): correct the name, or give "
            "`listen` for a host outside the Raft group"
        )
    if name in peers and folder is None:
        raise EntityConfigError(f"{name!r} is a member of the Raft group: give it a folder")
    now = datetime.now(UTC)  # noqa: TID251 - live-only module
    config = load_tls(Path(tls), name, now=now) if isinstance(tls, str | PathLike) else tls

    def transport(life: int) -> TcpTransport:
        return TcpTransport(
            host=name, incarnation=life, listen=listen, peers=peers, tls=config, insecure=insecure
        )

    was_cancelled = False
    try:
        with nullcontext() if folder is None else LiveDisk(folder) as disk:
            async with LiveWorld(observer=observer) as world:
                host = world.add_host(name, transport, disk=disk)
                if not is_only_client:
                    deploy_entities(host, kinds, peers, **options)
                while not host.system.running:
                    await sleep(_POLL_SECONDS)
                try:
                    yield Node(world, host, peers, timeout)
                except cancelled_class():
                    was_cancelled = True
                    raise
    except Exception:
        # A web server only logs the error of its lifespan, and would go on without a node.
        if was_cancelled and callable(signal.getsignal(signal.SIGTERM)):
            signal.raise_signal(signal.SIGTERM)
        raise
