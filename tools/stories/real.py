"""A real control plane. The process must be in namespaces of its own; see `sandbox`."""

import json
import signal
import ssl
import subprocess
import threading
import time
from collections import Counter
from contextlib import suppress
from http.client import HTTPException, HTTPResponse, HTTPSConnection
from pathlib import Path
from typing import Final
from urllib.parse import urlencode

from kactors.api.objects import Object
from kactors.cluster.topology import Topology
from tools.real_cluster.configuration import API_PORT, CONTROL_PLANE, Configuration
from tools.real_cluster.programs import Programs
from tools.stories.metrics_adapter import serve_metrics
from tools.stories.player import Request, Response, request_for
from tools.stories.story import WATCHED, namespace_of

_ETCD, _API_SERVER, _MANAGER, _SCHEDULER = CONTROL_PLANE
#: kactors has these features of later releases in all of them.
_GATES: Final = (
    "--feature-gates=DeploymentReplicaSetTerminatingReplicas=true,ContainerRestartRules=true"
)
_CLIENT: Final = ("--leader-elect=false", "--kube-api-qps=5000", "--kube-api-burst=5000")
#: Stories must not slow each other down, their nodes send no heartbeats, and periodic work has to
#: happen within a step.
_FLAGS: Final = {
    _ETCD: (),
    _API_SERVER: (
        _GATES,
        "--feature-gates=SizeBasedListCostEstimate=false",  # only priority and fairness needs it
        "--allow-privileged=true",  # as with kubeadm
        "--enable-priority-and-fairness=false",
        "--enable-aggregator-routing=false",
    ),
    _MANAGER: (
        *(_GATES, *_CLIENT, "--node-monitor-grace-period=24h", "--node-startup-grace-period=24h"),
        *("--horizontal-pod-autoscaler-sync-period=1.5s", "--pvclaimbinder-sync-period=1.5s"),
    ),
    _SCHEDULER: _CLIENT,
}
#: Fewer collections and no spinning threads save CPU time.
_GO: Final = {"GOGC": "400", "GOMAXPROCS": "1"}
_METHODS: Final = {"create": "POST", "update": "PUT", "deletecollection": "DELETE"}
_TICK: Final = 0.1
#: How much time one look at idle programs may vouch for, so that rest takes several looks.
_IDLE_SECONDS_MAX: Final = 0.5
#: The silence that ends a step, and the other limits in the seconds of `_tick`.
_QUIET_SECONDS: Final = 2.5
_STEP_SECONDS_MAX: Final = 60
_START_SECONDS_MAX: Final = 90
_RECONNECT_SECONDS: Final = 10
#: With more changes in one step, the controllers of a story are in an endless loop.
_CHANGES_MAX: Final = 600


def _path_of(request: Request) -> str:
    parts = (
        f"/apis/{request.group}" if request.group else "/api",
        request.version,
        request.namespace and f"namespaces/{request.namespace}",
        *(request.resource, request.name, request.subresource),
    )
    return f"{'/'.join(filter(None, parts))}?{urlencode(request.query)}"


