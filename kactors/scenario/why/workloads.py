"""Explains a workload that lacks pods: what it has lost, and what keeps it from recovering."""

from collections.abc import Iterable, Iterator
from functools import cached_property
from math import inf
from typing import Final

import attrs

from kactors.api.meta import (
    is_being_deleted,
    is_true,
    kind_of,
    labels_of,
    name_of,
    namespace_of,
    uid_of,
)
from kactors.api.objects import Object, field
from kactors.api.placement import RequiredNodeAffinity, find_untolerated
from kactors.api.pods import is_terminal
from kactors.cluster.pod_query import PodQuery
from kactors.controllers.pod_garbage_collector import OUT_OF_SERVICE
from kactors.controllers.taint_eviction import no_execute_taints, tolerated_for
from kactors.plain_text import counted
from kactors.scenario.places import Keys
from kactors.scenario.runner.ground_truth import Change
from kactors.scenario.why.containers import container_end, ended_attempt, last_end
from kactors.scenario.why.explanation import Cause, Explanation
from kactors.scenario.why.lives import PodLife, kubelet_end, lives_in, pod_deletion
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
from kactors.scenario.why.records import Key, Records, container_statuses
from kactors.scenario.why.refusals import not_created, refusal
from kactors.scenario.why.scheduling import claims_of, node_choice
from kactors.scenario.why.settings import by_field
from kactors.scenario.why.unready import states_of

_CONTROLLERS: Final = "kube-controller-manager"
#: A workload that has been whole for this long is not the cause of a failure.
_RECOVERED_S: Final = 2.0
#: The reasons of the Events with which a Job gives up, and the fields that decide that.
_JOB_LIMITS: Final = {
    "BackoffLimitExceeded": "backoffLimit",
    "DeadlineExceeded": "activeDeadlineSeconds",
    "PodFailurePolicy": "podFailurePolicy",
}


def is_ready(pod: Object) -> bool:
    """Return whether a pod gets new calls."""
    return is_true(pod, "Ready") and not is_being_deleted(pod)


def workloads_of(records: Records, objects: Iterable[Object], at_s: float) -> list[Object]:
    """Return the workloads of some pods or ReplicaSets, each once."""
    workloads = (workload_of(records, obj, at_s) for obj in objects)
    return list({key_of(workload): workload for workload in workloads}.values())


def explain_workload(
    records: Records,
    namespace: str,
    name: str,
    at_s: float,
    resources: Iterable[str] = WORKLOAD_RESOURCES,
    wanted: int | None = None,
) -> Explanation:
    """Explain the first workload with a name among some resources; see `Shortage`."""
    states = (records.last_state((resource, namespace, name), at_s) for resource in resources)
    workload = next(filter(None, states), None)
    if workload is None:
        return Explanation()
    return Shortage(
        records, workload_of(records, workload, at_s), at_s, wanted=wanted
    ).explanation()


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
    ends = [
        container_end(records, life, status["name"], ended_attempt(status))
        for status in container_statuses(pod)
        if last_end(status) and (not status.get("ready") or status.get("restartCount"))
    ]
    recent = (end for end in ends if (end.at_s or 0.0) >= records.seconds(life.last_ready_ns))
    return max(recent, key=lambda end: end.at_s or 0.0, default=None)


