"""A sample that lacks something gets it, and one that never comes up is still tested."""

import json
from pathlib import Path

import pytest

from kactors.operators.inputs.installation import Installation
from kactors.operators.inputs.operator_pod import arguments_of
from kactors.operators.inputs.provisions import Needs, Provisions
from kactors.operators.runs.observation import Observed
from kactors.scenario import manifests
from kactors.scenario.stand_ins import is_stand_in
from tests.operators import test_operators
from tests.operators.test_spec_changes import perturbed

pytestmark = pytest.mark.usefixtures("widgets")

ADDED_NODES = "nodes with these labels were added: disk=ssd; check that your cluster has such nodes"
ADDED_SECRET = (
    "a placeholder was created for Secret my-tls; give the real manifests with --samples if their "
    "content matters"
)
MOUNTING = {"name": "db", "image": "db:1", "volumeMounts": [{"name": "tls", "mountPath": "/tls"}]}


def rewrite(**spec):
    """Give the sample further fields, and let its CRD have a ``pod`` with any fields."""
    definition, sample = json.loads(json.dumps(manifests("widgets.yaml")))
    schema = definition["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"]
    schema["properties"]["pod"] = {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
    sample["spec"] |= spec
    Path("widgets.yaml").write_text(f"{json.dumps(definition)}\n---\n{json.dumps(sample)}")
    return definition, sample


def remedies(installation, failure, **seen):
    """Return what a sample may lack after a run without writes, by the sentences about it."""
    sample = installation.samples[0]
    observed = Observed((), (), (sample,), 0, reads_caches=False, log=(), **seen)
    return dict(Needs(Provisions(), installation, sample, observed, failure).remedies())


def test_a_pending_pod_shows_which_nodes_and_secrets_are_missing():
    volume = {"name": "tls", "secret": {"secretName": "my-tls"}}
    spec = {"nodeSelector": {"disk": "ssd"}, "volumes": [volume], "containers": [MOUNTING]}
    rewrite(pod=spec)
    pod = {"metadata": {"name": "w", "namespace": "default"}, "spec": spec}

    found = remedies(Installation("./manager", ["widgets.yaml"]), "did not settle", unready=(pod,))

    assert found[ADDED_NODES].node_labels == ((("disk", "ssd"),),)
    (secret,) = found[ADDED_SECRET].added
    assert (secret["kind"], secret["metadata"]["name"]) == ("Secret", "my-tls")
    assert is_stand_in(secret)
    assert is_stand_in({"metadata": {"labels": {"kactors.dev/placeholder": "true"}}})


def test_an_ignored_sample_may_be_moved_and_a_failing_webhook_skipped(deploy):
    text = (deploy / "sample.yaml").read_text()
    (deploy / "sample.yaml").write_text(text.replace("{name: db}", "{name: db, namespace: other}"))
    file = deploy / "operator.yaml"  # a chart renders an empty value as null
    file.write_text(file.read_text().replace("env:", "env:\n        - {name: NAMESPACES, value: }"))
    installation = Installation("python manager.py", ["deploy"], "deploy/operator.yaml")

    found = remedies(installation, 'failed calling webhook "absent.example.test"')

    assert [(one.namespace, one.skips_webhooks) for one in found.values()] == [
        ("system", False),
        ("", True),
    ]


@pytest.mark.nightly
def test_the_nodes_and_the_secret_that_a_sample_asks_for_are_supplied():
    volume = {"name": "tls", "secret": {"secretName": "my-tls"}}
    rewrite(pod={"nodeSelector": {"disk": "ssd"}, "volumes": [volume], "containers": [MOUNTING]})
    _, result = perturbed("pod", "--runs=1")

    assert result["workloads"] == ["w-create"]
    assert result["warnings"][-2:] == [f"w-create: {ADDED_NODES}", f"w-create: {ADDED_SECRET}"]


@pytest.mark.slow
@pytest.mark.usefixtures("prompt_operator")
@pytest.mark.reports("setup-changed/supplement")
def test_an_operator_gets_the_crd_of_another_project_without_which_it_does_not_start():
    done, result = perturbed("monitors", "--runs=1")

    assert (done.exit_code, result["workloads"]) == (0, ["w-create"])
    assert "needs ServiceMonitor.monitoring.coreos.com" in result["warnings"][-1]


WEBHOOK = """
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: {name: absent}
webhooks:
- name: absent.example.test
  clientConfig: {service: {namespace: default, name: absent}}
  admissionReviewVersions: [v1]
  sideEffects: None
  rules: [{apiGroups: [example.com], apiVersions: [v1], resources: ["*"], operations: ["*"]}]
"""


@pytest.mark.nightly
def test_a_sample_gets_past_a_webhook_that_nobody_serves_and_into_the_watched_namespace(deploy):
    (deploy / "webhook.yaml").write_text(WEBHOOK)
    text = (deploy / "sample.yaml").read_text()
    (deploy / "sample.yaml").write_text(text.replace("{name: db}", "{name: db, namespace: other}"))
    _, result = test_operators.perturbed("", "--deployment=deploy/operator.yaml", "--runs=1")

    assert result["workloads"] == ["db-create"]
    warnings = "\n".join(result["warnings"])
    assert "the webhook absent.example.test cannot be called" in warnings
    assert "the sample in other, so it was moved to system" in warnings


@pytest.mark.slow
@pytest.mark.usefixtures("prompt_operator")
def test_the_schema_comes_from_the_crd_that_the_operator_creates():
    definition, sample = rewrite()
    Path("crd.json").write_text(json.dumps(definition))
    Path("widgets.yaml").write_text(json.dumps(sample))
    done, _ = perturbed("installs", "--fault=spec", "--workload=port-set")

    assert "widget has created these CRDs itself: widgets.example.test" in done.stderr
    assert "spec.service.port = 31002, and then this is taken back (changes Service)" in done.stderr


@pytest.mark.nightly
def test_the_spec_of_a_sample_whose_pods_never_start_is_still_changed():
    rewrite(pod={"schedulerName": "absent"})
    done, result = perturbed("pod merges", "--workload=service.fields-set")

    (failure,) = result["failures"]
    assert "Service w still has metadata.annotations" in failure["text"]
    assert "pod w is pending" in result["skipped"][0]
    assert "so it gets no faults, but its spec is changed" in done.stdout


def test_the_parts_of_a_sample_that_its_crd_refuses_are_left_out_and_named():
    rewrite(gone=True, service={"port": 0, "labels": {"a": "b"}})
    installation = Installation("./manager", ["widgets.yaml"])

    assert installation.samples[0]["spec"] == {"service": {"labels": {"a": "b"}}}
    assert "spec.gone (unknown field), spec.service.port (" in installation.left_out[0]


@pytest.mark.parametrize(
    ("script", "arguments"),
    [
        (
            "umask 2 && exec /manager \\\n --namespace=${NS} -v 2\n",
            ["--namespace=$(NS)", "-v", "2"],
        ),
        ("A=b /manager", []),
    ],
)
@pytest.mark.parametrize("flags", [["-ec"], ["-eo", "pipefail", "-c"]])
def test_the_program_gets_the_arguments_of_the_last_command_of_a_script(script, arguments, flags):
    container = {"command": ["/bin/sh", *flags], "args": [script]}

    assert arguments_of(container, skips_shell=True) == arguments
    assert arguments_of(container, skips_shell=False) == [*flags, script]
