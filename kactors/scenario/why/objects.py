"""Explains deletions and changes of objects by their authors and earlier decisions.

A controller's write is caused by the latest change of its owner object. Its author is traced in the
same way, until a user, a namespace or a fault is reached.
"""

from collections.abc import Iterator, Sequence
from itertools import count
from typing import Any, Final

from kactors import classes
from kactors.api.errors import UnknownKind
from kactors.api.meta import generation_of, is_being_deleted, kind_of, owners_of, uid_of
from kactors.api.objects import Object, field
from kactors.api.redaction import redacted
from kactors.api.registry import REGISTRY
from kactors.cluster.pod_killer import FAULT_INJECTOR
from kactors.faults.services import DeletePods
from kactors.scenario.runner.ground_truth import Change
from kactors.scenario.why.records import Author, Records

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
    if depth < _DEPTH_MAX and account == _COLLECTOR:
        return _collected(records, change, obj, depth)
    if depth < _DEPTH_MAX and account == _NAMESPACES:
        before = _ended("namespaces", "", change.namespace, records, change.at_ns)
        text = (
            f"{author_text(author)} deleted {subject}, as namespace {change.namespace} was being "
            "deleted"
        )
        first = deletion(records, before, depth + 1) if before is not None else []
        return [*first, Cause(at_s, text, "audit")]
    text = f"{author_text(author)} deleted {subject}"
    if author.user == FAULT_INJECTOR:
        struck = [fault for fault in records.faults() if isinstance(fault.fault, DeletePods)]
        latest = [fault for fault in struck if fault.begin_s <= at_s][-1:]
        causes = [
            Cause(fault.begin_s, f"the fault {fault.text} began", "fault") for fault in latest
        ]
        return [*causes, Cause(at_s, text, "audit")]
    first = _decisions(records, obj, change.at_ns, depth + 1) if account else []
    return [*first, Cause(at_s, text, "audit")]


def _collected(records: Records, change: Change, obj: Object, depth: int) -> list[Cause]:
    """Return the causes of a deletion by the garbage collector, which follows that of an owner."""
    at_s, subject = records.seconds(change.at_ns), of_change(change)
    for owner in owners_of(obj):
        owner_key = _owner_key(owner, change.namespace)
        gone = owner_key and _ended(*owner_key, records, change.at_ns, owner.get("uid", ""))
        if gone:
            text = (
                f"the garbage collector deleted {subject}, as its owner {of_change(gone)} was gone"
            )
            return [*deletion(records, gone, depth + 1), Cause(at_s, text, "audit")]
    return [Cause(at_s, f"the garbage collector deleted {subject}", "audit")]


def _owner_key(owner: Object, namespace: str) -> tuple[str, str, str] | None:
    resource = REGISTRY.find_kind(owner.get("apiVersion", ""), owner.get("kind", ""))
    if resource is None:  # a custom resource is stored under a name that is nearly always this
        return f"{owner.get('kind', '').lower()}s", namespace, owner.get("name", "")
    return resource.plural, namespace if resource.namespaced else "", owner.get("name", "")


def _ended(
    resource: str, namespace: str, name: str, records: Records, until_ns: int, uid: str = ""
) -> Change | None:
    """Return the change that began an object's deletion before a time; None if there is none."""
    for change in records.history(resource, namespace, name):
        if change.at_ns > until_ns or (uid and uid != uid_of(change.before or change.after or {})):
            continue
        if marks(change):
            return change
    return None


def marks(change: Change) -> bool:
    """Return whether a change begins the deletion of an object."""
    before, after = change.before, change.after
    if after is None:
        return before is not None and not is_being_deleted(before)
    return is_being_deleted(after) and (before is None or not is_being_deleted(before))


# -- decisions -------------------------------------------------------------------------------------


def _decisions(records: Records, obj: Object, at_ns: int, depth: int = 0) -> list[Cause]:
    """Return the changes of an object's owners that made its controller act.

    Args:
        obj: the deleted object.
        at_ns: the true time of the deletion.
        depth: the number of objects in the chain so far.
    """
    namespace = field(obj, "metadata", "namespace", default="")
    owner = next((owner for owner in owners_of(obj) if owner.get("controller")), None)
    owner_key = owner and _owner_key(owner, namespace)
    if owner is None or owner_key is None or depth > _DEPTH_MAX:
        return []
    created_ns = _created_ns(records, obj)
    for change in reversed(records.history(*owner_key)):
        before, after = change.before, change.after
        if change.at_ns > at_ns or before is None or after is None:
            continue
        if change.at_ns < created_ns:
            return []  # what was decided before there was the object has not ended it
        if generation_of(before) == generation_of(after):
            continue
        return _changed(records, change, depth)
    return []


def _created_ns(records: Records, obj: Object) -> int:
    resource = REGISTRY.find_kind(obj.get("apiVersion") or "v1", kind_of(obj) or "Pod")
    if resource is None:
        return 0
    key = (
        field(obj, "metadata", "namespace", default=""), field(obj, "metadata", "name", default="")
    )  # fmt: skip
    for change in records.history(resource.plural, *key):
        if change.before is None and uid_of(change.after or {}) == uid_of(obj):
            return change.at_ns
    return 0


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
    cause = Cause(records.seconds(change.at_ns), f"{text} of {of_change(change)}", "audit")
    account = _account(author)
    if account == "horizontal-pod-autoscaler":
        return [*_autoscaled(records, change), cause]
    return [*(_decisions(records, after, change.at_ns, depth + 1) if account else ()), cause]


def _autoscaled(records: Records, change: Change) -> Iterator[Cause]:
    """Yield the reason for which an autoscaler changed the number of replicas."""
    at_s = records.seconds(change.at_ns)
    for namespace, name in records.names("horizontalpodautoscalers"):
        if namespace != change.namespace:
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
