"""Explains why pods are not started or not ready, with remedies.

The reasons are those that the scheduler, the volume binder, the kubelet and controllers report.
"""

from math import inf
from typing import Final

from kactors.api.meta import (
    get_condition,
    is_being_deleted,
    is_true,
    name_of,
    namespace_of,
    owners_of,
    uid_of,
)
from kactors.api.objects import Object, field
from kactors.api.pods import is_terminal
from kactors.scenario.why.nodes import down_or_cut_off, node_trouble, not_ready
from kactors.scenario.why.objects import Cause
from kactors.scenario.why.records import RecordedEvent, Records, container_statuses

_DELETED: Final = "it is being deleted"
#: The reasons of Events about problems that keep all containers of a pod from starting.
_PREPARING: Final = ("FailedMount", "FailedAttachVolume", "FailedCreatePodSandBox")
#: The reasons of Events that explain why a scheduled pod does not start.
_STARTING: Final = (*_PREPARING, "Failed", "ErrImageNeverPull", "InspectFailed", "FailedSync")
#: The reasons for which a container without a problem waits.
_ORDINARY_WAITS: Final = frozenset({None, "PodInitializing", "ContainerCreating"})
_REPEATED: Final = ("ErrImagePull", "ImagePullBackOff", "InvalidImageName")
#: Fragments of the scheduler's and the kubelet's messages, each with its remedy.
_REMEDIES: Final = (
    ("Too many pods", "add nodes, or raise the limit of pods of a node"),
    ("Insufficient", "add nodes, free resources on them, or lower the pod's requests"),
    ("unbound immediate PersistentVolumeClaims", "create a PersistentVolume or a StorageClass"),
    ("didn't find available persistent volumes", "create a PersistentVolume that fits"),
    ("exceed max volume count", "add nodes, or use fewer volumes on each"),
    ("node affinity/selector", "label a node to match the pod, or change its selector"),
    ("were unschedulable", "uncordon a node"),
    ("free ports", "use another hostPort, or add nodes"),
    ("anti-affinity", "add nodes, or loosen the anti-affinity"),
    ("pod affinity", "run the pods that it wants to be near, or loosen the affinity"),
    ("topology spread", "add nodes in the zones that lack them, or loosen the constraint"),
    ("PersistentVolume's node affinity", "add a node that can reach its volume"),
    # After the other filters: lost nodes and reserved ones are tainted, whatever the pod lacks.
    ("untolerated taint", "bring back a node that is lost, or else remove or tolerate the taint"),
    ("scheduling gates", "remove the gates in spec.schedulingGates"),
    ("Multi-Attach", "use the strategy Recreate, or a ReadWriteMany volume"),
    ('configmap "', "create the ConfigMap that the pod names"),
    ('secret "', "create the Secret that the pod names"),
    ("no space left on device", "free space on the node's disk"),
    ("pull image", "push the image to its registry, or correct its name or tag"),
    ("OOMKilled", "raise the memory limit of the container, or let it use less"),
    ("low on resource", "let the pod request what it uses, or give the node more"),
    ("local storage usage", "raise the limit, or write less"),
)  # fmt: skip


def short(message: str) -> str:
    """Return the part of a scheduler message about nodes, without preemption."""
    for note in (" no new claims to deallocate", ", preemption: ", " preemption: "):
        message = message.partition(note)[0]
    return message.rstrip(". ,")


def remedy_for(message: str) -> str:
    """Return the remedy for a message of the scheduler or kubelet; empty if unknown."""
    return next((remedy for part, remedy in _REMEDIES if part in message), "")


def _claim_problem(records: Records, pod: Object, at_s: float) -> tuple[str, str] | None:
    """Return why a claim of a pod is not bound at a time, with a remedy."""
    namespace = namespace_of(pod)
    for volume in field(pod, "spec", "volumes", default=()):
        name = field(volume, "persistentVolumeClaim", "claimName", default="")
        if "ephemeral" in volume:
            name = f"{name_of(pod)}-{volume['name']}"
        claim = records.state("persistentvolumeclaims", namespace, name, at_s)
        if name and not claim:
            return f"there is no PVC {name}", f"create the PersistentVolumeClaim {name}"
        if claim and not field(claim, "spec", "volumeName"):
            events = records.events("PersistentVolumeClaim", namespace, name)
            if events and events[-1].reason in {"WaitForFirstConsumer", "WaitForPodScheduled"}:
                continue  # it waits for the pod, and not the pod for it
            detail = f": {events[-1].message}" if events else ""
            remedy = _claim_remedy(field(claim, "spec", "storageClassName"))
            return f"PVC {name} is not bound{detail}", remedy
    return None


def _claim_remedy(wanted: str | None) -> str:
    if wanted:
        return f"create the StorageClass {wanted}, check its provisioner, or name another class"
    if wanted == "":
        return "create a PersistentVolume without a class that fits, or set a class in the PVC"
    return "create a default StorageClass, or a PersistentVolume that fits"


