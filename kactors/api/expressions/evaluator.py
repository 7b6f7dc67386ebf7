"""The evaluation of expressions: each node is compiled to a function.

The cost of an evaluation is counted as by upstream; if it exceeds the limit, the evaluation ends
with an error.

Source: github.com/google/cel-go ``interpreter``; kubernetes
staging/src/k8s.io/apiserver/pkg/cel/library/cost.go, `CallCost`.
"""

from collections.abc import Callable, Hashable, Mapping
from functools import partial
from typing import Any, Final, TypeAlias

from kactors.api.expressions.call_costs import LIST, MAP, STRUCT
from kactors.api.expressions.errors import ExpressionError
from kactors.api.expressions.functions import LIST_FUNCTIONS, TEXT_FUNCTIONS
from kactors.api.expressions.kubernetes_functions import KUBERNETES_FUNCTIONS
from kactors.api.expressions.macros import RESULT
from kactors.api.expressions.nodes import (
    Call,
    Comprehension,
    CreateList,
    CreateMap,
    CreateStruct,
    Ident,
    Node,
    Select,
    constant_of,
)
from kactors.api.expressions.operators import OPERATORS, index
from kactors.api.expressions.run_costs import RUN_COSTS
from kactors.api.expressions.types import Type, functions
from kactors.api.expressions.values import NONE, Computed, Duration, Made, Optional, UInt, type_of

PER_CALL: Final = 1_000_000
"""The cost at which one evaluation ends."""
_FUNCTIONS: Final[Mapping[str, Callable[..., Any]]] = {
    **OPERATORS,
    **LIST_FUNCTIONS,
    **KUBERNETES_FUNCTIONS,
    **TEXT_FUNCTIONS,
}


#: Stands for a field that is not there.
_ABSENT = sentinel("_ABSENT")
_ZEROS: Final = {"double": 0.0, "duration": Duration(0), "uint": UInt(0)}
_JSON_KINDS: Final = {
    cls: type_of(cls()).kind for cls in (type(None), bool, int, float, str, list, dict)
}


class CostLimitExceeded(ExpressionError):
    """The evaluation exceeds its cost limit."""

    def __init__(self) -> None:
        super().__init__("operation cancelled: actual cost limit exceeded")


class Run:
    """The state of one evaluation: its variables and its cost so far.

    Args:
        values: the variables; loops add their own.
    """

    __slots__ = ("cost", "limit", "values")

    def __init__(self, values: Mapping[str, Any], limit: int = PER_CALL) -> None:
        self.values = dict(values)
        self.limit = limit
        self.cost = 0

    def spend(self, cost: int) -> None:
        """Add to the cost; raise `CostLimitExceeded` above the limit."""
        self.cost += cost
        if self.cost > self.limit:
            raise CostLimitExceeded


Step: TypeAlias = Callable[[Run], Any]
"""Returns the value of a node."""


def compile_node(node: Node) -> Step:
    """Return a function that evaluates a node."""
    if (constant := constant_of(node, _FUNCTIONS)) is not None:
        return _compile_constant(constant.value)
    match node:
        case Ident():
            return _compile_identifier(node.name.removeprefix("."), node.type)
        case Select(field="requestResource", operand=Ident(name="authorizer")):
            return _compile_identifier(
                "authorizer.requestResource", node.type
            )  # a variable of its own
        case Select():
            return _compile_presence_test(node) if node.test_only else _compile_selection(node)
        case Call():
            return _compile_call(node)
        case CreateList():
            return _compile_list(node)
        case CreateMap():
            return _compile_map(node)
        case CreateStruct():
            return _structure(node)
        case Comprehension():
            return _compile_binding(node) if node.binds else _compile_comprehension(node)
    raise AssertionError(node)


def _compile_constant(value: Any) -> Step:
    if isinstance(value, list | dict) and not value:  # to which a loop may add
        return lambda run: value.copy()  # noqa: ARG005 - common signature
    return lambda run: value  # noqa: ARG005 - common signature


