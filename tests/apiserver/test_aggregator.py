"""Kinds of extension servers: found, read, written and watched through the apiserver."""

import base64
import json
import ssl
from typing import Any, ClassVar

import pytest
import trustme

from kactors.actors import Actor, Address
from kactors.api.errors import ApiError
from kactors.api.objects import Object
from kactors.api.requests import ApiWatch
from kactors.apiserver.aggregator import _identity, _parse_watch_event
from kactors.apiserver.audit.auditor import AuditConfig
from kactors.apiserver.audit.policy import read_policy
from kactors.apiserver.authentication.user import User
from kactors.apiserver.http.config import HttpFrontConfig
from kactors.apiserver.http.front import HttpFront
from kactors.runtime import current_host, current_time, sleep
from kactors.transport.http.client import HttpClient
from kactors.transport.http.messages import Request, Response
from kactors.transport.http.server import Exchange, HttpConnection, HttpLimits, Send
from kactors.transport.link import LinkRule
from kactors.transport.streams import StreamBroken, listen, network_of
from tests.apiserver.cluster import AUTHORITY, Cluster
from tests.apiserver.http.fronts import Http

HOST = "tea.default.svc"
CA = trustme.CA(key_type=trustme.KeyType.RSA)
SERVER = CA.issue_cert(HOST, key_type=trustme.KeyType.RSA)
GROUP = "tea.example.com/v1"
KINDS = {
    "kind": "APIResourceList",
    "apiVersion": "v1",
    "groupVersion": GROUP,
    "resources": [
        {"name": "leaves", "singularName": "leaf", "namespaced": True, "kind": "Leaf",
         "verbs": ["get", "list", "create", "watch"], "shortNames": ["lf"]},
        {"name": "leaves/status", "singularName": "", "namespaced": True, "kind": "Leaf",
         "verbs": ["get"]},
    ],
}  # fmt: skip
SERVICE: Object = {
    "apiVersion": "apiregistration.k8s.io/v1",
    "kind": "APIService",
    "metadata": {"name": "v1.tea.example.com"},
    "spec": {
        "group": "tea.example.com",
        "version": "v1",
        "groupPriorityMinimum": 1000,
        "versionPriority": 15,
        "service": {"namespace": "default", "name": "tea"},
        "caBundle": base64.b64encode(CA.cert_pem.bytes()).decode(),
    },
}


SWAGGER: Object = {
    "swagger": "2.0",
    "info": {"title": "Tea", "version": "v1"},
    "paths": {
        f"/apis/{GROUP}/namespaces/{{namespace}}/leaves": {
            "post": {
                "consumes": ["application/json"],
                "produces": ["application/json"],
                "parameters": [
                    {"name": "body", "in": "body", "schema": {"$ref": "#/definitions/Leaf"}},
                    {"name": "dryRun", "in": "query", "type": "string", "uniqueItems": True},
                ],
                "responses": {"200": {"description": "OK",
                                      "schema": {"$ref": "#/definitions/Leaf"}}},
                "x-kubernetes-action": "post",
            },
        }
    },
    "definitions": {
        "Leaf": {
            "type": "object",
            "properties": {"next": {"$ref": "#/definitions/Leaf", "description": "Below."}},
        }
    },
}  # fmt: skip


def leaf(name: str) -> Object:
    """Return an object of the server's kind."""
    metadata = {"name": name, "namespace": "default", "resourceVersion": "7"}
    return {"apiVersion": GROUP, "kind": "Leaf", "metadata": metadata}


