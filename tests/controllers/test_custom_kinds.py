"""Tests of controllers with kinds that users have defined, before a real apiserver."""

from types import SimpleNamespace
from typing import Any

import pytest

from kactors.api.errors import NotFound
from kactors.api.meta import name_of, namespace_of, uid_of
from kactors.api.objects import Object
from kactors.client.indexer import Indexer
from kactors.client.resources import GroupVersionResource
from kactors.client.rest import Client
from kactors.controllers.kinds import KindResource, Kinds, defined
from tests.apiserver.test_custom_resources import box, definition
from tests.controllers.test_with_apiserver import RealPlane

BOXES = GroupVersionResource("example.com", "v1", "boxes")


def established(**spec: object) -> Object:
    """Return the definition once it is served."""
    condition = {"type": "Established", "status": "True"}
    return {**definition(**spec), "status": {"conditions": [condition]}}


def test_the_stored_version_stands_for_a_kind() -> None:
    """Of a definition that is not established, or serves nothing, there is no resource."""
    assert defined(established()) == KindResource(BOXES, namespaced=True, scalable=True)
    assert defined(established(scope="Cluster")) == KindResource(
        BOXES, namespaced=False, scalable=True
    )
    versions = [{**version, "served": False} for version in definition()["spec"]["versions"]]
    assert defined(established(versions=versions)) is None
    assert defined(definition()) is None


def owned_by(owner: Object, name: str) -> Object:
    """Return a ConfigMap that belongs to an object."""
    reference = {"apiVersion": "example.com/v1", "kind": "Box", "name": name_of(owner),
                 "uid": uid_of(owner)}  # fmt: skip
    metadata = {"name": name, "namespace": namespace_of(owner), "ownerReferences": [reference]}
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata}


@pytest.mark.slow
def test_what_a_custom_object_owns_goes_with_it() -> None:
    plane = RealPlane()

    async def begin(client: Client) -> None:
        await client.resource("customresourcedefinitions").create(definition())
        namespace = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "shop"}}
        await client.resource("namespaces").create(namespace)

    async def fill(client: Client) -> None:
        for name in ("kept", "gone"):
            made = box(name)
            made["metadata"]["namespace"] = "shop"
            owner = await client.resource(BOXES).create(made)
            await client.resource("configmaps").create(owned_by(owner, name))

    async def delete_one(client: Client) -> None:
        await client.resource(BOXES).delete("gone", "shop")

    async def delete_namespace(client: Client) -> None:
        await client.resource("namespaces").delete("shop")

    async def namespace_is_there(client: Client) -> bool:
        try:
            await client.resource("namespaces").get("shop")
        except NotFound:
            return False
        return True

    def config_maps() -> list[str]:
        found = [name_of(config_map) for config_map in plane.list("configmaps", "shop")]
        return [name for name in found if name != "kube-root-ca.crt"]

    with plane.cluster:
        plane.call(begin)
        plane.cluster.world.run_for(3.0)
        plane.call(fill)
        plane.cluster.world.run_for(3.0)
        assert config_maps() == ["gone", "kept"]
        plane.call(delete_one)
        plane.cluster.world.run_for(3.0)
        assert config_maps() == ["kept"]
        plane.call(delete_namespace)
        plane.cluster.world.run_for(10.0)
        assert not plane.call(namespace_is_there)
        assert plane.call(lambda client: client.resource(BOXES).list("")).items == ()


@pytest.mark.parametrize(
    ("api_version", "kind", "names"),
    [
        ("apps/v1beta2", "Deployment", GroupVersionResource("apps", "v1", "deployments")),
        ("example.com/v0", "Box", BOXES),
        ("extensions/v1beta1", "Deployment", None),
    ],
)
def test_the_target_of_an_autoscaler_is_found_by_its_group_and_kind(
    api_version: str, kind: str, names: GroupVersionResource | None
) -> None:
    definitions: Any = SimpleNamespace(indexer=Indexer())
    definitions.indexer.put("boxes.example.com", established())
    found = Kinds(definitions).find_in_any_version(api_version, kind)
    assert (found and found.names) == names
