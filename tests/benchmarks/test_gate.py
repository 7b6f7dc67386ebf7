"""The generator of the gate's benchmark makes the same usable changes each time."""

from pathlib import Path

import pytest
import yaml
from click.testing import CliRunner

from benchmarks.gate.__main__ import main, meets_goal
from benchmarks.gate.changes import APPLICATIONS, generate, manifests, operators
from benchmarks.gate.judge import Gate, Result

FILES = manifests(APPLICATIONS)


@pytest.mark.slow
@pytest.mark.parametrize("half", ["first", "second"])
def test_every_operator_changes_an_example(half: str) -> None:
    old = {file: list(yaml.safe_load_all(file.read_text())) for file in FILES}
    changes = generate(FILES, operators(half), seed=0)

    assert len({change.operator for change in changes}) == len(operators(half)) == 20
    for change in changes:
        objects = list(yaml.safe_load_all(change.text))
        assert objects != old[change.old]
        assert all(item["apiVersion"] and item["metadata"]["name"] for item in objects)


@pytest.mark.slow
def test_the_seed_decides_the_changes() -> None:
    changes = generate(FILES, operators("first"), seed=1)

    assert generate(FILES, operators("first"), seed=1) == changes
    assert set(generate(FILES, operators("first"), seed=2)) != set(changes)


def test_a_change_can_be_repeated_alone() -> None:
    change = generate(FILES, operators("first"), seed=1)[-1]
    alone = {change.operator: operators("first")[change.operator]}

    assert generate([change.old], alone, seed=1) == [change]


def test_the_goal_allows_one_miss_in_twenty_and_no_false_alarm() -> None:
    caught = [Result("harmful_a", "shop", True, "failed")] * 18
    refused = Result("harmful_a", "shop", True, "refused")
    crashed = Result("harmful_a", "shop", True, "status 1")

    assert meets_goal([*caught, refused, crashed])
    assert not meets_goal([*caught, crashed])
    assert not meets_goal([*caught, Result("harmless_a", "shop", False, "refused")])


def test_the_command_lists_the_chosen_changes() -> None:
    result = CliRunner().invoke(main, ["--list", "--only", "harmless_*", "--count", "3"])

    assert result.exit_code == 0
    assert [" harmless_" in line for line in result.output.splitlines()] == [True] * 3


@pytest.mark.parametrize("text", ["{", "- 1", "kind: Service"])
def test_a_file_without_an_application_is_named(text: str, tmp_path: Path) -> None:
    (tmp_path / "bad.yaml").write_text(text)
    result = CliRunner().invoke(main, [str(tmp_path)])

    assert result.exit_code == 2
    assert "bad.yaml" in result.output


@pytest.mark.slow
def test_the_gate_judges_a_sample_rightly(tmp_path: Path) -> None:
    changes = generate(manifests(APPLICATIONS / "shop.yaml"), operators("first"), seed=0)[:8]
    results = list(map(Gate(tmp_path).judge, changes))

    assert {result.harmful for result in results} == {True, False}
    assert [result for result in results if not result.right] == []
