"""Workloads, containers and nodes with kubectl."""

import json
import subprocess
import urllib.request
from pathlib import Path

import pytest

from tests.kubectl.programs import PATIENCE, Program

pytestmark = [pytest.mark.slow, pytest.mark.live]

POD = """
apiVersion: v1
kind: Pod
metadata:
  name: p
  annotations:
    behaviour.kactors.dev/up-seconds: "0"
    behaviour.kactors.dev/log: "one\\ntwo"
    behaviour.kactors.dev/answer: it works
spec:
  terminationGracePeriodSeconds: 1
  containers:
  - {name: main, image: web, env: [{name: COLOR, value: red}], ports: [{containerPort: 80}]}
"""


def test_a_deployment_from_its_making_to_its_end(kubectl: Program) -> None:
    """Create, scale, change, look back, go back, expose."""
    kubectl("create", "deployment", "web", "--image=web:1", "--replicas=2")
    assert "successfully rolled out" in kubectl("rollout", "status", "deployment/web")
    assert kubectl("get", "deployment").splitlines()[1].split()[:4] == ["web", "2/2", "2", "2"]
    kubectl("scale", "deployment", "web", "--replicas=1")
    kubectl("scale", "deployment", "web", "--replicas=3", "--current-replicas=1")
    kubectl("set", "image", "deployment/web", "web=web:2")
    kubectl("set", "env", "deployment/web", "A=b")
    assert "successfully rolled out" in kubectl("rollout", "status", "deployment/web")
    history = kubectl("rollout", "history", "deployment/web")
    assert [line.split()[0] for line in history.splitlines()[2:5]] == ["1", "2", "3"]
    kubectl("rollout", "undo", "deployment/web", "--to-revision=1")
    image = "jsonpath={.spec.template.spec.containers[0].image}"
    assert kubectl("get", "deployment", "web", "-o", image) == "web:1"
    kubectl("rollout", "pause", "deployment/web")
    kubectl("rollout", "resume", "deployment/web")
    kubectl("rollout", "restart", "deployment/web")
    kubectl("wait", "deployment/web", "--for=condition=Available", f"--timeout={PATIENCE}s")
    assert "exposed" in kubectl("expose", "deployment", "web", "--port=80")
    assert kubectl("get", "service").splitlines()[1].split()[1] == "ClusterIP"
    kubectl("autoscale", "deployment", "web", "--max=3")
    assert "Deployment/web" in kubectl("get", "hpa")
    described = kubectl("describe", "deployment", "web")
    assert "3 desired" in described
    assert "service/web" in kubectl("get", "all", "-o", "name")
    assert "Scheduled" in kubectl("get", "events")
    assert "ScalingReplicaSet" in kubectl("events", "--for", "deployment/web")
    kubectl("delete", "deployment,service", "web")


def test_containers(kubectl: Program, tmp_path: Path) -> None:
    """Logs, commands, files and ports."""
    kubectl("apply", "-f", "-", given=POD)
    kubectl("wait", "pod/p", "--for=condition=Ready", f"--timeout={PATIENCE}s")
    assert kubectl("logs", "p") == "one\ntwo\n"
    assert kubectl("logs", "p", "--tail=1", "--timestamps").endswith("Z two\n")
    assert "is not valid for pod p" in kubectl.refused("logs", "p", "-c", "other")
    assert kubectl("exec", "p", "--", "printenv", "COLOR") == "red\n"
    assert kubectl("exec", "-i", "p", "--", "cat", given="hello") == "hello"
    assert kubectl.run("exec", "p", "--", "sh", "-c", "exit 3").returncode == 3
    assert kubectl.run("exec", "p", "--", "nothing").returncode == 127
    sent = tmp_path / "sent"
    sent.write_text("x" * 300_000)
    kubectl("cp", str(sent), "p:/tmp/there")
    kubectl("cp", "p:/tmp/there", str(tmp_path / "back"))
    assert (tmp_path / "back").read_text() == sent.read_text()
    assert "Running" in kubectl("describe", "pod", "p")
    kubectl("delete", "pod", "p", "--now")


