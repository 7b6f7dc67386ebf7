"""Macros: calls that the parser replaces by loops, bindings and presence tests.

Source: github.com/google/cel-go ``parser/macro.go``, ``cel/library.go``, ``ext/comprehensions.go``
and ``ext/bindings.go``.
"""

from collections.abc import Callable, Mapping
from typing import Any, Final, TypeAlias

from kactors.api.expressions.errors import Issue
from kactors.api.expressions.nodes import (
    Call,
    Comprehension,
    CreateList,
    CreateMap,
    Ident,
    Literal,
    Node,
    Select,
    copied,
)

RESULT: Final = "@result"
"""The accumulator of loops that macros make."""
Macro: TypeAlias = Callable[[int, Node | None, list[Node]], Node | Issue]
"""Makes a node of a call: of its place, its target and its arguments."""


class _Maker:
    """Creates nodes at the source position of a macro."""

    def __init__(self, offset: int) -> None:
        self._offset = offset

    def call(self, function: str, *args: Node) -> Node:
        return Call(function, list(args), offset=self._offset)

    def method(self, target: Node, function: str) -> Node:
        return Call(function, [], target, offset=self._offset)

    def literal(self, value: Any) -> Node:
        return Literal(value, offset=self._offset)

    def ident(self, name: str) -> Node:
        return Ident(name, offset=self._offset)

    @property
    def result(self) -> Node:
        """Return a reference to the accumulator."""
        return self.ident(RESULT)

    def list(self, *items: Node) -> Node:
        return CreateList(list(items), offset=self._offset)

    def loop(
        self,
        over: Node,
        names: tuple[str, str],
        start: Node,
        condition: Node,
        step: Node,
        result: Node | None = None,
        accumulator: str = RESULT,
    ) -> Node:
        result = result or self.result
        return Comprehension(
            over, *names, accumulator, start, condition, step, result, offset=self._offset
        )


def _names(args: list[Node], count: int, why: str) -> tuple[str, str] | Issue:
    """Return the names of a loop's variables (the second may be empty), or an error."""
    names = []
    for arg in args[:count]:
        if not isinstance(arg, Ident):
            return Issue(arg.offset, why)
        if arg.name in {RESULT, "__result__"}:
            return Issue(arg.offset, "iteration variable overwrites accumulator variable")
        names.append(arg.name)
    if count == 2 and names[0] == names[1]:
        return Issue(args[1].offset, f"duplicate variable name: {names[0]}")
    return names[0], names[1] if count == 2 else ""


def _quantifier_macro(kind: str, count: int) -> Macro:
    def expand_quantifier(offset: int, target: Node | None, args: list[Node]) -> Node | Issue:
        assert target is not None
        names = _names(args, count, "argument must be a simple name")
        if isinstance(names, Issue):
            return names
        make, condition = _Maker(offset), args[count]
        if kind == "all":
            again = make.call("@not_strictly_false", make.result)
            step = make.call("_&&_", make.result, condition)
            return make.loop(target, names, make.literal(True), again, step)
        if kind == "exists":
            again = make.call("@not_strictly_false", make.call("!_", make.result))
            step = make.call("_||_", make.result, condition)
            return make.loop(target, names, make.literal(False), again, step)
        more = make.call("_+_", make.result, make.literal(1))
        step = make.call("_?_:_", condition, more, make.result)
        exactly_one = make.call("_==_", make.result, make.literal(1))
        return make.loop(target, names, make.literal(0), make.literal(True), step, exactly_one)

    return expand_quantifier


