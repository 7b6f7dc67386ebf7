"""TLS handshakes of programs, with random numbers that repeat.

A peer signs the handshake, and the size of an ECDSA signature depends on what is signed. So with
OpenSSL's own random numbers, the sizes of messages would differ from run to run.
"""

import _ssl
import ctypes
import hashlib
import itertools
import ssl
import weakref
from collections import Counter
from collections.abc import Callable, Iterator
from functools import cache, wraps
from typing import Any, Final

from kactors.programs.current import current
from kactors.programs.patches.replacing import Replacement

_Fill: Final = ctypes.CFUNCTYPE(ctypes.c_int, ctypes.c_void_p, ctypes.c_int)
_Method: Final = ctypes.c_void_p * 6
"""OpenSSL's ``RAND_METHOD``."""
_BYTES: Final = 1
_PSEUDO_BYTES: Final = 4
_steps: Final[weakref.WeakKeyDictionary[Any, Iterator[int]]] = weakref.WeakKeyDictionary()


class _Source:
    """OpenSSL's source of random numbers during a step of a program's handshake."""

    def __init__(self, library: ctypes.CDLL) -> None:
        library.RAND_get_rand_method.restype = ctypes.POINTER(_Method)
        self._set = library.RAND_set_rand_method
        self._original = library.RAND_get_rand_method()
        self._fill_truly = _Fill(self._original.contents[_BYTES])
        self._callback = _Fill(self._fill_random_bytes)
        self._method = _Method(*self._original.contents)
        address = ctypes.cast(self._callback, ctypes.c_void_p)
        self._method[_BYTES] = self._method[_PSEUDO_BYTES] = address
        self._seed = ""
        self._drawn: Counter[int] = Counter()

    def call(self, seed: str, step: Callable[[], Any]) -> Any:
        """Call a function while OpenSSL's random numbers follow from a seed."""
        self._seed, self._drawn = seed, Counter()
        self._set(self._method)
        try:
            return step()
        finally:
            self._set(self._original)

    def _fill_random_bytes(self, address: int, size: int) -> int:
        if current.thread is None:  # another thread of this process, with a real connection
            return int(self._fill_truly(address, size))
        # Counted by size, so that what OpenSSL draws only at its first use shifts nothing else.
        self._drawn[size] += 1
        key = f"{self._seed} {size} {self._drawn[size]}".encode()
        ctypes.memmove(address, hashlib.shake_128(key).digest(size), size)
        return 1


@cache
def _source() -> _Source | None:
    """Return the source; None if this interpreter does not export OpenSSL's functions."""
    try:
        return _Source(ctypes.CDLL(getattr(_ssl, "__file__", None)))
    except AttributeError, OSError, TypeError, ValueError:
        return None


def repeatable(do_handshake: Callable[..., Any]) -> Callable[..., Any]:
    """Return a replacement for a method that takes a step of a handshake without waiting."""

    @wraps(do_handshake)
    def repeatable_handshake(*arguments: Any, **options: Any) -> Any:
        thread = current.thread
        if thread is None or (source := _source()) is None:
            return do_handshake(*arguments, **options)
        process = thread.process
        step = next(_steps.setdefault(process, itertools.count()))
        seed = f"{process.stack.name} {process.monotonic()} {step}"
        return source.call(seed, lambda: do_handshake(*arguments, **options))

    return repeatable_handshake


def replacements() -> Iterator[Replacement]:
    """Yield the replacement for asyncio; `patches.sockets` has that for blocking sockets."""
    yield ssl.SSLObject, "do_handshake", repeatable(ssl.SSLObject.do_handshake)
