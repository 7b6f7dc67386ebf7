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
from typing import Any, NamedTuple


class _Origin(NamedTuple):
    """The module that defines an exported name, and its name there."""

    module: str
    name: str


def export_on_demand(module_name: str) -> None:
    """Make a module import each name under its ``if TYPE_CHECKING:`` when it is first used."""
    namespace = vars(sys.modules[module_name])

    def find(name: str) -> Any:
        if name == "__all__":
            return exported_names(module_name)
        origin = None if name.startswith("_") else _deferred_imports(module_name).get(name)
        if origin is None:
            raise AttributeError(f"module {module_name!r} has no attribute {name!r}")
        value = namespace[name] = getattr(import_module(origin.module), origin.name)
        return value

    namespace["__getattr__"] = find
    namespace["__dir__"] = lambda: sorted({*namespace, *_deferred_imports(module_name)})


def exported_names(module_name: str) -> list[str]:
    """Return the sorted names that a module exports, including those that it has not loaded yet."""
    namespace = vars(import_module(module_name))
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
        alias.asname or alias.name: _Origin(str(statement.module), alias.name)
        for block in _statements(module_name)
        if isinstance(block, ast.If) and ast.unparse(block.test) == "TYPE_CHECKING"
        for statement in block.body
        if isinstance(statement, ast.ImportFrom)
        for alias in statement.names
    }


def _statements(module_name: str) -> Iterable[ast.stmt]:
    """Return the top-level statements of a module that has been imported."""
    return ast.parse(Path(str(sys.modules[module_name].__file__)).read_bytes()).body
