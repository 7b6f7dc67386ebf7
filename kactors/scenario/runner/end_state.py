"""The end state of a run: its stored objects as plain facts, and the deletions of data on the way.

The choices of the cluster itself are left out here: nodes, addresses, uids, times, and generated
names, for which the owner and a count stand. The choices of an operator cannot be listed; they are
learned in `kactors.scenario.runner.end_differences`.

Source: Sieve (OSDI 2022), ``sieve_oracle/checker_common.py`` and its masks.
"""

import json
import re
from base64 import b64decode
from collections import Counter
from collections.abc import Iterator, Mapping
from contextlib import suppress
from hashlib import blake2b
from itertools import islice
from typing import Any, Final

import attrs

from kactors.api.meta import (
    annotations_of,
    finalizers_of,
    generation_of,
    is_being_deleted,
    is_true,
    labels_of,
    name_of,
    namespace_of,
    owner_of_controller,
    owners_of,
    uid_of,
)
from kactors.api.objects import Object, field
from kactors.api.registry import REGISTRY
from kactors.cluster.clients import RIVAL_ANNOTATION
from kactors.interpreter import classes
from kactors.scenario.clients import HISTORY_NAME
from kactors.scenario.runner.end_omissions import OmissionHistory, Omissions
from kactors.scenario.runner.ground_truth import Change, GroundTruth
from kactors.scenario.why.objects import thing

CLAIMS: Final = "persistentvolumeclaims"
#: Kinds whose deletion loses data, even if an equal object is made again.
HOLD_DATA: Final = (CLAIMS, "statefulsets", "secrets")
#: Marks the ConfigMaps and Endpoints that older programs elect their leader with.
LEADER_RECORD: Final = "control-plane.alpha.kubernetes.io/leader"

#: Kinds that are no part of the wanted state: messages, signs of life, records of the past.
_LEFT_OUT: Final = ("controllerrevisions", "events", "ipaddresses", "leases", "nodes")
#: Kinds of which only names and labels count: the rest is very large, or follows from pods.
_NAMES_ONLY: Final = ("customresourcedefinitions", "endpoints")
#: Fields and labels that the cluster chooses, except as keys of a ConfigMap or Secret.
_CHOSEN: Final = frozenset((
    "batch.kubernetes.io/controller-uid", "clusterIP", "clusterIPs", "controller-revision-hash",
    "controller-uid", "creationTimestamp", "healthCheckNodePort", "hostname", "nodeName",
    "nodePort", "persistentVolumeName", "pod-template-generation", "pod-template-hash", "podCIDR",
    "podCIDRs", "providerID", "resourceVersion", "topology.kubernetes.io/region",
    "topology.kubernetes.io/zone", "uid", "volumeHandle", "volumeName",
))  # fmt: skip
#: The volume with a pod's token has a generated name.
_CHOSEN_FOR_PODS: Final = _CHOSEN | {"volumeMounts", "volumes"}
#: Fields of a status that are the same however often something failed on the way.
_STATUS: Final = (
    "availableReplicas",
    "desiredNumberScheduled",
    "numberReady",
    "phase",
    "readyReplicas",
    "replicas",
    "state",
    "succeeded",
    "updatedReplicas",
)
_NOT_CONTENT: Final = ("apiVersion", "kind", "metadata", "status")
#: Numbers that count the way to the end. They cannot be learned: only faults make them differ.
_COUNTER: Final = re.compile(r"(?i)(generation|attempts?)$")
_UID: Final = re.compile(r"[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}")
_TIME: Final = re.compile(r"\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d(?:\.\d+)?")
_ADDRESS: Final = re.compile(r"\d+\.\d+\.\d+\.\d+|[0-9a-f]{1,4}(?::[0-9a-f]{0,4}){2,7}")
_BUILT_IN: Final = frozenset(resource.plural for resource in REGISTRY)

Facts = Counter[tuple[str, str]]
"""The values in objects: how often each path, such as ``spec.replicas``, has each value."""


