"""Explains deletions and changes of objects by their authors and earlier decisions.

A controller's write is caused by the latest change of its owner object. Its author is traced in the
same way, until a user, a namespace or a fault is reached.
"""

from collections.abc import Iterator, Sequence
from itertools import count
from math import inf
from typing import Any, Final

from kactors import classes
from kactors.api.errors import UnknownKind
from kactors.api.meta import (
    generation_of,
    is_being_deleted,
    kind_of,
    labels_of,
    name_of,
    namespace_of,
    owner_of_controller,
    owners_of,
    uid_of,
)
from kactors.api.objects import Object, field
from kactors.api.pods import is_terminal
from kactors.api.redaction import redacted
from kactors.api.registry import REGISTRY
from kactors.cluster.pod_killer import FAULT_INJECTOR
from kactors.cluster.pod_query import PodQuery
from kactors.faults.services import DeletePods
from kactors.scenario.runner.ground_truth import Change
from kactors.scenario.why.records import Author, FaultPeriod, Key, Records

#: Chains of owners are short; a circle of owners must not lead anywhere.
_DEPTH_MAX: Final = 8
_ACCOUNT: Final = "system:serviceaccount:"
_NODE: Final = "system:node:"
_COLLECTOR: Final = "generic-garbage-collector"
_NAMESPACES: Final = "namespace-controller"
_USERS: Final = {
    "system:kube-scheduler": "the scheduler",
    "system:kube-controller-manager": "the controller manager",
    "system:apiserver": "the apiserver",
    "system:addon-manager": "the addon manager",
    FAULT_INJECTOR: "a fault",
}
#: Service accounts of controllers whose names do not read as those of their objects.
_CONTROLLERS: Final = {
    "clusterrole-aggregation-controller": "the ClusterRole aggregation controller",
    "cronjob-controller": "the CronJob controller",
    "daemon-set-controller": "the DaemonSet controller",
    "deployment-controller": "the Deployment controller",
    _COLLECTOR: "the garbage collector",
    "horizontal-pod-autoscaler": "the HorizontalPodAutoscaler controller",
    "job-controller": "the Job controller",
    "node-controller": "the node controller",
    "pod-garbage-collector": "the pod garbage collector",
    "replicaset-controller": "the ReplicaSet controller",
    "replication-controller": "the ReplicationController controller",
    "statefulset-controller": "the StatefulSet controller",
    "ttl-after-finished-controller": "the TTL-after-finished controller",
}
#: Written by servers, so that a difference there decides nothing.
_SKIPPED: Final = ("metadata.managedFields", "metadata.resourceVersion", "metadata.generation")


@classes.frozen
class Cause:
    """One element in a chain of causes.

    Attributes:
        at_s: scenario time; None if the record has no time of its own.
        text: the event, as a sentence without a full stop.
        source: the record that says so, such as ``audit`` or ``event Preempted``.
    """

    at_s: float | None
    text: str
    source: str


def beginning(fault: FaultPeriod) -> Cause:
    """Return the beginning of a fault as a cause."""
    return Cause(fault.begin_s, f"the fault {fault.text} began", "fault")


def at_text(at_s: float) -> str:
    """Return a scenario time as text: ``at 5.0 s``."""
    return f"at {at_s:.1f} s" if at_s >= 0 else f"{-at_s:.1f} s before time 0"


def author_text(author: Author | None) -> str:
    """Return the author of a write as text; ``somebody`` if it is unknown."""
    if author is None:
        return "somebody"
    user = author.user
    if user.startswith(_NODE):
        return f"the kubelet of {user.removeprefix(_NODE)}"
    if user.startswith(_ACCOUNT):
        namespace, _, name = user.removeprefix(_ACCOUNT).partition(":")
        if namespace == "kube-system":
            return _CONTROLLERS.get(name, f"the {name.replace('-controller', ' controller')}")
        return f"the service account {namespace}/{name}"
    known = _USERS.get(user, user)
    return f"{known} ({author.agent})" if author.agent else known


