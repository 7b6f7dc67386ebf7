"""The kubelet's own server below ``nodes/NAME/proxy``: containers by the kubelet's paths.

The rows on logs, commands and refusals are those of upstream's server_test.go and
server_websocket_test.go (Apache License 2.0) in pkg/kubelet/server.
"""

import json
from collections.abc import Awaitable, Callable

import pytest

from kactors.actors import Actor, Address
from kactors.actors.handlers import serves, streams
from kactors.actors.stream_writer import StreamWriter
from kactors.api.kubelet_requests import (
    Attach,
    ContainerLogs,
    Execute,
    GetPage,
    Input,
    Output,
    PagePart,
    PortForward,
    Taken,
)  # fmt: skip
from kactors.apiserver.http.config import HttpFrontConfig
from kactors.apiserver.http.front import HttpFront
from kactors.runtime import current_host
from kactors.transport.http.client import HttpClient
from kactors.transport.streams import network_of
from tests.apiserver.cluster import AUTHORITY, Api, Cluster
from tests.apiserver.http.fronts import Http
from tests.apiserver.http.test_containers import messages

pytestmark = pytest.mark.usefixtures("without_default_roles")

KUBELET = "/api/v1/nodes/n1/proxy"
POD = {
    "metadata": {"name": "foo", "namespace": "other", "uid": "u1"},
    "spec": {"containers": [{"name": "baz"}, {"name": "ended"}]},
    "status": {"containerStatuses": [
        {"name": "baz", "state": {"running": {}}}, {"name": "ended", "state": {"terminated": {}}},
    ]},
}  # fmt: skip


class Kubelet(Actor):
    """Prints what it is asked for."""

    @streams
    async def on_page(self, asked: GetPage, out: StreamWriter[PagePart]) -> None:
        """List the pod, whatever the page."""
        body = json.dumps({"items": [POD], "path": asked.path}).encode()
        await out.send(PagePart(body, 200, "application/json"))

    @streams
    async def on_execute(self, asked: Execute, out: StreamWriter[Output]) -> None:
        """Print container and command; one that is called ``false`` fails."""
        said = f"{asked.pod_uid} {asked.container} {' '.join(asked.command)}"
        failed = asked.command[0] == "false"
        await out.send(Output(said.encode(), error=failed))
        await out.send(Output(status=int(failed)))

    @streams
    async def on_attach(self, asked: Attach, out: StreamWriter[Output]) -> None:
        """Print the container, and end."""
        await out.send(Output(f"{asked.pod_uid} {asked.container}".encode()))
        await out.send(Output(status=0))

    @streams
    async def on_logs(self, asked: ContainerLogs, out: StreamWriter[Output]) -> None:
        """Print the options."""
        await out.send(Output(f"{asked.container} {asked.tail_lines} {asked.follow}".encode()))

    @streams
    async def on_port_forward(self, asked: PortForward, out: StreamWriter[Output]) -> None:
        """Print the port."""
        await out.send(Output(f"{asked.pod_uid} {asked.port}".encode()))

    @serves
    def on_input(self, given: Input) -> Taken:
        """Take it."""
        return Taken(open=bool(given.data))


def play(story: Callable[[Http], Awaitable[None]]) -> None:
    """Run a story beside a node with one pod."""
    with Cluster() as cluster:
        config = HttpFrontConfig(apiserver=Address("a1", "apiserver"), authority=AUTHORITY)
        cluster.world.hosts["a1"].deploy(lambda: HttpFront(config), "http")
        cluster.world.add_host("n1").deploy(Kubelet, "kubelet")

        async def main(api: Api) -> None:
            await api.create({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "n1"}})
            await story(Http(HttpClient(network_of(current_host()), "a1", config.port)))

        cluster.run(main)


