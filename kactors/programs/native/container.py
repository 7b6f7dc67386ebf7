"""A program in a container: its standard streams, its memory limit and its volumes.

``container.h`` describes the tracer's side.
"""

from __future__ import annotations

import signal
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from enum import IntEnum
from typing import Final, Protocol

import attrs

from kactors.programs.native.compiler import NativeUnavailable
from kactors.programs.native.keeper import keeper
from kactors.programs.native.process import NativeProcess
from kactors.programs.native.supervisor import FromTracer, Message, ToTracer
from kactors.runtime import Event
lazy from kactors.programs.native.disk import HostFolder
lazy from kactors.runtime.sim import SimHost
lazy from kactors.transport.streams.sim.tcp_stack import TcpStack

KILLED: Final = 128 + signal.SIGKILL


def check_containers() -> None:
    """Raise `NativeUnavailable` if containers cannot run in virtual time here."""
    if reason := keeper().forbidden:
        raise NativeUnavailable(
            f"containers of real images need user namespaces, which are not available ({reason}): "
            "allow them, or run without images"
        )


class Output(IntEnum):
    """The kind of a program's standard output and error."""

    ONE_PIPE = 1
    TWO_PIPES = 2
    TERMINAL = 3


class _Order(IntEnum):
    TAKE_INPUT = 1
    END_INPUT = 2
    RESIZE_TERMINAL = 3
    HOLD_OUTPUT = 4
    SET_MEMORY_LIMIT = 5
    MEASURE_MEMORY = 6
    SET_VOLUME = 7
    SIGNAL_ONE = 8
    END_PROCESSES = 9


class _News(IntEnum):
    STARTED = 1
    PRINTED = 2
    PRINTED_ERROR = 3
    INPUT_TAKEN = 4
    OUT_OF_MEMORY = 5
    RESULT = 6
    VOLUME_REFUSED = 7
    SIGNALED = 8


class Storage(Protocol):
    """The faults of a volume, and the number of system calls that they have made fail."""

    lost: bool
    read_only: bool
    full: bool
    refused: int


@attrs.frozen
class LimitedMount:
    """A mount of a volume that can fail or fill up.

    Attributes:
        path: the path in the container.
        capacity: returns the size in bytes, which may grow; 0 if it has no limit.
    """

    path: str
    storage: Storage
    capacity: Callable[[], int]


@attrs.frozen(kw_only=True)
class ContainerOptions:
    """The options for running a program in a container.

    Attributes:
        on_output: called with what it prints, and whether that is from standard error.
        takes_input: whether its standard input stays open for `ContainerProcess.write`.
        memory_limit: the bytes of all its processes together; 0 for no limit.
        node_memory: the bytes of its node, which bound it even without a limit; 0 if unknown.
        title: its name in warnings, which is the same after a restart.
    """

    on_output: Callable[[bytes, bool], None]
    output: Output = Output.TWO_PIPES
    takes_input: bool = False
    memory_limit: int = 0
    node_memory: int = 0
    title: str = ""
    mounts: Sequence[LimitedMount] = ()


