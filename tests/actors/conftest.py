"""Runs the tests that are marked ``every_world`` on the live loop that ``world_kind`` names."""

import inspect
from functools import partial

import pytest

from kactors.actors import live_world
from tests.actors.stepped_world import run_stepped


@pytest.hookimpl(tryfirst=True)
def pytest_pyfunc_call(pyfuncitem: pytest.Function) -> bool | None:
    """Call a test within a live loop, where its `small_world` is a live one."""
    kind = pyfuncitem.funcargs.get("world_kind", "sim")
    parameters = inspect.signature(pyfuncitem.obj).parameters
    if kind == "sim" or "world_kind" in parameters:
        return None
    arguments = {name: pyfuncitem.funcargs[name] for name in parameters}
    with pytest.MonkeyPatch.context() as patch:
        # Live incarnations are the milliseconds since 1970; these begin at 1, as simulated ones do.
        patch.setattr(live_world, "MILLISECOND", 10**18)
        run_stepped(str(kind), partial(pyfuncitem.obj, **arguments))
    return True
