"""Access to containers: logs, commands, terminals and ports.

`SimulatedAccess` serves containers without processes: a log is computed from the container's start
and the clock, a few commands read its properties, and each port answers HTTP requests with the same
text.

Source: kubernetes cri-api pkg/apis/runtime/v1/api.proto (Exec, Attach, PortForward).
"""

from collections import Counter
from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from typing import Final, NamedTuple, Protocol

import attrs

from kactors.api.meta import name_of
from kactors.api.objects import Object
from kactors.interpreter import classes
from kactors.node.errors import ConnectionRefused
from kactors.node.pods.containers import every_container
from kactors.node.runtime.behaviour import text_of
from kactors.node.runtime.cri import ContainerStatus
from kactors.node.runtime.files import ContainerFiles
from kactors.node.runtime.log import ContainerLog, Line
from kactors.runtime import sleep
lazy from kactors.node.runtime.shell import CommandNotFound, Shell, Terminal
lazy from kactors.node.runtime.web_commands import Web
lazy from kactors.transport.http.messages import MalformedMessage, head_of
lazy from kactors.transport.http.server import HttpLimits, RequestParser

_NOT_FOUND: Final = 127
#: The time that starting a command takes. It is above the batch period of endpoints: as in real
#: clusters, an operator that has run a command in a ready pod finds the pod in its Services.
_EXEC_S: Final = 0.25
_REQUEST_MAX: Final = 120
_CALLS_MAX: Final = 1000


class SimulatedCall(NamedTuple):
    """A call that a simulated container could not answer as the real program would.

    Attributes:
        port: the port that was called; 0 for a command.
        request: the command, or the client's first bytes; empty if it has sent nothing.
    """

    image: str
    port: int
    request: str


class Log(Protocol):
    """The log of one container instance."""

    @property
    def end_ns(self) -> float:
        """The end time of the container; infinite if it is running."""
        ...

    def between(self, since_ns: float, until_ns: float) -> Iterator[Line]:
        """Yield the lines printed between two times."""
        ...

    def next_ns(self, after_ns: int) -> float:
        """Return the time of the next line; infinite if there is none."""
        ...


class ContainerAccess(Protocol):
    """Access to the containers of one node."""

    def log_of(self, pod: Object, container: ContainerStatus) -> Log:
        """Return the log of a container."""
        ...

    async def execute(
        self, pod: Object, container: ContainerStatus, command: Sequence[str], terminal: "Terminal"
    ) -> int:
        """Run a command in a running container; return its exit status.

        Raises:
            CommandNotFound: the container does not contain the program.
        """
        ...

    async def attach(self, pod: Object, container: ContainerStatus, terminal: "Terminal") -> int:
        """Connect a terminal to a container that accepts input; return its exit status."""
        ...

    async def forward(self, pod: Object, port: int, terminal: "Terminal") -> None:
        """Connect a terminal to a port of a pod, until one side closes the connection.

        Raises:
            ConnectionRefused: nothing listens at the port.
        """
        ...


def takes_input(pod: Object, container: str) -> bool:
    """Return whether a container accepts input on stdin."""
    return any(spec.get("stdin") and spec["name"] == container for spec in every_container(pod))


class _Nowhere:
    """A terminal without input that discards its output."""

    async def read(self) -> bytes:
        return b""

    async def write(self, data: bytes, *, error: bool = False) -> None:
        del data, error


class _Runtime(Protocol):
    """The part of `SimulatedRuntime` that access requires."""

    def files(self, container_id: str) -> ContainerFiles: ...

    def environment(self, container_id: str) -> Mapping[str, str]: ...

    def lifetime(self, status: ContainerStatus) -> tuple[int, float]: ...

    def web_of(self, container: ContainerStatus) -> "Web | None": ...

    def exit_container(self, container_id: str, exit_code: int) -> None: ...

    def listener(self, pod_uid: str, port: int, protocol: str) -> ContainerStatus | None: ...

    def hangs_at(self, pod_uid: str, port: int, protocol: str) -> bool: ...


