"""The process of one container: started in its directory, with a log and a memory limit.

The processes of a container form a group. When the first one ends, the others are killed, as in
other container runtimes.
"""

import os
import signal
import subprocess
import time  # noqa: TID251 - live-only module
from bisect import bisect_right
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from math import inf
from pathlib import Path
from typing import Final

import attrs
import trio  # noqa: TID251 - live-only module

from kactors.api.times import format_time, parse_time
from kactors.node.runtime.log import Line
from kactors.runtime.clock import NANOSECONDS

BYTES_MAX: Final = 10 << 20
_LINE_MAX: Final = 16_384
_LOOK_NS: Final = 200_000_000
_INDEX_BYTES: Final = 64 << 10


class LogFile:
    """The log file of one container instance, which can be read while it grows.

    When the file is too large, it is rotated; only the new file is read.

    Each line begins with its time. Source: kubernetes pkg/kubelet/kuberuntime/logs/logs.go, for the
    format; the file's size is the kubelet's default ``containerLogMaxSize``.

    Args:
        wall_ns: reads the clock.

    Attributes:
        end_ns: the end of the container; infinite while it runs.
    """

    def __init__(self, path: Path, wall_ns: Callable[[], int]) -> None:
        self.end_ns: float = inf
        self._path = path
        self._wall_ns = wall_ns
        self._rest: dict[str, bytes] = {}
        self._open_line = False  # at the end of the log
        path.parent.mkdir(parents=True, exist_ok=True)
        self._open_new_file()

    def _open_new_file(self) -> None:
        self._file = self._path.open("wb")
        self._size = 0
        self._index: list[tuple[int, int]] = [(0, 0)]  # instants and places of some lines

    def write(self, stream: str, data: bytes) -> None:
        """Write output of ``stdout`` or ``stderr``; empty data mark the end of the stream."""
        *lines, rest = (self._rest.pop(stream, b"") + data).split(b"\n")
        if rest and (len(rest) > _LINE_MAX or not data):
            lines.append(rest)
        elif rest:
            self._rest[stream] = rest
        if not lines:
            return
        now = self._wall_ns()
        if self._size > BYTES_MAX:
            self._file.close()
            self._path.replace(self._path.with_name(f"{self._path.name}.1"))
            self._open_new_file()
        if self._size - self._index[-1][1] > _INDEX_BYTES:
            self._index.append((now, self._size))
        moment = f"{format_time(now)[:-1]}.{now % NANOSECONDS:09d}Z {stream} F ".encode()
        text = b"".join(moment + line + b"\n" for line in lines)
        self._file.write(text)
        self._file.flush()
        self._size += len(text)

    def close(self) -> None:
        """Record that the container has ended."""
        self._open_line = bool(self._rest)
        for stream in tuple(self._rest):
            self.write(stream, b"")
        self.end_ns = self._wall_ns()
        self._file.close()

    def tail(self, lines: int) -> bytes:
        """Return the last lines of the log of an ended container."""
        with self._path.open("rb") as file:
            file.seek(max(0, self._size - lines * _LINE_MAX))
            last_lines = file.read().splitlines()[-lines:]
        text = b"\n".join(line.split(b" ", 3)[3] for line in last_lines if line.count(b" ") > 2)
        return text if self._open_line or not text else text + b"\n"

    def between(self, since_ns: float, until_ns: float) -> Iterator[Line]:
        """Yield the lines printed between two times."""
        position = bisect_right(self._index, since_ns, key=lambda entry: entry[0])
        with self._path.open("rb") as file:
            file.seek(self._index[max(0, position - 1)][1])
            for line in file:
                moment, _, _, text = line.rstrip(b"\n").split(b" ", 3)
                at = parse_time(moment.decode())
                if at > until_ns:
                    return
                if at > since_ns:
                    yield Line(at, text.decode(errors="replace"))

    def next_ns(self, after_ns: int) -> float:
        """Return the time to check for the next line; infinite if none will come."""
        return after_ns + _LOOK_NS if self.end_ns == inf else inf


