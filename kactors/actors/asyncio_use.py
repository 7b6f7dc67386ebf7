"""Prepares what users' code needs to run: its own context, and an asyncio loop if it uses one.

The use of asyncio has to be known before an actor is created: a library may start a thread long
before it first touches the event loop. So the code is inspected, beginning at the actor's factory.
The search follows the names that the user's own functions and classes refer to, and the
attributes of the user's objects. It ends at an installed package, which is judged as a whole by its
source. `Actor.uses_asyncio` overrides the result.
"""

import dis
import os
import sys
from collections.abc import Iterable, Iterator
from contextlib import suppress
from enum import Flag, auto
from functools import cache, cached_property, lru_cache, partial
from importlib.util import find_spec, resolve_name
from itertools import islice
from pathlib import Path
from types import CodeType, FunctionType, MemberDescriptorType, MethodType, ModuleType
from typing import Any, ClassVar, Final, NamedTuple
from weakref import WeakKeyDictionary

from kactors.runtime import Host, mocks  # noqa: F401 - `mocks` has to be loaded before tests run
from kactors.runtime.contexts import OWNER, Owner
from kactors.runtime.interface import AsyncFunction, current
from kactors.runtime.sim import SimHost
from kactors.runtime.sim.user_tasks import as_users_task
from kactors.runtime.user_modules import resolved
lazy from kactors.programs.loops.host_loop import run_on_host_loop
lazy from kactors.programs.patches import install_basics
lazy from kactors.runtime.aio.leftovers import note_leftovers
lazy from kactors.runtime.live.guest import run_beside_guest

_OBJECTS_MAX: Final = 5_000
"""The search looks at no more objects than this, so that large data do not slow down a start."""

_ITEMS_MAX: Final = 16
"""The number of items that are looked at in a list or dictionary."""

_NEUTRAL: Final = frozenset(
    {"kactors", "pytest", "_pytest", "hypothesis", "typing_extensions", *sys.stdlib_module_names}
)
"""Packages whose use says nothing about asyncio, although some of them mention it."""

_ASYNCIO_WORDS: Final = frozenset({b"import asyncio", b"from asyncio", b"anyio"})
_PLAIN: Final = frozenset({str, bytes, int, float, bool, type(None), set, frozenset})
_IMPORT_NAME: Final = dis.opmap["IMPORT_NAME"]


class AsyncioUser:
    """The base of `Actor`, with the attribute by which a class overrides what is found here."""

    uses_asyncio: ClassVar[bool | None] = None


class Use(Flag):
    """The event loops that some code uses."""

    NOTHING = 0
    ASYNCIO = auto()
    TRIO = auto()
    DECLARED = auto()
    """A class sets `Actor.uses_asyncio`."""


_without_use: Final[WeakKeyDictionary[Any, None]] = WeakKeyDictionary()
"""Classes and top-level functions from which nothing was reached."""


def with_loop_if_needed(host: Host, async_fn: AsyncFunction, *code: object) -> AsyncFunction:
    """Return ``async_fn``, or a function that runs it as the user's ``code`` needs."""
    if not isinstance(host, SimHost):
        run = partial(_run_owned, async_fn) if _is_users(code) else async_fn
        return _beside_guest_if_needed(host, run, code)
    run = async_fn
    if (use := find_use(*code)) is not Use.NOTHING and use & Use.ASYNCIO:  # `&` is slow
        run = partial(run_on_host_loop, host, async_fn)
    elif _is_users(code):
        _install_basics(len(sys.modules))
    else:
        return async_fn
    return partial(as_users_task, host, Owner(async_fn), run)


@lru_cache(maxsize=1)
def _install_basics(modules: int) -> None:
    """Prepare for users' code, and do so again whenever the number of modules has changed."""
    del modules
    install_basics()


def stays_on_loop(run: AsyncFunction) -> bool:
    """Return whether a result of `with_loop_if_needed` runs its function in the caller's task."""
    while type(run) is partial and run.func in (as_users_task, _run_owned):
        run = run.args[-1]
    return type(run) is not partial