@classes.frozen
class EndState:
    """The end state of a run.

    Objects are known by a title, such as ``Secret tls`` or ``pods of Deployment web``.

    Attributes:
        counts: the number of objects with each title.
        facts: the values in the objects with each title.
        deletions: how often each holder of data was deleted while its owner lived.
        claims: all volume claims that have ever existed.
        leftovers: the volume claims that pods have used, and use no more.
        omissions: the traces of work that was left out or repeated.
        milestones: the paths that only passing states have left: conditions that became true before
            another of their object, and labels that first appeared while a spec was changed and
            changed back.
    """

    counts: Counter[str]
    facts: Mapping[str, Facts]
    deletions: Counter[str]
    claims: frozenset[str]
    leftovers: frozenset[str]
    omissions: Omissions = attrs.Factory(Omissions)
    milestones: frozenset[str] = frozenset()


class History:
    """Follows the stored objects of a run, for its end state.

    Attributes:
        changed_ns: the true time of the last creation, deletion, change of a spec or pod, or new
            state in the status of a custom resource.
        ready_ns: the last true time at which a pod became ready for the first time.
        has_custom: whether there has been a custom resource.
    """

    def __init__(self, truth: GroundTruth) -> None:
        self.changed_ns = self.ready_ns = 0
        self.has_custom = False
        self._truth = truth
        self._deletions: Counter[str] = Counter()
        self._claims: set[str] = set()
        self._mounted: set[str] = set()
        self._addresses: set[str] = set()
        self._living: set[str] = set()  # uids
        self._ready: set[str] = set()  # uids
        self._states: set[str] = set()  # of custom resources
        self._labels: dict[str, str] = {}  # in the order in which their keys first appeared
        self._labels_before: dict[tuple[str, str], int] = {}  # their number when a spec was left
        self._omissions = OmissionHistory()
        self._known_facts: dict[str, tuple[Object, list[Facts]]] = {}  # by uid
        truth.on_change.append(self._on_change)

    def _on_change(self, change: Change) -> None:
        before, after = change.before, change.after
        obj = after or before
        if obj is None or _is_left_out(change.resource, obj):
            return
        if before is None or after is None or generation_of(before) != generation_of(after):
            self.changed_ns = change.at_ns
        if change.resource == "pods":
            self.changed_ns = change.at_ns
            self._mounted.update(_claims_of(obj))
            if uid_of(obj) not in self._ready and is_true(obj, "Ready"):
                self._ready.add(uid_of(obj))
                self.ready_ns = change.at_ns
        elif change.resource == CLAIMS:
            self._claims.add(thing(CLAIMS, change.namespace, change.name))
        elif change.resource not in _BUILT_IN:
            self._note_custom(change, obj)
        self._labels.update(labels_of(obj))
        self._omissions.note(change, custom=change.resource not in _BUILT_IN)
        self._addresses.update(_addresses_of(change.resource, obj))
        if after is not None and not is_being_deleted(after):
            self._living.add(uid_of(obj))
        elif before is not None and not is_being_deleted(before):
            self._living.discard(uid_of(obj))
            if change.resource in HOLD_DATA and self._is_needed(before):
                self._deletions[thing(change.resource, change.namespace, change.name)] += 1

    def _note_custom(self, change: Change, obj: Object) -> None:
        self.has_custom = True
        status = obj.get("status")
        # A state that comes again is no progress: some operators alternate between two for ever.
        met = sorted(true_conditions(status))
        state = repr((uid_of(obj), generation_of(obj), stable_status(status), met))
        if state not in self._states:
            self._states.add(state)
            self.changed_ns = change.at_ns
        if change.before is not None and change.before.get("spec") != obj.get("spec"):
            self._labels_before.setdefault(_spec_key(change.before), len(self._labels))

    def _labels_of_detour(self, resource: Object) -> Iterator[str]:
        """Yield the paths of the labels that are new since a resource left its present spec."""
        known = self._labels_before.get(_spec_key(resource), len(self._labels))
        return (f"labels.{key}" for key in islice(self._labels, known, None))

    def _is_needed(self, obj: Object) -> bool:
        """Return whether an object belongs to a living resource.

        Volume claims usually name no owner: they are those of their namespace's owner, if it has
        one, and else any living custom resource may be theirs.
        """
        for holder in (obj, self._truth.get("namespaces", "", namespace_of(obj)) or {}):
            if owners := owners_of(holder):
                return any(owner.get("uid") in self._living for owner in owners)
        custom = [plural for plural in self._truth.names() if plural not in _BUILT_IN]
        return not any(map(self._truth.changed, custom)) or any(
            not is_being_deleted(resource)
            for plural in custom
            for resource in self._truth.objects(plural).values()
        )

    def end_state(self) -> EndState:
        """Return the end state as it is at present."""
        truth = self._truth
        counts: Counter[str] = Counter()
        facts: dict[str, Facts] = {}
        milestones: set[str] = set()
        for plural in truth.names():
            for obj in truth.objects(plural).values():
                if _is_left_out(plural, obj) or _is_record(truth, plural, obj):
                    continue
                # Names of provisioned volumes contain uids, which differ from run to run.
                title = _UID.sub("<uid>", _title(truth, plural, obj))
                if plural not in _BUILT_IN:
                    met = true_conditions(obj.get("status"))
                    # Only the condition that became true last is required. Earlier ones may be
                    # skipped: Kueue never sets PodsReady for a job that finishes while it is down.
                    last = max(met.values(), default="")
                    milestones.update(f"conditions.{name}" for name in met if met[name] < last)
                    milestones.update(self._labels_of_detour(obj))
                for own_facts in self._facts_of(plural, obj):
                    counts[title] += 1
                    facts.setdefault(title, Counter()).update(own_facts)
        in_use = {claim for pod in truth.objects("pods").values() for claim in _claims_of(pod)}
        leftovers = frozenset(self._mounted - in_use)
        deletions, claims = self._deletions.copy(), frozenset(self._claims)
        omissions = self._omissions.result()
        return EndState(
            counts, facts, deletions, claims, leftovers, omissions, frozenset(milestones)
        )

    def _facts_of(self, plural: str, obj: Object) -> list[Facts]:
        """Return the facts of each compared part of an object, computed once for each version."""
        known = self._known_facts.get(uid_of(obj))
        if known is not None and known[0] is obj:
            return known[1]
        chosen = _CHOSEN_FOR_PODS if plural == "pods" else _CHOSEN
        parts = [Counter(self._facts("", part, chosen)) for part in self._contents(plural, obj)]
        # An address that is not masked yet may become that of a pod later.
        if plural != "secrets" and not any(
            _ADDRESS.search(text) for one in parts for _, text in one
        ):
            self._known_facts[uid_of(obj)] = (obj, parts)
        return parts

    def _contents(self, plural: str, obj: Object) -> Iterator[Object]:
        """Yield the compared part of an object; for a slice, that of each endpoint."""
        if plural == "endpointslices":
            # How endpoints are spread over slices depends on the order in which pods came.
            for endpoint in obj.get("endpoints") or ():
                yield field(endpoint, "conditions", default={})
            return
        status = obj.get("status")
        content = {
            "deleted": is_being_deleted(obj),
            "labels": dict(labels_of(obj)),
            # Without these, the object would stay behind, or go too early, in a later deletion.
            "owners": [owner.get("kind") for owner in owners_of(obj)],
            "finalizers": list(finalizers_of(obj)),
        }
        content["status"] = stable_status(status)
        met = true_conditions(status)
        content["ready"] = "Ready" in met
        if plural not in _BUILT_IN:
            content["conditions"] = dict.fromkeys(met, True)
        if plural not in _NAMES_ONLY:
            content |= {key: value for key, value in obj.items() if key not in _NOT_CONTENT}
        if plural == "secrets":
            data = obj.get("data") or {}
            content["data"] = {key: self._digest(value) for key, value in data.items()}
        yield content

    def _digest(self, encoded: str) -> str:
        """Return a stand-in for a value of a Secret, which reports must not show."""
        with suppress(ValueError):
            encoded = self._mask_variable_parts(b64decode(encoded).decode())
        return f"<digest {blake2b(encoded.encode(), digest_size=4).hexdigest()}>"

    def _facts(self, path: str, value: Any, chosen: frozenset[str]) -> Iterator[tuple[str, str]]:
        """Yield the paths and plain values in a value; the order of lists does not count."""
        if isinstance(value, dict):
            for key, member in value.items():
                # Many operators rightly copy the annotations of a resource into its pod templates.
                if (key not in chosen or path == "data") and key != RIVAL_ANNOTATION:
                    yield from self._facts(f"{path}.{key}" if path else key, member, chosen)
        elif isinstance(value, list):
            for item in value:
                name = item.get("name", "") if isinstance(item, dict) else ""
                yield from self._facts(f"{path}[{name}]", item, chosen)
        elif str(value).isdigit() and _COUNTER.search(path):
            yield path, "<count>"
        elif isinstance(value, str):
            for line in self._mask_variable_parts(value).splitlines() or [""]:
                yield path, repr(line)
        elif value is not None:
            yield path, repr(value)

    def _mask_variable_parts(self, text: str) -> str:
        if self._truth.get("nodes", "", text) is not None:
            return "<node>"
        text = _TIME.sub("<time>", _UID.sub("<uid>", text))
        return _ADDRESS.sub(lambda ip: "<address>" if ip[0] in self._addresses else ip[0], text)


