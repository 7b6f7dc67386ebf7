"""Each operation of Helm sends only its own hooks, and `lookup` sees the cluster of the check."""

import pytest
import yaml

from kactors.resilience.diagnosis.installs import _late_products
from kactors.resilience.inputs.intake import take_in
from kactors.resilience.inputs.lifecycle import UPGRADE, cluster_objects, dump_at, read_lifecycle
from kactors.resilience.terms import INSTALL
from kactors.scenario.manifest_files import read_source
from kactors.scenario.manifest_rendering import ChartOptions, Deployer
from tests.resilience.checkouts import run, write
from tests.resilience.releases import Web
from tests.scenario.test_chart_rendering import answers, answers_in, chart_of
from tests.scenario.test_manifest_sources import needs_helm

TLS = """apiVersion: v1
kind: Secret
metadata: {name: tls, annotations: {helm.sh/hook: %s}}
type: kubernetes.io/tls
{{- if .Release.%s }}
stringData: {tls.crt: a, tls.key: b}
{{- end }}
"""
CLAIM = """apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: web}
spec:
  accessModes: [%s]
  resources: {requests: {storage: 1Gi}}
  {{- with lookup "v1" "PersistentVolumeClaim" .Release.Namespace "web" }}
  storageClassName: "{{ .spec.storageClassName }}"
  {{- end }}
"""
FAST = {
    "apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "provisioner": "example.com/disks",
    "metadata": {
        "name": "fast", "annotations": {"storageclass.kubernetes.io/is-default-class": "true"}
    },
}  # fmt: skip


def take(objects):
    return take_in(objects, namespace="default", minor=37, is_chart=True)


@pytest.mark.slow
@needs_helm
@pytest.mark.parametrize(
    ("hook", "condition", "events"),
    [
        ("pre-install", "IsInstall", []),
        ("pre-upgrade", "IsUpgrade", []),
        ("pre-upgrade", "IsInstall", ["rollout"]),
        ('"pre-install,pre-upgrade"', "IsInstall", ["rollout"]),
    ],
)
def test_a_hook_is_validated_only_in_the_operations_that_run_it(tmp_path, hook, condition, events):
    source = read_source(chart_of(tmp_path, yaml.dump_all(Web().objects), TLS % (hook, condition)))
    lifecycle = read_lifecycle(tmp_path, ChartOptions(), source, None)
    assert [r.event for r in lifecycle.taken_in(take(source.objects), take).refusals] == events


def with_certificate(job="pre-install", certificate="", issuer=None, weight="0"):
    web = Web()
    pod = {
        "restartPolicy": "Never",
        "containers": [{"name": "a", "image": "a:1", "envFrom": [{"secretRef": {"name": "tls"}}]}],
    }
    spec = {"secretName": "tls", "issuerRef": {"name": "main"}}
    hooks = [
        (web.add("batch/v1", "Job", {"template": {"spec": pod}}, "migrate"), job, "0"),
        (web.add("cert-manager.io/v1", "Certificate", spec), certificate, weight),
    ]
    if issuer is not None:
        hooks.append((web.add("cert-manager.io/v1", "Issuer", {}, "main"), issuer, "-2"))
    for obj, hook, number in hooks:
        if hook:
            obj["metadata"]["annotations"] = {"helm.sh/hook": hook, "helm.sh/hook-weight": number}
    return take(web.objects)


@pytest.mark.parametrize(
    ("settings", "culprit"),
    [
        ({}, "Certificate web"),
        ({"certificate": "pre-install", "weight": "1"}, "Certificate web"),
        ({"certificate": "pre-install", "weight": "-1"}, None),
        ({"certificate": "pre-install", "weight": "-1", "issuer": ""}, "Issuer main"),
        ({"certificate": "pre-install", "weight": "-1", "issuer": "pre-install"}, None),
        ({"job": "post-install"}, None),
        ({"job": "pre-upgrade"}, None),
        ({"job": "", "certificate": "post-install"}, None),
    ],
    ids=str,
)
def test_a_hook_cannot_wait_for_the_secret_of_a_later_resource(settings, culprit):
    release = with_certificate(**settings).release
    titles = [diagnosis.title for diagnosis in _late_products(release, Deployer.HELM, INSTALL, ())]
    assert [f"needs Secret tls, which {culprit} makes" in t for t in titles] == [True] * bool(
        culprit
    )


def test_the_hook_of_an_upgrade_lacks_only_the_secret_of_a_new_resource():
    intake = with_certificate("pre-upgrade")
    assert [*_late_products(intake.release, Deployer.HELM, UPGRADE, take(Web().objects).given)]
    assert not [*_late_products(intake.release, Deployer.HELM, UPGRADE, intake.given)]


@pytest.mark.slow
@needs_helm
@pytest.mark.parametrize(("holder", "name"), [("", "zonal"), ("chart", "fast"), ("dump", "fast")])
def test_lookup_finds_a_claim_with_the_default_class_of_the_check(tmp_path, holder, name):
    node = {"apiVersion": "v1", "kind": "Node", "metadata": {"name": "big"}}
    (tmp_path / "dump.yaml").write_text(yaml.dump_all([node, FAST]))
    dump = dump_at(tmp_path / "dump.yaml" if holder == "dump" else None)
    template = answers(
        'lookup "v1" "PersistentVolumeClaim" "default" "web" | dig "spec" "storageClassName" ""',
        '(first (lookup "storage.k8s.io/v1" "StorageClass" "" "").items).metadata.name',
        'len (lookup "v1" "Node" "" "").items',
    )
    own = yaml.dump(FAST) * (holder == "chart")
    chart = chart_of(tmp_path / "chart", CLAIM % "ReadWriteOnce", template, own)
    options = ChartOptions(cluster=cluster_objects(dump))
    lifecycle = read_lifecycle(chart, options, read_source(chart, options), None)
    assert answers_in(lifecycle.upgrades["rollout"]) == [name, name, "1" if dump else "6"]


@pytest.mark.slow
@pytest.mark.usefixtures("read")
@pytest.mark.parametrize(
    "mode", ["ReadWriteOnce", pytest.param("ReadWriteMany", marks=pytest.mark.nightly)]
)
def test_a_chart_may_keep_the_class_of_its_claim(mode):
    write({"../charts/web/templates/claim.yaml": CLAIM % mode})
    _, result = run("../charts/web", "--event=rollout", "--no-fixes")
    assert "immutable-field" not in {finding["cause"] for finding in result["findings"]}
