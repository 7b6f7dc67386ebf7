"""The names that the public modules export, some of which are imported only when they are used.

A public module gathers names from many others. Importing all of them would slow every command, and
would make the simulated world load trio and TLS. So the module lists them as ordinary imports under
``if TYPE_CHECKING:``, where type checkers, editors and the import linter see them, and this module
reads the same lines at run time::

    if TYPE_CHECKING:
        from kactors.actors.live_world import LiveWorld as LiveWorld
    else:
        export_on_demand(__name__)
"""

import ast
import sys
from collections.abc import Iterable
from functools import cache
from importlib import import_module
from pathlib import Path
from types import ModuleType
from typing import Any, NamedTuple


class _Origin(NamedTuple):
    """The module that defines an exported name, and its name there."""

    module: str
    name: str


class _CompleteInVars(ModuleType):
    """A module that loads all its names when `vars` asks for them."""

    @property
    def __dict__(self) -> dict[str, Any]:  # type: ignore[override]
        for name in _deferred_imports(self.__name__):
            getattr(self, name)
        return loaded_names(self)


def loaded_names(module: ModuleType) -> dict[str, Any]:
    """Return the namespace of a module, without loading anything."""
    namespace: dict[str, Any] = vars(ModuleType)["__dict__"].__get__(module)
    return namespace


def export_on_demand(module_name: str, *, in_vars: bool = False) -> None:
    """Make a module import each name under its ``if TYPE_CHECKING:`` when it is first used.

    Args:
        in_vars: whether ``vars(module)`` has all names, so that `eval` can read printed values.
    """
    module = sys.modules[module_name]
    namespace = loaded_names(module)
    if in_vars:
        module.__class__ = _CompleteInVars

    def find(name: str) -> Any:
        if name == "__all__":
            return exported_names(module_name)
        origin = None if name.startswith("_") else _deferred_imports(module_name).get(name)
        if origin is None:
            part = f"{module_name}.{name}"  # an ordinary import would have bound this name, too
            if not name.startswith("_") and part in dict(_deferred_imports(module_name).values()):
                return import_module(part)
            raise AttributeError(f"module {module_name!r} has no attribute {name!r}")
        value = namespace[name] = getattr(import_module(origin.module), origin.name)
        return value

    namespace["__getattr__"] = find
    namespace["__dir__"] = lambda: sorted({*namespace, *_deferred_imports(module_name)})


def exported_names(module_name: str) -> list[str]:
    """Return the sorted names that a module exports, including those that it has not loaded yet."""
    namespace = loaded_names(import_module(module_name))
    if "__all__" in namespace:
        return sorted(namespace["__all__"])
    names = set(_deferred_imports(module_name))
    for statement in _statements(module_name):
        if isinstance(statement, ast.Assign):
            names.update(target.id for target in statement.targets if isinstance(target, ast.Name))
        elif isinstance(statement, ast.ImportFrom) and statement.names[0].name == "*":
            names.update(exported_names(str(statement.module)))
        elif isinstance(statement, ast.ImportFrom):
            names.update(alias.asname for alias in statement.names if alias.asname)
    return sorted(name for name in names if not name.startswith("_"))


@cache
def _deferred_imports(module_name: str) -> dict[str, _Origin]:
    """Return the names that a module imports under ``if TYPE_CHECKING:``."""
    return {
        alias.asname or name: _Origin(str(statement.module), name)
        for block in _statements(module_name)
        if isinstance(block, ast.If) and ast.unparse(block.test) == "TYPE_CHECKING"
        for statement in block.body
        if isinstance(statement, ast.ImportFrom)
        for alias in statement.names
        for name in (exported_names(str(statement.module)) if alias.name == "*" else [alias.name])
    }


@cache
def _statements(module_name: str) -> Iterable[ast.stmt]:
    """Return the top-level statements of a module that has been imported."""
    return ast.parse(Path(str(sys.modules[module_name].__file__)).read_bytes()).body
