"""`open_node` on real sockets and files: its event loops, errors, readiness and metrics."""

import signal
import socket
import subprocess
import sys
from contextlib import ExitStack
from datetime import UTC, datetime
from functools import partial

import pytest
from prometheus_client import CollectorRegistry
from prometheus_client.parser import text_string_to_metric_families

from benchmarks.processes import free_endpoints
from kactors.actors import Actor, GaveUpError, LiveWorld, Request, handles, message, serves
from kactors.actors.errors import NotAliveError
from kactors.entities import (
    ClusterUnavailable,
    EntityClient,
    EntityConfigError,
    EntityFailed,
    OutcomeUnknown,
    Undelivered,
    deploy_entities,
    open_node,
)
from kactors.replication import LiveDisk, ReplicaConfig
from kactors.runtime import Event, fail_after, open_nursery, sleep, sleep_forever
from kactors.transport import Authority
from kactors.transport.errors import CertificateFileError, TransportError
from tests.entities.notebooks import Append, Erase, Missing, Note, Notebook, Read
from tests.loops import run_on_loop

pytestmark = [pytest.mark.slow, pytest.mark.live]

both_loops = pytest.mark.parametrize("loop", ["asyncio", "trio"])
QUICK = ReplicaConfig(election_seconds=0.2)


@message("tests.node.erase-elsewhere")
class EraseElsewhere(Request[None]):
    """Posts an `Erase` to an entity of a kind."""

    kind: str


class Sender(Notebook):
    """Posts messages, and has a bug."""

    @serves
    def erase_elsewhere(self, request: EraseElsewhere) -> None:
        self.entity(request.kind, "other").post(Erase("absent"))

    @handles
    def note(self, note: Note) -> None:
        raise KeyError(note.text)


class CarefulSender(Sender):
    """Takes its posts back."""

    @handles
    def take_back(self, _: Undelivered) -> None:
        self.state.lines.append("returned")


class Waiting(Notebook):
    """Answers a `Read` only when the test lets it."""

    def __init__(self, begun, allowed):
        self.begun, self.allowed = begun, allowed

    @serves
    async def read(self, _: Read) -> str:
        self.begun.set()
        await self.allowed.wait()
        return "late"


class SwitchedStore:
    """An empty store that can be switched on and off."""

    name = "switched"
    is_on = False
    failures = 0

    async def due(self, *_):
        if not self.is_on:
            self.failures += 1
            raise ConnectionError("it is off")
        return []

    load = versions = save = due

    def close(self):
        pass


@pytest.fixture
def endpoints():
    with ExitStack() as ports:
        yield free_endpoints(2, ports)


@pytest.fixture
def peers(endpoints):
    return {"a": endpoints[0]}


@pytest.fixture
def member(peers, tmp_path):
    """Return a function that opens the only member of a group."""
    defaults = {"kinds": [Notebook], "name": "a", "peers": peers, "folder": tmp_path / "a"}
    return partial(open_node, **defaults, tls=None, replicas=QUICK)


async def until(condition):
    with fail_after(120):
        while not condition():
            await sleep(0.01)


def samples(node, name):
    """Return the values of a metric by the values of their labels, in the order of their names."""
    return {
        tuple(value for _, value in sorted(sample.labels.items())): sample.value
        for family in text_string_to_metric_families(node.metrics())
        for sample in family.samples
        if sample.name == f"kactors_entity_{name}"
    }


@both_loops
def test_a_node_that_is_opened_again_has_its_data(loop, member):
    async def append():
        async with member() as node:
            return await node.ref(Notebook, "1").request(Append("x"))

    assert [run_on_loop(loop, append) for _ in range(2)] == ["x", "xx"]


