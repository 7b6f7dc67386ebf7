"""The verdict of ``kactors verify``."""

import json

import pytest
from click.testing import CliRunner

from kactors.cli.main import main
from kactors.scenario.campaigns.verify import Verification


@pytest.mark.parametrize(
    ("difference", "complete", "verdict", "status"),
    [
        (None, True, "held", 0),
        (None, False, "inconclusive", 1),
        pytest.param(
            "event 3 differs", False, "violated", 1, marks=pytest.mark.reports("runs-differ")
        ),
    ],
)
def test_only_complete_and_equal_runs_pass(
    tmp_path, monkeypatch, difference, complete, verdict, status
):
    verification = Verification("digest", 9, difference, complete)
    monkeypatch.setattr("kactors.scenario.campaigns.verify.verify", lambda *_, **__: verification)

    result = CliRunner().invoke(
        main, ["verify", "master-loss", f"--replays={tmp_path}", "--json=-"]
    )

    assert (json.loads(result.stdout)["verdict"], result.exit_code) == (verdict, status)
