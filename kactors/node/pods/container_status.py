"""The ``ContainerStatus`` of one container, from the runtime and earlier statuses.

If the runtime has no data on a container, its last reported status counts: a container that was
removed while it ran is reported as *lost*, and not as never started.

Source: kubernetes pkg/kubelet/kubelet_pods.go (convertToAPIContainerStatuses).
"""

from collections.abc import Mapping, Sequence
from typing import Final

from kactors.api.meta import is_being_deleted
from kactors.api.objects import Object
from kactors.api.pods import RESTART_ALL, matching_action, restart_policy, should_restart
from kactors.api.times import format_time
from kactors.interpreter import classes
from kactors.node.pods.containers import PodRuntime, every_container
from kactors.node.pods.mounts import mount_statuses
from kactors.node.pods.probes import ProbeResult, ProbeResults, is_started
from kactors.node.runtime.cri import ContainerStatus, ProbeKind

_MESSAGES_BYTES: Final = 12 << 10
LOST = "ContainerStatusUnknown"
_LOST_MESSAGE = "The container could not be located when the pod was terminated"
_WAS_RUNNING = (
    "The container could not be located when the pod was deleted.  The container used to be Running"
)


@classes.frozen
class Waiting:
    """The reason why a container is waiting."""

    reason: str
    message: str = ""

    def state(self) -> Object:
        """Return the ``ContainerState``."""
        waiting = {"reason": self.reason}
        if self.message:
            waiting["message"] = self.message
        return {"waiting": waiting}


RESTARTING_ALL = Waiting(
    "RestartingAllContainers", "The container is removed because RestartAllContainers in place"
)
"""The state of containers that were removed because the end of one restarts all."""


def terminated_state(pod: Object, status: ContainerStatus) -> Object:
    """Return the ``ContainerState`` of an ended container.

    The messages of a pod's containers have 12 KiB together.
    """
    assert status.finished_ns is not None, f"{status.id} runs still"
    message = status.message
    if message:
        left = _MESSAGES_BYTES // len(every_container(pod))
        message = message.encode()[:left].decode(errors="ignore")
    return {
        "terminated": {
            "exitCode": status.exit_code,
            "reason": status.reason,
            **({"message": message} if message else {}),
            "startedAt": format_time(status.started_ns),
            "finishedAt": format_time(status.finished_ns),
            "containerID": status.url,
        }
    }


def _lost_state(old: Object) -> Object:
    running = old["state"]["running"]
    return {
        "terminated": {
            "exitCode": 137,
            "reason": LOST,
            "message": _WAS_RUNNING,
            "startedAt": running.get("startedAt"),
            "finishedAt": running.get("startedAt"),
            "containerID": old.get("containerID", ""),
        }
    }


def after_reboot(status: Object, booted_ns: int) -> Object:
    """Return a pod's status in which the containers that ran before a reboot have ended.

    containerd finds them without a process when it starts, and records that as their end. The
    simulated runtime keeps nothing across a reboot, so the pod's status stands in for that record.

    Source: containerd pkg/cri/server/restart.go (loadContainer).
    """

    def ended(container: Object) -> Object:
        running = (container.get("state") or {}).get("running")
        if running is None:
            return container
        end = {
            "exitCode": 255,
            "reason": "Unknown",
            "startedAt": running.get("startedAt"),
            "finishedAt": format_time(booted_ns),
            "containerID": container.get("containerID", ""),
        }
        return {**container, "state": {"terminated": end}}

    parts = ("initContainerStatuses", "containerStatuses", "ephemeralContainerStatuses")
    return {**status, **{part: [*map(ended, status[part])] for part in parts if status.get(part)}}


def restart_count(runtime: PodRuntime, name: str, old: Mapping[str, Object]) -> int:
    """Return the restart count of a container."""
    latest = runtime.latest.get(name)
    known: int = (old.get(name) or {}).get("restartCount") or 0
    return known if latest is None else max(known, latest.attempt)


