"""The simulation process and its snapshots, as the server sees them.

The record of inputs is stored here, because it has to outlast these processes.
"""

from __future__ import annotations

import os
import signal
from collections.abc import Callable
from contextlib import suppress
from typing import Any, Final

import attrs
import trio  # noqa: TID251 - live-only module

from kactors.play.errors import CannotPlay
from kactors.play.frames import Frame, Frames, pack
from kactors.runtime.clock import NANOSECONDS

_READ: Final = 1 << 18
#: Clients may have seen later revisions than those that were reported last.
_REVISIONS_AHEAD: Final = 100_000
#: Timeout for the simulation, or a resumed snapshot, to fork its first copy.
_COPY_MAX_S: Final = 30.0


@attrs.define(eq=False)
class Snapshot:
    """A stopped copy of the simulation process, which can continue from its time.

    Attributes:
        at_ns: true time of the simulation.
        at_s: scenario time.
        inputs: the number of earlier inputs in the record.
    """

    at_ns: int
    at_s: float
    inputs: int
    pid: int
    _stream: trio.SocketStream

    async def wake(self, frame: Frame) -> None:
        """Resume the copy as the simulation."""
        await self._stream.send_all(pack(frame))

    async def drop(self) -> None:
        """End the process."""
        await self._stream.aclose()


