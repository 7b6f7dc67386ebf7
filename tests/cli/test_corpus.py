"""``kactors corpus``: from a planted bug to a replay file that shows it, through the command."""

import json
from pathlib import Path

import pytest
from click.testing import CliRunner, Result

from kactors.cli.main import main

pytestmark = pytest.mark.slow


def call(*arguments: object) -> Result:
    """Call the command."""
    return CliRunner().invoke(
        main, ["corpus", *(str(argument) for argument in arguments)], catch_exceptions=False
    )


@pytest.mark.usefixtures("jobs_here")
def test_a_planted_bug_is_found_shrunk_and_replayed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """By the goal that the corpus names, with a file of fewer faults that shows it each time."""
    monkeypatch.setattr("kactors.scenario.corpus.campaign.RUNS_MAX", 4)
    out, kept = tmp_path / "out.json", tmp_path / "kept"

    done = call("--corpus", "tests.cli.fragile", "--seeds", "0:3", "--json", out, "--replays", kept)

    assert done.exit_code == 0, done.output
    result = json.loads(out.read_text())
    assert (result["caught"], result["of"]) == (1, 1)
    (bug,) = result["bugs"]
    assert bug["signature"].startswith(bug["breaks"])
    assert (bug["faults"], bug["shrunk_faults"]) == (2, 1)
    assert (bug["replayed"], bug["holds_without"]) == (3, True)
    assert [bug["source"]] == [file.read_text() for file in kept.glob("*.py")]
    assert done.stdout.rstrip().endswith("1 of 1 bugs caught")
    (file,) = kept.glob("*.py")
    assert f"kactors replay {file}" in done.stdout
    for command in ("replay", "run"):
        assert CliRunner().invoke(main, [command, str(file)]).exit_code == 1


def test_a_bug_that_is_not_found_is_told(tmp_path: Path) -> None:
    """With a scenario that shows nothing: the status is 1, and the table says what was expected."""
    markdown = tmp_path / "table.md"

    done = call("--corpus", "tests.cli.harmless", "--seeds", "0:1", "--markdown", markdown)

    assert done.exit_code == 1
    assert "0 of 1 bugs caught" in done.stdout
    assert "not found: goal: nothing" in markdown.read_text()


def test_what_is_not_there_is_told() -> None:
    """A corpus, a bug, and bugs in a package that plants none: usage, 2."""
    for arguments, text in (
        (("--corpus", "tests.no_such"), "tests.no_such cannot be imported"),
        (("--corpus", "tests.guides"), "no module of tests.guides has PLANTED"),
        (("--only", "k8s#0"), "no bug is called 'k8s#0'; there are k8s#24597"),
    ):
        done = call(*arguments)

        assert done.exit_code == 2
        assert text in done.output
