"""The DaemonSet controller, which creates and deletes pods."""

from collections.abc import Sequence
from typing import ClassVar

from kactors.api.errors import AlreadyExists, ApiError
from kactors.api.labels import LabelSelector
from kactors.api.meta import (
    annotations_of,
    is_being_deleted,
    key_of,
    labels_of,
    name_of,
    namespace_of,
    owner_of_controller,
    uid_of,
)
from kactors.api.objects import Object, field, replaced
from kactors.client.control import (
    EXPECTATIONS_TIMEOUT,
    PodControl,
    UIDTrackingControllerExpectations,
    create_expected,
)
from kactors.client.errors import ClientError
from kactors.client.events import NORMAL, WARNING
from kactors.client.indexer import BY_NODE, index_by_node
from kactors.client.informer import ResourceEventHandlerFuncs
from kactors.client.rate_limiter import ItemExponentialFailureRateLimiter
from kactors.controllers.daemonset.decisions import (
    BURST_REPLICAS,
    GENERATION,
    GENERATION_LABEL,
    Plan,
    calculate_status,
    fitness,
    place,
    pod_template_for,
    target_node,
    update,
)
from kactors.controllers.history import (
    HASH_LABEL,
    REVISIONS,
    RevisionHistory,
    forget,
    revision_hash,
    superfluous,
    sync_history,
)
from kactors.controllers.object_controller import ObjectController, adopters, candidates
from kactors.controllers.pods import PodExpectations, phase_of
from kactors.controllers.replicaset.controller import next_check
from kactors.runtime import current_time

LONGEST_PAUSE = 900.0
"""Seconds between deletions of failed pods of a daemon on a node, at most."""


