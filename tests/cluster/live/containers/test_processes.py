"""The runtime with real processes: started, probed, logged, limited, and ended."""

import json
import sys
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any

import attrs
import pytest
import trio  # noqa: TID251 - processes are live

from kactors.api.objects import Object
from kactors.cluster.live.containers.directories import Mounts
from kactors.cluster.live.containers.images import ImageTable
from kactors.cluster.live.containers.process import ProcessTable, end_leftover
from kactors.cluster.live.containers.runtime import ProcessRuntime
from kactors.node.errors import ConnectionRefused, ProbeErrored
from kactors.node.proxy.table import ServiceTable
from kactors.node.runtime.cri import ContainerStatus, ProbeKind, SubPath, VolumeDir
from kactors.node.runtime.shell import CommandNotFound
from kactors.runtime.live import LiveHost, LiveHostGroup
from tests.node.objects import container, pod

pytestmark = pytest.mark.live

SERVER = """
import http.server, os, sys
print("begun with", os.environ["GREETING"], flush=True)
http.server.HTTPServer(
    (os.environ["HOST"], int(os.environ["PORT"])), http.server.SimpleHTTPRequestHandler
).serve_forever()
"""


@attrs.define
class Screen:
    """A terminal that keeps what is written, and has a few lines to be read."""

    typed: list[bytes] = attrs.field(factory=list)
    shown: bytes = b""

    async def read(self) -> bytes:
        """Return the next line, and nothing after the last."""
        return self.typed.pop(0) if self.typed else b""

    async def write(self, data: bytes, *, error: bool = False) -> None:
        """Keep what is written."""
        del error
        self.shown += data


@attrs.define
class Node:
    """A node with real processes, and one pod on it."""

    runtime: ProcessRuntime
    pod: Object
    ended: list[str] = attrs.field(factory=list)

    async def start(self, **more: Any) -> ContainerStatus:
        """Start the pod's container, in its sandbox."""
        found = self.runtime.sandboxes() or [await self.runtime.run_pod_sandbox(self.pod, 0)]
        main = {**self.pod["spec"]["containers"][0], **more}
        attempt = len(self.runtime.containers())
        mounts = {"/etc/web": VolumeDir({"a.txt": b"content"})}
        return await self.runtime.start_container(
            found[0].id, self.pod, main, attempt, mounts, {"GREETING": "hello"}
        )

    def now(self, status: ContainerStatus) -> ContainerStatus:
        """Return the present status of a container."""
        return next(
            container for container in self.runtime.containers() if container.id == status.id
        )

    async def until_ended(self, status: ContainerStatus) -> ContainerStatus:
        """Wait until a container has ended."""
        with trio.fail_after(180):
            while self.now(status).running:
                await trio.sleep(0.02)
        return self.now(status)


def on_node(tmp_path: Path, story: Callable[[Node], Awaitable[None]]) -> None:
    """Play a story on a node whose image ``example.org/web`` is a small HTTP server."""
    images = {"example.org/web": {"command": [sys.executable, "-c", SERVER], "port": 8080}}
    file = tmp_path / "images.yaml"
    file.write_text(json.dumps({"images": images}))

    async def main() -> None:
        async with LiveHostGroup() as world:
            host = world.add_host("n1")
            assert isinstance(host, LiveHost)
            runtime = ProcessRuntime(
                host, "172.16.0.1", images=ImageTable(file), root=tmp_path / "containers",
                claims_root=tmp_path / "volumes", table=ProcessTable(), services=ServiceTable(),
                kubeconfig=lambda namespace, token: f"{namespace} {token}",
            )  # fmt: skip
            runtime.set_pod_cidr("10.0.250.0/24")
            mounts = [{"name": "conf", "mountPath": "/etc/web"}]
            volumes = [{"name": "conf", "configMap": {"name": "conf"}}]
            one = pod(containers=[container(volumeMounts=mounts)], volumes=volumes)
            node = Node(runtime, one)
            runtime.subscribe(lambda *_: pytest.fail("no timer is needed"), node.ended.append)

            async def play() -> None:
                await story(node)
                done.set()

            done = trio.Event()
            host.spawn(play)
            await done.wait()
            host.crash()

    trio.run(main)


