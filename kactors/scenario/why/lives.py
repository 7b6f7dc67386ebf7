"""The life of a pod, and the causes of its deletion or its failure."""

import re
from collections.abc import Iterator
from math import inf
from typing import Final

from kactors.api.meta import get_condition, is_true, name_of, namespace_of, uid_of
from kactors.api.objects import Object, field
from kactors.interpreter import classes
from kactors.scenario.places import Keys
from kactors.scenario.runner.ground_truth import Change
from kactors.scenario.why.explanation import Cause
from kactors.scenario.why.nodes import evicting_taint, full_disk, host_down
from kactors.scenario.why.objects import absence, author_text, deletion, marks
from kactors.scenario.why.records import RecordedEvent, Records
from kactors.scenario.why.settings import behaviour, by_field, container_path

#: Fragments of the messages with which a kubelet ends or refuses a pod, each with the field
#: of the pod or of its container that decides that, and how to change it.
_KUBELET_ENDS: Final[tuple[tuple[str, Keys, str], ...]] = (
    ("local ephemeral storage", ("resources", "limits"), "raise the limit, or write less"),
    ("local storage usage", ("resources", "limits"), "raise the limit, or write less"),
    ("EmptyDir volume", ("spec", "volumes"), "raise the sizeLimit, or write less"),
    ("low on resource", ("resources", "requests"), "request what the pod uses"),
    ("have enough resource", ("resources", "requests"), "request what the node has"),
    ("specified deadline", ("spec", "activeDeadlineSeconds"), "give the pod more time"),
    ("Predicate Node", ("spec", "nodeName"), "name a node that takes the pod"),
)


@classes.frozen
class PodLife:
    """The changes of one pod until a time, without those of other pods with the same name."""

    changes: tuple[Change, ...]

    @property
    def last(self) -> Object:
        """The last known state of the pod."""
        end = self.changes[-1]
        return end.after or end.before or {}

    @property
    def exists(self) -> bool:
        """True while the pod is still stored."""
        return self.changes[-1].after is not None

    @property
    def called(self) -> str:
        """The pod's name, with its namespace unless that is the default."""
        namespace, name = namespace_of(self.last), name_of(self.last)
        return name if namespace in {"", "default"} else f"{namespace}/{name}"

    @property
    def node(self) -> str:
        """The pod's node; empty if it has none."""
        return str(field(self.last, "spec", "nodeName", default=""))

    @property
    def mark(self) -> Change | None:
        """The change that marked the pod for deletion, or deleted it."""
        return next((change for change in self.changes if marks(change)), None)

    @property
    def has_failed(self) -> bool:
        """True if the pod has failed for another reason than its deletion."""
        status: Object = self.last.get("status") or {}
        failed = (
            one for one in self.changes if field(one.after or {}, "status", "phase") == "Failed"
        )
        if (first := next(failed, None)) is None:
            return False
        if self.mark is None or status.get("reason"):
            return True
        return first.at_ns < self.mark.at_ns and not disruption_of(self.last)

    @property
    def last_ready_ns(self) -> int:
        """The beginning of the latest period of readiness that has ended; 0 if none has."""
        since_ns = ended_ns = 0
        for change in self.changes:
            was, now = (is_true(pod or {}, "Ready") for pod in (change.before, change.after))
            if now and not was:
                since_ns = change.at_ns
            elif was and not now:
                ended_ns = since_ns
        return ended_ns

    def events(self, records: Records) -> list[RecordedEvent]:
        """Return the Events of the pod's name since it was created."""
        events = records.events("Pod", namespace_of(self.last), name_of(self.last))
        return [event for event in events if event.at_s >= records.seconds(self.changes[0].at_ns)]


def lives_of(records: Records, namespace: str, name: str, at_s: float = inf) -> list[PodLife]:
    """Return the pods that have had a name until a time, the latest last."""
    by_uid: dict[str, list[Change]] = {}
    for change in reversed([*records.past("pods", namespace, name, at_s)]):
        by_uid.setdefault(uid_of(change.after or change.before or {}), []).append(change)
    return [PodLife(tuple(changes)) for changes in by_uid.values()]


