"""The present state of a release's pods in a simulated cluster."""

from collections.abc import Iterable
from itertools import chain

from kactors.api.meta import (
    annotations_of,
    is_being_deleted,
    is_true,
    name_of,
    namespace_of,
    uid_of,
)
from kactors.api.objects import Object, field
from kactors.api.pods import is_terminal
from kactors.controllers.pods import node_of
from kactors.node.claimed_volumes import claims_of
from kactors.node.machine import Life
from kactors.resilience.inputs.release import Release, Workload
from kactors.resilience.runs.impact import WaitReason
from kactors.resilience.runs.installation import WORKLOAD
from kactors.scenario.runner.run_environment import RunEnvironment
from kactors.scenario.why.refusals import refusal_text


def pods_by_workload(environment: RunEnvironment) -> dict[str, list[Object]]:
    """Return the stored pods that have not ended, by the label of their workload."""
    pods: dict[str, list[Object]] = {}
    for pod in environment.truth.objects("pods").values():
        label = annotations_of(pod).get(WORKLOAD)
        if label and not is_terminal(pod):
            pods.setdefault(label, []).append(pod)
    return pods


def unready_pods(pods: Iterable[Object]) -> list[Object]:
    """Return the pods that are neither Ready nor terminating."""
    return [pod for pod in pods if not is_true(pod, "Ready") and not is_being_deleted(pod)]


def is_serving(pod: Object, life: Life | None, port: tuple[int, str] | None) -> bool:
    """Return whether a pod is ready by the API, and really able to answer."""
    # A node that is down has no `Life`, although its pods stay Ready for a while.
    if life is None or not is_true(pod, "Ready"):
        return False
    if port is not None:
        return life.runtime.listener(uid_of(pod), *port) is not None
    return any(container.running for container in life.runtime.containers(uid_of(pod)))


def wait_reason_of(environment: RunEnvironment, release: Release, workload: Workload) -> WaitReason:
    """Return what the pods of a workload are waiting for now."""
    pods_of = pods_by_workload(environment)
    pods = pods_of.get(workload.label, ())
    unready = unready_pods(pods)
    if not unready:
        refusal = refusal_text(environment.records, workload.namespace, name_of(workload.manifest))
        return WaitReason.REFUSED if refusal else WaitReason.NONE
    pod = unready[0]
    if field(pod, "status", "phase") == "Pending":
        # A pod on another node may hold a ReadWriteOnce volume that this pod needs.
        disks = set(map(name_of, release.disks_of(workload)))
        for other in chain.from_iterable(pods_of.values()):
            if node_of(other) in {"", node_of(pod)} or namespace_of(other) != workload.namespace:
                continue
            if any(claim in disks for _, claim in claims_of(other)):
                return WaitReason.DISK
    return WaitReason.NOT_READY if node_of(pod) else WaitReason.NO_NODE