class Tea(Actor):
    """An extension server; remembers the requests."""

    seen: ClassVar[list[Request]] = []
    swagger: ClassVar[Any] = None

    async def on_start(self) -> None:
        """Listen."""
        context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
        SERVER.configure_cert(context)
        self.listener = await listen(443, tls=context)
        self.start_soon(self._accept, name="accept")

    async def _accept(self) -> None:
        while True:
            stream = await self.listener.accept()
            self.start_soon(HttpConnection(stream, self.handle, HttpLimits(), lambda: 0).run)

    def _document(self, request: Request, path: str) -> Response:
        if path != "/openapi/v2":
            return Response(404)
        if request.header(b"if-none-match") == '"old"':
            return Response(304, headers=((b"etag", b'"old"'),))
        body = json.dumps(self.swagger).encode()
        return Response(200, body, "application/json", ((b"etag", b'"old"'),))

    async def handle(self, exchange: Exchange) -> Response | None:
        """Answer one request."""
        request = exchange.request
        self.seen.append(request)
        path, _, query = request.target.partition("?")
        found: Any = leaf(path.rpartition("/")[2])
        if path == f"/apis/{GROUP}":
            found = KINDS
        elif path.startswith("/openapi/") and self.swagger:
            return self._document(request, path)
        elif path == "/openapi/v3":
            where = {"serverRelativeURL": f"/openapi/v3/apis/{GROUP}?hash=7"}
            found = {"paths": {f"apis/{GROUP}": where}}
        elif path == f"/openapi/v3/apis/{GROUP}":
            return Response(200, b"\x0a\x053.0.0", "application/x+protobuf", ((b"etag", b'"7"'),))
        elif "watch=true" in query:

            async def produce(send: Send) -> None:
                await send(json.dumps({"type": "ADDED", "object": leaf("a")}).encode() + b"\n")

            await exchange.respond(200, (), produce)
            return None
        elif path.endswith("/leaves"):
            items = [leaf("a"), leaf("b")]
            found = {"apiVersion": GROUP, "kind": "LeafList", "metadata": {}, "items": items}
            if request.method == "POST":
                found = json.loads(request.body)
        elif path.endswith("/lost"):
            return Response(404, b"no such leaf\n", "text/plain")
        return Response(200, json.dumps(found).encode(), "application/json")


class OldTea(Tea):
    """An extension server that has only an OpenAPI v2 document."""

    swagger: ClassVar[Any] = SWAGGER


class OddTea(Tea):
    """An extension server whose document has another structure."""

    swagger: ClassVar[Any] = {"paths": ["/apis"], "definitions": 7}


def play(story: Any, server: type[Tea] = Tea, **knobs: Any) -> None:
    """Run ``story(http, api)`` beside a replica and an extension server."""
    with Cluster(**knobs) as made:
        config = HttpFrontConfig(apiserver=Address("a1", "apiserver"), authority=AUTHORITY)
        made.world.hosts["a1"].deploy(lambda: HttpFront(config), "http")
        made.world.add_host(HOST).deploy(server, "tea")
        Tea.seen.clear()

        async def main(api: Any) -> None:
            await api.create(SERVICE)
            await sleep(5)
            await story(Http(HttpClient(network_of(current_host()), "a1", config.port)), api)

        made.run(main)


def test_its_kinds_are_discovered() -> None:
    whole = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList"

    async def story(http: Http, api: Any) -> None:
        assert await http.ask("GET", f"/apis/{GROUP}") == (200, KINDS)
        _, group = await http.ask("GET", "/apis/tea.example.com")
        assert group["preferredVersion"] == {"groupVersion": GROUP, "version": "v1"}
        _, groups = await http.ask("GET", "/apis")
        assert groups["groups"][-1]["name"] == "tea.example.com"
        _, found = await http.ask("GET", "/apis", accept=whole)
        (version,) = found["items"][-1]["versions"]
        (resource,) = version["resources"]
        assert resource["responseKind"] == {"group": "tea.example.com", "version": "v1",
                                            "kind": "Leaf"}  # fmt: skip
        assert resource["shortNames"] == ["lf"]
        assert resource["subresources"][0]["subresource"] == "status"
        service = await api.get("apiservices", "", "v1.tea.example.com")
        (condition,) = service["status"]["conditions"]
        assert (condition["type"], condition["status"]) == ("Available", "True")

    play(story)


@pytest.mark.slow
def test_its_openapi_documents_are_found() -> None:
    """Beside the apiserver's own, in the form that the client accepts."""

    async def story(http: Http, _api: Any) -> None:
        _, index = await http.ask("GET", "/openapi/v3")
        assert "api/v1" in index["paths"]
        url = index["paths"][f"apis/{GROUP}"]["serverRelativeURL"]
        found = await http.send("GET", url, accept="application/x+protobuf")
        assert (found.status, found.content_type) == (200, "application/x+protobuf"), found.body
        assert found.body == b"\x0a\x053.0.0"
        assert dict(found.headers)[b"etag"] == b'"7"'
        assert Tea.seen[-1].target == url
        assert Tea.seen[-1].header(b"accept") == "application/x+protobuf"
        assert (await http.send("GET", "/openapi/v3/apis/none.example.com/v1")).status == 404

    play(story)


