"""Records what a component writes and prints in a run, and what becomes of the stored objects."""

import io
import json
import re
from collections import Counter, deque
from collections.abc import Iterator
from contextlib import contextmanager, redirect_stderr, redirect_stdout, suppress
from itertools import takewhile
from math import inf
from typing import Any, Final, Literal
from zlib import crc32

import attrs

from kactors import wire
from kactors.api.meta import annotations_of, is_being_deleted, is_true
from kactors.api.objects import Object, field
from kactors.api.pods import is_terminal
from kactors.api.redaction import Redactor
from kactors.api.registry import REGISTRY
from kactors.api.requests import ApiRequest, ApiWatch
from kactors.cluster.addresses import APISERVER
from kactors.cluster.dns import is_of_dns
from kactors.cluster.stale_caches import accepts_any_age, client_host
from kactors.faults.watcher import tag_of
from kactors.faults.when import matches_address
from kactors.node.runtime.access import SimulatedCall
from kactors.operators.runs.component import Component
from kactors.operators.runs.failed_calls import FailedCalls
from kactors.scenario.manifest_files import leaves_of
from kactors.scenario.runner.end_state import LEADER_RECORD
from kactors.scenario.runner.ground_truth import SIGNS_OF_LIFE, Change
from kactors.scenario.runner.run_environment import RunEnvironment
from kactors.scenario.why.objects import of_change, thing
from kactors.transport.envelope import Envelope
from kactors.transport.hooks import Verdict

Effect = Literal["created", "changed", "deleted", "gone"]
"""``deleted`` is the beginning of a deletion; ``gone`` is its end, if that comes later."""

_WRITES: Final = ("create", "update", "patch", "delete", "deletecollection")
#: Kinds whose changes follow from others.
_FOLLOWERS: Final = ("endpointslices", "endpoints", "ipaddresses")
#: A change that is stored later than this after a request is another client's.
_ANSWERED_S: Final = 0.5
_LINES_MAX: Final = 50_000
_BOOKKEEPING: Final = ("generation", "managedFields", "resourceVersion")
_BUILT_IN: Final = frozenset(resource.plural for resource in REGISTRY)
_COLOURS: Final = re.compile(r"\x1b\[[0-9;]*m")


@attrs.frozen
class Written:
    """A write of the component that has changed an object.

    Attributes:
        occurrence: its number among all requests with this verb and resource, from 1.
        subresource: such as ``status``; empty for the object itself.
        name: the name of the object; empty if it was generated.
        host: the host that it came from.
        address: the address that it came from over HTTP; empty for other requests.
    """

    verb: str
    resource: str
    occurrence: int
    at_s: float
    subresource: str
    name: str
    host: str
    address: str

    def __str__(self) -> str:
        name = f" ({self.name})" if self.name else ""
        return f"{self.verb} {self.resource}, number {self.occurrence}{name}"


@attrs.frozen
class ObjectEvent:
    """A change of a stored object.

    Attributes:
        at_s: scenario time.
        resource: the plural name of its kind.
        title: its kind and name, such as ``Secret tls``.
        family: its name, or the prefix of its generated name.
        fields: the changed fields, such as ``spec.replicas``.
        write: the component's write that has caused it, if any.
        details: for such a write, the whole paths of the changed fields; of new ones after a ``+``.
        layout: if such a write has created the object, a checksum of the paths of its fields.
    """

    at_s: float
    resource: str
    title: str
    family: str
    effect: Effect
    fields: tuple[str, ...]
    write: Written | None
    details: tuple[str, ...] = ()
    layout: int = 0

    @property
    def is_custom(self) -> bool:
        """True if the object is a custom resource."""
        return self.resource not in _BUILT_IN

    def __str__(self) -> str:
        more = ", ..." if self.fields[3:] else ""
        fields = f" ({', '.join(self.fields[:3])}{more})" if self.fields else ""
        by = f" by {self.write.host}" if self.write else ""
        return f"{self.title} {self.effect}{by}{fields}"