def lives_in(records: Records, namespace: str, at_s: float) -> Iterator[PodLife]:
    """Yield the pods that a namespace has had until a time."""
    for key in [*records.names("pods")]:
        if key[0] == namespace:
            yield from lives_of(records, *key, at_s)


def life_of(records: Records, pod: Object, at_s: float = inf) -> PodLife:
    """Return the life of a pod until a time, or all of it if it was stored only later."""
    for until_s in (at_s, inf):
        for life in lives_of(records, namespace_of(pod), name_of(pod), until_s):
            if uid_of(life.last) == uid_of(pod):
                return life
    return PodLife((Change(0, 0, "pods", namespace_of(pod), name_of(pod), None, pod),))


def disruption_of(pod: Object) -> str:
    """Return the reason in a pod's condition ``DisruptionTarget``; empty if that is not true."""
    condition = get_condition(pod, "DisruptionTarget") or {}
    return str(condition.get("reason", "")) if condition.get("status") == "True" else ""


def pod_deletion(records: Records, life: PodLife, mark: Change) -> Cause:
    """Return the deletion of a pod, with the causes that its condition or its author give."""
    pod, node = mark.after or mark.before or {}, life.node
    at_s, author = records.seconds(mark.at_ns), author_text(records.author(mark))
    match reason := disruption_of(pod):
        case "DeletionByTaintManager":
            text = f"{author} evicted pod {life.called}, which does not tolerate that"
            cause = evicting_taint(records, node, pod, at_s)
        case "PreemptionByScheduler":
            text = f"{author} preempted pod {life.called} on node {node}"
            cause = _preemptor(records, life, at_s)
        case "DeletionByPodGC":
            text = f"{author} deleted pod {life.called}, as its node {node} was gone"
            cause = absence(records, ("nodes", "", node), at_s)
        case _:
            return deletion(records, mark)
    return Cause(at_s, text, f"condition {reason}", cause)


def _preemptor(records: Records, life: PodLife, at_s: float) -> Cause | None:
    """Return the pod for which the scheduler preempted this one."""
    for event in life.events(records):
        uid = event.message.removeprefix("Preempted by pod ").partition(" ")[0]
        if event.reason == "Preempted" and (other := records.pod(uid)):
            high, low = (field(pod, "spec", "priority", default=0) for pod in (other, life.last))
            text = (
                f"pod {name_of(other)} of priority {high} needed the resources of pod "
                f"{name_of(life.last)}, which has priority {low}"
            )
            cause = Cause(at_s, text, "event Preempted")
            advice = f"do not let it take the resources of pods with priority {low}"
            return by_field(records, cause, other, ("spec", "priorityClassName"), at_s, advice)
    return None


def kubelet_end(records: Records, pod: Object, cause: Cause, at_s: float) -> Cause:
    """Return a kubelet's eviction or refusal of a pod, with the fault or the field behind it."""
    node, text = field(pod, "spec", "nodeName", default=""), cause.text
    trouble = None
    if "node shutdown" in text:
        trouble = host_down(records, node, at_s, inf)
    elif "low on resource: ephemeral" in text or "DiskPressure" in text:
        trouble = full_disk(records, node, at_s)
    if trouble is not None:
        return Cause(cause.at_s, text, cause.source, trouble)
    for fragment, path, advice in _KUBELET_ENDS:
        if fragment in text:
            key = "memory-bytes" if "memory" in text else "disk-bytes"
            is_usage = "usage" in text.lower() or "low on" in text
            named = re.search(r"Container (\S+) ", text)
            name = named[1] if named else pod["spec"]["containers"][0]["name"]
            usage = behaviour(records, pod, name, key, at_s) if is_usage else None
            container = container_path(pod, name) if path[0] == "resources" else ()
            cause = Cause(cause.at_s, text, cause.source, usage)
            return by_field(records, cause, pod, (*container, *path), at_s, advice)
    return cause
