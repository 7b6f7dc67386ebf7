"""Copies of charts that ``helm template`` renders as ``helm install`` or ``upgrade`` would.

Without a cluster, Helm adds the given API versions to all that it was compiled with, including
removed ones, and the revision is always 1. No option changes either, so the copy's templates do.

Source: helm/helm, pkg/action/install.go and pkg/chart/common/capabilities.go.
"""

import io
import os
import re
import tarfile
from collections.abc import Callable, Iterator
from pathlib import Path, PurePosixPath
from typing import Final

#: A variable or a chain of fields, such as ``$.context``, at the beginning of an operand.
_OPERAND: Final = rb"(?<=[\s({|=])(?:\$\w*)?(?:\.\w+)*"
_VERSIONS: Final = re.compile(_OPERAND + rb"\.Capabilities\.APIVersions\b")
_REVISION: Final = re.compile(_OPERAND + rb"\.Release\.Revision\b")
#: What is raised for a damaged archive, which is left for helm to report.
_DAMAGED: Final = (tarfile.TarError, EOFError, OSError)


def templates_of(chart: Path) -> Iterator[bytes]:
    """Yield the text of each template of a chart and of its dependencies."""
    texts: list[bytes] = []

    def note(text: bytes) -> bytes:
        texts.append(text)
        return text

    for name, file in _files(chart):
        _edited(name, file.read_bytes(), note)
    return iter(texts)


def copy_for_cluster(chart: Path, folder: Path, *, versions: int, is_upgrade: bool) -> Path:
    """Return the chart itself if it renders right, and otherwise a copy of it in a folder.

    Args:
        versions: the number of API versions that helm is given, which it puts after its own.
    """

    def edit(text: bytes) -> bytes:
        text = _VERSIONS.sub(rb"(slice \g<0> (sub (len \g<0>) %d))" % versions, text)
        return _REVISION.sub(rb"(int (add1 \g<0>))", text) if is_upgrade else text

    edited = {}
    for name, file in _files(chart):
        if (data := _edited(name, original := file.read_bytes(), edit)) != original:
            edited[file] = data
    if not edited:
        return chart
    _mirror(chart, folder / chart.name, edited)
    return folder / chart.name


def _files(chart: Path) -> Iterator[tuple[PurePosixPath, Path]]:
    """Yield the files that may be or contain templates, with their paths in the chart."""
    if chart.is_file():
        yield PurePosixPath("charts", chart.name), chart
    for top in ("templates", "charts"):
        # Helm follows links, too; the system's limit on their depth ends a loop.
        for folder, _, names in os.walk(chart / top, followlinks=True):
            for file in (Path(folder, name) for name in names):
                if file.is_file():
                    yield PurePosixPath(file.relative_to(chart)), file


def _edited(name: PurePosixPath, data: bytes, edit: Callable[[bytes], bytes]) -> bytes:
    """Return a file of a chart after an edit of the templates in it."""
    if name.suffix != ".tgz" or name.parent.name != "charts":
        return edit(data) if "templates" in name.parts else data
    output, is_changed = io.BytesIO(), False
    try:
        with (
            tarfile.open(fileobj=io.BytesIO(data)) as archive,
            tarfile.open(fileobj=output, mode="w:gz", compresslevel=1) as copy,
        ):
            for member in archive:
                if member.isfile() and (file := archive.extractfile(member)):
                    content = _edited(PurePosixPath(member.name), original := file.read(), edit)
                    is_changed, member.size = is_changed or content != original, len(content)
                    member.pax_headers = {}
                    copy.addfile(member, io.BytesIO(content))
    except _DAMAGED:
        return data
    return output.getvalue() if is_changed else data


def _mirror(path: Path, copy: Path, edited: dict[Path, bytes]) -> None:
    """Write the edited files, and link to all others, which may be a whole repository."""
    if path in edited:
        copy.write_bytes(edited[path])
    elif any(path in file.parents for file in edited):
        copy.mkdir()
        for entry in path.iterdir():
            _mirror(entry, copy / entry.name, edited)
    else:
        copy.symlink_to(path)
