"""The modules of processes: each life of a program imports its own modules again.

Theory of operation
===================

Python has one table of modules per process of the operating system, which simulated processes have
to share. *Shared* modules are the standard library, packages that are tied to an extension in C,
which cannot be loaded twice, large generated packages, and whatever these import. All others are
*private*: the user's modules, and frameworks with state in module variables, such as SQLAlchemy.
Each simulated process has its own copies of private modules, which are in the table while its code
runs. They are replaced only when another process, or the code around the simulation, continues.

For the extensions of private packages see `extensions`, and for what processes change in shared
packages, `shared_state`.

Importing a framework takes long, so processes that fork many runs keep unused copies of private
modules in reserve: see `stock`, and for those of one particular program, `Spare`.
"""

import gc
import logging
import random
import re
import sys
import typing
import warnings
from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager, suppress
from functools import cache, partial
from importlib import import_module
from importlib.util import find_spec
from types import FunctionType, ModuleType
from typing import Any, Final, NamedTuple

from kactors.evidence.notice import Notice
from kactors.programs.command import path_for_commands
from kactors.programs.current import current
from kactors.programs.files.open_files import on_machine
from kactors.programs.imports import shared_state
from kactors.programs.imports.extensions import is_tied_to_c
from kactors.programs.imports.modules import HIDDEN, stand_ins
from kactors.programs.imports.snapshots import Snapshot
from kactors.runtime.frames import is_users_module

_LARGE: Final = frozenset({"kubernetes", "kubernetes_asyncio", "botocore", "googleapiclient"})
"""Generated packages; their only state is exchanged by `kactors.programs.imports.modules`."""

_SIMULATOR_PACKAGES: Final = frozenset(
    [
        "kactors",
        "greenlet",
        "trio",
        "outcome",
        "sniffio",
        "attr",
        "attrs",
        "typing_extensions",
        "hypothesis",
        "sortedcontainers",
        "hpack",
        "wsproto",
        "h11",
        "jwt",
        "psutil",
        "pytest",
        "_pytest",
        "pluggy",
        "py",
        "iniconfig",
        "xdist",
        "execnet",
        "coverage",
        "pytest_cov",
    ]
)
"""Modules that the simulation and the test run use themselves while a program runs."""

_AROUND: Final = frozenset(
    ["pytest", "_pytest", "pluggy", "xdist", "execnet", "coverage", "pytest_cov"]
)
"""Modules that run tests, and hold references to users' modules."""

_MAIN: Final = "__main__"
_LIBRARY: Final = re.compile(r"[/\\](site-packages|dist-packages|lib[/\\]python3[^/]*)[/\\]")
_WARNINGS: Final = tuple(
    ("ignore", None, category, None, 0)
    for category in (DeprecationWarning, PendingDeprecationWarning, ImportWarning, ResourceWarning)
)
"""The filters of warnings in a new Python process."""

Names = dict[str, ModuleType]


class Spare(NamedTuple):
    """The modules of a process, with all that their import has set up or stored.

    With a snapshot, they can serve one process after the other.
    """

    modules: Names
    loggers: Any
    warnings: list[Any]
    at_exit: list[Any]
    output: Any
    snapshot: Snapshot | None = None


class _Table:
    """The state of `sys.modules`: the private modules that are installed in it.

    Attributes:
        owner: the process whose private modules are in place.
        outside: the earlier modules, and the search path.
        seen: identifies the names that were in the table after the last exchange.
        alive: the number of processes with private modules.
        needed: packages that are shared because a shared module uses them.
        scanned: the modules whose imports are known.
        stocked: sets of private modules that no process has used yet.
        used: names of private modules that processes have imported.
        crowded: whether several of the processes have run at once.
    """

    owner: "ModuleSpace | None" = None
    seen: tuple[int, str, int] | None = None
    alive = 0
    crowded = False

    def __init__(self) -> None:
        self.outside: Names = {}
        self.path: list[str] = []
        self.needed: set[str] = set()
        self.scanned: set[str] = set()
        self.stocked: list[Names] = []
        self.used: dict[str, None] = {}


_TABLE: Final = _Table()


def _is_installed(top: str) -> bool:
    """Return whether a package is installed, and not the user's own code."""
    with suppress(Exception):
        spec = find_spec(top)
        return spec is not None and "site-packages" in (spec.origin or "")
    return False


