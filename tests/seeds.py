"""Tests that are repeated for many seeds, and count as one."""

import functools
import inspect
from collections.abc import Callable, Iterable
from typing import Any

Test = Callable[..., None]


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
