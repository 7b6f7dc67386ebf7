"""Bugs in public programs are found again, as far as the programs are installed."""

from importlib.metadata import version

import pytest

from kactors.scenario.loader import load
from kactors.testing.raft import Fault, Kind, PropertyBroken, Schedule, survives
from tests.guides.programs import ROOT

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
        faults=(Fault(kind=Kind.BOUNCE, after_ms=1300),),
        warm_up_ms=600,
        wind_down_ms=1720,
        seed=3181621497,
    )
    with pytest.raises(PropertyBroken, match="a member's term does not go back"):
        survives(smallest, Raft)


def test_scenarios_of_the_page_are_valid() -> None:
    """Their programs are not installed here."""
    found = [
        load(FOUND / name) for name in ("amalthea.py", "chaos_toolkit.py", "cluster_secret.py")
    ]

    assert all(loaded.scenario.goals for loaded in found)
