"""The guide's outbox keeps its promise in the simulation, and as three real processes."""

import asyncio
import re
import socket
import subprocess
import sys
from contextlib import ExitStack, suppress
from pathlib import Path

import aiohttp
import pytest
from aiohttp import web

from tests.guides.programs import GUIDES

GUIDE = (GUIDES / "replicated_service.md").read_text(encoding="utf-8")
SERVICE, TEST = re.findall(r"```python\n(.*?)```", GUIDE, re.DOTALL)


def run_the_test(folder: Path, service: str, *options: str) -> subprocess.CompletedProcess[str]:
    (folder / "outbox.py").write_text(service)
    (folder / "test_outbox.py").write_text(TEST)
    command = [sys.executable, "-m", "pytest", "-q", "--hypothesis-seed=0", *options]
    return subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)


def test_the_service_has_less_than_a_hundred_lines() -> None:
    assert len(SERVICE.splitlines()) < 100


@pytest.mark.slow
def test_hypothesis_finds_nothing_under_partitions_and_crashes(tmp_path: Path) -> None:
    done = run_the_test(tmp_path, SERVICE)
    assert done.returncode == 0, done.stdout[-3000:]


@pytest.mark.slow
def test_hypothesis_finds_a_snapshot_that_forgets_the_counter(tmp_path: Path) -> None:
    (tmp_path / "conftest.py").write_text(
        "from hypothesis import Phase, settings\n"
        "settings.register_profile('unshrunk', phases=[Phase.generate])\n"
        "settings.load_profile('unshrunk')\n"
    )
    assert "`_, self.pending = snapshot`" in GUIDE
    forgetful = SERVICE.replace("self.count, self.pending = snapshot", "_, self.pending = snapshot")
    done = run_the_test(tmp_path, forgetful)
    assert re.search("AssertionError: (each event has|every accepted)", done.stdout), done.stdout


def free_ports(count: int) -> int:
    """Return the first of some consecutive free ports, below those that the kernel gives out."""
    for first in range(21_000, 22_000, count):
        with suppress(OSError), ExitStack() as stack:
            for port in range(first, first + count):
                stack.enter_context(socket.socket()).bind(("127.0.0.1", port))
            return first
    raise AssertionError("no ports are free")


@pytest.mark.live
@pytest.mark.slow
def test_three_processes_lose_no_event_when_each_is_killed_in_turn(tmp_path: Path) -> None:
    (tmp_path / "outbox.py").write_text(SERVICE)
    first_port = free_ports(7)
    webhook = f"http://127.0.0.1:{first_port + 6}/"
    processes: dict[str, subprocess.Popen[bytes]] = {}
    accepted: dict[str, str] = {}
    received: dict[str, str] = {}

    def start(name: str) -> None:
        command = [sys.executable, "outbox.py", name, webhook, str(first_port)]
        processes[name] = subprocess.Popen(command, cwd=tmp_path)

    def kill(name: str) -> None:
        processes[name].kill()
        processes[name].wait()

    async def post(name: str) -> None:
        url, text = f"http://127.0.0.1:{first_port + 'abc'.index(name)}/events", f"#{len(accepted)}"
        while True:
            assert processes[name].poll() is None
            try:
                async with aiohttp.request("POST", url, data=text, raise_for_status=True) as answer:
                    event_id = await answer.text()
            except aiohttp.ClientError:
                await asyncio.sleep(0.05)  # the process does not listen yet
            else:
                assert event_id not in accepted
                accepted[event_id] = text
                return

    async def receive(request: web.BaseRequest) -> web.Response:
        received[request.headers["Id"]] = await request.text()
        if accepted.keys() <= received.keys():
            all_received.set()
        return web.Response()

    async def main() -> None:
        for name in "abc":
            start(name)
        await post("a")
        for name, other in zip("abc", "bca", strict=True):
            kill(name)
            await post(other)
            start(name)
            await post(name)
        # The receiver starts only now, so every event has been pending through the kills.
        runner = web.ServerRunner(web.Server(receive))
        await runner.setup()
        await web.TCPSite(runner, "127.0.0.1", first_port + 6).start()
        await all_received.wait()
        await runner.cleanup()

    all_received = asyncio.Event()
    try:
        asyncio.run(asyncio.wait_for(main(), 180))
    finally:
        for name in processes:
            kill(name)
    assert len(accepted) == 7
    assert accepted.items() <= received.items()
