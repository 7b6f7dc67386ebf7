"""Loads Raft implementations by name, and adapts plain classes."""

import re
from contextlib import suppress
from functools import cache
from importlib.util import decode_source
from symtable import symtable
from types import ModuleType
from typing import Any, Final

from kactors.errors import KactorsError
from kactors.search.error_locations import described
from kactors.search.user_code import (
    CannotLoad,
    Reference,
    choose_name,
    importable_name,
    load_module,
)
from kactors.testing.raft.adapters.class_adapter import ClassRaft, UnknownShape, has_shape
from kactors.testing.raft.adapters.ours import OURS
from kactors.testing.raft.adapters.protocol import Implementation, Testable
from kactors.testing.raft.adapters.traits import missing_for_traits
from kactors.testing.raft.errors import HarnessError
lazy from kactors.testing.raft.hosted.implementation import HostedRaft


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
    implementation: Implementation = cls() if _is_adapter(cls) else ClassRaft(cls)
    return implementation


def is_hosted(text: str) -> bool:
    """Return whether a text names a module that starts members, and not a class.

    The code is only read, because only the members may import such a module.
    """
    reference = Reference.parse(text)
    if not text or reference.name:
        return False
    if text.endswith(".py") and (file := reference.file):
        with suppress(OSError, SyntaxError, ValueError):  # its import will report that
            source = decode_source(file.read_bytes())
            names = symtable(source, text, "exec").get_identifiers()
            may_start = "start" in names or "submit" in names or "import *" in source
            return may_start or not re.search(r"(?m)^class ", source)
    return True


def _is_adapter(cls: type[Any]) -> bool:
    return any(hasattr(cls, name) for name in _ADAPTER) and not has_shape(cls)


def _load_class(text: str) -> Any:
    """Return the named object, or else the file's adapter, or else its plain class."""
    reference = Reference.parse(text)
    module = load_module(reference)
    classes = [value for value in vars(module).values() if isinstance(value, type)]
    own = [cls for cls in classes if cls.__module__ == module.__name__]
    # An adapter usually stands beside the class of its members.
    rafts = list(filter(_is_adapter, own)) or list(filter(has_shape, own))
    noun = "functions start() and submit(), and no class with tick(), receive() and propose()"
    name = choose_name(module, reference, noun, lambda value: any(value is cls for cls in rafts))
    return getattr(module, name)


@cache
def load_implementation(text: str) -> Implementation:
    """Return the implementation that a `Reference` names; by default the project's own.

    Args:
        text: the name of a class with ``tick``, ``receive`` and ``propose``, or of an adapter;
            or only the name of a module with ``start`` and ``submit``.

    Raises:
        NoImplementation: there is none, or something is missing.
    """
    if not text:
        return OURS
    if is_hosted(text):
        try:
            return HostedRaft(importable_name(Reference(text)))
        except (HarnessError, CannotLoad) as problem:
            raise NoImplementation(str(problem)) from problem
    try:
        implementation = implementation_of(_load_class(text))
    except CannotLoad as problem:
        raise NoImplementation(str(problem)) from problem
    except UnknownShape as problem:
        raise NoImplementation(f"{text} cannot be tested: {problem}") from problem
    except (Exception, SystemExit) as problem:  # whatever a user's module raises
        raise NoImplementation(f"{text} cannot be used: {described(problem)}") from problem
    if missing := [name for name in _WANTED if not hasattr(implementation, name)]:
        raise NoImplementation(
            f"{text} is not a Raft implementation: write a class with tick(), receive(sender, "
            "message) and propose(command), or inherit from kactors.testing.raft.Adapter, and "
            f"add {', '.join(missing)}"
        )
    if problem_with_traits := missing_for_traits(implementation):
        raise NoImplementation(f"{text} cannot be tested: {problem_with_traits}")
    return implementation
