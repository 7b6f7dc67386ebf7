"""Tests of custom resources through apiservers."""

from collections.abc import Sequence
from typing import Any

import pytest

from kactors.api.codec import decode, encode_value
from kactors.api.errors import ApiError, Invalid, NotFound, UnsupportedMediaType, from_status
from kactors.api.meta import is_true
from kactors.api.objects import Object, deep_copy
from kactors.api.requests import ApiRequest, ApiResponse
from kactors.apiserver.messages import CustomDefinitions
from kactors.runtime import sleep
from kactors.transport.envelope import Address
from tests.apiserver.cluster import Api, Cluster, refusal

pytestmark = pytest.mark.usefixtures("without_default_roles")

SPEC = {
    "type": "object",
    "required": ["size"],
    "x-kubernetes-validations": [
        {"rule": "self.replicas <= self.size", "message": "more replicas than the size"}
    ],
    "properties": {
        "size": {"type": "integer", "minimum": 1},
        "replicas": {"type": "integer", "default": 1},
        "color": {"type": "string", "enum": ["red", "blue"], "default": "red"},
        "fixed": {"type": "string", "x-kubernetes-validations": [{"rule": "self == oldSelf"}]},
        "free": {"type": "object", "x-kubernetes-preserve-unknown-fields": True},
        "parts": {
            "type": "array",
            "x-kubernetes-list-type": "map",
            "x-kubernetes-list-map-keys": ["id"],
            "items": {
                "type": "object",
                "required": ["id"],
                "properties": {"id": {"type": "string"}, "n": {"type": "integer", "default": 7}},
            },
        },
    },
}
STATUS = {"type": "object", "properties": {"replicas": {"type": "integer"}}}
BETA = {"type": "object", "x-kubernetes-preserve-unknown-fields": True}


def schema(**properties: Object) -> Object:
    """Return the schema of a version."""
    return {"openAPIV3Schema": {"type": "object", "properties": properties}}


def definition(**spec: Any) -> Object:
    """Return the definition of boxes in two versions."""
    parts = {
        "status": {},
        "scale": {"specReplicasPath": ".spec.replicas", "statusReplicasPath": ".status.replicas"},
    }
    stored = {
        "name": "v1",
        "served": True,
        "storage": True,
        "schema": schema(spec=SPEC, status=STATUS),
        "subresources": parts,
        "selectableFields": [{"jsonPath": ".spec.color"}],
    }
    beta = {"name": "v1beta1", "served": True, "storage": False, "schema": schema(spec=BETA)}
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": "boxes.example.com"},
        "spec": {
            "group": "example.com",
            "scope": "Namespaced",
            "names": {"plural": "boxes", "kind": "Box", "shortNames": ["bx"]},
            "versions": [stored, {**beta, "deprecated": True}],
            **spec,
        },
    }


def box(name: str = "b", version: str = "v1", **spec: Any) -> Object:
    """Return a box to be created."""
    return {
        "apiVersion": f"example.com/{version}",
        "kind": "Box",
        "metadata": {"name": name},
        "spec": {"size": 3, **spec},
    }


class Boxes:
    """Asks for boxes in a version."""

    def __init__(self, api: Api, version: str = "v1") -> None:
        self.api = api
        self.version = version

    async def ask(
        self, verb: str, name: str = "", body: Any = None, subresource: str = "", **more: Any
    ) -> ApiResponse:
        """Return an answer. Raises: ApiError, if it is a refusal."""
        request = ApiRequest(
            verb,
            "example.com",
            self.version,
            "boxes",
            "default",
            name,
            subresource,
            body=b"" if body is None else encode_value(body),
            token=self.api.token,
            **more,
        )
        target = self.api.system.ref(Address(self.api.replicas[0], "apiserver"))
        answer = await target.request(request)
        if answer.code >= 400:
            problem = from_status(decode(answer.body))
            problem.warnings = answer.warnings
            raise problem
        return answer

    async def create(self, obj: Object) -> Object:
        """Create a box."""
        return await self._opened("create", body=obj)

    async def get(self, name: str = "b", subresource: str = "") -> Object:
        """Return a box."""
        return await self._opened("get", name, subresource=subresource)

    async def patch(
        self, change: Object, name: str = "b", subresource: str = "", form: str = "merge"
    ) -> Object:
        """Change a box."""
        kind = f"application/{form}-patch+json"
        return await self._opened(
            "patch", name, body=change, subresource=subresource, content_type=kind
        )

    async def _opened(self, *words: str, **more: Any) -> Object:
        answer = await self.ask(*words, **more)
        return decode(answer.body, answer.revision)


