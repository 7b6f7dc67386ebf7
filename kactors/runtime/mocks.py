"""Keeps the mocks of tests and the code of the simulation apart.

The patches are installed once, in whichever test simulates first, so they go beneath its mocks. On
top of one they would override it, and vanish with it, so that later tests deleted real files.

The simulation itself stands for code in C and for the kernel, which no mock reaches. So its modules
get private copies of modules such as `os`, in place of those that they have imported.
"""

import gc
import sys
from collections.abc import Generator, Iterable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from importlib import import_module
from importlib.machinery import ModuleSpec, PathFinder
from inspect import unwrap
from operator import is_
from types import BuiltinFunctionType, CellType, FunctionType, ModuleType
from typing import Any, Final, NamedTuple, cast

_LOADED: Final = "datetime os random select selectors socket subprocess threading time uuid"
_WITH_COPIED_CODE: Final = ("genericpath", "os", "posixpath", "shutil")
"""Their functions are copied as well, so that they call those of the copies."""
_COPIED: Final = (
    "genericpath os posixpath shutil _thread fcntl io random select signal socket ssl stat "
    "tempfile threading time asyncio ctypes mmap"
)
_WATCHED: Final = f"""
    {_LOADED} {_COPIED} _io _posixsubprocess _signal _threading_local asyncio.base_events
    asyncio.selector_events asyncio.tasks atexit builtins concurrent.futures._base pathlib
    concurrent.futures.thread importlib.machinery platform queue socketserver sqlite3 weakref
    pathlib._os
""".split()
_OF_FILES: Final = ("posix", "io", "_io")
_ABSENT: Final[Any] = sentinel("_ABSENT")

_modules: Final[dict[str, ModuleType]] = {}
_originals: Final[dict[Any, dict[str, Any]]] = {}
"""The variables of those modules and their classes, with kactors' patches and without mocks."""
_exchanged: Final[list[tuple[ModuleType, str, Any]]] = []
"""The variables of kactors' modules that hold copies, with their real values."""
_latest_copies: Final[dict[int, Any]] = {}
_blocks: Final[list[ExitStack]] = []
"""The last steps of the running `without_mocks`; empty outside of it."""


@contextmanager
def without_mocks(*libraries: ModuleType) -> Generator[None]:
    """Set all mocks aside for a block, and then put them on top of what the block has patched.

    Args:
        libraries: the modules that the block patches, apart from the usual ones.
    """
    if _blocks:
        _set_aside(_watch(libraries), _blocks[0])
        yield
        return
    with ExitStack() as at_end:
        _blocks.append(at_end)
        at_end.callback(_blocks.clear)
        while _exchanged:
            setattr(*_exchanged.pop())
        fakes = {name: sys.modules[name] for name in _modules if name in sys.modules}
        at_end.callback(sys.modules.update, fakes)  # pyfakefs replaces whole modules
        sys.modules.update(_modules)
        _watch(libraries)
        _set_aside(list(_originals), at_end)
        try:
            yield
        finally:
            _note_patches(list(_originals))
            _watch()
            _give_copies()


def _set_aside(owners: list[Any], at_end: ExitStack) -> None:
    mocks = [(owner, name, mock) for owner in owners for name, mock in _changed(owner)]
    for owner, name, _ in mocks:
        _put(owner, name, _originals[owner].get(name, _ABSENT))
    hidden = [getattr(owner, name, None) for owner, name, _ in mocks]
    # Now, because afterwards the patches would be among them.
    holders = gc.get_referrers(*filter(callable, hidden)) if mocks else []

    @at_end.callback
    def put_back() -> None:
        for (owner, name, mock), original in zip(mocks, hidden, strict=True):
            if callable(original) and (patch := getattr(owner, name)) != original:
                _redirect(holders, original, patch)
            _put(owner, name, mock)


def _changed(owner: Any) -> Iterator[tuple[str, Any]]:
    """Yield what has been replaced or deleted in a module or a class, except for its variables."""
    originals, present = _originals[owner], vars(owner).copy()
    if len(present) == len(originals) and all(
        map(is_, present.values(), originals.values(), strict=True)
    ):
        return
    for name in originals | present:
        if (value := present.get(name, _ABSENT)) is not (original := originals.get(name, _ABSENT)):
            for base in getattr(owner, "__mro__", ())[1:]:
                original = vars(base).get(name, _ABSENT) if original is _ABSENT else original
            if original is not _ABSENT and _is_fixed(owner, name, original):
                yield name, value


