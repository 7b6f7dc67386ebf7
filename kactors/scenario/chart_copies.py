"""Copies of charts that ``helm template`` renders as ``helm install`` or ``upgrade`` would.

Without a cluster, Helm adds the given API versions to all that it was compiled with, including
removed ones, the revision is always 1, and ``lookup`` finds nothing. No option changes any of that,
so the copy's templates do.

Source: helm/helm, pkg/action/install.go and pkg/chart/common/capabilities.go.
"""

import io
import json
import os
import re
import tarfile
from base64 import b64encode
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path, PurePosixPath
from typing import Any, Final

from kactors.api.meta import name_of, namespace_of
from kactors.api.objects import Object, put

#: A variable or a chain of fields, such as ``$.context``, at the beginning of an operand.
_OPERAND: Final = rb"(?<=[\s({|=])(?:\$\w*)?(?:\.\w+)*"
_VERSIONS: Final = re.compile(_OPERAND + rb"\.Capabilities\.APIVersions\b")
_REVISION: Final = re.compile(_OPERAND + rb"\.Release\.Revision\b")
_STRING: Final = rb'"(?:\\.|[^"\\])*"|`[^`]*`'
_ACTION: Final = re.compile(
    rb"\{\{(?:-?\s*/\*.*?\*/|(?:%s|[^\"`])*?)\s*-?\}\}" % _STRING, re.DOTALL
)
_TOKEN: Final = re.compile(rb"%s|/\*.*?\*/|-?\}\}|[\w$.]+|\S" % _STRING, re.DOTALL)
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


def copy_for_cluster(
    chart: Path, folder: Path, *, versions: int, is_upgrade: bool, installed: Sequence[Object]
) -> Path:
    """Return the chart itself if it renders right, and otherwise a copy of it in a folder.

    Args:
        versions: the number of API versions that helm is given, which it puts after its own.
        installed: the objects that ``lookup`` finds, with their namespaces.
    """

    def edit(text: bytes) -> bytes:
        if installed and b"lookup" in text:
            text = _ACTION.sub(lambda action: _with_lookups(action[0], installed), text)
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


def _with_lookups(action: bytes, installed: Sequence[Object]) -> bytes:
    """Return an action of a template in which each ``lookup`` digs in a literal of objects."""
    edits, depths, depth, previous = [], list[int](), 0, b""
    for token in _TOKEN.finditer(action):
        word = token[0]
        if depths[-1:] == [depth] and word in {b")", b"|", b"}}", b"-}}"}:
            depths.pop()
            literal = json.dumps(json.dumps(_index_of(installed), default=str)).encode()
            edits.append((token.start(), token.start(), b" (dict) (fromJson %s) " % literal))
        if word == b"lookup" and previous != b"|":  # a pipe would append the last argument
            depths.append(depth)
            edits.append((*token.span(), b"dig"))
        depth, previous = depth + (word == b"(") - (word == b")"), word
    for start, end, text in reversed(edits):
        action = action[:start] + text + action[end:]
    return action


def _without_schemas(value: Any) -> Any:
    """Return a CRD with empty schemas, which can have megabytes."""
    if isinstance(value, dict):
        return {k: {} if k == "openAPIV3Schema" else _without_schemas(v) for k, v in value.items()}
    return list(map(_without_schemas, value)) if isinstance(value, list) else value


def _index_of(objects: Sequence[Object]) -> Object:
    """Return objects as they are stored, by the four arguments of ``lookup``."""
    index: Object = {}
    for obj in map(dict, objects):
        if obj["kind"] == "CustomResourceDefinition":
            obj = _without_schemas(obj)
        if obj["kind"] == "Secret":
            texts = (obj.pop("stringData", None) or {}).items()
            data = {key: b64encode(str(text).encode()).decode() for key, text in texts}
            obj["data"] = (obj.get("data") or {}) | data
        by_namespace = index.setdefault(obj["apiVersion"], {}).setdefault(obj["kind"], {})
        put(by_namespace, obj, namespace_of(obj), name_of(obj))
        for namespace in dict.fromkeys((namespace_of(obj), "")):
            by_namespace.setdefault(namespace, {}).setdefault("", {"items": []})["items"] += [obj]
    return index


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