def test_an_old_openapi_document_is_converted() -> None:
    """For clients that read the third version; once, as long as it does not change."""

    async def story(http: Http, _api: Any) -> None:
        for _ in range(2):
            _, index = await http.ask("GET", "/openapi/v3")
            url = index["paths"][f"apis/{GROUP}"]["serverRelativeURL"]
            answer = await http.send("GET", url)
            assert answer.status == 200
            await sleep(40)
        tag = dict(answer.headers)[b"etag"].decode()
        assert (await http.send("GET", url, if_none_match=tag)).status == 304
        document = json.loads(answer.body)
        (path,) = document["paths"].values()
        assert path["post"]["x-kubernetes-action"] == "post"
        reference = {"schema": {"$ref": "#/components/schemas/Leaf"}}
        assert path["post"]["requestBody"] == {"content": {"application/json": reference}}
        assert path["post"]["responses"]["200"]["content"] == {"application/json": reference}
        (parameter,) = path["post"]["parameters"]
        assert parameter["schema"] == {"type": "string", "uniqueItems": True}
        below = document["components"]["schemas"]["Leaf"]["properties"]["next"]
        assert below == {"description": "Below.", "allOf": [reference["schema"]]}
        _, whole = await http.ask("GET", "/openapi/v2")
        assert whole["paths"].items() >= SWAGGER["paths"].items()
        assert whole["definitions"]["Leaf"] == SWAGGER["definitions"]["Leaf"]
        assert "/api/v1/namespaces" in whole["paths"]
        old = "application/com.github.proto-openapi.spec.v2.v1.0+protobuf"
        written = await http.send("GET", "/openapi/v2", accept=old)
        assert b"#/definitions/Leaf" in written.body
        protobuf = "application/com.github.proto-openapi.spec.v3.v1.0+protobuf"
        answer = await http.send("GET", url, accept=protobuf)
        assert (answer.content_type, answer.body[:7]) == (protobuf, b"\x0a\x053.0.0")

    play(story, OldTea)


@pytest.mark.slow
def test_an_openapi_document_of_another_structure_is_left_out() -> None:
    """The server is available all the same."""

    async def story(http: Http, _api: Any) -> None:
        _, index = await http.ask("GET", "/openapi/v3")
        assert f"apis/{GROUP}" not in index["paths"]
        _, whole = await http.ask("GET", "/openapi/v2")
        assert "/api/v1/namespaces" in whole["paths"]
        assert await http.ask("GET", f"/apis/{GROUP}") == (200, KINDS)

    play(story, OddTea)


def test_requests_are_passed_on_with_their_user() -> None:
    """Reads, writes and watches; refusals of the server come back as they are."""
    leaves = f"/apis/{GROUP}/namespaces/default/leaves"

    async def story(http: Http, _api: Any) -> None:
        assert await http.ask("GET", f"{leaves}/a") == (200, leaf("a"))
        _, found = await http.ask("GET", f"{leaves}?labelSelector=a%3Db")
        assert [obj["metadata"]["name"] for obj in found["items"]] == ["a", "b"]
        assert "labelSelector=a%3Db" in Tea.seen[-1].target
        assert await http.ask("POST", leaves, leaf("c")) == (200, leaf("c"))
        assert Tea.seen[-1].header(b"x-remote-user") == "kubernetes-admin"
        lost = await http.send("GET", f"{leaves}/lost")
        assert (lost.status, lost.content_type, lost.body) == (404, "text/plain", b"no such leaf\n")
        watched = await http.send("GET", f"{leaves}?watch=true")
        assert json.loads(watched.body) == {"type": "ADDED", "object": leaf("a")}

    play(story)


@pytest.mark.slow
def test_rights_are_checked_first() -> None:
    """The server does not see what its client may not do."""

    async def story(http: Http, _api: Any) -> None:
        count = len(Tea.seen)
        code, _ = await http.acting_as(User("mallory")).ask("GET", f"/apis/{GROUP}/leaves")
        assert code == 403
        assert len(Tea.seen) == count

    play(story)


