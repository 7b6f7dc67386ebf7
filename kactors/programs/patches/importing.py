"""Changes modules that most simulations never load, as soon as they are imported."""

import sys
from collections.abc import Callable
from importlib.machinery import ModuleSpec
from types import ModuleType
from typing import Any, Final

_changes: Final[dict[str, Callable[[ModuleType], None]]] = {}


def when_imported(name: str, change: Callable[[ModuleType], None]) -> None:
    """Call ``change`` with a module now if it is loaded, and whenever it is imported."""
    if not _changes:
        sys.meta_path.insert(0, _Finder())
    _changes[name] = change
    if (module := sys.modules.get(name)) is not None:
        change(module)


class _Finder:
    """An import finder for the modules that have to be changed."""

    def find_spec(self, name: str, path: Any = None, target: Any = None) -> ModuleSpec | None:
        """Return the specification of such a module; None for others."""
        if name not in _changes:
            return None
        for finder in sys.meta_path:
            spec = None if finder is self else finder.find_spec(name, path, target)
            if spec is not None:
                if spec.loader is not None:  # else it is a user's folder of that name
                    _change_when_loaded(name, spec.loader)
                return spec
        return None


def _change_when_loaded(name: str, loader: Any) -> None:
    load = loader.exec_module

    def load_and_change(module: ModuleType) -> None:
        load(module)
        if module.__name__ == name:  # the loaders of pytest and of archives serve many modules
            _changes[name](module)

    loader.exec_module = load_and_change
