"""Values of a world that libraries keep for the rest of the process, such as an ID or a host name.

The first run would fill such a cache, and later runs would find it filled. So the functions that
give these values look at their callers, and what those may store is reset when the world ends.

Only callers in the package that asks for the value count, and of the user's code only the first.
Others keep an object that merely has a timestamp in it, such as a metric, and making that again may
fail.
"""

import dis
import sys
from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import partial
from itertools import filterfalse, pairwise
from types import CodeType, FrameType, NoneType
from typing import Any, Final, NamedTuple
from weakref import WeakKeyDictionary

from kactors.programs.imports import shared_state
from kactors.programs.imports.module_space import is_imported_afresh
from kactors.programs.plain_code import running_imports
from kactors.runtime.frames import is_users
from kactors.runtime.sim import kernel
lazy from kactors.runtime.sim import SimHost

_ABSENT = sentinel("_ABSENT")
_KNOWN_MAX: Final = 10_000
_CALLERS: Final = 5
_FILLERS: Final = bytes([dis.opmap["CACHE"], dis.EXTENDED_ARG])
_STORING: Final = (
    bytes([dis.opmap["STORE_GLOBAL"]]),
    bytes([dis.opmap["LOAD_GLOBAL"], dis.opmap["STORE_ATTR"]]),
)
_KERNEL: Final = vars(kernel)
"""Beyond its frames is the test."""
_PASSING_ON: Final = ("kactors", "os", "platform", "random", "secrets", "tempfile", "uuid")
"""The modules that return such values to their callers, unlike `logging` or `queue`."""
_NO_CACHES: Final = ("kactors", "trio")
"""trio stores only that it is running, which a reset would declare again after the world."""


class _Stores(NamedTuple):
    """The places in which a function may keep a value beyond its call.

    Attributes:
        results: its wrapper of `functools.cache`.
        variables: the global variables that it assigns.
        attributes: the attributes that it assigns, with the name of a global or ``cls``.
        tables: the global dictionaries that it adds to.
    """

    results: Any = None
    variables: tuple[str, ...] = ()
    attributes: tuple[tuple[str, str], ...] = ()
    tables: tuple[str, ...] = ()


class _Caller(NamedTuple):
    """A function; ``package`` is empty if it passes values on, and ``name`` if it keeps none."""

    code: CodeType
    package: str
    name: str
    is_users: bool
    stores: _Stores | None


_known: Final[dict[int, _Caller]] = {}
"""By the address of the code, because its hash is computed anew for each use."""
_resets: Final[WeakKeyDictionary[object, dict[CodeType, list[Callable[[], None]]]]] = (
    WeakKeyDictionary()
)
"""The action for each function at the end of a world, by the world's kernel."""


def note_callers(host: "SimHost") -> str:
    """Arrange for the stores of the calling functions to be reset when the host's world ends.

    Returns:
        The name of the function that asks; empty for one of the user that keeps nothing.
    """
    frame: FrameType | None = sys._getframe(3)  # the nearer ones are those of patches
    first, left = None, _CALLERS
    while left and frame is not None and frame.f_globals is not _KERNEL:
        caller = _known.get(id(frame.f_code)) or _describe(frame)
        if caller.package:
            first = first or caller
            if caller.package != first.package:
                break
            if caller.stores is not None:
                _reset_later(host, frame, caller.stores)
            left = 0 if caller.is_users else left - 1
        frame = frame.f_back
    return "" if first is None else first.name


def shared_import() -> str | None:
    """Return the module that is being imported, if that happens only once in the process."""
    return next(filterfalse(is_imported_afresh, running_imports()), None)


def _describe(frame: FrameType) -> _Caller:
    code, module = frame.f_code, str(frame.f_globals.get("__name__"))
    top, of_user = module.partition(".")[0], is_users(frame)
    is_ignored = top in _NO_CACHES or top in sys.stdlib_module_names or is_imported_afresh(module)
    stores = None if is_ignored else _read_stores(frame)
    name = "" if of_user and stores is None else f"{module}.{code.co_qualname}"
    if len(_known) > _KNOWN_MAX:
        _known.clear()
    _known[id(code)] = _Caller(code, "" if top in _PASSING_ON else top, name, of_user, stores)
    return _known[id(code)]


