r"""Reads YAML and JSON files, such as manifests, as kubectl reads them.

`read_documents` is the entry point. It decodes the bytes, splits the text into documents, and
parses each as JSON if it looks like JSON, and otherwise as YAML (`kactors.wire.yaml_values`).

YAML is interpreted as by Go's parser (sigs.k8s.io/yaml): ``12:30`` and dates are text, ``0644`` and
``0o644`` are octal, ``yes`` is true, all keys are text, and merged keys take effect in their order.
A file may contain several YAML and JSON documents, each with a byte-order mark. Ambiguous input is
an error with its line: duplicate keys, an unknown encoding, excessive nesting and aliases.

Source: k8s.io/apimachinery/pkg/util/yaml decoder.go.

Example:
    >>> [document.value for document in read_documents("at: 12:30\n---\nmode: 0644")]
    [{'at': '12:30'}, {'mode': 420}]
"""

import json
import re
from collections import Counter
from collections.abc import Iterable, Iterator
from math import isfinite
from typing import Any, Final

from kactors.system.decoding import NotText, decode_text
from kactors.wire.plain_scalars import (
    DEPTH_MAX,
    VALUES_MAX,
    Document,
    MalformedDocument,
    Path,
    resolve_plain,
)
from kactors.wire.yaml_values import (
    TOO_DEEP,
    TOO_MANY_ALIASES,
    duplicate_key,
    joined,
    yaml_documents,
)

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

#: The size limit of a file; it is applied to the number of characters after decoding.
BYTES_MAX: Final = 64 << 20

#: The byte-order mark, with which some editors on Windows begin a file.
_BOM: Final = "\ufeff"
#: Empty lines, comments and byte-order marks before a document.
_BLANK_LINES: Final = re.compile(
    r"(?:[ \t\ufeff]*(?:#[^\r\n\x85\u2028\u2029]*)?\r*(?:\n|\Z))*\ufeff*"
)
_SPACE_BEFORE_BRACE: Final = re.compile(r"[ \t]*(?=\{)")
#: The line ``...``, which may end a document.
_END_MARKER: Final = re.compile(r"\s*^\.\.\.[ \t]*(?:\r?\n|\Z)", re.MULTILINE)
#: The line ``---`` between two documents, perhaps with a comment.
_SEPARATOR: Final = re.compile(r"^---[ \t]*(?:#.*)?\r?(?:\n|\Z)", re.MULTILINE)
#: The start of a directive, such as ``%YAML 1.1``.
_DIRECTIVE: Final = re.compile(r"\s*%")
#: A brace before a quoted key, a closing brace or the end. ``{a: 1}`` can only be YAML.
_JSON_BEGINS: Final = re.compile(r'[ \t]*\{\s*(?:"|\}|\Z)')
#: Half of a UTF-16 surrogate pair, which an escape in JSON can produce.
_SURROGATE: Final = re.compile("[\ud800-\udfff]")


def read_documents(
    data: bytes | str, repeated: list[tuple[int, str]] | None = None, *, exact: bool = False
) -> Iterator[Document]:
    """Yield the documents of a file, in order. An empty one is left out or has the value None.

    Args:
        data: the contents of the file.
        repeated: a list to which duplicate YAML keys are added, with their lines; None to reject
            them.
        exact: whether the file is one that no Go program reads, such as a fault plan. Then ``1.0``
            stays a float, ``y`` is text, and a mapping's own keys win over merged ones. JSON is
            read as YAML, so that its values have lines, too.

    Raises:
        MalformedDocument: the document is malformed.
    """
    text = data if isinstance(data, str) else decoded(data)
    if len(text) > BYTES_MAX:
        raise MalformedDocument(f"the text is longer than {BYTES_MAX >> 20} MiB: split it")
    offset = 0
    line = 1  # the line at `offset`, for messages
    # The values that YAML aliases have added in all documents. They are limited, because a few
    # nested aliases can expand to billions of values.
    aliased = 0
    while offset < len(text):
        start = _end_of_match(_BLANK_LINES, text, offset)
        line += text.count("\n", offset, start)
        offset = start
        # Each branch consumes a separator or a document, and sets `end` to the position after it.
        if separator := _SEPARATOR.match(text, offset):
            end = separator.end()
        elif not exact and (parsed := _json_value(text, offset, line)):
            value, end = parsed
            yield Document(value, line)
            end = _end_of_match(_END_MARKER, text, end)
        else:
            end = _end_of_document(text, offset)
            for document in _parse_yaml_part(text, offset, end, line, repeated, exact=exact):
                aliased += document.aliased
                if aliased > VALUES_MAX:
                    raise MalformedDocument(TOO_MANY_ALIASES, document.line)
                yield document
        line += text.count("\n", offset, end)
        offset = end


