"""Deprecated names of modules, classes, attributes and arguments, which keep working.

The import system asks `_Finder` for each module of this package. The deprecated name of a module
returns the present module itself, so pickles and patches work, too. Modules with renamed attributes
get aliases when they are loaded. Nothing is imported before it is needed.

To rename something: change it everywhere, then add one entry to `tables`.
"""

import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import wraps
from importlib import import_module
from importlib.machinery import ModuleSpec, PathFinder, SourceFileLoader
from types import ModuleType
from typing import TYPE_CHECKING, Any, Final

from kactors.deprecated_names.tables import ARGUMENTS, ATTRIBUTES, MODULES, NAMES

if TYPE_CHECKING:
    from importlib.abc import Loader, MetaPathFinder
else:  # that module would load tempfile, shutil and the compressors
    Loader = MetaPathFinder = object

__all__ = ["ARGUMENTS", "ATTRIBUTES", "MODULES", "NAMES", "install"]

_ROOT: Final = "kactors."

#: Modules that get aliases, and packages of which a module has another name.
_ALIASED: Final = frozenset(
    (
        *NAMES,
        *(path.partition(":")[0] for path in (*ATTRIBUTES, *ARGUMENTS)),
        *(name.rpartition(".")[0] for name in MODULES),
    )
)


def _present_name(name: str) -> str | None:
    """Return the name of a module that has moved, alone or with its package; otherwise None."""
    if name in MODULES:
        return MODULES[name]
    package, _, module = name.rpartition(".")
    if package and (present := _present_name(package)) is not None:
        return MODULES.get(f"{present}.{module}", f"{present}.{module}")
    return None


class _Finder(MetaPathFinder):
    """Finds modules by their deprecated names, and modules with deprecated attributes."""

    def find_spec(
        self, fullname: str, path: Sequence[str] | None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        """Return how to load a module, or leave it to the usual finders."""
        name = fullname.removeprefix(_ROOT)
        if name == fullname:
            return None
        if (present := _present_name(name)) is not None:
            return ModuleSpec(fullname, _Renamed(_ROOT + present))
        if name not in _ALIASED:
            return None
        spec = PathFinder.find_spec(fullname, path, target)
        if spec is not None and type(spec.loader) is SourceFileLoader:
            spec.loader = _Aliasing(fullname, spec.loader.path)
        return spec


class _Renamed(Loader):
    """Loads a module by its deprecated name."""

    def __init__(self, name: str) -> None:
        self._name = name
        self._spec: ModuleSpec | None = None

    def create_module(self, spec: ModuleSpec) -> ModuleType:
        """Return the present module; `exec_module` restores the spec that imports set."""
        module = import_module(self._name)
        self._spec = module.__spec__
        # The first import of a package's module would replace a function of the same name.
        for name in dir(module):
            if part := sys.modules.get(f"{self._name}.{name}"):
                sys.modules.setdefault(f"{spec.name}.{name}", part)
        return module

    def exec_module(self, module: ModuleType) -> None:
        """Restore the module's spec."""
        module.__spec__ = self._spec


class _Aliasing(SourceFileLoader):
    """Loads a module, and adds aliases for its deprecated attributes."""

    def exec_module(self, module: ModuleType) -> None:
        """Execute the module's source, then add the aliases."""
        super().exec_module(module)
        name = module.__name__.removeprefix(_ROOT)
        # Not through `vars`, which makes some modules load all their names.
        module.__getattr__ = _alias_of(module, NAMES.get(name, {}))  # type: ignore[method-assign]
        for qualname, arguments in _of_module(name, ARGUMENTS):
            _accept(module, qualname, arguments)
        for class_name, attributes in _of_module(name, ATTRIBUTES):
            for old, new in attributes.items():
                setattr(getattr(module, class_name), old, _forward(new))
        # The first import of a moved module would replace a function of the same name.
        for old, new in MODULES.items():
            package, _, last = old.rpartition(".")
            if package == name and _defines(module, last):
                sys.modules[_ROOT + old] = import_module(_ROOT + new)


def _defines(module: ModuleType, name: str) -> bool:
    """Return whether a module has a name, without making it load any on demand."""
    try:
        object.__getattribute__(module, name)
    except AttributeError:
        return False
    return True


def _of_module(
    name: str, table: Mapping[str, Mapping[str, str]]
) -> Iterator[tuple[str, Mapping[str, str]]]:
    """Yield a table's entries for a module, without the module's name."""
    for path, names in table.items():
        module, _, qualname = path.partition(":")
        if module == name:
            yield qualname, names


def _alias_of(module: ModuleType, names: Mapping[str, str]) -> Callable[[str], Any]:
    """Return a ``__getattr__`` for a module, which resolves deprecated names before its own."""
    own = getattr(module, "__getattr__", None)

    def find_alias(name: str) -> Any:
        if name in names:
            module_name, _, today = names[name].rpartition(":")
            return getattr(import_module(_ROOT + module_name) if module_name else module, today)
        if name == "__all__" and names:  # `import *` has brought the deprecated names, too
            present = own(name) if own else [key for key in vars(module) if key[0] != "_"]
            return [*present, *names]
        path = f"{module.__name__.removeprefix(_ROOT)}.{name}"
        if path in MODULES:
            return import_module(_ROOT + MODULES[path])
        if own is not None:
            return own(name)
        raise AttributeError(f"module {module.__name__!r} has no attribute {name!r}")

    return find_alias


def _forward(new: str) -> property:
    """Return a property that reads and writes another attribute."""
    return property(lambda self: getattr(self, new), lambda self, value: setattr(self, new, value))


def _accept(module: ModuleType, qualname: str, arguments: Mapping[str, str]) -> None:
    """Make a function or method accept arguments by their deprecated names."""
    *path, name = qualname.split(".")
    owner: Any = module
    for part in path:
        owner = getattr(owner, part)
    member = vars(owner)[name]
    kind = type(member) if isinstance(member, classmethod | staticmethod) else None
    function = member.__func__ if kind else member

    @wraps(function)
    def call_with_new_names(*args: Any, **kwargs: Any) -> Any:
        for old, new in arguments.items():
            if old in kwargs:
                kwargs[new] = kwargs.pop(old)
        return function(*args, **kwargs)

    setattr(owner, name, kind(call_with_new_names) if kind else call_with_new_names)


def install() -> None:
    """Register the deprecated names with the import system, once in each process."""
    if not any(isinstance(finder, _Finder) for finder in sys.meta_path):
        sys.meta_path.insert(0, _Finder())
