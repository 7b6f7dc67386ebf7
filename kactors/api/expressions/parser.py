"""Parser of the Common Expression Language.

Source: github.com/google/cel-go ``parser/parser.go`` and ``parser/gen/CEL.g4``.
"""

import math
import re
from collections.abc import Iterator, Sequence
from typing import Any, Final, NamedTuple

from kactors.api.expressions.errors import CompilationError, Issue
from kactors.api.expressions.macros import MACROS, Macro
from kactors.api.expressions.nodes import (
    Call,
    CreateList,
    CreateMap,
    CreateStruct,
    Ident,
    Literal,
    MapEntry,
    Node,
    Select,
)
from kactors.api.expressions.values import UInt

# Words of the Common Expression Language.
#
# Source: github.com/google/cel-go ``parser/gen/CEL.g4`` and ``parser/unescape.go``.


INT_MAX: Final = 2**63 - 1
_UINT_MAX: Final = 2**64 - 1
RESERVED: Final = frozenset(
    {"as", "break", "const", "continue", "else", "for", "function", "if", "import", "let", "loop",
     "package", "namespace", "return", "var", "void", "while"}
)  # fmt: skip
"""Words that name nothing but fields."""


_TOKEN: Final = re.compile(
    r"""(?P<blank>[\t \r\n\f]+|//[^\n]*)
    |(?P<text>[bB]?(?:\"{3}(?:\\.|[^\\])*?\"{3}|'{3}(?:\\.|[^\\])*?'{3}
        |'(?:\\[^\n\r]|[^'\\\n\r])*'|\"(?:\\[^\n\r]|[^\"\\\n\r])*\"))
    |(?P<float>\d+\.\d+(?:[eE][+-]?\d+)?|\d+[eE][+-]?\d+|\.\d+(?:[eE][+-]?\d+)?)
    |(?P<int>0x[0-9a-fA-F]+[uU]?|\d+[uU]?)
    |(?P<word>[A-Za-z_][A-Za-z0-9_]*)
    |(?P<sign>&&|\|\||[=!<>]=|[-+*/%!<>?:.,()\[\]{}])""",
    re.VERBOSE | re.DOTALL | re.ASCII,
)
_RAW: Final = re.compile(
    r"""[bB]?[rR](?:\"{3}.*?\"{3}|'{3}.*?'{3}|'[^'\n\r]*'|\"[^\"\n\r]*\")""", re.DOTALL
)
_ESCAPE: Final = re.compile(
    r"\\(?:([abfnrtv\\?\"'`])|[xX]([0-9a-fA-F]{2})|u([0-9a-fA-F]{4})|U([0-9a-fA-F]{8})|([0-3][0-7]{2})|(.?))",
    re.DOTALL,
)
_LETTERS: Final = dict(zip("abfnrtv", "\a\b\f\n\r\t\v", strict=True))
_CONSTANTS: Final = {"true": True, "false": False, "null": None}


class Token(NamedTuple):
    """A token of an expression.

    Attributes:
        kind: ``value`` (a constant), ``word``, ``sign`` or ``end``.
        text: the text as it is written.
        offset: the offset of its first character.
        value: the value of a constant.
    """

    kind: str
    text: str
    offset: int
    value: Any = None


def tokens_of(source: str) -> list[Token]:
    """Return the tokens of an expression, including an end token.

    Raises:
        CompilationError: a character belongs to no token, or a constant is malformed.
    """
    tokens: list[Token] = []
    offset = 0
    while offset < len(source):
        match = _RAW.match(source, offset) or _TOKEN.match(source, offset)
        if match is None:
            raise _syntax_error(source, offset, f"token recognition error at: '{source[offset]}'")
        kind, text = match.lastgroup or "text", match.group()
        if kind != "blank":
            tokens.append(_make_token(source, kind, text, offset))
        offset = match.end()
    tokens.append(Token("end", "<EOF>", len(source)))
    return tokens


def _syntax_error(source: str, offset: int, why: str) -> CompilationError:
    return CompilationError(source, [Issue(offset, f"Syntax error: {why}")])


