"""API priority and fairness: assigns each request to a priority level and limits concurrency.

The configuration objects are read from the watch caches, and evaluated again only when one of them
changes.

Source: ``staging/src/k8s.io/apiserver/pkg/util/flowcontrol/apf_controller.go`` and
``pkg/server/filters/priority-and-fairness.go`` of Kubernetes.
"""

from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import asynccontextmanager
from math import ceil
from typing import Final, NamedTuple

import attrs

from kactors.api.codec import encode
from kactors.api.errors import ApiError, TooManyRequests
from kactors.api.meta import name_of, uid_of
from kactors.api.objects import Object, field
from kactors.api.requests import ApiRequest, ApiResponse, ApiWatch
from kactors.apiserver.authentication.user import ANONYMOUS, User, account_of
from kactors.apiserver.cache.watch_cache import WatchCache
from kactors.apiserver.cache.watchers import EVERYTHING
from kactors.apiserver.handlers.watch import Sink, failure
from kactors.apiserver.messages import CheckPath
from kactors.apiserver.request_info import attributes_of
from kactors.interpreter import classes
from kactors.wire import evolve
lazy from kactors.apiserver.flow_control.defaults import CATCH_ALL, EXEMPT
lazy from kactors.apiserver.flow_control.priority_level import LevelSettings, PriorityLevel, TooMany

# The FlowSchema of a request: the first whose rules match it.
#
# Source: ``staging/src/k8s.io/apiserver/pkg/util/flowcontrol/rule.go`` of Kubernetes.
_ALL: Final = "*"


class RequestAttributes(NamedTuple):
    """The attributes of a request that FlowSchemas match.

    Attributes:
        verb: the verb, as in RBAC rules.
        group, resource: the API group, and the resource with its subresource, as in
            ``pods/status``.
        namespace: empty for cluster-scoped requests.
        path: the path of a non-resource request; empty for others.
    """

    verb: str
    group: str = ""
    resource: str = ""
    namespace: str = ""
    path: str = ""


def matches(schema: Object, user: User, asked: RequestAttributes) -> bool:
    """Return whether a FlowSchema matches a request."""
    return any(
        any(_subject_matches(subject, user) for subject in rule.get("subjects") or ())
        and (
            any(_matches_path(path_rule, asked) for path_rule in rule.get("nonResourceRules") or ())
            if asked.path
            else any(
                _matches_resource(resource_rule, asked)
                for resource_rule in rule.get("resourceRules") or ()
            )
        )
        for rule in schema["spec"].get("rules") or ()
    )


def _subject_matches(subject: Object, user: User) -> bool:
    match subject["kind"]:
        case "User":
            return subject["user"]["name"] in {_ALL, user.name}
        case "Group":
            name = subject["group"]["name"]
            return name == _ALL or name in user.groups
        case "ServiceAccount":
            wanted, account = subject["serviceAccount"], account_of(user.name)
            if account is None or account[0] != wanted["namespace"]:
                return False
            return wanted["name"] in {_ALL, account[1]}
    return False


def _includes_or_wildcard(names: Sequence[str] | None, value: str) -> bool:
    return names is not None and (_ALL in names or value in names)


def _matches_resource(rule: Object, asked: RequestAttributes) -> bool:
    if asked.namespace:
        placed = _includes_or_wildcard(rule.get("namespaces"), asked.namespace)
    else:
        placed = bool(rule.get("clusterScope"))
    return (
        placed
        and _includes_or_wildcard(rule["verbs"], asked.verb)
        and _includes_or_wildcard(rule["apiGroups"], asked.group)
        and _includes_or_wildcard(rule["resources"], asked.resource)
    )


def _matches_path(rule: Object, asked: RequestAttributes) -> bool:
    return _includes_or_wildcard(rule["verbs"], asked.verb) and any(
        url in {_ALL, asked.path} or asked.path.startswith(url.rstrip("/*") + "/")
        for url in rule["nonResourceURLs"]
    )


@classes.frozen(kw_only=True)
class FlowControlConfig:
    """The settings of priority and fairness.

    Attributes:
        requests_max: the number of seats (concurrent requests) of a replica, shared by all priority
            levels; upstream's sum of ``--max-requests-inflight`` and
            ``--max-mutating-requests-inflight``. 0 for no limit.
        wait_seconds: the maximum time that a request is queued; upstream's is a quarter of the
            request's timeout.
        objects_per_seat: a list occupies one seat for each of this many objects that it reads.
        width_max: the maximum number of seats for a list.
        batches: whether a request that creates several objects occupies one seat and writes them
            together. Otherwise each object waits for a seat, and for a sync of etcd, in turn.
    """

    requests_max: int = 0
    wait_seconds: float = 15.0
    objects_per_seat: int = 100
    width_max: int = 10
    batches: bool = False