def next_attempt(runtime: PodRuntime, name: str, old: Mapping[str, Object]) -> int:
    """Return the attempt number for a container's next start: 0 for the first."""
    reported, count = old.get(name) or {}, restart_count(runtime, name, old)
    state, last = reported.get("state") or {}, (reported.get("lastState") or {}).get("terminated")
    ran = "running" in state or "terminated" in state or last is not None
    if name not in runtime.latest:
        if not ran:
            return 0
        if (
            "waiting" in state
            and last is not None
            and (last.get("reason") == RESTARTING_ALL.reason or last.get("message") == _WAS_RUNNING)
        ):
            return count  # it was counted when it was removed, or found to be lost
    return count + 1


def mark_lost(
    init: Sequence[Object], containers: Sequence[Object], *, sidecar_started: bool | None = None
) -> None:
    """Mark containers of an ended pod as terminated if their exit code is unknown.

    Containers that were never started still wait: those after its init containers, and init
    containers after the last that was started.

    Args:
        init: the statuses of the init containers, which are changed.
        containers: the statuses of the containers, which are changed.
        sidecar_started: if the last init container is a sidecar, whether it had started before it
            was stopped; its exit code says nothing about that.

    Source: kubernetes pkg/kubelet/status/status_manager.go (TerminatePod, hasPodInitialized,
    initializedContainers).
    """
    last = init[-1] if init else {}
    ends = [(last.get(name) or {}).get("terminated") or {} for name in ("state", "lastState")]
    through = not init or last.get("started") or any(end.get("exitCode") == 0 for end in ends)
    through = through if sidecar_started is None else sidecar_started
    tried = [position for position, container in enumerate(init, start=1) if _was_tried(container)]
    left = list(init[: max(tried, default=1)])
    if through or any(map(_was_tried, containers)):
        left += containers
    for lost_status in left:
        if "terminated" not in lost_status["state"]:
            ended = {"exitCode": 137, "reason": LOST, "message": _LOST_MESSAGE}
            lost_status["state"] = {"terminated": ended}


def _was_tried(status: Object) -> bool:
    return "waiting" not in status["state"] or bool(status["lastState"])


def is_ready(container: Object, status: ContainerStatus, probes: ProbeResults) -> bool:
    """Return whether a running container is ready."""
    if not is_started(container, status.id, probes):
        return False
    if container.get("readinessProbe") is None:
        return True
    return probes.get((status.id, ProbeKind.READINESS)) is ProbeResult.SUCCESS


def container_status(
    pod: Object,
    container: Object,
    runtime: PodRuntime,
    probes: ProbeResults,
    old: Mapping[str, Object],
    waiting: Mapping[str, Waiting],
) -> Object:
    """Return the ``ContainerStatus`` of one container.

    Args:
        container: the container's entry in the pod's spec.
        runtime: the pod's sandbox and containers in the runtime.
        old: the previously reported statuses by container name.
        waiting: the reasons why containers are waiting, by name; the key ``""`` applies to all
            others.
    """
    name = container["name"]
    result: Object = {
        "name": name,
        "image": container.get("image", ""),
        "imageID": "",
        "ready": False,
        "started": False,
        "restartCount": restart_count(runtime, name, old),
        "state": {},
        "lastState": {},
    }
    if mounts := mount_statuses(container, supported=runtime.recursive_read_only):
        result["volumeMounts"] = mounts
    status = runtime.latest.get(name)
    if status is None:
        _without_status(result, pod, container, old.get(name) or {}, waiting, runtime)
        return result
    result["containerID"] = status.url
    result["image"] = result["imageID"] = status.image
    if (user := status.user) is not None:
        linux: Object = {"uid": user.uid, "gid": user.gid, "supplementalGroups": list(user.groups)}
        result["user"] = {"linux": linux}
    if status.running and name in waiting:
        result["state"] = waiting[name].state()  # its postStart hook has failed
    elif status.running:
        result["state"] = {"running": {"startedAt": format_time(status.started_ns)}}
        result["started"] = is_started(container, status.id, probes)
        result["ready"] = is_ready(container, status, probes)
    elif (
        name in waiting
        and should_restart(pod, container, status.exit_code)
        and not is_being_deleted(pod)
        and (status.exit_code != 0 or container not in (pod["spec"].get("initContainers") or ()))
    ):
        result["state"] = waiting[name].state()
        result["lastState"] = terminated_state(pod, status)
        return result
    else:
        result["state"] = terminated_state(pod, status)
    if name in runtime.previous:
        result["lastState"] = terminated_state(pod, runtime.previous[name])
    else:
        result["lastState"] = _last_state(old.get(name) or {}, status)
    return result


