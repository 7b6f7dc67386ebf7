"""Converts YAML events to values as Go's reader does.

Source: go.yaml.in/yaml/v2 decode.go, sigs.k8s.io/yaml: `convertToJSONableObject`.
"""

import base64
import binascii
import json
import re
from collections.abc import Iterator
from math import isfinite
from typing import Any, Final

import attrs
import yaml

from kactors.interpreter import classes
from kactors.wire.plain_scalars import (
    DEPTH_MAX,
    VALUES_MAX,
    Document,
    Infinite,
    MalformedDocument,
    Path,
    key_text,
    resolve_plain,
    resolve_tagged,
)

_SURROGATE: Final = re.compile("[\ud800-\udfff]")
_TAG: Final = "tag:yaml.org,2002:"
_BLANK: Final = "\0 \t\r\n\x85\u2028\u2029"
_TYPES: Final = ("int", "float", "bool", "null", "timestamp")
#: The forms of JSON's numbers that YAML 1.1 takes for text, such as ``1e-3``.
_EXPONENT: Final = re.compile(r"-?[0-9]+(\.[0-9]+)?[eE][-+]?[0-9]+")
#: The parts of the text that PyYAML's own parser quotes in its errors; libyaml quotes none.
_QUOTED: Final = re.compile(
    r""", but (?:found|got) .*|(?:(?<=character)|(?<=handle)) (['"]).*\1|'utf-8' codec.*"""
)
#: An alias of a long text counts as one value for each so many characters.
_CHARACTERS_PER_VALUE: Final = 64
TOO_DEEP: Final = f"values are nested more than {DEPTH_MAX} deep"
TOO_MANY_ALIASES: Final = f"aliases make more than {VALUES_MAX:,} values of it"


def duplicate_key(key: str) -> str:
    """Return the message for a key that a mapping has twice."""
    return f"duplicate key {key!r}: keep one"


def joined(text: str) -> str:
    """Return text with surrogate pairs replaced by their characters."""
    return text.encode("utf-16", "surrogatepass").decode("utf-16", "replace")


def yaml_documents(
    text: str,
    first_line: int = 1,
    repeated: list[tuple[int, str]] | None = None,
    *,
    exact: bool = False,
) -> Iterator[Document]:
    """Yield the YAML documents in a text.

    Args:
        text: the contents of a file, or a part of it.
        first_line: the line number at which the text begins.
        repeated: a list to which duplicate keys are added, with their lines; None to reject them.
        exact: as for `kactors.wire.documents.read_documents`.

    Raises:
        MalformedDocument: the document is malformed.
    """
    builder = _Builder(first_line, repeated, exact)
    try:
        for event in _events(text):
            if isinstance(event, yaml.DocumentStartEvent):
                builder = _Builder(first_line, repeated, exact)
            elif isinstance(event, yaml.DocumentEndEvent):
                yield builder.document()
            else:
                builder.take(event)
    except yaml.MarkedYAMLError as problem:
        _remove_text(problem)
        mark = problem.problem_mark or problem.context_mark
        line, column = (0, 0) if mark is None else (mark.line, mark.column + 1)
        cause = _error_with_cause(problem, text)
        raise MalformedDocument(cause, first_line + line, column) from problem
    except yaml.YAMLError as problem:
        character = getattr(problem, "character", None)
        if character is None:
            raise MalformedDocument(f"this is not valid YAML: {problem}", first_line) from problem
        code = character if isinstance(character, int) else ord(character)
        position = max(0, text.find(chr(code)))  # libyaml's own position counts bytes
        raise MalformedDocument(
            f"this is not valid YAML: the control character U+{code:04X} is not allowed: remove "
            "it, or quote and escape it",
            first_line + text.count("\n", 0, position),
            column_of(text, position),
        ) from problem


def column_of(text: str, position: int) -> int:
    """Return the column of a position in a text, from 1."""
    return position - text.rfind("\n", 0, position)


def _remove_text(problem: yaml.MarkedYAMLError) -> None:
    """Remove all quotations from an error, which tracebacks show as the cause of ours."""
    problem.problem = problem.problem and _QUOTED.sub("", problem.problem)
    for mark in (problem.problem_mark, problem.context_mark):
        if isinstance(mark, yaml.Mark):
            mark.buffer = None


