"""A process that is restarted whenever it ends."""

import shutil
import signal
import socket
import sys
from pathlib import Path
from typing import Final

import trio  # noqa: TID251 - live-only module

from kactors.cluster.live.data_directory import DataDirectory
from kactors.cluster.live.desired_faults import DesiredFaults, FaultChannel, FaultStatus
from kactors.cluster.live.events import OnEvent, ProcessEnded, ProcessStarted

#: Tells a process that it will be sent faults.
FAULTS: Final = "--faults"

#: Seconds before a process that died is started again; doubles with each death ...
_PAUSE_FIRST: Final = 0.5
_PAUSE_LONGEST: Final = 30.0
#: ... and is reset once a process has run for this time.
_GOOD_SECONDS: Final = 60.0
#: A log that has grown so large makes room for a new one when its process starts.
_LOG_BYTES: Final = 16_000_000
_LAST_LINE_BYTES: Final = 4096


class Child:
    """Keeps one process of a cluster running.

    Args:
        on_event: called after each start and each end.
        desired: the faults within the process; ``None`` if faults are disabled.
    """

    def __init__(
        self,
        data: DataDirectory,
        name: str,
        on_event: OnEvent,
        desired: DesiredFaults | None = None,
    ) -> None:
        self.name = name
        self._data = data
        self._on_event = on_event
        self._channel = FaultChannel(desired)
        self._process: trio.Process | None = None
        self.starts = 0
        self._released: trio.Event | None = None  # while it is kept down
        self._disk_lost = False
        self._frozen = False
        self._stopping = trio.Event()
        self._gone = trio.Event()

    async def run(self) -> None:
        """Run the process until `stop` is called; kill it on cancellation."""
        deaths = 0
        try:
            while not self._stopping.is_set():
                if self._released is not None:
                    await self._released.wait()
                    self._released = None
                    continue
                began = trio.current_time()
                why = await self._run_once()
                if self._stopping.is_set():
                    self._on_event(ProcessEnded(self.name, why, None))
                    return
                if self.held:
                    self._on_event(ProcessEnded(self.name, why, None))
                    continue
                deaths = 1 if trio.current_time() - began >= _GOOD_SECONDS else deaths + 1
                pause = pause_after(deaths)
                self._on_event(ProcessEnded(self.name, why, pause))
                with trio.move_on_after(pause):
                    await self._stopping.wait()
        finally:
            self._gone.set()

    async def _run_once(self) -> str:
        """Start the process and wait for its end; return the reason."""
        self.starts += 1  # before any wait, so that a fault knows which life it has ended
        if self._disk_lost:
            self._disk_lost = False
            await trio.to_thread.run_sync(shutil.rmtree, self._data.disk_of(self.name))
        log = self._data.log_of(self.name)
        _rotate_log(log)
        command = await self._command()
        here, there = socket.socketpair()
        with log.open("ab") as file, there:
            process = await trio.lowlevel.open_process(
                command,
                stdin=there,
                stdout=file,
                stderr=file,
                start_new_session=True,  # Ctrl-C is for the supervisor, which stops all in order
            )
        self._process = process
        self._started(process.pid)
        try:
            self._on_event(ProcessStarted(self.name, process.pid, self.starts))
            if self._stopping.is_set():  # since before there was anything to stop
                process.terminate()
            elif self.held:
                process.kill()
            elif self._frozen:
                process.send_signal(signal.SIGSTOP)
            async with trio.open_nursery() as nursery:
                nursery.start_soon(self._channel.run, here)
                status = await process.wait()
                nursery.cancel_scope.cancel()
        finally:
            self._process = None
            if process.returncode is None:
                process.kill()
                with trio.CancelScope(shield=True):  # short: nothing survives that
                    await process.wait()
            here.close()
        return describe(status, log)

    async def _command(self) -> list[str]:
        """Return the command line of the process."""
        command = [sys.executable, "-m", "kactors.cluster.live", str(self._data.root), self.name]
        return command if self._channel.desired is None else [*command, FAULTS]

    def _started(self, pid: int) -> None:
        """Record a new process."""

    @property
    def pid(self) -> int:
        """The process ID; 0 if the process is not running."""
        return 0 if self._process is None else self._process.pid

    @property
    def status(self) -> FaultStatus:
        """The status of the faults in the process."""
        return self._channel.status

    @property
    def held(self) -> bool:
        """True if the process must not be started."""
        return self._released is not None and not self._released.is_set()

    def kill(self) -> None:
        """Kill the process, which is then restarted."""
        if self._process is not None:
            self._process.kill()

    def freeze(self, *, frozen: bool) -> None:
        """Suspend or resume the process; one that starts in between is suspended, too."""
        self._frozen = frozen
        if self._process is not None:
            self._process.send_signal(signal.SIGSTOP if frozen else signal.SIGCONT)

    def hold(self) -> None:
        """Kill the process, and do not restart it until `release` is called."""
        if not self.held:
            self._released = trio.Event()
        self.kill()

    def lose_disk(self) -> None:
        """Delete the disk before the next start."""
        self._disk_lost = True

    def release(self) -> None:
        """Allow the process to be restarted."""
        if self._released is not None:
            self._released.set()

    async def stop(self, seconds: float) -> None:
        """Stop the process, and kill it after a timeout; return when it has ended."""
        self._stopping.set()
        self.release()
        if self._process is not None:
            self._process.terminate()
        with trio.move_on_after(seconds):
            await self._gone.wait()
            return
        if self._process is not None:
            self._process.kill()
        await self._gone.wait()


def pause_after(deaths: int) -> float:
    """Return the seconds until the next start after consecutive early failures."""
    return float(min(_PAUSE_LONGEST, _PAUSE_FIRST * 2.0 ** min(deaths - 1, 16)))


def _rotate_log(log: Path) -> None:
    log.parent.mkdir(parents=True, exist_ok=True)
    if log.exists() and log.stat().st_size > _LOG_BYTES:
        log.replace(log.with_name(f"{log.name}.1"))


def describe(status: int, log: Path) -> str:
    """Describe an exit status; after a failure, include the last line of the log."""
    if status < 0:
        return f"killed by {signal.Signals(-status).name}"
    if status == 0:
        return "exit status 0"
    with log.open("rb") as file:
        file.seek(max(0, log.stat().st_size - _LAST_LINE_BYTES))
        lines = file.read().decode(errors="replace").splitlines()
    return f"exit status {status}: {lines[-1] if lines else 'it printed nothing'}"
