"""Finds out that a Python command needs a real process, and whether it can still get one.

Theory of operation
===================

A command begins in the simulator's interpreter, which is many times faster. Each life there is an
`Attempt`. The creation of a `NotSimulated` ends it, so that no handler can swallow the refusal. If
nobody can have seen an effect of that life, its changes of files are undone, and `Program` starts
it again as an executable. Otherwise only a new world helps, whose `real_processes` name it.

The files of the interpreter and those of executables cannot follow each other's writes. So on a
host with executables, a command also needs a real process once it changes a file, or looks at one
that they have changed. If it is too late for that, the run goes on with a warning.
"""

from __future__ import annotations

import builtins
import os
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from importlib.util import find_spec
from typing import Any, Final, Protocol
from weakref import WeakKeyDictionary

from kactors.evidence.notice import Notice
from kactors.programs.current import current
from kactors.programs.errors import AS_EXECUTABLE, refusal_warning
from kactors.programs.files.open_files import on_machine
lazy from kactors.programs.files.host_files import Earlier, HostFiles
lazy from kactors.programs.processes.process import Process
lazy from kactors.runtime.sim import SimHost, Simulation

ADD_ENV: Final = "put `env` before its command, so that it is an executable from its start"

_WITH_SOCKETS_IN_C: Final = ("confluent_kafka", "psycopg", "psycopg2")
"""Libraries that are refused when they connect, which may be too late: Django does so only at the
first request."""

_real_processes: Final[WeakKeyDictionary[object, set[tuple[str, str]]]] = WeakKeyDictionary()


class _World(Protocol):
    @property
    def simulation(self) -> Simulation: ...


class _ConflictError(Exception):
    """Leaves a change of a file before it is made."""


def real_processes(world: _World) -> set[tuple[str, str]]:
    """Return the hosts and the names of a world's Python commands that need real processes.

    A command that is in this set when `run_program` is called is an executable from its start.
    Those that turn out to need a process are added, for the sake of later worlds.
    """
    return _real_processes.setdefault(world.simulation.kernel, set())


def real_processes_around(host: SimHost) -> set[tuple[str, str]]:
    """Return `real_processes` of a host's world."""
    return _real_processes.setdefault(host.kernel, set())


