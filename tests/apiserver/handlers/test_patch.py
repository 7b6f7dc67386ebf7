"""Tests of patching objects."""

from typing import Any

import pytest

from kactors.api.errors import Conflict, Invalid, NotFound, UnsupportedMediaType
from kactors.runtime import open_nursery
from tests.apiserver.cluster import Api, Cluster, config_map, pod, refusal, service_account

pytestmark = pytest.mark.usefixtures("without_default_roles")


def test_the_three_kinds_of_patches() -> None:
    """Merge, JSON and strategic patches do what their specifications say."""

    async def story(api: Api) -> None:
        await api.create(service_account())
        await api.create(config_map("a", x="1", y="2"))
        await api.create(pod("p", tolerations=[{"key": "a", "operator": "Exists"}]))

        merged = await api.patch("configmaps", "default", "a", {"data": {"x": "9", "y": None}})
        operations = [{"op": "add", "path": "/data/z", "value": "3"}]
        extended = await api.patch("configmaps", "default", "a", operations)
        image = {"spec": {"containers": [{"name": "main", "image": "web:2"}]}}
        strategic = await api.patch("pods", "default", "p", image, form="strategic-merge-patch")

        assert merged["data"] == {"x": "9"}
        assert extended["data"] == {"x": "9", "z": "3"}
        (container,) = strategic["spec"]["containers"]
        assert (container["name"], container["image"]) == ("main", "web:2")
        assert container["volumeMounts"]

    with Cluster() as cluster:
        cluster.run(story)


def test_what_cannot_be_applied_is_refused() -> None:
    """A failed test and a wrong type are 422, an unknown form 415, nothing there 404."""

    async def story(api: Api) -> None:
        await api.create(config_map("a", x="1"))
        where = ("configmaps", "default", "a")
        test = [{"op": "test", "path": "/data/x", "value": "2"}]

        failed = await refusal(api.patch(*where, test))
        garbage = await refusal(api.patch(*where, {"data": 5}))
        form = await refusal(api.patch(*where, {}, form="apply-patch"))
        absent = await refusal(api.patch("configmaps", "default", "b", {}))

        assert failed.code == 422
        assert isinstance(garbage, Invalid)
        assert isinstance(form, UnsupportedMediaType)
        assert isinstance(absent, NotFound)

    with Cluster() as cluster:
        cluster.run(story)


def test_a_patch_that_names_a_version_is_of_that_version() -> None:
    """Any other version is a conflict; without one there is none."""

    async def story(api: Api) -> None:
        first = await api.create(config_map("a", x="1"))
        await api.update({**first, "data": {"x": "2"}})
        stale = {"metadata": {"resourceVersion": first["metadata"]["resourceVersion"]}, "data": {}}

        problem = await refusal(api.patch("configmaps", "default", "a", stale))
        made = await api.patch("configmaps", "default", "a", {"data": {"y": "1"}})

        assert isinstance(problem, Conflict)
        assert made["data"] == {"x": "2", "y": "1"}

    with Cluster() as cluster:
        cluster.run(story)


@pytest.mark.slow
def test_patches_through_all_replicas_at_once_are_all_applied() -> None:
    """A patch without a version is applied again to whatever is there; none is lost."""

    async def story(api: Api) -> None:
        await api.create(config_map("a"))

        async def patch(number: int) -> None:
            replica = api.at(api.replicas[number % 3])
            await replica.patch("configmaps", "default", "a", {"data": {f"k{number}": "1"}})

        async with open_nursery() as nursery:
            for number in range(30):
                nursery.start_soon(patch, number)

        assert len((await api.get("configmaps", "default", "a"))["data"]) == 30

    with Cluster(replicas=3) as cluster:
        cluster.run(story)


@pytest.mark.parametrize(
    ("patch", "why"),
    [
        ({"kind": "Secret"}, "converting (v1.Secret) to (core.ConfigMap): unknown conversion"),
        ({"apiVersion": "v2"}, 'no kind "ConfigMap" is registered for version "v2" in scheme'),
        ({"kind": "Nope"}, 'no kind "Nope" is registered for version "v1" in scheme'),
        (
            [{"op": "replace", "path": "/kind", "value": "Secret"}],
            "converting (v1.Secret) to (core.ConfigMap): unknown conversion",
        ),
    ],
)
def test_a_patch_does_not_change_the_kind(patch: Any, why: str) -> None:
    """Nor the version; what is empty or null stays as it was, and strategic patches may say it."""

    async def story(api: Api) -> None:
        where = ("configmaps", "default", "a")
        await api.create(config_map("a", x="1"))
        problem = await refusal(api.patch(*where, patch))
        assert isinstance(problem, Invalid)
        assert str(problem).startswith(' "" is invalid: patch: Invalid value: "{\\"apiVersion\\":')
        assert why in str(problem)
        kept = [await api.patch(*where, {"kind": kind}) for kind in ("", None)]
        if isinstance(patch, dict):
            kept.append(await api.patch(*where, patch, form="strategic-merge-patch"))
        assert {(obj["kind"], obj["apiVersion"]) for obj in kept} == {("ConfigMap", "v1")}

    with Cluster() as cluster:
        cluster.run(story)
