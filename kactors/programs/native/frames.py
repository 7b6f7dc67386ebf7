"""The lines of the user's Python code that an executable runs when it makes a point (ADR 56)."""

from __future__ import annotations

import os
import re
import struct
import sys
from functools import lru_cache
from pathlib import Path
from typing import Final

from kactors.programs.current import TracedFrame
from kactors.programs.native.cpython import CPython, Memory, UnreadableError
from kactors.programs.native.machine_disk import HOME, MachineDisk
lazy from kactors.programs.native.supervisor import Message
lazy from kactors.runtime.sim import SimHost

_CALLER: Final = struct.Struct("<iii")
"""The real process, its image, and the thread's number on the host; see ``frames.c``."""
#: Code without a file, installed packages, Python's library, and a checkout of kactors.
_NOT_USERS: Final = re.compile(
    r"^<|site-packages|dist-packages|/lib(64)?/python3\.?\d+(\.zip)?/"
    rf"|^{re.escape(str(Path(__file__).parents[2]))}/"
)


class FrameReader:
    """Reads frames while the tracer holds a call, and keeps them for the message about that call.

    Args:
        host: the host of the program.
        name: the name of the program.
    """

    def __init__(self, host: SimHost, name: str) -> None:
        self._host = host
        self._name = name
        #: By process and image. The processes of a copy of the run are others, and are read anew.
        self._pythons: dict[tuple[int, int], CPython | None] = {}
        self._kept: dict[tuple[int, int], tuple[TracedFrame, ...]] = {}
        self._has_told = False

    def read(self, question: Message) -> bool:
        """Read the frames for ``ASK_FRAMES``; return whether to ask about that process again."""
        _, number, kind, data = question
        pid, image, thread = _CALLER.unpack(data)
        self._kept[kind, number] = ()
        try:
            with Memory(pid) as memory:
                if (pid, image) not in self._pythons:
                    self._pythons[pid, image] = None  # stays if it is unreadable
                    self._pythons[pid, image] = CPython.find(pid, memory)
                if (python := self._pythons[pid, image]) is not None:
                    self._kept[kind, number] = self._users_frames(python, memory, thread)
        except (UnreadableError, OSError, LookupError, ValueError, struct.error) as problem:
            self._tell_once(problem)
        return self._pythons.get((pid, image)) is not None

    def take(self, message: Message) -> tuple[TracedFrame, ...]:
        """Return the frames of the call that has led to a message, from the outermost."""
        return self._kept.pop((message.kind, message.a), ()) if self._kept else ()

    def end_turn(self) -> None:
        """Forget the frames of calls that have led to no message."""
        self._kept.clear()

    def _users_frames(
        self, python: CPython, memory: Memory, thread: int
    ) -> tuple[TracedFrame, ...]:
        disk = MachineDisk.of(self._host)
        start = HOME if disk.image else str(disk.start)
        frames = [
            TracedFrame(file, line, python.function_of(memory, frame))
            for frame in python.frames(memory, thread)
            if (file := _users_file(frame.file, start)) and (line := python.line_of(memory, frame))
        ]
        return tuple(reversed(frames))

    def _tell_once(self, problem: Exception) -> None:
        # Not a warning, which would fail `--strict`: the faults and the verdict are the same.
        if not self._has_told:
            self._has_told = True
            sys.stderr.write(
                f"{self._name} on {self._host.name}: reports may lack its lines of Python, "
                f"which cannot be read: {problem}\n"
            )


@lru_cache(maxsize=4096)
def _users_file(file: str, start: str) -> str:
    """Return the path on the machine of a file on a host; empty if it is not the user's.

    This is the judgement of `kactors.runtime.frames.is_users`, made from the path alone.
    """
    path = Path(os.path.normpath(Path(HOME, file)))
    if path.is_relative_to(HOME):
        path = start / path.relative_to(HOME)
    is_console_script = path.parent.name == "bin" and any(path.parents[1].glob("lib/python3*"))
    is_others = _NOT_USERS.search(file) or _NOT_USERS.search(str(path)) or is_console_script
    return "" if is_others else str(path)
