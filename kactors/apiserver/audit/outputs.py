"""The outputs of the audit log: a file, and a webhook.

Source: ``staging/src/k8s.io/apiserver/plugin/pkg/audit`` of Kubernetes.
"""

import os
from abc import ABC, abstractmethod
from collections.abc import Awaitable, Callable, Sequence
from pathlib import Path
from typing import Any, ClassVar, Final

import orjson

from kactors.apiserver.audit.output_config import (
    BATCH,
    BLOCKING_STRICT,
    AuditLogConfig,
    AuditWebhookConfig,
)
from kactors.apiserver.audit.policy import LEVELS, REQUEST
from kactors.apiserver.audit.webhook import AuditWebhook
from kactors.client.rate_limiter import BucketRateLimiter
from kactors.console.git_ignore import make_ignored_folder
from kactors.runtime import Event, WouldBlock, current_time, move_on_at, open_channel, sleep

# Events that wait to be sent together.
#
# Source: ``staging/src/k8s.io/apiserver/plugin/pkg/audit/buffered/buffered.go`` of Kubernetes.


class Batches:
    """A buffer of events that are sent in batches.

    Args:
        config: the limits of the buffer and of batches.
        send: called with each batch.
    """

    def __init__(
        self, config: AuditLogConfig, send: Callable[[Sequence[bytes]], Awaitable[object]]
    ) -> None:
        self._config = config
        self._send = send
        self._in, self._out = open_channel[bytes](config.batch_buffer_size)
        self._collected: list[bytes] = []
        self._throttle: BucketRateLimiter | None = None
        if config.batch_throttle_enable:
            self._throttle = BucketRateLimiter(
                config.batch_throttle_qps, config.batch_throttle_burst
            )

    def put(self, event: bytes) -> bool:
        """Add an event to the buffer; return False if it is full."""
        try:
            self._in.send_nowait(event)
        except WouldBlock:
            return False
        return True

    async def run(self) -> None:
        """Send batches until cancelled."""
        while True:
            await self._collect()
            if self._throttle is not None and (pause := self._throttle.when(None)):
                await sleep(pause)
            if batch := self._take():
                await self._send(batch)

    async def flush(self, send: Callable[[Sequence[bytes]], Awaitable[object]]) -> None:
        """Send all buffered events immediately."""
        while batch := self._take():
            await send(batch)

    async def _collect(self) -> None:
        """Wait until a batch is full, or its maximum waiting time is over."""
        begun, interval = current_time(), self._config.batch_max_wait
        self._collected.append(await self._out.receive())
        now = current_time()
        deadline = now + (interval - (now - begun) % interval if interval else 0.0)
        while not self._fill() and current_time() < deadline:
            with move_on_at(deadline):
                self._collected.append(await self._out.receive())

    def _fill(self) -> bool:
        """Move buffered events to the batch; return whether it is full."""
        most = self._config.batch_max_size
        try:
            while len(self._collected) < most:
                self._collected.append(self._out.receive_nowait())
        except WouldBlock:
            return False
        return True

    def _take(self) -> list[bytes]:
        """Return the next batch; empty if no event is buffered."""
        self._fill()
        batch, self._collected = self._collected, []
        return batch


_TRUNCATED: Final = "audit.k8s.io/truncated"


StartSoon = Callable[..., None]
"""Starts a task that ends with the replica."""


def truncated(event: bytes) -> bytes:
    """Return an encoded event without the bodies of its request and response."""
    decoded: dict[str, Any] = orjson.loads(event)
    if LEVELS.index(decoded["level"]) < REQUEST:
        return event
    for body in ("requestObject", "responseObject"):
        decoded.pop(body, None)
    decoded["annotations"] = {**decoded.get("annotations", {}), _TRUNCATED: "true"}
    return orjson.dumps(decoded) + b"\n"


class Output(ABC):
    """Base of the outputs; truncates and buffers events according to the settings.

    Args:
        start_soon: starts a background task of the replica.
        log: called with each error message.
    """

    name: ClassVar[str]

    def __init__(
        self, config: AuditLogConfig, start_soon: StartSoon, log: Callable[[str], None]
    ) -> None:
        self.config = config
        self._start_soon = start_soon
        self._log = log
        self._batches: Batches | None = None
        if config.mode == BATCH:
            self._batches = Batches(config, self._send_batch)
            start_soon(self._batches.run, name=f"audit {self.name}")

    @abstractmethod
    async def send(self, events: Sequence[bytes]) -> bool:
        """Send events; return whether it succeeded."""

    async def write(self, event: bytes) -> bool:
        """Send or buffer an event; return whether its request may continue."""
        fitting = self._fitting(event)
        if fitting is None:
            return True
        if self._batches is not None:
            self._enqueue_event(self._batches, fitting)
            return True
        return await self.send([fitting]) or self.config.mode != BLOCKING_STRICT

    def hand_over(self, event: bytes) -> None:
        """Send or buffer an event without waiting for the result."""
        if (fitting := self._fitting(event)) is None:
            return
        if self._batches is not None:
            self._enqueue_event(self._batches, fitting)
        else:
            self._start_soon(self.send, [fitting], name=f"audit {self.name}")

    async def aclose(self) -> None:
        """Send the buffered events before the replica stops."""
        if self._batches is not None:
            await self._batches.flush(self.send)

    def report(self, plugin: str, count: int, problem: object) -> None:
        """Log that events were lost."""
        self._log(f"Error in audit plugin '{plugin}' affecting {count} audit events: {problem}")

    async def _send_batch(self, events: Sequence[bytes]) -> None:
        await self.send(events)

    def _enqueue_event(self, batches: Batches, event: bytes) -> None:
        if not batches.put(event):
            self.report("buffered", 1, "audit buffer queue blocked")

    def _fitting(self, event: bytes) -> bytes | None:
        """Return an event, truncated if necessary; None if it is still too large."""
        if not self.config.truncate_enabled:
            return event
        most = self.config.truncate_max_event_size
        if len(event) > most:
            event = truncated(event)
        if len(event) > most:
            self.report("truncate", 1, "event is too large even after truncating")
            return None
        return event


