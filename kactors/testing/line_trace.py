"""Records which lines of the user's code a simulation runs, and the values that they produce."""

import ast
import inspect
import linecache
import re
import sys
from collections import deque
from collections.abc import Callable, Sequence, Set
from contextlib import suppress
from enum import Enum
from functools import cache
from itertools import islice
from types import FrameType
from typing import Any, Final, NamedTuple

import attrs

from kactors.actors.world import World
from kactors.programs.current import current
from kactors.runtime.frames import is_users, is_users_module, line_of
from kactors.runtime.sim.user_tasks import USER_HOST

_STEPS_MAX: Final = 1_000_000
_DEPTH_OF_RESULTS: Final = 8
_DEPTH_OF_VARIABLES: Final = 3
_ITEMS_OF_VARIABLES: Final = 20
_VALUE_MODULES: Final = frozenset(
    {"datetime", "decimal", "fractions", "ipaddress", "numpy", "uuid"}
)
_ADDRESS: Final = re.compile(r" at 0x[0-9a-f]+")


class Step(NamedTuple):
    """A line that has run.

    Attributes:
        line: its file, its number and its function.
        values: the variables that it has changed, or the arguments that it has passed to kactors.
    """

    line: tuple[str, int, str]
    values: dict[str, str]

    @property
    def place(self) -> str:
        """The line with its source."""
        return line_of(*self.line)


@attrs.define
class TracedRun:
    """One run of a function that simulates.

    Attributes:
        steps: the lines of the user that ran within the simulation, up to a million.
        shown: what the run has shown, by what it is.
        worlds: the number of worlds that it has created.
    """

    steps: list[Step] = attrs.Factory(list)
    shown: dict[str, str] = attrs.Factory(dict)
    worlds: int = 0


def trace_run(
    simulate: Callable[..., object], args: Sequence[Any]
) -> tuple[TracedRun, Exception | None]:
    """Call a function; return its run, and its exception if it has raised one."""
    tracer, before = _Tracer(), sys.gettrace()
    run, result, error = tracer.run, None, None
    sys.settrace(tracer.on_call)
    try:
        result = simulate(*args)
    except Exception as raised:  # noqa: BLE001 - the caller raises it after the comparison
        error = raised
    finally:
        sys.settrace(before)
    # Only the class: pytest rewrites the message of an assertion in one of the processes.
    run.shown["the exception"] = "none" if error is None else type(error).__name__
    run.shown["the result"] = describe(result, _DEPTH_OF_RESULTS)
    run.worlds = len(tracer.worlds)
    for number, world in enumerate(tracer.worlds, 1):
        run.shown[f"the digest of the messages in world {number}"] = world.digest
        run.shown[f"the duration of world {number}"] = str(world.time)
    return run, error


class _Tracer:
    """The functions for `sys.settrace`."""

    def __init__(self) -> None:
        self.run = TracedRun()
        self.worlds: list[World] = []

    def on_call(self, frame: FrameType, _event: str, _argument: object) -> Any:
        """Return the tracer for a function that begins or resumes, if it is of interest."""
        code = frame.f_code
        if code is World.__init__.__code__:
            return self._on_new_world
        if code is World.call.__code__:
            return self._on_result
        is_simulated = USER_HOST.get() is not None or current.thread is not None
        if not is_simulated or len(self.run.steps) >= _STEPS_MAX:
            return None
        if _is_traced(frame):
            return self._tracer_of_lines(frame)
        caller = frame.f_back
        is_ours = str(frame.f_globals.get("__name__")).startswith("kactors.actors")
        if (is_ours or code.co_name == "__init__") and caller is not None and _is_traced(caller):
            names = code.co_varnames[: code.co_argcount + code.co_kwonlyargcount]
            given = _variables(frame)
            self._add(caller, caller.f_lineno, {n: given[n] for n in names[1:] if n in given})
        return None

    def _on_new_world(self, frame: FrameType, event: str, _argument: object) -> None:
        if event == "exception":
            frame.f_trace = None
        elif event == "return":
            self.worlds.append(frame.f_locals["self"])

    def _on_result(self, _frame: FrameType, event: str, result: object) -> Any:
        if event == "return":
            shown = self.run.shown
            shown[f"the result of call {len(shown) + 1}"] = describe(result, _DEPTH_OF_RESULTS)
        return self._on_result

    def _tracer_of_lines(self, frame: FrameType) -> Any:
        """Return a tracer that records each line of a frame after it has run."""
        number, known = frame.f_lineno, _variables(frame)

        def on_event(frame: FrameType, event: str, result: object) -> Any:
            nonlocal number, known
            if event in ("line", "return"):
                now = _variables(frame)
                changed = {name: text for name, text in now.items() if known.get(name) != text}
                if event == "return":
                    changed["the result"] = describe(
                        result, _DEPTH_OF_VARIABLES, _ITEMS_OF_VARIABLES
                    )
                self._add(frame, number, changed)
                number, known = frame.f_lineno, now
            return on_event

        return on_event

    def _add(self, frame: FrameType, number: int, values: dict[str, str]) -> None:
        code = frame.f_code
        if number not in _assertions(code.co_filename):
            self.run.steps.append(Step((code.co_filename, number, code.co_qualname), values))