@attrs.frozen
class Observed:
    """The observations during a run, from scenario time 0 on.

    Attributes:
        events: the changes of objects in order.
        resources: the resources with objects that the component may list.
        custom: the custom resources at the end.
        lease_s: the duration of the component's lease; 0 if it elects no leader.
        reads_caches: whether it sends lists that an outdated cache may answer.
        log: the lines that programs have printed, each with its time.
        streams_lists: whether it begins watches with the present objects, instead of lists.
        calls: the calls that simulated containers could not answer.
        failed_calls: the connections that have failed and the requests that RBAC has refused.
        absent: the objects that it has asked for by name, and that do not exist at the end.
        unready: the pods that are neither ready nor finished at the end.
        configuration: the titles of the Secrets and ConfigMaps at the end.
        redactor: masks the lines of the log that a report shows; diagnoses need the original ones.
        has_pods: whether a pod of the scenario or the component has not finished at the end.
        refusals: the requests that RBAC has refused.
    """

    events: tuple[ObjectEvent, ...]
    resources: tuple[str, ...]
    custom: tuple[Object, ...]
    lease_s: float
    reads_caches: bool
    log: tuple[tuple[float, str], ...]
    streams_lists: bool = False
    calls: tuple[SimulatedCall, ...] = ()
    failed_calls: tuple[str, ...] = ()
    absent: tuple[str, ...] = ()
    unready: tuple[Object, ...] = ()
    configuration: frozenset[str] = frozenset()
    redactor: Redactor = attrs.field(factory=Redactor, eq=False, repr=False)
    has_pods: bool = True
    refusals: tuple[str, ...] = ()

    @property
    def writes(self) -> list[tuple[Written, ObjectEvent]]:
        """The component's writes, each with its effect."""
        return [(event.write, event) for event in self.events if event.write is not None]

    @property
    def delegates(self) -> bool:
        """True if the component has created custom resources, which another operator may serve."""
        return any(event.is_custom and event.effect == "created" for _, event in self.writes)

    @property
    def quiet_s(self) -> float:
        """The time from which no object is created or deleted, and no pod changes."""
        busy = (
            event for event in self.events if event.effect != "changed" or event.resource == "pods"
        )
        return max((event.at_s for event in busy), default=0.0)


class _Log(io.BytesIO):
    """A stream that keeps the last lines, each with the true time of its end."""

    def __init__(self, environment: RunEnvironment) -> None:
        super().__init__()
        self.lines: deque[tuple[int, str]] = deque(maxlen=_LINES_MAX)
        self._scene = environment.scene
        self._begun = b""

    def write(self, data: Any, /) -> int:
        *lines, self._begun = (self._begun + bytes(data)).split(b"\n")
        self.lines.extend((self._scene.now_ns, line.decode(errors="replace")) for line in lines)
        return len(data)