def _make_token(source: str, kind: str, text: str, offset: int) -> Token:
    if kind == "word":
        if text in _CONSTANTS:
            return Token("value", text, offset, _CONSTANTS[text])
        return Token("sign" if text == "in" else "word", text, offset)
    if kind == "sign":
        return Token(kind, text, offset)
    if kind == "float":
        if math.isinf(float(text)):
            raise CompilationError(source, [Issue(offset, "invalid double literal")])
        return Token("value", text, offset, float(text))
    if kind == "text":
        return Token("value", text, offset, _unquote(source, text, offset))
    digits = text.rstrip("uU")
    # Python refuses to convert thousands of digits, and 21 are out of range already.
    number = int(digits, 16) if digits[:2] == "0x" else int(digits.lstrip("0")[:21] or 0)
    if digits != text:
        if number > _UINT_MAX:
            raise CompilationError(source, [Issue(offset, "invalid uint literal")])
        return Token("value", text, offset, UInt(number))
    if number > INT_MAX + 1:  # one more is allowed behind a minus, which the parser sees
        raise CompilationError(source, [Issue(offset, "invalid int literal")])
    return Token("value", text, offset, number)


def _unquote(source: str, text: str, offset: int) -> str | bytes:
    start = min(at for at in (text.find("'"), text.find('"')) if at >= 0)
    prefix = text[:start].lower()
    quote = 3 if text[start : start + 3] in {"'''", '"""'} and len(text) >= start + 6 else 1
    inside = text[start + quote : -quote].replace("\r\n", "\n").replace("\r", "\n")
    if "b" not in prefix:
        return inside if "r" in prefix else _ESCAPE.sub(_letter(source, offset), inside)
    if "r" in prefix:
        return inside.encode(errors="replace")
    parts, last = [], 0
    for match in _ESCAPE.finditer(inside):
        parts.append(inside[last : match.start()].encode(errors="replace"))
        if match[3] or match[4]:
            raise CompilationError(source, [Issue(offset, "unable to unescape string")])
        parts.append(bytes([ord(_letter(source, offset)(match))]))
        last = match.end()
    return b"".join((*parts, inside[last:].encode(errors="replace")))


def _letter(source: str, offset: int) -> Any:
    """Return the character for an escape sequence."""

    def letter(match: re.Match[str]) -> str:
        """Return the character for an escape sequence."""
        plain, *numbers, octal, _ = match.groups()
        if plain:
            return _LETTERS.get(plain, plain)
        code = int(octal, 8) if octal else int(next(filter(None, numbers), "0"), 16)
        if not (octal or any(numbers)) or code > 0x10FFFF or 0xD800 <= code < 0xE000:
            raise _syntax_error(source, offset, f"token recognition error at: '{match.group()}'")
        return chr(code)

    return letter


_DEPTH_MAX: Final = 250
_RELATIONS: Final = frozenset({"<", "<=", ">=", ">", "==", "!=", "in"})
_CLOSING: Final = {"(": ")", "[": "]", "{": "}"}


#: The tokens that may begin an operand, as ANTLR lists them.
_OPERAND: Final = (
    "{'[', '{', '(', '.', '-', '!', 'true', 'false', 'null', NUM_FLOAT, NUM_INT, NUM_UINT, STRING, "
    "BYTES, IDENTIFIER}"
)


def parse(source: str, *, binds: bool = True) -> Node:
    """Return the syntax tree of an expression, with its macros expanded.

    Args:
        binds: whether ``cel.bind`` is known.

    Raises:
        CompilationError: the syntax is wrong.
    """
    try:
        return _Parser(source, binds=binds).whole()
    except RecursionError:
        why = f"expression recursion limit exceeded: {_DEPTH_MAX}"
        raise CompilationError(source, [Issue(0, why)]) from None


