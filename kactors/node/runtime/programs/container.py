"""One instance of a container that is a program: its first process, and further commands."""

import errno
from collections.abc import Callable, Sequence
from typing import Any, Final

import attrs

from kactors.api.objects import Object
from kactors.node.runtime.cri import ContainerState, ContainerStatus
from kactors.node.runtime.programs.log import ProgramLog
from kactors.node.runtime.programs.volumes import PodFolders
from kactors.programs.native.container import KILLED, ContainerOptions, ContainerProcess, Output
from kactors.programs.native.disk import HostFolder
from kactors.programs.native.launch import Launch
from kactors.runtime import CancelScope, Event, cancel_scope, sleep
from kactors.transport.streams.sim.tcp_stack import TcpStack

#: The exit code of a container, or a command, that the runtime could not start.
NOT_STARTED: Final = 128
NOT_IN_PATH: Final = "executable file not found in $PATH"
_START_ERROR: Final = (
    "failed to create containerd task: failed to create shim task: OCI runtime create failed: "
    "runc create failed: unable to start container process: {}: unknown"
)
#: Source: kubernetes pkg/kubelet/kuberuntime/kuberuntime_container.go (getTerminationMessage).
_MESSAGE_BYTES, _LOG_BYTES, _LOG_LINES = 4096, 2048, 80
#: Linux writes changes to the disk after this time, also without a sync.
_WRITE_BACK_SECONDS: Final = 30.0

OnOutput = Callable[[bytes, bool], None]
"""Takes output, and whether it is from standard error."""


@attrs.define(eq=False)
class ContainerCommand:
    """A process of a container with its descendants: the first one, or a further command.

    Attributes:
        exit_code: that of the process; that of SIGKILL until it has ended by itself.
        start_error: the reason if it could not be started, in the words of runc.
        ended: set when the process has ended; descendants of a command may run on.
    """

    process: ContainerProcess
    launch: Launch
    on_output: OnOutput
    exit_code: int = KILLED
    start_error: str = ""
    ended: Event = attrs.field(factory=Event)
    scope: CancelScope = attrs.field(factory=cancel_scope)

    def kill(self) -> None:
        """Kill the process and all its descendants immediately."""
        self.process.end(power=False)
        self.scope.cancel()


