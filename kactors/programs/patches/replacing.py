"""Replaces functions of the standard library for programs, under all their names."""

import _threading_local
import sys
import threading
from collections.abc import Callable, Iterator
from functools import wraps
from types import ModuleType
from typing import Any, Final

from kactors.programs.current import current

Replacement = tuple[Any, str, Any]
"""A module or a class, the name of one of its functions, and the replacement."""

_installed: Final[list[Replacement]] = []


def for_programs(original: Any, simulated: Callable[..., Any]) -> Any:
    """Return a function that calls ``simulated(thread, ...)`` in programs, else ``original``."""

    @wraps(original)
    def dispatch_by_thread(*arguments: Any, **options: Any) -> Any:
        thread = current.thread
        if thread is None:
            return original(*arguments, **options)
        return simulated(thread, *arguments, **options)

    return dispatch_by_thread


def replacements_in(owner: Any, functions: dict[str, Callable[..., Any]]) -> Iterator[Replacement]:
    """Yield a replacement for each function that exists on this platform."""
    for name, simulated in functions.items():
        original = getattr(owner, name, None)
        if original is not None:
            yield owner, name, for_programs(original, simulated)


def install() -> None:
    """Install all replacements, once."""
    if _installed:
        return
    from kactors.programs.patches import (
        chance,
        clocks,
        handshakes,
        identity,
        locks,
        refusals,
        signals,
        sockets,
        threads,
    )

    for part in (clocks, chance, handshakes, identity, locks, refusals, signals, sockets, threads):
        _installed.extend(part.replacements())
    known: dict[int, Any] = {}
    originals = []
    for owner, name, replacement in _installed:
        original = getattr(owner, name)
        if isinstance(owner, ModuleType):
            known[id(original)] = replacement
            originals.append(original)  # keeps the identities taken
        setattr(owner, name, replacement)
    _replace_imported(known)
    # Local variables of real threads are one for all threads of a program.
    namespace: Any = threading
    namespace.local = _threading_local.local
    clocks.replace_dates()
    refusals.refuse_clients_in_c()
    chance.replace_defaults()


def _replace_imported(known: dict[int, Any]) -> None:
    """Replace names that modules have imported, as by ``from time import monotonic``."""
    for module in tuple(sys.modules.values()):
        if getattr(module, "__name__", "").startswith("kactors.programs"):
            continue
        for name, value in tuple(getattr(module, "__dict__", {}).items()):
            replacement = known.get(id(value))
            if replacement is not None:
                setattr(module, name, replacement)
