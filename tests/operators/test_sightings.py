"""The sightings in a baseline do not depend on the order or on the details of the runs."""

import sys
from functools import partial
from types import SimpleNamespace

import attrs
import pytest

from kactors.operators import Workload, perturb
from kactors.operators.runs import stage
from kactors.runtime.clock import NANOSECONDS
from kactors.scenario import CustomProgram, Scenario, Topology
from kactors.scenario.oracles.busy_loops import Streak
from kactors.scenario.oracles.end_state import References, SameEnd
from kactors.scenario.runner.end_differences import Difference
from tests.scenario.test_busy_loops import prints


@pytest.mark.parametrize(("missing", "waits"), [(["tls"], False), (["tls", "users"], True)])
def test_a_run_ends_early_only_if_all_of_its_damage_is_known(monkeypatch, missing, waits):
    found = [Difference("missing", f"Secret {name}", "it is missing") for name in missing]
    monkeypatch.setattr(stage, "differences", lambda *_, **__: found)
    monkeypatch.setattr(SameEnd, "waits", lambda _: True)
    oracle = object.__new__(stage._SameEndSoon)
    oracle.scene = SimpleNamespace(now_ns=60 * NANOSECONDS, truth=SimpleNamespace(writes=1))
    oracle.history = SimpleNamespace(changed_ns=0, end_state=lambda: None)
    oracle.references = References(lambda _: None, ["the end without faults"])
    oracle.known = frozenset([("Secret tls", "")])

    assert (oracle.waits(), oracle.has_given_up) == (waits, not waits)


def test_a_loop_of_calls_is_the_same_whichever_call_was_made_most_often():
    def activity(*calls):
        streak = Streak()
        for call in calls * 2:
            streak.add(0, call)
        return streak.activity

    assert activity("get", "get", "update") == activity("get", "update", "update")
    assert activity("get", "update") != activity("get", "delete")


def test_a_loop_without_calls_is_known_by_what_it_does(monkeypatch):
    monkeypatch.setattr("kactors.scenario.oracles.busy_loops._LINES_MAX", 100)
    scenario = Scenario(
        name="loop",
        topology=Topology.of(masters=1, nodes=0, dns_replicas=0),
        programs=(CustomProgram(partial(prints, None), name="operator", must_pause=True),),
        chaos_s=1,
    )
    (finding,) = perturb(scenario, "operator", processes=1).found

    assert [one.damage for one in finding.sightings] == ["program: busy loop: printed"]


def exits():
    sys.exit(1)


@pytest.mark.slow
def test_a_finding_is_kept_if_the_program_cannot_start_in_the_next_workload(monkeypatch):
    monkeypatch.setattr("kactors.scenario.oracles.busy_loops._LINES_MAX", 100)
    loop = Scenario(
        name="loop",
        topology=Topology.of(masters=1, nodes=0, dns_replicas=0),
        programs=(CustomProgram(partial(prints, None), name="operator", must_pause=True),),
        chaos_s=1,
    )
    broken = attrs.evolve(loop, name="broken", programs=(CustomProgram(exits, name="operator"),))
    result = perturb([Workload(loop), Workload(broken)], "operator")

    assert (len(result.found), "ends at every start" in result.skipped[1]) == (1, True)
