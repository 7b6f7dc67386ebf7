"""The configurations of sandboxes and containers for the runtime.

Source: kubernetes pkg/kubelet/kuberuntime/kuberuntime_sandbox.go, kuberuntime_container.go;
kubernetes pkg/kubelet/kuberuntime/kuberuntime_sandbox.go (generatePodSandboxConfig),
kuberuntime_container.go (generateContainerConfig), labels.go.
"""

from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final

import attrs

from kactors.api.meta import annotations_of, labels_of, name_of, namespace_of, uid_of
from kactors.api.objects import Object, field
from kactors.cluster.live.cri.images import ImageTable
from kactors.cluster.live.cri.messages import TerminationMessages
from kactors.cluster.live.cri.node_filesystem import NodeFilesystem
from kactors.cluster.live.cri.resources import (
    container_resources,
    oom_score,
    overhead_resources,
    sandbox_resources,
)
from kactors.cluster.live.cri.security import container_security, sandbox_security
from kactors.cluster.live.cri.volumes import PodVolumes
from kactors.node.dns.pod_files import dns_config, hostname_of, hosts_file
from kactors.node.errors import ContainerNotStarted
from kactors.node.pods.environment import expand
from kactors.node.pods.volumes import image_volumes
from kactors.node.runtime.cri import RuntimeFeatures, SandboxStatus

_HOSTS: Final = "/etc/hosts"


@attrs.frozen
class NodeSettings:
    """The properties of a node that its containers depend on.

    Attributes:
        node: the name of the node, which identifies its containers in labels.
        dns: addresses of the cluster's DNS servers.
        memory: the memory of the machine, in bytes.
        zone: the zone under which the cluster's names are.
    """

    node: str
    dns: tuple[str, ...]
    memory: int
    zone: str = "cluster.local"


@attrs.frozen
class Configurations:
    """Generates the configurations of one node's sandboxes and containers.

    Attributes:
        filesystem: the location of the containers' files.
        volumes: the volumes of the node's pods.
        images: the images of the runtime.
        features: returns what the runtime supports.
    """

    filesystem: NodeFilesystem
    settings: NodeSettings
    volumes: PodVolumes
    images: ImageTable
    messages: TerminationMessages
    features: Callable[[], RuntimeFeatures]

    def of_sandbox(self, pod: Object, attempt: int) -> dict[str, Any]:
        """Return the configuration of a pod's sandbox."""
        settings, controls = self.settings, self.filesystem.groups.controls
        return sandbox_config(
            pod,
            attempt,
            settings.node,
            hostname=hostname_of(pod, settings.zone),
            logs=self.filesystem.logs_of(namespace_of(pod), name_of(pod), uid_of(pod)),
            dns=dns_config(pod, settings.dns, self._read("/etc/resolv.conf"), settings.zone),
            cgroup=self.filesystem.groups.of(uid_of(pod)),
            security=sandbox_security(pod),
            resources=sandbox_resources(pod, controls),
            overhead=overhead_resources(pod, controls),
        )

    def _read(self, path: str) -> str:
        """Return the contents of a file on the node; empty if it does not exist."""
        try:
            return self.filesystem.seen(path).read_text("utf-8", "replace")
        except OSError:
            return ""

    async def of_container(
        self,
        sandbox: SandboxStatus,
        pod: Object,
        container: Object,
        attempt: int,
        environment: Mapping[str, str],
        target: str,
    ) -> dict[str, Any]:
        """Return the configuration of a container, after writing the files that it mounts.

        Args:
            attempt: the number of earlier instances.
            environment: the environment variables.
            target: the id of the container whose process namespace is shared; empty for none.

        Raises:
            ContainerNotStarted: a volume, file or image that the container requires is missing.
            CommandFailed: an image cannot be mounted.
            GrpcError: the runtime does not answer.
            OSError: a file cannot be written.
        """
        image = await self.images.find(container["image"])
        if image is None:
            raise ContainerNotStarted("CreateContainerError", f"{container['image']} is not there")
        uid = image.uid.value if image.HasField("uid") else None
        for volume in image_volumes(pod, container):
            path = self.volumes.path(uid_of(pod), volume)
            await self.images.mount(volume["image"]["reference"], path)
        recursive = self.features().recursive_read_only
        mounts = self.volumes.mounts(pod, container, environment, recursive=recursive)
        # A container's own mount at this path takes precedence, as upstream.
        if _HOSTS not in {mount["container_path"] for mount in mounts}:
            ips = () if pod["spec"].get("hostNetwork") else sandbox.ips
            text = hosts_file(pod, ips, self._read(_HOSTS), self.settings.zone)
            written = self.volumes.file(pod, "etc-hosts", text)
            mounts.append({"container_path": _HOSTS, "host_path": written})
        mounts.append(self.messages.mount(pod, container, attempt))
        limits = container_resources(pod, container, self.filesystem.groups.controls)
        score = oom_score(pod, container, self.settings.memory)
        return container_config(
            pod,
            container,
            attempt,
            self.settings.node,
            image=image.id,
            environment=environment,
            mounts=mounts,
            devices=await self.volumes.devices(pod, container),
            resources={**limits, "oom_score_adj": score},
            security=container_security(pod, container, uid, image.username, target),
        )


