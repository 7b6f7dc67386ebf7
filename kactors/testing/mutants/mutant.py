"""Mutants: entries of the corpus, and changes of functions at run time.

An `Edit` consists of the text before and after. The function's source is changed and compiled, and
replaces the code object of the real function. So the change affects all references to the function
(in a table of handlers, in another module), and is undone when the context ends. It is an error if
the text does not occur exactly once, so that outdated mutants are noticed.
"""

import builtins
import dis
import importlib
import inspect
import textwrap
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager
from types import CodeType, FunctionType
from typing import Any

import attrs

from kactors.errors import KactorsError


class MutantError(KactorsError):
    """Base of the errors in the use of mutants."""


class StaleMutant(MutantError):
    """The code that a mutant changes is not what it expects."""


@attrs.frozen(kw_only=True)
class Mutant:
    """A published or well-known bug, as a change of our code.

    Attributes:
        name: for tables and options: words joined by hyphens.
        number: its row in ``tests/mutants/README.md``; several may share one.
        source: the source of the original bug.
        invariant: the broken property, in a few words.
        hunt: the subject that finds it: a key of a corpus module's ``HUNTERS``, or ``raft``.
        notes: further remarks, for example why it is hard to find.
    """

    name: str
    number: int
    source: str
    invariant: str
    apply: Callable[[], AbstractContextManager[None]]
    hunt: str = "raft"
    notes: str = ""


@attrs.frozen
class Edit:
    """One change in one function.

    Attributes:
        module: the module of the function.
        name: ``function`` or ``Class.method``; a property is named as a method is.
        before: text that is in its source exactly once.
        after: the replacement.
    """

    module: str
    name: str
    before: str
    after: str


def edited(*edits: Edit) -> Callable[[], AbstractContextManager[None]]:
    """Return a function that creates a context with these ``edits`` applied.

    Raises:
        StaleMutant: a text does not occur exactly once, or its replacement uses an unknown name.
    """

    @contextmanager
    def apply_edits() -> Iterator[None]:
        with ExitStack() as stack:
            for edit in edits:
                function = _find_function(edit)
                stack.callback(setattr, function, "__code__", function.__code__)
                function.__code__ = _compile_edited(edit, function)
            yield

    return apply_edits


def _find_function(edit: Edit) -> FunctionType:
    member: Any = importlib.import_module(edit.module)
    try:
        for part in edit.name.split("."):
            member = inspect.getattr_static(member, part)
    except AttributeError:
        raise StaleMutant(f"{edit.module} has no {edit.name}: rewrite the mutant") from None
    return _unwrapped_function(member)


def _unwrapped_function(member: Any) -> FunctionType:
    """Return the function inside a property, static method, class method or wrapper."""
    if isinstance(member, property):
        member = member.fget
    member = inspect.unwrap(getattr(member, "__func__", member))
    assert isinstance(member, FunctionType), f"{member} is not a function"
    return member


def _compile_edited(edit: Edit, function: FunctionType) -> CodeType:
    source = textwrap.dedent(inspect.getsource(function))
    count = source.count(edit.before)
    if count != 1:
        raise StaleMutant(
            f"{edit.module}.{edit.name} contains {count} times, not once: {edit.before!r}: "
            "rewrite the mutant"
        )
    text = source.replace(edit.before, edit.after)
    name = f"<mutant of {edit.module}.{edit.name}>"
    scope = dict(function.__globals__)
    exec(compile(text, name, "exec"), scope)  # noqa: S102 - the corpus is code of ours
    code = _unwrapped_function(scope[function.__name__]).__code__
    # A NameError would crash the component, and so count as the detection of the bug.
    for used in _global_names(code):
        if used not in function.__globals__ and not hasattr(builtins, used):
            raise StaleMutant(f"{edit.module}.{edit.name} has no name {used!r}: rewrite the mutant")
    return code


def _global_names(code: CodeType) -> Iterator[str]:
    """Yield the global names that a function reads, also in the functions within it."""
    for instruction in dis.get_instructions(code):
        if instruction.opname == "LOAD_GLOBAL":
            yield instruction.argval
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield from _global_names(constant)
