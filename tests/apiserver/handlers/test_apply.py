"""Tests of server-side apply and of managed fields through an apiserver."""

from typing import Any

import pytest

from kactors.api.errors import BadRequest, Conflict, Invalid
from kactors.api.objects import Object
from kactors.runtime import sleep
from tests.apiserver.cluster import Api, Cluster, config_map, opened, refusal

pytestmark = pytest.mark.usefixtures("without_default_roles")

HERE = ("configmaps", "default", "a")


async def apply(
    api: Api, obj: Object, manager: str = "one", subresource: str = "", **query: Any
) -> Object:
    """Apply a configuration from the server's side."""
    kind, meta = {"ConfigMap": "configmaps", "Deployment": "deployments"}, obj["metadata"]
    answer = await api.ask(
        "patch",
        kind.get(obj["kind"], obj["kind"]),
        "default",
        meta["name"],
        subresource=subresource,
        body=obj,
        content_type="application/apply-patch+yaml",
        query={"fieldManager": manager, **query},
    )
    return opened(answer)


def data(**items: str) -> Object:
    """Return a configuration of the ConfigMap a."""
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "a"}, "data": items}


def owners(obj: Object) -> list[tuple[str, str, str, Any]]:
    """Return the managers of an object and what they own."""
    return [
        (field["manager"], field["operation"], field.get("subresource", ""), field["fieldsV1"])
        for field in obj["metadata"].get("managedFields", ())
    ]


def test_an_object_is_what_its_managers_apply() -> None:
    """A field goes when its last manager does not apply it any more; conflicts want force."""

    async def story(api: Api) -> None:
        await apply(api, data(x="1", y="1"))
        both = await apply(api, data(x="1", z="1"), "two")
        assert both["data"] == {"x": "1", "y": "1", "z": "1"}

        problem = await refusal(apply(api, data(x="2")))
        assert isinstance(problem, Conflict)
        assert problem.has_cause("FieldManagerConflict")
        assert str(problem) == 'Apply failed with 1 conflict: conflict with "two": .data.x'

        taken = await apply(api, data(x="2"), force="true")
        assert taken["data"] == {"x": "2", "z": "1"}
        assert owners(taken) == [
            ("one", "Apply", "", {"f:data": {"f:x": {}}}),
            ("two", "Apply", "", {"f:data": {"f:z": {}}}),
        ]

    with Cluster() as cluster:
        cluster.run(story)


def test_updates_take_fields_from_their_managers() -> None:
    """The named manager gets the changed fields; without a name, the user does."""

    async def story(api: Api) -> None:
        made = await api.create(config_map("a", x="1", y="1"), fieldManager="client")
        patched = await api.patch(*HERE, {"data": {"y": "2"}}, fieldManager="editor")
        assert owners(made) == [
            ("client", "Update", "", {"f:data": {".": {}, "f:x": {}, "f:y": {}}})
        ]
        assert owners(patched) == [
            ("client", "Update", "", {"f:data": {".": {}, "f:x": {}}}),
            ("editor", "Update", "", {"f:data": {"f:y": {}}}),
        ]

        unnamed = await api.patch(*HERE, {"data": {"y": "3"}})
        assert [owner[0] for owner in owners(unnamed)] == ["client", "kubernetes-admin"]
        bare = await api.update(config_map("a", x="1", y="3"))
        assert owners(bare) == owners(unnamed)
        cleared = await api.patch(*HERE, {"metadata": {"managedFields": [{}]}})
        assert "managedFields" not in cleared["metadata"]

    with Cluster() as cluster:
        cluster.run(story)


def test_an_object_without_managers_gets_them_with_the_first_apply() -> None:
    """Older fields belong to before-first-apply; until then there are no managedFields."""

    async def story(api: Api) -> None:
        plain = await api.create(config_map("a", x="1", y="1"))
        assert "managedFields" not in plain["metadata"]

        problem = await refusal(apply(api, data(x="2")))
        assert 'conflict with "before-first-apply" using v1: .data.x' in str(problem)
        agreed = await apply(api, data(x="1"))
        assert [owner[0] for owner in owners(agreed)] == ["one", "before-first-apply"]

    with Cluster() as cluster:
        cluster.run(story)


def test_to_apply_the_same_again_writes_nothing() -> None:
    async def story(api: Api) -> None:
        first = await apply(api, data(x="1"))
        await sleep(3)
        assert await apply(api, data(x="1")) == first
        await api.patch(*HERE, {"data": {"x": "1"}}, fieldManager="idle")
        assert await api.get(*HERE) == first

    with Cluster() as cluster:
        cluster.run(story)


