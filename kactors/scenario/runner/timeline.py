"""The timeline of a run, with one sample for each second.

All classes can be converted to JSON with `attrs.asdict`. Reports are drawn from these data alone.
"""

import re
from collections import Counter
from collections.abc import Sequence
from functools import partial
from typing import Literal

import attrs

from kactors.actors import World
from kactors.api.meta import is_true
from kactors.api.objects import Object, field
from kactors.checking.availability import Availability
from kactors.cluster.pod_query import workload_of
from kactors.etcd.server.member_base import MemberBase
from kactors.faults.injector import Injector
from kactors.interpreter import classes
from kactors.scenario.oracle import Finding
from kactors.scenario.runner.ground_truth import Change
from kactors.scenario.runner.view import ScenarioClock, View
from kactors.scenario.script.administrator import Performed

_WORKLOAD_KINDS = {
    "deployments": "Deployment",
    "statefulsets": "StatefulSet",
    "daemonsets": "DaemonSet",
}
#: The different Events with one reason whose texts a sample keeps, and the length of each.
_TEXTS_MAX, _TEXT_LENGTH = 3, 300
#: The first argument of a printed fault, and the ends in its pattern of messages.
_TARGET = r"(?:^\w+\(|source=|target=)'([^']*)'"
_BEGINS = {"crash": "down", "pause": "paused"}
#: The host states that each event ends; a crash also ends a pause.
_ENDS = {"restart": ("down",), "resume": ("paused",), "crash": ("paused",)}


@classes.frozen
class GoalOutcome:
    """The result of a goal.

    Attributes:
        met: whether the goal was reached.
        at_s: scenario time at which it came about, or was first broken; None for neither.
        judged: whether that is known: False if the run ended before, or the goal matched nothing.
        true_since_s: for an `Eventually` that was met, the first second since which its condition
            had held, which may be before the goal begins; None if that is not known.
        false_since_s: the first second of the period before that in which it did not hold; None if
            it always held.
    """

    name: str
    met: bool
    at_s: float | None
    judged: bool = True
    true_since_s: float | None = None
    false_since_s: float | None = None

    @property
    def became_true_s(self) -> float:
        """The time at which a goal that was met really became true."""
        return (self.at_s if self.true_since_s is None else self.true_since_s) or 0.0

    @property
    def standing(self) -> Literal["yes", "no", "not judged"]:
        """The result of the goal: "yes", "no" or "not judged"."""
        if not self.judged:
            return "not judged"
        return "yes" if self.met else "no"


@classes.frozen
class ApiSample:
    """The requests of the API's clients within one second.

    Attributes:
        done: operations that were answered.
        failed: the number of requests that were refused, or not answered in time.
        unknown: writes of unknown outcome.
        p50_ms, p99_ms: the latencies of answered requests in milliseconds; None without any.
    """

    done: int
    failed: int
    unknown: int
    p50_ms: float | None
    p99_ms: float | None


@classes.frozen
class MasterSample:
    """The use of a master's processor and memory within one second.

    Attributes:
        cpu: the share of all its cores that was busy, from 0 to 1.
        memory_gib: the highest use of memory.
    """

    cpu: float
    memory_gib: float


@classes.frozen
class Overload:
    """A period in which a master was overloaded; ``end_s`` is None if it still is.

    Attributes:
        kind: ``cpu`` if all cores were busy; ``memory`` from the kill of a process until the API
            server serves again.
        text: a sentence that names the largest consumer.
    """

    host: str
    kind: str
    begin_s: float
    end_s: float | None
    text: str


@classes.frozen
class EventCount:
    """Equal Events of Kubernetes within one second.

    Attributes:
        text: their object and message; empty for the rest of many with this reason.
    """

    is_warning: bool
    reason: str
    text: str
    count: int


@classes.frozen
class Sample:
    """The cluster at one second.

    Attributes:
        at_s: scenario time; below 0 while the cluster comes up.
        etcd: the host that leads etcd; empty if none does.
        terms: the term of each member of etcd that runs, by host.
        scheduler, controllers: the hosts that lead these; empty if none does.
        nodes_ready: the number of nodes that are ready according to the store.
        pods: the number of stored pods by phase; ``Ready`` ones are counted separately.
        revision: the revision of the store.
        calls: calls of Services that ended within the second, by Service and outcome.
        api: the requests of API clients within the second.
        masters: the use of each simulated master, by name.
        load: the requests of each load within the second, by name.
        workloads: the ready and the desired pods of each workload outside ``kube-system``, by its
            kind and name, such as ``Deployment web``. Pods on a host that is down are not ready,
            although their status says so until the node is marked as unreachable.
        events: the Events of Kubernetes within the second.
    """

    at_s: float
    etcd: str
    terms: dict[str, int]
    scheduler: str
    controllers: str
    nodes_ready: int
    pods: dict[str, int]
    revision: int
    calls: dict[str, dict[str, int]] = attrs.field(factory=dict)
    api: ApiSample | None = None
    masters: dict[str, MasterSample] = attrs.field(factory=dict)
    load: dict[str, ApiSample] = attrs.field(factory=dict)
    workloads: dict[str, tuple[int, int]] = attrs.field(factory=dict)
    events: tuple[EventCount, ...] = ()