def _transform(into: str, count: int) -> Macro:
    """Return the macro that transforms a list or map, optionally with a filter."""
    why = "argument is not an identifier" if count == 1 else "argument must be a simple name"

    def expand_transform(offset: int, target: Node | None, args: list[Node]) -> Node | Issue:
        assert target is not None
        names = _names(args, count, why)
        if isinstance(names, Issue):
            return names
        make = _Maker(offset)
        chosen = args[count] if len(args) == count + 2 or into == "filter" else None
        start: Node = make.list()
        if into == "filter":
            step = make.call("_+_", make.result, make.list(args[0]))
        elif into == "list":
            step = make.call("_+_", make.result, make.list(args[-1]))
        else:
            start = CreateMap([], offset=offset)
            key = [make.ident(names[0])] if into == "map" else []
            step = make.call("cel.@mapInsert", make.result, *key, args[-1])
        if chosen is not None:
            step = make.call("_?_:_", chosen, step, make.result)
        return make.loop(target, names, start, make.literal(True), step)

    return expand_transform


def _expand_has(offset: int, target: Node | None, args: list[Node]) -> Node | Issue:
    del target
    selection = args[0]
    if not isinstance(selection, Select) or selection.test_only:
        return Issue(selection.offset, "invalid argument to has() macro")
    return Select(selection.operand, selection.field, True, offset=offset)


def _expand_bind(offset: int, target: Node | None, args: list[Node]) -> Node | Issue:
    del target
    name, value, result = args
    if not isinstance(name, Ident):
        return Issue(name.offset, "cel.bind() variable names must be simple identifiers")
    return _bound(_Maker(offset), name.name, value, result)


def _bound(make: _Maker, name: str, value: Node, result: Node) -> Node:
    """Return a ``cel.bind`` node: a loop without iterations whose accumulator is the variable."""
    never = make.literal(False)
    return make.loop(make.list(), ("#unused", ""), value, never, make.ident(name), result, name)


def _sort_by(offset: int, target: Node | None, args: list[Node]) -> Node | Issue:
    assert target is not None
    make, name = _Maker(offset), "@__sortBy_input__"
    keys = _transform("list", 1)(offset, make.ident(name), args)
    if isinstance(keys, Issue):
        return keys
    ordered = Call("@sortByAssociatedKeys", [keys], make.ident(name), offset=offset)
    return _bound(make, name, target, ordered)


def _optional_map_macro(*, flat: bool) -> Macro:
    function = "optFlatMap" if flat else "optMap"

    def expand_optional_map(offset: int, target: Node | None, args: list[Node]) -> Node | Issue:
        assert target is not None
        name, result = args
        if not isinstance(name, Ident):
            why = f"{function}() variable name must be a simple identifier"
            return Issue(name.offset, why)
        make = _Maker(offset)
        value = make.method(copied(target), "value")
        mapped = _bound(make, name.name, value, result)
        if not flat:
            mapped = make.call("optional.of", mapped)
        there = make.method(target, "hasValue")
        return make.call("_?_:_", there, mapped, make.call("optional.none"))

    return expand_optional_map


#: Macros by name (with a leading dot for methods) and number of arguments.
MACROS: Final[Mapping[tuple[str, int], Macro]] = {
    ("has", 1): _expand_has,
    ("cel.bind", 3): _expand_bind,
    (".all", 2): _quantifier_macro("all", 1),
    (".exists", 2): _quantifier_macro("exists", 1),
    (".exists_one", 2): _quantifier_macro("one", 1),
    (".existsOne", 2): _quantifier_macro("one", 1),
    (".all", 3): _quantifier_macro("all", 2),
    (".exists", 3): _quantifier_macro("exists", 2),
    (".exists_one", 3): _quantifier_macro("one", 2),
    (".existsOne", 3): _quantifier_macro("one", 2),
    (".map", 2): _transform("list", 1),
    (".map", 3): _transform("list", 1),
    (".filter", 2): _transform("filter", 1),
    (".sortBy", 2): _sort_by,
    (".transformList", 3): _transform("list", 2),
    (".transformList", 4): _transform("list", 2),
    (".transformMap", 3): _transform("map", 2),
    (".transformMap", 4): _transform("map", 2),
    (".transformMapEntry", 3): _transform("entry", 2),
    (".transformMapEntry", 4): _transform("entry", 2),
    (".optMap", 2): _optional_map_macro(flat=False),
    (".optFlatMap", 2): _optional_map_macro(flat=True),
}
