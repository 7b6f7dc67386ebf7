"""A fast reader for the output of kubectl, which parses only the necessary parts.

Lists are split into their items, which are parsed separately. Pods of one template share their
spec, so that 100,000 pods need little more memory than their names. Objects of irrelevant kinds,
including Secrets, are skipped without parsing. Files in other forms are read by
`kactors.wire.documents`.
"""

import io
import re
from collections.abc import Generator, Iterator
from typing import Any, Final

import orjson

from kactors.api.dumps.errors import BadDump
from kactors.api.dumps.kinds import is_known
from kactors.api.objects import Object
from kactors.api.other_tools import other_tool_advice
from kactors.system.decoding import NotText, text_blocks
from kactors.system.decompression import DamagedData, decompressed
from kactors.wire.block_yaml import BlockReader, UnusualYaml
from kactors.wire.documents import BYTES_MAX, MalformedDocument, read_documents

CUT_OFF: Final = "the file ends too early: the dump was cut off, write it again"

_NEW_LINE: Final = b"\n"
#: Where files were joined, a byte-order mark may stand between two documents.
_MARK: Final = "\ufeff".encode()
_SEPARATOR: Final = re.compile(rb"---[ \t]*(?:#.*)?(?:\n|\Z)")
_YAML_LIST: Final = b"apiVersion: v1\nitems:\n- "
_YAML_END: Final = b"\nkind: "
_JSON_LIST: Final = re.compile(rb'\{\n    "apiVersion": "v1",\n    "items": \[\n        \{\n')
_JSON_NEXT: Final = b"\n        },\n        {\n"
_JSON_END: Final = b"\n        }\n    ]"
_KIND: Final = re.compile(r"^  kind: (\S+)$", re.MULTILINE)
_VERSION: Final = re.compile(r"^(?:  )?apiVersion: (\S+)$", re.MULTILINE)
_TOP_KEY: Final = re.compile(r"^  \S", re.MULTILINE)
_MANAGED_FIELDS: Final = re.compile(r"\n    managedFields:(?:\n    [ -].*)+")
_NODE_NAME: Final = re.compile(r"\n    nodeName: .*")
_STATUS: Final = re.compile(r"\n(    (?:nominatedNodeName|phase|reason|startTime): .*)")
_READY: Final = re.compile(r"\n      status: (\S+)\n      type: Ready(?=\n|\Z)")


def objects_in(data: bytes, name: str) -> Iterator[tuple[int, Any]]:
    """Yield the objects of a file with their line numbers, and the items of lists.

    Args:
        data: the file, which may be compressed.
        name: the name of the file, for errors.

    Raises:
        BadDump: the file is malformed.
    """
    data = plain_text(data, name)
    start, line = 0, 1
    while start < len(data):
        separator = _next_separator(data, start)
        end = len(data) if separator is None else separator.start()
        document = data[start:end]
        if document.strip():
            yield from _parse_document(document, name, line)
        start = len(data) if separator is None else separator.end()
        line += data.count(b"\n", end, start) + document.count(b"\n")


def plain_text(data: bytes, name: str) -> bytes:
    """Return a file unpacked, as UTF-8 with Unix line ends.

    Raises:
        BadDump: the file is damaged, or is not text.
    """
    if data.startswith(b"PK\x03\x04"):
        raise BadDump(f"{name}: this file is a ZIP archive: unpack it first, or use gzip")
    text = io.BytesIO()
    try:
        with decompressed(io.BytesIO(data), data) as content:
            text.writelines(block.encode() for block in text_blocks(content))
    except DamagedData as problem:
        raise BadDump(
            f"{name}: the compressed file is damaged or cut off: copy or write it again"
        ) from problem
    except NotText as problem:
        raise BadDump(f"{name}:{problem.line}: {problem}") from None
    return text.getvalue()


