"""The record from which the cause of a hosted Raft's failure is derived, and its experiments.

Only the runs that explain a failure collect this, so it costs a hunt nothing.
"""

import asyncio
import sys
from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from inspect import getclosurevars, isfunction
from itertools import takewhile
from types import FrameType
from typing import Any, Final, NamedTuple

from kactors.interpreter.source_files import is_foreign
from kactors.programs.current import current
from kactors.programs.processes.harmless_errors import is_of_network
from kactors.runtime.frames import awaiting, calling
from kactors.search.error_locations import lines_of, location_of
from kactors.storage.disk_faults import DiskOperation
from kactors.storage.medium import Content
from kactors.testing.raft.adapters.descriptions import describe_exception
from kactors.testing.raft.hosted.stacks import Lines
from kactors.testing.raft.hosted.state import State
from kactors.testing.raft.simulation.recorder import Recorder
lazy from kactors.testing.raft.hosted.member import HostedProcess
lazy from kactors.testing.raft.hosted.world import HostedWorld

_TRACEBACKS_SHOWN: Final = 3


class Change(NamedTuple):
    """A step that has changed the state of a member."""

    at_ns: int
    member: int
    before: State
    after: State


class Write(NamedTuple):
    """An operation on a file, with the running lines of the Raft."""

    at_ns: int
    member: int
    operation: DiskOperation
    path: str
    lines: Lines


class Loss(NamedTuple):
    """A file that a power failure has changed.

    Attributes:
        before, after: its content; None if it is gone.
        write: the last write to it that was not synced, or else the operation that has named it.
        was_syncing: whether the member was waiting for a sync.
        was_told: whether it has sent something to a peer after that operation.
    """

    at_ns: int
    member: int
    path: str
    before: bytes
    after: bytes | None
    write: Write
    was_syncing: bool
    was_told: bool


class Unhandled(NamedTuple):
    """An exception that has ended a thread, a task or a callback, but not its process."""

    is_of_network: bool
    at_ns: int
    member: int
    traceback: str


class Evidence(Recorder):
    """A recorder that also follows the files and the state of members on simulated hosts.

    Args:
        spared: losses of an earlier run of the schedule, which this run undoes at once.
        refuses: whether the hosts that stay down at the end refuse connections.

    Attributes:
        world: that of the run.
        stops: the time at which each member has last gone down.
        connecting: the member and the lines of each call that waits for a connection at the end.
        standstill: a paragraph about the code that spins or waits, if the run made no progress.
    """

    def __init__(self, spared: Collection[Loss] = (), *, refuses: bool = False) -> None:
        super().__init__()
        self.refuses = refuses
        self.world: HostedWorld | None = None
        self.changes: list[Change] = []
        self.writes: list[Write] = []
        self.losses: list[Loss] = []
        self.stops: dict[int, int] = {}
        self.connecting: list[tuple[int, Lines]] = []
        self.standstill = ""
        self._unhandled: dict[str, Unhandled] = {}
        self._spared = {loss[:3] for loss in spared}
        #: The last operation on the data of each file, and the last one on its name.
        self._written: dict[Content, Write] = {}
        self._named: dict[Content | tuple[int, str], Write] = {}
        self._files: dict[str, tuple[Content, bytes, bool]] = {}

    def follow(self, member: "HostedProcess") -> None:
        """Begin to follow the files of a member."""
        self.world = member.world
        disk: Any = member.host.machine.disk
        disk.observers.append(partial(self._note_operation, member))
        # After the hook of the host's files, which takes over what code in C has written.
        disk.on_power_failure.append(partial(self._note_files, member))

    def note_unhandled(self, member: "HostedProcess", error: BaseException) -> None:
        """Keep the traceback of the first exception of each type and place."""
        if (kind := f"{type(error).__name__} {location_of(error)}") not in self._unhandled:
            self._unhandled[kind] = Unhandled(
                is_of_network(error),
                member.world.now_ns,
                member.member,
                describe_exception(error),
            )

    def remarks(self, *, is_stuck: bool) -> list[str]:
        """Return the tracebacks of the threads and tasks that have died, and where others wait."""
        # Correct members, too, let the handler of a broken connection die; it harms only progress.
        errors = sorted(
            error for error in self._unhandled.values() if is_stuck or not error.is_of_network
        )
        paragraphs = [
            f"At {error.at_ns / 1e9:.3f} s, an exception ended a thread, a task or a callback of "
            f"member {error.member}:\n{error.traceback}"
            for error in errors[:_TRACEBACKS_SHOWN]
        ]
        if len(errors) > _TRACEBACKS_SHOWN:
            paragraphs.append(f"Further unhandled exceptions: {len(errors) - _TRACEBACKS_SHOWN}")
        return [*paragraphs, self.standstill]

    def _note_operation(self, member: "HostedProcess", operation: DiskOperation, path: str) -> None:
        if operation in (DiskOperation.SYNC, DiskOperation.SYNC_DIRECTORY) or not path:
            return
        frames = calling(sys._getframe())
        lines = lines_of(filter(is_foreign, [*_submitter(frames), *frames]))
        content = member.host.files.mirror.file(path)
        # A thread of a pool may run nothing but the write; the file was opened elsewhere.
        opening = self._named.get((member.member, path))
        lines = lines or (opening.lines if opening else ())
        self.writes.append(
            write := Write(member.world.now_ns, member.member, operation, path, lines)
        )
        if operation is DiskOperation.CREATE:
            self._named[member.member, path] = write
        if content is not None:
            (self._named if operation is DiskOperation.RENAME else self._written)[content] = write

    def _note_files(self, member: "HostedProcess") -> None:
        files = member.host.files.mirror.entries().items()
        self._files = {path: (one, one.cache, bool(one.pending)) for path, one in files if one}

    @contextmanager
    def crashing(self, member: "HostedProcess") -> Iterator[None]:
        """Record what the files of a member lose in the context."""
        files, now_ns = member.host.files, member.world.now_ns
        self.stops[member.member], self._files = now_ns, {}
        was_syncing = bool(files.mirror.syncs)
        yield
        for path, (content, before, is_unsynced) in self._files.items():
            kept = files.mirror.file(path)
            after = None if kept is None else kept.cache
            write = self._written.get(content) if is_unsynced else self._named.get(content)
            write = write or self._named.get((member.member, path))
            if after == before or write is None:
                continue
            was_told = member.sent_ns >= write.at_ns
            loss = Loss(now_ns, member.member, path, before, after, write, was_syncing, was_told)
            self.losses.append(loss)
            if loss[:3] in self._spared:
                files.refresh()
                files.write(path, before)


