"""The fixtures of classes, modules and sessions of tests that run on a simulated host.

Such a fixture is made once, outside of the simulation. One that is asynchronous, or that holds a
loop, a socket, a thread or a process, could not be used from within a world. It *belongs to a
world*: each run recreates it there, as it does the fixtures of functions.
"""

import inspect
import os
import stat
import threading  # noqa: TID251 - it only lists the real threads
from collections.abc import Generator, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any, Final

import pytest

from kactors.programs.files.open_files import open_descriptors
from kactors.pytest_plugin.shared_files import SharedFiles, new_temporary_paths
from kactors.pytest_plugin.shared_state import SharedState
from kactors.system import platforms

#: What pytest takes for the result of a fixture or a test, unlike Ctrl-C.
_OUTCOMES: Final = (Exception, pytest.fail.Exception, pytest.skip.Exception)
Definition = pytest.FixtureDef[Any]


class SharedFixtures:
    """A pytest plugin that knows where each fixture was made, and whether it belongs to a world.

    Attributes:
        files: the temporary files of the fixtures of the latest `prepare`.
    """

    def __init__(self) -> None:
        self.files = SharedFiles()
        self._paths: dict[Definition, set[Path]] = {}
        self._requests: dict[Definition, Any] = {}
        self._of_worlds: set[Definition] = set()
        self._of_run: list[tuple[Definition, Any]] | None = None
        self._states: dict[Definition, SharedState] = {}

    @pytest.hookimpl(wrapper=True, tryfirst=True)  # before plugins replace async functions
    def pytest_fixture_setup(
        self, fixturedef: Definition, request: Any
    ) -> Generator[None, object, object]:
        """Note a fixture, and look at what it holds if it is made outside of a run."""
        __tracebackhide__ = True
        if (of_run := self._of_run) is not None:
            try:
                return (yield)
            finally:  # only now, so that it ends before the fixtures that it has asked for
                of_run.append((fixturedef, request))
        if fixturedef.scope == "function":
            return (yield)
        self._requests[fixturedef], before = request, _resources()
        with new_temporary_paths(request.config) as self._paths[fixturedef]:
            value = yield
        # A policy of asyncio would make real loops.
        if _resources() - before or hasattr(type(value), "new_event_loop"):
            self._of_worlds.add(fixturedef)
        return value

    def prepare(self, item: pytest.Function) -> list[object]:
        """Make the fixtures that all runs of a test share, and return their values."""
        definitions = item._fixtureinfo.name2fixturedefs
        wide = {
            name: definitions[name][-1]
            for name in item.fixturenames
            if definitions.get(name) and definitions[name][-1].scope != "function"
        }
        for name, definition in wide.items():
            if not self._belongs_to_world(name, item):
                try:
                    item._request.getfixturevalue(name)
                except _OUTCOMES:  # it may need one that belongs to a world; if not, the run fails
                    self._of_worlds.add(definition)
        of_world = [wide[name] for name in wide if self._belongs_to_world(name, item)]
        functions = [item.obj, *(one.func for alike in definitions.values() for one in alike)]
        if any(map(_is_async, functions)):  # its plugin would use the real loop of earlier tests
            of_world += (one for one in self._requests if _is_async(one.func) or _is_runner(one))
        for definition in of_world:
            self._end(definition)
        # A test can also reach one that it has overridden, and through `request` any other.
        names = item.fixturenames
        shared = [one for one in self._requests if one.argname in names or "request" in names]
        self._states = {one: SharedState() for one in shared if one.cached_result}
        paths = {path for one in self._states for path in self._paths[one]}
        self.files.keep(paths, _base_folder_of(item))
        return [one.cached_result[0] for one in shared if one.cached_result]

    def watch(self) -> None:
        """Note the state of the fixtures of the latest `prepare`."""
        for definition, state in self._states.items():
            state.watch((definition.cached_result or ())[:1])

    def end_changed(self) -> bool:
        """End the fixtures that have changed since `watch`; return whether there were any."""
        changed = [definition for definition, state in self._states.items() if state.has_changed()]
        for definition in changed:
            self._end(definition)
        return bool(changed)

    def _end(self, definition: Definition) -> None:
        if definition.cached_result is not None and definition in self._requests:
            definition.finish(self._requests.pop(definition))

    def _belongs_to_world(self, name: str, item: pytest.Function) -> bool:
        pending, seen = [name], {name}
        while pending:
            for definition in item._fixtureinfo.name2fixturedefs.get(pending.pop(), ()):
                if definition in self._of_worlds or _is_async(definition.func):
                    return True
                pending += (other for other in definition.argnames if other not in seen)
                seen.update(definition.argnames)
        return False

    @contextmanager
    def within_run(self) -> Iterator[list[tuple[Definition, Any]]]:
        """Yield a list of the fixtures that are made meanwhile; forget those that stay in it."""
        of_run = self._of_run = []
        try:
            yield of_run
        finally:
            self._of_run = None
            # Their code must not go on outside of its world, where it would change real files.
            for definition, _ in of_run:
                definition.cached_result = None
                definition._finalizers.clear()


def _base_folder_of(item: pytest.Function) -> Path | None:
    """Return the folder of `tmp_path_factory`, if a test may add to it."""
    if (factory := getattr(item.config, "_tmp_path_factory", None)) is None:
        return None
    folder = factory.getbasetemp()  # which a host or a fork would make for itself alone
    return folder if "tmp_path_factory" in item.fixturenames else None


def _is_async(function: object) -> bool:
    return inspect.iscoroutinefunction(function) or inspect.isasyncgenfunction(function)


def _is_runner(definition: Definition) -> bool:
    """Return whether the value of a fixture is an `asyncio.Runner`."""
    return hasattr(type((definition.cached_result or (None,))[0]), "get_loop")


def _resources() -> set[object]:
    """Return the threads, the sockets and the children of this process; each loop has sockets."""
    resources: set[object] = {*threading.enumerate(), *platforms.with_descendants([os.getpid()])}
    for number, status in open_descriptors().items():
        if stat.S_ISSOCK(status.st_mode):
            resources.add((number, status.st_ino))
    return resources
