"""The cluster of a test that is marked ``kactors(live=True)``: real processes in real time.

Programs in any language connect to it by its kubeconfig. Faults come at the same times in every
run, but the timing of everything else depends on the machine, so such a run is not repeatable.
"""

import base64
import json
import os
import signal
import ssl
import subprocess
import sys
import tempfile
import time  # noqa: TID251 - live only
import warnings
from collections.abc import Generator, Mapping
from contextlib import ExitStack, closing, contextmanager, suppress
from pathlib import Path
from typing import Any, Final
from urllib.error import HTTPError, URLError
from urllib.request import Request, urlopen

import attrs

from kactors.api.meta import is_true, labels_of
from kactors.api.objects import Object
from kactors.api.redaction import Redactor
from kactors.cluster.topology import Topology
from kactors.errors import KactorsError, UntestedWarning
from kactors.evidence.notice import Notice
from kactors.operators.inputs.manifests import read_manifests
from kactors.operators.scripted.cluster import NotSettled, words_in
from kactors.operators.scripted.options import CONTROLLER, Options
from kactors.runtime.random import stream
from kactors.system import platforms
from kactors.system.decoding import decode_text
from kactors.system.signals import uninterrupted

_START_S: Final = 60.0
_STOP_S: Final = 20.0
_LOOK_S: Final = 0.1
_PAUSE_MAX_S: Final = 1.0
_WATCHED: Final = (
    "deployments",
    "statefulsets",
    "daemonsets",
    "jobs",
    "services",
    "configmaps",
    "secrets",
)


@attrs.define(eq=False)
class LiveProgram:
    """A process that is restarted whenever it ends.

    Attributes:
        process: the present process, if it runs.
        lives: the number of lives so far.
    """

    command: list[str]
    environment: Mapping[str, str]
    process: "subprocess.Popen[bytes]" = attrs.field(init=False)
    lives: int = attrs.field(default=0, init=False)

    def __attrs_post_init__(self) -> None:
        self.start()

    @uninterrupted()
    def start(self) -> None:
        """Start the process."""
        self.lives += 1
        self.process = subprocess.Popen(  # noqa: S603 - the test's own program
            self.command, env=dict(self.environment), start_new_session=True
        )

    def signal(self, number: int) -> None:
        """Send a signal to the process and its children."""
        platforms.signal_group(self.process.pid, number)

    def end(self) -> None:
        """Kill the process and do not restart it."""
        self.signal(signal.SIGKILL)
        self.process.wait()


class LiveCluster:
    """A live cluster with the programs of a test.

    Args:
        data: the directory with the cluster's files.
        folder: the test's directory.

    Attributes:
        kubeconfig: leads any client to the cluster.
    """

    def __init__(self, data: Path, options: Options, folder: Path) -> None:
        self.kubeconfig = data / "kubeconfig"
        self._api = LiveApi(self.kubeconfig)
        self._options = options
        self._folder = folder
        self._chance = stream(0, "live faults")
        self._programs: list[LiveProgram] = []

    def apply(self, *manifests: str | Path | Object) -> list[Object]:
        """Create or update objects from files or dicts."""
        __tracebackhide__ = True  # pytest prints the arguments of each frame, and so the Secrets
        objects = [obj for source in manifests for obj in read_manifests(source, self._folder)]
        return [self._apply_with_retries(obj) for obj in objects]

    def _apply_with_retries(self, manifest: Object) -> Object:
        """Apply a manifest; retry while the definition of its custom resource is not served yet."""
        __tracebackhide__ = True
        until, pause_s = time.monotonic() + 10.0, _LOOK_S
        while True:
            try:
                return self._api.apply(manifest)
            except KactorsError:
                if time.monotonic() > until:
                    raise
                time.sleep(pause_s)
                pause_s = min(2 * pause_s, _PAUSE_MAX_S)

    def delete(self, resource: str, name: str, namespace: str = "default") -> None:
        """Delete an object."""
        self._api.delete(resource, name, namespace)

    @uninterrupted()
    def run_program(self, command: str, environment: Mapping[str, str] | None = None) -> Any:
        """Start a program in any language, with ``KUBECONFIG`` in its environment."""
        variables = {**os.environ, "KUBECONFIG": str(self.kubeconfig), **(environment or {})}
        program = LiveProgram(words_in(self._folder, command), variables)
        self._programs.append(program)
        return program

    def objects(
        self,
        resource: str,
        namespace: str | None = None,
        *,
        labels: Mapping[str, str] | None = None,
    ) -> list[Object]:
        """Return the objects that are stored now."""
        wanted = (labels or {}).items()
        objects = self._api.objects(resource, namespace)
        return [obj for obj in objects if wanted <= dict(labels_of(obj)).items()]

    def count(self, resource: str, namespace: str | None = None, **options: Any) -> int:
        """Return the number of objects that `objects` would return."""
        return len(self.objects(resource, namespace, **options))

    def get(self, resource: str, name: str, namespace: str = "default") -> Object | None:
        """Return an object as it is stored now; ``None`` if there is none."""
        objects = self._api.objects(resource, namespace)
        return next((obj for obj in objects if obj["metadata"]["name"] == name), None)

    def settle(self, timeout: float = 120.0, *, quiet: float = 3.0) -> None:
        """Kill and suspend the programs at random times; then wait until nothing changes.

        Raises:
            NotSettled: something still changes after so many seconds.
        """
        __tracebackhide__ = True
        if self._options.storm is not None:
            self._chaos()
        began = changed = time.monotonic()
        before: Any = None
        while time.monotonic() - began < timeout:
            self._restart_exited_programs()
            now = self._state()
            if now != before:
                before, changed = now, time.monotonic()
            elif time.monotonic() - changed >= quiet:
                return
            time.sleep(_LOOK_S)
        raise NotSettled(f"objects still change {timeout:g} s after the faults")

    def _chaos(self) -> None:
        """Kill or suspend each program up to two times."""
        until = time.monotonic() + self._options.chaos
        for program in self._programs:
            for _ in range(self._chance.below(3)):
                pause = self._options.chaos / 4 * self._chance.random()
                time.sleep(max(0.0, min(pause, until - time.monotonic())))
                if self._chance.below(3):
                    program.signal(signal.SIGKILL)
                    program.process.wait()
                else:
                    program.signal(signal.SIGSTOP)
                    time.sleep(2.0 * self._chance.random())
                    program.signal(signal.SIGCONT)
                self._restart_exited_programs()

    def _restart_exited_programs(self) -> None:
        for program in self._programs:
            if program.process.poll() is not None:
                program.start()

    def _state(self) -> Any:
        """Return all objects without what changes all the time, to compare with a later state."""
        pods = self._api.objects("pods", None)
        unready = [pod["metadata"]["uid"] for pod in pods if not is_true(pod, "Ready")]
        others = [
            obj["metadata"]["uid"] + obj["metadata"]["resourceVersion"]
            for word in _WATCHED
            for obj in self._api.objects(word, None)
        ]
        return len(pods), unready, others

    @uninterrupted()
    def close(self) -> None:
        """Stop the programs."""
        for program in self._programs:
            program.end()