def _compile_identifier(name: str, kind: Type) -> Step:
    if name == RESULT:
        return _accumulated
    known = kind.parameters[0] if kind.kind == "type" and kind.parameters else None

    def evaluate_identifier(run: Run) -> Any:
        run.spend(1)
        try:
            return run.values[name]
        except KeyError:
            if known is not None:
                return Type(known.kind, known.name)
            raise ExpressionError(f"no such attribute(s): {name}") from None

    return evaluate_identifier


def _accumulated(run: Run) -> Any:
    """Return the result of a loop, or raise the error of its last iteration."""
    run.spend(1)
    value = run.values[RESULT]
    if isinstance(value, ExpressionError):
        raise value
    return value


# -- fields -------------------------------------------------------------------------------------


def _compile_selection(node: Select) -> Step:
    if node.type.kind == "type" and not node.test_only and node.operand.type.is_dyn:
        known = node.type.parameters[0]  # such as google.protobuf.Duration
        return lambda run: Type(known.kind, known.name)  # noqa: ARG005 - common signature
    operand, name = compile_node(node.operand), node.field

    def evaluate_selection(run: Run) -> Any:
        value = operand(run)
        run.spend(1)
        if value.__class__ is dict:
            try:
                return value[name]
            except KeyError:
                raise ExpressionError(f"no such key: {name}") from None
        if isinstance(value, Optional):
            if not value.present or not isinstance(value.value, dict):
                return NONE
            return Optional(value.value[name]) if name in value.value else NONE
        if isinstance(value, dict) and (name in value or not isinstance(value, Computed | Made)):
            return index(value, name)  # such a map may have a default
        raise ExpressionError(f"no such key: {name}")

    return evaluate_selection


def _compile_presence_test(node: Select) -> Step:
    operand, name = compile_node(node.operand), node.field
    nothing = None if node.operand.type.kind == "struct" else _ABSENT

    def evaluate_presence(run: Run) -> bool:
        value = operand(run)
        if isinstance(value, Optional):
            value = value.value if value.present else {}
        if isinstance(value, Computed | Made):
            return name in value
        if isinstance(value, list):
            raise ExpressionError("unsupported index type 'string' in list")
        return isinstance(value, dict) and value.get(name, nothing) is not nothing

    return evaluate_presence


# -- calls --------------------------------------------------------------------------------------


def _compile_call(node: Call) -> Step:
    if _grows(node):
        return _growth(node)
    if node.function == "@in" and (values := _plain_values(node.args[1])) is not None:
        return _membership(node.args[0], values)
    operands = [compile_node(operand) for operand in node.operands]
    special = _SPECIAL.get(node.function)
    if special is not None:
        return special(*operands)
    function = _FUNCTIONS.get(node.function)
    if function is None:
        raise ExpressionError(f"undeclared reference to '{node.function}' (in container '')")
    if node.function == "sum" and node.type.kind in _ZEROS:
        function = partial(function, zero=_ZEROS[node.type.kind])
    refused = _refused_classes(node)
    expensive = RUN_COSTS.get(node.function)

    def evaluate_call(run: Run) -> Any:
        values = [operand(run) for operand in operands]
        for position, classes in refused:
            if values[position].__class__ in classes:
                call = f": {node.function}({', '.join(str(type_of(value)) for value in values)})"
                raise ExpressionError(
                    f"no such overload{'' if node.function in OPERATORS else call}"
                )
        try:
            result = function(*values)
            cost = 1 if expensive is None else expensive(values, result)
        except ExpressionError:
            run.spend(1)
            raise
        except TypeError, AttributeError, ValueError, ArithmeticError, IndexError:
            raise ExpressionError("no such overload") from None
        run.spend(cost)
        return result

    if len(operands) != 2 or expensive is not None or node.function != "_[_]":
        return evaluate_call
    of, at = operands

    def item(run: Run) -> Any:
        """Evaluate an index expression."""
        run.spend(1)
        return index(of(run), at(run))

    return item


