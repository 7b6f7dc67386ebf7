"""The next actions for a pod, computed from its spec and the runtime's state.

Theory of operation
===================

The actions are computed each time from the pod and the containers in the runtime, so neither a
restarted kubelet nor a container that has died meanwhile is a special case. The steps are:

1. *Sandbox*. Containers need a ready one. A pod with the policy ``Never`` gets no second one,
   whatever its containers' own policies say, unless a rule restarts all of them.
2. *Init containers*, one after the other; a *sidecar* among them keeps running, and the next may
   start once it has started. The last one that was started determines the next; of those before it
   only sidecars matter. None is started again after a main container was started.
3. *Containers*, all at the same time.

If no main container runs or will be started, the pod has ended, and its remaining containers are
killed.

Source: kubernetes pkg/kubelet/kuberuntime/kuberuntime_manager.go (computePodActions),
kuberuntime_container.go (computeInitContainerActions).
"""

from collections.abc import Container, Mapping, Sequence

from kactors.api.objects import Object
from kactors.api.pods import restart_policy, should_restart
from kactors.interpreter import classes
from kactors.node.pods.containers import PodRuntime, init_container_failed, is_sidecar, restarts_all
from kactors.node.pods.probes import ProbeResult, ProbeResults, is_started
from kactors.node.runtime.cri import ContainerStatus, ProbeKind


@classes.frozen
class Kill:
    """A container to stop, with the reason.

    Attributes:
        message: the message of the event.
        probe: the kind of probe that it has failed; ``None``: the pod has another image now.
        restart: whether it is started again, regardless of its exit code.
    """

    container: ContainerStatus
    message: str
    probe: ProbeKind | None = None
    restart: bool = True


@classes.frozen
class PodActions:
    """The next actions for a pod, in order of execution.

    Attributes:
        kill_pod: everything; the pod is over.
        create_sandbox: the number of the sandbox to create; ``None`` if one exists.
        kill: these containers.
        start: these containers, elements of the pod's spec; after their back-off.
        start_over: all containers, because this one has ended.
        stop_sandbox: the sandbox is given up, but the pod may get another one.
    """

    kill_pod: bool = False
    create_sandbox: int | None = None
    kill: tuple[Kill, ...] = ()
    start: tuple[Object, ...] = ()
    start_over: Object | None = None
    stop_sandbox: bool = False

    @property
    def nothing(self) -> bool:
        """Return whether there are no actions."""
        return self == _NOTHING


_NOTHING = PodActions()
_OVER = PodActions(kill_pod=True)


def compute_pod_actions(
    pod: Object,
    runtime: PodRuntime,
    probes: ProbeResults,
    redefined: Container[str] = (),
    ended: Mapping[str, int] | None = None,
) -> PodActions:
    """Return the next actions for ``pod``.

    Args:
        runtime: the pod's sandbox and containers in the runtime.
        probes: the probe results of the running containers.
        redefined: the ids of containers that were stopped for a restart, which happens regardless
            of the exit code and the restart policy.
        ended: the exit codes, by name, of containers that are missing from the runtime. A real
            runtime remembers them across a reboot, so they count like those that it has.
    """
    spec, ended = pod["spec"], ended or {}
    if runtime.sandbox is None or not runtime.sandbox.ready:
        return _without_sandbox(pod, runtime, ended)
    if (source := restarts_all(pod, runtime, ended)) is not None:
        return PodActions(start_over=source)
    kills: list[Kill] = []
    # They may start before the pod is initialised, and only once.
    starts: list[Object] = [
        container
        for container in spec.get("ephemeralContainers") or ()
        if container["name"] not in runtime.latest and container["name"] not in ended
    ]
    initialised = _init_containers(pod, runtime, probes, kills, starts)
    if initialised is None:
        return _OVER
    if not initialised:
        return PodActions(kill=tuple(kills), start=tuple(starts))
    lives = False
    for container in spec["containers"]:
        status = runtime.current(container["name"])
        if status is None:
            wanted = _wanted_in_new_sandbox(pod, container, runtime, ended)
        elif status.running:
            kill = _kill_reason(pod, container, status, probes)
            kills += [kill] if kill else []
            lives |= kill is None or kill.restart
            continue
        else:
            wanted = status.id in redefined or should_restart(pod, container, status.exit_code)
        if wanted:
            starts.append(container)
            lives = True
    if not lives:
        return _give_up_sandbox(pod, runtime, kills)
    return PodActions(kill=tuple(kills), start=tuple(starts))


