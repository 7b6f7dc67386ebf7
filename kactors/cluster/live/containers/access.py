"""Access to containers that are processes: logs, commands, input and ports."""

import signal
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import Final

import attrs
import trio  # noqa: TID251 - live-only module

from kactors.api.objects import Object
from kactors.cluster.live.containers.process import Command, signal_group
from kactors.cluster.live.containers.services import port_of
from kactors.node.errors import ConnectionRefused
from kactors.node.runtime.access import ContainerAccess, Log
from kactors.node.runtime.cri import ContainerStatus
from kactors.node.runtime.shell import CommandNotFound, Terminal
from kactors.runtime.live import LiveHost
from kactors.transport.streams import StreamError, network_of
lazy from kactors.cluster.live.containers.runtime import RunningProcess

_PIECE: Final = 65_536
_KILLED: Final = 128
_LOOK_SECONDS: Final = 0.1


@attrs.frozen
class ProcessAccess:
    """Access to the containers of one node; see `ContainerAccess` for the methods.

    Attributes:
        processes: the processes by the id of their container.
        simulated: access to all other containers.
        past_log: returns the log of a container that was removed with its pod, if it is kept.
    """

    processes: "Mapping[str, RunningProcess]"
    simulated: ContainerAccess
    host: LiveHost
    past_log: Callable[[ContainerStatus], Log | None] = lambda _: None

    def log_of(self, pod: Object, container: ContainerStatus) -> Log:
        """See `ContainerAccess.log_of`.

        Raises:
            FileNotFoundError: the log belongs to an earlier start of this node.
        """
        if (process := self.processes.get(container.id)) is not None:
            return process.log
        if (log := self.past_log(container)) is not None:
            return log
        if container.runtime == "process":
            raise FileNotFoundError(container.url)
        return self.simulated.log_of(pod, container)

    async def execute(
        self, pod: Object, container: ContainerStatus, command: Sequence[str], terminal: Terminal
    ) -> int:
        """Run a command in the directory of a container, with its environment."""
        process = self.processes.get(container.id)
        if process is None:
            return await self.simulated.execute(pod, container, command, terminal)
        words = tuple(process.mounts.translate(word) for word in command)
        beside = attrs.evolve(process.command, words=words, takes_input=True)
        return await _run_in_terminal(beside, terminal)

    async def attach(self, pod: Object, container: ContainerStatus, terminal: Terminal) -> int:
        """Connect a terminal to the input and output of a process."""
        process = self.processes.get(container.id)
        if process is None:
            return await self.simulated.attach(pod, container, terminal)
        group, seen = process.group, self.host.clock.wall_ns()
        async with trio.open_nursery() as nursery:
            if group.input is not None:
                nursery.start_soon(_forward_input, terminal, group.input)
            while True:
                ended, now = group.ended, self.host.clock.wall_ns()
                for line in process.log.between(seen, now):
                    await terminal.write(line.encoded(timestamp=False))
                seen = now
                if ended is not None:
                    nursery.cancel_scope.cancel()
                    return ended.exit_code
                await trio.sleep(_LOOK_SECONDS)

    async def forward(self, pod: Object, port: int, terminal: Terminal) -> None:
        """See `ContainerAccess.forward`."""
        uid = pod["metadata"]["uid"]
        running = (process for process in self.processes.values() if process.status.pod_uid == uid)
        process = next((process for process in running if process.group.ended is None), None)
        if process is None:
            await self.simulated.forward(pod, port, terminal)
            return
        try:
            stream = await network_of(self.host).connect(process.ip, port_of(port))
        except StreamError as problem:
            raise ConnectionRefused(str(problem)) from problem

        async def send() -> None:
            with suppress(StreamError):
                while data := await terminal.read():
                    await stream.send_all(data)
                await stream.send_eof()

        try:
            async with trio.open_nursery() as nursery:
                nursery.start_soon(send)
                with suppress(StreamError):
                    while data := await stream.receive_some():
                        await terminal.write(data)
                nursery.cancel_scope.cancel()
        finally:
            await stream.aclose()


async def _run_in_terminal(command: Command, terminal: Terminal) -> int:
    """Run a command with a terminal; return its exit status. Raises: `CommandNotFound`."""
    try:
        process = await command.start()
    except FileNotFoundError:
        raise CommandNotFound(command.words[0]) from None
    except (OSError, ValueError) as problem:
        await terminal.write(f"{command.words[0]}: {problem}\n".encode(), error=True)
        return 126

    async def copy(stream: trio.abc.ReceiveStream, *, error: bool) -> None:
        while data := await stream.receive_some(_PIECE):
            await terminal.write(bytes(data), error=error)

    assert process.stdin is not None, "it was asked for"
    assert process.stdout is not None, "it was asked for"
    assert process.stderr is not None, "it was asked for"
    try:
        async with trio.open_nursery() as typing:
            typing.start_soon(_forward_input, terminal, process.stdin)
            async with trio.open_nursery() as output:
                output.start_soon(partial(copy, process.stdout, error=False))
                output.start_soon(partial(copy, process.stderr, error=True))
            status = await process.wait()
            typing.cancel_scope.cancel()
    finally:
        signal_group(process.pid, signal.SIGKILL)
        with trio.CancelScope(shield=True):  # short: nothing survives that
            await process.wait()
    return _KILLED - status if status < 0 else status


async def _forward_input(terminal: Terminal, sink: trio.abc.SendStream) -> None:
    """Forward input to a process until either side ends."""
    with suppress(trio.BrokenResourceError, trio.ClosedResourceError):
        while data := await terminal.read():
            await sink.send_all(data)
        await sink.aclose()
