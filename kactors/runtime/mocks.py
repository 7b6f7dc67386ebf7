"""Sets aside the mocks that a test has put into Python's library, while kactors patches it.

The patches are installed once, in whichever test simulates first. On top of a mock they would
override it in that test, and vanish with it, so that all later tests got the real clock.
"""

from collections.abc import Generator
from contextlib import contextmanager
from importlib import import_module
from typing import Final

_MODULES: Final = "datetime os random select selectors socket subprocess threading time uuid"
_ORIGINALS: Final = [
    (module, vars(module).copy()) for module in map(import_module, _MODULES.split())
]
"""The library as it was when kactors was imported, which is before any test has begun."""


@contextmanager
def without_mocks() -> Generator[None]:
    """Put the library's own functions and classes back for the duration of a block."""
    mocks = [
        (module, name, original, getattr(module, name))
        for module, originals in _ORIGINALS
        for name, original in originals.items()
        if callable(original) and getattr(module, name, original) is not original
    ]
    for module, name, original, _ in mocks:
        setattr(module, name, original)
    try:
        yield
    finally:
        for module, name, _, mock in mocks:
            setattr(module, name, mock)
