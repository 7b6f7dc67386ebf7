"""Ready-made store descriptions: etcd, and Redis with Sentinel."""

import json
import socket
import urllib.request
from base64 import b64decode, b64encode
from shlex import quote
from typing import Any, Final

from kactors.testing.stores.store import Store

_MEMBERS: Final = ("m1", "m2", "m3")
_PEERS: Final = ",".join(f"{name}=http://{name}:2380" for name in _MEMBERS)


class EtcdGatewayClient:
    """A client of one etcd member, through its JSON gateway."""

    serializable = False

    def __init__(self, member: str) -> None:
        self._url = f"http://{member}:2379/v3"

    def read(self, key: str) -> str | None:
        """Return the value of a key."""
        body = self._post_json("kv/range", key=_base64_text(key), serializable=self.serializable)
        kvs = body.get("kvs")
        return b64decode(kvs[0]["value"]).decode() if kvs else None

    def write(self, key: str, value: str) -> None:
        """Set a key."""
        self._post_json("kv/put", key=_base64_text(key), value=_base64_text(value))

    def cas(self, key: str, expected: str, new: str) -> bool:
        """Set a key if it has the expected value."""
        compare = {"key": _base64_text(key), "target": "VALUE", "value": _base64_text(expected)}
        put = {"request_put": {"key": _base64_text(key), "value": _base64_text(new)}}
        return bool(self._post_json("kv/txn", compare=[compare], success=[put]).get("succeeded"))

    def is_leader(self) -> bool:
        """Return whether this member leads."""
        status = self._post_json("maintenance/status")
        return bool(status.get("leader") == status["header"]["member_id"])

    def _post_json(self, path: str, **body: Any) -> dict[str, Any]:
        data = json.dumps(body).encode()
        with urllib.request.urlopen(f"{self._url}/{path}", data, timeout=5) as answer:  # noqa: S310
            decoded: dict[str, Any] = json.load(answer)
        if "header" not in decoded:
            raise ValueError(f"no answer of etcd: {decoded}")
        return decoded


class StaleEtcdClient(EtcdGatewayClient):
    """A client with serializable reads from one member, which may be outdated."""

    serializable = True


def _base64_text(text: str) -> str:
    return b64encode(text.encode()).decode()


class RedisClient:
    """A client that connects to the master named by a Sentinel."""

    def __init__(self, member: str) -> None:
        address = _send_command(member, 26379, "SENTINEL", "get-master-addr-by-name", "store")
        if not isinstance(address, list):
            raise ConnectionError("the Sentinel knows no master")
        self._master = str(address[0])

    def read(self, key: str) -> str | None:
        """Return the value of a key."""
        value = _send_command(self._master, 6379, "GET", key)
        return None if value is None else str(value)

    def write(self, key: str, value: str) -> None:
        """Set a key."""
        _send_command(self._master, 6379, "SET", key, value)


def _send_command(host: str, port: int, *words: str) -> str | list[Any] | None:
    """Send a Redis command, and return the reply.

    Raises:
        OSError: there was none, or an error.
    """
    parts = "".join(f"${len(word.encode())}\r\n{word}\r\n" for word in words)
    with socket.create_connection((host, port), timeout=3) as connection:
        connection.sendall(f"*{len(words)}\r\n{parts}".encode())
        with connection.makefile("rb") as answer:
            return _read_answer(answer)


def _read_answer(answer: Any) -> str | list[Any] | None:
    line = answer.readline().decode()
    if not line.endswith("\r\n"):
        raise ConnectionError("the connection was closed")
    kind, text = line[0], line[1:-2]
    if kind == "-":
        raise ConnectionError(text)
    if kind in "*$" and text == "-1":
        return None
    if kind == "*":
        return [_read_answer(answer) for _ in range(int(text))]
    return str(answer.read(int(text) + 2)[:-2].decode() if kind == "$" else text)


def _etcd_command(name: str) -> str:
    return (
        f"etcd --name {name} --data-dir /var/lib/etcd --initial-cluster {_PEERS} "
        f"--listen-peer-urls http://0.0.0.0:2380 --initial-advertise-peer-urls http://{name}:2380 "
        f"--listen-client-urls http://0.0.0.0:2379 --advertise-client-urls http://{name}:2379 "
        "--logger zap --log-outputs stderr --log-level error"
    )


def _redis_commands(name: str) -> list[str]:
    """Return the commands of a member: a persistent server, and a Sentinel."""
    follow = "" if name == "m1" else " --replicaof m1 6379"
    settings = (
        "port 26379\\nprotected-mode no\\nsentinel resolve-hostnames yes\\n"
        f"sentinel announce-hostnames yes\\nsentinel announce-ip {name}\\n"
        "sentinel monitor store m1 6379 2\\nsentinel down-after-milliseconds store 2000\\n"
        "sentinel failover-timeout store 6000\\n"
    )
    file = "/var/lib/redis/sentinel.conf"
    server = (
        "mkdir -p /var/lib/redis && exec redis-server --port 6379 --protected-mode no "
        "--dir /var/lib/redis --appendonly yes --appendfsync always "
        f"--replica-announce-ip {name}{follow}"
    )
    monitor = (
        f"mkdir -p /var/lib/redis && {{ test -s {file} || printf '{settings}' > {file}; }}"
        f" && exec redis-sentinel {file}"
    )
    return [f"sh -c {quote(server)}", f"sh -c {quote(monitor)}"]


_ETCD: Final = {name: _etcd_command(name) for name in _MEMBERS}
#: The built-in stores, such as etcd, by their names in ``kactors store``.
READY_MADE: Final = {
    "etcd": Store(members=_ETCD, client=EtcdGatewayClient),
    "etcd-serializable": Store(members=_ETCD, client=StaleEtcdClient),
    "redis-sentinel": Store(
        members={name: _redis_commands(name) for name in _MEMBERS},
        client=RedisClient,
        promise="durable",
        faults=("pause", "network", "slow"),
        start=12.0,
        recovery=40.0,
    ),
}