class Shortage:
    """The lack of ready pods of a workload at a time.

    Args:
        workload: a workload, or a pod without one.
        wanted: the ready pods that a goal needs; by default those of the workload's spec.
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
        is_outage: bool = False,
    ) -> None:
        self._records, self._at_s, self._key = records, at_s, key_of(workload)
        self._workload = records.last_state(self._key, at_s) or workload
        self._wanted, self._is_outage = wanted, is_outage
        self._kind, self._name = kind_of(workload), of_object(workload)
        self.lives = [
            life
            for life in lives_in(records, namespace_of(workload), at_s)
            if key_of(workload_of(records, life.last, at_s)) == self._key
        ]
        self._break, self._rollout, self._whole_since_s = self._find_break()

    def _find_break(self) -> tuple[Change | None, Change | None, float]:
        """Follow the workload through time.

        Returns:
            The change since which it has lacked ready pods of its present template; the latest
            change of the template, if that is not rolled out; and since when it has been whole
            again, or infinity.
        """
        own = [*self._records.past(*self._key, self._at_s)] if self._kind != "Pod" else []
        changes = [*own, *(change for life in self.lives for change in life.changes)]
        current: set[str] = set()
        ready: set[str] = set()
        desired, most, whole_since_s = 1, 1, inf
        broken = rollout = None
        for change in sorted(changes, key=lambda change: change.revision):
            obj = change.after or change.before or {}
            if change.resource == "pods":
                if change.before is None:
                    current.add(uid_of(obj))
                ready.discard(uid_of(obj))
                if change.after and is_ready(obj) and uid_of(obj) in current:
                    ready.add(uid_of(obj))
            else:
                desired = field(obj, "spec", "replicas", default=0)
                template = field(obj, "spec", "template")
                if change.before and field(change.before, "spec", "template") != template:
                    current, ready, rollout = set(), set(), change
            # DaemonSets and Jobs have no replicas, and need as many pods as they have had.
            most = max(most, len(ready))
            has_replicas = "replicas" in (self._workload.get("spec") or ())
            is_whole = len(ready) >= max(1, self._wanted or (desired if has_replicas else most))
            if is_whole and self._kind != "Job":
                whole_since_s, rollout = (
                    min(whole_since_s, self._records.seconds(change.at_ns)),
                    None,
                )
            elif whole_since_s < inf or broken is None:
                broken, whole_since_s = change, inf
        return broken, rollout, whole_since_s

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
        blockers = [cause for life in self.lives for cause in self._blockers_of(life)]
        if at_s - self._whole_since_s > _RECOVERED_S and not stranded:
            refused = [*self._refused_writes()]
            return Explanation.of((), refused)
        blockers += [*self._refused_writes(), *self._own_blockers()]
        if not blockers:
            text = f"the controllers do not act on {self._name}"
            troubles = master_troubles(records, at_s, at_s, _CONTROLLERS)
            blockers = [Cause(None, text, "etcd", trouble) for trouble in troubles]
        triggers = self._triggers(stranded)
        if self._is_outage:
            blockers += self._lack_of_spares(
                stranded, advise=self._would_spare_help(triggers, blockers)
            )
        return Explanation.of(triggers, blockers)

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
        records, broken = self._records, self._break
        since = (
            broken.revision if broken and self._whole_since_s + _RECOVERED_S >= self._at_s else inf
        )
        losses = []
        for life in self.lives:
            was_lost = any(
                change.revision >= since
                and not is_ready(change.after or {})
                and (is_ready(change.before or {}) or is_terminal(change.after or {}))
                and not is_being_deleted(change.before or {})
                for change in life.changes
            )
            if was_lost or life in stranded:
                losses.append(loss_of(records, life, self._at_s) or self._unreadiness(life))
        changes = [one for one in (broken, self._rollout) if one and one.revision >= since]
        writes = [write(records, one) for one in changes if one.resource != "pods" and one.after]
        # What the scenario has not brought about is a blocker, such as a probe that kills.
        causes = [cause for cause in (*losses, *writes) if cause and (cause.origin or cause.at_s)]
        causes = [cause for cause in causes if cause.origin or cause not in writes]
        within = {link for cause in causes for link in cause.chain[:-1]}
        return [cause for cause in dict.fromkeys(causes) if cause not in within]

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

    def _refused_writes(self) -> Iterator[Cause]:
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
        has_pods = any(life.exists and not is_terminal(life.last) for life in self.lives)
        if cause := not_created(records, self._key[1], self._key[2], at_s):
            yield cause
        if spec.get("replicas", inf) < (self._wanted or 1):
            yield self._too_few_replicas(spec["replicas"])
        if spec.get("suspend"):
            yield self._setting("is suspended", ("suspend",), "remove it")
        if self._rollout is not None and spec.get("paused"):
            yield self._setting("is paused", ("paused",), "remove it")
        update = spec.get("updateStrategy") or {}
        is_partial = update.get("type") == "OnDelete" or field(update, "rollingUpdate", "partition")
        if self._rollout is not None and is_partial:
            advice = "use RollingUpdate without a partition"
            yield self._setting("keeps old pods in a rollout", ("updateStrategy",), advice)
        if self._kind == "Job":
            for event in records.events("Job", self._key[1], self._key[2]):
                if event.reason in _JOB_LIMITS and event.at_s <= at_s:
                    path = (_JOB_LIMITS[event.reason],)
                    yield self._setting(f"has given up: {event.message}", path, "allow for more")
        elif self._kind == "Pod" and not has_pods:
            yield Cause(None, f"{self._name} has no controller that replaces it", "etcd")
        elif self._kind == "DaemonSet" and not other_nodes(records, spec["template"], (), at_s):
            is_chosen = spec["template"]["spec"].keys() & {"nodeSelector", "affinity"}
            choice = node_choice(spec["template"]) if is_chosen else ("spec", "tolerations")
            if not has_pods:
                yield self._setting("fits no node", ("template", *choice), "let it fit one")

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
        if self._rollout is not None and not stranded:
            most = field(spec, "strategy", "rollingUpdate", "maxUnavailable", default=0)
            is_all = most == "100%" or (isinstance(most, int) and most >= replicas > 0)
            if is_all or field(spec, "strategy", "type") == "Recreate":
                advice = "use RollingUpdate with maxUnavailable: 0" if advise else ""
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
    if is_being_deleted(pod):
        text = f"{subject} stays until the pod garbage collector finds its node NotReady or gone"
        if remedy := node_remedy(records, node, at_s):
            text = f"{subject} stays until its kubelet has confirmed its end: {remedy}"
        return Cause(None, text, "etcd", lost)
    if not_ready(records, node, at_s) is None:
        text = f"{subject} stays on {node}, whose loss Kubernetes has not noticed yet"
        return Cause(None, text, "etcd", control_plane_outage(records, at_s, _CONTROLLERS) or lost)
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
    # A StatefulSet would wait for the end of the pod, and a volume for its detachment.
    helps = kind_of(workload) != "StatefulSet" and not any(claims_of(pod))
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
        text = f"the step {refused.step.summary} is refused: {refused.message}"
        obj = {"metadata": {"namespace": key[1]}}
        cause = refusal(records, Cause(None, text, "audit"), obj, refused_s)
        yield (
            cause
            if cause.edits
            else attrs.evolve(cause, cause=control_plane_outage(records, refused_s))
        )
