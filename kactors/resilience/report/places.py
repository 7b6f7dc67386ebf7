"""The file and the line in which an object of a result has to change."""

import re
from contextlib import suppress
from fnmatch import fnmatchcase
from pathlib import Path
from typing import Final

from kactors.api.meta import name_of
from kactors.api.objects import Object
from kactors.evidence.notice import Notice
from kactors.resilience.report.result import Result
from kactors.scenario.manifest_files import Origin
from kactors.system.decoding import decode_text

_NAME: Final = re.compile(r"^ +name: *(.*)", re.MULTILINE)
#: The chart, and after its name the template and the line. Errors of YAML count rendered lines.
_HELM_ERROR: Final = re.compile(
    r"did not render (.+?):\s.*?[\w.-]+/((?:charts/[\w.-]+/)*templates/[^\s:)]+)(?::(\d+))?",
    re.DOTALL,
)
_ACTION: Final = re.compile(r"\{\{.*?\}\}")


def place_of(result: Result, obj: Object, application: Origin | None) -> Origin:
    """Return the place of an object, or else that of the release.

    Args:
        application: the place that defines the release, if it is one of several.
    """
    origin = result.origin_of(obj)
    if application and (origin is None or origin.file.is_absolute()):  # outside the repository
        origin = application
    file, line = origin or Origin(Path(result.name.partition(" --release ")[0]))
    if {"templates", "crds"} & {*file.parts} and not file.exists():
        # It is in an archive: take that, or the chart that has it.
        files = (other for up in file.parents for other in (up, up / "Chart.yaml"))
        file, line = next(filter(Path.is_file, files), file), 1
    elif file.is_dir():
        files = (origin.file for origin in (Origin(file / "Chart.yaml"), *result.origins.values()))
        file = next(filter(Path.is_file, files), file)
    if "templates" in file.parts and line == 1:
        line = _line_in_template(obj, text_of(file))
    return Origin(file, line)


def subject_of(result: Result, remark: Notice) -> Object:
    """Return the first object that the id of a remark names; one without a kind if none."""
    words = f" {' '.join(remark.fields.values())} "
    named = ((kind, name) for kind, _, name in result.origins if f" {kind} {name} " in words)
    kind, name = next(named, ("", ""))
    return {"kind": kind, "metadata": {"name": name}}


def template_in(error: str) -> Origin | None:
    """Return the template that an error of Helm names; None unless it is in the repository."""
    if match := _HELM_ERROR.search(error):
        file = Path(match[1], match[2])
        if not file.is_absolute() and text_of(file):
            return Origin(file, int(match[3] or 1))
    return None


def from_top(file: Path) -> Path:
    """Return a path without links, relative to the repository or else the working directory."""
    absolute, here = file.resolve(), Path.cwd()
    root = next((up for up in (here, *here.parents) if (up / ".git").exists()), here)
    return absolute.relative_to(root) if absolute.is_relative_to(root) else absolute


def text_of(file: Path) -> str:
    """Return the text of a file; empty if it cannot be read."""
    with suppress(OSError):
        return decode_text(file.read_bytes(), lenient=True) if file.is_file() else ""
    return ""


def _line_in_template(obj: Object, text: str) -> int:
    """Return the line of the ``kind:`` whose name fits an object best."""
    fits = {}
    for kind in re.finditer(rf"(?m)^kind: *[\"']?({re.escape(obj['kind'])}\b|\{{\{{)", text):
        name = _NAME.search(text, kind.end())
        parts = _ACTION.split(name[1].strip("\"' \r")) if name else [""]
        is_match = fnmatchcase(name_of(obj), "*".join(parts))
        fit = is_match, is_match and len("".join(parts)), kind[1] == obj["kind"]
        fits[text.count("\n", 0, kind.start()) + 1] = fit
    return max(fits, key=fits.__getitem__, default=1)
