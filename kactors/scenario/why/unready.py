"""Explains why a pod is not ready, from what its kubelet and the controllers have noted."""

import re
from fnmatch import fnmatchcase
from math import inf
from typing import Final

import attrs

from kactors.api.meta import (
    get_condition,
    is_being_deleted,
    is_true,
    name_of,
    namespace_of,
    uid_of,
)
from kactors.api.objects import Object, field
from kactors.api.pods import all_containers, is_terminal
from kactors.scenario.manifest_files import leaves_of
from kactors.scenario.places import Keys
from kactors.scenario.why.containers import (
    FIX_PROGRAM,
    container_end,
    ended_attempt,
    last_end,
    probe_failure,
    termination,
)
from kactors.scenario.why.explanation import Cause
from kactors.scenario.why.lives import kubelet_end, life_of, pod_deletion
from kactors.scenario.why.nodes import (
    control_plane_outage,
    effect_of,
    full_disk,
    lost_node,
    not_ready,
)
from kactors.scenario.why.objects import absence, workload_of, write
from kactors.scenario.why.records import RecordedEvent, Records, container_statuses
from kactors.scenario.why.scheduling import claims_of, without_node
from kactors.scenario.why.settings import behaviour, by_field, container_path

#: The reasons of Events about problems that keep all containers of a pod from starting.
_PREPARING: Final = ("FailedMount", "FailedAttachVolume", "FailedCreatePodSandBox")
#: The reasons of Events that explain why a scheduled pod does not start.
_STARTING: Final = (*_PREPARING, "Failed", "ErrImageNeverPull", "InspectFailed", "FailedSync")
#: The reasons for which a container without a problem waits.
_ORDINARY_WAITS: Final = frozenset({None, "PodInitializing", "ContainerCreating"})
_REPEATED: Final = ("ErrImagePull", "ImagePullBackOff", "InvalidImageName", "ErrImageNeverPull")
#: The messages about a missing ConfigMap or Secret, and about a missing key in one.
_NO_OBJECT: Final = re.compile(r'(configmap|secret) "(.+?)" not found', re.IGNORECASE)
_NO_KEY: Final = re.compile(r"find key (\S+) in \w+ \S+/(\S+)|(\S+) has no key (\S+)")
#: A probe that begins later than this is proposed for a change.
_LONG_DELAY_S: Final = 10


def phase_text(pod: Object) -> str:
    """Return the state of a pod that is not ready, such as ``is pending``."""
    phase = field(pod, "status", "phase", default="Pending")
    return "is running and not ready" if phase == "Running" else f"is {phase.lower()}"


def states_of(records: Records, pod: Object, at_s: float = inf) -> list[Cause]:
    """Return the state of an unready pod at a time, once for each of its causes."""
    at_s, name = min(at_s, records.now_s), name_of(pod)
    state = "is being deleted" if is_being_deleted(pod) else phase_text(pod)
    if trouble := trouble_around(records, pod, at_s):
        text = f"pod {name} {state} on node {pod['spec']['nodeName']}"
        return [Cause(None, text, "node", trouble)]
    if is_being_deleted(pod):
        return [_slow_end(records, pod, Cause(None, f"pod {name} {state}", "etcd"), at_s)]
    reasons = _reasons(records, pod, at_s)
    return [attrs.evolve(one, text=f"pod {name} {state}: {one.text}") for one in reasons]


def reason_of(records: Records, pod: Object, at_s: float = inf) -> str:
    """Return why a pod is not ready at a time, by default now, in the words of Kubernetes."""
    if is_being_deleted(pod):
        return "it is being deleted"
    return _reasons(records, pod, min(at_s, records.now_s))[0].text


def problem_of(records: Records, pod: Object) -> str:
    """Return the trouble of a pod's node, or else `reason_of`."""
    trouble = trouble_around(records, pod, records.now_s)
    return reason_of(records, pod) if trouble is None else trouble.text


def trouble_around(records: Records, pod: Object, at_s: float) -> Cause | None:
    """Return the problem of a pod's node, or of the masters unless the pod has its own."""
    node = field(pod, "spec", "nodeName", default="")
    if not node:
        return None
    if lost := lost_node(records, node, at_s):
        return lost
    return None if _own_problem(records, pod, at_s) else control_plane_outage(records, at_s)