@pytest.mark.slow
def test_a_server_that_is_away_is_unavailable() -> None:
    """Its APIService says so, and requests end at once; other unknown groups are not found."""
    away = {**SERVICE, "metadata": {"name": "v2.tea.example.com"},
            "spec": {**SERVICE["spec"], "version": "v2",
                     "service": {"namespace": "default", "name": "coffee"}}}  # fmt: skip

    async def story(http: Http, api: Any) -> None:
        await api.create(away)
        await sleep(8)
        service = await api.get("apiservices", "", "v2.tea.example.com")
        assert service["status"]["conditions"][0]["reason"] == "FailedDiscoveryCheck"
        for path in ("/apis/tea.example.com/v2", "/apis/tea.example.com/v2/leaves"):
            refused = await http.send("GET", path)  # without another attempt
            assert (refused.status, refused.body) == (503, b"service unavailable\n")
        assert (await http.send("GET", "/apis/none.example.com/v1/leaves")).status == 404

    play(story)


def test_a_name_is_forwarded_with_its_punctuation() -> None:
    assert (b"x-remote-user", b"issuer#a+b") in _identity(User("issuer#a+b"))


async def availability(api: Any, seconds: int) -> list[str]:
    """Return the present status of the APIService, and that after each write for some time."""
    async with api.watch("apiservices", timeoutSeconds=seconds) as events:
        return [service["status"]["conditions"][0]["status"] async for _, service in events]


@pytest.fixture
def two_replicas() -> Any:
    """A cluster whose two replicas have found the extension server."""
    with Cluster(replicas=2) as cluster:
        cluster.world.add_host(HOST).deploy(Tea, "tea")
        cluster.run(lambda api: api.create(SERVICE))
        cluster.world.run_for(1)
        yield cluster


def test_a_restarted_replica_leaves_an_available_service_alone(two_replicas: Cluster) -> None:
    async def story(api: Any) -> None:
        two_replicas.world.crash("a2")
        two_replicas.world.hosts["a2"].machine.restart()
        assert await availability(api, 10) == ["True"]

    two_replicas.run(story)


def test_replicas_that_disagree_write_once_for_each_check(two_replicas: Cluster) -> None:
    two_replicas.world.network.rules.set("cut", "a2", HOST, LinkRule(cut=True))
    statuses = two_replicas.run(availability, 36)
    assert statuses == ["True", "False", "True"]


def test_a_subresource_called_proxy_is_answered_by_its_server() -> None:
    async def story(http: Http, _api: Any) -> None:
        path = f"/apis/{GROUP}/namespaces/default/leaves/a/proxy"
        assert await http.ask("GET", path) == (200, leaf("proxy"))

    play(story)


class HalfDeadTea(Tea):
    """Leaves every other check unanswered, like two pods of which one has lost its node."""

    checks = 0

    async def handle(self, exchange: Exchange) -> Response | None:
        """Answer one request, or hang."""
        if exchange.request.target == f"/apis/{GROUP}":
            self.checks += 1
            if self.checks % 2:
                await sleep(60)
        return await super().handle(exchange)


def test_one_unanswered_attempt_does_not_make_a_server_unavailable() -> None:
    async def story(_http: Http, api: Any) -> None:
        await sleep(1)
        assert await availability(api, 40) == ["True"]

    play(story, HalfDeadTea)


LEAVES = f"/apis/{GROUP}/namespaces/default/leaves"


class OpaqueTea(Tea):
    """Answers in ways that the apiserver could not translate."""

    async def handle(self, exchange: Exchange) -> Response | None:
        """Answer according to the end of the path."""
        request = exchange.request
        if not request.target.startswith(LEAVES):
            return await super().handle(exchange)
        self.seen.append(request)
        last = request.target.partition("?")[0].rpartition("/")[2]

        async def produce(send: Send) -> None:
            await send(b"one\n")
            await sleep(100)
            if last == "broken":
                raise StreamBroken("the server ends")
            await send(b"two\n")

        if last in {"log", "broken"}:
            await exchange.respond(200, (), produce)
            return None
        if last.isdecimal():
            return Response(int(last), b"", "", ((b"location", b"/b"),) if last == "302" else ())
        headers = ((b"warning", b'299 - "a"'), (b"warning", b'299 - "b"'), (b"etag", b'"1"'))
        return Response(418, request.body, "application/json", headers)


