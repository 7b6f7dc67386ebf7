"""Real pods, and a terminal at them, for programs that run in the machine of a node."""

from collections.abc import Awaitable, Callable, Iterable, Mapping
from functools import partial
from typing import Any

import trio  # noqa: TID251 - containers are live

from kactors.api.objects import Object
from kactors.cluster.live.cri.runtime import CriRuntime
from kactors.node.runtime.cri import ContainerStatus, ProbeKind, SandboxStatus, VolumeDir
from tests.cluster.live.cri.images import NAME

IMAGE = NAME

#: Seconds that a busy machine may need for a probe whose result is certain.
PATIENCE = {"timeoutSeconds": 60}

Facts = dict[str, Any]


class Typed:
    """A terminal at which some words are typed, and that keeps what is printed."""

    def __init__(self, words: bytes = b"", until: bytes = b"") -> None:
        self.printed, self.errors = b"", b""
        self._words = [words] if words else []
        self._until = until
        self._seen = trio.Event()

    async def read(self) -> bytes:
        if self._words:
            return self._words.pop(0)
        if self._until:
            await self._seen.wait()
        return b""

    async def write(self, data: bytes, *, error: bool = False) -> None:
        if error:
            self.errors += data
        else:
            self.printed += data
        if self._until and self._until in self.printed:
            self._seen.set()


class Screen(Typed):
    """A real terminal, of 40 lines with 100 columns."""

    tty = True

    async def next_size(self) -> bytes:
        if self._sized:
            await trio.sleep_forever()
        self._sized = True
        return b'{"Width":100,"Height":40}'

    _sized = False


def pod(name: str, *containers: Object, volumes: Iterable[Object] = (), **spec: Any) -> Object:
    """Return a pod; containers have a name, an image and whatever is given."""
    made = [
        {"name": f"c{place}", "image": IMAGE, **container}
        for place, container in enumerate(containers)
    ]
    return {
        "metadata": {
            "name": name,
            "namespace": "default",
            "uid": f"uid-{name}",
            "labels": {"a": name},
        },
        "spec": {"containers": made, "volumes": list(volumes), **spec},
    }


def shell(text: str, **more: Any) -> Object:
    """Return a container that runs a script."""
    return {"command": ["sh", "-c", text], **more}


class Node:
    """A runtime, and what the kubelet around it would do."""

    def __init__(self, runtime: CriRuntime, volumes: dict[str, dict[str, VolumeDir]]) -> None:
        self.runtime = runtime
        self.volumes = volumes
        runtime.know_volumes(volumes)

    async def run(
        self, wanted: Object, files: Mapping[str, Mapping[str, bytes]] | None = None, **more: Any
    ) -> tuple[SandboxStatus, list[ContainerStatus]]:
        """Run a pod; ``files`` are those of its volumes."""
        uid = wanted["metadata"]["uid"]
        self.volumes[uid] = {name: VolumeDir(content) for name, content in (files or {}).items()}
        sandbox = await self.runtime.run_pod_sandbox(wanted, 0)
        started = []
        for container in wanted["spec"]["containers"]:
            await self.runtime.pull_image(wanted, container, more.get("secrets", ()))
            environment = {"WORD": "a b", **self.runtime.service_variables("default")}
            started.append(
                await self.runtime.start_container(
                    sandbox.id, wanted, container, 0, {}, environment
                )
            )
        return sandbox, started

    async def ended(self, container: ContainerStatus) -> ContainerStatus:
        """Wait until a container has ended; return its last status."""
        with trio.fail_after(180):
            while True:
                found = {container.id: container for container in self.runtime.containers()}[
                    container.id
                ]
                if not found.running:
                    return found
                await trio.sleep(0.05)

    async def output(self, wanted: Object, **more: Any) -> str:
        """Run a pod of one container to its end; return what it has printed."""
        _, (container,) = await self.run(wanted, **more)
        last = await self.ended(container)
        return self.log(wanted, last)

    def log(self, wanted: Object, container: ContainerStatus) -> str:
        """Return what a container has printed so far."""
        log = self.runtime.access.log_of(wanted, container)
        return "\n".join(line.text for line in log.between(-1, 2**63))

    async def until_served(self, container: ContainerStatus, *ports: int) -> None:
        """Wait until a container serves its page at each port."""
        for port in ports:
            probe = {"httpGet": {"path": "/index.html", "port": port}, **PATIENCE}
            await self.until(partial(self.runtime.probe, container.id, ProbeKind.READINESS, probe))

    async def until(self, ask: Callable[[], Awaitable[object]]) -> None:
        """Wait until something is so."""
        with trio.fail_after(180):
            while not await ask():
                await trio.sleep(0.1)
