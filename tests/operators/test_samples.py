"""An operator's manifests become an installation and the changes that users make."""

import asyncio
import json
from pathlib import Path

import attrs
import pytest

from kactors.api.meta import name_of
from kactors.client.resources import JSON_PATCH
from kactors.cluster.cert_manager import cert_manager_definitions
from kactors.operators.inputs.field_values import other_texts
from kactors.operators.inputs.installation import Installation
from kactors.operators.inputs.named_fields import changes_of
from kactors.operators.inputs.samples import Samples
from kactors.programs.native import NativeUnavailable, check_available
from kactors.scenario import (
    Apply,
    At,
    Delay,
    Delete,
    FaultPlan,
    For,
    Patch,
    Scenario,
    Topology,
    manifests,
    service,
)
from kactors.scenario.errors import InvalidScenario
from kactors.transport.latency import Uniform

RBAC = "rbac.authorization.k8s.io"


def test_changes_follow_from_the_names_of_fields() -> None:
    spec = {
        "image": "example/db:4.4",
        "replsets": [{"size": 3, "arbiter": {"enabled": False, "size": 1}}],
        "sharding": {"enabled": True, "minReplicas": 1},
        "volume": {"storage": "3Gi", "sizeGb": 5, "storageRequestBytes": 100, "maxBytes": 7},
        "resources": {"limits": {"storage": "1Gi"}},
        "nodes": [{"id": 1}, {"id": 2}],
        "port": 3,
        "maxUnavailable": 1,
        "extraConfig": "name = db\nthreads = 9\n",
    }
    changes = [(".".join(map(str, one.path[1:])), one.values) for one in changes_of({"spec": spec})]

    assert changes == [
        ("volume.storage", ("6Gi",)),
        ("volume.sizeGb", (10,)),
        ("volume.storageRequestBytes", (200,)),
        ("maxUnavailable", (2,)),
        ("extraConfig", ("name = db\nthreads = 10\n",)),
        ("sharding.enabled", (False, True)),
        ("replsets.0.size", (2, 3)),
        ("nodes", ([{"id": 1}], [{"id": 1}, {"id": 2}])),
        ("nodes", ([{"id": 1}], [{"id": 1}, {"id": 2}], [{"id": 1}])),
        ("replsets.0.size", (2, 0)),
        ("replsets.0.size", (5, 4)),
        ("replsets.0.arbiter.enabled", (True, False, True)),
        ("image", ("mirror.example.com/db:4.4",)),
    ]


@pytest.mark.parametrize("key", ["serviceAccountName", "serviceAccount"])
def test_a_deployment_without_a_namespace_goes_where_it_has_its_rights(
    deploy: Path, key: str
) -> None:
    file = deploy / "operator.yaml"
    binding = """---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: operator}
subjects: [{kind: ServiceAccount, name: operator, namespace: charts}]
"""
    text = file.read_text().replace("serviceAccountName", key)
    file.write_text(text.replace(", namespace: system", "") + binding)
    installation = Installation("./manager", [str(deploy)], str(file))

    assert installation.program().pod == "charts/operator-pod"
    assert not any("all rights" in note for note in installation.notes)


def test_an_operator_that_may_read_the_trusted_authorities_finds_them(deploy: Path) -> None:
    (deploy / "rights.yaml").write_text(
        "{apiVersion: rbac.authorization.k8s.io/v1, kind: RoleBinding, metadata: {name: reader}, "
        "roleRef: {name: extension-apiserver-authentication-reader}}"
    )
    objects = Installation("./manager", [str(deploy)]).objects

    (trust,) = (obj for obj in objects if obj["kind"] == "ConfigMap")
    assert "BEGIN CERTIFICATE" in trust["data"]["requestheader-client-ca-file"]


def test_no_stand_in_runs_beside_cert_manager_itself(deploy: Path) -> None:
    role = {
        "kind": "Role",
        "metadata": {"name": "r"},
        "rules": [{"apiGroups": ["cert-manager.io"]}],
    }
    (deploy / "role.json").write_text(json.dumps({"apiVersion": f"{RBAC}/v1", **role}))
    files = (str(deploy / "role.json"), str(deploy / "crd.yaml"), str(deploy / "sample.yaml"))
    assert Samples("./manager", files)._may_use_cert_manager()

    (deploy / "own.json").write_text(json.dumps(cert_manager_definitions()[0]))
    itself = Samples("./manager", (str(deploy),))
    assert not itself.installation.controllers
    assert not itself._may_use_cert_manager()


def test_manifests_are_read_as_kubectl_reads_them(tmp_path: Path) -> None:
    """``yaml.safe_load`` refuses the plain ``=`` in the definitions of Prometheus' operator."""
    (tmp_path / "a.yaml").write_text("{apiVersion: v1, kind: X, metadata: {name: x}, enum: [=]}")
    assert [obj["enum"] for obj in manifests(tmp_path)] == [["="]]
    with pytest.raises(InvalidScenario, match="there is no file or folder"):
        manifests(tmp_path / "b.yaml")


