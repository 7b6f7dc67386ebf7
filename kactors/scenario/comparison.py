"""Compares a scenario's end with that of the same run with other programs in the control plane.

Both runs have the same seed, faults and workload. What chance, time and made-up names decide is
left out. Objects with made-up names stand for what controls them, and are counted.
"""

import json
import re
from collections import Counter
from collections.abc import Callable, Collection, Iterator
from typing import Any, ClassVar, Final

import attrs

from kactors.api.errors import UnknownKind
from kactors.api.meta import is_being_deleted, name_of, namespace_of, owner_of_controller, uid_of
from kactors.api.objects import Object, field
from kactors.api.redaction import is_sensitive
from kactors.api.registry import REGISTRY
from kactors.client.events import SPAM_BURST, WARNING
from kactors.console.redaction.passwords import REDACTED
from kactors.scenario.clients import HISTORY_NAME
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.oracle import Oracle, Scene
from kactors.scenario.oracles import ORACLES
from kactors.scenario.runner.ground_truth import Change
from kactors.scenario.runner.outcome import Outcome
from kactors.scenario.runner.run import Options, run
from kactors.scenario.runner.run_environment import RunEnvironment
from kactors.scenario.scenario import Scenario
from kactors.scenario.why.objects import thing

#: Signs of life, and messages, which are compared by their reasons.
_LEFT_OUT: Final = ("events", "leases")
#: Fields that depend on randomness, time or generated names, at any depth.
_MASKED: Final = (
    "addresses",
    "batch.kubernetes.io/controller-uid",
    "clusterIP",
    "clusterIPs",
    "containerID",
    "controller-revision-hash",
    "controller.kubernetes.io/hash",
    "controller-uid",
    "creationTimestamp",
    "currentRevision",
    "generation",
    "healthCheckNodePort",
    "hints",
    "hostIP",
    "hostIPs",
    "hostname",
    "imageID",
    "images",
    "ip",
    "lastState",
    "managedFields",
    "message",
    "nodeInfo",
    "nodeName",
    "nodePort",
    "observedGeneration",
    "ownerReferences",
    "persistentVolumeName",
    "pod-template-hash",
    "podIP",
    "podIPs",
    "resourceVersion",
    "restartCount",
    "targetRef",
    "topology.kubernetes.io/zone",
    "uid",
    "updateRevision",
    "volume.kubernetes.io/selected-node",
    "volumeHandle",
    "volumeName",
    "volumesAttached",
    "volumesInUse",
    "zone",
)
_MASKED_ENDS: Final = ("At", "Time", "Timestamp", "-at", "-time")
#: The made-up end of the name of a volume in each pod, and uids in paths.
_MADE_UP: Final = re.compile(
    "(?<=kube-api-access-)[a-z0-9]{5}|[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}"
)
#: The fields that identify the items of a list.
_KEYS: Final = ("type", "name", "key", "containerPort", "port")
#: Components that are never replaced: their events depend on where pods and leaders are.
_IN_BOTH: Final = ("kubelet", "kube-proxy", "simulated-volume-controllers")
#: Components whose pod events depend on the pod's node, which is random.
_OF_NODES: Final = ("attachdetach-controller", "node-controller", "taint-eviction-controller")


@attrs.frozen
class Group:
    """The objects that are compared under one name.

    Attributes:
        resource: plural name of their kind.
        count: how many there are.
        fields: how often there is which value, by its path and as JSON.
    """

    resource: str
    count: int = 0
    fields: Counter[tuple[str, str]] = attrs.field(factory=Counter)


@attrs.frozen
class End:
    """The final state of a run.

    Attributes:
        objects: by kind and name; those with made-up names by what controls them.
        events: objects and reasons of the Events that the control plane has written.
        crowded: objects with so many Events that further ones were dropped.
    """

    objects: dict[str, Group] = attrs.field(factory=dict)
    events: frozenset[tuple[str, str]] = frozenset()
    crowded: frozenset[str] = frozenset()


@attrs.frozen
class Difference:
    """One difference between two final states.

    Attributes:
        what: the objects, or a goal.
        field: the path of a field; empty for the number of objects.
        ours: the value with the built-in components; None for none.
        theirs: the value with the given programs.
    """

    what: str
    field: str
    ours: Any
    theirs: Any

    def __str__(self) -> str:
        subject = f"{self.what} {self.field}" if self.field else f"the number of {self.what}"
        ours, theirs = ("none" if value is None else value for value in (self.ours, self.theirs))
        return f"{subject} is {ours} with the built-in components, but {theirs} with your programs"


