"""Three members as processes: ours, and Debian's etcd; on the same disk, in the clear, syncing."""

import contextlib
import json
import shutil
import sys
import time  # noqa: TID251 - a benchmark measures the machine
import urllib.request
from typing import Any

from benchmarks.processes import Cluster, free_endpoints
from benchmarks.raft_load import kactors_wire
from kactors.etcd.messages import Status, StatusResponse
from kactors.transport.envelope import Kind
from kactors.transport.framing import Control
from kactors.wire import decode

NAMES = ("m1", "m2", "m3")
#: For a cluster's start; a busy machine may need most of it.
_PATIENCE_SECONDS = 120.0


class Kactors(Cluster):
    """Three ``kactors etcd`` processes.

    Attributes:
        endpoints: where the members speak our own protocol, by name.
        clients: where they speak etcd's.
    """

    def __init__(self, *options: str, count: int = 3) -> None:
        super().__init__()
        names = NAMES[:count]
        places = free_endpoints(2 * count, self.ports)
        self.endpoints = dict(zip(names, places[:count], strict=True))
        self.clients = dict(zip(names, places[count:], strict=True))
        self._options = options
        self._lives = 0
        for name in names:
            self.start(name)

    def start(self, name: str) -> None:
        """Start one member over what its directory holds."""
        cluster = ",".join(f"{member}={endpoint}" for member, endpoint in self.endpoints.items())
        command = [sys.executable, "-m", "kactors.cli.main", "etcd", "--insecure", "--name", name]
        command += ["--data-dir", str(self.directory / name), "--initial-cluster", cluster]
        command += ["--listen-client-urls", f"http://{self.clients[name]}"]
        self.spawn(name, [*command, *self._options])

    def wire(self, member: str, make: kactors_wire.Make) -> kactors_wire.KactorsWire:
        """Connect to a member."""
        self._lives += 1
        return kactors_wire.KactorsWire(
            f"load-{self._lives}", member, self.endpoints[member], make, self._lives
        )

    def status(self, member: str) -> StatusResponse | None:
        """Ask one member how it is; None if it does not say."""
        try:
            wire = self.wire(member, lambda _: Status())
        except OSError:
            return None
        with contextlib.closing(wire), contextlib.suppress(RuntimeError, OSError):
            wire._socket.settimeout(1.0)
            wire._socket.sendall(wire.request(1))
            while True:
                wire._decoder.feed(wire._socket.recv(65536))
                while (frame := wire._decoder.next_frame()) is not None:
                    if not isinstance(frame, Control) and frame.kind == Kind.REPLY:
                        answer = decode(frame.payload)
                        return answer if isinstance(answer, StatusResponse) else None
                    if not isinstance(frame, Control):
                        return None
        return None

    def leader(self) -> str:
        """Wait until a member leads; return which."""
        until = time.monotonic() + _PATIENCE_SECONDS
        while time.monotonic() < until:
            for name in self.endpoints:
                status = self.status(name)
                if status is not None and status.leader == status.header.member_id:
                    return name
            time.sleep(0.05)
        raise RuntimeError("nobody leads")


class Etcd(Cluster):
    """Three processes of Debian's etcd."""

    def __init__(self) -> None:
        super().__init__()
        self.endpoints = dict(zip(NAMES, free_endpoints(3, self.ports), strict=True))
        peers = dict(zip(NAMES, free_endpoints(3, self.ports), strict=True))
        cluster = ",".join(f"{name}=http://{peer}" for name, peer in peers.items())
        for name in NAMES:
            client, peer = f"http://{self.endpoints[name]}", f"http://{peers[name]}"
            command = ["etcd", "--name", name, "--data-dir", str(self.directory / name)]
            command += ["--initial-cluster", cluster, "--initial-cluster-state", "new"]
            command += ["--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer]
            command += ["--listen-client-urls", client, "--advertise-client-urls", client]
            self.spawn(name, command)

    def leader(self) -> str:
        """Wait until a member leads; return which."""
        until = time.monotonic() + _PATIENCE_SECONDS
        while time.monotonic() < until:
            for name, endpoint in self.endpoints.items():
                with contextlib.suppress(OSError, KeyError):  # it knows no leader yet
                    answer = _post(f"http://{endpoint}/v3/maintenance/status")
                    if answer["leader"] == answer["header"]["member_id"]:
                        return name
            time.sleep(0.1)
        raise RuntimeError("nobody leads")

    @staticmethod
    def installed() -> bool:
        """Tell whether this machine has etcd."""
        return shutil.which("etcd") is not None


def _post(url: str) -> Any:
    request = urllib.request.Request(url, data=b"{}")  # noqa: S310 - http, on loopback
    with urllib.request.urlopen(request, timeout=2) as answer:  # noqa: S310 - as above
        return json.load(answer)
