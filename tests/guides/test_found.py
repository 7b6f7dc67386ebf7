"""Bugs in public programs are found again, as far as the programs are installed."""

import runpy
from importlib.metadata import version
from pathlib import Path

import pytest

from kactors.scenario.loader import load
from kactors.testing.raft import Kind, PropertyBroken, RaftFault, Schedule, survives
from tests.guides.programs import ROOT
from tests.testing.installed_servers import needs_servers
from tests.testing.sweeps.test_sweep import called_with

pytestmark = pytest.mark.slow

FOUND = ROOT / "docs" / "found"


def test_a_member_of_pysyncobj_forgets_its_term(monkeypatch: pytest.MonkeyPatch) -> None:
    """The schedule is that of the page."""
    pytest.importorskip("pysyncobj")
    if version("pysyncobj") != "0.3.15":
        pytest.skip("later versions keep term and vote")
    monkeypatch.syspath_prepend(FOUND)
    from raft_library import Raft

    smallest = Schedule(
        faults=(RaftFault(kind=Kind.BOUNCE, after_ms=1300),),
        warm_up_ms=600,
        wind_down_ms=1720,
        seed=3181621497,
    )
    with pytest.raises(PropertyBroken, match="a member's term does not go back"):
        survives(smallest, Raft)


@pytest.mark.nightly
@needs_servers
def test_celery_loses_a_task_that_was_just_popped(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    pytest.importorskip("celery")
    if version("kombu") != "5.7.0":
        pytest.skip("the page describes kombu 5.7.0")
    monkeypatch.chdir(tmp_path)
    monkeypatch.delenv("REDIS_URL", raising=False)
    monkeypatch.syspath_prepend(FOUND / "queues")
    sweep_celery = runpy.run_path(str(FOUND / "queues" / "test_queues.py"))["test_celery"]

    with (
        called_with(faults=("bounce",)),
        pytest.raises(AssertionError, match=r"before it received `celery .*\n.*has not run"),
    ):
        sweep_celery()


def test_scenarios_of_the_page_are_valid() -> None:
    """Their programs are not installed here."""
    found = [
        load(FOUND / name) for name in ("amalthea.py", "chaos_toolkit.py", "cluster_secret.py")
    ]

    assert all(loaded.scenario.goals for loaded in found)
