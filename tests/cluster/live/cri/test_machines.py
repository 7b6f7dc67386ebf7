"""Machines of hosts: their network, its faults, and what is left of them when they end."""

import os
import signal
import subprocess
import sys
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager
from pathlib import Path

import pytest
import trio  # noqa: TID251 - machines are live

from kactors.cluster.live.data_directory import DataDirectory
from kactors.cluster.live.machines.link_faults import SwitchRules, has_live_form
from kactors.cluster.live.machines.machines import Machines
from kactors.cluster.live.machines.namespaces import ADDRESS, PORT, WayOut
from kactors.cluster.live.settings import LiveSettings
from kactors.transport.latency import Constant
from kactors.transport.link import ANY, LinkRule
from tests.cluster.live.cri.conftest import containers_alone, state_after, state_of_machine

pytestmark = [pytest.mark.slow, pytest.mark.containers, pytest.mark.live]

HOSTS = ("m1", "m2", "m3")
SETTINGS = LiveSettings(
    masters=3, nodes=0, runtime="containerd",
    endpoints={name: f"127.0.0.1:{number}" for number, name in enumerate(HOSTS, 1)},
)  # fmt: skip
#: Seconds in which a packet that nobody drops has arrived, on a busy machine too.
PATIENCE = "20"


@pytest.fixture(autouse=True)
def _alone() -> Iterator[None]:
    with containers_alone():
        yield


@asynccontextmanager
async def machines(root: Path, ended: list[str] | None = None) -> AsyncIterator[Machines]:
    """Have three masters' machines there, each with a server that says its name."""
    made = Machines(DataDirectory(root), SETTINGS, (ended if ended is not None else []).append)
    async with trio.open_nursery() as nursery:
        servers = []
        try:
            await made.begin(nursery)
            for host in HOSTS:
                page = root / host
                page.mkdir()
                (page / "name").write_text(f"{host}\n")
                pid = await made.ensure(host)
                command = ["nsenter", f"--target={pid}", "--net", "--"]
                command += ["busybox", "httpd", "-f", "-p", "80", "-h", str(page)]
                servers.append(subprocess.Popen(command))
            yield made
        finally:
            for server in servers:
                server.kill()
                server.wait()
            await made.end()


async def ask(made: Machines, source: str, number: int, seconds: str = PATIENCE) -> str:
    """Ask one master from another for its name; return the last line of the answer."""
    script = f"printf 'GET /name HTTP/1.0\r\n\r\n' | busybox nc -w {seconds} 172.31.0.{number} 80"
    done = await trio.run_process(
        ["nsenter", f"--target={made.pid(source)}", "--net", "--", "sh", "-c", script],
        capture_stdout=True, capture_stderr=True, check=False,
    )  # fmt: skip
    return done.stdout.decode().strip().rpartition("\n")[2]


async def until_served(made: Machines) -> None:
    """Wait until the servers listen."""
    with trio.fail_after(180):
        for number in (1, 2, 3):
            while await ask(made, "m1", number) != f"m{number}":
                await trio.sleep(0.05)


async def _links(root: Path) -> None:
    async with machines(root) as made:
        await until_served(made)
        rules = SwitchRules(lambda: made.switch)
        rules.set("one way", "m1", "m2", LinkRule(cut=True))
        assert await ask(made, "m1", 2, "1") == ""
        assert await ask(made, "m3", 2) == "m2"
        assert rules.felt("one way") > 0
        rules.set("alone", "m3", ANY, LinkRule(cut=True))
        rules.clear("one way")
        assert await ask(made, "m1", 2) == "m2"
        assert await ask(made, "m3", 1, "1") == ""
        rules.spare(("m1", "m3"))
        assert await ask(made, "m3", 1) == "m1"
        assert await ask(made, "m3", 2, "1") == ""
        rules.set("lossy", "m1", "m2", LinkRule(loss=1.0))
        assert await ask(made, "m1", 2, "1") == ""
        rules.clear_all()
        assert await ask(made, "m3", 2) == "m2"
        assert rules.felt("alone") > 0


def test_links_between_machines_are_cut_and_mended(tmp_path: Path) -> None:
    trio.run(_links, tmp_path)


def test_what_packets_cannot_do_has_no_live_form() -> None:
    assert has_live_form(LinkRule(cut=True))
    assert has_live_form(LinkRule(throughput=1000.0))
    assert not has_live_form(LinkRule(latency=Constant(1.0)))
    assert not has_live_form(LinkRule(duplicate=0.5))