def phase_text(pod: Object) -> str:
    """Return the state of a pod that is not ready, such as ``is pending``."""
    phase = field(pod, "status", "phase", default="Pending")
    return "is running and not ready" if phase == "Running" else f"is {phase.lower()}"


def state_of(records: Records, pod: Object, at_s: float = inf) -> str:
    """Return an unready pod's name and state at a time, with the reason and a remedy."""
    state, why = phase_text(pod), problem_of(records, pod, at_s)
    if is_being_deleted(pod):
        state, why = "is being deleted", "" if why == _DELETED else why
    return f"pod {name_of(pod)} {state}" + (f": {why}" if why else "")


def problem_of(records: Records, pod: Object, at_s: float = inf) -> str:
    """Return why a pod is not ready at a time, with a remedy; empty if it is unknown."""
    if trouble := trouble_around(records, pod, min(at_s, records.now_s)):
        return trouble[-1].text
    reason, remedy = reason_of(records, pod, at_s)
    return f"{reason} ({remedy})" if reason and remedy else reason


def trouble_around(records: Records, pod: Object, at_s: float) -> list[Cause]:
    """Return the problems of a pod's node, and of the masters unless the pod has its own."""
    node = field(pod, "spec", "nodeName", default="")
    causes = down_or_cut_off if _own_problem(records, pod, at_s) else node_trouble
    return causes(records, node, at_s) if node else []


def reason_of(records: Records, pod: Object, at_s: float = inf) -> tuple[str, str]:
    """Return why a pod is not ready at a time, by default now, and a remedy; empty if unknown."""
    if is_being_deleted(pod):
        return _DELETED, ""
    if not field(pod, "spec", "nodeName", default=""):
        return _without_node(records, pod, at_s)
    return _own_problem(records, pod, at_s) or (_reason_in_status(records, pod), "")


def _own_problem(records: Records, pod: Object, at_s: float) -> tuple[str, str] | None:
    """Return the problem that the kubelet has reported of a pod, with a remedy."""
    if field(pod, "status", "phase") == "Failed" and (message := field(pod, "status", "message")):
        return f"{field(pod, 'status', 'reason', default='Failed')}: {message.rstrip('. ')}", ""
    events = _current_events(records, pod, at_s)
    if evictions := [event for event in events if event.reason == "Evicted"]:
        return f"Evicted: {evictions[-1].message.rstrip('. ')}", ""  # the phase follows later
    if is_true(pod, "ContainersReady"):
        return None
    statuses, inits = container_statuses(pod), field(pod, "status", "initContainerStatuses") or ()
    for status in statuses:
        ended, again = termination(records, status), _backs_off(status, events)
        blocks = status in inits and not status.get("ready") and _has_failed(status)
        if ended and (again or blocks):
            # What follows the colon is the container's own message.
            remedy = remedy_for(ended.partition(":")[0]) or "see the last lines of its log"
            return f"CrashLoopBackOff: {ended}" if again else ended, remedy
    running = ["running" in (status.get("state") or {}) for status in statuses[len(inits) :]]
    if running and all(running):
        # All containers have started, and only these probes decide whether they are ready.
        events = [event for event in events if event.message.startswith(("Readiness", "Startup"))]
    attaching = [event for event in events if event.reason.endswith("AttachVolume")]
    if attaching and attaching[-1].reason == "FailedAttachVolume":
        events = attaching[-1:]  # the kubelet's FailedMount only says that it is still waiting
    for event in reversed(events):
        # What the kubelet repeats after that says less: "Error: ImagePullBackOff".
        if event.reason in {*_STARTING, "Unhealthy"} and not event.message.endswith(_REPEATED):
            return f"{event.reason}: {event.message}", remedy_for(event.message)
    if events and events[-1].reason == "Pulling":
        return events[-1].message, ""
    return None


def _reason_in_status(records: Records, pod: Object) -> str:
    """Return why a pod is not ready according to its conditions; empty if it is ready."""
    ready, phase = get_condition(pod, "Ready") or {}, field(pod, "status", "phase") or "Pending"
    if ready.get("status") == "True":
        return ""
    if ready.get("message") or phase == "Pending":
        return str(ready.get("message") or "its kubelet has not reported on it yet")
    if is_terminal(pod):
        return "its containers have ended"
    return _marked_with_node(records, pod) or "its status gives no reason"


def _marked_with_node(records: Records, pod: Object) -> str:
    """Return why the node lifecycle controller has marked a pod as not ready; empty if it has not.

    That controller changes only the condition ``Ready``, and leaves no message.
    """
    node, marked_s = field(pod, "spec", "nodeName"), -inf
    for change in records.history("pods", namespace_of(pod), name_of(pod)):
        if is_true(change.before or {}, "Ready"):
            marked_s = records.seconds(change.at_ns)
        if change.after is pod:
            break
    causes = not_ready(records, node, marked_s) if is_true(pod, "ContainersReady") else []
    if not causes:
        return ""
    after = f", after {causes[0].text}" if len(causes) > 1 else ""
    return f"it was marked so when node {node} became not ready{after}"