async def define(api: Api, obj: Object | None = None) -> None:
    """Create a definition, and wait until all replicas serve it."""
    await api.create(obj or definition())
    for replica in api.replicas:
        while True:
            try:
                await Boxes(api.at(replica)).ask("list")
                break
            except NotFound:
                await sleep(0.1)


def run(story: Any, replicas: int = 1) -> None:
    """Play a story."""
    with Cluster(replicas=replicas) as cluster:
        cluster.run(story)


def test_a_definition_is_established_and_served_by_all_replicas() -> None:
    async def story(api: Api) -> None:
        await define(api)
        found = await api.get("customresourcedefinitions", "", "boxes.example.com")
        assert is_true(found, "NamesAccepted")
        assert is_true(found, "Established")
        assert found["status"]["acceptedNames"]["plural"] == "boxes"
        await Boxes(api.at("a2")).create(box())
        assert (await Boxes(api.at("a3")).get())["spec"]["size"] == 3

    with Cluster(replicas=3) as cluster:
        cluster.run(story)
        cluster.world.crash("a1")
        cluster.world.hosts["a1"].machine.restart()

        async def again(api: Api) -> Object:
            return await Boxes(api.at("a1")).get()

        assert cluster.run(again)["metadata"]["name"] == "b"


def test_objects_are_pruned_and_defaulted() -> None:
    """Unknown fields go with a warning, except where the schema keeps them."""

    async def story(api: Api) -> None:
        await define(api)
        said = box(unknown=1, free={"any": [None]}, color=None, parts=[{"id": "p"}])
        answer = await Boxes(api).ask("create", body=said)
        assert answer.warnings == ('unknown field "spec.unknown"',)
        assert decode(answer.body)["spec"] == {
            "size": 3,
            "replicas": 1,
            "color": "red",
            "free": {"any": [None]},
            "parts": [{"id": "p", "n": 7}],
        }

    run(story)


def test_a_definition_may_have_any_conditions() -> None:
    """Whoever may write its status can leave out their type; nothing fails by that."""

    async def story(api: Api) -> None:
        await define(api)
        where = ("customresourcedefinitions", "", "boxes.example.com")
        changed = deep_copy(await api.get(*where))
        changed["status"]["conditions"] = [{"message": "patched"}]
        await api.ask("update", *where, subresource="status", body=changed)
        await sleep(5)
        found = await api.get(*where)
        assert found["status"]["conditions"][0]["message"] == "patched"
        assert is_true(found, "Established")

    run(story)


def test_stored_objects_get_defaults_that_are_newer_than_they() -> None:
    async def story(api: Api) -> None:
        await define(api)
        await Boxes(api).create(box())
        where = ("customresourcedefinitions", "", "boxes.example.com")
        changed = deep_copy(await api.get(*where))
        root = changed["spec"]["versions"][0]["schema"]["openAPIV3Schema"]
        root["properties"]["from"] = {"type": "string", "default": "here"}
        await api.ask("update", *where, body=changed)
        await sleep(1)
        assert (await Boxes(api).get())["from"] == "here"
        (item,) = (await Boxes(api).ask("list")).items
        assert decode(item.body)["from"] == "here"

    run(story)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("spec", "faults"),
    [
        ({"size": 0}, ["spec.size", "spec"]),
        ({"size": "3"}, ["spec.size", "<nil>"]),
        ({"color": "green"}, ["spec.color", "<nil>"]),
        ({"parts": [{"id": "p"}, {"id": "p"}]}, ["spec.parts[1]"]),
        ({"parts": [{"n": 1}]}, ["spec.parts[0].id", "<nil>"]),
        ({"replicas": 4}, ["spec"]),
        ({"replicas": -1}, [".spec.replicas"]),
        ({"size": 1.5}, ["spec.size", "<nil>", "<nil>"]),
    ],
)
def test_objects_obey_schema_and_rules(spec: Object, faults: Sequence[str]) -> None:
    """Rules are judged only where the object is of the schema's types."""

    async def story(api: Api) -> None:
        await define(api)
        problem = await refusal(Boxes(api).create(box(**spec)))
        assert isinstance(problem, Invalid)
        assert [cause.field for cause in problem.details.causes] == faults

    run(story)


