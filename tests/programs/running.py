"""Runs a coroutine as a program, and hands out its result."""

from collections.abc import Callable, Iterable
from typing import Any
from warnings import WarningMessage

import pytest

from kactors.actors import World
from kactors.evidence.verdict import Coverage, judge

needs_executables = pytest.mark.usefixtures("_executables")
#: For a test that checks the exception. The world warns of it too, since the program goes on.
catches_a_refusal = pytest.mark.filterwarnings(
    "ignore:A call was refused:kactors.faults.UntestedWarning"
)


def run(world: World, main: Callable[[], Any], *, host: str = "a", seconds: float = 100.0) -> Any:
    """Return what ``main()`` returns; it has so many virtual seconds. What it raises is raised."""
    found = []

    async def program() -> None:
        found.append(await main())

    running = world.hosts[host].run_program(program)
    world.run_until(lambda: bool(running.exits), timeout=seconds)
    assert running.exits, "the program has not ended"
    if running.exits[0].error is not None:
        raise running.exits[0].error
    return found[0]


def status_of(caught: Iterable[WarningMessage]) -> int:
    """Return the exit status that the pytest plugin gives a test with these Python warnings."""
    notices = [notice for warning in caught for notice in getattr(warning.message, "args", ())]
    return judge(Coverage(), warnings=notices).exit_status