def _reasons(records: Records, pod: Object, at_s: float) -> list[Cause]:
    if not field(pod, "spec", "nodeName", default=""):
        return without_node(records, pod, at_s)
    return [_own_problem(records, pod, at_s) or _reason_in_status(records, pod, at_s)]


def _own_problem(records: Records, pod: Object, at_s: float) -> Cause | None:
    """Return the problem that the kubelet has reported of a pod."""
    events = _current_events(records, pod, at_s)
    ends = [("Evicted", event.message) for event in events if event.reason == "Evicted"]
    if field(pod, "status", "phase") == "Failed" and (message := field(pod, "status", "message")):
        ends.append((field(pod, "status", "reason", default="Failed"), message))
    if ends:  # after an eviction, the phase follows later
        text = f"{ends[-1][0]}: {ends[-1][1].rstrip('. ')}"
        return kubelet_end(records, pod, Cause(None, text, "status of the pod"), at_s)
    if is_true(pod, "ContainersReady"):
        return None
    statuses, inits = container_statuses(pod), field(pod, "status", "initContainerStatuses") or ()
    for status in statuses:
        ended, again = termination(records, status), _backs_off(status, events)
        blocks = status in inits and not status.get("ready") and last_end(status).get("exitCode")
        if ended and (again or blocks):
            end = _end_of(records, pod, status)
            return _instead_of(end, f"CrashLoopBackOff: {ended}" if again else ended)
    running = ["running" in (status.get("state") or {}) for status in statuses[len(inits) :]]
    if running and all(running):
        # All containers have started, and only these probes decide whether they are ready.
        events = [event for event in events if event.message.startswith(("Readiness", "Startup"))]
    attaching = [event for event in events if event.reason.endswith("AttachVolume")]
    if attaching and attaching[-1].reason == "FailedAttachVolume":
        events = attaching[-1:]  # the kubelet's FailedMount only says that it is still waiting
    for event in reversed(events):
        if event.reason == "Unhealthy":
            return _failed_probe(records, pod, event)
        # What the kubelet repeats after that says less: "Error: ImagePullBackOff".
        if event.reason in _STARTING and not event.message.endswith(_REPEATED):
            cause = Cause(None, f"{event.reason}: {event.message}", f"event {event.reason}")
            return _failed_start(records, pod, cause, at_s)
    if events and events[-1].reason == "Pulling":
        name = _container_in(pod, events[-1].message)
        slow = behaviour(records, pod, name, "pull-seconds", at_s)
        return Cause(None, events[-1].message, "event Pulling", slow)
    return None


def _end_of(records: Records, pod: Object, status: Object) -> Cause:
    return container_end(records, life_of(records, pod), status["name"], ended_attempt(status))


def _instead_of(end: Cause, text: str) -> Cause:
    """Return a state that follows from the end of a container, without saying the same twice."""
    if end.source == "status of the pod":
        return attrs.evolve(end, at_s=None, text=text)
    return Cause(None, text, "status of the pod", end)


def _failed_probe(records: Records, pod: Object, event: RecordedEvent) -> Cause:
    """Return a failed probe, with the end of the container if that is starting again."""
    probe = f"{event.message.split()[0].lower()}Probe"
    probed = [container["name"] for container in all_containers(pod) if probe in container]
    unready = [
        one for one in container_statuses(pod) if one["name"] in probed and not one.get("ready")
    ]
    name = unready[0]["name"] if unready else next(iter(probed), "")
    failure = attrs.evolve(probe_failure(records, pod, name, event), at_s=None)
    is_starting = "connection refused" in event.message
    if unready and is_starting and last_end(unready[0]):
        return Cause(None, failure.text, failure.source, _end_of(records, pod, unready[0]))
    return failure


def _container_in(pod: Object, message: str) -> str:
    """Return the container whose image or name is in a message; by default the first one."""
    containers = all_containers(pod)
    named = (
        container
        for container in containers
        if f'"{container.get("image")}"' in message or f"container: {container['name']})" in message
    )
    return str(next(named, pod["spec"]["containers"][0])["name"])


