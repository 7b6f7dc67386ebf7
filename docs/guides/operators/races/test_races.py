"""Five operators with a race each, and what corrects it.

``pytest -k broken`` finds each race; ``pytest -k corrected --kactors-runs=200`` finds none.
"""

from collections import Counter

import pytest
from aiohttp import web


def kind(name):
    """Return the definition of a kind."""
    plural = f"{name.lower()}s"
    anything = {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
    version = {
        "name": "v1",
        "served": True,
        "storage": True,
        "schema": {"openAPIV3Schema": anything},
        "subresources": {"status": {}},
    }
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": f"{plural}.example.com"},
        "spec": {
            "group": "example.com",
            "scope": "Namespaced",
            "names": {"kind": name, "plural": plural, "singular": name.lower()},
            "versions": [version],
        },
    }


def an(kind, name, /, **spec):
    """Return an object of such a kind."""
    return {
        "apiVersion": "example.com/v1",
        "kind": kind,
        "metadata": {"name": name},
        "spec": spec,
    }


@pytest.fixture(params=["broken", "corrected"])
def environment(request):
    """Return the environment of an operator."""
    return {"CORRECTED": "1"} if request.param == "corrected" else {}


@pytest.mark.kactors
def test_a_coffee_is_ordered_once(cluster, environment):
    orders = []  # outside of the cluster, so a crash does not touch it

    async def take(request):
        key = request.headers.get("Idempotency-Key", f"order {len(orders)}")
        if key not in orders:
            orders.append(key)
        return web.Response(text=str(orders.index(key)))

    async def shop():
        application = web.Application()
        application.router.add_post("/orders", take)
        runner = web.AppRunner(application)
        await runner.setup()
        await web.TCPSite(runner, port=80).start()

    async def main():
        import asyncio

        await shop()
        await asyncio.Event().wait()

    cluster.run_service(main, name="shop")
    cluster.apply(kind("Coffee"), an("Coffee", "morning", kind="espresso"))
    cluster.run_program("kopf run -A order_operator.py", environment=environment)
    cluster.settle()
    assert len(orders) == 1


@pytest.mark.kactors
def test_a_pod_is_replaced_once(cluster, environment):
    shop = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "shop"}}
    cluster.apply({**shop, "data": {"image": "shop:1"}})
    cluster.run_program("python upgrade_operator.py", environment=environment)
    cluster.run_for(3)
    cluster.apply({**shop, "data": {"image": "shop:2"}})
    cluster.settle()
    pods = {pod["metadata"]["uid"]: pod for pod in cluster.history("pods")}
    images = Counter(pod["spec"]["containers"][0]["image"] for pod in pods.values())
    assert images["shop:2"] == 1


@pytest.mark.kactors
def test_there_is_one_first_backup(cluster, environment):
    for name in ("backup-1", "backup-2"):
        cluster.run_program("python backup_operator.py", name=name, environment=environment)
    cluster.settle()
    assert cluster.count("jobs", labels={"backup": "first"}) == 1


@pytest.mark.kactors
def test_a_password_is_changed_once_for_each_number(cluster, environment):
    cluster.apply(kind("Account"), an("Account", "jane", rotation=1))
    cluster.run_program("kopf run -A password_operator.py", environment=environment)
    cluster.settle()
    cluster.apply(an("Account", "jane", rotation=2))
    cluster.settle()
    states = cluster.history("secrets", "jane")
    assert len({state["data"]["password"] for state in states}) == 2


@pytest.mark.kactors
def test_a_tenant_has_one_namespace(cluster, environment):
    cluster.apply(kind("Tenant"), an("Tenant", "acme"))
    cluster.run_program("kopf run -A tenant_operator.py", environment=environment)
    cluster.settle()
    assert cluster.count("namespaces", labels={"tenant": "acme"}) == 1
