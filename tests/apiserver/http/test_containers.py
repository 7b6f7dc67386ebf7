"""Commands, logs and pages of pods, for clients of all kinds: a kubelet is played by the test."""

import base64
import gzip
import json
from collections.abc import Awaitable, Callable
from typing import Any, ClassVar

import pytest
from wsproto import ConnectionType, WSConnection
from wsproto.events import AcceptConnection, BytesMessage, CloseConnection, Request, TextMessage

from kactors.actors import Actor, Address
from kactors.actors.handlers import serves, streams
from kactors.actors.stream_writer import StreamWriter
from kactors.api.kubelet_requests import ContainerLogs, Execute, Input, Output, PortForward, Taken
from kactors.api.objects import Object
from kactors.apiserver.http.config import HttpFrontConfig
from kactors.apiserver.http.front import HttpFront
from kactors.runtime import current_host, fail_after, sleep
from kactors.transport.http.client import HttpClient
from kactors.transport.streams import connect, network_of
from tests.apiserver.cluster import ADMIN, AUTHORITY, Api, Cluster, config_map, pod, service_account
from tests.apiserver.http.fronts import Http

pytestmark = pytest.mark.usefixtures("without_default_roles")

POD = "/api/v1/namespaces/default/pods/web"
PORT = HttpFrontConfig(apiserver=Address("a1", "apiserver"), authority=AUTHORITY).port
PAGE = b'<a href="/login">in</a> <a href="other">x</a> <img src=\'/a&amp;b.png\'/> text /login'


class Kubelet(Actor):
    """Echoes commands, and serves one page.

    Attributes:
        requests: what the page's server got.
    """

    requests: ClassVar[list[bytes]] = []
    ended_inputs: ClassVar[list[str]] = []
    waiting: ClassVar[dict[str, bytes]] = {}
    answer: ClassVar[bytes] = b""

    @streams
    async def on_execute(self, asked: Execute, out: StreamWriter[Output]) -> None:
        """Print the command; one without a name fails, one with a terminal has a size first."""
        while asked.tty and not self.requests:
            await sleep(0.01)
        if asked.command == ("sleep",):
            await sleep(10.0)
        await out.send(Output(" ".join(asked.command).encode()))
        await out.send(Output(status=int(asked.command == ("false",))))

    @streams
    async def on_logs(self, asked: ContainerLogs, out: StreamWriter[Output]) -> None:
        """Print two lines."""
        await out.send(Output(f"{asked.container} 1\n".encode()))
        await out.send(Output(b"2\n"))

    @streams
    async def on_port_forward(self, asked: PortForward, out: StreamWriter[Output]) -> None:
        """Answer as a server does."""
        del asked
        await out.send(Output(self.answer))

    @serves
    def on_input(self, given: Input) -> Taken:
        """Take note of a request."""
        if given.data:
            self.requests.append(given.data)
        else:
            self.ended_inputs.append(given.session)
        return Taken(open=True)


def play(story: Callable[[Http, Api], Awaitable[None]]) -> None:
    """Run a story beside a pod that runs on a node."""
    Kubelet.requests.clear()
    Kubelet.ended_inputs.clear()
    with Cluster() as cluster:
        config = HttpFrontConfig(apiserver=Address("a1", "apiserver"), authority=AUTHORITY)
        cluster.world.hosts["a1"].deploy(lambda: HttpFront(config), "http")
        cluster.world.add_host("n1").deploy(Kubelet, "kubelet")

        async def main(api: Api) -> None:
            await api.create(service_account())
            await api.create(pod("web", node="n1"))
            await story(Http(HttpClient(network_of(current_host()), "a1", config.port)), api)

        cluster.run(main)


async def messages(
    target: str,
    *protocols: str,
    token: str = ADMIN,
    said: bytes = b"",
    count: int = 0,
    accept: bytes = b"*/*",
) -> tuple[str | None, list[Any]]:
    """Open a WebSocket, say something if given; return the server's protocol, and its messages.

    Close it after ``count`` messages, or leave that to the server.
    """
    stream = await connect("a1", PORT)
    socket = WSConnection(ConnectionType.CLIENT)
    headers = [(b"authorization", f"Bearer {token}".encode())] if token else []
    headers.append((b"accept", accept))
    await stream.send_all(
        socket.send(Request("a1", target, subprotocols=list(protocols), extra_headers=headers))
    )
    chosen, found, rest = None, [], b""
    while data := await stream.receive_some():
        socket.receive_data(data)
        for event in socket.events():
            match event:
                case AcceptConnection(subprotocol=chosen):
                    if said:
                        await stream.send_all(socket.send(BytesMessage(said)))
                case BytesMessage(data=data) | TextMessage(data=data):
                    rest = rest + data if rest else data
                    if event.message_finished:
                        found.append(bytes(rest) if isinstance(rest, bytearray) else rest)
                        rest = b""
                        if len(found) == count:
                            await stream.aclose()
                            return chosen, found
                case CloseConnection():
                    await stream.aclose()
                    return chosen, found
    return chosen, found


