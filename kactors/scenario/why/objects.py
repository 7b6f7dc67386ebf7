"""Explains deletions and changes of objects by their authors and earlier decisions.

A controller's write is caused by the latest change of its owner object. Its author is traced in the
same way, until a step, a fault or a user is reached.
"""

import re
from collections.abc import Iterator, Sequence
from itertools import count
from typing import Any, Final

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
from kactors.console.plain_text import counted
from kactors.scenario.places import Keys
from kactors.scenario.runner.ground_truth import Change
from kactors.scenario.why.explanation import Cause
from kactors.scenario.why.records import Author, Key, Records

WORKLOAD_KINDS: Final = (
    "Deployment",
    "StatefulSet",
    "DaemonSet",
    "CronJob",
    "Job",
    "ReplicaSet",
    "ReplicationController",
)
"""The kinds of objects with a template of pods, the outer ones first."""
WORKLOAD_RESOURCES: Final = tuple(f"{kind.lower()}s" for kind in WORKLOAD_KINDS)

#: The number of the fields of an update that a cause names.
_FIELDS_MAX: Final = 2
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


def of_object(obj: Object) -> str:
    """Return the kind and name of an object."""
    return thing("", namespace_of(obj), name_of(obj), obj)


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


def deletion(records: Records, change: Change, depth: int = 0) -> Cause:
    """Return a deletion with its causes.

    Args:
        change: the change that marked the object for deletion, or deleted it.
        depth: the number of objects in the chain so far.
    """
    author, subject = records.author(change), of_change(change)
    at_s, account = records.seconds(change.at_ns), _account(author)
    obj = change.after or change.before or {}
    if author is None:
        return Cause(at_s, f"{subject} was deleted; there is no record of who deleted it", "etcd")
    verb = "evicted" if author.subresource == "eviction" else "deleted"
    text, cause = f"{author_text(author)} {verb} {subject}", records.beginning_of(author.origin)
    if depth < _DEPTH_MAX and account == _NAMESPACES:
        text += f", as namespace {change.namespace} was being deleted"
        if before := ended(records, ("namespaces", "", change.namespace), at_s):
            cause = deletion(records, before, depth + 1)
    elif depth < _DEPTH_MAX and account == _COLLECTOR:
        for owner in owners_of(obj):
            if gone := ended(records, key_of(owner, change.namespace), at_s, owner["uid"]):
                text += f", as its owner {of_change(gone)} was gone"
                cause = deletion(records, gone, depth + 1)
                break
    elif account and not is_terminal(change.before or {}):  # an ended pod goes whatever the spec
        cause = _decision(records, obj, at_s, depth + 1)
    return Cause(at_s, text, "audit", cause)


def absence(records: Records, key: Key, at_s: float) -> Cause | None:
    """Return the deletion of an object that was missing at a time; None if it never existed."""
    end = ended(records, key, at_s)
    return None if end is None else deletion(records, end)


def key_of(obj: Object, namespace: str = "") -> Key:
    """Return the key of an object, or of the owner in a reference from a namespace."""
    kind, name = obj.get("kind", "Pod"), obj.get("name") or name_of(obj)
    namespace = namespace or namespace_of(obj)
    resource = REGISTRY.find_kind(obj.get("apiVersion", "v1"), kind)
    if resource is None:  # a custom resource is stored under a name that is nearly always this
        return f"{kind.lower()}s", namespace, name
    return resource.plural, namespace if resource.namespaced else "", name


def selects(service: Object, pod: Object) -> bool:
    """Return whether the selector of a Service matches a pod, or the template of one."""
    selector = field(service, "spec", "selector")
    is_near = namespace_of(pod) in {"", namespace_of(service)}
    return bool(selector) and is_near and selector.items() <= labels_of(pod).items()


def workload_of(records: Records, obj: Object, at_s: float) -> Object:
    """Return the outermost workload that controls a pod; the pod itself if none does."""
    for _ in range(_DEPTH_MAX):
        reference = owner_of_controller(obj)
        if reference is None or reference["kind"] not in WORKLOAD_KINDS:
            break
        obj = records.last_state(key_of(reference, namespace_of(obj)), at_s) or obj
    return obj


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