async def until_unchanged(file: Path) -> int:
    """Wait until nothing is written into a file; return its size."""
    size = -1
    with trio.fail_after(180):
        while (found := file.stat().st_size) != size:
            size = found
            await trio.sleep(0.2)
    return size


async def _life(root: Path) -> None:
    ended: list[str] = []
    async with machines(root, ended) as made:
        await until_served(made)
        before = made.pid("m2")
        ticking = root / "ticks"
        script = f"while :; do echo x >> {ticking}; sleep 0.01; done"
        clock = subprocess.Popen(["sh", "-c", script], start_new_session=True)
        try:
            made.join("m1", clock.pid)
            with trio.fail_after(180):
                while not ticking.exists():
                    await trio.sleep(0.01)
            assert made.freeze("m1", frozen=True)
            size = await until_unchanged(ticking)
            made.freeze("m1", frozen=False)
            with trio.fail_after(180):
                while ticking.stat().st_size == size:
                    await trio.sleep(0.01)
        finally:
            os.killpg(clock.pid, signal.SIGKILL)
            clock.wait()
        made.kill("m2")
        with trio.fail_after(180):
            while ended != ["m2"]:
                await trio.sleep(0.01)
        assert await made.ensure("m2") != before


def test_a_machine_is_frozen_ends_and_is_made_again(tmp_path: Path) -> None:
    trio.run(_life, tmp_path)


async def _proxied(root: Path) -> None:
    async with machines(root) as made, trio.open_nursery() as nursery:

        async def echo(stream: trio.SocketStream) -> None:
            await stream.send_all(b"heard " + await stream.receive_some())

        listeners = await trio.open_tcp_listeners(0, host="127.0.0.1")
        port = listeners[0].socket.getsockname()[1]
        nursery.start_soon(trio.serve_listeners, echo, listeners)
        await nursery.start(WayOut(made.switch, lambda _: True, 3129).run)

        async def connect(host: str, proxy: int) -> str:
            request = f"CONNECT 127.0.0.1:{port} HTTP/1.1\\r\\nHost: echo\\r\\n\\r\\nhello"
            script = f"printf '{request}' | busybox nc -w {PATIENCE} {ADDRESS} {proxy}"
            around = ["nsenter", f"--target={made.pid(host)}", "--net", "--", "sh", "-c"]
            done = await trio.run_process([*around, script], capture_stdout=True, check=False)
            return done.stdout.decode()

        as_node = "ip addr del 172.31.0.2/12 dev eth0; ip addr add 172.16.0.2/12 dev eth0"
        await trio.run_process(
            ["nsenter", f"--target={made.pid('m2')}", "--net", "--", "sh", "-c", as_node]
        )
        assert (await connect("m2", 3129)).endswith("\r\n\r\nheard hello")
        assert "403" in await connect("m2", PORT)  # the machine's own loopback
        assert await connect("m1", 3129) == ""  # no node
        nursery.cancel_scope.cancel()


def test_nodes_alone_reach_registries_and_nobody_the_machines_loopback(tmp_path: Path) -> None:
    trio.run(_proxied, tmp_path)


PROGRAM = """
import sys, trio
from pathlib import Path
from tests.cluster.live.cri.test_machines import machines

async def main():
    async with machines(Path(sys.argv[1])) as made:
        print(made.switch, *(made.pid(host) for host in ("m1", "m2", "m3")), flush=True)
        await trio.sleep_forever()

trio.run(main)
"""


def test_nothing_is_left_of_machines_whose_supervisor_was_killed(tmp_path: Path) -> None:
    before = state_of_machine(tmp_path)
    program = subprocess.Popen(
        [sys.executable, "-c", PROGRAM, str(tmp_path)], stdout=subprocess.PIPE, text=True,
        start_new_session=True,
    )  # fmt: skip
    assert program.stdout is not None
    pids = program.stdout.readline().split()
    assert len(pids) == 4
    os.killpg(program.pid, signal.SIGKILL)
    program.wait()
    program.stdout.close()
    trio.run(_until_gone, pids)
    trio.run(_next_start, tmp_path)
    assert state_after(tmp_path, before) == before


async def _until_gone(pids: list[str]) -> None:
    with trio.fail_after(180):
        while any(Path("/proc", pid).exists() for pid in pids):
            await trio.sleep(0.05)


async def _next_start(root: Path) -> None:
    made = Machines(DataDirectory(root), SETTINGS, [].append)
    async with trio.open_nursery() as nursery:
        await made.begin(nursery)
        await made.end()
