"""The client of the runtime's streaming server, for exec, attach and port forwarding.

The runtime answers `Exec`, `Attach` and `PortForward` with a URL. The server there uses SPDY, with
one stream each for standard input, output, errors, and the exit status.

Source: kubernetes staging/src/k8s.io/client-go/tools/remotecommand/v4.go, tools/portforward.
"""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from typing import Final
from urllib.parse import urlsplit

import attrs
import orjson
import trio  # noqa: TID251 - live-only module

from kactors.api.objects import Object
from kactors.node.errors import ConnectionRefused
from kactors.node.runtime.shell import CommandNotFound, SizedTerminal, Terminal
from kactors.runtime.live import LiveHost
from kactors.transport.http.client import HttpClient
from kactors.transport.http.messages import MalformedMessage
from kactors.transport.http.spdy import SpdySession, SpdyStream
from kactors.transport.streams import StreamBroken, StreamError, network_of

_COMMANDS: Final = "v4.channel.k8s.io"
_PORTS: Final = "portforward.k8s.io"
_NOT_FOUND: Final = ("executable file not found", "no such file or directory")


@attrs.frozen
class StreamingServer:
    """Connects to the streaming server of a runtime.

    Attributes:
        host: the host of the node; its network is the runtime's.
    """

    host: LiveHost

    @asynccontextmanager
    async def _session(self, url: str, protocol: str) -> AsyncIterator[SpdySession]:
        """Connect to a URL, and start a SPDY session. Raises: `StreamError`."""
        parts = urlsplit(url)
        assert parts.hostname is not None, "a runtime answers with a whole URL"
        client = HttpClient(network_of(self.host), parts.hostname, parts.port or 80)
        target = parts.path + (f"?{parts.query}" if parts.query else "")
        version = (b"x-stream-protocol-version", protocol.encode())
        try:
            stream = await client.upgrade(target, "SPDY/3.1", [version])
        except MalformedMessage as problem:
            raise _UpgradeRefused(f"{parts.netloc} does not speak SPDY: {problem}") from problem

        async def receive() -> bytes:
            with suppress(StreamBroken):
                return await stream.receive_some()
            return b""

        try:
            session = SpdySession(receive, stream.send_all)
            async with trio.open_nursery() as nursery:
                nursery.start_soon(session.accept)
                yield session
                nursery.cancel_scope.cancel()
        finally:
            with trio.CancelScope(shield=True, deadline=trio.current_time() + 1.0):
                await stream.aclose()

    async def execute(self, url: str, command: str, terminal: Terminal, *, tty: bool) -> int:
        """Connect a terminal to a command or container; return the exit status.

        Args:
            url: the URL from the runtime.
            command: the first word of the command, for errors.
            tty: whether the terminal is a TTY, with a size and without a separate error stream.

        Raises:
            CommandNotFound: the container does not contain the program.
            StreamError: the runtime's server does not answer.
        """
        async with self._session(url, _COMMANDS) as session:
            ended = await session.open({"streamtype": "error"})
            typed = await session.open({"streamtype": "stdin"})
            printed = await session.open({"streamtype": "stdout"})
            errors = None if tty else await session.open({"streamtype": "stderr"})
            resize = await session.open({"streamtype": "resize"}) if tty else None
            async with trio.open_nursery() as typing:
                typing.start_soon(_forward_input, terminal, typed, not tty)
                if resize is not None and isinstance(terminal, SizedTerminal):
                    typing.start_soon(_forward_sizes, terminal, resize)
                async with trio.open_nursery() as output:
                    output.start_soon(_forward_output, printed, terminal, False)
                    if errors is not None:
                        output.start_soon(_forward_output, errors, terminal, True)
                status_text = b""
                while data := await ended.receive():
                    status_text += data
                typing.cancel_scope.cancel()
        return _exit_status(status_text, command)

    async def forward(self, url: str, port: int, terminal: Terminal) -> None:
        """Connect a terminal to a port, until one side closes the connection.

        Raises:
            ConnectionRefused: nothing listens at the port.
        """
        async with self._session(url, _PORTS) as session:
            headers = {"port": str(port), "requestid": "0"}
            errors = await session.open({**headers, "streamtype": "error"})
            await errors.end()
            data = await session.open({**headers, "streamtype": "data"})
            problem = b""
            async with trio.open_nursery() as nursery:
                nursery.start_soon(_forward_input, terminal, data, True)
                await _forward_output(data, terminal, False)
                with trio.move_on_after(1.0):
                    while more := await errors.receive():
                        problem += more
                nursery.cancel_scope.cancel()
        if problem:
            raise ConnectionRefused(problem.decode(errors="replace"))


class _UpgradeRefused(StreamError):
    """The streaming server did not switch to SPDY."""


async def _forward_input(terminal: Terminal, stream: SpdyStream, ends: bool) -> None:
    """Forward input, and its end unless the terminal is a TTY."""
    with suppress(StreamBroken):
        while data := await terminal.read():
            await stream.send(data)
        if ends:
            await stream.end()


async def _forward_sizes(terminal: SizedTerminal, stream: SpdyStream) -> None:
    """Send the terminal's size whenever it changes."""
    with suppress(StreamBroken):
        while True:
            await stream.send(await terminal.next_size())


async def _forward_output(stream: SpdyStream, terminal: Terminal, error: bool) -> None:
    """Copy a stream's data to the terminal."""
    while data := await stream.receive():
        await terminal.write(data, error=error)


def _exit_status(status_text: bytes, command: str) -> int:
    """Return the exit status in a ``Status`` object. Raises: `CommandNotFound`."""
    status: Object = orjson.loads(status_text) if status_text else {"status": "Success"}
    if status.get("status") == "Success":
        return 0
    for cause in (status.get("details") or {}).get("causes") or ():
        if cause.get("reason") == "ExitCode":
            return int(cause["message"])
    message = str(status.get("message") or "")
    if any(phrase in message for phrase in _NOT_FOUND):
        raise CommandNotFound(command)
    raise _UpgradeRefused(message)
