"""Probes of ports judge the answers of a server as the kubelet does."""

import ssl

import pytest
import trustme

from kactors.actors import World
from kactors.node.errors import ProbeErrored
from kactors.node.runtime.port_probes import call_hook, probe_port
from kactors.runtime import current_host, sleep
from kactors.transport.grpc import GrpcError, GrpcServer, StatusCode, Unary
from kactors.transport.streams import accept_all, network_of

PORTS = ({"name": "http", "containerPort": 80},)
ANSWERS = {
    b"/": b"200 OK",
    b"/a%20b?c=d": b"204 No Content",
    b"/sick": b"503 Service Unavailable",
    b"/moved": b"302 Found\r\nlocation: /sick",
    b"/secure": b"302 Found\r\nlocation: https://server/sick",
    b"/away": b"302 Found\r\nlocation: http://elsewhere/",
    b"/loop": b"302 Found\r\nlocation: /loop",
    b"/broken": b"302 Found\r\nlocation: http://server:port/",
    b"/nonsense": b"nonsense",
}


async def answer_http(stream):
    await stream.do_handshake()
    request = await stream.receive_some()
    path = request.partition(b" ")[2].partition(b" ")[0]
    if path == b"/slow":
        await sleep(5)
    elif path == b"/stalls":
        await stream.send_all(b"HTTP/1.1 200\r\ncontent-length: 1\r\n\r\n")
        await sleep(5)
    elif path == b"/host":
        named = request.count(b"\nhost:") == 1 and b"host: shop\r" in request
        await stream.send_all(b"HTTP/1.1 %d\r\n\r\n" % (200 if named else 400))
    elif path.startswith(b"/cut/"):
        await stream.send_all(
            b"HTTP/1.1 200\r\ncontent-length: 20000\r\n\r\n" + bytes(int(path[5:]))
        )
    elif path:
        await stream.send_all(b"HTTP/1.1 %s\r\ncontent-length: 0\r\n\r\n" % ANSWERS[path])
    await stream.aclose()


def answer_health(call, request):
    statuses = {b"": b"\x08\x01", b"\x0a\x04sick": b"\x08\x02"}
    if request not in statuses:
        raise GrpcError(StatusCode.NOT_FOUND, "unknown service")
    call.answer(statuses[request])


async def serve():
    host, tls = current_host(), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    trustme.CA().issue_cert("another-name").configure_cert(tls)
    grpc = GrpcServer({"/grpc.health.v1.Health/Check": Unary(answer_health)}, on_bug=pytest.fail)
    for port, context, answer in (
        (80, None, answer_http), (443, tls, answer_http),
        (90, None, grpc.serve),
    ):  # fmt: skip
        listener = await network_of(host).listen(port, tls=context)
        host.spawn(accept_all, listener, lambda stream, answer=answer: host.spawn(answer, stream))


def get(path, port="http", **more):
    return {"httpGet": {"path": path, "port": port, **more}}


@pytest.mark.parametrize(
    ("probe", "problem"),
    [
        (get("/"), ""),
        (get("a b?c=d"), ""),
        (get("/", 443, scheme="HTTPS"), ""),
        (get("/away"), ""),
        (get("/host", httpHeaders=[{"name": "Host", "value": "shop"}]), ""),
        (get("/cut/10239"), "errored: the body cannot be read"),
        (get("/cut/10240"), ""),
        (get("/stalls"), "errored: the body cannot be read: context deadline exceeded"),
        (get("/sick"), "HTTP probe failed with statuscode: 503"),
        (get("/moved"), "HTTP probe failed with statuscode: 503"),
        (get("/secure"), "HTTP probe failed with statuscode: 503"),
        (get("/loop"), "stopped after 10 redirects"),
        (get("/broken"), "failed to parse Location header"),
        (get("/nonsense"), "the answer is no HTTP"),
        (get("/slow"), 'Get "http://server:80/slow": context deadline exceeded'),
        (get("/", 81), "dial tcp server:81: connect: connection refused"),
        (get("/", "metrics"), "errored: port metrics not found"),
        ({"tcpSocket": {"port": 80}}, ""),
        ({"tcpSocket": {"port": 81}}, "connection refused"),
        ({"grpc": {"port": 90}}, ""),
        ({"grpc": {"port": 90, "service": "sick"}}, 'responded with "NOT_SERVING"'),
        ({"grpc": {"port": 90, "service": "x" * 300}}, "health rpc probe failed"),
    ],
)
def test_a_probe_has_the_result_of_upstream(probe, problem):
    result = result_of(probe_port, probe)
    assert problem in result if problem else not result


@pytest.mark.parametrize(("path", "fails"), [("/sick", False), ("/cut/1", False), ("/slow", True)])
def test_a_hook_needs_only_the_head_of_an_answer(path, fails):
    assert bool(result_of(call_hook, get(path))) == fails


def test_a_caller_may_demand_the_whole_body():
    assert "cannot be read" in result_of(probe_port, get("/cut/19999"), body_max=float("inf"))


def result_of(send, probe, **options):
    async def ask(_):
        try:
            return await send(network_of(current_host()), "server", PORTS, probe, 1.0, **options)
        except ProbeErrored as error:
            return f"errored: {error}"

    with World(seed=1) as world:
        world.add_host("server").machine.spawn(serve)
        world.add_host("node")
        world.run_for(0.1)
        return world.call("node", ask)
