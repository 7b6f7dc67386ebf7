"""Commands of kubectl that no story of its own is about, two cases each at least."""

import json
import os
import subprocess
from pathlib import Path

import pytest

from tests.kubectl.programs import PATIENCE, Program
from tests.kubectl.test_workloads import POD

pytestmark = [pytest.mark.slow, pytest.mark.live]

MAP = """
apiVersion: v1
kind: ConfigMap
metadata: {name: a}
data: {x: '1'}
"""


def ready(kubectl: Program) -> None:
    """Have a pod that runs."""
    kubectl("apply", "-f", "-", given=POD)
    kubectl("wait", "pod/p", "--for=condition=Ready", f"--timeout={PATIENCE}s")


def test_debug(kubectl: Program) -> None:
    """In a container beside the others, in a copy of the pod, and on a node."""
    ready(kubectl)
    script = "echo it is $HOSTNAME\nexit\n"
    said = kubectl("debug", "-i", "p", "--image=busybox", "-c", "look", "--", "sh", given=script)
    assert "it is p" in said
    kubectl("debug", "p", "--image=busybox", "-c", "stay", "--", "sleep", "1000")
    state = "jsonpath={.status.ephemeralContainerStatuses[?(@.name=='stay')].state.running}"
    kubectl("wait", "pod/p", f"--for={state}", f"--timeout={PATIENCE}s")
    assert kubectl("exec", "p", "-c", "stay", "--", "hostname") == "p\n"
    kubectl("debug", "p", "--image=busybox", "--copy-to=q", "--share-processes")
    assert len(kubectl("get", "pod", "q", "-o", "jsonpath={.spec.containers[*].name}").split()) == 2
    assert "Creating debugging pod" in kubectl("debug", "node/n1", "--image=busybox")


def test_attach(kubectl: Program) -> None:
    """To what a container prints, and to a shell that reads."""
    ready(kubectl)
    kubectl("run", "shell", "-i", "--attach=false", "--image=busybox", "--", "sh")
    kubectl("wait", "pod/shell", "--for=condition=Ready", f"--timeout={PATIENCE}s")
    assert "it is shell" in kubectl("attach", "-i", "shell", given="echo it is $HOSTNAME\nexit\n")
    assert "not found" in kubectl.refused("attach", "nothing")
    assert "is not valid for pod" in kubectl.refused("attach", "p", "-c", "other")


def test_top(kubectl: Program) -> None:
    """What containers say that they use, and the sum for each node."""
    using = POD.replace(
        "annotations:\n", "annotations:\n    behaviour.kactors.dev/cpu-milli: '70'\n"
    )
    kubectl("apply", "-f", "-", given=using)
    kubectl("wait", "pod/p", "--for=condition=Ready", f"--timeout={PATIENCE}s")
    assert kubectl("top", "pod", "p", "--no-headers").split()[:2] == ["p", "70m"]
    assert kubectl("top", "pod", "--containers", "--no-headers").split()[:3] == ["p", "main", "70m"]
    assert len(kubectl("top", "nodes", "--no-headers").splitlines()) == 2


def test_events(kubectl: Program) -> None:
    ready(kubectl)
    assert "Scheduled" in kubectl("events", "--types=Normal")
    assert "Pod/p" in kubectl("events", "--for=pod/p")
    assert kubectl("events", "--types=Warning", "--for=pod/q") == ""


def test_raw_paths(kubectl: Program, namespace: str) -> None:
    """Paths that only `get --raw` asks for, the older form of watches among them."""
    kubectl("create", "configmap", "a")
    here = f"/api/v1/watch/namespaces/{namespace}/configmaps"
    lines = kubectl("get", "--raw", f"{here}?timeoutSeconds=1").splitlines()
    assert {json.loads(line)["type"] for line in lines} == {"ADDED"}
    (line,) = kubectl("get", "--raw", f"{here}/a?timeoutSeconds=1").splitlines()
    assert json.loads(line)["object"]["metadata"]["name"] == "a"
    assert "/api/v1" in json.loads(kubectl("get", "--raw", "/"))["paths"]
    assert "Healthy" in kubectl("get", "componentstatuses")
    assert "could not find" in kubectl.refused("get", "--raw", "/healthz/nothing")


def test_cluster_info(kubectl: Program, tmp_path: Path, namespace: str) -> None:
    assert "control plane" in kubectl("cluster-info")
    kubectl("cluster-info", "dump", f"--namespaces={namespace}", f"--output-directory={tmp_path}")
    assert json.loads((tmp_path / "nodes.json").read_text())["items"]
    assert (tmp_path / namespace / "pods.json").exists()


def test_settings_of_clients(kubectl: Program, tmp_path: Path) -> None:
    """Aliases and defaults, the kubeconfig, completion, plugins and options."""
    own = {**kubectl.environment, "HOME": str(tmp_path)}
    here = Program(kubectl.path, own)  # options before an alias are refused
    alias = ("--name=getn", "--command=get", "--prependarg=nodes")
    here("kuberc", "set", "--section=aliases", *alias)
    assert "getn" in here("kuberc", "view")
    assert "n1" in here("getn")
    config = str(tmp_path / "config")
    Path(config).write_text(kubectl("config", "view", "--raw"))
    kubectl("--kubeconfig", config, "config", "set-context", "--current", "--namespace=other")
    assert "other" in kubectl("--kubeconfig", config, "config", "get-contexts")
    for shell in ("bash", "zsh"):
        assert "kubectl" in kubectl("completion", shell)
    plugin = tmp_path / "kubectl-hello"
    plugin.write_text("#!/bin/sh\necho hello\n")
    plugin.chmod(0o755)
    found = Program(kubectl.path, {**own, "PATH": f"{tmp_path}{os.pathsep}{own['PATH']}"})
    assert "kubectl-hello" in found("plugin", "list")
    assert found("hello") == "hello\n"
    assert "--namespace" in kubectl("options")


