"""The records that explanations are based on: objects, authors, events, hosts and faults.

Nothing is inferred: changes come from the revisions that etcd has applied, authors from the
apiservers' audit log, events from the API, and faults from the injector. If there is no record, the
cause stays unexplained.
"""

from collections import deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from math import inf
from typing import TYPE_CHECKING, Final, Protocol

from kactors import classes
from kactors.actors import Actor
from kactors.api.meta import generation_of, get_condition, is_being_deleted, labels_of, uid_of
from kactors.api.objects import Object, field
from kactors.api.redaction import Redactor
from kactors.api.requests import ApiRequest, ApiResponse
from kactors.apiserver.authentication.user import User
from kactors.apiserver.server import ApiServer
from kactors.faults.checks import as_call
from kactors.faults.fault import Fault
from kactors.faults.network_fault import NetworkFault
from kactors.scenario.runner.ground_truth import Change
from kactors.transport.link import LinkRule

if TYPE_CHECKING:
    from kactors.scenario.runner.timeline import HostSpan, Overload

#: Maximum changes that are kept besides each object's last, and delete requests for each object.
_CHANGES_MAX: Final = 30_000
_DELETIONS_MAX: Final = 12
_EVENTS_MAX: Final = 50
#: Kinds that say nothing of their own about a pod.
_LEFT_OUT: Final = ("leases", "endpoints", "endpointslices", "controllerrevisions")
_WRITES: Final = ("create", "update", "patch", "delete", "deletecollection")
_TIMES: Final = ("start", "end", "forever")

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
    """

    user: str
    agent: str
    verb: str
    subresource: str
    revision: int
    at_ns: int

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
class FaultPeriod:
    """The period in which a fault was active; ``end_s`` is None while it is."""

    fault: Fault
    begin_s: float
    end_s: float | None

    @property
    def text(self) -> str:
        """The fault without its times, such as ``Crash('n1')``."""
        return fault_text(self.fault)

    def parts(self, host: str, others: Iterable[str]) -> bool:
        """Return whether the fault disconnects a host from some of the others."""
        return self._has_rule(host, others, lambda rule: rule.loses_all or rule.clog)

    def slows(self, host: str, others: Iterable[str]) -> bool:
        """Return whether the fault loses or delays packets between a host and some others."""
        return self._has_rule(host, others, lambda rule: not rule.duplicate)

    def _has_rule(self, host: str, others: Iterable[str], fits: Callable[[LinkRule], bool]) -> bool:
        if not isinstance(self.fault, NetworkFault):
            return False
        return any(
            fits(rule)
            and any(
                (_host_matches(host, sources) and _host_matches(other, targets))
                or (_host_matches(other, sources) and _host_matches(host, targets))
                for other in others
                if other != host
            )
            for sources, targets, rule in self.fault.rules
        )


def _host_matches(host: str, hosts: object) -> bool:
    if isinstance(hosts, str):
        return hosts in {"*", host}
    return isinstance(hosts, Iterable) and host in hosts


def fault_text(fault: Fault) -> str:
    """Return a fault as a call without its times, such as ``Cut('m1', 'n1')``."""
    text = as_call(fault)
    places = [at for name in _TIMES if (at := text.find(f", {name}=")) > 0]
    return text[: min(places)] + ")" if places else text


def _state(resource: str, obj: Object) -> object:
    """Return the relevant part of an object; updates that do not change it are ignored."""
    if resource == "pods":
        status: Object = obj.get("status") or {}
        return (
            field(obj, "spec", "nodeName"),
            is_being_deleted(obj),
            labels_of(obj),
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
        return spec.get("taints"), spec.get("unschedulable"), is_being_deleted(obj), states
    return generation_of(obj) or obj.get("spec"), is_being_deleted(obj)  # Services have none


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
    """

    def __init__(
        self, clock: Clock, now_ns: Callable[[], int], masters: Sequence[str] = ()
    ) -> None:
        self.faults: Callable[[], Iterable[FaultPeriod]] = tuple
        self.host_spans: Callable[[], Iterable[HostSpan]] = tuple
        self.overloads: Callable[[], Iterable[Overload]] = tuple
        self.on_forbidden: list[Callable[[User, ApiRequest], None]] = []
        self.masters = masters
        self.redactor = Redactor()
        self._clock = clock
        self._order: deque[tuple[Key, Change]] = deque()
        self._changes: dict[Key, deque[Change]] = {}
        self._authors: dict[int, Author] = {}
        self._deletions: dict[Key, deque[Author]] = {}
        self._events: dict[Key, deque[tuple[int, Object]]] = {}
        self._now_ns = now_ns

    # -- following -----------------------------------------------------------------------

    def made(self, host: str, actor: Actor) -> None:
        """Record the audit events of an apiserver; called with each new actor."""
        del host
        if isinstance(actor, ApiServer):
            actor.audit.append(self.answered)

    def answered(self, user: User, request: ApiRequest, response: ApiResponse) -> None:
        """Record the author of a write, and report requests that lack rights."""
        if response.code == 403 and b" cannot " in response.body:  # admission says 403, too
            for listener in self.on_forbidden:
                listener(user, request)
        if (
            request.verb not in _WRITES
            or response.code >= 300
            or request.subresource == "status"
            or request.resource in {"events", *_LEFT_OUT}
        ):
            return
        agent = request.origin.user_agent.partition("/")[0] if request.origin else ""
        author = Author(
            user.name, agent, request.verb, request.subresource, response.revision, self._now_ns()
        )
        if author.revision:
            # A later write that changes nothing is answered with the same revision.
            self._authors.setdefault(author.revision, author)
            if len(self._authors) > _CHANGES_MAX:
                del self._authors[next(iter(self._authors))]
        if author.deletes:
            key = (request.resource, request.namespace, request.name)
            self._deletions.setdefault(key, deque(maxlen=_DELETIONS_MAX)).append(author)

    def changed(self, change: Change) -> None:
        """Record a change that may affect pods."""
        resource = change.resource
        if resource == "events":
            if change.after is not None:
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
            self.redactor.add({**after, "rules": None} if is_role else after)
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

    def record_event(self, event: Object) -> None:
        """Record an Event that has just been stored, or was kept out of the store."""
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
                self.seconds(at_ns), event.get("reason") or "",
                self.redactor.mask(event.get("message") or event.get("note") or ""),
            )
            for at_ns, event in self._events.get((kind, namespace, name), ())
        ]  # fmt: skip

    def faults_between(self, begin_s: float, end_s: float) -> list[FaultPeriod]:
        """Return the faults that were active at some time in a span."""
        return [
            fault
            for fault in self.faults()
            if fault.begin_s <= end_s and (fault.end_s is None or fault.end_s >= begin_s)
        ]
