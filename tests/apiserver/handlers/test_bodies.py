"""Tests of bodies that do not fit their request, and of methods that a path does not have."""

from typing import Any

import pytest

from kactors.api.errors import BadRequest, Conflict, Invalid
from kactors.api.objects import Object
from tests.apiserver.cluster import Api, Cluster, config_map, pod, refusal, service_account

pytestmark = pytest.mark.usefixtures("without_default_roles")

HERE = ("configmaps", "default", "a")
OTHER_KIND = {"kind": "Pod", "apiVersion": "v1"}


async def ask(api: Api, verb: str, *where: str, body: Any = None, subresource: str = "") -> Any:
    """Ask without any help."""
    kind, namespace, name = where
    return await api.ask(verb, kind, namespace, name, body=body, subresource=subresource)


def test_a_deletion_obeys_delete_options_alone() -> None:
    """Another kind in the body is refused, whether one object or all are to go."""

    async def story(api: Api) -> None:
        await api.create(config_map("a"))

        one = await refusal(ask(api, "delete", *HERE, body=OTHER_KIND))
        every = await refusal(api.ask("deletecollection", "configmaps", "default", body=OTHER_KIND))
        assert isinstance(one, BadRequest)
        assert isinstance(every, BadRequest)
        assert str(one).startswith('no kind "Pod" is registered for version "v1"')
        assert await api.get(*HERE)

        options = {"kind": "DeleteOptions", "apiVersion": "v1", "gracePeriodSeconds": 0}
        await ask(api, "delete", *HERE, body=options)
        assert await api.list("configmaps", "default") == []

    with Cluster() as cluster:
        cluster.run(story)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("body", "said"),
    [
        (config_map("b"), "the name of the object (b) does not match the name on the URL (a)"),
        (
            {"metadata": {}},
            "the name of the object (a based on URL) was undeterminable: name must be provided",
        ),
        (
            config_map("a", "kube-system"),
            "the namespace of the provided object does not match the namespace sent on the request",
        ),
        (
            {**config_map("a"), "kind": "Secret"},
            (
                'Secret in version "v1" cannot be handled as a ConfigMap: '
                "converting (v1.Secret) to (core.ConfigMap): unknown conversion"
            ),
        ),
        (
            {**config_map("a"), "kind": "Spoon"},
            (
                'Spoon in version "v1" cannot be handled as a ConfigMap: no kind "Spoon" is '
                'registered for version "v1" in scheme "kactors"'
            ),
        ),
        (
            {**config_map("a"), "apiVersion": "v2"},
            (
                'ConfigMap in version "v2" cannot be handled as a ConfigMap: no kind "ConfigMap" '
                'is registered for version "v2" in scheme "kactors"'
            ),
        ),
        (
            {**config_map("a"), "data": {"x": 1}},
            (
                'ConfigMap in version "v1" cannot be handled as a ConfigMap: json: cannot '
                "unmarshal number into Go struct field ConfigMap.data of type string"
            ),
        ),
    ],
    ids=["name", "no-name", "namespace", "kind", "no-such-kind", "version", "type"],
)
def test_an_update_must_be_of_the_object_that_its_path_names(body: Object, said: str) -> None:
    """A contradicting body is refused, and nothing is written."""

    async def story(api: Api) -> None:
        await api.create(config_map("a", x="1"))

        problem = await refusal(ask(api, "update", *HERE, body=body))

        assert isinstance(problem, BadRequest)
        assert str(problem) == said
        assert (await api.get(*HERE))["data"] == {"x": "1"}

    with Cluster() as cluster:
        cluster.run(story)


def test_an_update_of_another_incarnation_is_a_conflict() -> None:
    """An object with the uid of a deleted one does not replace its successor."""

    async def story(api: Api) -> None:
        first = await api.create(config_map("a"))
        await api.delete(*HERE)
        await api.create(config_map("a"))
        earlier = config_map("a")
        earlier["metadata"]["uid"] = first["metadata"]["uid"]

        assert isinstance(await refusal(api.update(earlier)), Conflict)

    with Cluster() as cluster:
        cluster.run(story)


def test_a_patch_cannot_change_who_an_object_is() -> None:
    """Name and uid are immutable, and a field that the kind has not is refused if asked for."""

    async def story(api: Api) -> None:
        await api.create(config_map("a"))
        for name in ("b", None):
            assert isinstance(
                await refusal(api.patch(*HERE, {"metadata": {"name": name}})), BadRequest
            )
        problem = await refusal(api.patch(*HERE, {"metadata": {"uid": "other"}}))
        assert isinstance(problem, Invalid)
        assert problem.details.causes[0].field == "metadata.uid"

        misspelt = await refusal(api.patch(*HERE, {"datum": {}}, fieldValidation="Strict"))
        assert isinstance(misspelt, Invalid)
        assert 'strict decoding error: unknown field "datum"' in str(misspelt)

    with Cluster() as cluster:
        cluster.run(story)


def test_subresources_take_bodies_of_their_object_alone() -> None:
    async def story(api: Api) -> None:
        await api.create(service_account())
        await api.create(pod("p"))
        namespace = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "n"}}
        made = await api.create(namespace)
        end = ("update", "namespaces", "", "n")
        for wrong in ({"name": "default"}, {}, {"name": "n", "uid": "other"}):
            body = {**namespace, "metadata": wrong, "spec": {}}
            problem = await refusal(ask(api, *end, body=body, subresource="finalize"))
            assert problem.code == (409 if "uid" in wrong else 400)
        assert await api.get("namespaces", "", "n") == made

        for meta in ({"name": "q"}, {"name": "p", "namespace": "kube-system"}):
            eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": meta}
            binding = {"metadata": meta, "target": {"kind": "Node", "name": "n1"}}
            for subresource, body in (("eviction", eviction), ("binding", binding)):
                work = api.post("pods", "default", "p", subresource, body)
                assert isinstance(await refusal(work), BadRequest)
        assert "nodeName" not in (await api.get("pods", "default", "p"))["spec"]

    with Cluster() as cluster:
        cluster.run(story)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("verb", "where", "subresource", "code"),
    [
        ("create", ("configmaps", "", ""), "", 405),
        ("create", ("configmaps", "default", "a"), "", 405),
        ("update", ("configmaps", "default", ""), "", 405),
        ("patch", ("configmaps", "default", ""), "", 405),
        ("deletecollection", ("configmaps", "", ""), "", 405),
        ("get", ("pods", "default", "a"), "binding", 405),
        ("delete", ("deployments", "default", "a"), "status", 405),
        ("get", ("configmaps", "", "a"), "", 404),
        ("list", ("nodes", "default", ""), "", 404),
        ("get", ("configmaps", "default", "a"), "scale", 404),
    ],
)
def test_a_path_without_a_method_is_told_from_no_path(
    verb: str, where: tuple[str, str, str], subresource: str, code: int
) -> None:
    """405 if the path has other methods, 404 if there is no such path."""

    async def story(api: Api) -> None:
        problem = await refusal(ask(api, verb, *where, body={}, subresource=subresource))
        assert problem.code == code

    with Cluster() as cluster:
        cluster.run(story)
