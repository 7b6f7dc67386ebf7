"""The HTTP front end of an API server, through which kubectl and other real clients connect.

The API server (`kactors.apiserver.server`) is an actor that understands only kactors' own messages.
`HttpFront` is a second actor on the same host, which translates between HTTP and these messages.
Authorization, admission and storage all happen in the API server.

`HttpFront._handle_exchange` sends each request one of four ways:

1. A plain read of one object is first tried as a `CachedRead`, which is the fast path.
2. A request for a group that an *extension server* (the server of an APIService) provides is passed
   through the API server to that server.
3. Paths without a resource, such as discovery, OpenAPI and health, go to `OtherPaths`.
4. Everything else becomes an `ApiWatch` or an `ApiRequest` in `HttpFront._on_resource`.

For logs, exec, port forwarding and proxies, the API server only checks the request and says where
the target is. The front end then connects the client to it (`Containers`, `KubeletFront`).

An `Exchange` is one request together with its connection. A handler either returns a `Response`, or
writes to the exchange itself and returns None, as watches do. The *form* of a response is the
representation that the ``Accept`` header asks for, such as a Table or protobuf; `PLAIN` is the
object itself in JSON.
"""

import traceback
from collections.abc import Mapping, Sequence
from typing import Final
from urllib.parse import unquote

import attrs

from kactors.actors.actor import Actor
from kactors.actors.errors import DeadlineExceededError, RequestError
from kactors.api import costs
from kactors.api.behaviour_annotations import PREFIX, annotation_problems
from kactors.api.codec import decode, decode_request, encode, encode_value
from kactors.api.errors import (
    ApiError,
    BadRequest,
    InternalError,
    MalformedDuration,
    ServiceUnavailable,
    Timeout,
)
from kactors.api.features import enabled
from kactors.api.meta import name_of
from kactors.api.objects import Object
from kactors.api.registry import REGISTRY
from kactors.api.releases import FIRST_WITH_WARNINGS
from kactors.api.requests import ApiRequest, ApiResponse, ApiWatch, Origin
from kactors.api.resource import Resource
from kactors.api.times import parse_duration
from kactors.apiserver.errors import UnknownMethod, UnknownPath
from kactors.apiserver.http.config import HttpFrontConfig
from kactors.apiserver.http.containers import CONNECTIONS, Containers, connect_options
from kactors.apiserver.http.custom import CustomKinds
from kactors.apiserver.http.health import TEXT
from kactors.apiserver.http.kubelet import KubeletFront
from kactors.apiserver.http.media_types import PLAIN, form_of, status_form
from kactors.apiserver.http.other_paths import BUILT_IN, OtherPaths, not_found
from kactors.apiserver.http.proxying import forwarded_headers, path_behind, relay
from kactors.apiserver.http.reading import Ambiguous, ambiguous_body, body_of, media_type_of
from kactors.apiserver.http.requests import (
    Identities,
    RequestInfo,
    ResourcePath,
    request_info,
    without_token,
)
from kactors.apiserver.http.shared_watches import SharedWatches
from kactors.apiserver.http.table import has_table
from kactors.apiserver.http.watch import serve_watch
from kactors.apiserver.http.writing import (
    AnswerOptions,
    compressed,
    pretty,
    refusal,
    response_of,
    stored_object,
)
from kactors.apiserver.messages import CachedRead, CheckPath, ExtensionRequest
from kactors.apiserver.options import is_true
from kactors.errors import ungrouped
from kactors.runtime import Waiter, waiter
from kactors.transport.http.messages import Request, Response
from kactors.transport.http.server import Exchange, HttpConnection
from kactors.transport.streams import ByteStream, StreamError, accept_all, network_of
from kactors.transport.streams.tls import OptionalTlsStream
from kactors.wire import evolve

