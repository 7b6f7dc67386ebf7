"""Runs one event of a resilience check, and measures its impact on each workload.

The check has installed a release (the objects of a chart) in a simulated cluster. An `Event` is a
rollout, a drain, an upgrade of the release, or the loss of a node, a zone or the control plane.
`Observation.run` starts the event and clients that call the release's Services. It then advances
virtual time second by second, and counts the pods that *serve*: those that are Ready, and whose
container really listens. When the event is over or stuck, it returns an `Impact` for each workload.

A workload is *down* in each second in which too few of its pods serve. Failed calls do not decide
that, because they could not tell an outage from bad luck, and many workloads have no Service.

The `RunEnvironment` is the simulated cluster. Its ``truth`` shows the objects in etcd without a
request. Its ``admin`` is a simulated administrator, who takes the event's steps, such as a drain or
``helm upgrade``; ``admin.pending`` is true until they are done, and drains skip the pods in
``admin.spared``. The ``label`` of a workload is its name in the report, not a Kubernetes label.

Times are virtual seconds since the start of the run; the event itself begins at `BEGIN_S`.
"""

from collections import Counter
from collections.abc import Iterator
from itertools import chain
from math import inf
from typing import Final

import attrs

from kactors.api.meta import (
    annotations_of,
    is_being_deleted,
    is_true,
    labels_of,
    name_of,
    uid_of,
)
from kactors.api.objects import Object, field
from kactors.client.resources import JSON_PATCH
from kactors.cluster.traffic import Call, CallOutcome
from kactors.controllers.pods import node_of
from kactors.controllers.taint_eviction import tolerated_for
from kactors.faults.injector import Injector
from kactors.resilience.inputs.release import Workload, identity_of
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
from kactors.resilience.runs.impact import Impact, Second
from kactors.resilience.runs.installation import WORKLOAD, Installation
from kactors.resilience.runs.pod_states import (
    is_serving,
    pods_by_workload,
    unready_pods,
    wait_reason_of,
)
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

#: A run goes on for this long after the event is over, for the calls that are still under way.
_AFTERMATH_S: Final = 4
#: After the return of the control plane, a new leader needs 24 s, and then gives nodes 50 s.
_RESUMED_S: Final = 75
#: Kubelets that have backed off see the changes of their pods within this time after that return.
_CAUGHT_UP_S: Final = 180
#: A controller that will replace a pod has begun to within this time.
_REACTION_S: Final = 5
#: Calls that fail this close to an outage belong to it.
_MARGIN_S: Final = 3
#: The loss of a node is observed at least until this time, shortly after Kubernetes has noticed it.
_LOSS_OBSERVED_S: Final = BEGIN_S + NOTICED_S + 10
#: The taint that a lost node gets.
_UNREACHABLE: Final = {"key": "node.kubernetes.io/unreachable", "effect": "NoExecute"}


