"""The files and folders that the descriptions of the code name are there."""

import re
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
_FILE = re.compile(r"`([\w/]+(?:\.py|/))`")


def unknown(text: str) -> list[str]:
    """Return the files and folders in backquotes that are nowhere below the package or the root."""
    modules = [path.relative_to(ROOT).as_posix() for path in (ROOT / "kactors").rglob("*.py")]
    places = [f"/{name}" for name in (*modules, *(path.name + "/" for path in ROOT.iterdir()))]
    return [
        name
        for name in dict.fromkeys(_FILE.findall(text))
        if not any(f"/{name}" in place for place in places) and not (ROOT / name).exists()
    ]


def test_every_file_that_is_named_is_there() -> None:
    for page in ("ARCHITECTURE.md", "docs/internals/walks.md", "docs/internals/code_map.md"):
        assert unknown((ROOT / page).read_text(encoding="utf-8")) == []


@pytest.mark.slow
@pytest.mark.parametrize("name", ["no_such_module.py", "raft/no_such_module.py", "no_such_folder/"])
def test_a_file_that_has_gone_is_found(name: str) -> None:
    """The check objects."""
    assert unknown(f"see `{name}`") == [name]
