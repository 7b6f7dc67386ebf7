"""``kactors up``: a cluster comes up in real time, and bears what befalls its processes."""

import json
import os
import signal
from collections.abc import Awaitable, Callable
from pathlib import Path

import pytest
import trio  # noqa: TID251 - processes are live
from click.testing import CliRunner

from kactors.api.errors import ApiError
from kactors.api.meta import is_true, name_of, uid_of
from kactors.api.objects import Object, field
from kactors.cli.main import main
from kactors.client.errors import ClientError, WriteOutcomeUnknown
from kactors.client.rest import Client
from kactors.cluster.live.access import connect_to_cluster
from kactors.cluster.live.data_directory import DataDirectory
from tests.cluster.live.running import PATIENCE, Running, up

pytestmark = [pytest.mark.slow, pytest.mark.live]


LABELS = {"app": "web"}
#: Leaders are followed by others sooner than upstream's fifteen seconds.
ELECTION = (
    "--set=election.lease_duration=5",
    "--set=election.renew_deadline=3",
    "--set=election.retry_period=0.5",
)


def deployment(replicas: int) -> Object:
    """Return a Deployment ``web``."""
    container = {"name": "web", "image": "web:1"}
    return {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": "web", "namespace": "default"},
        "spec": {
            "replicas": replicas,
            "selector": {"matchLabels": LABELS},
            "template": {"metadata": {"labels": LABELS}, "spec": {"containers": [container]}},
        },
    }


async def persistently[ResultT](work: Callable[[], Awaitable[ResultT]]) -> ResultT:
    """Do something that may be done twice, until it is done."""
    with trio.fail_after(PATIENCE):
        while True:
            try:
                return await work()
            except ClientError, ApiError:
                await trio.sleep(0.2)


async def pods_that(client: Client, count: int, holds: Callable[[Object], bool]) -> list[Object]:
    """Wait until so many pods are there, and something holds for each; return them."""
    with trio.fail_after(PATIENCE):
        while True:
            listed = await persistently(lambda: client.resource("pods").list("default"))
            if len(listed.items) == count and all(holds(pod) for pod in listed.items):
                return list(listed.items)
            await trio.sleep(0.2)


def is_ready(pod: Object) -> bool:
    """Tell whether a pod is ready and stays."""
    return is_true(pod, "Ready") and "deletionTimestamp" not in pod["metadata"]


def began_again(pod: Object) -> bool:
    """Tell whether a pod is ready after a restart of all its containers."""
    statuses = field(pod, "status", "containerStatuses", default=())
    return is_ready(pod) and all(status["restartCount"] for status in statuses)


def identities(pods: list[Object]) -> list[tuple[str, str, str]]:
    """Return the name, the UID and the node of each pod."""
    return [(name_of(pod), uid_of(pod), pod["spec"]["nodeName"]) for pod in pods]


class Writer:
    """Creates ConfigMaps, one after the other.

    Attributes:
        acknowledged: names of those of which the cluster has said that they are there.
    """

    def __init__(self, client: Client) -> None:
        self._maps = client.resource("configmaps")
        self.acknowledged: list[str] = []

    async def run(self) -> None:
        """Go on until cancelled."""
        number = 0
        while True:
            number += 1
            name = f"written-{number}"
            try:
                await self._maps.create({"metadata": {"name": name, "namespace": "default"}})
            except WriteOutcomeUnknown, ClientError, ApiError:
                await trio.sleep(0.1)
            else:
                self.acknowledged.append(name)
                await trio.sleep(0.05)

    async def until_more(self, count: int) -> None:
        """Wait until so many more are acknowledged."""
        wanted = len(self.acknowledged) + count
        with trio.fail_after(PATIENCE):
            while len(self.acknowledged) < wanted:
                await trio.sleep(0.05)


async def kill_leader(cluster: Running, writer: Writer) -> str:
    """Kill the process that holds etcd's leader; wait until all is well again; return its name."""
    leader: str = cluster.seen["etcd_leader"]
    starts = len(cluster.events)
    os.kill(cluster.pid(leader), signal.SIGKILL)

    def healed(events: list[Object]) -> bool:
        latest = [event for event in events[starts:] if event["event"] == "seen"]
        return (
            bool(latest)
            and latest[-1]["apiservers"] == ["m1", "m2", "m3"]
            and any(
                event["event"] == "started" and event["process"] == leader
                for event in events[starts:]
            )
            and latest[-1]["etcd_leader"] not in {"", leader}
        )

    await cluster.until(healed)
    await writer.until_more(10)
    return leader


