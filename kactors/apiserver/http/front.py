"""The HTTP front end: an actor that serves HTTP beside an apiserver."""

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

_WRITES: Final = ("create", "update", "patch")
_CHECKED: Final = ("create", "update")
_APPLY: Final = "application/apply-patch+yaml"
_OK: Final = 200
#: Subresources whose objects must name the pod of their path.
_NAMED: Final = {"binding": "Binding", "eviction": "Eviction"}
#: Subresources to which ``timeout`` and ``export`` do not apply.
_LASTING: Final = frozenset((*CONNECTIONS, "proxy"))
#: The prefix of annotations for simulated containers, which a client may have misspelt.
_BEHAVIOUR: Final = PREFIX.encode()
_UNKNOWN: Final = encode(UnknownPath().status())
#: Maximum length of a user agent in the audit log, as upstream's.
_AGENT_MAX: Final = 1024
_AUDIT_ID_MAX: Final = 64
_MANAGER_BYTES_MAX: Final = 128
_OWN_VERSIONS: Final = frozenset((kind.group, kind.version) for kind in REGISTRY.served())


class HttpFront(Actor):
    """Listens for HTTP requests, and forwards them to the apiserver."""

    def __init__(self, config: HttpFrontConfig) -> None:
        self.config = config
        self._identities = Identities(config.authority)

    async def on_start(self) -> None:
        """Start to listen."""
        self._custom = CustomKinds(self, self.config)
        self._others = OtherPaths(self, self.config, self._custom)
        self._containers = Containers(self)
        self._kubelets = KubeletFront(self._containers)
        self._shared = SharedWatches(self, self.config.apiserver)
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
        except Exception as group:  # noqa: BLE001 - see above
            problem = ungrouped(group)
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
            certified = self._identities.token_of(exchange.stream.certificate)
            if self.config.tokens and not request.header(b"authorization"):
                host = exchange.stream.peer.rpartition(":")[0]
                certified = certified or self.config.tokens.get(host, "")
            info = request_info(request, certified)
            if request.upgrade:
                exchange.request = without_token(request)
            if info.read is not None:
                answer = await self._read(info.read)
                if answer.code == _OK and form_of(info.accept) is PLAIN:
                    return stored_object(answer.body, answer.revision)
            place, resource = info.place, None
            if place is not None:
                resource = await self._custom.find(place.group, place.version, place.resource)
            if resource is None and (forwarded := self._for_extension(exchange, info)) is not None:
                async with self.open_stream(self.config.apiserver, forwarded) as parts:
                    async for head in parts:
                        if head.body:
                            return _refused(head, info.accept)
                        return await relay(exchange, head, parts)
            if place is None:
                return await self._others.handle(request, info.segments, info.token)
            return await self._on_resource(exchange, place, resource, info)
        except ApiError as problem:
            return refusal(problem, request.header(b"accept"))
        except RequestError as problem:
            return refusal(_unanswered(problem), request.header(b"accept"))

    def _for_extension(self, exchange: Exchange, info: RequestInfo) -> ExtensionRequest | None:
        """Return a request for an extension server; None if the apiserver has to answer.

        Watches over WebSockets and bodies that are too large are left to it, too.
        """
        request, place, path = exchange.request, info.place, exchange.request.target.split("?")[0]
        if info.segments[0] != "apis" or len(info.segments) < 3 or request.too_large:
            return None
        group, version = info.segments[1:3]
        if (group, version) in _OWN_VERSIONS:
            return None
        asked: ApiRequest | CheckPath
        if place is None:
            asked = CheckPath(unquote(path), request.method.lower())
        else:
            verb = place.verb("GET" if request.method == "HEAD" else request.method)
            verb = "watch" if verb == "list" and is_true(info.query, "watch") else verb
            if verb == "watch" and request.upgrade:
                return None
            names = place.resource, place.namespace, place.name, place.subresource
            asked = ApiRequest(verb, group, version, *names, dict(info.query))
        identity = {"token": info.token, "impersonation": info.impersonation}
        asked = evolve(asked, origin=self._origin(exchange), **identity)
        headers = forwarded_headers(exchange, path)
        return ExtensionRequest(
            group,
            version,
            asked,
            request.method,
            request.target,
            headers,
            request.body,
            request.upgrade,
        )

    async def _read(self, read: CachedRead) -> ApiResponse:
        """Request a cached object; an apiserver on the same host answers without a wait."""
        answers: list[ApiResponse | Exception] = []
        waiting: Waiter[None] | None = None

        def take(answer: ApiResponse | Exception) -> None:
            """Store the answer, and wake the waiting task."""
            answers.append(answer)
            if waiting is not None:
                waiting.wake(None)

        number = self.request_later(self.config.apiserver, read, take)
        if not answers:
            waiting = waiter()
            try:
                await waiting.wait_for(self.config.request_seconds, None)
            finally:
                self.withdraw(number)
        if not answers:
            raise Timeout("request did not complete within the allotted timeout")
        answer = answers[0]
        if isinstance(answer, Exception):
            raise answer
        return answer

    async def _on_resource(
        self, exchange: Exchange, target: ResourcePath, resource: Resource | None, info: RequestInfo
    ) -> Response | None:
        request, query = exchange.request, dict(info.query)
        verb = _verb_of(target, request)
        wall_ns = self.host.clock.wall_ns
        connecting = connect_options(target, request)
        form = form_of(
            info.accept if connecting is None else "",  # the other end chooses its media type
            tables=has_table(target, resource),
            many=not target.name,
            protobuf=resource is None or resource.structure is None,
        )
        wanted = AnswerOptions(resource, form, query, wall_ns(), status_form(info.accept))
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
            return await self._watch(exchange, watch, wanted)
        # An apply gets no default manager: it must name one, or is refused.
        media_type = media_type_of(request)
        if verb in _WRITES and media_type != _APPLY and not query.get("fieldManager"):
            query["fieldManager"] = _manager_of(request)
        whole = verb in _CHECKED and not target.subresource
        repeated: list[tuple[int, str]] = []
        body = (
            _body(request, resource, repeated, self.config.minor, whole=whole)
            if connecting is None
            else encode_value(connecting)
        )
        _check(target, verb, query, body)
        warnings = _repeated_keys(repeated, query, request, self.config.minor)
        if verb in _CHECKED and resource is not None and connecting is None:
            ambiguous = ambiguous_body(request, resource)
            if ambiguous is not None:
                warnings = _resolved(ambiguous, resource, query)
                body = encode_value(ambiguous.value)
        asked = ApiRequest(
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
        if target.subresource not in _LASTING:
            seconds = _seconds_of(query, seconds)
        answer = await self._request_apiserver(asked, seconds)
        if verb in _WRITES and _BEHAVIOUR in answer.body:
            warnings += [text for _, text in annotation_problems(decode(answer.body))]
        if warnings or answer.warnings:
            sent = answer.warnings if self.config.minor >= FIRST_WITH_WARNINGS else ()
            answer = evolve(answer, warnings=(*warnings, *sent))
        # The apiserver splits a long list to bound its messages, but this client asked for no
        # pages.
        if verb == "list" and answer.continue_token and int(query.get("limit") or 0) <= 0:
            answer = await self._whole_list(asked, answer)
        if target.subresource in CONNECTIONS and target.resource == "pods" and answer.code == _OK:
            return await self._containers.serve(exchange, target.subresource, decode(answer.body))
        if target.subresource == "proxy" and connecting is not None and answer.code == _OK:
            located = decode(answer.body)
            if target.resource == "nodes":
                path = path_behind(request.target)
                return await self._kubelets.serve(exchange, located["node"], path)
            return await self._containers.proxied(exchange, located)
        return await self._response(target, answer, wanted)

    async def _response(
        self, target: ResourcePath, answer: ApiResponse, wanted: AnswerOptions
    ) -> Response:
        """Convert an apiserver's response to an HTTP response."""
        if answer.body == _UNKNOWN and target.group not in BUILT_IN:
            return not_found()  # as upstream answers where no handler is
        if wanted.resource is None and answer.code == _OK:  # its definition has come meanwhile
            resource = await self._custom.find(target.group, target.version, target.resource)
            wanted = attrs.evolve(wanted, resource=resource)
        return response_of(answer, wanted)

    async def _watch(
        self, exchange: Exchange, watch: ApiWatch, wanted: AnswerOptions
    ) -> Response | None:
        """Serve a watch request, from a shared watch where possible."""
        wall_ns, request = self.host.clock.wall_ns, exchange.request
        alone = wanted.form is not PLAIN or wanted.resource is None or request.upgrade
        if alone or not request.chunks:
            async with self.open_stream(self.config.apiserver, watch) as events:
                return await serve_watch(exchange, events, wanted, wall_ns)
        with self._shared.join(watch) as shared:
            if shared is not None and not await shared.accepted():
                shared = None
            watch = watch if shared is None else evolve(watch, shared=True)
            async with self.open_stream(self.config.apiserver, watch) as events:
                return await serve_watch(exchange, events, wanted, wall_ns, shared)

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

    async def _request_apiserver(self, asked: ApiRequest, seconds: float) -> ApiResponse:
        return await self.request(self.config.apiserver, asked, timeout=seconds)

    async def _whole_list(self, asked: ApiRequest, first: ApiResponse) -> ApiResponse:
        """Request the remaining pages of a list, and return it as a whole.

        Clients that set no ``limit`` do not expect pages.
        """
        items, page = list(first.items), first
        selectors = {name: text for name, text in asked.query.items() if name.endswith("Selector")}
        while page.continue_token:
            query = {**selectors, "continue": page.continue_token}
            page = await self._request_apiserver(
                evolve(asked, query=query), self.config.request_seconds
            )
            if page.code != _OK:
                return page
            items.extend(page.items)
        return ApiResponse(_OK, revision=first.revision, items=tuple(items))


def _refused(answer: ApiResponse, accept: str) -> Response:
    """Return the apiserver's own answer to a request for an extension server."""
    if answer.code == ServiceUnavailable.code:
        return Response(answer.code, f"{decode(answer.body)['message']}\n".encode(), TEXT)
    return response_of(answer, AnswerOptions(None, PLAIN, {}, 0, status_form(accept)))


def _verb_of(target: ResourcePath, request: Request) -> str:
    """Return the API verb of a request, or raise `UnknownMethod`."""
    if request.method == "PATCH" and not target.name:
        raise UnknownMethod()
    return target.verb(request.method)


def _check(target: ResourcePath, verb: str, query: Mapping[str, str], body: bytes) -> None:
    """Refuse requests that upstream rejects early.

    These are reads with the removed parameter ``export``, and Evictions or Bindings whose name
    differs from that in the path.

    Source: ``pkg/registry/core/pod/storage`` of Kubernetes, and its ``endpoints/handlers/get.go``.
    """
    if (
        verb == "get"
        and "export" in query
        and is_true(query, "export")
        and target.subresource not in _LASTING
    ):
        raise BadRequest("the export parameter, deprecated since v1.14, is no longer supported")
    if verb == "create" and target.subresource in _NAMED:
        sent = decode_request(body) if body else {}
        if not isinstance(sent.get("metadata"), dict) or name_of(sent) != target.name:
            kind = _NAMED[target.subresource]
            raise BadRequest(f"name in URL does not match name in {kind} object")


def _seconds_of(query: Mapping[str, str], most: float) -> float:
    """Return the timeout of a request: that of its query if it is shorter than ``most``.

    Source: ``staging/src/k8s.io/apiserver/pkg/endpoints/filters/request_deadline.go``.

    Raises:
        BadRequest: the parameter is not a duration.
    """
    if not (text := query.get("timeout")):
        return most
    try:
        wanted = parse_duration(text) / 1e9
    except MalformedDuration as problem:
        reason = "invalid timeout specified in the request URL"
        raise BadRequest(f"{reason} - {problem}") from problem
    return wanted if 0 < wanted < most else most


def _repeated_keys(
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
        repeated, minor: see `body_of`.
        whole: whether the body must be a complete object of the resource's kind.
    """
    is_known = whole and resource is not None and resource.structure is None
    try:
        return body_of(
            request, resource.kind if is_known and resource is not None else "", repeated, minor
        )
    except ApiError:
        if resource is not None or request.too_large:
            raise
        return b""  # the answer is that there is no such resource


def _resolved(ambiguous: Ambiguous, resource: Resource, query: dict[str, str]) -> list[str]:
    """Return warnings for duplicate fields in a body.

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
    query["fieldValidation"] = "Ignore"  # unknown fields are among these warnings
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