def decoded(data: bytes, *, lenient: bool = False) -> str:
    """Return the text of a file, as `decode_text` does, with the error of a document.

    Raises:
        MalformedDocument: the bytes are not text, or not text that kubectl reads.
    """
    # Of all marks, only that of big-endian UTF-32 begins with a zero.
    if not lenient and 0 in data[:2] and not data.startswith("\ufeff".encode("utf-32-be")):
        raise MalformedDocument(
            "this text is UTF-16 or UTF-32 without a byte-order mark, or binary: save it as UTF-8"
        )
    try:
        return decode_text(data, lenient=lenient)
    except NotText as problem:
        raise MalformedDocument(str(problem), problem.line) from None


def _end_of_match(pattern: re.Pattern[str], text: str, offset: int) -> int:
    """Return the position after a match at ``offset``; ``offset`` itself if there is no match."""
    match = pattern.match(text, offset)
    return offset if match is None else match.end()


# YAML -------------------------------------------------------------------------------------------


def _end_of_document(text: str, offset: int) -> int:
    """Return the end of the YAML document at a position: the start of the next separator."""
    for separator in _SEPARATOR.finditer(text, offset):
        # A separator after a directive belongs to the same document.
        if separator.start() > offset and not _DIRECTIVE.match(text, offset, separator.start()):
            return separator.start()
    return len(text)


def _parse_yaml_part(
    text: str,
    start: int,
    end: int,
    line: int,
    repeated: list[tuple[int, str]] | None = None,
    *,
    exact: bool = False,
) -> Iterator[Document]:
    """Parse ``text[start:end]``, which begins at line ``line`` of the file, as YAML."""
    part = text[start:end]
    if (mark := part.find("\n" + _BOM)) >= 0:
        error_line = line + part.count("\n", 0, mark + 1)
        raise MalformedDocument(
            "a byte-order mark begins this line: where files were joined, put '---' between them",
            error_line,
        )
    if not part.endswith("\n"):
        part += "\n"  # as kubectl does; it matters for a literal block at the end of the file
    yield from yaml_documents(part, line, repeated, exact=exact)


# JSON -------------------------------------------------------------------------------------------


def _json_value(text: str, start: int, line: int) -> tuple[Any, int] | None:
    """Return the JSON value at a position, and its end; None if the text may be YAML.

    Raises:
        MalformedDocument: the text is neither JSON nor YAML.
    """
    if not _JSON_BEGINS.match(text, start):
        return None
    try:
        value, end = _DECODER.raw_decode(text, _end_of_match(_SPACE_BEFORE_BRACE, text, start))
        return _as_kubectl_reads(value, line), end
    except RecursionError:
        raise MalformedDocument(TOO_DEEP, line) from None
    except OverflowError:
        raise MalformedDocument("a number is too large: quote it", line) from None
    except json.JSONDecodeError as problem:
        column = problem.colno
        message = f"this is not valid JSON: {problem.msg}"
        error_line = line + text.count("\n", start, problem.pos)
        if not text[problem.pos :].strip() or problem.msg.startswith("Unterminated"):
            message += ": the text ends too early, it may have been cut off"
    except MalformedDocument:  # It is a `ValueError`, which the next clause must not catch.
        raise
    except ValueError as problem:  # from the hooks of the decoder, or a number is too long
        message, error_line, column = str(problem), line, 0
    # The text may still be YAML in braces. If it is not, the JSON error is reported, except for a
    # duplicate key: only the YAML reader knows the line of that.
    end = _end_of_document(text, start)
    try:
        list(_parse_yaml_part(text, start, end, line))
    except MalformedDocument as problem:
        if problem.problem.startswith("duplicate key"):
            raise
        raise MalformedDocument(message, error_line, column) from problem
    return None


def _dict_with_unique_keys(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    mapping = dict(pairs)
    if len(mapping) < len(pairs):
        [(twice, _)] = Counter(name for name, _ in pairs).most_common(1)
        raise ValueError(duplicate_key(twice))
    return mapping


def _refuse_constant(name: str) -> Any:
    raise ValueError(f"{name} is not a number that JSON supports: quote it")


_DECODER: Final = json.JSONDecoder(
    object_pairs_hook=_dict_with_unique_keys, parse_constant=_refuse_constant
)


def _as_kubectl_reads(value: Any, line: int) -> Any:
    """Convert the numbers and strings of a JSON value in place, and check the nesting depth.

    As in kubectl, a whole number is an integer if it fits into Go's int64, and a float otherwise.
    """
    stack = [(value, 1)]  # the collections that are still to be visited, with their depths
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
                    node[key] = joined(item)  # Half of a pair becomes U+FFFD, as in Go.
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
