"""Correct objects and settings that come before a mistake do not hide it."""

import pytest

from kactors.resilience.check import Check
from kactors.resilience.diagnosis.upgrades import _new_secrets
from tests.resilience.releases import Web
from tests.resilience.test_causes import causes_in, result_with, unused_claim
from tests.resilience.test_contradictions import MISTAKES, add, add_database, diagnoses_of
from tests.resilience.test_whole_release import add_cron_job, release_of


def causes_of(objects):
    return [diagnosis.cause for diagnosis in diagnoses_of(release_of(objects))]


def needs_secrets(web, *names):
    web.container["envFrom"] = [{"secretRef": {"name": name}} for name in names]


@pytest.mark.parametrize("name", MISTAKES)
def test_another_application_hides_no_contradiction(name):
    edit, _, cause, _ = MISTAKES[name]
    edit(web := Web(), False)
    other = Web("alpha")
    add(other, "v1", "Secret", "alpha", stringData={"z": "1"})
    needs_secrets(other, "alpha")

    assert cause in causes_of([*other.objects, *web.objects])


@pytest.mark.parametrize("first", ["a-given", "a-foreign", "a-sealed"])
def test_a_secret_that_will_be_there_hides_no_missing_one(first):
    web = Web()
    add(web, "v1", "Secret", "a-given")
    web.add("bitnami.com/v1alpha1", "SealedSecret", {"encryptedData": {"z": "1"}}, "a-sealed")
    needs_secrets(web, first, "web-secret")

    assert causes_of(web.objects) == ["missing-object"]


def test_a_wrong_address_is_found_at_the_second_port_of_a_service():
    add_database(web := Web())
    ports = [{"name": f"p{port}", "port": port, "targetPort": "http"} for port in (79, 80)]
    web.objects[4]["spec"] |= {"clusterIP": "None", "ports": ports}

    assert "wrong-address" in causes_of(web.objects)


@pytest.mark.parametrize(
    "harmless",
    [
        {"minAvailable": 1, "selector": {"matchLabels": {"app": "web"}}},
        {
            "maxUnavailable": 1,
            "selector": {"matchExpressions": [{"key": "job-name", "operator": "DoesNotExist"}]},
        },
    ],
)
def test_a_budget_that_suits_jobs_hides_no_other(harmless):
    add_cron_job(web := Web())
    web.add("policy/v1", "PodDisruptionBudget", harmless, "alpha")

    assert causes_of(web.objects[::-1]).count("budget-selects-job") == 1


def test_a_bound_claim_hides_no_unused_one():
    web = Web()
    bound = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    web.add("v1", "PersistentVolumeClaim", bound | {"volumeName": "disk"}, "alpha")
    check = Check(events=[], fixes=False, **unused_claim(web))

    assert causes_in(result_with(check, web.objects)) == ["never-ready"]


def test_secrets_that_an_upgrade_keeps_hide_none_that_it_fills_anew():
    def release(password):
        web = Web()
        add(web, "v1", "Secret", "constant", stringData={"a": "1"})
        add(web, "v1", "Secret", "installed", stringData={"a": password})
        web.objects[-1]["metadata"]["annotations"] = {"helm.sh/hook": "pre-install"}
        add(web, "v1", "Secret", "random", stringData={"a": password})
        needs_secrets(web, "constant", "installed", "random")
        return release_of(web.objects)

    (diagnosis,) = _new_secrets(release("old"), release("new"))

    assert "Secret random " in diagnosis.title