def _error_with_cause(problem: yaml.MarkedYAMLError, text: str) -> str:
    """Return the message of a YAML error, with its usual cause."""
    message = problem.problem or problem.context or "it cannot be read"
    mark = problem.problem_mark
    if mark is not None:
        lines = text.split("\n")
        line = lines[mark.line] if mark.line < len(lines) else ""
        if line.startswith("```"):
            return "this line is a code fence of Markdown, not YAML: remove it"
        if "\xa0" in "".join(lines[max(0, mark.line - 1) : mark.line + 1]):
            return (
                f"this is not valid YAML: {message}: there is a no-break space, use an ordinary "
                "space"
            )
        if "cannot start any token" in message and "\t" in line[: mark.column + 1]:
            return f"this is not valid YAML: {message}: a tab indents this line, use spaces"
        if "cannot start any token" in message and line[mark.column :].startswith("@"):
            return f"this is not valid YAML: {message}: quote a value that begins with '@'"
        if not "\n".join(lines[mark.line :]).strip():
            return (
                f"this is not valid YAML: {message}: the text ends too early, it may have been "
                "cut off"
            )
    return f"this is not valid YAML: {message}"


class _GoParser(yaml.reader.Reader, yaml.scanner.Scanner, yaml.parser.Parser):
    """A parser for texts that Go's reader accepts, but libyaml rejects.

    Go's parser differs in a few escapes, and in colons before brackets, as in ``[2001:db8::]``.
    """

    ESCAPE_REPLACEMENTS = {  # type: ignore[misc]  # noqa: RUF012 - as the base class has it
        **yaml.scanner.Scanner.ESCAPE_REPLACEMENTS,
        "'": "'",
    }

    def __init__(self, text: str) -> None:
        yaml.reader.Reader.__init__(self, text)
        yaml.scanner.Scanner.__init__(self)
        yaml.parser.Parser.__init__(self)

    def scan_plain(self) -> yaml.ScalarToken:
        """Scan a plain scalar, which a colon only ends before a space, even in flow style."""
        begin = end = self.get_mark()
        parts: list[str] = []
        spaces: list[str] = []
        while self.peek() != "#":
            length = 0
            while not self._is_end(length):
                length += 1
            if not length:
                break
            self.allow_simple_key = False
            parts += [*spaces, self.prefix(length)]
            self.forward(length)
            end = self.get_mark()
            spaces = self.scan_plain_spaces(self.indent + 1, begin) or []
            if not spaces or (not self.flow_level and self.column <= self.indent):
                break
        return yaml.ScalarToken("".join(parts), True, begin, end)

    def scan_flow_scalar(self, style: str) -> Any:
        """Scan a quoted scalar, whose escapes PyYAML passes to `chr` unchecked."""
        try:
            return super().scan_flow_scalar(style)
        except ValueError, OverflowError:
            problem = "found invalid Unicode character escape code"
            raise yaml.MarkedYAMLError(problem=problem, problem_mark=self.get_mark()) from None

    def _is_end(self, offset: int) -> bool:
        letter = self.peek(offset)
        if letter == ":":
            return self.peek(offset + 1) in _BLANK
        return letter in _BLANK or (bool(self.flow_level) and letter in ",?[]{}")


def _events(text: str) -> Iterator[Any]:
    """Yield the events of a text from the fast parser, or else from `_GoParser`."""
    fast = getattr(yaml, "CSafeLoader", None)  # built on libyaml, if that is there
    passed = 0
    if fast is not None and (text.isascii() or not _SURROGATE.search(text)):
        parser = fast(text)
        try:
            while parser.check_event():
                yield parser.get_event()
                passed += 1
        except yaml.YAMLError as problem:
            message = str(getattr(problem, "problem", ""))
            if "escape" not in message and "unexpected ':'" not in message:
                raise
        else:
            return
        finally:
            parser.dispose()
    slow = _GoParser(text)
    while slow.check_event():
        event = slow.get_event()  # type: ignore[no-untyped-call]
        passed -= 1
        if passed < 0:
            yield event


