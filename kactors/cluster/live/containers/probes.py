"""Probes of processes, over real sockets.

Source: kubernetes pkg/probe/http/http.go, pkg/probe/tcp/tcp.go, pkg/probe/grpc/grpc.go,
pkg/probe/exec/exec.go.
"""

import signal
from collections.abc import Sequence

import trio  # noqa: TID251 - live-only module

from kactors.api.objects import Object
from kactors.cluster.live.containers.process import Command, signal_group
from kactors.cluster.live.containers.services import port_of
from kactors.node.errors import ProbeErrored
from kactors.node.runtime.addresses import port_of_probe
from kactors.node.runtime.port_probes import call_hook, probe_port
from kactors.runtime.live import LiveHost
from kactors.transport.streams import network_of


async def run_probe(
    host: LiveHost,
    command: Command,
    ip: str,
    ports: Sequence[Object],
    probe: Object,
    *,
    is_hook: bool = False,
) -> bool:
    """Execute a probe for a process; return whether it succeeds in time.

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
                return await _command_succeeds(command, probe["exec"].get("command") or ())
            except (OSError, ValueError) as problem:
                if not is_hook:
                    raise ProbeErrored(str(problem)) from problem
        return False
    port = port_of_probe(probe, tuple(ports))
    if port is not None and port >= 0:  # a process listens only at its pod's loopback address
        kind = next(kind for kind in ("httpGet", "tcpSocket", "grpc") if kind in probe)
        probe = {kind: {**probe[kind], "host": ip, "port": port_of(port)}}
    send = call_hook if is_hook else probe_port
    return not await send(network_of(host), ip, tuple(ports), probe, seconds)


async def _command_succeeds(command: Command, words: Sequence[str]) -> bool:
    process = await Command(words, command.environment, command.directory).start()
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