def _spec_key(resource: Object) -> tuple[str, str]:
    return uid_of(resource), json.dumps(resource.get("spec"), sort_keys=True)


def stable_status(status: object) -> dict[str, Any]:
    """Return the fields of a status that do not depend on the way; a custom one may be anything."""
    fields = status if isinstance(status, dict) else {}
    return {key: fields[key] for key in _STATUS if key in fields}


def true_conditions(status: object) -> dict[str, str]:
    """Return since when each true condition holds; a custom status may be anything."""
    conditions = status.get("conditions") if isinstance(status, dict) else None
    return {
        str(condition.get("type")): str(condition.get("lastTransitionTime", ""))
        for condition in (conditions if isinstance(conditions, list) else ())
        if isinstance(condition, dict) and condition.get("status") == "True"
    }


def _is_left_out(plural: str, obj: Object) -> bool:
    return (
        plural in _LEFT_OUT
        or LEADER_RECORD in annotations_of(obj)
        or (plural == "configmaps" and bool(HISTORY_NAME.fullmatch(name_of(obj))))
    )


def _is_record(truth: GroundTruth, plural: str, obj: Object) -> bool:
    """Return whether an object records an earlier template, a failed attempt or a scheduled run."""
    owner = owner_of_controller(obj) or {}
    if plural == "pods" and owner.get("kind") in {"Job", "ReplicaSet"}:
        job = truth.get("jobs", namespace_of(obj), owner["name"]) or {}
        return field(obj, "status", "phase") == "Failed" or _is_record(truth, "jobs", job)
    if plural == "replicasets":
        return bool(owner) and not field(obj, "spec", "replicas")
    return plural == "jobs" and owner.get("kind") == "CronJob"


