"""etcd members and clients as operating system processes, over TCP and real files.

Live only. This module connects `EtcdMember` and `EtcdClient`, which are the same in
the simulated world, to the operating system.
"""

from collections.abc import AsyncIterator, Callable, Mapping
from contextlib import asynccontextmanager
from functools import partial
from pathlib import Path
from typing import Final

import attrs

from kactors.actors.errors import GaveUpError
from kactors.actors.live_world import LiveWorld
from kactors.actors.requester import HostRequester
from kactors.etcd.client.client import EtcdClient
from kactors.etcd.grpc.config import FRONT, FrontConfig
from kactors.etcd.grpc.front import EtcdFront
from kactors.etcd.member_url import ACTOR, MemberUrl
from kactors.etcd.server.config import MemberConfig
from kactors.etcd.server.member import MEMBER_POLICY, EtcdMember
from kactors.interpreter.garbage import collect_rarely
from kactors.storage.live_disk import LiveDisk
from kactors.transport.envelope import Address, Transport
from kactors.transport.tcp import TcpTransport
from kactors.transport.tls import TlsConfig

_SHUTDOWN_SECONDS: Final = 6.0

#: How far a log's file is made longer at a time: its zeros leave with the records before them, in
#: one sync of several hundred, and the others have no metadata to write, which is half the work.
_AHEAD_BYTES: Final = 128 * 1024

Log = Callable[[str], None]


@attrs.define
class Transports:
    """Creates a TCP transport for each incarnation of a host, and stores the current one.

    Attributes:
        listen: ``address:port`` to listen on; None for a host that only connects to others.
        peers: the addresses of other hosts.
        tls: the TLS configuration; None for unencrypted connections.
    """

    host: str
    listen: str | None
    peers: dict[str, str]
    tls: TlsConfig | None
    _transport: TcpTransport | None = None

    def make(self, incarnation: int) -> Transport:
        """Create the transport for one incarnation."""
        self._transport = TcpTransport(
            host=self.host,
            incarnation=incarnation,
            listen=self.listen,
            peers=self.peers,
            tls=self.tls,
            insecure=self.tls is None,  # the commands go without TLS only with --insecure
        )
        return self._transport

    def learn(self, url: MemberUrl) -> None:
        """Add a host to the address book."""
        if url.endpoint is None or url.host == self.host:
            return
        if self.peers.get(url.host) != url.endpoint:
            self.peers[url.host] = url.endpoint
            if self._transport is not None:
                self._transport.set_peer(url.host, url.endpoint)


def peers_of(config: MemberConfig) -> dict[str, str]:
    """Return the addresses of the other members in a configuration, by host."""
    urls = [MemberUrl.parse(url) for name, url in config.initial if name != config.name]
    return {url.host: url.endpoint for url in urls if url.endpoint is not None}


async def run_member(
    config: MemberConfig,
    data_directory: Path,
    *,
    tls: TlsConfig | None,
    log: Log,
    listen: str | None = None,
    inline_sync: bool = False,
    front: FrontConfig | None = None,
) -> str | None:
    """Run a member until it receives a signal; if it stops by itself, return the reason.

    Args:
        data_directory: the directory of its disk, created if it does not exist.
        tls: the TLS configuration; None for unencrypted connections.
        log: called with each log message.
        listen: the address to listen on, if it differs from that in the member's URL.
        inline_sync: whether to sync on the event loop even while the disk is slow; see `LiveDisk`.
        front: the configuration of a gRPC front end for etcd clients; None for no front end.

    Raises:
        DiskInUseError: another process uses the directory.
        EndpointError: the address to listen on is not available.
    """
    collect_rarely()
    # On a real disk the log grows by zeros in advance, so that few syncs have metadata to write.
    config = attrs.evolve(config, ahead_bytes=config.ahead_bytes or _AHEAD_BYTES)
    url = MemberUrl.parse(config.url)
    transports = Transports(url.host, listen or url.endpoint, peers_of(config), tls)
    with LiveDisk(data_directory, inline_sync=inline_sync or None) as disk:
        try:
            async with LiveWorld(shutdown_seconds=_SHUTDOWN_SECONDS) as world:
                host = world.add_host(url.host, transports.make, disk=disk)
                host.deploy(
                    lambda: EtcdMember(config, learn=transports.learn, log=log),
                    url.actor,
                    policy=MEMBER_POLICY,
                )
                if front is not None:
                    host.deploy(partial(EtcdFront, front, log=log), FRONT)
                log(f"{(await world.wait_for_signal()).name}: stopping")
        except GaveUpError:
            return world.given_up[0][1]
    return None


@asynccontextmanager
async def connect(
    endpoints: Mapping[str, str],
    *,
    host: str,
    tls: TlsConfig | None,
    timeout: float,
) -> AsyncIterator[EtcdClient]:
    """Connect to a cluster, within trio.

    Args:
        endpoints: ``{host: "address:port"}`` of members.
        host: the name of this client's host, which must be unique among running clients.
        tls: the TLS configuration; None for unencrypted connections.
        timeout: the timeout of a call in seconds.
    """
    transports = Transports(host, None, dict(endpoints), tls)
    async with LiveWorld() as world:
        machine = world.add_host(host, transports.make)
        addresses = [Address(name, ACTOR) for name in endpoints]
        requester = HostRequester(machine.system)
        yield EtcdClient(requester, addresses, timeout=timeout, learn=transports.learn)
