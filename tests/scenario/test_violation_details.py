"""A violation has the id of the first thing that was awaited, and the latest explanations."""

import pytest

from kactors.evidence.acceptance import Acceptance
from kactors.scenario import Scenario, Topology
from kactors.scenario.runner import violation_details
from kactors.scenario.runner.convergence import Awaited
from kactors.scenario.runner.outcome import Violation
from kactors.scenario.runner.run import Options, prepare
from kactors.scenario.why.explanation import Cause, Explanation
from kactors.scenario.why.nodes import OVERLOAD_REMEDIES

TOPOLOGY = Topology.of(masters=1, nodes=0, dns_replicas=0, detail="fast")


@pytest.fixture
def environment():
    options = Options(acceptance=Acceptance.of(["*:known*"]))
    with prepare(Scenario(name="small", topology=TOPOLOGY), 0, options) as prepared:
        yield prepared


@pytest.mark.slow
def test_accepted_conditions_give_way_to_the_first_new_one(environment):
    parts = ["known1", "known2", "known1", "new", "later"]

    environment.object_to_waiting("is stuck", [Awaited(part, part) for part in parts])

    assert [one.finding.id for one in environment.violations] == [
        f"not-settled:start:{part}" for part in ("known1", "known2", "new")
    ]


@pytest.mark.slow
def test_a_reason_that_several_conditions_share_is_given_once(environment, monkeypatch):
    monkeypatch.setattr(violation_details, "_why_awaited", lambda *_: "no node")

    environment.object_to_waiting("is stuck", [Awaited("pods", text) for text in "ab"])

    assert environment.violations[0].text == "the cluster is stuck: a (no node); b"


@pytest.mark.slow
def test_the_latest_pod_of_a_name_and_the_latest_overload_are_explained(environment, monkeypatch):
    module = violation_details.__name__
    monkeypatch.setattr(f"{module}.pods_named", lambda *_: [("default", "web")])
    monkeypatch.setattr(f"{module}.explain", lambda *_: ["old", "new"])
    monkeypatch.setattr(f"{module}.lives_of", lambda *_: [None])
    monkeypatch.setattr(f"{module}.explain_pods", lambda *_: Explanation())
    overloads = [Cause(0, "m1 was busy", "cpu"), Cause(0, "m1 was full", "memory")]
    monkeypatch.setattr(f"{module}.overloads", lambda *_: overloads)

    environment.object_to(Violation("jobs", "jobs: late", "it is late", 0))

    pod, overload = environment.violations[0].why
    assert (pod, overload.remedy) == ("new", OVERLOAD_REMEDIES["memory"])
