"""Resolves in advance the lazy imports that a single run resolves only when it needs them.

That is necessary before a process forks, or each copy would import the modules again; before
users' code runs, whose clocks, files and search path an import must not meet; and where real time
counts. See ADR 16.
"""

import re
import sys
from collections.abc import Iterable
from contextlib import suppress
from importlib import import_module
from types import LazyImportType, ModuleType
from typing import Final

#: Not only this environment's: a `.pth` file may add others.
_INSTALLED: Final = re.compile(r"[/\\](site|dist)-packages[/\\]")
#: These only choose what to run, so their lazy imports lead to all the rest of kactors.
_FRONTS: Final = ("kactors.cli.", "kactors.pytest_plugin.")
#: The live world, the hosts of programs and hypothesis. Most simulations need none of them, and the
#: others load them before users' code runs.
_OTHER_WORLDS: Final = (
    "asyncio",
    "hypothesis",
    "prometheus_client",
    "trio",
    "kactors.actors.live_world",
    "kactors.bench.meters.live",
    "kactors.cluster.control_plane_programs",
    "kactors.etcd.grpc",
    "kactors.node.runtime.programs",
    "kactors.programs",
    "kactors.runtime.aio",
    "kactors.runtime.live",
    "kactors.testing.raft.hosted",
    "kactors.transport.streams.live",
)
_preloaded: Final[set[str]] = set()


def preload() -> None:
    """Import all that the loaded parts of kactors may need later."""
    while new := sys.modules.keys() - _preloaded:
        for name in sorted(new):
            if name.startswith("kactors.") and not name.startswith(_FRONTS):
                _resolve_imports(sys.modules[name])
            _preloaded.add(name)


def _resolve_imports(module: ModuleType) -> None:
    """Resolve the lazy imports of a module, except those of other worlds."""
    if module.__name__ == module.__package__:  # a package only offers its names to others
        return
    for variable, value in list(vars(module).items()):
        if type(value) is LazyImportType and not _target(value).startswith(_OTHER_WORLDS):
            getattr(module, variable)


def _target(lazy_import: LazyImportType) -> str:
    """Return the dotted name that a lazy import stands for, which only its `repr` shows."""
    return repr(lazy_import).split("'")[1]


def installed_modules(before: Iterable[str]) -> tuple[str, ...]:
    """Return the modules of installed packages that were imported since."""
    known = dict.fromkeys(before)
    return tuple(
        name
        for name, module in list(sys.modules.items())
        if name not in known
        and (
            name.startswith("kactors.")
            or name.partition(".")[0] in sys.stdlib_module_names
            or _INSTALLED.search(getattr(module, "__file__", None) or "") is not None
        )
        and getattr(module, "__spec__", None) is not None
    )


def import_all(names: Iterable[str]) -> None:
    """Import modules that a run has needed, but not the user's own, to save later runs time."""
    for name in names:
        with suppress(Exception):
            import_module(name)
