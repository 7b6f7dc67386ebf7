"""Replays a workload trace: creates its nodes and pods, and deletes each pod when its time is over.

A *trace* records when the pods of a real cluster arrived and how long they ran, and which nodes
there were. ``kactors bench --trace`` replays it in virtual time to compare schedulers.

The `Player` acts as the users, the controllers and the kubelets, but not as the scheduler. Its
caller repeats these steps: ask `Player.next_ns` when something is due, `Player.advance` to that
time, run a scheduler, and report its decisions with `Player.bound`, `Player.rejected` and
`Player.evicted`. `Player.finish` ends the replay. The player passes all that happens to a `Meter`,
which computes the results.

Terms:

- A *gang* is a group of pods that must start together. The scheduler learns of it from a PodGroup.
- A `Cause` names what a pending pod lacks, such as memory. A `Wait` divides the time for which a
  pod is pending among its causes, which change with the scheduler's messages.
- The meter's *window* is the period that the results cover. It ends at ``window_ns``, the time at
  which a pod last arrived, started or ended.
- The *fate* of a pod is ``finished`` if it was deleted while it ran, ``withdrawn`` if it was
  deleted while it waited, and ``running`` or ``pending`` if it is left at the end of the replay.
"""

from collections import Counter
from collections.abc import Collection
from heapq import heapify, heappop, heappush
from typing import Final, Protocol

import attrs

from kactors.api.objects import Object, replaced
from kactors.bench.clock import thread_cpu_ns
from kactors.bench.notices import doubt
from kactors.bench.traces.events import SECOND, NodeChange, PodArrival, Trace, TraceError, gang_of
from kactors.bench.traces.results.causes import A_NODE, REST_OF_GANG, UNKNOWN, Cause, Wait, cause_of
from kactors.bench.traces.results.meter import Meter, PodRecord, Size
from kactors.bench.traces.simulation.gang_ports import with_gang_port
from kactors.scheduler.node_info import NodeFacts
from kactors.scheduler.requirements import requirements_of

#: The annotation with the seconds for which a pod will run, for plugins such as shortest job first.
DURATION: Final = "kactors.dev/duration-seconds"
#: The heap of planned deletions is cleaned up when it has this many entries for each pod. A small
#: heap is not worth it.
_ENDS_PER_POD_MAX: Final = 4
_ENDS_MIN: Final = 64


class Cluster(Protocol):
    """The cluster in which a player creates and deletes Nodes, Pods and PodGroups."""

    def put(self, obj: Object) -> None:
        """Create an object, or replace a Node or a PodGroup."""

    def delete(self, obj: Object) -> None:
        """Delete an object at once; it is the one that `put` has received."""


@attrs.define(eq=False)
class _Pod:
    """A pod of the trace that waits or runs. It keeps this record when it is evicted and recreated.

    Attributes:
        arrival: its event in the trace.
        obj: its current object; an evicted pod gets a new one with another UID.
        size: its requests, in the order of the trace's resources.
        since_ns: the time at which its latest wait began.
        wait: the causes of the present wait; None until there is one, and while it runs.
        waited: the nanoseconds of its completed waits, by cause.
        first_wait_ns: the time from its arrival to its first start.
        node: the node on which it runs; empty while it waits.
        gpu: the index of the GPU that it shares with other pods of its node, if any.
        started_ns, last_node: the time and the node of its latest start.
        evictions: the number of times that it was preempted, or lost its node.
    """

    arrival: PodArrival
    obj: Object
    size: Size
    priority: int
    since_ns: int
    wait: Wait | None = None
    waited: dict[str, int] = attrs.field(factory=dict)
    first_wait_ns: int = 0
    node: str = ""
    gpu: int | None = None
    started_ns: int | None = None
    last_node: str = ""
    evictions: int = 0

    def end_wait(self, end_ns: int, lacked: Collection[str] = ()) -> None:
        """Add the present wait to the completed ones.

        Args:
            lacked: the resources that a node has lacked for it until now. They correct the cause
                if the scheduler's last message is out of date.
        """
        for name, ns in (self.wait or Wait(self.since_ns)).until(end_ns, lacked).items():
            self.waited[name] = self.waited.get(name, 0) + ns