def test_a_rule_may_compare_with_the_object_before() -> None:
    async def story(api: Api) -> None:
        await define(api)
        boxes = Boxes(api)
        await boxes.create(box(fixed="a"))
        problem = await refusal(boxes.patch({"spec": {"fixed": "b"}}))
        assert "failed rule: self == oldSelf" in str(problem)
        assert (await boxes.patch({"spec": {"size": 4}}))["metadata"]["generation"] == 2
        wrong = await refusal(boxes.patch({}, form="strategic-merge"))
        assert isinstance(wrong, UnsupportedMediaType)

    run(story)


def test_status_and_scale_are_subresources() -> None:
    """The main resource leaves the status alone; a scale changes the replicas."""

    async def story(api: Api) -> None:
        await define(api)
        boxes = Boxes(api)
        created = await boxes.create({**box(), "status": {"replicas": 9}})
        assert "status" not in created
        await boxes.patch({"spec": {"size": 9}, "status": {"replicas": 2}}, subresource="status")
        await boxes.patch({"spec": {"replicas": 3}}, subresource="scale")
        scale, found = await boxes.get(subresource="scale"), await boxes.get()
        assert (scale["kind"], scale["spec"], scale["status"]["replicas"]) == (
            "Scale",
            {"replicas": 3},
            2,
        )
        assert (found["spec"]["size"], found["spec"]["replicas"]) == (3, 3)

    run(story)


def test_a_status_may_have_a_default() -> None:
    """New objects have it, whatever their client says of their status."""

    async def story(api: Api) -> None:
        made = definition()
        waiting = {"type": "object", "default": {"phase": "Waiting"}, "properties": {
            "phase": {"type": "string"}}}  # fmt: skip
        made["spec"]["versions"][0]["schema"] = schema(spec=SPEC, status=waiting)
        await define(api, made)
        created = await Boxes(api).create({**box(), "status": {"phase": "Done"}})
        assert created["status"] == {"phase": "Waiting"}

    run(story)


def test_versions_show_the_same_objects() -> None:
    """Each judges requests by its own schema; one that is on its way out says so."""

    async def story(api: Api) -> None:
        await define(api)
        beta, stable = Boxes(api, "v1beta1"), Boxes(api)
        answer = await beta.ask("create", body=box("old", "v1beta1", size=0))
        assert answer.warnings == ("example.com/v1beta1 Box is deprecated; use example.com/v1 Box",)
        assert decode(answer.body)["apiVersion"] == "example.com/v1beta1"
        shown = await stable.get("old")
        assert (shown["apiVersion"], shown["spec"]["size"]) == ("example.com/v1", 0)
        # What the newer schema would refuse can be changed elsewhere, and not made worse.
        await stable.patch({"metadata": {"labels": {"a": "b"}}}, "old")
        assert isinstance(await refusal(stable.patch({"spec": {"size": -1}}, "old")), Invalid)

    run(story)


def stored_as_beta() -> Object:
    """Return a definition whose rules and defaults are not those of the stored version."""
    made = definition()
    for version in made["spec"]["versions"]:
        version["storage"] = not version["storage"]
    return made


@pytest.mark.parametrize("made", [definition(), stored_as_beta()], ids=["stored", "converted"])
def test_every_write_is_judged_in_the_version_of_its_request(made: Object) -> None:
    async def story(api: Api) -> None:
        await define(api, made)
        boxes = Boxes(api)
        await boxes.create(box())
        scaled = await refusal(boxes.patch({"spec": {"replicas": 4}}, subresource="scale"))
        assert "more replicas than the size" in str(scaled)
        assert (await boxes.patch({"spec": {"replicas": 0}}, subresource="scale"))["spec"] == {}
        labelled = await boxes.patch({"metadata": {"labels": {"a": "b"}}}, subresource="status")
        assert "labels" not in labelled["metadata"]
        apply = {"content_type": "application/apply-patch+yaml", "query": {"fieldManager": "m"}}
        applied = await refusal(boxes.ask("patch", "b", box(fixed=None), **apply))
        assert 'spec.fixed in body must be of type string: "null"' in str(applied)

    run(story)


