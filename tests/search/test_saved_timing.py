"""Searches explore timing, and a saved failure replays with the timing that it was found with."""

import json
from pathlib import Path

import attrs
import pytest

from kactors.errors import KactorsError
from kactors.operators.scripted.schedule import Replay
from kactors.operators.scripted.source import PytestSource
from kactors.scenario import Scenario, Topology
from kactors.scenario.loader import load
from kactors.scenario.replay import replay_source
from kactors.scenario.runner.run import prepare, resume, run
from kactors.scenario.token import Token, token_for
from kactors.search.replay_file import SavedFailure
from kactors.testing import etcd
from kactors.testing.raft.source import RaftSource
from kactors.testing.raft.subject import nth_schedule
from kactors.testing.stores.ready_made import READY_MADE
from kactors.testing.stores.schedule import Schedule, draw_schedule

pytestmark = [pytest.mark.slow, pytest.mark.kubernetes]

SCENARIOS = {
    "tiny.py": "from kactors.scenario import Scenario\nSCENARIO = Scenario(name='tiny')\n",
    "tiny.yaml": "apiVersion: kactors.dev/v1\nkind: Scenario\nname: tiny\n",
}


@pytest.fixture(params=SCENARIOS)
def loaded(request, tmp_path):
    (tmp_path / request.param).write_text(SCENARIOS[request.param])
    return load(tmp_path / request.param)


def test_a_scenario_has_stalls_from_seed_10_on_unless_it_names_a_timing(loaded):
    assert [loaded.scenario.drawn(seed).timing for seed in (9, 10)] == [None, "stalls"]
    assert attrs.evolve(loaded.scenario, timing="ideal").drawn(10).timing == "ideal"


@pytest.mark.parametrize(("found_with", "replayed"), [("stalls", "stalls"), (None, "ideal")])
def test_the_file_and_the_token_of_a_run_keep_its_timing(loaded, found_with, replayed):
    failing = attrs.evolve(loaded.scenario, timing=found_with)
    from_file = load(loaded.path, text=replay_source(loaded, failing, 17)).scenario
    token = Token.parse(str(token_for(failing, 17)))

    for scenario in (from_file, token.applied_to(loaded.scenario)):
        assert scenario.drawn(17).timing == replayed
        assert token_for(scenario.drawn(17), 17) == token


def test_the_outcome_of_a_scenario_that_was_not_drawn_repeats():
    """Perturbations run their scenarios in this way."""
    scenario = Scenario(name="tiny", topology=Topology.of(masters=1, nodes=1), chaos_s=1)
    with prepare(scenario, 17) as environment:
        environment.come_up()
        outcome = resume(environment, scenario, 17)

    assert run(outcome.scenario, outcome.seed)[0].digest == outcome.digest


def test_the_file_of_a_store_keeps_its_timing():
    schedule = draw_schedule(READY_MADE["etcd"], 0, 0)
    fields = json.loads(schedule.to_json())
    assert Schedule.from_json(json.dumps(fields)).timing == "stalls"
    del fields["timing"]
    assert Schedule.from_json(json.dumps(fields)).timing == "ideal"
    with pytest.raises(KactorsError, match="the timing 'busy' is unknown: use one of ideal"):
        Schedule.from_json(json.dumps(fields | {"timing": "busy"}))


@pytest.mark.parametrize("timing", ["ideal", "stalls"])
def test_the_file_of_a_raft_keeps_its_timing(timing):
    schedule = attrs.evolve(nth_schedule(0, 0), timing=timing)
    fields = json.loads(json.dumps(RaftSource("").fields_of(schedule)))
    assert RaftSource.from_saved(SavedFailure(Path(), fields), Path())[1] == schedule


def test_the_file_of_an_operators_test_is_ideal_if_it_names_no_timing():
    def replayed(fields):
        return str(PytestSource.from_saved(SavedFailure(Path(), fields), Path())[1])

    fields = PytestSource(__file__).fields_of(Replay(17, ((0, 2),)))
    assert replayed(fields) == "17:0.2"
    del fields["timing"]
    assert Replay.parse(replayed(fields)) == Replay(17, ((0, 2),), is_ideal=True)
    with pytest.raises(KactorsError, match="'stalls': use ideal or varied"):
        replayed(fields | {"timing": "stalls"})


def test_the_printed_schedule_of_etcd_has_its_timing():
    assert "timing='stalls'" in str(etcd.nth_schedule(0, 0))
