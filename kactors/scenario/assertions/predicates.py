"""Predicates for goals about a cluster; users write their own in the same way.

A predicate is a frozen attrs class below `Predicate` with one method, which returns what is missing
in a `View`. It never sends a message and has no state. One that names objects also defines
`Predicate.unmatched`, so that a misspelt name cannot pass as a goal that held.
"""

from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Iterator
from functools import partial
from typing import ClassVar, Final

import attrs

from kactors.api.labels import LabelSelector
from kactors.api.meta import (
    generation_of,
    get_condition,
    is_being_deleted,
    is_true,
    labels_of,
    name_of,
    uid_of,
)
from kactors.api.objects import Object, field
from kactors.cluster.components import CONTROLLER_MANAGER, SCHEDULER
from kactors.faults.checks import as_call
from kactors.interpreter import classes
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.runner.ground_truth import Name
from kactors.scenario.runner.known_objects import WORKLOADS, did_you_mean
from kactors.scenario.runner.view import View
from kactors.scenario.why.containers import unreported_ends
from kactors.scenario.why.explanation import Explanation
from kactors.scenario.why.lives import PodLife, lives_in, pod_deletion
from kactors.scenario.why.nodes import master_troubles, not_ready
from kactors.scenario.why.objects import WORKLOAD_RESOURCES, thing
from kactors.scenario.why.pods import about_pods
from kactors.scenario.why.records import Records, container_statuses
from kactors.scenario.why.refusals import refusal_text
from kactors.scenario.why.unready import states_of
from kactors.scenario.why.workloads import explain_shortages, workload_named, workloads_of

_ZONE: Final = "topology.kubernetes.io/zone"
_LEADERLESS: Final = {
    "etcd": "etcd has no leader",
    "scheduler": "no scheduler leads",
    "controllers": "no controller manager leads",
}


@classes.frozen(repr=False)
class Predicate(ABC):
    """A condition on the state of a cluster."""

    #: Whether it reads what only the level of detail ``exact`` has; a run with it is then exact.
    needs_exact: ClassVar[bool] = False

    def __repr__(self) -> str:
        return as_call(self)

    @abstractmethod
    def missing(self, view: View) -> str:
        """Return why the predicate does not hold; an empty string if it holds.

        `Undecided` if it is too early to decide: then the goal is neither met nor violated.
        """

    def unmatched(self, view: View) -> str:
        """Describe the objects of the predicate that never existed in the run; empty if all did.

        The text becomes a warning, such as "no Deployment `wbe`; did you mean `web`?".
        """
        del view
        return ""

    def evidence(self, view: View) -> str:
        """Describe why the predicate holds, for the message of a `Not`; may be empty."""
        del view
        return ""

    def tests_nothing(self, view: View) -> bool:
        """Return whether a goal with only this predicate counts as not judged."""
        return bool(self.unmatched(view))

    def explanation(self, view: View, records: Records) -> Explanation:
        """Explain why a goal has failed; without a result, the pods in its text are explained."""
        del view, records
        return Explanation()


class PodPredicate(Predicate):
    """A condition on the pods that a prefix selects."""

    __slots__ = ()
    prefix: str
    namespace: str

    def _counts(self, view: View, namespace: str, pod: str) -> bool:
        return namespace == self.namespace and view.known.selects(self.prefix, (namespace, pod))

    def unmatched(self, view: View) -> str:
        """Describe a prefix that no pod has had."""
        return view.known.no_pod_named(self.namespace, self.prefix)

    def _lives(self, view: View, records: Records) -> list[PodLife]:
        lives = lives_in(records, self.namespace, view.now_s)
        return [life for life in lives if self._counts(view, self.namespace, name_of(life.last))]

    def explanation(self, view: View, records: Records) -> Explanation:
        """Explain the workloads of the pods; only the one with that name, if that lacks pods."""
        return self._shortages(view, records, None)

    def _shortages(self, view: View, records: Records, wanted: int | None) -> Explanation:
        """Return `explanation`, given the number of pods that are needed in all."""
        kind, _, name = self.prefix.removesuffix("-").rpartition("/")
        resources, now_s = [f"{kind}s"] if kind else WORKLOAD_RESOURCES, view.now_s
        workloads = workloads_of(records, (life.last for life in self._lives(view, records)), now_s)
        counts_old = wanted is not None
        wanted = wanted if len(workloads) <= 1 else None
        explain = partial(
            explain_shortages, records, at_s=now_s, wanted=wanted, counts_old=counts_old
        )
        own = workload_named(records, self.namespace, name, now_s, resources)
        return explain([own]) or explain(workloads)


