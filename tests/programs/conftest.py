"""A world with two hosts for programs."""

from collections.abc import Iterator

import pytest

from kactors.actors import World
from kactors.programs.native import NativeUnavailable, check_available


@pytest.fixture(scope="session")
def _executables() -> None:
    try:
        check_available(images=True)
    except NativeUnavailable as reason:
        pytest.skip(str(reason))


@pytest.fixture
def world() -> Iterator[World]:
    """Return a world with the hosts ``a`` and ``b``."""
    with World(seed=1) as made:
        made.add_host("a")
        made.add_host("b")
        yield made