async def until_probed(node: Node, status: ContainerStatus, probe: Object) -> None:
    """Wait until a probe succeeds."""
    with trio.fail_after(180):
        while not await node.runtime.probe(status.id, ProbeKind.READINESS, probe):
            await trio.sleep(0.05)


def test_a_server_answers_probes_and_connections_until_it_is_stopped(tmp_path: Path) -> None:
    """Over real sockets; its log has what it has printed."""

    async def story(node: Node) -> None:
        status = await node.start()
        assert status.url.startswith("process://")
        get = {"httpGet": {"path": "/", "port": 8080}}
        await until_probed(node, status, get)
        runtime, access = node.runtime, node.runtime.access
        for probe, good in [
            ({"httpGet": {"path": "/missing", "port": 8080}}, False),
            ({"tcpSocket": {"port": 8080}}, True),
            ({"tcpSocket": {"port": 8081}}, False),
            ({"exec": {"command": ["sh", "-c", "test $GREETING = hello"]}}, True),
            ({"exec": {"command": ["false"]}}, False),
        ]:
            assert await runtime.probe(status.id, ProbeKind.LIVENESS, probe) is good, probe
        with pytest.raises(ProbeErrored):
            await runtime.probe(status.id, ProbeKind.LIVENESS, {"exec": {"command": ["missing"]}})
        assert await runtime.run_hook(status.id, {"httpGet": {"path": "/missing", "port": 8080}})
        screen = Screen([b"GET /missing HTTP/1.0\r\n\r\n"])
        await access.forward(node.pod, 8080, screen)
        assert b" 404 " in screen.shown.splitlines()[0]
        with pytest.raises(ConnectionRefused):
            await access.forward(node.pod, 8081, Screen())
        lines = [line.text for line in access.log_of(node.pod, status).between(0, 2**63)]
        assert lines[0] == "begun with hello"
        runtime.stop_container(status.id)
        ended = await node.until_ended(status)
        assert (ended.exit_code, ended.reason) == (143, "Error")
        assert node.ended == [node.pod["metadata"]["uid"]]
        assert not await runtime.probe(status.id, ProbeKind.LIVENESS, get)
        runtime.remove_sandbox(status.sandbox_id)
        past = access.log_of(node.pod, ended)
        assert next(iter(past.between(0, 2**63))).text == lines[0], "until the pod is deleted"
        runtime.remove_logs(status.pod_uid)
        with pytest.raises(FileNotFoundError):
            access.log_of(node.pod, ended)

    on_node(tmp_path, story)


def test_a_command_runs_beside_the_container(tmp_path: Path) -> None:
    """With its variables and volumes; input, output and exit status are its own."""

    async def story(node: Node) -> None:
        status = await node.start(command=["sleep", "100"])
        access, screen = node.runtime.access, Screen([b"typed\n"])
        script = "cat; cat /etc/web/a.txt; echo; echo $GREETING; exit 3"
        assert await access.execute(node.pod, status, ["sh", "-c", script], screen) == 3
        assert screen.shown == b"typed\ncontent\nhello\n"
        with pytest.raises(CommandNotFound):
            await access.execute(node.pod, status, ["no-such-program"], screen)

    on_node(tmp_path, story)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("command", "limit", "expected"),
    [
        (["true"], None, (0, "Completed")),
        (["sh", "-c", "exit 7"], None, (7, "Error")),
        (["no-such-program"], None, (128, "StartError")),
        ([sys.executable, "-c", "a = b'x' * 200_000_000; input()"], "100M", (137, "OOMKilled")),
    ],
)
def test_an_end_has_a_code_and_a_reason(
    tmp_path: Path, command: list[str], limit: str | None, expected: tuple[int, str]
) -> None:
    """Also of what cannot be started, and of what uses more memory than it may."""

    async def story(node: Node) -> None:
        resources = {"limits": {"memory": limit}} if limit else {}
        status = await node.start(command=command, resources=resources, stdin=True)
        ended = await node.until_ended(status)
        assert (ended.exit_code, ended.reason) == expected

    on_node(tmp_path, story)