def _decision(records: Records, obj: Object, at_s: float, depth: int) -> Cause | None:
    """Return the change of an object's owner that made its controller act.

    Args:
        obj: the deleted object.
        at_s: the time of the deletion.
        depth: the number of objects in the chain so far.
    """
    owner, namespace = owner_of_controller(obj), namespace_of(obj)
    if owner is None or depth > _DEPTH_MAX:
        return None
    # What was decided before there was the object has not ended it.
    history = records.history(*key_of(obj))
    own = (change.at_ns for change in history if uid_of(change.after or {}) == uid_of(obj))
    created_ns = next(own, 0)
    for change in records.past(*key_of(owner, namespace), at_s):
        before, after = change.before or {}, change.after or {}
        if change.at_ns < created_ns or not before:
            break
        if after and generation_of(before) != generation_of(after) and not _grows(before, after):
            return write(records, change, depth)
    state = records.state(*key_of(owner, namespace), at_s)
    earlier = [labels_of(change.before or {}) for change in history if change.at_ns < created_ns]
    is_old = owner["kind"] == "StatefulSet" and earlier[-1:] == [labels_of(obj)]  # same revision
    if is_old and field(state, "spec", "updateStrategy") == {"type": "RollingUpdate"}:
        reason = f"StatefulSet {owner['name']} has no updateStrategy.rollingUpdate"
        text = f"it was created from the old template, as {reason}"
        return Cause(records.seconds(created_ns), text, "etcd")
    return None


def _grows(before: Object, after: Object) -> bool:
    """Return whether a change only adds replicas, which ends no pod."""
    changes = differences(before.get("spec"), after.get("spec"))
    return all(path == "replicas" and (new or 0) > (old or 0) for path, old, new in changes)


def write(records: Records, change: Change, depth: int = 0, about: Keys = ()) -> Cause:
    """Return the creation or the update of an object, with its causes.

    Args:
        about: the field that matters, which is named if the update has too many to name all.
    """
    author, before, after = records.author(change), change.before, change.after or {}
    at_s, account = records.seconds(change.at_ns), _account(author)
    cause = records.beginning_of(author.origin) if author else None
    if before is None:
        return Cause(at_s, f"{author_text(author)} created {of_change(change)}", "audit", cause)
    fields = {
        path: f"{path} from {_short_text(records, old)} to {_short_text(records, new)}"
        for path, old, new in differences(_written(before), _written(after), kind=kind_of(after))
    }
    named = list(fields.values())
    if len(fields) > _FIELDS_MAX:
        relevant = [text for path, text in fields.items() if _overlaps(path, about)]
        named = (relevant or named)[:_FIELDS_MAX]
    others = len(fields) - len(named)
    more = f" and {counted(others, 'more field')}" if others else ""
    text = f"{author_text(author)} changed {' and '.join(named) or 'the spec'}{more}"
    if account == "horizontal-pod-autoscaler":
        cause = _autoscaled(records, change, at_s)
    elif account:
        cause = _decision(records, after, at_s, depth + 1)
    return Cause(at_s, f"{text} of {of_change(change)}", "audit", cause)


def _overlaps(path: str, keys: Keys) -> bool:
    """Return whether a path of `differences` is within a field or around it, in any list item."""
    changed = re.sub(r"\[[^\]]*\]", "", path) + "."
    wanted = "".join(f"{key}." for key in keys if isinstance(key, str))
    return changed.startswith(wanted) or wanted.startswith(changed)


def _written(obj: Object) -> Object:
    """Return the parts of an object that people write."""
    return {**obj, "metadata": {"labels": labels_of(obj)}, "status": None}


def autoscaler_of(records: Records, workload: Object, at_s: float) -> Object | None:
    """Return the HorizontalPodAutoscaler of a workload, if it had one at a time."""
    for autoscaler in records.objects("horizontalpodautoscalers", namespace_of(workload), at_s):
        target = field(autoscaler, "spec", "scaleTargetRef")
        if (target["kind"], target["name"]) == (kind_of(workload), name_of(workload)):
            return autoscaler
    return None


def _autoscaled(records: Records, change: Change, at_s: float) -> Cause | None:
    """Return the reason for which an autoscaler changed the number of replicas."""
    name = name_of(autoscaler_of(records, change.after or {}, at_s) or {})
    for event in records.events("HorizontalPodAutoscaler", change.namespace, name):
        if event.reason == "SuccessfulRescale" and abs(event.at_s - at_s) < 1:
            text = f"HorizontalPodAutoscaler {name}: {event.message}"
            return Cause(event.at_s, text, f"event {event.reason}")
    return None


def _short_text(records: Records, value: Any) -> str:
    # A sensitive value that is cut off would no longer be recognized.
    text = "nothing" if value is None else records.redactor.mask(str(value))
    return text if len(text) <= 60 else f"{text[:57]}..."


def differences(
    before: Any, after: Any, path: str = "", kind: str = ""
) -> Iterator[tuple[str, Any, Any]]:
    """Yield the differences between two states of an object: path, old and new value, redacted."""
    if before == after or path in _SKIPPED:
        return
    if path.endswith(("metadata.annotations", "metadata.labels")):
        before, after = before or {}, after or {}  # so that the first one is told like any other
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