class Worlds:
    """The present simulation process and its snapshots.

    Args:
        take: called with each message that the simulation sends on its own.
        snapshots_max: the maximum number of snapshots.

    Attributes:
        snapshots: the available snapshots, the oldest first.
        begins: the first one of all; others may stand at its instant later.
        record: the external inputs, each as a list of an `Input`'s fields.
        now: the latest state of the cluster.
        failed: the reason if there is no simulation process; otherwise empty.
        problems: lines about what was violated before the cluster opened.
    """

    def __init__(self, take: Callable[[Frame], None], snapshots_max: int = 20) -> None:
        self.snapshots: list[Snapshot] = []
        self.record: list[list[Any]] = []
        self.now: dict[str, Any] = {}
        self.failed = ""
        self.problems: list[str] = []
        self.ready = trio.Event()
        self.begins: Snapshot | None = None
        self._take = take
        self._snapshots_max = snapshots_max
        self._pid = 0
        self._send, self._sent = trio.open_memory_channel[Frame](10_000)
        self._answers: dict[int, trio.MemorySendChannel[Frame]] = {}
        self._asked = 0
        self._current: trio.SocketStream | None = None
        # Set when the simulation has left a copy: at its start, and whenever a snapshot is woken.
        self._copied = trio.Event()

    async def serve(self, stream: trio.SocketStream) -> None:
        """Serve the connection of one process, the simulation or a snapshot."""
        frames = Frames()
        try:
            while data := await stream.receive_some(_READ):
                for frame in frames.feed(data):
                    await self._handle_frame(stream, frame)
        except trio.BrokenResourceError, trio.ClosedResourceError:
            pass
        self.snapshots = [snapshot for snapshot in self.snapshots if snapshot._stream is not stream]
        if self._current is stream:
            self._current = None
            self._lost("the simulation has ended unexpectedly")

    def _lost(self, why: str) -> None:
        """Record why the world has failed, and release everything that waits for it."""
        self.failed = self.failed or why
        self.ready.set()
        self._copied.set()
        for waiting in self._answers.values():
            waiting.close()
        self._answers.clear()

    async def _handle_frame(self, stream: trio.SocketStream, frame: Frame) -> None:
        match frame["kind"]:
            case "world":
                self._current, self._pid = stream, frame["pid"]
            case "point":
                position = (frame["at_ns"], frame["at_s"], frame["inputs"], frame["pid"])
                self.snapshots.append(Snapshot(*position, stream))
                self.begins = self.begins or self.snapshots[-1]
                self.snapshots.sort(key=lambda snapshot: snapshot.at_ns)
                self._copied.set()
                await self._thin_snapshots()
            case "failed":
                self._lost(frame["text"])
            case "input":
                self.record.append(frame["input"])
            case "answer":
                waiting = self._answers.pop(frame["number"], None)
                if waiting is not None:
                    waiting.send_nowait(frame)
            case kind:
                if kind in {"tick", "ready"}:
                    self.now.update(frame["picture"])
                if kind == "ready":
                    self.problems = frame.get("problems", [])  # a resumed snapshot sends none
                    self.ready.set()
                self._take(frame)

    async def _thin_snapshots(self) -> None:
        """End surplus snapshots, so that older ones are further apart."""
        while len(self.snapshots) > self._snapshots_max:
            snapshots, now_ns = self.snapshots, self.snapshots[-1].at_ns + NANOSECONDS
            missed = min(
                range(1, len(snapshots) - 1),
                key=lambda index: (
                    (snapshots[index + 1].at_ns - snapshots[index - 1].at_ns)
                    / (now_ns - snapshots[index].at_ns)
                ),
            )
            await snapshots.pop(missed).drop()

    async def send_all(self) -> None:
        """Send the queued messages to the present simulation process."""
        async for frame in self._sent:
            await self.ready.wait()
            if self._current is not None:
                with suppress(trio.BrokenResourceError, trio.ClosedResourceError):
                    await self._current.send_all(pack(frame))

    def send(self, frame: Frame) -> None:
        """Queue a message to the simulation."""
        with suppress(trio.WouldBlock):
            self._send.send_nowait(frame)

    async def ask(self, name: str, arguments: dict[str, Any]) -> Any:
        """Send a command to the simulation; return its answer.

        Raises:
            CannotPlay: the command cannot be executed.
        """
        await self.ready.wait()
        if self.failed:
            raise CannotPlay(self.failed)
        self._asked = number = self._asked + 1
        send, receive = trio.open_memory_channel[Frame](1)
        self._answers[number] = send
        self.send({"kind": "ask", "number": number, "name": name, "arguments": arguments})
        try:
            frame = await receive.receive()
        except trio.EndOfChannel:
            raise CannotPlay(self._why_unanswered()) from None
        finally:
            self._answers.pop(number, None)
        if frame["error"]:
            raise CannotPlay(frame["error"])
        return frame["value"]

    def _why_unanswered(self) -> str:
        return self.failed or "the cluster was rewound in the meantime"

    async def back(self, to_ns: int) -> None:
        """Set the time back; later inputs are removed from the record.

        Raises:
            CannotPlay: no earlier snapshot exists.
        """
        with trio.move_on_after(_COPY_MAX_S):
            await self._copied.wait()
        earlier = [snapshot for snapshot in self.snapshots if snapshot.at_ns <= to_ns]
        if not earlier:
            oldest = min((snapshot.at_s for snapshot in self.snapshots), default=0.0)
            raise CannotPlay(
                f"the cluster begins at {oldest:.0f} s: it cannot be rewound further, so choose a "
                "shorter time"
            )
        chosen = earlier[-1]
        revision = int(self.now.get("revision", 0)) + _REVISIONS_AHEAD
        before, self._current, self.ready = self._current, None, trio.Event()
        for waiting in self._answers.values():
            waiting.close()
        self._answers.clear()
        if before is not None:
            os.kill(self._pid, signal.SIGKILL)
            await before.aclose()
        for later in [snapshot for snapshot in self.snapshots if snapshot.at_ns > chosen.at_ns]:
            self.snapshots.remove(later)
            await later.drop()
        self.snapshots.remove(chosen)
        self._copied = trio.Event()
        # What came at that very instant has not come yet.
        since = [recorded for recorded in self.record[chosen.inputs :] if recorded[0] < to_ns]
        self.record = self.record[: chosen.inputs] + since
        self.failed = ""
        self._current, self._pid = chosen._stream, chosen.pid
        await chosen.wake(
            {
                "inputs": since,
                "to_ns": to_ns,
                "revision": revision,
                "speed": self.now.get("speed", 1.0),
                "stopped": self.now.get("stopped", False),
            }
        )
        await self.ready.wait()
        if self.failed:
            raise CannotPlay(self.failed)