class Attempt:
    """One life of a program in the interpreter, which ends if that cannot do what it needs.

    Args:
        may_move: whether the program is a command that may become an executable.
        ends_run: whether a refusal ends the run if the program cannot begin again. If not, the
            program gets the error, and the run a warning.

    Attributes:
        reason: why it has been ended; empty if it has not.
        is_refused: whether it cannot go on in the interpreter, even if there are no executables.
        refusals: the warnings about refusals that nothing else has shown, by their reasons.
    """

    def __init__(
        self, process: Process, files: HostFiles, *, may_move: bool, ends_run: bool
    ) -> None:
        self._process = process
        self._files = files
        self._may_move = may_move
        self._ends_run = ends_run
        self.reason = ""
        self.is_refused = False
        self.refusals: dict[str, Notice] = {}
        self._earlier: dict[str, Earlier | None] = {}
        self._is_changing = self._are_changes_final = self._has_conflict = False
        process.on_refusal, process.files.attempt = self._refused, self
        # Not for the programs of harnesses: operators import such clients for rare occasions.
        if may_move and ends_run and (libraries := (*filter(_is_installed, _WITH_SOCKETS_IN_C),)):
            self._watch_imports(libraries)

    @property
    def has_effects(self) -> bool:
        """True if others may have noticed this life, or would miss what it has received."""
        process = self._process
        return bool(
            process.sockets.has_talked
            or process.received
            or process.files.changed_shared
            or self._are_changes_final
        )

    @property
    def _can_begin_again(self) -> bool:
        return self._may_move and not self.has_effects

    def _end(self, reason: str) -> None:
        """End the process; if the caller is one of its threads, this does not return."""
        process, thread = self._process, current.thread
        self.reason, process.errors.expected = reason, True
        if thread is not None and thread.process is process:
            process.exit(thread, 1)
        process.kill()

    def _warn(self, warning: Notice) -> Notice:
        """Return a warning with its remedy, and let later worlds apply that."""
        if not self._may_move:
            return warning
        real_processes_around(self._process.host).add((self._process.host.name, self._process.name))
        return warning.reworded(f"{warning} To avoid that, {ADD_ENV}.")

    def _refused(self, reason: str) -> None:
        if self._can_begin_again and not self._ends_run:
            self._end(reason)
        # Also if the run is to end: the test may close the world before that, at the same time.
        self.refusals[reason] = self._warn(refusal_warning(self._process.name, reason))
        if self._ends_run:
            self.is_refused = True
            self._end(reason)
        self._process.host.report_limit(self.refusals[reason])

    def _watch_imports(self, libraries: tuple[str, ...]) -> None:
        """Look at import statements; a finder would miss what the test or a run has loaded."""
        original = builtins.__import__

        def import_module(name: str, *arguments: Any, **options: Any) -> Any:
            level = arguments[3] if len(arguments) > 3 else options.get("level")
            if not level and name.partition(".")[0] in libraries and self._can_begin_again:
                self._end(f"{self._process!r} imports {name}: its sockets are written in C")
            return original(name, *arguments, **options)

        self._process.globals.variables.append((builtins, "__import__", import_module))

    # -- files ---------------------------------------------------------------------------

    @contextmanager
    def changing_files(self) -> Iterator[None]:
        """Take the paths that are claimed meanwhile for changes of this life."""
        self._is_changing = True
        try:
            yield
        except _ConflictError as conflict:  # only out here can the thread be ended
            self._end(str(conflict))
        finally:
            self._is_changing = False

    def note_claim(self, path: str) -> None:
        """Take note that this or another program, or the test, is about to change a path."""
        if not self._is_changing:
            self._are_changes_final |= path in self._earlier
        elif path not in self._earlier:
            if self._files.executables is not None and (reason := self._conflict("changes", path)):
                raise _ConflictError(reason)
            earlier = self._files.state_of(path) if self._can_begin_again else None
            is_in_use = any(path in other._earlier for other in self._files.attempts)
            self._are_changes_final |= earlier is None or is_in_use
            self._earlier[path] = earlier

    def note_look(self, path: str) -> None:
        """Take note that this program uses a path."""
        for other in self._files.attempts:
            if other is not self and path in other._earlier:
                other._are_changes_final = True
        if self._has_conflict or self._files.executables is None or current.thread is None:
            return
        differs = self._files.handover.differs_there(path)
        if differs and (reason := self._conflict("looks at", path)):
            self._end(reason)

    def meet_executables(self) -> None:
        """Take note that the host gets its first executable, which would miss later writes."""
        with on_machine():
            changed = [
                path
                for path, earlier in self._earlier.items()
                if (earlier and earlier.existed) or os.path.lexists(self._files.real(path))
            ]
        if changed and not self._process.dead and (reason := self._conflict("changes", changed[0])):
            self._end(reason)
        if self.reason and not self.has_effects:
            self.undo()
        self._earlier = {}  # so that the next change of these paths is a conflict, too

    def _conflict(self, verb: str, path: str) -> str:
        """Return the reason to begin again for the sake of a file; if it cannot, warn instead."""
        name, host = self._process.name, self._process.host.name
        if self._can_begin_again:
            return f"{self._process!r} {verb} {path} on a host with executables"
        if not self._has_conflict:
            text = (
                f"{name} runs in the simulator's interpreter and {verb} {path}, but the "
                f"executables of {host} have files of their own, so each may miss the other's "
                "changes."
            )
            if self._may_move:
                text += f" Run it {AS_EXECUTABLE}."
            else:
                text += " Run it as a command, or on another host."
            warning = Notice("not-simulated", text, feature="one-file-system", of=name)
            self._has_conflict = True
            self._files.report(self._warn(warning))
        return ""

    def undo(self) -> None:
        """Take back the changes of files, after the end of a life without effects."""
        earlier, self._earlier = self._earlier, {}
        self._files.restore({path: state for path, state in earlier.items() if state})


def _is_installed(library: str) -> bool:
    with suppress(ImportError, ValueError):
        return find_spec(library) is not None
    return library in sys.modules