class Undecided(str):
    """The result of a predicate that is neither true nor false yet, with the reason."""

    __slots__ = ()


def stored(view: View, resource: str) -> dict[Name, Object]:
    """Return the objects of a resource. Raises: `InvalidScenario`, if there is no such resource."""
    try:
        return view.truth.objects(resource)
    except KeyError:
        hint = did_you_mean(resource.lower(), view.truth.names())
        text = f"there is no resource {resource!r}: give the plural in lower case{hint}"
        raise InvalidScenario(text) from None


def _joined(separator: str, texts: Iterable[str]) -> str:
    """Join texts; the result is undecided if one of them is."""
    parts = tuple(texts)
    joined = separator.join(parts)
    return Undecided(joined) if any(isinstance(part, Undecided) for part in parts) else joined


def _predicate_tuple(predicates: tuple[Predicate, ...]) -> tuple[Predicate, ...]:
    return tuple(predicates)


@classes.frozen(repr=False)
class AllOf(Predicate):
    """All of several predicates hold."""

    predicates: tuple[Predicate, ...] = attrs.field(converter=_predicate_tuple)

    def missing(self, view: View) -> str:
        """Return the reasons of all predicates that do not hold."""
        texts = [text for predicate in self.predicates if (text := predicate.missing(view))]
        definite = [text for text in texts if not isinstance(text, Undecided)]
        return _joined("; ", definite or texts)

    def explanation(self, view: View, records: Records) -> Explanation:
        """Explain the predicates that do not hold."""
        return _explanation_of_failed(self.predicates, view, records)


def _explanation_of_failed(parts: Iterable[Predicate], view: View, records: Records) -> Explanation:
    texts = [(part, part.missing(view)) for part in parts]
    failed = (part for part, text in texts if text and not isinstance(text, Undecided))
    return Explanation.merged(part.explanation(view, records) for part in failed)


@classes.frozen(repr=False)
class AnyOf(Predicate):
    """At least one of several predicates holds."""

    predicates: tuple[Predicate, ...] = attrs.field(converter=_predicate_tuple)

    def missing(self, view: View) -> str:
        """Return the reasons of all predicates, if none holds."""
        texts = [predicate.missing(view) for predicate in self.predicates]
        return _joined(" and ", texts) if all(texts) else ""

    def explanation(self, view: View, records: Records) -> Explanation:
        """Explain all predicates."""
        return _explanation_of_failed(self.predicates, view, records)


@classes.frozen(repr=False)
class Not(Predicate):
    """Another predicate does not hold."""

    predicate: Predicate

    def missing(self, view: View) -> str:
        """Describe the other predicate if it holds."""
        missing = self.predicate.missing(view)
        if isinstance(missing, Undecided):
            return missing
        if missing:
            return ""
        return self.predicate.evidence(view) or f"{self.predicate} is true, but should be false"

    def explanation(self, view: View, records: Records) -> Explanation:
        """Explain a trouble that should not have occurred."""
        is_trouble = isinstance(self.predicate, Pending | RolloutFailed | Waiting)
        return self.predicate.explanation(view, records) if is_trouble else Explanation()


