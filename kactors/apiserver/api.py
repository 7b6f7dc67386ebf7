"""The API of one replica: authenticates, authorizes and dispatches requests.

The order is upstream's: authentication, authorisation, then the resource and the verb. So a client
without the right to read a resource cannot find out whether it exists.

Source: ``staging/src/k8s.io/apiserver/pkg/endpoints/installer.go`` of Kubernetes.
"""

from collections.abc import Callable, Sequence
from functools import partial
from typing import Final, TypeAlias

import attrs

from kactors.api.codec import decode_request, encode
from kactors.api.errors import (
    ApiError,
    BadRequest,
    NotFound,
)
from kactors.api.names import is_path_segment_name
from kactors.api.releases import warnings_in
from kactors.api.requests import (
    DISCARD,
    WRITE_SECONDS_MAX,
    ApiRequest,
    ApiResponse,
    ApiWatch,
    WatchBatch,
)
from kactors.api.resource import Conversion, Resource
from kactors.apiserver.admission.plugin import AdmissionRequest, Operation
from kactors.apiserver.aggregator import Aggregator
from kactors.apiserver.audit.event import DECISION, Notes
from kactors.apiserver.authentication.authenticator import Authenticator
from kactors.apiserver.authentication.impersonation import impersonate
from kactors.apiserver.authentication.tokens import TokenAuthority
from kactors.apiserver.authentication.user import ANONYMOUS, User
from kactors.apiserver.authorization.authorizer import Authorizer
from kactors.apiserver.backend import Backend
from kactors.apiserver.component_statuses import ComponentStatuses
from kactors.apiserver.custom_resources import CustomResources
from kactors.apiserver.errors import UnknownMethod, UnknownPath
from kactors.apiserver.handlers import watch as watching
from kactors.apiserver.handlers.delete import delete_collection, delete_one
from kactors.apiserver.handlers.get import get
from kactors.apiserver.handlers.served_fields import (
    SelectedEvents,
    ServedEvents,
    ServedFields,
    answer_in,
    matching_at,
    split_selector,
)
from kactors.apiserver.handlers.watch import WatchTimes
from kactors.apiserver.handlers.writes import Writes
from kactors.apiserver.messages import CheckPath
from kactors.apiserver.meter import Meter
from kactors.apiserver.options import ListOptions, Query
from kactors.apiserver.registry.object_store import ObjectStore
from kactors.apiserver.registry.write import Write
from kactors.apiserver.request_info import attributes_of, check_target, check_verb
from kactors.apiserver.resource_metrics import ResourceMetrics
from kactors.apiserver.reviews import Reviews
from kactors.apiserver.storage import ETCD_ERRORS, Planned, to_api_error
from kactors.apiserver.subresources.binding import of_pod
from kactors.apiserver.subresources.container_streams import CONNECTIONS, connect
from kactors.apiserver.subresources.proxy import PROXIED, locate
from kactors.interpreter import classes
from kactors.runtime import current_time, sleep
from kactors.wire import evolve
lazy from kactors.apiserver.converter import Converter
lazy from kactors.apiserver.handlers.versions import (
    ConvertedEvents,
    answer_converted,
    is_handled_unconverted,
    stored_query,
)

Audit: TypeAlias = Callable[[User, ApiRequest, ApiResponse], None]
"""A callback for each response, with the user and the request."""

#: Annotates requests in a version that its definition calls deprecated.
_DEPRECATED: Final = "k8s.io/deprecated"


