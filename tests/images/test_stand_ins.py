"""Stand-ins answer programs and probes for the simulated containers of an image."""

from pathlib import Path

import pytest

from kactors.images import ImageError, StandIn, load_images
from kactors.node.runtime.programs.stand_ins import probe_error
from kactors.operators.runs.snapshots import Settled
from kactors.runtime import sleep
from kactors.runtime.sim import run
from kactors.scenario import (
    Always,
    Apply,
    Exec,
    Not,
    Scale,
    Scenario,
    Topology,
    deployment,
    service,
)

DATABASE = """
from kactors.images import StandIn

class Database(StandIn):
    image = "example.org/database"
    started = False

    async def answer(self, call):
        self.started |= (call.method, call.path) == ("POST", "/start") and call.json() == "now"
        members = [peer.started for peer in self.peers]  # also while a peer does not listen yet
        if call.path == "/members":
            return {call.query["as"]: members}
        return 200 if self.started else (503, "not started")
"""
CLIENT = """
import socket, time, urllib.request

def ask(url, body=None):
    try:
        return urllib.request.urlopen(url, body).read().decode()
    except urllib.error.HTTPError as problem:
        return f"{problem.code} {problem.read().decode()}"

time.sleep(25)
for address in socket.gethostbyname_ex("db.default.svc.cluster.local")[2]:
    print(ask(f"http://{address}:8080/ready"), ask(f"http://{address}:8080/start", b'"now"'))
print(ask(f"http://{address}:8080/members?as=started"))
time.sleep(1000)
"""
WAITING_CLIENT = """
import contextlib, socket, time

while True:
    with contextlib.suppress(OSError):
        connection = socket.create_connection(("db.default.svc.cluster.local", 80), 1)
        connection.settimeout(None)
        print(connection.recv(1) or "closed")
        time.sleep(1000)
    time.sleep(1)
"""
GREETER = """
from kactors.images import StandIn

class Greeter(StandIn):
    image = "example.org/greeter"

    async def serve(self, stream):
        await stream.send_all(await stream.receive_some() + self.environment["password"].encode())
"""
GUEST = """
import socket, ssl, time

time.sleep(20)
context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
for wrap in (lambda plain: plain, context.wrap_socket):
    with wrap(socket.create_connection(("db.default.svc.cluster.local", 8080))) as connection:
        connection.sendall(b"open ")
        print(connection.makefile().read())
time.sleep(1000)
"""