@attrs.define
class _Gang:
    """A gang with at least one pod that waits or runs.

    Attributes:
        group: its PodGroup.
        number: a number that no other gang has at the same time. If its pods each need their own
            node, they all get a host port that is derived from it, which keeps them apart.
        nodes: the number of its running pods on each node.
        has_shared: whether two of its pods have ever run on one node.
        members: the number of its pods that wait or run.
        started: whether any of its pods has started.
        early: the UIDs of the pods that wait for further members to arrive.
        cause: the reason for which a member was last rejected.
    """

    group: Object
    number: int
    nodes: Counter[str] = attrs.field(factory=Counter)
    has_shared: bool = False
    members: int = 0
    started: bool = False
    early: list[str] = attrs.field(factory=list)
    cause: Cause = REST_OF_GANG


class Player:
    """One replay of a trace. Pods are identified by the ``metadata.uid`` that the player sets.

    Args:
        gangs: whether the scheduler supports gangs.

    Attributes:
        now_ns: the virtual time.
    """

    def __init__(self, trace: Trace, cluster: Cluster, meter: Meter, *, gangs: bool = True) -> None:
        self.now_ns = 0
        self._knows_gangs = gangs
        self._trace = trace
        self._cluster = cluster
        self._meter = meter
        self._until_ns = trace.until_ns
        self._events = trace.events()
        self._next_event = next(self._events, None)
        self._last_uid = 0
        self._pods: dict[str, _Pod] = {}  # by UID
        self._nodes: dict[str, Object] = {}  # by name
        self._on_node: dict[str, dict[str, _Pod]] = {}  # the running pods by node, then by UID
        self._gangs: dict[tuple[str, str], _Gang] = {}  # by namespace and name
        # The numbers of gangs that have ended. They are used again, so that the scheduler sees few
        # different host ports, and so few different kinds of pods.
        self._free_numbers: list[int] = []
        # The number of gangs that have had two pods on one node.
        self._sharing_gangs = 0
        # A heap with the time and the UID of each planned deletion. Entries of pods that are gone
        # already are skipped when they come up.
        self._ends: list[tuple[int, str]] = []

    @property
    def alive(self) -> int:
        """The number of pods that wait or run."""
        return len(self._pods)

    @property
    def is_over(self) -> bool:
        """Whether the time has come at which the trace is cut off."""
        return self._until_ns is not None and self.now_ns >= self._until_ns

    def is_alive(self, uid: str) -> bool:
        """Return whether a pod waits or runs."""
        return uid in self._pods

    def next_ns(self) -> int | None:
        """Return the time of the next event or end of a pod; None if there is none."""
        ends = self._ends
        while ends and ends[0][1] not in self._pods:
            heappop(ends)
        times = [ends[0][0]] if ends else []
        # After the last pod, further changes of nodes would only prolong the replay.
        all_pods_ended = not self._pods and self._meter.arrived == self._trace.pods
        if self._next_event is not None and not (
            all_pods_ended and isinstance(self._next_event, NodeChange)
        ):
            times.append(self._next_event.at_ns)
        if not times or self.is_over:
            return None
        return min(times) if self._until_ns is None else min(*times, self._until_ns)

    def advance(self, now_ns: int) -> None:
        """Move to a time, and apply everything that is due: first the ends, then the events.

        Raises:
            TraceError: the trace changes a node that does not exist.
        """
        self.now_ns = now_ns
        self._meter.advance(now_ns)
        while self._ends and self._ends[0][0] <= now_ns:
            pod = self._pods.get(heappop(self._ends)[1])
            if pod is not None:
                self._end(pod)
        while (event := self._next_event) is not None and event.at_ns <= now_ns:
            if isinstance(event, PodArrival):
                self._arrive(event)
            else:
                self._change_node(event)
            self._next_event = next(self._events, None)

    def bound(self, uid: str, node: str, gpu: int | None = None) -> None:
        """Start a pod that the scheduler has bound; ignore one that was deleted meanwhile.

        Args:
            gpu: the index of the GPU of which the pod gets a share.
        """
        pod = self._pods.get(uid)
        if pod is None:
            return
        name = pod.obj["metadata"]["name"]
        if node not in self._nodes:
            self._meter.problem(
                "unknown-node", f"pod {name} was bound to {node}, which does not exist"
            )
            return
        if pod.started_ns is None:
            pod.first_wait_ns = self.now_ns - pod.since_ns
        pod.node = pod.last_node = node
        pod.gpu, pod.started_ns = gpu, self.now_ns
        self._on_node[node][uid] = pod
        self._meter.pod_started(name, pod.size, node, gpu)
        if self.now_ns > pod.since_ns:
            pod.end_wait(self.now_ns, self._meter.lacked(pod.size, node))
        pod.wait = None
        if pod.arrival.gang_size:
            gang = self._gangs[gang_of(pod.obj)]
            gang.started = True
            gang.nodes[node] += 1
            if gang.nodes[node] > 1 and not gang.has_shared:
                gang.has_shared = True
                self._sharing_gangs += 1
        if pod.arrival.duration_ns is not None:
            self._end_at(self.now_ns + pod.arrival.duration_ns, uid)

    def rejected(self, uid: str, message: str) -> None:
        """Record why the scheduler has found no node for a pod; ignore one that does not wait."""
        pod = self._pods.get(uid)
        if pod is None or pod.node:
            return
        cause = cause_of(message, own_node=pod.arrival.own_node)
        if cause == A_NODE and pod.arrival.own_node and self._nodes:
            # The pod may not share a node with its gang, and lacks a further one. The scheduler
            # checks ports first, so it does not say whether a second pod would have fitted at all.
            cause = self._meter.lacking_for_two(pod.size) or cause
        if pod.arrival.gang_size:
            # The members that would fit wait for whatever the others lack.
            gang = self._gangs[gang_of(pod.obj)]
            if cause != REST_OF_GANG:
                gang.cause = cause
            cause = gang.cause
        self._set_cause(pod, cause)

    def _set_cause(self, pod: _Pod, cause: Cause) -> None:
        """Attribute a pod's wait to a cause from now on."""
        pod.wait = pod.wait or Wait(pod.since_ns)
        pod.wait.blame(cause, self.now_ns, self._meter.window_ns)

    def evicted(self, uid: str, *, preempted: bool) -> None:
        """Recreate a pod that was preempted or bound to a missing node, unless it has ended."""
        if (pod := self._pods.get(uid)) is not None:
            self._evict(pod, preempted=preempted)
            self._create(pod)

    def _evict(self, pod: _Pod, *, preempted: bool) -> None:
        pod.evictions += 1
        self._meter.pod_evicted(pod.priority, preempted=preempted)
        self._delete(pod)

    def finish(self) -> None:
        """Report the pods that are left, at the end of the trace or after an interrupt."""
        self._meter.close_window()
        for pod in self._pods.values():
            if not pod.node:
                self._end_unsuccessful_wait(pod)
            self._report_fate(pod, "running" if pod.node else "pending")
        self._meter.jobs.finish()
        if self._trace.is_batch and self._sharing_gangs:
            text = (
                f"jobs with several workers on one node: {self._sharing_gangs:,}; if each worker "
                "stands for a node, the replay needs fewer nodes than the real cluster did: give "
                "the workers their full requests"
            )
            self._meter.notes.append(doubt("workers-share-node", text))
        self._pods = {}

    def _end_unsuccessful_wait(self, pod: _Pod) -> None:
        """End the wait of a pod that will not start, at the present end of the meter's window."""
        needs = requirements_of(pod.obj["spec"], pod.obj["metadata"]["namespace"])
        pod.end_wait(self._meter.window_ns, self._meter.still_lacked(pod.size, needs))

    def _end_at(self, at_ns: int, uid: str) -> None:
        """Plan the deletion of a pod."""
        heappush(self._ends, (at_ns, uid))
        # Pods that were evicted leave entries behind, which must not pile up.
        if len(self._ends) > _ENDS_PER_POD_MAX * len(self._pods) + _ENDS_MIN:
            self._ends = [end for end in self._ends if end[1] in self._pods]
            heapify(self._ends)

    def _arrive(self, arrival: PodArrival) -> None:
        """Create a new pod of the trace, and its PodGroup if it is the first of a gang."""
        obj = arrival.pod
        needs = requirements_of(obj["spec"], obj["metadata"]["namespace"])
        pod = _Pod(arrival, obj, self._meter.size_of(needs.requests), needs.priority, self.now_ns)
        self._meter.pod_arrived(pod.size, needs)
        if arrival.gang_size:
            key = gang_of(obj)
            if key not in self._gangs:
                # If no number is free, those below the number of gangs are all in use.
                number = self._free_numbers.pop() if self._free_numbers else len(self._gangs)
                self._gangs[key] = _Gang(_pod_group(*key, arrival.gang_size), number)
                self._cluster.put(self._gangs[key].group)
            self._gangs[key].members += 1
        self._create(pod)
        if arrival.gang_size and self._knows_gangs:
            self._note_missing_members(pod, self._gangs[key])

    def _note_missing_members(self, pod: _Pod, gang: _Gang) -> None:
        """Set the cause for the pods of an incomplete gang, which a scheduler does not even try."""
        if gang.members < pod.arrival.gang_size and not gang.started:
            gang.early.append(pod.obj["metadata"]["uid"])
            self._set_cause(pod, REST_OF_GANG)
            return
        # The gang is complete, so from now on only the scheduler can tell why its pods wait.
        while gang.early:
            member = self._pods.get(gang.early.pop())
            if member and member.wait and member.wait.cause == REST_OF_GANG:
                self._set_cause(member, UNKNOWN)

    def _create(self, pod: _Pod) -> None:
        """Put a pod into the cluster, with a new UID."""
        self._last_uid += 1
        uid, arrival = f"{self._last_uid:012d}", pod.arrival
        metadata = {**arrival.pod["metadata"], "uid": uid}
        if arrival.duration_ns is not None:
            metadata["annotations"] = {DURATION: str(arrival.duration_ns / SECOND)}
        pod.obj = {**arrival.pod, "metadata": metadata}
        if arrival.own_node:
            pod.obj["spec"] = with_gang_port(pod.obj["spec"], self._gangs[gang_of(pod.obj)].number)
        self._pods[uid] = pod
        # A lifetime counts from the arrival, whereas a duration counts from each start.
        if arrival.lifetime_ns is not None:
            self._end_at(max(arrival.at_ns + arrival.lifetime_ns, self.now_ns), uid)
        self._cluster.put(pod.obj)

    def _delete(self, pod: _Pod) -> None:
        """Remove a pod from the cluster, either for good or before it is recreated."""
        uid = pod.obj["metadata"]["uid"]
        del self._pods[uid]
        if pod.node:
            del self._on_node[pod.node][uid]
            if pod.arrival.gang_size:
                self._gangs[gang_of(pod.obj)].nodes[pod.node] -= 1
            self._meter.pod_stopped(pod.size, pod.node, pod.gpu)
            pod.node, pod.since_ns = "", self.now_ns
        self._cluster.delete(pod.obj)

    def _end(self, pod: _Pod) -> None:
        """Delete a pod whose duration or lifetime is over."""
        fate = "finished" if pod.node else "withdrawn"
        if not pod.node:
            self._meter.extend_window()
            self._end_unsuccessful_wait(pod)
        self._delete(pod)
        self._report_fate(pod, fate)
        if pod.arrival.gang_size:
            self._leave_gang(gang_of(pod.obj))

    def _report_fate(self, pod: _Pod, fate: str) -> None:
        """Report a pod's final figures to the meter, once for each pod of the trace."""
        waited_ns = None if pod.started_ns is None else sum(pod.waited.values())
        end_ns = self.now_ns if fate == "finished" else None
        began_ns = thread_cpu_ns()  # the statistics must not count as the scheduler's CPU time
        requests = dict(zip(self._trace.resources, pod.size, strict=True))
        # After a limit or an interrupt, the pod might still have started.
        is_stuck = fate == "pending" and self._meter.complete and self._until_ns is None
        self._meter.jobs.pod_left(
            pod.arrival,
            pod.waited,
            pod.first_wait_ns,
            pod.started_ns,
            end_ns,
            requests,
            is_stuck=is_stuck,
        )
        self._meter.overhead_ns += thread_cpu_ns() - began_ns
        self._meter.pod_left(fate, pod.priority, waited_ns)
        if self._meter.on_pod is not None:
            arrival, metadata = pod.arrival, pod.obj["metadata"]
            record = PodRecord(
                namespace=metadata["namespace"],
                name=metadata["name"],
                gang=gang_of(pod.obj)[1] if arrival.gang_size else "",
                priority=pod.priority,
                fate=fate,
                node=pod.last_node,
                evictions=pod.evictions,
                arrival_s=arrival.at_ns / SECOND,
                start_s=_seconds(pod.started_ns),
                end_s=self.now_ns / SECOND if fate in {"finished", "withdrawn"} else None,
                waiting_s=_seconds(waited_ns),
                requests=pod.size,
                job=arrival.job,
                recorded_wait_s=_seconds(arrival.recorded_wait_ns),
            )
            self._meter.on_pod(record)

    def _leave_gang(self, key: tuple[str, str]) -> None:
        """Count one member of a gang less, and update or delete its PodGroup."""
        gang = self._gangs[key]
        gang.members -= 1
        if not gang.members:
            self._free_numbers.append(gang.number)
            self._cluster.delete(self._gangs.pop(key).group)
        elif (
            gang.started
            and gang.members < gang.group["spec"]["schedulingPolicy"]["gang"]["minCount"]
        ):
            # Otherwise an evicted member would wait forever for those that have finished.
            gang.group = _pod_group(*key, gang.members)
            self._cluster.put(gang.group)

    def _change_node(self, change: NodeChange) -> None:
        """Add, replace, cordon, uncordon or remove a node; a removed one's pods are recreated."""
        name, node = change.name, change.node or self._nodes.get(change.name)
        if node is None:
            raise TraceError(
                f"after {change.at_ns / SECOND:,.0f} s the trace wants to {change.action} the node "
                f"{name}, which does not exist then: add it earlier, or correct the name"
            )
        if change.action == "remove":
            evicted = list(self._on_node[name].values())
            for pod in evicted:
                self._evict(pod, preempted=False)
            del self._nodes[name], self._on_node[name]
            self._meter.node_changed(name, None)
            self._cluster.delete(node)
            for pod in evicted:
                self._create(pod)
            return
        if change.action != "put":
            node = replaced(node, change.action == "cordon", "spec", "unschedulable")
        self._nodes[name] = node
        self._on_node.setdefault(name, {})
        self._meter.node_changed(name, NodeFacts.of(node))
        self._cluster.put(node)


def _seconds(ns: int | None) -> float | None:
    return None if ns is None else ns / SECOND


def _pod_group(namespace: str, name: str, minimum: int) -> Object:
    return {
        "apiVersion": "scheduling.k8s.io/v1alpha2",
        "kind": "PodGroup",
        "metadata": {"name": name, "namespace": namespace},
        "spec": {"schedulingPolicy": {"gang": {"minCount": minimum}}},
    }