def _submitter(frames: Sequence[FrameType]) -> Iterator[FrameType]:
    """Yield the frames of the task that waits for a thread of a pool, given that thread's own."""
    items = (one.f_locals["self"] for one in frames if one.f_code.co_qualname == "_WorkItem.run")
    # Only the callback of `asyncio.wrap_future` connects the pool's future with that of the task.
    for callback in (callback for item in items for callback in item.future._done_callbacks):
        future = isfunction(callback) and getclosurevars(callback).nonlocals.get("destination")
        if isinstance(future, asyncio.Future):
            for task in asyncio.all_tasks(future.get_loop()):
                if getattr(task, "_fut_waiter", None) is future:
                    yield from awaiting(task.get_coro())


class Suspect:
    """A change of a member's state, whose line of code a traced run finds.

    Args:
        has_happened: whether a state has the change.

    Attributes:
        lines: those that were running when the change last happened; empty until they are found.
    """

    def __init__(self, change: Change, has_happened: Callable[[State], bool]) -> None:
        self.change = change
        self.lines: Lines = ()
        self._has_happened = has_happened
        self._running: Lines = ()
        self._is_awaited = False

    def look(self, world: "HostedWorld", frame: FrameType | None) -> None:
        """Read the state between two lines; ``frame`` is the one that goes on."""
        member = world.member(self.change.member)
        if current.thread is None or member.core is None:
            return
        if current.thread.process.observer is not member.core:
            return
        state = member.watch.peek()
        if state is not None and self._has_happened(state):
            if self._is_awaited:
                self.lines, self._is_awaited = self._running, False
        else:  # without a state, the change may be of any line since the last one that had none
            self._is_awaited |= state is not None
            # The line that assigns an attribute says more than the code of pydantic or attrs.
            frames = takewhile(lambda one: one.f_code.co_name != "__setattr__", calling(frame))
            self._running = () if state is None else lines_of(filter(is_foreign, frames))


@contextmanager
def tracing(evidence: Evidence, suspects: Sequence[Suspect]) -> Iterator[None]:
    """Let the suspects look at each line of the Raft that runs at the instant of their change."""

    def on_line(frame: FrameType, event: str, _: object) -> Any:
        for suspect in suspects:
            if evidence.world is not None and evidence.world.now_ns == suspect.change.at_ns:
                suspect.look(evidence.world, frame.f_back if event == "return" else frame)
        return on_line

    # From the start, because a simulated thread that already waits would not be traced.
    before = sys.gettrace()
    sys.settrace(lambda frame, *_: on_line if is_foreign(frame) else None)
    try:
        yield
    finally:
        sys.settrace(before)
