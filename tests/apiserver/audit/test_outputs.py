"""The outputs of the audit log: modes, batches, truncation, and a server that gets the events."""

import base64
import json
import ssl
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from itertools import pairwise
from pathlib import Path
from typing import Any

import pytest
import trio  # noqa: TID251 - the live world under test
import trustme

from kactors.api.errors import ApiError
from kactors.apiserver.audit.auditor import AuditConfig
from kactors.apiserver.audit.output_config import AuditLogConfig, AuditWebhookConfig, load_target
from kactors.apiserver.audit.outputs import truncated
from kactors.apiserver.audit.policy import read_policy
from kactors.apiserver.audit.webhook import AuditWebhook
from kactors.apiserver.errors import BadServerConfig
from kactors.runtime import current_time, open_nursery, sleep, stream
from kactors.runtime.live import LiveHostGroup
from kactors.transport.http.messages import Response
from kactors.transport.http.server import Exchange, HttpConnection, HttpLimits
from kactors.transport.streams import listen
from tests.apiserver.cluster import Api, Cluster, config_map

CA = trustme.CA(key_type=trustme.KeyType.RSA)
SERVER = CA.issue_cert("client", key_type=trustme.KeyType.RSA)
POLICY = read_policy(
    b"{apiVersion: audit.k8s.io/v1, kind: Policy, omitStages: [RequestReceived], rules: ["
    b"{level: RequestResponse, users: [kubernetes-admin], verbs: [create, watch]}]}"
)


def kubeconfig(folder: Path, server: str = "https://client:9443/events", **user: Any) -> str:
    """Write the kubeconfig of a server whose certificate names ``client``; return its path."""
    authority = base64.b64encode(CA.cert_pem.bytes()).decode()
    cluster = {
        "server": server,
        "certificate-authority-data": authority,
        "tls-server-name": "client",
    }
    config = {
        "apiVersion": "v1",
        "kind": "Config",
        "current-context": "audit",
        "contexts": [{"name": "audit", "context": {"cluster": "events", "user": "me"}}],
        "clusters": [{"name": "events", "cluster": cluster}],
        "users": [{"name": "me", "user": user}],
    }
    path = folder / "webhook.yaml"
    path.write_text(json.dumps(config))
    return str(path)


class Receiver:
    """A server of the client's host that gets lists of events.

    Args:
        statuses: of its answers; afterwards 200.
    """

    def __init__(self, statuses: Sequence[int] = ()) -> None:
        self.statuses = list(statuses)
        self.requests: list[tuple[float, str, dict[bytes, bytes], Any]] = []

    @property
    def names(self) -> list[list[str]]:
        """The names of the objects in each list that was taken."""
        return [[obj["objectRef"]["name"] for obj in body["items"]]
                for _, _, _, body in self.requests]  # fmt: skip

    @asynccontextmanager
    async def serve(self, port: int = 9443, host: str | None = None) -> AsyncIterator[int]:
        """Serve until the block is left; yield the port."""

        async def handle(exchange: Exchange) -> Response:
            asked = exchange.request
            body = json.loads(asked.body)
            self.requests.append((current_time(), asked.target, dict(asked.headers), body))
            return Response(self.statuses.pop(0) if self.statuses else 200, b"{}", "")

        context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
        SERVER.configure_cert(context)
        listener = await listen(port, host=host, tls=context)
        async with open_nursery() as nursery:

            async def accept() -> None:
                while True:
                    stream = await listener.accept()
                    nursery.start_soon(HttpConnection(stream, handle, HttpLimits(), lambda: 0).run)

            nursery.start_soon(accept)
            yield listener.port
            nursery.cancel_scope.cancel()
        await listener.aclose()


def play(story: Any, write: Any = lambda _: None, **knobs: Any) -> Cluster:
    """Play a story with an audited apiserver; return what is left of the cluster."""
    with Cluster(audit=AuditConfig(POLICY, write), **knobs) as cluster:
        cluster.run(story)
        return cluster


def test_a_server_gets_batches(tmp_path: Path) -> None:
    """A full one at once, others twice a minute; the defaults are upstream's."""
    receiver = Receiver()
    path = kubeconfig(tmp_path, token="secret")

    async def story(api: Api) -> None:
        async with receiver.serve():
            for name in "abc":
                await api.create(config_map(name))
            await sleep(31)
            assert [request[2][b"authorization"] for request in receiver.requests] == [
                b"Bearer secret"
            ] * 2

    play(story, audit_webhook=AuditWebhookConfig(config_file=path, batch_max_size=2))
    assert receiver.names == [["a", "b"], ["c"]]
    (first, target, _, body), (second, *_) = receiver.requests
    assert (target, body["kind"]) == ("/events?timeout=30s", "EventList")
    assert body["apiVersion"] == body["items"][0]["apiVersion"] == "audit.k8s.io/v1"
    assert 10 < second - first <= 30


