r"""YAML and JSON files, read as kubectl reads them.

YAML is interpreted as by Go's parser (sigs.k8s.io/yaml): ``12:30`` and dates are text, ``0644`` and
``0o644`` are octal, ``yes`` is true, all keys are text, and merged keys take effect in their order.
A file may contain several YAML and JSON documents, each with a byte-order mark. Ambiguous input is
an error with its line: duplicate keys, an unknown encoding, excessive nesting and aliases.

Source: k8s.io/apimachinery/pkg/util/yaml decoder.go.

Example:
    >>> [document.value for document in read_documents("at: 12:30\n---\nmode: 0644")]
    [{'at': '12:30'}, {'mode': 420}]
"""

import codecs
import json
import re
from collections import Counter
from collections.abc import Iterable, Iterator
from itertools import chain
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
from kactors.wire.yaml_values import TOO_DEEP, TOO_MANY_ALIASES, column_of, joined, yaml_documents

__all__ = [
    "DEPTH_MAX",
    "VALUES_MAX",
    "Document",
    "MalformedDocument",
    "Path",
    "decoded",
    "read_documents",
    "resolve_plain",
    "utf8_lines",
]

BYTES_MAX: Final = 64 << 20

_MARK: Final = "\ufeff"
#: Empty lines and comments, and the mark with which Notepad begins a file.
_SPACE: Final = re.compile(r"(?:[ \t\ufeff]*(?:#[^\r\n\x85\u2028\u2029]*)?\r*(?:\n|\Z))*\ufeff*")
_BRACE: Final = re.compile(r"[ \t]*(?=\{)")
_END: Final = re.compile(r"\s*^\.\.\.[ \t]*(?:\r?\n|\Z)", re.MULTILINE)
_SEPARATOR: Final = re.compile(r"^---[ \t]*(?:#.*)?\r?(?:\n|\Z)", re.MULTILINE)
_DIRECTIVE: Final = re.compile(r"\s*%")
_JSON_BEGINS: Final = re.compile(r'[ \t]*\{\s*(?:"|\}|\Z)')
_SURROGATE: Final = re.compile("[\ud800-\udfff]")
#: Encodings by their byte-order marks. That of UTF-32 begins with that of UTF-16.
_WIDE: Final = {
    codecs.BOM_UTF32_LE: "UTF-32",
    codecs.BOM_UTF32_BE: "UTF-32",
    codecs.BOM_UTF16_LE: "UTF-16",
    codecs.BOM_UTF16_BE: "UTF-16",
}


def read_documents(
    data: bytes | str, repeated: list[tuple[int, str]] | None = None
) -> Iterator[Document]:
    """Yield the documents of a file, of which an empty one is left out or has the value None.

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
    offset, line, aliased = 0, 1, 0
    while offset < len(text):
        start = _end_of_match(_SPACE, text, offset)
        line += text.count("\n", offset, start)
        offset = start
        if (end := _end_of_match(_SEPARATOR, text, offset)) > offset:
            pass
        elif _JSON_BEGINS.match(text, offset) and (parsed := _json_value(text, offset, line)):
            value, end = parsed
            yield Document(value, line)
            end = _end_of_match(_END, text, end)
        else:
            end = _end_of_document(text, offset)
            for document in _parse_yaml_part(text, offset, end, line, repeated):
                aliased += document.aliased
                if aliased > VALUES_MAX:
                    raise MalformedDocument(TOO_MANY_ALIASES, document.line)
                yield document
        line += text.count("\n", offset, end)
        offset = end


def decoded(data: bytes, *, lenient: bool = False) -> str:
    """Return the text of a file, without its byte-order mark.

    The encoding is UTF-8 unless the mark names another: Windows PowerShell writes UTF-16.

    Args:
        lenient: whether to make the best of invalid bytes, in order to see what kind of file it is.

    Raises:
        MalformedDocument: the bytes are not text in that encoding.
    """
    encoding = _encoding_of(data)
    if lenient:
        return data.decode(encoding, "replace").replace("\0", "").removeprefix(_MARK)
    if encoding == "UTF-8" and b"\0" in data[:4]:
        raise MalformedDocument(
            "this text is UTF-16 or UTF-32 without a byte-order mark, or binary: save it as UTF-8"
        )
    try:
        return data.decode(encoding).removeprefix(_MARK)
    except UnicodeDecodeError as problem:
        before = data[: problem.start].decode(encoding, "replace")
        raise MalformedDocument(
            f"this text is not {encoding}: save it as UTF-8",
            before.count("\n") + 1,
            column_of(before, len(before)),
        ) from None


def utf8_lines(lines: Iterable[bytes]) -> Iterator[bytes]:
    """Return the lines of a binary file in UTF-8. Only other encodings are read all at once.

    Raises:
        MalformedDocument: the bytes are not text in the encoding that their mark names.
    """
    rest = iter(lines)
    first = next(rest, b"")
    if _encoding_of(first) == "UTF-8":
        return chain([first] if first else [], rest)
    return iter(decoded(first + b"".join(rest)).encode().splitlines(keepends=True))


def _encoding_of(data: bytes) -> str:
    return next((name for mark, name in _WIDE.items() if data.startswith(mark)), "UTF-8")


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


def _json_value(text: str, start: int, line: int) -> tuple[Any, int] | None:
    """Return the JSON value at a position, and its end; None if the text may be YAML.

    Raises:
        MalformedDocument: the text is neither JSON nor YAML.
    """
    try:
        value, end = _DECODER.raw_decode(text, _end_of_match(_BRACE, text, start))
        return _as_kubectl_reads(value, line), end
    except RecursionError:
        raise MalformedDocument(TOO_DEEP, line) from None
    except OverflowError:
        raise MalformedDocument("a number is too large: quote it", line) from None
    except json.JSONDecodeError as problem:
        column = problem.colno
        message, error_line = (
            f"this is not valid JSON: {problem.msg}",
            line + text.count("\n", start, problem.pos),
        )
        if not text[problem.pos :].strip() or problem.msg.startswith("Unterminated"):
            message += ": the text ends too early, it may have been cut off"
    except MalformedDocument:
        raise
    except ValueError as problem:  # from the hooks of the decoder, or a number is too long
        message, error_line, column = str(problem), line, 0
    # It may be YAML in braces, whose reader also knows the line of a key that stands twice.
    end = _end_of_document(text, start)
    try:
        list(_parse_yaml_part(text, start, end, line))
    except MalformedDocument as problem:
        if "twice" in problem.problem:
            raise
        raise MalformedDocument(message, error_line, column) from problem
    return None


def _dict_with_unique_keys(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    mapping = dict(pairs)
    if len(mapping) < len(pairs):
        [(twice, _)] = Counter(name for name, _ in pairs).most_common(1)
        raise ValueError(f"the key {twice!r} stands there twice: keep one")
    return mapping


def _refuse_constant(name: str) -> Any:
    raise ValueError(f"{name} is not a number that JSON supports")


_DECODER: Final = json.JSONDecoder(
    object_pairs_hook=_dict_with_unique_keys, parse_constant=_refuse_constant
)


def _as_kubectl_reads(value: Any, line: int) -> Any:
    """Convert numbers and strings as kubectl does, and check the nesting depth."""
    stack = [(value, 1)]
    while stack:
        node, depth = stack.pop()
        if depth > DEPTH_MAX:
            raise MalformedDocument(TOO_DEEP, line)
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
