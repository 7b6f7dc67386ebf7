"""Explains a workload that lacks pods: what it has lost, and what keeps it from recovering."""

from collections.abc import Iterable, Iterator
from functools import cached_property
from math import inf
from typing import Final

import attrs

from kactors.api.meta import (
    is_being_deleted,
    kind_of,
    labels_of,
    name_of,
    namespace_of,
    owner_of_controller,
    uid_of,
)
from kactors.api.objects import Object, field
from kactors.api.placement import RequiredNodeAffinity, find_untolerated
from kactors.api.pods import is_terminal
from kactors.cluster.addresses import CONTROLLER_MANAGER
from kactors.cluster.pod_query import PodQuery
from kactors.console.plain_text import counted
from kactors.controllers.pod_garbage_collector import OUT_OF_SERVICE
from kactors.controllers.taint_eviction import no_execute_taints, tolerated_for
from kactors.scenario.places import Keys
from kactors.scenario.why.containers import container_end, ended_attempt, last_end
from kactors.scenario.why.explanation import Cause, Explanation
from kactors.scenario.why.lives import PodLife, kubelet_end, lives_in, lives_of, pod_deletion
from kactors.scenario.why.nodes import (
    control_plane_outage,
    host_down,
    lost_node,
    master_troubles,
    not_ready,
    taints_of,
)
from kactors.scenario.why.objects import (
    WORKLOAD_RESOURCES,
    absence,
    autoscaler_of,
    key_of,
    of_object,
    workload_of,
    write,
)
from kactors.scenario.why.readiness import Readiness, is_ready, keeps_old_pods
from kactors.scenario.why.records import Key, Records, container_statuses
from kactors.scenario.why.refusals import not_created, refusal
from kactors.scenario.why.scheduling import claims_of, node_choice
from kactors.scenario.why.settings import behaviour, by_field
from kactors.scenario.why.unready import states_of

_SURGE: Final = "use RollingUpdate with maxUnavailable: 0"
_JOB_CONTROLLER: Final = "system:serviceaccount:kube-system:job-controller"
#: The reasons of the Events with which a Job gives up, and the fields that decide that.
_JOB_LIMITS: Final = {
    "BackoffLimitExceeded": "backoffLimit",
    "DeadlineExceeded": "activeDeadlineSeconds",
    "PodFailurePolicy": "podFailurePolicy",
}


def workloads_of(records: Records, objects: Iterable[Object], at_s: float) -> list[Object]:
    """Return the workloads of some pods or ReplicaSets, each once."""
    workloads = (workload_of(records, obj, at_s) for obj in objects)
    return list({key_of(workload): workload for workload in workloads}.values())


def workload_named(
    records: Records,
    namespace: str,
    name: str,
    at_s: float,
    resources: Iterable[str] = WORKLOAD_RESOURCES,
) -> Object:
    """Return the first workload with a name, or else a deleted one; empty if there was none."""
    keys = [(resource, namespace, name) for resource in resources]
    present = (records.state(*key, at_s) for key in keys)
    deleted = (records.last_state(key, at_s) for key in keys)
    return next(filter(None, (*present, *deleted)), {})


def explain_shortages(
    records: Records,
    objects: Iterable[Object],
    at_s: float,
    *,
    wanted: int | None = None,
    counts_old: bool = False,
) -> Explanation:
    """Explain the workloads of some objects, of which empty ones are left out; see `Shortage`."""
    return Explanation.merged(
        Shortage(records, workload, at_s, wanted=wanted, counts_old=counts_old).explanation()
        for workload in workloads_of(records, filter(None, objects), at_s)
    )


def loss_of(records: Records, life: PodLife, at_s: float) -> Cause | None:
    """Return what has last taken a pod out of service; None if nothing has."""
    pod, node = life.last, life.node
    if life.has_failed and (message := field(pod, "status", "message")):
        failed = next(one for one in life.changes if is_terminal(one.after or pod))
        text = f"the kubelet of {node} ended pod {life.called}: {message.strip().rstrip('.')}"
        failed_s = records.seconds(failed.at_ns)
        return kubelet_end(records, pod, Cause(failed_s, text, "status of the pod"), failed_s)
    if life.mark is not None and not life.has_failed:
        return pod_deletion(records, life, life.mark)
    if node and (lost := lost_node(records, node, at_s)):
        return not_ready(records, node, at_s) or lost
    ends = []
    for status in container_statuses(pod):
        if last_end(status) and (not status.get("ready") or status.get("restartCount")):
            end = container_end(records, life, status["name"], ended_attempt(status))
            is_down = not status.get("ready") and "running" not in (status.get("state") or {})
            if is_down or (end.at_s or 0.0) >= records.seconds(life.last_ready_ns):
                ends.append(end)
    return max(ends, key=lambda end: end.at_s or 0.0, default=None)


