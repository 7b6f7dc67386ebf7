"""The estimate of an expression's maximum cost for the objects of a schema.

Source: github.com/google/cel-go ``checker/cost.go``; ``pkg/apiserver/schema/cel/compilation.go`` of
k8s.io/apiextensions-apiserver.
"""

from typing import Final, NamedTuple

from kactors.api.expressions.call_costs import (
    CALLS,
    LIST,
    MAP,
    MOST,
    STRUCT,
    UNKNOWN,
    Operand,
    Size,
    added,
)
from kactors.api.expressions.macros import RESULT
from kactors.api.expressions.nodes import (
    Call,
    Comprehension,
    CreateList,
    CreateMap,
    CreateStruct,
    Ident,
    Literal,
    Node,
    Select,
)
from kactors.api.expressions.types import Declared, Type

_SCALARS: Final = frozenset({"bool", "double", "duration", "int", "timestamp", "uint"})
_EMPTY: Final = Size(MOST, 0)

Path = tuple[str, ...]


class _Parts(NamedTuple):
    """The sizes of a list's items, or of a map's keys and values."""

    kind: str
    key: Size
    value: Size


class _Local(NamedTuple):
    """A variable of a loop."""

    path: Path
    size: Size | None
    parts: _Parts | None


def estimate_cost(root: Node, declared: Declared) -> int:
    """Return the maximum cost of a type-checked expression.

    Args:
        root: its syntax tree.
        declared: the type and size of ``self`` and ``oldSelf``.
    """
    return _Estimator(declared).cost(root)