def _location_of(module: Any) -> str:
    search_path = getattr(module, "__path__", None)
    with suppress(Exception):
        if search_path:
            return str(next(iter(search_path)))
    return getattr(module, "__file__", None) or ""


def is_private(name: str) -> bool:
    """Return whether each process has its own copy of a module."""
    top = name.partition(".")[0]
    if top == _MAIN or top in HIDDEN:
        return True
    if (
        top in sys.stdlib_module_names
        or top in _SIMULATOR_PACKAGES
        or top in _LARGE
        or top in _TABLE.needed
    ):
        return False
    location = _location_of(sys.modules.get(top) or sys.modules.get(name))
    if not location or (top.startswith("_") and _LIBRARY.search(location) is not None):
        return False  # made by Python itself, or by a package in C
    return not is_tied_to_c(location)


def is_imported_afresh(name: str) -> bool:
    """Return whether the running code has its own copy of a module, unlike actors and the test."""
    return (_TABLE.owner is not None or current.preparing) and is_private(name)


def is_watched(name: str) -> bool:
    """Return whether a module is of a shared package that only programs use while they run."""
    top = name.partition(".")[0]
    return not (top in sys.stdlib_module_names or top in _SIMULATOR_PACKAGES or is_private(name))


def has_processes() -> bool:
    """Return whether a process with its own modules is alive."""
    return _TABLE.alive > 0


def _look_for_needed() -> None:
    """Find the packages that shared modules have imported, which must be shared as well."""
    scanned = _TABLE.scanned
    todo = [name for name in sys.modules if name not in scanned and not is_private(name)]
    while todo:
        needed: dict[str, None] = {}
        for name in todo:
            scanned.add(name)
            top = name.partition(".")[0]
            # A stub that a program has put into the table must not make its modules shared.
            is_imported = getattr(sys.modules[name], "__spec__", None) is not None
            if is_imported and top not in sys.stdlib_module_names and top not in _AROUND:
                needed.update(_used_by(sys.modules[name]))
        _TABLE.needed |= needed.keys()
        todo = [name for name in sys.modules if name not in scanned and not is_private(name)]


def _used_by(module: Any) -> dict[str, None]:
    """Return the private packages that a module uses."""
    packages: dict[str, None] = {}
    other: Any
    for value in tuple(getattr(module, "__dict__", {}).values()):
        if isinstance(value, ModuleType):
            other = value.__name__
        elif isinstance(value, type | FunctionType):
            other = value.__module__
            if _is_users(sys.modules.get(other)) and not _is_users(module):
                continue  # a monkey patch
        else:
            continue
        if isinstance(other, str) and other != _MAIN and is_private(other):
            packages[other.partition(".")[0]] = None
    return packages


def _is_users(module: object) -> bool:
    return is_users_module(getattr(module, "__dict__", {}))


def private_names() -> list[str]:
    """Return the names of the private modules in the table."""
    tops: dict[str, bool] = {}
    names = []
    for name in sys.modules:
        top = name.partition(".")[0]
        private = tops.get(top)
        if private is None:
            private = tops[top] = is_private(name)
        if private:
            names.append(name)
    return names


def _pop_private_modules(last: Collection[str] = ()) -> Names:
    """Remove the private modules from the table, and return them.

    Args:
        last: the names at the last exchange, which are valid if nothing was imported since.
    """
    names = last if last and _TABLE.seen == _import_state() else private_names()
    return {name: sys.modules.pop(name) for name in tuple(names)}


def _import_state() -> tuple[int, str, int]:
    """Return a value that changes with every import."""
    return len(sys.modules), next(reversed(sys.modules)), len(_TABLE.needed)


