"""Users' code that runs directly on the kernel, because it does not use asyncio.

It has no simulated process, and no thread that could block. The patches give it the clocks and the
random numbers of its host, and refuse what would need more.
"""

from __future__ import annotations

import sys
from importlib import _bootstrap
from types import FrameType
from typing import Any, Final

from kactors.programs.errors import NotSimulated
from kactors.runtime.frames import calling
lazy from kactors.runtime.sim import SimHost

_FOR_USERS: Final = ("kactors.wire", "kactors.actors", "kactors.replication", "kactors.runtime.sim")
"""The parts of kactors that call functions of users, which may be `uuid.uuid4` itself."""

DEBUGGERS: Final = ("pydevd", "_pydev", "debugpy", "ipdb", "IPython.terminal.debugger", "pudb")
_PATCHES: Final = "kactors.programs.patches"

NEEDS_LOOP: Final = (
    "code that does not use asyncio runs without a simulated event loop, threads and sockets: use "
    "asyncio (such as `asyncio.to_thread`), or set `uses_asyncio = True` in the actor's class"
)


class PlainCode:
    """Stands for both the thread and the process of such code on one incarnation of a host."""

    def __init__(self, host: SimHost) -> None:
        self.host = host
        self.process = self
        self.key = (host.incarnation, host.seed)
        self.random = host.random("plain code")
        self.seeds = host.random("seeds of", "plain code")

    def __repr__(self) -> str:
        return f"<code on the simulated host {self.host.name}>"

    def ask_time(self) -> None:
        """Do nothing: time passes only while the code awaits something."""

    def sleep(self, seconds: float) -> None:
        """Refuse to block; libraries sleep for no time to let other threads run."""
        if seconds == 0:
            return
        raise NotSimulated(
            f"{self!r} calls time.sleep, which would stop the whole simulation for real: await "
            "`kactors.runtime.sleep` or `asyncio.sleep` in an `async def`"
        )


def plain_code(host: SimHost, caller: FrameType | None) -> Any:
    """Return the host's `PlainCode`; None if ``caller`` has to get the machine's own answer.

    That is so for kactors itself, which traces real processes, for debuggers, and while a module
    is imported, which happens only in the first run of a process.
    """
    while caller is not None and _is_passing_on(caller):
        caller = caller.f_back
    module = "" if caller is None else str(caller.f_globals.get("__name__"))
    if module.startswith("kactors.") and not module.startswith(_FOR_USERS):
        return None
    for frame in calling(caller):
        if str(frame.f_globals.get("__name__")).startswith(DEBUGGERS):
            return None
    if running_imports():
        return None
    code = host.plain_code
    if not isinstance(code, PlainCode) or code.key != (host.incarnation, host.seed):
        code = host.plain_code = PlainCode(host)
    return code


def _is_passing_on(frame: FrameType) -> bool:
    """Return whether a frame is one of the standard library, or of a patch of it."""
    module = str(frame.f_globals.get("__name__"))
    return module.partition(".")[0] in sys.stdlib_module_names or module.startswith(_PATCHES)


def running_imports() -> list[str]:
    """Return the modules whose import by code in the simulation has led to the caller."""
    if not vars(_bootstrap).get("_module_locks", True):  # saves a look at each frame
        return []
    return [
        frame.f_locals["spec"].name
        for frame in reversed(calling(sys._getframe(1)))
        if frame.f_code.co_name == "_load_unlocked" and "importlib" in frame.f_code.co_filename
    ]
