"""The sandbox and the containers of one pod in its runtime."""

from collections.abc import Iterable, Iterator, Mapping, Sequence

import attrs

from kactors.api.meta import name_of, uid_of
from kactors.api.objects import Object
from kactors.api.pods import (
    RESTART_ALL,
    Amounts,
    all_containers,
    matching_action,
    total_requests,
)
from kactors.api.times import parse_time
from kactors.interpreter import classes
from kactors.node.runtime.cri import (
    ALL_FEATURES,
    ContainerState,
    ContainerStatus,
    RuntimeFeatures,
    SandboxStatus,
)


@classes.frozen
class PodRuntime:
    """The containers and the sandbox of one pod in its runtime.

    Attributes:
        sandbox: the newest sandbox, if any.
        latest: the newest start of each container, by its name.
        previous: the start before that, where it is remembered.
        recursive_read_only: see `RuntimeFeatures`.
    """

    sandbox: SandboxStatus | None = None
    latest: Mapping[str, ContainerStatus] = attrs.field(factory=dict)
    previous: Mapping[str, ContainerStatus] = attrs.field(factory=dict)
    recursive_read_only: bool = True

    @classmethod
    def of(
        cls,
        sandboxes: Iterable[SandboxStatus],
        containers: Iterable[ContainerStatus],
        features: RuntimeFeatures = ALL_FEATURES,
    ) -> "PodRuntime":
        """Return the state of a pod from the runtime's lists."""
        newest = max(sandboxes, key=lambda container: container.attempt, default=None)
        latest: dict[str, ContainerStatus] = {}
        previous: dict[str, ContainerStatus] = {}
        for container in sorted(containers, key=lambda status: status.attempt):
            if container.name in latest:
                previous[container.name] = latest[container.name]
            latest[container.name] = container
        return cls(newest, latest, previous, features.recursive_read_only)

    def current(self, name: str) -> ContainerStatus | None:
        """Return a container's latest instance in the latest sandbox; ``None`` if there is none."""
        status = self.latest.get(name)
        if status is None or self.sandbox is None or status.sandbox_id != self.sandbox.id:
            return None
        return status

    @property
    def running(self) -> tuple[ContainerStatus, ...]:
        """The running containers."""
        return tuple(container for container in self.latest.values() if container.running)


def unused_sandboxes(
    sandboxes: Sequence[SandboxStatus], containers: Iterable[ContainerStatus]
) -> list[SandboxStatus]:
    """Return the sandboxes of a pod that were replaced and have no containers left.

    Source: kubernetes pkg/kubelet/kuberuntime/kuberuntime_gc.go (evictSandboxes).
    """
    if len(sandboxes) < 2:
        return []
    newest = max(sandbox.attempt for sandbox in sandboxes)
    used = {container.sandbox_id for container in containers}
    return [
        sandbox
        for sandbox in sandboxes
        if sandbox.attempt < newest and not sandbox.ready and sandbox.id not in used
    ]


def init_container_failed(status: ContainerStatus) -> bool:
    """Return whether an init container that has ended has to run again.

    Source: kubernetes pkg/kubelet/kuberuntime/helpers.go (isInitContainerFailed).
    """
    return status.exit_code != 0 or status.reason == "OOMKilled"


def every_container(pod: Object) -> list[Object]:
    """Return all containers of a pod, including ephemeral ones."""
    return [*all_containers(pod), *((pod.get("spec") or {}).get("ephemeralContainers") or ())]


def restarts_all(
    pod: Object, runtime: PodRuntime, ended: Mapping[str, int] | None = None
) -> Object | None:
    """Return the container whose exit restarts the whole pod; ``None`` if there is none.

    Args:
        ended: the exit codes, by name, of containers that are missing from the runtime.

    Source: kubernetes pkg/kubelet/container/helpers.go (ShouldAllContainersRestart).
    """
    for container in all_containers(pod):
        status = runtime.latest.get(container["name"])
        if status is not None and status.running:
            continue
        exit_code = (ended or {}).get(container["name"]) if status is None else status.exit_code
        if exit_code is not None and matching_action(container, exit_code) == RESTART_ALL:
            return container
    return None


def is_sidecar(container: Object) -> bool:
    """Return whether an init container is a sidecar."""
    return container.get("restartPolicy") == "Always"


def pod_requests(pod: Object) -> Amounts:
    """Return a pod's requests: the maximum over its life, and its overhead."""
    return total_requests(pod.get("spec") or {})


_STATUSES = ("containerStatuses", "initContainerStatuses", "ephemeralContainerStatuses")
_PULLS = {
    "ErrImagePull": "image can't be pulled",
    "ImagePullBackOff": "trying and failing to pull image",
}


def past_containers(pod: Object, view: PodRuntime, status: Object) -> tuple[ContainerStatus, ...]:
    """Return the last two instances of each container of an ended pod.

    A pod that has ended keeps its logs until it is deleted.

    Source: kubernetes pkg/kubelet/kubelet_pods.go (validateContainerLogStatus).

    Args:
        view: the runtime's state before the containers are removed.
        status: the pod's status, which is used if the runtime has no containers, as after a
            restart.
    """
    known = (*view.previous.values(), *view.latest.values())
    return known or tuple(_reported(pod, status))


def _container_statuses(status: Object) -> Iterator[Object]:
    """Yield the statuses of all kinds of containers in a pod's status."""
    for field in _STATUSES:
        yield from status.get(field) or ()


def _reported(pod: Object, status: Object) -> Iterator[ContainerStatus]:
    """Yield the instances in a status; inverse of `container_status.terminated_state`."""
    for entry in _container_statuses(status):
        count = entry.get("restartCount") or 0
        for field, attempt in (("lastState", count - 1), ("state", count)):
            ended = (entry.get(field) or {}).get("terminated") or {}
            runtime, _, container_id = (ended.get("containerID") or "").partition("://")
            if not container_id or not ended.get("startedAt"):
                continue
            yield ContainerStatus(
                id=container_id,
                sandbox_id="",
                pod_uid=uid_of(pod),
                name=entry["name"],
                image=entry.get("image") or "",
                attempt=max(0, attempt),
                state=ContainerState.EXITED,
                started_ns=parse_time(ended["startedAt"]),
                finished_ns=parse_time(ended.get("finishedAt") or ended["startedAt"]),
                exit_code=ended.get("exitCode") or 0,
                reason=ended.get("reason") or "",
                runtime=runtime,
            )


def state_of(pod: Object, name: str) -> Object | None:
    """Return the state of a container in its pod's status; ``None`` if it is not listed."""
    entries = _container_statuses(pod.get("status") or {})
    return next((entry.get("state") or {} for entry in entries if entry["name"] == name), None)


def why_no_log(pod: Object, name: str, *, previous: bool) -> str:
    """Return why a container of a pod has no log, in upstream's words."""
    subject = f'container "{name}" in pod "{name_of(pod)}"'
    if previous:
        return f"previous terminated {subject} not found"
    state = state_of(pod, name)
    if state is None:
        return f"{subject} is not available"
    if "waiting" not in state:
        return f"{subject} is waiting to start - no logs yet"
    reason = state["waiting"].get("reason") or "ContainerCreating"
    return f"{subject} is waiting to start: {_PULLS.get(reason, reason)}"