class _Parser:
    def __init__(self, source: str, *, binds: bool) -> None:
        self._source = source
        self._binds = binds
        self._tokens = tokens_of(source)
        self._at = 0
        self._depth = 0

    # -- words ----------------------------------------------------------------------------------

    @property
    def _next_token(self) -> Token:
        return self._tokens[self._at]

    def _take_token(self) -> Token:
        token = self._tokens[self._at]
        self._at += 1
        return token

    def _next_is(self, *texts: str) -> bool:
        token = self._tokens[self._at]
        return token.kind == "sign" and token.text in texts

    def _accept(self, text: str) -> bool:
        if self._next_is(text):
            self._at += 1
            return True
        return False

    def _expect(self, text: str) -> Token:
        if not self._next_is(text):
            raise self._unexpected_token_error(f"'{text}'")
        return self._take_token()

    def _take_name(self) -> str:
        if self._next_token.kind != "word":
            raise self._unexpected_token_error("IDENTIFIER")
        return self._take_token().text

    def _unexpected_token_error(self, wanted: str) -> CompilationError:
        token = self._next_token
        return self._error_at(
            token, f"Syntax error: mismatched input '{token.text}' expecting {wanted}"
        )

    def _error_at(self, position: Token | int, why: str) -> CompilationError:
        offset = position if isinstance(position, int) else position.offset
        return CompilationError(self._source, [Issue(offset, why)])

    # -- operators ------------------------------------------------------------------------------

    def whole(self) -> Node:
        """Parse the whole source as one expression."""
        node = self._parse_expression()
        if self._next_token.kind != "end":
            raise self._unexpected_token_error("<EOF>")
        return node

    def _parse_expression(self) -> Node:
        self._depth += 1
        if self._depth > _DEPTH_MAX:
            raise self._error_at(0, f"expression recursion limit exceeded: {_DEPTH_MAX}")
        node = self._logical("||")
        if self._next_is("?"):
            sign = self._take_token()
            yes = self._logical("||")
            self._expect(":")
            node = Call("_?_:_", [node, yes, self._parse_expression()], offset=sign.offset)
        self._depth -= 1
        return node

    def _logical(self, sign: str) -> Node:
        """Parse terms joined by ``||`` or ``&&`` to a balanced tree."""
        below = self._parse_relation if sign == "&&" else lambda: self._logical("&&")
        terms, places = [below()], []
        while self._next_is(sign):
            places.append(self._take_token().offset)
            terms.append(below())
        return _balanced_tree(f"_{sign}_", terms, places)

    def _parse_relation(self) -> Node:
        node = self._parse_sum()
        while self._next_is(*_RELATIONS):
            sign = self._take_token()
            name = "@in" if sign.text == "in" else f"_{sign.text}_"
            node = Call(name, [node, self._parse_sum()], offset=sign.offset)
        return node

    def _parse_sum(self) -> Node:
        node = self._parse_product()
        while self._next_is("+", "-"):
            sign = self._take_token()
            node = Call(f"_{sign.text}_", [node, self._parse_product()], offset=sign.offset)
        return node

    def _parse_product(self) -> Node:
        node = self._parse_unary()
        while self._next_is("*", "/", "%"):
            sign = self._take_token()
            node = Call(f"_{sign.text}_", [node, self._parse_unary()], offset=sign.offset)
        return node

    def _parse_unary(self) -> Node:
        if not self._next_is("!", "-"):
            return self._parse_member(self._parse_primary())
        sign, count = self._take_token(), 1
        while self._next_is(sign.text):
            self._take_token()
            count += 1
        token = self._next_token
        if sign.text == "-" and token.kind == "value" and type(token.value) in {int, float}:
            self._take_token()
            negative = Literal(-token.value, offset=sign.offset)
            node, count = self._parse_member(negative), count - 1
        else:
            node = self._parse_member(self._parse_primary())
        name = f"{sign.text}_"
        return Call(name, [node], offset=sign.offset) if count % 2 else node

    # -- values ---------------------------------------------------------------------------------

    def _parse_member(self, node: Node) -> Node:
        while self._next_is(".", "["):
            sign = self._take_token()
            optional = self._accept("?")
            if sign.text == "[":
                index = self._parse_expression()
                self._expect("]")
                name = "_[?_]" if optional else "_[_]"
                node = Call(name, [node, index], offset=sign.offset)
                continue
            offset = self._next_token.offset
            if self._next_token.kind != "word":
                raise self._error_at(offset, "Syntax error: no viable alternative at input '.'")
            name = self._take_token().text
            if optional:
                field = Literal(name, offset=offset)
                node = Call("_?._", [node, field], offset=sign.offset)
            elif self._next_is("("):
                node = self._parse_call(name, node)
            else:
                node = Select(node, name, offset=sign.offset)
        return node

    def _parse_call(self, name: str, target: Node | None) -> Node:
        sign = self._expect("(")
        args = [] if self._next_is(")") else [self._parse_expression()]
        while args and self._accept(","):
            args.append(self._parse_expression())
        self._expect(")")
        bound = isinstance(target, Ident) and self._binds and f"{target.name}.{name}"
        if bound and (macro := MACROS.get((bound, len(args)))):
            return self._expand_macro(macro, sign, None, args)
        key = (f".{name}" if target is not None else name, len(args))
        if macro := MACROS.get(key):
            return self._expand_macro(macro, sign, target, args)
        return Call(name, args, target, offset=sign.offset)

    def _expand_macro(
        self, macro: Macro, sign: Token, target: Node | None, args: list[Node]
    ) -> Node:
        expansion = macro(sign.offset, target, args)
        if isinstance(expansion, Issue):
            raise CompilationError(self._source, [expansion])
        return expansion

    def _parse_primary(self) -> Node:
        token = self._next_token
        if token.kind == "value":
            self._take_token()
            if type(token.value) is int and token.value > INT_MAX:
                raise self._error_at(token, "invalid int literal")
            return Literal(token.value, offset=token.offset)
        if self._accept("("):
            node = self._parse_expression()
            self._expect(")")
            return node
        if self._next_is("["):
            return self._parse_list()
        if self._next_is("{"):
            return self._parse_map()
        leading = "." if self._accept(".") else ""
        if self._next_token.kind != "word":
            raise self._unexpected_token_error("IDENTIFIER" if leading else _OPERAND)
        return self._named(leading)

    def _named(self, leading: str) -> Node:
        """Parse a variable, a function call or a structure."""
        ahead = 1
        while self._tokens[self._at + ahead].text == "." and (
            self._tokens[self._at + ahead + 1].kind == "word"
        ):
            ahead += 2
        brace = self._tokens[self._at + ahead]
        if brace.kind == "sign" and brace.text == "{":
            name = "".join(token.text for token in self._tokens[self._at : self._at + ahead])
            self._at += ahead
            return self._structure(name)
        token = self._take_token()
        if token.text in RESERVED:
            raise self._error_at(token, f"reserved identifier: {token.text}")
        if self._next_is("("):
            return self._parse_call(token.text, None)
        return Ident(leading + token.text, offset=token.offset)

    def _items(self, closing: str) -> Iterator[None]:
        """Yield before each comma-separated item, up to the closing bracket.

        Raises:
            CompilationError: the closing sign is missing.
        """
        comma, has_items = self._accept(","), False
        while not self._next_is(closing) and (self._begins_value() if has_items else not comma):
            yield
            has_items, comma = True, self._accept(",")
            if not comma:
                break
        if self._accept(closing):
            return
        if not comma:
            raise self._unexpected_token_error(f"{{'{closing}', ','}}")
        if self._ends_value():
            why = f"Syntax error: missing '{closing}' at '{self._next_token.text}'"
            raise self._error_at(self._next_token, why)
        raise self._unexpected_token_error(f"'{closing}'")

    def _begins_value(self) -> bool:
        return self._next_token.kind in {"value", "word"} or self._next_is(*"[{(.-!?")

    def _ends_value(self) -> bool:
        """Return whether the next token can follow a complete value."""
        if self._next_is("+", "*", "/", "%", "&&", "||", *_RELATIONS):
            return True
        opened: list[str] = []
        for token in self._tokens[: self._at]:
            if token.kind == "sign" and token.text in _CLOSING:
                opened.append(_CLOSING[token.text])
            elif token.kind == "sign" and token.text in _CLOSING.values():
                opened.pop()
        return self._next_is(opened[-2]) if len(opened) > 1 else self._next_token.kind == "end"

    def _parse_list(self) -> Node:
        sign = self._take_token()
        items: list[Node] = []
        optional = set()
        for _ in self._items("]"):
            if self._accept("?"):
                optional.add(len(items))
            items.append(self._parse_expression())
        return CreateList(items, frozenset(optional), offset=sign.offset)

    def _parse_map(self) -> Node:
        sign = self._take_token()
        entries: list[MapEntry] = []
        for _ in self._items("}"):
            optional = self._accept("?")
            key = self._parse_expression()
            colon = self._expect(":")
            entries.append(MapEntry(colon.offset, key, self._parse_expression(), optional))
        return CreateMap(entries, offset=sign.offset)

    def _structure(self, name: str) -> Node:
        """Parse the construction of a struct."""
        sign = self._take_token()
        entries: list[MapEntry] = []
        for _ in self._items("}"):
            optional = self._accept("?")
            field = self._take_name()
            colon = self._expect(":")
            entries.append(MapEntry(colon.offset, field, self._parse_expression(), optional))
        return CreateStruct(name, entries, offset=sign.offset)


def _balanced_tree(function: str, terms: Sequence[Node], places: Sequence[int]) -> Node:
    if not places:
        return terms[0]
    middle = len(places) // 2
    left = _balanced_tree(function, terms[: middle + 1], places[:middle])
    right = _balanced_tree(function, terms[middle + 1 :], places[middle + 1 :])
    return Call(function, [left, right], offset=places[middle])