def _is_traced(frame: FrameType) -> bool:
    """Return whether a frame is a function of the user; a module runs only once in a process."""
    code = frame.f_code
    is_function = bool(code.co_flags & inspect.CO_OPTIMIZED)
    return is_function and is_users(frame) and not code.co_filename.startswith("<")


@cache
def _assertions(file: str) -> frozenset[int]:
    """Return the lines of a file's assertions, which pytest rewrites in one of the processes."""
    with suppress(SyntaxError):
        return frozenset(
            number
            for node in ast.walk(ast.parse("".join(linecache.getlines(file))))
            if isinstance(node, ast.Assert)
            for number in range(node.lineno, (node.end_lineno or 0) + 1)
        )
    return frozenset()


def _variables(frame: FrameType) -> dict[str, str]:
    return {
        name: describe(value, _DEPTH_OF_VARIABLES, _ITEMS_OF_VARIABLES)
        for name, value in frame.f_locals.items()
        if name.isidentifier()
    }


def describe(value: Any, depth: int, items: int | None = None) -> str:
    """Return a text for a value that is the same in every process if the value is.

    Args:
        depth: the levels of containers and objects to describe.
        items: the number of items to describe in each; of a sequence the last ones.
    """
    kind = type(value)
    if value is None or issubclass(kind, str | bytes | bytearray | float | complex):
        return repr(value)
    if issubclass(kind, int):
        return repr(value) if value.bit_length() < 2**10 else hex(value)  # long ones have no repr
    if issubclass(kind, Enum) or kind.__module__.partition(".")[0] in _VALUE_MODULES:
        return _ADDRESS.sub("", repr(value))
    if depth:
        if issubclass(kind, list | tuple | deque):
            last = list(islice(reversed(value), items))[::-1]
            return f"[{', '.join(describe(item, depth - 1, items) for item in last)}]"
        if issubclass(kind, set | frozenset):
            # Which items come first differs between processes, so all or none are described.
            few: Set[Any] = value if items is None or len(value) <= items else {len(value)}
            return f"{{{', '.join(sorted(describe(item, depth - 1, items) for item in few))}}}"
        if (fields := value if issubclass(kind, dict) else _fields_of(value)) is not None:
            pairs = sorted(
                f"{describe(key, depth - 1, items)}: {describe(item, depth - 1, items)}"
                for key, item in islice(reversed(dict.items(fields)), items)
            )
            return f"{'' if fields is value else kind.__name__}{{{', '.join(pairs)}}}"
    return f"<{kind.__name__}>"


def _fields_of(value: Any) -> dict[str, Any] | None:
    """Return the attributes of an object of a user's class; None for other objects."""
    kind = type(value)
    module = sys.modules.get(kind.__module__)
    if module is None or issubclass(kind, type) or not is_users_module(vars(module)):
        return None
    fields = {}
    with suppress(AttributeError):
        fields.update(object.__getattribute__(value, "__dict__"))
    for base in kind.__mro__:
        for name, slot in vars(base).items():
            if inspect.ismemberdescriptor(slot):
                with suppress(AttributeError):
                    fields[name] = slot.__get__(value)
    return fields
