"""Imports the packages of a command in advance, so that its later lives start at once.

The imports run in a process with the command's host name and environment, in a world of their own,
so they see neither the real clock nor the real network. Only modules are handed on. So the list is
cut off at the first import that does more than define them, such as starting a thread or reading
one of the host's files: each life has to do that itself.

A sweep makes each run in a fork, so its runs can use the same spares. Runs that follow each other
in one process get `ReusedSpares`, which are put back into their first state after each life.
"""

from __future__ import annotations

import contextvars
import gc
import logging
import os
import sys
import sysconfig
import time  # noqa: TID251 - within a simulated program
import warnings
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress
from functools import cache
from importlib import import_module
from itertools import islice
from types import ModuleType
from typing import Any, Final, NamedTuple

from kactors.actors import World
from kactors.programs import patches
from kactors.programs.files.host_files import HostFiles
from kactors.programs.imports import shared_state
from kactors.programs.imports.module_space import Names, Spare, is_private
from kactors.programs.imports.snapshots import Snapshot
from kactors.programs.patches import chance, identity
from kactors.programs.patches import files as file_patches
from kactors.programs.processes.garbage import accept_growth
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
    """A command that is running, and the installed modules that it has imported for itself.

    Attributes:
        files: the file of each module, in the order of the imports.
        wanted: the number of modules to import, from the first.
        changed: the environment variables that the command has set or deleted.
    """

    key: object
    host: str
    name: str
    arguments: list[str]
    environment: dict[str, str]
    lives: int
    files: Mapping[str, str]
    wanted: int
    changed: frozenset[bytes]


class _Environment(dict[bytes, bytes]):
    """Environment variables that notice whether one of some names is read."""

    def __init__(self, values: Mapping[bytes, bytes], watched: frozenset[bytes]) -> None:
        super().__init__(values.items())
        self._watched = watched
        self.was_read = False

    def __getitem__(self, name: bytes) -> bytes:
        self.was_read |= name in self._watched
        return super().__getitem__(name)

    def __iter__(self) -> Iterator[bytes]:
        self.was_read |= bool(self._watched)
        return super().__iter__()


class ReusedSpares:
    """One spare for each host that runs a program, for any number of lives and worlds."""

    def __init__(self) -> None:
        self._imports: Imports | None = None
        self._spares: dict[str, list[Spare]] = {}
        self._wanted: dict[str, int] = {}
        self._latest: dict[str, Spare | None] = {}

    def learn_from(self, programs: Iterable[Program]) -> None:
        """Add what that program has imported on some hosts to the spares of later worlds."""
        for imports in imports_of(programs):
            known = self._imports or imports
            files, changed = {**known.files, **imports.files}, known.changed | imports.changed
            wanted = len(files) if known.wanted == len(known.files) else known.wanted
            self._imports = known._replace(files=files, wanted=wanted, changed=changed)
            if changed != known.changed:
                self._spares.clear()
                self._latest.clear()

    def __bool__(self) -> bool:
        """Return whether the program is known to use installed packages."""
        return self._imports is not None

    def __getstate__(self) -> dict[str, object]:
        """Return what another process needs to import spares of its own."""
        return {"_imports": self._imports, "_spares": {}, "_wanted": {}, "_latest": {}}

    def of(self, host: str) -> list[Spare]:
        """Return the `Program.spares` for a host; call this before a world begins."""
        spares = self._spares.setdefault(host, [])
        if (latest := self._latest.get(host)) and latest.snapshot:
            if latest.snapshot.is_spoiled:  # the last world may only have kept a life's objects
                latest.snapshot.collect_and_restore()
                spares[:] = [latest]
            if latest.snapshot.is_spoiled:
                spares.clear()
        if self._imports and not (spares and self._wanted[host] == self._imports.wanted):
            environment = {**self._imports.environment, "HOSTNAME": host}
            imports = self._imports._replace(host=host, environment=environment)
            smaller = spares if self._wanted.get(host, 0) < imports.wanted else []
            self._imports, spare = _import_harmless(imports, 0, reused=smaller[:1])
            if host not in self._wanted:  # or else an earlier spare may be garbage
                accept_growth()
            spares[:], self._wanted[host] = [spare] if spare else [], self._imports.wanted
            self._latest[host] = spare
        return spares


def imports_of(programs: Iterable[Program]) -> Iterator[Imports]:
    """Yield the imports of commands."""
    for program in programs:
        process, host = program.process, program.host.name
        if process is None or not process.is_command or program._files:
            continue
        environment = {**ENVIRONMENT, "HOSTNAME": host, **program._environment}
        first = {(os.fsencode(name), os.fsencode(value)) for name, value in environment.items()}
        changed = frozenset(name for name, _ in process.globals.environ.items() ^ first)
        files = {
            name: file
            for name, file in _files_of(process.globals.space.modules()).items()
            if not is_users_module({"__file__": file})
        }
        if files:
            command = program.name, program._arguments, environment
            yield Imports(program.key, host, *command, process.life, files, len(files), changed)


