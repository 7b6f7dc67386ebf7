"""Replaces functions of the standard library for programs, under all their names."""

import _thread
import _threading_local
import sys
import threading
import warnings
from collections.abc import Callable, Iterator
from functools import partial, wraps
from types import FunctionType, ModuleType
from typing import Any, Final

from kactors.interpreter.preloading import preload
from kactors.programs.current import current
from kactors.programs.dispatchers import dispatcher
from kactors.programs.patches.in_place import IS_LAYOUT_KNOWN, can_change, change, copy_of
from kactors.programs.plain_code import plain_code
from kactors.runtime.mocks import without_mocks
from kactors.runtime.sim.user_tasks import USER_HOST

Replacement = tuple[Any, str, Any]
"""A module or a class, the name of one of its functions, and the replacement."""

_installed: Final[list[Replacement]] = []
_basics: Final[list[Replacement]] = []

_UNKNOWN_LAYOUT: Final = (
    "kactors does not know the function objects of this Python, so a function that was stored "
    "before the first simulation, as in `default_factory=time.time`, is not simulated: use a "
    "version of CPython that kactors supports"
)


def for_programs(original: Any, simulated: Callable[..., Any]) -> Any:
    """Return a function that calls ``simulated(thread, ...)`` in programs, else ``original``."""
    original = copy_of(original)

    @wraps(original)
    @dispatcher
    def dispatch_by_thread(*arguments: Any, **options: Any) -> Any:
        thread = current.thread
        if thread is None:
            return original(*arguments, **options)
        return simulated(thread, *arguments, **options)

    return dispatch_by_thread


def for_all_code(original: Any, simulated: Callable[..., Any], *, programs: bool = True) -> Any:
    """Return a function like that of `for_programs`, which also simulates for plain code."""
    original = copy_of(original)

    @wraps(original)
    @dispatcher
    def dispatch_by_caller(*arguments: Any, **options: Any) -> Any:
        thread = current.thread
        if thread is not None:
            thread = thread if programs else None
        elif (host := USER_HOST.get()) is not None:
            thread = plain_code(host, sys._getframe().f_back)
        if thread is None:
            return original(*arguments, **options)
        return simulated(thread, *arguments, **options)

    return dispatch_by_caller


for_plain_code: Final = partial(for_all_code, programs=False)


def replacements_in(
    owner: Any, functions: dict[str, Callable[..., Any]], dispatch: Any = for_programs
) -> Iterator[Replacement]:
    """Yield a replacement for each function that exists on this platform."""
    for name, simulated in functions.items():
        original = getattr(owner, name, None)
        if original is not None:
            yield owner, name, dispatch(original, simulated)


def install_basics() -> None:
    """Install the replacements that all code of users needs, once; they do not load asyncio."""
    if _basics:
        preload()
        return
    with without_mocks():
        preload()
        # Not lazy: these keep the original functions, so they load before any is replaced.
        from kactors.programs.patches import chance, clocks, refusals, sqlite  # noqa: PLC0415

        for part in (clocks, chance, refusals):
            _basics.extend(part.replacements())
        replace(_basics, in_place=True)
        chance.redirect_shared_generator()
        clocks.replace_dates()
        refusals.refuse_in_libraries()
        sqlite.wait_in_virtual_time()
    if not IS_LAYOUT_KNOWN:
        warnings.warn(_UNKNOWN_LAYOUT, RuntimeWarning, stacklevel=1)


def install() -> None:
    """Install all replacements, once."""
    install_basics()
    if not _installed:
        _install_others()


@without_mocks()
def _install_others() -> None:
    from kactors.programs.patches import (  # noqa: PLC0415 - as in `install_basics`
        authorities,
        chance,
        exits,
        failures,
        handshakes,
        identity,
        locks,
        ordering,
        signals,
        socket_files,
        sockets,
        threads,
    )

    for part in (exits, failures, handshakes, identity, locks, ordering, signals, sockets, threads):
        _installed.extend(part.replacements())
    _installed.extend(authorities.replacements())
    replace(_installed, in_place=False)
    # Local variables of real threads are one for all threads of a program.
    namespace: Any = threading
    namespace.local = _threading_local.local
    chance.replace_defaults()
    socket_files.replace_makefile()


class _Unbound(staticmethod):  # type: ignore[type-arg]  # generic only in the stubs
    """A function that does not become a method in a class, just like `open` or `random.choice`."""

    def __reduce__(self) -> str:
        return self.__name__


def replace(replacements: list[Replacement], *, in_place: bool) -> None:
    """Install replacements; those of functions in C ``in_place``, or else by their names."""
    known: dict[int, Any] = {}
    originals = []
    for owner, name, replacement in replacements:
        original = getattr(owner, name)
        if in_place and can_change(original):
            change(original, replacement)
            continue
        if isinstance(owner, ModuleType):
            if isinstance(replacement, FunctionType) and not isinstance(original, FunctionType):
                replacement = _Unbound(replacement)
            known[id(original)] = replacement
            originals.append(original)  # keeps the identities taken
        setattr(owner, name, replacement)
    if known:
        _replace_imported(known)


def _replace_imported(known: dict[int, Any]) -> None:
    """Replace names that modules have imported, as by ``from time import monotonic``."""
    for module in tuple(sys.modules.values()):
        if getattr(module, "__name__", "").startswith("kactors.programs"):
            continue
        for name, value in tuple(getattr(module, "__dict__", {}).items()):
            replacement = known.get(id(value))
            if replacement is None:
                continue
            # Libraries such as blockbuster find the class of real locks by these names.
            if module is _thread and name in {"LockType", "lock"}:
                continue
            setattr(module, name, replacement)
