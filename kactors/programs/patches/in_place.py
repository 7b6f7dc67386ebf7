"""Changes functions that are written in C in place, so that all references to them follow.

Such a function may have been stored anywhere before the simulation began: in a default argument, in
the ``default_factory`` of a dataclass, or in pydantic's compiled schema. Its object consists of a C
function and the first argument of that function. They become ``PyObject_Call`` and the replacement.
"""

import ctypes
import gc
from collections.abc import Callable
from functools import partial
from types import BuiltinFunctionType, ModuleType
from typing import Any, Final

_VARARGS_AND_KEYWORDS: Final = 0x3
_FAST_AND_KEYWORDS: Final = 0x82
_IMMUTABLE: Final = 1 << 8
_WORDS_BEFORE_FLAGS: Final = 19
_CHANGED: Final = ("definition", "owner", "vectorcall")

_exchanges: Final[list[tuple[object, Callable[[], None]]]] = []
"""Each changed object, which must stay alive, with a function that undoes or redoes the change."""


class _Definition(ctypes.Structure):
    """CPython's ``PyMethodDef``."""

    _fields_ = (
        ("name", ctypes.c_void_p),
        ("function", ctypes.c_void_p),
        ("flags", ctypes.c_int),
        ("doc", ctypes.c_void_p),
    )


class _Function(ctypes.Structure):
    """CPython's ``PyCFunctionObject``, after the header that all objects have."""

    _fields_ = (
        ("definition", ctypes.c_void_p),
        ("owner", ctypes.c_void_p),
        ("module", ctypes.c_void_p),
        ("weak_references", ctypes.c_void_p),
        ("vectorcall", ctypes.c_void_p),
    )


_new_function: Final = ctypes.PYFUNCTYPE(
    ctypes.py_object, ctypes.c_void_p, ctypes.c_void_p, ctypes.c_void_p
)(("PyCFunction_NewEx", ctypes.pythonapi))


def _fields_of(function: object) -> _Function:
    return _Function.from_address(id(function) + object.__basicsize__)


def _is_layout_known() -> bool:
    """Return whether function objects are as declared above; reads no memory that may not exist."""
    header, kind = object.__basicsize__, BuiltinFunctionType
    if (kind.__basicsize__, kind.__weakrefoffset__) != (
        header + ctypes.sizeof(_Function),
        header + _Function.weak_references.offset,
    ):
        return False
    sample: Any = [].sort
    fields = _fields_of(sample)
    if (fields.owner, fields.module) != (id(sample.__self__), None):
        return False
    # Of the two remaining fields, only ``vectorcall`` is the same for methods of the same flags.
    other = "".split
    if fields.vectorcall != _fields_of(other).vectorcall:
        return False
    definition = _Definition.from_address(fields.definition)
    return definition.flags == _FAST_AND_KEYWORDS and ctypes.string_at(definition.name) == b"sort"


IS_LAYOUT_KNOWN: Final = _is_layout_known()


def can_change(function: object) -> bool:
    """Return whether a function can be changed in place."""
    return IS_LAYOUT_KNOWN and type(function) is BuiltinFunctionType


def copy_of[T](function: T) -> T:
    """Return a function that keeps doing what ``function`` does now, even if that is changed."""
    if not can_change(function):
        return function
    fields = _fields_of(function)
    copy: T = _new_function(fields.definition, fields.owner, fields.module)
    return copy


def change(function: BuiltinFunctionType, replacement: Callable[..., Any]) -> None:
    """Make all calls of ``function`` calls of ``replacement``, for the rest of the process."""
    fields = _fields_of(function)
    before = _Definition.from_address(fields.definition)
    call = ctypes.cast(ctypes.pythonapi.PyObject_Call, ctypes.c_void_p)
    definition = _Definition(before.name, call, _VARARGS_AND_KEYWORDS, before.doc)
    # If the first argument is a module, the function is still printed and pickled by its name.
    owner = type("module", (ModuleType,), {"__call__": staticmethod(replacement)})(
        function.__module__ or ""
    )
    for kept in (definition, owner):  # the function may outlive every module
        ctypes.pythonapi.Py_IncRef(ctypes.py_object(kept))
    other = [ctypes.addressof(definition), id(owner), None]

    def exchange() -> None:
        nonlocal other
        new, other = other, [getattr(fields, name) for name in _CHANGED]
        # Not a loop in Python, within which another thread could call the half-changed function.
        any(map(partial(setattr, fields), _CHANGED, new, strict=True))

    _apply(function, exchange)


def change_type(owner: type, name: str, replacement: object) -> None:
    """Replace an attribute of a type that is written in C."""
    (namespace,) = gc.get_referents(owner.__dict__)

    def exchange() -> None:
        nonlocal replacement
        namespace[name], replacement = replacement, namespace[name]
        ctypes.pythonapi.PyType_Modified(ctypes.py_object(owner))

    _apply(owner, exchange)


def allow_changes(owner: type) -> None:
    """Let `setattr` change a type in C; unlike `change_type`, that also reaches ``__init__``."""
    offset = object.__basicsize__ + _WORDS_BEFORE_FLAGS * ctypes.sizeof(ctypes.c_void_p)
    flags = ctypes.c_ulong.from_address(id(owner) + offset)
    if flags.value == owner.__flags__:
        flags.value &= ~_IMMUTABLE


def _apply(changed: object, exchange: Callable[[], None]) -> None:
    _exchanges.append((changed, exchange))
    exchange()


def with_originals(function: Callable[[], object]) -> None:
    """Call a function while all changes are undone."""
    for _, exchange in reversed(_exchanges):
        exchange()
    try:
        function()
    finally:
        for _, exchange in _exchanges:
            exchange()