class EndObserver(Oracle):
    """Observes a run to describe its final state; reports no violations.

    Args:
        scene: see `Oracle`.
        warnings: whether Events that warn count. Faults strike other requests in each run.

    Attributes:
        end: None until the run has ended.
    """

    name: ClassVar[str] = "end observer"

    def __init__(self, scene: Scene, *, warnings: bool = True) -> None:
        super().__init__(scene)
        self._warnings = warnings
        self.end: End | None = None
        #: The label under which each object is compared, by uid.
        self._places: dict[str, str] = {}
        #: The same by kind and name, as some Events and references have no uid.
        self._named: dict[str, str] = {}
        scene.truth.on_change.append(self._on_change)

    def _on_change(self, change: Change) -> None:
        if change.before is None and change.after is not None:
            label = self._comparison_label(change.resource, change.after)
            self._places[uid_of(change.after)] = label
            namespace, name = namespace_of(change.after), name_of(change.after)
            self._named[thing(change.resource, namespace, name)] = label

    def _comparison_label(self, plural: str, obj: Object) -> str:
        """Return the label under which an object is compared: its own, or its controller's."""
        namespace, name = namespace_of(obj), name_of(obj)
        owner = owner_of_controller(obj)
        if plural == "persistentvolumes":
            claim = field(obj, "spec", "claimRef", "uid", default="")
            if claim and claim in name:
                return f"PersistentVolume of {self._places.get(claim, 'a claim')}"
            return thing(plural, "", name)
        if plural == "volumeattachments":
            volume = field(obj, "spec", "source", "persistentVolumeName", default="")
            label = self._named.get(thing("persistentvolumes", "", volume), volume)
            return f"VolumeAttachment of {label}"
        if plural == "ipaddresses":
            parent = field(obj, "spec", "parentRef", default={})
            return f"IPAddress of {parent.get('namespace')}/{parent.get('name')}"
        if owner is not None and (owner["kind"], plural) != ("StatefulSet", "pods"):
            whose = self._places.get(owner["uid"], thing("", namespace, owner["name"], owner))
            return f"{plural} of {whose.rpartition(' of ')[2]}"
        if owner is None and (made_up := field(obj, "metadata", "generateName")):
            return thing(plural, namespace, f"{made_up}*")
        return thing(plural, namespace, name)

    def finish(self, *, converged: bool) -> None:
        """Record the final state."""
        del converged
        truth = self.scene.truth
        objects: dict[str, Group] = {}
        for resource in truth.resources():
            if resource.plural in _LEFT_OUT:
                continue
            for obj in truth.objects(resource.plural).values():
                if resource.plural == "serviceaccounts" and not self._is_for_pods(obj):
                    continue
                if resource.plural == "configmaps" and HISTORY_NAME.fullmatch(name_of(obj)):
                    continue
                label = self._places[uid_of(obj)]
                group = objects.get(label) or Group(resource.plural)
                group.fields.update(_facts(resource.plural, obj))
                objects[label] = attrs.evolve(group, count=group.count + 1)
        self.end = End(objects, *self._events())

    def _is_for_pods(self, account: Object) -> bool:
        """Return False for the accounts of controllers, which built-in ones do not need."""
        namespace, name = namespace_of(account), name_of(account)
        return (
            namespace != "kube-system"
            or name == "default"
            or any(
                field(pod, "spec", "serviceAccountName") == name
                for pod in self.scene.truth.in_namespace("pods", namespace)
            )
        )

    def _events(self) -> tuple[frozenset[tuple[str, str]], frozenset[str]]:
        """Return objects with the reasons of their Events, and those with too many."""
        reasons = set()
        counts: Counter[tuple[str, str, str]] = Counter()
        for event in self.scene.truth.objects("events").values():
            source = field(event, "source", "component") or event.get("reportingComponent", "")
            if source in _IN_BOTH:
                continue
            about = event.get("involvedObject") or {}
            named = thing("", about.get("namespace", ""), about.get("name", ""), about)
            label = self._places.get(about.get("uid", "")) or self._named.get(named, named)
            if source in _OF_NODES and about.get("kind") == "Pod":
                label = "pods"
            counts[label, named, source] += event.get("count") or 1
            if self._warnings or event.get("type") != WARNING:
                reasons.add((label, event.get("reason", "")))
        crowded = {subject for (subject, _, _), count in counts.items() if count >= SPAM_BURST}
        return frozenset(reasons), frozenset(crowded)