#: Classifications that are remembered: clients choose the questions.
_REMEMBERED: Final = 65_536
_RETRY_AFTER_S: Final = 1
#: Upstream's ``priorityLevelMaxSeatsPercent``: the part of a level that one request may occupy.
_WIDEST_SHARE: Final = 0.15


@classes.frozen
class Flow:
    """The priority level and the flow that a request belongs to.

    Attributes:
        level: the priority level; None if the request is exempt from limits.
        name: distinguishes the flows of one FlowSchema.
        schema_uid, level_uid: the UIDs of both objects, for response headers.
    """

    level: "PriorityLevel | None"
    name: str = ""
    schema_uid: str = ""
    level_uid: str = ""


class FlowControl:
    """Limits requests by the cluster's FlowSchemas and PriorityLevelConfigurations.

    Args:
        schemas: the watch cache of the FlowSchemas.
        levels: the watch cache of the PriorityLevelConfigurations.
        now: reads the host's monotonic clock, in seconds.

    Attributes:
        refused: the number of rejected requests.
    """

    def __init__(
        self,
        config: FlowControlConfig,
        schemas: WatchCache,
        levels: WatchCache,
        now: Callable[[], float],
    ) -> None:
        self.config = config
        self.refused = 0
        self._schema_cache = schemas
        self._level_cache = levels
        self._now = now
        self._version: tuple[int, int] | None = None
        self._levels: dict[str, PriorityLevel] = {}
        self._level_uids: dict[str, str] = {}
        self._schemas: list[Object] = []
        self._flows: dict[tuple[User, RequestAttributes], Flow] = {}

    def flow_of(self, user: User, asked: RequestAttributes) -> Flow:
        """Return the flow of a request."""
        version = (self._schema_cache.version, self._level_cache.version)
        if version != self._version:
            self._version = version
            self._read()
        flow = self._flows.get((user, asked))
        if flow is None:
            if len(self._flows) >= _REMEMBERED:
                self._flows.clear()
            flow = self._flows[user, asked] = self._classify_request(user, asked)
        return flow

    @asynccontextmanager
    async def seats(self, flow: Flow, width: int = 1) -> AsyncIterator[None]:
        """Occupy seats while the context is open, after waiting for them if necessary.

        Raises:
            TooManyRequests: the queue is full, or the wait was too long.
        """
        level = flow.level
        if level is None:
            yield
            return
        try:
            ticket = await level.enter(flow.name, width, self.config.wait_seconds)
        except TooMany as problem:
            self.refused += 1
            raise TooManyRequests(
                "too many requests, please try again later", retry_after_s=_RETRY_AFTER_S
            ) from problem
        try:
            yield
        finally:
            level.leave(ticket)
            self._lend()

    def width_of_list(self, flow: Flow, objects: int) -> int:
        """Return the number of seats for a list that reads this many objects."""
        most = self.config.width_max
        if flow.level is not None and (settings := flow.level.settings).queues:
            most = min(most, ceil(settings.seats * _WIDEST_SHARE), settings.seats // settings.hand)
        return max(1, min(most, ceil(objects / self.config.objects_per_seat)))

    def _lend(self) -> None:
        """Dispatch waiting requests that can borrow free seats of other levels."""
        for level in self._levels.values():
            if level.waiting:
                level.dispatch()

    def _spare(self, borrower: "PriorityLevel") -> int:
        """Return the number of seats that a level can still borrow from others."""
        levels = self._levels.values()
        lent = sum(level.idle_lendable for level in levels if level is not borrower)
        return lent - sum(level.borrowed for level in levels)

    def _classify_request(self, user: User, asked: RequestAttributes) -> Flow:
        for schema in self._schemas:
            if not matches(schema, user, asked):
                continue
            spec = schema["spec"]
            name = spec["priorityLevelConfiguration"]["name"]
            by = field(spec, "distinguisherMethod", "type", default="")
            distinguisher = {"ByUser": user.name, "ByNamespace": asked.namespace}.get(by, "")
            return Flow(
                self._levels.get(name),
                f"{name_of(schema)}/{distinguisher}",
                uid_of(schema),
                self._level_uids.get(name, ""),
            )
        return Flow(self._levels.get(CATCH_ALL), CATCH_ALL)

    def _read(self) -> None:
        """Apply changed configuration objects; waiting and running requests are not affected."""
        self._flows.clear()
        levels = {entry.name: entry.object for entry in self._level_cache.select(EVERYTHING)}
        limited = {
            name: obj["spec"]["limited"]
            for name, obj in levels.items()
            if obj["spec"]["type"] == "Limited"
        }
        total = sum(limits["nominalConcurrencyShares"] for limits in limited.values())
        before, self._levels = self._levels, {}
        for name, spec in limited.items():
            settings = _settings(spec, self.config.requests_max, total)
            level = before.pop(name, None)
            if level is None:
                level = PriorityLevel(settings, self._now, self._spare)
            level.settings = settings
            self._levels[name] = level
        for level in before.values():
            if level.waiting:  # what is left in a level that was deleted is served at once
                level.settings = attrs.evolve(level.settings, seats=level.waiting + level.executing)
                level.dispatch()
        self._lend()  # a level may have more seats now
        self._level_uids = {name: uid_of(obj) for name, obj in levels.items()}
        exists = {EXEMPT, *levels}
        self._schemas = sorted(
            (
                entry.object
                for entry in self._schema_cache.select(EVERYTHING)
                if entry.object["spec"]["priorityLevelConfiguration"]["name"] in exists
            ),
            key=lambda schema: (schema["spec"]["matchingPrecedence"], name_of(schema)),
        )


def _settings(spec: Object, seats: int, total: int) -> "LevelSettings":
    """Return the settings of a priority level, with its share of all seats."""
    own = ceil(seats * spec["nominalConcurrencyShares"] / total) if total else 0
    queuing = field(spec, "limitResponse", "queuing") or {}
    limit = spec.get("borrowingLimitPercent")
    return LevelSettings(
        seats=own,
        lendable=round(own * (spec.get("lendablePercent") or 0) / 100),
        borrowable=float("inf") if limit is None else round(own * limit / 100),
        queues=queuing.get("queues", 0),
        hand=queuing.get("handSize", 1),
        length=queuing.get("queueLengthLimit", 0),
    )


_SCHEMA: Final = "x-kubernetes-pf-flowschema-uid"
_LEVEL: Final = "x-kubernetes-pf-prioritylevel-uid"


@classes.frozen
class FlowFilter:
    """Applies priority and fairness to requests before they are handled.

    Source: ``staging/src/k8s.io/apiserver/pkg/server/filters/priority-and-fairness.go`` of
    Kubernetes.

    Attributes:
        control: assigns and limits requests.
        user_of: returns the effective user of a request, after impersonation.
        objects_of: returns the number of objects of a resource.
    """

    control: FlowControl
    user_of: Callable[[ApiRequest | ApiWatch | CheckPath], Awaitable[User]]
    objects_of: Callable[[str, str], int]

    async def answer[RequestT: (ApiRequest, CheckPath)](
        self, handle: Callable[[RequestT], Awaitable[ApiResponse]], request: RequestT
    ) -> ApiResponse:
        """Handle a request after seats are available for it."""
        flow = await self._flow_of(request, request.verb)
        if flow is None:
            return await handle(request)
        width = 1
        if request.verb == "list":  # which is no verb of other paths
            width = self.control.width_of_list(flow, self._object_count(request))
        response: ApiResponse
        try:
            if flow.level is None:
                response = await handle(request)
            else:
                async with self.control.seats(flow, width):
                    response = await handle(request)
        except ApiError as refusal:
            response = ApiResponse(refusal.code, encode(refusal.status()))
        if request.origin is None:
            return response
        return _with_uids(response, flow)

    async def watch(
        self, handle: Callable[[ApiWatch, Sink], Awaitable[None]], request: ApiWatch, out: Sink
    ) -> None:
        """Serve a watch, which occupies a seat only while it starts."""
        flow = await self._flow_of(request, "watch")
        if flow is not None:
            try:
                async with self.control.seats(flow):
                    pass
            except ApiError as refusal:
                await out.send(failure(refusal))
                return
        await handle(request, out)

    def _object_count(self, request: ApiRequest | CheckPath) -> int:
        if isinstance(request, CheckPath):
            return 0
        if attributes_of(ANONYMOUS, "list", request).name:
            return 1
        return self.objects_of(request.group, request.resource)

    async def _flow_of(self, request: ApiRequest | ApiWatch | CheckPath, verb: str) -> Flow | None:
        """Return the flow of a request; None if its user cannot be identified.

        Such a request will be refused without using resources.
        """
        try:
            user = await self.user_of(request)
        except ApiError:
            return None
        if isinstance(request, CheckPath):
            return self.control.flow_of(user, RequestAttributes(verb, path=request.path))
        resource = request.resource
        if isinstance(request, ApiRequest) and request.subresource:
            resource = f"{resource}/{request.subresource}"
        return self.control.flow_of(
            user, RequestAttributes(verb, request.group, resource, request.namespace)
        )


def _with_uids(response: ApiResponse, flow: Flow) -> ApiResponse:
    uids = ((_SCHEMA, flow.schema_uid), (_LEVEL, flow.level_uid))
    return evolve(response, headers=(*response.headers, *uids))
