"""grpcio's programs with real executables, with protobuf, and in the harnesses."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

import grpc
import pytest
from click.testing import CliRunner
from google.protobuf import descriptor_pb2, descriptor_pool, text_format

from kactors.actors import World
from kactors.cli.main import main
from kactors.programs.errors import NotSimulated
from kactors.programs.grpcio.descriptions import describe_packet
from kactors.testing.raft import run as run_schedule
from tests.programs.grpcio.conftest import code_of
from tests.testing.raft.hosted.test_styles import STORM
from tests.testing.raft.hosted.variants import MISTAKES, load_variant

pytestmark = pytest.mark.slow
executables = pytest.mark.usefixtures("tracer")

DESCRIPTOR = """
name: "kactors_notes.proto" package: "notes" syntax: "proto3"
message_type {
  name: "Note"
  field { name: "term" number: 1 label: LABEL_OPTIONAL type: TYPE_INT32 }
  field {
    name: "tags" number: 2 label: LABEL_REPEATED
    type: TYPE_MESSAGE type_name: ".notes.Note.TagsEntry"
  }
  nested_type {
    name: "TagsEntry" options { map_entry: true }
    field { name: "key" number: 1 label: LABEL_OPTIONAL type: TYPE_STRING }
    field { name: "value" number: 2 label: LABEL_OPTIONAL type: TYPE_INT32 }
  }
}
service {
  name: "Notes" method { name: "Tell" input_type: ".notes.Note" output_type: ".notes.Note" }
}
"""
#: The calls that the modules of protoc make.
GENERATED = """
from google.protobuf import descriptor_pool
from google.protobuf.internal import builder
DESCRIPTOR = descriptor_pool.Default().AddSerializedFile({!r})
builder.BuildMessageAndEnumDescriptors(DESCRIPTOR, globals())
builder.BuildTopDescriptorsAndMessages(DESCRIPTOR, "notes_pb2", globals())
"""
PEER = """
import sys, threading, time, grpc
from concurrent.futures import ThreadPoolExecutor
from notes_pb2 import Note

def tell(note, context):
    context.set_trailing_metadata([("order-bin", "".join(note.tags).encode())])
    return Note(term=note.term + 1)

def ask(term):
    with grpc.insecure_channel(f"{sys.argv[1]}:5000") as channel:
        stub = channel.unary_unary(
            "/notes.Notes/Tell", Note.SerializeToString, Note.FromString, _registered_method=True
        )
        note = Note(term=term, tags=dict.fromkeys("gfedcba", 1))
        answer, call = stub.with_call(note, wait_for_ready=True)
        order = dict(call.trailing_metadata())["order-bin"].decode()
        sys.stdout.write(f"{answer.term} {order} {time.monotonic()}\\n")
        sys.stdout.flush()

server = grpc.server(ThreadPoolExecutor(2))
handler = grpc.unary_unary_rpc_method_handler(tell, Note.FromString, Note.SerializeToString)
server.add_registered_method_handlers("notes.Notes", {"Tell": handler})
server.add_insecure_port("[::]:5000")
server.start()
for term in range(4):
    threading.Thread(target=ask, args=(term,)).start()
server.wait_for_termination()
"""


@pytest.fixture
def peer(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    file = text_format.Parse(DESCRIPTOR, descriptor_pb2.FileDescriptorProto())
    (tmp_path / "notes_pb2.py").write_text(GENERATED.format(file.SerializeToString()))
    (tmp_path / "peer.py").write_text(PEER)
    return tmp_path / "peer.py"


def test_generated_modules_work_in_each_life_and_runs_repeat(peer):
    def run_world(seed):
        packets = []
        with World(seed) as world:
            world.network.tcp.on_data = lambda _, __, data: packets.append(data)
            first = world.add_host("a").run_program(f"python {peer} b")
            world.add_host("b").run_program(f"python {peer} a")
            world.run_for(3)
            world.crash("a", power=False)
            first.host.machine.restart()
            world.run_for(3)
            assert not world.simulation.limits_met
            return first.output, packets

    output, packets = run_world(5)

    assert (output, packets) == run_world(5) != run_world(6)
    answers = sorted(line.split()[:2] for line in output.splitlines())
    assert answers == [[term, "abcdefg"] for term in "11223344"]
    texts = {describe_packet(packet, repr) for packet in packets}
    tags = " ".join(f'tags {{ key="{key}" value=1 }}' for key in "abcdefg")
    assert {"", "#1=4 (others 0/false) end"} <= texts
    assert any(f"Tell term=3 {tags}" in text for text in texts)
    assert any(
        b"".join(b"\x12\x05\n\x01%c\x10\x01" % key for key in b"abcdefg") in p for p in packets
    )


def test_two_different_proto_files_of_one_name_are_refused_with_a_remedy(run):
    def load(message):
        file = descriptor_pb2.FileDescriptorProto(name="kactors_clash.proto", package="clash")
        file.message_type.add(name=message)
        descriptor_pool.Default().AddSerializedFile(file.SerializeToString())

    run(lambda: [load("One"), load("One")])
    with pytest.raises(NotSimulated, match=r"kactors_clash\.proto.*different names"):
        run(lambda: load("Other"))


OTHER_RELEASE = """
import grpc, grpc._server
from grpc._cython import cygrpc
from kactors.actors import World
{}
def main():
    try:
        {}
    except NotImplementedError as error:
        print(error)
