"""Guides, scenarios and examples use only the public modules."""

import re
import subprocess
import sys
from importlib import import_module

import pytest

from kactors import PUBLIC_MODULES
from tests.guides.programs import ROOT

FOLDERS = ("docs/guides", "docs/found", "scenarios", "examples")
FILES = [
    ROOT / "README.md",
    *(
        path
        for folder in FOLDERS
        for path in sorted((ROOT / folder).rglob("*"))
        if path.suffix in {".md", ".py"}
    ),
]
IMPORT = re.compile(r"\bfrom (kactors[\w.]*) import (\([^)]*\)|[\w, ]+)")
MENTION = re.compile(r"(?:`|\bimport )(kactors(?:\.\w+)+)(?![\w.]*/)")


def private_names(text):
    """Return what a text imports or mentions, but no public module exports."""
    used = [
        f"{module}.{name.split()[0]}"
        for module, names in IMPORT.findall(text)
        for name in names.strip("()").split(",")
        if name.strip()
    ]
    return [path for path in (*used, *MENTION.findall(text)) if not is_public(path)]


def is_public(path):
    module, _, name = path.rpartition(".")
    return path in PUBLIC_MODULES or (
        module in PUBLIC_MODULES and name in import_module(module).__all__
    )


@pytest.mark.slow
def test_guides_use_only_public_names():
    found = {path.name: private_names(path.read_text(encoding="utf-8")) for path in FILES}

    assert {name: names for name, names in found.items() if names} == {}


def test_an_internal_module_and_an_unknown_name_are_objected_to():
    text = """
        from kactors.actors import (Actor, Cell)
        from kactors.actors.world import World
        See `kactors.faults.Crash`, `kactors.faults.host`, and the label `kactors.dev/v1`.
    """

    assert private_names(text) == [
        "kactors.actors.Cell",
        "kactors.actors.world.World",
        "kactors.faults.host",
    ]


@pytest.mark.parametrize("module_name", PUBLIC_MODULES)
def test_every_exported_name_exists(module_name):
    module = import_module(module_name)
    names = module.__all__

    assert names
    assert [name for name in names if not hasattr(module, name)] == []
    assert set(names) <= set(dir(module))


@pytest.mark.slow
def test_a_name_is_imported_when_it_is_first_used():
    code = """if True:
        import sys, kactors.actors
        assert "kactors.actors.live_world" not in sys.modules
        from kactors.actors import *
        assert LiveWorld is sys.modules["kactors.actors.live_world"].LiveWorld
    """

    assert subprocess.run([sys.executable, "-c", code], check=False).returncode == 0
