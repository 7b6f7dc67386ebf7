"""Takes part in imports: changes modules when they are loaded, and notes what imports do."""

import os
import sys
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, nullcontext
from functools import cache
from importlib.machinery import ModuleSpec, SourceFileLoader
from importlib.util import spec_from_file_location
from types import CodeType, ModuleType
from typing import Any, Final

from kactors.evidence.notice import Notice
from kactors.programs.current import current
from kactors.programs.errors import AS_EXECUTABLE
from kactors.programs.files.open_files import on_machine
from kactors.programs.imports import extensions, module_space, shared_state
from kactors.runtime.frames import is_users_module
from kactors.runtime.mocks import unmocked, without_mocks

_changes: Final[dict[str, Callable[[ModuleType], None]]] = {}
_kept: Final[dict[tuple[str, ...], tuple[str, object, CodeType | None]]] = {}
"""The file, its version and its code, by the module's name and its package's folders."""


def when_imported(name: str, change: Callable[[ModuleType], None]) -> None:
    """Call ``change`` with a module now if it is loaded, and whenever it is imported."""
    _install_finder()
    _changes[name] = change
    module = sys.modules.get(name)
    if isinstance(module, ModuleType) and vars(module).get("__name__") == name:  # not a stand-in
        with without_mocks(module):
            change(module)


@cache
def _install_finder() -> None:
    sys.meta_path.insert(0, _Finder())
    for module in tuple(sys.modules.values()):
        extensions.remember(module)


class _Finder:
    """An import finder that asks the others, and adapts their answers."""

    def find_spec(self, name: str, path: Any = None, target: Any = None) -> ModuleSpec | None:
        """Return the specification of a module; None to leave it to the others."""
        is_library = name.partition(".")[0] not in sys.stdlib_module_names
        if path is not None and name not in _changes and module_space.is_imported_afresh(name):
            return _spec_if_kept(name, path) or self._find_afresh(name, path, target)
        is_followed = name in _changes or (is_library and current.thread is not None)
        may_be_repeated = path is not None and module_space.is_private(name)
        spec = self._ask_others(name, path, target) if is_followed or may_be_repeated else None
        if spec is not None and may_be_repeated:
            spec = extensions.repeatable(spec, prefer_source=False)
        if spec is not None and is_followed and hasattr(spec.loader, "exec_module"):
            _follow(name, spec.loader)
        return spec

    def _find_afresh(self, name: str, path: Any, target: Any) -> ModuleSpec | None:
        spec = self._ask_others(name, path, target)
        spec = spec and extensions.repeatable(spec, prefer_source=True)
        return spec and _keeping_code(spec, path)

    def _ask_others(self, name: str, path: Any, target: Any) -> ModuleSpec | None:
        # Not the earlier ones, which may ask all finders as this one does.
        for finder in sys.meta_path[sys.meta_path.index(self) + 1 :]:
            if hasattr(finder, "find_spec") and (spec := finder.find_spec(name, path, target)):
                return spec
        return None


class _KeepingLoader(SourceFileLoader):
    """A loader that keeps a module's code, because each life of a program imports it again."""

    key: tuple[str, ...]

    def get_code(self, fullname: str) -> CodeType | None:
        if self.key not in _kept:
            _kept[self.key] = self.path, _version_of(self.path), super().get_code(fullname)
        return _kept[self.key][2]


@on_machine()
def _version_of(file: str) -> object:
    try:
        status = os.stat(file)
    except OSError:
        return None
    return status.st_mtime_ns, status.st_size


def _keeping_spec(name: str, folders: Sequence[str], file: str) -> ModuleSpec | None:
    loader = _KeepingLoader(name, file)
    loader.key = (name, *folders)
    return spec_from_file_location(name, file, loader=loader)  # type: ignore[arg-type] # the stubs still want `load_module`


def _spec_if_kept(name: str, folders: Sequence[str]) -> ModuleSpec | None:
    """Return the specification of a module in a package, if its code is kept and up to date."""
    file, version, _ = _kept.get((name, *folders), ("", None, None))
    if version is not None and version == _version_of(file):
        return _keeping_spec(name, folders, file)
    _kept.pop((name, *folders), None)
    return None


def _keeping_code(spec: ModuleSpec, folders: Sequence[str]) -> ModuleSpec | None:
    """Return a specification that keeps the module's code, if that is an installed source file."""
    is_installed = not is_users_module({"__file__": spec.origin})
    if is_installed and type(spec.loader) is SourceFileLoader:
        return _keeping_spec(spec.name, folders, spec.loader.path)
    return spec


def _follow(name: str, loader: Any) -> None:
    # The loaders of pytest and of archives serve many modules.
    if name not in _changes and getattr(loader, "name", None) != name:
        return
    load = loader.exec_module

    def load_and_change(module: ModuleType) -> None:
        if module.__name__ != name:
            load(module)
            return
        is_watched = module_space.has_processes() and module_space.is_watched(name)
        with shared_state.importing(name) if is_watched else nullcontext(), _checked(name):
            load(module)
            if name in _changes:
                is_standard = name.partition(".")[0] in sys.stdlib_module_names
                with without_mocks() if is_standard else nullcontext():  # or it would count as one
                    _changes[name](module)

    loader.exec_module = load_and_change


@contextmanager
def _checked(name: str) -> Iterator[None]:
    """Warn if an import that later runs will skip takes virtual time, or starts something."""
    thread = current.thread
    if thread is None or module_space.is_imported_afresh(name):
        yield
        return
    process = thread.process

    def progress() -> tuple[int, ...]:
        asyncio = unmocked("asyncio")  # loaded by now, but not for users' code without a loop

        loop = asyncio._get_running_loop()
        tasks = asyncio.all_tasks(loop) if loop else ()
        return process.host.clock.monotonic_ns(), len(process.threads), len(tasks)

    before = progress()
    yield
    if progress() != before:
        text = Notice(
            "may-not-repeat",
            f"{name.partition('.')[0]} waits, or starts a thread or a task, while it is imported. "
            "Only the first run in a process imports it, so that run may not repeat: run the "
            f"program {AS_EXECUTABLE}.",
            package=name.partition(".")[0],
        )
        if process.files.host is not None:
            process.files.host.report(text)
        else:  # of actors
            process.host.report_limit(text)
