"""The records that explanations are based on, each made where something is decided.

Changes come from the revisions that etcd has applied, and their authors from the apiservers' audit
log. Steps and faults announce their writes and kills, the scheduler its rejections, and components
their Events, even if these never reach the API. If there is no record, the cause stays unexplained.
"""

from collections import deque
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from itertools import islice
from math import inf
from typing import Any, Final, Protocol

from kactors.actors import Actor
from kactors.api.codec import decode
from kactors.api.meta import generation_of, get_condition, is_being_deleted, labels_of, uid_of
from kactors.api.objects import Object, field
from kactors.api.pods import all_containers
from kactors.api.redaction import Redactor
from kactors.api.requests import ApiRequest, ApiResponse
from kactors.apiserver.authentication.user import User
from kactors.apiserver.server import ApiServer
from kactors.console.plain_text import listed
from kactors.faults.fault import Fault
from kactors.interpreter import classes
from kactors.node.runtime.cri import ContainerStatus
from kactors.scenario.places import Places
from kactors.scenario.runner.ground_truth import Change
from kactors.scenario.why.explanation import Cause
from kactors.scenario.why.fault_periods import FaultPeriod
from kactors.scheduler.algorithm import FitError
from kactors.scheduler.framework.cycle_state import CycleState
from kactors.scheduler.framework.framework import Framework
from kactors.scheduler.scheduler import Scheduler
from kactors.transport.streams.sim.pod_links import LinkEnd
lazy from kactors.scenario.runner.timeline import HostSpan, Overload

#: The step in time by which a state just before or after a change is read.
MOMENT_S: Final = 1e-6
#: Maximum changes that are kept besides each object's last, and delete requests for each object.
_CHANGES_MAX: Final = 30_000
_DELETIONS_MAX: Final = 12
_EVENTS_MAX: Final = 200
#: Maximum nodes whose rejections of a pod are recorded, so that the cost does not grow with them.
_NODES_MAX: Final = 50
#: The filters that are asked about a node that an earlier one has rejected. They have no effects.
_PLAIN_FILTERS: Final = frozenset(
    {
        "InterPodAffinity",
        "NodeAffinity",
        "NodePorts",
        "NodeResourcesFit",
        "PodTopologySpread",
        "TaintToleration",
        "VolumeBinding",
        "VolumeRestrictions",
        "VolumeZone",
    }
)
#: Kinds that say nothing of their own about a pod.
_LEFT_OUT: Final = ("leases", "endpoints", "endpointslices", "controllerrevisions")
_WRITES: Final = ("create", "update", "patch", "delete", "deletecollection")

Key = tuple[str, str, str]
"""Plural name of the kind, namespace and name of an object."""


class Clock(Protocol):
    """Converts true times to scenario time."""

    def seconds(self, at_ns: int, /) -> float:
        """Convert a true time to seconds of scenario time."""
        ...


@classes.frozen
class Author:
    """The user of a successful write, from the audit log.

    Attributes:
        user: the user's name, such as ``system:node:n1``.
        agent: the program, as it names itself; empty for components of the cluster.
        verb: ``create``, ``update``, ``patch``, ``delete`` or ``deletecollection``.
        subresource: for instance ``eviction``; empty for the object itself.
        revision: the revision of the written object; 0 if unknown.
        at_ns: true time of the answer.
        origin: the step that has requested it, or the owner of the fault; None for other writes.
    """

    user: str
    agent: str
    verb: str
    subresource: str
    revision: int
    at_ns: int
    origin: Any = None

    @property
    def deletes(self) -> bool:
        """Return whether the request was a deletion."""
        return self.verb in {"delete", "deletecollection"} or self.subresource == "eviction"


@classes.frozen
class RecordedEvent:
    """An Event object, with the time at which it was stored."""

    at_s: float
    reason: str
    message: str


@classes.frozen
class Rejections:
    """An attempt to schedule a pod that no node has taken.

    Attributes:
        text: the scheduler's message, which has only the first objection to each node.
        nodes: the messages of all the filters that object to each node, by the filter's name.
    """

    at_ns: int
    text: str
    nodes: Mapping[str, Mapping[str, str]]


@classes.frozen
class Refusal:
    """A write of a step that the API has refused."""

    step: Any
    at_ns: int
    message: str