@pytest.mark.slow
@pytest.mark.parametrize("method", ["GET", "POST", "PUT", "PATCH", "DELETE", "OPTIONS"])
def test_a_request_and_its_answer_are_not_read(method: str) -> None:
    async def story(http: Http, _api: Any) -> None:
        target = f"{LEAVES}/a%20b/c/d/e/?k=2&k=1&timeout=soon&pretty=true&flag"
        sent = {"accept": "image/png", "content_type": "text/x-tea", "x_kind": "green"}
        answer = await http.send(method, target, b"\xff{", **sent)
        seen = Tea.seen[-1]
        assert (seen.method, seen.target, seen.body) == (method, target, b"\xff{")
        assert {name: seen.header(name.replace("_", "-").encode()) for name in sent} == sent
        assert (answer.status, answer.body) == (418, b"\xff{")
        assert answer.content_type == "application/json"
        warnings = [text for name, text in answer.headers if name == b"warning"]
        assert warnings == [b'299 - "a"', b'299 - "b"']

    play(story, OpaqueTea)


def test_a_client_cannot_give_itself_another_identity() -> None:
    async def story(http: Http, _api: Any) -> None:
        claimed = {"x_remote_user": "eve", "x_remote_group": "eve", "x_remote_extra_a": "eve"}
        await http.send("GET", LEAVES, connection="x-remote-user, x-hop", x_hop="eve", **claimed)
        seen = Tea.seen[-1]
        assert seen.values(b"x-remote-user") == ["kubernetes-admin"]
        assert not [name for name, text in seen.headers if text == b"eve"]
        assert not seen.header(b"authorization")

    play(story, OpaqueTea)


def test_answers_without_a_body_leave_the_connection_usable() -> None:
    """A redirect is refused, as upstream does by default."""

    async def story(http: Http, _api: Any) -> None:
        for method, code, expected in (("GET", 204, 204), ("GET", 304, 304), ("HEAD", 200, 200),
                                       ("GET", 302, 502), ("GET", 201, 201)):  # fmt: skip
            assert (await http.send(method, f"{LEAVES}/{code}")).status == expected

    play(story, OpaqueTea)


@pytest.mark.slow
def test_a_stream_arrives_in_parts_and_breaks_with_its_source() -> None:
    async def story(http: Http, _api: Any) -> None:
        headers = [(b"authorization", f"Bearer {http.token}".encode())]
        async with http.client.open("GET", f"{LEAVES}/a/log", headers=headers) as answer:
            assert [await answer.read() for _ in range(3)] == [b"one\n", b"two\n", b""]
        async with http.client.open("GET", f"{LEAVES}/a/broken", headers=headers) as answer:
            assert await answer.read() == b"one\n"
            with pytest.raises(StreamBroken):
                await answer.read()

    play(story, OpaqueTea)


def test_an_upgrade_and_a_huge_body_are_refused() -> None:
    async def story(http: Http, _api: Any) -> None:
        code, status = await http.ask("GET", LEAVES, connection="Upgrade", upgrade="websocket")
        assert (code, "no upgrades" in status["message"]) == (400, True)
        assert (await http.send("POST", LEAVES, bytes(4 << 20))).status == 413
        assert not [request for request in Tea.seen if request.target == LEAVES]

    play(story, OpaqueTea)


@pytest.mark.parametrize(
    "event",
    [[], {"items": []}, {"type": [], "object": {}}, {"type": "ADDED", "object": {"metadata": 1}},
     {"type": "ERROR", "object": {"details": 1}}],
    ids=str,
)  # fmt: skip
def test_a_malformed_event_is_an_error_for_own_clients(event: Any) -> None:
    with pytest.raises(ApiError) as raised:
        _parse_watch_event(json.dumps(event).encode())
    assert raised.value.code == 500