def _next_separator(data: bytes, start: int) -> re.Match[bytes] | None:
    """Return the separator that ends a YAML document."""
    separator = _SEPARATOR.match(data, start)
    while separator is None:
        start = data.find(b"\n---", start) + 1
        if not start:
            return None
        separator = _SEPARATOR.match(data, start)
    return separator


def _parse_document(data: bytes, name: str, line: int) -> Iterator[tuple[int, Any]]:
    if data.startswith(_YAML_LIST):
        yield from _yaml_items(data, name, line)
        return
    rest = data
    while (match := _JSON_LIST.match(rest.lstrip(_MARK + b" \n"))) is not None:
        begin = len(rest) - len(rest.lstrip(_MARK + b" \n"))
        end = yield from _json_items(rest, begin + match.end() - 2, name, line)
        line += rest.count(b"\n", 0, end)
        rest = rest[end:]
        if not rest.strip():
            return
    if line == 1 and (advice := other_tool_advice(rest)):
        raise BadDump(f"{name}: {advice}")
    objects = _json_objects(rest, line)
    if objects:
        yield from objects
        return
    if len(rest) > BYTES_MAX:
        raise BadDump(
            f"{name}:{line}: this document is larger than {BYTES_MAX >> 20} MiB and differs from "
            "kubectl's output: write the dump with 'kubectl get ... -o json'"
        )
    try:
        for document in read_documents(rest):
            if document.value is not None:
                yield line + document.line - 1, document.value
    except MalformedDocument as problem:
        raise BadDump(f"{name}:{line + problem.line - 1}: {problem.problem}") from problem


def _json_objects(data: bytes, line: int) -> list[tuple[int, Any]]:
    """Return consecutive JSON objects, each of which begins on a new line.

    Nothing is yielded if the text has another form: then the general parser reads it, or reports
    the error.
    """
    line += data.count(_NEW_LINE, 0, len(data) - len(data.lstrip()))
    documents: list[tuple[int, Any]] = []
    start, data = 0, data.strip()
    while data.startswith(b"{", start):
        end = data.find(b"\n{", start)
        part = data[start:] if end < 0 else data[start:end]
        try:
            documents.append((line, orjson.loads(part)))
        except orjson.JSONDecodeError:
            return []
        if end < 0:
            return documents
        line += part.count(_NEW_LINE) + 1
        start = end + 1
    return []


# JSON as kubectl prints it ------------------------------------------------------------------------


def _json_items(
    data: bytes, start: int, name: str, line: int
) -> Generator[tuple[int, Any], None, int]:
    """Yield the items of a JSON list; return the position of its end.

    Strings in JSON contain no line breaks, so the indentation of a closing brace shows which object
    it closes.
    """
    end = data.find(_JSON_END, start)
    closing = -1 if end < 0 else data.find(b"\n}", end)
    if closing < 0:
        last = line + data.count(b"\n")
        raise BadDump(f"{name}:{last}: {CUT_OFF}")
    line += data.count(b"\n", 0, start)
    shared: dict[bytes, Object] = {}
    while start < end:
        following = data.find(_JSON_NEXT, start, end)
        stop = end if following < 0 else following
        try:
            obj = orjson.loads(data[start:stop] + b"}")
        except orjson.JSONDecodeError as problem:
            location = f"{name}:{line + problem.lineno - 1}"
            message = f"this is not valid JSON: {problem.msg} (column {problem.colno})"
            raise BadDump(f"{location}: {message}") from problem
        yield line, _with_shared_spec(obj, shared)
        line += data.count(b"\n", start, stop) + 2
        start = stop + len(_JSON_NEXT) - 2 if following >= 0 else end
    return closing + 2


def _with_shared_spec(obj: Any, shared: dict[bytes, Object]) -> Any:
    """Return an object that shares the spec of an earlier pod, if only the node differs."""
    if (
        not isinstance(obj, dict)
        or obj.get("kind") != "Pod"
        or not isinstance(obj.get("spec"), dict)
    ):
        return obj
    spec = dict(obj["spec"])
    node = spec.pop("nodeName", None)
    shared_spec = shared.setdefault(orjson.dumps(spec), spec)
    metadata = obj.get("metadata")
    if isinstance(metadata, dict):
        metadata.pop("managedFields", None)
    return {**obj, "spec": shared_spec if node is None else {**shared_spec, "nodeName": node}}


