"""Streams for containers: logs, exec, attach and port forwarding.

Source: ``pkg/kubelet/server/server.go`` of Kubernetes.
"""

from collections import deque
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from math import inf
from typing import Final

import attrs

from kactors.actors.stream_writer import StreamWriter
from kactors.api.kubelet_requests import (
    Attach,
    ContainerLogs,
    Execute,
    Input,
    Output,
    PortForward,
    Taken,
)
from kactors.api.meta import uid_of
from kactors.api.objects import Object
from kactors.interpreter import classes
from kactors.node.errors import ConnectionRefused
from kactors.node.pods.containers import state_of, why_no_log
from kactors.node.runtime.access import takes_input
from kactors.node.runtime.cri import ContainerStatus
from kactors.node.runtime.log import ContainerLog, Line
from kactors.node.runtime.simulated import SimulatedRuntime
from kactors.runtime import Clock, Event, Waiter, move_on_after, sleep, waiter
from kactors.runtime.clock import NANOSECONDS
lazy from kactors.node.runtime.shell import CommandNotFound

#: Input is served beside the request that begins its session, and may be first by some turns.
_ARRIVAL_SECONDS: Final = 1.0
_ENDED_MAX: Final = 1000
_PIECE: Final = 256 * 1024
#: Bytes that may wait for a command to read them.
_WAITING_MAX: Final = 1 << 20
#: The period at which a followed log is checked for the end of its container.
_LOOK_SECONDS: Final = 1.0


@classes.define
class _Session:
    """The input and output of a command; see `SizedTerminal`."""

    out: StreamWriter[Output]
    tty: bool = False
    _measures: bytes = b""
    _resized: Event = attrs.field(factory=Event)
    _waiting: deque[bytes] = attrs.field(factory=deque)
    _size: int = 0
    _ended: bool = False
    _reader: Waiter[None] | None = None
    _writers: list[Waiter[None]] = attrs.field(factory=list)

    async def take(self, data: bytes) -> None:
        """Add input, and wait while too much is buffered; empty bytes mean the end."""
        while self._size > _WAITING_MAX:
            own_waiter: Waiter[None] = waiter()
            self._writers.append(own_waiter)
            await own_waiter.wait()
        if data:
            self._waiting.append(data)
            self._size += len(data)
        else:
            self._ended = True
        if self._reader is not None:
            self._reader.wake(None)

    def resize(self, size: bytes) -> None:
        """Set a new size."""
        self._measures = size
        self._resized.set()

    async def next_size(self) -> bytes:
        """See `SizedTerminal.next_size`."""
        await self._resized.wait()
        self._resized = Event()
        return self._measures

    async def read(self) -> bytes:
        """Return the buffered input; empty at the end."""
        while not self._waiting and not self._ended:
            self._reader = waiter()
            try:
                await self._reader.wait()
            finally:
                self._reader = None
        if not self._waiting:
            return b""
        data = self._waiting.popleft()
        self._size -= len(data)
        while self._writers:
            self._writers.pop().wake(None)
        return data

    async def write(self, data: bytes, *, error: bool = False) -> None:
        """Send output, in pieces that fit into messages."""
        for start in range(0, len(data), _PIECE):
            await self.out.send(Output(data[start : start + _PIECE], error))