@both_loops
def test_only_a_client_with_a_certificate_reaches_a_node_with_tls(loop, member, peers, tmp_path):
    now = datetime.now(UTC)  # noqa: TID251 - TLS checks the real time
    authority = Authority.create("test", now=now)
    for host in ("a", "web"):
        authority.issue(host, now=now).save(tmp_path)

    async def main():
        async with member(tls=tmp_path):
            async with open_node([], "web", peers, None, tls=str(tmp_path)) as client:
                assert await client.ref(Notebook, "1").request(Append("x")) == "x"
            async with open_node([], "plain", peers, None, tls=None) as client:
                with pytest.raises(ClusterUnavailable):
                    await client.ref(Notebook, "1").request(Read(), timeout=0.5)

    run_on_loop(loop, main)


def test_a_host_outside_the_group_runs_entities_without_a_folder(member, peers, endpoints):
    async def main():
        async with (
            member(kinds=[]) as node,
            open_node([Notebook], "b", peers, None, tls=None, listen=endpoints[1]) as worker,
        ):
            await until(lambda: node.is_ready and worker.is_ready)
            return await node.ref(Notebook, "1").request(Append("x"))

    assert run_on_loop("asyncio", main) == "x"


def test_a_node_adds_a_member(member, endpoints, tmp_path):
    async def main():
        peers = dict(zip("ab", endpoints, strict=True))
        async with (
            member(replicas=None, timeout=120) as first,
            open_node([Notebook], "b", peers, tmp_path / "b", tls=None) as second,
        ):
            await first.group.add_member("b", peers["b"])
            await until(lambda: second.is_ready)
            return [one.host for one in await first.group.members()]

    assert run_on_loop("asyncio", main) == ["a", "b"]


def test_a_member_in_the_folder_of_another_says_why_it_is_not_ready(member, peers, caplog):
    async def main():
        async with member() as node:
            await until(lambda: node.is_ready)
        async with member(name="b", peers={"b": peers["a"]}) as node:
            await until(lambda: "is not ready, because the members are a" in caplog.text)
            assert not node.is_ready

    run_on_loop("asyncio", main)


def test_a_misspelt_kind_a_missing_folder_and_a_closed_node_are_named(member, tmp_path, caplog):
    async def main():
        async with member() as node:
            assert await node.ids("Diary") == []
            with pytest.raises(FileNotFoundError, match=r"absent'$"):
                await node.backup(tmp_path / "absent" / "backup")
        with pytest.raises(NotAliveError, match="a has stopped"):
            await node.ref(Notebook, "1").request(Read())

    run_on_loop("asyncio", main)
    assert "the kind Diary has no ids, and no host runs it" in caplog.text


def test_the_longest_id_works_over_tcp(member, peers):
    longest = "\u8336" * 221 + "ab"

    async def main():
        async with member(), open_node([], "web", peers, None, tls=None) as client:
            with pytest.raises(EntityConfigError, match="too long"):
                client.ref(Notebook, longest + "c")
            assert await client.ref(Notebook, longest).request(Append("x")) == "x"
            assert await client.ids(Notebook) == [longest]

    run_on_loop("asyncio", main)


@both_loops
def test_a_message_can_be_sent_before_its_host_has_started(loop, tmp_path):
    async def main():
        async with LiveWorld() as world:
            host = world.add_host("a", disk=disk)
            deploy_entities(host, [Notebook], ["a"], replicas=QUICK)
            notebook = EntityClient(host.system, ["a"]).ref(Notebook, "1")
            notebook.send(Note("early"))
            return await notebook.request(Read())

    with LiveDisk(tmp_path) as disk:
        assert run_on_loop(loop, main) == "early"


