"""The process of one node: in virtual time under the tracer, or else in real time."""

from __future__ import annotations

import errno
import os
import shutil
import signal
import subprocess
from abc import ABC, abstractmethod
from collections.abc import Callable, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any, Final

from kactors.console.redaction.known import KNOWN
from kactors.console.redaction.passwords import joined
from kactors.console.safe_output import reports_unwritten
from kactors.programs.native.compiler import NativeUnavailable
from kactors.programs.native.container import ContainerOptions, ContainerProcess
from kactors.programs.native.disk import HostFolder
from kactors.programs.native.installation import Installation
from kactors.programs.native.keeper import check_available
from kactors.programs.native.launch import Launch
from kactors.programs.native.machine_disk import HOME, MachineDisk
from kactors.runtime import sleep
from kactors.runtime.clock import NANOSECONDS
from kactors.system.signals import uninterrupted
from kactors.testing.maelstrom.messages import CannotStart, NodeFailed
lazy from kactors.runtime.sim import SimHost

_CHUNK_BYTES: Final = 1 << 16
_POLL_S: Final = 0.002
_LAST_LINES: Final = 3
#: The limits of a node's output in one virtual second, and in bytes also of one line.
_BYTES_MAX: Final = 64 << 20
_LINES_MAX: Final = 100_000


def why_no_tracer() -> str:
    """Return why programs cannot run in virtual time on this machine; empty if they can."""
    try:
        check_available()
    except NativeUnavailable as problem:
        return str(problem)
    return ""


def end_of(file: Path, size: int) -> str:
    """Return the last bytes of a file as text."""
    with file.open("rb") as log:
        log.seek(max(0, file.stat().st_size - size))
        return log.read().decode(errors="replace")


