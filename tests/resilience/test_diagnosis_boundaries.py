"""Diagnoses next to the cases from which they differ in one detail."""

from unittest.mock import Mock

import pytest

from kactors.resilience.diagnosis.causes import evicted_at_once
from kactors.resilience.diagnosis.findings import _join_dependents
from kactors.resilience.terms import Cause
from kactors.scenario.errors import InvalidScenario
from tests.resilience.releases import Web
from tests.resilience.test_contradictions import add_binding, diagnoses_of
from tests.resilience.test_verdicts import check
from tests.resilience.test_whole_release import add_webhook, release_of


@pytest.mark.parametrize("rule", ["maxUnavailable", "minAvailable"])
def test_the_percentage_of_a_budget_is_rounded_up(rule):
    web = Web()
    del web.budget["maxUnavailable"]
    web.budget[rule] = "10%"
    release = release_of(web.objects)

    assert evicted_at_once(release, release.workload("web"), 2) == 1


@pytest.mark.parametrize(("is_bound", "causes"), [(False, ["permissions"]), (True, [])])
def test_a_binding_for_a_similar_account_is_a_mistake_unless_there_is_a_right_one(is_bound, causes):
    add_binding(web := Web(), "default")
    right = web.objects[-1] if is_bound else web.objects.pop()
    subjects = [right["subjects"][0] | {"name": "web-sa"}]
    web.objects.append(right | {"metadata": {"name": "other"}, "subjects": subjects})

    assert [diagnosis.cause for diagnosis in diagnoses_of(release_of(web.objects))] == causes


@pytest.mark.parametrize(("name", "severity"), [("web-hook", "broken"), ("vault", "advice")])
def test_a_missing_service_surely_breaks_a_webhook_only_if_it_is_the_releases_own(name, severity):
    add_webhook(web := Web())
    web.objects[-1]["webhooks"][0]["clientConfig"]["service"]["name"] = name

    assert [one.severity for one in diagnoses_of(release_of(web.objects))] == [severity]


@pytest.mark.parametrize(
    ("event", "own_outage_s", "dependents"),
    [("drain", 1, ["web"]), ("drain", 0, []), ("rollout", 1, [])],
)
def test_only_its_own_outage_in_the_same_event_makes_a_workload_the_culprit(
    event, own_outage_s, dependents
):
    outage = Mock(event=event, own_outage_s=own_outage_s, full_outage_s=1)
    db = Mock(workload="db", impacts=[outage], dependents=[])
    waiting = Mock(event="drain", waited_for=["db"])
    web = Mock(
        key="web", workload="web", cause=Cause.DEPENDENCY, impacts=[waiting], events=["drain"]
    )

    _join_dependents({"db": db, "web": web}, Mock(workloads=()), Mock(outage_s=lambda *_: 0))

    assert db.dependents == dependents


def test_a_release_without_pods_names_what_is_scaled_to_zero_first():
    web = Web()
    web.spec["replicas"] = 0

    with pytest.raises(
        InvalidScenario, match=r"only Deployment with 0 replicas, PodDisruptionBudget(,| and)"
    ):
        check(web.objects[::-1])