def test_an_apply_that_empties_a_shared_map_leaves_a_null() -> None:
    async def story(api: Api) -> None:
        await define(api)
        boxes, form = Boxes(api), "application/apply-patch+yaml"
        one, other = ({"content_type": form, "query": {"fieldManager": name}} for name in "mn")
        await boxes.ask("patch", "b", box(free={"a": 1}), **one)
        await boxes.ask("patch", "b", box(free={}), **other)
        problem = await refusal(boxes.ask("patch", "b", box(), **one))
        assert 'spec.free in body must be of type object: "null"' in str(problem)

    run(story)


def test_a_read_sets_only_the_defaults_of_the_stored_version() -> None:
    async def story(api: Api) -> None:
        await define(api, stored_as_beta())
        await Boxes(api, "v1beta1").create(box(version="v1beta1"))
        assert (await Boxes(api).get())["spec"] == {"size": 3}
        problem = await refusal(Boxes(api).get(subresource="scale"))
        assert 'the spec replicas field ".spec.replicas" does not exist' in str(problem)

    run(story)


def test_a_new_schema_changes_objects_but_not_their_generation() -> None:
    async def story(api: Api) -> None:
        await define(api)
        await Boxes(api).create(box())
        later = definition()
        only_new = {"type": "object", "properties": {"new": {"type": "integer", "default": 2}}}
        later["spec"]["versions"][0] |= {"schema": schema(spec=only_new), "selectableFields": []}
        await api.patch("customresourcedefinitions", "", "boxes.example.com", later)
        await sleep(1)
        assert (await Boxes(api).get())["spec"] == {"new": 2}
        labelled = await Boxes(api).patch({"metadata": {"labels": {"a": "b"}}})
        assert labelled["metadata"]["generation"] == 1

    run(story)


def test_refusals_warn_of_a_deprecated_version_first() -> None:
    async def story(api: Api) -> None:
        await define(api)
        await Boxes(api).create(box())
        problem = await refusal(Boxes(api, "v1beta1").create(box(version="v1beta1") | {"odd": 1}))
        assert problem.warnings == (
            "example.com/v1beta1 Box is deprecated; use example.com/v1 Box",
            'unknown field "odd"',
        )

    run(story)


def test_objects_go_before_their_definition() -> None:
    """A deleted definition takes its objects with it, and the path with them."""

    async def story(api: Api) -> None:
        await define(api)
        await Boxes(api).create(box())
        await api.delete("customresourcedefinitions", "", "boxes.example.com")
        while await api.list("customresourcedefinitions"):
            await sleep(0.1)
        problem: ApiError = await refusal(Boxes(api).get())
        assert problem.code == 404
        await define(api)
        assert not (await Boxes(api).ask("list")).items

    run(story)


@pytest.mark.parametrize(
    ("version", "unknown"),
    [("v9", ("spec",)), ("v1beta1", ()), ("v1", ("spec.none",))],
)
def test_unknown_fields_are_those_of_the_version_of_the_object(
    version: str, unknown: tuple[str, ...]
) -> None:
    """Whatever the version of the path is, which must be the same."""

    async def story(api: Api) -> None:
        await define(api)
        made = box(size=1, none=2) | {"apiVersion": f"example.com/{version}"}
        if version == "v1":
            answer = await Boxes(api).ask("create", body=made)
            assert answer.warnings == tuple(f'unknown field "{path}"' for path in unknown)
            return
        problem = await refusal(Boxes(api).ask("create", body=made))
        assert "does not match the expected API version (example.com/v1)" in str(problem)
        assert problem.warnings == tuple(f'unknown field "{path}"' for path in unknown)

    run(story)