@pytest.mark.slow
@pytest.mark.parametrize(
    ("protocol", "expected"),
    [
        ("", [b"\1", b"\1a b"]),
        ("channel.k8s.io", [b"\1", b"\1a b"]),
        ("base64.channel.k8s.io", ["1", "1" + base64.b64encode(b"a b").decode()]),
        ("v4.channel.k8s.io", [b"\1", b"\1a b", b'\3{"metadata":{},"status":"Success"}']),
        ("v5.channel.k8s.io", [b"\1", b"\1a b", b'\3{"metadata":{},"status":"Success"}']),
    ],
)
def test_a_command_over_a_websocket(protocol: str, expected: list[Any]) -> None:
    """Old clients name no protocol, or one without a status at the end."""

    async def story(_http: Http, _api: Api) -> None:
        target = f"{POD}/exec?command=a&command=b&stdout=1&stderr=true"
        chosen, found = await messages(target, *([protocol] if protocol else []))
        assert (chosen or "", found) == (protocol, expected)

    play(story)


def test_a_terminal_has_the_size_of_the_clients() -> None:
    async def story(_http: Http, _api: Api) -> None:
        target = f"{POD}/exec?command=top&stdin=true&stdout=true&tty=true"
        _, found = await messages(target, "v5.channel.k8s.io", said=b'\x04{"Width":80}')
        assert b"\x01top" in found
        assert Kubelet.requests == [b'{"Width":80}']

    play(story)


def test_how_a_command_has_failed() -> None:
    """Old protocols have it as text, later ones as a ``Status``."""

    async def story(_http: Http, _api: Api) -> None:
        target = f"{POD}/exec?command=false&stdout=1"
        said = b"command terminated with non-zero exit code: exit status 1"
        assert (await messages(target, "channel.k8s.io"))[1][-1] == b"\3" + said
        status = json.loads((await messages(target, "v4.channel.k8s.io"))[1][-1][1:])
        assert status["message"].encode() == said

    play(story)


def test_logs_and_watches_over_a_websocket() -> None:
    """Each piece of a log is a message, and each event of a watch."""

    async def story(_http: Http, api: Api) -> None:
        assert await messages(f"{POD}/log") == (None, [b"", b"main 1\n", b"2\n"])
        assert (await messages(f"{POD}/log", "base64.binary.k8s.io"))[1][1:] == [
            base64.b64encode(data).decode() for data in (b"main 1\n", b"2\n")
        ]
        for name in "ab":
            await api.create(config_map(name))
        target = "/api/v1/namespaces/default/configmaps?watch&timeoutSeconds=1"
        _, found = await messages(target)
        events = [json.loads(line) for line in found]
        assert [event["object"]["metadata"]["name"] for event in events] == ["a", "b"]
        _, found = await messages(target, accept=b"application/vnd.kubernetes.protobuf")
        assert [message[:7] for message in found] == [b"\n\x05ADDED"] * 2

    play(story)


def test_a_token_as_a_protocol() -> None:
    """Scripts in browsers can set no header: the server chooses another protocol."""

    async def story(_http: Http, _api: Api) -> None:
        encoded = base64.urlsafe_b64encode(ADMIN.encode()).decode().rstrip("=")
        token = f"base64url.bearer.authorization.k8s.io.{encoded}"
        target = f"{POD}/exec?command=a&stdout=1"
        chosen, found = await messages(target, token, "channel.k8s.io", token="")
        assert (chosen, found) == ("channel.k8s.io", [b"\1", b"\1a"])
        for offered in ([token], [token, token, "channel.k8s.io"], [f"{token}!", "channel.k8s.io"]):
            assert await refused(target, *offered) == 401
        # Four foreign characters leave the padding right.
        assert await refused(target, f"{token}!!!!", "channel.k8s.io") == 401

    play(story)


async def refused(target: str, *protocols: str) -> int:
    """Return the status with which a WebSocket is refused."""
    stream = await connect("a1", PORT)
    socket = WSConnection(ConnectionType.CLIENT)
    await stream.send_all(socket.send(Request("a1", target, subprotocols=list(protocols))))
    head = await stream.receive_some()
    await stream.aclose()
    return int(head.split()[1])


def page(body: bytes, *headers: str, status: str = "200 OK") -> bytes:
    """Return the answer of a server."""
    lines = [f"HTTP/1.1 {status}", f"content-length: {len(body)}", *headers]
    return "\r\n".join(lines).encode() + b"\r\n\r\n" + body


@pytest.mark.parametrize("packed", [False, True])
def test_links_of_a_proxied_page_lead_through_the_proxy(packed: bool) -> None:
    async def story(http: Http, _api: Api) -> None:
        body = gzip.compress(PAGE) if packed else PAGE
        kind = ("content-type: text/html; charset=utf-8", *["content-encoding: gzip"] * packed)
        Kubelet.answer = page(body, *kind)
        found = await http.send("GET", f"{POD}/proxy/dir/?q=1")
        text = gzip.decompress(found.body) if packed else found.body
        proxy = f"{POD}/proxy".encode()
        assert text == (
            b'<a href="%b/login">in</a> <a href="other">x</a> <img src="%b/a&amp;b.png"/> '
            b"text /login" % (proxy, proxy)
        )
        sent = Kubelet.requests[0]
        assert sent.startswith(b"GET /dir/?q=1 HTTP/1.1\r\n")
        assert b"\r\nx-forwarded-uri: %b/dir/\r\n" % proxy in sent
        assert b"\r\nx-forwarded-for: " in sent

    play(story)