def _refused_classes(node: Call) -> list[tuple[int, set[type]]]:
    """Return the positions of dynamic operands, each with the classes that no overload takes."""
    if not node.function[0].isalpha():  # operators check their operands themselves
        return []
    overloads = [known for known in functions()[node.function] if known.name in node.overloads]
    refused: list[tuple[int, set[type]]] = []
    for at, operand in enumerate(node.operands):
        kinds = {overload.operands[at].kind for overload in overloads}
        if operand.type.is_dyn and not kinds & {"dyn", "param"}:
            refused.append((at, {cls for cls, kind in _JSON_KINDS.items() if kind not in kinds}))
    return refused


def _plain_values(node: Node) -> list[Any] | None:
    """Return the items of a list of literals; None if another node is among them."""
    constant = constant_of(node, _FUNCTIONS)
    if constant is None or not isinstance(constant.value, list):
        return None
    plain = all(item is None or isinstance(item, str | int | float) for item in constant.value)
    return constant.value if plain else None


def _membership(item: Node, values: list[Any]) -> Step:
    """Compile ``item in [literals]`` to a set lookup, which has no cost."""
    find, contained = compile_node(item), OPERATORS["@in"]
    return lambda run: bool(values) and contained(find(run), values)


def _grows(node: Call) -> bool:
    """Return whether a call appends to the accumulator of a loop, which may be changed in place."""
    first = node.args[0] if node.args else None
    if not isinstance(first, Ident) or first.name != RESULT:
        return False
    return node.function == "cel.@mapInsert" or (
        node.function == "_+_" and isinstance(node.args[1], CreateList)
    )


def _growth(node: Call) -> Step:
    """Compile an append to the accumulator of a loop, without copying it."""
    rest = [compile_node(arg) for arg in node.args[1:]]

    def evaluate_append(run: Run) -> Any:
        collected = _accumulated(run)
        values = [step(run) for step in rest]
        run.spend(1)
        if isinstance(collected, list):
            collected += values[0]
            return collected
        if len(values) == 1 and not isinstance(values[0], dict):
            raise ExpressionError("no such overload")
        for key, value in [values] if len(values) == 2 else values[0].items():
            if key in collected:
                raise ExpressionError(f"insert failed: key {key} already exists")
            collected[key] = value
        return collected

    return evaluate_append


def _and_or(absorbing: bool) -> Callable[[Step, Step], Step]:
    """Compile ``||`` or ``&&``, which ignore an error on one side if the other side decides."""

    def logical(left: Step, right: Step) -> Step:
        """Compile a logical operator from its operands."""

        def evaluate_logical(run: Run) -> bool:
            problem: ExpressionError | None = None
            for side in (left, right):
                try:
                    value = side(run)
                except CostLimitExceeded:
                    raise
                except ExpressionError as raised:
                    problem = problem or raised
                    continue
                if value is absorbing:
                    return bool(value)
                if not isinstance(value, bool):
                    problem = problem or ExpressionError("no such overload")
            if problem is not None:
                raise problem
            return not absorbing

        return evaluate_logical

    return logical


def _compile_conditional(condition: Step, yes: Step, no: Step) -> Step:
    def evaluate_conditional(run: Run) -> Any:
        chosen = condition(run)
        if chosen is True:
            return yes(run)
        if chosen is False:
            return no(run)
        raise ExpressionError("no such overload")

    return evaluate_conditional


def _not_strictly_false(inner: Step) -> Step:
    def evaluate_not_false(run: Run) -> bool:
        run.spend(1)
        try:
            return inner(run) is not False
        except CostLimitExceeded:
            raise
        except ExpressionError:
            return True

    return evaluate_not_false


