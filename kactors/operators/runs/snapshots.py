"""The stored objects as sets of facts that can be compared, and conditions on such facts."""

import re
from base64 import b64decode
from collections.abc import Iterator
from hashlib import blake2b
from typing import Any, Final, NamedTuple

import attrs

from kactors.api.meta import annotations_of, is_being_deleted, labels_of, owner_of_controller
from kactors.api.objects import Object, field
from kactors.api.redaction import is_sensitive
from kactors.api.registry import REGISTRY
from kactors.cluster.dns import is_of_dns
from kactors.console.redaction.passwords import REDACTED
from kactors.operators.inputs.field_values import MARKER
from kactors.scenario.assertions.predicates import Predicate
from kactors.scenario.runner.convergence import unsettled
from kactors.scenario.runner.end_state import LEADER_RECORD, stable_status, true_conditions
from kactors.scenario.runner.ground_truth import Change, GroundTruth
from kactors.scenario.runner.view import View
from kactors.scenario.stand_ins import is_stand_in
from kactors.scenario.why.objects import thing

#: The path of the fact that an object exists.
EXISTS: Final = "exists"
#: Kinds that only follow from others, or record the past.
_DERIVED: Final = frozenset((
    "controllerrevisions", "customresourcedefinitions", "endpoints", "endpointslices", "events",
    "ipaddresses", "leases", "nodes", "persistentvolumes", "replicasets", "volumeattachments",
))  # fmt: skip
_WORKLOADS: Final = ("DaemonSet", "Job", "ReplicaSet", "StatefulSet")
#: Fields that the cluster chooses.
_CHOSEN: Final = frozenset((
    "caBundle", "clusterIP", "clusterIPs", "creationTimestamp", "healthCheckNodePort", "nodeName",
    "resourceVersion", "uid", "volumeName",
))  # fmt: skip
_NOT_CONTENT: Final = ("apiVersion", "kind", "metadata", "status")
#: Longer annotations are copies of a whole spec, in which every value would seem to have arrived.
_ANNOTATION_MAX: Final = 120
_TIME: Final = re.compile(r"\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d(?:\.\d+)?")
_SHOWN_MAX: Final = 100


class Fact(NamedTuple):
    """One value in one object, such as ``("Service db", "spec.type", "NodePort")``."""

    title: str
    path: str
    value: str

    @property
    def kind(self) -> str:
        """The kind of the object."""
        return self.title.partition(" ")[0]

    @property
    def part(self) -> str:
        """The object, or its pod template: operators change that only under more conditions."""
        return f"{self.title} template" if self.path.startswith("spec.template.") else self.title

    @property
    def is_of_pods(self) -> bool:
        """True if the fact is about a pod or a pod template."""
        return self.kind == "pod" or self.part != self.title

    @property
    def follows(self) -> bool:
        """True if the fact only follows from the start of pods: a status, or a PVC."""
        return self.path.startswith("status.") or self.kind == "PersistentVolumeClaim"

    def mentions(self, marker: str) -> bool:
        """Return whether the path or the value contains a text as a whole word."""
        text = f"{self.path} {self.value}"
        return marker in text and bool(re.search(rf"(?<!\d){re.escape(marker)}(?!\d)", text))

    @property
    def text(self) -> str:
        """The field with its value, unless that is sensitive and not one of our own markers."""
        if is_sensitive(self.path) and not MARKER.fullmatch(self.value):
            return f"{self.path}: {REDACTED}"
        if len(self.value) > _SHOWN_MAX:
            return f"{self.path}: {self.value[:_SHOWN_MAX]}..."
        return f"{self.path}: {self.value}"


Snapshot = frozenset[Fact]


class Snapshots:
    """Takes snapshots of a cluster; the facts of an object are computed once for each version.

    Args:
        subject: the title of the resource that the user changes. Only its status counts.
        with_status: whether the whole status of custom resources counts, too.
    """

    def __init__(self, truth: GroundTruth, subject: str = "", *, with_status: bool = False) -> None:
        self._with_status = with_status
        self._truth = truth
        self._subject = subject
        self._facts: dict[tuple[str, str, str], tuple[Object, list[Fact]]] = {}
        self._latest: tuple[int, Snapshot] = (-1, frozenset())

    def take(self) -> Snapshot:
        """Return the present facts."""
        if self._latest[0] != self._truth.writes:
            self._latest = (self._truth.writes, frozenset(self._all_facts()))
        return self._latest[1]

    def changed_by(self, change: Change) -> Snapshot:
        """Return the facts that a single change has added or removed."""
        if change.resource in _DERIVED:
            return frozenset()
        key = (change.namespace, change.name)
        before, after = (
            frozenset(self._of(change.resource, key, obj) if obj else ())
            for obj in (change.before, change.after)
        )
        if change.resource == "pods" and not (before or after):  # a pod of a workload
            return frozenset((Fact(thing("pods", *key), EXISTS, ""),))
        return before ^ after

    def _all_facts(self) -> Iterator[Fact]:
        for plural in self._truth.names():
            for key, obj in () if plural in _DERIVED else self._truth.objects(plural).items():
                if key[1].startswith("system:"):
                    continue
                known = self._facts.get((plural, *key))
                if known is None or known[0] is not obj:
                    known = self._facts[plural, *key] = (obj, list(self._of(plural, key, obj)))
                yield from known[1]

    def _of(self, plural: str, key: tuple[str, str], obj: Object) -> Iterator[Fact]:
        # The templates of workloads are compared instead of their pods, which may rightly lag.
        is_derived = plural == "pods" and (owner_of_controller(obj) or {}).get("kind") in _WORKLOADS
        is_foreign = LEADER_RECORD in annotations_of(obj) or is_stand_in(obj)
        # CoreDNS has some of the values by which changes are traced, such as a priority class.
        if is_derived or is_foreign or is_of_dns(obj) or is_being_deleted(obj):
            return
        prefix = field(obj, "metadata", "generateName")
        title = thing(plural, key[0], f"{prefix}*" if prefix else key[1], obj)
        content: Object = {key: value for key, value in obj.items() if key not in _NOT_CONTENT}
        content["metadata"] = {"labels": {**labels_of(obj)}, "annotations": {**annotations_of(obj)}}
        if title == self._subject:
            conditions = dict.fromkeys(true_conditions(obj.get("status")), True)
            content = {"status": {**stable_status(obj.get("status")), "conditions": conditions}}
        elif self._with_status and not REGISTRY.find_kind(obj["apiVersion"], obj["kind"]):
            content["status"] = obj.get("status")
        elif plural == "secrets":
            content["data"] = {key: _hidden(text) for key, text in (obj.get("data") or {}).items()}
        yield Fact(title, EXISTS, "")
        yield from (Fact(title, path, value) for path, value in _flattened("", content))


