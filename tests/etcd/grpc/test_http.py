"""Plain HTTP at the port for clients of etcd, in virtual time."""

import json

from h2.config import H2Configuration
from h2.connection import H2Connection
from h2.events import DataReceived, ResponseReceived, StreamEnded

from kactors.actors import System
from kactors.faults import At, For, Pause
from kactors.runtime import current_host
from kactors.transport.http.client import HttpClient
from kactors.transport.http.messages import Response
from kactors.transport.streams import network_of
from kactors.transport.streams.functions import connect
from tests.etcd.cluster import CLIENT
from tests.etcd.grpc.store import Store


def fetch(store: Store, path: str, member: str = "m1", method: str = "GET") -> Response:
    """Return a page of a member."""

    async def on_host(_system: System) -> Response:
        client = HttpClient(network_of(current_host()), member, 2379)
        return await client.request(method, path)

    answer: Response = store.world.call(CLIENT, on_host)
    return answer


def test_a_member_reports_its_health_and_its_version() -> None:
    """As curl and the probes of Kubernetes ask for them, beside clients that speak gRPC."""
    with Store(3) as store:
        store.ask(lambda client: client.put(b"a", b"1"))
        healthy = fetch(store, "/health")
        assert (healthy.status, json.loads(healthy.body)) == (200, {"health": "true", "reason": ""})
        assert json.loads(fetch(store, "/version").body)["etcdserver"].startswith("3.")
        assert fetch(store, "/health", method="POST").status == 405
        assert fetch(store, "/v2/keys").status == 404


def test_a_member_without_a_leader_is_not_healthy() -> None:
    with Store(3) as store:
        store.ask(lambda client: client.put(b"a", b"1"))
        for name in ("m2", "m3"):
            store.world.hosts[name].machine.crash()
        store.world.run_for(10.0)
        sick = fetch(store, "/health")
        assert (sick.status, json.loads(sick.body)["reason"]) == (503, "RAFT NO LEADER")
        assert fetch(store, "/health?serializable=true").status == 200
        assert b"\netcd_server_has_leader 0\n" in fetch(store, "/metrics").body


def test_the_metrics_of_a_member_have_the_names_of_etcd() -> None:
    """Each line is a comment, or a name and a number."""
    with Store() as store:
        store.ask(lambda client: client.put(b"a", b"1"))
        answer = fetch(store, "/metrics")
    lines = answer.body.decode().splitlines()
    found = dict(line.rsplit(" ", 1) for line in lines if not line.startswith("#"))
    assert answer.content_type.startswith("text/plain; version=0.0.4")
    assert found["etcd_server_is_leader"] == found["etcd_debugging_mvcc_keys_total"] == "1"
    assert found["etcd_debugging_mvcc_current_revision"] == "2"
    assert all(value.isdigit() for value in found.values())


def fetch_by_http2(store: Store, path: str) -> tuple[str, bytes]:
    """Return the status and the body of a page, as clients that agree on HTTP/2 get it."""

    async def on_host(_system: System) -> tuple[str, bytes]:
        client = H2Connection(H2Configuration(header_encoding="utf-8"))
        client.initiate_connection()
        names = [(":method", "GET"), (":path", path), (":scheme", "http"), (":authority", "m1")]
        client.send_headers(1, names, end_stream=True)
        stream = await connect("m1", 2379)
        status, body = "", b""
        while True:
            await stream.send_all(client.data_to_send())
            for event in client.receive_data(await stream.receive_some()):
                match event:
                    case ResponseReceived():
                        status = dict(event.headers)[":status"]
                    case DataReceived():
                        body += event.data
                    case StreamEnded():
                        await stream.aclose()
                        return status, body

    answer: tuple[str, bytes] = store.world.call(CLIENT, on_host)
    return answer


def test_pages_come_over_http2_as_well() -> None:
    """At ``https`` URLs most clients agree on it."""
    with Store() as store:
        store.ask(lambda client: client.put(b"a", b"1"))
        assert fetch_by_http2(store, "/health") == ("200", b'{"health":"true","reason":""}')
        status, body = fetch_by_http2(store, "/metrics")
        assert (status, b"etcd_server_has_leader 1" in body) == ("200", True)
        assert fetch_by_http2(store, "/nothing")[0] == "404"


def test_liveness_and_readiness_are_told_apart() -> None:
    """Without a leader a member lives, but is not ready; source: ``etcdhttp/health.go``."""
    with Store(3) as store:
        store.ask(lambda client: client.put(b"a", b"1"))
        assert fetch(store, "/readyz").body == b"ok\n"
        assert fetch(store, "/readyz?verbose").body == (
            b"[+]data_corruption ok\n[+]serializable_read ok\n[+]linearizable_read ok\n"
            b"[+]non_learner ok\nok\n"
        )
        for name in ("m2", "m3"):
            store.world.hosts[name].machine.crash()
        store.world.run_for(10.0)
        assert fetch(store, "/livez").status == 200
        sick = fetch(store, "/readyz")
        assert (sick.status, b"[-]linearizable_read failed" in sick.body) == (503, True)
        assert fetch(store, "/readyz?exclude=linearizable_read").status == 200
        assert fetch(store, "/readyz/linearizable_read").status == 503


def test_the_version_promises_what_clients_look_for() -> None:
    """A kube-apiserver wants 3.5.13 for progress notifications, kubeadm 3.5.24."""
    with Store() as store:
        version = json.loads(fetch(store, "/version").body)["etcdserver"]
        assert (3, 5, 24) <= tuple(map(int, version.split("."))) < (3, 6)


def test_a_health_check_waits_as_long_as_a_request() -> None:
    with Store(3, election_ticks=30) as store:
        leader = store.wait_for_leader()
        store.world.run_for(1)
        store.inject(Pause(leader, start=At(0), end=For(2)))
        follower = next(name for name in store.names if name != leader)
        assert fetch(store, "/health", follower).status == 200