@pytest.mark.slow
def test_a_failed_list_is_sent_again(tmp_path: Path) -> None:
    """Five times, with growing pauses; then it is lost, and the log says so."""
    receiver = Receiver([500] * 5 + [503, 400])
    path = kubeconfig(tmp_path)

    async def story(api: Api) -> None:
        async with receiver.serve():
            await api.create(config_map("a"))
            await sleep(200)
            await api.create(config_map("b"))
            await sleep(100)

    cluster = play(story, audit_webhook=AuditWebhookConfig(config_file=path))
    assert receiver.names == [["a"]] * 5 + [["b"]] * 3
    times = [request[0] for request in receiver.requests]
    pauses = [later - earlier for earlier, later in pairwise(times[:5])]
    for pause, least in zip(pauses, (10, 15, 22.5, 33.75), strict=True):
        assert least <= pause <= 1.2 * least + 0.1
    lost = [line for _, line in cluster.log if "audit plugin" in line]
    said = "the server answered with status 500: {}"
    assert lost == [f"Error in audit plugin 'webhook' affecting 1 audit events: {said}"]


@pytest.mark.slow
def test_a_replica_that_stops_sends_what_it_has(tmp_path: Path) -> None:
    """Lists on their way are tried again, and the events that wait follow."""
    receiver = Receiver([500])
    settings = AuditWebhookConfig(
        config_file=kubeconfig(tmp_path), batch_max_size=2, initial_backoff=1
    )

    with Cluster(audit=AuditConfig(POLICY, lambda _: None), audit_webhook=settings) as cluster:

        async def story(api: Api) -> None:
            async with receiver.serve():
                for name in "abc":
                    await api.create(config_map(name))
                cluster.servers["a1"].stop()
                await sleep(4)

        cluster.run(story)
    assert receiver.names == [["a", "b"], ["c"], ["a", "b"]]


@pytest.mark.slow
@pytest.mark.parametrize(("mode", "refused"), [("blocking", False), ("blocking-strict", True)])
def test_requests_wait_for_a_blocking_server(tmp_path: Path, mode: str, *, refused: bool) -> None:
    """A strict one refuses those whose first event does not arrive."""
    settings = AuditWebhookConfig(config_file=kubeconfig(tmp_path), mode=mode, initial_backoff=0.1)
    policy = read_policy(
        b"{apiVersion: audit.k8s.io/v1, kind: Policy, rules: ["
        b"{level: Metadata, users: [kubernetes-admin], verbs: [create]}]}"
    )
    receiver = Receiver([500] * 5)
    answers = []

    async def story(api: Api) -> None:
        async with receiver.serve():
            for name in "ab":
                try:
                    await api.create(config_map(name))
                except ApiError as refusal:
                    answers.append((refusal.code, str(refusal)))
                else:
                    answers.append((201, ""))
                    assert receiver.requests[-1][3]["items"][0]["stage"] == "ResponseComplete"

    with Cluster(audit=AuditConfig(policy, lambda _: None), audit_webhook=settings) as cluster:
        cluster.run(story)
    said = (500, "Internal error occurred: failed to store audit event")
    assert answers == [said if refused else (201, ""), (201, "")]


def test_lines_wait_in_batch_mode() -> None:
    """Those without a place are dropped, and the others are written before the replica stops."""
    lines: list[bytes] = []
    settings = AuditLogConfig(
        mode="batch",
        batch_buffer_size=1,
        batch_throttle_enable=True,
        batch_throttle_qps=0.01,
        batch_throttle_burst=1,
    )

    def names() -> list[str]:
        return [json.loads(line)["objectRef"]["name"] for line in lines]

    with Cluster(audit=AuditConfig(POLICY, lines.append), audit_log=settings) as cluster:

        async def story(api: Api) -> None:
            for name in "abcd":
                await api.create(config_map(name))
            assert names() == ["a"]
            cluster.servers["a1"].stop()
            await sleep(1)

        cluster.run(story)
    assert names() == ["a", "b", "c"]
    (dropped,) = [line for _, line in cluster.log if "audit plugin" in line]
    assert dropped.endswith("'buffered' affecting 1 audit events: audit buffer queue blocked")