@classes.frozen
class SimulatedAccess:
    """Access to simulated containers; see the module, and `ContainerAccess` for the methods.

    Attributes:
        runtime: has them.
        wall_ns: reads the node's wall clock.
        calls: how often each connection and each unknown command has come.
        executors: functions that answer the commands of containers, by the container's ID. They
            return the exit status, or None to leave the command to the shell.
    """

    runtime: _Runtime
    wall_ns: Callable[[], int]
    calls: Counter[SimulatedCall] = attrs.field(factory=Counter, eq=False)
    executors: "dict[str, Callable[[Sequence[str], Terminal], Awaitable[int | None]]]" = (
        attrs.field(factory=dict, eq=False)
    )

    def _note_call(self, pod: Object, container: str, port: int, request: str) -> SimulatedCall:
        images = (spec["image"] for spec in every_container(pod) if spec["name"] == container)
        is_full = len(self.calls) >= _CALLS_MAX
        call = SimulatedCall(next(images, ""), port, "..." if is_full else request[:_REQUEST_MAX])
        self.calls[call] += 1
        return call

    def log_of(self, pod: Object, container: ContainerStatus) -> Log:
        """See `ContainerAccess.log_of`."""
        return ContainerLog.of(pod, container.name, *self.runtime.lifetime(container))

    def _new_shell(
        self, hostname: str, container: ContainerStatus, terminal: "Terminal"
    ) -> "Shell":
        variables = self.runtime.environment(container.id)
        return Shell(
            self.runtime.files(container.id),
            {"PATH": "/usr/bin:/bin", "HOSTNAME": hostname, "HOME": "/root", **variables},
            hostname,
            self.wall_ns,
            terminal,
            self.runtime.web_of(container) if hostname else None,
        )

    async def succeeds(self, container: ContainerStatus, command: Sequence[str]) -> bool:
        """Run a command without a terminal; return whether it succeeds. Unknown commands do."""
        shell = self._new_shell("", container, _Nowhere())
        shell.is_hook = True
        try:
            return await shell.run(command) == 0 or shell.is_unsure
        except CommandNotFound:
            return True

    async def execute(
        self, pod: Object, container: ContainerStatus, command: Sequence[str], terminal: "Terminal"
    ) -> int:
        """See `ContainerAccess.execute`."""
        shell = self._new_shell(name_of(pod), container, terminal)  # while the container exists
        await sleep(_EXEC_S)
        executor = self.executors.get(container.id)
        status = await executor(command, terminal) if executor else None
        if status is not None:
            return status
        status = _NOT_FOUND
        try:
            status = await shell.run(command)
        finally:
            if status == _NOT_FOUND:
                self._note_call(pod, container.name, 0, " ".join(command))
        return status

    async def attach(self, pod: Object, container: ContainerStatus, terminal: "Terminal") -> int:
        """Connect a terminal to a shell; the container ends with it."""
        status = await self._new_shell(name_of(pod), container, terminal).run(["sh"])
        self.runtime.exit_container(container.id, status)
        return status

    async def forward(self, pod: Object, port: int, terminal: "Terminal") -> None:
        """Answer connections to a port like an HTTP server with one fixed response."""
        uid = pod["metadata"]["uid"]
        listener = self.runtime.listener(uid, port, "TCP")
        if listener is None and self.runtime.hangs_at(uid, port, "TCP"):
            while await terminal.read():  # the kernel accepts the connection and its data
                pass
            return
        if listener is None:
            raise ConnectionRefused(f"nothing listens on port {port}")
        body = f"{text_of(pod, listener.name, 'answer')}\n".encode()
        parser = RequestParser(HttpLimits())
        # Noted at once: in some protocols the client waits for the server to speak first.
        silent: SimulatedCall | None = self._note_call(pod, listener.name, port, "")
        try:
            while data := await terminal.read():
                if silent is not None:
                    self.calls[silent] -= 1
                    line = data.partition(b" HTTP/")[0]
                    self._note_call(pod, listener.name, port, line.decode("latin-1"))
                    silent = None
                if self.runtime.hangs_at(uid, port, "TCP"):
                    continue
                if self.runtime.listener(uid, port, "TCP") is None:
                    return  # it has exited, and no kubelet was there to notice
                parser.feed(data)
                while parser.requests:
                    request = parser.requests.popleft()
                    head = _http_ok_head(body)
                    await terminal.write(head if request.method == "HEAD" else head + body)
                    if not request.keep_alive:
                        return
        except MalformedMessage:
            return


def _http_ok_head(body: bytes) -> bytes:
    kind = (b"content-type", b"text/plain; charset=utf-8")
    return head_of(200, (kind, (b"content-length", b"%d" % len(body))))