@classes.define
class _Frame:
    """An unfinished mapping or list.

    Attributes:
        value: the value read so far.
        anchor: its name, if aliases may stand for it.
        line: the line on which it begins.
        key: the key whose value comes next.
        merging: the next value belongs to ``<<``.
        given: the keys of a mapping that were written there, not merged.
        size: the number of values that it has, with those inside of them.
    """

    value: Any
    path: Path
    anchor: str | None
    line: int
    key: str | None = None
    merging: bool = False
    seen_keys: set[str] = attrs.field(factory=set)
    size: int = 1


@classes.define
class _Builder:
    """Creates the value of one document from events, without recursion."""

    first_line: int = 1
    repeated: list[tuple[int, str]] | None = None
    exact: bool = False
    frames: list[_Frame] = attrs.field(factory=list)
    anchors: dict[str, tuple[Any, int]] = attrs.field(factory=dict)
    lines: dict[Path, int] = attrs.field(factory=dict)
    value: Any = None
    line: int = 0
    expanded: int = 0

    def document(self) -> Document:
        """Return the value of the document."""
        return Document(self.value, self.line or self.first_line, self.lines, self.expanded)

    def take(self, event: Any) -> None:
        """Process the next event of the YAML parser."""
        if isinstance(event, yaml.StreamStartEvent | yaml.StreamEndEvent):
            return
        line, column = event.start_mark.line + self.first_line, event.start_mark.column + 1
        self.line = self.line or line
        if isinstance(event, yaml.ScalarEvent):
            self._add_scalar(event, line)
        elif isinstance(event, yaml.AliasEvent):
            self._add_alias(event.anchor or "", line, column)
        elif isinstance(event, yaml.CollectionStartEvent):
            if len(self.frames) >= DEPTH_MAX:
                raise MalformedDocument(TOO_DEEP, line, column)
            empty: Any = {} if isinstance(event, yaml.MappingStartEvent) else []
            self.frames.append(_Frame(empty, self._path(), event.anchor, line))
        else:
            frame = self.frames.pop()
            if frame.anchor:
                self.anchors[frame.anchor] = (frame.value, frame.size)
            self._attach(frame.value, frame.size, frame.line)

    def _add_alias(self, anchor: str, line: int, column: int) -> None:
        if anchor not in self.anchors:
            # The name is not shown: it may be a password that begins with an asterisk.
            problem = "the alias names nothing before it: quote a value that begins with '*'"
            if any(frame.anchor == anchor for frame in self.frames):
                problem = "the alias contains itself"
            raise MalformedDocument(problem, line, column)
        value, size = self.anchors[anchor]
        self.expanded += size
        if self.expanded > VALUES_MAX:
            raise MalformedDocument(TOO_MANY_ALIASES, line, column)
        if self._expects_key():
            if isinstance(value, dict | list):
                raise MalformedDocument("a key is text: quote it", line)
            self._set_key(_key_of(value, False, line), line)
        else:
            self._attach(_copy(value, len(self.frames), line), size, line)

    def _path(self) -> Path:
        """Return the path of the next value."""
        if not self.frames:
            return ()
        frame = self.frames[-1]
        if isinstance(frame.value, list):
            return (*frame.path, len(frame.value))
        return (*frame.path, frame.key or "")

    def _expects_key(self) -> bool:
        frame = self.frames[-1] if self.frames else None
        return frame is not None and isinstance(frame.value, dict) and frame.key is None

    def _add_scalar(self, event: Any, line: int) -> None:
        plain = bool(event.implicit[0]) and not event.tag
        size = 1 + len(event.value) // _CHARACTERS_PER_VALUE
        if not self._expects_key():
            value = _scalar_value(event, plain, line, exact=self.exact)
            if event.anchor:
                self.anchors[event.anchor] = (value, size)
            self._attach(value, size, line)
            return
        if event.value == "<<" and (plain or event.tag == f"{_TAG}merge"):
            self.frames[-1].key, self.frames[-1].merging = "<<", True
            return
        if self.exact:
            plain = False  # Go would turn the key y into true
        key = _key_of(event.value if plain else _scalar_value(event, plain, line), plain, line)
        if event.anchor:
            self.anchors[event.anchor] = (key, size)
        self._set_key(joined(key) if _SURROGATE.search(key) else key, line)

    def _set_key(self, key: str, line: int) -> None:
        frame = self.frames[-1]
        if key in frame.seen_keys:
            if self.repeated is None:
                raise MalformedDocument(duplicate_key(key), line)
            self.repeated.append((line, key))
        frame.seen_keys.add(key)
        frame.key = key
        self.lines[(*frame.path, key)] = line

    def _attach(self, value: Any, size: int, line: int) -> None:
        """Add a value to its mapping or list, or set it as the root."""
        if not self.frames:
            self.value = value
            self.lines.setdefault((), line)
            return
        frame = self.frames[-1]
        frame.size += size
        if isinstance(frame.value, list):
            self.lines[(*frame.path, len(frame.value))] = line
            frame.value.append(value)
        elif frame.key is None:
            raise MalformedDocument("a key is text: quote it", line)
        elif frame.merging:
            parts = value if isinstance(value, list) else [value]
            if not all(isinstance(part, dict) for part in parts):
                raise MalformedDocument("<< takes a mapping, or a list of mappings", line)
            own = {key: frame.value[key] for key in frame.seen_keys} if self.exact else {}
            for part in reversed(parts):
                frame.value |= _copy(part, 0, line)  # also over keys above it, as in Go
            frame.value |= own
            frame.key, frame.merging = None, False
        else:
            frame.value[frame.key] = value
            frame.key = None