async def shake(data: Path, client: Client, cluster: Running) -> None:
    """Kill two leaders of etcd while a client writes; look for lost writes."""
    writer = Writer(client)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(writer.run)
        await writer.until_more(10)
        first = await kill_leader(cluster, writer)
        second = await kill_leader(cluster, writer)
        nursery.cancel_scope.cancel()
    assert first != second
    listed = await persistently(lambda: client.resource("configmaps").list("default"))
    lost = set(writer.acknowledged) - {name_of(obj) for obj in listed.items}
    assert not lost


@pytest.mark.nightly
def test_a_cluster_bears_kills_and_goes_on_after_a_stop(tmp_path: Path) -> None:
    """Acknowledged writes are there, Deployments can be scaled, and pods stay the same pods."""
    data = tmp_path / "cluster"
    access = DataDirectory(data)

    async def first_life() -> list[Object]:
        async with up(data, "--nodes", "2", *ELECTION) as cluster:
            await cluster.until_ready()
            async with connect_to_cluster(access, "client-0") as (_, client):
                await persistently(lambda: client.resource("deployments").create(deployment(3)))
                await pods_that(client, 3, is_ready)
                await shake(data, client, cluster)
                spec: Object = {"spec": {"replicas": 4}}
                await persistently(
                    lambda: client.resource("deployments").patch("web", spec, "default")
                )
                pods = await pods_that(client, 4, is_ready)
            assert await cluster.stop() == 0
        return pods

    async def second_life() -> list[Object]:
        async with up(data) as cluster:
            await cluster.until_ready()
            async with connect_to_cluster(access, "client-0") as (_, client):
                return await pods_that(client, 4, began_again)

    assert identities(trio.run(first_life)) == identities(trio.run(second_life))


MANIFEST = """
apiVersion: v1
kind: ConfigMap
metadata: {name: conf}
data: {a: "1"}
---
apiVersion: v1
kind: Service
metadata: {name: web}
spec: {selector: {app: web}, ports: [{port: 0}]}
"""


def check_commands(data: Path) -> None:
    """Objects are applied, shown and deleted; what is refused does not keep others from it."""

    def command(*words: str, given: str = "") -> tuple[int, str, str]:
        arguments = [*words, "--data", str(data)]
        result = CliRunner().invoke(main, arguments, input=given, catch_exceptions=False)
        return result.exit_code, result.stdout, result.stderr

    status, said, badly = command("apply", "-f", "-", given=MANIFEST)
    assert (status, said) == (1, "configmap/conf created\n")
    assert badly.startswith("Error: standard input:7: from server (Invalid): Service")

    good = MANIFEST.replace("port: 0", "port: 80")
    status, said, _ = command("apply", "-f", "-", given=good)
    assert (status, said) == (0, "configmap/conf unchanged\nservice/web created\n")

    _, said, _ = command("get", "cm", "conf", "-o", "json")
    assert json.loads(said)["data"] == {"a": "1"}
    _, said, _ = command("get", "svc/web", "cm/conf")
    assert said.splitlines()[0].split() == [
        "NAME", "TYPE", "CLUSTER-IP", "EXTERNAL-IP", "PORT(S)", "AGE",
    ]  # fmt: skip

    status, said, _ = command("delete", "-f", "-", given=good)
    assert (status, said) == (0, 'service "web" deleted\nconfigmap "conf" deleted\n')
    status, _, badly = command("get", "svc", "web")
    assert (status, 'services "web" not found' in badly) == (1, True)


def test_a_cluster_takes_commands_and_ends_with_its_supervisor(tmp_path: Path) -> None:
    """If the supervisor is killed its processes end, and another goes on with the same pods."""
    data = tmp_path / "cluster"
    access = DataDirectory(data)

    async def story() -> None:
        small = ("--masters", "1", "--nodes", "1")
        async with up(data, *small) as cluster:
            await cluster.until_ready()
            async with connect_to_cluster(access, "client-0") as (_, client):
                await persistently(lambda: client.resource("deployments").create(deployment(1)))
                pods = await pods_that(client, 1, is_ready)
            assert await cluster.stop(signal.SIGKILL) == -signal.SIGKILL
        async with up(data, *small) as cluster:
            await cluster.until_ready()
            async with connect_to_cluster(access, "client-0") as (_, client):
                assert identities(await pods_that(client, 1, began_again)) == identities(pods)
            await trio.to_thread.run_sync(check_commands, data)
            async with up(data) as second:
                assert await second.process.wait() == 1
            assert await cluster.stop(signal.SIGTERM) == 0

    trio.run(story)
