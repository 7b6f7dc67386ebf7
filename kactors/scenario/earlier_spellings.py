"""Translates what scenario and replay files of earlier releases spell differently.

Each line keeps its number, so that errors and tracebacks point into the user's file.
"""

import ast
import re
import warnings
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
    # Only if the end of a replay file follows, because the user's own code may need `load`.
    (
        r"^from kactors\.scenario\.loader import load\n\nSCENARIO = load(\(.*\))\.scenario"
        r"(?=\n+# (-- as it was|An earlier) run)"
    ): r"from kactors.scenario import load_scenario\n\nSCENARIO = load_scenario\1",
    r"^from kactors\.search\.user_code import import_from\n\nimport_from\(Path(\(.*\))\)$": (
        r"import sys\nsys.path.insert(0, str(Path.cwd()))\nsys.path.append\1"
    ),
}
#: The other names that storms have accepted for their patterns.
_PATTERNS: Final = {
    "power-loss": "bounce",
    "cut-link": "cut",
    "slow-link": "delay",
    "lossy": "loss",
    "echo": "duplicate",
    "swizzle": "swizzle-clog",
    "rush": "clock-jump",
    "drift": "clock-drift",
    "stall-disk": "stalled-disk",
    "full-disk": "disk-full",
    "full-volume": "volume-full",
    "read-error": "disk-read-error",
    "write-error": "disk-write-error",
    "sync-error": "disk-sync-error",
    "corruption": "bit-rot",
    "wipe": "lose-disk",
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
    """Yield the line, the column and both spellings of what has changed in calls of ``Storm``.

    An expression that computes the patterns is the user's own code, and stays as it is.
    """
    for call in _calls_of_storm(source):
        patterns = call.args[:1]
        for keyword in call.keywords:
            if keyword.arg == "gusts":
                yield keyword.lineno, keyword.col_offset, "gusts", "patterns"
            if keyword.arg in {"gusts", "patterns"}:
                patterns = [keyword.value]
        match patterns:
            case [ast.Tuple(items) | ast.List(items) | ast.Set(items)]:
                patterns = items
        for pattern in patterns:
            match pattern:
                case ast.Constant(value=str(name)) if name in _PATTERNS:
                    yield pattern.lineno, pattern.col_offset, name, _PATTERNS[name]


def _calls_of_storm(source: str) -> Iterator[ast.Call]:
    if "Storm" not in source or re.search(r"\b(class|def) Storm\b", source):
        return
    with warnings.catch_warnings(action="ignore"):  # the compiler gives them with the file's name
        tree = ast.parse(source)
    for node in ast.walk(tree):
        match node:
            case ast.Call(ast.Name("Storm") | ast.Attribute(attr="Storm")):
                yield node


def translated_faults(value: Any, *, in_storm: bool = False) -> Any:
    """Return the ``faults`` of a scenario in YAML in today's spelling."""
    match value:
        case dict():
            return {
                key: translated_faults(item, in_storm=in_storm or key.lower() == "storm")
                for key, item in value.items()
            }
        case list():
            return [translated_faults(item, in_storm=in_storm) for item in value]
        case str() if in_storm:
            return _PATTERNS.get(value, value)
    return value