@classes.frozen(repr=False)
class Ready(Predicate):
    """A workload has a number of ready pods, by its status.

    Attributes:
        name: the name of a Deployment, StatefulSet, DaemonSet or ReplicaSet.
        replicas: the minimum number of ready pods; by default the desired number.
        kind: plural name of its kind; needed only if a Deployment has the same name.
        image: count only pods whose first container has it.
    """

    name: str
    replicas: int | None = None
    kind: str = "deployments"
    namespace: str = "default"
    image: str = ""

    def missing(self, view: View) -> str:
        """Describe how many pods are ready, and the problem of the first unready one."""
        kind, workload = self._workload(view)
        if workload is None:
            if self.kind == WORKLOADS[0]:
                return f"there is no workload {self.name} in namespace {self.namespace}"
            return f"there is no {thing(self.kind, self.namespace, self.name)}"
        wanted, if_enough = self.replicas, ""
        if wanted is None and kind == "daemonsets":
            wanted = int(field(workload, "status", "desiredNumberScheduled", default=1))
            if field(workload, "status", "observedGeneration", default=0) < generation_of(workload):
                if_enough = Undecided(f"the status of {self.name} is older than its spec")
        elif wanted is None:
            wanted = int(field(workload, "spec", "replicas", default=1))
        if self.image:
            ready = self._ready_count_of_image(view, workload)
        else:
            counter = "numberReady" if kind == "daemonsets" else "readyReplicas"
            ready = int(field(workload, "status", counter, default=0))
        if ready >= wanted:
            return if_enough
        image = f" with image {self.image}" if self.image else ""
        why = self._unready(view, workload)
        return f"{ready} of {wanted} pods of {self.name} are ready{image}{why and f'; {why}'}"

    def unmatched(self, view: View) -> str:
        """Describe a workload that has never existed."""
        return view.known.never_existed(self._kinds, self.namespace, self.name)

    def explanation(self, view: View, records: Records) -> Explanation:
        """Explain the workload."""
        workload = workload_named(records, self.namespace, self.name, view.now_s, self._kinds)
        return explain_shortages(
            records, [workload], view.now_s, wanted=self.replicas, counts_old=not self.image
        )

    @property
    def _kinds(self) -> tuple[str, ...]:
        return WORKLOADS if self.kind == WORKLOADS[0] else (self.kind,)

    def _unready(self, view: View, workload: Object) -> str:
        """Return a pod that is not ready, with the reason; empty if it is unknown."""
        selector = self._selector(workload)
        if view.records is None or selector.everything:
            return ""
        for pod in view.truth.in_namespace("pods", self.namespace):
            if selector.matches(labels_of(pod)) and not is_true(pod, "Ready"):
                state = states_of(view.records, pod)[0]
                return state.sentence if state.source == "node" else state.text
        return refusal_text(view.records, self.namespace, self.name)

    def _workload(self, view: View) -> tuple[str, Object | None]:
        """Return a workload with this name and its kind, preferably a Deployment."""
        for kind in self._kinds:
            if (workload := stored(view, kind).get((self.namespace, self.name))) is not None:
                return kind, workload
        return self.kind, None

    @staticmethod
    def _selector(workload: Object) -> LabelSelector:
        selector = field(workload, "spec", "selector", default={})
        if workload.get("kind") == "ReplicationController":
            return LabelSelector.from_labels(selector)
        return LabelSelector.from_object(selector)

    def _ready_count_of_image(self, view: View, workload: Object) -> int:
        selector = self._selector(workload)
        return sum(
            is_true(pod, "Ready")
            and not is_being_deleted(pod)
            and pod["spec"]["containers"][0]["image"] == self.image
            and selector.matches(labels_of(pod))
            for pod in view.truth.in_namespace("pods", self.namespace)
        )


@classes.frozen(repr=False)
class Pending(PodPredicate):
    """Pods have not started. In `Always` without `until`, the run does not wait for them.

    Attributes:
        prefix: the beginning of the names of the pods, or a workload such as ``statefulset/db``.
        pods: the minimum number of pods.
        because: a part of the scheduler's message, such as ``Insufficient cpu``; any by default.
    """

    prefix: str
    pods: int = 1
    because: str = ""
    namespace: str = "default"

    def pending_pods(self, view: View) -> list[Object]:
        """Return the pending pods with the prefix, whatever their reason."""
        return [
            pod
            for pod in view.truth.in_namespace("pods", self.namespace)
            if self._counts(view, self.namespace, name_of(pod))
            and field(pod, "status", "phase", default="Pending") == "Pending"
        ]

    def missing(self, view: View) -> str:
        """Describe how many pods are pending for this reason, and another reason."""
        messages = [_why_unscheduled(pod) for pod in self.pending_pods(view)]
        count = sum(self.because in message for message in messages)
        if count >= self.pods:
            return ""
        because = f" because of {self.because!r}" if self.because else ""
        text = f"{count} pods named {self.prefix}* are pending{because} instead of {self.pods}"
        other = next((message for message in messages if self.because not in message), "")
        return f"{text}; the scheduler says: {other}" if other else text