def _last_state(old: Object, status: ContainerStatus) -> Object:
    """Return the last termination state of a container from its reported status."""
    state: Object = old.get("state") or {}
    # A simulated runtime counts its IDs from 1 again after a reboot.
    if "terminated" in state and (status.running or old.get("containerID") != status.url):
        return state
    last: Object = old.get("lastState") or {}
    return last


_COMPLETED: Final = {
    "exitCode": 0,
    "reason": "Completed",
    "message": "Unable to get init container status from container runtime and pod has been "
    "initialized, treat it as exited normally",
}


def _was_initialised(pod: Object, container: Object, runtime: PodRuntime) -> bool:
    """Return whether an init container must have succeeded, because later ones were started."""
    spec: Object = pod["spec"]
    return (
        container in (spec.get("initContainers") or ())
        and container.get("restartPolicy") != "Always"
        and any(container_spec["name"] in runtime.latest for container_spec in spec["containers"])
    )


def _is_replaced(pod: Object, container: Object, exit_code: int) -> bool:
    """Return whether a container that was lost with its sandbox is started in the next one.

    If its exit restarts all containers, it is reported as ended until they are removed.
    """
    return (
        restart_policy(pod) != "Never"
        and should_restart(pod, container, exit_code)
        and matching_action(container, exit_code) != RESTART_ALL
    )


def missing_exit_codes(status: Object, runtime: PodRuntime) -> dict[str, int]:
    """Return the last exit codes of the containers in a pod's status that the runtime lacks.

    Those that were removed so that all can restart are left out: they count as never started.
    """
    codes = {}
    for part in ("initContainerStatuses", "containerStatuses", "ephemeralContainerStatuses"):
        for container in status.get(part) or ():
            if container["name"] in runtime.latest:
                continue
            state, last = container["state"], container.get("lastState") or {}
            end = state.get("terminated") or last.get("terminated") or {}
            reasons = (end.get("reason"), (state.get("waiting") or {}).get("reason"))
            if end and RESTARTING_ALL.reason not in reasons:
                codes[container["name"]] = end["exitCode"]
    return codes


def _without_status(
    result: Object,
    pod: Object,
    container: Object,
    old: Object,
    waiting: Mapping[str, Waiting],
    runtime: PodRuntime,
) -> None:
    """Complete the status of a container that does not exist in the runtime."""
    default = waiting.get(container["name"]) or waiting.get("") or Waiting("ContainerCreating")
    state = old.get("state") or {}
    if default == RESTARTING_ALL and state and "waiting" not in state:
        result["state"] = default.state()
        result["lastState"] = {
            "terminated": {
                "exitCode": 137,
                "reason": default.reason,
                "message": default.message,
            }
        }
        result["restartCount"] += 1
        return
    lost = "running" in state
    if lost:
        state = _lost_state(old)
    ended = state.get("terminated")
    if ended is None:
        result["state"] = default.state()
        result["lastState"] = old.get("lastState") or {}
        if _was_initialised(pod, container, runtime):
            result["state"] = {"terminated": _COMPLETED}
    elif container["name"] in waiting or (lost and _is_replaced(pod, container, ended["exitCode"])):
        result["state"] = default.state()
        result["lastState"] = state
        result["restartCount"] += lost and not is_being_deleted(pod)
    else:
        result["state"] = state
        result["lastState"] = old.get("lastState") or {}
        result["containerID"] = old.get("containerID", "")
        result["imageID"] = old.get("imageID", "")
