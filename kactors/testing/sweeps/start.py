"""The beginning that all runs of a sweep share: a world whose services listen.

Theory of operation
===================

The setup is first tried in a fork, which tells what its programs import, and whether a fork of its
world would be a complete copy. If so, the world is built once, and each run continues it in a fork.
Executables, real threads and files that code in C holds open are not copied by a fork, so such a
world is built again in each run's fork. Either way, programs find their packages imported: see
`kactors.testing.spare_modules`.

Spare modules depend on that trial alone, so that every `Start` of a setup gives the same runs.
`warm_up` loads what all worlds of a process share anyway, and keeps the bytecode that executables
have compiled. That changes their system calls, so only the runs after it repeat each other.
"""

from __future__ import annotations

import gc
import io
import os
import ssl
import stat
import sys
import threading  # noqa: TID251 - it only counts the real threads
import warnings
from collections.abc import Callable
from functools import partial
from importlib import import_module
from time import monotonic  # noqa: TID251 - how long a run takes, which it does not see
from typing import Any, Final, NamedTuple

from kactors.errors import KactorsError, UntestedWarning
from kactors.evidence.notice import Notice
from kactors.forks.forked_process import Death, in_copy
from kactors.interpreter.preloading import import_all, installed_modules
from kactors.programs import patches
from kactors.programs.bytecode import Bytecode, Compiled
from kactors.programs.command import console_scripts
from kactors.programs.errors import NeedsProcess
from kactors.programs.files.open_files import open_descriptors
from kactors.programs.program import Program
from kactors.testing.spare_modules import Imports, Spares, imports_of, offering, spares_for
from kactors.testing.sweeps.calls import programs_of
lazy from kactors.actors import World

_RESTARTS: Final = 2
"""The restarts of each program in a run that find their modules imported."""
_ENDLESS_S, _ENDLESS_TIMES = 300.0, 100
"""A run is taken for endless after these real seconds, and this many times the warm-up's time."""
_CALLED_AGAIN: Final = (
    "The setup has passed when it was first called. A sweep calls it several times, so it has to "
    "leave the machine as it finds it: create files with `host.files`, or before the sweep."
)
_ABANDONED: Final[list[object]] = []
"""Keeps tasks from being finalized."""
_AUTHORITIES: Final = ("kactors.programs.patches.authorities", "VALID")
_CACHES: Final = (_AUTHORITIES, ("kactors.programs.native.prepared_disks", "PREPARED"))
"""The modules and the names of caches; most worlds never import the second one."""


class _Loaded(NamedTuple):
    """The modules and the caches that a fork has loaded, and that no run can tell from new ones."""

    modules: tuple[str, ...]
    caches: dict[tuple[str, str], Any]

    @staticmethod
    def since(modules: tuple[str, ...]) -> _Loaded:
        """Return them in the fork, which has had some modules from its beginning."""
        places = [place for place in _CACHES if place[0] in sys.modules]
        caches = {(module, name): getattr(sys.modules[module], name) for module, name in places}
        return _Loaded(installed_modules(modules), caches)

    def adopt(self) -> None:
        """Load the same in this process."""
        if _AUTHORITIES in self.caches:  # so the fork has patched, and so would each later one
            patches.install()
            console_scripts()
            ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)  # the first one initializes OpenSSL
        import_all(self.modules)
        for (module, name), entries in self.caches.items():
            getattr(import_module(module), name).update(entries)


class _Trial(NamedTuple):
    """The findings about a setup."""

    is_forkable: bool
    imports: list[Imports]
    loaded: _Loaded
    need: NeedsProcess | None = None


