"""A client for etcd's gRPC interface, in the live and the simulated world.

It sends the same requests as unmodified etcd clients: for tests of the front end, and for users'
programs in simulated worlds. Components use `kactors.etcd.client`, which finds the leader and
handles the failure of members.
"""

from __future__ import annotations

import ssl
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any, Final, Self

from kactors.etcd.grpc.config import DEFAULT_PORT
from kactors.etcd.grpc.messages import MESSAGES, Message
from kactors.transport.endpoint import join_endpoint
from kactors.transport.grpc import GrpcClient
from kactors.transport.grpc.client import ClientCall
from kactors.transport.streams.functions import connect

_PACKAGE: Final = "etcdserverpb"
#: The services that are not in it.
_PACKAGES: Final = {"Lock": "v3lockpb", "Election": "v3electionpb"}
#: The methods with names of messages that do not follow from their own.
_MESSAGES_OF: Final = {"Compact": "Compaction", "Observe": "Leader"}


class GrpcEtcdClient:
    """A client connected to one front end; created by `connected`.

    Answers and requests are etcd's messages (`kactors.etcd.grpc.tables`); their fields are given by
    name. Every method raises a `kactors.transport.grpc.GrpcError` for what etcd refuses.

    Example:
        ``async with GrpcEtcdClient.connected("m1") as etcd: await etcd.put(b"fruit", b"apple")``
    """

    def __init__(self, client: GrpcClient) -> None:
        self._client = client
        self._metadata: tuple[tuple[str, str], ...] = ()

    @classmethod
    @asynccontextmanager
    async def connected(
        cls, host: str, port: int = DEFAULT_PORT, *, tls: ssl.SSLContext | None = None
    ) -> AsyncIterator[Self]:
        """Connect from the current host.

        Raises:
            StreamError: the server is unreachable or refuses the connection.
        """
        stream = await connect(host, port, tls=tls)
        async with GrpcClient.connected(stream, authority=join_endpoint(host, port)) as client:
            yield cls(client)

    async def ask(
        self, service: str, method: str, *, timeout: float | None = None, **fields: Any
    ) -> Message:
        """Call a unary method.

        Args:
            service: ``KV``, ``Lease``, ``Cluster``, ``Maintenance``, ``Auth``, ``Lock`` or
                ``Election``.
            timeout: the timeout in seconds.
        """
        name = _MESSAGES_OF.get(method, method)
        if service == "Auth" and method != "Authenticate" and not method.startswith("Auth"):
            name = f"Auth{method}"
        answer = await self._client.call(
            f"/{_PACKAGES.get(service, _PACKAGE)}.{service}/{method}",
            MESSAGES[f"{name}Request"](**fields).SerializeToString(),
            metadata=self._metadata,
            timeout=timeout,
        )
        return MESSAGES[f"{name}Response"].FromString(answer)

    async def log_in(self, name: str, password: str) -> None:
        """Log in as a user."""
        answer = await self.ask("Auth", "Authenticate", name=name, password=password)
        self._metadata = (("token", answer.token),)

    async def put(self, key: bytes, value: bytes, **fields: Any) -> Message:
        """Write a key."""
        return await self.ask("KV", "Put", key=key, value=value, **fields)

    async def get(self, key: bytes, **fields: Any) -> Message:
        """Read a key, or a range."""
        return await self.ask("KV", "Range", key=key, **fields)

    async def delete(self, key: bytes, **fields: Any) -> Message:
        """Delete a key, or a range."""
        return await self.ask("KV", "DeleteRange", key=key, **fields)

    async def txn(self, **fields: Any) -> Message:
        """Execute a transaction with the fields ``compare``, ``success`` and ``failure``."""
        return await self.ask("KV", "Txn", **fields)

    async def keep_alive_once(self, lease: int) -> Message:
        """Renew a lease; ``TTL`` in the response is 0 if the lease does not exist."""
        async with self.open("Lease", "LeaseKeepAlive") as call:
            await call.send(MESSAGES["LeaseKeepAliveRequest"](ID=lease).SerializeToString())
            return MESSAGES["LeaseKeepAliveResponse"].FromString(await call.receive() or b"")

    def open(self, service: str, method: str, *, require_leader: bool = False) -> ClientCall:
        """Start a streaming call; use it with ``async with``."""
        more = (("hasleader", "true"),) if require_leader else ()
        return self._client.open(
            f"/{_PACKAGES.get(service, _PACKAGE)}.{service}/{method}",
            metadata=(*self._metadata, *more),
        )

    @asynccontextmanager
    async def watch(
        self, key: bytes, *, require_leader: bool = False, **fields: Any
    ) -> AsyncIterator[WatchStream]:
        """Watch a key or a range, on a stream to which further watches can be added."""
        async with self.open("Watch", "Watch", require_leader=require_leader) as call:
            stream = WatchStream(call)
            await stream.create(key, **fields)
            yield stream


class WatchStream:
    """A stream of watch responses, for any number of watches; iterate over it."""

    def __init__(self, call: ClientCall) -> None:
        self._call = call

    async def create(self, key: bytes, **fields: Any) -> None:
        """Start a watch; its first response has ``created`` set."""
        await self._send_request(create_request=MESSAGES["WatchCreateRequest"](key=key, **fields))

    async def cancel(self, watch_id: int) -> None:
        """Cancel a watch; its last response has ``canceled`` set."""
        await self._send_request(cancel_request=MESSAGES["WatchCancelRequest"](watch_id=watch_id))

    async def ask_for_progress(self) -> None:
        """Request one progress response for all watches."""
        await self._send_request(progress_request=MESSAGES["WatchProgressRequest"]())

    async def _send_request(self, **choice: Message) -> None:
        await self._call.send(MESSAGES["WatchRequest"](**choice).SerializeToString())

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> Message:
        message = await self._call.receive()
        if message is None:
            raise StopAsyncIteration
        return MESSAGES["WatchResponse"].FromString(message)