def test_port_forward(kubectl: Program) -> None:
    """To a pod's port; several requests, one after the other."""
    kubectl("apply", "-f", "-", given=POD)
    kubectl("wait", "pod/p", "--for=condition=Ready", f"--timeout={PATIENCE}s")
    command = [str(kubectl.path), *kubectl.options, "port-forward", "pod/p", ":80"]
    forward = subprocess.Popen(command, env=dict(kubectl.environment), stdout=subprocess.PIPE)
    try:
        assert forward.stdout is not None
        line = forward.stdout.readline().decode()
        assert line.startswith("Forwarding from ")
        address = line.split()[2]
        for _ in range(2):
            with urllib.request.urlopen(f"http://{address}/", timeout=PATIENCE) as answer:
                assert answer.read() == b"it works\n"
    finally:
        forward.terminate()
        forward.communicate()


def test_run_and_attach(kubectl: Program) -> None:
    """A pod from words; what is typed goes to its shell, and its end is the pod's."""
    kubectl("run", "one", "--image=web")
    assert kubectl("get", "pod", "one", "-o", "name") == "pod/one\n"
    said = kubectl(
        "run", "two", "--rm", "-i", "--restart=Never", "--image=busybox", "--", "sh",
        given="echo it is $HOSTNAME\nexit\n",
    )  # fmt: skip
    assert "it is two" in said
    assert "NotFound" in kubectl.refused("get", "pod", "two")


def test_nodes(kubectl: Program, namespace: str) -> None:
    """Closed, emptied, marked and opened again."""
    assert len(kubectl("get", "nodes", "-o", "name").split()) == 2
    assert "InternalIP" in kubectl("describe", "node", "n2")
    kubectl("cordon", "n2")
    assert "SchedulingDisabled" in kubectl("get", "node", "n2")
    # Only a pod of this test, because other tests use the cluster at the same time.
    label = f"test={namespace}"
    kubectl("run", "p", "--image=web", "-l", label, '--overrides={"spec": {"nodeName": "n2"}}')
    forced = ("--ignore-daemonsets", "--force", "--grace-period=1")
    kubectl("drain", "n2", f"--pod-selector={label}", f"--timeout={PATIENCE}s", *forced)
    assert "NotFound" in kubectl.refused("get", "pod", "p")
    kubectl("uncordon", "n2")
    kubectl("taint", "node", "n2", "a=b:PreferNoSchedule")
    assert json.loads(kubectl("get", "node", "n2", "-o", "json"))["spec"]["taints"]
    kubectl("taint", "node", "n2", "a-")


def test_rights(kubectl: Program, namespace: str) -> None:
    """A token of a service account does what its role allows."""
    kubectl("create", "serviceaccount", "bot")
    kubectl("create", "role", "reader", "--verb=get,list", "--resource=configmaps")
    kubectl("create", "rolebinding", "bot", "--role=reader", f"--serviceaccount={namespace}:bot")
    token = kubectl("create", "token", "bot", "--duration=1h").strip()
    bot = Program(kubectl.path, kubectl.environment, (*kubectl.options, "--token", token))
    # A token comes after the certificate and before the kubeconfig's own.
    assert "kube-root-ca.crt" in bot("get", "configmaps")
    assert "Forbidden" in bot.refused("get", "secrets")
    assert bot("auth", "can-i", "list", "configmaps") == "yes\n"
    assert bot.run("auth", "can-i", "delete", "configmaps").stdout == "no\n"
    assert f"system:serviceaccount:{namespace}:bot" in bot("auth", "whoami")
    as_bot = ("--as", f"system:serviceaccount:{namespace}:bot")
    assert "Forbidden" in kubectl.refused("get", "secrets", *as_bot)