def _claims_of(pod: Object) -> Iterator[str]:
    for volume in field(pod, "spec", "volumes", default=()) or ():
        if name := field(volume, "persistentVolumeClaim", "claimName"):
            yield thing(CLAIMS, namespace_of(pod), name)


def _addresses_of(plural: str, obj: Object) -> Iterator[str]:
    if plural == "pods":
        for key in ("podIPs", "hostIPs"):
            yield from (entry["ip"] for entry in field(obj, "status", key, default=()) or ())
    elif plural == "services":
        yield from field(obj, "spec", "clusterIPs", default=()) or ()
        balancers = field(obj, "status", "loadBalancer", "ingress", default=()) or ()
        yield from (balancer.get("ip", "") for balancer in balancers)


def _title(truth: GroundTruth, plural: str, obj: Object) -> str:
    """Return the name under which an object is compared; a generated name cannot be that."""
    namespace, owner = namespace_of(obj), owner_of_controller(obj)
    prefix = field(obj, "metadata", "generateName", default="")
    if plural == "persistentvolumes":
        claim = field(obj, "spec", "claimRef", default={}) or {}
        if claim.get("uid", "") and claim["uid"] in name_of(obj):
            return f"PersistentVolume of {thing(CLAIMS, claim['namespace'], claim['name'])}"
    if plural == "volumeattachments":
        name = field(obj, "spec", "source", "persistentVolumeName", default="")
        volume = truth.get("persistentvolumes", "", name)
        return (
            f"VolumeAttachment of {_title(truth, 'persistentvolumes', volume) if volume else name}"
        )
    if owner is None:
        return (
            f"{plural} named {prefix}*" if prefix else thing(plural, namespace, name_of(obj), obj)
        )
    kind = owner.get("kind")
    if kind == "StatefulSet" or not (prefix or kind in {"Deployment", "ReplicaSet"}):
        return thing(plural, namespace, name_of(obj), obj)
    if kind == "ReplicaSet":  # its name has a hash of the template
        replica_set = truth.get("replicasets", namespace, owner["name"])
        owner = owner_of_controller(replica_set or {}) or owner
    return f"{plural} of {thing('', namespace, owner['name'], owner)}"
