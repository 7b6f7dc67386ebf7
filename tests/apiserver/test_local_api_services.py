"""The apiserver's own groups are among the APIServices."""

import pytest

from kactors.api.meta import labels_of, name_of
from kactors.api.objects import Object
from kactors.runtime import sleep
from tests.apiserver.cluster import Api, Cluster

pytestmark = pytest.mark.usefixtures("without_default_roles")

DEFINITION: Object = {
    "apiVersion": "apiextensions.k8s.io/v1",
    "kind": "CustomResourceDefinition",
    "metadata": {"name": "boxes.example.com"},
    "spec": {
        "group": "example.com",
        "scope": "Namespaced",
        "names": {"plural": "boxes", "kind": "Box"},
        "versions": [
            {"name": name, "served": served, "storage": name == "v1",
             "schema": {"openAPIV3Schema": {"type": "object"}}}
            for name, served in (("v1", True), ("v2", True), ("v3", False))
        ],
    },
}  # fmt: skip


def test_local_groups_have_api_services() -> None:
    """Built-in ones at once, custom ones as long as there is a definition."""

    async def custom(api: Api) -> list[str]:
        await sleep(2)
        found = await api.list("apiservices")
        mark = "kube-aggregator.kubernetes.io/automanaged"
        return [name_of(obj) for obj in found if labels_of(obj).get(mark) == "true"]

    async def story(api: Api) -> None:
        assert await custom(api) == []
        apps = await api.get("apiservices", "", "v1.apps")
        assert apps["spec"]["groupPriorityMinimum"] == 17800
        assert apps["status"]["conditions"][0]["reason"] == "Local"
        core = await api.get("apiservices", "", "v1.")
        assert core["spec"]["version"] == "v1"
        await api.create(DEFINITION)
        assert await custom(api) == ["v1.example.com", "v2.example.com"]
        await api.delete("customresourcedefinitions", "", "boxes.example.com")
        assert await custom(api) == []

    with Cluster(replicas=2, api_services=True) as cluster:
        cluster.run(story)
