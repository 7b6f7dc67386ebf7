"""The verdict of ``kactors verify``."""

import json
from unittest.mock import Mock

import pytest
from click.testing import CliRunner

from kactors.cli.main import main
from kactors.scenario.campaigns.verify import Fingerprint, Verification
from kactors.search.limits import TimeUp


@pytest.mark.parametrize(
    ("difference", "complete", "verdict", "status"),
    [
        (None, True, "held", 0),
        (None, False, "inconclusive", 3),
        pytest.param(
            "event 3 differs", False, "violated", 1, marks=pytest.mark.reports("runs-differ")
        ),
    ],
)
def test_only_complete_and_equal_runs_pass(
    tmp_path, monkeypatch, difference, complete, verdict, status
):
    verification = Verification("digest", 9, difference, complete)
    monkeypatch.setattr("kactors.cli.chaos.verify.verify_scenario", lambda *_, **__: verification)

    result = CliRunner().invoke(
        main, ["verify", "master-loss", f"--replays={tmp_path}", "--json=-"]
    )

    assert (json.loads(result.stdout)["verdict"], result.exit_code) == (verdict, status)


def test_a_difference_survives_an_interrupt_while_its_replay_is_saved(monkeypatch):
    runs = [Fingerprint(9, digest, (), "held", ()) for digest in "ab"]
    monkeypatch.setattr("kactors.scenario.campaigns.verify.fingerprints", lambda *_, **__: runs)
    monkeypatch.setattr(
        "kactors.cli.chaos.verify.save_unrepeatable", Mock(side_effect=[TimeUp, None])
    )

    result = CliRunner().invoke(main, ["verify", "master-loss", "--json=-"])

    assert (json.loads(result.stdout)["verdict"], result.exit_code) == ("violated", 1)


@pytest.mark.slow
def test_the_time_limit_ends_endless_runs(tmp_path):
    file = tmp_path / "endless.py"
    file.write_text("from kactors.scenario import *\nSCENARIO = Scenario(name='a', chaos_s=10**6)")

    result = CliRunner().invoke(main, ["verify", str(file), "--max-time=0", "--json=-"])

    assert result.exit_code == 3, result.output
    document = json.loads(result.stdout)
    assert (document["verdict"], document["same"]) == ("inconclusive", None)
    assert [notice["code"] for notice in document["notices"]] == ["cut-off"]
