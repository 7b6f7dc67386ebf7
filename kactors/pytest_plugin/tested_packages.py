"""Finds out which installed packages are under test, so that threads can switch within them."""

import ast
import json
import re
import sys
import tomllib
from collections.abc import Iterator
from contextlib import suppress
from functools import lru_cache
from importlib.metadata import distributions
from importlib.util import find_spec, resolve_name
from pathlib import Path
from types import ModuleType
from typing import Final
from warnings import catch_warnings

from kactors.runtime.frames import is_users_module

#: Tests use these packages, and the modules that match `_HELPER`, to test something else.
_TOOLS: Final = frozenset({"anyio", "freezegun", "hypothesis", "kactors", "mock", "trio"})
_HELPER: Final = re.compile(r"pytest|(^|\.)(conftest|tests?(_|\.|$))")


def packages_of_project(folder: Path) -> set[str]:
    """Return the installed packages that come from within a folder, or have its project's name."""
    packages, project = set(), _plain(_name_of_project(folder))
    for distribution in distributions():
        url = json.loads(distribution.read_text("direct_url.json") or "{}").get("url", "")
        is_named = bool(project) and _plain(distribution.name or "") == project
        if is_named or f"{url}/".startswith(f"{folder.resolve().as_uri()}/"):
            modules = (file for file in distribution.files or () if file.suffix == ".py")
            packages |= {file.parts[0].removesuffix(".py") for file in modules}
    return packages


@lru_cache(maxsize=1)
def likely_subjects(test_module: ModuleType) -> frozenset[str]:
    """Return the installed packages that a module imports, unless it tests the user's own code."""
    names = (name for name in _imports_of(test_module) if not _HELPER.search(name))
    packages = set()
    for package in {name.partition(".")[0] for name in names} - _TOOLS - sys.stdlib_module_names:
        with suppress(ImportError, ValueError):
            if (spec := find_spec(package)) is not None:
                if is_users_module({"__name__": package, "__file__": spec.origin}):
                    return frozenset()
                packages.add(package)
    return frozenset(packages)


def _imports_of(module: ModuleType) -> Iterator[str]:
    with suppress(ImportError, OSError, SyntaxError), catch_warnings(action="ignore"):
        for node in ast.walk(ast.parse(Path(str(module.__file__)).read_bytes())):
            if isinstance(node, ast.Import):
                yield from (alias.name for alias in node.names)
            elif isinstance(node, ast.ImportFrom):
                yield resolve_name("." * node.level + (node.module or ""), module.__package__)


def _name_of_project(folder: Path) -> str:
    try:
        settings = tomllib.loads((folder / "pyproject.toml").read_text("utf-8"))
    except OSError, ValueError:
        return ""
    project = settings.get("project") or settings.get("tool", {}).get("poetry", {})
    return str(project.get("name", ""))


def _plain(name: str) -> str:
    return re.sub(r"[-_.]+", "-", name).lower()