def _facts(plural: str, obj: Object) -> Iterator[tuple[str, str]]:
    """Yield the paths and values of the fields that matter."""
    yield "is being deleted", json.dumps(is_being_deleted(obj))
    for name, value in obj.items():
        if name == "metadata":
            value = {name: value.get(name) for name in ("annotations", "finalizers", "labels")}
        elif plural == "nodes" and name == "status":
            value = {"conditions": value.get("conditions")}
        elif plural == "persistentvolumes" and name == "spec":
            value = value | {"nodeAffinity": None}  # it follows the node of the first pod
        yield from _leaf_values(name, value)


def _leaf_values(path: str, value: Any) -> Iterator[tuple[str, str]]:
    if isinstance(value, dict) and value:
        for name, child in value.items():
            if name not in _MASKED and not name.endswith(_MASKED_ENDS):
                yield from _leaf_values(f"{path}.{name}", child)
    elif isinstance(value, list | tuple) and value and isinstance(value[0], dict):
        for child in value:
            key = next((str(child[name]) for name in _KEYS if name in child), "")
            yield from _leaf_values(f"{path}[{_MADE_UP.sub('*', key)}]", child)
    elif value not in (None, "", [], {}, ()):
        yield path, _MADE_UP.sub("*", json.dumps(value, sort_keys=True))


def differences(ours: End, theirs: End, kinds: Collection[str] = ()) -> Iterator[Difference]:
    """Yield the differences between two final states.

    Args:
        ours: the end with the built-in components.
        theirs: the end with the given programs.
        kinds: the kinds that count, named as for kubectl; all by default, and Events.

    Raises:
        InvalidScenario: one of the kinds cannot be compared.
    """
    groups = ours.objects | theirs.objects
    plurals = {_plural_of(kind, {group.resource for group in groups.values()}) for kind in kinds}
    for label in sorted(groups):
        mine, other = ours.objects.get(label), theirs.objects.get(label)
        if kinds and groups[label].resource not in plurals:
            continue
        if mine is None or other is None or mine.count != other.count:
            yield Difference(label, "", mine and mine.count, other and other.count)
            continue
        here, there = mine.fields - other.fields, other.fields - mine.fields
        for path in sorted({path for path, _ in (*here, *there)}):
            values = (_values(fields, path, mine.count) for fields in (here, there))
            if is_sensitive(f"Secret.{path}" if mine.resource == "secrets" else path):
                values = (value and REDACTED for value in values)
            yield Difference(label, path, *values)
    if kinds:
        return
    for subject, reason in sorted(ours.events ^ theirs.events):
        if subject in ours.crowded | theirs.crowded:
            continue
        in_ours = (subject, reason) in ours.events
        yield Difference(subject, f"Event {reason}", in_ours, not in_ours)


def _plural_of(kind: str, present: Collection[str]) -> str:
    """Return the plural name of a built-in kind, or of a custom one of which there are objects."""
    try:
        plural = REGISTRY.by_name(kind).plural
    except UnknownKind:
        plural = custom if (custom := kind.partition(".")[0]) in present else ""
    if plural in {"", *_LEFT_OUT}:
        raise InvalidScenario(f"{kind!r} is not compared: give one of {', '.join(sorted(present))}")
    return plural


def _values(fields: Counter[tuple[str, str]], path: str, count: int) -> Any:
    """Return the values of a field, with their numbers if several objects have it."""
    counts = {value: number for (field_path, value), number in fields.items() if field_path == path}
    if not counts:
        return None
    if count == 1 and len(counts) == 1:
        return json.loads(next(iter(counts)))
    return ", ".join(f"{value} ({number})" for value, number in sorted(counts.items()))