def _why_unscheduled(pod: Object) -> str:
    return str((get_condition(pod, "PodScheduled") or {}).get("message", ""))


_WAITING_REASONS: Final = (
    "ContainerCreating", "ContainerStatusUnknown", "CrashLoopBackOff", "CreateContainerConfigError",
    "CreateContainerError", "ErrImageNeverPull", "ErrImagePull", "ImagePullBackOff",
    "InvalidImageName", "PodInitializing", "PostStartHookError", "RestartingAllContainers",
    "RunContainerError",
)  # fmt: skip


@classes.frozen(repr=False)
class Waiting(PodPredicate):
    """A container waits for a reason, such as ``ImagePullBackOff`` or ``CrashLoopBackOff``.

    Attributes:
        prefix: the beginning of the names of the pods, or a workload such as ``statefulset/db``.
        reason: as ``kubectl get pods`` shows it.
        pods: the minimum number of pods.
    """

    prefix: str
    reason: str
    pods: int = 1
    namespace: str = "default"

    def missing(self, view: View) -> str:
        """Describe how many containers wait for this reason, and other reasons."""
        reasons: list[str] = []
        for pod in view.truth.in_namespace("pods", self.namespace):
            if self._counts(view, self.namespace, name_of(pod)):
                own = (field(one, "state", "waiting", "reason") for one in container_statuses(pod))
                reasons += dict.fromkeys(filter(None, own))
        count = reasons.count(self.reason)
        if count >= self.pods:
            return ""
        others = ", ".join(dict.fromkeys(reasons))
        text = f"{count} pods named {self.prefix}* wait for {self.reason} instead of {self.pods}"
        return f"{text}; there are pods that wait for {others}" if others else text

    def unmatched(self, view: View) -> str:
        """Describe a reason that no kubelet gives, or a prefix that no pod has had."""
        if self.reason not in _WAITING_REASONS:
            hint = did_you_mean(self.reason, _WAITING_REASONS)
            return f"no kubelet gives the reason `{self.reason}` for a waiting container{hint}"
        return view.known.no_pod_named(self.namespace, self.prefix)


@classes.frozen(repr=False)
class RolloutFailed(Predicate):
    """The rollout of a Deployment has exceeded its ``progressDeadlineSeconds``.

    Attributes:
        name: the name of the Deployment.
    """

    name: str
    namespace: str = "default"

    def missing(self, view: View) -> str:
        """Return the reason in the Deployment's condition ``Progressing``."""
        deployment = view.truth.get("deployments", self.namespace, self.name)
        condition = get_condition(deployment or {}, "Progressing")
        if condition is None:
            return f"there is no Deployment {self.name} with a rollout"
        if (reason := condition.get("reason")) == "ProgressDeadlineExceeded":
            return ""
        return f"the rollout of {self.name} has not failed: it says {reason}"

    def unmatched(self, view: View) -> str:
        """Describe a Deployment that has never existed."""
        return view.known.never_existed("deployments", self.namespace, self.name)

    def explanation(self, view: View, records: Records) -> Explanation:
        """Explain the Deployment."""
        deployment = workload_named(records, self.namespace, self.name, view.now_s, ["deployments"])
        return explain_shortages(records, [deployment], view.now_s)


@classes.frozen(repr=False)
class Running(PodPredicate):
    """A number of pods are really running, regardless of their status in the API.

    Attributes:
        prefix: the beginning of the names of the pods, or a workload such as ``statefulset/db``.
        pods: the minimum number of pods.
    """

    prefix: str
    pods: int
    namespace: str = "default"

    def missing(self, view: View) -> str:
        """Describe how many of the pods are running, if too few are."""
        uids = dict.fromkeys(
            container.pod_uid
            for container in view.running
            if self._counts(view, container.namespace, container.pod)
        )
        if len(uids) >= self.pods:
            return ""
        return f"{len(uids)} of {self.pods} pods named {self.prefix}* run on nodes that are up"

    def explanation(self, view: View, records: Records) -> Explanation:
        """Explain why the workloads have too few pods, even before the API has heard of that."""
        running = {container.pod_uid for container in view.running}
        idle = (life for life in self._lives(view, records) if uid_of(life.last) not in running)
        ends = ((life, end) for life in idle for end in unreported_ends(records, life))
        shortages = self._shortages(view, records, self.pods)
        return Explanation.merged([shortages, about_pods(records, ends)])


