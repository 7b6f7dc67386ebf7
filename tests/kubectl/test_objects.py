"""Reading and writing objects with kubectl."""

import json
from datetime import UTC, datetime
from pathlib import Path

import pytest

from kactors.transport.ca import Authority
from tests.kubectl.programs import Program

pytestmark = [pytest.mark.slow, pytest.mark.live]

MAP = """
apiVersion: v1
kind: ConfigMap
metadata: {name: a, labels: {app: x}}
data: {color: red}
"""


@pytest.fixture
def file(tmp_path: Path) -> Path:
    """Return a file with a ConfigMap."""
    path = tmp_path / "map.yaml"
    path.write_text(MAP)
    return path


def color(kubectl: Program) -> str:
    """Return what the ConfigMap says."""
    return kubectl("get", "cm", "a", "-o", "jsonpath={.data.color}")


def test_create_get_and_delete(kubectl: Program, file: Path, namespace: str) -> None:
    """From files and from words; what is there already is refused."""
    assert kubectl("create", "-f", str(file)) == "configmap/a created\n"
    assert "already exists" in kubectl.refused("create", "-f", str(file))
    kubectl("create", "configmap", "b", "--from-literal=k=v")
    kubectl("create", "secret", "generic", "s", "--from-literal=k=v")
    assert kubectl("get", "cm", "-l", "app=x", "-o", "name") == "configmap/a\n"
    table = kubectl("get", "secret").splitlines()
    assert table[0].split() == ["NAME", "TYPE", "DATA", "AGE"]
    assert table[1].split()[:3] == ["s", "Opaque", "1"]
    assert json.loads(kubectl("get", "cm", "b", "-o", "json"))["data"] == {"k": "v"}
    assert len(kubectl("get", "cm", "--chunk-size=1", "-o", "name").split()) == 3  # with its CA's
    assert kubectl("create", "namespace", f"{namespace}-2") == f"namespace/{namespace}-2 created\n"
    assert "kube-system" in kubectl("get", "namespaces", "--sort-by=.metadata.name")
    assert 'configmap "a" deleted' in kubectl("delete", "-f", str(file))
    assert "NotFound" in kubectl.refused("get", "cm", "a")
    assert 'configmap "b" deleted' in kubectl("delete", "cm", "b", "--wait=false")


def test_apply_diff_and_replace(kubectl: Program, file: Path) -> None:
    assert kubectl("apply", "-f", str(file)) == "configmap/a created\n"
    assert kubectl("apply", "-f", str(file)) == "configmap/a unchanged\n"
    assert kubectl("diff", "-f", str(file)) == ""
    file.write_text(MAP.replace("red", "blue"))
    differs = kubectl.run("diff", "-f", str(file))
    assert differs.returncode == 1
    assert "+  color: blue" in differs.stdout
    assert "server dry run" in kubectl("apply", "-f", str(file), "--dry-run=server")
    assert color(kubectl) == "red"
    assert kubectl("apply", "-f", str(file)) == "configmap/a configured\n"
    assert color(kubectl) == "blue"
    file.write_text(MAP)
    assert kubectl("replace", "-f", str(file)) == "configmap/a replaced\n"
    assert color(kubectl) == "red"
    assert "replaced" in kubectl("replace", "--force", "-f", str(file))


def test_misspelt_fields_are_refused(kubectl: Program) -> None:
    wrong = MAP.replace("\ndata:", "\ndate:")
    assert 'unknown field "date"' in kubectl.refused("apply", "-f", "-", given=wrong)
    warned = kubectl.run("apply", "--validate=warn", "-f", "-", given=wrong)
    assert 'Warning: unknown field "date"' in warned.stderr
    kubectl("apply", "--validate=false", "-f", "-", given=wrong)


def test_an_unknown_kind_does_not_stop_the_rest_of_a_file(kubectl: Program) -> None:
    old = "apiVersion: policy/v1beta1\nkind: PodSecurityPolicy\nmetadata: {name: a}\n---"
    message = kubectl.refused("apply", "-f", "-", given=old + MAP)
    assert 'no matches for kind "PodSecurityPolicy" in version "policy/v1beta1"' in message
    assert color(kubectl) == "red"