def _hidden(encoded: str) -> list[str]:
    """Return a digest and the markers of a Secret's value, which reports must not show."""
    text = b64decode(encoded or "").decode(errors="replace")
    digest = blake2b(text.encode(), digest_size=4).hexdigest()
    return [f"<digest {digest}>", *MARKER.findall(text)]


def _flattened(path: str, value: Any) -> Iterator[tuple[str, str]]:
    """Yield the paths and plain values in a value; the order of lists and lines does not count."""
    if isinstance(value, dict):
        for key, member in value.items():
            is_copy = path.endswith("annotations") and (
                len(str(member)) > _ANNOTATION_MAX or str(member).startswith(("{", "["))
            )
            if key not in _CHOSEN and not is_copy:
                yield from _flattened(f"{path}.{key}" if path else key, member)
    elif isinstance(value, list):
        for item in value:
            name = item.get("name", "") if isinstance(item, dict) else ""
            yield from _flattened(f"{path}[{name}]", item)
    elif value is not None:
        for line in _TIME.sub("<time>", str(value)).splitlines() or [""]:
            yield path, line.strip()


@attrs.frozen(repr=False)
class Has(Predicate):
    """An object has a value at a path, or it exists if the path is ``exists``."""

    title: str
    path: str
    value: str = ""

    def __str__(self) -> str:
        fact = Fact(self.title, self.path, self.value)
        return f"{self.title} exists" if self.path == EXISTS else f"{self.title} has {fact.text}"

    def missing(self, view: View) -> str:
        """Say that the object lacks the value."""
        fact = Fact(self.title, self.path, self.value)
        subject = self.title if self.path.startswith("status.") else ""
        if fact in _snapshots_of(view.truth, subject).take():
            return ""
        return (
            f"{self.title} is missing" if self.path == EXISTS else f"{self.title} lacks {fact.text}"
        )

    def evidence(self, view: View) -> str:
        """Say that the object has the value."""
        del view
        return str(self)


@attrs.frozen(repr=False)
class Mentioned(Predicate):
    """A text is in some object other than the resource with the title ``subject``."""

    text: str
    subject: str

    def missing(self, view: View) -> str:
        """Say that no object has the text."""
        facts = _snapshots_of(view.truth, self.subject).take()
        return (
            "" if any(fact.mentions(self.text) for fact in facts) else f"no object has {self.text}"
        )


@attrs.frozen(repr=False)
class MoreThan(Predicate):
    """There are more than ``count`` objects of a kind."""

    count: int
    kind: str

    def missing(self, view: View) -> str:
        """Say that no object was added."""
        facts = _snapshots_of(view.truth, "").take()
        count = sum((fact.kind, fact.path) == (self.kind, EXISTS) for fact in facts)
        return "" if count > self.count else f"no {self.kind} was created"


_LAST: Final[dict[tuple[GroundTruth, str], Snapshots]] = {}


def _snapshots_of(truth: GroundTruth, subject: str) -> Snapshots:
    """Return the same `Snapshots` for each second of a run: predicates have no state."""
    if (truth, subject) not in _LAST:
        _LAST.clear()
        _LAST[truth, subject] = Snapshots(truth, subject)
    return _LAST[truth, subject]


@attrs.frozen(repr=False)
class Settled(Predicate):
    """All workloads have their pods, and these are ready."""

    def missing(self, view: View) -> str:
        """Say what is still awaited."""
        return next(unready_pods(view), "")


def unready_pods(view: View) -> Iterator[str]:
    """Yield what has not settled, except for old pods that an operator has to replace itself."""
    for awaited in unsettled(view):
        is_manual = field(awaited.obj or {}, "spec", "updateStrategy", "type") == "OnDelete"
        if not (is_manual and "updatedReplicas" in awaited.text):
            yield awaited.text