_WRITE_VERBS: Final = ("create", "update", "patch")
#: The verbs whose body is an object, and not a patch.
_WHOLE_OBJECT_VERBS: Final = ("create", "update")
_APPLY: Final = "application/apply-patch+yaml"
_OK: Final = 200
#: Subresources whose objects must name the pod of their path.
_KINDS_NAMING_A_POD: Final = {"binding": "Binding", "eviction": "Eviction"}
#: Subresources to which ``timeout`` and ``export`` do not apply.
_LONG_RUNNING: Final = frozenset((*CONNECTIONS, "proxy"))
#: The prefix of kactors' annotations, which describe the behaviour of simulated containers.
_ANNOTATION_PREFIX: Final = PREFIX.encode()
_UNKNOWN_PATH_BODY: Final = encode(UnknownPath().status())
#: The maximum lengths of two headers in the audit log.
_AGENT_MAX: Final = 1024
_AUDIT_ID_MAX: Final = 64
#: The maximum length of a field manager's name.
_MANAGER_BYTES_MAX: Final = 128
_BUILT_IN_VERSIONS: Final = frozenset((kind.group, kind.version) for kind in REGISTRY.served())


class HttpFront(Actor):
    """Listens for HTTP requests, and forwards them to the apiserver."""

    def __init__(self, config: HttpFrontConfig) -> None:
        self.config = config
        self._identities = Identities(config.authority)

    async def on_start(self) -> None:
        """Start to listen."""
        self._custom_kinds = CustomKinds(self, self.config)
        self._other_paths = OtherPaths(self, self.config, self._custom_kinds)
        self._containers = Containers(self)
        self._kubelets = KubeletFront(self._containers)
        self._shared_watches = SharedWatches(self, self.config.apiserver)
        config = self.config
        network = network_of(self.host)
        self.listener = await network.listen(config.port, host=config.address, tls=config.tls)
        self._listeners = [self.listener]
        if port := config.second_port:
            self._listeners.append(await network.listen(port, host=config.address, tls=config.tls))
        if second := config.second_address:
            try:
                port = self.listener.port
                self._listeners.append(await network.listen(port, host=second, tls=config.tls))
            except StreamError as problem:
                config.log(f"requests are not served at {second}: {problem}")
        for listener in self._listeners:
            self.start_soon(accept_all, listener, self._connected, name="accept")

    def _connected(self, stream: ByteStream) -> None:
        """Start a task that serves a new connection."""
        self.start_soon(self._serve, stream, name="connection")

    async def _serve(self, stream: ByteStream) -> None:
        """Serve one HTTP connection."""
        wall_ns = self.host.clock.wall_ns
        process = self.host.hardware.process(self.config.apiserver.name)
        process.charge(costs.HANDSHAKE, "TLS handshakes")
        if self.config.optional_tls is not None:
            stream = OptionalTlsStream(stream, self.config.optional_tls)
        await HttpConnection(stream, self.handle, self.config.limits, wall_ns).run()

    async def handle(self, exchange: Exchange) -> Response | None:
        """Handle a request; an unexpected exception fails only this request.

        Source: upstream's ``WithPanicRecovery``.
        """
        try:
            response = await self._handle_exchange(exchange)
            if response is None:
                return None
            return await compressed(exchange.request, pretty(exchange.request, response))
        except Exception as group:  # noqa: BLE001 - one request must not end the others
            problem = ungrouped(group)  # Errors of child tasks arrive in an exception group.
            if isinstance(problem, StreamError):
                raise problem from None  # the client has gone
            request = exchange.request
            accept = request.header(b"accept")
            if isinstance(problem, ApiError) and not exchange.answered:
                return refusal(problem, accept)
            self.config.log(f"{request.method} {request.target}: {format_exception(problem)}")
            if exchange.answered:
                return None
            return refusal(
                InternalError("internal error while handling the request: see the log"), accept
            )

    async def _handle_exchange(self, exchange: Exchange) -> Response | None:
        request = exchange.request
        try:
            # The API server authenticates only tokens. So a client certificate is exchanged for a
            # token, and the configuration may name a token for each client host.
            default_token = self._identities.token_of(exchange.stream.certificate)
            if self.config.tokens and not request.header(b"authorization"):
                host = exchange.stream.peer.rpartition(":")[0]
                if not default_token:
                    default_token = self.config.tokens.get(host, "")
            info = request_info(request, default_token)
            if request.upgrade:
                # A WebSocket client may send its token in a header, which must not be passed on.
                exchange.request = without_token(request)
            if info.read is not None:
                answer = await self._read_cached(info.read)
                # Every other result, including errors, is left to the ordinary path below.
                if answer.code == _OK and form_of(info.accept) is PLAIN:
                    return stored_object(answer.body, answer.revision)
            target = info.place  # the resource and the name in the path; None for other paths
            resource = None  # stays None unless the resource is built in or has a CRD
            if target is not None:
                resource = await self._custom_kinds.find(
                    target.group, target.version, target.resource
                )
            if (
                resource is None
                and (forwarded := self._extension_request(exchange, info)) is not None
            ):
                async with self.open_stream(self.config.apiserver, forwarded) as parts:
                    # The first part has the status and the headers. It has a body only if the API
                    # server itself refuses. Without any part, there is no such extension server.
                    async for head in parts:
                        if head.body:
                            return _extension_refusal(head, info.accept)
                        return await relay(exchange, head, parts)
            if target is None:
                return await self._other_paths.handle(request, info.segments, info.token)
            return await self._on_resource(exchange, target, resource, info)
        except ApiError as problem:
            return refusal(problem, request.header(b"accept"))
        except RequestError as problem:
            return refusal(_unanswered(problem), request.header(b"accept"))

    def _extension_request(self, exchange: Exchange, info: RequestInfo) -> ExtensionRequest | None:
        """Return a request for an extension server; None if the apiserver has to answer.

        Watches over WebSockets and bodies that are too large are left to it, too.
        """
        request, target = exchange.request, info.place
        path = request.target.split("?")[0]
        # The paths of extension servers begin with /apis/GROUP/VERSION.
        if info.segments[0] != "apis" or len(info.segments) < 3 or request.too_large:
            return None
        group, version = info.segments[1:3]
        if (group, version) in _BUILT_IN_VERSIONS:
            return None
        message: ApiRequest | CheckPath  # describes the request for authorization
        if target is None:
            message = CheckPath(unquote(path), request.method.lower())
        else:
            verb = target.verb("GET" if request.method == "HEAD" else request.method)
            if verb == "list" and is_true(info.query, "watch"):
                verb = "watch"
            if verb == "watch" and request.upgrade:
                return None
            names = target.resource, target.namespace, target.name, target.subresource
            message = ApiRequest(verb, group, version, *names, dict(info.query))
        message = evolve(
            message,
            origin=self._origin(exchange),
            token=info.token,
            impersonation=info.impersonation,
        )
        headers = forwarded_headers(exchange, path)
        return ExtensionRequest(
            group,
            version,
            message,
            request.method,
            request.target,
            headers,
            request.body,
            request.upgrade,
        )

    async def _read_cached(self, read: CachedRead) -> ApiResponse:
        """Request a cached object, and wait only if necessary.

        An API server on the same host usually calls back before `request_later` returns. Reads are
        frequent, so this avoids the task switch of an ordinary `request`.
        """
        answers: list[ApiResponse | Exception] = []
        waiting: Waiter[None] | None = None

        def take(answer: ApiResponse | Exception) -> None:
            """Store the answer, and wake the waiting task."""
            answers.append(answer)
            if waiting is not None:
                waiting.wake(None)

        request_id = self.request_later(self.config.apiserver, read, take)
        if not answers:
            waiting = waiter()
            try:
                await waiting.wait_for(self.config.request_seconds, None)
            finally:
                self.withdraw(request_id)
        if not answers:
            raise Timeout("request did not complete within the allotted timeout")
        answer = answers[0]
        if isinstance(answer, Exception):
            raise answer
        return answer

    async def _on_resource(
        self, exchange: Exchange, target: ResourcePath, resource: Resource | None, info: RequestInfo
    ) -> Response | None:
        """Translate a request for a resource into a message, and the answer into a response.

        Args:
            resource: the description of the resource; None if it is unknown here. The request is
                sent all the same, because the API server decides between 401, 403 and 404.
        """
        request, query = exchange.request, dict(info.query)
        verb = _verb_of(target, request)
        wall_ns = self.host.clock.wall_ns
        # None unless the client wants a connection, as for exec, attach or a proxy.
        connection_options = connect_options(target, request)
        # On such a connection, the other end chooses the media type.
        accept = info.accept if connection_options is None else ""
        form = form_of(
            accept,
            tables=has_table(target, resource),
            many=not target.name,
            protobuf=resource is None or resource.structure is None,  # not for custom resources
        )
        options = AnswerOptions(resource, form, query, wall_ns(), status_form(info.accept))
        if verb == "watch" or (verb == "list" and is_true(query, "watch")):
            if target.name:  # an older form, /api/v1/watch/nodes/n1
                query["fieldSelector"] = f"metadata.name={target.name}"
            watch = ApiWatch(
                target.group,
                target.version,
                target.resource,
                target.namespace,
                query,
                info.token,
                info.impersonation,
                confirm=True,
                origin=self._origin(exchange),
            )
            return await self._watch(exchange, watch, options)
        # An apply gets no default manager: it must name one, or is refused.
        media_type = media_type_of(request)
        if verb in _WRITE_VERBS and media_type != _APPLY and not query.get("fieldManager"):
            query["fieldManager"] = _manager_of(request)
        whole = verb in _WHOLE_OBJECT_VERBS and not target.subresource
        repeated: list[tuple[int, str]] = []
        if connection_options is None:
            body = _body(request, resource, repeated, self.config.minor, whole=whole)
        else:
            body = encode_value(connection_options)
        _reject_early(target, verb, query, body)
        warnings = _duplicate_key_warnings(repeated, query, request, self.config.minor)
        if verb in _WHOLE_OBJECT_VERBS and resource is not None and connection_options is None:
            ambiguous = ambiguous_body(request, resource)  # None without duplicate fields
            if ambiguous is not None:
                warnings = _duplicate_field_warnings(ambiguous, resource, query)
                body = encode_value(ambiguous.value)
        message = ApiRequest(
            verb,
            target.group,
            target.version,
            target.resource,
            target.namespace,
            target.name,
            target.subresource,
            query,
            body,
            media_type,
            info.token,
            info.impersonation,
            self._origin(exchange),
        )
        seconds = self.config.request_seconds
        if target.subresource not in _LONG_RUNNING:
            seconds = _timeout_of(query, seconds)
        answer = await self._request_apiserver(message, seconds)
        # Warn of mistakes in kactors' annotations. Searching the bytes avoids decoding most bodies.
        if verb in _WRITE_VERBS and _ANNOTATION_PREFIX in answer.body:
            warnings += [text for _, text in annotation_problems(decode(answer.body))]
        if warnings or answer.warnings:
            # Old releases of Kubernetes send no warnings of their own.
            sent = answer.warnings if self.config.minor >= FIRST_WITH_WARNINGS else ()
            answer = evolve(answer, warnings=(*warnings, *sent))
        # The apiserver splits a long list to bound its messages, but this client asked for no
        # pages.
        if verb == "list" and answer.continue_token and int(query.get("limit") or 0) <= 0:
            answer = await self._whole_list(message, answer)
        is_for_container = target.subresource in CONNECTIONS and target.resource == "pods"
        is_proxy = target.subresource == "proxy" and connection_options is not None
        if (is_for_container or is_proxy) and answer.code == _OK:
            return await self._connect(exchange, target, decode(answer.body))
        return await self._response(target, answer, options)

    async def _connect(
        self, exchange: Exchange, target: ResourcePath, location: Object
    ) -> Response | None:
        """Connect a client to a container, a kubelet or a port, once the API server has agreed.

        Args:
            location: the API server's answer, which says where the other end is.
        """
        if target.subresource != "proxy":
            return await self._containers.serve(exchange, target.subresource, location)
        if target.resource == "nodes":
            path = path_behind(exchange.request.target)
            return await self._kubelets.serve(exchange, location["node"], path)
        return await self._containers.proxied(exchange, location)

    async def _response(
        self, target: ResourcePath, answer: ApiResponse, options: AnswerOptions
    ) -> Response:
        """Convert an apiserver's response to an HTTP response."""
        if answer.body == _UNKNOWN_PATH_BODY and target.group not in BUILT_IN:
            return not_found()  # as upstream answers where no handler is
        if options.resource is None and answer.code == _OK:  # Its CRD was created meanwhile.
            resource = await self._custom_kinds.find(target.group, target.version, target.resource)
            options = attrs.evolve(options, resource=resource)
        return response_of(answer, options)

    async def _watch(
        self, exchange: Exchange, watch: ApiWatch, options: AnswerOptions
    ) -> Response | None:
        """Serve a watch request, from a shared watch where possible."""
        wall_ns, request = self.host.clock.wall_ns, exchange.request
        # Clients can share encoded events only if they get plain JSON in a chunked response.
        is_special = options.form is not PLAIN or options.resource is None or request.upgrade
        if is_special or not request.chunks:
            async with self.open_stream(self.config.apiserver, watch) as events:
                return await serve_watch(exchange, events, options, wall_ns)
        with self._shared_watches.join(watch) as shared:
            if shared is not None and not await shared.accepted():
                shared = None
            if shared is not None:
                watch = evolve(watch, shared=True)
            # Each client still has its own watch, for authorization, its timeout and auditing.
            async with self.open_stream(self.config.apiserver, watch) as events:
                return await serve_watch(exchange, events, options, wall_ns, shared)

    def _origin(self, exchange: Exchange) -> Origin | None:
        """Return the client's address and user agent, if the configuration asks for them."""
        if not self.config.origins:
            return None
        request = exchange.request
        address = exchange.stream.peer.rpartition(":")[0].strip("[]")
        return Origin(
            address or exchange.stream.peer,
            request.header(b"user-agent")[:_AGENT_MAX],
            request.header(b"audit-id")[:_AUDIT_ID_MAX],
        )

    async def _request_apiserver(self, message: ApiRequest, seconds: float) -> ApiResponse:
        return await self.request(self.config.apiserver, message, timeout=seconds)

    async def _whole_list(self, message: ApiRequest, first: ApiResponse) -> ApiResponse:
        """Request the remaining pages of a list, and return it as a whole.

        Clients that set no ``limit`` do not expect pages.
        """
        items, page = list(first.items), first
        selectors = {
            name: text for name, text in message.query.items() if name.endswith("Selector")
        }
        while page.continue_token:
            query = {**selectors, "continue": page.continue_token}
            page = await self._request_apiserver(
                evolve(message, query=query), self.config.request_seconds
            )
            if page.code != _OK:
                return page
            items.extend(page.items)
        return ApiResponse(_OK, revision=first.revision, items=tuple(items))