@attrs.define(eq=False, kw_only=True)
class ProgramContainer:
    """A container from its start until it is removed.

    Attributes:
        host: the node.
        label: names it in traces and seeds its processes: ``NAMESPACE/POD/CONTAINER/ATTEMPT``.
        spec: its entry in the pod's spec.
        stack: the network of its pod.
        folder: its root file system.
        volumes: those of its pod.
        options: those of the first process; further commands have other streams.
        stop_signal: the signal that asks it to end.
        cpu_milli: its CPU usage, from the annotations of its pod: computing takes no virtual time.
        node_memory: the bytes of memory that its node has.
        on_node: the processes of all containers of the node, oldest first.
        attached: the receivers of its further output.
        on_end: called when it has ended, unless the node has failed.
    """

    host: Any
    label: str
    spec: Object
    status: ContainerStatus
    stack: TcpStack
    folder: HostFolder
    volumes: PodFolders
    launch: Launch
    options: ContainerOptions = attrs.field(init=False)
    log: ProgramLog
    stop_signal: int
    cpu_milli: int
    node_memory: int
    on_end: Callable[[], None]
    on_node: dict[ContainerProcess, None]
    attached: dict[OnOutput, None] = attrs.field(factory=dict)
    first: ContainerCommand = attrs.field(init=False)
    _commands: dict[ContainerCommand, None] = attrs.field(factory=dict, init=False)
    _started_commands: int = attrs.field(default=0, init=False)
    _kill_reason: str = attrs.field(default="", init=False)

    def start(self, memory_limit: int, target: "ProgramContainer | None") -> None:
        """Start the first process.

        Args:
            memory_limit: in bytes; 0 for none.
            target: the container whose processes an ephemeral one sees.
        """
        self.options = ContainerOptions(
            on_output=self._write_output,
            output=Output.TERMINAL if self.spec.get("tty") else Output.ONE_PIPE,
            takes_input=bool(self.spec.get("stdin")),
            memory_limit=memory_limit,
            node_memory=self.node_memory,
            title=self.label.rpartition("/")[0],
            mounts=tuple(self.volumes.limited_mounts(self.spec)),
        )
        self.first = self._start_process(self.label, self.launch, self.options, target)

    def execute(
        self, words: Sequence[str], on_output: OnOutput, *, stdin: bool = False, tty: bool = False
    ) -> ContainerCommand:
        """Start a further command, with the user and the variables of the container."""
        self._started_commands += 1
        words = [word.partition("\0")[0] for word in words]  # as far as C reads them
        environment = {"TERM": "xterm"} if tty else {}
        launch = attrs.evolve(
            self.launch, words=words, environment={**environment, **self.launch.environment}
        )
        limit = self.options.memory_limit
        options = attrs.evolve(
            self.options,
            on_output=on_output,
            output=Output.TERMINAL if tty else Output.TWO_PIPES,
            takes_input=stdin,
            memory_limit=limit and max(1, limit - self.first.process.memory_bytes()),
        )
        return self._start_process(f"{self.label}/exec-{self._started_commands}", launch, options)

    @property
    def is_alive(self) -> bool:
        """True until the container has ended or was killed; its status follows a moment later."""
        return self.status.running and not self._kill_reason

    def kill(self, reason: str = "Error") -> None:
        """End all processes, unless they have ended."""
        if self.is_alive:
            self._kill_reason = reason
            self._kill_commands()
            self.first.process.kill()

    def remove(self) -> None:
        """Kill all processes and delete the files; data written to volumes is kept."""
        for command in reversed(self._commands):
            command.kill()
        self.log.close()
        self.folder.remove()

    def limit_memory(self, size: int) -> None:
        """Change the memory limit; 0 removes it."""
        self.options = attrs.evolve(self.options, memory_limit=size)
        self.first.process.limit_memory(size)

    def wake(self) -> None:
        """Wake all processes, because files were changed from outside."""
        for command in self._commands:
            command.process.wake()

    # -- inside --------------------------------------------------------------------------

    def _write_output(self, data: bytes, is_error: bool) -> None:
        self.log.write(data)
        for receiver in tuple(self.attached):
            receiver(data, is_error)

    def _start_process(
        self,
        name: str,
        launch: Launch,
        options: ContainerOptions,
        target: "ProgramContainer | None" = None,
    ) -> ContainerCommand:
        process = ContainerProcess(self.host, self.stack, name, self.folder, options)
        settings = self.folder.settings(name, launch, target.folder if target else None)
        seed = self.host.random("container", self.status.pod_uid, name).below(1 << 62)
        process.start(self._started_commands, seed, [*settings, *process.container_settings()])
        command = ContainerCommand(process, launch, options.on_output)
        self._commands[command] = self.on_node[process] = None
        self.host.spawn(self._supervise, command, name=f"container {name}")
        return command

    async def _run(self, command: ContainerCommand) -> None:
        """Run a command until its own process has ended."""
        command.exit_code = await command.process.run(first_only=True)
        if command.process.out_of_memory:
            self.kill("OOMKilled")
        elif not command.process.started.is_set():
            self._explain_failure(command)

    async def _supervise(self, command: ContainerCommand) -> None:
        """Run a command with its descendants, and keep its tracer until its writes are safe."""
        try:
            with command.scope:
                await self._run(command)
                if command is self.first:
                    self._kill_commands()
                    command.process.kill()  # if it is not number 1, others outlive it
                else:
                    command.ended.set()
                await command.process.run()  # the processes that it has left behind
                if command.process.out_of_memory:
                    self.kill("OOMKilled")
                leaves_unsynced = command.process.retire()
                if command is self.first:
                    self._record_exit()
                if leaves_unsynced:
                    await sleep(_WRITE_BACK_SECONDS)
        finally:
            if not self.host.network.stack.answers:
                # Newer writes are taken back first, as they may lie over older ones.
                for process in reversed(self.on_node):
                    process.end(power=True)
            command.process.end(power=False)
            del self._commands[command], self.on_node[command.process]
            if command is self.first:
                self.log.close()
            command.ended.set()

    def _kill_commands(self) -> None:
        """End the running commands; the kernel ends number 1 only when all others are reaped."""
        for command in self._commands:
            if command is not self.first and command.process.status is None:
                command.kill()

    def _record_exit(self) -> None:
        ended_ns = self.log.close()
        code, error = self.first.exit_code, self.first.start_error
        written = self.volumes.files.message(self.status.name, _MESSAGE_BYTES)
        message = written.decode(errors="replace")
        if error:
            message = _START_ERROR.format(error)
        elif code and self.spec.get("terminationMessagePolicy") == "FallbackToLogsOnError":
            message = message or self.log.tail(_LOG_LINES)[-_LOG_BYTES:]
        self.status = attrs.evolve(
            self.status,
            state=ContainerState.EXITED,
            finished_ns=ended_ns,
            exit_code=code,
            reason="StartError"
            if error
            else (self._kill_reason or "Error")
            if code
            else "Completed",
            message=message,
        )
        self.first.ended.set()
        self.on_end()

    def _explain_failure(self, command: ContainerCommand) -> None:
        """Describe a failed start as runc does, which looks for the file before it executes it."""
        error = self.folder.start_error(command.process.name) or OSError(errno.EIO, "no reason")
        launch, reason = command.launch, str(error.strerror).lower()
        word, step = launch.words[0], error.filename
        if step == "exec" and error.errno != errno.EACCES and (file := self._find(launch)):
            command.exit_code = 1
            command.on_output(f"exec {file}: {reason}\n".encode(), True)
            return
        command.exit_code = NOT_STARTED
        if step == "chdir":
            step = f'chdir to cwd ("{launch.directory}") set in config.json failed'
        elif step == "exec" and "/" not in word:
            step, reason = f'exec: "{word}"', NOT_IN_PATH
        elif step == "exec":
            step = f'exec: "{word}"' + ("" if error.errno == errno.EACCES else f": stat {word}")
        command.start_error = f"{step}: {reason}"

    def _find(self, launch: Launch) -> str:
        """Return the path of a command's executable; empty if there is none."""
        word, folders = launch.words[0], launch.environment.get("PATH", "").split(":")
        for path in [word] if "/" in word else [f"{folder}/{word}" for folder in folders]:
            try:
                self.folder.read(path if path.startswith("/") else f"{launch.directory}/{path}")
            except OSError:
                continue
            return path
        return ""