def test_patch_label_annotate_and_edit(kubectl: Program, file: Path) -> None:
    kubectl("create", "-f", str(file))
    kubectl("patch", "cm", "a", "-p", '{"data": {"color": "green"}}')
    assert color(kubectl) == "green"
    operation = '[{"op": "replace", "path": "/data/color", "value": "black"}]'
    kubectl("patch", "cm", "a", "--type=json", "-p", operation)
    assert color(kubectl) == "black"
    kubectl("patch", "cm", "a", "--type=merge", "-p", '{"data": {"color": null}}')
    assert color(kubectl) == ""
    kubectl("label", "cm", "a", "size=big")
    assert "app" in kubectl.refused("label", "cm", "a", "app=y")  # it has another value
    kubectl("label", "cm", "a", "app=y", "--overwrite")
    kubectl("annotate", "cm", "a", "note=x y")
    kubectl("annotate", "cm", "a", "note-")
    metadata = json.loads(kubectl("get", "cm", "a", "-o", "json"))["metadata"]
    assert metadata["labels"] == {"app": "y", "size": "big"}
    assert "annotations" not in metadata
    editing = {**kubectl.environment, "KUBE_EDITOR": "sed -i s/size/width/"}
    edited = Program(kubectl.path, editing, kubectl.options)
    assert "edited" in edited("edit", "cm", "a")
    assert "width" in kubectl("get", "cm", "a", "--show-labels")


def test_kustomize(kubectl: Program, file: Path) -> None:
    """A folder with a kustomization can be shown and applied."""
    (file.parent / "kustomization.yaml").write_text("resources: [map.yaml]\nnamePrefix: my-\n")
    assert "name: my-a" in kubectl("kustomize", str(file.parent))
    assert kubectl("apply", "-k", str(file.parent)) == "configmap/my-a created\n"


def test_what_the_server_says_of_itself(kubectl: Program) -> None:
    """Versions, resources, structure, addresses."""
    assert "Server Version: v1.3" in kubectl("version")
    assert "apps/v1" in kubectl("api-versions").split()
    assert "deployments.apps" in kubectl("api-resources", "--api-group=apps", "-o", "name")
    assert "is running at" in kubectl("cluster-info")
    assert kubectl("get", "--raw", "/readyz").startswith("ok")
    fields = kubectl("explain", "pods.spec.containers")
    assert "<[]Container>" in fields
    assert "List of containers belonging to the pod" in fields
    assert "replicas" in kubectl("explain", "deployment", "--recursive")
    assert "bash" in kubectl("completion", "bash")
    assert "kubernetes-admin" in kubectl("config", "view")
    assert kubectl("config", "current-context") == "m1\n"
    assert "unable to find any kubectl plugins" in kubectl.refused("plugin", "list")


def test_watching(kubectl: Program, file: Path) -> None:
    """`wait` sees what is, what comes and what goes."""
    kubectl("create", "-f", str(file))
    kubectl("wait", "cm/a", "--for=jsonpath={.data.color}=red")
    kubectl("delete", "cm", "a")
    kubectl("wait", "cm/a", "--for=delete")
    assert "timed out" in kubectl.refused(
        "wait", "cm/kube-root-ca.crt", "--for=jsonpath={.data.x}=y", "--timeout=1s"
    )


def test_certificate_lets_somebody_in(kubectl: Program, cluster: Path) -> None:
    authority = Authority.load(cluster / "pki")
    now = datetime.now(UTC)  # noqa: TID251 - certificates are checked by the machine's clock
    made = authority.issue("carol", now=now, organizations=["system:masters"])
    made.save(cluster.parent / "carol")
    folder = cluster.parent / "carol"
    shown = ("--client-certificate", str(folder / "carol.crt"), "--client-key",
             str(folder / "carol.key"))  # fmt: skip
    stranger = Program(kubectl.path, {**kubectl.environment, "KUBECONFIG": "/dev/null"})
    server = kubectl("config", "view", "-o", "jsonpath={.clusters[0].cluster.server}")
    way = ("--server", server, "--certificate-authority", str(cluster / "pki" / "ca.crt"))
    assert "kube-system" in stranger(*way, *shown, "get", "namespaces")
    assert "Unauthorized" in stranger.refused(*way, "--token", "x", "get", "namespaces")