def test_kubectl_takes_over_what_it_has_applied_from_the_client() -> None:
    """Fields as its annotation says are no conflict, and the annotation follows."""
    text = '{"apiVersion":"v1","data":{"x":"1"},"kind":"ConfigMap","metadata":{"name":"a"}}'
    name = "kubectl.kubernetes.io/last-applied-configuration"

    async def story(api: Api) -> None:
        old = config_map("a", x="1", y="1")
        old["metadata"]["annotations"] = {name: text}
        await api.create(old, fieldManager="kubectl-client-side-apply")

        assert isinstance(await refusal(apply(api, data(x="2"), "other")), Conflict)
        assert isinstance(await refusal(apply(api, data(y="2"), "kubectl")), Conflict)
        made = await apply(api, data(x="2"), "kubectl")

        assert made["data"] == {"x": "2", "y": "1"}
        assert '"x":"2"' in made["metadata"]["annotations"][name]

    with Cluster() as cluster:
        cluster.run(story)


def test_status_and_scale_have_managers_of_their_own() -> None:
    """A controller that applies a status does not own the spec, and the other way round."""
    template = {
        "metadata": {"labels": {"app": "x"}},
        "spec": {"containers": [{"name": "a", "image": "img"}]},
    }
    head = {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "d"}}
    spec = {"replicas": 2, "selector": {"matchLabels": {"app": "x"}}, "template": template}

    async def story(api: Api) -> None:
        await apply(api, {**head, "spec": spec, "status": {"replicas": 9}})
        status = {**head, "status": {"replicas": 1}}
        both = await apply(api, status, "controller", subresource="status")
        assert both["status"] == {"replicas": 1}
        assert ("controller", "Apply", "status", {"f:status": {"f:replicas": {}}}) in owners(both)

        where = ("deployments", "default", "d")
        await api.patch(*where, {"spec": {"replicas": 5}}, "scale", fieldManager="scaler")
        problem = await refusal(apply(api, {**head, "spec": spec}))
        assert str(problem) == (
            "Apply failed with 1 conflict: conflict with "
            '"scaler" with subresource "scale" using apps/v1: .spec.replicas'
        )

        problem = await refusal(_apply_scale(api, 7))
        assert str(problem) == (
            "Apply failed with 1 conflict: conflict with "
            '"scaler" with subresource "scale" using autoscaling/v1: .spec.replicas'
        )
        scaled = await _apply_scale(api, 7, force="true")
        assert (scaled["kind"], scaled["spec"]) == ("Scale", {"replicas": 7})
        owned = owners(await api.get(*where))
        assert ("sizer", "Apply", "scale", {"f:spec": {"f:replicas": {}}}) in owned
        assert not [pair for pair in owned if pair[0] == "scaler"]

    with Cluster() as cluster:
        cluster.run(story)


async def _apply_scale(api: Api, replicas: int, **query: str) -> Object:
    """Apply the scale of the Deployment d."""
    scale = {"apiVersion": "autoscaling/v1", "kind": "Scale", "metadata": {"name": "d"}}
    answer = await api.ask(
        "patch",
        "deployments",
        "default",
        "d",
        subresource="scale",
        body={**scale, "spec": {"replicas": replicas}},
        content_type="application/apply-patch+yaml",
        query={"fieldManager": "sizer", **query},
    )
    return opened(answer)


def test_what_cannot_be_applied() -> None:
    """No manager, another kind or name, fields that the kind has not: nothing is written."""

    async def story(api: Api) -> None:
        assert isinstance(await refusal(apply(api, data(), "")), Invalid)
        other = {**data(), "kind": "Secret"}
        where = {"body": other, "content_type": "application/apply-patch+yaml"}
        work = api.ask("patch", *HERE, query={"fieldManager": "one"}, **where)
        assert isinstance(await refusal(work), BadRequest)
        managed = {**data(), "metadata": {"name": "a", "managedFields": []}}
        assert str(await refusal(apply(api, managed))) == "metadata.managedFields must be nil"
        assert str(await refusal(apply(api, {**data(), "surplus": 1}))) == (
            "failed to create typed patch object (/a; /v1, Kind=ConfigMap): .surplus: field not "
            "declared in schema"
        )
        assert await api.list("configmaps", "default") == []

    with Cluster() as cluster:
        cluster.run(story)
