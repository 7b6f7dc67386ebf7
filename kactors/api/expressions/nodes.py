"""The syntax tree of expressions, with the results of the type check.

Source: github.com/google/cel-go ``common/ast``; github.com/google/cel-go ``cel/validator.go``;
kubernetes staging/src/k8s.io/apiserver/pkg/cel/library/regex.go.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any, Final

import attrs

from kactors.api.errors import MalformedDuration, MalformedTime
from kactors.api.expressions.errors import ExpressionError, Issue
from kactors.api.expressions.types import DYN, Type
from kactors.api.formats import MalformedPattern, compile_pattern
from kactors.api.times import parse_duration, parse_time


@attrs.define(eq=False, kw_only=True)
class Node:
    """Any part of an expression.

    Attributes:
        offset: the offset of the character that stands for it in errors.
        type: the type of its values; known after checking.
    """

    offset: int
    type: Type = DYN


@attrs.define(eq=False)
class Literal(Node):
    """A constant in an expression, such as ``1`` or ``"text"``."""

    value: Any


@attrs.define(eq=False)
class Ident(Node):
    """A variable, or the name of a type."""

    name: str


@attrs.define(eq=False)
class Select(Node):
    """A field access, or a test whether the field exists (``has``)."""

    operand: Node
    field: str
    test_only: bool = False


@attrs.define(eq=False)
class Call(Node):
    """A call of a function or an operator.

    Attributes:
        function: the name of the function; operators are written as ``_+_``.
        args: the arguments without the target.
        target: the target of a method.
        overloads: the possible overloads; known after checking.
    """

    function: str
    args: list[Node]
    target: Node | None = None
    overloads: tuple[str, ...] = ()

    @property
    def operands(self) -> list[Node]:
        """The target, if there is one, and the arguments."""
        return self.args if self.target is None else [self.target, *self.args]


@attrs.define(eq=False)
class CreateList(Node):
    """A list; ``optional`` contains the indices of optional items."""

    items: list[Node]
    optional: frozenset[int] = frozenset()


@attrs.define(eq=False)
class MapEntry:
    """An entry of a map (the key is a node) or of a structure (the key is a name)."""

    offset: int
    key: Any
    value: Node
    optional: bool = False


@attrs.define(eq=False)
class CreateMap(Node):
    """An expression that creates a map."""

    entries: list[MapEntry]


@attrs.define(eq=False)
class CreateStruct(Node):
    """A structure of a named type."""

    name: str
    entries: list[MapEntry]


@attrs.define(eq=False)
class Comprehension(Node):
    """A loop over a list or map, which a macro has created.

    Attributes:
        range: the iterated list or map.
        variable, variable2: names of the item, or of its key and value.
        accumulator: the name of the variable that the loop updates.
        start: the first value of the accumulator.
        condition: the condition under which the loop goes on.
        step: the next value of the accumulator.
    """

    range: Node
    variable: str
    variable2: str
    accumulator: str
    start: Node
    condition: Node
    step: Node
    result: Node

    @property
    def binds(self) -> bool:
        """True for ``cel.bind``, which only names a value and does not loop."""
        return (
            isinstance(self.range, CreateList)
            and not self.range.items
            and isinstance(self.condition, Literal)
            and self.condition.value is False
            and self.accumulator != "@result"
        )


def children(node: Node) -> Sequence[Node]:
    """Return the children of a node."""
    match node:
        case Select():
            return [node.operand]
        case Call():
            return node.operands
        case CreateList():
            return node.items
        case CreateMap():
            return [child for entry in node.entries for child in (entry.key, entry.value)]
        case CreateStruct():
            return [entry.value for entry in node.entries]
        case Comprehension():
            return [node.range, node.start, node.condition, node.step, node.result]
    return []


def copied(node: Node) -> Node:
    """Return a copy of a node and all its children, for macros that use it twice."""
    match node:
        case Select():
            return attrs.evolve(node, operand=copied(node.operand))
        case Call():
            target = None if node.target is None else copied(node.target)
            return attrs.evolve(node, target=target, args=[copied(arg) for arg in node.args])
        case CreateList():
            return attrs.evolve(node, items=[copied(item) for item in node.items])
        case CreateMap():
            entries = [
                attrs.evolve(entry, key=copied(entry.key), value=copied(entry.value))
                for entry in node.entries
            ]
            return attrs.evolve(node, entries=entries)
        case CreateStruct():
            entries = [attrs.evolve(entry, value=copied(entry.value)) for entry in node.entries]
            return attrs.evolve(node, entries=entries)
        case Comprehension():
            return attrs.evolve(
                node,
                range=copied(node.range),
                start=copied(node.start),
                condition=copied(node.condition),
                step=copied(node.step),
                result=copied(node.result),
            )
    return attrs.evolve(node)


def names_in(root: Node) -> list[str]:
    """Return the names of all variables in an expression, including those that it defines."""
    names: dict[str, None] = {}
    waiting = [root]
    while waiting:
        node = waiting.pop()
        if isinstance(node, Ident):
            names[node.name] = None
        waiting.extend(children(node))
    return list(names)


# Constant parts of expressions: they have one value, which costs nothing.
#
# Source: github.com/google/cel-go ``interpreter/decorators.go``, `decOptimize`.
_CONVERSIONS: Final = frozenset(
    {"bool", "bytes", "double", "duration", "dyn", "int", "string", "timestamp", "type", "uint"}
)


@attrs.frozen(eq=False)
class Constant:
    """The value of a constant expression."""

    value: Any


def constant_of(node: Node, functions: Mapping[str, Callable[..., Any]]) -> Constant | None:
    """Return the value of a constant node; None if it is not constant.

    Args:
        node: the node of a syntax tree.
        functions: all functions by name, of which type conversions are evaluated.
    """
    match node:
        case Literal():
            return Constant(node.value)
        case CreateList() if not node.optional:
            items = [constant_of(item, functions) for item in node.items]
            known = [item.value for item in items if item is not None]
            return Constant(known) if len(known) == len(items) else None
        case CreateMap() if not any(entry.optional for entry in node.entries):
            mapping = {}
            for entry in node.entries:
                key, value = (constant_of(part, functions) for part in (entry.key, entry.value))
                if key is None or value is None or isinstance(key.value, list | dict):
                    return None
                mapping[key.value] = value.value
            return Constant(mapping)
        case Call(target=None, args=[argument]) if node.function in _CONVERSIONS:
            constant = constant_of(argument, functions)
            try:
                return (
                    None if constant is None else Constant(functions[node.function](constant.value))
                )
            except ExpressionError, TypeError, ValueError, ArithmeticError, AttributeError:
                return None  # the evaluation has the error
    return None


_READ: Final[Mapping[str, Callable[[str], Any]]] = {
    "duration": parse_duration,
    "timestamp": parse_time,
    "matches": compile_pattern,
}


def _calls_with_text(root: Node) -> Iterator[tuple[Call, Literal]]:
    """Yield the calls whose first argument is a string literal."""
    waiting = [root]
    while waiting:
        node = waiting.pop()
        if isinstance(node, Call) and node.args:
            first = node.args[0]
            if isinstance(first, Literal) and isinstance(first.value, str):
                yield node, first
        waiting.extend(children(node))


def literal_issues(root: Node) -> list[Issue]:
    """Return the string literals that are invalid as a duration, time or pattern."""
    issues = []
    for call, text in _calls_with_text(root):
        read = _READ.get(call.function)
        try:
            if read is not None:
                read(text.value)
        except MalformedDuration, MalformedTime, MalformedPattern:
            issues.append(Issue(text.offset, f"invalid {call.function} argument"))
    return issues


def pattern_fault(root: Node) -> str:
    """Return the error in a literal pattern; empty if all are valid."""
    for call, text in _calls_with_text(root):
        if call.function in {"find", "findAll"} and call.target is not None:
            try:
                compile_pattern(text.value)
            except MalformedPattern as problem:
                return str(problem)
    return ""
