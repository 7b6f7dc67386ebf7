"""Splits a template into text and actions, and the actions into tokens."""

import re
from collections.abc import Iterator
from typing import Final, NamedTuple

from kactors.bench.errors import BrokenTemplate

_SPACE: Final = " \t\r\n"
_OPEN: Final = re.compile(r"\{\{(-[ \t\r\n])?")
_COMMENT: Final = re.compile(r"/\*.*?\*/", re.DOTALL)
_CLOSE: Final = re.compile(r"([ \t\r\n]-)?\}\}")
_TOKEN: Final = re.compile(
    r"""(?P<space>[ \t\r\n])
      | (?P<string>"(?:[^"\\\n]|\\.)*"|`[^`]*`)
      | (?P<character>'(?:[^'\\\n]|\\.)*')
      | (?P<number>[+-]?(?:[0-9]|\.[0-9])(?:[eEpP][+-]|[\w.])*)
      | (?P<variable>\$\w*)
      | (?P<field>\.\w+)
      | (?P<word>\w+)
      | (?P<symbol>:=|[=|(),.])""",
    re.VERBOSE,
)
_ESCAPE: Final = re.compile(
    rb"""\\(?:[abfnrtv\\'"]|[0-3][0-7]{2}|x[\da-fA-F]{2}|(u[\da-fA-F]{4}|U[\da-fA-F]{8})|)"""
)


class Token(NamedTuple):
    """A word or symbol of a template.

    Attributes:
        kind: ``text``, ``{{``, ``}}``, a symbol such as ``|``, ``string``, ``character``,
            ``number``, ``variable``, ``field``, ``word``, or ``eof`` after the last token.
        spaced: whether white space precedes it, which tells ``$a .b`` from ``$a.b``.
    """

    kind: str
    text: str
    line: int
    spaced: bool = False


def tokenize(source: str) -> Iterator[Token]:
    """Yield the tokens of a template, without comments and trimmed white space.

    Raises:
        BrokenTemplate: an action or comment is not closed, or has an unknown character.
    """
    position, line, trim = 0, 1, False
    while True:
        opening = _OPEN.search(source, position)
        text = source[position : opening.start() if opening else None]
        text = text.lstrip(_SPACE) if trim else text
        text = text.rstrip(_SPACE) if opening and opening[1] else text
        if text:
            yield Token("text", text, line)
        if opening is None:
            yield Token("eof", "the end of the template", line)
            return
        line += source.count("\n", position, opening.end())
        if source.startswith("/*", opening.end()):
            comment = _COMMENT.match(source, opening.end())
            closing = comment and _CLOSE.match(source, comment.end())
            if not closing:
                raise BrokenTemplate("a comment is not closed: end it with */}}", line)
        else:
            tokens, closing = _action(source, opening.end(), line)
            yield from tokens
        position, trim = closing.end(), bool(closing[1])
        line += source.count("\n", opening.end(), position)


def _action(source: str, position: int, line: int) -> tuple[list[Token], re.Match[str]]:
    """Return the tokens of the action that begins at a position, and its closing braces."""
    tokens, spaced = [Token("{{", "{{", line)], False
    while (closing := _CLOSE.match(source, position)) is None:
        match = _TOKEN.match(source, position)
        if match is None:
            if position == len(source):
                raise BrokenTemplate("an action is not closed: end it with }}", tokens[0].line)
            raise BrokenTemplate(f"an action has an unexpected {source[position]!r}", line)
        kind = match[0] if match.lastgroup == "symbol" else str(match.lastgroup)
        if kind != "space":
            tokens.append(Token(kind, match[0], line, spaced))
        position, spaced = match.end(), kind == "space"
        line += match[0].count("\n")
    return [*tokens, Token("}}", "}}", line)], closing


def constant_of(token: Token) -> str | int | float:
    """Return the value of a string, a character or a number.

    Raises:
        BrokenTemplate: Go does not allow this spelling.
    """
    try:
        if token.kind == "number":
            return _number(token.text)
        if token.text.startswith("`"):
            return token.text[1:-1].replace("\r", "")
        data = _ESCAPE.sub(_unescape, token.text[1:-1].encode())
        if token.kind == "string":
            return data.decode(errors="replace")
        return ord(data if len(data) == 1 else data.decode())
    except ValueError, TypeError, OverflowError:
        raise BrokenTemplate(f"{token.text} is not a valid {token.kind}", token.line) from None


def _unescape(match: re.Match[bytes]) -> bytes:
    """Return the bytes of an escape. Raises `ValueError` for an unknown one or a surrogate."""
    if len(match[0]) == 1:
        raise ValueError(match[0])
    return match[0].decode("unicode_escape").encode("utf-8" if match[1] else "latin-1")


def _number(text: str) -> int | float:
    digits = text.lstrip("+-").lower()
    if digits.startswith("0x"):
        if "p" in digits:
            return float.fromhex(text)
    elif "." in digits or "e" in digits:
        return float(text)
    is_octal = digits[0] == "0" and digits[1:2] not in {"x", "b", "o"}
    number = int(text, 8 if is_octal else 0)
    if not -(2**63) <= number < 2**63:
        raise OverflowError(text)
    return number
