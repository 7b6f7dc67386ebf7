r"""YAML and JSON files, read as kubectl reads them.

YAML is interpreted as by Go's parser (sigs.k8s.io/yaml): ``12:30`` and dates are text, ``0644`` and
``0o644`` are octal, ``yes`` is true, all keys are text, and merged keys take effect in their order.
A file may contain several YAML and JSON documents, each with a byte-order mark. Ambiguous input is
an error with its line: duplicate keys, an encoding other than UTF-8, excessive nesting and aliases.

Source: k8s.io/apimachinery/pkg/util/yaml decoder.go.

Example:
    >>> [document.value for document in read_documents("at: 12:30\n---\nmode: 0644")]
    [{'at': '12:30'}, {'mode': 420}]
"""

import json
import re
from collections.abc import Iterable, Iterator
from math import isfinite
from typing import Any, Final

from kactors.wire.plain_scalars import (
    DEPTH_MAX,
    VALUES_MAX,
    Document,
    MalformedDocument,
    Path,
    resolve_plain,
)
from kactors.wire.yaml_values import joined, yaml_documents

__all__ = [
    "DEPTH_MAX",
    "VALUES_MAX",
    "Document",
    "MalformedDocument",
    "Path",
    "decoded",
    "read_documents",
    "resolve_plain",
]

BYTES_MAX: Final = 64 << 20

_MARK: Final = "\ufeff"
#: Empty lines and comments, and the mark with which Notepad begins a file.
_SPACE: Final = re.compile(r"(?:[ \t\ufeff]*(?:#.*)?\r?\n)*\ufeff*")
_BRACE: Final = re.compile(r"[ \t]*(?=\{)")
_END: Final = re.compile(r"\s*^\.\.\.[ \t]*(?:\r?\n|\Z)", re.MULTILINE)
_SEPARATOR: Final = re.compile(r"^---[ \t]*(?:#.*)?\r?(?:\n|\Z)", re.MULTILINE)
_DIRECTIVE: Final = re.compile(r"\s*%")
_JSON_BEGINS: Final = re.compile(r'[ \t]*\{\s*(?:"|\}|\Z)')
_SURROGATE: Final = re.compile("[\ud800-\udfff]")
#: The beginnings of texts in UTF-16 and UTF-32.
_WIDE: Final = (b"\xff\xfe", b"\xfe\xff")


def read_documents(
    data: bytes | str, repeated: list[tuple[int, str]] | None = None
) -> Iterator[Document]:
    """Yield the documents of a file, including empty ones.

    Args:
        data: the contents of the file.
        repeated: a list to which duplicate YAML keys are added, with their lines; None to reject
            them.

    Raises:
        MalformedDocument: the document is malformed.
    """
    text = data if isinstance(data, str) else decoded(data)
    if len(text) > BYTES_MAX:
        raise MalformedDocument(f"the text is longer than {BYTES_MAX >> 20} MiB: split it")
    offset, line = 0, 1
    while offset < len(text):
        start = _end_of_match(_SPACE, text, offset)
        line += text.count("\n", offset, start)
        offset = start
        if (end := _end_of_match(_SEPARATOR, text, offset)) > offset:
            pass
        elif _BRACE.match(text, offset) and (parsed := _json_value(text, offset, line)) is not None:
            value, end = parsed
            yield Document(value, line)
            end = _end_of_match(_END, text, end)
        else:
            end = _end_of_document(text, offset)
            yield from _parse_yaml_part(text, offset, end, line, repeated)
        line += text.count("\n", offset, end)
        offset = end


def decoded(data: bytes) -> str:
    """Decode the text of a file.

    Raises:
        MalformedDocument: the text is not encoded in UTF-8.
    """
    if data[:2] in _WIDE or b"\0" in data[:4]:
        raise MalformedDocument("this text is UTF-16 or UTF-32: save it as UTF-8")
    try:
        return data.decode("utf-8")
    except UnicodeDecodeError as problem:
        line = data.count(b"\n", 0, problem.start) + 1
        raise MalformedDocument("this text is not UTF-8: save it as UTF-8", line) from problem


