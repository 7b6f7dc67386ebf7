"""Log rotation for real containers.

Source: kubernetes pkg/kubelet/logs/container_log_manager.go.
"""

from collections.abc import Awaitable, Callable
from contextlib import suppress
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from typing import Final, NoReturn

import attrs
import trio  # noqa: TID251 - live-only module

from kactors.cluster.live.cri.client import CriClient
from kactors.cluster.live.cri.node_filesystem import NodeFilesystem
from kactors.cluster.live.cri.table import ContainerTable
from kactors.transport.grpc import GrpcError

#: Maximum size of the latest log file, and maximum number of files.
_BYTES_MAX: Final = 10 << 20
_PARTS: Final = 5
_PERIOD: Final = 10.0


async def rotate(
    log: Path, moment: str, reopen: Callable[[], Awaitable[object]], longest: int = _BYTES_MAX
) -> bool:
    """Rename a log that is too long, so that a new one is started; return whether it was.

    Args:
        log: the file.
        moment: the time, for the old part's name; names are in the order of times.
        reopen: makes the runtime open the new file.
        longest: size up to which a log stays as it is.

    Raises:
        GrpcError: the runtime does not reopen the log, which continues in the same file.
        OSError: the log does not exist.
    """
    if log.stat().st_size <= longest:
        return False
    parts = sorted(log.parent.glob(f"{log.name}.*"))
    for part in parts[: max(0, len(parts) - _PARTS + 2)]:
        part.unlink()
    aside = log.with_name(f"{log.name}.{moment}")
    log.rename(aside)
    try:
        await reopen()
    except GrpcError:
        aside.rename(log)
        raise
    return True


@attrs.frozen
class LogRotation:
    """Rotates the logs of one node.

    Attributes:
        client: the client of the runtime.
        table: the table of what runs.
    """

    client: CriClient
    filesystem: NodeFilesystem
    table: ContainerTable

    async def run(self) -> NoReturn:
        """Check all logs regularly, until cancelled."""
        while True:
            await trio.sleep(_PERIOD)
            now = datetime.now(UTC).strftime("%Y%m%d-%H%M%S")  # noqa: TID251 - live-only module
            for container in [*self.table.containers.values()]:
                pod = self.table.sandboxes.get(container.sandbox_id)
                if pod is None or not container.running:
                    continue
                directory = self.filesystem.logs_of(pod.namespace, pod.name, pod.pod_uid)
                log = self.filesystem.seen(f"{directory}/{container.name}/{container.attempt}.log")
                reopen = partial(self.client.call, "ReopenContainerLog", container_id=container.id)
                with suppress(GrpcError, OSError):
                    await rotate(log, now, reopen)