class Observation:
    """One run of an event.

    Args:
        environment: the cluster with the release at time 0, which cannot be used again.
        installation: the release, with the assumptions about its programs.
    """

    def __init__(
        self, environment: RunEnvironment, installation: Installation, event: Event
    ) -> None:
        self._environment, self._installation, self._event = environment, installation, event
        #: The pods of each workload at time 0, and at the latest sample.
        self._pods = self._first_pods = pods_by_workload(environment)
        self._workloads = [w for w in installation.release.workloads if w.label in self._pods]
        #: The event is stuck if no pod has made progress for this long.
        self._patience_s = max(map(installation.patience_s, self._workloads), default=0)
        #: The port and protocol on which the pods of each workload must listen. It is None if there
        #: is no port or the event changes it; a running container is then enough.
        self._ports = {
            w.label: None if w.label in event.moved else main_port(installation, w)
            for w in self._workloads
        }
        self._has_helm = any(isinstance(step, HelmUpgrade) for step in event.scenario.script)
        #: Calls whose outcome is certain may be counted without being made; see `SteadyCalls`.
        self._may_skip_calls = allows_shortcuts(event.scenario)
        #: The number of serving pods of each workload, with one entry for each second.
        self._serving: dict[str, list[int]] = {label: [] for label in self._ports}
        #: The uids of the pods of each workload that served at the latest sample.
        self._last_serving: dict[str, set[str]] = {}
        #: The seconds in which all serving pods of a workload were replaced or lost.
        self._handovers: dict[str, set[int]] = {label: set() for label in self._ports}
        #: The calls to each workload, each with the time at which it began.
        self._calls: dict[str, list[tuple[float, Call]]] = {label: [] for label in self._ports}
        #: The clients of each Service port, with the labels of the workloads behind that port.
        self._traffic: list[tuple[SteadyCalls, list[str]]] = []
        all_pods = list(chain.from_iterable(self._pods.values()))
        #: The latest state of every pod so far, also deleted ones, by its uid and by its IP.
        self._known_pods = {key: pod for pod in all_pods for key in _uid_and_ip(pod)}
        #: The time at which the deletion of each pod began, by its uid.
        self._stopped_s: dict[str, float] = {}
        #: The uids of the pods that have been Ready at any time.
        self._was_ready = {uid_of(pod) for pod in all_pods}
        #: The time of the first sample at which each pod served, by its uid.
        self._first_served_s = dict.fromkeys(self._was_ready, -inf)
        #: The latest time at which a pod was created, became Ready, or went on terminating.
        self._progress_s: float = BEGIN_S
        #: The impact on each workload that has blocked a drain, at the moment of giving up on it.
        self._blocking: dict[str, Impact] = {}

    def run(self) -> dict[str, Impact]:
        """Run the event until it is over or stuck; return the impact on each tested workload."""
        environment, scenario = self._environment, self._event.scenario
        environment.truth.on_change.append(self._note_change)
        self._start_clients()
        # An event consists of faults, such as the loss of a node, and of the administrator's steps.
        injector = Injector(environment.target(), scenario.plan)
        environment.injectors.append(injector)
        injector.start()
        environment.admin.start(scenario.script)
        # The scenario's faults end at `chaos_s`. Only the return of the control plane is observed.
        if self._event.kind == "control-plane":
            limit_s = scenario.chaos_s + _CAUGHT_UP_S
        else:
            limit_s = scenario.chaos_s - 1
        starts_in_drains = self._delay_new_pods()
        over_for_s = 0
        while over_for_s < _AFTERMATH_S and environment.clock.now_s < limit_s:
            environment.second()
            self._sample()
            if starts_in_drains:
                starts_in_drains.update(self._pods, self._down())
                self._skip_blocking_pods()
            over_for_s = over_for_s + 1 if self._is_over() else 0
        tested = [workload for workload in self._workloads if workload.label in self._event.tested]
        impacts = {w.label: self._blocking.get(w.label) or self._impact_on(w) for w in tested}
        if self._event.kind == "bad-rollout":  # its new version never listens
            for label in self._roll_back(tested):
                impacts[label] = attrs.evolve(impacts[label], stays_broken=True)
        return impacts

    def _roll_back(self, workloads: list[Workload]) -> Iterator[str]:
        """Undo a bad rollout of StatefulSets; yield the labels of those that keep a bad pod.

        The other controllers replace a pod whether it is ready or not.
        """
        environment = self._environment
        installed = {identity_of(obj): obj for obj in self._event.scenario.workload}
        stateful_sets = [workload for workload in workloads if workload.kind == "StatefulSet"]
        for workload in stateful_sets:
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
        if stateful_sets:
            for _ in range(_REACTION_S):
                environment.second()
        pods_of = pods_by_workload(environment)
        for workload in stateful_sets:
            pods = pods_of.get(workload.label, ())
            bad = [pod for pod in pods if pod["spec"]["containers"][0]["image"] == BAD_IMAGE]
            unready = [pod for pod in pods if not is_true(pod, "Ready")]
            if unready and all(pod in bad and not is_being_deleted(pod) for pod in unready):
                yield workload.label

    # -- following the run -----------------------------------------------------------------

    def _delay_new_pods(self) -> StartsInDrains | None:
        """Make new pods start as late as the workload's strategy and budget permit.

        In a real cluster they may wait minutes for a node or an image, so a workload must not
        survive by a lucky timing. For a drain, this returns an object to update each second.
        """
        environment, event = self._environment, self._event
        if event.kind in ROLLOUTS:
            needed = {workload.label: self._needed(workload) for workload in self._workloads}
            StartsInRollouts(environment, self._pods, needed)  # it registers its own callbacks
        if event.kind not in DRAINS:
            return None
        for label in event.spared:
            environment.admin.spared.update(map(uid_of, self._pods.get(label, ())))
        return StartsInDrains(environment, self._installation.release)

    def _start_clients(self) -> None:
        """Start the clients that call each Service port throughout the run."""
        ports = self._installation.release.ports
        behind = {port.address: [workload.label for workload in port.workloads] for port in ports}
        for calls in self._event.scenario.calls:
            # Clients call the cluster IP, because a DNS lookup would be most of the cost of a call.
            # They use the name if the Service is headless, or the API server has refused it.
            service = self._environment.truth.get("services", *calls.service_key) or {}
            address = field(service, "spec", "clusterIP", default="None")
            name = f"{calls.service}.svc.cluster.local." if address == "None" else address
            target = attrs.evolve(calls.target, name=name)
            traffic = self._environment.cluster.add_traffic(target, calls.hosts)
            steady = SteadyCalls(traffic, calls, self._environment.truth)
            self._traffic.append((steady, behind[calls.service, calls.port, calls.protocol]))

    def _note_change(self, change: Change) -> None:
        """Record a change of a stored pod."""
        pod = change.after or change.before or {}
        if change.resource != "pods" or WORKLOAD not in annotations_of(pod):
            return
        uid, now_s = uid_of(pod), self._environment.clock.now_s
        self._known_pods |= dict.fromkeys(_uid_and_ip(pod), pod)
        if change.after is None or is_being_deleted(pod):
            self._stopped_s.setdefault(uid, now_s)
        # A pod that crashes again and again makes no progress, although it keeps changing.
        is_first_ready = is_true(pod, "Ready") and uid not in self._was_ready
        if is_first_ready:
            self._was_ready.add(uid)
        is_created_or_gone = not (change.before and change.after)
        if is_first_ready or is_created_or_gone or uid in self._stopped_s:
            self._progress_s = now_s

    def _sample(self) -> None:
        """Record the serving pods and the calls of the second that has just passed."""
        environment = self._environment
        self._pods = pods_by_workload(environment)
        # A `Life` is the running software of a node, such as its container runtime.
        lives = dict(environment.cluster.observer.lives())
        for label, counts in self._serving.items():
            serving = [
                uid_of(pod)
                for pod in self._pods.get(label, ())
                if is_serving(pod, lives.get(node_of(pod)), self._ports[label])
                and not self._has_lost_services(label, pod)
            ]
            if counts and counts[-1] and self._last_serving[label].isdisjoint(serving):
                self._handovers[label].add(len(counts))
            self._last_serving[label] = set(serving)
            counts.append(len(serving))
            for uid in serving:
                self._first_served_s.setdefault(uid, environment.clock.now_s)
        healthy = set[str]().union(*self._last_serving.values()).difference(self._stopped_s)
        # Calls have times on the clock of the whole simulation, which began before this run.
        run_began_s = environment.world.time - environment.clock.now_s
        for traffic, labels in self._traffic:
            for began_s, call in traffic.take(healthy if self._may_skip_calls else None):
                called = annotations_of(self._pod_of(call) or {}).get(WORKLOAD, "")
                # A call that went to no known pod counts for all workloads behind the port.
                owners = [called] if called in labels else labels
                for owner in owners:
                    if owner in self._calls:  # before a rollback, it may have had no pod
                        self._calls[owner].append((began_s - run_began_s, call))

    def _has_lost_services(self, label: str, pod: Object) -> bool:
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
            return self._known_pods.get(call.pod_uid)
        if destination.endpoint:
            return self._known_pods.get(destination.endpoint.pod_uid)
        return self._known_pods.get(destination.ip)

    def _needed(self, workload: Workload) -> int:
        """Return the number of pods that must serve for a workload to be up."""
        pods = len(self._first_pods[workload.label])
        return min(pods, self._installation.assumptions.of(workload).needed(pods))

    def _down(self) -> list[Workload]:
        """Return the workloads that were down at the latest sample."""
        return [w for w in self._workloads if self._serving[w.label][-1] < self._needed(w)]

    def _lacks_progress(self) -> bool:
        return self._environment.clock.now_s - self._progress_s > self._patience_s

    def _pods_to_evict(self) -> list[Object]:
        """Return the pods on cordoned nodes, other than those that drains have given up on."""
        truth, spared = self._environment.truth, self._environment.admin.spared
        nodes = truth.objects("nodes").values()
        cordoned = [name_of(node) for node in nodes if node["spec"].get("unschedulable")]
        pods = (pod for pod in truth.objects("pods").values() if node_of(pod) in cordoned)
        return [pod for pod in pods if not is_being_deleted(pod) and uid_of(pod) not in spared]

    def _skip_blocking_pods(self) -> None:
        """Let a stuck drain skip the pods that block it, so that it reaches the other workloads."""
        admin, release = self._environment.admin, self._installation.release
        if not (admin.pending and self._lacks_progress()):
            return
        skipped = self._pods_to_evict()
        if not skipped:
            return
        stuck = [workload for workload in self._workloads if self._why_stuck(workload)]
        # Overlapping budgets make an eviction fail with an error, after which the drain has not
        # even tried the other pods. Those still get their turn.
        overlapping = [workload for workload in stuck if len(release.budgets_of(workload)) > 1]
        if overlapping:
            stuck, skipped = overlapping, []
        for workload in stuck:
            self._blocking.setdefault(workload.label, self._impact_on(workload))
            skipped += self._pods[workload.label]
        admin.spared.update(map(uid_of, skipped))
        self._progress_s = self._environment.clock.now_s

    # -- the end of the run ----------------------------------------------------------------

    def _is_over(self) -> bool:
        """Return whether the event has ended, or is stuck for good."""
        now_s, kind = self._environment.clock.now_s, self._event.kind
        has_steps_left = self._environment.admin.pending
        down = self._down()
        if kind == "control-plane":
            return now_s > BEGIN_S + CONTROL_PLANE_LOSS_S + _RESUMED_S and not down
        if self._has_helm and has_steps_left:
            self._progress_s = now_s  # Helm has its own timeouts
            return False
        if kind in LOSSES:
            is_hopeless = self._lacks_progress() and not any(map(self._may_recover, down))
            return now_s > _LOSS_OBSERVED_S and (not down or is_hopeless)
        if self._lacks_progress():
            return True
        if now_s <= BEGIN_S:
            return False
        if kind == "bad-rollout":
            return not down and self._has_stalled()
        return not has_steps_left and not any(map(self._is_busy, self._workloads))

    def _has_stalled(self) -> bool:
        """Return whether each bad rollout only waits for a probe, which can never succeed."""
        if self._environment.clock.now_s - self._progress_s < _REACTION_S:
            return False
        for workload in self._workloads:
            if workload.label not in self._event.tested:
                continue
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
        if self._event.kind in CHANGES:  # an upgrade or a rollback may change the number of pods
            key = workload.namespace, name_of(workload.manifest)
            stored = self._environment.truth.get(f"{workload.kind.lower()}s", *key)
            all_serve = self._serving[workload.label][-1] == len(pods) > 0
            return not (is_ready(stored) and all_serve) or any(map(is_being_deleted, pods))
        is_rolled = self._event.kind == "rollout" and workload.label in self._event.tested
        has_old_pods = not set(map(uid_of, first)).isdisjoint(map(uid_of, pods))
        if is_rolled and workload.rolls_out and has_old_pods:
            return True
        return self._serving[workload.label][-1] < len(first) or any(map(is_being_deleted, pods))

    def _why_stuck(self, workload: Workload) -> str:
        """Return why a rollout or a drain waits for a workload forever; empty if it does not."""
        environment, pods = self._environment, self._pods.get(workload.label, ())
        unready = unready_pods(pods)
        reason = reason_of(environment.records, unready[0]) if unready else ""
        if self._event.kind in {"rollout", *CHANGES} and self._is_busy(workload):
            key = workload.namespace, name_of(workload.manifest)
            reason = reason or refusal_text(environment.records, *key)
            return reason or "its old pods are not replaced"
        is_draining = self._event.kind in DRAINS and environment.admin.pending
        if is_draining and workload.kind != "DaemonSet":
            left = set(map(uid_of, self._pods_to_evict()))
            if not left.isdisjoint(map(uid_of, pods)):
                if reason:
                    return f"its pod is not evicted, as another one is not ready: {reason}"
                return "its pod is not evicted"
        return ""

    # -- the result ------------------------------------------------------------------------

    def _own_outage(self, workload: Workload) -> list[bool]:
        """Return for each second whether a workload lacked pods itself, regardless of dependencies.

        Between the last old pod and the first new one there may be a gap of less than a second. No
        sample shows it, but calls that found no pod do.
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
        for needing in reached:  # the list grows during the loop
            needs = self._installation.assumptions.of(needing).needs
            reached += [by_label[n] for n in needs if n in by_label and by_label[n] not in reached]
        return reached[1:]

    def _impact_on(self, workload: Workload) -> Impact:
        """Return the impact of the run so far on a workload."""
        own = self._own_outage(workload)
        others = {other.label: self._own_outage(other) for other in self._dependencies(workload)}
        down = [any(states) for states in zip(own, *others.values(), strict=True)]
        calls, lost = Counter[int](), Counter[int]()  # by second
        # The calls that failed although the workload was up, and their numbers by the pod's state.
        failures: Counter[str] = Counter()
        failed: list[Call] = []
        for at_s, call in self._calls[workload.label]:
            second = min(int(at_s), len(down) - 1)
            has_failed = call.outcome is not CallOutcome.SERVED
            calls[second] += 1
            # A simulated pod answers even without its quorum or its dependencies. A real one would
            # not, so all calls during an outage count as lost.
            if has_failed or down[second]:
                lost[second] += 1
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
        """Return the state of the pod that a failed call went to.

        That is ``starting`` before it has served, ``stopping`` once it is terminating,
        ``unreachable`` on a lost node that Kubernetes has not noticed yet, or else ``other``.
        """
        pod = self._pod_of(call)
        if pod is None:
            return "other"
        if node_of(pod) in self._event.hosts:
            return "unreachable" if at_s < BEGIN_S + NOTICED_S else "other"
        if uid_of(pod) not in self._first_served_s:
            return "starting"
        if self._stopped_s.get(uid_of(pod), inf) <= at_s + call.seconds:
            return "stopping"
        return "starting" if at_s <= self._first_served_s[uid_of(pod)] else "other"


def _uid_and_ip(pod: Object) -> Iterator[str]:
    yield uid_of(pod)
    if address := field(pod, "status", "podIP"):
        yield address
