"""The chart in ``shop`` on real containers: installed, upgraded, and served when a node is lost.

``python -m tests.cluster.live.cri.chart DATA`` prints times and memory as JSON.
"""

import json
import re
import socket
import sys
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import partial
from http.client import HTTPConnection, HTTPException
from pathlib import Path
from typing import Any, Final

import trio  # noqa: TID251 - containers are live

from tests.cluster.live.cri.images import write_python
from tests.cluster.live.running import PATIENCE, Running, up
from tests.kubectl.programs import Program, unpacked

CHART: Final = str(Path(__file__).parent / "shop")
#: The node that is lost: the other one forwards node ports to the machine.
LOST: Final = "n2"
_PORTS: Final = range(30_100, 32_000)
#: What the processes of a cluster are, by their command lines.
_KINDS: Final = (
    (r"kactors.cluster.live .* m\d+", "masters"),
    (r"kactors.cluster.live .* n\d+", "kubelets"),
    (r"kactors.cli.main up", "supervisor"),
    (r"containerd-shim", "shims"),
    (r"containerd", "containerd"),
    (r"/programs/", "the chart's programs"),
)


def free_port() -> int:
    """Return a port for nodes that is free on this machine."""
    for port in _PORTS:
        with socket.socket() as probe, suppress(OSError):
            probe.bind(("127.0.0.1", port))
            return port
    raise AssertionError("all are taken")


def fetch(port: int) -> str:
    """Return the page of the shop; nothing if it is not served."""
    connection = HTTPConnection("127.0.0.1", port, timeout=5)
    try:
        connection.request("GET", "/", headers={"Host": "shop.example"})
        answer = connection.getresponse()
        page = answer.read().decode().strip()
    except OSError, HTTPException:
        return ""
    finally:
        connection.close()
    return page if answer.status == 200 else ""


async def until(port: int, holds: Callable[[str], bool]) -> str:
    """Wait until something holds for the page; return it."""
    with trio.fail_after(PATIENCE):
        while not holds(page := await trio.to_thread.run_sync(fetch, port)):
            await trio.sleep(0.1)
    return page


def _descendants(pid: int) -> Iterator[int]:
    yield pid
    for task in Path(f"/proc/{pid}/task").glob("*/children"):
        with suppress(OSError):
            for child in task.read_text().split():
                yield from _descendants(int(child))


def memory(supervisor: int) -> dict[str, int]:
    """Return the MB that the processes of a cluster have, each shared page counted once."""
    found = Counter[str]()
    for pid in _descendants(supervisor):
        with suppress(OSError):
            words = Path(f"/proc/{pid}/cmdline").read_bytes().replace(b"\0", b" ").decode()
            kind = next((name for form, name in _KINDS if re.search(form, words)), "others")
            rollup = Path(f"/proc/{pid}/smaps_rollup").read_text()
            found[kind] += int(re.findall(r"^Pss: +(\d+)", rollup, re.MULTILINE)[0])
    return {kind: round(kilobytes / 1000) for kind, kilobytes in found.items()}


async def story(cluster: Running, data: Path, began: float) -> dict[str, Any]:
    """Install the chart, upgrade it and lose a node; return what was seen."""
    await cluster.until_ready()
    facts: dict[str, Any] = {
        "seconds until nodes were ready": round(trio.current_time() - began, 1)
    }
    port = free_port()
    folder = unpacked()
    environment = {
        "KUBECONFIG": str(data / "kubeconfig"), "HOME": str(data), "PATH": "/usr/bin:/bin",
    }  # fmt: skip
    helm = Program(folder / "helm" / "helm", environment)

    async def run(*words: str) -> None:
        await trio.to_thread.run_sync(partial(helm, *words, "--set", f"port={port},node={LOST}"))

    await run("install", "tea", CHART)
    facts["first page"] = await until(port, bool)
    facts["seconds until the first page"] = round(trio.current_time() - began, 1)
    facts["ordered"] = await until(port, lambda page: page.endswith("1 orders"))
    facts["megabytes"] = memory(cluster.process.pid)

    start = trio.current_time()
    await run("upgrade", "tea", CHART, "--set", "greeting=Good evening", "--wait")
    facts["upgraded"] = await until(port, lambda page: "evening" in page and "2 orders" in page)
    facts["seconds of the upgrade"] = round(trio.current_time() - start, 1)

    start = trio.current_time()
    pull = [
        "nsenter",
        f"--target={cluster.pid(LOST)}",
        "--net",
        "ip",
        "link",
        "set",
        "eth0",
        "down",
    ]
    await trio.run_process(pull)
    await until(port, lambda page: not page)
    facts["served again"] = await until(port, bool)
    facts["seconds without the node"] = round(trio.current_time() - start, 1)
    return facts


async def main(data: Path) -> dict[str, Any]:
    """Bring a cluster up, and return what was seen."""
    write_python(data / "images")
    began = trio.current_time()
    async with up(data, "--runtime", "containerd") as cluster:
        return await story(cluster, data, began)


if __name__ == "__main__":
    sys.stdout.write(json.dumps(trio.run(main, Path(sys.argv[1])), indent=1) + "\n")