def _is_fixed(owner: Any, name: str, value: Any) -> bool:
    """Return whether only a mock or a patch would replace something."""
    if owner.__name__ in _WITH_COPIED_CODE:
        return True
    is_code = callable(value) or isinstance(value, ModuleType | property)
    is_variable = isinstance(owner, ModuleType) and (name.endswith("hook") or name == "_")
    return (is_code and not is_variable) or name.isupper()


def _put(owner: Any, name: str, value: Any) -> None:
    with suppress(TypeError):  # a class in C, which only a trick has changed
        delattr(owner, name) if value is _ABSENT else setattr(owner, name, value)


def _watch(libraries: Iterable[ModuleType] = ()) -> list[Any]:
    """Note the originals in the modules that are new, and return these and their classes."""
    _modules.update({name: sys.modules[name] for name in _WATCHED if _is_new(name)})
    modules = [module for module in (*_modules.values(), *libraries) if module not in _originals]
    # Of several mocks on one function, the first has hidden the one that has the right name.
    hidden = sorted(
        _undoings() if modules else (),
        key=lambda undoing: getattr(undoing.value, "__name__", None) == undoing.name,
    )
    _originals.update(new := _variables_in(modules, hidden))
    return list(new)


def _variables_in(modules: list[ModuleType], hidden: "list[_Undoing]") -> dict[Any, dict[str, Any]]:
    """Return the variables of modules and their classes, as they are without these mocks."""

    def variables_of(owner: Any) -> dict[str, Any]:
        values = dict(vars(owner)) | {one.name: one.value for one in hidden if one.owner is owner}
        return {name: value for name, value in values.items() if value is not _ABSENT}

    new: dict[Any, dict[str, Any]] = {module: variables_of(module) for module in modules}
    for value in [value for variables in new.values() for value in variables.values()]:
        if issubclass(type(value), type) and value not in _originals:
            new[value] = variables_of(value)
    return new


def _is_new(name: str) -> bool:
    return name not in _modules and type(sys.modules.get(name)) is ModuleType


def _note_patches(owners: list[Any]) -> None:
    """Count what has changed as original, also for the mocks that will put an original back."""
    patches = {(id(owner), name): patch for owner in owners for name, patch in _changed(owner)}
    by_original = {
        id(_originals[owner][name]): patches[id(owner), name]
        for owner in (owners if patches else ())
        if isinstance(owner, ModuleType)
        for name in _originals[owner]
        if (id(owner), name) in patches
    }
    for undoing in _undoings() if patches else ():
        if (place := (id(undoing.owner), undoing.name)) in patches:
            if undoing.value is _originals[undoing.owner].get(undoing.name, _ABSENT):
                undoing.change(patches[place])
        elif id(undoing.value) in by_original:  # under a name that has imported it
            undoing.change(by_original[id(undoing.value)])
    _originals.update({owner: vars(owner).copy() for owner in owners})
    if patches:
        _latest_copies.clear()


def _redirect(holders: list[Any], original: Any, patch: Any) -> None:
    """Give the patch to the mocks that wrap a function, and to whatever will put that back."""
    for holder in holders:
        if type(holder) is CellType:
            with suppress(ValueError):  # it is empty by now
                if holder.cell_contents is original:
                    holder.cell_contents = patch
        else:
            variables = holder if type(holder) is dict else getattr(holder, "__dict__", {})
            if "__doc__" not in variables:  # modules and classes keep what they define
                variables |= {key: patch for key, value in variables.items() if value is original}


class _Undoing(NamedTuple):
    """A value that a patcher of `unittest.mock`, or pytest's ``monkeypatch``, will put back."""

    owner: Any
    name: str
    value: Any
    patcher: Any
    place: int = 0

    def change(self, value: Any) -> None:
        if hasattr(self.patcher, "is_local"):
            self.patcher.temp_original, self.patcher.is_local = value, True
        else:
            self.patcher._setattr[self.place] = self.owner, self.name, value


