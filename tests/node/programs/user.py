"""Pods of real programs, and a user of kubectl, in a simulated or a live cluster."""

import json
import os
from pathlib import Path
from tempfile import TemporaryDirectory

import attrs

from kactors.api.errors import ApiError
from kactors.api.kubelet_requests import Attach, ContainerLogs, Execute, Input
from kactors.api.objects import field
from kactors.client.errors import ClientError
from kactors.images import Image, write_archive
from kactors.runtime import current_time, open_nursery, sleep
from kactors.transport.envelope import Address
from tests.node.busybox import busybox_root

PLAIN, CONFIGURED = "plain:1", "example.org/configured:1"
USERS = "root:x:0:0::/root:/bin/sh\napp:x:101:102::/srv:/bin/sh\n"
GROUPS = "root:x:0:\nstaff:x:50:app\napp:x:102:\n"


def write_images(archive: Path) -> None:
    """Write two images with busybox: one without any configuration, and one with all."""
    with TemporaryDirectory() as made:
        root = busybox_root(Path(made))
        for folder in ("etc", "root", "run", "srv", "tmp", "var/log"):
            (root / folder).mkdir(parents=True)
        (root / "tmp").chmod(0o1777)
        (root / "var/run").symlink_to("/run")
        (root / "var/log/access.log").symlink_to("/dev/stdout")
        (root / "etc/passwd").write_text(USERS)
        (root / "etc/group").write_text(GROUPS)
        (root / "bin/broken").write_text("#!/no/such/shell\n")
        (root / "bin/broken").chmod(0o755)
        if not os.getuid():
            os.chown(root / "srv", 101, 102)
        plain = Image(names=[PLAIN], root=root)
        configured = attrs.evolve(
            plain, names=[CONFIGURED], entrypoint=["echo", "entrypoint"], command=["command"],
            environment={"A": "image", "B": "image"}, directory="/srv", user="app",
            stop_signal="SIGUSR1", volumes=["/var/log"],
        )  # fmt: skip
        write_archive(archive, [plain, configured])


def sh(script, image=PLAIN, name="main", **fields):
    """Return a container that runs a script."""
    return {"name": name, "image": image, "command": ["sh", "-c", script], **fields}


def mounts(**paths):
    """Return the mounts of volumes, each with its path or its fields."""
    return [
        {"name": name, **(path if isinstance(path, dict) else {"mountPath": path})}
        for name, path in paths.items()
    ]


def status_of(pod, container="main"):
    """Return the status of a container of any kind; empty if it has none yet."""
    kinds = ("containerStatuses", "initContainerStatuses", "ephemeralContainerStatuses")
    statuses = (status for kind in kinds for status in field(pod, "status", kind, default=()))
    return next((status for status in statuses if status["name"] == container), {})


def end_of(pod, container="main", state="state"):
    """Return the exit code, the reason and the message of an ended container."""
    end = field(status_of(pod, container), state, "terminated", default=None)
    return end and [end["exitCode"], end["reason"], end.get("message", "")]


@attrs.define
class User:
    """Works with one pod, and with other objects of the same name."""

    client: object
    requester: object
    name: str
    _sessions: int = 0

    async def create(self, kind, **fields):
        metadata = {"name": self.name, "namespace": "default", "labels": {"app": self.name}}
        manifest = {"apiVersion": "v1", "kind": kind, "metadata": metadata, **fields}
        end = current_time() + 60
        while True:  # the cluster may be starting
            try:
                return await self.client.resource(f"{kind.lower()}s").create(manifest)
            except ApiError, ClientError:
                if current_time() > end:
                    raise
                await sleep(0.5)

    async def patch(self, resource, patch, **options):
        await self.client.resource(resource).patch(self.name, patch, "default", **options)

    async def start(self, *containers, **spec):
        await self.create(
            "Pod", spec={"restartPolicy": "Never", "containers": [*containers], **spec}
        )

    async def until(self, holds, seconds=150):
        """Return the pod as soon as a function of it is true."""
        end = current_time() + seconds
        while not holds(pod := await self.client.resource("pods").get(self.name, "default")):
            assert current_time() < end, json.dumps(pod["status"])
            await sleep(0.5)
        return pod

    async def running(self, container="main"):
        return await self.until(lambda pod: "running" in status_of(pod, container).get("state", ()))

    async def end(self, container="main"):
        return end_of(await self.until(lambda pod: end_of(pod, container)), container)

    async def output(self, *containers, **spec):
        """Run a pod to its end; return the lines of its container ``main``."""
        await self.start(*containers, **spec)
        await self.end()
        return await self.log()

    async def log(self, container="main", **options):
        pod = await self.until(bool)
        output, _, _ = await self._stream(
            pod, ContainerLogs(pod["metadata"]["uid"], container, **options)
        )
        return output.splitlines()

    async def until_logged(self, line, container="main"):
        await self.running(container)
        end = current_time() + 150
        while line not in (log := await self.log(container)):
            assert current_time() < end, log
            await sleep(0.5)

    async def exec(self, *command, typed=(), tty=False, container="main"):
        """Return the output, the errors and the exit code of a command."""
        pod, session = await self.running(container), self._session()
        asked = Execute(session, pod["metadata"]["uid"], container, command, bool(typed), tty)
        return await self._stream(pod, asked, typed)

    async def attach(self, *typed, container="main"):
        pod = await self.running(container)
        return await self._stream(
            pod, Attach(self._session(), pod["metadata"]["uid"], container), typed
        )

    def _session(self):
        self._sessions += 1
        return f"{self.name}-{self._sessions}"

    async def _stream(self, pod, asked, typed=()):
        kubelet = Address(pod["spec"]["nodeName"], "kubelet")
        printed, status = [b"", b""], None

        async def type_all():
            for data in typed:
                size = isinstance(data, dict)
                data = json.dumps(data).encode() if size else data
                await self.requester.request(kubelet, Input(asked.session, data, size), timeout=60)

        async with self.requester.open_stream(kubelet, asked) as events, open_nursery() as nursery:
            nursery.start_soon(type_all)
            async for event in events:
                printed[event.error] += event.data
                status = event.status
            nursery.cancel_scope.cancel()
        return [*(data.decode("latin-1") for data in printed), status]
