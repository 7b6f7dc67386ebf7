"""The locks that were created outside of the simulation, on which a thread would block for real.

A ``with`` statement takes such a lock without any trace, so all of them are known in advance.
"""

import _thread
import gc
import weakref
from collections.abc import Callable
from typing import Any, Final

_REENTRANT: Final[Any] = _thread.RLock
_KINDS: Final = (_thread.LockType, _REENTRANT)
acquire_real: Final[Callable[..., bool]] = _thread.LockType.acquire
"""The method without mocks, such as blockbuster's, which may themselves need a simulated lock."""
_known: Final[set[weakref.ref[Any]]] = set()


def note[T](lock: T) -> T:
    """Keep track of a real lock, and return it."""
    _known.add(weakref.ref(lock, _known.discard))
    return lock


def find_existing() -> None:
    """Keep track of the locks that are older than the patches."""
    was_frozen = gc.get_freeze_count()
    gc.unfreeze()
    for candidate in gc.get_referrers(*_KINDS):
        if type(candidate) in _KINDS:
            note(candidate)
    if was_frozen:
        gc.freeze()


def held() -> set[weakref.ref[Any]]:
    """Return the locks that are held; of the reentrant ones, those of this real thread."""
    return {
        known
        for known in _known.copy()
        if (lock := known()) is not None
        and (lock._is_owned() if type(lock) is _REENTRANT else lock.locked())
    }