def _is_users(code: Iterable[object], depth: int = 4) -> bool:
    """Return whether some functions, classes or objects are a user's, or are given such ones."""
    for thing in code:
        kind = type(thing)
        given: list[object] = []
        if type(thing) is partial:
            given = [thing.func, *thing.args, *thing.keywords.values()]
        elif type(thing) is MethodType:
            given = [thing.__func__, thing.__self__]
        elif type(thing) is FunctionType:
            given = list(_closure_of(thing))
        named: Any = thing if kind is FunctionType or issubclass(kind, type) else kind
        package = str(named.__module__).partition(".")[0]
        # A function that `exec` has defined has no module, and such a class claims to be a builtin.
        is_actor = issubclass(kind, type) and AsyncioUser in named.__mro__
        if package != "kactors" and (is_actor or package not in sys.stdlib_module_names):
            return True
        if package == "kactors" and "factory" in vars(kind):  # such as the plan of an actor
            given = [getattr(thing, "factory", None)]
        if depth and _is_users(given, depth - 1):
            return True
    return False


async def _run_owned(async_fn: AsyncFunction, *args: Any) -> Any:
    """Run a user's code in the live world, as the owner of what it starts on an asyncio loop."""
    OWNER.set(Owner(async_fn))
    loop = getattr(current.resolve(), "loop", None)  # only the runtime on asyncio has one
    if loop is not None and not hasattr(loop, "_kactors_notes"):  # an import takes microseconds
        note_leftovers(loop)
    return await async_fn(*args)


def _beside_guest_if_needed(
    host: Host, async_fn: AsyncFunction, code: Iterable[object]
) -> AsyncFunction:
    loop = getattr(getattr(host, "world", None), "guest_loop", None)
    if loop is None:
        return async_fn
    # In a guest run, code that uses both has always run on trio, and must stay there.
    use = find_use(*code)
    if use is Use.ASYNCIO or use & Use.DECLARED:
        return partial(run_beside_guest, loop, async_fn)
    return async_fn


def find_use(*code: object) -> Use:
    """Return which event loops are used by some functions, classes or objects."""
    use = Use.NOTHING
    if len(code) == 1 and type(code[0]) is type and code[0] in _without_use:
        return use
    seen: dict[int, object] = {}
    queue = list(code)
    for thing in queue:  # breadth first: the list grows meanwhile
        if type(thing) is Use:
            use |= thing
        elif type(thing) not in _PLAIN and id(thing) not in seen and len(seen) < _OBJECTS_MAX:
            seen[id(thing)] = thing
            queue += _references(thing)
    if not use and len(seen) < _OBJECTS_MAX:
        for thing in seen.values():
            if type(thing) is type or (type(thing) is FunctionType and not thing.__closure__):
                _without_use[thing] = None
    return use


def _references(thing: Any) -> Iterable[object]:
    """Return the objects that one object leads to, or the `Use` of its package."""
    # `type` and not `isinstance`, which would run the code of proxies and mocks.
    kind = type(thing)
    if issubclass(kind, type):
        return () if kind is type and thing in _without_use else _of_class(thing)
    if kind is FunctionType:
        return () if thing in _without_use else _of_function(thing)
    if issubclass(kind, ModuleType):
        return (_use_of_package(thing.__name__) or Use.NOTHING,)
    if kind is partial:
        if str(getattr(thing.func, "__module__", "")).startswith("kactors."):
            return (thing.keywords.get("factory"),)  # an actor of ours that runs a user's object
        return (thing.func, *thing.args, *thing.keywords.values())
    if kind is MethodType:
        return (thing.__func__, thing.__self__)
    if kind in (staticmethod, classmethod):
        return (thing.__func__,)
    if kind is property:
        return (thing.fget, thing.fset)
    if kind is cached_property:
        return (thing.func,)
    if kind in (list, tuple):
        return islice(thing, _ITEMS_MAX)
    if kind in (dict, frozendict):
        return islice(thing.values(), _ITEMS_MAX)
    return _of_instance(thing, kind)


def _of_class(cls: type) -> Iterator[object]:
    is_actor = AsyncioUser in cls.__mro__
    declared = cls.uses_asyncio if is_actor else None  # type: ignore[attr-defined]  # it is an Actor
    if declared is not None:
        yield Use.ASYNCIO | Use.DECLARED if declared else Use.NOTHING
    # A class that `exec` has defined without a module name claims to be a builtin.
    elif (use := _use_of_package(cls.__module__)) is not None and not (
        is_actor and cls.__module__ == "builtins"
    ):
        yield use
    else:
        yield from cls.__bases__
        yield from vars(cls).values()