class NodeProcess(ABC):
    """The program of a node, across the restarts of its host.

    Args:
        command: the command line.
        folder: the working directory, which survives crashes.

    Attributes:
        log: the file with its standard error.
        on_line: called with each line of its standard output.
    """

    def __init__(self, host: SimHost, command: Sequence[str], folder: Path) -> None:
        self.name = host.name
        self.log = folder.with_suffix(".log")
        self.on_line: Callable[[str], None] = lambda _line: None
        self._host = host
        self._command = tuple(command)
        KNOWN.add_text(joined(command))
        self._folder = folder
        self._partial_line = bytearray()
        self._second = self._bytes = self._lines = 0
        try:
            folder.mkdir(parents=True, exist_ok=True)
            self._log_file = self.log.open("ab", buffering=0)
        except OSError as problem:
            reason = f"cannot write {self.log}: {problem.strerror}"
            raise CannotStart(f"{reason}; give --store another directory") from problem

    def start(self) -> None:
        """Start the program.

        Raises:
            CannotStart: the program does not exist, or is not executable.
        """
        self._partial_line.clear()
        try:
            self._start()
        except OSError as problem:
            raise _cannot_start(self._command[0], problem) from problem

    @abstractmethod
    def _start(self) -> None: ...

    @abstractmethod
    async def run(self) -> int:
        """Let the program run; return its exit status, if it ends by itself."""

    @abstractmethod
    def write(self, line: str) -> None:
        """Write a line to standard input."""

    def close(self) -> None:
        """End the program's log; subclasses first kill it and its children."""
        self._log_file.close()

    def last_errors(self) -> str:
        """Return the end of its standard error."""
        return "\n".join(end_of(self.log, 4096).strip().splitlines()[-_LAST_LINES:])

    def _take_output(self, data: bytes, is_error: bool) -> None:
        self._count_output(len(data), 0 if is_error else data.count(b"\n"))
        if is_error:
            with reports_unwritten(self.log):  # a full disk is not the node's failure
                self._log_file.write(data)
            return
        self._partial_line += data
        if b"\n" in data:
            *lines, self._partial_line = self._partial_line.split(b"\n")
            for line in lines:
                self.on_line(line.decode(errors="replace"))

    def _count_output(self, size: int, lines: int) -> None:
        """Fail a node that prints without end, before its output fills the memory."""
        if (second := self._host.kernel.now_ns // NANOSECONDS) != self._second:
            self._second, self._bytes, self._lines = second, len(self._partial_line), 0
        self._bytes += size
        self._lines += lines
        if self._bytes > _BYTES_MAX or self._lines > _LINES_MAX:
            raise NodeFailed(
                f"{self.name} has printed more than {_BYTES_MAX >> 20} MiB or {_LINES_MAX:,} "
                "messages in one second: is there an endless loop?",
                "endless output",
            )


class TracedProcess(NodeProcess):
    """A program with the clocks, random numbers and disk of its simulated host."""

    _process: ContainerProcess | None = None
    _root: HostFolder | None = None
    _life = 0

    def _start(self) -> None:
        host: Any = self._host
        if not os.access(self._command[0], os.X_OK):
            os.stat(self._command[0])  # noqa: PTH116 - raises if there is no such file
            raise PermissionError
        disk = MachineDisk.of(host)  # it ends the program in a crash, and undoes unsynced writes
        disk.start = self._folder
        root = disk.boot(host, host.network.stack.network.names.address(self.name), host.disk.wipes)
        if root is not self._root:
            self._root, self._launch = root, self._install(root)
        self._life += 1
        options = ContainerOptions(on_output=self._take_output, takes_input=True)
        process = ContainerProcess(host, host.network.stack, self.name, root, options)
        process.turn_bytes_max = _BYTES_MAX
        settings = [
            *root.settings(self.name, self._launch),
            *process.container_settings(),
            ("lazy_polling", "1"),
        ]
        disk.note_start(process)
        process.start(self._life, host.random("program", self._life).below(1 << 62), settings)
        self._process = process

    def _install(self, root: HostFolder) -> Launch:
        """Let the program find the user's files as usual in a new root; return its command."""
        variables = {name: value for name, value in os.environ.items() if name != "PATH"}
        # Python does not sync its cache of bytecode, and cannot start if a fault has damaged it.
        variables["PYTHONDONTWRITEBYTECODE"] = "1"
        installation = Installation(self._command, self.name, variables, self._folder)
        # Maelstrom starts programs on the machine itself, so they load packages from anywhere in
        # the user's project and home directory, by their real paths.
        folders = {Path.home(), Path.cwd(), Path(self._command[0]).parent} - {Path("/")}
        for source in sorted({*folders, *installation.shown.values()}):
            root.show(str(source), source)
        search_path = f"{installation.environment['PATH']}:{os.environ.get('PATH', '')}"
        return Launch(self._command, {**variables, "PATH": search_path}, HOME)

    async def run(self) -> int:
        """See `NodeProcess.run`."""
        assert self._process is not None
        assert self._root is not None
        status = await self._process.run(first_only=True)
        if problem := self._root.start_error(self.name):
            raise _cannot_start(self._command[0], problem)
        return status

    def write(self, line: str) -> None:
        """See `NodeProcess.write`."""
        if self._process is not None:
            self._process.queue_input(f"{line}\n".encode())

    def close(self) -> None:
        """Kill the program, and copy its working directory from the host's disk."""
        MachineDisk.of(self._host).end_tracers()
        super().close()
        if self._root is not None:
            with suppress(OSError):  # sockets and pipes are left out
                files = self._root.path / HOME.lstrip("/")
                shutil.copytree(files, self._folder, symlinks=True, dirs_exist_ok=True)


class RealTimeProcess(NodeProcess):
    """An ordinary process, whose output is polled; the world must keep to real time."""

    _process: subprocess.Popen[bytes] | None = None

    @uninterrupted()
    def _start(self) -> None:
        if self._kill not in self._host.on_crash:
            self._host.on_crash.append(self._kill)
        self._unsent = bytearray()
        self._process = process = subprocess.Popen(  # noqa: S603 - the user's own command
            self._command,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=self._log_file,
            cwd=self._folder,
            start_new_session=True,
        )
        assert process.stdin is not None
        assert process.stdout is not None
        self._input, self._output = process.stdin.fileno(), process.stdout.fileno()
        os.set_blocking(self._input, False)
        os.set_blocking(self._output, False)

    async def run(self) -> int:
        """See `NodeProcess.run`."""
        assert self._process is not None
        while True:
            status = self._process.poll()  # before reading, so that its last output is read
            with suppress(BlockingIOError, BrokenPipeError):
                while self._unsent:
                    del self._unsent[: os.write(self._input, self._unsent[:_CHUNK_BYTES])]
            with suppress(BlockingIOError):
                while data := os.read(self._output, _CHUNK_BYTES):
                    self._take_output(data, is_error=False)
            if status is not None:
                return status if status >= 0 else 128 - status
            await sleep(_POLL_S)

    def write(self, line: str) -> None:
        """See `NodeProcess.write`."""
        if self._process is not None:
            self._unsent += f"{line}\n".encode()

    def close(self) -> None:
        """Kill the program permanently."""
        self._kill()
        super().close()

    @uninterrupted()
    def _kill(self) -> None:
        process, self._process = self._process, None
        if process is not None:
            with process, suppress(ProcessLookupError, PermissionError):  # macOS, for a zombie
                os.killpg(process.pid, signal.SIGKILL)


def _cannot_start(program: str, problem: OSError) -> CannotStart:
    if isinstance(problem, PermissionError):
        reason = f"make it executable with 'chmod +x {program}'"
    elif isinstance(problem, FileNotFoundError) and Path(program).exists():
        reason = "the interpreter in its first line is not installed"
    elif problem.errno == errno.ENOEXEC:
        reason = "begin it with a line such as '#!/usr/bin/env python3'"
    else:
        reason = str(problem.strerror)
    return CannotStart(f"{program} cannot be run: {reason}")