NAME: Final = "io.kubernetes.pod.name"
NAMESPACE: Final = "io.kubernetes.pod.namespace"
UID: Final = "io.kubernetes.pod.uid"
CONTAINER: Final = "io.kubernetes.container.name"


#: Labels by which a node knows its own again, and the image as the pod names it.
NODE: Final = "kactors.dev/node"
IMAGE: Final = "kactors.dev/image"


#: The order of CRI's enumeration, from 1.
_SIGNALS: Final = (
    "ABRT", "ALRM", "BUS", "CHLD", "CLD", "CONT", "FPE", "HUP", "ILL", "INT", "IO", "IOT", "KILL",
    "PIPE", "POLL", "PROF", "PWR", "QUIT", "SEGV", "STKFLT", "STOP", "SYS", "TERM", "TRAP", "TSTP",
    "TTIN", "TTOU", "URG", "USR1", "USR2", "VTALRM", "WINCH", "XCPU", "XFSZ",
    "RTMIN", *(f"RTMIN+{number}" for number in range(1, 16)),
    *(f"RTMAX-{number}" for number in range(14, 0, -1)), "RTMAX",
)  # fmt: skip


Fields = dict[str, Any]


def _pod_labels(pod: Object, node: str) -> dict[str, str]:
    return {NAME: name_of(pod), NAMESPACE: namespace_of(pod), UID: uid_of(pod), NODE: node}


def sandbox_config(
    pod: Object,
    attempt: int,
    node: str,
    *,
    hostname: str,
    logs: str,
    dns: Mapping[str, Any],
    cgroup: str,
    security: Fields,
    resources: Fields,
    overhead: Fields,
) -> Fields:
    """Return the configuration of a pod's sandbox.

    Args:
        attempt: the number of the sandbox.
        hostname: the host name; see `hostname_of`. Pods in the host network have that of the
            node.
        logs: the directory of the logs.
        dns: see `pod_files.dns_config`.
        cgroup: the parent cgroup.
        security: see `security.sandbox_security`.
        resources, overhead: see `resources.sandbox_resources` and `overhead_resources`.
    """
    sysctls = field(pod, "spec", "securityContext", "sysctls", default=()) or ()
    return {
        "metadata": {
            "name": name_of(pod),
            "uid": uid_of(pod),
            "namespace": namespace_of(pod),
            "attempt": attempt,
        },
        "hostname": "" if pod["spec"].get("hostNetwork") else hostname,
        "log_directory": logs,
        "dns_config": dns,
        "labels": {**labels_of(pod), **_pod_labels(pod, node)},
        "annotations": dict(annotations_of(pod)),
        "linux": {
            "cgroup_parent": cgroup,
            "security_context": security,
            "resources": resources,
            "overhead": overhead,
            "sysctls": {sysctl["name"]: sysctl["value"] for sysctl in sysctls},
        },
    }


def container_config(
    pod: Object,
    container: Object,
    attempt: int,
    node: str,
    *,
    image: str,
    environment: Mapping[str, str],
    mounts: Sequence[Fields],
    devices: Sequence[Fields] = (),
    resources: Fields,
    security: Fields,
) -> Fields:
    """Return the configuration of a container.

    Args:
        container: the container's entry in the pod's spec.
        image: the name of the image in the runtime.
        environment: all environment variables.
        mounts: the mounted volumes and files.
        devices: the block devices.
        resources: see `resources.container_resources`.
        security: see `security.container_security`.
    """
    signal = field(container, "lifecycle", "stopSignal", default="") or ""
    name = signal.removeprefix("SIG")
    return {
        "metadata": {"name": container["name"], "attempt": attempt},
        "image": {"image": image, "user_specified_image": container["image"]},
        "command": [expand(word, environment) for word in container.get("command") or ()],
        "args": [expand(word, environment) for word in container.get("args") or ()],
        "working_dir": container.get("workingDir") or "",
        "envs": [{"key": key, "value": text.encode()} for key, text in environment.items()],
        "mounts": mounts,
        "devices": devices,
        "labels": {**_pod_labels(pod, node), CONTAINER: container["name"]},
        "annotations": {IMAGE: container["image"]},
        "log_path": f"{container['name']}/{attempt}.log",
        "stdin": bool(container.get("stdin")),
        "stdin_once": bool(container.get("stdinOnce")),
        "tty": bool(container.get("tty")),
        "linux": {"resources": resources, "security_context": security},
        "stop_signal": _SIGNALS.index(name) + 1 if name in _SIGNALS else 0,
    }
