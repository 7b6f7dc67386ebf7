"""The descriptions of the code name files that exist, and each public name has one meaning."""

import re
from collections.abc import Iterable
from importlib import import_module
from pathlib import Path

from kactors import PUBLIC_MODULES

ROOT = Path(__file__).parents[1]
FILES = re.compile(r"`([\w./]+\.py)`")


def missing(text: str) -> list[str]:
    """Return the files that a text names and that are nowhere below the root or the package."""
    names = {path.name for path in (ROOT / "kactors").rglob("*.py")}
    return [
        name
        for name in FILES.findall(text)
        if not (ROOT / name).is_file()
        and not (ROOT / "kactors" / name).is_file()
        and ("/" in name or name not in names)
        and not list((ROOT / "kactors").glob(f"*/{name}"))
    ]


def test_a_missing_file_is_objected_to() -> None:
    """With and without a folder; a file may be named by its end if its folder is clear."""
    text = (
        "`transport/sim.py`, `queue/scheduling_queue.py`, `sim.py`, `transport/nothing.py`, `no.py`"
    )

    assert missing(text) == ["transport/nothing.py", "no.py"]


def test_every_named_file_exists() -> None:
    """Whoever joins or moves modules changes the walks as well."""
    for page in ("ARCHITECTURE.md", "docs/internals/walks.md", "docs/internals/code_map.md"):
        assert missing((ROOT / page).read_text()) == []


def ambiguous(modules: Iterable[str]) -> list[str]:
    """Return the names that some of these modules export for different things."""
    meanings: dict[str, object] = {}
    found = set()
    for module in modules:
        for name in import_module(module).__all__:
            value = getattr(import_module(module), name)
            if meanings.setdefault(name, value) is not value:
                found.add(name)
    return sorted(found)


def test_a_name_with_two_meanings_is_objected_to() -> None:
    assert "dumps" in ambiguous(["json", "pickle"])


def test_no_public_name_means_two_things() -> None:
    """An editor that adds the import for a name must not have to guess."""
    assert ambiguous(PUBLIC_MODULES) == []