def _state(resource: str, obj: Object) -> object:
    """Return the relevant part of an object; updates that do not change it are ignored."""
    if resource == "pods":
        status: Object = obj.get("status") or {}
        return (
            field(obj, "spec", "nodeName"),
            is_being_deleted(obj),
            labels_of(obj),
            [container.get("image") for container in all_containers(obj)],
            [status.get("phase"), status.get("reason")],
            [
                [condition.get(key) for key in ("type", "status", "reason", "message")]
                for condition in status.get("conditions") or ()
            ],
            [
                [
                    container.get("restartCount"),
                    *(container.get("state") or {}),
                    field(container, "state", "waiting", "reason"),
                ]
                for container in container_statuses(obj)
            ],
        )
    if resource == "nodes":  # without a generation, and with signs of life
        ready, spec = get_condition(obj, "Ready") or {}, obj.get("spec") or {}
        states = [ready.get("status"), ready.get("reason")]
        return (
            spec.get("taints"),
            spec.get("unschedulable"),
            is_being_deleted(obj),
            labels_of(obj),
            states,
        )
    version = generation_of(obj) or obj.get("spec")  # Services have no generation
    return version, is_being_deleted(obj), labels_of(obj), [*(obj.get("data") or ())]


def _source_of(event: Object) -> tuple[str, str]:
    return event.get("reportingComponent", ""), event.get("reportingInstance", "")


def container_statuses(pod: Object) -> list[Object]:
    """Return the statuses of a pod's init containers and containers."""
    parts = ("initContainerStatuses", "containerStatuses")
    return [status for part in parts for status in field(pod, "status", part, default=())]


