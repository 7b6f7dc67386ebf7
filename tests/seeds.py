"""The number of repetitions in each run, and tests that count as one for many seeds."""

import functools
import inspect
import os
from collections.abc import Callable, Iterable
from typing import Any

Test = Callable[..., None]

#: ``default`` gives the same answer every time, and ``nightly`` explores.
PROFILE = os.environ.get("KACTORS_TEST_PROFILE", "default")


def usually[T](few: T, *, nightly: T) -> T:
    """Return `few`, or `nightly` in ``tox -e nightly``: a number of seeds, or a list of cases."""
    return nightly if PROFILE == "nightly" else few


def for_seeds(seeds: Iterable[int]) -> Callable[[Test], Test]:
    """Call a test with each value as its argument ``seed``; a failure names the seed.

    Other arguments, fixtures too, are the same objects in all calls.
    """
    seeds = tuple(seeds)
    assert seeds, "a test without seeds would pass without running"

    def decorate(test: Test) -> Test:
        @functools.wraps(test)
        def repeated(**arguments: Any) -> None:
            for seed in seeds:
                try:
                    test(seed=seed, **arguments)
                except BaseException as failure:  # pytest's own failures are no Exception
                    failure.add_note(f"with seed {seed}")
                    raise

        # Or pytest would look for a fixture called `seed`.
        signature = inspect.signature(test)
        others = [value for name, value in signature.parameters.items() if name != "seed"]
        repeated.__signature__ = signature.replace(parameters=others)
        return repeated

    return decorate
