"""Explains why a pod has no node, from the rejections that the scheduler has noted."""

import re
from collections.abc import Iterator, Mapping
from typing import Final

import attrs

from kactors.api.meta import get_condition, kind_of, name_of, namespace_of, uid_of
from kactors.api.objects import Object, field
from kactors.api.placement import RequiredNodeAffinity, find_untolerated
from kactors.api.pods import all_containers
from kactors.cluster.addresses import SCHEDULER
from kactors.console.plain_text import listed
from kactors.scenario.places import Keys
from kactors.scenario.why.explanation import Cause
from kactors.scenario.why.nodes import master_troubles, taint_text, tainting, taints_of
from kactors.scenario.why.objects import absence, author_text, workload_of, write
from kactors.scenario.why.records import Records
from kactors.scenario.why.settings import by_field, container_path, largest_container
from kactors.scheduler.plugins.volume_binding import ELSEWHERE

_AFFINITY: Final[Keys] = ("spec", "affinity")
#: Fragments of the messages of filters, each with the field that they object to, and its change.
_FILTERS: Final[tuple[tuple[str, Keys, str], ...]] = (
    ("existing pods anti-affinity", ("metadata", "labels"), ""),
    ("anti-affinity", (*_AFFINITY, "podAntiAffinity"), "make it a preference, or add nodes"),
    ("pod affinity", (*_AFFINITY, "podAffinity"), "make it a preference, or run those pods"),
    (
        "topology spread",
        ("spec", "topologySpreadConstraints"),
        "use whenUnsatisfiable: ScheduleAnyway, or add nodes where they lack",
    ),
    ("olume", ("spec", "volumes"), ""),
)


def short(message: str) -> str:
    """Return the part of a scheduler message about nodes, without preemption."""
    for note in (" no new claims to deallocate", ", preemption: ", " preemption: "):
        message = message.partition(note)[0]
    return message.rstrip(". ,")


def without_node(records: Records, pod: Object, at_s: float) -> list[Cause]:
    """Return why a pod has no node: its message once for each objection that matters."""
    scheduled = get_condition(pod, "PodScheduled")
    if scheduled is None:
        cause = Cause(None, "no scheduler has looked at it yet", "status of the pod")
        if pod["spec"].get("schedulerName", "default-scheduler") != "default-scheduler":
            path, advice = ("spec", "schedulerName"), "name a scheduler that the cluster has"
            return [by_field(records, cause, pod, path, at_s, advice)]
        troubles = master_troubles(records, at_s, at_s, SCHEDULER)
        return [attrs.evolve(cause, cause=trouble) for trouble in troubles] or [cause]
    message = short(scheduled.get("message") or scheduled.get("reason") or "")
    cause = Cause(None, message, "condition PodScheduled")
    if pod["spec"].get("schedulingGates"):
        return [
            by_field(records, cause, pod, ("spec", "schedulingGates"), at_s, "remove the gates")
        ]
    if "claim" in message.lower() and (problem := _claim_problem(records, pod, at_s)):
        return [problem]
    rejections = records.rejections(uid_of(pod), at_s)
    objections = _objections(records, pod, rejections.nodes if rejections else {}, at_s)
    return [attrs.evolve(cause, cause=objection) for objection in objections] or [cause]


def _objections(
    records: Records, pod: Object, nodes: Mapping[str, Mapping[str, str]], at_s: float
) -> Iterator[Cause]:
    """Yield the objections to the nodes that come closest to taking a pod.

    A node does not count if another one has only some of its objections: it would not help to
    uncordon a node that is too small as well.
    """
    filters = {name: set(objections) for name, objections in nodes.items()}
    closest: dict[tuple[str, str], list[str]] = {}
    for name, objections in nodes.items():
        if not any(others < filters[name] for others in filters.values()):
            for objection in objections.items():
                closest.setdefault(objection, []).append(name)
    for (plugin, message), names in closest.items():
        if plugin == "NodeUnschedulable":
            yield from (_cordon(records, name, at_s) for name in names)
        elif plugin == "TaintToleration":
            untainted = [name for name in names if "NodeUnschedulable" not in filters[name]]
            yield from filter(None, (_taint(records, pod, name, at_s) for name in untainted))
        else:
            cause = Cause(None, f"on {listed(names, 3)}: {message}", f"filter {plugin}")
            yield _with_field(records, cause, pod, plugin, at_s)


