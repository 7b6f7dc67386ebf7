"""Type check of expressions: it finds unknown names and operations that values do not have.

Source: github.com/google/cel-go ``checker/checker.go``.
"""

from collections.abc import Container, Iterator, Mapping, Sequence
from typing import Final

from kactors.api.expressions.errors import CompilationError, Issue
from kactors.api.expressions.nodes import (
    Call,
    Comprehension,
    CreateList,
    CreateMap,
    CreateStruct,
    Ident,
    Literal,
    MapEntry,
    Node,
    Select,
    children,
    literal_issues,
)
from kactors.api.expressions.parser import RESERVED
from kactors.api.expressions.types import (
    BOOL,
    DYN,
    ERROR,
    INT,
    NULL,
    STRING,
    Declared,
    Overload,
    Type,
    assign,
    functions,
    list_of,
    map_of,
    most_general,
    opaque,
    optional_of,
    parameter,
    read_type,
    struct,
    substitute,
)
from kactors.api.expressions.values import type_of

_NAMES_OF_TYPES: Final = {
    **{
        name: Type("type", "type", (read_type(name),))
        for name in ("bool", "bytes", "double", "duration", "dyn", "int", "string", "timestamp",
                     "type", "uint")
    },
    "list": Type("type", "type", (list_of(DYN),)),
    "map": Type("type", "type", (map_of(DYN, DYN),)),
    "null_type": Type("type", "type", (NULL,)),
}  # fmt: skip

#: The structures that mutations make: patches, and parts of objects, whose fields are not known.
_PATCH: Final = "JSONPatch"
_OF_PATCH: Final = {"op": STRING, "path": STRING, "from": STRING, "value": DYN}
_OBJECT: Final = "Object"
_NO_FIELDS: Final = Declared()
#: Types whose names have dots.
_QUALIFIED: Final = {
    "google.protobuf.Duration": _NAMES_OF_TYPES["duration"],
    "google.protobuf.Timestamp": _NAMES_OF_TYPES["timestamp"],
    **{
        name: Type("type", "type", (opaque(name),))
        for name in ("kubernetes.NamedFormat", "kubernetes.Quantity", "kubernetes.Semver",
                     "kubernetes.URL", "net.CIDR", "net.IP")
    },
}  # fmt: skip


def check(
    source: str,
    root: Node,
    variables: Mapping[str, Type],
    structures: Mapping[str, Declared] | None = None,
) -> None:
    """Determine the type of each node of an expression; raise an error if it has none.

    Args:
        source: the text of the expression.
        root: its syntax tree.
        structures: the fields of structures, by the names of their types.

    Raises:
        CompilationError: the expression has no meaning.
    """
    checker = _Checker(variables, structures or {})
    try:
        checker.check(root)
    except RecursionError:
        why = "expression recursion limit exceeded: 250"
        raise CompilationError(source, [Issue(0, why)]) from None
    if issues := checker.issues or literal_issues(root):
        raise CompilationError(source, issues)
    checker.finish(root)


