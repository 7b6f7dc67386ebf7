"""The aggregator: forwards requests to the extension API servers that APIServices register.

An extension server is a program of a user, behind a Service, that serves one version of an API
group. The apiserver authenticates and authorizes a client as for its own resources, and sends the
user's identity in headers of the forwarded request. Groups that the apiserver serves itself are
never forwarded. Requests over HTTP and their answers are passed on unread; only those of
kactors' own clients, which send messages, are translated.

Source: ``staging/src/k8s.io/kube-aggregator/pkg/apiserver/handler_proxy.go`` of Kubernetes, and
``pkg/controllers/status/remote/remote_available_controller.go``.
"""

from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import AsyncExitStack, aclosing, asynccontextmanager
from hashlib import blake2b
from string import punctuation
from typing import Any, Final, NamedTuple
from urllib.parse import quote, urlencode

import orjson

from kactors.api.codec import decode_patch, encode_value
from kactors.api.errors import ApiError, BadRequest, InternalError, ServiceUnavailable, from_status
from kactors.api.meta import name_of
from kactors.api.objects import Object, field
from kactors.api.requests import ApiRequest, ApiResponse, ApiWatch, WatchBatch, WatchEvent
from kactors.api.schema import conform
from kactors.apiserver.authentication.user import LOOPBACK, User
from kactors.apiserver.backend import Backend
from kactors.apiserver.cache.watchers import EVERYTHING
from kactors.apiserver.errors import UnknownPath
from kactors.apiserver.handlers.watch import Sink, failure
from kactors.apiserver.messages import ExtensionDocument, ExtensionRequest
from kactors.apiserver.openapi_conversion import v2_to_v3
from kactors.errors import KactorsError
from kactors.runtime import Event, fail_after, move_on_after, open_nursery, sleep
lazy from kactors.apiserver.webhook_client import service_client
lazy from kactors.transport.http.client import Answer, HttpClient
lazy from kactors.transport.http.messages import Header, Response

_REGISTRATION: Final = "apiregistration.k8s.io"
_METHODS: Final = {
    "get": "GET", "list": "GET", "create": "POST", "update": "PUT", "patch": "PATCH",
    "delete": "DELETE", "deletecollection": "DELETE",
}  # fmt: skip
_JSON: Final = "application/json"
_EVENTS: Final = ("ADDED", "MODIFIED", "DELETED", "BOOKMARK")
_ANSWER_SECONDS: Final = 60.0
_CHECK_SECONDS: Final = 5.0
#: When the attempts of a check begin. Upstream starts all at once, but the first usually suffices.
_ATTEMPT_DELAYS: Final = (0.0, 0.1, 0.1, 0.1, 0.1)
#: Between two checks of servers that do not answer, and of those that do.
_PAUSES: Final = (2.0, 30.0)
#: The user who reads the documents of aggregated servers.
_AGGREGATOR: Final = User("system:aggregator")
#: The headers of a document that its reader has to know.
_DOCUMENT: Final = (b"etag", b"vary", b"cache-control", b"expires", b"location")
#: The beginnings of the headers in which a client claims an identity.
_CLAIMED: Final = (b"authorization", b"impersonate-", b"x-remote-")
#: The errors that a call to an aggregated server may raise.
_TROUBLE: Final = (KactorsError, OSError, ValueError)


class Spec(NamedTuple):
    """The OpenAPI v2 document of an extension server.

    Attributes:
        group_version: such as ``metrics.example.com/v1``.
        etag: the server's name for the version of the document; empty if it has none.
        hash: ours.
        body: the document in JSON.
        converted: the same as OpenAPI v3.
    """

    group_version: str
    etag: str
    hash: str
    body: bytes
    converted: bytes