def _with_field(records: Records, cause: Cause, pod: Object, plugin: str, at_s: float) -> Cause:
    """Return the objection of a filter with the field of the pod that it is about."""
    if plugin == "NodeAffinity":
        if kind_of(workload_of(records, pod, at_s)) == "DaemonSet":  # which chooses the node
            return cause
        return by_field(
            records,
            attrs.evolve(cause, cause=_lost_match(records, pod, at_s)),
            pod,
            node_choice(pod),
            at_s,
            "let it select further nodes, or label some",
        )
    if lack := re.search(r"Insufficient ([^\s,]+)", cause.text):
        requests = (*largest_container(pod, lack[1]), "resources", "requests")
        return by_field(records, cause, pod, requests, at_s, "request less, or add nodes")
    if plugin == "NodePorts":
        names = (
            container["name"]
            for container in all_containers(pod)
            if any(port.get("hostPort") for port in container.get("ports") or ())
        )
        ports = (*container_path(pod, next(names, "")), "ports")
        return by_field(records, cause, pod, ports, at_s, "use another hostPort, or add nodes")
    if ELSEWHERE in cause.text and (tie := _volume_tie(records, pod, at_s)):
        return attrs.evolve(cause, cause=tie)
    for fragment, path, advice in _FILTERS:
        if fragment in cause.text:
            return by_field(records, cause, pod, path, at_s, advice)
    return cause


def node_choice(pod: Object) -> Keys:
    """Return the field with which a pod restricts its nodes."""
    return (
        ("spec", "nodeSelector")
        if pod["spec"].get("nodeSelector")
        else (*_AFFINITY, "nodeAffinity")
    )


def _lost_match(records: Records, pod: Object, at_s: float) -> Cause | None:
    """Return a change by which a node that a pod selects was deleted, or lost a label."""
    required = RequiredNodeAffinity.of_pod(pod)

    def matches(node: Object | None) -> bool:
        return node is not None and required.matches(
            field(node, "metadata", "labels"), name_of(node)
        )

    for _, name in [*records.names("nodes")]:
        if not matches(records.state("nodes", "", name, at_s) or None):
            for change in records.past("nodes", "", name, at_s):
                if matches(change.before):
                    return (
                        write(records, change)
                        if change.after
                        else absence(records, ("nodes", "", name), at_s)
                    )
    return None


def _cordon(records: Records, node: str, at_s: float) -> Cause:
    for change in records.past("nodes", "", node, at_s):
        if change.before and not field(change.before, "spec", "unschedulable"):
            author = records.author(change)
            step = records.beginning_of(author.origin) if author else None
            text = f"{author_text(author)} cordoned node {node}"
            return Cause(records.seconds(change.at_ns), text, "audit", step)
    return Cause(None, f"node {node} is cordoned", "filter NodeUnschedulable")


def _taint(records: Records, pod: Object, node: str, at_s: float) -> Cause | None:
    """Return the taint that keeps a pod off a node; None if it has been removed since."""
    taints = taints_of(records.state("nodes", "", node, at_s))
    taint = find_untolerated(taints, pod["spec"].get("tolerations") or ())
    if taint is None:
        return None
    text = f"it does not tolerate the taint {taint_text(taint)} of node {node}"
    cause = Cause(None, text, "filter TaintToleration", tainting(records, node, [taint], at_s))
    if cause.cause is not None or taint["key"].startswith("node.kubernetes.io/"):
        return cause
    return by_field(records, cause, pod, ("spec", "tolerations"), at_s, "tolerate that taint")