with World(1) as world:
    world.add_host("a").run_program(main, may_exit=True)
    world.run_for(1)
"""


@pytest.mark.parametrize(
    ("change", "use"),
    [
        ("del grpc._server._HandlerCallDetails", "grpc.insecure_channel('a:1')"),
        ("del cygrpc.AioServer", "grpc.aio.server()"),
        ("", "cygrpc.Channel(b'a:1', (), None, 'a new argument')"),
        ("cygrpc.Server = type('Server', (), {'new': 1})", "cygrpc.Server(()).new()"),
    ],
)
def test_a_release_with_another_core_is_refused_with_a_remedy(change, use):
    command = [sys.executable, "-c", OTHER_RELEASE.format(change, use)]
    end = subprocess.run(command, capture_output=True, text=True, check=True)

    assert end.stdout.startswith(f"grpcio {grpc.__version__} cannot be simulated")
    assert "pip install" in end.stdout


@executables
def test_a_program_and_the_real_grpcio_call_each_other(world, peer):
    programs = [
        world.hosts["a"].run_program(f"python {peer} b"),
        world.hosts["b"].run_program(f"env {sys.executable} {peer} a"),
    ]
    world.run_until(lambda: all(one.output.count("\n") >= 4 for one in programs), timeout=10)

    for program in programs:
        answers = sorted(line.split()[:2] for line in program.output.splitlines())
        assert [(term, "".join(sorted(order))) for term, order in answers] == [
            (term, "abcdefg") for term in "1234"
        ]


@executables
@pytest.mark.skipif(not shutil.which("etcd"), reason="etcd is not installed")
def test_a_program_watches_and_writes_the_real_etcd(world, run):
    urls = "--listen-client-urls http://0.0.0.0:2379 --advertise-client-urls http://a:2379"
    world.hosts["a"].run_program(f"etcd --data-dir /var/lib/etcd {urls}")

    def client():
        channel = grpc.insecure_channel("a:2379")
        watch = channel.stream_stream("/etcdserverpb.Watch/Watch")
        events = watch(iter([b"\n\x03\n\x01k"]), wait_for_ready=True)
        next(events)
        put = channel.unary_unary("/etcdserverpb.KV/Put")
        put(b"\n\x01k\x12\x80\x80\x20" + bytes(2**19), timeout=5)
        return len(next(events)) // 2**19, put.future(b"").details(), code_of(channel)

    assert run(client) == (1, "etcdserver: key is not provided", "UNIMPLEMENTED")


OUTSIDE = """
import asyncio, grpc, os
from kactors.actors import World
from tests.programs.grpcio.conftest import code_of, serve

def main():
    try:
        code_of(channel)
    except NotImplementedError as error:
        print(error)

async def ask():
    async with grpc.aio.insecure_channel(target) as other:
        print(await other.unary_unary("/S/Echo")(b"real"))

with World(1) as world:
    server = serve("127.0.0.1:0")
    channel = grpc.insecure_channel(f"127.0.0.1:{server.port}")
    world.add_host("a").run_program(main, may_exit=True)
    world.run_for(1)