@pytest.mark.slow
def test_large_events_lose_their_bodies() -> None:
    lines: list[bytes] = []

    async def story(api: Api) -> None:
        await api.create(config_map("a", x="1"))
        await api.create(config_map("b", x="1" * 2000))

    settings = AuditLogConfig(truncate_enabled=True, truncate_max_event_size=2500)
    play(story, lines.append, audit_log=settings)
    small, large = (json.loads(line) for line in lines)
    assert small["responseObject"]["data"] == {"x": "1"}
    assert "requestObject" not in large
    assert "responseObject" not in large
    assert large["annotations"]["audit.k8s.io/truncated"] == "true"
    assert large["objectRef"]["name"] == "b"

    del lines[:]
    settings = AuditLogConfig(truncate_enabled=True, truncate_max_event_size=100)
    cluster = play(story, lines.append, audit_log=settings)
    assert not lines
    assert "event is too large even after truncating" in cluster.log[-1][1]
    metadata = b'{"level":"Metadata","annotations":{}}\n'
    assert truncated(metadata) == metadata


@pytest.mark.slow
def test_a_log_that_cannot_be_written_stops_no_request() -> None:
    def write(_: bytes) -> None:
        raise OSError(28, "No space left on device")

    async def story(api: Api) -> None:
        await api.create(config_map("a"))

    cluster = play(story, write)
    said = (
        "Error in audit plugin 'log' affecting 1 audit events: [Errno 28] No space left on device"
    )
    assert cluster.log[-1][1] == said


@pytest.mark.live
def test_real_servers_get_lists_too(tmp_path: Path) -> None:
    receiver = Receiver([500])

    async def story() -> str:
        async with receiver.serve(0, "127.0.0.1") as port:
            path = kubeconfig(tmp_path, f"https://127.0.0.1:{port}")
            webhook = AuditWebhook(load_target(Path(path)), 0.01, stream(1, "audit"))
            problem = await webhook.send([b'{"stage":"Panic"}\n', b'{"stage":"Panic"}\n'])
            await webhook.aclose()
            return problem

    async def main() -> str:
        async with LiveHostGroup(seed=1) as world:
            answer: str = await world.add_host("client").spawn(story).wait()
            return answer

    assert trio.run(main) == ""
    assert [len(body["items"]) for _, _, _, body in receiver.requests] == [2, 2]
    assert receiver.requests[0][1] == "/?timeout=30s"


def test_senseless_settings_are_refused(tmp_path: Path) -> None:
    for settings, problem in (
        ({"mode": "later"}, "the mode 'later' is unknown"),
        ({"mode": "batch", "batch_max_size": 0}, "batch_max_size is 0: give a positive number"),
        ({"mode": "batch", "batch_throttle_enable": True}, "batch_throttle_qps is 0.0"),
        ({"truncate_max_event_size": -1}, "truncate_max_event_size is -1"),
    ):
        with pytest.raises(BadServerConfig, match=problem):
            AuditLogConfig(**settings)  # type: ignore[arg-type]
    for config, problem in (
        ("webhook.yaml", "is relative"),
        (str(tmp_path / "none"), "none cannot be used: No such file or directory"),
        (kubeconfig(tmp_path, "client:9443"), "is no URL of a server"),
    ):
        with pytest.raises(BadServerConfig, match=problem):
            AuditWebhookConfig(config_file=config)
    (tmp_path / "webhook.yaml").write_text("{contexts: []}")
    with pytest.raises(BadServerConfig, match="current-context"):
        load_target(tmp_path / "webhook.yaml")


def test_a_client_shows_its_certificate_and_its_password(tmp_path: Path) -> None:
    """From files beside the kubeconfig, or from the kubeconfig itself."""
    own = CA.issue_cert("apiserver", key_type=trustme.KeyType.RSA)
    own.cert_chain_pems[0].write_to_path(tmp_path / "own.crt")
    key = base64.b64encode(own.private_key_pem.bytes()).decode()
    user = {"client-certificate": "own.crt", "client-key-data": key}
    path = kubeconfig(tmp_path, **user, username="me", password="secret")
    target = load_target(Path(path))
    assert target.tls is not None
    assert target.headers == ((b"authorization", b"Basic " + base64.b64encode(b"me:secret")),)


def test_a_token_file_may_come_from_windows(tmp_path: Path) -> None:
    (tmp_path / "token").write_bytes("secret\r\n".encode("utf-16"))
    path = kubeconfig(tmp_path, token="", tokenFile="token")
    assert load_target(Path(path)).headers == ((b"authorization", b"Bearer secret"),)