class RealControlPlane:
    """etcd, an API server, a controller manager and a scheduler; a `player.ControlPlane`."""

    def __init__(self, programs: Programs, work: Path) -> None:
        self._configuration = Configuration(Topology.of(masters=1, nodes=0), work)
        self._configuration.write(programs)
        self._environment = programs.environment(work / "bin") | _GO
        self._tls = ssl.create_default_context(cafile=work / "tls.crt")
        self._connection = self._connect()
        self._processes: dict[str, subprocess.Popen[bytes]] = {}
        self._objects: dict[str, dict[str, Object]] = {}
        self._watches: list[threading.Thread] = []
        self._clock = self._cpu_seconds = 0.0
        self._counted_until = time.monotonic()
        self._changes = Counter[str]()
        self._changed_at: dict[str, float] = {}
        self._restless: set[str] = set()
        script = f"""mount -t tmpfs tmpfs /run
            ip link set lo up; ip address add {self._configuration.endpoint} dev lo"""
        subprocess.run(["sh", "-ec", script], check=True)
        self._start(_ETCD)
        self._start(_API_SERVER)
        serve_metrics(self, work)
        self._start(_SCHEDULER)
        self._start(_MANAGER)

    def _start(self, component: str) -> None:
        account = {"on": "serviceaccounts", "name": "default"}
        if component == _MANAGER:  # which shows that it works by creating the account again
            self.call(request_for({"do": "delete", **account}, "default"))
        command = [*self._configuration.command("m1", component), *_FLAGS[component]]
        with (self._configuration.work / f"{component}.log").open("a") as log:
            self._processes[component] = subprocess.Popen(
                command, env=self._environment, stdout=log, stderr=log
            )
        if component == _MANAGER:
            self.wait_for(_path_of(request_for({"do": "get", **account}, "default")))
        elif component == _API_SERVER:
            self.wait_for("/readyz")
            self._watches = [
                threading.Thread(target=self._watch, args=(resource,), daemon=True)
                for resource in WATCHED
            ]
            for watch in self._watches:
                watch.start()

    def _connect(self) -> HTTPSConnection:
        return HTTPSConnection(self._configuration.endpoint, API_PORT, context=self._tls)

    def _get(self, path: str) -> HTTPResponse:
        connection = self._connect()
        connection.request("GET", path, headers=self._headers())
        return connection.getresponse()

    def _headers(self, content_type: str = "") -> dict[str, str]:
        return {
            "Authorization": f"Bearer {self._configuration.admin_token}",
            "Content-Type": content_type or "application/json",
        }

    def wait_for(self, path: str) -> bytes:
        """Return what the API server has at a path, as soon as it is there."""
        until = self._clock + _START_SECONDS_MAX
        while self._clock < until:
            with suppress(OSError, HTTPException):
                if (response := self._get(path)).status == 200:
                    return response.read()
            self._wait(0.3)
        raise SystemExit(f"the API server does not serve {path}")

    def _watch(self, resource: str) -> None:
        objects = self._objects[resource] = {}
        query = {"watch": "1", "resourceVersion": "0"}
        with suppress(OSError, HTTPException, ValueError):  # `settle` notices the end
            while True:
                response = self._get(
                    _path_of(request_for({"do": "get", "on": resource, "query": query}))
                )
                if response.status == 429:  # the server's cache is not yet filled
                    time.sleep(1)
                    continue
                for event in map(json.loads, response):
                    metadata = event["object"]["metadata"]
                    query["resourceVersion"] = metadata["resourceVersion"]
                    objects[metadata["uid"]] = event["object"]
                    if event["type"] == "DELETED":
                        del objects[metadata["uid"]]
                    # A controller that keeps failing keeps writing Events.
                    if resource != "events" and (namespace := namespace_of(event["object"])):
                        self._changed_at[namespace] = self._clock
                        self._changes[namespace] += 1

    def _tick(self) -> None:
        """Sleep a moment, and advance the clock unless the programs were waiting for a processor.

        On a busy machine, silence alone does not show that the controllers have finished. So while
        a thread is runnable, only the CPU time that the programs get counts.
        """
        time.sleep(_TICK)
        is_runnable, cpu_seconds = False, 0.0
        for component, process in self._processes.items():
            if process.poll() is not None:
                log = (self._configuration.work / f"{component}.log").read_text()
                raise SystemExit(f"{component} has ended:\n{log[-1000:]}")
            for thread in Path(f"/proc/{process.pid}/task").iterdir():
                with suppress(FileNotFoundError, ProcessLookupError):
                    fields = (thread / "stat").read_bytes().rpartition(b")")[2].split()
                    is_runnable |= fields[0] in b"RD"
                    cpu_seconds += (int(fields[11]) + int(fields[12])) / 100
        used, self._cpu_seconds = max(0, cpu_seconds - self._cpu_seconds), cpu_seconds
        now = time.monotonic()
        passed = min(now - self._counted_until, used if is_runnable else _IDLE_SECONDS_MAX)
        self._counted_until = self._counted_until + passed if is_runnable else now
        self._clock += passed

    def _wait(self, seconds: float) -> None:
        until = self._clock + seconds
        while self._clock < until:
            self._tick()

    def call(self, request: Request) -> Response:
        """Send a request as an administrator."""
        method = _METHODS.get(request.verb, request.verb.upper())
        body = None if request.body is None else json.dumps(request.body).encode()
        self._connection.request(
            method, _path_of(request), body, self._headers(request.content_type)
        )
        response = self._connection.getresponse()
        text = response.read().decode()
        headers = response.headers.get_all("Warning", [])
        warnings = [json.loads(header.removeprefix("299 - ")) for header in headers]
        answer = json.loads(text) if text.startswith("{") else {"message": text}
        return Response(response.status, answer, warnings)

    def disturb(self, verb: str, component: str) -> None:
        """Stop, start or restart a component."""
        # Otherwise the backoff of their informers would grow with the load of the machine.
        frozen = (_MANAGER, _SCHEDULER) if component == _API_SERVER else ()
        for client in frozen:
            self._processes[client].send_signal(signal.SIGSTOP)
        if verb != "start":
            with self._processes.pop(component) as process:
                process.kill()
        if verb != "stop":
            self._start(component)
            for client in frozen:
                self._processes[client].send_signal(signal.SIGCONT)
            self._wait(_RECONNECT_SECONDS if frozen else _QUIET_SECONDS)
        self._connection.close()

    def settle(self) -> set[str]:
        """Wait until the stories are at rest; return the namespaces of those that never are."""
        self._tick()  # for the time that the actions have taken
        began = self._clock
        while (active := self._active()) or self._clock < began + _QUIET_SECONDS:
            self._connection.close()  # the server would close an idle one
            for name in active:
                if self._changes[name] > _CHANGES_MAX or self._clock > began + _STEP_SECONDS_MAX:
                    self._restless.add(name)
                    self.call(request_for({"do": "delete", "on": "namespaces", "name": name}))
            self._tick()
        if not all(watch.is_alive() for watch in self._watches):
            raise SystemExit("a watch has ended, so that changes may be missing")
        self._changes.clear()
        print("at rest", flush=True)  # `sandbox` counts these lines
        return self._restless

    def _active(self) -> set[str]:
        since = self._clock - _QUIET_SECONDS
        return {name for name, at in self._changed_at.copy().items() if at > since} - self._restless

    def objects(self, resource: str) -> list[Object]:
        """Return the objects of a resource of `WATCHED`."""
        return list(self._objects[resource].values())

    def close(self) -> None:
        """End the programs and wait for them, so that their CPU time counts as the caller's."""
        for process in self._processes.values():
            process.kill()
            process.wait()
