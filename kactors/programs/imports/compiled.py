"""The code of installed modules, kept because each life of a program imports them again."""

import os
from collections.abc import Sequence
from importlib.machinery import ModuleSpec, SourceFileLoader
from importlib.util import spec_from_file_location
from types import CodeType
from typing import Final

from kactors.programs.files.open_files import on_machine
from kactors.runtime.frames import is_users_module

_kept: Final[dict[tuple[str, ...], tuple[str, object, CodeType | None]]] = {}
"""The file, its version and its code, by the module's name and its package's folders."""


class _Loader(SourceFileLoader):
    key: tuple[str, ...]

    def get_code(self, fullname: str) -> CodeType | None:
        if self.key not in _kept:
            _kept[self.key] = self.path, _version_of(self.path), super().get_code(fullname)
        return _kept[self.key][2]


@on_machine()
def _version_of(file: str) -> object:
    try:
        status = os.stat(file)  # noqa: PTH116 - a third of the time of `Path.stat`
    except OSError:
        return None
    return status.st_mtime_ns, status.st_size


def _spec(name: str, folders: Sequence[str], file: str) -> ModuleSpec | None:
    loader = _Loader(name, file)
    loader.key = (name, *folders)
    return spec_from_file_location(name, file, loader=loader)


def kept(name: str, folders: Sequence[str]) -> ModuleSpec | None:
    """Return the specification of a module in a package, if its code is kept and up to date."""
    file, version, _ = _kept.get((name, *folders), ("", None, None))
    if version is not None and version == _version_of(file):
        return _spec(name, folders, file)
    _kept.pop((name, *folders), None)
    return None


def keeping(spec: ModuleSpec, folders: Sequence[str]) -> ModuleSpec | None:
    """Return a specification that keeps the module's code, if that is an installed source file."""
    is_installed = not is_users_module({"__file__": spec.origin})
    if is_installed and type(spec.loader) is SourceFileLoader:
        return _spec(spec.name, folders, spec.loader.path)
    return spec