@contextmanager
def live_cluster(options: Options, folder: Path) -> Generator[LiveCluster]:
    """Run a live cluster for one test.

    Raises:
        KactorsError: the cluster does not start within a minute.
    """
    if options.oracles or options.seeds not in (None, 1) or options.storm not in (None, CONTROLLER):
        text = (
            "live=True ignores `seeds`, `oracles` and the faults of `storm`: remove these "
            "arguments, or live=True"
        )
        warnings.warn(Notice("ignored-input", text, input="marker"), UntestedWarning, stacklevel=1)
    topology = options.cluster
    plain = Topology.of(topology.masters, topology.nodes, kubernetes=topology.kubernetes)
    if options.topology not in (None, plain):
        text = (
            "live=True ignores all of `topology` but the numbers of hosts and the release: "
            "remove the other settings, or live=True"
        )
        warnings.warn(
            Notice("ignored-input", text, input="topology"), UntestedWarning, stacklevel=1
        )
    with tempfile.TemporaryDirectory(prefix="kactors-test-") as name, ExitStack() as cleanup:
        data, log = Path(name, "data"), Path(name, "log")
        command = [
            sys.executable,
            "-m",
            "kactors.cli.main",
            "up",
            "--json",
            "--data",
            str(data),
            "--masters",
            str(topology.masters),
            "--nodes",
            str(topology.nodes),
            "--kubernetes",
            topology.kubernetes,
        ]
        with uninterrupted(), log.open("wb") as file:
            process = subprocess.Popen(  # noqa: S603 - our own command
                command, stdout=file, stderr=subprocess.STDOUT, start_new_session=True
            )
            cleanup.callback(_stop, process)
        _wait_until_ready(process, log)
        yield cleanup.enter_context(closing(LiveCluster(data, options, folder)))


@uninterrupted()
def _stop(process: "subprocess.Popen[bytes]") -> None:
    process.terminate()
    try:
        process.wait(_STOP_S)
    except subprocess.TimeoutExpired:
        platforms.signal_group(process.pid, signal.SIGKILL)
        process.wait()


def _wait_until_ready(process: "subprocess.Popen[bytes]", log: Path) -> None:
    until = time.monotonic() + _START_S
    while process.poll() is None and time.monotonic() < until:
        lines = log.read_text(encoding="utf-8", errors="replace").splitlines()
        for line in lines:
            with suppress(ValueError):  # a line that is only half written, or no JSON
                if json.loads(line).get("event") == "ready":
                    return
        time.sleep(_LOOK_S)
    text = log.read_text(encoding="utf-8", errors="replace")[-2000:]
    raise KactorsError(f"the live cluster did not come up: {text}")


