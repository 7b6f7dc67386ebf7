"""Requests that the apiserver passes on to pods, and `kubectl proxy`."""

import json
import subprocess
import urllib.error
import urllib.request

import pytest

from tests.kubectl.programs import PATIENCE, Program
from tests.kubectl.test_workloads import POD

pytestmark = pytest.mark.live


@pytest.mark.slow
def test_pods_and_services_answer_through_the_apiserver(kubectl: Program, namespace: str) -> None:
    """By name or with a port; what is not there is refused."""
    kubectl("apply", "-f", "-", given=POD.replace("name: p\n", "name: p\n  labels: {app: p}\n"))
    kubectl("wait", "pod/p", "--for=condition=Ready", f"--timeout={PATIENCE}s")
    kubectl("expose", "pod", "p", "--port=8080", "--target-port=80")
    kubectl(
        "wait",
        "endpointslice",
        "-l",
        "kubernetes.io/service-name=p",
        "--for=create",
        f"--timeout={PATIENCE}s",
    )
    here = f"/api/v1/namespaces/{namespace}"
    for path in ("pods/p/proxy/", "pods/p:80/proxy/a?b=c", "services/p:8080/proxy/"):
        assert kubectl("get", "--raw", f"{here}/{path}") == "it works\n"
    assert "no port" in kubectl.refused("get", "--raw", f"{here}/services/p:9/proxy/")
    assert "not found" in kubectl.refused("get", "--raw", f"{here}/pods/q/proxy/")


@pytest.mark.slow
def test_kubelets_answer_through_the_apiserver(kubectl: Program, namespace: str) -> None:
    kubectl("apply", "-f", "-", given=POD)
    kubectl("wait", "pod/p", "--for=condition=Ready", f"--timeout={PATIENCE}s")
    node = kubectl("get", "pod/p", "-o", "jsonpath={.spec.nodeName}")
    here = f"/api/v1/nodes/{node}/proxy"
    assert kubectl("get", "--raw", f"{here}/healthz") == "ok"
    pods = json.loads(kubectl("get", "--raw", f"{here}/pods"))["items"]
    assert namespace in {pod["metadata"]["namespace"] for pod in pods}
    summary = json.loads(kubectl("get", "--raw", f"{here}/stats/summary"))
    (mine,) = [pod for pod in summary["pods"] if pod["podRef"]["namespace"] == namespace]
    assert 0 < mine["memory"]["workingSetBytes"] <= summary["node"]["memory"]["workingSetBytes"]
    labels = f'namespace="{namespace}",pod="p"'
    assert labels in kubectl("get", "--raw", f"{here}/metrics/resource")
    assert "could not find" in kubectl.refused("get", "--raw", f"{here}/nothing")


def test_proxy_serves_the_api_on_loopback(kubectl: Program, namespace: str) -> None:
    """Without credentials of its client; paths can be kept out."""
    command = [str(kubectl.path), "proxy", "--port=0", "--reject-paths=^/apis"]
    proxy = subprocess.Popen(command, env=dict(kubectl.environment), stdout=subprocess.PIPE)
    try:
        assert proxy.stdout is not None
        address = proxy.stdout.readline().decode().split()[-1]
        assert address.startswith("127.0.0.1:")
        url = f"http://{address}/api/v1/namespaces/{namespace}"
        with urllib.request.urlopen(url, timeout=PATIENCE) as answer:
            assert json.load(answer)["metadata"]["name"] == namespace
        with pytest.raises(urllib.error.HTTPError, match="403"):
            urllib.request.urlopen(f"http://{address}/apis", timeout=PATIENCE)
    finally:
        proxy.terminate()
        proxy.communicate()
