"""Explains why pods are not started or not ready, with remedies.

The reasons are those that the scheduler, the volume binder, the kubelet and controllers report.
"""

from math import inf
from typing import Final

from kactors.api.meta import get_condition, is_being_deleted, is_true, name_of, namespace_of, uid_of
from kactors.api.objects import Object, field
from kactors.scenario.why.nodes import node_trouble, not_ready
from kactors.scenario.why.records import RecordedEvent, Records

_DELETED: Final = "it is being deleted"
#: The reasons of Events about problems that keep all containers of a pod from starting.
_PREPARING: Final = ("FailedMount", "FailedAttachVolume", "FailedCreatePodSandBox")
#: The reasons of Events that explain why a scheduled pod does not start.
_STARTING: Final = (
    *_PREPARING, "Failed", "ErrImageNeverPull", "InspectFailed", "FailedSync", "Unhealthy",
)  # fmt: skip
_REPEATED: Final = ("ErrImagePull", "ImagePullBackOff")
#: Fragments of the scheduler's and the kubelet's messages, each with its remedy.
_REMEDIES: Final = (
    ("Too many pods", "add nodes, or raise the limit of pods of a node"),
    ("Insufficient", "add nodes, free resources on them, or lower the pod's requests"),
    ("unbound immediate PersistentVolumeClaims", "create a PersistentVolume or a StorageClass"),
    ("persistentvolumeclaim", "create the PVC that the pod refers to"),
    ("didn't find available persistent volumes", "create a PersistentVolume that fits"),
    ("volume node affinity conflict", "free resources on the nodes that can reach its volume"),
    ("exceed max volume count", "add nodes, or use fewer volumes on each"),
    ("node affinity/selector", "label a node to match the pod, or change its selector"),
    ("untolerated taint", "remove the taint, or let the pod tolerate it"),
    ("were unschedulable", "uncordon a node"),
    ("free ports", "use another hostPort, or add nodes"),
    ("anti-affinity", "add nodes, or loosen the anti-affinity"),
    ("pod affinity", "run the pods that it wants to be near, or loosen the affinity"),
    ("topology spread", "add nodes in the zones that lack them, or loosen the constraint"),
    ("scheduling gates", "remove the gates in spec.schedulingGates"),
    ("Multi-Attach", "use the strategy Recreate, or a ReadWriteMany volume"),
    ("configmap ", "create the ConfigMap that the pod names"),
    ("secret ", "create the Secret that the pod names"),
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


def claim_problems(records: Records, pod: Object) -> list[tuple[str, str]]:
    """Return why claims of a pod are not bound, each with a remedy."""
    namespace, problems = namespace_of(pod), []
    for volume in field(pod, "spec", "volumes", default=()):
        name = field(volume, "persistentVolumeClaim", "claimName", default="")
        if "ephemeral" in volume:
            name = f"{name_of(pod)}-{volume['name']}"
        if not name:
            continue
        history = records.history("persistentvolumeclaims", namespace, name)
        claim = history[-1].after if history else None
        if claim is None:
            problems.append((f"there is no PVC {name}", f"create the PersistentVolumeClaim {name}"))
            continue
        if field(claim, "spec", "volumeName"):
            continue
        wanted = field(claim, "spec", "storageClassName")
        events = records.events("PersistentVolumeClaim", namespace, name)
        detail = f": {events[-1].message}" if events else ""
        problems.append((f"PVC {name} is not bound{detail}", _claim_remedy(wanted)))
    return problems


def _claim_remedy(wanted: str | None) -> str:
    if wanted:
        return f"create the StorageClass {wanted}, check its provisioner, or name another class"
    if wanted == "":
        return "create a PersistentVolume without a class that fits, or set a class in the PVC"
    return "create a default StorageClass, or a PersistentVolume that fits"


def state_of(records: Records, pod: Object, at_s: float = inf) -> str:
    """Return an unready pod's name and state at a time, with the reason and a remedy."""
    phase = field(pod, "status", "phase", default="Pending")
    state = "is running and not ready" if phase == "Running" else f"is {phase.lower()}"
    why = problem_of(records, pod, at_s)
    if is_being_deleted(pod):
        state, why = "is being deleted", "" if why == _DELETED else why
    return f"pod {name_of(pod)} {state}" + (f": {why}" if why else "")


def problem_of(records: Records, pod: Object, at_s: float = inf) -> str:
    """Return why a pod is not ready at a time, with a remedy; empty if it is unknown."""
    reason, remedy = reason_of(records, pod, at_s)
    node = field(pod, "spec", "nodeName", default="")
    trouble = node_trouble(records, node, min(at_s, records.now_s)) if node else []
    if trouble:
        reason, remedy = trouble[-1].text, ""
    return f"{reason} ({remedy})" if reason and remedy else reason


def reason_of(records: Records, pod: Object, at_s: float = inf) -> tuple[str, str]:
    """Return why a pod is not ready at a time, by default now, and a remedy; empty if unknown."""
    if is_being_deleted(pod):
        return _DELETED, ""
    if not field(pod, "spec", "nodeName", default=""):
        return _without_node(records, pod)
    phase = field(pod, "status", "phase", default="Pending")
    if phase == "Failed" and (message := field(pod, "status", "message")):
        return f"{field(pod, 'status', 'reason', default=phase)}: {message.rstrip('. ')}", ""
    events = _current_events(records, pod, at_s)
    if evictions := [event for event in events if event.reason == "Evicted"]:
        return f"Evicted: {evictions[-1].message.rstrip('. ')}", ""  # the phase follows later
    for part in ("initContainerStatuses", "containerStatuses"):
        for status in field(pod, "status", part, default=()):
            ended, again = termination(records, status), _backs_off(status, events)
            if ended and (again or (part.startswith("init") and "exit code 0" not in ended)):
                remedy = remedy_for(ended) or "see the last lines of its log"
                return f"CrashLoopBackOff: {ended}" if again else ended, remedy
    attaching = [event for event in events if event.reason.endswith("AttachVolume")]
    if attaching and attaching[-1].reason == "FailedAttachVolume":
        events = attaching[-1:]  # the kubelet's FailedMount only says that it is still waiting
    for event in reversed(events):
        # What the kubelet repeats after that says less: "Error: ImagePullBackOff".
        if event.reason in _STARTING and not event.message.endswith(_REPEATED):
            return f"{event.reason}: {event.message}", remedy_for(event.message)
    if events and events[-1].reason == "Pulling":
        return events[-1].message, ""
    return _reason_in_status(records, pod, phase), ""


def _reason_in_status(records: Records, pod: Object, phase: str) -> str:
    """Return why a pod is not ready according to its conditions; empty if it is ready."""
    ready = get_condition(pod, "Ready") or {}
    if ready.get("status") == "True":
        return ""
    if ready.get("message") or phase == "Pending":
        return str(ready.get("message") or "its containers are being started")
    if phase in {"Succeeded", "Failed"}:
        return "its containers have ended"
    return _marked_with_node(records, pod) or "its status gives no reason"


def _marked_with_node(records: Records, pod: Object) -> str:
    """Return why the node lifecycle controller has marked a pod as not ready; empty if it has not.

    That controller changes only the condition ``Ready``, and leaves no message.
    """
    node, marked_ns = field(pod, "spec", "nodeName"), 0
    for change in records.history("pods", namespace_of(pod), name_of(pod)):
        if is_true(change.before or {}, "Ready"):
            marked_ns = change.at_ns
        if change.after is pod:
            break
    causes = not_ready(records, node, marked_ns) if is_true(pod, "ContainersReady") else []
    if not causes:
        return ""
    after = f", after {causes[0].text}" if len(causes) > 1 else ""
    return f"it was marked so when node {node} became not ready{after}"


def _current_events(records: Records, pod: Object, until_s: float) -> list[RecordedEvent]:
    """Return the Events of a pod until a time, without those about problems that it has overcome.

    Those are the Events from before it last became ready, those of earlier pods of its name, and
    those about volumes and the sandbox from before the kubelet went on to a container.
    """
    namespace, name, since_s = namespace_of(pod), name_of(pod), -inf
    for change in records.history("pods", namespace, name):
        after, before = change.after or {}, change.before or {}
        if uid_of(after) == uid_of(pod) and (
            not before or (is_true(after, "Ready") and not is_true(before, "Ready"))
        ):
            since_s = records.seconds(change.at_ns)
        if change.after is pod:
            break
    events: list[RecordedEvent] = []
    for event in records.events("Pod", namespace, name):
        if event.at_s > until_s:
            break
        if event.reason in {"Pulling", "Pulled", "Started"}:
            events = [earlier for earlier in events if earlier.reason not in _PREPARING]
        if event.at_s >= since_s:
            events.append(event)
    return events


def _backs_off(status: Object, events: list[RecordedEvent]) -> bool:
    """Return whether a container waits for its restart; its status says so only after a while."""
    ended = field(status, "state", "terminated")
    if not ended or not status.get("restartCount"):
        return bool(field(status, "state", "waiting", "reason") == "CrashLoopBackOff")
    text = f"Back-off restarting failed container {status['name']} "
    has_completed = status.get("ready")  # an init container
    return not has_completed and any(event.message.startswith(text) for event in events)


def _without_node(records: Records, pod: Object) -> tuple[str, str]:
    """Return why a pod has no node, from its condition and the events of its claims."""
    scheduled = get_condition(pod, "PodScheduled")
    if scheduled is None:
        return "no scheduler has looked at it yet", ""
    message = str(scheduled.get("message") or scheduled.get("reason") or "")
    if "claim" in message.lower() and (claims := claim_problems(records, pod)):
        return claims[0]
    return short(message), remedy_for(message)


def not_created(records: Records, namespace: str, name: str) -> str:
    """Return why pods of a workload were not created; empty if it is unknown."""
    for kind in ("ReplicaSet", "StatefulSet", "DaemonSet", "Job"):
        for owner_namespace, owner in records.names(f"{kind.lower()}s"):
            if owner_namespace != namespace or not (owner == name or owner.startswith(f"{name}-")):
                continue
            events = [
                event
                for event in records.events(kind, namespace, owner)
                if event.reason in {"FailedCreate", "SuccessfulCreate"}
            ]
            if events and events[-1].reason == "FailedCreate":
                message = events[-1].message.removeprefix("(combined from similar events): ")
                return f"{kind} {owner} could not create a pod: {message}"
    return ""


def termination(records: Records, status: Object) -> str:
    """Return the last termination of a container as text; empty if there was none."""
    ended = field(status, "state", "terminated") or field(status, "lastState", "terminated")
    if not ended:
        return ""
    reason, code = ended.get("reason") or "Error", ended.get("exitCode", 0)
    message = f": {records.redactor.mask(ended['message'])}" if ended.get("message") else ""
    return f"container {status['name']} ended with {reason}, exit code {code}{message}"
