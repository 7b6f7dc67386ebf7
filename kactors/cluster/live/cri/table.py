"""The cached list of a node's sandboxes and containers.

Source: kubernetes pkg/kubelet/pleg/generic.go, evented.go.
"""

import os
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final, NoReturn

import attrs
import trio  # noqa: TID251 - live-only module

from kactors.api.service_addresses import family_of
from kactors.cluster.live.cri.client import CriClient
from kactors.cluster.live.cri.configurations import IMAGE, NODE, UID
from kactors.cluster.live.cri.control_groups import killed_for_memory
from kactors.cluster.live.cri.images import ImageTable
from kactors.cluster.live.cri.node_filesystem import CommandFailed
from kactors.cluster.live.cri.volumes import PodVolumes
from kactors.etcd.grpc.messages import Message
from kactors.node.runtime.cri import (
    ContainerState,
    ContainerStatus,
    ContainerUser,
    RuntimeFeatures,
    SandboxStatus,
)
from kactors.runtime.live import LiveHost
from kactors.transport.grpc import GrpcError, StatusCode

_CREATED, _RUNNING, _EXITED = range(3)
_READY: Final = 0


_KILLED: Final = 137
_OUT_OF_MEMORY: Final = "OOMKilled"


@attrs.define
class ContainerTable:
    """The sandboxes and containers of one node.

    Attributes:
        client: the client of the runtime.
        node: only what has this node's label counts.
        node_ips: addresses of pods in the node's own network.
        runtime: the scheme of containers' ids.
        message_of: returns what a container has left at its end.
        kill: called with the id of a container of which the runtime does not know whether it runs:
            another instance must not run beside it.
        sandboxes, containers: the existing sandboxes and containers by ID, the oldest first.
    """

    client: CriClient
    node: str
    node_ips: tuple[str, ...]
    message_of: Callable[[str, str, int, int], str]
    kill: Callable[[str], None]
    runtime: str = "containerd"
    sandboxes: dict[str, SandboxStatus] = attrs.field(factory=dict)
    containers: dict[str, ContainerStatus] = attrs.field(factory=dict)
    _removed: set[str] = attrs.field(factory=set)
    _unknown: set[str] = attrs.field(factory=set)
    _changes: int = 0  # counts what was put in between two looks
    _added: dict[str, int] = attrs.field(factory=dict)

    def forget(self, *ids: str) -> None:
        """Remove entries that are being deleted."""
        for removed_id in ids:
            self._removed.add(removed_id)
            self.containers.pop(removed_id, None)
            self.sandboxes.pop(removed_id, None)

    async def look(self) -> tuple[set[str], list[str]]:
        """Update the list from the runtime; return the changes.

        Returns:
            The uids of pods in which something has ended by itself, and the ids of containers that
            were created and not started.

        Raises:
            GrpcError: the runtime does not answer.
        """
        before, selector = self._changes, {"label_selector": {NODE: self.node}}
        sandboxes = (await self.client.call("ListPodSandbox", filter=selector)).items
        containers = (await self.client.call("ListContainers", filter=selector)).containers
        listed = {entry.id for entry in (*sandboxes, *containers)}
        self._removed &= listed
        changed = set(self._gone(listed, before))
        for sandbox in sandboxes:
            known = self.sandboxes.get(sandbox.id)
            if sandbox.id not in self._removed and (
                known is None or known.ready != _is_ready(sandbox)
            ):
                if known is not None:
                    changed.add(known.pod_uid)
                await self.read_sandbox(sandbox.id)
        for container in containers:
            known_container = self.containers.get(container.id)
            running = _may_run(container)
            if container.id in self._removed or container.state == _CREATED:
                continue
            if known_container is None or known_container.running != running:
                status = await self.read_container(container.id, container.pod_sandbox_id)
                if status is not None and known_container is not None:
                    changed.add(status.pod_uid)
            if container.state > _EXITED and container.id not in self._unknown:
                self._unknown.add(container.id)
                self.kill(container.id)
        self._unknown &= listed
        return changed, [
            listed_container.id
            for listed_container in containers
            if listed_container.state == _CREATED
        ]

    def _gone(self, listed: set[str], before: int) -> Iterator[str]:
        """Remove missing entries; yield the uids of their pods."""
        for table in (self.sandboxes, self.containers):
            for gone_id in [entry_id for entry_id in table if entry_id not in listed]:
                if self._added.get(gone_id, 0) <= before:  # else it came after the list was made
                    yield table.pop(gone_id).pod_uid
                    self._added.pop(gone_id, None)

    def _record_addition(self, name: str) -> None:
        self._changes += 1
        self._added[name] = self._changes

    async def read_sandbox(self, name: str) -> SandboxStatus | None:
        """Read one sandbox; return ``None`` if it does not exist. Raises: `GrpcError`."""
        try:
            status = (await self.client.call("PodSandboxStatus", pod_sandbox_id=name)).status
        except GrpcError as error:
            if error.code is StatusCode.NOT_FOUND:
                return None
            raise
        ips = [status.network.ip, *(address.ip for address in status.network.additional_ips)]
        ip, *second = pod_ips(ips, self.node_ips[0]) if ips[0] else self.node_ips
        sandbox = SandboxStatus(
            id=name,
            pod_uid=status.metadata.uid,
            namespace=status.metadata.namespace,
            name=status.metadata.name,
            ip=ip,
            attempt=status.metadata.attempt,
            ready=_is_ready(status),
            created_ns=status.created_at,
            second_ip="".join(second[:1]),
        )
        if name not in self._removed:
            self.sandboxes[name] = sandbox
            self._record_addition(name)
        return sandbox

    async def read_container(self, name: str, sandbox: str) -> ContainerStatus | None:
        """Read one container; return ``None`` if it does not exist. Raises: `GrpcError`."""
        try:
            status = (await self.client.call("ContainerStatus", container_id=name)).status
        except GrpcError as error:
            if error.code is StatusCode.NOT_FOUND:
                return None
            raise
        running = _may_run(status)
        uid, title, attempt = status.labels[UID], status.metadata.name, status.metadata.attempt
        reason = "" if running else status.reason or "Error"
        if not running and status.exit_code == _KILLED and killed_for_memory(name):
            reason = _OUT_OF_MEMORY
        message = "" if running else self.message_of(uid, title, attempt, status.exit_code)
        container = ContainerStatus(
            id=name,
            sandbox_id=sandbox,
            pod_uid=uid,
            name=title,
            image=status.annotations.get(IMAGE) or status.image.image,
            attempt=attempt,
            state=ContainerState.RUNNING if running else ContainerState.EXITED,
            started_ns=status.started_at or status.created_at,
            finished_ns=None if running else status.finished_at or status.created_at,
            exit_code=0 if running else status.exit_code,
            reason=reason,
            runtime=self.runtime,
            message=message or ("" if running else status.message),
            user=_user_of(status),
        )
        if name not in self._removed:
            self.containers[name] = container
            self._record_addition(name)
        return container