class Aggregator:
    """Forwards requests to extension servers, and monitors their availability.

    Args:
        backend: provides the APIServices, and connects to servers behind Services.
        on_change: called after each check of the servers.
        certificate: the files of the client certificate, and of its key, with which the apiserver
            proves to extension servers that it is the sender.

    Attributes:
        kinds: the ``APIResourceList`` of each server that answers, by the name of its APIService.
        documents: the paths of each server's OpenAPI v3 documents, by the name of its APIService.
        specs: the OpenAPI v2 documents, likewise.
    """

    def __init__(
        self,
        backend: Backend,
        on_change: Callable[[], None],
        certificate: tuple[str, str] | None = None,
    ) -> None:
        self.kinds: dict[str, Object] = {}
        self.documents: dict[str, dict[str, str]] = {}
        self.specs: dict[str, Spec] = {}
        self._backend = backend
        self._certificate = certificate
        self._on_change = on_change
        self._news = Event()

    def changed(self) -> None:
        """Signal that the APIServices have changed."""
        self._news.set()

    def serves(self, group: str, version: str) -> bool:
        """Return whether an extension server is registered for a group's version."""
        return self._registered(group, version) is not None

    @asynccontextmanager
    async def forward(self, user: User, request: ExtensionRequest) -> "AsyncIterator[Answer]":
        """Pass on an HTTP request in a user's name; return the answer when its head has come.

        Raises:
            BadRequest: the client requests another protocol.
            ServiceUnavailable: the extension server does not answer, or not to the end.
        """
        service = self._serving(request.group, request.version)
        if service is None:
            raise ServiceUnavailable("service unavailable")
        if request.upgrade:
            raise BadRequest("kactors passes no upgrades on to extension servers: use plain HTTP")
        headers = [header for header in request.headers if not header[0].startswith(_CLAIMED)]
        async with self._client_for(service) as client, AsyncExitStack() as stack:
            opened = client.open(
                request.method, request.target, headers=headers + _identity(user), body=request.body
            )
            with fail_after(_ANSWER_SECONDS):
                answer = await stack.enter_async_context(opened)
            yield answer

    async def answer(self, user: User, request: ApiRequest) -> ApiResponse | None:
        """Forward a request; return the response, or None if no extension server serves it.

        Raises:
            ServiceUnavailable: the extension server does not answer.
        """
        service = self._serving(request.group, request.version)
        method = _METHODS.get(request.verb)
        if service is None or method is None:
            return None
        body = orjson.dumps(decode_patch(request.body)) if request.body else b""
        kind = request.content_type if request.verb == "patch" else _JSON
        headers = [*_json_headers(user), (b"content-type", kind.encode())]
        reply = await self._send_request(service, method, _target(request), headers, body)
        return ApiResponse(reply.status, encode_value(_object_in(reply)))

    async def watch(self, user: User, request: ApiWatch, out: Sink) -> bool:
        """Forward a watch and its events; return False if no extension server serves it.

        Raises:
            ServiceUnavailable: the server does not answer.
            StreamBrokenError: the client has disconnected.
        """
        service = self._serving(request.group, request.version)
        if service is None:
            return False
        async with (
            self._client_for(service) as client,
            client.open("GET", _target(request), headers=_json_headers(user)) as answer,
        ):
            try:
                await _pass_events(answer, request, out)
            except ApiError as problem:  # the server has answered, and so is not unavailable
                await out.send(failure(problem))
        return True

    async def look_after(self) -> None:
        """Poll the extension servers for their resources until cancelled."""
        while True:
            services = self._remote()
            kinds: dict[str, Object] = {}
            documents: dict[str, dict[str, str]] = {}
            problems: dict[str, str] = {}
            for service in services:
                name = name_of(service)
                try:
                    kinds[name], problems[name] = await self._check(service), ""
                    documents[name] = await self._documents_of(service)
                except ApiError as problem:
                    problems[name] = str(problem)
            self.kinds, self._backend.extension_problems = kinds, problems
            self.documents = documents
            self.specs = {name: spec for name, spec in self.specs.items() if name in documents}
            if services:
                self._on_change()
                with move_on_after(_PAUSES[len(kinds) == len(services)]):
                    await self._news.wait()
            else:
                await self._news.wait()
            self._news = Event()

    async def _check(self, service: Object) -> Object:
        """Try `_kinds_of` several times, so that one dead pod does not fail the whole Service."""
        answers: list[Object] = []
        problems: list[ApiError] = []

        async def attempt(delay: float) -> None:
            await sleep(delay)
            try:
                answers.append(await self._kinds_of(service))
            except ApiError as problem:
                problems.append(problem)
            else:
                nursery.cancel_scope.cancel("the server has answered")

        async with open_nursery() as nursery:
            for delay in _ATTEMPT_DELAYS:
                nursery.start_soon(attempt, delay)
        if not answers:
            raise problems[-1]
        return answers[0]

    async def _kinds_of(self, service: Object) -> Object:
        """Return the ``APIResourceList`` of a server, or raise `ServiceUnavailable`."""
        path = f"/apis/{service['spec']['group']}/{service['spec']['version']}"
        try:
            reply = await self._send_request(
                service, "GET", path, _json_headers(LOOPBACK), b"", _CHECK_SECONDS
            )
            kinds = _object_in(reply)
            if reply.status != 200 or not isinstance(kinds.get("resources"), list):
                raise ServiceUnavailable(f"bad status {reply.status}")
        except ApiError as problem:
            text = f"failing or missing response from {path}: {problem}"
            raise ServiceUnavailable(text) from problem
        return kinds

    async def _documents_of(self, service: Object) -> dict[str, str]:
        """Return the paths of a server's OpenAPI v3 documents; empty if it has none.

        A server that has only an OpenAPI v2 document gets one that is converted from it.

        Source: ``pkg/controllers/openapiv3/aggregator`` of k8s.io/kube-aggregator.
        """
        name = name_of(service)
        try:
            spec = await self._spec_of(service, self.specs.pop(name, None))
            reply = await self._send_request(
                service, "GET", "/openapi/v3", _json_headers(_AGGREGATOR), b"", _CHECK_SECONDS
            )
            paths = _object_in(reply).get("paths") if reply.status == 200 else None
        except ApiError:
            return {}
        if spec is not None:
            self.specs[name] = spec
            if reply.status == 404:
                path = f"apis/{service['spec']['group']}/{service['spec']['version']}"
                return {path: f"/openapi/v3/{path}?hash={spec.hash}"}
        if not isinstance(paths, dict):
            return {}
        urls = {
            path: field(entry, "serverRelativeURL", default="") for path, entry in paths.items()
        }
        return {path: url for path, url in urls.items() if url and isinstance(url, str)}

    async def _spec_of(self, service: Object, before: Spec | None) -> Spec | None:
        """Return the OpenAPI v2 document of a server; None if it has none that can be read.

        Args:
            service: the APIService.
            before: the previous spec.
        """
        headers = _json_headers(_AGGREGATOR)
        if before is not None and before.etag:
            headers.append((b"if-none-match", before.etag.encode("latin-1")))
        reply = await self._send_request(
            service, "GET", "/openapi/v2", headers, b"", _CHECK_SECONDS
        )
        if reply.status != 200:
            return before if reply.status == 304 else None
        try:
            converted = orjson.dumps(v2_to_v3(_object_in(reply)))
        except AttributeError, TypeError, ValueError:  # it has another structure
            return None
        return Spec(
            group_version=f"{service['spec']['group']}/{service['spec']['version']}",
            etag=dict(reply.headers).get(b"etag", b"").decode("latin-1"),
            hash=blake2b(reply.body, digest_size=16).hexdigest(),
            body=reply.body,
            converted=converted,
        )

    async def document(self, asked: ExtensionDocument) -> ApiResponse:
        """Return an OpenAPI v3 document of an extension server.

        Raises:
            UnknownPath: no server has such a document.
            ServiceUnavailable: the server does not answer.
        """
        for service in self._remote():
            if asked.path in self.documents.get(name_of(service), {}):
                break
        else:
            raise UnknownPath()
        spec = self.specs.get(name_of(service))
        if spec is not None and self.documents[name_of(service)][asked.path].endswith(spec.hash):
            tag = f'"{spec.hash}"'
            is_known = dict(asked.headers).get("if-none-match") == tag
            status, body = (304, b"") if is_known else (200, spec.converted)
            described = (("content-type", _JSON), ("etag", tag), ("vary", "Accept"))
            return ApiResponse(status, body, headers=described)
        target = f"/openapi/v3/{quote(asked.path)}" + (f"?{asked.query}" if asked.query else "")
        headers = [(name.encode(), text.encode()) for name, text in asked.headers]
        reply = await self._send_request(
            service, "GET", target, headers + _identity(_AGGREGATOR), b""
        )
        reply_headers = [("content-type", reply.content_type)]
        reply_headers += [
            (name.decode(), text.decode("latin-1"))
            for name, text in reply.headers
            if name in _DOCUMENT
        ]
        return ApiResponse(reply.status, reply.body, headers=tuple(reply_headers))

    def _remote(self) -> list[Object]:
        """Return the APIServices that refer to extension servers."""
        entries = self._backend.caches.of(_REGISTRATION, "apiservices").select(EVERYTHING)
        return [entry.object for entry in entries if self._is_remote(entry.object)]

    def _registered(self, group: str, version: str) -> Object | None:
        """Return the APIService of a group's version, or None if no extension server serves it."""
        entry = self._backend.caches.of(_REGISTRATION, "apiservices").get("", f"{version}.{group}")
        return entry.object if entry is not None and self._is_remote(entry.object) else None

    def _serving(self, group: str, version: str) -> Object | None:
        """As `_registered`, but raise `ServiceUnavailable` if the server has failed its check."""
        service = self._registered(group, version)
        if service is not None and self._backend.extension_problems.get(name_of(service)):
            raise ServiceUnavailable("service unavailable")
        return service

    def _is_remote(self, service: Object) -> bool:
        """Return whether an APIService refers to an extension server."""
        spec, registry = service["spec"], self._backend.registry
        return bool(spec.get("service")) and not registry.has_version(
            spec["group"], spec["version"]
        )

    async def _send_request(
        self,
        service: Object,
        method: str,
        target: str,
        headers: "Sequence[Header]",
        body: bytes,
        seconds: float = _ANSWER_SECONDS,
    ) -> "Response":
        async with self._client_for(service) as client:
            return await client.request(method, target, headers=headers, body=body, timeout=seconds)

    @asynccontextmanager
    async def _client_for(self, service: Object) -> "AsyncIterator[HttpClient]":
        """Return a client for a server; failures of its connection become `ServiceUnavailable`."""
        spec = service["spec"]
        verify = not spec.get("insecureSkipTLSVerify")
        try:
            client = await service_client(
                spec, self._backend.resolve_service, verify=verify, certificate=self._certificate
            )
            async with aclosing(client):
                yield client
        except _TROUBLE as problem:
            raise ServiceUnavailable(f"error trying to reach service: {problem}") from problem