class _Checker:
    def __init__(self, variables: Mapping[str, Type], structures: Mapping[str, Declared]) -> None:
        self._structures = structures
        self._scopes: list[dict[str, Type]] = [dict(variables)]
        self._known: dict[Type, Type] = {}
        self._variable_count = 0
        self._in_format = False  # where lists may have items of several types
        self.issues: list[Issue] = []

    def finish(self, node: Node) -> None:
        """Replace the type parameters that remain."""
        waiting = [node]
        while waiting:
            current = waiting.pop()
            current.type = substitute(self._known, current.type, final=True)
            waiting.extend(children(current))

    def _add_issue(self, offset: int, message: str) -> None:
        self.issues.append(Issue(offset, message))

    def _new_type_parameter(self) -> Type:
        self._variable_count += 1
        return parameter(f"_var{self._variable_count - 1}")

    def _is_assignable(self, first: Type, other: Type) -> bool:
        bindings = assign(self._known, [first], [other])
        if bindings is None:
            return False
        self._known = bindings
        return True

    def _variable_type(self, name: str) -> Type | None:
        name = name.removeprefix(".")
        for scope in reversed(self._scopes):
            if name in scope:
                return scope[name]
        return _NAMES_OF_TYPES.get(name)

    def check(self, node: Node) -> Type:
        """Return the type of a node's values."""
        match node:
            case Literal():
                node.type = type_of(node.value)
            case Ident():
                node.type = self._check_identifier(node)
            case Select():
                node.type = self._check_selection(node)
            case Call():
                node.type = self._check_call(node)
            case CreateList():
                node.type = list_of(self._check_items(node))
            case CreateMap():
                node.type = self._check_map(node.entries)
            case CreateStruct():
                node.type = self._structure(node)
            case Comprehension():
                node.type = self._check_comprehension(node)
        return node.type

    def _check_identifier(self, node: Ident) -> Type:
        variable_type = self._variable_type(node.name)
        if variable_type is None:
            self._add_issue(node.offset, f"undeclared reference to '{node.name}' (in container '')")
        return variable_type or ERROR

    def _structure(self, node: CreateStruct) -> Type:
        """Check the construction of a struct, and return its type."""
        for entry in node.entries:
            self.check(entry.value)
        if self._variable_type(node.name.partition(".")[0]) is None:
            self._add_issue(node.offset, f"undeclared reference to '{node.name}' (in container '')")
            return ERROR
        return struct(node.name)

    # -- fields ---------------------------------------------------------------------------------

    def _check_selection(self, node: Select) -> Type:
        name = _qualified(node)
        if known := _QUALIFIED.get(name) or (self._variable_type(name) if name else None):
            return known  # a variable's name may have dots
        self.check(node.operand)
        node.field = self._spelled(node.operand, node.field)
        field_type = self._check_field(node.offset, node.operand, node.field, optional=False)
        return BOOL if node.test_only else substitute(self._known, field_type)

    def _check_field(self, offset: int, operand: Node, name: str, *, optional: bool) -> Type:
        target = substitute(self._known, operand.type)
        inner = target.optional
        target, optional = inner or target, optional or inner is not None
        field_type = ERROR
        if target.kind == "map":
            field_type = target.parameters[1] if target.parameters else DYN
        elif target.kind == "struct":
            field_type = self._struct_field_type(offset, target.name, name)
        elif target.kind == "param":
            self._is_assignable(DYN, target)
            field_type = DYN
        else:
            if not target.is_dyn:
                self._add_issue(offset, f"type '{target}' does not support field selection")
            field_type = DYN
        return optional_of(field_type) if optional else field_type

    def _spelled(self, operand: Node, name: str) -> str:
        """Return the escaped name of a field that a call uses as a function name."""
        if name not in RESERVED:
            return name
        target = substitute(self._known, operand.type)
        declared = self._structures.get((target.optional or target).name)
        other = f"__{name}__"
        return (
            other if declared and name not in declared.fields and other in declared.fields else name
        )

    def _struct_field_type(self, offset: int, structure: str, name: str) -> Type:
        if structure.partition(".")[0] == _OBJECT:
            return DYN
        if structure == _PATCH and name in _OF_PATCH:
            return _OF_PATCH[name]
        declared = self._structures.get(structure, _NO_FIELDS if structure == _PATCH else None)
        if declared is None:
            self._add_issue(offset, f"unexpected failed resolution of '{structure}'")
        elif name in declared.fields:
            return declared.fields[name].type
        else:
            self._add_issue(offset, f"undefined field '{name}'")
        return ERROR

    # -- calls ----------------------------------------------------------------------------------

    def _check_call(self, node: Call) -> Type:
        if node.function == "_?._":
            field = node.args[1]
            assert isinstance(field, Literal)
            node.overloads = ("select_optional_field",)
            field.type = STRING
            self.check(node.args[0])
            field.value = self._spelled(node.args[0], field.value)
            field_type = self._check_field(node.offset, node.args[0], field.value, optional=True)
            return substitute(self._known, field_type)
        around, self._in_format = self._in_format, self._in_format or node.function == "format"
        for arg in node.args:
            self.check(arg)
        self._in_format = around
        if node.target is not None:
            if (prefix := _qualified(node.target)) and f"{prefix}.{node.function}" in functions():
                node.function, node.target = f"{prefix}.{node.function}", None
            else:
                self.check(node.target)
        overloads = functions().get(node.function)
        if overloads is None:
            self._add_issue(
                node.offset, f"undeclared reference to '{node.function}' (in container '')"
            )
            return ERROR
        if node.function in {"_&&_", "_||_"}:
            return self._check_logical(node, overloads[0])
        return self._resolve_overload(node, overloads)

    def _check_logical(self, node: Call, overload: Overload) -> Type:
        node.overloads = (overload.name,)
        result_type = BOOL
        for arg in node.args:
            if not self._is_assignable(arg.type, BOOL):
                actual = substitute(self._known, arg.type)
                self._add_issue(arg.offset, f"expected type 'bool' but found '{actual}'")
                result_type = ERROR
        return result_type

    def _resolve_overload(self, node: Call, overloads: Sequence[Overload]) -> Type:
        operands = [operand.type for operand in node.operands]
        result: Type | None = None
        names = []
        for overload in overloads:
            if overload.method != (node.target is not None):
                continue
            wanted, returned = overload.operands, overload.result
            if overload.parameters:
                fresh = {parameter: self._new_type_parameter() for parameter in overload.parameters}
                wanted = tuple(substitute(fresh, operand_type) for operand_type in wanted)
                returned = substitute(fresh, returned)
            bindings = assign(self._known, operands, wanted)
            if bindings is None:
                continue
            self._known = bindings
            names.append(overload.name)
            returned = substitute(self._known, returned)
            if result is None:
                result = returned
            elif not result.is_dyn and returned != result:
                result = DYN
        if result is None:
            self._report_no_overload(node, operands)
            return ERROR
        node.overloads = tuple(names)
        return result

    def _report_no_overload(self, node: Call, operands: Sequence[Type]) -> None:
        shown = [str(substitute(self._known, operand, final=True)) for operand in operands]
        target = f"{shown.pop(0)}." if node.target is not None else ""
        self._add_issue(
            node.offset,
            f"found no matching overload for '{node.function}' applied to "
            f"'{target}({', '.join(shown)})'",
        )

    # -- lists, maps and loops --------------------------------------------------------------------

    def _join_types(self, node: Node, before: Type | None, actual: Type) -> Type:
        if before is None:
            return actual
        if self._is_assignable(before, actual):
            return most_general(before, actual)
        if self._in_format:
            return DYN
        self._report_mismatch(node.offset, before, actual)
        return ERROR

    def _report_mismatch(self, offset: int, wanted: Type, actual: Type) -> None:
        wanted, actual = (substitute(self._known, kind) for kind in (wanted, actual))
        self._add_issue(offset, f"expected type '{wanted}' but found '{actual}'")

    def _unwrapped(self, node: Node) -> Type:
        """Return the type of a node without its optional wrapper."""
        node_type = node.type
        if node_type.optional is None and not node_type.is_dyn:
            self._report_mismatch(node.offset, optional_of(node_type), node_type)
        return node_type.optional or node_type

    def _check_items(self, node: CreateList) -> Type:
        item_type: Type | None = None
        for at, item in enumerate(node.items):
            self.check(item)
            kind = self._unwrapped(item) if at in node.optional else item.type
            item_type = self._join_types(item, item_type, kind)
        return item_type or self._new_type_parameter()

    def _check_map(self, entries: Sequence[MapEntry]) -> Type:
        key: Type | None = None
        value: Type | None = None
        for entry in entries:
            key = self._join_types(entry.key, key, self.check(entry.key))
            self.check(entry.value)
            kind = self._unwrapped(entry.value) if entry.optional else entry.value.type
            value = self._join_types(entry.value, value, kind)
        return map_of(key or self._new_type_parameter(), value or self._new_type_parameter())

    def _variables(self, node: Comprehension) -> dict[str, Type]:
        """Return the types of a loop's variables."""
        over = substitute(self._known, node.range.type)
        first = second = DYN
        if over.kind == "list":
            first = second = over.parameters[0] if over.parameters else DYN
            first = INT if node.variable2 else first
        elif over.kind == "map":
            first, second = over.parameters or (DYN, DYN)
        elif over.is_dyn or over.kind == "param":
            self._is_assignable(DYN, over)
        else:
            self._add_issue(
                node.range.offset,
                f"expression of type '{over}' cannot be range of a comprehension (must be list, "
                "map, or dynamic)",
            )
            first = second = ERROR
        variables = {node.variable: first}
        if node.variable2:
            variables[node.variable2] = second
        return variables

    def _check_comprehension(self, node: Comprehension) -> Type:
        self.check(node.range)
        start = self.check(node.start)
        variables = self._variables(node)
        self._scopes += [{node.accumulator: start}, variables]
        for part, wanted in ((node.condition, BOOL), (node.step, start)):
            part_type = self.check(part)
            if not self._is_assignable(wanted, part_type):
                self._report_mismatch(part.offset, wanted, part_type)
        del self._scopes[-1]
        part_type = self.check(node.result)
        del self._scopes[-1]
        return substitute(self._known, part_type)


