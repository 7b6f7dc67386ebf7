"""Runs one event in a cluster with the installed release, and measures what it does.

An outage is measured on the true state, not by the calls: a workload is down in each second in
which too few of its pods are ready and listen. Calls alone could not tell an outage from a run of
bad luck, and many workloads have no Service.
"""

from collections import Counter
from collections.abc import Iterator
from math import inf
from typing import Final

import attrs

from kactors.api.meta import (
    annotations_of,
    is_being_deleted,
    is_true,
    labels_of,
    name_of,
    namespace_of,
    uid_of,
)
from kactors.api.objects import Object, field
from kactors.api.pods import is_terminal
from kactors.client.resources import JSON_PATCH
from kactors.cluster.traffic import Call, CallOutcome
from kactors.controllers.pods import node_of
from kactors.controllers.taint_eviction import tolerated_for
from kactors.faults.injector import Injector
from kactors.node.claimed_volumes import claims_of
from kactors.node.machine import Life
from kactors.resilience.inputs.release import Release, Workload, identity_of
from kactors.resilience.runs.chain import explain_impact
from kactors.resilience.runs.events import (
    BAD_IMAGE,
    BEGIN_S,
    CHANGES,
    CONTROL_PLANE_LOSS_S,
    DRAINS,
    LOSSES,
    NOTICED_S,
    ROLLOUTS,
    Event,
    main_port,
)
from kactors.resilience.runs.impact import Impact, Second, WaitReason
from kactors.resilience.runs.installation import WORKLOAD, Installation
from kactors.resilience.runs.shortcuts import allows_shortcuts
from kactors.resilience.runs.slow_starts import StartsInDrains, StartsInRollouts
from kactors.resilience.runs.steady_calls import SteadyCalls
from kactors.scenario.runner.ground_truth import Change
from kactors.scenario.runner.run_environment import RunEnvironment
from kactors.scenario.script.helm import HelmUpgrade
from kactors.scenario.script.release_client import is_ready
from kactors.scenario.script.steps import Patch
from kactors.scenario.why.refusals import refusal_text
from kactors.scenario.why.unready import reason_of

#: A run goes on for this long after its end, for the calls that are still under way.
_AFTERMATH_S: Final = 4
#: After the return of the control plane, a new leader needs 24 s, and then gives nodes 50 s.
_RESUMED_S: Final = 75
#: Kubelets that have backed off see the changes of their pods within this time after that return.
_CAUGHT_UP_S: Final = 180
#: A controller that will replace a pod has begun to within this time.
_REACTION_S: Final = 5
#: Calls that fail this close to an outage belong to it.
_MARGIN_S: Final = 3
_UNREACHABLE: Final = {"key": "node.kubernetes.io/unreachable", "effect": "NoExecute"}


def pods_by_workload(environment: RunEnvironment) -> dict[str, list[Object]]:
    """Return the stored pods that have not ended, by the label of their workload."""
    pods: dict[str, list[Object]] = {}
    for pod in environment.truth.objects("pods").values():
        label = annotations_of(pod).get(WORKLOAD)
        if label and not is_terminal(pod):
            pods.setdefault(label, []).append(pod)
    return pods


def wait_reason_of(environment: RunEnvironment, release: Release, workload: Workload) -> WaitReason:
    """Return what the pods of a workload are waiting for now."""
    pods_of = pods_by_workload(environment)
    pods = pods_of.get(workload.label, ())
    pod = next((p for p in pods if not is_true(p, "Ready") and not is_being_deleted(p)), None)
    if pod is None:
        refusal = refusal_text(environment.records, workload.namespace, name_of(workload.manifest))
        return WaitReason.REFUSED if refusal else WaitReason.NONE
    disks = set(map(name_of, release.disks_of(workload)))
    if field(pod, "status", "phase") == "Pending" and any(
        node_of(other) not in {"", node_of(pod)}
        and namespace_of(other) == workload.namespace
        and any(claim in disks for _, claim in claims_of(other))
        for others in pods_of.values()
        for other in others
    ):
        return WaitReason.DISK
    return WaitReason.NOT_READY if node_of(pod) else WaitReason.NO_NODE