class LogOutput(Output):
    """Writes each event as a line of JSON.

    Args:
        write_line: appends a line to the log.
        config, start_soon, log: see `Output`.
    """

    name = "log"

    def __init__(
        self,
        write_line: Callable[[bytes], None],
        config: AuditLogConfig,
        start_soon: StartSoon,
        log: Callable[[str], None],
    ) -> None:
        super().__init__(config, start_soon, log)
        self._write_line = write_line

    async def send(self, events: Sequence[bytes]) -> bool:
        """Write events."""
        return self._write_events(events)

    def hand_over(self, event: bytes) -> None:
        """Write or buffer an event without waiting for the result."""
        if self._batches is not None:
            super().hand_over(event)
        elif (fitting := self._fitting(event)) is not None:
            self._write_events([fitting])

    def _write_events(self, events: Sequence[bytes]) -> bool:
        for index, event in enumerate(events):
            try:
                self._write_line(event)
            except OSError as problem:
                self.report(self.name, len(events) - index, problem)
                return False
        return True


class WebhookOutput(Output):
    """Sends lists of events to a webhook.

    Args:
        config, start_soon, log: see `Output`.
    """

    name = "webhook"

    def __init__(
        self,
        webhook: AuditWebhook,
        config: AuditWebhookConfig,
        start_soon: StartSoon,
        log: Callable[[str], None],
    ) -> None:
        super().__init__(config, start_soon, log)
        self._webhook = webhook
        self._sending = 0
        self._all_sent = Event()

    async def send(self, events: Sequence[bytes]) -> bool:
        """Send events, with retries; return whether it succeeded."""
        problem = await self._webhook.send(events)
        if problem:
            self.report(self.name, len(events), problem)
        return not problem

    async def aclose(self) -> None:
        """Send the buffered events, finish pending requests and close the connections."""
        await super().aclose()
        if self._sending:
            self._all_sent = Event()
            await self._all_sent.wait()
        await self._webhook.aclose()

    async def _send_batch(self, events: Sequence[bytes]) -> None:
        """Send a batch in the background, so that the next one can be collected."""
        self._sending += 1
        self._start_soon(self._send_beside, events, name="audit webhook")

    async def _send_beside(self, events: Sequence[bytes]) -> None:
        try:
            await self.send(events)
        finally:
            self._sending -= 1
            if not self._sending:
                self._all_sent.set()


_MAX_BYTES: Final = 100 << 20
_BACKUPS: Final = 10


class AuditLogFile:
    """An audit log file with rotation, readable only by its owner.

    The replicas of one machine may share a file: each line is appended in one piece.

    Live only. Source: upstream's ``--audit-log-path``, ``--audit-log-maxsize`` and ``--audit-log-
    maxbackup``.

    Args:
        path: the path of the file. Rotated files have a numeric suffix; 1 is the most recent.
        max_bytes: the size at which the file is rotated.
        backups: the number of rotated files to keep.
    """

    def __init__(self, path: Path, *, max_bytes: int = _MAX_BYTES, backups: int = _BACKUPS) -> None:
        self._path = path
        self._max_bytes = max_bytes
        self._backups = backups
        make_ignored_folder(path.parent)
        self._file = self._open_file()

    def _open_file(self) -> int:
        return os.open(self._path, os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o600)

    def write(self, line: bytes) -> None:
        """Append an event."""
        if os.fstat(self._file).st_size + len(line) > self._max_bytes:
            self._rotate()
        os.write(self._file, line)

    def _rotate(self) -> None:
        open_inode = os.fstat(self._file).st_ino
        try:
            is_current = self._path.stat().st_ino == open_inode  # else another replica was faster
        except FileNotFoundError:
            is_current = False
        if is_current:
            for number in range(self._backups, 1, -1):
                younger = self._backup_path(number - 1)
                if younger.exists():
                    younger.replace(self._backup_path(number))
            self._path.replace(self._backup_path(1))
        os.close(self._file)
        self._file = self._open_file()

    def _backup_path(self, number: int) -> Path:
        return self._path.with_name(f"{self._path.name}.{number}")

    def close(self) -> None:
        """Close the file."""
        os.close(self._file)