class ModuleSpace:
    """The private modules and the search path of a process.

    Args:
        shared: whether the process uses the modules of the test, because its code is a function
            there.
        report: takes the warnings about what the process has left in shared packages.
        spare: modules to begin with, from `give_away`.
    """

    def __init__(
        self,
        *,
        shared: bool = False,
        report: Callable[[Notice], None] = lambda _: None,
        spare: Spare | None = None,
    ) -> None:
        self._shared = shared
        self._report = report
        self._path = path_for_commands(sys.path if _TABLE.owner is None else _TABLE.path)
        self._modules: Names = {}
        self._loggers: Any = None
        self._warnings: list[Any] = list(_WARNINGS)
        self._snapshot = spare.snapshot if spare else None
        if shared:
            return
        _look_for_needed()
        _TABLE.alive += 1
        _TABLE.crowded = _TABLE.alive > 1
        if not _TABLE.crowded:
            _remember_shared()
        if spare is not None:
            self._modules, self._warnings = dict(spare.modules), spare.warnings
            self._loggers = {
                logger: values | {name: list(values[name]) for name in ("handlers", "filters")}
                for logger, values in spare.loggers.items()
            }
        elif _TABLE.stocked:
            self._modules = _TABLE.stocked.pop()
        self._modules[_MAIN] = ModuleType(_MAIN)
        self._modules.update(stand_ins())

    def enter(self) -> None:
        """Install the private modules of this process."""
        table = _TABLE
        if table.owner is self or (self._shared and table.owner is None):
            return
        if table.owner is not None and not self._shared and table.seen == _import_state():
            self._take_over(table.owner)
            return
        leave()
        if self._shared:
            return
        shared_state.note_generators(by_programs=False)
        table.outside, table.path = _pop_private_modules(table.outside), list(sys.path)
        sys.modules.update(self._modules)
        sys.path[:] = self._path
        table.seen = _import_state()
        table.owner = self
        self._loggers = _exchange_loggers(self._loggers)
        self._warnings = _exchange_warnings(self._warnings)

    def _take_over(self, other: "ModuleSpace") -> None:
        """Replace a process that has imported nothing in its turn.

        The way through `leave` would install and remove the outside's modules, of which a test run
        has thousands. Entries that both have are overwritten, which is far quicker than removal.
        """
        if not other._modules.items() <= sys.modules.items():  # it has replaced one
            other._modules = {name: sys.modules[name] for name in other._modules}
        other._path, shared = list(sys.path), len(sys.modules) - len(other._modules)
        sys.modules.update(self._modules)
        if len(sys.modules) != shared + len(self._modules):
            for name in other._modules.keys() - self._modules.keys():
                del sys.modules[name]
        sys.path[:] = self._path
        _TABLE.owner, _TABLE.seen = self, _import_state()
        # The owner keeps the settings of the outside in place of its own.
        self._loggers, other._loggers = other._loggers, _exchange_loggers(self._loggers)
        self._warnings, other._warnings = other._warnings, _exchange_warnings(self._warnings)

    def put_away(self) -> None:
        """Remove the private modules of this process, and store them."""
        imported = _TABLE.seen != _import_state()
        if imported:
            _look_for_needed()
        self._modules = _pop_private_modules(self._modules)
        if imported:
            _TABLE.used.update(dict.fromkeys(self._modules))
        self._path = list(sys.path)
        self._loggers = _exchange_loggers(self._loggers)
        self._warnings = _exchange_warnings(self._warnings)

    def modules(self) -> Names:
        """Return the private modules, in the order in which their imports have ended."""
        leave()
        return self._modules

    def give_away(self, at_exit: list[Any], output: Any) -> Spare:
        """Take the modules from a process that will not run again, for a later one."""
        leave()
        modules, self._modules = self._modules, {}
        return Spare(modules, self._loggers, self._warnings, at_exit, output)

    def end(self) -> None:
        """Discard the modules of an ended process."""
        if _TABLE.owner is self:
            leave()
        if not self._shared:
            _TABLE.alive -= 1
            self.review()
            self._shared = True
            self._modules, self._loggers = {}, None
            # These caches keep the programs' objects until a later collection, which would warn of
            # connections in the middle of another test, or run finalizers in a restored spare.
            if self._snapshot or not _TABLE.alive:
                for clear in getattr(typing, "_cleanups", ()):
                    clear()

    def collect(self) -> None:
        """Collect the garbage of an ended process, and make its spare ready for the next one."""
        snapshot, self._snapshot = self._snapshot, None
        gc.collect() if snapshot is None else snapshot.collect_and_restore()

    def review(self) -> None:
        """Report changes of shared packages; after the last process, undo those that can be."""
        if not self._shared:
            own = {_MAIN, *filter(_is_not_needed, _TABLE.used)}
            is_alone, undo = not _TABLE.crowded, not _TABLE.alive
            for text in shared_state.review(own, is_alone=is_alone, undo=undo):
                self._report(text)


def _is_not_needed(name: str) -> bool:
    return name.partition(".")[0] not in _TABLE.needed


