"""Failed calls of programs: a failure's report says where each came to an end, and why."""

import asyncio
from pathlib import Path

import pytest

from kactors.faults import At, Bounce, Crash, Cut, For, KillActor, Pause
from kactors.forks.forked_process import in_copy
from kactors.operators.scripted import prepared
from kactors.operators.scripted.cluster import Cluster
from kactors.operators.scripted.options import Options
from kactors.operators.scripted.schedule import Replay
from kactors.programs import patches
from kactors.scenario import deployment, service

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def failures():
    """Return a function that runs a program which calls a server, and returns what is told."""
    patches.install()  # once, instead of in each fork
    options = Options(storm=None, nodes=1)
    environment = prepared.environment_for(options)

    def run(host, port, *faults, objects=()):
        cluster = Cluster(environment, options, Replay(0, ()), Path(__file__))

        async def serve():
            await asyncio.start_server(answer, port=80)
            await asyncio.Event().wait()

        async def answer(reader, writer):
            writer.write(await reader.readline())

        async def call():
            await asyncio.sleep(1.0)
            reader, writer = await asyncio.open_connection(host, port)
            writer.write(b"hello\n")
            await reader.readline()

        async def main():
            try:
                await asyncio.wait_for(call(), 6.0)
            except OSError, TimeoutError:
                await asyncio.Event().wait()

        if objects:
            cluster.apply(*objects)
            cluster.run_for(8)
        cluster.run_service(serve, name="shop")
        cluster.run_program(main, name="operator")
        cluster.inject(*faults)
        cluster.run_for(8)
        return "\n".join(cluster.failed_calls.lines())

    yield lambda *arguments, **options: in_copy(lambda: run(*arguments, **options))
    prepared.close()


WEB = (deployment("web", replicas=1), service("web"))


@pytest.mark.parametrize(
    ("host", "port", "faults", "text"),
    [
        ("shop", 80, (), ""),
        ("payments", 80, (), "operator called payments: no such name; no host has it, run a"),
        ("shop", 81, (), "operator called shop:81: refused: nothing listens there"),
        (
            "shop",
            80,
            (Crash("shop", start=At(0.5)),),
            "host shop was down, after the fault",
        ),
        (
            "shop",
            80,
            (Pause("shop", start=At(0.5), end=For(9)),),
            "host shop was paused, after",
        ),
        (
            "shop",
            80,
            (Cut("operator", "shop", start=At(0.5), end=For(9)),),
            "called shop:80: no answer; the link between operator and shop was cut, after",
        ),
        ("shop", 80, (KillActor("shop/shop", start=At(0.9)),), "refused: nothing listens there; "),
        ("shop", 80, (Bounce("operator", start=At(1.0), end=For(1)),), ""),
    ],
)
def test_a_failed_call_says_why(failures, host, port, faults, text):
    told = failures(host, port, *faults)
    assert text in told if text else not told


def test_a_service_without_pods_is_named_as_the_reason(failures):
    """The default cluster of tests has no DNS servers, and its names resolve nevertheless."""
    told = failures("web.default.svc", 80, objects=WEB[1:])
    assert "operator called Service web: refused; the Service has no ready endpoints" in told


@pytest.mark.parametrize(
    ("host", "reason"),
    [
        ("web-0.web.default.svc", "the cluster's DNS had no such record of Service web.default"),
        ("db.default.svc.cluster.local", "there is no such Service"),
    ],
)
def test_a_name_of_the_cluster_is_not_taken_for_an_outside_server(failures, host, reason):
    assert f"no such name; {reason}" in failures(host, 80, objects=WEB[1:])


def test_a_call_to_a_simulated_pod_does_not_fail(failures):
    assert not failures("web.default.svc", 80, objects=WEB)
