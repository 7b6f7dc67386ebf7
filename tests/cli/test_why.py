"""The questions why something happened to a pod: `kactors why` and ``--why``."""

import json
from pathlib import Path

import pytest
from click.testing import CliRunner, Result

from kactors.cli.main import main
from tests.scenario.tiny import QUICK_LINES

pytestmark = pytest.mark.slow


@pytest.fixture
def scenario(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """The file of a scenario whose only node loses power for three seconds."""
    monkeypatch.chdir(tmp_path)
    path = tmp_path / "tiny.py"
    path.write_text(QUICK_LINES)
    return path


def _call(*arguments: object) -> Result:
    return CliRunner().invoke(
        main, [str(argument) for argument in arguments], catch_exceptions=False
    )


def test_the_answer_leads_from_the_fault_to_the_pods(scenario: Path) -> None:
    done = _call("why", scenario, "web", "--seed", 3)
    assert done.exit_code == 0, done.output
    assert done.stdout.count("was restarted at") == 2
    assert f"Trigger:   2.0 s  the fault Bounce('n1') began ({scenario}:" in done.stdout
    assert "was lost with its host (2 in all)" in done.stdout


def test_a_run_and_its_replay_answer_as_well(scenario: Path) -> None:
    done = _call("run", scenario, "--seed", 3, "--why", "web", "--json", "run.json")
    found = json.loads(Path("run.json").read_text())
    again = _call("replay", found["replay"], "--scenarios", scenario, "--why", "web", "--json", "-")

    assert "the fault Bounce('n1') began" in done.stdout
    told = found["why"][0]
    assert told["causes"][0] == {
        "at_s": 2.0,
        "text": "the fault Bounce('n1') began",
        "source": "fault",
    }
    assert json.loads(again.stdout)["why"] == found["why"]


def test_an_unknown_pod_ends_with_2_and_names_that_are_near(scenario: Path) -> None:
    done = _call("why", scenario, "wbe", "--json", "-")
    assert done.exit_code == 2
    (told,) = json.loads(done.stdout)["pods"]
    assert not told["known"]
    assert "no pod 'wbe' in namespace 'default': there were web-" in told["text"]


def test_an_answer_that_ends_at_a_violation_says_so(scenario: Path) -> None:
    goal = 'Eventually("up again", Ready("web"), after=5)'
    source = QUICK_LINES.replace(goal, 'Always("up", Running("web", 2))')
    scenario.write_text(source.replace("import deployment", "import Always, Running, deployment"))

    assert "has ended at a violation after 2.0 s" in _call("why", scenario, "web").stderr