_KEEP_SECONDS: Final = 0.5
_TICK_SECONDS: Final = 1 / os.sysconf("SC_CLK_TCK")
_PAGE_BYTES: Final = os.sysconf("SC_PAGE_SIZE")


@attrs.define
class GroupUsage:
    """The resource usage of a process group.

    Attributes:
        cpu_seconds: the processor time of its present processes, since their start.
        memory_bytes: resident.
    """

    cpu_seconds: float = 0.0
    memory_bytes: int = 0


class ProcessTable:
    """All process groups of the machine, at most half a second old."""

    def __init__(self, proc: Path = Path("/proc")) -> None:
        self._proc = proc
        self._groups: dict[int, GroupUsage] = {}
        self._read_at = -1.0e9

    def usage(self, group: int) -> GroupUsage:
        """Return the usage of a process group; zeros if it does not exist."""
        now = time.monotonic()
        if now - self._read_at > _KEEP_SECONDS:
            self._groups = self._read_group_usage()
            self._read_at = now
        return self._groups.get(group) or GroupUsage()

    def _read_group_usage(self) -> dict[int, GroupUsage]:
        by_group: dict[int, GroupUsage] = {}
        for entry in os.scandir(self._proc):
            if not entry.name.isdecimal():
                continue
            try:
                text = (self._proc / entry.name / "stat").read_text(errors="replace")
            except OSError:
                continue  # it has ended meanwhile
            # The name, in parentheses, may hold anything; the fields after it are numbers.
            fields = text.rpartition(")")[2].split()
            usage = by_group.setdefault(int(fields[2]), GroupUsage())
            usage.cpu_seconds += (int(fields[11]) + int(fields[12])) * _TICK_SECONDS
            usage.memory_bytes += int(fields[21]) * _PAGE_BYTES
        return by_group


_PIECE: Final = 65_536
_LOOK_SECONDS: Final = 1.0
_KILLED: Final = 128


#: The exit code with which containerd reports a command that cannot be started.
_NOT_STARTED: Final = 128


@attrs.frozen
class Command:
    """A command with its environment and working directory.

    Attributes:
        words: the program and its arguments.
        environment: all variables.
        takes_input: whether it has a standard input.
    """

    words: Sequence[str]
    environment: Mapping[str, str]
    directory: Path
    takes_input: bool = False

    async def start(self) -> trio.Process:
        """Start the command in a new process group. Raises: `OSError`."""
        return await trio.lowlevel.open_process(
            list(self.words),
            cwd=self.directory,
            env=dict(self.environment),
            stdin=subprocess.PIPE if self.takes_input else subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            start_new_session=True,
        )


@attrs.frozen
class Ended:
    """The end of a container, with exit code and reason."""

    exit_code: int
    reason: str


