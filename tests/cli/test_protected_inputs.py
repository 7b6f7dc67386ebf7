"""No result replaces an input, however the command line names that."""

import shlex
from pathlib import Path

import pytest
from click.testing import CliRunner

from kactors.cli.main import main


@pytest.mark.parametrize(
    "line",
    [
        "maelstrom -w echo --bin node --json node",
        "compare storm --scheduler './scheduler --config=own.conf' --json own.conf",
        "bench scheduler --policy p=default+own.conf --csv own.conf",
        "bench scheduler --plugin mine:Mine --json imported_by_mine.py",
        "bench scheduler --baseline before.json --report before.json",
        "hunt storm --accept-file known.txt --junit known.txt",
        "run chart --json chart/values.yaml",
        "run chart --markdown chart/_helpers.tpl",
        "run events.yaml:drain --json events.yaml",
    ],
)
def test_a_result_in_the_place_of_an_input_is_refused(tmp_path, monkeypatch, line):
    monkeypatch.chdir(tmp_path)
    words = shlex.split(line)
    file = Path(words[-1])
    file.parent.mkdir(exist_ok=True)
    file.write_text("# precious")

    result = CliRunner().invoke(main, words)

    assert (result.exit_code, file.read_text()) == (2, "# precious")
    assert f"would replace {file}" in result.stderr


def test_a_result_in_the_place_of_the_journal_is_refused(tmp_path):
    result = CliRunner().invoke(
        main, ["hunt", "storm", f"--resume={tmp_path}/a", f"--json={tmp_path}/a"]
    )

    assert "--resume and --json would both write" in result.stderr