def test_a_forwarded_request_is_audited_with_the_status_of_its_answer() -> None:
    lines: list[bytes] = []
    policy = b"{apiVersion: audit.k8s.io/v1, kind: Policy, rules: [{level: RequestResponse}]}"

    async def story(http: Http, _api: Any) -> None:
        answer = await http.send("PUT", f"{LEAVES}/a", b"\xff")
        assert b"audit-id" in dict(answer.headers)
        await http.send("GET", f"{LEAVES}?watch=true")

    play(story, OpaqueTea, audit=AuditConfig(read_policy(policy), lines.append))
    events = [json.loads(line) for line in lines if LEAVES.encode() in line]
    assert [
        (event["verb"], event["stage"], event["responseStatus"]["code"])
        for event in events
        if "responseStatus" in event
    ] == [
        ("update", "ResponseComplete", 418),
        ("watch", "ResponseStarted", 418),
        ("watch", "ResponseComplete", 418),
    ]


def test_an_impersonated_user_is_authorized_and_named_to_the_server() -> None:
    async def story(http: Http, _api: Any) -> None:
        assert (await http.send("GET", LEAVES, impersonate_user="eve")).status == 403
        await http.send("GET", LEAVES, impersonate_user="eve", impersonate_group="system:masters")
        (seen,) = [request for request in Tea.seen if request.target == LEAVES]
        assert seen.values(b"x-remote-user") == ["eve"]
        assert "system:masters" in seen.values(b"x-remote-group")
        assert not [name for name, _ in seen.headers if name.startswith(b"impersonate-")]

    play(story)


def test_listeners_hear_of_a_forwarded_request_that_lacks_rights(two_replicas: Cluster) -> None:
    """Scenarios report missing rights through them."""
    heard = []
    config = HttpFrontConfig(apiserver=Address("a1", "apiserver"), authority=AUTHORITY)
    two_replicas.world.hosts["a1"].deploy(lambda: HttpFront(config), "http")
    two_replicas.servers["a1"].audit.append(
        lambda user, request, response: heard.append((user.name, request.resource, response.code))
    )

    async def story(_api: Any) -> None:
        http = Http(HttpClient(network_of(current_host()), "a1", config.port))
        await http.acting_as(User("mallory")).send("GET", LEAVES)

    two_replicas.run(story)
    assert ("mallory", "leaves", 403) in heard


class EndlessTea(Tea):
    """Sends a log as fast as it is taken, and answers no other request for a leaf."""

    sent_bytes = 0
    is_sending = False

    async def handle(self, exchange: Exchange) -> Response | None:
        """Answer without an end, or hang."""

        async def produce(send: Send) -> None:
            EndlessTea.sent_bytes, EndlessTea.is_sending = 0, True
            try:
                while True:
                    await send(bytes(1 << 14))
                    EndlessTea.sent_bytes += 1 << 14
            finally:
                EndlessTea.is_sending = False

        if exchange.request.target.endswith("/log"):
            await exchange.respond(200, (), produce)
            return None
        if exchange.request.target.startswith(LEAVES):
            await sleep(1000)
        return await super().handle(exchange)


@pytest.mark.slow
def test_a_stream_waits_for_its_reader_and_ends_with_it() -> None:
    async def story(http: Http, _api: Any) -> None:
        headers = [(b"authorization", f"Bearer {http.token}".encode())]
        async with http.client.open("GET", f"{LEAVES}/a/log", headers=headers):
            await sleep(5)
            assert EndlessTea.is_sending
            assert 0 < EndlessTea.sent_bytes < 16 << 20
        await sleep(1)
        assert not EndlessTea.is_sending

    play(story, EndlessTea)


def test_a_server_that_hangs_is_unavailable_after_a_minute() -> None:
    async def story(http: Http, _api: Any) -> None:
        headers = [(b"authorization", f"Bearer {http.token}".encode())]
        began = current_time()
        async with http.client.open("GET", LEAVES, headers=headers) as answer:
            assert (answer.status, round(current_time() - began)) == (503, 60)

    play(story, EndlessTea)


def test_own_clients_get_the_events_of_a_watch(two_replicas: Cluster) -> None:
    async def story(api: Any) -> None:
        watch = ApiWatch("tea.example.com", "v1", "leaves", "default", {}, api.token)
        async with api.system.ref(Address("a1", "apiserver")).open_stream(watch) as batches:
            events = [event async for batch in batches for event in batch.events]
        assert [(event.type, event.revision) for event in events] == [("ADDED", 7)]

    two_replicas.run(story)
