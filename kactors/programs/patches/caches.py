"""Values of a world that libraries keep for the rest of the process, such as an ID or a host name.

The first run would fill such a cache, and later runs would find it filled. So the functions that
give these values look at their callers, and what those may store is reset when the world ends.
"""

import dis
import sys
from contextlib import suppress
from functools import partial
from itertools import pairwise
from types import CodeType, FrameType
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from kactors.programs.imports import shared_state
from kactors.programs.imports.module_space import is_imported_afresh
from kactors.runtime.frames import is_users
from kactors.runtime.sim import kernel

if TYPE_CHECKING:
    from kactors.runtime.sim import SimHost

_ABSENT: Final = object()
_KNOWN_MAX: Final = 10_000
_CALLERS: Final = 5
_KERNEL: Final = vars(kernel)
"""Beyond its frames is the test."""


class Stores(NamedTuple):
    """Where a function may keep a value beyond its call.

    Attributes:
        variables: the global variables that it assigns.
        attributes: the attributes that it assigns, with the name of a global or ``cls``.
        tables: the global dictionaries that it may add to.
        results: its wrapper of `functools.cache`.
    """

    variables: tuple[str, ...] = ()
    attributes: tuple[tuple[str, str], ...] = ()
    tables: tuple[str, ...] = ()
    results: Any = None


_known: Final[dict[int, tuple[CodeType, Stores | None]]] = {}
"""By the address of the code, because its hash is computed anew for each use."""
_noted: Final[dict[CodeType, None]] = {}


def stores_of(frame: FrameType) -> Stores | None:
    """Return where a running function may keep values; None if nowhere, or only for one life."""
    if (known := _known.get(id(frame.f_code))) is None:
        if len(_known) > _KNOWN_MAX:
            _known.clear()
        known = _known[id(frame.f_code)] = frame.f_code, _read_stores(frame)
    return known[1]


def _read_stores(frame: FrameType) -> Stores | None:
    code, namespace = frame.f_code, frame.f_globals
    top = (module := str(namespace.get("__name__"))).partition(".")[0]
    if top == "kactors" or top in sys.stdlib_module_names or is_imported_afresh(module):
        return None
    steps = list(dis.get_instructions(code))
    first, *rest = code.co_qualname.split(".")
    function = namespace.get(first)
    for name in rest:
        function = vars(function).get(name) if isinstance(function, type) else None
    function = function.__func__ if isinstance(function, classmethod | staticmethod) else function
    stores = Stores(
        variables=tuple(step.argval for step in steps if step.opname == "STORE_GLOBAL"),
        results=function if hasattr(type(function), "cache_clear") else None,
    )
    if not is_users(frame):
        adds = "setdefault" in code.co_names or any(s.opname == "STORE_SUBSCR" for s in steps)
        stores = stores._replace(
            attributes=tuple(
                (load.argval, store.argval)
                for load, store in pairwise(steps)
                if store.opname == "STORE_ATTR"
                and (load.opname == "LOAD_GLOBAL" or load.argval == "cls")
            ),
            tables=tuple(n for n in code.co_names if adds and type(namespace.get(n)) is dict),
        )
    return None if stores == Stores() else stores


def note_callers(host: "SimHost", callers: int = _CALLERS) -> None:
    """Arrange for the stores of the calling functions to be reset when the host's world ends."""
    frame: FrameType | None = sys._getframe(2)
    while frame is not None and callers and frame.f_globals is not _KERNEL:
        known = _known.get(id(frame.f_code))  # saves a call for each reading of the clock
        if (stores := known[1] if known else stores_of(frame)) and frame.f_code not in _noted:
            _reset_later(host, frame, stores)
        frame, callers = frame.f_back, callers - 1


def _reset_later(host: "SimHost", frame: FrameType, stores: Stores) -> None:
    namespace = frame.f_globals
    steps = [] if stores.results is None else [stores.results.cache_clear]
    if not is_users(frame):  # a test looks at its own variables after the world
        for name in stores.variables:
            shared_state.caches.add((id(namespace), name))
            steps.append(partial(_reset_entry, namespace, name, namespace.get(name, _ABSENT)))
        tables = [namespace[name] for name in stores.tables]
        steps += [partial(_reset_table, table, dict(table)) for table in tables]
        for owner_name, name in stores.attributes:
            owner = frame.f_locals.get("cls") if owner_name == "cls" else namespace.get(owner_name)
            shared_state.caches.add((id(owner), name))
            old = getattr(owner, "__dict__", {}).get(name, _ABSENT)
            steps.append(partial(_reset_attribute, owner, name, old))
    _noted[code := frame.f_code] = None
    host.on_close.extend([*steps, partial(_noted.pop, code)])


def _reset_entry(namespace: dict[str, Any], name: str, old: object) -> None:
    namespace.pop(name, None) if old is _ABSENT else namespace.update({name: old})


def _reset_table(table: dict[Any, Any], old: dict[Any, Any]) -> None:
    table.clear()
    table.update(old)


def _reset_attribute(owner: object, name: str, old: object) -> None:
    if name in getattr(owner, "__dict__", ()):
        with suppress(AttributeError):
            delattr(owner, name) if old is _ABSENT else setattr(owner, name, old)