@classes.frozen
class HostSpan:
    """The period in which a host was ``down`` or ``paused``; ``end_s`` is None if it still is."""

    host: str
    what: str
    begin_s: float
    end_s: float | None


@classes.frozen
class FaultSpan:
    """The period in which a fault was active.

    Attributes:
        fault: as it prints, with the hosts that it struck.
        hosts: the affected hosts; empty for message faults.
        begin_s: scenario time.
        end_s: the end; None if it is permanent, and ``begin_s`` if it has no duration.
        felt: whether it had an effect.
        address: the affected actor, as ``host/name``; empty for other faults.
    """

    kind: str
    fault: str
    hosts: tuple[str, ...]
    begin_s: float
    end_s: float | None
    felt: bool
    address: str = ""
    stops_host: bool = False

    @property
    def has_struck(self) -> bool:
        """True if it has tested anything; a host that is down counts, whatever ran there."""
        return self.felt or self.stops_host

    @property
    def targets(self) -> tuple[str, ...]:
        """The hosts; for other faults their query, claim, address, or sender and receiver."""
        if self.address:
            return (self.address,)
        return self.hosts or tuple(re.findall(_TARGET, self.fault))


@classes.define
class Timeline:
    """The timeline of a run.

    Attributes:
        hosts: all of the cluster, masters first.
        phases: when each phase began, by its name, in scenario time.
        samples: the samples, one for each second.
        host_spans: when hosts were down or paused.
        faults: the periods of the faults.
        steps: the steps of the administrator.
        findings: the findings of oracles.
        availability: the availability of each called Service, and of the API.
        overloads: the periods in which masters lacked processor time or memory.
    """

    hosts: tuple[str, ...]
    zones: dict[str, str]
    phases: dict[str, float] = attrs.field(factory=dict)
    samples: list[Sample] = attrs.field(factory=list)
    host_spans: list[HostSpan] = attrs.field(factory=list)
    faults: list[FaultSpan] = attrs.field(factory=list)
    steps: list[Performed] = attrs.field(factory=list)
    goals: list[GoalOutcome] = attrs.field(factory=list)
    findings: list[Finding] = attrs.field(factory=list)
    availability: list[Availability] = attrs.field(factory=list)
    overloads: list[Overload] = attrs.field(factory=list)