# YAML as kubectl prints it ------------------------------------------------------------------------


def _yaml_items(data: bytes, name: str, line: int) -> Iterator[tuple[int, Any]]:
    """Yield the items of a YAML list without indentation."""
    end = data.rfind(_YAML_END)
    kind = data[end:].split(b"\n")[1].removeprefix(b"kind: ").strip(b" \"'") if end >= 0 else b""
    if not kind.endswith(b"List"):
        raise BadDump(f"{name}:{line + data.count(_NEW_LINE)}: {CUT_OFF}")
    reader = _ItemReader(name)
    start = len(_YAML_LIST)
    line += 2
    while start < end:
        following = data.find(b"\n- ", start, end)
        stop = end if following < 0 else following
        item = data[start:stop]
        yield line, reader.read(item.decode(), line)
        line += item.count(b"\n") + 1
        start = stop + 3


class _ItemReader:
    """Parses list items; equal parts of pods are parsed once and shared."""

    def __init__(self, name: str) -> None:
        self._name = name
        self._reader = BlockReader()
        self._shared: dict[str, Object] = {}

    def read(self, text: str, line: int) -> Any:
        """Return one object; for ignored kinds, only ``apiVersion`` and ``kind``.

        Raises:
            BadDump: the file is malformed.
        """
        kind_match, version = _KIND.search(text), _VERSION.search(text)
        kind = "" if kind_match is None else kind_match[1]
        if kind and version is not None and not is_known(version[1], kind):
            return {"apiVersion": version[1], "kind": kind}
        text = "  " + _MANAGED_FIELDS.sub("", text.rstrip("\n"))
        try:
            return self._pod(text) if kind == "Pod" else self._reader.read(text.split("\n"))
        except UnusualYaml:
            pass
        try:
            return next(read_documents(text)).value
        except MalformedDocument as problem:
            location = f"{self._name}:{line + problem.line - 1}"
            raise BadDump(f"{location}: {problem.problem}") from problem

    def _pod(self, text: str) -> Object:
        """Return a pod with the relevant part of its status."""
        own, separator, rest = text.partition("\n  spec:\n")
        spec, has_status, status = rest.partition("\n  status:\n")
        if not separator or _TOP_KEY.search(spec) or _TOP_KEY.search(status):
            return self._parse_item(text)
        node = _NODE_NAME.search("\n" + spec)
        if node is not None:
            spec = ("\n" + spec).replace(node[0], "", 1)[1:]
        shared = self._shared.get(spec)
        if shared is None:
            shared = self._shared[spec] = self._reader.read(spec.split("\n"))
        if not isinstance(shared, dict):
            raise UnusualYaml("the spec is not a mapping")
        pod = self._parse_item(own)
        pod["spec"] = shared
        if node is not None:
            pod["spec"] = shared | self._reader.read([node[0][1:]])
        if has_status:
            pod["status"] = self._status("\n" + status)
        return pod

    def _status(self, text: str) -> Object:
        """Return phase, reason and readiness; with devices or resizes, the whole status."""
        if "allocatedResources:" in text or "resourceClaimStatuses:" in text:
            obj: Object = self._reader.read(text[1:].split("\n"))
            return obj
        lines = _STATUS.findall(text)
        obj = self._reader.read(lines) if lines else {}
        if ready := _READY.search(text):
            obj["conditions"] = [{"type": "Ready", "status": ready[1].strip("\"'")}]
        return obj

    def _parse_item(self, text: str) -> Object:
        obj = self._reader.read(text.split("\n"))
        if not isinstance(obj, dict):
            raise UnusualYaml("this is not a mapping")
        return obj
