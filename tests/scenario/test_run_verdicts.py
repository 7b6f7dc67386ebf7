"""The findings and the evidence of a run, from states that are given."""

from types import SimpleNamespace
from unittest.mock import Mock

import attrs
import pytest

from kactors.checking import Get
from kactors.evidence.acceptance import Acceptance
from kactors.evidence.verdict import Coverage, judge
from kactors.scenario import Restarts, Scenario, Topology
from kactors.scenario.run_files import keep_violations
from kactors.scenario.runner.convergence import Awaited
from kactors.scenario.runner.coverage import _evidence
from kactors.scenario.runner.outcome import Violation
from kactors.scenario.runner.run import Options, prepare
from kactors.search.runner import Runner
from tests.checking.histories import op

ANSWERED, UNANSWERED = op(Get("x"), 0, 1), op(Get("x"), 0, None)


@pytest.fixture
def environment():
    topology = Topology.of(masters=1, nodes=0, dns_replicas=0, detail="fast")
    options = Options(acceptance=Acceptance.of(["*:known"]))
    with prepare(Scenario(name="small", topology=topology), 0, options) as prepared:
        yield prepared


def test_a_run_that_may_be_cut_off_keeps_its_first_new_violation(environment):
    runner, kept = Runner(), []
    for name in ("known", "new", "later"):
        environment.object_to(Violation("jobs", f"jobs: {name}", name, 0))
        keep_violations(runner, environment)
        kept.append(runner.campaign and list(runner.campaign.findings))

    assert kept == [None, ["new"], ["new"]]


@pytest.mark.parametrize(("texts", "rest"), [("abcde", ""), ("abcdef", "; and 1 more")])
def test_five_awaited_conditions_are_named_and_the_rest_is_counted(environment, texts, rest):
    environment.object_to_waiting("is stuck", [Awaited("pods", text) for text in texts])

    (violation,) = environment.violations
    assert violation.text == f"the cluster is stuck: a; b; c; d; e{rest}"


@pytest.mark.parametrize(
    ("operations", "accepted", "verdict"),
    [
        ([], [], "held"),
        ([UNANSWERED, ANSWERED], [], "held"),
        ([UNANSWERED, attrs.evolve(ANSWERED, error="refused")], [], "inconclusive"),
        ([UNANSWERED], ["missing-evidence:operation-acknowledged"], "held"),
    ],
)
def test_clients_need_one_success_unless_that_is_waived(environment, operations, accepted, verdict):
    environment.histories["shopper"] = [SimpleNamespace(operations=operations)]

    coverage = Coverage().requiring(*_evidence(environment, (), ()))

    assert judge(coverage, acceptance=Acceptance.of(accepted)).verdict == verdict


@pytest.mark.parametrize(("since_s", "count", "words"), [(1, 3, "3 times"), (3, 1, "once")])
def test_the_restarts_of_the_named_pods_count_from_the_start_of_the_period(
    monkeypatch, since_s, count, words
):
    def change(second, restarts):
        statuses = [{"name": "main", "restartCount": restarts}]
        pod = {"metadata": {"uid": "1"}, "status": {"containerStatuses": statuses}}
        return SimpleNamespace(at_ns=second * 10**9, after=pod)

    monkeypatch.setattr(f"{Restarts.__module__}.termination", lambda *_: "it crashed")
    view = Mock(since_s=since_s)
    view.clock.seconds = lambda at_ns: at_ns / 1e9
    view.known.names.return_value = [("other", "web-0"), ("default", "web-1")]
    view.records.history.return_value = [change(1, 2), change(2, 2), change(3, 3)]

    assert not Restarts("web", at_most=count).missing(view)
    assert Restarts("web", at_most=count - 1).missing(view) == (
        f"containers of web* were restarted {words}, and at most {count - 1} may be; "
        "the latest was in pod web-1: it crashed"
    )