class ProcessGroup:
    """The processes of one container instance.

    Args:
        log: receives the output.
        table: provides the resource usage.
        memory_limit: the limit in bytes, above which the processes are killed.
        record: a file that contains the group's ID while it is running.

    Attributes:
        pid: the process ID of the first process; 0 before it was started.
        ended: the exit status; ``None`` while it runs.
        cpu_milli, memory_bytes: the present resource usage.
        cpu_nanos: the processor time since the start.
    """

    def __init__(
        self,
        command: Command,
        log: LogFile,
        table: ProcessTable,
        memory_limit: int | None,
        record: Path,
    ) -> None:
        self.pid = 0
        self.ended: Ended | None = None
        self.cpu_milli = self.memory_bytes = self.cpu_nanos = 0
        self._command = command
        self._log = log
        self._table = table
        self.memory_limit = memory_limit
        self._record = record
        self._out_of_memory = False
        self._process: trio.Process | None = None

    async def run(self, started: Callable[[], None]) -> None:
        """Run the processes until they end; kill them on cancellation.

        Args:
            started: called after the start, successful or not.
        """
        try:
            process = await self._command.start()
        except (OSError, ValueError) as problem:
            self._log.write("stderr", f"cannot be started: {problem}\n".encode())
            self._log.close()
            self.ended = Ended(_NOT_STARTED, "StartError")
            started()
            return
        self._process, self.pid = process, process.pid
        self._record.write_text(f"{process.pid} {_started_at(process.pid)}", encoding="ascii")
        started()
        assert process.stdout is not None, "it was asked for"
        assert process.stderr is not None, "it was asked for"
        try:
            async with trio.open_nursery() as watch:
                watch.start_soon(self._look_on)
                async with trio.open_nursery() as output:
                    output.start_soon(self._copy, process.stdout, "stdout")
                    output.start_soon(self._copy, process.stderr, "stderr")
                    await process.wait()
                    signal_group(process.pid, signal.SIGKILL)
                    # What has left the group may hold the output open for ever.
                    output.cancel_scope.deadline = trio.current_time() + _LOOK_SECONDS
                watch.cancel_scope.cancel()
        finally:
            signal_group(process.pid, signal.SIGKILL)
            with trio.CancelScope(shield=True):  # short: nothing survives that
                status = await process.wait()
            self._log.close()
            self._record.unlink(missing_ok=True)
            code = _KILLED - status if status < 0 else status
            reason = "Completed" if code == 0 else "Error"
            self.ended = Ended(code, "OOMKilled" if self._out_of_memory else reason)
            self.cpu_milli = self.memory_bytes = 0

    async def _copy(self, stream: trio.abc.ReceiveStream, name: str) -> None:
        """Copy one of the process's output streams to its log."""
        with suppress(trio.BrokenResourceError, trio.ClosedResourceError):
            while data := await stream.receive_some(_PIECE):
                self._log.write(name, bytes(data))

    async def _look_on(self) -> None:
        """Monitor the memory usage, and kill the processes above the limit."""
        before = 0.0
        while True:
            usage = self._table.usage(self.pid)
            self.memory_bytes = usage.memory_bytes
            self.cpu_milli = max(0, round((usage.cpu_seconds - before) * 1000 / _LOOK_SECONDS))
            self.cpu_nanos += max(0, round((usage.cpu_seconds - before) * NANOSECONDS))
            before = usage.cpu_seconds
            if self.memory_limit is not None and self.memory_bytes > self.memory_limit:
                self._out_of_memory = True
                signal_group(self.pid, signal.SIGKILL)
            await trio.sleep(_LOOK_SECONDS)

    def terminate(self) -> None:
        """Send SIGTERM to the first process."""
        if self._process is not None and self.ended is None:
            self._process.terminate()

    def kill(self) -> None:
        """Send SIGKILL to all processes."""
        if self._process is not None and self.ended is None:
            signal_group(self.pid, signal.SIGKILL)

    @property
    def input(self) -> trio.abc.SendStream | None:
        """The standard input, if it is open."""
        return None if self._process is None else self._process.stdin


def signal_group(group: int, number: signal.Signals) -> None:
    """Send a signal to a process group; no error if it has ended."""
    with suppress(ProcessLookupError, PermissionError):
        os.killpg(group, number)


def _started_at(pid: int) -> str:
    """Return the start time of a process in ticks since boot; empty if it has ended."""
    try:
        text = Path(f"/proc/{pid}/stat").read_text(errors="replace")
    except OSError:
        return ""
    return text.rpartition(")")[2].split()[19]


def end_leftover(record: Path) -> None:
    """Kill the process group that is recorded in a file and was left by an earlier run.

    The PID may belong to another process meanwhile, so a process with another start time is not
    killed.
    """
    with suppress(OSError, ValueError):
        pid, _, began = record.read_text(encoding="ascii").partition(" ")
        if began and _started_at(int(pid)) == began:
            signal_group(int(pid), signal.SIGKILL)
