"""``kactors up --runtime process``: an HTTP server behind a Service is killed, and comes back.

Where the machine has IPv6, the cluster has it, too.
"""

import json
import os
import signal
import sys
from pathlib import Path

import pytest
import trio  # noqa: TID251 - processes are live

from kactors.api.meta import is_true
from kactors.api.objects import Object, field
from kactors.client.rest import Client
from kactors.cluster.live.access import connect_to_cluster
from kactors.cluster.live.containers.services import check_ipv6, client_address, port_of
from kactors.cluster.live.data_directory import DataDirectory
from kactors.cluster.live.errors import LiveClusterError
from kactors.cluster.manifests import apply
from kactors.transport.endpoint import split_endpoint
from tests.cluster.live.running import PATIENCE, up
from tests.cluster.live.test_up import persistently

pytestmark = [pytest.mark.slow, pytest.mark.live]

LABELS = {"app": "web"}
COMMAND = [sys.executable, "-m", "http.server", "$(PORT)", "--bind", "$(HOST)"]
POD: Object = {
    "apiVersion": "v1",
    "kind": "Pod",
    "metadata": {"name": "web", "labels": LABELS},
    "spec": {
        "containers": [
            {
                "name": "web",
                "image": "example.org/web:1",
                "ports": [{"containerPort": 8080}],
                "readinessProbe": {
                    "tcpSocket": {"port": 8080}, "periodSeconds": 1, "failureThreshold": 1,
                },
            }
        ]
    },
}  # fmt: skip
SERVICE: Object = {
    "apiVersion": "v1",
    "kind": "Service",
    "metadata": {"name": "web"},
    "spec": {
        "type": "NodePort",
        "ipFamilyPolicy": "PreferDualStack",
        "selector": LABELS,
        "ports": [{"port": 80, "targetPort": 8080}],
    },
}


def families() -> str:
    """Return the families of addresses that this machine has."""
    try:
        check_ipv6()
    except LiveClusterError:
        return "IPv4"
    return "IPv4,IPv6"


async def ask(address: str, port: int = 80) -> bytes:
    """Ask a Service until it answers; return the first line of that."""
    with trio.fail_after(PATIENCE):
        while True:
            try:
                stream = await trio.open_tcp_stream(address, port_of(port))
                async with stream:
                    await stream.send_all(b"GET / HTTP/1.0\r\n\r\n")
                    if answer := await stream.receive_some():
                        return bytes(answer.splitlines()[0])
            except OSError, trio.BrokenResourceError:
                pass
            await trio.sleep(0.2)


async def restarts(client: Client) -> int:
    """Return how often the ready container has been started anew; -1 if it is not ready."""
    pod = await persistently(lambda: client.resource("pods").get("web", "default"))
    if not is_true(pod, "Ready"):
        return -1
    count: int = field(pod, "status", "containerStatuses")[0]["restartCount"]
    return count


def test_a_killed_server_is_started_again_behind_its_service(tmp_path: Path) -> None:
    data, images = tmp_path / "data", tmp_path / "images.yaml"
    images.write_text(json.dumps({"images": {"example.org/web": {"command": COMMAND}}}))

    async def main() -> int:
        options = ("--masters", "1", "--nodes", "1", "--ip-families", families())
        processes = ("--runtime", "process", "--images", str(images))
        async with up(data, *options, *processes) as running:
            await running.until_ready()
            async with connect_to_cluster(DataDirectory(data), "client-1") as access:
                client = access.client
                await persistently(lambda: apply(client, (POD, SERVICE)))
                service = await client.resource("services").get("web", "default")
                addresses = [client_address(ip) for ip in service["spec"]["clusterIPs"]]
                assert len(addresses) == len(families().split(","))
                if len(addresses) > 1:  # the apiserver, too
                    place = split_endpoint(DataDirectory(data).settings().https["m1"])
                    await (await trio.open_tcp_stream("::1", place[1])).aclose()
                port = service["spec"]["ports"][0]["nodePort"]
                for address in addresses:
                    assert b" 200 " in await ask(address)
                    assert b" 200 " in await ask("::1" if ":" in address else "127.0.0.1", port)
                (record,) = (data / "containers" / "n1").glob("*/web.0.pid")
                os.killpg(int(record.read_text().split()[0]), signal.SIGKILL)
                with trio.fail_after(PATIENCE):
                    while await restarts(client) != 1:
                        await trio.sleep(0.2)
                assert b" 200 " in await ask(addresses[-1])
                (record,) = (data / "containers" / "n1").glob("*/web.1.pid")
                return int(record.read_text().split()[0])

    pid = trio.run(main)
    assert not Path(f"/proc/{pid}").exists()
