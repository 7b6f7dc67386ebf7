"""kactors repairs nothing of an operator in silence, and tells what was not tested."""

import json
from pathlib import Path

import pytest

from kactors.operators.inputs.installation import Installation
from tests.operators.conftest import OPERATOR
from tests.operators.test_evidence import judgement_after
from tests.operators.test_operators import perturbed
from tests.operators.test_provisions import WEBHOOK

ONE_RUN = ("--fault=crash", "--workload=db-create", "--runs=1")


def binding(role, subject):
    return {
        "apiVersion": "rbac.authorization.k8s.io/v1",
        "kind": "ClusterRoleBinding",
        "metadata": {"name": "operator"},
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": role},
        "subjects": [subject],
    }


def account(name):
    return {"kind": "ServiceAccount", "name": name, "namespace": "system"}


def ids_of(result, kind):
    return [notice["id"] for notice in result["notices"] if notice["kind"] == kind]


@pytest.mark.slow
@pytest.mark.usefixtures("prompt_operator")
@pytest.mark.parametrize(
    ("rights", "status", "notice"),
    [
        pytest.param(binding("cluster-admin", account("operator")), 0, None, id="correct"),
        pytest.param(
            binding("cluster-admin", {"kind": "Group", "name": "system:serviceaccounts:system"}),
            0,
            None,
            id="correct by a group",
            marks=pytest.mark.nightly,
        ),
        pytest.param(
            binding("view", account("operator")),
            1,
            "setup-changed:cluster-admin",
            id="too few rights",
            marks=pytest.mark.reports("setup-changed"),
        ),
        pytest.param(
            binding("cluster-admin", account("opertor")),
            1,
            "setup-changed:cluster-admin",
            id="a misspelt account",
        ),
        pytest.param(
            {},
            3,
            "setup-changed:all-rights",
            id="no binding",
            marks=pytest.mark.reports("setup-changed/bypass"),
        ),
    ],
)
def test_an_operator_passes_only_with_its_own_rights(deploy, rights, status, notice):
    (deploy / "rights.json").write_text(json.dumps(rights))
    file = deploy / "operator.yaml"  # Kubebuilder does not declare the port of its probes.
    probe = "livenessProbe: {httpGet: {port: 8081}}"
    file.write_text(file.read_text().replace("env:", f"{probe}\n        env:"))

    done, result = perturbed("", "--deployment=deploy/operator.yaml", *ONE_RUN)

    assert done.exit_code == status, done.output
    assert ids_of(result, "finding") + ids_of(result, "gap") == ([notice] if notice else [])


@pytest.mark.slow
@pytest.mark.usefixtures("deploy", "prompt_operator")
@pytest.mark.reports("no-such-workload")
def test_a_misspelt_workload_beside_a_right_one_is_a_gap_even_within_a_limit():
    done, result = perturbed("", *ONE_RUN, "--workload=typo")

    assert (done.exit_code, ids_of(result, "gap")) == (3, ["no-such-workload:typo"])


@pytest.mark.parametrize(
    ("text", "status", "notice"),
    [
        pytest.param(
            "replicas: 3",
            0,
            "files-not-read:invalid",
            marks=pytest.mark.reports("files-not-read/unrelated"),
        ),
        ("apiVersion: v1\nkind: Secret\n metadata: {name: a}", 3, "files-not-read:invalid"),
        pytest.param(
            "{apiVersion: a.b/v1, kind: ServiceMonitor, metadata: {name: a}}",
            0,
            "objects-left-out:not-applied:ServiceMonitor-a",
            marks=pytest.mark.reports("objects-left-out/auxiliary"),
        ),
        (
            "{apiVersion: v1, kind: ConfigMap, metadata: {name: A}}",
            3,
            "objects-left-out:not-applied:ConfigMap-A",
        ),
        (
            "{apiVersion: example.com/v1, kind: Daatbase, metadata: {name: a}}",
            3,
            "objects-left-out:not-applied:Daatbase-a",
        ),
    ],
)
def test_a_broken_manifest_is_a_gap_and_another_file_a_warning(deploy, text, status, notice):
    (deploy / "more.yaml").write_text(text)

    left_out = Installation("./manager", [str(deploy)]).left_out

    assert notice in [one.id for one in left_out]
    assert judgement_after(warnings=left_out).exit_status == status


@pytest.mark.parametrize(("selected", "status"), [("operator", 0), ("other", 0), ("opertor", 3)])
def test_a_webhook_whose_service_selects_no_workload_is_a_gap(deploy, selected, status):
    service = {
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {"name": "absent"},
        "spec": {"selector": {"app": selected}, "ports": [{"port": 443}]},
    }
    other = OPERATOR.partition("---")[0].replace("operator", "other")
    webhook = WEBHOOK.replace("default", "system")
    rights = binding("cluster-admin", account("operator"))
    parts = (json.dumps(service), other, webhook, json.dumps(rights))
    (deploy / "more.yaml").write_text("\n---\n".join(parts))

    left_out = Installation("./manager", ["deploy"], "deploy/operator.yaml").left_out

    assert judgement_after(warnings=left_out).exit_status == status


@pytest.mark.slow
@pytest.mark.usefixtures("prompt_operator")
def test_a_repair_that_the_baseline_has_is_known_and_another_one_fails(deploy):
    (deploy / "rights.json").write_text(json.dumps(binding("view", account("operator"))))
    options = ("--deployment=deploy/operator.yaml", *ONE_RUN)
    _, result = perturbed("", *options)
    Path("known.json").write_text(json.dumps(result))
    sample = deploy / "sample.yaml"
    other = {"metadata": {"name": "other"}}
    sample.write_text(sample.read_text() + f"---\n{json.dumps(binding('', {}) | other)}")

    _, result = perturbed("", *options, "--baseline=known.json")

    findings = {one["id"]: one["accepted"] for one in result["notices"] if one["kind"] == "finding"}
    assert findings == {
        "setup-changed:cluster-admin": True,
        "setup-changed:omission:ClusterRoleBinding-other": False,
    }