def thing(resource: str, namespace: str, name: str, obj: Object | None = None) -> str:
    """Return the kind and name of an object, such as ``Deployment web``."""
    kind = kind_of(obj) if obj else ""
    if not kind:
        try:
            kind = REGISTRY.by_name(resource).kind
        except UnknownKind:
            kind = resource
    prefix = "" if namespace in {"", "default"} else f"{namespace}/"
    return f"{'pod' if kind == 'Pod' else 'node' if kind == 'Node' else kind} {prefix}{name}"


def of_change(change: Change) -> str:
    """Return the kind and name of a changed object."""
    obj = change.after or change.before
    return thing(change.resource, change.namespace, change.name, obj)


def _account(author: Author | None) -> str:
    """Return the service account of a controller; empty for other users."""
    user = "" if author is None else author.user
    prefix = f"{_ACCOUNT}kube-system:"
    return user.removeprefix(prefix) if user.startswith(prefix) else ""


# -- deletions -------------------------------------------------------------------------------------


def deletion(records: Records, change: Change, depth: int = 0) -> list[Cause]:
    """Return the causes of a deletion in order, ending with the deletion itself.

    Args:
        change: the change that marked the object for deletion, or deleted it.
        depth: the number of objects in the chain so far.
    """
    author, subject = records.author(change), of_change(change)
    at_s, account = records.seconds(change.at_ns), _account(author)
    obj = change.after or change.before or {}
    if author is None:
        text = f"{subject} was deleted; there is no record of who deleted it"
        return [Cause(at_s, text, "etcd")]
    if author.subresource == "eviction":
        return [Cause(at_s, f"{author_text(author)} evicted {subject}", "audit")]
    text = f"{author_text(author)} deleted {subject}"
    first: list[Cause] = []
    if depth < _DEPTH_MAX and account == _NAMESPACES:
        text += f", as namespace {change.namespace} was being deleted"
        if before := ended(records, ("namespaces", "", change.namespace), at_s):
            first = deletion(records, before, depth + 1)
    elif depth < _DEPTH_MAX and account == _COLLECTOR:
        for owner in owners_of(obj):
            if gone := ended(records, _key_of(owner, change.namespace), at_s, owner["uid"]):
                text += f", as its owner {of_change(gone)} was gone"
                first = deletion(records, gone, depth + 1)
                break
    elif author.user == FAULT_INJECTOR:
        first = [
            beginning(period)
            for period in records.faults_between(-inf, at_s)
            if isinstance(period.fault, DeletePods)
            and PodQuery.parse(period.fault.pods).matches(obj)
        ][-1:]
    elif account and not is_terminal(change.before or {}):  # an ended pod goes whatever the spec
        first = _decisions(records, obj, at_s, depth + 1)
    return [*first, Cause(at_s, text, "audit")]


def _key_of(reference: Object, namespace: str) -> Key:
    kind, name = reference.get("kind", "Pod"), reference["name"]
    resource = REGISTRY.find_kind(reference.get("apiVersion", "v1"), kind)
    if resource is None:  # a custom resource is stored under a name that is nearly always this
        return f"{kind.lower()}s", namespace, name
    return resource.plural, namespace if resource.namespaced else "", name


def ended(records: Records, key: Key, until_s: float, uid: str = "") -> Change | None:
    """Return the latest change that began an object's deletion; None if there is none."""
    deletions = filter(marks, records.past(*key, until_s))
    return next((last for last in deletions if uid in {"", uid_of(last.before or {})}), None)


def marks(change: Change) -> bool:
    """Return whether a change begins the deletion of an object."""
    before, after = change.before, change.after
    if after is None:
        return before is not None and not is_being_deleted(before)
    return is_being_deleted(after) and (before is None or not is_being_deleted(before))


# -- decisions -------------------------------------------------------------------------------------


