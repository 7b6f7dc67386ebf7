"""Logs, commands and terminals of containers that are programs."""

import json
from collections import deque
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Final

import attrs

from kactors.api.objects import Object
from kactors.node.runtime.access import Log, SimulatedAccess
from kactors.node.runtime.cri import ContainerStatus
from kactors.node.runtime.pod_networks import PodNetworks
from kactors.node.runtime.programs.container import NOT_IN_PATH, ProgramContainer
from kactors.node.runtime.programs.volumes import NodeDisk
from kactors.node.runtime.shell import CommandNotFound, SizedTerminal, Terminal
from kactors.programs.native.container import KILLED, ContainerProcess
from kactors.runtime import Event, open_nursery

ID_PREFIX: Final = "program-"
#: The bytes of output that wait for a slow client before the program has to.
_WAITING_MAX: Final = 1 << 20
_CANNOT_EXECUTE: Final = 126


@attrs.define(eq=False)
class _Relay:
    """Relays bytes between a client's terminal and a process, with flow control."""

    terminal: Terminal
    _waiting: deque[tuple[bytes, bool]] = attrs.field(factory=deque)
    _size: int = 0
    _process: ContainerProcess | None = None
    _changed: Event = attrs.field(factory=Event)
    _is_held: bool = False
    _is_over: bool = False

    def take(self, data: bytes, is_error: bool) -> None:
        """Queue output of the process; that of descendants which outlive it is dropped."""
        if self._is_over:
            return
        self._waiting.append((data, is_error))
        self._size += len(data)
        self._changed.set()
        self._set_output_held(held=self._size > _WAITING_MAX)

    def _set_output_held(self, *, held: bool) -> None:
        if self._process is not None and held != self._is_held:
            self._is_held = held
            self._process.hold_output(held=held)

    async def run(self, process: ContainerProcess, ended: Event, *, owns_input: bool) -> None:
        """Relay bytes until the process has ended and all its output is sent.

        Args:
            owns_input: whether the end of the client's input is that of the process; otherwise
                it only ends the connection.
        """
        self._process = process
        try:
            async with open_nursery() as nursery:
                nursery.start_soon(self._send_input, process, owns_input)
                nursery.start_soon(self._wait_for, ended)
                if isinstance(self.terminal, SizedTerminal):
                    nursery.start_soon(_send_sizes, self.terminal, process)
                await self._send_output()
                nursery.cancel_scope.cancel()
        finally:
            self._is_over = True
            self._set_output_held(held=False)

    async def _send_output(self) -> None:
        while self._waiting or not self._is_over:
            if not self._waiting:
                self._changed = Event()
                await self._changed.wait()
                continue
            data, is_error = self._waiting.popleft()
            await self.terminal.write(data, error=is_error)
            self._size -= len(data)
            self._set_output_held(held=self._size > _WAITING_MAX)

    async def _send_input(self, process: ContainerProcess, owns_input: bool) -> None:
        while data := await self.terminal.read():
            await process.write(data)
        if owns_input:
            await process.write(b"")
        else:
            self._mark_over()

    async def _wait_for(self, ended: Event) -> None:
        """Wait until the command ends, then mark the relay as over."""
        await ended.wait()
        self._mark_over()

    def _mark_over(self) -> None:
        self._is_over = True
        self._changed.set()


async def _send_sizes(terminal: SizedTerminal, process: ContainerProcess) -> None:
    while True:
        size = await terminal.next_size()
        with suppress(ValueError, TypeError, KeyError, OverflowError):  # the client's own text
            parsed = json.loads(size)
            process.resize(int(parsed["Height"]), int(parsed["Width"]))


@attrs.frozen
class ProgramAccess:
    """Access to all containers of a node; see `ContainerAccess` for the methods.

    Attributes:
        programs: the containers that are programs, by ID.
        disk: has their logs.
        others: serves the containers that are functions of time.
    """

    programs: Mapping[str, ProgramContainer]
    disk: NodeDisk
    networks: PodNetworks
    others: SimulatedAccess

    def log_of(self, pod: Object, container: ContainerStatus) -> Log:
        """See `ContainerAccess.log_of`.

        Raises:
            FileNotFoundError: the log was lost with the node's disk.
        """
        if not container.id.startswith(ID_PREFIX):
            return self.others.log_of(pod, container)
        log = self.disk.logs.get(container.pod_uid, {}).get(container.id)
        if log is None:
            raise FileNotFoundError(container.url)
        return log

    async def execute(
        self, pod: Object, container: ContainerStatus, command: Sequence[str], terminal: Terminal
    ) -> int:
        """See `ContainerAccess.execute`."""
        program = self.programs.get(container.id)
        if program is None:
            return await self.others.execute(pod, container, command, terminal)
        if not program.is_alive:
            return KILLED
        relay = _Relay(terminal)
        tty = isinstance(terminal, SizedTerminal) and terminal.tty
        started = program.execute(command, relay.take, stdin=True, tty=tty)
        try:
            await relay.run(started.process, started.ended, owns_input=True)
        finally:
            if not started.ended.is_set():  # the client has gone
                started.kill()
        if started.start_error.endswith(NOT_IN_PATH):
            raise CommandNotFound(command[0])
        if started.start_error:
            await terminal.write(f"{started.start_error}\n".encode(), error=True)
            return _CANNOT_EXECUTE
        return started.exit_code

    async def attach(self, pod: Object, container: ContainerStatus, terminal: Terminal) -> int:
        """See `ContainerAccess.attach`."""
        program = self.programs.get(container.id)
        if program is None:
            return await self.others.attach(pod, container, terminal)
        relay, first = _Relay(terminal), program.first
        program.attached[relay.take] = None
        try:
            await relay.run(
                first.process, first.ended, owns_input=bool(program.spec.get("stdinOnce"))
            )
        finally:
            del program.attached[relay.take]
        return 0

    async def forward(self, pod: Object, port: int, terminal: Terminal) -> None:
        """See `ContainerAccess.forward`."""
        await self.networks.forward(pod, port, terminal)