server = serve("127.0.0.1:0")
target = f"127.0.0.1:{server.port}"
print(code_of(grpc.insecure_channel(target)), type(server._state.server).__module__)
asyncio.run(ask())
"""


@pytest.mark.live
def test_outside_of_programs_grpcio_is_real_and_programs_cannot_use_that():
    """It runs in another process, because the threads of the real core never end."""
    root = Path(__file__).parents[3]
    command = [sys.executable, "-c", OUTSIDE]
    end = subprocess.run(command, cwd=root, capture_output=True, text=True, check=True)

    refusal, *answers = end.stdout.splitlines()
    assert "a gRPC channel from outside of the simulation" in refusal
    assert answers == ["OK grpc._cython.cygrpc", "b'real'"]


STORE_SERVER = """
import grpc
from concurrent.futures import ThreadPoolExecutor
values = {}
def ask(request, context):
    key, _, value = request.partition(b"=")
    values[key] = value or values.get(key, b"")
    return values[key]
server = grpc.server(ThreadPoolExecutor(1))
server.add_registered_method_handlers("KV", {"Ask": grpc.unary_unary_rpc_method_handler(ask)})
server.add_insecure_port("0.0.0.0:5000")
server.start()
server.wait_for_termination()
"""
STORE = """
import grpc
from kactors.testing import Store
class Client:
    def __init__(self, member):
        self.ask = grpc.insecure_channel(f"{member}:5000").unary_unary("/KV/Ask")
    def read(self, key):
        return self.ask(key.encode(), timeout=3).decode() or None
    def write(self, key, value):
        self.ask(f"{key}={value}".encode(), timeout=3)
STORE = Store(members={"m1": "env python3 server.py"}, client=Client)
"""


@executables
def test_the_client_of_a_store_uses_grpcio(tmp_path, monkeypatch):
    (tmp_path / "server.py").write_text(STORE_SERVER)
    (tmp_path / "store.py").write_text(STORE)
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PATH", str(Path(sys.executable).parent), prepend=os.pathsep)

    result = CliRunner().invoke(main, ["store", "store.py", "--no-faults"])

    assert result.exit_code == 0, result.output
    assert " answered, 0 with an unknown outcome" in result.output


RAFT = """
import grpc
from concurrent.futures import ThreadPoolExecutor

async def answer(node, data):
    request = json.loads(data)
    node.see(term := request.pop("term"))
    granted = term == node.term and getattr(node, request.pop("method"))(**request)
    return json.dumps({"term": node.term, "granted": granted}).encode()

async def call(node, peer, method, **arguments):
    term = node.term
    try:
        data = await send(peer, json.dumps({"method": method, "term": term, **arguments}).encode())
    except grpc.RpcError:
        return None
    node.see((reply := json.loads(data))["term"])
    return reply["granted"] if term == node.term else None

async def listen(node):
    node.server, handle = new_server(node, asyncio.get_running_loop())
    handlers = {"Call": grpc.unary_unary_rpc_method_handler(handle)}
    node.server.add_generic_rpc_handlers([grpc.method_handlers_generic_handler("Raft", handlers)])
    node.server.add_insecure_port(node.address)
    if starting := node.server.start():
        await starting
    node.spawn(node.watch_leader())

Node.call, Node.start = call, listen
"""
TRANSPORTS = {
    "blocking": """
def new_server(node, loop):
    def handle(data, _):
        return asyncio.run_coroutine_threadsafe(answer(node, data), loop).result()
    return grpc.server(ThreadPoolExecutor(4)), handle

def send_blocking(peer, data):
    with grpc.insecure_channel(peer) as channel:
        return channel.unary_unary("/Raft/Call")(data, timeout=TIMEOUT)

def send(peer, data):
    return asyncio.to_thread(send_blocking, peer, data)
""",
    "aio": """
def new_server(node, loop):
    async def handle(data, _):
        return await answer(node, data)
    return grpc.aio.server(), handle

async def send(peer, data):
    async with grpc.aio.insecure_channel(peer) as channel:
        return await channel.unary_unary("/Raft/Call")(data, timeout=TIMEOUT)
""",
}


@pytest.mark.filterwarnings("ignore::kactors.testing.raft.NotChecked")
@pytest.mark.parametrize("transport", TRANSPORTS)
def test_a_raft_on_grpcio_passes_unless_it_has_a_mistake(tmp_path, monkeypatch, transport):
    glue = RAFT + TRANSPORTS[transport]
    right = run_schedule(STORM, load_variant(tmp_path, monkeypatch, glue=glue))
    mistake = MISTAKES["minority commits"]
    wrong = run_schedule(STORM, load_variant(tmp_path, monkeypatch, mistake, glue=glue))

    assert (right.violation, right.limits) == (None, ())
    assert right.acknowledged > 5
    assert "on a quorum" in wrong.violation.invariant