class ContainerStreams:
    """Serves requests for logs, commands and ports of the containers on one node.

    Args:
        pod_of: returns a pod by its uid; ``None`` if the kubelet does not know it.
        past_of: returns the containers of an ended pod, by its uid.
    """

    def __init__(
        self,
        runtime: SimulatedRuntime,
        pod_of: Callable[[str], Object | None],
        clock: Clock,
        past_of: Callable[[str], Sequence[ContainerStatus]] = lambda _: (),
    ) -> None:
        self._runtime = runtime
        self._pod_of = pod_of
        self._clock = clock
        self._past_of = past_of
        self._sessions: dict[str, _Session] = {}
        self._awaited: dict[str, Event] = {}
        self._ended: dict[str, None] = {}  # the latest

    async def take(self, chunk: Input) -> Taken:
        """Forward input to a command or a port."""
        session = self._sessions.get(chunk.session)
        if session is None and chunk.session not in self._ended:
            session = await self._arrival(chunk.session)
        if session is None:
            return Taken(open=False)
        if chunk.resize:
            session.resize(chunk.data)
        else:
            await session.take(chunk.data)
        return Taken(open=True)

    async def _arrival(self, name: str) -> _Session | None:
        """Wait for a session whose first input arrives before its start."""
        arrived = self._awaited.setdefault(name, Event())
        try:
            with move_on_after(_ARRIVAL_SECONDS):
                await arrived.wait()
        finally:
            self._awaited.pop(name, None)
        return self._sessions.get(name)

    def _container(
        self, uid: str, name: str, *, previous: bool = False
    ) -> tuple[Object, ContainerStatus] | None:
        """Return a pod and its container's latest instance, or that of its ``lastState``."""
        pod = self._pod_of(uid)
        own = uid if pod is None else uid_of(pod)
        known = self._runtime.containers(own) or self._past_of(uid)
        attempts = [status for status in known if status.name == name]
        attempts.sort(key=lambda status: status.attempt)
        # A container that waits for its restart shows its latest instance as the last state.
        waits = pod is not None and "waiting" in (state_of(pod, name) or {})
        runs = any(status.running for status in attempts)
        position = 2 if previous and (runs or not waits) else 1
        return None if pod is None or len(attempts) < position else (pod, attempts[-position])

    # -- logs ----------------------------------------------------------------------------

    async def logs(self, asked: ContainerLogs, out: StreamWriter[Output]) -> None:
        """Send the log of a container, and optionally follow it."""
        try:
            await self._stream_log(asked, out)
        except FileNotFoundError as problem:
            text = f"unable to retrieve container logs for {problem}"
            await out.send(Output(problem=text))

    async def _stream_log(self, asked: ContainerLogs, out: StreamWriter[Output]) -> None:
        located = self._container(asked.pod_uid, asked.container, previous=asked.previous)
        if located is None:
            pod = self._pod_of(asked.pod_uid) or {"metadata": {"name": asked.pod_uid}}
            problem = why_no_log(pod, asked.container, previous=asked.previous)
            await out.send(Output(problem=problem))
            return
        pod, container = located
        now, jumped_ns = self._clock.wall_ns(), self._clock.jumped_ns
        log = self._runtime.access.log_of(pod, container)
        lines = list(log.between(asked.since_ns - 1, now))
        if asked.tail_lines is not None:
            lines = lines[len(lines) - min(asked.tail_lines, len(lines)) :]
        if asked.follow and not lines:
            await out.send(Output())  # the headers of the response wait for the first message
        left = await self._send_lines(lines, asked, out, asked.limit_bytes or inf)
        while asked.follow and left > 0:
            located = self._container(asked.pod_uid, asked.container)
            if located is None or located[1].id != container.id:
                return
            was_running, log = log.end_ns == inf, self._runtime.access.log_of(*located)
            if isinstance(log, ContainerLog):  # its lines move with the clock
                now += self._clock.jumped_ns - jumped_ns
            jumped_ns = self._clock.jumped_ns
            if log.end_ns <= now:
                if was_running:  # a real container's log holds its latest lines back until then
                    await self._send_lines(list(log.between(now, now)), asked, out, left)
                return
            await sleep(min(_LOOK_SECONDS, max(0.0, (log.next_ns(now) - now) / NANOSECONDS)))
            if self._clock.jumped_ns != jumped_ns:
                continue
            before, now = now, self._clock.wall_ns()
            left = await self._send_lines(list(log.between(before, now)), asked, out, left)

    @staticmethod
    async def _send_lines(
        lines: list[Line], asked: ContainerLogs, out: StreamWriter[Output], left: float
    ) -> float:
        """Send lines; return the remaining limit in bytes."""
        data = b"".join(line.encoded(timestamp=asked.timestamps) for line in lines)
        if len(data) > left:
            data = data[: int(left)]
        for start in range(0, len(data), _PIECE):
            await out.send(Output(data[start : start + _PIECE]))
        return left - len(data)

    # -- commands ------------------------------------------------------------------------

    async def execute(self, asked: Execute, out: StreamWriter[Output]) -> None:
        """Run a command in a container."""
        located = self._container(asked.pod_uid, asked.container)
        if located is None or not located[1].running:
            await out.send(Output(problem=f"container not found ({asked.container!r})"))
            return
        with self._session(asked.session, out, tty=asked.tty) as session:
            if not asked.stdin:
                await session.take(b"")
            try:
                status = await self._runtime.access.execute(*located, asked.command, session)
                await out.send(Output(status=status))
            except CommandNotFound as problem:
                text = f'exec: "{problem}": executable file not found in $PATH'
                if problem.known:
                    text += f"; a simulated container has {', '.join(problem.known)}"
                await session.write(f"{text}\n".encode(), error=True)
                await out.send(Output(status=127, problem=text))

    @contextmanager
    def _session(
        self, name: str, out: StreamWriter[Output], *, tty: bool = False
    ) -> Iterator[_Session]:
        """Register a session for the duration of the block."""
        session = self._sessions[name] = _Session(out, tty)
        if (awaited := self._awaited.get(name)) is not None:
            awaited.set()
        try:
            yield session
        finally:
            del self._sessions[name]
            self._ended[name] = None
            if len(self._ended) > _ENDED_MAX:
                del self._ended[next(iter(self._ended))]

    async def attach(self, asked: Attach, out: StreamWriter[Output]) -> None:
        """Send the further output of a container, and forward input to it if it accepts any."""
        located = self._container(asked.pod_uid, asked.container)
        if located is None or not located[1].running:
            await out.send(Output(problem=f"container not found ({asked.container!r})"))
            return
        if not takes_input(located[0], asked.container):
            follow = ContainerLogs(
                asked.pod_uid, asked.container, follow=True, since_ns=self._clock.wall_ns()
            )
            await self.logs(follow, out)
            return
        with self._session(asked.session, out) as session:
            status = await self._runtime.access.attach(*located, session)
            await out.send(Output(status=status))

    # -- ports ---------------------------------------------------------------------------

    async def forward(self, asked: PortForward, out: StreamWriter[Output]) -> None:
        """Connect a client to a port of a pod."""
        pod = self._pod_of(asked.pod_uid)
        refused = f"failed to connect to localhost:{asked.port} inside the pod: refused"
        if pod is None:
            await out.send(Output(problem=refused))
            return
        with self._session(asked.session, out) as session:
            try:
                await self._runtime.access.forward(pod, asked.port, session)
            except ConnectionRefused:
                await out.send(Output(problem=refused))