@both_loops
@pytest.mark.parametrize(
    ("arguments", "error", "text"),
    [
        ({"name": "A"}, EntityConfigError, r"'A' is none of the peers \(a\)"),
        ({"peers": ["a"]}, EntityConfigError, "give a dict"),
        ({"peers": {"a": "127.0.0.1"}}, TransportError, "port"),
        ({"folder": None}, EntityConfigError, "give it a folder"),
        ({"kinds": [int]}, EntityConfigError, "not a class of entities"),
        ({"kinds": iter(()), "name": "web"}, EntityConfigError, "only a client: remove replicas"),
        ({"tls": "absent"}, CertificateFileError, "cannot read absent/ca.crt"),
    ],
)
def test_a_wrong_argument_is_explained(loop, member, arguments, error, text):
    async def main():
        async with member(**arguments):
            pytest.fail("the block was entered")

    with pytest.raises(error, match=text):
        run_on_loop(loop, main)


@both_loops
def test_a_port_that_is_in_use_is_named(loop, member):
    async def main():
        async with member(listen=endpoint):
            pytest.fail("the block was entered")

    with socket.create_server(("127.0.0.1", 0)) as other:
        endpoint = f"127.0.0.1:{other.getsockname()[1]}"
        with pytest.raises(TransportError, match=f"{endpoint}.*in use"):
            run_on_loop(loop, main)


@pytest.fixture
def signals():
    received = []
    before = signal.signal(signal.SIGTERM, lambda number, _: received.append(number))
    yield received
    signal.signal(signal.SIGTERM, before)


@both_loops
@pytest.mark.parametrize("error", [GaveUpError, AssertionError])
def test_a_failure_of_the_host_ends_the_block_and_signals_the_server(loop, member, signals, error):
    class Failing(Actor):
        async def on_start(self):
            raise error("the reason")

    async def main():
        async with member() as node:
            node.host.deploy(Failing, "failing")
            await sleep_forever()

    with pytest.raises(error, match="the reason"):
        run_on_loop(loop, main)
    assert signals == [signal.SIGTERM]


@both_loops
def test_an_error_of_the_block_is_passed_on_without_a_signal(loop, member, signals):
    async def main():
        async with member():
            raise KeyError("own")

    with pytest.raises(KeyError, match="own"):
        run_on_loop(loop, main)
    assert signals == []


SERVER = """
import sys
from contextlib import asynccontextmanager

import uvicorn
from fastapi import FastAPI

from kactors.actors import Actor, GaveUpError
from kactors.entities import open_node
from kactors.runtime import sleep


class Failing(Actor):
    async def on_start(self):
        while not server.started:
            await sleep(0.01)
        raise GaveUpError("the disk is gone")


@asynccontextmanager
async def lifespan(app):
    async with open_node([], "a", {"a": sys.argv[1]}, "data", tls=None) as node:
        node.host.deploy(Failing, "failing")
        yield


server = uvicorn.Server(uvicorn.Config(FastAPI(lifespan=lifespan), host="127.0.0.1", port=0))
server.run()
"""


def test_uvicorn_ends_when_the_host_of_its_lifespan_gives_up(peers, tmp_path):
    command = [sys.executable, "-c", SERVER, peers["a"]]

    ended = subprocess.run(
        command, cwd=tmp_path, capture_output=True, text=True, timeout=120, check=False
    )

    assert ended.returncode != 0
    assert "the disk is gone" in ended.stderr.partition("Application startup complete")[2]


def test_a_member_is_ready_only_when_it_has_joined_its_group(member, endpoints, tmp_path):
    peers = dict(zip("ab", endpoints, strict=True))

    async def main():
        async with member(peers=peers, replicas=None) as first:
            with pytest.raises(ClusterUnavailable):
                await first.ref(Notebook, "1").request(Read(), timeout=0.5)
            assert not first.is_ready
            assert samples(first, "ready") == {(): 0}
            assert samples(first, "request_seconds_count") == {
                ("Notebook", "tests.entities.read", "unavailable"): 1
            }
            async with open_node([Notebook], "b", peers, tmp_path / "b", tls=None) as second:
                await until(lambda: first.is_ready and second.is_ready)
                assert samples(first, "ready") == {(): 1}

    run_on_loop("asyncio", main)