def mixed_literals(root: Node) -> Iterator[Issue]:
    """Yield an error for each literal whose parts differ in type; ``dyn`` is a type of its own."""
    waiting = [root]
    while waiting:
        node = waiting.pop()
        if isinstance(node, Call) and node.function == "format":
            continue
        parts = children(node)
        waiting.extend(parts)
        if isinstance(node, CreateList):
            yield from _first_mismatch(parts, node.optional)
        elif isinstance(node, CreateMap):
            optional = {at for at, entry in enumerate(node.entries) if entry.optional}
            yield from _first_mismatch(parts[::2], ())
            yield from _first_mismatch(parts[1::2], optional)


def _first_mismatch(parts: Sequence[Node], optional: Container[int]) -> list[Issue]:
    types = [
        (part.type.optional or DYN) if at in optional else part.type
        for at, part in enumerate(parts)
    ]
    for part, kind in zip(parts, types, strict=True):
        if kind != types[0]:
            return [Issue(part.offset, f"expected type '{types[0]}' but found '{kind}'")]
    return []


def _qualified(node: Node) -> str:
    """Return the dotted name that a chain of fields may be; empty if it cannot be one."""
    if isinstance(node, Ident):
        return node.name.removeprefix(".")
    if isinstance(node, Select) and not node.test_only and (before := _qualified(node.operand)):
        return f"{before}.{node.field}"
    return ""
