"""The built-in scenarios, and the search for scenario files by name.

In a checkout they are in the folder ``scenarios`` beside the package; an installation has the same
files inside the package (``setup.py``). Those that are meant to fail are in its folder ``outages``,
so that a hunt through ``scenarios`` does not meet them.
"""

import ast
from collections.abc import Iterable
from difflib import get_close_matches
from functools import cache
from pathlib import Path
from typing import Final

import kactors
from kactors.console.terminal_text import shell_command
from kactors.scenario.errors import BrokenFile
from kactors.search.job_files import split_selector

#: Where an installation has the built-in scenarios.
_INSTALLED: Final = Path(__file__).with_name("built_in")


@cache
def shipped_scenarios() -> dict[str, Path]:
    """Return the files of all built-in scenarios by name, such as ``master-loss``, sorted."""
    folder = _INSTALLED if _INSTALLED.is_dir() else Path(kactors.__file__).parents[1] / "scenarios"
    return {
        path.stem.replace("_", "-"): path
        for path in sorted(folder.rglob("*.py"))
        if not path.name.startswith("_") and path.is_file()
    }


def named_in(folder: Path, name: str) -> Path | None:
    """Return a scenario file in a directory, or a built-in one; None if neither exists."""
    stem, dashed = name.replace("-", "_"), name.replace("_", "-")
    for file in (
        f"{base}{end}" for end in (".py", ".yaml", ".yml") for base in (name, stem, dashed)
    ):
        if "/" not in name and (folder / file).is_file():
            return folder / file
    return shipped_scenarios().get(dashed)


def shipped_summaries() -> dict[str, str]:
    """Return the first line of each built-in scenario's docstring, without running its file."""
    modules = {name: ast.parse(path.read_bytes()) for name, path in shipped_scenarios().items()}
    docstrings = {name: ast.get_docstring(module) or "" for name, module in modules.items()}
    return {name: docstring.partition("\n")[0] for name, docstring in docstrings.items()}


def find_scenario(path: Path) -> Path:
    """Return an existing path unchanged, or the file of the scenario with that name.

    Raises:
        BrokenFile: neither exists; the message contains similar names.
    """
    if split_selector(path)[0].exists():
        return path
    if local := named_in(Path("scenarios"), str(path)):
        return local
    near = get_close_matches(path.stem.replace("_", "-"), shipped_scenarios(), n=1)
    hint = f"did you mean {near[0]!r}? " if near else ""
    raise BrokenFile(
        path, 0, f"there is no such file or scenario: {hint}`kactors list` shows them all"
    )


def replay_command(token: str, name: str, file: Path | None, images: Iterable[str] = ()) -> str:
    """Return the shell command that repeats a run.

    Args:
        name: the name of the scenario.
        file: the scenario file; None if it is unknown.
        images: the paths of the run's images.
    """
    options = [f"--images={path}" for path in images]
    known = file and named_in(Path("scenarios"), name)
    if file and not (known and known.resolve() == file.resolve()):
        options.insert(0, f"--scenarios={file}")
    return shell_command("kactors", "replay", token, *options)