def leave() -> None:
    """Install the modules of the code outside of the simulation."""
    table = _TABLE
    if table.owner is not None:
        table.owner.put_away()
        shared_state.note_generators(by_programs=True)
        table.owner = None
        sys.modules.update(table.outside)
        table.seen = _import_state()
        sys.path[:] = table.path


def _exchange_loggers(own: Any) -> Any:
    """Install the logging configuration of a process; return the previous one."""
    root = logging.root
    before = {}
    for logger in (root, *root.manager.loggerDict.values()):
        if isinstance(logger, logging.Logger) and (
            logger.handlers
            or logger.filters
            or logger.level
            or logger.disabled
            or not logger.propagate
        ):
            before[logger] = vars(logger).copy()
            logger.handlers, logger.filters = [], []
            logger.level, logger.disabled, logger.propagate = logging.NOTSET, False, True
    root.level = logging.WARNING
    for logger, values in (own or {}).items():
        for name in ("handlers", "filters", "level", "disabled", "propagate"):
            setattr(logger, name, values[name])
    root.manager._clear_cache()  # type: ignore[attr-defined]
    return before


def _with_logging_of_test(logger: logging.Logger, name: str, /, *rest: Any, **options: Any) -> Any:
    """Call a method of one of the simulator's loggers, whose records no program may get."""
    call = partial(getattr(type(logger), name), logger, *rest, **options)
    if _TABLE.owner is None:
        return call()
    of_program = _exchange_loggers(_TABLE.owner._loggers)
    try:
        with on_machine():
            return call()
    finally:
        _exchange_loggers(of_program)


for _logger in map(logging.getLogger, ("kactors.actors", "kactors.transport")):
    for _name in ("isEnabledFor", "makeRecord", "handle"):
        setattr(_logger, _name, partial(_with_logging_of_test, _logger, _name))


def used() -> tuple[str, ...]:
    """Return the names of all private modules that processes have imported."""
    return tuple(_TABLE.used)


def _exchange_warnings(own: list[Any]) -> list[Any]:
    """Install the warning filters of a process; return the previous ones."""
    filters: Any = warnings.filters
    before = list(filters)
    filters[:] = own
    warnings._filters_mutated()  # type: ignore[attr-defined]
    return before


def _remember_shared() -> None:
    is_top_watched = cache(is_watched)
    shared_state.begin(
        name for name in tuple(sys.modules) if is_top_watched(name.partition(".")[0])
    )


# -- a stock ---------------------------------------------------------------------------------


@contextmanager
def _importing_for_programs() -> Iterator[None]:
    """Set up locks and random numbers for importing the modules of programs."""
    state = random.getstate()
    random.seed(0)
    current.preparing = True
    try:
        yield
    finally:
        current.preparing = False
        random.setstate(state)


@contextmanager
def _with_path_of_commands() -> Iterator[None]:
    """Let imports search where those of a command do; folders that they add stay in the path."""
    kept = path_for_commands(sys.path)
    hidden = [(index, folder) for index, folder in enumerate(sys.path) if folder not in kept]
    sys.path[:] = kept
    try:
        yield
    finally:
        for index, folder in hidden:
            sys.path.insert(index, folder)


def _import_sets(load: Callable[[], object], sets: int) -> None:
    """Import several sets of private modules in advance, each by a call of ``load()``.

    Meanwhile the present private modules are removed from the table, because the modules of a set
    must refer to one another, and never to those of the test run.
    """
    outside = _pop_private_modules()
    try:
        with _importing_for_programs(), _with_path_of_commands():
            for _ in range(sets):
                sys.modules.update({_MAIN: ModuleType(_MAIN), **stand_ins()})
                load()
                _look_for_needed()
                modules = _pop_private_modules()
                if modules:
                    _TABLE.stocked.append(modules)
    finally:
        _pop_private_modules()
        sys.modules.update(outside)


def stock(names: Collection[str], sets: int) -> None:
    """Import private modules in advance, for processes that start later.

    Args:
        names: the names of the modules; others than private, installed ones are ignored.
        sets: the number of processes to prepare for.
    """
    leave()
    _look_for_needed()
    tops: dict[str, bool] = {}
    with _with_path_of_commands():
        for name in names:
            top = name.partition(".")[0]
            tops.setdefault(top, _is_installed(top))
    wanted = [name for name in names if tops[name.partition(".")[0]]]

    def import_wanted() -> None:
        for name in wanted:
            with suppress(Exception):
                import_module(name)

    _import_sets(import_wanted, sets)
    _remember_shared()
