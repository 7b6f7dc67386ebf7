"""Explains why pods were evicted, deleted or restarted, have failed, or do not run."""

import re
from collections.abc import Iterator, Mapping, Sequence
from difflib import get_close_matches
from itertools import chain, islice
from math import inf
from typing import Any, Final

import attrs

from kactors import classes
from kactors.api.meta import get_condition, is_true, name_of, namespace_of, uid_of
from kactors.api.objects import Object, field
from kactors.cluster.pod_killer import container_name
from kactors.cluster.pod_query import PodQuery
from kactors.controllers.pod_garbage_collector import OUT_OF_SERVICE
from kactors.faults.fault import Fault
from kactors.faults.services import KillContainers, KillProcess, OutOfMemory
from kactors.node.pods.container_status import LOST
from kactors.scenario.errors import NoSuchPod
from kactors.scenario.runner.ground_truth import Change
from kactors.scenario.runner.logs import LogLine, LogTail
from kactors.scenario.why.nodes import down_or_cut_off, host_down, taints, taints_of
from kactors.scenario.why.objects import (
    Cause,
    at_text,
    author_text,
    beginning,
    deletion,
    ended,
    marks,
)
from kactors.scenario.why.records import RecordedEvent, Records, container_statuses
from kactors.scenario.why.unready import (
    not_created,
    phase_text,
    reason_of,
    remedy_for,
    termination,
    trouble_around,
)

_RESTARTS_TOLD: Final = 3
#: The exit code after SIGKILL.
_KILLED: Final = 137
_NODE_REMEDY: Final = (
    "start node {node} again; if it is permanently lost, delete its Node, or give it the taint "
    f"{OUT_OF_SERVICE}:NoExecute"
)


@classes.frozen
class Explanation:
    """The state of a pod, with the chain of causes.

    Attributes:
        pod: the name, with the namespace unless that is ``default``.
        text: the state of the pod, as a sentence without a full stop.
        causes: the causes in order, from the root cause, such as a fault, to the end of the pod.
        remedy: a recommended action; empty if none is necessary or known.
        known: False if there was no such pod: the text then says so.
        fine: whether the pod is ready or has completed, so that there is nothing to explain.
        logs: the last lines of the pod's containers, if they were asked for.
    """

    pod: str
    text: str
    causes: tuple[Cause, ...] = ()
    remedy: str = ""
    known: bool = True
    fine: bool = False
    logs: tuple[LogTail, ...] = ()

    def lines(self) -> Iterator[str]:
        """Yield lines for a terminal."""
        yield self.text
        for cause in self.causes:
            at = "         " if cause.at_s is None else f"{cause.at_s:7.1f} s"
            yield f"  {at}  {cause.text}"
        if self.remedy:
            yield f"  To do: {self.remedy}"
        yield from (f"  {line}" for tail in self.logs for line in tail.text_lines())

    def as_json(self) -> dict[str, Any]:
        """Return the JSON object of one explanation; see the manual."""
        return attrs.asdict(self)


def explanation_of(document: Mapping[str, Any]) -> Explanation:
    """Return the explanation from a JSON object."""
    causes = tuple(Cause(**cause) for cause in document["causes"])
    logs = tuple(
        LogTail(tail["source"], tuple(LogLine(**line) for line in tail["lines"]))
        for tail in document.get("logs", ())
    )
    return Explanation(**{**document, "causes": causes, "logs": logs})


@classes.frozen
class _PodHistory:
    """The history of one pod, distinguished from later pods with the same name."""

    changes: tuple[Change, ...]

    @property
    def last(self) -> Object:
        """The last known state of the pod."""
        end = self.changes[-1]
        return end.after or end.before or {}

    @property
    def called(self) -> str:
        """The pod's name, with its namespace unless that is the default."""
        namespace, name = namespace_of(self.last), name_of(self.last)
        return name if namespace in {"", "default"} else f"{namespace}/{name}"

    @property
    def node(self) -> str:
        return str(field(self.last, "spec", "nodeName", default=""))

    @property
    def mark(self) -> Change | None:
        """The change that marked the pod for deletion, or deleted it."""
        return next((change for change in self.changes if marks(change)), None)

    def events(self, records: Records) -> list[RecordedEvent]:
        """Return the Events of the pod's name since it was created."""
        events = records.events("Pod", namespace_of(self.last), name_of(self.last))
        return [event for event in events if event.at_s >= records.seconds(self.changes[0].at_ns)]