def _key_of(value: Any, plain: bool, line: int) -> str:
    """Return the key for the text of a plain scalar, or for the value of another."""
    if isinstance(value, str) and not plain:
        return value
    try:
        return key_text(value if plain else json.dumps(value))
    except ValueError as problem:
        raise MalformedDocument("a key is text, and this one is null: quote it", line) from problem


def _copy(value: Any, depth: int, line: int) -> Any:
    """Return a copy of a value for a place at some depth, which aliases of aliases add up."""
    if not isinstance(value, dict | list):
        return value
    if depth >= DEPTH_MAX:
        raise MalformedDocument(TOO_DEEP, line)
    if isinstance(value, dict):
        return {key: _copy(item, depth + 1, line) for key, item in value.items()}
    return [_copy(item, depth + 1, line) for item in value]


def _scalar_value(event: Any, plain: bool, line: int, *, exact: bool = False) -> Any:
    """Return the value of a scalar event."""
    text = joined(event.value) if _SURROGATE.search(event.value) else event.value
    tag = (event.tag or "").removeprefix(_TAG)
    try:
        if plain:
            return _exact_value(text) if exact else resolve_plain(text)
        if tag == "binary":
            digits = text.replace("\r", "").replace("\n", "")
            return base64.b64decode(digits, validate=True).decode("utf-8", "replace")
        return resolve_tagged(tag, text) if tag in _TYPES else text
    except Infinite:
        problem = "the value is not a number that JSON supports: quote it"
    except binascii.Error:
        problem = "!!binary wants base64"
    except ValueError as mismatch:
        problem = f"{mismatch}: change the tag or the value"
    raise MalformedDocument(problem, line, event.start_mark.column + 1)


def _exact_value(text: str) -> Any:
    """Return the value of a plain scalar as PyYAML reads it, but with all of JSON's numbers.

    Example:
        >>> [_exact_value(text) for text in ("y", "08", "1.0", "1e-3", "1:30", "2026-01-31")]
        ['y', '08', 1.0, 0.001, 90, '2026-01-31']
    """
    if _EXPONENT.fullmatch(text) and isfinite(float(text)):  # our writer does not quote 1e+999
        return float(text)
    loader: Any = yaml.SafeLoader("")
    tag = loader.resolve(yaml.ScalarNode, text, (True, False))  # the pair says: without quotes
    if tag.removeprefix(_TAG) not in {"int", "float", "bool", "null"}:
        return text
    try:
        return loader.construct_object(yaml.ScalarNode(tag, text))
    except ValueError:  # such as 0x_, which has no digits
        return text
