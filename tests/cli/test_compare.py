"""``kactors compare``."""

import json
from pathlib import Path

import pytest
from click.testing import CliRunner

from kactors.cli.main import main

PROGRAM = f"python3 {Path(__file__).parents[1]}/programs/control_plane.py manager"
SOURCE = '''"""A cluster without pods."""
from kactors.scenario import Scenario, Topology

TOPOLOGY = Topology.of(masters=1, nodes=1, dns_replicas=0, detail="fast")
SCENARIO = Scenario(name="empty", topology=TOPOLOGY, chaos_s=5)
'''


@pytest.fixture
def scenario(tmp_path: Path) -> str:
    file = tmp_path / "empty.py"
    file.write_text(SOURCE)
    return str(file)


@pytest.mark.slow
def test_ends_that_are_alike_end_with_0(scenario: str) -> None:
    words = ["compare", scenario, "--controllers", PROGRAM, "--kind", "pods", "--json", "-"]
    result = CliRunner().invoke(main, words)

    assert result.exit_code == 0, result.output
    found = json.loads(result.stdout)
    assert found["alike"] is True
    assert found["programs"] == {"kube-controller-manager": PROGRAM}
    assert found["runs"]["programs"]["verdict"] == "held"


@pytest.mark.slow
def test_ends_that_are_alike_because_a_fault_never_started_end_with_3(scenario: str) -> None:
    file = Path(scenario).with_suffix(".yaml")
    file.write_text(
        "{apiVersion: kactors.dev/v1, kind: Scenario, "
        "topology: {masters: 1, nodes: 1, dnsReplicas: 0}, "
        "faults: [{bounce: '@pod:default/app=wbe', at: 1s, for: 1s}], chaos: 3s}"
    )

    result = CliRunner().invoke(
        main, ["compare", str(file), "--controllers", PROGRAM, "--kind", "pods"]
    )

    assert (result.exit_code, "[fault-never-started:" in result.stderr) == (3, True)


@pytest.mark.slow
@pytest.mark.reports("states-differ")
def test_ends_that_differ_end_with_1(scenario: str) -> None:
    """Equal differences of several objects share a line."""
    result = CliRunner().invoke(main, ["compare", scenario, "--controllers", PROGRAM])

    assert result.exit_code == 1
    assert "empty, seed 0: DIFFERENT" in result.stdout
    assert "Interrupted" not in result.stderr
    assert "kube-root-ca.crt and 2 more\n    number: built-in 1, programs none" in (result.stdout)


@pytest.mark.parametrize(
    ("options", "says"),
    [
        ([], "give --controllers COMMAND"),
        (["--controllers", "./nowhere"], "'./nowhere' is neither a command"),
    ],
)
def test_what_cannot_be_compared_ends_with_2(scenario: str, options: list[str], says: str) -> None:
    result = CliRunner().invoke(main, ["compare", scenario, *options])

    assert result.exit_code == 2
    assert says in result.stderr


@pytest.mark.slow
def test_accepted_differences_are_listed_and_pass(scenario: str) -> None:
    words = ["compare", scenario, "--controllers", PROGRAM, "--accept", "states-differ"]
    result = CliRunner().invoke(main, words)

    assert result.exit_code == 0
    assert "[states-differ:" in result.stderr
