"""Python's client libraries, and an operator written with kopf, against a live cluster."""

import asyncio
import json
import subprocess
import sys
import threading  # noqa: TID251 - the client starts one
import time  # noqa: TID251 - processes are live
from pathlib import Path
from typing import Any

import kubernetes_asyncio
import pytest
from kubernetes_asyncio.stream import WsApiClient

from tests.kubectl.programs import PATIENCE, Program
from tests.kubectl.test_workloads import POD

pytestmark = [pytest.mark.slow, pytest.mark.live]

KIND = """
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: gardens.example.org}
spec:
  group: example.org
  scope: Namespaced
  names: {plural: gardens, singular: garden, kind: Garden}
  versions:
  - name: v1
    served: true
    storage: true
    subresources: {status: {}}
    schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}
"""
GARDEN = {
    "apiVersion": "example.org/v1",
    "kind": "Garden",
    "metadata": {"name": "g"},
    "spec": {"trees": 3},
}
OPERATOR = """
import kopf

@kopf.on.create("example.org", "v1", "gardens")
def plant(spec, patch, **_):
    patch.status["planted"] = spec["trees"]
"""


@pytest.fixture(scope="module")
def gardens(environment: dict[str, str], programs: Path) -> None:
    """Have a custom resource."""
    kubectl = Program(programs / "kubectl" / "kubectl", environment)
    kubectl("apply", "-f", "-", given=KIND)
    kubectl(
        "wait", "crd/gardens.example.org", "--for=condition=Established", f"--timeout={PATIENCE}s"
    )


def test_the_official_client(
    kubectl: Program, cluster: Path, namespace: str, gardens: None
) -> None:
    """Objects, patches, watches, custom resources, commands and ports."""
    kubernetes = pytest.importorskip("kubernetes")
    from kubernetes.dynamic import DynamicClient
    from kubernetes.stream import portforward, stream

    client = kubernetes.config.new_client_from_config(str(cluster / "kubeconfig"))
    core = kubernetes.client.CoreV1Api(client)
    made = kubernetes.client.V1ConfigMap(
        metadata=kubernetes.client.V1ObjectMeta(name="a"), data={"x": "1"}
    )
    core.create_namespaced_config_map(namespace, made)
    core.patch_namespaced_config_map("a", namespace, {"data": {"y": "2"}})
    assert core.read_namespaced_config_map("a", namespace).data == {"x": "1", "y": "2"}
    with pytest.raises(kubernetes.client.ApiException) as refusal:
        core.create_namespaced_config_map(namespace, made)
    assert refusal.value.status == 409
    watch = kubernetes.watch.Watch()
    for event in watch.stream(core.list_namespaced_config_map, namespace, timeout_seconds=PATIENCE):
        if event["object"].metadata.name == "a":
            watch.stop()
    custom = kubernetes.client.CustomObjectsApi(client)
    custom.create_namespaced_custom_object("example.org", "v1", namespace, "gardens", GARDEN)
    resource = DynamicClient(client).resources.get(api_version="example.org/v1", kind="Garden")
    assert resource.get(name="g", namespace=namespace).spec.trees == 3
    kubectl("apply", "-f", "-", given=POD)
    kubectl("wait", "pod/p", "--for=condition=Ready", f"--timeout={PATIENCE}s")
    execute = core.connect_get_namespaced_pod_exec
    session = stream(
        execute, "p", namespace, command=["hostname"], stdout=True, _preload_content=False
    )
    session.run_forever(PATIENCE)
    assert session.read_all() == "p\n"
    session.sock.shutdown()  # The client never closes a WebSocket that the server has ended.
    assert core.read_namespaced_pod_log("p", namespace) == "one\ntwo\n"
    ports = portforward(core.connect_get_namespaced_pod_portforward, "p", namespace, ports="80")
    connection = ports.socket(80)
    connection.setblocking(True)
    connection.sendall(b"GET / HTTP/1.1\r\nhost: p\r\nconnection: close\r\n\r\n")
    assert connection.recv(4096).startswith(b"HTTP/1.1 200 OK")
    connection.close()
    for thread in threading.enumerate():
        if thread.name.startswith("Kubernetes port forward"):
            thread.join()
    ports.websocket.shutdown()
    client.close()


@pytest.mark.nightly
def test_the_client_for_asyncio(kubectl: Program, cluster: Path, namespace: str) -> None:
    """The same for programs with an event loop."""
    kubectl("apply", "-f", "-", given=POD)
    kubectl("wait", "pod/p", "--for=condition=Ready", f"--timeout={PATIENCE}s")

    async def main() -> Any:
        config = kubernetes_asyncio.client.Configuration()
        await kubernetes_asyncio.config.load_kube_config(
            str(cluster / "kubeconfig"), client_configuration=config
        )
        async with kubernetes_asyncio.client.ApiClient(config) as client:
            core = kubernetes_asyncio.client.CoreV1Api(client)
            await core.create_namespaced_config_map(namespace, {"metadata": {"name": "a"}})
            seen = []
            async with kubernetes_asyncio.watch.Watch().stream(
                core.list_namespaced_config_map, namespace
            ) as events:
                async for event in events:
                    seen.append(event["object"].metadata.name)
                    if "a" in seen:
                        break
        async with WsApiClient(config) as client:
            core = kubernetes_asyncio.client.CoreV1Api(client)
            return await core.connect_get_namespaced_pod_exec(
                "p", namespace, command=["hostname"], stdout=True, stderr=True
            )

    assert asyncio.run(main()) == "p\n"


@pytest.mark.nightly
def test_an_operator_of_kopf(
    kubectl: Program, namespace: str, gardens: None, tmp_path: Path
) -> None:
    """A process of its own, which serves a custom resource in one namespace."""
    program = tmp_path / "operator.py"
    program.write_text(OPERATOR)
    command = [sys.executable, "-m", "kopf", "run", "-n", namespace, str(program)]
    with (tmp_path / "log").open("wb") as log:
        operator = subprocess.Popen(command, env=dict(kubectl.environment), stdout=log, stderr=log)
    try:
        kubectl("apply", "-f", "-", given=json.dumps(GARDEN))
        planted = "--for=jsonpath={.status.planted}=3"
        kubectl("wait", "garden/g", planted, f"--timeout={PATIENCE}s")
    finally:
        operator.terminate()
        until = time.monotonic() + PATIENCE
        while operator.poll() is None and time.monotonic() < until:
            time.sleep(0.1)
        operator.kill()
        operator.wait()
