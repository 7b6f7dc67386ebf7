"""Python programs find the apiservers as pods do, with the client libraries' own functions."""

from collections.abc import Callable
from pathlib import Path
from typing import Any

import kubernetes
import kubernetes_asyncio
import pytest

from kactors.cluster import SimulatedCluster
from kactors.cluster.topology import Topology
from kactors.evidence.digest import Digest

pytestmark = pytest.mark.slow

ACCOUNT = "/var/run/secrets/kubernetes.io/serviceaccount"


def blocking() -> list[str]:
    """Ask with sockets that block."""
    kubernetes.config.load_incluster_config()
    found = kubernetes.client.CoreV1Api().list_namespace().items
    return [obj.metadata.name for obj in found]


async def waiting() -> list[str]:
    """Ask with asyncio."""
    kubernetes_asyncio.config.load_incluster_config()
    async with kubernetes_asyncio.client.ApiClient() as api:
        found = await kubernetes_asyncio.client.CoreV1Api(api).list_namespace()
        return [obj.metadata.name for obj in found.items]


def run(main: Callable[[], Any], **options: Any) -> tuple[Any, str]:
    """Return what a program returns, and the digest of the run."""
    returned: list[Any] = []

    def program() -> Any:
        result = main()
        if hasattr(result, "__await__"):
            return _keep(result, returned)
        returned.append(result)
        return None

    digest = Digest()
    with SimulatedCluster(Topology(masters=1, pools=()), seed=1, digest=digest) as cluster:
        cluster.world.run_for(20.0)
        cluster.world.reseed(2)  # as runs do that share the start of a cluster
        found = cluster.run_program(program, name="asking", in_cluster=True, **options)
        cluster.world.run_until(lambda: bool(found.exits), timeout=100.0)
        assert [ending.error for ending in found.exits] == [None]
    return returned[0], digest.hexdigest()


async def _keep(result: Any, returned: list[Any]) -> None:
    returned.append(await result)


@pytest.mark.parametrize("main", [blocking, waiting])
def test_a_client_loads_the_in_cluster_configuration(main: Callable[[], Any]) -> None:
    first = run(main)

    assert "kube-system" in first[0]
    assert run(main) == first


def test_the_files_are_the_programs_alone() -> None:
    def look() -> tuple[str, bool]:
        return Path(ACCOUNT, "namespace").read_text(), Path(ACCOUNT, "ca.crt").exists()

    assert run(look)[0] == ("default", True)
    assert not Path(ACCOUNT, "ca.crt").exists()
