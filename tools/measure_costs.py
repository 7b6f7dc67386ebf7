"""Measures the CPU time and memory of a real control plane, for the table in `kactors.api.costs`.

Usage: ``python -m tools.measure_costs FOLDER [METRICS]``. The folder has kube-apiserver,
kube-scheduler and kube-controller-manager; etcd is taken from the PATH. All listen on the loopback
address, at their usual ports, so run it in a network namespace of its own. The API server's metrics
are written to the file METRICS at the end.

The figures come from the kernel's counters of each process, before and after many requests.
"""

# ruff: noqa: S603, T201
import json
import ssl
import subprocess
import sys
import time  # noqa: TID251 - real processes are measured
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from http.client import HTTPSConnection
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, Final

from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec

_TOKEN: Final = "measure"  # noqa: S105 - of a server that lives for this measurement
_API_PORT: Final = 6443
_MANAGER_PORT: Final = 10257
_PODS: Final = 300
_DEFAULT: Final = "namespaces/default"
_WIDGETS: Final = f"/apis/example.com/v1/{_DEFAULT}/widgets"
_TICK_MS: Final = 10


class Connection:
    """One kept connection to a component, as an administrator."""

    def __init__(self, port: int = _API_PORT) -> None:
        context = ssl.create_default_context()
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        self.http = HTTPSConnection("127.0.0.1", port, context=context)

    def call(self, method: str, path: str, body: Any = None) -> bytes:
        """Return the body of a response. Raises: `OSError`, unless it is a success."""
        media = "merge-patch+json" if method == "PATCH" else "json"
        headers = {"Authorization": f"Bearer {_TOKEN}", "Content-Type": f"application/{media}"}
        self.http.request(method, path, body and json.dumps(body), headers)
        response = self.http.getresponse()
        text = response.read()
        if response.status >= 300:
            raise OSError(f"{method} {path}: {response.status} {text[:200]!r}")
        return text


class ControlPlane:
    """The processes of the components, which end with ``stack``."""

    def __init__(self, programs: Path, folder: Path, stack: ExitStack) -> None:
        self.programs, self.folder, self.stack = programs, folder, stack
        self.pids: dict[str, int] = {}

    def start(self, name: str, *arguments: str) -> None:
        """Start a component."""
        program = name if name == "etcd" else str(self.programs / name)
        log = self.stack.enter_context((self.folder / f"{name}.log").open("w"))
        process = subprocess.Popen([program, *arguments], stderr=log, cwd=self.folder)
        self.stack.enter_context(process)
        self.stack.callback(process.kill)
        self.pids[name] = process.pid

    def cpu_ms(self, name: str) -> int:
        """Return the CPU time of a component so far."""
        fields = Path(f"/proc/{self.pids[name]}/stat").read_text().rpartition(")")[2].split()
        return (int(fields[11]) + int(fields[12])) * _TICK_MS

    def resident_kb(self, name: str) -> int:
        """Return the resident memory of a component."""
        return int(Path(f"/proc/{self.pids[name]}/statm").read_text().split()[1]) * 4

    @contextmanager
    def measured(self, title: str, count: int) -> Iterator[None]:
        """Print what each component uses in the context, divided by ``count``."""
        before = {name: (self.cpu_ms(name), self.resident_kb(name)) for name in self.pids}
        yield
        print(title, flush=True)
        for name in self.pids:
            cpu_ms, resident_kb = before.get(name, (0, 0))
            cpu, memory = self.cpu_ms(name) - cpu_ms, self.resident_kb(name) - resident_kb
            print(f"  {name:24} {cpu / count:10.4f} ms {memory / count:10.1f} KB", flush=True)


def _until(condition: Callable[[], object]) -> None:
    for _ in range(300):
        with suppress(OSError):
            if condition():
                return
        time.sleep(1)
    raise TimeoutError("a component has not done its work in five minutes")


def _start_api(plane: ControlPlane) -> None:
    key = ec.generate_private_key(ec.SECP256R1()).private_bytes(
        serialization.Encoding.PEM,
        serialization.PrivateFormat.TraditionalOpenSSL,
        serialization.NoEncryption(),
    )
    (plane.folder / "key").write_bytes(key)
    (plane.folder / "tokens").write_text(f"{_TOKEN},admin,1,system:masters\n")
    with plane.measured("the start", 1):
        plane.start(
            "etcd",
            "--listen-client-urls=http://127.0.0.1:2379",
            "--advertise-client-urls=http://127.0.0.1:2379",
        )
        plane.start(
            "kube-apiserver",
            "--etcd-servers=http://127.0.0.1:2379",
            "--bind-address=127.0.0.1",
            "--advertise-address=10.0.0.1",
            "--endpoint-reconciler-type=none",
            "--cert-dir=.",
            "--token-auth-file=tokens",
            "--authorization-mode=RBAC",
            "--service-account-key-file=key",
            "--service-account-signing-key-file=key",
            "--service-account-issuer=measure",
            "--service-cluster-ip-range=10.96.0.0/16",
            "--disable-admission-plugins=TaintNodesByCondition",
        )
        _until(lambda: Connection().call("GET", "/readyz"))


