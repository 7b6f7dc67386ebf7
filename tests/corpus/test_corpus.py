"""The corpus itself: every bug can be planted, leaves nothing behind, and is shown by somebody."""

from collections import Counter
from pathlib import Path

import pytest

from kactors.scenario.corpus.planted_bugs import Planted, load_planted
from kactors.scenario.loader import load
from kactors.scenario.oracles import ORACLES
from kactors.scenario.oracles.end_state import SameEnd

PLANTED = load_planted("tests.corpus")
SCENARIOS = Path(__file__).parent / "scenarios"


def test_a_bug_is_asked_for_by_its_id() -> None:
    """No two have one."""
    ids = Counter(planted.id for planted in PLANTED)

    assert set(ids.values()) == {1}


@pytest.mark.slow
@pytest.mark.parametrize("planted", PLANTED, ids=lambda planted: planted.id)
def test_every_bug_can_be_planted(planted: Planted) -> None:
    """The code that it changes is there, as the corpus knows it, twice in a row."""
    for _ in range(2):
        with planted.apply():
            pass


@pytest.mark.slow
@pytest.mark.parametrize(
    "name", ["k8s#24597", pytest.param("k8s#55587", marks=pytest.mark.nightly)]
)
def test_a_scenario_shows_its_bug_and_holds_without_it(name: str) -> None:
    """One by a goal, one by an oracle; ``kactors corpus`` hunts all."""
    (planted,) = (planted for planted in PLANTED if planted.id == name)
    scenario = load(planted.scenario).scenario

    with planted.apply():
        assert planted.is_shown_by(scenario.run())
    assert scenario.run().violations == ()


def test_every_oracle_has_a_bug_that_it_objects_to() -> None:
    """An oracle that objects to no known bug may as well be blind."""
    names = {SameEnd.name, *(oracle.name for oracle in ORACLES)}

    assert {name for name in names if not _has_bug(name)} == set()


def _has_bug(name: str) -> bool:
    return any(planted.breaks.startswith(f"{name}: ") for planted in PLANTED)


@pytest.mark.slow
@pytest.mark.parametrize("path", sorted(SCENARIOS.glob("[!_]*.py")), ids=lambda path: path.stem)
def test_every_scenario_shows_a_bug(path: Path) -> None:
    """It can be read, is named as its file is, and stands in the corpus."""
    loaded = load(path)

    assert loaded.scenario.name == path.stem.replace("_", "-")
    assert loaded.summary
    assert path in {planted.scenario for planted in PLANTED}