def _decisions(records: Records, obj: Object, at_s: float, depth: int) -> list[Cause]:
    """Return the changes of an object's owners that made its controller act.

    Args:
        obj: the deleted object.
        at_s: the time of the deletion.
        depth: the number of objects in the chain so far.
    """
    owner, namespace = owner_of_controller(obj), namespace_of(obj)
    if owner is None or depth > _DEPTH_MAX:
        return []
    # What was decided before there was the object has not ended it.
    history = records.history(*_key_of({**obj, "name": name_of(obj)}, namespace))
    own = (change.at_ns for change in history if uid_of(change.after or {}) == uid_of(obj))
    created_ns = next(own, 0)
    for change in records.past(*_key_of(owner, namespace), at_s):
        before, after = change.before or {}, change.after or {}
        if change.at_ns < created_ns or not before:
            break
        if after and generation_of(before) != generation_of(after) and not _grows(before, after):
            return _changed(records, change, depth)
    state = records.state(*_key_of(owner, namespace), at_s)
    earlier = [labels_of(change.before or {}) for change in history if change.at_ns < created_ns]
    is_old = owner["kind"] == "StatefulSet" and earlier[-1:] == [labels_of(obj)]  # same revision
    if is_old and field(state, "spec", "updateStrategy") == {"type": "RollingUpdate"}:
        reason = f"StatefulSet {owner['name']} has no updateStrategy.rollingUpdate"
        text = f"it was created from the old template, as {reason}"
        return [Cause(records.seconds(created_ns), text, "etcd")]
    return []


def _grows(before: Object, after: Object) -> bool:
    """Return whether a change only adds replicas, which ends no pod."""
    changes = differences(before.get("spec"), after.get("spec"))
    return all(path == "replicas" and (new or 0) > (old or 0) for path, old, new in changes)


def _changed(records: Records, change: Change, depth: int) -> list[Cause]:
    """Return the causes of a changed spec, ending with the change."""
    author = records.author(change)
    before, after = change.before or {}, change.after or {}
    fields = list(differences(before.get("spec"), after.get("spec"), "spec"))
    changes = [
        f"{path} from {_short_value_text(old)} to {_short_value_text(new)}"
        for path, old, new in fields[:2]
    ]
    more = f" and {len(fields) - 2} more fields" if len(fields) > 2 else ""
    text = f"{author_text(author)} changed {' and '.join(changes) or 'the spec'}{more}"
    at_s, account = records.seconds(change.at_ns), _account(author)
    cause = Cause(at_s, f"{text} of {of_change(change)}", "audit")
    if account == "horizontal-pod-autoscaler":
        return [*_autoscaled(records, change, at_s), cause]
    return [*(_decisions(records, after, at_s, depth + 1) if account else ()), cause]


def _autoscaled(records: Records, change: Change, at_s: float) -> Iterator[Cause]:
    """Yield the reason for which an autoscaler changed the number of replicas."""
    for namespace, name in records.names("horizontalpodautoscalers"):
        autoscaler = records.state("horizontalpodautoscalers", namespace, name, at_s)
        target = field(autoscaler, "spec", "scaleTargetRef", "name")
        if (namespace, target) != (change.namespace, change.name):
            continue
        for event in records.events("HorizontalPodAutoscaler", namespace, name):
            if event.reason == "SuccessfulRescale" and abs(event.at_s - at_s) < 1:
                text = f"HorizontalPodAutoscaler {name}: {event.message}"
                yield Cause(event.at_s, text, f"event {event.reason}")


def _short_value_text(value: Any) -> str:
    text = "nothing" if value is None else str(value)
    return text if len(text) <= 60 else f"{text[:57]}..."


def differences(
    before: Any, after: Any, path: str = "", kind: str = ""
) -> Iterator[tuple[str, Any, Any]]:
    """Yield the differences between two states of an object: path, old and new value, redacted."""
    if before == after or path in _SKIPPED:
        return
    if isinstance(before, dict) and isinstance(after, dict):
        for key in sorted({**before, **after}):
            inner = f"{path}.{key}" if path else key
            yield from differences(before.get(key), after.get(key), inner, kind)
    elif isinstance(before, list | tuple) and isinstance(after, list | tuple):
        old, new = _by_name(before), _by_name(after)
        for name in old | new:
            yield from differences(old.get(name), new.get(name), f"{path}[{name}]", kind)
    else:
        yield path, redacted(before, f"{kind}.{path}"), redacted(after, f"{kind}.{path}")


def _by_name(items: Sequence[Any]) -> dict[str, Any]:
    """Return the items of a list by their types or names, or by position if these do not differ."""
    names = (item.get("type") or item.get("name") for item in items if isinstance(item, dict))
    keys = list(dict.fromkeys(map(str, filter(None, names))))
    return dict(zip(keys if len(keys) == len(items) else map(str, count()), items, strict=False))
