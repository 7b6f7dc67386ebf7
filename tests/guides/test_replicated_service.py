"""The guide's outbox keeps its promise in the simulation, and as real processes."""

import asyncio
import os
import re
import resource
import signal
import socket
import subprocess
import sys
import threading  # noqa: TID251 - reads the logs of real processes
from collections.abc import Callable
from contextlib import ExitStack, suppress
from functools import partial
from itertools import count, cycle
from pathlib import Path

import aiohttp
import pytest
from aiohttp import web

from kactors.actors import LiveWorld
from kactors.replication import ReplicaClient
from kactors.transport import TcpTransport
from tests.guides.programs import GUIDES
from tests.pytest_plugin.inner_runs import WITHOUT_LITERALS
from tests.seeds import usually

GUIDE = (GUIDES / "replicated_service.md").read_text(encoding="utf-8")
SERVICE, TEST = re.findall(r"```python\n(.*?)```", GUIDE, re.DOTALL)


def run_the_test(folder: Path, service: str, examples: int) -> subprocess.CompletedProcess[str]:
    (folder / "outbox.py").write_text(service)
    (folder / "test_outbox.py").write_text(TEST.replace("examples=25", f"examples={examples}"))
    command = [
        sys.executable,
        "-m",
        "pytest",
        "-q",
        "-p",
        "hypothesispytest",
        "--hypothesis-seed=0",
    ]
    env = {**os.environ, "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    return subprocess.run(command, cwd=folder, env=env, capture_output=True, text=True, check=False)


def test_the_service_has_less_than_a_hundred_lines() -> None:
    assert len(SERVICE.splitlines()) < 100


@pytest.mark.slow
def test_hypothesis_finds_nothing_under_partitions_and_crashes(tmp_path: Path) -> None:
    (tmp_path / "conftest.py").write_text(WITHOUT_LITERALS)
    done = run_the_test(tmp_path, SERVICE, usually(5, nightly=100))
    assert done.returncode == 0, done.stdout[-3000:]


@pytest.mark.nightly
def test_hypothesis_finds_a_snapshot_that_forgets_the_counter(tmp_path: Path) -> None:
    (tmp_path / "conftest.py").write_text(
        "from hypothesis import Phase, settings\n"
        "settings.register_profile('unshrunk', phases=[Phase.generate])\n"
        "settings.load_profile('unshrunk')\n"
    )
    assert "`_, self.pending = snapshot`" in GUIDE
    forgetful = SERVICE.replace("self.count, self.pending = snapshot", "_, self.pending = snapshot")
    done = run_the_test(tmp_path, forgetful, 25)
    assert re.search(r"ReplicasDiffer: .* self.count is 1 on \w, but 0", done.stdout), done.stdout


def free_ports(number: int, above: int = 18_000) -> int:
    """Return the first of some consecutive free ports, below those of the kernel and clusters."""
    for first in range(above, above + 1000, number):
        with suppress(OSError), ExitStack() as stack:
            for port in range(first, first + number):
                stack.enter_context(socket.socket()).bind(("127.0.0.1", port))
            return first
    raise AssertionError("no ports are free")


#: The next version of the service, whose command has a further field.
UPGRADED = (
    SERVICE.replace("    text: str\n", '    text: str\n    topic: str = ""\n')
    .replace("= command.text", "= command.topic + command.text")
    .replace("Add(await request.text())", "Add(await request.text(), request.query_string)")
)


class Deployment:
    """Processes of the outbox, with clients that post events and a receiver of them."""

    def __init__(self, folder: Path) -> None:
        self.folder, self.first_port = folder, free_ports(16)
        self.processes: dict[str, subprocess.Popen[bytes]] = {}
        self.logs = dict.fromkeys("abcd", "")
        self.accepted: dict[str, str] = {}
        self.received: dict[str, str] = {}
        self.numbers = count()
        self.topic = ""

    def port(self, name: str) -> int:
        return self.first_port + "abcdef".index(name)

    def spawn(self, name: str, service: str) -> subprocess.Popen[bytes]:
        program = self.folder / f"{name}.py"
        program.write_text(service)
        webhook = f"http://127.0.0.1:{self.port('f')}/"
        command = [sys.executable, program, name, webhook, str(self.first_port)]
        # A pipe, because the limit that fills the disk would apply to a file, too.
        process = subprocess.Popen(command, cwd=self.folder, stderr=subprocess.PIPE)
        self.processes[name], self.logs[name] = process, ""
        threading.Thread(target=self.read_log, args=(name, process), daemon=True).start()
        return process

    async def start(self, name: str, service: str) -> None:
        """Start a process, and wait until it has accepted an event."""
        process = self.spawn(name, service)
        while not await self.post(name):
            assert process.poll() is None, self.logs[name]

    def read_log(self, name: str, process: subprocess.Popen[bytes]) -> None:
        assert process.stderr is not None
        with process.stderr:
            for line in process.stderr:
                self.logs[name] += line.decode()

    async def stop(self, name: str, number: signal.Signals) -> int:
        self.processes[name].send_signal(number)
        return await asyncio.to_thread(self.processes[name].wait)

    async def post(self, name: str, topic: str = "") -> bool:
        """Post an event after a short pause; return whether it was accepted."""
        await asyncio.sleep(0.1)
        url, text = f"http://127.0.0.1:{self.port(name)}/?{topic}", f"#{next(self.numbers)}"
        try:
            async with aiohttp.request("POST", url, data=text, raise_for_status=True) as answer:
                event_id = await answer.text()
        except aiohttp.ClientError:
            return False
        assert event_id not in self.accepted
        self.accepted[event_id] = topic + text
        return True

    async def keep_posting(self) -> None:
        for name in cycle("abcd"):
            await self.post(name, self.topic)

    async def receive(self, request: web.BaseRequest) -> web.Response:
        self.received[request.headers["Id"]] = await request.text()
        return web.Response()


async def until(condition: Callable[[], object]) -> None:
    while not condition():
        await asyncio.sleep(0.05)


async def operate(group: Deployment, admin: ReplicaClient) -> None:
    """Upgrade a running group, let its disks and processes fail, and replace a member."""
    # A rolling upgrade, in which a client uses the new field before the last member knows it.
    for name in "ab":
        assert await group.stop(name, signal.SIGTERM) == 0, group.logs[name]
        await group.start(name, UPGRADED)
    await group.stop("c", signal.SIGTERM)
    while not await group.post("a", "early"):
        pass
    old = group.spawn("c", SERVICE)
    await until(lambda: old.poll() and "cannot read the command" in group.logs["c"])
    await group.start("c", UPGRADED)
    group.topic = "orders"

    # The leader's disk is full for more failures than an actor is allowed by default.
    full = next(member.host for member in await admin.members() if member.leads)
    limit = partial(resource.prlimit, group.processes[full].pid, resource.RLIMIT_FSIZE)
    before = limit((0, limit()[1]))
    await until(lambda: group.logs[full].count("restarts in") > 5)
    limit(before)

    # Without the replica whose disk was full, this would leave no majority.
    killed = next(name for name in "abc" if name != full)
    await group.stop(killed, signal.SIGKILL)
    await admin.members()
    await group.start(killed, UPGRADED)

    # No process is told the address of d, and in the end the only majority includes d.
    async with asyncio.TaskGroup() as tasks:
        tasks.create_task(group.start("d", UPGRADED))
        await admin.add_member("d", f"127.0.0.1:{group.port('d') + 10}")
    await admin.remove_member("a")
    assert await group.stop("a", signal.SIGTERM) == 0, group.logs["a"]
    await group.stop("b", signal.SIGKILL)
    while not await group.post("c"):
        pass


@pytest.mark.live
@pytest.mark.skipif(not hasattr(resource, "prlimit"), reason="only Linux can limit another process")
@pytest.mark.nightly
def test_real_processes_lose_no_event_through_upgrades_and_failures(tmp_path: Path) -> None:
    group = Deployment(tmp_path)
    peers = {name: f"127.0.0.1:{group.port(name) + 10}" for name in "abc"}
    tcp = partial(TcpTransport, host="admin", listen=None, peers=peers, tls=None)

    async def main() -> None:
        await asyncio.gather(*(group.start(name, SERVICE) for name in "abc"))
        async with LiveWorld() as world, asyncio.TaskGroup() as tasks:
            host = world.add_host("admin", lambda life: tcp(incarnation=life))
            load = [tasks.create_task(group.keep_posting()) for _ in range(4)]
            await operate(group, ReplicaClient(host.system, "outbox", peers, timeout=60))
            for task in load:
                task.cancel()
        # The receiver starts only now, so every event has been pending through all of that.
        runner = web.ServerRunner(web.Server(group.receive))
        await runner.setup()
        await web.TCPSite(runner, "127.0.0.1", group.port("f")).start()
        await until(lambda: group.accepted.keys() <= group.received.keys())
        await runner.cleanup()

    try:
        asyncio.run(asyncio.wait_for(main(), 300))
    finally:
        for process in group.processes.values():
            process.kill()
            process.wait()
    assert len(group.accepted) > 20
    assert group.accepted.items() <= group.received.items()
    assert not any("differs" in log for log in group.logs.values())
