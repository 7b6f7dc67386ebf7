"""The files of a user's project.

Each piece of code defines ``Mine``, has a bug if ``BUG`` is true, and calls ``at_work()`` when the
command is in the middle of its work. With ``LONG``, that work does not end by itself.
"""

import json

SCENARIO = """
from kactors.scenario import *
class Right(Predicate):
    def missing(self, view):
        at_work()
        return "wrong" if BUG else ""
SCENARIO = Mine = Scenario(
    name="mine",
    topology=Topology.of(masters=1, nodes=1, dns_replicas=0, detail="fast"),
    goals=(Always("right", Right()),),
    chaos_s=10**6 if LONG else 1,
)
"""
OPERATED = f"""{SCENARIO}
import attrs
SCENARIO = Mine = attrs.evolve(
    Mine, workload=(deployment("web", 1),), script=(Scale("web", replicas=2, at_s=1),), chaos_s=3
)
"""
SUBJECT = """
from typing import NamedTuple
from kactors.testing import Subject
class Outcome(NamedTuple):
    schedule: int
    violation: str | None
class Mine(Subject):
    name = "mine"
    def draw(self, seed, number):
        return number
    def run(self, schedule):
        at_work()
        return Outcome(schedule, "wrong" if BUG else None)
    def signature(self, outcome):
        return outcome.violation
if __name__ == "__main__":
    from kactors.cli.chaos.subjects import hunt_command
    hunt_command(Mine)()
"""
RAFT = """
import minimal_raft
class Node(minimal_raft.Node):
    def advance_commit(self):
        at_work()
        super().advance_commit()
        if BUG:
            self.commit = len(self.log)
class Mine(minimal_raft.MinimalRaft):
    def start(self, seat):
        return Node(seat)
"""
STORE = """
import socket
from kactors.testing import Store
def ask(request):
    with socket.create_connection(("m1", 80), 1) as member:
        member.send(request.encode())
        return member.recv(99).decode()
class Client:
    def __init__(self, member):
        pass
    def write(self, key, value):
        ask(f"{key} {value}")
    def read(self, key):
        value = ask(key) or None
        return "never written" if BUG and value else value
Mine = Store(members={"m1": "python member.py"}, client=Client, faults=["pause"])
"""
NODE = """
import json
for line in sys.stdin:
    request = json.loads(line)
    body = request["body"]
    reply = {"type": body["type"] + "_ok", "in_reply_to": body["msg_id"]}
    if "echo" in body:
        reply["echo"] = "wrong" if BUG else body["echo"]
    print(json.dumps({"src": request["dest"], "dest": request["src"], "body": reply}), flush=True)
"""
MODEL = """
from kactors.checking import REFUSED
class Mine:
    def initial(self):
        return 0
    def step(self, state, operation):
        at_work()
        return REFUSED if BUG else state
"""
PLUGIN = """
from kactors.cluster import ScorePlugin
class Mine(ScorePlugin):
    name = "Mine"
    calls = 0
    def score(self, state, pod, node):
        at_work()
        self.calls += 1
        return 101 if BUG and self.calls > 2 else self.calls % 2
"""
SWEEP = """
import contextlib, socket
from kactors.testing import sweep
def start(world):
    at_work()
    world.add_host("server").run_program("python server.py")
def workload():
    answers = []
    for _ in range(60 if LONG else 1):
        with contextlib.suppress(OSError), socket.create_connection(("server", 80), 5) as peer:
            answers.append(peer.recv(9))
    return answers
def check(answers):
    assert not BUG or answers == [b"hi"]
def test_mine():
    sweep(start, workload, check)
"""
_SERVER = """
import socket
listener = socket.create_server(("", 80))
while True:
    listener.accept()[0].send(b"hi")
"""
_MEMBER = """
import contextlib, socket
listener, data = socket.create_server(("", 80)), {}
while True:
    with contextlib.suppress(OSError), listener.accept()[0] as client:
        key, _, value = client.recv(99).partition(b" ")
        data[key] = value or data.get(key, b"")
        client.send(data[key])
"""
_POD = {
    "apiVersion": "v1",
    "kind": "Pod",
    "metadata": {"name": "web", "namespace": "default"},
    "spec": {"containers": [{"name": "web", "image": "web:1"}]},
}
_NODE = {
    "apiVersion": "v1",
    "kind": "Node",
    "metadata": {"name": "n1"},
    "status": {"allocatable": {"cpu": "1", "memory": "1Gi", "pods": "9"}},
}
DATA = {
    "server.py": _SERVER,
    "member.py": _MEMBER,
    "jobs.csv": "name,arrival,duration,cpu\na,0,5,1\nb,1,5,2\n",
    "history.jsonl": '{"client":1,"op":"get","key":"x","call":1,"return":2,"result":null}\n',
    "app/web.json": json.dumps(_POD),
    "dump.json": json.dumps({"apiVersion": "v1", "kind": "List", "items": [_NODE, _POD]}),
}
