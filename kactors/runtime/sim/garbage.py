"""Settings of Python's garbage collector for simulations."""

import gc
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

_ALLOCATIONS: Final = 400_000
"""New containers between two collections.

A simulated world holds millions of containers for long, and hardly any of its garbage is cyclic.
At Python's own 700 an eighth of the time of a cluster with hundreds of pods goes into looking for
it, and at 50,000 still 3 % of a short run. Such a run now ends before the first collection.
"""


@contextmanager
def rare_collections() -> Iterator[None]:
    """Run the garbage collector less often while the context is open, unless it is disabled.

    The end of the context may cause a collection, so use one context around many short runs.
    """
    before = gc.get_threshold()
    if 0 < before[0] < _ALLOCATIONS:
        gc.set_threshold(_ALLOCATIONS, *before[1:])
    try:
        yield
    finally:
        gc.set_threshold(*before)
