"""Runs a parsed template."""

from collections import ChainMap
from collections.abc import Iterable
from typing import Any, Final

from kactors.api.go_text import printed
from kactors.bench.errors import BrokenTemplate
from kactors.bench.workloads.go_template.functions import FUNCTIONS
from kactors.bench.workloads.go_template.syntax import (
    Branch,
    Call,
    Constant,
    Include,
    Jump,
    Lookup,
    Node,
    Operand,
    Pipeline,
    Tree,
)

#: What Go prints for a field that does not exist.
NO_VALUE: Final = "<no value>"
#: The most iterations and included templates for one object; a mistake should not take hours.
STEPS_MAX: Final = 1_000_000

Scope = ChainMap[str, Any]


class Execution:
    """One run of a template.

    Attributes:
        pieces: the output, with one item for each text and for each printed value.
        printed: the indexes in `pieces` of the printed values.
        missing_line: the first line that has printed `NO_VALUE`; 0 if there is none.

    Raises:
        BrokenTemplate: an action fails, for example by a division by zero.
    """

    def __init__(self, tree: Tree, data: object) -> None:
        self.pieces: list[str] = []
        self.printed: list[int] = []
        self.missing_line = 0
        self._defined = tree.defined
        self._line = 1
        self._steps = 0
        try:
            self._run(tree.nodes, data, ChainMap({"$": data}))
        except RecursionError:
            raise BrokenTemplate("templates include each other without end", self._line) from None

    def _fail(self, problem: str) -> BrokenTemplate:
        return BrokenTemplate(problem, self._line)

    def _step(self) -> None:
        self._steps += 1
        if self._steps > STEPS_MAX:
            raise self._fail(f"the template takes more than {STEPS_MAX:,} steps: use less")

    def _run(self, nodes: Iterable[Node], dot: Any, scope: Scope) -> str:
        """Run nodes; return ``break`` or ``continue`` if one of these has ended them."""
        for node in nodes:
            match node:
                case str():
                    self.pieces.append(node)
                case Pipeline():
                    value = self._pipeline(node, dot, scope)
                    if not node.variables:
                        self._print(value)
                case Branch():
                    if jump := self._branch(node, dot, scope.new_child()):
                        return jump
                case Include():
                    self._include(node, dot, scope)
                case Jump(keyword):
                    return keyword
        return ""

    def _print(self, value: object) -> None:
        if value is None:
            self.missing_line = self.missing_line or self._line
        self.printed.append(len(self.pieces))
        self.pieces.append(NO_VALUE if value is None else printed(value))

    def _branch(self, branch: Branch, dot: Any, scope: Scope) -> str:
        value = self._pipeline(branch.pipeline, dot, scope)
        if branch.keyword != "range":
            if not value:
                return self._run(branch.otherwise, dot, scope)
            return self._run(branch.body, value if branch.keyword == "with" else dot, scope)
        names, is_empty = branch.pipeline.variables, True
        for key, element in self._elements(value, len(names)):
            is_empty = False
            self._step()
            for name, item in zip(reversed(names), (element, key), strict=False):
                self._owner(name, scope)[name] = item
            if self._run(branch.body, element, scope.new_child()) == "break":
                break
        jump = self._run(branch.otherwise, dot, scope) if is_empty else ""
        return "" if jump == "break" else jump  # in Go, a break in the else ends this range, too

    def _elements(self, value: object, variables: int) -> Iterable[tuple[object, object]]:
        if isinstance(value, dict):
            return sorted(value.items(), key=lambda item: str(item[0]))
        if isinstance(value, list) or value is None:
            return enumerate(value or ())
        if type(value) is int and variables < 2:
            return enumerate(range(value))
        raise self._fail(f"range cannot iterate over {printed(value)} with {variables} variables")

    def _include(self, include: Include, dot: Any, scope: Scope) -> None:
        data = include.pipeline and self._pipeline(include.pipeline, dot, scope)
        self._line = include.line
        if include.name not in self._defined:
            raise self._fail(f"the template {include.name!r} is not defined")
        self._step()
        self._run(self._defined[include.name], data, ChainMap({"$": data}))

    def _pipeline(self, pipeline: Pipeline, dot: Any, scope: Scope) -> Any:
        self._line = pipeline.line
        value = self._value(pipeline.commands[0], dot, scope)
        for command in pipeline.commands[1:]:
            assert isinstance(command, Call), "the parser allows only functions after |"
            value = self._call(command.name, (*command.arguments, Constant(value)), dot, scope)
        for name in pipeline.variables:
            variables = scope if pipeline.declares else self._owner(name, scope)
            variables[name] = value
        return value

    def _owner(self, name: str, scope: Scope) -> Any:
        """Return the innermost variables that include this one."""
        for variables in scope.maps:
            if name in variables:
                return variables
        raise self._fail(f"the variable {name} is not defined: declare it with :=")

    def _value(self, operand: Operand, dot: Any, scope: Scope) -> Any:
        match operand:
            case Constant(value):
                return value
            case Call(name, arguments):
                return self._call(name, arguments, dot, scope)
            case Lookup(Pipeline() as inner, _):
                base = self._pipeline(inner, dot, scope)
            case Lookup(str(name), _):
                base = dot if name == "." else self._owner(name, scope)[name]
        for name in operand.fields:
            if base is not None and not isinstance(base, dict):
                raise self._fail(f"{printed(base)} has no field {name}")
            base = None if base is None else base.get(name)
        return base

    def _call(self, name: str, arguments: tuple[Operand, ...], dot: Any, scope: Scope) -> Any:
        if name in {"and", "or"} and arguments:  # later arguments may fail, so they must wait
            for argument in arguments:
                value = self._value(argument, dot, scope)
                if bool(value) is (name == "or"):
                    break
            return value
        values = [self._value(argument, dot, scope) for argument in arguments]
        try:
            return FUNCTIONS[name](*values)
        except ZeroDivisionError:
            problem = "it divides by zero"
        except TypeError:
            problem = "the number or the types of its arguments are wrong"
        except (ValueError, OverflowError) as error:
            problem = str(error)
        shown = (NO_VALUE if value is None else printed(value) for value in values)
        raise self._fail(f"`{' '.join((name, *shown))}` fails: {problem}")
