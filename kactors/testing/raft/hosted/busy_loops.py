"""Lets time pass in a member's ``while`` loops that never wait.

A real kernel preempts a thread that spins until another one sets a flag. Simulated threads only
switch when they wait, so the user's modules are compiled with a call at the top of each such loop.
Unlike a timer, that interrupts every run at the same place.
"""

import ast
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from functools import lru_cache, partial
from importlib.machinery import ModuleSpec, PathFinder, SourceFileLoader
from pathlib import Path
from types import CodeType, ModuleType
from typing import Final
from weakref import WeakKeyDictionary

from greenlet import GreenletExit

from kactors.programs.current import current
from kactors.programs.imports.module_space import is_private
from kactors.programs.processes.process import Process
from kactors.programs.processes.thread import ProgramThread

_HOOK: Final = "__kactors_iteration__"
#: Iterations without a wait until a thread is preempted; fewer once it is known to spin.
_FIRST_ITERATIONS, _LATER_ITERATIONS = 1000, 10
_PREEMPTED_SECONDS: Final = 0.000_1
#: For each thread, its latest turn, the iterations in that turn, and their limit.
_loops: Final[WeakKeyDictionary[ProgramThread, tuple[int, int, int]]] = WeakKeyDictionary()


def _count_iteration(owner: Process | None) -> None:
    if owner is not None and owner.dead:
        raise GreenletExit  # a bare ``except`` in the loop would swallow the kill again and again
    if (thread := current.thread) is None:
        return
    turn, done, limit = _loops.get(thread, (-1, 0, _FIRST_ITERATIONS))
    if turn == current.turn and done >= limit:
        thread.sleep(_PREEMPTED_SECONDS)
        limit = _LATER_ITERATIONS
    _loops[thread] = current.turn, done + 1 if turn == current.turn else 1, limit


@lru_cache(maxsize=1024)
def _compile(source: bytes, path: str) -> CodeType:
    tree = ast.parse(source, path)
    for loop in [node for node in ast.walk(tree) if isinstance(node, ast.While)]:
        call = ast.Expr(ast.Call(ast.Name(_HOOK, ast.Load()), [], []))
        loop.body.insert(0, ast.copy_location(call, loop.test))
    return compile(ast.fix_missing_locations(tree), path, "exec", dont_inherit=True)


class _Loader(SourceFileLoader):
    def exec_module(self, module: ModuleType) -> None:
        thread = current.thread
        owner = thread.process if thread is not None and is_private(module.__name__) else None
        setattr(module, _HOOK, partial(_count_iteration, owner))
        # Not in `get_code`, whose result `runpy` executes in a namespace without the hook.
        code = _compile(self.get_data(self.path), self.path)
        exec(code, vars(module))  # noqa: S102 - the user's own module, as any loader runs it


class _Finder:
    """Finds the user's own modules; installed libraries do not spin, and are left as they are."""

    @staticmethod
    def find_spec(
        name: str, path: Sequence[str] | None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        top = name.partition(".")[0]
        if current.thread is None or top in sys.stdlib_module_names or top == "kactors":
            return None
        spec = PathFinder.find_spec(name, path, target)
        if spec is None or type(spec.loader) is not SourceFileLoader:
            return None
        if {"site-packages", "dist-packages"} & {*Path(spec.loader.path).parts}:
            return None
        spec.loader = _Loader(name, spec.loader.path)
        return spec


@contextmanager
def preempting() -> Iterator[None]:
    """Compile the modules that members import in this context, so that their loops can wait."""
    # After the finder that makes libraries such as psycopg refuse to open real sockets.
    sys.meta_path.insert(sys.meta_path.index(PathFinder), finder := _Finder())
    try:
        yield
    finally:
        sys.meta_path.remove(finder)
