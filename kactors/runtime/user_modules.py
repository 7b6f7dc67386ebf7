"""Runs users' files as modules, and reads their variables."""

import sys
import types
from importlib.machinery import ModuleSpec, SourceFileLoader
from importlib.util import module_from_spec
from pathlib import Path
from typing import Any


def empty_module(name: str, path: Path) -> types.ModuleType:
    """Return a module for a file; without a loader, Python 3.15 would warn in each traceback."""
    module = module_from_spec(ModuleSpec(name, SourceFileLoader(name, str(path))))
    module.__file__ = str(path)
    return module


def run_as_module(name: str, path: Path, source: bytes | types.CodeType) -> types.ModuleType:
    """Run the code of a file as a new module, and let its exceptions pass."""
    code = compile(source, str(path), "exec") if isinstance(source, bytes) else source
    module = sys.modules[name] = empty_module(name, path)  # pickle and dataclasses look there
    try:
        exec(code, vars(module))  # noqa: S102 - the file is the user's own program
    except BaseException:
        sys.modules.pop(name, None)
        raise
    return module


def run_file(name: str, path: Path) -> dict[str, Any]:
    """Run a file and return its variables, like `runpy.run_path`, whose module has no loader."""
    before = sys.modules.get(name)
    try:
        return vars(run_as_module(name, path, path.read_bytes()))
    finally:
        sys.modules.pop(name, None)
        if before is not None:
            sys.modules[name] = before


def resolved(value: Any) -> Any:
    """Return the value of a module's variable, which may stand for a ``lazy import``."""
    try:
        return value.resolve() if type(value) is types.LazyImportType else value
    except Exception:  # noqa: BLE001 - the code that uses the variable will get this error
        return value