@classes.frozen(repr=False)
class OnePodEach(PodPredicate):
    """No two pods run under one name at the same time.

    Attributes:
        prefix: the beginning of the names of the pods, or a workload such as ``statefulset/db``.
    """

    prefix: str
    namespace: str = "default"

    def missing(self, view: View) -> str:
        """Describe a name that two running pods share, with their nodes."""
        seen: dict[str, tuple[str, str]] = {}
        for container in view.running:
            if self._counts(view, container.namespace, container.pod):
                uid, node = seen.setdefault(container.pod, (container.pod_uid, container.node))
                if (uid, node) != (container.pod_uid, container.node):
                    places = f"on {node} and on {container.node}"
                    return f"pod {container.pod} runs twice at the same time, {places}"
        return ""


@classes.frozen(repr=False)
class NoPodsDeleted(PodPredicate):
    """No pod that existed at scenario time 0 has been deleted.

    Attributes:
        prefix: the beginning of the names of the pods, or a workload such as ``statefulset/db``.
    """

    prefix: str = ""
    namespace: str = "default"

    def missing(self, view: View) -> str:
        """Describe some of the pods that were deleted."""
        now = {uid_of(pod): pod for pod in view.truth.in_namespace("pods", self.namespace)}
        lost = [
            f"pod {name} {'is being' if uid in now else 'was'} deleted"
            for uid, (namespace, name) in view.first_pods.items()
            if self._counts(view, namespace, name)
            and (uid not in now or is_being_deleted(now[uid]))
        ]
        more = f", and {len(lost) - 3} more" if len(lost) > 3 else ""
        return ", ".join(lost[:3]) + more

    def unmatched(self, view: View) -> str:
        """Describe a prefix that no pod had at time 0."""
        if missing := view.known.no_pod_named(self.namespace, self.prefix):
            return missing
        missing = view.known.no_pod_named(self.namespace, self.prefix, view.first_pods.values())
        return missing and f"at time 0 there was {missing}"

    def explanation(self, view: View, records: Records) -> Explanation:
        """Explain the deletions."""
        deletions = (
            (life, pod_deletion(records, life, life.mark))
            for life in self._lives(view, records)
            if life.mark and uid_of(life.last) in view.first_pods
        )
        return about_pods(records, deletions)


@classes.frozen(repr=False)
class NodesReady(Predicate):
    """A number of nodes are ready, by their status.

    Attributes:
        at_least: the minimum number of ready nodes; all by default.
        zone: count only the nodes of this zone.
    """

    at_least: int | None = None
    zone: str = attrs.field(default="", kw_only=True)

    def missing(self, view: View) -> str:
        """Describe the nodes that are not ready."""
        nodes = self._nodes(view)
        lost = [name_of(node) for node in nodes if not is_true(node, "Ready")]
        wanted = len(nodes) if self.at_least is None else self.at_least
        ready = len(nodes) - len(lost)
        if ready >= wanted:
            return ""
        more = f" and {len(lost) - 5} more" if len(lost) > 5 else ""
        names = f"; not ready: {', '.join(lost[:5])}{more}" if lost else ""
        return f"{ready} of {wanted} nodes are ready{names}"

    def explanation(self, view: View, records: Records) -> Explanation:
        """Explain the nodes that are not ready."""
        causes = (not_ready(records, name_of(node), view.now_s) for node in self._nodes(view))
        return Explanation.of(filter(None, causes))

    def _nodes(self, view: View) -> list[Object]:
        nodes = view.truth.objects("nodes").values()
        return [node for node in nodes if self.zone in ("", labels_of(node).get(_ZONE))]

    def unmatched(self, view: View) -> str:
        """Say so if the cluster or the zone has never had a worker node."""
        topology = view.cluster.topology
        if self.zone and not self._nodes(view):
            if self.zone not in topology.zones:
                return f"no zone `{self.zone}`; there are {', '.join(topology.zones)}"
            if set(topology.hosts_in(self.zone)).isdisjoint(topology.node_names):
                return f"no worker node in zone `{self.zone}`"
        return view.known.never_existed("nodes", "", "")