def _incarnations_of(records: Records, namespace: str, name: str) -> list[_PodHistory]:
    by_uid: dict[str, list[Change]] = {}
    for change in records.history("pods", namespace, name):
        by_uid.setdefault(uid_of(change.after or change.before or {}), []).append(change)
    return [_PodHistory(tuple(changes)) for changes in by_uid.values()]


def explain(records: Records, name: str, namespace: str = "default") -> list[Explanation]:
    """Explain what happened to each pod with a name, the latest pod last.

    Args:
        name: the name of a pod, or a common prefix, such as ``web`` or ``shop/web``.
        namespace: the namespace, if the name contains none.

    Raises:
        NoSuchPod: the run had no such pod; the message contains similar names, or the reason.
    """
    namespace, _, name = f"{namespace}/{name}".rpartition("/")
    namespace = namespace.rpartition("/")[2] or "default"
    known = sorted(pod for place, pod in records.names("pods") if place == namespace)
    chosen = [name] if name in known else [pod for pod in known if pod.startswith(f"{name}-")]
    if not chosen:
        raise NoSuchPod(_missing_pod_text(records, namespace, name, known))
    explanations = [
        explanation
        for pod in chosen
        for life in _incarnations_of(records, namespace, pod)
        for explanation in _explained(records, life)
    ]
    missing = "" if chosen == [name] else not_created(records, namespace, name)
    return [*explanations, *([Explanation(name, missing)] if missing else [])]


def deletion_text(records: Records, mark: Change) -> str:
    """Return when and why a pod was deleted, given the change that began its deletion."""
    lives = _incarnations_of(records, mark.namespace, mark.name)
    return _deleted(records, next(life for life in lives if life.mark is mark), mark).text


def troubled(records: Records, most: int) -> list[Explanation]:
    """Explain the pods that ended, restarted or became unready since time 0.

    Args:
        most: the maximum number of explanations.
    """
    lives = (life for key in records.names("pods") for life in _incarnations_of(records, *key))
    recent = (life for life in lives if records.seconds(life.changes[-1].at_ns) > 0)
    explanations = (_explained(records, life) for life in recent if not _is_well(life))
    return list(islice((why for why in chain.from_iterable(explanations) if not why.fine), most))


def _is_well(life: _PodHistory) -> bool:
    """Return whether a pod is ready or complete, and was never restarted."""
    return (
        life.mark is None
        and not is_true(life.last, "DisruptionTarget")
        and not any(status.get("restartCount") for status in container_statuses(life.last))
        and (is_true(life.last, "Ready") or field(life.last, "status", "phase") == "Succeeded")
    )


def _missing_pod_text(records: Records, namespace: str, name: str, known: Sequence[str]) -> str:
    text = f"there was no pod {name!r} in namespace {namespace!r}"
    if reason := not_created(records, namespace, name):
        return f"{text}: {reason}"
    near = get_close_matches(name, known, n=3) or known[:5]
    return f"{text}: " + (f"there were {', '.join(near)}" if near else "there were none at all")


def _explained(records: Records, life: _PodHistory) -> Iterator[Explanation]:
    """Yield explanations of a pod's restarts, and of its end or present state."""
    yield from _restarts(records, life)
    pod, mark = life.last, life.mark
    status: Object = pod.get("status") or {}
    if status.get("phase") == "Failed" and (status.get("reason") or mark is None):
        yield _failed(records, life)
    elif mark is not None:
        yield _deleted(records, life, mark)
    elif status.get("phase") == "Succeeded":
        why = next((e.message for e in life.events(records) if e.reason == "Evicted"), "")
        why = (get_condition(pod, "DisruptionTarget") or {}).get("message", why).strip()
        text = f"exited with code 0 when it was stopped: {why}" if why else "has completed"
        yield Explanation(life.called, f"pod {life.called} {text}", fine=not why)
    elif status.get("phase") != "Running" or not is_true(pod, "Ready"):
        reason, remedy = reason_of(records, pod)
        text = f"pod {life.called} {phase_text(pod)}"
        if trouble := trouble_around(records, pod, records.now_s):
            text, reason, remedy = f"{text} on node {life.node}", trouble[-1].text, ""
        yield Explanation(life.called, f"{text}: {reason}" if reason else text, (*trouble,), remedy)
    else:
        text = f"pod {life.called} is ready on {life.node}"
        if trouble := down_or_cut_off(records, life.node, records.now_s):
            ago_s = records.now_s - (trouble[-1].at_s or 0)
            text += f" by its last status, but {trouble[-1].text} (for {ago_s:.0f} s so far)"
        yield Explanation(life.called, text, tuple(trouble), fine=True)