HOOK = """
import http.server, json, ssl

class Refuser(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        review = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        status = {"message": "one database is enough"}
        uid = review.pop("request")["uid"]
        review["response"] = {"uid": uid, "allowed": not seen, "status": status}
        seen.append(uid)
        body = json.dumps(review).encode()
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

seen = []
context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
context.load_cert_chain("/tmp/certs/tls.crt", "/tmp/certs/tls.key")
server = http.server.HTTPServer(("", 9443), Refuser)
server.socket = context.wrap_socket(server.socket, server_side=True)
server.serve_forever()
"""
CONFIGURATION = """
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: {name: hooks, annotations: {cert-manager.io/inject-ca-from: system/serving}}
webhooks:
- name: hooks.example.com
  clientConfig: {service: {namespace: system, name: hooks}}
  admissionReviewVersions: [v1]
  sideEffects: None
  rules:
  - {apiGroups: [example.com], apiVersions: [v1], resources: [databases], operations: [CREATE]}
"""


@pytest.mark.slow
def test_a_webhook_is_served_with_the_certificate_of_the_stand_in(deploy: Path) -> None:
    try:
        check_available()
    except NativeUnavailable as problem:
        pytest.skip(str(problem))
    Path("hook.py").write_text(HOOK)
    (deploy / "hook.yaml").write_text(CONFIGURATION)
    operator = Installation("env python3 hook.py", [str(deploy)], str(deploy / "operator.yaml"))
    scenario = Scenario(
        name="hook",
        topology=Topology.of(masters=1, nodes=1, dns_replicas=0),
        workload=operator.objects,
        controllers=operator.controllers,
        programs=(operator.program(),),
        chaos_s=4,
    )
    (sample,) = operator.samples
    steps = (
        Apply(sample, at_s=1),
        Delete("db", kind="databases.example.com", namespace="system", at_s=2),
    )
    other = {**sample, "spec": {}}

    # Some operators create the Service of their webhook themselves, with a selector for their pod.
    (hooks,) = (obj for obj in manifests(deploy / "operator.yaml") if obj["kind"] == "Service")
    hooks["metadata"]["namespace"] = "system"
    with pytest.raises(InvalidScenario, match="one database is enough"):
        attrs.evolve(
            scenario,
            workload=[hooks if obj["kind"] == "Service" else obj for obj in operator.objects],
            programs=(attrs.evolve(operator.program(), aliases=()),),
            script=(*steps, Apply(other, at_s=3)),
        ).run()
    outcome = attrs.evolve(scenario, script=(*steps, Apply(sample, at_s=3, patience_s=2))).run()
    assert outcome.signature == "liveness: step Apply"  # the same object was accepted before
    script = (*steps, Apply(other, at_s=3, patience_s=2))
    faults = FaultPlan((Delay("m1", "n1", Uniform(0.001, 0.002), start=At(0), end=For(1)),))
    denied = attrs.evolve(scenario, script=script, faults=faults).run().timeline.steps[-1]
    assert denied.tries > 1  # a fault may have misled the webhook


OTHER_DEPLOYMENT = """
apiVersion: apps/v1
kind: Deployment
metadata: {name: injector, namespace: system}
spec:
  selector: {matchLabels: {app: injector}}
  template:
    metadata: {labels: {app: injector}}
    spec: {containers: [{name: main, image: example.com/db-injector:1}]}
---
"""


@pytest.mark.parametrize(
    ("command", "suffix", "chosen"),
    [
        ("./manager", "", "operator"),
        ("./injector", "", "injector"),
        ("./x", ":operator", "operator"),
    ],
)
def test_one_of_several_deployments_is_chosen_with_its_webhooks(
    deploy: Path, command: str, suffix: str, chosen: str
) -> None:
    file = deploy / "operator.yaml"
    file.write_text(f"{OTHER_DEPLOYMENT}{file.read_text()}---{CONFIGURATION}")
    operator = Installation(command, [str(deploy)], f"{file}{suffix}")

    assert operator.program().pod == f"system/{chosen}-pod"
    assert any("webhooks" in obj for obj in operator.objects) == (chosen == "operator")
    assert any("the others do not run" in note for note in operator.notes) == (not suffix)
    with pytest.raises(InvalidScenario, match="no Deployment other, only injector, operator"):
        Installation(command, [str(deploy)], f"{file}:other")


def test_a_deployment_is_recognized_by_the_container_behind_its_proxy(deploy: Path) -> None:
    file, proxy = deploy / "operator.yaml", "containers:\n      - {name: rbac-proxy, image: proxy}"
    file.write_text(OTHER_DEPLOYMENT + file.read_text().replace("containers:", proxy))

    assert (
        Installation("./manager", [str(deploy)], str(file)).program().pod.endswith("operator-pod")
    )