def _identity(user: User) -> "list[Header]":
    """Return the headers that identify a user to an extension server.

    Source: ``staging/src/k8s.io/client-go/transport/round_trippers.go``,
    `SetAuthProxyHeaders`.
    """
    named = [("x-remote-user", user.name), *(("x-remote-group", group) for group in user.groups)]
    if user.uid:
        named.append(("x-remote-uid", user.uid))
    named += [(f"x-remote-extra-{quote(key.lower(), safe='')}", value) for key, value in user.extra]
    return [(name.encode(), quote(text, safe=f" {punctuation}").encode()) for name, text in named]


def _json_headers(user: User) -> "list[Header]":
    """Return the headers of a request whose answer the apiserver reads."""
    return [*_identity(user), (b"accept", _JSON.encode())]


def _target(request: ApiRequest | ApiWatch) -> str:
    """Return the path and the query for forwarding a request over HTTP."""
    parts = ["apis", request.group, request.version]
    parts += ["namespaces", request.namespace] if request.namespace else []
    parts.append(request.resource)
    query = dict(request.query)
    if isinstance(request, ApiWatch):
        query["watch"] = "true"
    else:
        parts += [segment for segment in (request.name, request.subresource) if segment]
    path = "/" + "/".join(quote(part, safe="*") for part in parts)
    return f"{path}?{urlencode(query)}" if query else path


