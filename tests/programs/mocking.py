"""A program that uses every resource of its host, and mocks that tell who has called them."""

import asyncio
import os
import random
import shutil
import socket
import sys
import tempfile
import threading
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from importlib import import_module
from inspect import getattr_static, isroutine, unwrap
from pathlib import Path
from typing import Any
from unittest import mock

import pytest

from kactors.actors import World
from kactors.runtime.mocks import without_mocks

NEIGHBOURS = (
    "asyncio os os.path pathlib:Path random select shutil signal socket tempfile threading time"
)
PASSING_ON = ("genericpath", "os", "pathlib", "posixpath", "shutil", "tempfile")
SIMULATION = ("kactors.programs.", "kactors.runtime.", "kactors.storage.", "kactors.transport.")
STYLES = ("mock.patch", "monkeypatch", "wrapper")


def owner_of(place: str) -> Any:
    """Return the module or the class for ``module`` or ``module:Class``."""
    module, _, kind = place.partition(":")
    return getattr(import_module(module), kind) if kind else import_module(module)


def targets() -> list[tuple[str, str]]:
    """Return all functions that kactors patches, and their neighbours; installs the patches."""
    from kactors.programs.patches import files, install, replacing

    install()
    files.install()
    found = [("builtins", "open")]
    with without_mocks():
        patches = [*replacing._basics, *replacing._installed, *files.replacements()]
    for owner, name, _ in patches:
        if isinstance(owner, type):
            found.append((f"{owner.__module__}:{owner.__name__}", name))
        elif isinstance(owner, type(os)):
            found.append((owner.__name__, name))
    for place in NEIGHBOURS.split():
        found += [(place, name) for name in dir(owner_of(place)) if not name.startswith("_")]
    # Only after the first simulation can anybody change the classes in C.
    fixed = ("_asyncio:", "_io:", "_thread:", "sqlite3:", "kactors.")
    return [
        (place, name)
        for place, name in dict.fromkeys(found)
        if not place.startswith(fixed)
        and isroutine(getattr(owner_of(place), name))
        and not isinstance(getattr_static(owner_of(place), name), classmethod)
    ]


def layers(place: str, name: str) -> list[str]:
    """Return the names of the code of a function, and of all that it wraps."""
    wrappers: list[Any] = []
    inner = unwrap(getattr(owner_of(place), name), stop=wrappers.append)
    codes = (getattr(one, "__code__", type(one)) for one in (*wrappers, inner))
    return [getattr(code, "co_qualname", None) or code.__name__ for code in codes]


@contextmanager
def mocked(chosen: list[Any], style: str) -> Iterator[set[str]]:
    """Mock functions by ones that call them; yield the calls that the simulation has made."""
    calls: set[str] = set()

    def spy_on(name: str, function: Any, is_method: bool) -> Any:
        def spy(*arguments: Any, **options: Any) -> Any:
            frame: Any = sys._getframe(1)
            while frame.f_globals["__name__"].partition(".")[0] in PASSING_ON:
                # These belong to the program's arguments. A path's `__fspath__` is its `__str__`,
                # so this also excuses `str` of a path that the simulation has made itself.
                if frame.f_code.co_name in {"opener", "__str__"}:
                    break
                frame = frame.f_back
            module, caller = frame.f_globals["__name__"], frame.f_code.co_name
            # A dispatcher runs the library's own function, and a mocked method is the program's.
            is_programs = caller.startswith("dispatch_by") or caller in PROGRAMS_CALLS or is_method
            if module.startswith(SIMULATION) and not is_programs:
                calls.add(f"{module}.{caller} calls {name}")
            return function(*arguments, **options)

        return spy

    with ExitStack() as stack:
        monkeypatch = stack.enter_context(pytest.MonkeyPatch.context())
        for place, name in chosen:
            owner = owner_of(place)
            function = getattr(owner, name)
            is_method = isinstance(owner, type) and owner is not Path
            spy = spy_on(f"{place}.{name}", function, is_method)
            if isinstance(owner, type) and not hasattr(getattr_static(owner, name), "__get__"):
                spy = staticmethod(spy)
            if style == "mock.patch":
                stack.enter_context(mock.patch.object(owner, name, spy))
            elif style == "monkeypatch":
                monkeypatch.setattr(owner, name, spy)
            else:
                stack.callback(lambda o=owner, n=name, s=spy: setattr(o, n, _wrapped_by(s)))
                setattr(owner, name, spy)
        yield calls


PROGRAMS_CALLS = ("_temporary_name", "call_at_real_path", "getaddrinfo")
"""These only pass on the call of a program, as the original does."""


def _wrapped_by(spy: Any) -> Any:
    spy = getattr(spy, "__func__", spy)
    return spy.__closure__[spy.__code__.co_freevars.index("function")].cell_contents


def hang_up(server: socket.socket) -> None:
    """Accept a connection, and close it."""
    server.accept()[0].close()


async def use_everything() -> list[Any]:
    """Use files, sockets, threads, clocks and chance; return what depends on the host."""
    os.remove("real.txt")  # noqa: PTH107 - tests mock this function
    Path("folder").mkdir()
    Path("folder/new.txt").write_text("new")
    shutil.copy2("folder/new.txt", "other.txt")
    with Path("changed.txt").open("a") as file, tempfile.NamedTemporaryFile() as temporary:
        file.write("more")
        os.fsync(file.fileno())
        os.truncate(temporary.name, 1)
    Path("folder").rename("moved")
    import_module("some_module")
    del sys.modules["some_module"]

    with socket.create_server(("0.0.0.0", 80)) as server:
        thread = threading.Thread(target=hang_up, args=[server])
        thread.start()
        _, writer = await asyncio.open_connection(socket.gethostname(), 80)
        peer = writer.get_extra_info("peername")
        writer.close()
        await asyncio.to_thread(thread.join)
    time.sleep(100)
    names = sorted(path.name for path in Path().iterdir() if path.name != "__pycache__")
    return [names, peer, os.getpid(), random.random(), time.time()]


def simulate() -> str:
    """Run that program in the working directory, with a power failure after it."""
    found = []

    async def main() -> None:
        found.append(await use_everything())

    with World(seed=1) as world:
        host = world.add_host("a")
        host.run_program(main)
        world.run_for(200)
        world.crash("a")
        return repr([found, host.files.read("changed.txt")])


def prepare(folder: Path) -> None:
    """Write the machine's files that the program needs."""
    for name in ("real.txt", "changed.txt", "some_module.py"):
        (folder / name).write_text("")


def first_simulation_with_mocks(chosen: list[Any], style: str) -> list[Any]:
    """Return the results with mocks and after them, and what is then in the place of the mocks."""
    with mocked(chosen, style) as calls:
        first = simulate()
    return [first, simulate(), sorted(calls), [layers(*target) for target in chosen]]
