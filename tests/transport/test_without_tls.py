"""Without TLS, a host listens only at loopback addresses, unless its user asks for others."""

import socket
from datetime import UTC, datetime
from typing import Any

import pytest

from kactors.entities import open_node
from kactors.runtime.live.asyncio_backend import AsyncioBackend
from kactors.runtime.live.trio_backend import TrioBackend
from kactors.transport import Authority, TcpTransport, load_tls
from kactors.transport.errors import EndpointError
from tests.transport.stations import on_both_loops
lazy from kactors.etcd.process import Transports

pytestmark = pytest.mark.live

#: The addresses of names; 192.0.2.0/24 is reserved for documentation.
NAMES = {
    "near.test": ["127.0.0.2"],
    "localhost": ["192.0.2.1"],
    "both.test": ["127.0.0.1", "192.0.2.1"],
}
REFUSAL = r"without TLS: \S+ is not a loopback address.*`kactors certs`.*`insecure=True`"


@pytest.fixture(autouse=True)
def asked(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """Return the hosts at which transports have asked to listen; none really does."""
    hosts: list[str] = []
    parse = socket.getaddrinfo

    async def listen_tcp(_backend: object, host: str, *_: int) -> list[socket.socket]:
        hosts.append(host)
        return []

    def resolve(host: str | bytes, port: int, *_: int, **__: int) -> list[Any]:
        name = host.decode() if isinstance(host, bytes) else host
        return [
            entry
            for address in NAMES.get(name, [name])
            for entry in parse(address, port, type=socket.SOCK_STREAM, flags=socket.AI_NUMERICHOST)
        ]

    monkeypatch.setattr(AsyncioBackend, "listen_tcp", listen_tcp)
    monkeypatch.setattr(TrioBackend, "listen_tcp", listen_tcp)
    monkeypatch.setattr(socket, "getaddrinfo", resolve)
    return hosts


async def listen_at(host: str, **options: Any) -> None:
    endpoint = f"{host}:7000"
    transport = TcpTransport(host="a", incarnation=1, listen=endpoint, peers={}, **options)
    await transport._listen(endpoint)


@pytest.mark.parametrize("host", ["0.0.0.0", "[::]", "0", "192.0.2.1", "localhost", "both.test"])
@on_both_loops
async def test_other_addresses_are_refused_before_anything_listens(host, asked) -> None:
    with pytest.raises(EndpointError, match=REFUSAL):
        await listen_at(host, tls=None)

    assert not asked


@pytest.mark.parametrize("host", ["127.0.0.1", "127.1", "[::1]", "near.test"])
@on_both_loops
async def test_loopback_addresses_need_no_tls(host, asked) -> None:
    await listen_at(host, tls=None)

    assert asked == [host.strip("[]")]


@on_both_loops
async def test_a_host_with_tls_listens_anywhere(asked, tmp_path) -> None:
    now = datetime.now(UTC)  # noqa: TID251 - TLS checks the real time
    Authority.create("test", now=now).issue("a", now=now).save(tmp_path)

    await listen_at("0.0.0.0", tls=load_tls(tmp_path, "a", now=now))

    assert asked == ["0.0.0.0"]


@on_both_loops
async def test_a_node_listens_everywhere_only_if_it_is_called_insecure(asked) -> None:
    arguments = ([], "web", {"a": "127.0.0.1:7000"}, None)

    with pytest.raises(EndpointError, match=REFUSAL):
        async with open_node(*arguments, tls=None, listen="0.0.0.0:7001"):
            pass
    assert not asked

    async with open_node(*arguments, tls=None, listen="0.0.0.0:7001", insecure=True):
        assert asked == ["0.0.0.0"]


@pytest.mark.kubernetes
@on_both_loops
async def test_etcd_with_the_option_insecure_listens_anywhere(asked) -> None:
    transport = Transports("m1", "0.0.0.0:7001", {}, tls=None).make(1)

    await transport._listen("0.0.0.0:7001")

    assert asked == ["0.0.0.0"]
