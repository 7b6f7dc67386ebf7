"""Probes of processes, over real sockets.

Source: kubernetes pkg/probe/http/http.go, pkg/probe/tcp/tcp.go, pkg/probe/grpc/grpc.go,
pkg/probe/exec/exec.go.
"""

import signal
from collections.abc import Sequence
from typing import Final

import trio  # noqa: TID251 - live-only module

from kactors.api.objects import Object
from kactors.cluster.live.containers.process import Command, signal_group
from kactors.cluster.live.containers.services import port_of
from kactors.node.errors import ProbeErrored
from kactors.node.runtime.addresses import describe_timeout, port_of_probe
from kactors.node.runtime.port_probes import call_hook, probe_port
from kactors.runtime.live import LiveHost
from kactors.transport.streams import network_of

_OUTPUT_MAX: Final = 10 * 1024


async def run_probe(
    host: LiveHost,
    command: Command,
    ip: str,
    ports: Sequence[Object],
    probe: Object,
    *,
    is_hook: bool = False,
) -> str:
    """Execute a probe for a process; return its error, or an empty text if it succeeds.

    Args:
        host: the host from which requests are sent.
        command: the command of the container, for its environment.
        ip: the loopback address of the pod.
        ports: the ports that the container declares.
        probe: a ``Probe``, or the handler of a hook.

    Raises:
        ProbeErrored: the command or the port of a probe does not exist.
    """
    seconds = float(probe.get("timeoutSeconds") or 1)
    if "exec" in probe:
        with trio.move_on_after(seconds):
            try:
                return await _run_command(command, probe["exec"].get("command") or ())
            except (OSError, ValueError) as problem:
                if not is_hook:
                    raise ProbeErrored(str(problem)) from problem
                return str(problem)
        return describe_timeout(probe["exec"].get("command") or (), seconds)
    port = port_of_probe(probe, tuple(ports))
    if port is not None and port >= 0:  # a process listens only at its pod's loopback address
        kind = next(kind for kind in ("httpGet", "tcpSocket", "grpc") if kind in probe)
        probe = {kind: {**probe[kind], "host": ip, "port": port_of(port)}}
    send = call_hook if is_hook else probe_port
    return await send(network_of(host), ip, tuple(ports), probe, seconds)


async def _run_command(command: Command, words: Sequence[str]) -> str:
    output = bytearray()
    process = await Command(words, command.environment, command.directory).start()
    try:
        async with trio.open_nursery() as nursery:
            for stream in (process.stdout, process.stderr):
                assert stream is not None, "it was asked for"
                nursery.start_soon(_drain, stream, output)
            status = await process.wait()
    finally:
        signal_group(process.pid, signal.SIGKILL)
    if status == 0:
        return ""
    return output.decode(errors="replace") or f"command terminated with exit code {status}"


async def _drain(stream: trio.abc.ReceiveStream, output: bytearray) -> None:
    """Read a stream to its end, and add its beginning to ``output``."""
    while data := await stream.receive_some(65_536):
        output += data[: _OUTPUT_MAX - len(output)]