def test_requests_have_upstreams_answers() -> None:
    rows = [
        ("GET", "/containerLogs/other/foo/baz", 200, "baz None False"),
        ("GET", "/containerLogs/other/foo/baz?tailLines=5", 200, "baz 5 False"),
        ("GET", "/containerLogs/other/foo/baz?tail=5", 200, "baz 5 False"),
        ("GET", "/containerLogs/other/foo/baz?tail=all", 200, "baz None False"),
        ("GET", "/containerLogs/other/foo/baz?follow=1", 200, "baz None True"),
        ("GET", "/containerLogs/other/foo/baz?tail=-1", 422, '{"message": "Invalid request."}'),
        ("GET", "/containerLogs/other/foo/baz?tail=x", 400, 'tailLines: "x" is no number'),
        ("GET", "/containerLogs/other/bar/baz", 404, 'pod "bar" does not exist'),
        ("GET", "/containerLogs/other/foo/x", 404, 'container "x" not found in pod "foo"'),
        ("POST", "/run/other/foo/baz?cmd=ls%20-a", 200, "u1 baz ls -a"),
        ("POST", "/run/other/foo/u1/baz?cmd=ls%20-a", 200, "u1 baz ls -a"),
        ("POST", "/run/other/foo/baz?cmd=false", 500,
         "command 'false' exited with 1: u1 baz false"),
        ("POST", "/run/other/foo/u2/baz?cmd=ls", 500, 'container not found ("baz")'),
        ("POST", "/run/other/bar/baz?cmd=ls", 404, "pod does not exist"),
        ("GET", "/run/other/foo/baz?cmd=ls", 405, "405: Method Not Allowed"),
        ("POST", "/exec/other/foo/baz?command=ls", 400,
         "you must specify at least 1 of stdin, stdout, stderr"),
        ("POST", "/exec/other/foo/baz?command=ls&output=1", 400, "Upgrade request required"),
        ("POST", "/exec/other/foo/ended?command=ls&output=1", 500,
         'container not found ("ended")'),
        ("POST", "/exec/other/bar/baz?command=ls&output=1", 404, "pod does not exist"),
        ("POST", "/attach/other/foo/x?output=1", 500, "container x not found in pod foo_other"),
        ("POST", "/portForward/other/foo/u2", 404, "pod not found"),
        ("POST", "/portForward/other/foo/u1", 400, "Upgrade request required"),
        ("GET", "/portForward/other", 404, "404: Page Not Found"),
        ("POST", "/pods", 405, "405: Method Not Allowed"),
    ]  # fmt: skip

    async def story(http: Http) -> None:
        found = []
        for method, path, *_ in rows:
            answer = await http.send(method, KUBELET + path)
            found.append((method, path, answer.status, answer.body.decode()))
        assert found == rows
        page = await http.send("GET", f"{KUBELET}/stats/summary?only_cpu_and_memory=true")
        assert json.loads(page.body)["path"] == "/stats/summary?only_cpu_and_memory=true"

    play(story)


@pytest.mark.parametrize(
    ("target", "protocol", "expected"),
    [
        ("/exec/other/foo/baz?command=ls&command=-a&output=1&error=1", "v5.channel.k8s.io",
         [b"\1", b"\1u1 baz ls -a", b'\3{"metadata":{},"status":"Success"}']),
        ("/exec/other/foo/u1/baz?command=false&output=1&error=1", "channel.k8s.io",
         [b"\1", b"\2u1 baz false",
          b"\3command terminated with non-zero exit code: exit status 1"]),
        ("/attach/other/foo/baz?output=1", "v5.channel.k8s.io",
         [b"\1", b"\1u1 baz", b'\3{"metadata":{},"status":"Success"}']),
        ("/portForward/other/foo?port=5000", "v4.channel.k8s.io",
         [b"\0\x88\x13", b"\1\x88\x13", b"\0u1 5000"]),
        ("/portForward/other/foo/u1?port=7000,8000", "v4.channel.k8s.io",
         [b"\0\x58\x1b", b"\1\x58\x1b", b"\2\x40\x1f", b"\3\x40\x1f", b"\0u1 7000", b"\2u1 8000"]),
    ],
)  # fmt: skip
def test_containers_are_reached_over_websockets(
    target: str, protocol: str, expected: list[bytes]
) -> None:
    async def story(_http: Http) -> None:
        assert await messages(KUBELET + target, protocol, count=len(expected)) == (
            protocol,
            expected,
        )

    play(story)
