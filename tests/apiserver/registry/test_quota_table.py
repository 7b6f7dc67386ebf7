"""ResourceQuotas, by the rows of upstream's own test (Apache License 2.0).

Each row is a write of one object, the quotas of its namespace, and the refusal or the quotas' use
afterwards.
"""

from collections.abc import Sequence
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from kactors.api.codec import decode
from kactors.api.errors import ApiError
from kactors.api.objects import Object
from kactors.api.quantity import parse_quantity
from kactors.api.registry import REGISTRY
from kactors.apiserver.cache.watchers import EVERYTHING
from kactors.apiserver.registry.quotas import LimitedResource, QuotaChange, Quotas
from kactors.apiserver.storage import Stored
from tests.apiserver.authorization.world import Objects
from tests.tables import rows

TABLE = Path(__file__).parent / "tables" / "quotas.jsonl"


def charge(
    quotas: Sequence[Object], change: QuotaChange, *limited: LimitedResource
) -> str | list[Object]:
    """Return the refusal of a change, or the use of the quotas that it changes."""
    caches = Objects(quotas).caches
    stored = {
        entry.key: Stored(entry.key, entry.body, entry.revision, entry.lease)
        for entry in caches.of("", "resourcequotas").select(EVERYTHING)
    }

    async def get(key: bytes) -> Stored | None:
        return stored.get(key)

    backend: Any = SimpleNamespace(
        caches=caches, storage=SimpleNamespace(get=get), wall_ns=lambda: 0
    )
    subject = Quotas(backend, limited)
    if not subject.count(change.resource, change.namespace):
        return []
    try:
        subject.charge(change, again=False).send(None)
    except StopIteration as end:
        return [decode(response.body)["status"]["used"] for response in end.value]
    except ApiError as refusal:
        return str(refusal)
    raise AssertionError("nothing here takes time")


def amounts(used: Object) -> dict[str, int]:
    """Return the use of a quota, however its quantities are written."""
    return {name: parse_quantity(text).nanos for name, text in used.items()}


def test_quotas_admit_and_refuse_as_upstreams_do() -> None:
    wrong, count = [], 0
    for group, what, namespace, old, new, quotas, expected in rows(TABLE):
        plural, _, part = what.partition("/")
        resource = REGISTRY.get(group, "v1", plural)
        found = charge(quotas, QuotaChange(resource, namespace, old, new, part))
        if isinstance(found, list) and isinstance(expected, list):
            same = list(map(amounts, found)) == list(map(amounts, expected))
        else:
            same = found == expected
        if not same:
            wrong.append((what, new, found, expected))
        count += 1
    assert not wrong
    assert count > 20


GOLD = "gold.storageclass.storage.k8s.io/requests.storage"
LIMITED = (
    LimitedResource(
        resource="persistentvolumeclaims",
        match_contains=(".storageclass.storage.k8s.io/requests.storage",),
    ),
    LimitedResource(
        resource="pods",
        match_contains=("memory",),
        match_scopes=(
            {"scopeName": "PriorityClass", "operator": "In", "values": ["cluster-services"]},
        ),
    ),
)


def quota(name: str, **spec: Any) -> Object:
    """Return a quota of which nothing is used."""
    hard = spec.pop("hard")
    status = {"hard": hard, "used": dict.fromkeys(hard, "0")}
    metadata = {"name": name, "namespace": "test", "resourceVersion": "7"}
    kind = {"apiVersion": "v1", "kind": "ResourceQuota"}
    return {**kind, "metadata": metadata, "spec": spec, "status": status}


def claim(storage: str, storage_class: str = "gold") -> Object:
    """Return a claim of a class."""
    spec = {"storageClassName": storage_class, "resources": {"requests": {"storage": storage}}}
    return {"metadata": {"name": "c", "namespace": "test"}, "spec": spec}


def pod(**spec: Any) -> Object:
    """Return a pod with one container."""
    return {"metadata": {"name": "p", "namespace": "test"}, "spec": {"containers": [], **spec}}


MEMORY = [{"name": "c", "resources": {"requests": {"memory": "1Gi"}}}]
SERVICES = {"scopeName": "PriorityClass", "operator": "In", "values": ["cluster-services"]}


@pytest.mark.parametrize(
    ("kind", "before", "after", "quotas", "refusal"),
    [
        ("persistentvolumeclaims", None, claim("1Gi"), [],
         f"insufficient quota to consume: {GOLD}"),
        ("persistentvolumeclaims", None, claim("1Gi"), [quota("q", hard={GOLD: "2Gi"})], ""),
        ("persistentvolumeclaims", None, claim("1Gi"),
         [quota("q", hard={"requests.storage": "2Gi"})], f"to consume: {GOLD}"),
        ("persistentvolumeclaims", None, claim("1Gi", ""), [], ""),
        ("persistentvolumeclaims", claim("1Gi"), claim("1Gi"), [], ""),
        ("persistentvolumeclaims", claim("1Gi"), claim("2Gi"), [], f"to consume: {GOLD}"),
        ("services", None, {"metadata": {"name": "s"}, "spec": {"type": "ClusterIP"}}, [], ""),
        ("pods", None, pod(), [], ""),
        ("pods", None, pod(containers=MEMORY), [], "to consume: memory,requests.memory"),
        ("pods", None, pod(priorityClassName="cluster-services"), [],
         "insufficient quota to match these scopes: [{PriorityClass In [cluster-services]}]"),
        ("pods", None, pod(priorityClassName="cluster-services"),
         [quota("q", hard={"pods": "1"}, scopeSelector={"matchExpressions": [SERVICES]})], ""),
        ("pods", None, pod(priorityClassName="cluster-services"),
         [quota("q", hard={"pods": "1"}, scopes=["BestEffort"])], "to match these scopes"),
    ],
)  # fmt: skip
def test_limited_resources_need_a_quota(
    kind: str, before: Object | None, after: Object, quotas: Sequence[Object], refusal: str
) -> None:
    """By the rules of ``CheckRequest``: where none covers the use, the object is refused."""
    found = charge(
        quotas, QuotaChange(REGISTRY.get("", "v1", kind), "test", before, after), *LIMITED
    )
    assert refusal in found if refusal else isinstance(found, list)
