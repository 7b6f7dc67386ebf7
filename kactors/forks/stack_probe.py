"""Finds the line of the user's code that a busy process is executing, before it is killed."""

import faulthandler
import multiprocessing
import os
import re
import signal
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from time import monotonic  # noqa: TID251 - how long a process may take to answer
from typing import Any, Final, TypeAlias

from kactors.console.plain_text import file_and_line
from kactors.system import platforms

#: Takes the number of a job whose process is about to be killed, and a function for its place.
OnUnfinished: TypeAlias = Callable[[int, Callable[[], str]], object]

_SIGNAL: Final = signal.SIGUSR2
#: A loop that awaits is outside of the user's code most of the time, so one look is not enough.
_LOOKS: Final = 25
#: The time for all looks of a probe, for the beginning of an answer, and for each further part.
_ALL_S, _ANSWER_S, _PART_S = 2.0, 0.5, 0.01
_FRAME: Final = re.compile(r'File "(.*)", line (\d+) in ')
#: The folder of the package kactors.
_OURS: Final = f"{Path(__file__).parents[1]}/"
_NOT_USERS: Final = ("<", f"{Path(os.__file__).parent}/", _OURS)


class StackProbe:
    """A pipe to which other processes write their stacks when they are asked.

    `faulthandler` writes them, because a signal handler in Python does not run during a call of C.
    """

    def __init__(self) -> None:
        self._answers, self._writer = multiprocessing.Pipe(duplex=False)
        self._until: float | None = None

    def install(self) -> None:
        """Let this process and its later copies answer."""
        faulthandler.register(_SIGNAL, self._writer, all_threads=False)

    def uninstall(self) -> None:
        """Undo `install`."""
        faulthandler.unregister(_SIGNAL)

    def call(self, function: Callable[[], Any]) -> Any:
        """Call a function after `install`."""
        self.install()
        return function()

    def place(self, pid: int | None) -> str:
        """Return the innermost line of the user in a process or its copies; empty if unknown."""
        self._until = self._until or monotonic() + _ALL_S
        if pid is None or monotonic() > self._until:
            return ""
        session = os.getsid(0)  # simulated executables have another
        states = platforms.with_descendants([pid])
        family = [one for one, state in states.items() if one == pid or state.session == session]
        for member in family[::-1] * _LOOKS:
            if monotonic() > self._until:
                break
            if place := self.look(member):
                return place
        return ""

    def look(self, pid: int) -> str:
        """Return the innermost line of the user that one process is executing now, if any."""
        self._read(0)
        with suppress(ProcessLookupError):
            os.kill(pid, _SIGNAL)
            frames = _FRAME.findall(self._read(_ANSWER_S))
            while frames and not frames[-1][0].startswith(_OURS):
                frames.pop()  # the script or the test that has called kactors
            for file, line in frames:
                if not file.startswith(_NOT_USERS) and "-packages/" not in file:
                    return file_and_line(file, line)
        return ""

    def _read(self, timeout_s: float) -> str:
        text = b""
        while self._answers.poll(_PART_S if text else timeout_s):
            text += os.read(self._answers.fileno(), 1 << 16)
        return text.decode("unicode_escape", errors="replace")

    def close(self) -> None:
        """Close the pipe."""
        self._answers.close()
        self._writer.close()