def test_nothing_is_left_of_a_pod(tmp_path: Path) -> None:
    """Processes that its processes have started end too, and its files are removed."""

    async def story(node: Node) -> None:
        script = "sleep 1000 & echo $! > pid; wait"
        status = await node.start(command=["sh", "-c", script])
        (place,) = (tmp_path / "containers").glob("*/main")
        with trio.fail_after(180):
            while not (place / "pid").exists() or not (place / "pid").read_text():
                await trio.sleep(0.02)
        pid = int((place / "pid").read_text())
        node.runtime.remove_sandbox(status.sandbox_id)
        with trio.fail_after(180):
            while _runs(pid) or place.exists():
                await trio.sleep(0.02)
        assert node.runtime.containers() == ()

    on_node(tmp_path, story)


def test_processes_of_a_killed_node_are_ended_by_the_next(tmp_path: Path) -> None:
    """A number that another process has since is left alone."""

    async def story(node: Node) -> None:
        status = await node.start(command=["sleep", "1000"])
        (record,) = (tmp_path / "containers").glob("*/*.pid")
        pid, _, began = record.read_text().partition(" ")
        other = tmp_path / "other"
        other.write_text(f"{pid} {int(began) - 1}")
        end_leftover(other)
        await trio.sleep(0)
        assert node.now(status).running
        end_leftover(record)
        assert (await node.until_ended(status)).exit_code == 137

    on_node(tmp_path, story)


def _runs(pid: int) -> bool:
    """Tell whether a process is there, and more than an entry that its parent has not read."""
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] != "Z"
    except OSError:
        return False


def test_a_volume_below_another_one_is_found_from_its_parent(tmp_path: Path) -> None:
    paths = {"tls": "/conf/a/tls", "conf": "/conf"}
    spec = {"volumeMounts": [{"name": name, "mountPath": path} for name, path in paths.items()]}
    contents = {path: VolumeDir({"file": name.encode()}) for name, path in paths.items()}
    for _ in ("started", "restarted"):
        mounts = Mounts.of(pod(), spec, contents, tmp_path / "pod", tmp_path / "claims")
        mounts.refresh()
        assert (Path(mounts.translate("/conf")) / "a/tls/file").read_text() == "tls"


def test_a_directory_below_a_mount_path_is_not_replaced_again() -> None:
    mounts = Mounts({"/config": Path("/home/me/pod/a"), "/home": Path("/home/me/pod/b")}, {})
    once = mounts.translate("cp /config/x /home/y")
    assert once == "cp /home/me/pod/a/x /home/me/pod/b/y"
    assert mounts.translate(once) == once, "as with $(NAME) in a command"


def test_a_sub_path_may_be_a_file_that_an_init_container_wrote(tmp_path: Path) -> None:
    (tmp_path / "volumes/v").mkdir(parents=True)
    (tmp_path / "volumes/v/conf").write_text("written")
    spec = {"volumeMounts": [{"name": "v", "mountPath": "/conf", "subPath": "conf"}]}
    mounts = Mounts.of(pod(), spec, {"/conf": SubPath(VolumeDir(), "conf")}, tmp_path, tmp_path)
    assert mounts.places["/conf"].read_text() == "written"