def _extension_refusal(answer: ApiResponse, accept: str) -> Response:
    """Return the apiserver's own answer to a request for an extension server."""
    if answer.code == ServiceUnavailable.code:
        return Response(answer.code, f"{decode(answer.body)['message']}\n".encode(), TEXT)
    return response_of(answer, AnswerOptions(None, PLAIN, {}, 0, status_form(accept)))


def _verb_of(target: ResourcePath, request: Request) -> str:
    """Return the API verb of a request, or raise `UnknownMethod`."""
    if request.method == "PATCH" and not target.name:
        raise UnknownMethod()
    return target.verb(request.method)


def _reject_early(target: ResourcePath, verb: str, query: Mapping[str, str], body: bytes) -> None:
    """Refuse requests that upstream rejects early.

    These are reads with the removed parameter ``export``, and Evictions or Bindings whose name
    differs from that in the path.

    Source: ``pkg/registry/core/pod/storage`` of Kubernetes, and its ``endpoints/handlers/get.go``.
    """
    if (
        verb == "get"
        and "export" in query
        and is_true(query, "export")
        and target.subresource not in _LONG_RUNNING
    ):
        raise BadRequest("the export parameter, deprecated since v1.14, is no longer supported")
    if verb == "create" and target.subresource in _KINDS_NAMING_A_POD:
        sent = decode_request(body) if body else {}
        if not isinstance(sent.get("metadata"), dict) or name_of(sent) != target.name:
            kind = _KINDS_NAMING_A_POD[target.subresource]
            raise BadRequest(f"name in URL does not match name in {kind} object")