class Observation:
    """Records the events of a run; create it before the cluster starts.

    Args:
        hosts: the hosts of the component if it is a program: all programs share the HTTP front.
    """

    def __init__(
        self, environment: RunEnvironment, component: Component, hosts: tuple[str, ...]
    ) -> None:
        self._environment = environment
        self._component = component
        self._hosts = hosts
        self._counts: Counter[tuple[str, str]] = Counter()
        self._unanswered: deque[Written] = deque()
        self._events: list[ObjectEvent] = []
        self._own_change: Change | None = None
        self._lease_s = 0.0
        self._reads_caches = self._streams_lists = False
        self._log = _Log(environment)
        self._stream = io.TextIOWrapper(self._log, "utf-8", "replace", write_through=True)
        self._failed_calls = FailedCalls(environment, lambda: hosts)
        self._asked_for: dict[tuple[str, str, str], None] = {}
        self._namespaces = {"default"}  # and those in which the component has written
        environment.world.network.on_deliver.append(self._on_delivered)
        if hosts:  # its requests come from the HTTP front, so the nodes' links keep their shortcuts
            nodes = frozenset(environment.scenario.topology.node_names)
            environment.world.network.scopes[self._on_delivered] = lambda *ends: nodes.isdisjoint(
                ends
            )
        environment.truth.on_change.append(self._on_change)

    @contextmanager
    def output_kept(self) -> Iterator[None]:
        """Record what programs print, instead of showing it."""
        with redirect_stdout(self._stream), redirect_stderr(self._stream):
            yield

    def _on_delivered(self, envelope: Envelope) -> Verdict:
        if (
            envelope.target.name == APISERVER
            and matches_address(self._component.writers, *envelope.source)
            and tag_of(envelope.payload) in {"api.request", "api.watch"}
        ):
            request = wire.decode(envelope.payload)
            assert isinstance(request, ApiRequest | ApiWatch), request
            host = client_host(self._environment.world, envelope, request)
            if isinstance(request, ApiRequest):
                self._record_request(request, host)
            elif host in self._hosts:
                self._streams_lists |= "sendInitialEvents" in request.query
        return Verdict.PASS

    def _record_request(self, request: ApiRequest, host: str) -> None:
        kind = (request.verb, request.resource)
        self._counts[kind] += self._environment.is_up  # as triggers count
        if self._hosts and host not in self._hosts:
            return
        self._reads_caches |= accepts_any_age(request)
        if request.verb == "get" and self._environment.is_up:
            self._asked_for[request.resource, request.namespace, request.name] = None
        if request.verb in _WRITES and not request.query.get("dryRun"):
            now_s = self._environment.clock.now_s
            address = request.origin.address if request.origin else ""
            while self._unanswered and not 0 <= now_s - self._unanswered[0].at_s <= _ANSWERED_S:
                self._unanswered.popleft()
            write = Written(
                *kind, self._counts[kind], now_s, request.subresource, request.name, host, address
            )
            self._unanswered.append(write)

    def _on_change(self, change: Change) -> None:
        obj = change.after or change.before
        if obj is None:
            return
        at_s = self._environment.clock.seconds(change.at_ns)
        effect = _effect_of(change)
        fields = _fields_of(change) if effect == "changed" else ()
        write = self._cause_of(change, fields, at_s)
        if is_lock(change.resource, obj):
            if write is not None:
                self._lease_s = lease_seconds(obj) or self._lease_s
        elif self._environment.is_up and change.resource not in SIGNS_OF_LIFE:
            if (write is None and change.resource in _FOLLOWERS) or (
                effect == "changed" and not fields
            ):
                return
            prefix = field(obj, "metadata", "generateName", default="")
            if write is not None:
                write = attrs.evolve(write, name="" if prefix else change.name)
                self._namespaces.add(change.namespace or "default")
            title, family = of_change(change), prefix or change.name
            details = _details_of("", change.before, change.after) if write and fields else ()
            layout = _layout_of(obj) if write and effect == "created" else 0
            self._events.append(
                ObjectEvent(
                    at_s, change.resource, title, family, effect, fields, write, (*details,), layout
                )
            )
            self._own_change = change if write else None

    def has_caused(self, change: Change) -> bool:
        """Return whether the change that has just been stored is a write of the component."""
        return change is self._own_change

    def _cause_of(self, change: Change, fields: tuple[str, ...], at_s: float) -> Written | None:
        """Return the component's latest request that fits a change; others have had no effect."""
        of_status = change.resource in _BUILT_IN and {
            name.partition(".")[0] for name in fields
        } == {"status"}
        for write in reversed(self._unanswered):
            creates = write.verb == "create" and not write.name
            if (
                write.resource == change.resource.partition(".")[0]
                and 0 <= at_s - write.at_s <= _ANSWERED_S  # the clock begins again at 0
                and (write.subresource or not of_status)
                and (change.before is None if creates else write.name in {"", change.name})
            ):
                self._unanswered.remove(write)
                return write
        return None

    def _simulated_calls(self) -> Counter[SimulatedCall]:
        lives = self._environment.cluster.observer.lives()
        return sum((life.runtime.simulated_access.calls for _, life in lives), Counter())

    def calls_made(self) -> int:
        """Return the number of calls so far that have had no real answer."""
        return self._simulated_calls().total() + len(self._failed_calls)

    def write_times(self) -> list[float]:
        """Return the times of the component's writes so far."""
        return [event.at_s for event in self._events if event.write is not None]

    def lines_since(self, since_s: float) -> list[tuple[float, str]]:
        """Return the lines that programs have printed from a time on."""
        seconds = self._environment.clock.seconds
        recent = takewhile(lambda line: seconds(line[0]) >= since_s, reversed(self._log.lines))
        return [(seconds(at_ns), _COLOURS.sub("", line)) for at_ns, line in recent][::-1]

    def result(self) -> Observed:
        """Return the observations."""
        truth = self._environment.truth
        touched = {event.resource for event in self._events if event.write is not None}
        resources = tuple(
            kind.plural
            for kind in truth.resources()
            if kind.plural not in SIGNS_OF_LIFE
            and (
                kind.plural in touched
                or any(namespace in self._namespaces for namespace, _ in truth.objects(kind.plural))
            )
        )
        custom = tuple(
            obj
            for name in truth.names()
            if name not in _BUILT_IN
            for obj in truth.objects(name).values()
        )
        absent = (
            thing(*key)
            for key in self._asked_for
            if key[0] in truth.names() and key[0] not in SIGNS_OF_LIFE and not truth.get(*key)
        )
        redactor, programs = self._environment.redactor, self._environment.scenario.programs
        own_pods = {one.pod if "/" in one.pod else f"default/{one.pod}" for one in programs}
        calls = (
            call._replace(request=redactor.mask(call.request))
            for call in (self._simulated_calls() if self._hosts else ())
        )
        return Observed(
            tuple(self._events),
            resources,
            custom,
            self._lease_s,
            self._reads_caches,
            tuple(self.lines_since(-inf)),
            self._streams_lists,
            tuple(calls),
            tuple(line.partition(" s  ")[2] for line in self._failed_calls.lines()),
            tuple(absent),
            tuple(
                pod
                for pod in truth.objects("pods").values()
                if not is_true(pod, "Ready") and field(pod, "status", "phase") != "Succeeded"
            ),
            frozenset(
                thing(name, *key)
                for name in ("configmaps", "secrets")
                for key in truth.objects(name)
            ),
            redactor,
            any(
                not is_terminal(pod)
                for (namespace, name), pod in truth.objects("pods").items()
                if not is_of_dns(pod) and f"{namespace}/{name}" not in own_pods
            ),
            refusals=tuple(self._failed_calls.refusals),
        )