# -- ends ----------------------------------------------------------------------------------------


def _deleted(records: Records, life: _PodHistory, mark: Change) -> Explanation:
    """Explain a deletion by the condition ``DisruptionTarget``, or by its author."""
    pod, node = mark.after or mark.before or {}, life.node
    at_s, author = records.seconds(mark.at_ns), author_text(records.author(mark))
    condition = get_condition(pod, "DisruptionTarget") or {}
    reason = condition.get("reason") if condition.get("status") == "True" else ""
    verb, because = "deleted", ""
    match reason:
        case "DeletionByTaintManager":
            causes = taints(records, node, pod, at_s)
            verb, because = "evicted", f", as it does not tolerate the taints of node {node}"
        case "PreemptionByScheduler":
            causes = _preemptor(records, life, at_s)
            verb, because = "preempted", f" on node {node}"
        case "EvictionByEvictionAPI":
            causes = _cordon_causes(records, node, at_s)
            verb, because = "evicted", f" from node {node} by {author}"
        case "DeletionByPodGC":
            removal = ended(records, ("nodes", "", node), at_s)
            causes = deletion(records, removal) if removal else []
            because = f", as its node {node} was gone"
        case _:
            causes = deletion(records, mark)
            because = f" by {author}" if records.author(mark) else ""
    if reason:
        sentence = f"{author} {verb} pod {life.called} ({condition.get('message')})"
        causes = [*causes, Cause(at_s, sentence, f"condition {reason}")]
    text = f"pod {life.called} was {verb} {at_text(at_s)}{because}"
    root = f": {causes[0].text}" if len(causes) > 1 else ""
    remedy = ""
    if life.changes[-1].after is not None and down_or_cut_off(records, node, records.now_s):
        present = records.state("nodes", "", node, inf)
        if not present or OUT_OF_SERVICE in (taint["key"] for taint in taints_of(present)):
            root += "; it stays until the pod garbage collector finds its node NotReady or gone"
        else:
            remedy = _NODE_REMEDY.format(node=node)
            root += "; it stays until its kubelet has confirmed its termination"
    return Explanation(life.called, text + root, tuple(causes), remedy)


def _preemptor(records: Records, life: _PodHistory, at_s: float) -> list[Cause]:
    """Return the pod for which the scheduler preempted this one."""
    for event in life.events(records):
        uid = event.message.removeprefix("Preempted by pod ").partition(" ")[0]
        if event.reason == "Preempted" and (other := records.pod(uid)):
            high, low = (field(pod, "spec", "priority", default=0) for pod in (other, life.last))
            text = (
                f"pod {name_of(other)} of priority {high} needed the resources of pod "
                f"{name_of(life.last)}, which has priority {low}"
            )
            return [Cause(at_s, text, "event Preempted")]
    return []


def _cordon_causes(records: Records, node: str, at_s: float) -> list[Cause]:
    """Return who cordoned a node, if it was cordoned at a time."""
    for change in records.past("nodes", "", node, at_s):
        if not field(change.after or {}, "spec", "unschedulable"):
            break
        if not field(change.before or {}, "spec", "unschedulable"):
            text = f"{author_text(records.author(change))} cordoned node {node}"
            return [Cause(records.seconds(change.at_ns), text, "audit")]
    return []


def _failed(records: Records, life: _PodHistory) -> Explanation:
    """Explain a pod that was rejected or terminated by its kubelet, or whose containers failed."""
    pod, node = life.last, life.node
    status: Object = pod["status"]
    reason, message = status.get("reason") or "", (status.get("message") or "").strip()
    change = next(
        change
        for change in life.changes
        if field(change.after or pod, "status", "phase") == "Failed"
    )
    at_s = records.seconds(change.at_ns)
    verbs = {
        "Evicted": "was evicted by", "NodeShutdown": "was ended by the shutdown of",
        "Terminated": "was ended by the shutdown of", "Preempting": "was preempted by",
        "DeadlineExceeded": "ran longer than its activeDeadlineSeconds, says",
    }  # fmt: skip
    if reason:
        text = f"pod {life.called} {verbs.get(reason, 'was refused by')} the kubelet of {node}"
        cause = Cause(at_s, f"{reason}: {message}", "status of the pod")
        return Explanation(life.called, f"{text}: {message}", (cause,), remedy_for(message))
    endings = (
        (get_condition(pod, "DisruptionTarget") or {}).get("message")
        or "; ".join(filter(None, (termination(records, one) for one in container_statuses(pod))))
        or "its status gives no reason"
    )
    return Explanation(life.called, f"pod {life.called} failed {at_text(at_s)}: {endings}")


