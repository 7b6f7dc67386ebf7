"""A world with a server and a client's host."""

from collections.abc import Callable, Iterator
from typing import Any

import pytest

from kactors.actors import World
from tests.programs.running import run

Ask = Callable[[Any, Callable[[], Any]], Any]


@pytest.fixture
def ask() -> Iterator[Ask]:
    """Return a function that runs a server on the host ``server``, and a client beside it."""
    with World(seed=1) as world:
        world.add_host("server")
        world.add_host("client")

        def both(server: Any, client: Callable[[], Any]) -> Any:
            world.hosts["server"].run_program(server)
            world.run_for(1.0)
            return run(world, client, host="client")

        yield both