def _events(plane: ControlPlane, api: Connection) -> None:
    path = f"/api/v1/{_DEFAULT}/events"
    about = {"kind": "Pod", "namespace": "default", "name": "web-5d8c7b9f6d-x2x7q"}
    event = {"metadata": {"generateName": "web."}, "involvedObject": about, "message": "x" * 200}
    with plane.measured("create an Event", 500):
        for _ in range(500):
            api.call("POST", path, event)
    with plane.measured("list Events, for each one", 500 * 20):
        sizes = [len(api.call("GET", path)) for _ in range(20)]
    print(f"  an Event has {sizes[0] // 500} bytes")


def _large_resource(plane: ControlPlane, api: Connection) -> None:
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    spec = {
        "group": "example.com",
        "scope": "Namespaced",
        "names": {"plural": "widgets", "kind": "Widget"},
        "versions": [{"name": "v1", "served": True, "storage": True, "schema": schema}],
    }
    definitions = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
    api.call("POST", definitions, {"metadata": {"name": "widgets.example.com"}, "spec": spec})
    widget = {"apiVersion": "example.com/v1", "kind": "Widget", "metadata": {"name": "large"}}
    _until(lambda: api.call("POST", _WIDGETS, {**widget, "spec": {"padding": "x" * 500_000}}))
    with plane.measured("patch a custom resource of 500 KB", 10):
        for number in range(10):
            api.call("PATCH", f"{_WIDGETS}/large", {"spec": {"count": number}})


def _start_controllers(plane: ControlPlane) -> None:
    server = {"server": f"https://127.0.0.1:{_API_PORT}", "insecure-skip-tls-verify": True}
    config = {
        "apiVersion": "v1",
        "kind": "Config",
        "current-context": "a",
        "clusters": [{"name": "a", "cluster": server}],
        "users": [{"name": "a", "user": {"token": _TOKEN}}],
        "contexts": [{"name": "a", "context": {"cluster": "a", "user": "a"}}],
    }
    (plane.folder / "kubeconfig").write_text(json.dumps(config))
    common = ("--kubeconfig=kubeconfig", "--bind-address=127.0.0.1", "--kube-api-qps=200")
    with plane.measured("the start of the scheduler and the controllers", 1):
        plane.start("kube-scheduler", *common)
        # No kubelets run, so the nodes would be taken for lost.
        plane.start(
            "kube-controller-manager",
            *common,
            "--controllers=*,-node-lifecycle-controller",
            "--authorization-always-allow-paths=/metrics",
        )
        _until(lambda: Connection().call("GET", f"/api/v1/{_DEFAULT}/serviceaccounts/default"))
        time.sleep(15)
    with plane.measured("nothing, for a second", 10):
        time.sleep(10)


def _reconciles() -> int:
    connection = Connection(_MANAGER_PORT)
    connection.http.request("GET", "/metrics")
    lines = connection.http.getresponse().read().decode().splitlines()
    counts = [line for line in lines if line.startswith("workqueue_work_duration_seconds_count")]
    return sum(int(line.rpartition(" ")[2]) for line in counts)


def _rollout(plane: ControlPlane, api: Connection, nodes: range) -> None:
    resources = {"cpu": "16", "memory": "64Gi", "pods": "110"}
    status = {"capacity": resources, "conditions": [{"type": "Ready", "status": "True"}]}
    for number in nodes:
        api.call("POST", "/api/v1/nodes", {"metadata": {"name": f"n{number}"}, "status": status})
    time.sleep(10)
    labels = {"app": f"web-{nodes.stop}"}
    container = {"name": "web", "image": "web", "resources": {"requests": {"cpu": "100m"}}}
    template = {"metadata": {"labels": labels}, "spec": {"containers": [container]}}
    spec = {"replicas": _PODS, "selector": {"matchLabels": labels}, "template": template}
    waiting = "/api/v1/pods?fieldSelector=spec.nodeName%3D&resourceVersion=0"
    created = f"/apis/apps/v1/{_DEFAULT}/deployments"
    before = _reconciles()
    with plane.measured(f"create and schedule a pod on {nodes.stop} nodes", _PODS):
        api.call("POST", created, {"metadata": {"name": labels["app"]}, "spec": spec})
        path = f"{created}/{labels['app']}"
        _until(lambda: json.loads(api.call("GET", path))["status"].get("replicas") == _PODS)
        _until(lambda: not json.loads(api.call("GET", waiting))["items"])
    print(f"  {(_reconciles() - before) / _PODS:.2f} reconciles for each pod")


def main(programs: str, metrics: str = "") -> None:
    """Start the components, and print the cost of each kind of work."""
    with TemporaryDirectory() as folder, ExitStack() as stack:
        plane = ControlPlane(Path(programs).resolve(), Path(folder), stack)
        _start_api(plane)
        api = Connection()
        _events(plane, api)
        _large_resource(plane, api)
        _start_controllers(plane)
        _rollout(plane, api, range(10))
        _rollout(plane, api, range(10, 500))
        if metrics:
            Path(metrics).write_bytes(api.call("GET", "/metrics"))


if __name__ == "__main__":
    main(*sys.argv[1:])