def _timeout_of(query: Mapping[str, str], maximum: float) -> float:
    """Return the timeout of a request: that of its query if it is shorter than ``maximum``.

    Source: ``staging/src/k8s.io/apiserver/pkg/endpoints/filters/request_deadline.go``.

    Raises:
        BadRequest: the parameter is not a duration.
    """
    if not (text := query.get("timeout")):
        return maximum
    try:
        wanted = parse_duration(text) / 1e9
    except MalformedDuration as problem:
        reason = "invalid timeout specified in the request URL"
        raise BadRequest(f"{reason} - {problem}") from problem
    return wanted if 0 < wanted < maximum else maximum


def _duplicate_key_warnings(
    repeated: Sequence[tuple[int, str]], query: Mapping[str, str], request: Request, minor: int
) -> list[str]:
    """Return warnings for duplicate keys in a YAML body.

    Source: ``endpoints/handlers/patch.go``, `applyPatchToCurrentObject`.

    Raises:
        BadRequest: the request forbids them by ``fieldValidation``.
    """
    validation = query.get("fieldValidation", "")
    if not repeated or validation == "Ignore":
        return []
    lines = [f'line {line}: key "{key}" already set in map' for line, key in repeated[:100]]
    if validation == "Strict":
        begin = "error converting YAML to JSON: yaml: unmarshal errors:"
        text = "\n  ".join([begin, *lines])
        if media_type_of(request) != _APPLY:
            raise BadRequest(f"strict decoding error: {text}")
        subject = "patch" if enabled("PatchMessages", minor) else "YAML"
        raise BadRequest(f"error strict decoding {subject}: {text}")
    return lines