def _failed_start(records: Records, pod: Object, cause: Cause, at_s: float) -> Cause:
    """Return why a kubelet cannot start a container, with the field or the fault behind that."""
    message, node = cause.text, pod["spec"]["nodeName"]
    name = _container_in(pod, message)
    container = container_path(pod, name)
    if match := _NO_OBJECT.search(message):
        key = (f"{match[1].lower()}s", namespace_of(pod), match[2])
        cause = attrs.evolve(cause, cause=absence(records, key, at_s))
        advice = "" if cause.cause else f"create {match[2]}, or name another one"
        return by_field(records, cause, pod, _reference(pod, match[2]), at_s, advice)
    if match := _NO_KEY.search(message):
        wanted, holder = match[1] or match[4], match[2] or match[3]
        cause = attrs.evolve(cause, cause=_removal_of_key(records, pod, holder, wanted, at_s))
        advice = "" if cause.cause else f"add this key to {holder}, or name another one"
        return by_field(records, cause, pod, _reference(pod, wanted, "key"), at_s, advice)
    if "no space left" in message:
        return attrs.evolve(cause, cause=full_disk(records, node, at_s))
    if "pull policy of Never" in message:
        path, advice = (*container, "imagePullPolicy"), "let the kubelet pull the image"
    elif "runAsNonRoot" in message or "runAsUser" in message:
        own = "securityContext" in pod["spec"][container[1]][container[2]]
        path = (*(container if own else ("spec",)), "securityContext")
        advice = "give a runAsUser other than 0"
    elif "image" in message.lower() and not message.startswith(_PREPARING):
        if "not found" not in message and (
            flaky := behaviour(records, pod, name, "pull-failure", at_s)
        ):
            return attrs.evolve(cause, cause=flaky)
        path, advice = (*container, "image"), "correct its name or tag, or push the image"
    elif "Multi-Attach" in message:
        return _taken_volume(records, pod, cause, at_s)
    else:
        return attrs.evolve(cause, cause=_volume_fault(records, pod, "VolumeLost", at_s))
    return by_field(records, cause, pod, path, at_s, advice)


def _reference(pod: Object, value: str, key: str = "") -> Keys:
    """Return the path of the field in which a pod names a ConfigMap or a Secret, or a key."""
    for path, member in leaves_of(pod["spec"], ("spec",)):
        is_reference = (
            path[-1] == key if key else bool(re.search("Ref|onfigMap|secret", str(path[-2])))
        )
        if member == value and is_reference:
            return path
    return ("spec",)


def _removal_of_key(
    records: Records, pod: Object, holder: str, key: str, at_s: float
) -> Cause | None:
    for resource in ("configmaps", "secrets"):
        for change in records.past(resource, namespace_of(pod), holder, at_s):
            if change.after and key in field(change.before or {}, "data", default=()):
                return write(records, change)
    return None


def _taken_volume(records: Records, pod: Object, cause: Cause, at_s: float) -> Cause:
    """Return why another node keeps a ReadWriteOnce volume of a pod."""
    claims = {name for _, name in claims_of(pod)}
    for other in records.objects("pods", namespace_of(pod), at_s):
        node = field(other, "spec", "nodeName", default="")
        if node not in {"", pod["spec"]["nodeName"]} and claims & {
            name for _, name in claims_of(other)
        }:
            if lost := lost_node(records, node, at_s):
                return attrs.evolve(cause, cause=lost)
            if is_being_deleted(other):
                return attrs.evolve(cause, cause=states_of(records, other, at_s)[0])
    workload = workload_of(records, pod, at_s)
    if field(workload, "spec", "replicas", default=1) > 1:
        path, advice = ("spec", "replicas"), "run one replica, or use a ReadWriteMany volume"
    else:
        path, advice = ("spec", "strategy"), "use Recreate, or a ReadWriteMany volume"
    return by_field(records, cause, workload, path, at_s, advice) if workload is not pod else cause


def _volume_fault(records: Records, pod: Object, kind: str, at_s: float) -> Cause | None:
    claims = [f"{namespace_of(pod)}/{name}" for _, name in claims_of(pod)]
    return effect_of(
        records,
        (at_s, at_s),
        lambda period: (
            period.fault.kind == kind
            and any(fnmatchcase(claim, getattr(period.fault, "claim", "")) for claim in claims)
        ),
        "its volume has failed",
    )