def test_a_claim_that_is_created_again_has_the_files_of_its_new_volume(tmp_path: Path) -> None:
    one = pod(volumes=[{"name": "v", "persistentVolumeClaim": {"claimName": "data"}}])
    spec = {"volumeMounts": [{"name": "v", "mountPath": "/data", "subPath": "db"}]}
    for volume, expected in [("a", []), ("a", ["a"]), ("b", []), ("a", ["a"]), ("b", ["b"])]:
        contents = {"/data": SubPath(VolumeDir(source={"metadata": {"name": volume}}), "db")}
        place = Mounts.of(one, spec, contents, tmp_path / "pod", tmp_path / "all").places["/data"]
        assert [file.name for file in place.iterdir()] == expected
        (place / volume).touch()


def test_a_failed_probe_says_why(tmp_path: Path) -> None:
    async def story(node: Node) -> None:
        status = await node.start(command=["sleep", "100"])
        for probe, words in [
            ({"exec": {"command": ["sh", "-c", "echo busy; false"]}, "timeoutSeconds": 99}, "busy"),
            ({"tcpSocket": {"port": 8080}, "timeoutSeconds": 99}, "8080"),
        ]:
            assert not await node.runtime.probe(status.id, ProbeKind.READINESS, probe)
            assert words in node.runtime.why_unhealthy(status.id, probe)

    on_node(tmp_path, story)


def test_a_process_has_the_host_name_of_its_pod(tmp_path: Path) -> None:
    async def story(node: Node) -> None:
        node.pod = {**node.pod, "spec": {**node.pod["spec"], "hostname": "job-3"}}
        status = await node.start(command=["test", "$(HOSTNAME)", "=", "job-3"])
        assert (await node.until_ended(status)).exit_code == 0

    on_node(tmp_path, story)


def test_the_kubelet_gets_the_variables_of_services_to_expand_others(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(
        "kactors.cluster.live.containers.runtime.service_variables",
        lambda _table, _namespace, address_of, _port: {"WEB_SERVICE_HOST": address_of("10.96.0.7")},
    )

    async def story(node: Node) -> None:
        assert node.runtime.service_variables("default") == {"WEB_SERVICE_HOST": "127.96.0.7"}

    on_node(tmp_path, story)


@pytest.mark.parametrize(("declared", "expected"), [([], "hi"), ([{"name": "GREETING"}], "hello")])
def test_the_file_of_images_overrides_the_variables_of_services(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, declared: list[Object], expected: str
) -> None:
    monkeypatch.setattr(ProcessRuntime, "service_variables", lambda *_: {"GREETING": "hello"})

    async def story(node: Node) -> None:
        image = {"command": ["true"], "environment": {"GREETING": "hi"}}
        (tmp_path / "images.yaml").write_text(json.dumps({"images": {"example.org/web": image}}))
        status = await node.start(command=["test", "$(GREETING)", "=", expected], env=declared)
        assert (await node.until_ended(status)).exit_code == 0

    on_node(tmp_path, story)


@pytest.mark.parametrize(
    ("record", "folder"), [(None, "data"), ("", "data"), ("a", "data_b"), ("b", "data_b")]
)
def test_a_claim_has_its_files_after_an_upgrade_or_a_killed_start(
    tmp_path: Path, record: str | None, folder: str
) -> None:
    for path in (f"default_{folder}/mine", "default_data_a/other"):
        (tmp_path / path).mkdir(parents=True)
    if record is not None:
        (tmp_path / ".default_data").write_text(record)
    one = pod(volumes=[{"name": "v", "persistentVolumeClaim": {"claimName": "data"}}])
    spec = {"volumeMounts": [{"name": "v", "mountPath": "/data"}]}
    contents = {"/data": VolumeDir(source={"metadata": {"name": "b"}})}
    place = Mounts.of(one, spec, contents, tmp_path / "pod", tmp_path).places["/data"]
    assert [file.name for file in place.iterdir()] == ["mine"]


def test_the_processor_time_of_a_process_is_counted(tmp_path: Path) -> None:
    async def story(node: Node) -> None:
        status = await node.start()
        with trio.fail_after(180):
            while not node.runtime.usage(status.id)[0]:
                await trio.sleep(0.02)
        assert node.runtime.cpu_nanos(status.id) > 0

    on_node(tmp_path, story)
