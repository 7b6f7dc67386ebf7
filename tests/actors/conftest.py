"""The worlds of the actor tests: simulated with and without shortcuts, and live on each loop.

A test that is marked ``every_world`` runs in all of them. Any other test in a module that makes
worlds runs in both simulated ones. The mark ``ordinary_way`` leaves out the one with shortcuts.
"""

import inspect
from collections.abc import Iterator
from functools import partial

import pytest

from kactors.actors import Request, StreamRequest, World, live_world
from kactors.wire import registered
from tests.actors.stepped_world import run_stepped
from tests.conftest import WORLD_KINDS

SHORTCUTS = "shortcuts"


class _EveryRequest:
    """The classes of all requests that have been declared when a world is made."""

    def __iter__(self) -> Iterator[type]:
        return (cls for cls in registered().values() if issubclass(cls, Request | StreamRequest))


def pytest_configure(config: pytest.Config) -> None:
    """Register the mark."""
    config.addinivalue_line("markers", "ordinary_way(reason): does not run with shortcuts")


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    """Give each test its worlds."""
    short = () if metafunc.definition.get_closest_marker("ordinary_way") else (SHORTCUTS,)
    if "world_kind" in metafunc.fixturenames:
        metafunc.parametrize("_world", (*WORLD_KINDS, *short), indirect=True)
    elif short and {"World", "small_world"} & vars(metafunc.module).keys():
        metafunc.parametrize("_world", ("sim", *short), indirect=True)


@pytest.fixture(autouse=True)
def _world(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> str:
    """Let every `World` take shortcuts if the test is to; return the kind of its loop."""
    kind = getattr(request, "param", "sim")
    if kind == SHORTCUTS:
        monkeypatch.setitem(World.__init__.__kwdefaults__, "shortcuts", _EveryRequest())
    return "sim" if kind == SHORTCUTS else kind


@pytest.fixture
def world_kind(_world: str, monkeypatch: pytest.MonkeyPatch) -> str:
    """Replace the fixture of `tests.conftest`, which has no world with shortcuts."""
    monkeypatch.setattr("tests.loops.chosen.kind", _world)
    return _world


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
