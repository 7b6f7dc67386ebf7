"""``kactors why`` finds the run of a name or a token, and says if it has changed."""

from pathlib import Path

import pytest
from click.testing import CliRunner

from kactors.cli.main import main
from kactors.scenario.build import build_id
from kactors.scenario.replaying import Repetition

SOURCE = """from kactors.scenario import Scenario, Topology
TOPOLOGY = Topology.of(masters=1, nodes=1, dns_replicas=0)
SCENARIO = Scenario(name="kactors-demo", topology=TOPOLOGY, chaos_s=1)
"""
TOKEN = "kactors-1:other:kactors-demo:0:abc.fast"


@pytest.fixture(autouse=True)
def project(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("scenarios").mkdir()
    Path("scenarios/kactors-demo.py").write_text(SOURCE)


def test_the_name_of_a_scenario_may_begin_like_a_token():
    assert Repetition.named("kactors-demo", ()).token is None


def test_a_folder_with_the_name_of_a_token_s_scenario_does_not_hide_it():
    Path("kactors-demo").mkdir()
    assert Repetition.named(TOKEN, ()).loaded.scenario.name == "kactors-demo"


def test_a_token_of_another_build_does_not_promise_the_same_faults():
    [warning] = Repetition.named(TOKEN, ()).warnings_before()
    assert warning == f"this was run by kactors other, and this is {build_id()}: the run may differ"


@pytest.mark.slow
def test_the_explanation_of_another_run_than_the_token_s_is_a_warning():
    result = CliRunner().invoke(main, ["why", TOKEN.replace("other", build_id()), "web"])
    assert "this is a different run" in " ".join(result.stderr.split())