class ContainerProcess(NativeProcess):
    """The first program of a container, or a further command in it.

    Attributes:
        started: set when the program was executed, or has ended without that.
        out_of_memory: whether it was killed at its memory limit.
    """

    def __init__(
        self,
        host: SimHost,
        stack: TcpStack,
        name: str,
        folder: HostFolder,
        options: ContainerOptions,
    ) -> None:
        super().__init__(host, stack, name, folder)
        self.subject = f"The container {options.title or name}"
        self.host_memory = options.node_memory or self.host_memory
        self.started = Event()
        self.out_of_memory = False
        self._options = options
        self._input_taken = Event()
        self._volume_states: list[tuple[int, ...]] = [()] * len(options.mounts)
        self._on_signaled: deque[Callable[[], None]] = deque()

    def container_settings(self) -> Iterator[tuple[str, str]]:
        """Yield the settings of `start` for the options."""
        yield "output", str(int(self._options.output))
        yield "memory", str(self._options.memory_limit)
        if self._options.takes_input:
            yield "input", "1"

    def _send_order(self, order: _Order, number: int = 0, data: bytes = b"") -> None:
        if not self._ended:
            self._supervisor.tell(ToTracer.CONTAINER, order, number, data)
            self.wake()

    def queue_input(self, data: bytes) -> None:
        """Send input, which waits in the tracer while the pipe is full; empty bytes end it."""
        self._send_order(_Order.TAKE_INPUT if data else _Order.END_INPUT, data=data)

    async def write(self, data: bytes) -> None:
        """Send input, and wait until it is in the program's pipe; empty bytes end the input."""
        self.queue_input(data)
        if data and not self._ended:
            await self._input_taken.wait()

    def resize(self, rows: int, columns: int) -> None:
        """Set the size of the program's terminal."""
        self._send_order(_Order.RESIZE_TERMINAL, (rows & 0xFFFF) << 16 | columns & 0xFFFF)

    def hold_output(self, *, held: bool) -> None:
        """Stop or resume reading the output; the program blocks when its pipe is full."""
        self._send_order(_Order.HOLD_OUTPUT, held)

    def limit_memory(self, size: int) -> None:
        """Change the memory limit; 0 removes it."""
        self._send_order(_Order.SET_MEMORY_LIMIT, size)

    def memory_bytes(self) -> int:
        """Return the anonymous and shared memory of all processes of the program, in bytes."""
        if self._ended or not self.started.is_set():
            return 0
        return self._supervisor.query(ToTracer.CONTAINER, _Order.MEASURE_MEMORY).b

    def signal_one(self, pattern: str, number: int, on_signaled: Callable[[], None]) -> None:
        """Send a signal to a random process whose name matches; call back if there is one."""
        self._on_signaled.append(on_signaled)
        self._send_order(_Order.SIGNAL_ONE, number, pattern.encode())

    async def _take_turn(self) -> None:
        if not self._ended:  # another task may have ended it after this one was woken
            await super()._take_turn()

    def _tell_faults(self) -> None:
        super()._tell_faults()
        for index, mount in enumerate(self._options.mounts):
            storage = mount.storage
            state = (storage.lost, storage.read_only, storage.full, mount.capacity())
            if state != self._volume_states[index]:
                self._volume_states[index] = state
                data = " ".join([*(f"{number:d}" for number in state), mount.path]).encode()
                self._supervisor.tell(ToTracer.CONTAINER, _Order.SET_VOLUME, index, data)

    def _handle(self, message: Message) -> None:
        """Handle a message of the tracer."""
        kind, number, detail, data = message
        if kind != FromTracer.FROM_CONTAINER:
            super()._handle(message)
            return
        match number:
            case _News.PRINTED | _News.PRINTED_ERROR:
                self._options.on_output(data, number == _News.PRINTED_ERROR)
            case _News.STARTED:
                self.started.set()
            case _News.INPUT_TAKEN:
                self._input_taken.set()
                self._input_taken = Event()
            case _News.OUT_OF_MEMORY:
                self.out_of_memory = True
            case _News.VOLUME_REFUSED:
                self._options.mounts[detail].storage.refused += 1
            case _News.SIGNALED:
                on_signaled = self._on_signaled.popleft()
                if detail:
                    on_signaled()

    def kill(self) -> None:
        """Kill all processes of the program in its next turn, in which `run` returns."""
        self._send_order(_Order.END_PROCESSES)

    def retire(self) -> bool:
        """See `NativeProcess.retire`."""
        self._input_taken.set()
        return super().retire()

    def end(self, *, power: bool) -> None:
        """See `NativeProcess.end`."""
        super().end(power=power)
        if self.status is None:
            self.status = KILLED
        self.started.set()
        self._input_taken.set()