def _read_stores(frame: FrameType) -> _Stores | None:
    first, *rest = frame.f_code.co_qualname.split(".")
    function = frame.f_globals.get(first)
    for name in rest:
        function = vars(function).get(name) if isinstance(function, type) else None
    function = function.__func__ if isinstance(function, classmethod | staticmethod) else function
    steps = list(dis.get_instructions(frame.f_code)) if _may_store(frame) else []
    stores = _Stores(
        results=function if hasattr(type(function), "cache_clear") else None,
        variables=tuple(step.argval for step in steps if step.opname == "STORE_GLOBAL"),
    )
    if not is_users(frame):
        # A step that fills a table begins at the same place in the source as the table's name.
        filling = {_start(s) for s in steps if s.opname == "STORE_SUBSCR"}
        filling |= {_start(load) for load, s in pairwise(steps) if s.argval == "setdefault"}
        stores = stores._replace(
            attributes=tuple(
                (load.argval, store.argval)
                for load, store in pairwise(steps)
                if store.opname == "STORE_ATTR"
                and (load.opname == "LOAD_GLOBAL" or load.argval == "cls")
            ),
            tables=tuple(
                s.argval for s in steps if s.opname == "LOAD_GLOBAL" and _start(s) in filling
            ),
        )
    return None if stores == _Stores() else stores


def _may_store(frame: FrameType) -> bool:
    """Return False for most functions that store nothing, far sooner than `dis` could tell."""
    code, namespace = frame.f_code, frame.f_globals
    operations = code.co_code[::2].translate(None, _FILLERS)
    return (
        any(pattern in operations for pattern in _STORING)
        or "cls" in (*code.co_varnames, *code.co_freevars)
        or any(type(namespace.get(name, _ABSENT)) in {dict, NoneType} for name in code.co_names)
    )


def _start(step: dis.Instruction) -> object:
    return step.positions and (step.positions.lineno, step.positions.col_offset)


def _reset_later(host: "SimHost", frame: FrameType, stores: _Stores) -> None:
    resets = _resets.setdefault(host.kernel, {})
    # Nothing would set again what an import has set.
    if frame.f_code not in resets and shared_import() is None:
        resets[frame.f_code] = list(_resets_of(frame, stores))
        host.on_close.append(partial(_reset, resets))


def _resets_of(frame: FrameType, stores: _Stores) -> Iterator[Callable[[], None]]:
    if stores.results is not None:
        yield stores.results.cache_clear
    if is_users(frame):  # a test looks at its own variables after the world
        return
    namespace = frame.f_globals
    for name in stores.tables:
        if type(table := namespace.get(name)) is dict:
            yield partial(_reset_table, table, dict(table))
    places: list[tuple[Any, str]] = [(namespace, name) for name in stores.variables]
    for owner, name in stores.attributes:
        places.append(((frame.f_locals if owner == "cls" else namespace).get(owner), name))
    for owner, name in places:
        entries = namespace if owner is namespace else getattr(owner, "__dict__", {})
        shared_state.caches.add((id(owner), name))
        if not shared_state.is_stand_in(old := entries.get(name, _ABSENT)):
            yield partial(_reset_place, owner, name, old)


def _reset(resets: dict[CodeType, list[Callable[[], None]]]) -> None:
    while resets:  # the last function first, because it has seen what earlier ones have stored
        for step in resets.popitem()[1]:
            step()


def _reset_table(table: dict[Any, Any], old: dict[Any, Any]) -> None:
    table.clear()
    table.update(old)


def _reset_place(owner: object, name: str, old: object) -> None:
    if type(owner) is dict:
        owner.pop(name, None) if old is _ABSENT else owner.update({name: old})
    elif name in getattr(owner, "__dict__", ()):
        with suppress(AttributeError):
            delattr(owner, name) if old is _ABSENT else setattr(owner, name, old)