class Start:
    """Gives each run a world as ``new_world`` has left it, at the least cost.

    The first call of any method raises the exception of ``new_world``, if that has one.

    Args:
        new_world: creates a world, runs the user's setup, and runs until the services listen.
    """

    def __init__(self, new_world: Callable[[], World]) -> None:
        self._new_world = new_world
        self._world: World | None = None
        self._spares: Spares = {}
        self._bytecode = Bytecode()
        self._longest_s: float | None = None
        self._is_prepared = self._is_used_up = False

    def warm_up[T](self, function: Callable[[World], T]) -> T | Death:
        """Do the same as `in_copy`, and load the shared modules that the function has needed."""

        def run(world: World) -> tuple[T, _Loaded, Compiled]:
            before = tuple(sys.modules)
            return function(world), _Loaded.since(before), self._bytecode.written

        began = monotonic()
        if isinstance(end := self.in_copy(run), Death):
            return end
        self._longest_s = max(_ENDLESS_S, _ENDLESS_TIMES * (monotonic() - began))
        result, loaded, self._bytecode.known = end
        loaded.adopt()
        return result

    def in_copy[T](self, function: Callable[[World], T]) -> T | Death:
        """Call a function in a silent fork, with a world that it has to end; return its result."""

        def run() -> T:
            go_unseen()
            return self._run(lambda world: function(_abandoned_at_end(world)))

        self._prepare()
        # The core of a sweep has no limit of its own, which would end a deadlock in C.
        return in_copy(run, self._longest_s)

    def in_place[T](self, function: Callable[[World], T]) -> T:
        """Make the same run as `in_copy` in this process, after which no other is possible."""
        self._prepare()
        return self._run(lambda world: function(_collected_at_end(world)))

    def _run[T](self, function: Callable[[World], T]) -> T:
        world, self._world, self._is_used_up = self._world, None, True
        with offering(self._spares), self._bytecode.offered():
            world = world or self._further_world()
            world.on_end.append(partial(_warn_of_shared_files, world))
            if not gc.isenabled():  # programs are running, and the end of each one collects
                gc.freeze()
            return function(world)

    def close(self) -> None:
        """End the prepared world, without its warnings and errors."""
        world, self._world, self._spares, self._is_used_up = self._world, None, {}, True
        if world is not None:
            _discard(_collected_at_end(world))

    def _prepare(self) -> None:
        if self._is_used_up:
            raise KactorsError("this start was closed, or used up by a run in place: make another")
        if self._is_prepared:
            return
        trial = in_copy(self._try_setup)
        if isinstance(trial, _Trial):
            trial.loaded.adopt()
            if trial.need is not None:
                raise trial.need
            self._spares = {wanted.key: spares_for(wanted, _RESTARTS) for wanted in trial.imports}
            gc.collect()
            if trial.is_forkable:
                with offering(self._spares):
                    self._world = self._further_world()
        elif trial is None:
            _discard(self._new_world())  # raises with a traceback that a debugger can enter
        self._is_prepared = True

    def _further_world(self) -> World:
        try:
            return self._new_world()
        except Exception as error:
            error.add_note(_CALLED_AGAIN)
            raise

    def _try_setup(self) -> _Trial | None:
        """Build a world in a fork, and look at it; None if that fails."""
        go_unseen()
        modules, files, threads = tuple(sys.modules), _open_files(), threading.active_count()
        try:
            world = self._new_world()
        except NeedsProcess as need:  # the next start should not prepare the disks again
            return _Trial(False, [], _Loaded.since(tuple(sys.modules)), need)
        except BaseException:  # noqa: BLE001 - raised again in the caller's process
            return None
        everything = programs_of(world)
        programs = [program for program in everything if isinstance(program, Program)]
        for program in programs:
            files.update(program.process.files.forkable() if program.process else ())
        trial = _Trial(
            programs == everything
            and _open_files() <= files
            and threading.active_count() <= threads,
            list(imports_of(programs)),
            _Loaded.since(modules),
        )
        _discard(world)
        return trial


def _open_files() -> set[int]:
    """Return the descriptors of regular files in this process."""
    statuses = open_descriptors()
    return {number for number, status in statuses.items() if stat.S_ISREG(status.st_mode)}


def _warn_of_shared_files(world: World, _failed: bool) -> None:
    for program in programs_of(world):
        process = program.process if isinstance(program, Program) else None
        if process is not None and (path := process.files.changed_shared):
            text = (
                f"{program.name} on {program.host.name} changes a real file, so each run meets "
                "what the others have left: give it a path of its host, as in /var/lib, instead "
                f"of\n    {path}"
            )
            warning = Notice("real-file-changed", text, host=program.host.name)
            warnings.warn(warning, UntestedWarning, stacklevel=1)


def go_unseen() -> None:
    """Keep a fork's output from appearing twice, and its breakpoints from stopping it."""
    sys.settrace(None)
    sys.breakpointhook = lambda *_, **__: None
    # Without a buffer, as pytest's own streams, because blockbuster takes its flush for blocking.
    stream = io.TextIOWrapper(io.FileIO(os.devnull, "w"), write_through=True)
    vars(stream)["mode"] = "w"  # which only `open` sets
    sys.stdout = sys.stderr = stream


def _abandoned_at_end(world: World) -> World:
    """Let a world's end skip the unwinding of its programs, which end with this fork anyway."""

    def abandon(_failed: bool) -> None:
        for host in world.simulation.hosts.values():
            _ABANDONED.append(host.tasks)
            host.tasks = {}

    world.on_end.append(abandon)
    return world


def _collected_at_end(world: World) -> World:
    """Let the end of a world's programs finalize their older objects, while that has no effects."""
    world.on_end.append(lambda _failed: gc.unfreeze())
    return world


def _discard(world: World) -> None:
    """End a world like one that was interrupted, about which nothing is reported."""
    with warnings.catch_warnings(action="ignore"):
        world.__exit__(None, KeyboardInterrupt())
