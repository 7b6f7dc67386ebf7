"""Access to real containers, through log files and the runtime's streaming server."""

from collections.abc import Callable, Sequence

import attrs

from kactors.api.meta import name_of, namespace_of, uid_of
from kactors.api.objects import Object
from kactors.cluster.live.cri.client import CriClient
from kactors.cluster.live.cri.log import CriLog
from kactors.cluster.live.cri.node_filesystem import NodeFilesystem
from kactors.cluster.live.cri.streaming import StreamingServer
from kactors.node.errors import ConnectionRefused
from kactors.node.pods.containers import every_container
from kactors.node.runtime.access import Log
from kactors.node.runtime.cri import ContainerStatus, SandboxStatus
from kactors.node.runtime.shell import SizedTerminal, Terminal
from kactors.transport.grpc import GrpcError
from kactors.transport.streams import StreamError


@attrs.frozen
class CriAccess:
    """Access to the containers of one node; see `ContainerAccess` for the methods.

    Attributes:
        client: the client of the runtime.
        sandboxes: returns the sandboxes of a pod, by its uid.
    """

    client: CriClient
    server: StreamingServer
    filesystem: NodeFilesystem
    sandboxes: Callable[[str], Sequence[SandboxStatus]]

    def log_of(self, pod: Object, container: ContainerStatus) -> Log:
        """See `ContainerAccess.log_of`.

        Raises:
            FileNotFoundError: the log does not exist yet, or was deleted.
        """
        directory = self.filesystem.logs_of(namespace_of(pod), name_of(pod), uid_of(pod))
        path = self.filesystem.seen(f"{directory}/{container.name}/{container.attempt}.log")
        if not path.exists():
            raise FileNotFoundError(container.url)
        if container.finished_ns is None:
            return CriLog(path)
        return CriLog(path, container.finished_ns)

    async def execute(
        self, pod: Object, container: ContainerStatus, command: Sequence[str], terminal: Terminal
    ) -> int:
        """See `ContainerAccess.execute`."""
        del pod
        tty = isinstance(terminal, SizedTerminal) and terminal.tty
        try:
            answer = await self.client.call(
                "Exec",
                container_id=container.id,
                cmd=command,
                tty=tty,
                stdin=True,
                stdout=True,
                stderr=not tty,
            )
            return await self.server.execute(answer.url, command[0], terminal, tty=tty)
        except (GrpcError, StreamError) as problem:
            await terminal.write(f"{problem}\n".encode(), error=True)
            return 126

    async def attach(self, pod: Object, container: ContainerStatus, terminal: Terminal) -> int:
        """See `ContainerAccess.attach`."""
        spec = next(
            candidate for candidate in every_container(pod) if candidate["name"] == container.name
        )
        tty = bool(spec.get("tty"))
        try:
            answer = await self.client.call(
                "Attach",
                container_id=container.id,
                stdin=True,
                tty=tty,
                stdout=True,
                stderr=not tty,
            )
            return await self.server.execute(answer.url, "", terminal, tty=tty)
        except (GrpcError, StreamError) as problem:
            await terminal.write(f"{problem}\n".encode(), error=True)
            return 126

    async def forward(self, pod: Object, port: int, terminal: Terminal) -> None:
        """See `ContainerAccess.forward`."""
        sandbox = next(
            (candidate for candidate in self.sandboxes(uid_of(pod)) if candidate.ready), None
        )
        if sandbox is None:
            raise ConnectionRefused(f"pod {name_of(pod)} does not run")
        try:
            answer = await self.client.call("PortForward", pod_sandbox_id=sandbox.id, port=[port])
            await self.server.forward(answer.url, port, terminal)
        except (GrpcError, StreamError) as problem:
            raise ConnectionRefused(str(problem)) from problem
