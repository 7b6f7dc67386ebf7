"""The steps of a test's tasks and threads, which are recorded only for the report of a failure."""

from __future__ import annotations

import asyncio
import sys
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from types import FrameType
from typing import Any
from unittest import mock

from kactors.console.plain_text import file_and_line
from kactors.programs.loops.loop import Handle
from kactors.programs.processes.preemption import Preemption
from kactors.runtime.frames import awaiting, calling, is_users
from kactors.search.error_locations import lines_of
from kactors.testing.sweeps.timeline import Timeline
lazy from kactors.actors import World
lazy from kactors.programs.processes.thread import ProgramThread


@contextmanager
def steps_recorded(
    world: World, timeline: Timeline, on_switch: Callable[[str, str], None]
) -> Iterator[None]:
    """Add each step of an asyncio task or a thread to a timeline, with the line where it stops.

    Args:
        on_switch: called with the host and a clause when a thread is interrupted.
    """
    run, kernel = Handle._run, world.simulation.kernel
    expire = vars(asyncio.Timeout)["_on_timeout"]
    park, waits = Preemption._park, Preemption.waits

    def run_and_record(self: Any) -> None:
        task = getattr(self._callback, "__self__", None)
        run(self)
        if isinstance(task, asyncio.Task):
            if frames := [*filter(is_users, awaiting(task.get_coro()))]:
                record(task.get_name(), frames)
            elif task.done() and not _is_of_loop(task):
                record(f"{task.get_name()} {_ending_of(task)}")

    def expire_and_record(self: Any) -> None:
        record(f"the timeout of {self._task.get_name()}")
        expire(self)

    def record_and_park(self: Preemption, thread: ProgramThread, line: list[ProgramThread]) -> None:
        if lines := lines_of(frames := _users_frames()):
            record(_name_of(thread), frames)
            text = f"{_name_of(thread)} was interrupted at {file_and_line(*lines[-1])}"
            on_switch(thread.process.host.name, text)
        park(self, thread, line)

    def record_wait(self: Preemption, thread: ProgramThread) -> None:
        if asyncio._get_running_loop() is None and (frames := _users_frames()):
            record(_name_of(thread), frames)
        waits(self, thread)

    def record(subject: str, frames: Sequence[FrameType] = ()) -> None:
        timeline.add_step(kernel.running().host.name, subject, frames)

    # Only for this run: a hook would cost each callback of all others.
    with (
        mock.patch.object(Handle, "_run", run_and_record),
        mock.patch.object(asyncio.Timeout, "_on_timeout", expire_and_record),
        mock.patch.object(Preemption, "_park", record_and_park),
        mock.patch.object(Preemption, "waits", record_wait),
    ):
        yield


def _users_frames() -> list[FrameType]:
    return list(filter(is_users, calling(sys._getframe())))


def _name_of(thread: ProgramThread) -> str:
    if thread.is_main or thread.python is None:
        return "the main thread" if thread.is_main else "a thread"
    return str(thread.python.name)


def _is_of_loop(task: Any) -> bool:
    """Return whether a task is one with which `asyncio.run` shuts its loop down."""
    return getattr(task.get_coro(), "__qualname__", "").startswith("BaseEventLoop.")


def _ending_of(task: Any) -> str:
    if task.cancelled():
        return "up to its cancellation"
    error = task._exception  # `exception` would mark it as read
    return "up to its end" if error is None else f"until it raised {type(error).__name__}"