def spares_for(imports: Imports, restarts: int) -> list[Spare]:
    """Return modules for the lives of a command so far, and for some more."""
    spares: list[Spare] = []
    for seed in range(imports.lives + restarts):
        imports, spare = _import_harmless(imports, seed)
        spares += [spare] if spare else []
    return spares


@contextmanager
def offering(spares: Spares) -> Iterator[None]:
    """Let programs that start meanwhile take spares; other worlds of this process get none."""
    SPARES.update(spares)
    try:
        yield
    finally:
        SPARES.clear()


def _import_harmless(
    imports: Imports, seed: int, *, reused: list[Spare] | None = None
) -> tuple[Imports, Spare | None]:
    """Return the imports that have no effects, and their modules; None if there are none.

    Args:
        reused: if given, the result has a snapshot. A spare in this list is taken, and extended.
    """
    patches.install()
    file_patches.install()
    reached = -1
    while imports.wanted:
        count, spare = _import_in_world(imports, seed, reused)
        if count == imports.wanted:
            return imports, spare
        if count <= reached:  # else it may be the effect of a shared module, which is loaded now
            imports = imports._replace(wanted=count)
        reached = count
    return imports, None


def _import_in_world(imports: Imports, seed: int, reused: list[Spare] | None) -> tuple[int, Spare]:
    """Return how many of some modules could be imported without effects, and all modules."""
    count = 0
    older: list[object] = []

    def import_names() -> None:
        nonlocal count
        own: Any = program.process and program.process.globals
        own.environ = vars(os.environ)["_data"] = _Environment(own.environ, imports.changed)
        before = _state_of(program)
        paths.clear()
        older.extend(gc.get_objects() if reused is not None else ())
        with suppress(Exception, SystemExit):  # each life will meet it
            for name in islice(imports.files, imports.wanted):
                if name not in sys.modules:
                    known = set(sys.modules)
                    import_module(name)
                    if (
                        _state_of(program) != before
                        or own.environ.was_read
                        or not all(map(_is_installed, paths))
                        or _has_other_files(imports, sys.modules.keys() - known)
                    ):
                        break
                    paths.clear()
                count += 1
        time.sleep(1)  # an exit would finalize the modules

    def resolve(path: str, *, follow: bool = True) -> str:
        paths.append(path)
        return resolve_once(host.files, path, follow=follow)

    resolve_once = cache(HostFiles.resolve)  # the imports end at the first change of a file
    paths: list[str] = []
    roots: list[object] = []
    with warnings.catch_warnings(action="ignore"), World(seed, timing="ideal") as world:
        host = world.add_host(imports.host)
        vars(host.files)["resolve"] = resolve
        command = imports.name, import_names, imports.arguments, imports.environment
        program = Program(host, *command, None, script=True)
        program.may_fail = True
        if reused and (smaller := reused.pop()).snapshot:
            program.spares, roots = [smaller._replace(snapshot=None)], smaller.snapshot.objects
        host.machine.spawn(program.live)
        world.run_for(0.001)
        assert program.process is not None, "it has had the time to start"
        # The end of this process takes its code out of shared packages.
        kept = 0 if shared_state.has_code_of(set(imports.files)) else count
        _of_logging, *at_exit = program.process.interpreter.at_exit
        own = program.process.globals
        spare = own.space.give_away(at_exit, own.output)
        if reused is not None and kept == imports.wanted:
            roots = [*roots, at_exit, *spare.loggers.values()]
            spare = spare._replace(snapshot=Snapshot(spare.modules.values(), roots, older))
            gc.freeze()  # the collection at the end of this process would find nothing
        return kept, spare


def _files_of(modules: Names) -> dict[str, str]:
    """Return the files of those modules that have one."""
    plain = {name: vars(module) for name, module in modules.items() if type(module) is ModuleType}
    return {name: file for name, values in plain.items() if (file := values.get("__file__"))}


def _has_other_files(imports: Imports, names: Iterable[str]) -> bool:
    """Return whether the command has found one of some new modules elsewhere, or not at all."""
    files = _files_of({name: sys.modules[name] for name in filter(is_private, names)})
    return not files.items() <= imports.files.items()


def _state_of(program: Program) -> tuple[object, ...]:
    """Return everything of the running process that is not handed on with its modules."""
    process: Any = program.process
    interpreter, files = process.interpreter, process.files
    return (
        (process.monotonic(), len(process.threads), len(process.loops)),
        (len(process.sockets.descriptors), len(files.descriptors), files.databases_opened),
        (len(interpreter.before_threads), dict(process.signals.handlers)),
        (files.directory, list(process.globals.environ.items()), list(sys.path), list(sys.argv)),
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