@pytest.mark.parametrize(
    ("spec", "kinds"),
    [
        ("{databaseRef: {name: db}}", ["Database", "Backup"]),
        ("{podLabels: {app: db}}", ["Backup"]),
    ],
)
def test_a_sample_may_refer_to_one_of_its_own_name(
    deploy: Path, spec: str, kinds: list[str]
) -> None:
    definition = (deploy / "crd.yaml").read_text()
    (deploy / "z.yaml").write_text(
        definition.replace("databases", "backups").replace("Database", "Backup")
        + f"---\n{{apiVersion: example.com/v1, kind: Backup, metadata: {{name: db}}, spec: {spec}}}"
    )
    operator = Installation("./manager", [str(deploy)])

    assert [obj["kind"] for obj in operator.with_named(operator.samples[-1])] == kinds


def test_an_image_with_a_digest_is_changed_into_valid_references() -> None:
    images = other_texts(("image",), {}, f"quay.io/db@sha256:{'a' * 64}", "probe0001")

    assert list(images) == ["probe0001.example.com/db:1.2.3", "probe0001.example.com/db"]


def test_a_sample_comes_with_the_parts_that_name_it_in_a_label(deploy: Path) -> None:
    part = """---
{apiVersion: example.com/v1, kind: Database, metadata: {name: %s, labels: {%s: db}}}
"""
    labels = {"a": "example.com/cluster", "b": "example.com/cluster", "c": "app.kubernetes.io/name"}
    (deploy / "parts.yaml").write_text("".join(part % pair for pair in labels.items()))
    installation = Installation("./manager", [str(deploy)])
    applied = {
        sample["metadata"]["name"]: [
            obj["metadata"]["name"] for obj in installation.with_named(sample)
        ]
        for sample in installation.samples
    }

    assert (applied["db"], applied["a"]) == (["b", "a", "db"], ["b", "db", "a"])


FURTHER_SAMPLES = """
{apiVersion: example.com/v1, kind: Database, metadata: {name: maker}, spec: {defines: Shop}}
---
{apiVersion: example.com/v1, kind: Shop, metadata: {name: shop}}
---
{apiVersion: other.org/v1, kind: Shop, metadata: {name: foreign}}
---
{apiVersion: batch/v1, kind: Job, metadata: {generateName: load-, labels: {example.com/db: db}}}
---
{apiVersion: batch/v1, kind: Job, metadata: {name: unrelated}}
"""


def test_labelled_objects_and_those_of_kinds_that_a_sample_defines_are_samples(
    deploy: Path,
) -> None:
    (deploy / "shop.yaml").write_text(FURTHER_SAMPLES)
    operator = Installation("./manager", [str(deploy)])

    assert [
        (operator.resource_of(sample), *map(name_of, operator.with_named(sample)))
        for sample in operator.samples[2:]
    ] == [("shop.example.com", "maker", "shop"), ("jobs", "db", "load-8")]


@pytest.mark.slow
def test_an_object_waits_for_the_definition_that_an_earlier_one_asks_for(deploy: Path) -> None:
    definition, sample = manifests(deploy / "crd.yaml", deploy / "sample.yaml")[:2]
    request = service("maker", selector={"defines": "Database"})
    old = {"openAPIV3Schema": {"type": "object"}}  # steps take the preferred version instead
    older = {"name": "v1alpha1", "served": True, "storage": False, "schema": old}
    definition["spec"]["versions"].insert(0, older)
    change = [{"op": "test", "path": "/apiVersion", "value": "example.com/v1"}]
    scenario = Scenario(
        name="late",
        topology=Topology.of(masters=1, nodes=1, dns_replicas=0),
        script=(
            Apply((request, sample), at_s=0),
            Apply(definition, at_s=6),
            Patch("db", kind="database.example.com", patch=change, content_type=JSON_PATCH, at_s=9),
        ),
        chaos_s=10,
    )

    assert scenario.run().violations == ()
    mention = service("maker", selector={"Database": "none"})  # a key asks for nothing
    with pytest.raises(InvalidScenario, match="the kind 'Database'"):
        attrs.evolve(scenario, script=(Apply((mention, sample), at_s=0),)).run()


async def idle() -> None:
    """Do nothing, as a program."""
    await asyncio.Event().wait()


@pytest.mark.slow
def test_a_step_that_is_held_up_is_not_overtaken_by_the_next_for_its_object() -> None:
    held = Patch("web", kind="services", patch={}, at_s=0, patience_s=4, may_fail=True)
    scenario = Scenario(
        name="order",
        topology=Topology.of(masters=1, nodes=1, dns_replicas=0),
        programs=(idle,),
        script=(held, Apply(service("web"), at_s=1), Apply(service("db"), at_s=1)),
        chaos_s=2,
    )

    assert [step.summary for step in scenario.run().timeline.steps] == [
        "Apply Service db",
        "Patch web",
        "Apply Service web",
    ]
