"""Imports the packages of a command in advance, so that its later lives start at once.

The imports run in a process with the command's host name and environment, in a world of their own,
so they see neither the real clock nor the real network. Only modules are handed on. So the list is
cut off at the first import that does more than define them, such as starting a thread or reading
one of the host's files: each life has to do that itself.
"""

from __future__ import annotations

import contextvars
import logging
import os
import sys
import sysconfig
import time  # noqa: TID251 - within a simulated program
import warnings
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from importlib import import_module
from typing import Any, Final, NamedTuple

from kactors.actors import World
from kactors.programs import patches
from kactors.programs.files.host_files import HostFiles
from kactors.programs.imports import shared_state
from kactors.programs.imports.module_space import Spare
from kactors.programs.patches import chance, identity
from kactors.programs.patches import files as file_patches
from kactors.programs.program import ENVIRONMENT, SPARES, Program
from kactors.runtime.frames import is_users_module

Spares = dict[object, list[Spare]]

_OF_INSTALLATION: Final = (".dist-info", ".egg-info", ".zip")
_OF_SYSTEM: Final = (
    *(f"{prefix}/{part}" for prefix in (sys.base_prefix, "/usr") for part in ("lib", "share")),
    # The command `pytest` searches its own folder first, where `uvicorn` may be a package.
    sysconfig.get_path("scripts"),
)


class Imports(NamedTuple):
    """A command that is running, and the installed modules that it has imported for itself."""

    key: object
    host: str
    name: str
    arguments: list[str]
    environment: dict[str, str]
    lives: int
    names: Sequence[str]


def imports_of(programs: Iterable[Program]) -> Iterator[Imports]:
    """Yield the imports of commands, unless a change of the environment may have affected them."""
    for program in programs:
        process, host = program.process, program.host.name
        if process is None or not process.is_command or program._files:
            continue
        environment = {**ENVIRONMENT, "HOSTNAME": host, **program._environment}
        present = {os.fsdecode(k): os.fsdecode(v) for k, v in process.globals.environ.items()}
        if present == environment and (names := process.globals.space.installed_names()):
            command = program.name, program._arguments, environment
            yield Imports(program.key, host, *command, process.life, names)


def spares_for(imports: Imports, restarts: int) -> list[Spare]:
    """Return modules for the lives of a command so far, and for some more."""
    patches.install()
    file_patches.install()
    spares: list[Spare] = []
    names = imports.names
    while names and len(spares) < imports.lives + restarts:
        count, spare = _import_in_world(imports, names, seed=len(spares))
        if count == len(names):
            spares.append(spare)
        names = names[:count]
    return spares


@contextmanager
def offering(spares: Spares) -> Iterator[None]:
    """Let programs that start meanwhile take spares; other worlds of this process get none."""
    SPARES.update(spares)
    try:
        yield
    finally:
        SPARES.clear()


def _import_in_world(imports: Imports, names: Sequence[str], seed: int) -> tuple[int, Spare]:
    """Return how many of some modules could be imported without effects, and all modules."""
    count = 0

    def import_names() -> None:
        nonlocal count
        before = _state_of(program)
        paths.clear()
        with suppress(Exception, SystemExit):  # each life will meet it
            for name in names:
                if name not in sys.modules:
                    import_module(name)
                    if _state_of(program) != before or not all(map(_is_installed, paths)):
                        break
                    paths.clear()
                count += 1
        time.sleep(1)  # an exit would finalize the modules

    def resolve(path: str, *, follow: bool = True) -> str:
        paths.append(path)
        return HostFiles.resolve(host.files, path, follow=follow)

    paths: list[str] = []
    with warnings.catch_warnings(action="ignore"), World(seed, timing="ideal") as world:
        host = world.add_host(imports.host)
        vars(host.files)["resolve"] = resolve
        command = imports.name, import_names, imports.arguments, imports.environment
        program = Program(host, *command, None, script=True)
        program.may_fail = True
        host.machine.spawn(program.live)
        world.run_for(0.001)
        assert program.process is not None, "it has had the time to start"
        # The end of this process takes its code out of shared packages.
        kept = 0 if shared_state.has_code_of(set(names)) else count
        _of_logging, *at_exit = program.process.interpreter.at_exit
        own = program.process.globals
        return kept, own.space.give_away(at_exit, own.output)


def _state_of(program: Program) -> tuple[object, ...]:
    """Return everything of the running process that is not handed on with its modules."""
    process: Any = program.process
    interpreter, files = process.interpreter, process.files
    return (
        (process.monotonic(), len(process.threads), len(process.loops)),
        (len(process.sockets.descriptors), len(files.descriptors), files.databases_opened),
        (len(interpreter.before_threads), dict(process.signals.handlers)),
        (files.directory, dict(process.globals.environ), list(sys.path), list(sys.argv)),
        [getattr(owner, name) for owner, name, _ in process.globals.variables],
        (vars(sys.modules["asyncio.events"])["_event_loop_policy"], sys.stdout, sys.stderr),
        len(contextvars.copy_context()),
        (process in identity.knowing_number, process in chance._seeded),
        (program.output, list(logging.root.handlers)),  # which would disable `basicConfig`
    )


def _is_installed(path: str) -> bool:
    """Return whether a path is one that importing an installed package has to look at."""
    searched = (*sys.path, os.getcwd())  # noqa: PTH109 - a text
    return (
        not is_users_module({"__file__": path})
        or path.startswith(_OF_SYSTEM)
        or any(part.endswith(_OF_INSTALLATION) for part in path.split("/"))
        or any(f"{folder}/".startswith(f"{path.rstrip('/.')}/") for folder in searched)
    )