class _Estimator:
    def __init__(self, declared: Declared) -> None:
        self._declared = declared
        self._paths: dict[Node, Path] = {}
        self._sizes: dict[Node, Size] = {}
        self._parts: dict[Node, _Parts] = {}
        self._locals: dict[str, list[_Local]] = {}

    def cost(self, node: Node) -> int:
        """Return the maximum cost of a node and all its children."""
        match node:
            case Ident():
                local = self._find_local(node.name)
                self._paths[node] = local.path if local else (node.name,)
                return 1
            case Select():
                return self._selection_cost(node)
            case Call():
                return self._call_cost(node)
            case CreateList():
                cost = added(LIST, *map(self.cost, node.items))
                size = _EMPTY if node.items else Size(0, 0)
                for item in node.items:
                    size = size.union(self._size_of(item))
                self._parts[node] = _Parts("list", Size(1, 1), size)
                return cost
            case CreateMap():
                return self._map_cost(node)
            case CreateStruct():
                return added(STRUCT, *(self.cost(entry.value) for entry in node.entries))
            case Comprehension():
                return self._binding_cost(node) if node.binds else self._comprehension_cost(node)
        return 0

    def _find_local(self, name: str) -> _Local | None:
        bindings = self._locals.get(name)
        return bindings[-1] if bindings else None

    def _field_path_of(self, node: Node) -> Path:
        if isinstance(node, Ident) and (local := self._find_local(node.name)):
            return local.path
        return self._paths.get(node, ())

    # -- sizes ----------------------------------------------------------------------------------

    def _size_of(self, node: Node) -> Size:
        return self._size(node) or UNKNOWN

    def _size(self, node: Node) -> Size | None:
        """Return the size of a node's value; None if it is unknown."""
        if node in self._sizes:
            return self._sizes[node]
        if (length := _literal_length(node)) is not None:
            return Size(length, length)
        if (size := self._size_at(self._field_path_of(node))) is not None:
            self._sizes[node] = size
            return size
        if _is_scalar(node.type):
            return Size(1, 1)
        if isinstance(node, Ident) and (local := self._find_local(node.name)):
            return local.size
        return None

    def _size_at(self, path: Path) -> Size | None:
        """Return the size that the schema allows at a path below ``self``."""
        here: Declared | None = self._declared
        if not path or path[0] == RESULT:
            return None
        for name in path[1:]:
            if here is None:
                return None
            if name in {"@items", "@values"}:
                here = here.item
            elif name == "@keys":
                here = here.key
            else:
                here = here.fields.get(name) or here.fields.get("*")
        return None if here is None else Size(0, here.elements_max)

    def _parts_of(self, node: Node) -> _Parts | None:
        if node in self._parts:
            return self._parts[node]
        if isinstance(node, Ident) and (local := self._find_local(node.name)):
            return local.parts
        return None

    # -- nodes ----------------------------------------------------------------------------------

    def _selection_cost(self, node: Select) -> int:
        cost = self.cost(node.operand)
        if node.test_only:
            return cost
        if node.operand.type.kind in {"map", "struct", "param"}:
            cost = added(cost, 1)
        self._paths[node] = (*self._field_path_of(node.operand), node.field)
        return cost

    def _map_cost(self, node: CreateMap) -> int:
        cost = MAP
        key = value = _EMPTY if node.entries else Size(0, 0)
        for entry in node.entries:
            cost = added(cost, self.cost(entry.key), self.cost(entry.value))
            key = key.union(self._size_of(entry.key))
            value = value.union(self._size_of(entry.value))
        self._parts[node] = _Parts("map", key, value)
        return cost

    def _call_cost(self, node: Call) -> int:
        if node.function == "dyn":
            (inner,) = node.args
            cost = added(1, self.cost(inner))
            self._copy_sizes(node, inner)
            return cost
        costs = [self.cost(operand) for operand in node.operands]
        if node.function == "_?_:_":
            return self._conditional_cost(node, costs)
        if node.function in {"_&&_", "_||_"}:
            return added(*costs)
        operands = [self._operand_of(operand) for operand in node.operands]
        estimator = CALLS.get(node.function)
        cost, size = estimator(operands) if estimator else (1, None)
        if node.function == "_[_]":
            parts = self._parts_of(node.args[0])
            size = parts.value if parts else None
            part = "@items" if node.args[0].type.kind == "list" else "@values"
            self._paths[node] = (*self._field_path_of(node.args[0]), part)
        elif node.function == "_+_":
            self._join_parts(node, *node.args)
        size = size or self._size(node)
        if size is not None:
            self._sizes[node] = size
        return added(cost, *costs)

    def _operand_of(self, node: Node) -> Operand:
        path, item = self._field_path_of(node), None
        if path and node.type.kind == "list":
            item = self._size_at((*path, "@items"))
        return Operand(node, node.type, self._size_of(node), item or UNKNOWN)

    def _conditional_cost(self, node: Call, costs: list[int]) -> int:
        _, yes, no = node.args
        self._sizes[node] = self._size_of(yes).union(self._size_of(no))
        self._join_parts(node, yes, no)
        return added(costs[0], max(costs[1:]))

    def _join_parts(self, node: Node, first: Node, other: Node) -> None:
        left, right = self._parts_of(first), self._parts_of(other)
        if left is not None and right is not None:
            key, value = left.key.union(right.key), left.value.union(right.value)
            self._parts[node] = _Parts(left.kind, key, value)

    def _copy_sizes(self, node: Node, source: Node) -> None:
        if (size := self._size(source)) is not None:
            self._sizes[node] = size
        if (parts := self._parts_of(source)) is not None:
            self._parts[node] = parts

    # -- loops ----------------------------------------------------------------------------------

    def _push_local(self, name: str, local: _Local) -> None:
        self._locals.setdefault(name, []).append(local)

    def _binding_cost(self, node: Comprehension) -> int:
        cost = added(self.cost(node.range), self.cost(node.start))
        here = _Local(
            self._field_path_of(node.start), self._size(node.start), self._parts_of(node.start)
        )
        self._push_local(node.accumulator, here)
        cost = added(cost, self.cost(node.result))
        self._locals[node.accumulator].pop()
        self._copy_sizes(node, node.result)
        return cost

    def _comprehension_cost(self, node: Comprehension) -> int:
        cost = added(self.cost(node.range), self.cost(node.start))
        start = _Local(
            self._field_path_of(node.start), self._size(node.start), self._parts_of(node.start)
        )
        self._push_local(node.accumulator, start)
        for name, local in self._loop_variables(node):
            self._push_local(name, local)
        turn = added(self.cost(node.condition), self.cost(node.step))
        self._locals[node.variable].pop()
        if node.variable2:
            self._locals[node.variable2].pop()
        cost = added(cost, self.cost(node.result))
        count = self._size_of(node.range)
        if isinstance(node.start, Literal):
            if (size := self._size(node.start)) is not None:
                self._sizes[node] = size
        elif isinstance(node.start, CreateList | CreateMap):
            self._sizes[node] = count
            if (parts := self._parts_of(node.step)) is not None:
                self._parts[node] = parts
        self._locals[node.accumulator].pop()
        return added(cost, min(count.most * turn, MOST))

    def _loop_variables(self, node: Comprehension) -> list[tuple[str, _Local]]:
        parts, path = self._parts_of(node.range), self._field_path_of(node.range)
        is_list = (parts.kind if parts else node.range.type.kind) == "list"
        key = _Local((*path, "@indices" if is_list else "@keys"), parts and parts.key, None)
        value = _Local((*path, "@items" if is_list else "@values"), parts and parts.value, None)
        if node.variable2:
            return [(node.variable, key), (node.variable2, value)]
        return [(node.variable, value if is_list else key)]


def _literal_length(node: Node) -> int | None:
    if isinstance(node, Literal):
        return len(node.value) if isinstance(node.value, str | bytes) else 1
    if isinstance(node, CreateList):
        return len(node.items)
    return len(node.entries) if isinstance(node, CreateMap) else None


def _is_scalar(kind: Type) -> bool:
    return kind.kind in _SCALARS or (kind.optional is not None and _is_scalar(kind.optional))