def test_redirections_of_a_proxied_server() -> None:
    async def story(http: Http, _api: Api) -> None:
        for location, expected in (
            ("/login/?next=/", f"{POD}/proxy/login/?next=/"),
            (f"http://a1:{PORT}/login", f"http://a1:{PORT}{POD}/proxy/login"),
            ("http://example.com/login", "http://example.com/login"),
            ("login", "login"),
        ):
            Kubelet.answer = page(b"", f"location: {location}", status="302 Found")
            found = await http.send("GET", f"{POD}/proxy/")
            assert (found.status, dict(found.headers)[b"location"].decode()) == (302, expected)
        found = await http.send("GET", f"{POD}/proxy?a=b")
        assert found.status == 301
        assert dict(found.headers)[b"location"].decode() == f"{POD}/proxy/?a=b"

    play(story)


def test_a_server_in_a_pod_that_speaks_tls() -> None:
    """The scheme before its name says so: the first bytes that it gets are a client's hello."""

    async def story(http: Http, _api: Api) -> None:
        Kubelet.answer = b"no TLS"
        target = f"{POD.replace('web', 'https:web:443')}/proxy/"
        assert (await http.send("GET", target)).status == 503
        assert Kubelet.requests[0][:2] == b"\x16\x03"

    play(story)


def test_admission_of_connections() -> None:
    """Policies see who connects to a pod, and with which options."""
    rule: Object = {
        "apiGroups": [""],
        "apiVersions": ["v1"],
        "operations": ["CONNECT"],
        "resources": ["pods/exec"],
    }
    group = "admissionregistration.k8s.io/v1"
    policy: Object = {
        "apiVersion": group,
        "kind": "ValidatingAdmissionPolicy",
        "metadata": {"name": "shells"},
        "spec": {
            "matchConstraints": {"resourceRules": [rule]},
            "validations": [{"expression": "object.command != ['sh']", "message": "no shells"}],
        },
    }
    binding: Object = {
        "apiVersion": group,
        "kind": "ValidatingAdmissionPolicyBinding",
        "metadata": {"name": "shells"},
        "spec": {"policyName": "shells", "validationActions": ["Deny"]},
    }

    async def story(http: Http, api: Api) -> None:
        await api.create(policy)
        await api.create(binding)
        code, status = await http.ask("POST", f"{POD}/exec?command=sh&stdout=1")
        assert (code, "no shells" in status["message"]) == (422, True)
        code, status = await http.ask("POST", f"{POD}/exec?command=ls&stdout=1")
        assert (code, status["message"]) == (400, "Upgrade request required")

    play(story)


@pytest.mark.slow
def test_a_command_gets_a_large_file_that_is_sent_as_one_message() -> None:
    async def story(_http: Http, _api: Api) -> None:
        target = f"{POD}/exec?command=sleep&stdin=true&stdout=true"
        await messages(target, "v4.channel.k8s.io", said=bytes(1 + 9_000_000))
        assert sum(map(len, Kubelet.requests)) == 9_000_000

    play(story)


def test_the_input_of_a_command_ends_when_its_client_leaves() -> None:
    async def story(_http: Http, _api: Api) -> None:
        target = f"{POD}/exec?command=sleep&stdin=true&stdout=true"
        await messages(target, "v4.channel.k8s.io", said=b"\0file", count=1)
        await sleep(1.0)
        assert (Kubelet.requests, len(Kubelet.ended_inputs)) == ([b"file"], 1)

    play(story)


def test_output_that_was_not_requested_is_dropped() -> None:
    async def story(_http: Http, _api: Api) -> None:
        _, found = await messages(f"{POD}/exec?command=a&stderr=1", "channel.k8s.io")
        assert found == [b"\2"]

    play(story)


def test_a_websocket_closes_with_the_last_of_its_forwarded_ports() -> None:
    async def story(_http: Http, _api: Api) -> None:
        Kubelet.answer = b"bye"
        with fail_after(5.0):
            _, found = await messages(f"{POD}/portforward?ports=80,81", "v4.channel.k8s.io")
        assert {b"\0bye", b"\2bye"} <= set(found)

    play(story)


@pytest.mark.parametrize(("query", "accept"), [("", "text/plain"), ("?export=csv", "*/*")])
def test_media_types_and_parameters_are_left_to_a_proxied_server(query: str, accept: str) -> None:
    async def story(http: Http, _api: Api) -> None:
        Kubelet.answer = page(b"up 1")
        found = await http.send("GET", f"{POD}/proxy/metrics{query}", accept=accept)
        assert (found.status, found.body) == (200, b"up 1")

    play(story)