def _body(
    request: Request,
    resource: Resource | None,
    repeated: list[tuple[int, str]],
    minor: int,
    *,
    whole: bool,
) -> bytes:
    """Return a request body in the apiserver's encoding.

    Args:
        request: the HTTP request.
        resource: the requested resource; None if it is unknown. Its body is left empty if it
            cannot be parsed.
        repeated: a list to which each duplicate key of a YAML body is appended, with its line.
        minor: the minor version of Kubernetes.
        whole: whether the body must be a complete object of the resource's kind.
    """
    expected_kind = ""
    if whole and resource is not None and resource.structure is None:  # a built-in kind
        expected_kind = resource.kind
    try:
        return body_of(request, expected_kind, repeated, minor)
    except ApiError:
        if resource is not None or request.too_large:
            raise
        return b""  # the answer is that there is no such resource


def _duplicate_field_warnings(
    ambiguous: Ambiguous, resource: Resource, query: dict[str, str]
) -> list[str]:
    """Return warnings for duplicate fields in a body; ``query`` may be changed.

    Raises:
        BadRequest: the request forbids them by ``fieldValidation``.
    """
    validation = query.get("fieldValidation", "")
    if validation == "Ignore":
        return []
    if validation == "Strict":
        raise BadRequest(
            f'{resource.kind} in version "{resource.version}" cannot be handled as a '
            f"{resource.kind}: strict decoding error: {', '.join(ambiguous.faults)}"
        )
    # These warnings include the unknown fields, which the API server must not report again.
    query["fieldValidation"] = "Ignore"
    return list(ambiguous.faults)


def _manager_of(request: Request) -> str:
    """Return the default field manager of a client's writes, from its User-Agent.

    Source: ``endpoints/handlers/create.go`` of Kubernetes, `managerOrUserAgent`.
    """
    sent = request.header(b"user-agent").encode("latin-1")
    agent = sent.decode(errors="replace").partition("/")[0]
    printable = agent if agent.isprintable() else "".join(filter(str.isprintable, agent))
    return printable.encode()[:_MANAGER_BYTES_MAX].decode(errors="ignore")


def format_exception(problem: Exception) -> str:
    """Return the traceback of an exception as text."""
    return "".join(traceback.format_exception(problem))


def _unanswered(problem: RequestError) -> ApiError:
    """Return the error for a request that the apiserver did not answer."""
    if isinstance(problem, DeadlineExceededError):
        return Timeout("request did not complete within the allotted timeout")
    return ServiceUnavailable(f"the apiserver does not answer: {problem}", retry_after_s=1)