def pod_ips(addresses: Sequence[str], of_node: str) -> list[str]:
    """Return the first address of the node's IP family, and the first of the other one.

    Source: kubernetes pkg/kubelet/kubelet_pods.go (sortPodIPs).
    """
    first: dict[str, str] = {}
    for address in addresses:
        first.setdefault(family_of(address), address)
    own = first.pop(family_of(of_node), None)
    return [*([] if own is None else [own]), *first.values()]


def _may_run(status: Message) -> bool:
    return status.state not in {_CREATED, _EXITED}


def _user_of(status: Message) -> ContainerUser | None:
    """Return the user of a container; older runtimes do not report it."""
    if not status.HasField("user"):
        return None
    user = status.user.linux
    return ContainerUser(user.uid, user.gid, tuple(user.supplemental_groups))


def _is_ready(status: Message) -> bool:
    return bool(status.state == _READY)


_LOOK_SECONDS: Final = 1.0
_AGAIN_SECONDS: Final = 1.0
_ARCHIVES_SECONDS: Final = 5.0


@attrs.define
class Follower:
    """Keeps the lists of one node's containers and images up to date.

    The runtime is listed once a second, and at once when it tells of an event.

    Attributes:
        client: the client of the runtime.
        table: the table of sandboxes and containers.
        images: the images of the runtime.
        volumes: the volumes of the node's pods.
        tell: called with the uid of a pod of which something has ended by itself.
        discard: called with each container that an earlier life of this kubelet did not start.
        features: the features of the runtime.
        listed: set after the first list.
        info: the system information for the node's status.
    """

    host: LiveHost
    client: CriClient
    table: ContainerTable
    images: ImageTable
    volumes: PodVolumes
    tell: Callable[[str], None]
    discard: Callable[[str], None]
    features: RuntimeFeatures
    listed: trio.Event = attrs.field(factory=trio.Event)
    info: dict[str, str] = attrs.field(factory=dict)
    _news: trio.Event = attrs.field(factory=trio.Event)

    def look_now(self) -> None:
        """Update the list immediately."""
        self._news.set()

    async def run(self) -> NoReturn:
        """Update the lists regularly and after events, until cancelled."""
        while not self.listed.is_set():
            try:
                await self._initial_sync()
            except GrpcError, CommandFailed, OSError:
                await trio.sleep(_AGAIN_SECONDS)
        self.host.spawn(self._import, name="import images")
        self.host.spawn(self._listen, name="events of containers")
        while True:
            with trio.move_on_after(_LOOK_SECONDS):
                await self._news.wait()
            self._news = trio.Event()
            with suppress(GrpcError):
                changed, _ = await self.table.look()
                for uid in sorted(changed):
                    self.tell(uid)
            with suppress(OSError):
                self.volumes.refresh()

    async def _initial_sync(self) -> None:
        version = await self.client.call("Version", version="v1")
        self.table.runtime = version.runtime_name
        self.info.update(node_info(version.runtime_name, version.runtime_version))
        status = await self.client.call("Status")
        self.features = attrs.evolve(
            self.features,
            strict_groups=status.features.supplemental_groups_policy,
            recursive_read_only=any(
                handler.features.recursive_read_only_mounts and not handler.name
                for handler in status.runtime_handlers
            ),
            user_namespaces=False,
        )
        self.images.archives.importing = version.runtime_name == "containerd"
        for image in self.images.pinned:  # no sandbox can be made without
            await self.images.archives.have(image)
        await self.images.refresh()
        _, unstarted = await self.table.look()
        for container_id in unstarted:
            self.discard(container_id)
        for uid in {sandbox.pod_uid for sandbox in self.table.sandboxes.values()}:
            self.volumes.adopt(uid)
        self.listed.set()

    async def _import(self) -> None:
        """Import present and new image archives in the background."""
        archives, failed = self.images.archives, set[tuple[str, int]]()
        while archives.importing:
            for archive in list(archives.new()):
                state = (archive.name, archive.stat().st_mtime_ns)
                if state in failed:
                    continue
                try:
                    await archives.load(archive)
                    await self.images.refresh()
                except CommandFailed, OSError, GrpcError:
                    failed.add(state)  # until it is written anew
            await trio.sleep(_ARCHIVES_SECONDS)

    async def _listen(self) -> None:
        """Update the list after each event, if the runtime supports events."""
        while True:
            try:
                async for _ in self.client.events():
                    self.look_now()
            except GrpcError as problem:
                if problem.code is StatusCode.UNIMPLEMENTED:
                    return
            await trio.sleep(_AGAIN_SECONDS)


def node_info(name: str, version: str) -> dict[str, str]:
    """Return the runtime's name and version for ``status.nodeInfo``.

    Args:
        name: the name of the container runtime.
    """
    system = os.uname()
    release = {}
    with suppress(OSError):
        lines = Path("/etc/os-release").read_text("utf-8").splitlines()
        release = dict(line.partition("=")[::2] for line in lines)
    return {
        "containerRuntimeVersion": f"{name}://{version.removeprefix('v')}",
        "kernelVersion": system.release,
        "osImage": release.get("PRETTY_NAME", "").strip('"') or system.sysname,
    }