# -- restarts --------------------------------------------------------------------------------------


def _restarts(records: Records, life: _PodHistory) -> Iterator[Explanation]:
    """Yield explanations of the latest container restarts."""
    explanations: list[Explanation] = []
    # The number of restarts of each container so far, and the time of the last one.
    latest: dict[str, tuple[int, float]] = {}
    for change in life.changes:
        for status in container_statuses(change.after or {}):
            count, since_s = latest.get(status["name"], (0, records.seconds(life.changes[0].at_ns)))
            if status.get("restartCount", 0) > count:
                at_s = records.seconds(change.at_ns)
                explanations.append(_restarted(records, life, status, since_s, at_s))
                latest[status["name"]] = status["restartCount"], at_s
    yield from explanations[-_RESTARTS_TOLD:]


def _restarted(
    records: Records, life: _PodHistory, status: Object, since_s: float, at_s: float
) -> Explanation:
    """Explain a restart by events since ``since_s``, the previous one or the pod's creation."""
    node, name = life.node, status["name"]
    text = f"container {name} of pod {life.called} was restarted {at_text(at_s)}"
    # A container that was lost with its host has no exit code of its own.
    was_lost = field(status, "lastState", "terminated", "reason") in {None, "Unknown", LOST}
    if was_lost and (reboot := host_down(records, node, since_s, at_s, pauses=False)):
        return Explanation(life.called, f"{text}, as host {node} had been down", tuple(reboot))
    failure: list[Cause] = []
    for event in life.events(records):
        cause = Cause(event.at_s, f"{event.reason}: {event.message}", f"event {event.reason}")
        if not since_s <= event.at_s <= at_s:
            continue
        why_killed = event.message.partition(f" {name} ")[2] if event.reason == "Killing" else ""
        if event.message.startswith(("Liveness", "Startup")):
            failure = [cause]  # which restarts nothing until there are enough of them
        elif why_killed.startswith("failed"):
            return Explanation(life.called, f"{text}, as its probe had failed", (*failure, cause))
        elif why_killed.startswith("definition changed"):
            return Explanation(life.called, f"{text}, as its image was changed", (cause,))
    faults = records.faults_between(since_s, at_s)
    if kills := [beginning(period) for period in faults if _kills(period.fault, life.last, status)]:
        return Explanation(life.called, f"{text}, as it was killed", tuple(kills))
    return Explanation(
        life.called, f"{text}: {termination(records, status) or 'its status gives no reason'}"
    )


def _kills(fault: Fault, pod: Object, status: Object) -> bool:
    """Return whether a fault fits a container and its end; a query may select only some pods."""
    if not isinstance(fault, KillContainers | KillProcess | OutOfMemory):
        return False
    end = field(status, "lastState", "terminated", default={})
    is_oom = end.get("reason") == "OOMKilled"
    return (
        is_oom == isinstance(fault, OutOfMemory)
        and (isinstance(fault, KillProcess) or end.get("exitCode", _KILLED) == _KILLED)
        and container_name(pod, fault.container) in {"", status["name"]}
        and PodQuery.parse(fault.pods).matches(pod)
    )


def pods_named(records: Records, text: str) -> list[tuple[str, str]]:
    """Return the namespace and name of each pod that a text may mean."""
    known: dict[str, list[tuple[str, str]]] = {}
    for key in records.names("pods"):
        known.setdefault(key[1], []).append(key)
    pods: list[tuple[str, str]] = []
    for namespace, name in re.findall(r"(?:([\w-]+)/)?([\w.-]*\w)(?![\w.-]*/)", text):
        keys = known.get(name, [])
        pods += [(namespace, name)] if (namespace, name) in keys else keys
    return list(dict.fromkeys(pods))
