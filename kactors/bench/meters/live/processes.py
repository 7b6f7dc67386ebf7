"""The processes that a live measurement starts: our control plane, and another scheduler."""

import signal
import subprocess
import sys
import time  # noqa: TID251 - live-only module
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Final

import attrs

from kactors.bench.errors import BenchError
from kactors.bench.meters.external import (
    REQUESTS_PER_SECOND,
    ExternalScheduler,
    MetricsPort,
    environment_for,
    last_lines,
)
from kactors.cluster.live.events import READY_AFTER
from kactors.system import platforms
from kactors.system.signals import uninterrupted

_START_SECONDS: Final = 120.0
_STOP_SECONDS: Final = 5.0


@attrs.frozen
class Child:
    """A running process, and the file with its output."""

    process: "subprocess.Popen[bytes]"
    _log: Path

    @property
    def output(self) -> str:
        """All that the process has printed."""
        return self._log.read_text(encoding="utf-8", errors="replace")


@contextmanager
def _running(
    command: Sequence[str], log: Path, environment: Mapping[str, str] | None = None
) -> Iterator[Child]:
    with ExitStack() as cleanup:
        with uninterrupted(), log.open("wb") as file:
            process = subprocess.Popen(  # noqa: S603 - our own command, or the user's
                command,
                stdin=subprocess.DEVNULL,
                stdout=file,
                stderr=subprocess.STDOUT,
                env=environment,
                start_new_session=True,  # Ctrl-C is for the meter, which ends things in order
                preexec_fn=platforms.terminate_with_parent,  # noqa: PLW1509 - it takes no locks
            )
            cleanup.callback(_stop, process)
        yield Child(process, log)


def _stop(process: "subprocess.Popen[bytes]") -> None:
    try:
        platforms.signal_group(process.pid, signal.SIGTERM)
        with suppress(subprocess.TimeoutExpired):
            process.wait(_STOP_SECONDS)
    finally:
        platforms.signal_group(process.pid, signal.SIGKILL)
        process.wait()


@contextmanager
def own_control_plane(data: Path, masters: int, *, with_scheduler: bool) -> Iterator[Child]:
    """Run ``kactors up`` in a new data directory, without nodes and controllers.

    Raises:
        BenchError: it does not become ready.
    """
    command = [
        sys.executable,
        "-m",
        "kactors",
        "up",
        "--data",
        str(data),
        "--masters",
        str(masters),
        "--nodes",
        "0",
        "--without",
        "kube-controller-manager",
        *(() if with_scheduler else ("--without", "kube-scheduler")),
        *(f"--set=client.{limit}={REQUESTS_PER_SECOND}" for limit in ("qps", "burst")),
    ]
    with _running(command, data.with_suffix(".log")) as child:
        deadline = time.monotonic() + _START_SECONDS
        while f"\n{READY_AFTER}" not in child.output:
            if child.process.poll() is not None or time.monotonic() > deadline:
                raise BenchError(f"the control plane has not started{last_lines(child.output)}")
            time.sleep(0.1)
        yield child


@contextmanager
def scheduler_process(
    scheduler: ExternalScheduler, kubeconfig: Path, folder: Path, metrics: MetricsPort | None
) -> Iterator[Child]:
    """Run another scheduler against the cluster of a kubeconfig; its files go into a folder."""
    config = folder / "scheduler.json"
    config.write_text(scheduler.config_text(str(kubeconfig)), encoding="utf-8")
    command = scheduler.command(str(kubeconfig), str(config), metrics)
    with _running(command, folder / "scheduler.log", environment_for(str(kubeconfig))) as child:
        yield child
