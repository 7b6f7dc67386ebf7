"""Tests of `kactors.apiserver.registry.hooks`."""

import pytest

from kactors.api.errors import Invalid
from kactors.api.objects import Object
from tests.apiserver.cluster import Api, Cluster

pytestmark = pytest.mark.usefixtures("without_default_roles")

LABEL = "resource.kubernetes.io/admin-access"


def namespace(name: str, **labels: str) -> Object:
    """Return a namespace with labels."""
    meta = {"name": name, "labels": labels}
    return {"apiVersion": "v1", "kind": "Namespace", "metadata": meta}


def claims(where: str) -> list[Object]:
    """Return a claim and a template, each with access to a device that others use."""
    exactly = {"deviceClassName": "c.example.com", "adminAccess": True}
    spec = {"devices": {"requests": [{"name": "r", "exactly": exactly}]}}
    version, meta = "resource.k8s.io/v1", {"name": "x", "namespace": where}
    return [
        {"apiVersion": version, "kind": "ResourceClaim", "metadata": meta, "spec": spec},
        {
            "apiVersion": version,
            "kind": "ResourceClaimTemplate",
            "metadata": meta,
            "spec": {"spec": spec},
        },
    ]


def test_devices_are_administrated_from_namespaces_with_the_label() -> None:
    async def story(api: Api) -> None:
        await api.create(namespace("admins", **{LABEL: "true"}))
        await api.create(namespace("users"))
        for claim in claims("admins"):
            await api.create(claim, "admins")
        for claim in claims("users"):
            with pytest.raises(Invalid, match=f"adminAccess: Forbidden: .*`{LABEL}: true` label"):
                await api.create(claim, "users")

    with Cluster() as cluster:
        cluster.run(story)