@attrs.frozen
class Comparison:
    """Two runs of a scenario: with the built-in components, and with programs in their place.

    Attributes:
        seed: of both runs.
        programs: command lines, by the components that they replace.
        theirs: the result with the programs.
        ours: the result with the built-in components; None if the first run was interrupted.
        differences: between the ends, if both runs have come to one.
    """

    scenario: str
    seed: int
    programs: dict[str, str]
    theirs: Outcome
    ours: Outcome | None = None
    differences: tuple[Difference, ...] = ()

    @property
    def complete(self) -> bool:
        """True if neither run was interrupted."""
        return self.ours is not None and not self.ours.interrupted

    @property
    def alike(self) -> bool:
        """True if both final states are known, and equal."""
        return self.complete and not self.differences

    def as_json(self) -> dict[str, Any]:
        """Return the JSON object of ``kactors compare --json``; see the manual."""
        runs = {"built_in": self.ours, "programs": self.theirs}
        return {
            "scenario": self.scenario,
            "seed": self.seed,
            "programs": self.programs,
            "alike": self.alike if self.complete else None,
            "differences": [attrs.asdict(difference) for difference in self.differences],
            "runs": {
                name: None
                if outcome is None
                else {
                    "verdict": outcome.verdict,
                    "violations": [violation.text for violation in outcome.violations],
                    "virtual_s": round(outcome.virtual_s, 3),
                    "wall_s": round(outcome.wall_s, 3),
                    "digest": outcome.digest,
                }
                for name, outcome in runs.items()
            },
        }


def compare(
    scenario: Scenario,
    seed: int = 0,
    *,
    controller_manager: str = "",
    scheduler: str = "",
    kinds: Collection[str] = (),
    each_second: Callable[[RunEnvironment], bool] | None = None,
) -> Comparison:
    """Run a scenario with the built-in components and with programs in their place; compare.

    Args:
        scenario: the scenario; programs in its topology are in both runs.
        seed: the seed of both runs.
        controller_manager, scheduler: command lines of the programs; see `Topology`.
        kinds: see `differences`.
        each_second: called after each second of virtual time; returns whether to end the run there.

    Raises:
        ProgramError: a command line names no program.
        ClusterError: a program does not do the work of its component.
        InvalidTopology, InvalidScenario: the scenario is impossible, or leaves nothing to compare.
        GoalRaised: a goal's predicate raised.
    """
    commands = {"controller_manager": controller_manager, "scheduler": scheduler}
    chosen: dict[str, Any] = {name: line for name, line in commands.items() if line}
    changed = attrs.evolve(scenario, topology=attrs.evolve(scenario.topology, **chosen))
    replaced = changed.topology.replaced
    # The programs come first: one that cannot take the place is named at once.
    theirs, their_end = _run_observed(changed, seed, each_second)
    if theirs.interrupted:
        return Comparison(scenario.name, seed, replaced, theirs)
    ours, our_end = _run_observed(scenario, seed, each_second)
    if ours.interrupted:
        return Comparison(scenario.name, seed, replaced, theirs, ours)
    all_differences = list(_verdict_differences(ours, theirs))
    if our_end is not None and their_end is not None:  # both have come up
        all_differences += differences(our_end, their_end, kinds)
    elif not all_differences:
        raise InvalidScenario(
            f"both runs fail before their end: {ours.violations[0].text}. "
            "Make the scenario pass with `kactors run` first"
        )
    return Comparison(scenario.name, seed, replaced, theirs, ours, tuple(all_differences))


def _run_observed(
    scenario: Scenario, seed: int, each_second: Callable[[RunEnvironment], bool] | None
) -> tuple[Outcome, End | None]:
    observers: list[EndObserver] = []

    def make_observer(scene: Scene) -> Oracle:
        observers.append(EndObserver(scene, warnings=not scenario.faults))
        return observers[0]

    options = Options(keep_going=True, oracles=(*ORACLES, make_observer), each_second=each_second)
    outcome, _ = run(scenario, seed, options)
    return outcome, observers[0].end


def _verdict_differences(ours: Outcome, theirs: Outcome) -> Iterator[Difference]:
    """Yield the goals that only one run has met, and violations that only one run has."""
    for mine, other in zip(ours.goals, theirs.goals, strict=True):
        if mine.standing != other.standing:
            yield Difference(f"goal {mine.name!r}", "met", mine.standing, other.standing)
    here, there = (
        {wrong.signature: wrong.text for wrong in outcome.violations if wrong.by != "goal"}
        for outcome in (ours, theirs)
    )
    for signature in sorted(here.keys() ^ there.keys()):
        yield Difference(signature, "violated", here.get(signature), there.get(signature))