class Shortage:
    """The lack of ready pods of a workload at a time.

    Args:
        workload: a workload, or a pod without one.
        wanted: the ready pods that a goal needs; by default those of the workload's spec.
        counts_old: whether a goal would be content with pods of an earlier template.
        is_outage: whether a Service has no pod left, so that any further one would help.

    Attributes:
        lives: the pods that the workload has had.
    """

    def __init__(
        self,
        records: Records,
        workload: Object,
        at_s: float,
        *,
        wanted: int | None = None,
        counts_old: bool = False,
        is_outage: bool = False,
    ) -> None:
        self._records, self._at_s, self._key = records, at_s, key_of(workload)
        self._workload = records.last_state(self._key, at_s) or workload
        self._wanted, self._counts_old, self._is_outage = wanted, counts_old, is_outage
        self._kind, self._name = kind_of(workload), of_object(workload)
        if self._kind == "Pod":
            self.lives = lives_of(records, *self._key[1:], at_s)
        else:
            self.lives = [
                life
                for life in lives_in(records, namespace_of(workload), at_s)
                if key_of(workload_of(records, life.last, at_s)) == self._key
            ]
        self._active = [life for life in self.lives if life.exists and not is_terminal(life.last)]
        if wanted is None and self._kind == "DaemonSet":
            nodes = other_nodes(records, self._workload["spec"]["template"], (), at_s)
            wanted = len({*nodes, *(life.node for life in self._active if life.node)})
        self._readiness = Readiness(
            records, self._workload, self.lives, at_s, wanted, counts_old=counts_old or is_outage
        )

    def explanation(self) -> Explanation:
        """Return what the workload has lost, and what keeps it from getting that back."""
        return self._explanation.about(self._key)

    @cached_property
    def _explanation(self) -> Explanation:
        records, at_s = self._records, self._at_s
        if not records.state(*self._key, at_s) and self._kind != "Pod":
            blocker = Cause(None, f"{self._name} no longer exists", "etcd")
            return Explanation.of(filter(None, [absence(records, self._key, at_s)]), [blocker])
        stranded = [life for life in self.lives if self._is_stranded(life)]
        if self._readiness.has_recovered and not stranded:
            return Explanation.of((), self._refused_evictions())
        triggers = self._triggers(stranded)
        blockers = [cause for life in self.lives for cause in self._blockers_of(life)]
        blockers += [*self._own_blockers(), *self._rollout_blockers(), *self._job_limits(triggers)]
        blockers = blockers or self._delays()
        if self._is_outage:
            blockers += self._lack_of_spares(
                stranded, advise=self._would_spare_help(triggers, blockers)
            )
        elif self._is_rolled_too_fast(triggers) and self._would_spare_help(triggers, blockers):
            text = "stops pods before new ones are ready"
            blockers.append(self._setting(text, ("strategy",), _SURGE))
        return Explanation.of(triggers, blockers)

    def _is_rolled_too_fast(self, triggers: list[Cause]) -> bool:
        """Return whether a goal lacks only the pods that a Deployment's rollout has stopped."""
        readiness, spec = self._readiness, self._workload.get("spec") or {}
        if not self._counts_old or self._kind != "Deployment" or readiness.rollout is None:
            return False
        if field(spec, "strategy", "rollingUpdate", "maxUnavailable") in {0, "0%"}:
            return False
        origin, lost = write(self._records, readiness.rollout).origin, readiness.lost
        has_stopped = any(life.mark and uid_of(life.last) in lost for life in self.lives)
        return has_stopped and all(trigger.origin == origin for trigger in triggers)

    def _would_spare_help(self, triggers: list[Cause], blockers: list[Cause]) -> bool:
        """Return whether the pods only need time, after a loss that would have spared another."""
        origins = Explanation(tuple(triggers)).origins
        for blocker in blockers:
            has_remedy = any(link.edits and link.source != "toleration" for link in blocker.chain)
            if has_remedy or blocker.origin not in (None, *origins):
                return False
        for period in self._records.faults():
            if hasattr(period.fault, "pods") and self._records.beginning(period) in origins:
                query = PodQuery.parse(period.fault.pods)
                if not (query.names or query.nodes or query.count or query.percent):
                    return False  # it strikes all pods of the workload
        return True

    # -- triggers ----------------------------------------------------------------------------

    def _triggers(self, stranded: list[PodLife]) -> list[Cause]:
        """Return the losses that the workload has not made up for, and the changes by steps."""
        records, readiness = self._records, self._readiness
        uids = readiness.lost | {uid_of(life.last) for life in stranded}
        losses = [
            loss_of(records, life, self._at_s) or self._unreadiness(life)
            for life in self.lives
            if uid_of(life.last) in uids and not self._is_ended_by_its_job(life)
        ]
        changes = () if readiness.has_recovered else (readiness.onset, readiness.rollout)
        own = (one for one in changes if one and one.after and one.resource != "pods")
        writes = [write(records, change) for change in own]
        causes = [*filter(None, losses), *(cause for cause in writes if cause.origin)]
        within = {link for cause in causes for link in cause.chain[:-1]}
        return [cause for cause in dict.fromkeys(causes) if cause not in within]

    def _is_ended_by_its_job(self, life: PodLife) -> bool:
        """Return whether a pod has only completed, or was deleted because its Job had stopped."""
        if self._kind not in {"Job", "CronJob"}:
            return False
        if life.mark is None:
            return bool(field(life.last, "status", "phase") == "Succeeded")
        author = self._records.author(life.mark)
        return not life.has_failed and author is not None and author.user == _JOB_CONTROLLER

    def _unreadiness(self, life: PodLife) -> Cause | None:
        """Return the step or fault for which a pod with running containers is not ready."""
        if is_ready(life.last):
            return None
        origins = (state.origin for state in states_of(self._records, life.last, self._at_s))
        return next(filter(None, origins), None)

    # -- blockers ----------------------------------------------------------------------------

    def _is_stranded(self, life: PodLife) -> bool:
        if not life.exists or not life.node or is_terminal(life.last):
            return False
        if is_ready(life.last):  # it serves on while its node is only silent
            return host_down(self._records, life.node, self._at_s, self._at_s) is not None
        return lost_node(self._records, life.node, self._at_s) is not None

    def _blockers_of(self, life: PodLife) -> list[Cause]:
        """Return why a pod is not ready, or does not make way for another one."""
        pod = life.last
        if not life.exists or (is_terminal(pod) and not is_being_deleted(pod)):
            return []
        strategy = field(self._workload, "spec", "strategy", "type")
        is_awaited = self._kind in {"StatefulSet", "DaemonSet", "Pod"} or strategy == "Recreate"
        if is_being_deleted(pod) and not is_awaited:
            return []
        if self._is_stranded(life):
            return [not_replaced(self._records, life, self._at_s)]
        return [] if is_ready(pod) else states_of(self._records, pod, self._at_s)

    def _refused_evictions(self) -> Iterator[Cause]:
        """Yield the evictions of the workload's pods that are still refused."""
        for life in self.lives:
            if life.exists and life.mark is None:
                yield from refused_write(self._records, key_of(life.last), self._at_s)

    def _setting(self, text: str, path: Keys, advice: str) -> Cause:
        cause = Cause(None, f"{self._name} {text}", "field")
        return by_field(self._records, cause, self._workload, ("spec", *path), self._at_s, advice)

    def _own_blockers(self) -> Iterator[Cause]:
        """Yield what keeps the workload's controller from creating or replacing pods."""
        records, at_s, spec = self._records, self._at_s, self._workload.get("spec") or {}
        if cause := not_created(records, self._key[1], self._key[2], at_s):
            yield cause
        if spec.get("replicas", inf) < (self._wanted or 1):
            yield self._too_few_replicas(spec["replicas"])
        if spec.get("suspend"):
            yield self._setting("is suspended", ("suspend",), "remove it")
        if self._active:
            return
        if self._kind == "Pod":
            text = f"{self._name} has no controller that replaces it"
            if owner := owner_of_controller(self._workload):
                text = f"{owner['kind']} {owner['name']} has not replaced {self._name}"
            yield Cause(None, text, "etcd")
        elif self._kind == "DaemonSet" and not other_nodes(records, spec["template"], (), at_s):
            is_chosen = spec["template"]["spec"].keys() & {"nodeSelector", "affinity"}
            choice = node_choice(spec["template"]) if is_chosen else ("spec", "tolerations")
            yield self._setting("fits no node", ("template", *choice), "let it fit one")

    def _rollout_blockers(self) -> Iterator[Cause]:
        """Yield the settings that keep pods of an earlier template."""
        if self._readiness.rollout is None:
            return
        spec = self._workload["spec"]
        if spec.get("paused"):
            yield self._setting("is paused", ("paused",), "remove it")
        if keeps_old_pods(self._workload):
            advice = "use RollingUpdate without a partition"
            yield self._setting("keeps old pods in a rollout", ("updateStrategy",), advice)
        elif spec.get("podManagementPolicy") == "OrderedReady":
            for life in self._active:
                was_ready = any(is_ready(change.after or {}) for change in life.changes)
                if self._readiness.is_outdated(life.last) and not (was_ready or life.mark):
                    text = f"does not update pod {life.called} before that is ready"
                    advice = "use Parallel, or delete that pod"
                    yield self._setting(text, ("podManagementPolicy",), advice)

    def _job_limits(self, triggers: list[Cause]) -> Iterator[Cause]:
        """Yield why a Job has given up, or the latest one of a CronJob."""
        name = self._key[2]
        job_spec: Keys = ()
        if self._kind == "CronJob" and self.lives:
            name = (owner_of_controller(self.lives[-1].last) or {}).get("name", "")
            job_spec = ("jobTemplate", "spec")
        elif self._kind != "Job":
            return
        for event in self._records.events("Job", self._key[1], name):
            if event.reason in _JOB_LIMITS and event.at_s <= self._at_s:
                # Pods that fail because of their own fields would do so in each further attempt.
                is_futile = event.reason != "DeadlineExceeded" and Explanation((*triggers,)).edits
                path, advice = (*job_spec, _JOB_LIMITS[event.reason]), "allow for more"
                text = f"has given up: {event.message}"
                yield self._setting(text, path, "" if is_futile else advice)

    def _delays(self) -> list[Cause]:
        """Return what the workload waits for, if neither its pods nor its spec have a problem."""
        records, at_s = self._records, self._at_s
        if troubles := master_troubles(records, at_s, at_s, CONTROLLER_MANAGER):
            text = f"the controllers do not act on {self._name}"
            return [Cause(None, text, "etcd", trouble) for trouble in troubles]
        if self._kind == "Job":
            return [_still_running(records, life, at_s) for life in self._active if not life.mark]
        wait_s = field(self._workload, "spec", "minReadySeconds")
        if wait_s and self._readiness.rollout is not None:
            text = f"waits for {wait_s} s after a new pod has become ready"
            return [self._setting(text, ("minReadySeconds",), "shorten it")]
        return []

    def _too_few_replicas(self, replicas: int) -> Cause:
        autoscaler = autoscaler_of(self._records, self._workload, self._at_s)
        if autoscaler is None or not replicas:  # which switches an autoscaler off
            return self._setting(f"has {counted(replicas, 'replica')}", ("replicas",), "raise it")
        limit = "maxReplicas" if replicas >= autoscaler["spec"]["maxReplicas"] else "minReplicas"
        cause = Cause(
            None, f"{of_object(autoscaler)} keeps {counted(replicas, 'replica')}", "field"
        )
        return by_field(self._records, cause, autoscaler, ("spec", limit), self._at_s, "raise it")

    def _lack_of_spares(self, stranded: list[PodLife], *, advise: bool) -> Iterator[Cause]:
        """Yield why no other pod has taken over the calls."""
        records, spec = self._records, self._workload.get("spec") or {}
        replicas = spec.get("replicas", 0)
        if self._readiness.rollout is not None and not stranded:
            most = field(spec, "strategy", "rollingUpdate", "maxUnavailable", default=0)
            is_all = most == "100%" or (isinstance(most, int) and most >= replicas > 0)
            if is_all or field(spec, "strategy", "type") == "Recreate":
                advice = _SURGE if advise else ""
                yield self._setting(
                    "stops all its pods before it starts a new one", ("strategy",), advice
                )
                return
        if not self.lives or not replicas:
            return
        pod, nodes = self.lives[-1].last, [life.node for life in stranded]
        if not other_nodes(records, pod, nodes or [self.lives[-1].node], self._at_s):
            return  # so a further pod would share its fate
        shares_volume = self._kind != "StatefulSet" and any(claims_of(pod))
        if replicas == 1 and advise and not shares_volume:
            yield self._setting("has only one replica", ("replicas",), "run two on different nodes")
        elif len(stranded) >= replicas > 1 and len(set(nodes)) == 1:
            path = ("template", "spec", "topologySpreadConstraints")
            advice = "spread them over nodes" if advise else ""
            yield self._setting(f"has all its pods on node {nodes[0]}", path, advice)


