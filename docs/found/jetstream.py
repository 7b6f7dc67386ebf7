"""Three members of NATS with a key-value bucket in JetStream, for ``kactors store``."""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Any

import nats
from nats.js.errors import KeyNotFoundError, NotFoundError

from kactors.testing import Store

MEMBERS = ("m1", "m2", "m3")


class Client:
    """Reads and writes keys of the bucket through one member."""

    def __init__(self, member: str) -> None:
        self.url = f"nats://{member}:4222"

    def read(self, key: str) -> str | None:
        """Return the value of a key."""

        async def get(bucket: Any) -> str | None:
            try:
                return str((await bucket.get(key)).value.decode())
            except KeyNotFoundError:
                return None

        return asyncio.run(self.use(get))

    def write(self, key: str, value: str) -> None:
        """Set a key."""
        asyncio.run(self.use(lambda bucket: bucket.put(key, value.encode())))

    async def use(self, action: Callable[[Any], Awaitable[Any]]) -> Any:
        """Return what an action on the bucket returns."""
        connection = await nats.connect(self.url, connect_timeout=2, allow_reconnect=False)
        try:
            stream = connection.jetstream(timeout=2)
            try:
                bucket = await stream.key_value("store")
            except NotFoundError:
                bucket = await stream.create_key_value(bucket="store", replicas=3)
            return await action(bucket)
        finally:
            await connection.close()


def command(me: str) -> str:
    """Return the command of a member."""
    routes = ",".join(f"nats://{other}:6222" for other in MEMBERS if other != me)
    return (
        f"nats-server --name {me} --jetstream --store_dir /var/lib/nats --cluster_name store "
        f"--cluster nats://0.0.0.0:6222 --routes {routes}"
    )


STORE = Store(
    members={name: command(name) for name in MEMBERS},
    client=Client,
    promise="durable",  # a bucket's reads may be stale, as its documentation says
    faults=("power",),
    start=8.0,
)