def _or_else_compiler(*, unwraps: bool) -> Callable[[Step, Step], Step]:
    def otherwise(left: Step, right: Step) -> Step:
        """Compile an alternative for an empty optional."""

        def evaluate_alternative(run: Run) -> Any:
            value = left(run)
            if not isinstance(value, Optional):
                raise ExpressionError("no such overload")
            if not value.present:
                return right(run)
            return value.value if unwraps else value

        return evaluate_alternative

    return otherwise


_SPECIAL: Final[Mapping[str, Callable[..., Step]]] = {
    "_&&_": _and_or(absorbing=False),
    "_||_": _and_or(absorbing=True),
    "_?_:_": _compile_conditional,
    "@not_strictly_false": _not_strictly_false,
    "or": _or_else_compiler(unwraps=False),
    "orValue": _or_else_compiler(unwraps=True),
}


# -- lists, maps and loops ------------------------------------------------------------------------


def _is_present(value: Any) -> bool:
    """Return whether a part of a literal that is marked with ``?`` has a value."""
    if not isinstance(value, Optional):
        raise ExpressionError("cannot initialize optional entry from non-optional value")
    return value.present


def _compile_list(node: CreateList) -> Step:
    items = [(compile_node(item), at in node.optional) for at, item in enumerate(node.items)]

    def evaluate_list(run: Run) -> list[Any]:
        run.spend(LIST)
        values = []
        for item, optional in items:
            value = item(run)
            if not optional:
                values.append(value)
            elif _is_present(value):
                values.append(value.value)
        return values

    return evaluate_list


def _compile_map(node: CreateMap) -> Step:
    entries = [
        (compile_node(entry.key), compile_node(entry.value), entry.optional)
        for entry in node.entries
    ]

    def evaluate_map(run: Run) -> dict[Any, Any]:
        run.spend(MAP)
        mapping = {}
        for key, value, optional in entries:
            name, item = key(run), value(run)
            if not isinstance(name, Hashable):
                raise ExpressionError(f"unsupported key type: {type_of(name)}")
            if not optional:
                mapping[name] = item
            elif _is_present(item):
                mapping[name] = item.value
        return mapping

    return evaluate_map


def _structure(node: CreateStruct) -> Step:
    """Compile the creation of a structure."""
    fields = [(entry.key, compile_node(entry.value), entry.optional) for entry in node.entries]

    def evaluate_structure(run: Run) -> Made:
        run.spend(STRUCT)
        evaluated = {name: (value(run), optional) for name, value, optional in fields}
        present = {
            name: value.value if optional else value
            for name, (value, optional) in evaluated.items()
            if not optional or _is_present(value)
        }
        return Made(node.name, present)

    return evaluate_structure


def _compile_binding(node: Comprehension) -> Step:
    start, result, name = compile_node(node.start), compile_node(node.result), node.accumulator

    def evaluate_binding(run: Run) -> Any:
        run.spend(LIST)
        before = run.values
        run.values = {**before, name: start(run)}
        try:
            return result(run)
        finally:
            run.values = before

    return evaluate_binding


def _compile_comprehension(node: Comprehension) -> Step:
    over, start = compile_node(node.range), compile_node(node.start)
    condition, step = compile_node(node.condition), compile_node(node.step)
    result, name = compile_node(node.result), node.accumulator
    first, two = node.variable, node.variable2

    def evaluate_loop(run: Run) -> Any:
        items = over(run)
        before = run.values
        values = run.values = {**before, name: start(run)}
        try:
            is_map = isinstance(items, dict)
            if not is_map and not isinstance(items, list):
                raise ExpressionError("no such overload")
            pairs = items.items() if is_map else enumerate(items)
            for key, item in pairs:
                if not condition(run):
                    break
                values[first] = key if two or is_map else item
                if two:
                    values[two] = item
                try:
                    values[name] = step(run)
                except CostLimitExceeded:
                    raise
                except ExpressionError as problem:
                    values[name] = problem  # another turn may make it irrelevant
            return result(run)
        finally:
            run.values = before

    return evaluate_loop