@classes.define
class Api:
    """The request dispatcher of one replica.

    Attributes:
        backend: provides etcd and the watch caches.
        authenticator: identifies the user of a request.
        authorizer: decides whether the user may do it.
        store: writes objects.
        authority: issues bearer tokens.
        times: the timeouts of watches.
        metrics: answers requests for resource metrics of pods and nodes.
        aggregator: forwards requests to extension API servers.
        meter: charges the work to the host.
        audit: called with the user, the request and the response of every request but watches, as
            upstream's audit log is at its stage ``ResponseComplete``.
        writes: handles the verbs that write.
        reviews: answers token, access and rules reviews.
        components: answers requests for ComponentStatuses.
    """

    backend: Backend
    authenticator: Authenticator
    authorizer: Authorizer
    store: ObjectStore
    authority: TokenAuthority
    times: WatchTimes
    custom: CustomResources
    metrics: ResourceMetrics
    aggregator: Aggregator
    meter: Meter
    audit: Sequence[Audit] = ()
    writes: Writes = attrs.field(init=False)

    reviews: Reviews = attrs.field(init=False)
    components: ComponentStatuses = attrs.field(init=False)

    def __attrs_post_init__(self) -> None:
        minor = self.backend.registry.by_name("subjectaccessreviews").minor
        self.reviews = Reviews(self.authenticator, self.authorizer, self.backend.wall_ns, minor)
        self.components = ComponentStatuses(self.backend)
        self.writes = Writes(self.store, self.authority)

    async def answer(self, request: ApiRequest, notes: Notes | None = None) -> ApiResponse:
        """Handle a request and return its response; an error is returned as a ``Status``.

        Args:
            request: the client's request.
            notes: receives the annotations for the request's audit events.
        """
        user = ANONYMOUS
        resource = self.backend.registry.find(request.group, request.version, request.resource)
        try:
            user = await self.user_of(request)
            if not self.authorizer.allows_all(user, request):
                self.authorizer.check(attributes_of(user, request.verb, request))
            if notes is not None:
                notes.add(DECISION, "allow")
            if resource is not None and resource.storage_prefix:
                response = await self._on_resource(user, request, notes)
            elif resource is not None and resource.conversion is not None:
                converter = self._new_converter(resource, resource.conversion)
                response = await answer_converted(converter, request, partial(self._review, user))
            else:
                response = (
                    await self.reviews.answer(user, request)
                    or await self.components.answer(request)
                    or await self.metrics.answer(request)
                    or await self._on_resource(user, of_pod(request), notes)
                )
        except ApiError as refusal:
            response = ApiResponse(
                refusal.code, encode(refusal.status()), warnings=refusal.warnings
            )
        except ETCD_ERRORS as problem:
            failure = to_api_error(problem)
            response = ApiResponse(failure.code, encode(failure.status()))
        for listener in self.audit:
            listener(user, request, response)
        if resource is None or not (warning := resource.strategy.deprecation):
            return response
        return evolve(
            response, warnings=(*warnings_in(resource.minor, [warning]), *response.warnings)
        )

    async def _review(self, user: User, request: ApiRequest) -> ApiResponse:
        """Handle a review that was converted from an older version."""
        response = await self.reviews.answer(user, request)
        if response is None:
            raise UnknownMethod
        return response

    async def _on_resource(
        self, user: User, request: ApiRequest, notes: Notes | None
    ) -> ApiResponse:
        """Handle a request for stored objects, in the requested version."""
        try:
            resource = self._resource(request)
        except UnknownPath:
            if (answer := await self.aggregator.answer(user, request)) is None:
                raise
            return answer
        if notes is not None and resource.deprecated:
            notes.add(_DEPRECATED, "true")
        try:
            return answer_in(resource, await self._in_version(user, resource, request, notes))
        except ApiError as refusal:
            if resource.deprecated:
                refusal.warnings = (resource.deprecated, *refusal.warnings)
            raise

    async def _in_version(
        self, user: User, resource: Resource, request: ApiRequest, notes: Notes | None
    ) -> ApiResponse:
        lacks = request.subresource and resource.subresource(request.subresource) is None
        if resource.structure is not None and lacks:
            raise NotFound(resource.plural, request.name, group=resource.group)
        if resource.conversion is None:
            return await self._dispatch(user, resource, request, notes=notes)
        form = resource if is_handled_unconverted(resource, request) else resource.conversion.stored
        dispatch = partial(self._dispatch, user, form, requested=resource, notes=notes)
        converter = self._new_converter(resource, resource.conversion)
        return await answer_converted(converter, request, dispatch)

    async def plan(self, requests: Sequence[ApiRequest]) -> list[Planned | None]:
        """Prepare several create requests of one kind and namespace, to be written together.

        Returns:
            The object to write for each request, or None for a request that must be handled by
            itself, for example because it will be refused.
        """
        first = requests[0]
        user = await self.user_of(first)
        self.authorizer.check(attributes_of(user, first.verb, first))
        resource = self._resource(first)
        check_verb(resource, first.verb, first.subresource)
        more = (
            resource.conversion is not None
            or resource.structure is not None
            or resource.deprecated
            or resource.strategy.deprecation
            or (resource.namespaced and not first.namespace)
        )
        # Without a subresource a request has no name, so the decision for the first holds for all.
        is_allowed = not first.subresource or self.authorizer.allows_all(user, first)
        if more or not is_allowed:
            return [None] * len(requests)
        await self.meter.receive(user, resource, first, len(requests))
        planned: list[Planned | None] = []
        for request in requests:
            try:
                target = (request.namespace, request.name, request.subresource)
                planned.append(await self.writes.plan(Write(user, resource, *target), request))
            except ApiError:
                planned.append(None)
        return planned

    def _new_converter(self, resource: Resource, conversion: Conversion) -> "Converter":
        return Converter(resource, conversion, self.backend.uid, self.backend.resolve_service)

    async def watch(self, request: ApiWatch, out: watching.Sink) -> None:
        """Serve a watch; if it is refused, the client receives an ``ERROR`` event.

        Raises:
            StreamBrokenError: the client has disconnected.
        """
        try:
            user = await self.user_of(request)
            self.authorizer.check(attributes_of(user, "watch", request))
            try:
                served = resource = self._resource(request)
            except UnknownPath:
                if not await self.aggregator.watch(user, request, out):
                    raise
                return
            check_verb(resource, "watch")
            query: Query = request.query
            fields = None
            if served.conversion is not None:
                fields, query = split_selector(served, query)
                resource, query = served.conversion.stored, stored_query(served.conversion, query)
            options = ListOptions.parse(query, watch=True, minor=resource.minor)
            if request.confirm:
                options = options.of_old_client()
            if request.shared:
                await out.send(WatchBatch(()))
                await sleep(watching.lifetime_of(self.backend, options, self.times))
                return
            beginning = await watching.begin(
                self.backend, resource, request.namespace, options, self.times
            )
        except ApiError as refusal:
            await out.send(watching.failure(refusal))
            return
        except ETCD_ERRORS as problem:
            await out.send(watching.failure(to_api_error(problem)))
            return
        try:
            if request.confirm:
                await out.send(WatchBatch(()))
            sink = out
            if DISCARD not in query:
                sink = await self._shown(served, fields, request.namespace, beginning, options, out)
            with self.meter.watch(user, request, sink) as sink:
                await watching.serve(self.backend, resource, beginning, options, self.times, sink)
        except ApiError as problem:
            await out.send(watching.failure(problem))
        finally:
            self.backend.cache_of(resource).watchers.remove(beginning.watcher)

    async def _shown(
        self,
        served: Resource,
        fields: ServedFields | None,
        namespace: str,
        beginning: watching.Beginning,
        options: ListOptions,
        out: watching.Sink,
    ) -> watching.Sink:
        """Return a sink that converts the events of a watch to the requested version."""
        if served.conversion is None:
            return out if served.structure is None else ServedEvents(out, served)
        converter = self._new_converter(served, served.conversion)
        if fields is not None:
            known: dict[tuple[str, str], bytes] = {}
            if not beginning.state:
                known = await matching_at(self.backend, converter, fields, namespace, options)
            out = SelectedEvents(out, fields, known)
        return ConvertedEvents(out, converter)

    async def check_path(self, asked: CheckPath) -> ApiResponse:
        """Return 200 if a user may access a non-resource path, or else an error."""
        try:
            self.authorize(await self.user_of(asked), asked)
        except ApiError as refusal:
            return ApiResponse(refusal.code, encode(refusal.status()))
        return ApiResponse(200)

    def authorize(self, user: User, asked: ApiRequest | CheckPath) -> None:
        """Raise `Forbidden` unless a user may make a request."""
        if isinstance(asked, CheckPath):
            self.authorizer.check_path(user, asked.verb, asked.path)
        else:
            self.authorizer.check(attributes_of(user, asked.verb, asked))

    async def user_of(self, request: ApiRequest | ApiWatch | CheckPath) -> User:
        """Return the requesting user, or the impersonated one.

        Raises:
            Unauthorized: the identity is unknown.
            Forbidden: the user may not impersonate others.
        """
        user = self.authenticator.known(request.token)
        if user is None:
            user = await self.authenticator.authenticate(request.token)
        if request.impersonation is None:
            return user
        sender, asked = user, request

        def check_impersonation(prefix: str) -> None:
            if isinstance(asked, CheckPath):
                self.authorizer.check_path(sender, prefix + asked.verb, asked.path)
                return
            verb = asked.verb if isinstance(asked, ApiRequest) else "watch"
            attributes = attributes_of(sender, verb, asked)
            self.authorizer.check(attrs.evolve(attributes, verb=prefix + verb))

        return impersonate(self.authorizer, user, request.impersonation, check_impersonation)

    def _resource(self, request: ApiRequest | ApiWatch) -> Resource:
        """Return the resource that a request refers to.

        Raises:
            UnknownPath: there is no such resource.
            UnknownMethod: the resource has no stored objects.
            BadRequest: the namespace or name is malformed.
        """
        path = (request.group, request.version, request.resource)
        resource = self.backend.registry.find(*path) or self.custom.find(*path)
        if resource is None or (request.namespace and not resource.namespaced):
            raise UnknownPath
        if not resource.storage_prefix:  # what it is for has been answered
            raise UnknownMethod
        name = request.name if isinstance(request, ApiRequest) else ""
        for part in (request.namespace, name):
            if faults := is_path_segment_name(part):
                raise BadRequest(f'Name parameter invalid: "{part}": {"; ".join(faults)}')
        return resource

    async def _dispatch(
        self,
        user: User,
        resource: Resource,
        request: ApiRequest,
        *,
        requested: Resource | None = None,
        notes: Notes | None = None,
    ) -> ApiResponse:
        """Pass a request to the handler of its verb and subresource."""
        verb, subresource = request.verb, request.subresource
        if resource.kind == "Pod" and subresource in CONNECTIONS and verb in {"get", "create"}:
            if subresource == "log" and verb == "create":
                raise UnknownMethod()
            # WebSockets connect with GET, so the right to get would be enough to run commands
            # (https://github.com/kubernetes/kubernetes/issues/78741).
            if subresource != "log":
                self.authorizer.check(attributes_of(user, "create", request))
                await self._admit_connection(user, resource, request, notes)
            target = request.namespace, request.name
            return await connect(self.backend, resource, target, subresource, request.query)
        if subresource == "proxy" and resource.kind in PROXIED:
            await self._admit_connection(user, resource, request, notes)
            return await locate(self.backend, resource, request.namespace, request.name)
        check_verb(resource, verb, subresource)
        check_target(resource, request)
        write = Write(
            user,
            resource,
            request.namespace,
            request.name,
            subresource,
            requested=requested,
            notes=notes,
            ends_at=current_time() + WRITE_SECONDS_MAX,
        )
        try:
            await self.meter.receive(user, resource, request)
            response = await self._on_object(write, request)
            return await self.meter.respond(user, resource, request, response)
        except ApiError as refusal:
            # Warnings reach the client with a refusal, too; they often explain it.
            refusal.warnings = (*write.warnings, *refusal.warnings)
            raise

    async def _on_object(self, write: Write, request: ApiRequest) -> ApiResponse:
        resource, verb = write.resource, request.verb
        if write.subresource:
            return await self.writes.on_subresource(write, request)
        query, backend = request.query, self.backend
        match verb:
            case "get":
                return await get(backend, resource, request.namespace, request.name, query)
            case "list":
                return await self.meter.list_objects(write.user, resource, request)
            case "create":
                return await self.writes.create(write, request)
            case "update":
                return await self.writes.update(
                    write, request, self._create_permission_check(write, request)
                )
            case "patch":
                return await self.writes.patch(
                    write, request, self._create_permission_check(write, request)
                )
            case "delete":
                return await delete_one(self.store, write, query, request.body)
            case "deletecollection":
                return await delete_collection(self.store, write, query, request.body)
        raise UnknownMethod

    async def _admit_connection(
        self, user: User, resource: Resource, request: ApiRequest, notes: Notes | None
    ) -> None:
        """Call the admission plugins for a connection to a pod, node or Service."""
        asked = AdmissionRequest(
            Operation.CONNECT,
            user,
            resource,
            request.namespace,
            request.name,
            request.subresource,
            decode_request(request.body) if request.body else None,
            notes=notes,
        )
        await self.store.admission.admit(asked)
        await self.store.admission.validate(asked)

    def _create_permission_check(self, write: Write, request: ApiRequest) -> Callable[[], None]:
        def check_permission() -> None:
            self.authorizer.check(attributes_of(write.user, "create", request))

        return check_permission