@classes.frozen(repr=False)
class Completed(Predicate):
    """A Job is complete.

    Attributes:
        name: the name of the Job.
        completions: the exact number of succeeded pods in the Job's status; any number by default.
    """

    name: str
    completions: int | None = None
    namespace: str = "default"

    def missing(self, view: View) -> str:
        """Describe how many pods of the Job have succeeded, unless it is complete."""
        job = view.truth.get("jobs", self.namespace, self.name)
        if job is None:
            return f"there is no Job {self.name} in namespace {self.namespace}"
        succeeded = int(field(job, "status", "succeeded", default=0))
        if not is_true(job, "Complete"):
            wanted = field(job, "spec", "completions", default=1)
            return f"Job {self.name} is not complete: {succeeded} of {wanted} pods have succeeded"
        if self.completions in (None, succeeded):
            return ""
        return f"{succeeded} pods of Job {self.name} succeeded instead of {self.completions}"

    def unmatched(self, view: View) -> str:
        """Describe a Job that has never existed."""
        return view.known.never_existed("jobs", self.namespace, self.name)

    def explanation(self, view: View, records: Records) -> Explanation:
        """Explain the Job."""
        job = workload_named(records, self.namespace, self.name, view.now_s, ["jobs"])
        return explain_shortages(records, [job], view.now_s)


@classes.frozen(repr=False)
class Leads(Predicate):
    """A replicated component has a leader.

    Attributes:
        part: ``etcd``, ``scheduler`` or ``controllers``.
    """

    part: str = attrs.field(validator=attrs.validators.in_(("etcd", "scheduler", "controllers")))

    def missing(self, view: View) -> str:
        """Return a message if there is no leader."""
        return "" if view.leader(self.part) else _LEADERLESS[self.part]

    def explanation(self, view: View, records: Records) -> Explanation:
        """Explain the troubles of the masters."""
        components = {"scheduler": [SCHEDULER], "controllers": [CONTROLLER_MANAGER]}
        now_s = view.now_s
        return Explanation.of(
            master_troubles(records, now_s, now_s, *components.get(self.part, ()))
        )


@classes.frozen(repr=False)
class NothingWritten(Predicate):
    """Nothing has been written to etcd for a while.

    Attributes:
        seconds: the length of the period.
    """

    seconds: float = 1.0

    def missing(self, view: View) -> str:
        """Describe the latest write, if it is too recent."""
        ago = view.now_s - view.last_write_s
        if ago >= self.seconds:
            return ""
        text = (
            f"something was written to etcd {ago:.1f} s before (revision {view.truth.revision}), "
            f"and nothing should be for {self.seconds:g} s"
        )
        return text if view.last_write_s >= view.since_s else Undecided(text)


def leaves_of(predicate: Predicate) -> list[Predicate]:
    """Return the predicates in a predicate that combine no others."""
    return [part for part in parts_of(predicate) if not isinstance(part, (AllOf, AnyOf, Not))]


def with_leaves(predicate: Predicate, change: Callable[[Predicate], Predicate]) -> Predicate:
    """Return a predicate with ``change(part)`` for each part that combines no others."""
    if isinstance(predicate, (AllOf, AnyOf)) and type(predicate) in {AllOf, AnyOf}:
        return type(predicate)(tuple(with_leaves(part, change) for part in predicate.predicates))
    if type(predicate) is Not:
        return Not(with_leaves(predicate.predicate, change))
    return change(predicate)


def parts_of(predicate: Predicate) -> Iterator[Predicate]:
    """Yield a predicate and the predicates that it combines."""
    yield predicate
    if isinstance(predicate, (AllOf, AnyOf)):
        for part in predicate.predicates:
            yield from parts_of(part)
    elif isinstance(predicate, Not):
        yield from parts_of(predicate.predicate)