@attrs.frozen
class _Kind:
    """The API path of a resource."""

    base: str
    plural: str
    namespaced: bool

    def path(self, namespace: str | None) -> str:
        """Return the path of its objects in a namespace, or in all."""
        scope = f"/namespaces/{namespace}" if self.namespaced and namespace is not None else ""
        return f"{self.base}{scope}/{self.plural}"


@attrs.define
class LiveApi:
    """Sends requests to the server of a kubeconfig, as its user."""

    kubeconfig: Path
    _server: str = attrs.field(init=False)
    _token: str = attrs.field(init=False)
    _context: ssl.SSLContext = attrs.field(init=False)
    _found: dict[str, _Kind] = attrs.field(factory=dict, init=False)

    def __attrs_post_init__(self) -> None:
        config = json.loads(self.kubeconfig.read_text(encoding="utf-8"))
        cluster, user = config["clusters"][0]["cluster"], config["users"][0]["user"]
        authority = base64.b64decode(cluster["certificate-authority-data"]).decode()
        self._server = cluster["server"]
        self._token = user.get("token") or decode_text(Path(user["tokenFile"]).read_bytes()).strip()
        self._context = ssl.create_default_context(cadata=authority)

    def call(self, method: str, path: str, body: Object | None = None) -> Any:
        """Send one request; return the response.

        Raises:
            KactorsError: the server refuses, or cannot be reached.
        """
        kind = "application/apply-patch+yaml" if method == "PATCH" else "application/json"
        headers = {"Authorization": f"Bearer {self._token}", "Content-Type": kind}
        data = None if body is None else json.dumps(body).encode()
        request = Request(self._server + path, data, headers, method=method)  # noqa: S310 - https
        try:
            with urlopen(request, timeout=30, context=self._context) as answer:  # noqa: S310
                return json.loads(answer.read())
        except HTTPError as problem:
            with problem:
                text = problem.read().decode(errors="replace")
            with suppress(ValueError, KeyError):
                text = "{reason}: {message}".format_map(json.loads(text))
            raise KactorsError(f"{method} {path}: {problem.code} {text}") from problem
        except (URLError, TimeoutError) as problem:
            raise KactorsError(f"{method} {path}: {problem}") from problem

    def apply(self, manifest: Object) -> Object:
        """Create or update an object from a manifest."""
        __tracebackhide__ = True
        resource = self._discover_kind(manifest["apiVersion"], manifest["kind"])
        metadata = manifest["metadata"]
        path = f"{resource.path(metadata.get('namespace', 'default'))}/{metadata['name']}"
        try:
            applied: Object = self.call("PATCH", f"{path}?fieldManager=test&force=true", manifest)
        except KactorsError as problem:
            redactor = Redactor(manifest)
            with suppress(KactorsError):  # the error may also quote the stored object
                redactor.add(self.call("GET", path))
            raise KactorsError(redactor.mask(str(problem))) from None
        return applied

    def delete(self, word: str, name: str, namespace: str) -> None:
        """Delete an object."""
        self.call("DELETE", f"{self.find(word).path(namespace)}/{name}")

    def objects(self, word: str, namespace: str | None) -> list[Object]:
        """Return the objects of a kind; of all namespaces unless one is given."""
        return list(self.call("GET", self.find(word).path(namespace))["items"])

    def find(self, word: str) -> _Kind:
        """Return the resource with this plural, singular, short name or kind.

        Raises:
            KactorsError: no resource matches.
        """
        is_built_in = word in ("pods", *_WATCHED)  # the versions of a CRD may change
        if not is_built_in or word not in self._found:
            self._found[word] = self._search(word)
        return self._found[word]

    def _search(self, word: str) -> _Kind:
        groups = self.call("GET", "/apis")["groups"]
        versions = (group["preferredVersion"]["groupVersion"] for group in groups)
        for base in ("/api/v1", *(f"/apis/{version}" for version in versions)):
            for resource in self.call("GET", base)["resources"]:
                plural, group = resource["name"], base.split("/")[2]
                names = [plural, f"{plural}.{group}", resource["kind"].lower()]
                names += [resource.get("singularName"), *resource.get("shortNames", ())]
                if "/" not in plural and word.lower() in names:
                    return _Kind(base, plural, resource["namespaced"])
        raise KactorsError(f"the cluster has nothing that is called {word!r}")

    def _discover_kind(self, api_version: str, kind: str) -> _Kind:
        base = f"/apis/{api_version}" if "/" in api_version else f"/api/{api_version}"
        for resource in self.call("GET", base)["resources"]:
            if resource["kind"] == kind and "/" not in resource["name"]:
                return _Kind(base, resource["name"], resource["namespaced"])
        raise KactorsError(f"the cluster has no {kind} of {api_version}")