def _give_up_sandbox(pod: Object, runtime: PodRuntime, kills: Sequence[Kill]) -> PodActions:
    """Return the actions for a pod none of whose containers is kept or started.

    That is its end, unless a container that failed its probe has restart rules. They are evaluated
    only when it has exited, and by then upstream has stopped the sandbox.
    """
    killed = [kill.container.name for kill in kills]
    containers = pod["spec"]["containers"]
    if any(spec["name"] in killed and spec.get("restartPolicyRules") for spec in containers):
        return PodActions(kill=_kill_all(runtime), stop_sandbox=True)
    return _OVER


def _kill_all(runtime: PodRuntime) -> tuple[Kill, ...]:
    return tuple(
        Kill(status, f"Stopping container {status.name}", restart=False)
        for status in runtime.running
    )


def _without_sandbox(pod: Object, runtime: PodRuntime, ended: Mapping[str, int]) -> PodActions:
    """Return the actions for a pod that has no ready sandbox."""
    sandbox = runtime.sandbox
    if (runtime.latest or ended) and restarts_all(pod, runtime, ended) is None:
        if sandbox is not None and not _wanted_anew(pod, runtime):
            return _OVER
        if restart_policy(pod) == "Never":
            # The pod keeps its phase and never runs again, as upstream (shouldRestartOnFailure).
            return PodActions(kill=_kill_all(runtime))
    return PodActions(create_sandbox=0 if sandbox is None else sandbox.attempt + 1)


def _wanted_anew(pod: Object, runtime: PodRuntime) -> bool:
    """Return whether a pod without a sandbox still has containers to run."""
    return restart_policy(pod) == "Always" or any(
        (status := runtime.latest.get(container["name"])) is None
        or status.running
        or should_restart(pod, container, status.exit_code)
        for container in pod["spec"]["containers"]
    )


def _wanted_in_new_sandbox(
    pod: Object, container: Object, runtime: PodRuntime, ended: Mapping[str, int]
) -> bool:
    """Return whether a container that does not exist in the sandbox has to be started.

    A container that has ended in an earlier sandbox is not, if its restart policy forbids it.
    Upstream respects the policy ``Never`` of a container only in pods with init containers.
    """
    before = runtime.latest.get(container["name"])
    exit_code = ended.get(container["name"]) if before is None else before.exit_code
    if exit_code is None or (before is not None and before.running):
        return True
    if should_restart(pod, container, exit_code):
        return True
    if pod["spec"].get("initContainers") or restart_policy(pod) == "Never":
        return False
    policy = container.get("restartPolicy") or restart_policy(pod)
    return exit_code != 0 or policy != "OnFailure"


def _init_containers(
    pod: Object,
    runtime: PodRuntime,
    probes: ProbeResults,
    kills: list[Kill],
    starts: list[Object],
) -> bool | None:
    """Determine actions for init containers; return whether all are done, ``None`` on failure."""
    specs: Sequence[Object] = pod["spec"].get("initContainers") or ()
    if not specs:
        return True
    through = any(runtime.current(container["name"]) for container in pod["spec"]["containers"])
    before = through  # the container that is looked at was through before
    to_start: list[Object] = []
    for index in reversed(range(len(specs))):
        container, status = specs[index], runtime.current(specs[index]["name"])
        sidecar = is_sidecar(container)
        if status is None:
            to_start += [container] if before and sidecar else []
            continue
        if before and not sidecar:
            continue
        if status.running:
            passed = sidecar and is_started(container, status.id, probes)
            failed = probes.get((status.id, ProbeKind.STARTUP)) is ProbeResult.FAILURE
            if passed or (sidecar and failed):
                kill = _kill_reason(pod, container, status, probes, init=True)
                kills += [kill] if kill else []
        elif sidecar or init_container_failed(status):
            if not sidecar and not should_restart(pod, container, status.exit_code):
                return None
            to_start.append(container)
            passed = False
        else:
            passed = True
        if passed and index == len(specs) - 1:
            through = True
        elif passed and not before:
            to_start.append(specs[index + 1])
        before = True
    if not before:
        to_start.append(specs[0])
    starts += reversed(to_start)
    return through


def _kill_reason(
    pod: Object,
    container: Object,
    status: ContainerStatus,
    probes: ProbeResults,
    *,
    init: bool = False,
) -> Kill | None:
    """Return the reason to stop a running container: a changed image or a failed probe."""
    name = f"{'Init container' if init else 'Container'} {status.name}"
    if status.image != container["image"]:
        again = "" if init else ", will be restarted"
        return Kill(status, f"{name} definition changed{again}")
    for kind in (ProbeKind.LIVENESS, ProbeKind.STARTUP):
        if probes.get((status.id, kind)) is ProbeResult.FAILURE:
            # Rules are for exit codes, and there is none yet.
            restart = (container.get("restartPolicy") or restart_policy(pod)) != "Never"
            again = ", will be restarted" if restart and not init else ""
            return Kill(status, f"{name} failed {kind.value} probe{again}", kind, restart)
    return None