def _still_running(records: Records, life: PodLife, at_s: float) -> Cause:
    """Return that a pod of a Job has not completed, with the time that it takes."""
    names = (container["name"] for container in life.last["spec"]["containers"])
    spans = (behaviour(records, life.last, name, "run-seconds", at_s) for name in names)
    text = f"pod {life.called} is still running"
    return Cause(None, text, "status of the pod", next(filter(None, spans), None))


def other_nodes(records: Records, pod: Object, but: Iterable[str], at_s: float) -> list[str]:
    """Return the nodes whose labels and taints let a pod in, besides some."""
    required, tolerations = RequiredNodeAffinity.of_pod(pod), pod["spec"].get("tolerations") or ()
    return [
        name_of(node)
        for node in records.objects("nodes", "", at_s)
        if name_of(node) not in but
        and required.matches(labels_of(node), name_of(node))
        and find_untolerated(taints_of(node), tolerations) is None
    ]


def not_replaced(records: Records, life: PodLife, at_s: float) -> Cause:
    """Return why a pod on a lost node has not been replaced at a time."""
    pod, node, subject = life.last, life.node, f"pod {life.called}"
    lost, workload = lost_node(records, node, at_s), workload_of(records, life.last, at_s)
    remedy = node_remedy(records, node, at_s)
    if is_being_deleted(pod):
        text = f"{subject} stays until the pod garbage collector finds its node NotReady or gone"
        if remedy:
            text = f"{subject} stays until its kubelet has confirmed its end ({remedy})"
        return Cause(None, text, "etcd", lost)
    if not_ready(records, node, at_s) is None:
        text = f"{subject} stays on {node}, whose loss Kubernetes has not noticed yet"
        return Cause(
            None, text, "etcd", control_plane_outage(records, at_s, CONTROLLER_MANAGER) or lost
        )
    taints = no_execute_taints(records.state("nodes", "", node, at_s))
    seconds = tolerated_for(pod, taints)
    if not taints or kind_of(workload) in {"DaemonSet", "Pod"}:
        return Cause(None, f"{subject} is not evicted from the lost node {node}", "etcd", lost)
    span = "forever" if seconds == inf else f"for {seconds:g} s"
    cause = Cause(None, f"{subject} stays on the lost node {node} {span}", "toleration", lost)
    is_bound = field(workload, "spec", "template", "spec", "nodeName")
    if is_bound or not other_nodes(records, pod, [node], at_s):
        choice = ("spec", "nodeName") if is_bound else node_choice(pod)
        pinned = attrs.evolve(cause, text=f"{cause.text}, and fits no other node")
        return by_field(records, pinned, pod, choice, at_s)
    if kind_of(workload) == "StatefulSet" and remedy:  # which waits even after the eviction
        text = f"{subject} is not replaced until its kubelet has confirmed its end ({remedy})"
        return by_field(records, Cause(None, text, "etcd", lost), workload, ("kind",), at_s)
    helps = not any(claims_of(pod))  # a volume would wait for its detachment
    advice = "give node.kubernetes.io/unreachable fewer tolerationSeconds" if helps else ""
    return by_field(records, cause, pod, ("spec", "tolerations"), at_s, advice)


def node_remedy(records: Records, node: str, at_s: float) -> str:
    """Return how to let the pods of a lost node end; empty if that has been done."""
    stored = records.state("nodes", "", node, at_s)
    if not stored or OUT_OF_SERVICE in (taint["key"] for taint in taints_of(stored)):
        return ""
    return (
        f"start node {node} again; if it is permanently lost, delete its Node, or give it the "
        f"taint {OUT_OF_SERVICE}:NoExecute"
    )


def refused_write(records: Records, key: Key, at_s: float) -> Iterator[Cause]:
    """Yield the refusal of a step's latest write of an object, if there was one."""
    refused = records.refusals.get(key)
    if refused is not None and (refused_s := records.seconds(refused.at_ns)) <= at_s:
        text = f"the step {records.places.label(refused.step)} is refused: {refused.message}"
        obj = {"metadata": {"namespace": key[1]}}
        cause = refusal(records, Cause(None, text, "audit"), obj, refused_s)
        outage = None if cause.edits else control_plane_outage(records, refused_s)
        yield attrs.evolve(cause, cause=outage or cause.cause)