def _current_events(records: Records, pod: Object, until_s: float) -> list[RecordedEvent]:
    """Return the Events of a pod until a time, without those about problems that it has overcome.

    Those are the Events from before it last became ready, those of earlier pods of its name, those
    about volumes and the sandbox from before the kubelet went on to a container, and failed starts
    from before a successful one, unless another container is still stuck. Failed probes are past
    once the unready containers have ended, unless a probe has killed them.
    """
    namespace, name, since_s = namespace_of(pod), name_of(pod), -inf
    ended_s = {
        status["name"]: -inf for status in container_statuses(pod) if not status.get("ready")
    }
    for change in records.history("pods", namespace, name):
        after, before = change.after or {}, change.before or {}
        for old, new in zip(container_statuses(before), container_statuses(after), strict=False):
            running = field(old, "state", "running")
            if running and running != field(new, "state", "running") and new["name"] in ended_s:
                ended_s[new["name"]] = records.seconds(change.at_ns)
        if uid_of(after) == uid_of(pod) and (
            not before or (is_true(after, "Ready") and not is_true(before, "Ready"))
        ):
            since_s = records.seconds(change.at_ns)
        if change.after is pod:
            break
    waits = {field(status, "state", "waiting", "reason") for status in container_statuses(pod)}
    events: list[RecordedEvent] = []
    for event in records.events("Pod", namespace, name):
        if event.at_s > until_s:
            break
        if event.reason in {"Pulling", "Pulled", "Started"}:
            is_unstuck = event.reason == "Started" and waits <= _ORDINARY_WAITS
            past = _STARTING if is_unstuck else _PREPARING
            events = [earlier for earlier in events if earlier.reason not in past]
        if event.at_s >= since_s:
            events.append(event)
    if any(event.reason == "Killing" and "probe" in event.message for event in events):
        return events
    past_s = min(ended_s.values(), default=-inf)
    return [event for event in events if event.reason != "Unhealthy" or event.at_s >= past_s]


def _backs_off(status: Object, events: list[RecordedEvent]) -> bool:
    """Return whether a container waits for its restart; its status says so only after a while."""
    ended = field(status, "state", "terminated")
    if not ended or not status.get("restartCount"):
        return bool(field(status, "state", "waiting", "reason") == "CrashLoopBackOff")
    text = f"Back-off restarting failed container {status['name']} "
    has_completed = status.get("ready")  # an init container
    return not has_completed and any(event.message.startswith(text) for event in events)


def _without_node(records: Records, pod: Object, at_s: float) -> tuple[str, str]:
    """Return why a pod has no node, from its condition and the events of its claims."""
    scheduled = get_condition(pod, "PodScheduled")
    if scheduled is None:
        return "no scheduler has looked at it yet", ""
    message = short(scheduled.get("message") or scheduled.get("reason") or "")
    if "claim" in message.lower() and (problem := _claim_problem(records, pod, at_s)):
        return problem
    return message, remedy_for(message)


def not_created(records: Records, namespace: str, name: str) -> str:
    """Return why pods of a workload were not created; empty if it is unknown."""
    for kind in ("ReplicaSet", "StatefulSet", "DaemonSet", "Job"):
        for owner_namespace, owner in records.names(f"{kind.lower()}s"):
            obj = records.state(f"{kind.lower()}s", owner_namespace, owner, inf)
            names = (owner, *(reference["name"] for reference in owners_of(obj)))
            if owner_namespace != namespace or name not in names:
                continue
            events = [
                event
                for event in records.events(kind, namespace, owner)
                if event.reason in {"FailedCreate", "SuccessfulCreate"}
            ]
            if events and events[-1].reason == "FailedCreate" and _lacks_pods(records, obj):
                message = events[-1].message.removeprefix("(combined from similar events): ")
                return f"{kind} {owner} could not create a pod: {message}"
    return ""


def _lacks_pods(records: Records, owner: Object) -> bool:
    """Return whether a workload has fewer pods than replicas; True for kinds without replicas."""
    pods = (records.state("pods", *key, inf) for key in records.names("pods"))
    active = (pod for pod in pods if not is_being_deleted(pod) and not is_terminal(pod))
    uids = [reference["uid"] for pod in active for reference in owners_of(pod)]
    return bool(uids.count(uid_of(owner)) < field(owner, "spec", "replicas", default=inf))


def _last_end(status: Object) -> Object:
    ended = field(status, "state", "terminated") or field(status, "lastState", "terminated")
    return ended or {}


def _has_failed(status: Object) -> bool:
    return bool(_last_end(status).get("exitCode"))


def termination(records: Records, status: Object) -> str:
    """Return the last termination of a container as text; empty if there was none."""
    ended = _last_end(status)
    if not ended:
        return ""
    reason, code = ended.get("reason") or "Error", ended.get("exitCode", 0)
    message = f": {records.redactor.mask(ended['message'])}" if ended.get("message") else ""
    return f"container {status['name']} ended with {reason}, exit code {code}{message}"