def test_a_node_is_ready_only_while_it_reaches_its_store(member):
    store = SwitchedStore()

    async def main():
        async with member(store=lambda: store) as node:
            await until(lambda: store.failures)
            assert not node.is_ready
            store.is_on = True
            await until(lambda: node.is_ready)
            store.is_on = False
            await until(lambda: not node.is_ready)

    run_on_loop("asyncio", main)


@pytest.mark.parametrize("is_member", [True, False])
def test_a_node_is_not_ready_while_it_stops(member, peers, is_member):
    seen = []

    class Witness(Actor):
        """Is deployed last, so it is stopped first."""

        def __init__(self, node):
            self.node = node

        async def on_start(self):
            await until(lambda: self.node.is_ready)
            seen.append(self.node.is_ready)

        async def on_stop(self):
            seen.append(self.node.is_ready)

    async def main():
        async with member() if is_member else open_node([], "web", peers, None, tls=None) as node:
            node.host.deploy(partial(Witness, node), "witness")
            await until(lambda: seen)
        seen.append(node.is_ready)

    run_on_loop("asyncio", main)
    assert seen == [True, False, False]


def test_requests_and_handlers_are_counted_by_kind_message_and_outcome(member):
    registry = CollectorRegistry(auto_describe=True)

    async def main():
        async with member(kinds=[Sender]) as node:
            registry.register(node)
            await until(lambda: node.is_ready)
            sender = node.ref(Sender, "1")
            for _ in range(2):
                await sender.request(Append("x", seconds=0.03))
            with pytest.raises(Missing):
                await sender.request(Erase("y"))
            with pytest.raises(EntityFailed):
                await sender.request(Note("bug"))
        return node

    node = run_on_loop("asyncio", main)

    appends = ("Sender", "tests.entities.append", "ok")
    expected = {
        appends: 2,
        ("Sender", "tests.entities.erase", "refused"): 1,
        ("Sender", "tests.entities.note", "failed"): 1,
    }
    assert samples(node, "request_seconds_count") == expected
    assert samples(node, "handled_total").keys() == expected.keys()
    assert samples(node, "request_seconds_sum")[appends] > 0.05
    labels = dict(zip(("kind", "message", "outcome"), appends, strict=True))
    bucket = partial(registry.get_sample_value, "kactors_entity_request_seconds_bucket")
    assert [bucket({**labels, "le": bound}) for bound in ("0.025", "+Inf")] == [0, 2]


def test_requests_without_an_answer_are_counted_as_cancelled_or_unknown(member):
    async def main():
        begun, allowed = Event(), Event()
        async with member(kinds=[partial(Waiting, begun, allowed)]) as node:
            async with open_nursery() as nursery:
                nursery.start_soon(node.ref(Waiting, "1").request, Read())
                await begun.wait()
                nursery.cancel_scope.cancel()
            with pytest.raises(OutcomeUnknown):
                await node.ref(Waiting, "2").request(Read(), timeout=2)
            allowed.set()
            return samples(node, "request_seconds_count")

    assert run_on_loop("asyncio", main) == {
        ("Waiting", "tests.entities.read", "cancelled"): 1,
        ("Waiting", "tests.entities.read", "unknown"): 1,
    }


def test_waiting_and_undelivered_posts_are_counted_by_their_receivers(member):
    async def main():
        async with member(kinds=[Notebook, Sender, CarefulSender]) as node:
            for kind in (Sender, CarefulSender):
                for receiver in ("Notebook", "Absent"):
                    await node.ref(kind, "1").request(EraseElsewhere(receiver))
            await until(lambda: samples(node, "waiting_posts") == {("Absent",): 2})
            return samples(node, "undelivered_total")

    assert run_on_loop("asyncio", main).keys() == {
        ("Notebook", "tests.entities.erase", "dropped"),
        ("Notebook", "tests.entities.erase", "returned"),
    }
