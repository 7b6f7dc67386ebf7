"""The built-in predicates about workloads, pods, nodes and the control plane.

Most read the objects that the cluster has stored; some look at the containers that really run.
`kactors.scenario.assertions.predicates` describes their interface.
"""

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
from kactors.cluster.addresses import CONTROLLER_MANAGER, SCHEDULER
from kactors.interpreter import classes
from kactors.scenario.assertions.predicates import (
    PodPredicate,
    Predicate,
    Undecided,
    not_negative,
    stored,
)
from kactors.scenario.runner.known_objects import WORKLOADS, did_you_mean
from kactors.scenario.why.explanation import Explanation
lazy from kactors.scenario.runner.view import View
lazy from kactors.scenario.why.containers import unreported_ends
lazy from kactors.scenario.why.lives import pod_deletion
lazy from kactors.scenario.why.nodes import master_troubles, not_ready
lazy from kactors.scenario.why.objects import thing
lazy from kactors.scenario.why.pods import about_pods
lazy from kactors.scenario.why.records import Records, container_statuses
lazy from kactors.scenario.why.refusals import refusal_text
lazy from kactors.scenario.why.unready import states_of
lazy from kactors.scenario.why.workloads import explain_shortages, workload_named

_ZONE: Final = "topology.kubernetes.io/zone"
_LEADERLESS: Final = {
    "etcd": "etcd has no leader",
    "scheduler": "no scheduler leads",
    "controllers": "no controller manager leads",
}


@classes.frozen(repr=False)
class Ready(Predicate):
    """A workload has a number of ready pods, by its status.

    It is false, and raises no error, while the workload does not exist. The status can be out of
    date, for example after the crash of a node; `Running` counts the pods that really run.

    Attributes:
        name: the name of a Deployment, StatefulSet, DaemonSet or ReplicaSet.
        replicas: the minimum number of ready pods; by default the desired number.
        kind: plural name of its kind; needed only if a Deployment has the same name.
        image: count only pods whose first container has it.

    Example:
        With ``image``, the old pods of a rollout do not count. `Scenario` shows a whole run.

        >>> from kactors.scenario import Always, Eventually, Ready
        >>> enough = Always("two pods stay ready", Ready("web", replicas=2))
        >>> done = Eventually("the rollout ends", Ready("web", image="web:2"), after=5, within=60)
    """

    name: str
    replicas: int | None = attrs.field(default=None, validator=not_negative)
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
        """Describe a workload that has never existed, or an image that nothing has had."""
        if missing := view.known.never_existed(self._kinds, self.namespace, self.name):
            return missing
        if not self.image or self.image in view.known.images:
            return ""
        _, workload = self._workload(view)
        containers = field(workload or {}, "spec", "template", "spec", "containers", default=())
        if any(container.get("image") == self.image for container in containers):
            return ""  # Its pods were never created, which is no mistake of the goal.
        return f"no pod with the image `{self.image}`{did_you_mean(self.image, view.known.images)}"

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
    """Pods have not started. In `Always` without ``until``, the run does not wait for them.

    Attributes:
        prefix: a workload, as ``db`` or ``statefulset/db``, or else how the pods' names begin.
        pods: the minimum number of pods.
        because: a part of the scheduler's message, such as ``Insufficient cpu``; any by default.
    """

    _describes_problem: ClassVar[bool] = True

    prefix: str
    pods: int = attrs.field(default=1, validator=not_negative)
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
        prefix: a workload, as ``db`` or ``statefulset/db``, or else how the pods' names begin.
        reason: as ``kubectl get pods`` shows it.
        pods: the minimum number of pods.
    """

    _describes_problem: ClassVar[bool] = True

    prefix: str
    reason: str
    pods: int = attrs.field(default=1, validator=not_negative)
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

    _describes_problem: ClassVar[bool] = True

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

    A pod counts if one of its containers runs on a node that is up. So the pods of a node that is
    cut off count, and those of a node that has crashed do not. They need not be `Ready`.

    Attributes:
        prefix: a workload, as ``db`` or ``statefulset/db``, or else how the pods' names begin.
        pods: the minimum number of pods.

    Example:
        >>> from kactors.scenario import Always, Running
        >>> goal = Always("a majority runs", Running("statefulset/db", pods=2))
    """

    prefix: str
    pods: int = attrs.field(validator=not_negative)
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
        prefix: a workload, as ``db`` or ``statefulset/db``, or else how the pods' names begin.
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
        prefix: a workload, as ``db`` or ``statefulset/db``, or else how the pods' names begin.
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

    The status follows a fault with a delay: a node that has crashed stays ready until the control
    plane has missed its heartbeats.

    Attributes:
        at_least: the minimum number of ready nodes; all by default.
        zone: count only the nodes of this zone.

    Example:
        >>> from kactors.scenario import Always, Eventually, NodesReady
        >>> most = Always("two nodes stay ready", NodesReady(at_least=2))
        >>> back = Eventually("the zone recovers", NodesReady(zone="zone-a"), after=60, within=60)
    """

    at_least: int | None = attrs.field(default=None, validator=not_negative)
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

    seconds: float = attrs.field(default=1.0, validator=not_negative)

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
