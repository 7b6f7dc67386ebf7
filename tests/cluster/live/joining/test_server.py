"""The server for joining machines, and their tunnels, without real networks."""

import ssl
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from datetime import UTC, datetime
from ipaddress import ip_address
from pathlib import Path
from unittest.mock import AsyncMock
from zlib import crc32

import pytest
import trio  # noqa: TID251 - machines are live

from kactors.cluster.live.data_directory import DataDirectory
from kactors.cluster.live.identities import https_context
from kactors.cluster.live.joining import JoinRefused, JoinServer, join, join_token
from kactors.cluster.live.machines import machines

pytestmark = pytest.mark.live

HERE = "127.0.0.1"


@pytest.fixture
def data(tmp_path: Path) -> DataDirectory:
    """Give the directory of a cluster that machines may join."""
    made = DataDirectory(tmp_path / "cluster")
    now = datetime.now(UTC)  # noqa: TID251 - certificates are for now
    made.prepare(masters=1, nodes=1, knobs={}, runtime="containerd", address=HERE, now=now)
    return made


@asynccontextmanager
async def serving(data: DataDirectory) -> AsyncIterator[int]:
    """Run a server whose network extends to any IP address; yield its port."""

    async def extend(peer: str) -> None:
        ip_address(peer)

    (plain,) = await trio.open_tcp_listeners(0, host=HERE)
    listener = trio.SSLListener(plain, https_context(data.pki), https_compatible=True)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(trio.serve_listeners, JoinServer(data, HERE, extend)._serve, [listener])
        yield plain.socket.getsockname()[1]
        nursery.cancel_scope.cancel()


def test_a_failed_join_changes_nothing(data: DataDirectory, tmp_path: Path) -> None:
    async def story() -> None:
        async with serving(data) as port:
            with pytest.raises(JoinRefused):
                await join(other, HERE, port, join_token(data.pki), nodes=1, address="typo")

    before, other = data.settings(), DataDirectory(tmp_path / "other")
    trio.run(story)
    assert data.settings() == before


@pytest.mark.parametrize("sent", [b"{", b"[]\n"])
def test_the_server_outlives_a_broken_request(
    data: DataDirectory, tmp_path: Path, sent: bytes
) -> None:
    async def story() -> None:
        context = ssl.create_default_context(cafile=data.pki / "ca.crt")
        async with serving(data) as port:
            stream = await trio.open_ssl_over_tcp_stream(HERE, port, ssl_context=context)
            async with stream.transport_stream as plain:
                await stream.send_all(sent)
                await plain.send_eof()
                await join(other, HERE, port, join_token(data.pki), nodes=1)

    other = DataDirectory(tmp_path / "other")
    trio.run(story)
    assert other.settings().here == ("n2",)


def test_a_server_that_is_named_is_saved_by_its_address(
    data: DataDirectory, tmp_path: Path
) -> None:
    async def story() -> None:
        async with serving(data) as port:
            await join(other, "localhost", port, join_token(data.pki), nodes=1)

    other = DataDirectory(tmp_path / "other")
    trio.run(story)
    assert other.settings().peers == (HERE,)


def test_each_tunnel_has_an_identifier_that_only_its_two_ends_share(
    data: DataDirectory, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    run = AsyncMock()
    monkeypatch.setattr(machines, "_run", run)
    monkeypatch.setattr(machines, "_run_in", AsyncMock())
    monkeypatch.setattr(machines.Machines, "switch", 0)

    async def story() -> None:
        async with serving(data) as port:
            for address in ("127.0.0.2", "127.0.0.3"):
                other = DataDirectory(tmp_path / address)
                await join(other, HERE, port, join_token(data.pki), nodes=1, address=address)
                for own, peer in ((data, address), (other, HERE)):
                    await machines.Machines(own, own.settings(), lambda _: None).extend(peer)

    trio.run(story)
    numbers = [call.args[0][-1].split(" id ")[1].split()[0] for call in run.call_args_list]
    assert numbers[0] == numbers[1] != numbers[2] == numbers[3]
    released = crc32((data.pki / "ca.crt").read_bytes()) & 0xFFFFFF
    assert int(numbers[0]) == released, "the first machine may run kactors 0.4.0"