class Observation:
    """One run of an event.

    Args:
        environment: the cluster with the release at time 0, which cannot be used again.
    """

    def __init__(
        self, environment: RunEnvironment, installation: Installation, event: Event
    ) -> None:
        self._environment, self._installation, self._event = environment, installation, event
        self._pods = self._first_pods = pods_by_workload(environment)
        self._workloads = [w for w in installation.release.workloads if w.label in self._pods]
        self._patience_s = max(map(installation.patience_s, self._workloads), default=0)
        self._ports = {
            w.label: None if w.label in event.moved else main_port(installation, w)
            for w in self._workloads
        }
        self._has_helm = any(isinstance(step, HelmUpgrade) for step in event.scenario.script)
        self._may_rest = allows_shortcuts(event.scenario)
        self._serving: dict[str, list[int]] = {label: [] for label in self._ports}
        #: The uids of the pods that served last, and the seconds in which all of them had changed.
        self._last_serving: dict[str, set[str]] = {}
        self._handovers: dict[str, set[int]] = {label: set() for label in self._ports}
        self._calls: dict[str, list[tuple[float, Call]]] = {label: [] for label in self._ports}
        self._traffic: list[tuple[SteadyCalls, list[str]]] = []
        #: The latest state of every pod so far by its uid and by its address, and when it was told
        #: to stop.
        self._known = {
            key: pod for pods in self._pods.values() for pod in pods for key in _keys(pod)
        }
        self._stopped_s: dict[str, float] = {}
        self._was_ready = {uid_of(pod) for pods in self._pods.values() for pod in pods}
        #: The first second at whose end each pod served, by its uid.
        self._has_served = dict.fromkeys(self._was_ready, -inf)
        self._progress_s: float = BEGIN_S
        #: The impact on each workload that has blocked a drain, at the moment of giving up on it.
        self._blocking: dict[str, Impact] = {}

    def run(self) -> dict[str, Impact]:
        """Run the event until it is over or stuck; return the impact on each tested workload."""
        environment, scenario = self._environment, self._event.scenario
        environment.truth.on_change.append(self._note_change)
        self._start_clients()
        injector = Injector(environment.target(), scenario.plan)
        environment.injectors.append(injector)
        injector.start()
        environment.admin.start(scenario.script)
        limit_s = scenario.chaos_s + (_CAUGHT_UP_S if self._event.kind == "control-plane" else -1)
        starts = self._slow_starts()
        over_for_s = 0
        while over_for_s < _AFTERMATH_S and environment.clock.now_s < limit_s:
            environment.second()
            self._sample()
            if starts:
                starts.update(self._pods, self._down())
                self._pass_blocking_pods()
            over_for_s = over_for_s + 1 if self._is_over() else 0
        tested = [workload for workload in self._workloads if workload.label in self._event.tested]
        impacts = {w.label: self._blocking.get(w.label) or self._impact_on(w) for w in tested}
        for label in self._roll_back(tested) if self._event.kind == "bad-rollout" else ():
            impacts[label] = attrs.evolve(impacts[label], stays_broken=True)
        return impacts

    def _roll_back(self, workloads: list[Workload]) -> Iterator[str]:
        """Undo a bad rollout of StatefulSets; yield the labels of those that keep a bad pod.

        The other controllers replace a pod whether it is ready or not.
        """
        environment = self._environment
        installed = {identity_of(obj): obj for obj in self._event.scenario.workload}
        sets = [workload for workload in workloads if workload.kind == "StatefulSet"]
        for workload in sets:
            template = installed[identity_of(workload.manifest)]["spec"]["template"]
            step = Patch(
                name_of(workload.manifest),
                kind="statefulsets",
                namespace=workload.namespace,
                patch=[{"op": "replace", "path": "/spec/template", "value": template}],
                content_type=JSON_PATCH,
                at_s=0.0,
            )
            environment.admin.start([step])
        for _ in range(_REACTION_S if sets else 0):
            environment.second()
        pods_of = pods_by_workload(environment)
        for workload in sets:
            pods = pods_of.get(workload.label, ())
            bad = [pod for pod in pods if pod["spec"]["containers"][0]["image"] == BAD_IMAGE]
            unready = [pod for pod in pods if not is_true(pod, "Ready")]
            if unready and all(pod in bad and not is_being_deleted(pod) for pod in unready):
                yield workload.label

    # -- following the run -----------------------------------------------------------------

    def _slow_starts(self) -> StartsInDrains | None:
        """Let new pods lose their races; return what has to be updated each second."""
        environment, event = self._environment, self._event
        if event.kind in ROLLOUTS:
            StartsInRollouts(
                environment, self._pods, {w.label: self._needed(w) for w in self._workloads}
            )
        if event.kind not in DRAINS:
            return None
        for label in event.spared:
            environment.admin.spared.update(map(uid_of, self._pods.get(label, ())))
        return StartsInDrains(environment, self._installation.release)

    def _start_clients(self) -> None:
        ports = self._installation.release.ports
        behind = {port.address: [workload.label for workload in port.workloads] for port in ports}
        for calls in self._event.scenario.calls:
            # By address where there is one: a lookup would be most of the cost of a call.
            service = self._environment.truth.get("services", *calls.service_key) or {}
            address = field(service, "spec", "clusterIP", default="None")  # it may be refused
            name = f"{calls.service}.svc.cluster.local." if address == "None" else address
            target = attrs.evolve(calls.target, name=name)
            traffic = self._environment.cluster.add_traffic(target, calls.hosts)
            steady = SteadyCalls(traffic, calls, self._environment.truth)
            self._traffic.append((steady, behind[calls.service, calls.port, calls.protocol]))

    def _note_change(self, change: Change) -> None:
        pod = change.after or change.before or {}
        if change.resource != "pods" or WORKLOAD not in annotations_of(pod):
            return
        uid, now_s = uid_of(pod), self._environment.clock.now_s
        self._known |= dict.fromkeys(_keys(pod), pod)
        if change.after is None or is_being_deleted(pod):
            self._stopped_s.setdefault(uid, now_s)
        # A pod that crashes again and again makes no progress, although it keeps changing.
        is_first_ready = is_true(pod, "Ready") and uid not in self._was_ready
        if is_first_ready:
            self._was_ready.add(uid)
        if is_first_ready or not (change.before and change.after) or uid in self._stopped_s:
            self._progress_s = now_s

    def _sample(self) -> None:
        environment = self._environment
        self._pods = pods_by_workload(environment)
        lives = dict(environment.cluster.observer.lives())
        for label, counts in self._serving.items():
            serving = [
                uid_of(pod)
                for pod in self._pods.get(label, ())
                if _serves(pod, lives.get(node_of(pod)), self._ports[label])
                and not self._is_cut_off(label, pod)
            ]
            if counts and counts[-1] and self._last_serving[label].isdisjoint(serving):
                self._handovers[label].add(len(counts))
            self._last_serving[label] = set(serving)
            counts.append(len(serving))
            for uid in serving:
                self._has_served.setdefault(uid, environment.clock.now_s)
        healthy = set[str]().union(*self._last_serving.values()).difference(self._stopped_s)
        zero_s = environment.world.time - environment.clock.now_s
        for traffic, labels in self._traffic:
            for began_s, call in traffic.take(healthy if self._may_rest else None):
                called = annotations_of(self._pod_of(call) or {}).get(WORKLOAD, "")
                for owner in [called] if called in labels else labels:
                    if owner in self._calls:  # the upgrade before may have left it no pod
                        self._calls[owner].append((began_s - zero_s, call))

    def _is_cut_off(self, label: str, pod: Object) -> bool:
        """Return whether an upgrade that has failed halfway has left a pod without its Services."""
        environment = self._environment
        if not any(failure.reason == "immutable" for failure in environment.admin.helm_failures):
            return False
        selectors = [
            field(environment.truth.get("services", *calls.service_key) or {}, "spec", "selector")
            for calls, (_, labels) in zip(self._event.scenario.calls, self._traffic, strict=True)
            if label in labels
        ]
        return bool(selectors) and not any(
            selector and selector.items() <= labels_of(pod).items() for selector in selectors
        )

    def _pod_of(self, call: Call) -> Object | None:
        """Return the pod that a call went to, or was meant to."""
        destination = call.attempt.destination if call.attempt else None
        if destination is None:
            return self._known.get(call.pod_uid)
        return self._known.get(
            destination.endpoint.pod_uid if destination.endpoint else destination.ip
        )

    def _needed(self, workload: Workload) -> int:
        pods = len(self._first_pods[workload.label])
        return min(pods, self._installation.assumptions.of(workload).needed(pods))

    def _down(self) -> list[Workload]:
        return [w for w in self._workloads if self._serving[w.label][-1] < self._needed(w)]

    def _is_quiet(self) -> bool:
        return self._environment.clock.now_s - self._progress_s > self._patience_s

    def _pods_to_evict(self) -> list[Object]:
        """Return the pods on cordoned nodes, other than those that drains have given up on."""
        truth, spared = self._environment.truth, self._environment.admin.spared
        nodes = truth.objects("nodes").values()
        cordoned = [name_of(node) for node in nodes if node["spec"].get("unschedulable")]
        pods = (pod for pod in truth.objects("pods").values() if node_of(pod) in cordoned)
        return [pod for pod in pods if not is_being_deleted(pod) and uid_of(pod) not in spared]

    def _pass_blocking_pods(self) -> None:
        """Let a drain that is stuck go on without these pods, so that they hide no other impact."""
        admin, release = self._environment.admin, self._installation.release
        if not (admin.pending and self._is_quiet() and (pods := self._pods_to_evict())):
            return
        stuck = list(filter(self._why_stuck, self._workloads))
        # Overlapping budgets cause an error, after which the other pods were not even tried.
        if overlapping := [workload for workload in stuck if release.budgets_of(workload)[1:]]:
            stuck, pods = overlapping, []
        for workload in stuck:
            self._blocking.setdefault(workload.label, self._impact_on(workload))
            pods += self._pods[workload.label]
        admin.spared.update(map(uid_of, pods))
        self._progress_s = self._environment.clock.now_s

    # -- the end of the run ----------------------------------------------------------------

    def _is_over(self) -> bool:
        now_s, kind = self._environment.clock.now_s, self._event.kind
        down = self._down()
        if kind == "control-plane":
            return now_s > BEGIN_S + CONTROL_PLANE_LOSS_S + _RESUMED_S and not down
        if self._has_helm and self._environment.admin.pending:
            self._progress_s = now_s  # Helm has its own timeouts
            return False
        quiet = self._is_quiet()
        if kind in LOSSES:
            is_hopeless = quiet and not any(map(self._may_recover, down))
            return now_s > BEGIN_S + NOTICED_S + 10 and (not down or is_hopeless)
        if now_s <= BEGIN_S or kind == "bad-rollout":
            return quiet or (now_s > BEGIN_S and not down and self._has_stalled())
        return quiet or not (
            self._environment.admin.pending or any(map(self._is_busy, self._workloads))
        )

    def _has_stalled(self) -> bool:
        """Return whether each bad rollout only waits for a probe, which can never succeed."""
        if self._environment.clock.now_s - self._progress_s < _REACTION_S:
            return False
        for workload in (w for w in self._workloads if w.label in self._event.tested):
            main, pods = workload.spec["containers"][0], self._pods.get(workload.label, ())
            waiting = [pod for pod in pods if not is_true(pod, "Ready")]
            if not (waiting and main.get("readinessProbe")) or any(map(is_being_deleted, pods)):
                return False
            if any(field(pod, "status", "phase") != "Running" for pod in waiting):
                return False
        return True

    def _may_recover(self, workload: Workload) -> bool:
        """Return whether a pod of a workload will still be evicted from a lost node.

        That is the last thing that Kubernetes does by itself. The disk of an evicted pod stays
        attached for as long as nobody confirms that its containers have stopped.
        """
        return any(
            node_of(pod) in self._event.hosts
            and not is_being_deleted(pod)
            and tolerated_for(pod, [_UNREACHABLE]) < inf
            for pod in self._pods.get(workload.label, ())
        )

    def _is_busy(self, workload: Workload) -> bool:
        """Return whether the event has not yet left a workload with all its pods serving."""
        first, pods = self._first_pods[workload.label], self._pods.get(workload.label, ())
        if self._event.kind in CHANGES:
            key = workload.namespace, name_of(workload.manifest)
            stored = self._environment.truth.get(f"{workload.kind.lower()}s", *key)
            is_serving = self._serving[workload.label][-1] == len(pods) > 0
            return not (is_ready(stored) and is_serving) or any(map(is_being_deleted, pods))
        is_rolled = self._event.kind == "rollout" and workload.label in self._event.tested
        if is_rolled and workload.rolls_out and set(map(uid_of, first)) & set(map(uid_of, pods)):
            return True
        return self._serving[workload.label][-1] < len(first) or any(map(is_being_deleted, pods))

    def _why_stuck(self, workload: Workload) -> str:
        """Return why a rollout or a drain waits for a workload forever; empty if it does not."""
        environment, pods = self._environment, self._pods.get(workload.label, ())
        unready = [pod for pod in pods if not is_true(pod, "Ready") and not is_being_deleted(pod)]
        reason = reason_of(environment.records, unready[0]) if unready else ""
        if self._event.kind in {"rollout", *CHANGES} and self._is_busy(workload):
            key = workload.namespace, name_of(workload.manifest)
            reason = reason or refusal_text(environment.records, *key)
            return reason or "its old pods are not replaced"
        is_draining = self._event.kind in DRAINS and environment.admin.pending
        if is_draining and workload.kind != "DaemonSet":
            left = set(map(uid_of, self._pods_to_evict()))
            if not left.isdisjoint(map(uid_of, pods)):
                return "its pod is not evicted" + (
                    f", as another one is not ready: {reason}" if reason else ""
                )
        return ""

    # -- the result ------------------------------------------------------------------------

    def _own_outage(self, workload: Workload) -> list[bool]:
        """Return whether a workload was down in each second.

        Between the last old pod and the first new one there may be a gap that no sample shows,
        but calls that found no pod do.
        """
        gaps = self._handovers[workload.label].intersection(
            int(at_s)
            for at_s, call in self._calls[workload.label]
            if call.outcome is CallOutcome.REFUSED and self._pod_of(call) is None
        )
        return [
            count < self._needed(workload) or second in gaps
            for second, count in enumerate(self._serving[workload.label])
        ]

    def _dependencies(self, workload: Workload) -> list[Workload]:
        """Return the workloads that one needs, directly or through others."""
        by_label = {other.label: other for other in self._workloads}
        reached = [workload]
        for needing in reached:
            needs = self._installation.assumptions.of(needing).needs
            reached += [by_label[n] for n in needs if n in by_label and by_label[n] not in reached]
        return reached[1:]

    def _impact_on(self, workload: Workload) -> Impact:
        own = self._own_outage(workload)
        others = {other.label: self._own_outage(other) for other in self._dependencies(workload)}
        down = [any(states) for states in zip(own, *others.values(), strict=True)]
        calls, lost = Counter[int](), Counter[int]()
        failures: Counter[str] = Counter()
        failed: list[Call] = []
        for at_s, call in self._calls[workload.label]:
            second = min(int(at_s), len(down) - 1)
            has_failed = call.outcome is not CallOutcome.SERVED
            calls[second] += 1
            lost[second] += has_failed or down[second]
            if has_failed and not any(down[max(0, second - _MARGIN_S) : second + _MARGIN_S]):
                failures[self._state_at(call, at_s)] += 1
                failed.append(call)
        event, serving = self._event, self._serving[workload.label]
        pods = self._first_pods[workload.label]
        nodes = tuple(map(node_of, pods))
        return Impact(
            event=event.kind,
            place=event.place,
            description=event.description,
            nodes=nodes,
            struck=sum(node in event.hosts for node in nodes),
            seconds=tuple(
                Second(serving[at], down[at], calls[at], lost[at]) for at in range(len(down))
            ),
            own_outage_s=sum(own),
            waited_for=tuple(label for label, states in others.items() if any(states)),
            unending=down[-1],
            stuck=self._why_stuck(workload),
            wait_reason=wait_reason_of(self._environment, self._installation.release, workload),
            failures=dict(failures),
            explanation=explain_impact(self._environment.records, event, pods, down, failed),
        )

    def _state_at(self, call: Call, at_s: float) -> str:
        """Return the state of the pod that a failed call went to; see `Impact.failures`."""
        pod = self._pod_of(call)
        if pod is None:
            return "other"
        if node_of(pod) in self._event.hosts:
            return "unreachable" if at_s < BEGIN_S + NOTICED_S else "other"
        if uid_of(pod) not in self._has_served:
            return "starting"
        if self._stopped_s.get(uid_of(pod), inf) <= at_s + call.seconds:
            return "stopping"
        return "starting" if at_s <= self._has_served[uid_of(pod)] else "other"


def _keys(pod: Object) -> Iterator[str]:
    yield uid_of(pod)
    if address := field(pod, "status", "podIP"):
        yield address


def _serves(pod: Object, life: Life | None, port: tuple[int, str] | None) -> bool:
    """Return whether a pod is ready by the API, and really able to answer."""
    if life is None or not is_true(pod, "Ready"):
        return False
    if port is not None:
        return life.runtime.listener(uid_of(pod), *port) is not None
    return any(container.running for container in life.runtime.containers(uid_of(pod)))
