"""Loads the programs of the guides, which are scripts and not part of the package."""

import importlib
import re
import sys
from pathlib import Path
from types import ModuleType

ROOT = Path(__file__).parents[2]
GUIDES = ROOT / "docs" / "guides"
TUTORIAL = ROOT / "docs" / "tutorial"
REFERENCE = ROOT / "docs" / "reference"


def load(name: str) -> ModuleType:
    """Import a guide's program by name, once: its messages are registered when it is loaded."""
    if str(GUIDES) not in sys.path:
        sys.path.insert(0, str(GUIDES))
    return importlib.import_module(name)


def with_diffs(source: str, page: str) -> str:
    """Return a program with the changes that the ``diff`` blocks of a page show."""
    for diff in re.findall(r"```diff\n(.*?)```", page, re.DOTALL):
        before, after = (
            "".join(line[1:] for line in diff.splitlines(keepends=True) if line[0] != sign)
            for sign in "+-"
        )
        assert before in source
        source = source.replace(before, after)
    return source