class Sampler:
    """Samples the cluster each second."""

    def __init__(self) -> None:
        self._counted = (-1, -1)
        self._nodes_ready = 0
        self._pods: dict[str, int] = {}
        self._calls: dict[str, dict[str, int]] = {}
        self._operations = 0
        self._workloads_changed: list[object] = []
        self._workloads: dict[str, tuple[int, int]] = {}
        self._events: list[Object] = []

    def sample(self, view: View) -> Sample:
        """Return the sample of the present second."""
        truth = view.truth
        if self._on_change not in truth.on_change:
            truth.on_change.append(self._on_change)
            if blueprint := getattr(view.cluster, "blueprint", None):  # a live cluster has none
                blueprint.on_unstored_event.append(self._events.append)
        changed = truth.changed("nodes"), truth.changed("pods")
        if changed != self._counted:
            self._counted = changed
            nodes = truth.objects("nodes").values()
            self._nodes_ready = sum(is_true(node, "Ready") for node in nodes)
            self._pods = _pods_by_phase(view)
        down = {name for name, host in view.cluster.world.hosts.items() if not host.machine.up}
        resources = (*_WORKLOAD_KINDS, *(("pods",) if down else ()))
        workloads_changed = [down, *map(truth.changed, resources)]
        if workloads_changed != self._workloads_changed:
            self._workloads_changed = workloads_changed
            self._workloads = _ready_by_workload(view, down)
        terms = {
            host: status.term
            for host, member in view.cluster.observer.of_kind(MemberBase)
            if (status := member.raft_status) is not None
        }
        return Sample(
            at_s=view.now_s,
            etcd=view.leader("etcd") or "",
            terms=terms,
            scheduler=view.leader("scheduler") or "",
            controllers=view.leader("controllers") or "",
            nodes_ready=self._nodes_ready,
            pods=self._pods,
            revision=truth.revision,
            calls=self._new_calls(view),
            api=self._new_operations(view),
            workloads=self._workloads,
            events=self._new_events(view),
        )

    def _on_change(self, change: Change) -> None:
        if change.resource == "events" and change.after is not None:
            self._events.append(change.after)

    def _new_events(self, view: View) -> tuple[EventCount, ...]:
        """Return the Events since the last sample, without sensitive values."""
        mask = view.records.redactor.mask if view.records else str
        by_reason: dict[tuple[bool, str], Counter[str]] = {}
        for event in self._events:
            about = event.get("involvedObject") or event.get("regarding") or {}
            message = event.get("message") or event.get("note", "")
            text = f"{about.get('kind', '')} {about.get('name', '')}: {message}"
            key = event.get("type") == "Warning", event.get("reason", "")
            texts = by_reason.setdefault(key, Counter())
            texts[text if text in texts or len(texts) < _TEXTS_MAX else ""] += 1
        self._events.clear()
        return tuple(
            EventCount(is_warning, mask(reason), mask(text)[:_TEXT_LENGTH], count)
            for (is_warning, reason), texts in by_reason.items()
            for text, count in texts.items()
        )

    def _new_calls(self, view: View) -> dict[str, dict[str, int]]:
        """Return the outcomes of the calls that ended since the last sample, by Service."""
        by_service = {}
        for service, traffic in view.traffic.items():
            now = {outcome.value: count for outcome, count in traffic.counts.items()}
            before = self._calls.get(service, {})
            new = {outcome: count - before.get(outcome, 0) for outcome, count in now.items()}
            by_service[service] = {outcome: count for outcome, count in new.items() if count}
            self._calls[service] = now
        return by_service

    def _new_operations(self, view: View) -> ApiSample | None:
        """Return the outcomes of the operations since the last sample; None without any."""
        new = view.operations[self._operations :]
        self._operations = len(view.operations)
        if not new:
            return None
        unknown = sum(operation.unknown for operation in new)
        failed = sum(operation.error is not None for operation in new)
        took = sorted(
            (operation.return_ns - operation.call_ns) / 1e6
            for operation in new
            if operation.return_ns is not None and operation.error is None
        )
        p50, p99 = (took[len(took) // 2], took[len(took) * 99 // 100]) if took else (None, None)
        return ApiSample(len(took), failed, unknown, p50, p99)


def _pods_by_phase(view: View) -> dict[str, int]:
    pods = view.truth.objects("pods").values()
    counts = Counter(field(pod, "status", "phase", default="Pending") for pod in pods)
    counts["Ready"] = sum(is_true(pod, "Ready") for pod in pods)
    return dict(sorted(counts.items()))


def _ready_by_workload(view: View, down: set[str]) -> dict[str, tuple[int, int]]:
    alive = Counter(
        (namespace, workload_of(pod))
        for (namespace, _), pod in (view.truth.objects("pods").items() if down else ())
        if is_true(pod, "Ready") and field(pod, "spec", "nodeName") not in down
    )
    counts = {}
    for resource, kind in _WORKLOAD_KINDS.items():
        for (namespace, name), workload in view.truth.objects(resource).items():
            if namespace == "kube-system":
                continue
            status = workload.get("status") or {}
            ready, desired = status.get("readyReplicas", 0), workload["spec"].get("replicas", 1)
            if kind == "DaemonSet":
                ready = status.get("numberReady", 0)
                desired = status.get("desiredNumberScheduled", 0)
            if down:
                ready = min(ready, alive[namespace, f"{kind.lower()}/{name}"])
            qualified = name if namespace == "default" else f"{namespace}/{name}"
            counts[f"{kind} {qualified}"] = ready, desired
    return counts


class HostSpans:
    """Records when hosts were down or paused."""

    def __init__(self, world: World, clock: ScenarioClock, hosts: Sequence[str]) -> None:
        self._world = world
        self._kernel = world.simulation.kernel
        self._clock = clock
        self._open: dict[tuple[str, str], int] = {}
        self._done: list[tuple[str, str, int, int | None]] = []
        for name in hosts:
            self.follow(name)

    def follow(self, host: str) -> None:
        """Include another host."""
        self._world.hosts[host].machine.on_change.append(partial(self._on_host_event, host))

    def _on_host_event(self, host: str, event: str) -> None:
        now_ns = self._kernel.now_ns
        for ended in _ENDS.get(event, ()):
            begin_ns = self._open.pop((host, ended), None)
            if begin_ns is not None:
                self._done.append((host, ended, begin_ns, now_ns))
        if event in _BEGINS:
            self._open.setdefault((host, _BEGINS[event]), now_ns)

    def finish(self) -> list[HostSpan]:
        """Return all periods in chronological order."""
        seconds = self._clock.seconds
        still = [(host, state, begin, None) for (host, state), begin in self._open.items()]
        spans = sorted([*self._done, *still], key=lambda span: (span[2], span[0]))
        return [
            HostSpan(host, state, seconds(begin), None if end is None else seconds(end))
            for host, state, begin, end in spans
        ]


def fault_spans(injector: Injector, clock: ScenarioClock) -> list[FaultSpan]:
    """Return the periods of all faults that have begun, in chronological order."""
    seconds = clock.seconds
    return [
        FaultSpan(
            kind=span.fault.kind,
            fault=repr(span.fault),
            hosts=span.fault.hosts(),
            begin_s=seconds(span.began_ns),
            end_s=None if span.ended_ns is None else seconds(span.ended_ns),
            felt=span.felt,
            address=getattr(span.fault, "address", ""),
            stops_host=span.fault.stops_host,
        )
        for span in sorted(injector.spans(), key=lambda span: span.began_ns)
    ]