def test_a_definition_waits_for_names_that_are_taken() -> None:
    async def story(api: Api) -> None:
        await define(api)
        names = {"plural": "crates", "kind": "Box"}
        other = definition(names=names)
        other["metadata"] = {"name": "crates.example.com"}
        await api.create(other)
        while True:
            found = await api.get("customresourcedefinitions", "", "crates.example.com")
            if found["status"]["conditions"]:
                break
            await sleep(0.1)
        assert not is_true(found, "NamesAccepted")
        assert not is_true(found, "Established")

    run(story)


def test_impossible_definitions_are_refused() -> None:
    """With upstream's paths: what all versions share is reported as if it stood once."""

    async def story(api: Api) -> None:
        version = definition()["spec"]["versions"][0]
        wrong = {**version, "schema": schema(a={"type": "text"}, b={"type": "array"})}
        problem = await refusal(api.create(definition(scope="World", versions=[wrong])))
        assert isinstance(problem, Invalid)
        assert [cause.field for cause in problem.details.causes] == [
            "spec.scope",
            "spec.validation.openAPIV3Schema.properties[b].items",
            "spec.validation.openAPIV3Schema.properties[a].type",
            "spec.selectableFields[0].jsonPath",
        ]

    run(story)


def test_nothing_is_created_while_its_definition_is_being_deleted() -> None:
    """Objects that are there can be changed, so that their finalizers can go."""

    async def story(api: Api) -> None:
        await define(api)
        held = box()
        held["metadata"] = {**held["metadata"], "finalizers": ["example.com/held"]}
        await Boxes(api).create(held)
        await api.delete("customresourcedefinitions", "", "boxes.example.com")
        while not is_true((await api.list("customresourcedefinitions"))[0], "Terminating"):
            await sleep(0.1)
        other = box()
        other["metadata"] = {**other["metadata"], "name": "other"}
        problem: ApiError = await refusal(Boxes(api).create(other))
        assert problem.code == 403
        assert str(problem) == (
            'boxes.example.com "other" is forbidden: create not allowed while custom resource '
            "definition is terminating"
        )
        await Boxes(api).patch({"metadata": {"finalizers": None}})
        while await api.list("customresourcedefinitions"):
            await sleep(0.1)

    run(story)


@pytest.mark.parametrize(
    ("patch", "message"),
    [
        (
            {"kind": "Secret"},
            'Secret.example.com "b" is invalid: kind: Invalid value: "Secret": must be Box',
        ),
        (
            {"apiVersion": "v2"},
            'Box "b" is invalid: apiVersion: Invalid value: "v2": must be example.com/v1',
        ),
    ],
)
def test_a_patch_does_not_change_the_kind(patch: Object, message: str) -> None:
    async def story(api: Api) -> None:
        await define(api)
        await Boxes(api).create(box())
        assert str(await refusal(Boxes(api).patch(patch))) == message

    run(story)


def test_definitions_are_sent_when_they_have_changed() -> None:
    """Who knows their state gets them only after a change, be it a deletion."""

    async def story(api: Api) -> None:
        target = api.system.ref(Address(api.replicas[0], "apiserver"))
        none = await target.request(CustomDefinitions())
        await define(api)
        first = await target.request(CustomDefinitions(none.state))
        again = await target.request(CustomDefinitions(first.state))
        assert (len(first.definitions), again.definitions) == (1, ())
        assert again.state == first.state != none.state
        await api.delete("customresourcedefinitions", "", "boxes.example.com")
        await sleep(2)
        assert (await target.request(CustomDefinitions(first.state))).state == none.state

    run(story)


@pytest.mark.parametrize(("minor", "keeps"), [(36, False), (37, True)])
def test_managers_survive_a_failed_conversion_from_1_37_on(minor: int, *, keeps: bool) -> None:
    async def story(api: Api) -> None:
        await define(api, stored_as_beta())
        apply = {"content_type": "application/apply-patch+yaml", "query": {"fieldManager": "m"}}
        await Boxes(api).ask("patch", "b", box(), **apply)
        patched = await Boxes(api, "v1beta1").patch({"spec": {"onlyInBeta": 1}})
        assert ("managedFields" in patched["metadata"]) is keeps

    with Cluster(minor=minor) as cluster:
        cluster.run(story)
