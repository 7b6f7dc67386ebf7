"""Gives each thread of a program its own copy of a `threading.local` that is written in C.

Such an object, or its class, is older than the patches, and takes all simulated threads for one.
The main thread keeps the object itself, with the values that the import of its module has set.
"""

import ctypes
import gc
import inspect
from _thread import _local
from collections.abc import Iterator
from typing import Any, Final

from kactors.programs.current import current
from kactors.programs.files.open_files import ending
from kactors.programs.patches.in_place import allow_changes
from kactors.programs.patches.replacing import Replacement

_TP_SETATTRO: Final = 69
_slot_of: Final = ctypes.PYFUNCTYPE(ctypes.c_void_p, ctypes.py_object, ctypes.c_int)(
    ("PyType_GetSlot", ctypes.pythonapi)
)
_Object: Final[Any] = ctypes.py_object


def _own_copy(local: Any) -> Any:
    thread = current.thread
    copies = None if thread is None else getattr(thread.python, "_copies_of_locals", None)
    if copies is None:
        return local
    if id(local) not in copies:
        # Only the collector sees the constructor's arguments: a tuple, and then any keywords.
        parts = gc.get_referents(local)
        place = max(place for place, part in enumerate(parts) if type(part) is tuple)
        options = {key: value for key, value in parts[place + 1].items() if isinstance(key, str)}
        copy = _local.__new__(type(local), *parts[place], **options)
        copies[id(local)] = copies[id(copy)] = copy, local  # which keeps both identities taken
        type(local).__init__(copy, *parts[place], **options)
    return copies[id(local)][0]


def replacements() -> Iterator[Replacement]:
    """Yield replacements for the access to attributes."""
    read = _local.__getattribute__
    if inspect.isfunction(read):  # this module has been imported again
        return
    # Python refuses calls of the original `__setattr__` once the class has another one.
    write = ctypes.PYFUNCTYPE(ctypes.c_int, *[_Object] * 3)(_slot_of(_local, _TP_SETATTRO))

    def assign(local: Any, name: str, *value: object) -> None:
        read(local, "__class__")  # raises for an object of another type, which `write` would harm
        write(_Object(_own_copy(local)), name, _Object(*value))

    allow_changes(_local)
    methods = {
        "__getattribute__": lambda local, name: read(_own_copy(local), name),
        "__setattr__": assign,
        "__delattr__": assign,
    }
    for of_real_threads in (current, ending):
        yield from ((type(of_real_threads), name, getattr(_local, name)) for name in methods)
    yield from ((_local, name, method) for name, method in methods.items())