def _effect_of(change: Change) -> Effect:
    if change.before is None:
        return "created"
    if is_being_deleted(change.before):
        return "gone" if change.after is None else "changed"
    return "deleted" if change.after is None or is_being_deleted(change.after) else "changed"


def _fields_of(change: Change) -> tuple[str, ...]:
    """Return the changed fields of an object, two levels deep."""
    before, after, fields = change.before or {}, change.after or {}, list[str]()
    for part in {**before, **after}:
        old, new = before.get(part) or {}, after.get(part) or {}
        if isinstance(old, dict) and isinstance(new, dict):
            keys = (key for key in {**old, **new} if old.get(key) != new.get(key))
            fields += [f"{part}.{key}" for key in keys if key not in _BOOKKEEPING]
        elif old != new:
            fields.append(part)
    return tuple(sorted(fields))


def _layout_of(obj: Object) -> int:
    """Return a checksum of the paths in an object, without its metadata."""
    paths = (str(path) for path, _ in leaves_of(obj) if path[0] != "metadata")
    return crc32("".join(sorted(paths)).encode())


def _details_of(path: str, old: Any, new: Any) -> Iterator[str]:
    """Yield the paths at which nested maps differ; see `ObjectEvent.details`."""
    if isinstance(new, dict) and isinstance(old or {}, dict):
        for key in sorted({**(old or {}), **new}):
            if key not in _BOOKKEEPING:
                yield from _details_of(f"{path}.{key}", (old or {}).get(key), new.get(key))
    elif (old or None) != (new or None):
        yield f"{'' if old else '+'}{path[1:]}"


def is_lock(resource: str, obj: Object) -> bool:
    """Return whether an object is a Lease, or an older lock for the election of a leader."""
    return resource == "leases" or LEADER_RECORD in annotations_of(obj)


def lease_seconds(lock: Object) -> float:
    """Return the duration of a Lease, or of the record in an older lock; 0 if it has none."""
    with suppress(ValueError, TypeError, KeyError):
        record = lock.get("spec") or json.loads(annotations_of(lock)[LEADER_RECORD])
        return float(record["leaseDurationSeconds"])
    return 0.0