def _object_in(answer: "Response") -> Object:
    """Return the object in a response; other text is wrapped in a ``Status``.

    Raises:
        ServiceUnavailable: a successful response contains no object.
    """
    try:
        decoded: Any = orjson.loads(answer.body)
    except orjson.JSONDecodeError:
        decoded = None
    if isinstance(decoded, dict):
        return decoded
    if answer.status < 400:
        raise ServiceUnavailable("error trying to reach service: the answer is no object in JSON")
    text = answer.body[:1000].decode("utf-8", "replace").strip()
    status = {"kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Failure"}
    return {**status, "message": text, "reason": "", "code": answer.status}


def _error_in(status: Object, code: int) -> ApiError:
    """Return the error for a ``Status``, whose fields may have any type."""
    try:
        conformed = conform("meta.v1.Status", status).obj
    except ApiError:
        conformed = {"message": orjson.dumps(status).decode()}
    return from_status({"code": code, **conformed})


async def _pass_events(answer: "Answer", request: ApiWatch, out: Sink) -> None:
    """Send the events of a server's watch; raise the `ApiError` that refuses or ends it."""
    if answer.status != 200:
        refusal = _object_in(Response(answer.status, await answer.read_all()))
        raise _error_in(refusal, answer.status)
    if request.confirm:
        await out.send(WatchBatch(()))
    rest = b""
    while piece := await answer.read():
        *lines, rest = (rest + piece).split(b"\n")
        for line in filter(bytes.strip, lines):
            await out.send(WatchBatch((_parse_watch_event(line),)))
    if rest.strip():
        await out.send(WatchBatch((_parse_watch_event(rest),)))


def _parse_watch_event(line: bytes) -> WatchEvent:
    """Return an event of a watch; raise the `ApiError` that it reports, or that it is none."""
    event = orjson.loads(line)
    kind, obj = field(event, "type"), field(event, "object")
    if kind == "ERROR" and isinstance(obj, dict):
        raise _error_in(obj, InternalError.code)
    if kind not in _EVENTS or not isinstance(field(obj, "metadata"), dict):
        raise InternalError(f"unable to decode an event from the watch stream: {line[:200]!r}")
    version = str(obj["metadata"].get("resourceVersion"))
    return WatchEvent(kind, encode_value(obj), int(version) if version.isdecimal() else 0)
