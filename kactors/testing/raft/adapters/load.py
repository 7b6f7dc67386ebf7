"""Loads Raft implementations by name, and adapts plain classes."""

from functools import cache
from types import ModuleType
from typing import Any, Final

from kactors.errors import KactorsError
from kactors.search.user_code import CannotLoad, load_named, located
from kactors.testing.raft.adapters.class_adapter import ClassRaft, UnknownShape, has_shape
from kactors.testing.raft.adapters.ours import OURS
from kactors.testing.raft.adapters.protocol import Implementation, Testable
from kactors.testing.raft.adapters.traits import missing_for_traits
from kactors.testing.raft.errors import HarnessError


class NoImplementation(KactorsError):
    """There is no Raft implementation with this name."""


#: The attributes that an implementation needs; see `kactors.testing.raft.adapters.protocol`.
_WANTED: Final = ("name", "capabilities", "bootstrap", "empty", "start", "promises", "describe")
#: An adapter has at least one of these attributes, and not the methods of a member.
_ADAPTER: Final = ("bootstrap", "new_disk", "capabilities", "promises")


def implementation_of(loaded: Testable) -> Implementation:
    """Return an implementation unchanged; adapt a plain class, or a module that starts members."""
    if isinstance(loaded, ModuleType):
        return load_implementation(loaded.__name__)
    if isinstance(loaded, type):
        return _as_implementation(loaded)  # type: ignore[arg-type]  # classes have hashes
    return loaded


@cache
def _as_implementation(cls: type[Any]) -> Implementation:
    is_adapter = any(hasattr(cls, name) for name in _ADAPTER) and not has_shape(cls)
    implementation: Implementation = cls() if is_adapter else ClassRaft(cls)
    return implementation


@cache
def load_implementation(text: str) -> Implementation:
    """Return the implementation ``module:NAME``; by default the project's own.

    Args:
        text: the name of a class with ``tick``, ``receive`` and ``propose``, or of an adapter;
            or only the name of a module with ``start`` and ``submit``.

    Raises:
        NoImplementation: there is none, or something is missing.
    """
    if not text:
        return OURS
    if ":" not in text:
        # It loads asyncio and the simulated hosts, which the other implementations do without.
        from kactors.testing.raft.hosted.implementation import HostedRaft

        try:
            return HostedRaft(text.removesuffix(".py"))
        except HarnessError as problem:
            raise NoImplementation(str(problem)) from problem
    try:
        implementation = implementation_of(load_named(text))
    except CannotLoad as problem:
        raise NoImplementation(str(problem)) from problem
    except UnknownShape as problem:
        raise NoImplementation(f"{text} cannot be tested: {problem}") from problem
    except (Exception, SystemExit) as problem:  # whatever a user's module raises
        kind = type(problem).__name__
        raise NoImplementation(f"{text} cannot be used: {kind}: {located(problem)}") from problem
    if missing := [name for name in _WANTED if not hasattr(implementation, name)]:
        raise NoImplementation(
            f"{text} is not a Raft implementation: write a class with tick(), receive(sender, "
            "message) and propose(command), or inherit from kactors.testing.raft.Adapter, and "
            f"add {', '.join(missing)}"
        )
    if problem_with_traits := missing_for_traits(implementation):
        raise NoImplementation(f"{text} cannot be tested: {problem_with_traits}")
    return implementation