def _of_instance(instance: Any, kind: type) -> Iterator[object]:
    yield kind
    if AsyncioUser in kind.__mro__ and kind.uses_asyncio is not None:  # type: ignore[attr-defined]  # it is an Actor
        return
    attributes: dict[str, object] = {}
    with suppress(AttributeError):
        attributes = object.__getattribute__(instance, "__dict__")
    if _use_of_package(kind.__module__) is not None and kind.__name__ != "SimpleNamespace":
        yield attributes.get("__wrapped__")  # as of `functools.cache`
        return
    yield from attributes.values()
    for base in kind.__mro__:
        for slot in vars(base).values():
            if type(slot) is MemberDescriptorType:
                with suppress(AttributeError):
                    yield slot.__get__(instance)


def _of_function(function: FunctionType) -> Iterator[object]:
    yield vars(function).get("__wrapped__")
    namespace = function.__globals__
    use = _use_of_package(namespace.get("__name__"))
    if use is not None:
        yield use
        return
    names, imports = _names_in(function.__code__)
    values = [resolved(namespace[name]) for name in names if name in namespace]
    values += _closure_of(function)
    values += (*(function.__defaults__ or ()), *(function.__kwdefaults__ or {}).values())
    for name in imports:
        with suppress(ImportError):
            name = resolve_name(name, namespace.get("__package__"))
            values.append(sys.modules.get(name) or _use_of_source(name.partition(".")[0]))
    modules: set[int] = set()
    for value in values:  # it grows meanwhile
        yield value
        is_own_module = type(value) is ModuleType and _use_of_package(value.__name__) is None
        if is_own_module and id(value) not in modules:
            modules.add(id(value))
            values += [resolved(vars(value)[name]) for name in names if name in vars(value)]


def _closure_of(function: FunctionType) -> Iterator[object]:
    for cell in function.__closure__ or ():
        with suppress(ValueError):  # the variable has no value yet
            yield cell.cell_contents


@lru_cache(maxsize=10_000)
def _names_in(code: CodeType) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Return the names in a function and its inner ones, and the modules that they import."""
    names, imports = list(code.co_names), []
    if _IMPORT_NAME in code.co_code[::2]:
        steps = [step for step in dis.get_instructions(code) if step.opname != "EXTENDED_ARG"]
        imports = [
            "." * steps[index - 2].argval + step.argval  # the level is loaded two steps before
            for index, step in enumerate(steps)
            if step.opcode == _IMPORT_NAME
        ]
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            inner_names, inner_imports = _names_in(constant)
            names += inner_names
            imports += inner_imports
    return tuple(dict.fromkeys(names)), tuple(imports)


def _use_of_package(module: object) -> Use | None:
    """Return what the package of a module uses; None if it is the user's own code."""
    top = str(module).partition(".")[0]
    if top in _NEUTRAL or top in ("_asyncio", "trio"):
        return _use_of_source(top)
    file = getattr(sys.modules.get(str(module)), "__file__", None) or ""
    installed = "site-packages" in file or "dist-packages" in file
    return _use_of_source(top) if installed and not _scan(top).is_built_on_kactors else None


def _use_of_source(top: str) -> Use:
    """Return what a top-level package uses, without importing it."""
    if top in ("asyncio", "_asyncio"):
        return Use.ASYNCIO
    if top == "trio":
        return Use.TRIO
    return Use.NOTHING if top in _NEUTRAL else _scan(top).use


class _Package(NamedTuple):
    """The findings about a package's source."""

    use: Use
    is_built_on_kactors: bool


@cache
def _scan(top: str) -> _Package:
    """Read a package's source; return what it uses, and whether it is built on kactors."""
    words = {*_ASYNCIO_WORDS, b"async def ", b"import trio", b"kactors"}
    present: set[bytes] = set()
    for file in _source_files(top):
        with suppress(OSError):
            source = file.read_bytes()
            present |= {word for word in words - present if word in source}
    use = Use.NOTHING
    if b"async def " in present and present & _ASYNCIO_WORDS:
        use |= Use.ASYNCIO
    if b"import trio" in present:
        use |= Use.TRIO
    return _Package(use, b"kactors" in present)


def _source_files(top: str) -> Iterator[Path]:
    try:
        spec = find_spec(top)
    except ImportError, ValueError:
        return
    if spec is None:
        return
    if spec.origin and not spec.submodule_search_locations:
        yield Path(spec.origin)
    for location in spec.submodule_search_locations or ():
        for folder, folders, files in os.walk(location):
            folders[:] = [name for name in folders if name not in ("tests", "testing", "_tests")]
            yield from (Path(folder, name) for name in files if name.endswith(".py"))