class Records:
    """Records the events of one cluster; must be created before the cluster starts.

    Args:
        now_ns: returns the true time.
        masters: the hosts of the control plane.

    Attributes:
        redactor: knows the sensitive values of all objects that were stored.
        faults: returns the faults that have struck so far.
        host_spans: returns when hosts were down or paused.
        overloads: returns when masters lacked processor time or memory.
        places: where the parts of the scenario are written.
        manifests: the objects of the scenario's workload and setup.
        pod_faults: the owners of the faults that packets have met, by their sender and receiver.
        refusals: the latest refused write of a step, by its object, until one succeeds.
    """

    def __init__(
        self, clock: Clock, now_ns: Callable[[], int], masters: Sequence[str] = ()
    ) -> None:
        self.faults: Callable[[], Iterable[FaultPeriod]] = tuple
        self.host_spans: Callable[[], Iterable[HostSpan]] = tuple
        self.overloads: Callable[[], Iterable[Overload]] = tuple
        self.on_forbidden: list[Callable[[User, ApiRequest], None]] = []
        self.masters = masters
        self.places = Places()
        self.manifests: Sequence[Object] = ()
        self.pod_faults: Mapping[tuple[LinkEnd, LinkEnd], Iterable[str]] = {}
        self.refusals: dict[Key, Refusal] = {}
        self.redactor = Redactor()
        self._clock = clock
        self._order: deque[tuple[Key, Change]] = deque()
        self._changes: dict[Key, deque[Change]] = {}
        self._authors: dict[int, Author] = {}
        self._deletions: dict[Key, deque[Author]] = {}
        self._events: dict[Key, deque[tuple[int, Object]]] = {}
        self._event_sources: set[tuple[str, str]] = set()
        self._requests: dict[tuple[Key, str, bytes], Any] = {}
        self._steps: list[tuple[Any, int]] = []
        self._kills: dict[tuple[str, str, int], tuple[str, int]] = {}
        self._rejections: dict[str, deque[Rejections]] = {}
        self._now_ns = now_ns

    # -- following -----------------------------------------------------------------------

    def made(self, host: str, actor: Actor) -> None:
        """Record the decisions of an apiserver or a scheduler; called with each new actor."""
        del host
        if isinstance(actor, ApiServer):
            actor.audit.append(self.answered)
        elif isinstance(actor, Scheduler):
            actor.on_unschedulable.append(self._record_rejections)

    def requested(self, origin: Any, request: ApiRequest) -> None:
        """Record that a request comes from a step, or from the fault with an owner."""
        if request.verb in _WRITES:
            key = (request.resource, request.namespace, request.name)
            self._requests[key, request.verb, request.body] = origin
        if not (isinstance(origin, str) or any(origin is step for step, _ in self._steps)):
            self._steps.append((origin, self._now_ns()))

    def killed(self, owner: str, container: ContainerStatus) -> None:
        """Record that a fault ends a container."""
        key = (container.pod_uid, container.name, container.attempt)
        self._kills.setdefault(key, (owner, self._now_ns()))

    def _record_rejections(self, framework: Framework, state: CycleState, error: FitError) -> None:
        """Record all objections to each node, so that one of them is not taken for the only one."""
        earlier = self._rejections.setdefault(error.pod.uid, deque(maxlen=_DELETIONS_MAX))
        if earlier and earlier[-1].text == str(error):
            return
        nodes: dict[str, dict[str, str]] = {}
        snapshot = framework.handle.snapshot
        for name, first in () if error.pre_filter_message else islice(error.statuses, _NODES_MAX):
            if (node := snapshot.get(name)) is not None:
                others = framework.rejections(state, error.pod, node, _PLAIN_FILTERS)
                nodes[name] = {status.plugin: status.message for status in (first, *others)}
        earlier.append(Rejections(self._now_ns(), str(error), nodes))
        if len(self._rejections) > _CHANGES_MAX:
            del self._rejections[next(iter(self._rejections))]

    def answered(self, user: User, request: ApiRequest, response: ApiResponse) -> None:
        """Record the author of a write, and report requests that lack rights."""
        if response.code == 403 and b" cannot " in response.body:  # admission says 403, too
            for listener in self.on_forbidden:
                listener(user, request)
        if request.verb not in _WRITES:
            return
        key = (request.resource, request.namespace, request.name)
        origin = None
        if self._requests and not user.name.startswith("system:"):
            origin = self._requests.pop((key, request.verb, request.body), None)
        if origin is not None:
            self._record_answer_to_step(origin, key, response)
        if (
            response.code >= 300
            or request.subresource == "status"
            or request.resource in {"events", *_LEFT_OUT}
        ):
            return
        agent = request.origin.user_agent.partition("/")[0] if request.origin else ""
        verb, revision, now_ns = request.verb, response.revision, self._now_ns()
        author = Author(user.name, agent, verb, request.subresource, revision, now_ns, origin)
        if author.revision:
            # A later write that changes nothing is answered with the same revision.
            self._authors.setdefault(author.revision, author)
            if len(self._authors) > _CHANGES_MAX:
                del self._authors[next(iter(self._authors))]
        if author.deletes:
            self._deletions.setdefault(key, deque(maxlen=_DELETIONS_MAX)).append(author)

    def _record_answer_to_step(self, step: Any, key: Key, response: ApiResponse) -> None:
        self.refusals.pop(key, None)
        # A step goes on after these: it creates what it has not found, or reads the object again.
        if response.code >= 400 and response.code not in {404, 409} and not isinstance(step, str):
            status = decode(response.body)
            causes = [cause.get("message") for cause in field(status, "details", "causes") or ()]
            message = status.get("message", "")
            message = " ".join(
                [message, *(text for text in causes if text and text not in message)]
            )
            self.refusals[key] = Refusal(step, self._now_ns(), self.redactor.mask(message))

    def changed(self, change: Change) -> None:
        """Record a change that may affect pods."""
        resource = change.resource
        if resource == "events":
            if change.after is not None and _source_of(change.after) not in self._event_sources:
                self.record_event(change.after)
            return
        if resource in _LEFT_OUT:
            return
        before, after = change.before, change.after
        if after is not None and (
            before is None or resource == "secrets" or generation_of(before) != generation_of(after)
        ):
            # The redactor learns nothing from rules, of which the default roles have hundreds.
            is_role = after.get("apiVersion") == "rbac.authorization.k8s.io/v1"
            self.redactor.add({**after, "rules": None} if is_role else after, is_input=False)
        if (
            before is not None
            and after is not None
            and _state(resource, before) == _state(resource, after)
        ):
            return
        key = (resource, change.namespace, change.name)
        self._changes.setdefault(key, deque()).append(change)
        self._order.append((key, change))
        if len(self._order) > _CHANGES_MAX:
            oldest, expired = self._order.popleft()
            changes = self._changes[oldest]
            # The state of an object is kept until its next change expires, or it would seem absent.
            while changes and (changes[0] is not expired or expired.after is None):
                if changes.popleft() is expired:
                    break
            if not changes:
                del self._changes[oldest]
                self._deletions.pop(oldest, None)

    def emitted(self, event: Object) -> None:
        """Record an Event at its source, whose stored Events are then only late copies."""
        self._event_sources.add(_source_of(event))
        self.record_event(event)

    def record_event(self, event: Object) -> None:
        """Record an Event of this instant."""
        about = event.get("involvedObject") or event.get("regarding") or {}
        key = (about.get("kind", ""), about.get("namespace", ""), about.get("name", ""))
        self._events.setdefault(key, deque(maxlen=_EVENTS_MAX)).append((self._now_ns(), event))
        if len(self._events) > _CHANGES_MAX:
            del self._events[next(iter(self._events))]

    # -- reading -------------------------------------------------------------------------

    @property
    def now_s(self) -> float:
        """Scenario time."""
        return self.seconds(self._now_ns())

    def seconds(self, at_ns: int) -> float:
        """Convert a time to scenario time."""
        return self._clock.seconds(at_ns)

    def history(self, resource: str, namespace: str, name: str) -> Sequence[Change]:
        """Return all changes of objects with this name, oldest first."""
        return tuple(self._changes.get((resource, namespace, name), ()))

    def past(self, resource: str, namespace: str, name: str, at_s: float) -> Iterator[Change]:
        """Yield the changes of objects with this name until a time, latest first."""
        changes = reversed(self._changes.get((resource, namespace, name), ()))
        return (change for change in changes if self.seconds(change.at_ns) <= at_s)

    def state(self, resource: str, namespace: str, name: str, at_s: float) -> Object:
        """Return an object as it was at a time; empty if it did not exist."""
        return next((last.after or {} for last in self.past(resource, namespace, name, at_s)), {})

    def last_state(self, key: Key, at_s: float) -> Object:
        """Return an object as it was at a time, or before its deletion; empty if it never was."""
        return next((last.after or last.before or {} for last in self.past(*key, at_s)), {})

    def objects(self, resource: str, namespace: str, at_s: float) -> Iterator[Object]:
        """Yield the objects of a namespace as they were at a time."""
        names = [key for key in self.names(resource) if key[0] == namespace]
        return filter(None, (self.state(resource, *key, at_s) for key in names))

    def pod(self, uid: str) -> Object:
        """Return the last known state of the pod with a uid; empty if there was none."""
        changes = (change for key in self.names("pods") for change in self.past("pods", *key, inf))
        pods = (change.after or change.before or {} for change in changes)
        return next((pod for pod in pods if uid_of(pod) == uid), {})

    def names(self, resource: str) -> Iterator[tuple[str, str]]:
        """Yield the namespace and name of each known object, even if deleted."""
        for kind, namespace, name in self._changes:
            if kind == resource:
                yield namespace, name

    def author(self, change: Change) -> Author | None:
        """Return the author of a change; for a deletion, the user who requested it."""
        if change.revision in self._authors:
            return self._authors[change.revision]
        if change.after is not None and not is_being_deleted(change.after):
            return None
        asked = [
            deletion
            for name in (change.name, "")  # a deletion of all objects names none
            for deletion in self._deletions.get((change.resource, change.namespace, name), ())
            if deletion.at_ns >= change.at_ns
        ]
        return min(asked, key=lambda deletion: deletion.at_ns, default=None)

    def events(self, kind: str, namespace: str, name: str) -> list[RecordedEvent]:
        """Return the latest Events about an object, including repetitions, oldest first."""
        return [
            RecordedEvent(
                self.seconds(at_ns),
                event.get("reason") or "",
                self.redactor.mask(event.get("message") or event.get("note") or ""),
            )
            for at_ns, event in self._events.get((kind, namespace, name), ())
        ]

    def has_event(self, key: Key, reason: str) -> bool:
        """Return whether `events` has one with a reason; this is cheap, as it masks nothing."""
        return any(event.get("reason") == reason for _, event in self._events.get(key, ()))

    def rejections(self, uid: str, at_s: float) -> Rejections | None:
        """Return the latest attempt to schedule a pod that had failed by a time."""
        attempts = reversed(self._rejections.get(uid, ()))
        return next((last for last in attempts if self.seconds(last.at_ns) <= at_s), None)

    def kill(self, uid: str, container: str, attempt: int) -> tuple[float, Cause | None] | None:
        """Return when a fault has ended an instance of a container, and that fault, if one has."""
        noted = self._kills.get((uid, container, attempt))
        return None if noted is None else (self.seconds(noted[1]), self.beginning_of(noted[0]))

    def beginning(self, period: FaultPeriod) -> Cause:
        """Return the beginning of a fault as a cause."""
        text, definition = f"the fault {period.text}", self.places.find(period.planned)
        if definition is None:
            return Cause(period.begin_s, f"{text} began", "fault")
        written = definition.part.hosts() if isinstance(definition.part, Fault) else ()
        hosts = period.fault.hosts()
        if zones := [name for name in written if name not in hosts and name[0] not in "@*"]:
            text += f" for {listed(zones)}"
        return Cause(period.begin_s, f"{text} began", "fault", None, *definition.position())

    def beginning_of(self, origin: Any) -> Cause | None:
        """Return the beginning of a step, or of the fault with an owner; None for neither."""
        if isinstance(origin, str):
            periods = (period for period in self.faults() if period.owner == origin)
            return next(map(self.beginning, periods), None)
        for step, at_ns in self._steps:
            if step is origin:
                text = f"the step {self.places.label(step)} began"
                return Cause(self.seconds(at_ns), text, "step", None, *self.places.position(step))
        return None

    def faults_between(self, begin_s: float, end_s: float) -> list[FaultPeriod]:
        """Return the faults that were active at some time in a span."""
        return [
            fault
            for fault in self.faults()
            if fault.begin_s <= end_s and (fault.end_s is None or fault.end_s >= begin_s)
        ]
