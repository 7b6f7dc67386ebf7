"""The syntax tree of a template, and the parser that builds it."""

from collections.abc import Container
from typing import Final, NoReturn

import attrs

from kactors.bench.errors import BrokenTemplate
from kactors.bench.workloads.go_template.tokens import Token, constant_of, tokenize

_WORDS: Final = {"true": True, "false": False, "nil": None}


@attrs.frozen
class Constant:
    """A number, a string, a boolean or ``nil``."""

    value: object


@attrs.frozen
class Lookup:
    """A chain of fields, such as ``.a.b``, ``$x.a`` or ``(index . 1).a``.

    Attributes:
        base: ``.``, the name of a variable, or a pipeline in parentheses.
    """

    base: "str | Pipeline"
    fields: tuple[str, ...]


@attrs.frozen
class Call:
    """A call of a function."""

    name: str
    arguments: tuple["Constant | Lookup | Call", ...] = ()


Operand = Constant | Lookup | Call


@attrs.frozen
class Pipeline:
    """Commands, each of which passes its result to the next one as the last argument.

    Attributes:
        variables: the variables that receive the result.
        declares: whether they are new (``:=``).
    """

    line: int
    commands: tuple[Operand, ...]
    variables: tuple[str, ...] = ()
    declares: bool = False


@attrs.frozen
class Branch:
    """An ``if``, ``with`` or ``range``, with the nodes before and after its ``else``."""

    keyword: str
    pipeline: Pipeline
    body: tuple["Node", ...]
    otherwise: tuple["Node", ...]


@attrs.frozen
class Include:
    """A ``template`` action, or the place of a ``block``."""

    line: int
    name: str
    pipeline: Pipeline | None


@attrs.frozen
class Jump:
    """A ``break`` or ``continue``."""

    keyword: str


Node = str | Pipeline | Branch | Include | Jump


@attrs.frozen(eq=False)
class Tree:
    """A parsed template, with the named templates that it defines."""

    nodes: tuple[Node, ...]
    defined: dict[str, tuple[Node, ...]]


def parse(source: str, functions: Container[str]) -> Tree:
    """Parse a template that may call these functions.

    Raises:
        BrokenTemplate: the syntax is wrong, or a function or variable is unknown.
    """
    parser = _Parser(source, functions)
    try:
        return Tree(parser.nodes_until("eof")[0], parser.defined)
    except RecursionError:
        raise BrokenTemplate("the template is nested too deeply: simplify it") from None


