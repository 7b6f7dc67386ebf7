"""Tests of ResourceQuotas as apiservers enforce them: exact, whoever writes."""

from typing import Any
from unittest.mock import patch

import pytest

from kactors.api.errors import Forbidden
from kactors.api.objects import Object
from kactors.apiserver.storage import Storage
from kactors.runtime import open_nursery, sleep
from tests.apiserver.cluster import Api, Cluster, config_map, pod, refusal, service_account

pytestmark = pytest.mark.usefixtures("without_default_roles")


def quota(**hard: str) -> Object:
    """Return a quota of the namespace default."""
    return {
        "apiVersion": "v1",
        "kind": "ResourceQuota",
        "metadata": {"name": "q", "namespace": "default"},
        "spec": {"hard": {name.replace("_", "."): amount for name, amount in hard.items()}},
    }


def asking(name: str, cpu: str) -> Object:
    """Return a pod that requests some of a processor."""
    container = {"name": "a", "image": "i", "resources": {"requests": {"cpu": cpu}}}
    return pod(name, containers=[container])


async def counted(api: Api, **more: str) -> Object:
    """Do the controller's part: fill the status, with nothing used but what is given."""
    found = await api.get("resourcequotas", "default", "q")
    hard = found["spec"]["hard"]
    status = {"hard": hard, "used": {**dict.fromkeys(hard, "0"), **more}}
    return await api.patch("resourcequotas", "default", "q", {"status": status}, "status")


async def used(api: Api) -> Object:
    """Return what the quota says is used."""
    found: Object = (await api.get("resourcequotas", "default", "q"))["status"]["used"]
    return found


def run(story: Any, replicas: int = 1) -> None:
    """Play a story."""

    async def prepared(api: Api) -> None:
        await api.create(service_account())
        await story(api)

    with Cluster(replicas=replicas) as cluster:
        cluster.run(prepared)


def test_a_namespace_holds_no_more_than_its_quota() -> None:
    """The refusal names what is over; only the controller gives something back."""

    async def story(api: Api) -> None:
        await api.create(quota(pods="2", requests_cpu="1"))
        await counted(api)
        await api.create(asking("a", "600m"))
        assert await used(api) == {"pods": "1", "requests.cpu": "600m"}

        problem = await refusal(api.create(asking("b", "600m")))
        assert isinstance(problem, Forbidden)
        assert str(problem) == (
            'pods "b" is forbidden: exceeded quota: q, requested: requests.cpu=600m, '
            "used: requests.cpu=600m, limited: requests.cpu=1"
        )
        silent = await refusal(api.create(pod("c")))
        assert str(silent) == (
            'pods "c" is forbidden: failed quota: q: must specify requests.cpu for: main'
        )

        await api.patch("pods", "default", "a", {"status": {"phase": "Succeeded"}}, "status")
        await api.delete("pods", "default", "a")
        assert await used(api) == {"pods": "1", "requests.cpu": "600m"}

    run(story)


def test_a_quota_limits_nothing_before_it_is_counted() -> None:
    """The limits that count are those of the status; what has limits and no use is refused."""

    async def story(api: Api) -> None:
        await api.create(quota(configmaps="1"))
        await api.create(config_map("a"))
        await api.create(config_map("b"))
        await counted(api, configmaps="2")
        assert isinstance(await refusal(api.create(config_map("c"))), Forbidden)
        more = {"spec": {"hard": {"configmaps": "9"}}}
        await api.patch("resourcequotas", "default", "q", more)
        assert isinstance(await refusal(api.create(config_map("c"))), Forbidden)
        unknown = {"status": {"hard": {"configmaps": "9"}, "used": None}}
        await api.patch("resourcequotas", "default", "q", unknown, "status")
        assert str(await refusal(api.create(config_map("c")))) == (
            'configmaps "c" is forbidden: status unknown for quota: q, resources: configmaps'
        )

    run(story)


def test_an_update_is_charged_for_what_it_adds() -> None:
    """A Service that becomes a load balancer, a claim that grows; less is given back later."""

    async def story(api: Api) -> None:
        await api.create(quota(services_nodeports="1", requests_storage="5Gi"))
        await counted(api)
        ports = [{"port": 80}]
        service = {"apiVersion": "v1", "kind": "Service",
                   "metadata": {"name": "web", "namespace": "default"},
                   "spec": {"ports": ports, "selector": {"app": "web"}}}  # fmt: skip
        await api.create(service)
        assert (await used(api))["services.nodeports"] == "0"
        await api.patch("services", "default", "web", {"spec": {"type": "NodePort"}})
        assert (await used(api))["services.nodeports"] == "1"
        two = {"spec": {"ports": [{"name": "a", "port": 80}, {"name": "b", "port": 81}]}}
        assert isinstance(await refusal(api.patch("services", "default", "web", two)), Forbidden)
        await api.patch("services", "default", "web", {"spec": {"type": "ClusterIP"}})
        assert (await used(api))["services.nodeports"] == "1"

    run(story)


def test_replicas_that_write_at_once_do_not_exceed_a_quota() -> None:
    """Of twenty, as many are created as fit, and the quota says so."""

    async def story(api: Api) -> None:
        await api.create(quota(**{"count/configmaps": "7"}))
        await counted(api)
        await sleep(1)  # until every replica has heard of it
        made: list[str] = []

        async def create(number: int) -> None:
            name = f"c{number}"
            try:
                await api.at(api.replicas[number % 3]).create(config_map(name))
            except Forbidden:
                return
            else:
                made.append(name)

        async with open_nursery() as nursery:
            for number in range(20):
                nursery.start_soon(create, number)

        assert len(made) == len(await api.list("configmaps", "default")) == 7
        assert await used(api) == {"count/configmaps": "7"}

    run(story, replicas=3)


def test_a_burst_of_creations_costs_few_transactions_each() -> None:
    async def story(api: Api) -> None:
        await api.create(quota(configmaps="99"))
        await counted(api)
        with patch.object(Storage, "swap", autospec=True, side_effect=Storage.swap) as swap:
            async with open_nursery() as nursery:
                for number in range(40):
                    nursery.start_soon(api.create, config_map(f"c{number}"))
        assert await used(api) == {"configmaps": "40"}
        assert swap.call_count <= 3 * 40

    run(story)
