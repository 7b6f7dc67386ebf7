"""An apiserver over more data than fits into one message."""

import os

import pytest

from tests.apiserver.cluster import Api, Cluster, config_map, items

pytestmark = pytest.mark.slow

#: Objects of a megabyte each; more than eight do not fit into one message between actors.
MANY = int(os.environ.get("KACTORS_LARGE_MB", "9"))


def test_a_replica_starts_over_large_objects_and_lists_them_all() -> None:
    """From its cache and from etcd, in pages, without an end of any component."""

    async def fill(api: Api) -> None:
        for number in range(MANY):
            await api.create(config_map(f"m{number:03}", x="x" * 1_000_000))

    async def names(api: Api) -> list[list[str]]:
        found: list[list[str]] = []
        for query in ({}, {"resourceVersion": "0"}):
            found.append([])
            more = dict(query)
            while True:
                answer = await api.ask("list", "configmaps", "default", query=more)
                found[-1] += [obj["metadata"]["name"] for obj in items(answer)]
                if not answer.continue_token:
                    break
                more = {"continue": answer.continue_token}
        return found

    with Cluster(members=3) as cluster:
        cluster.run(fill)
        cluster.world.crash("a1")
        cluster.world.hosts["a1"].machine.restart()
        expected = [f"m{number:03}" for number in range(MANY)]
        for found in cluster.run(names):
            assert [name for name in found if name.startswith("m")] == expected
        assert cluster.world.given_up == []