@pytest.mark.slow
def test_pods_get_ready_when_a_program_has_started_their_stand_ins(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    (tmp_path / "database.py").write_text(DATABASE)
    (tmp_path / "client.py").write_text(CLIENT)
    probe = {"httpGet": {"path": "/ready", "port": 8080}, "periodSeconds": 1}
    container = {"readinessProbe": probe, "ports": [{"containerPort": 8080}]}
    names = service("db")
    names["spec"] |= {"clusterIP": "None", "publishNotReadyAddresses": True}
    database = deployment(
        "db",
        2,
        image="example.org/database:3",
        behaviour={"up-seconds": "uniform(0,15)"},
        container=container,
    )
    outcome = Scenario(
        name="stand-ins",
        topology=Topology.of(masters=1, nodes=1),
        workload=(names,),
        setup=(database,),
        programs=(f"python {tmp_path / 'client.py'}",),
        images=(tmp_path / "database.py",),
        chaos_s=1,
    ).run()

    assert not outcome.violations
    assert outcome.timeline.phases["come up"] < -25
    assert not outcome.real_images
    lines = capsys.readouterr().out.splitlines()
    assert lines == ["503 not started ", "503 not started ", '{"started": [true, true]}']


@pytest.mark.slow
def test_a_container_that_ends_closes_its_connections(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    (tmp_path / "database.py").write_text(DATABASE)
    (tmp_path / "client.py").write_text(WAITING_CLIENT)
    Scenario(
        name="stand-ins",
        topology=Topology.of(masters=1, nodes=1),
        workload=(service("db"),),
        setup=(deployment("db", 1, image="example.org/database:3"),),
        script=(Scale("db", replicas=0, at_s=5),),
        programs=(f"python {tmp_path / 'client.py'}",),
        images=(tmp_path / "database.py",),
        chaos_s=6,
    ).run()

    assert capsys.readouterr().out == "closed\n"


@pytest.mark.slow
def test_a_stand_in_speaks_its_own_protocol_with_and_without_tls_and_reads_secrets(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    (tmp_path / "greeter.py").write_text(GREETER)
    (tmp_path / "guest.py").write_text(GUEST)
    secret = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "users"}}
    container = {
        "readinessProbe": {"httpGet": {"port": 8080}},
        "ports": [{"containerPort": 8080}],
        "envFrom": [{"secretRef": {"name": "users"}}],
    }
    names = service("db")
    names["spec"]["clusterIP"] = "None"
    outcome = Scenario(
        name="stand-ins",
        topology=Topology.of(masters=1, nodes=1),
        workload=(
            secret | {"stringData": {"password": "sesame"}},
            names,
            deployment("db", 1, image="example.org/greeter", container=container),
        ),
        programs=(f"python {tmp_path / 'guest.py'}",),
        images=(tmp_path / "greeter.py",),
        chaos_s=30,
    ).run()

    assert not outcome.violations
    assert capsys.readouterr().out.splitlines() == ["open <redacted password>"] * 2


@pytest.mark.parametrize(
    ("source", "said"),
    [
        ("1 / 0", "fails with ZeroDivisionError"),
        ("", "has no subclass of kactors.images.StandIn"),
        (DATABASE.replace("example.org/database", "A B"), "is not the name of an image"),
        (DATABASE.replace("def answer", "def reply"), "has no method answer"),
    ],
)
def test_a_file_without_a_usable_stand_in_is_refused(
    tmp_path: Path, source: str, said: str
) -> None:
    (tmp_path / "database.py").write_text(source)
    with pytest.raises(ImageError, match=said):
        load_images(tmp_path / "database.py")


def test_the_stand_ins_of_the_documentation_can_be_loaded() -> None:
    images = load_images(Path(__file__).parents[2] / "docs" / "found" / "databases.py")
    assert images.find("apache/nifi:1.12.1").stand_in.__name__ == "Nifi"


COMMANDS = """
from kactors.images import StandIn

class Database(StandIn):
    image = "example.org/database"
    started = False

    def execute(self, command):
        self.started |= command == ["db", "start"]
        if command[0] == "db":
            return "running" if self.started else (1, "stopped")
"""


def test_a_stand_in_answers_commands_and_exec_probes(tmp_path: Path) -> None:
    (tmp_path / "database.py").write_text(COMMANDS)
    container = {"name": "db", "image": "example.org/database:3"}
    container |= {"readinessProbe": {"exec": {"command": ["db", "status"]}, "periodSeconds": 1}}
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "db"}}
    commands = {25: ["db", "start"], 26: ["echo", "shell"]}
    outcome = Scenario(
        name="commands",
        topology=Topology.of(masters=1, nodes=1, dns_replicas=0),
        script=(
            Apply({**pod, "spec": {"containers": [container]}}, at_s=0),
            *(Exec("db", command=command, at_s=at_s) for at_s, command in commands.items()),
        ),
        goals=(Always("not ready before its start", Not(Settled()), after=1, until=24),),
        images=(tmp_path / "database.py",),
        chaos_s=27,
    ).run()

    assert not outcome.violations
    assert [step.output.strip() for step in outcome.timeline.steps[1:]] == ["running", "shell"]


@pytest.mark.parametrize("probe", [{"httpGet": {"port": 80}}, {"exec": {"command": ["check"]}}])
def test_a_probe_of_a_slow_stand_in_times_out(probe) -> None:
    class Slow(StandIn):
        async def answer(self, _):
            await sleep(2)
            return "ok"

        execute = answer

    async def main() -> None:
        slow = Slow({}, "10.0.0.1", {}, list)
        assert await probe_error(slow, probe, 80)
        assert not await probe_error(slow, {**probe, "timeoutSeconds": 3}, 80)

    run(main)