def _end_of_match(pattern: re.Pattern[str], text: str, offset: int) -> int:
    match = pattern.match(text, offset)
    return offset if match is None else match.end()


# YAML -------------------------------------------------------------------------------------------


def _end_of_document(text: str, offset: int) -> int:
    """Return the end of the YAML document at a position, after its separator."""
    for separator in _SEPARATOR.finditer(text, offset):
        if separator.start() > offset and not _DIRECTIVE.match(text, offset, separator.start()):
            return separator.start()
    return len(text)


def _parse_yaml_part(
    text: str, start: int, end: int, line: int, repeated: list[tuple[int, str]] | None = None
) -> Iterator[Document]:
    part = text[start:end]
    if (mark := part.find("\n" + _MARK)) >= 0:
        error_line = line + part.count("\n", 0, mark + 1)
        raise MalformedDocument(
            "a byte-order mark begins this line: where files were joined, put '---' between them",
            error_line,
        )
    if not part.endswith("\n"):
        part += "\n"  # kubectl reads line by line, and gives each its end
    yield from yaml_documents(part, line, repeated)


# JSON -------------------------------------------------------------------------------------------


class _NoJson(ValueError):
    """A text is not valid JSON."""


def _json_value(text: str, start: int, line: int) -> tuple[Any, int] | None:
    """Return the JSON value at a position, and its end; None if the text may be YAML.

    Raises:
        MalformedDocument: the text is neither JSON nor YAML.
    """
    try:
        value, end = _DECODER.raw_decode(text, _end_of_match(_BRACE, text, start))
        return _as_kubectl_reads(value, line), end
    except RecursionError:
        raise MalformedDocument(f"values are nested more than {DEPTH_MAX} deep", line) from None
    except json.JSONDecodeError as problem:
        if not _JSON_BEGINS.match(text, start):
            return None
        message, error_line = (
            f"this is not valid JSON: {problem.msg}",
            line + text.count("\n", start, problem.pos),
        )
        if not text[problem.pos :].strip() or problem.msg.startswith("Unterminated"):
            message += ": the text ends too early, it may have been cut off"
    except MalformedDocument:
        raise
    except (
        ValueError
    ) as problem:  # of `_dict_with_unique_keys` and `_refuse_constant`, or a number is too long
        message, error_line = str(problem), line
    # It may be YAML in braces, whose reader also knows the line of a key that stands twice.
    end = _end_of_document(text, start)
    try:
        list(_parse_yaml_part(text, start, end, line))
    except MalformedDocument as problem:
        if "twice" in problem.problem:
            raise
        raise MalformedDocument(message, error_line) from problem
    return None


def _dict_with_unique_keys(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    mapping = dict(pairs)
    if len(mapping) < len(pairs):
        names = [name for name, _ in pairs]
        twice = next(name for name in names if names.count(name) > 1)
        raise _NoJson(f"the key {twice!r} stands there twice: keep one")
    return mapping


def _refuse_constant(name: str) -> Any:
    raise _NoJson(f"{name} is not a number that JSON supports")


_DECODER: Final = json.JSONDecoder(
    object_pairs_hook=_dict_with_unique_keys, parse_constant=_refuse_constant
)


def _as_kubectl_reads(value: Any, line: int) -> Any:
    """Convert numbers and strings as kubectl does, and check the nesting depth."""
    stack = [(value, 1)]
    while stack:
        node, depth = stack.pop()
        if depth > DEPTH_MAX:
            raise MalformedDocument(f"values are nested more than {DEPTH_MAX} deep", line)
        inner: Iterable[Any] = ()
        if isinstance(node, dict):
            inner = node.items()
        elif isinstance(node, list):
            inner = enumerate(node)
        for key, item in list(inner):
            if isinstance(item, str):
                if _SURROGATE.search(item):
                    node[key] = joined(item)
            elif isinstance(item, dict | list):
                stack.append((item, depth + 1))
            elif isinstance(item, float):
                if not isfinite(item):
                    raise MalformedDocument("a number is too large: quote it", line)
                if item.is_integer() and abs(item) < 2**63:
                    node[key] = int(item)
            elif isinstance(item, int) and not -(2**63) <= item < 2**63:
                node[key] = float(item)
    return value