def test_descriptions_of_the_api(kubectl: Program) -> None:
    """Versions, resources and fields."""
    assert "apps/v1" in kubectl("api-versions").split()
    assert "metrics.k8s.io/v1beta1" in kubectl("api-versions").split()
    assert "deployments.apps" in kubectl("api-resources", "--api-group=apps", "-o", "name")
    assert "pods" not in kubectl("api-resources", "--namespaced=false", "-o", "name").split()
    assert "Server Version: v1.37" in kubectl("version")
    assert json.loads(kubectl("version", "-o", "json"))["serverVersion"]["major"] == "1"
    assert "FIELDS" in kubectl("explain", "cronjob.spec.jobTemplate")


def test_autoscale_and_expose(kubectl: Program) -> None:
    """By a number of pods or a share of their processors; under another name, or on nodes."""
    kubectl("create", "deployment", "web", "--image=web:1", "--port=80")
    kubectl("autoscale", "deployment", "web", "--min=1", "--max=3", "--cpu=50%")
    assert json.loads(kubectl("get", "hpa", "web", "-o", "json"))["spec"]["maxReplicas"] == 3
    assert "at least" in kubectl.refused("autoscale", "deployment", "web", "--max=0", "--name=x")
    kubectl("expose", "deployment", "web", "--name=outside", "--type=NodePort")
    assert kubectl("get", "service", "outside", "-o", "jsonpath={.spec.ports[0].nodePort}")
    assert "not found" in kubectl.refused("expose", "deployment", "nothing", "--port=1")


def test_applied_configurations(kubectl: Program, tmp_path: Path) -> None:
    """Seen, edited and set; on the server's side, with conflicts; and pruned."""
    file = tmp_path / "map.yaml"
    file.write_text(
        "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a, labels: {l: a}}\ndata: {x: '1'}\n"
    )
    kubectl("apply", "-f", str(file))
    assert "x:" in kubectl("apply", "view-last-applied", "cm/a")
    file.write_text(file.read_text().replace("'1'", "'2'"))
    kubectl("apply", "set-last-applied", "-f", str(file))
    assert "'2'" in kubectl("apply", "view-last-applied", "cm/a").replace('"', "'")
    assert "conflict" in kubectl.refused(
        "apply", "--server-side", "--field-manager=other", "-f", str(file)
    )
    forced = ("--server-side", "--field-manager=other", "--force-conflicts")
    assert "serverside-applied" in kubectl("apply", *forced, "-f", str(file))


def test_rights_from_a_file(kubectl: Program) -> None:
    """`auth reconcile` adds what is missing and keeps the rest."""
    kubectl("create", "role", "r", "--verb=get", "--resource=pods")
    role = kubectl("create", "role", "r", "--verb=list", "--resource=pods", "--dry-run=client",
                   "-o", "yaml")  # fmt: skip
    assert "reconciled" in kubectl("auth", "reconcile", "-f", "-", given=role)
    rules = json.loads(kubectl("get", "role", "r", "-o", "json"))["rules"]
    assert sorted(verb for rule in rules for verb in rule["verbs"]) == ["get", "list"]
    assert "pods" in kubectl("auth", "can-i", "--list") + kubectl("describe", "role", "r")


def test_watches_of_commands_see_changes(kubectl: Program) -> None:
    """`get -w` prints each version; `rollout status` waits."""
    kubectl("create", "configmap", "a")
    command = [str(kubectl.path), *kubectl.options, "get", "cm", "a", "-w", "-o", "name"]
    watching = subprocess.Popen(command, env=dict(kubectl.environment), stdout=subprocess.PIPE)
    try:
        assert watching.stdout is not None
        assert watching.stdout.readline() == b"configmap/a\n"
        kubectl("label", "cm", "a", "x=y")
        assert watching.stdout.readline() == b"configmap/a\n"
    finally:
        watching.terminate()
        watching.communicate()


def test_what_changes_nothing_or_cannot_be(kubectl: Program, namespace: str) -> None:
    """Nodes that are open already or not there, an editor that changes nothing, no such pod."""
    assert "already uncordoned" in kubectl("uncordon", "n1")
    for command in ("cordon", "uncordon", "drain"):
        assert "not found" in kubectl.refused(command, "nothing")
    label = f"test={namespace}"  # the pods of other tests may have budgets, or be gone soon
    kubectl("run", "p", "--image=web", "-l", label, '--overrides={"spec": {"nodeName": "n1"}}')
    forced = ("--ignore-daemonsets", "--force", "--delete-emptydir-data")
    output = kubectl("drain", "n1", "--dry-run=server", f"--pod-selector={label}", *forced)
    assert "evicting pod" in output
    assert "drained" in output
    assert not kubectl("get", "pod", "p", "-o", "jsonpath={.metadata.deletionTimestamp}")
    idle = Program(kubectl.path, {**kubectl.environment, "KUBE_EDITOR": "true"}, kubectl.options)
    assert "no changes made" in idle.run("edit", "cm", "kube-root-ca.crt").stderr
    assert "not found" in kubectl.refused("port-forward", "pod/nothing", "0:80")
    assert "--kubeconfig" in kubectl("options")