def _slow_end(records: Records, pod: Object, state: Cause, at_s: float) -> Cause:
    """Return that a pod is being deleted, with what delays that."""
    path: Keys
    if pod["metadata"].get("finalizers") and is_terminal(pod):
        path, advice = ("metadata", "finalizers"), "remove it, or run its controller"
        return by_field(records, state, pod, path, at_s, advice)
    if stuck := _volume_fault(records, pod, "VolumeStuck", at_s):
        return attrs.evolve(state, cause=stuck)
    grace_s = pod["metadata"].get("deletionGracePeriodSeconds", 0)
    for container in pod["spec"]["containers"]:
        if field(container, "lifecycle", "preStop", "sleep", "seconds", default=0) > _LONG_DELAY_S:
            path = (*container_path(pod, container["name"]), "lifecycle", "preStop")
            return by_field(records, state, pod, path, at_s, "shorten it")
        keys = ("stop-seconds", "hang-seconds")
        slow = (behaviour(records, pod, container["name"], key, at_s) for key in keys)
        if cause := next(filter(None, slow), None):
            text = f"{state.text}, and may take {grace_s} s to stop"
            path, advice = (
                ("spec", "terminationGracePeriodSeconds"),
                "shorten it, or stop on SIGTERM",
            )
            return by_field(
                records, Cause(None, text, state.source, cause), pod, path, at_s, advice
            )
    life = life_of(records, pod)
    return attrs.evolve(state, cause=pod_deletion(records, life, life.mark)) if life.mark else state


def _reason_in_status(records: Records, pod: Object, at_s: float) -> Cause:
    """Return why a pod is not ready according to its conditions; without a text if it is ready."""
    ready, phase = get_condition(pod, "Ready") or {}, field(pod, "status", "phase") or "Pending"
    source = "condition Ready"
    if ready.get("status") == "True":
        return Cause(None, "", source)
    if is_terminal(pod):
        return Cause(None, "its containers have ended", source)
    if ready.get("message") or phase == "Pending":
        cause = Cause(
            None, ready.get("message") or "its kubelet has not reported on it yet", source
        )
        if "readiness gate" in cause.text:
            advice = "run the controller that sets this condition, or remove the gate"
            return by_field(records, cause, pod, ("spec", "readinessGates"), at_s, advice)
        return _slow_start(records, pod, cause, at_s)
    if marking := _marking_with_node(records, pod):
        return Cause(None, "it was marked so with its node", source, marking)
    return Cause(None, "its status gives no reason", source)


def _slow_start(records: Records, pod: Object, cause: Cause, at_s: float) -> Cause:
    """Return that a container is not ready although nothing has failed, with what it waits for."""
    specs = {container["name"]: container for container in all_containers(pod)}
    for status in container_statuses(pod):
        name, state = status["name"], status.get("state") or {}
        if status.get("ready"):
            continue
        if "running" not in state:
            return (
                _instead_of(_end_of(records, pod, status), cause.text)
                if last_end(status)
                else cause
            )
        path = container_path(pod, name)
        for probe in ("startupProbe", "readinessProbe"):
            if (
                delay_s := field(specs[name], probe, "initialDelaySeconds", default=0)
            ) > _LONG_DELAY_S:
                wait = Cause(
                    None, f"the {probe} of container {name} begins after {delay_s} s", "field"
                )
                delay = (*path, probe, "initialDelaySeconds")
                return attrs.evolve(
                    cause, cause=by_field(records, wait, pod, delay, at_s, "shorten it")
                )
        if path[1] == "initContainers" and specs[name].get("restartPolicy") != "Always":
            return attrs.evolve(
                cause, cause=behaviour(records, pod, name, "run-seconds", at_s, FIX_PROGRAM)
            )
        if last_end(status):
            return attrs.evolve(cause, cause=_end_of(records, pod, status))
    return cause


def _marking_with_node(records: Records, pod: Object) -> Cause | None:
    """Return why the node lifecycle controller has marked a pod as not ready, if it has.

    That controller changes only the condition ``Ready``, and leaves no message.
    """
    node, marked_s = field(pod, "spec", "nodeName"), -inf
    for change in records.history("pods", namespace_of(pod), name_of(pod)):
        if is_true(change.before or {}, "Ready"):
            marked_s = records.seconds(change.at_ns)
        if change.after is pod:
            break
    return not_ready(records, node, marked_s) if is_true(pod, "ContainersReady") else None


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
