"""Lets the functions of tests call `trio.run`, which then runs on the simulated ``epoll``.

trio shuffles its ready tasks by itself, so it only has to take its random numbers from the seed.
Commands get a real process instead, and actors have a loop already. A harness that watches a
process sees only the steps of asyncio.
"""

import socket
import sys
from types import FunctionType, ModuleType
from typing import Any, Final
from weakref import WeakSet

from kactors.programs.errors import NotSimulated, or_as_executable
from kactors.programs.patches.replacing import for_programs, replace
from kactors.system.platforms import IS_LINUX
lazy from kactors.programs.processes.process import Process
lazy from kactors.programs.processes.thread import ProgramThread

_with_trio: Final["WeakSet[Process]"] = WeakSet()
_with_locals: Final["WeakSet[Process]"] = WeakSet()


class _Local:
    """Presents the running thread's values in a `threading.local` as one variable."""

    def __init__(self, local: object) -> None:
        self._values = vars(local)

    @property
    def values(self) -> dict[str, Any]:
        return dict(self._values)

    @values.setter
    def values(self, values: dict[str, Any]) -> None:
        self._values.clear()
        self._values.update(values)


def simulate_trio(module: ModuleType) -> None:
    """Replace the function with which each run of trio begins."""
    setup_runner = module.setup_runner

    def set_up(thread: "ProgramThread", *arguments: Any, **options: Any) -> Any:
        process = thread.process
        is_function = not process.is_command and process.files.host is not None
        if not is_function or process.observer is not None or not IS_LINUX:
            raise NotSimulated(
                f"{process!r} calls trio's setup_runner: its loop is not simulated here: use "
                f"asyncio or threads{or_as_executable(process)}"
            )
        own: list[tuple[Any, str, Any]] = []
        if process not in _with_trio:
            _with_trio.add(process)
            _use_patched_sockets()
            threads = sys.modules["trio._core._thread_cache"]
            own += (
                (module, "_ALLOW_DETERMINISTIC_SCHEDULING", True),
                (module, "_r", process.host.random("trio", process.name, process.life)),
                (threads.THREAD_CACHE, "_idle_workers", {}),
                (threads, "set_os_thread_name", None),  # C would take the ID for an address
            )
        # The main threads of all processes share their local values with the real thread.
        if thread.is_main and process not in _with_locals:
            _with_locals.add(process)
            for local in (module.GLOBAL_RUN_CONTEXT, sys.modules["sniffio"].thread_local):
                own.append((_Local(local), "values", {}))
        for owner, name, value in own:  # the process is running, so its values are installed
            process.globals.variables.append((owner, name, getattr(owner, name)))
            setattr(owner, name, value)
        return setup_runner(*arguments, **options)

    replace([(module, "setup_runner", for_programs(setup_runner, set_up))], in_place=False)


def _use_patched_sockets() -> None:
    """Replace the methods of sockets that trio has stored, if it is older than the patches."""
    for wrapper in vars(sys.modules["trio._socket"]._SocketType).values():
        if type(wrapper) is FunctionType and "fn" in wrapper.__code__.co_freevars:
            cell = (wrapper.__closure__ or ())[wrapper.__code__.co_freevars.index("fn")]
            if not hasattr(cell.cell_contents, "__wrapped__"):
                cell.cell_contents = getattr(socket.socket, cell.cell_contents.__name__)