def claims_of(pod: Object) -> Iterator[tuple[int, str]]:
    """Yield the index of each volume of a pod that has a PVC, and the name of that."""
    for index, volume in enumerate(field(pod, "spec", "volumes", default=())):
        if "ephemeral" in volume:
            yield index, f"{name_of(pod)}-{volume['name']}"
        elif name := field(volume, "persistentVolumeClaim", "claimName"):
            yield index, name


def _claim_problem(records: Records, pod: Object, at_s: float) -> Cause | None:
    """Return why a claim of a pod is not bound at a time."""
    namespace = namespace_of(pod)
    for index, name in claims_of(pod):
        key = ("persistentvolumeclaims", namespace, name)
        claim = records.state(*key, at_s)
        if not claim or claim["metadata"].get("deletionTimestamp"):
            text = f"PVC {name} is being deleted" if claim else f"there is no PVC {name}"
            cause = Cause(None, text, "etcd", absence(records, key, at_s))
            path = ("spec", "volumes", index, "persistentVolumeClaim", "claimName")
            advice = "" if cause.cause else f"create the PVC {name}, or name another one"
            return by_field(records, cause, pod, path, at_s, advice)
        if not field(claim, "spec", "volumeName"):
            events = records.events("PersistentVolumeClaim", namespace, name)
            if not events or events[-1].reason not in {
                "WaitForFirstConsumer",
                "WaitForPodScheduled",
            }:
                detail = f": {events[-1].message}" if events else ""
                return _unbound(records, pod, claim, f"PVC {name} is not bound{detail}", at_s)
    return None


def _unbound(records: Records, pod: Object, claim: Object, text: str, at_s: float) -> Cause:
    """Return that a claim is not bound, with its class."""
    wanted = field(claim, "spec", "storageClassName")
    if wanted:
        advice = f"create the StorageClass {wanted}, check its provisioner, or name another class"
    elif wanted == "":
        advice = "name a class, or create a PersistentVolume without one that fits"
    else:
        advice = "name a class, or create a default StorageClass or a PersistentVolume that fits"
    key = ("storageclasses", "", wanted or "")
    gone = None if records.state(*key, at_s) else absence(records, key, at_s)
    cause = Cause(None, text, "event", gone)
    return _by_class(records, cause, pod, claim, at_s, "" if gone else advice)


def _volume_tie(records: Records, pod: Object, at_s: float) -> Cause | None:
    """Return that a volume of a pod can be used only on some nodes."""
    for _, name in claims_of(pod):
        claim = records.state("persistentvolumeclaims", namespace_of(pod), name, at_s)
        volume_name = field(claim, "spec", "volumeName", default="")
        volume = records.state("persistentvolumes", "", volume_name, at_s)
        terms = field(volume, "spec", "nodeAffinity", "required", "nodeSelectorTerms", default=())
        demands = [
            f"{one['key']} {one['operator']} ({', '.join(one.get('values') or ())})"
            for term in terms
            for one in term.get("matchExpressions") or ()
        ]
        if demands:
            text = f"the volume of PVC {name} needs a node with {listed(demands, 3)}"
            advice = "use a class whose volumes more nodes can reach, or add such a node"
            return _by_class(records, Cause(None, text, "field"), pod, claim, at_s, advice)
    return None


def _by_class(
    records: Records, cause: Cause, pod: Object, claim: Object, at_s: float, advice: str
) -> Cause:
    """Return a cause with the class of a claim, in the object that has defined that."""
    workload, path = workload_of(records, pod, at_s), ("spec", "storageClassName")
    for index, template in enumerate(field(workload, "spec", "volumeClaimTemplates", default=())):
        if name_of(claim) == f"{name_of(template)}-{name_of(pod)}":
            template_path = ("spec", "volumeClaimTemplates", index, *path)
            return by_field(records, cause, workload, template_path, at_s, advice)
    return by_field(records, cause, claim, path, at_s, advice)