class _Parser:
    def __init__(self, source: str, functions: Container[str]) -> None:
        self.defined: dict[str, tuple[Node, ...]] = {}
        self._tokens = list(tokenize(source))[::-1]
        self._functions = functions
        self._variables = ["$"]
        self._ranges = 0

    @property
    def _next(self) -> Token:
        return self._tokens[-1]

    def _accept(self, *texts: str) -> str:
        """Consume the next token of an action if it has one of these texts, and return that."""
        return self._tokens.pop().text if self._next.text in texts else ""

    def _expect(self, kind: str) -> Token:
        if self._next.kind != kind:
            self._fail(f"{kind} was expected, not {self._next.text}")
        return self._tokens.pop()

    def _fail(self, problem: str) -> NoReturn:
        raise BrokenTemplate(problem, self._next.line)

    # -- actions ---------------------------------------------------------------------------

    def nodes_until(self, *ends: str) -> tuple[tuple[Node, ...], str]:
        """Return the nodes up to ``end``, ``else`` or ``eof``, and which of these it was."""
        nodes: list[Node] = []
        while self._next.kind != "eof":
            token = self._tokens.pop()
            if token.kind == "text":
                nodes.append(token.text)
            elif end := self._accept("end", "else"):
                if end not in ends:
                    self._fail(f"this {end} belongs to no if, with or range: remove it")
                return tuple(nodes), end
            elif self._accept("define"):
                if "eof" not in ends:
                    self._fail("define is only allowed at the top level: move it there")
                self._define(str(constant_of(self._expect("string"))))
            else:
                nodes.append(self._action())
        if "eof" not in ends:
            self._fail("the template ends inside an if, with, range or define: add {{end}}")
        return tuple(nodes), "eof"

    def _action(self) -> Node:
        if keyword := self._accept("if", "with", "range"):
            return self._branch(keyword)
        if keyword := self._accept("template", "block"):
            token = self._expect("string")
            name = str(constant_of(token))
            pipeline = None if self._next.kind == "}}" else self._pipeline()
            if keyword == "block":
                self._define(name)
            else:
                self._expect("}}")
            return Include(token.line, name, pipeline)
        node: Node
        if keyword := self._accept("break", "continue"):
            if not self._ranges:
                self._fail(f"{keyword} is only allowed inside a range")
            node = Jump(keyword)
        else:
            node = self._pipeline()
        self._expect("}}")
        return node

    def _branch(self, keyword: str) -> Branch:
        known = len(self._variables)
        pipeline = self._pipeline(variables_max=2 if keyword == "range" else 1)
        self._expect("}}")
        self._ranges += keyword == "range"
        body, end = self.nodes_until("end", "else")
        self._ranges -= keyword == "range"
        otherwise: tuple[Node, ...] = ()
        if end == "else" and keyword != "range" and self._accept(keyword):
            otherwise = (self._branch(keyword),)  # it shares our {{end}}
        else:
            self._expect("}}")
            if end == "else":
                otherwise = self.nodes_until("end")[0]
                self._expect("}}")
        del self._variables[known:]
        return Branch(keyword, pipeline, body, otherwise)

    def _define(self, name: str) -> None:
        self._expect("}}")
        outer = self._variables, self._ranges
        self._variables, self._ranges = ["$"], 0
        body = self.nodes_until("end")[0]
        if _is_blank(self.defined.get(name, ())):
            self.defined[name] = body
        elif not _is_blank(body):
            self._fail(f"the template {name!r} is defined twice: rename one")
        self._expect("}}")
        self._variables, self._ranges = outer

    # -- pipelines -------------------------------------------------------------------------

    def _pipeline(self, variables_max: int = 1) -> Pipeline:
        line = self._next.line
        variables: list[str] = []
        declares = False
        if self._next.kind == "variable" and self._tokens[-2].kind in {":=", "=", ","}:
            variables.append(self._tokens.pop().text)
            if variables_max > 1 and self._accept(","):
                variables.append(self._expect("variable").text)
            declares = not self._accept("=") and bool(self._expect(":="))
            if declares:
                self._variables += variables
            for name in variables:
                self._check_variable(name)
        commands = [self._command()]
        while self._accept("|") and self._next.kind not in {"}}", ")"}:
            commands.append(self._command())
            if not isinstance(commands[-1], Call):
                self._fail("only a function can follow |")
        return Pipeline(line, tuple(commands), tuple(variables), declares)

    def _command(self) -> Operand:
        first, arguments = self._operand(), []
        while self._next.kind not in {"|", "}}", ")"}:
            if not self._next.spaced:
                self._fail(f"{self._next.text} was not expected here")
            arguments.append(self._operand())
        if isinstance(first, Call):
            return Call(first.name, tuple(arguments))
        if arguments:
            self._fail("only a function takes arguments: write its name first")
        if isinstance(first, Constant) and first.value is None:
            self._fail("nil is not a command")
        return first

    def _operand(self) -> Operand:
        token = self._next
        if token.kind == "field":
            return Lookup(".", (self._tokens.pop().text[1:], *self._fields()))
        if token.kind in {"string", "character", "number"}:
            return Constant(constant_of(self._tokens.pop()))
        if token.kind == "variable":
            self._check_variable(token.text)
            return Lookup(self._tokens.pop().text, self._fields())
        if self._accept("."):
            return Lookup(".", ())
        if self._accept("("):
            inner = self._pipeline()
            self._expect(")")
            return Lookup(inner, self._fields())
        if token.kind != "word":
            self._fail(f"a value was expected, not {token.text}")
        if token.text not in _WORDS and token.text not in self._functions:
            self._fail(f"the function {token.text} is not defined")
        self._tokens.pop()
        return Constant(_WORDS[token.text]) if token.text in _WORDS else Call(token.text)

    def _fields(self) -> tuple[str, ...]:
        names = []
        while self._next.kind == "field" and not self._next.spaced:
            names.append(self._tokens.pop().text[1:])
        return tuple(names)

    def _check_variable(self, name: str) -> None:
        if name not in self._variables:
            self._fail(f"the variable {name} is not defined: declare it with :=")


def _is_blank(nodes: tuple[Node, ...]) -> bool:
    return all(isinstance(node, str) and not node.strip() for node in nodes)
