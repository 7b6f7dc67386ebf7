"""The scenarios that come with kactors: values, named after their files, and held.

All of them over many seeds is what ``kactors hunt scenarios`` is for.
"""

from pathlib import Path

import pytest

import kactors.scenario
import scenarios
from kactors.scenario.loader import find_files, load
from kactors.scenario.runner.run import run
from tests.seeds import usually

pytestmark = pytest.mark.slow

FOLDER = Path(scenarios.__file__).parent
FILES = find_files([FOLDER])
#: Some seconds of CPU time each; the first is the cheapest.
CHEAP = ("ipv6_alone", "garbage_collected", "jobs_exactly_once")


def test_there_are_scenarios() -> None:
    """One for each of the stories that a control plane is feared for."""
    assert len(FILES) >= 18
    assert {*CHEAP, "master_loss", "storm"} <= {path.stem for path in FILES}


@pytest.mark.parametrize("path", FILES, ids=[path.stem for path in FILES])
def test_a_scenario_is_a_value_and_its_name_its_files(path: Path) -> None:
    """It can be logged, mailed, edited and run again; its summary says what it is about."""
    loaded = load(path)
    scenario = loaded.scenario

    assert eval(repr(scenario), vars(kactors.scenario)) == scenario
    assert scenario.name == path.stem.replace("_", "-")
    assert loaded.summary
    assert scenario.goals


@pytest.mark.parametrize("name", usually(CHEAP[:1], nightly=CHEAP))
def test_a_cheap_scenario_holds(name: str) -> None:
    """With seed 0, and its faults were felt."""
    outcome, _ = run(load(FOLDER / f"{name}.py").scenario, 0)

    assert outcome.verdict == "held", outcome.violations
    # A pause of the leading controller manager meets a limit of the model.
    about_leaders = ["two leaders" in warning for warning in outcome.as_json()["warnings"]]
    assert about_leaders == ([True] if "Pause" in outcome.as_json()["faults"] else [])
    assert all(counts["felt"] for counts in outcome.as_json()["faults"].values())
