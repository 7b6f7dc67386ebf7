"""Probes of processes, over real sockets.

Source: kubernetes pkg/probe/http/http.go, pkg/probe/tcp/tcp.go, pkg/probe/grpc/grpc.go,
pkg/probe/exec/exec.go.
"""

import signal
import ssl
from collections.abc import Sequence
from typing import Final

import trio  # noqa: TID251 - live-only module

from kactors.api.objects import Object
from kactors.cluster.live.containers.process import Command, signal_group
from kactors.cluster.live.containers.services import port_of
from kactors.node.runtime.addresses import port_of_probe
from kactors.runtime import TooSlowError
from kactors.runtime.live import LiveHost
from kactors.transport.grpc.client import GrpcClient
from kactors.transport.grpc.status import GrpcError
from kactors.transport.http.client import HttpClient
from kactors.transport.http.messages import MalformedMessage
from kactors.transport.streams import StreamError, network_of

_GOOD: Final = range(200, 400)
_HEALTH: Final = "/grpc.health.v1.Health/Check"
_SERVING: Final = b"\x08\x01"


async def run_probe(
    host: LiveHost, command: Command, ip: str, ports: Sequence[Object], probe: Object
) -> bool:
    """Execute a probe for a process; return whether it succeeds in time.

    Args:
        host: the host from which requests are sent.
        command: the command of the container, for its environment.
        ip: the loopback address of the pod.
        ports: the ports that the container declares.
        probe: a ``Probe``, or the handler of a hook.
    """
    seconds = float(probe.get("timeoutSeconds") or 1)
    with trio.move_on_after(seconds):
        if "exec" in probe:
            return await _command_succeeds(command, probe["exec"].get("command") or ())
        port = port_of_probe(probe, tuple(ports))
        if port is None or port < 0:
            return port is None
        try:
            if "httpGet" in probe:
                return await _http_get_succeeds(host, probe["httpGet"], ip, port_of(port), seconds)
            stream = await network_of(host).connect(ip, port_of(port))
            try:
                if "grpc" not in probe:
                    return True
                service = (probe["grpc"].get("service") or "").encode()
                wanted = b"\x0a" + bytes([len(service)]) + service if service else b""
                async with GrpcClient.connected(stream) as client:
                    return await client.call(_HEALTH, wanted) == _SERVING
            finally:
                await stream.aclose()
        except (StreamError, GrpcError, MalformedMessage, TooSlowError):
            return False
    return False


async def _http_get_succeeds(
    host: LiveHost, wanted: Object, ip: str, port: int, seconds: float
) -> bool:
    tls = None
    if wanted.get("scheme") == "HTTPS":  # as upstream, no certificate is checked
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        tls.check_hostname = False
        tls.verify_mode = ssl.CERT_NONE
    headers = [
        (header["name"].encode(), header["value"].encode())
        for header in wanted.get("httpHeaders") or ()
    ]
    client = HttpClient(network_of(host), ip, port, tls=tls)
    try:
        target = wanted.get("path") or "/"
        answer = await client.request("GET", target, headers=headers, timeout=seconds)
        return answer.status in _GOOD
    finally:
        await client.aclose()


async def _command_succeeds(command: Command, words: Sequence[str]) -> bool:
    try:
        process = await Command(words, command.environment, command.directory).start()
    except (OSError, ValueError):
        return False
    try:
        async with trio.open_nursery() as nursery:
            for stream in (process.stdout, process.stderr):
                assert stream is not None, "it was asked for"
                nursery.start_soon(_drain, stream)
            return await process.wait() == 0
    finally:
        signal_group(process.pid, signal.SIGKILL)


async def _drain(stream: trio.abc.ReceiveStream) -> None:
    """Read a stream to its end, discarding the data."""
    while await stream.receive_some(65_536):
        pass
