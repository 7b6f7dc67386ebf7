"""Closes the worlds that a test has opened, and runs PostgreSQL for those that need it."""

import pytest

from benchmarks.entity_hosts import Postgres
from tests.entities.notebooks import Site


@pytest.fixture(autouse=True)
def _close_worlds():
    yield
    while Site.worlds:
        Site.worlds.pop().close()


@pytest.fixture(scope="module")
def server():
    if not Postgres.programs():
        pytest.skip("apt-get install postgresql")
    with Postgres() as postgres:
        yield postgres
