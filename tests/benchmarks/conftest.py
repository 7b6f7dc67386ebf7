"""Fixtures of the benchmarks' tests."""

import gc
from collections.abc import Iterator

import pytest


@pytest.fixture(scope="module", autouse=True)
def _small_heap() -> Iterator[None]:
    """Keep what earlier tests left alive out of the collections that go before each measurement."""
    gc.freeze()
    yield
    gc.unfreeze()
