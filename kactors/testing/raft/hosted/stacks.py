"""The lines at which the threads and tasks of members wait or spin, if a run makes no progress."""

import asyncio
import weakref
from collections.abc import Iterator
from types import FrameType
from typing import Any, Final, NamedTuple

from kactors.checking.raft_view import members_text
from kactors.interpreter.source_files import is_foreign
from kactors.runtime.frames import awaiting, calling, is_users_module
from kactors.search.error_locations import Line, lines_of, lines_text
lazy from kactors.testing.raft.hosted.world import HostedWorld

Lines = tuple[Line, ...]

_CONNECTING: Final = ("connect", "create_connection", "sock_connect")
#: The functions in which the simulation interrupts code that does not wait by itself.
_PREEMPTING: Final = ("_count_iteration", "ask_time", "__sleep0")


class Stack(NamedTuple):
    """A thread or a task at one instant. It keeps no frame alive, which would change the run.

    Attributes:
        wait: equal at two instants only if it has not run between them.
        lines: those of the Raft and its libraries, the innermost last.
        calls: the names of the functions of Python and kactors that it is in.
    """

    member: int
    is_task: bool
    wait: object
    lines: Lines
    calls: tuple[str, ...]

    @property
    def is_connecting(self) -> bool:
        """True if it waits for a connection."""
        return any(name in _CONNECTING for name in self.calls)

    @property
    def is_spinning(self) -> bool:
        """True if it is in a loop that never waits."""
        return any(name in _PREEMPTING for name in self.calls)

    @property
    def holds_up_a_loop(self) -> bool:
        """True for a thread that is within a task or a callback of its event loop."""
        return "_run_once" in self.calls and "_run" in self.calls


def stacks_of(world: "HostedWorld") -> list[Stack]:
    """Return the threads and tasks of all running members, by member and line."""
    stacks = (
        Stack(
            member.member,
            is_task,
            wait,
            lines_of(filter(is_foreign, frames)),
            tuple(frame.f_code.co_name for frame in frames if not is_foreign(frame)),
        )
        for member in world.running
        if member.core.process is not None
        for is_task, wait, frames in _suspended(member.core.process)
    )
    return sorted(stacks, key=lambda stack: (stack.member, stack.lines, stack.calls))


def _suspended(process: Any) -> Iterator[tuple[bool, object, list[FrameType]]]:
    for thread in process.threads:
        yield False, (thread.number, thread.waits_since_ns), calling(thread.frame)
    for loop in process.loops:
        for task in sorted(asyncio.all_tasks(loop), key=hash):
            future = getattr(task, "_fut_waiter", None)
            wait = object() if future is None else weakref.ref(future)
            yield True, wait, list(awaiting(task.get_coro()))


def standstill(world: "HostedWorld", earlier: list[Stack], since_ns: int) -> str:
    """Return a paragraph about the code that spins, or has got nowhere since an earlier instant."""
    seconds = f"{(world.now_ns - since_ns) / 1e9:.0f} s"
    stacks = [stack for stack in stacks_of(world) if stack.lines]
    held_up = {stack.member for stack in stacks if stack.holds_up_a_loop}
    places: dict[tuple[str, Lines], dict[int, None]] = {}
    for stack in stacks:
        if stack.is_task and stack.member in held_up:
            continue  # it only waits for its turn
        if stack.is_spinning:
            finding = "spinning"
        elif stack in earlier:
            finding = f"waiting for at least {seconds}"
        elif world.member(stack.member).sent_ns < since_ns:
            finding = f"silent for at least {seconds}"
        else:
            continue
        places.setdefault((finding, stack.lines), {})[stack.member] = None
    texts = [
        f"{members_text(list(members)).capitalize()}, {finding}{at(lines)}"
        for (finding, lines), members in places.items()
    ]
    return "\n  ".join(("Where threads and tasks stand still:", *texts)) if texts else ""


def at(lines: Lines) -> str:
    """Return the end of a sentence: the place in the code, and below it the innermost line.

    If that line is in a library, the caller that is named is the innermost line of the user.
    """
    own = [line for line in lines if is_users_module({"__file__": line[0]})]
    if own and own[-1] != lines[-1]:
        lines = own[-1], lines[-1]
    return f", in {lines_text(lines, with_source=True)}" if lines else "."
