"""Extensions in C, which can be loaded only once, in packages that each process imports again."""

import io
import os
import re
from collections.abc import Iterator
from functools import cache
from importlib.machinery import (
    EXTENSION_SUFFIXES,
    ExtensionFileLoader,
    ModuleSpec,
    SourceFileLoader,
)
from importlib.util import spec_from_file_location
from pathlib import Path
from types import ModuleType
from typing import Final

from kactors.programs.files.open_files import on_machine

_ENDINGS: Final = tuple(EXTENSION_SUFFIXES)
_RELATIVE_IMPORT: Final = b"PyImport_ImportModuleLevel"
"""A function that all modules of Cython and mypyc call."""
_NEEDS_COMPILER: Final = re.compile(
    rb"^(from cython|import cython|def __bootstrap__)", re.MULTILINE
)

_loaded: Final[dict[str, ModuleType]] = {}


@cache
def is_tied_to_c(location: str) -> bool:
    """Return whether a package has an extension that may keep references to its modules.

    Such an extension would raise the exceptions, and expect the classes, of the package's first
    copy. One that cannot import the package has none, unless they are handed to it.
    """
    if not os.path.isdir(location):
        return location.endswith(_ENDINGS)
    return any(
        _may_import(extension, Path(location))
        for extension in _extensions_in(location)
        if not _has_source(extension)
    )


def _extensions_in(folder: str) -> Iterator[Path]:
    """Do without `os.walk`, whose iterator in C a test may have mocked, as blockbuster does."""
    try:
        names = os.listdir(folder)
    except OSError:  # it is a file, or unreadable
        return
    for name in names:
        path = os.path.join(folder, name)
        if name.endswith(_ENDINGS):
            yield Path(path)
        elif not name.endswith((".py", ".pyc")) and not os.path.islink(path):
            yield from _extensions_in(path)


def _source_of(extension: Path) -> Path:
    return extension.with_name(f"{extension.name.partition('.')[0]}.py")


def _has_source(extension: Path) -> bool:
    """Return whether an extension was compiled from a file that Python can run as well."""
    try:
        with on_machine(), io.FileIO(_source_of(extension)) as file:
            return _NEEDS_COMPILER.search(file.readall()) is None
    except OSError:
        return False


def _may_import(extension: Path, package: Path) -> bool:
    own_name = ".".join(_source_of(extension).relative_to(package.parent).with_suffix("").parts)
    with on_machine(), io.FileIO(extension) as file:
        code = file.readall().replace(own_name.encode(), b"")
    # Neither a path of a source file, nor the beginning of a name in C.
    name = re.escape(package.name.encode()) + rb"(?![/_-])"
    return _RELATIVE_IMPORT in code or (b"PyImport_" in code and bool(re.search(name, code)))


class _OnceLoader(ExtensionFileLoader):
    """Gives all copies of a package the same extension."""

    def create_module(self, spec: ModuleSpec) -> ModuleType:
        return _loaded.get(self.path) or super().create_module(spec)

    def exec_module(self, module: ModuleType) -> None:
        if self.path not in _loaded:
            super().exec_module(module)
            _loaded[self.path] = module


def remember(module: object) -> None:
    """Take note of a module that was loaded before the first program, if it is an extension."""
    if type(module) is not ModuleType:
        return
    loader: object = module.__loader__
    if type(loader) is ExtensionFileLoader:
        _loaded[loader.path] = module


def repeatable(spec: ModuleSpec, *, prefer_source: bool) -> ModuleSpec | None:
    """Return how to load an extension any number of times: from its source, or else only once."""
    if type(spec.loader) is not ExtensionFileLoader:
        return spec
    path = Path(spec.loader.path)
    if prefer_source and _has_source(path):
        source = _source_of(path)
        loader = SourceFileLoader(spec.name, str(source))
        return spec_from_file_location(spec.name, source, loader=loader)  # type: ignore[arg-type] # the stubs still want `load_module`
    spec.loader = _OnceLoader(spec.name, str(path))
    return spec
