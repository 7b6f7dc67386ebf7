"""Closes the worlds that a test has opened."""

import pytest

from tests.entities.notebooks import Site


@pytest.fixture(autouse=True)
def _close_worlds():
    yield
    while Site.worlds:
        Site.worlds.pop().close()
