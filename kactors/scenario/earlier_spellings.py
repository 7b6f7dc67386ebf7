"""Translates what scenario and replay files of earlier releases spell differently.

Each line keeps its number, so that errors and tracebacks point into the user's file.
"""

import ast
import re
from collections.abc import Iterator
from typing import Any, Final

#: The imports of internal modules that kactors has written into files, with their public forms.
_IMPORTS: Final = {
    r"^from kactors\.operators\.(runs\.)?snapshots import (?=Has, Mentioned, MoreThan, Settled)": (
        "from kactors.operators import "
    ),
    r"^from kactors\.operators\.(inputs\.)?installation import Installation$": (
        "from kactors.operators import Installation"
    ),
    r"^from kactors\.scenario\.loader import load\n\nSCENARIO = load(\(.*\))\.scenario$": (
        r"from kactors.scenario import load_scenario\n\nSCENARIO = load_scenario\1"
    ),
    (
        r"^from pathlib import Path\n\nfrom kactors\.search\.user_code import import_from\n\n"
        r"import_from\(Path(\(.*\))\)$"
    ): r"import os\nimport sys\n\nsys.path.insert(0, os.getcwd())\nsys.path.append\1",
}
#: The names that patterns of a storm have had.
_PATTERNS: Final = {
    "full-disk": "disk-full",
    "full-volume": "volume-full",
    "read-error": "disk-read-error",
    "write-error": "disk-write-error",
    "sync-error": "disk-sync-error",
}


def translated(source: str) -> str:
    """Return the source of a scenario file in today's spelling.

    Raises:
        SyntaxError: it is not Python.
    """
    for earlier, present in _IMPORTS.items():
        source = re.sub(earlier, present, source, flags=re.MULTILINE)
    # The columns of a syntax tree count bytes. Edits go from right to left, to keep them valid.
    lines = source.encode().split(b"\n")
    for line, column, earlier, present in sorted(_edits_of_storms(source), reverse=True):
        before, after = lines[line - 1][:column], lines[line - 1][column:]
        lines[line - 1] = before + after.replace(earlier.encode(), present.encode(), 1)
    return b"\n".join(lines).decode()


def _edits_of_storms(source: str) -> Iterator[tuple[int, int, str, str]]:
    """Yield the line, the column and both spellings of what has changed in calls of ``Storm``."""
    for call in ast.walk(ast.parse(source)):
        if not isinstance(call, ast.Call) or ast.unparse(call.func).split(".")[-1] != "Storm":
            continue
        for node in ast.walk(call):
            match node:
                case ast.keyword(arg="gusts"):
                    yield node.lineno, node.col_offset, "gusts", "patterns"
                case ast.Constant(value=str(name)) if name in _PATTERNS:
                    yield node.lineno, node.col_offset, name, _PATTERNS[name]


def translated_faults(value: Any, *, in_storm: bool = False) -> Any:
    """Return the ``faults`` of a scenario in YAML in today's spelling."""
    match value:
        case dict():
            return {
                key: translated_faults(item, in_storm=in_storm or key == "storm")
                for key, item in value.items()
            }
        case list():
            return [translated_faults(item, in_storm=in_storm) for item in value]
        case str() if in_storm:
            return _PATTERNS.get(value, value)
    return value