def _undoings() -> Iterator[_Undoing]:
    mock: Any = sys.modules.get("unittest.mock")
    pytest: Any = sys.modules.get("_pytest.monkeypatch")
    kinds = (mock and mock._patch, pytest and pytest.MonkeyPatch)
    for one in gc.get_referrers(*filter(None, kinds)) if any(kinds) else ():
        if type(one) is kinds[0] and hasattr(one, "temp_original"):
            value = one.temp_original if one.is_local else _ABSENT
            yield _Undoing(one.target, one.attribute, value, one)
        elif type(one) is kinds[1]:
            for place, (owner, name, value) in enumerate(one._setattr):
                is_absent = type(value).__module__.startswith("_pytest.")
                yield _Undoing(owner, name, _ABSENT if is_absent else value, one, place)


class _Copy:
    """A copy of a module's functions, classes and constants; variables stay the module's own."""

    __slots__ = ("__dict__", "_module")

    def __init__(self, module: ModuleType) -> None:
        object.__setattr__(self, "_module", module)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._module, name)

    def __setattr__(self, name: str, value: Any) -> None:
        setattr(self._module, name, value)


def _copies() -> dict[int, _Copy]:
    """Return copies of the modules without mocks, by the identities of these."""
    modules = [_modules[name] for name in _COPIED.split() if name in _modules]
    copies = {id(module): _Copy(module) for module in modules}
    scopes = {
        id(vars(module)): vars(copies[id(module)])
        for module in modules
        if module.__name__ in _WITH_COPIED_CODE
    }
    for scope in scopes.values():
        scope["__builtins__"] = _originals[_modules["builtins"]]
    for module in modules:
        for name, value in _originals[module].items():
            if _is_fixed(module, name, value):
                copy = copies.get(id(value)) or _with_scope(value, scopes)
                vars(copies[id(module)]).setdefault(name, copy)
    return copies


def _with_scope(value: Any, scopes: dict[int, dict[str, Any]]) -> Any:
    """Return a function with the copy of its global variables, if there is one."""
    old = unwrap(value) if type(value) is FunctionType else None
    if type(old) is not FunctionType or id(old.__globals__) not in scopes:
        return value
    scope = scopes[id(old.__globals__)]
    new = FunctionType(old.__code__, scope, None, old.__defaults__, old.__closure__)
    new.__kwdefaults__ = old.__kwdefaults__
    return new


def _is_own(name: str) -> bool:
    is_simulation = name.startswith(("kactors.programs.", "kactors.runtime.sim."))
    return is_simulation and not name.startswith("kactors.programs.native")


def unmocked(name: str) -> Any:
    """Return the copy of a module, for code that cannot import it at its top."""
    return _latest_copies[id(_modules[name])]


def real(module: Any) -> Any:
    """Return the module behind a copy, for variables that are read at each switch of programs."""
    return module._module if type(module) is _Copy else module


def _give_copies() -> None:
    if len(_latest_copies) != sum(name in _modules for name in _COPIED.split()):
        _latest_copies.update(_copies())
    copies = _latest_copies
    for module in [module for name, module in tuple(sys.modules.items()) if _is_own(name)]:
        for name, value in tuple(vars(module).items()):
            # pyfakefs would replace the functions for files that it finds in any module.
            is_for_files = type(value) is BuiltinFunctionType and value.__module__ in _OF_FILES
            if is_for_files or id(value) in copies:
                _exchanged.append((module, name, value))
                setattr(module, name, partial(value) if is_for_files else copies[id(value)])


class _Finder:
    """An import finder for the modules that are loaded only once tests are running."""

    def find_spec(self, name: str, path: Any = None, target: Any = None) -> ModuleSpec | None:
        is_watched = name in _WATCHED and name not in sys.builtin_module_names
        spec: Any = (
            PathFinder.find_spec(name, path, target) if is_watched or _is_own(name) else None
        )
        if spec is None or spec.loader is None:
            return None
        load = spec.loader.exec_module

        def load_and_watch(module: ModuleType) -> None:
            load(module)
            _modules[name] = module
            _originals.update(_variables_in([module], []))

        spec.loader.exec_module = load_and_watch if is_watched else without_mocks()(load)
        return cast("ModuleSpec", spec)


for _name in _LOADED.split():
    import_module(_name)
_watch()
sys.meta_path.insert(0, _Finder())