class DaemonSetController(ObjectController):
    """The DaemonSet controller: carries out the actions of `place` and `update`.

    Source: kubernetes pkg/controller/daemon/daemon_controller.go, syncDaemonSet.
    """

    workers: ClassVar[int] = 2
    component: ClassVar[str] = "daemonset-controller"

    def setup(self) -> None:
        """Watch DaemonSets, their pods and revisions, and all nodes."""
        self.pod_control = PodControl(self.client, self.recorder, self.random("pod names"))
        self._node_order = self.random("order of nodes")
        self.sets = self.reconciles("daemonsets").lister
        pods = self.owns("pods", "DaemonSet")
        self.observes(
            "pods", lambda pod: adopters(self.sets, pod), indexes={BY_NODE: index_by_node}
        )
        self.pods = pods.lister
        self.revisions = self.owns(REVISIONS, "DaemonSet").lister
        nodes = self.observes("nodes", lambda _: ())
        self.nodes = nodes.lister
        # No handler for deleted nodes, as upstream: the deletion of their pods updates the counts.
        self.listen(nodes, ResourceEventHandlerFuncs(add=self._on_node, update=self._if_moved))
        self.on_leading()
        self.listen(pods, PodExpectations(lambda: self.expectations, "DaemonSet"))

    def on_leading(self) -> None:
        """Reset the expectations, and the backoff of failed pods."""
        self.expectations = UIDTrackingControllerExpectations()
        # One second after the first failure on a node, then longer, to a quarter of an hour.
        self._backoff: ItemExponentialFailureRateLimiter[str] = ItemExponentialFailureRateLimiter(
            1.0, LONGEST_PAUSE
        )
        self._paused: dict[str, tuple[float, float]] = {}  # since when, and until when

    def _if_moved(self, old: Object, new: Object) -> None:
        if labels_of(old) == labels_of(new) and field(old, "spec") == field(new, "spec"):
            return
        self._on_node(new)

    def _on_node(self, node: Object) -> None:
        """Queue the DaemonSets that gain or lose a pod on a new or changed node.

        So the counts in a status do not change if a taint only prevents new pods.

        Source: ``syncNodeUpdate``.
        """
        pods = self.pods.indexer.by_index(BY_NODE, name_of(node))
        # Upstream goes by names, so the pod of a deleted namesake hides that one is missing.
        present = {
            f"{namespace_of(pod)}/{owner['name']}"
            for pod in pods
            if (owner := owner_of_controller(pod)) and owner["kind"] == "DaemonSet"
        }
        for daemon_set in self.sets.list():
            fit, there = fitness(daemon_set, node), key_of(daemon_set) in present
            misplaced = field(daemon_set, "status", "numberMisscheduled", default=0)
            if (not there and fit.should_run) or (there and (not fit.may_stay or misplaced)):
                self.queue.add(key_of(daemon_set))

    async def reconcile(self, key: str) -> float | None:
        """Create and delete the pods of a DaemonSet."""
        daemon_set = self.sets.get_by_key(key)
        if daemon_set is None:
            self.expectations.delete_expectations(key)
            return None
        selector = LabelSelector.from_object(daemon_set["spec"]["selector"])
        if selector.everything:
            message = "This daemon set is selecting all pods. A non-empty selector is required."
            self.recorder.event(daemon_set, WARNING, "SelectingAll", message)
            return None
        if is_being_deleted(daemon_set):
            return None
        history = await self._history(daemon_set, selector)
        # The pods are read last, so that they include every change that has met an expectation.
        satisfied = self.expectations.satisfied_expectations(key)
        claimable = candidates(self.pods, daemon_set)
        pods = await self.claim("daemonsets", "pods", daemon_set, selector, claimable)
        digest = revision_hash(history.update)
        nodes = {name_of(node): fitness(daemon_set, node) for node in self.nodes.list()}
        problem, wait = None, None
        if satisfied:
            step = place(daemon_set, digest, nodes, pods, self.now_ns())
            ended, wait = self._ended_in_turn(daemon_set, step.ended)
            if not (step.create or step.delete or ended):
                order = list(nodes.items())
                self._node_order.shuffle(order)  # upstream iterates over a Go map
                step = update(daemon_set, digest, dict(order), pods, self.now_ns())
            step = Plan(step.create, (*step.delete, *ended))
            problem = await self._carry_out(key, daemon_set, digest, step)
        now_ns = self.now_ns()
        status = calculate_status(daemon_set, digest, nodes, pods, now_ns, observed=satisfied)
        await self.write_status("daemonsets", daemon_set, status, over_changes=True)
        if problem is not None:
            raise problem
        if satisfied:
            await self._truncate_history(daemon_set, history, pods)
        min_ready: int = field(daemon_set, "spec", "minReadySeconds", default=0)
        waits = [
            wait,
            next_check(pods, min_ready, now_ns),
            None if satisfied else EXPECTATIONS_TIMEOUT,
        ]
        return min((wait for wait in waits if wait is not None), default=None)

    async def _history(self, daemon_set: Object, selector: LabelSelector) -> RevisionHistory:
        """Return the revisions, after storing the template as the latest one."""
        client = self.client.resource(REVISIONS)
        claimable = candidates(self.revisions, daemon_set)
        existing = await self.claim("daemonsets", REVISIONS, daemon_set, selector, claimable)
        try:
            return await sync_history(client, daemon_set, existing)
        except AlreadyExists:
            count: int = field(daemon_set, "status", "collisionCount", default=0)
            counted = replaced(daemon_set, count + 1, "status", "collisionCount")
            await self.client.resource("daemonsets").update_status(counted)
            raise

    async def _truncate_history(
        self, daemon_set: Object, history: RevisionHistory, pods: list[Object]
    ) -> None:
        live = {f"{name_of(daemon_set)}-{labels_of(pod).get(HASH_LABEL)}" for pod in pods}
        live.add(name_of(history.update))
        limit = field(daemon_set, "spec", "revisionHistoryLimit")
        old = len(history.all) - 1  # unlike for StatefulSets, those in use count
        await forget(self.client.resource(REVISIONS), superfluous(history.all, live, limit, old))

    async def _carry_out(
        self, key: str, daemon_set: Object, digest: str, step: Plan
    ) -> ApiError | ClientError | None:
        """Create and delete pods; return the first error, if any.

        If pods cannot be created, because of a quota for example, others are still deleted.

        Source: ``syncNodes``.
        """
        problems: list[ApiError | ClientError] = []
        expectations, to_come = self.expectations, 0
        if step.create:
            try:
                await self._create(key, daemon_set, digest, step.create[:BURST_REPLICAS])
            except (ApiError, ClientError) as problem:
                problems.append(problem)
            to_come, _ = expectations.get_expectations(key)
        if victims := step.delete[:BURST_REPLICAS]:
            try:
                await self.pod_control.delete_pods(
                    key, expectations, daemon_set, victims, creations=to_come
                )
            except (ApiError, ClientError) as problem:
                problems.append(problem)
        return next(iter(problems), None)

    def _ended_in_turn(
        self, daemon_set: Object, ended: Sequence[Object]
    ) -> tuple[list[Object], float | None]:
        """Return the ended pods to delete, and the seconds until the next may be deleted.

        Failed ones are deleted with increasing delays, because the kubelet may reject their
        successors, too.
        """
        now = current_time()
        self._forget_old_pauses(now)
        seen = field(daemon_set, "status", "observedGeneration", default=0)
        allowed: list[Object] = []
        waits: list[float] = []
        for pod in ended:
            failed = phase_of(pod) == "Failed"
            if failed:
                place_key = f"{uid_of(daemon_set)}/{seen}/{target_node(pod)}"
                _, until = self._paused.get(place_key, (now, now))
                if until > now:
                    waits.append(until - now)
                    continue
                self._paused.pop(place_key, None)  # the latest stands last
                self._paused[place_key] = now, now + self._backoff.when(place_key)
            allowed.append(pod)
            message = (
                f"Found {'failed' if failed else 'succeeded'} daemon pod {key_of(pod)} on node"
                f" {target_node(pod)}, will try to {'kill' if failed else 'delete'} it"
            )
            kind, reason = (
                (WARNING, "FailedDaemonPod") if failed else (NORMAL, "SucceededDaemonPod")
            )
            self.recorder.event(daemon_set, kind, reason, message)
        return allowed, min(waits, default=None)

    def _forget_old_pauses(self, now: float) -> None:
        """Remove the backoff of nodes without recent failures; source: ``Backoff.GC``."""
        while self._paused:
            place_key, (since, _) = next(iter(self._paused.items()))
            if now - since <= 2 * LONGEST_PAUSE:
                return
            del self._paused[place_key]
            self._backoff.forget(place_key)

    async def _create(
        self, key: str, daemon_set: Object, digest: str, nodes: tuple[str, ...]
    ) -> None:
        """Create the DaemonSet's pods on the given nodes."""

        async def create(number: int) -> None:
            labels = {HASH_LABEL: digest}
            if generation := annotations_of(daemon_set).get(GENERATION):
                labels[GENERATION_LABEL] = generation
            template = pod_template_for(daemon_set, nodes[number], labels)
            await self.pod_control.create_pod(template, daemon_set)

        await create_expected(key, self.expectations, len(nodes), create)
