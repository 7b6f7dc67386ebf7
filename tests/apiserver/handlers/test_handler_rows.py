"""The rows of the tests of upstream's request handlers.

Source: ``endpoints/handlers`` of k8s.io/apiserver 1.36 (Apache License 2.0). Rows of other tests
stand elsewhere: those of ``negotiation`` in ``tests/apiserver/http/test_negotiation.py``, of
``fieldmanager`` in ``tests/apiserver/registry/test_managers_after_admission.py``. Left out are rows
about Go's own machinery (finishers, lazy log values, shared encodings), and the histogram of the
sizes of bodies.
"""

import json
from typing import Any

import pytest

from kactors.api.errors import (
    AlreadyExists,
    ApiError,
    BadRequest,
    Conflict,
    Forbidden,
    Invalid,
    NotFound,
)
from kactors.api.objects import Object
from kactors.api.registry import REGISTRY
from kactors.apiserver.authentication.user import User
from kactors.apiserver.registry.write import Write
from kactors.transport.http.messages import Response
from tests.apiserver.cluster import Api, Cluster, config_map, refusal
from tests.apiserver.http.fronts import Http, play

pytestmark = pytest.mark.usefixtures("without_default_roles")

MAPS = "/api/v1/namespaces/default/configmaps"
BURGER = "\N{HAMBURGER}"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("query", "agent", "manager"),
    [
        ("", "Mozilla/5.0 (X11; Linux x86_64) AppleWebKit/537.36 (KHTML, like Gecko)", "Mozilla"),
        ("", "f" * 128 + "/Something", "f" * 128),
        ("", BURGER * 60, BURGER * 32),
        ("?fieldManager=manager", "userAgent", "manager"),
    ],
)
def test_the_manager_is_named_or_the_user_agent(query: str, agent: str, manager: str) -> None:
    """``TestManagerOrUserAgent``: at most 128 bytes of it."""

    async def story(http: Http, _: Api) -> None:
        _, made = await http.ask("POST", MAPS + query, config_map("a", x="1"), user_agent=agent)
        assert [field["manager"] for field in made["metadata"]["managedFields"]] == [manager]

    play(story)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("body", "code"),
    [
        ("{}", 200),
        ('{"orphanDependents": "randomString"}', 400),
        ('{"apiVersion": "v1", "kind": "APIResourceList"}', 400),
        ('{"apiVersion": false, "kind": "DeleteOptions"}', 400),
        ('{"apiVersion": "v1", "kind": "DeleteOptions", "gracePeriodSeconds": 123}', 200),
    ],
)
def test_options_of_deletions(body: str, code: int) -> None:
    """``TestDeleteResourceDeleteOptions`` and ``TestDeleteCollectionDeleteOptions``."""

    async def story(http: Http, api: Api) -> None:
        headers = {"content_type": "application/json", "accept": "*/*"}
        for path in (f"{MAPS}/a", MAPS):
            await api.create(config_map("a"))
            found = await http.send("DELETE", path, body.encode(), **headers)
            assert found.status == code, found.body
            if code != 200:
                await http.send("DELETE", f"{MAPS}/a")

    play(story)


REPLACED = """[
    {"op": "replace", "path": "/metadata/labels/path", "value": "foo"},
    {"op": "test", "path": "/metadata/labels/path", "value": "foo"}
]"""


@pytest.mark.slow
@pytest.mark.parametrize(
    ("patch", "error"),
    [
        ('[{"op": "test", "value": "podA", "path": "/metadata/name"}]', None),
        ("invalid json patch", BadRequest),
        ('[{"op": "test", "value": "podA", "path": "/invalid/path"}]', Invalid),
        ('[{"op": "test", "value": "x/foo", "path": "/metadata/finalizers/-1"}]', None),
        (REPLACED, None),
    ],
    ids=["valid", "syntax", "semantics", "negative-index", "replace-missing-path"],
)
def test_json_patches(patch: str, error: type[ApiError] | None) -> None:
    """``TestJSONPatch``, with a finalizer that has a valid name."""

    async def story(http: Http, api: Api) -> None:
        made = config_map("podA".lower())
        made["metadata"] |= {"finalizers": ["x/foo"], "labels": {"a": "b"}}
        await api.create(made)
        body = patch.replace("podA", "poda").encode()
        kind = "application/json-patch+json"
        found = await http.send("PATCH", f"{MAPS}/poda", body, content_type=kind)
        assert found.status == (200 if error is None else error.code), found.body

    play(story)


def test_patches_and_versions() -> None:
    """``TestPatchResourceWith...Conflict``: a version in a patch has to be the present one."""

    async def story(api: Api) -> None:
        first = await api.create(config_map("a", x="1"))
        where = ("configmaps", "default", "a")
        version = first["metadata"]["resourceVersion"]
        change: Object = {"metadata": {"resourceVersion": version}, "data": {"x": "2"}}
        second = await api.patch(*where, change)
        assert second["data"] == {"x": "2"}
        assert isinstance(await refusal(api.patch(*where, change)), Conflict)
        assert (await api.patch(*where, {"data": {"x": "3"}}))["data"] == {"x": "3"}

    with Cluster() as cluster:
        cluster.run(story)


def owner(uid: str = "1", name: str = "name", version: str = "v1", **more: Any) -> Object:
    """Return an owner reference."""
    return {"apiVersion": version, "kind": "Box", "name": name, "uid": uid, **more}


FALSE = {"controller": False, "blockOwnerDeletion": False}


@pytest.mark.parametrize(
    ("given", "kept"),
    [
        ([owner("1"), owner("2"), owner("1"), owner("1"), owner("2")], [owner("1"), owner("2")]),
        ([owner(name="a"), owner(name="b")], [owner(name="a"), owner(name="b")]),
        ([owner(), owner(version="v2")], [owner(), owner(version="v2")]),
        ([owner(**FALSE), owner(**FALSE)], [owner(**FALSE)]),
        ([owner(**FALSE), owner()], [owner(**FALSE), owner()]),
    ],
)
def test_repeated_owners_are_dropped(given: list[Object], kept: list[Object]) -> None:
    """``TestDedupOwnerReferences``; the client is warned."""
    write = Write(User("u"), REGISTRY.get("", "v1", "configmaps"))
    obj: Object = {"metadata": {"ownerReferences": given}}
    write.drop_repeated_owners(obj)
    assert obj["metadata"]["ownerReferences"] == kept
    repeated = ", ".join([owner["uid"] for at, owner in enumerate(given) if owner in given[:at]])
    assert [text.rpartition("observed: ")[2] for text in write.warnings] == [repeated] * bool(
        repeated
    )


YAML = """---
apiVersion: v1
kind: ConfigMap
metadata:
  name: no-errors
data:
  field1: val1
  field2: val2{}
immutable: false{}
"""


@pytest.mark.parametrize(
    ("text", "warnings"),
    [
        (YAML.format("", ""), []),
        (YAML.format("\n  field2: val3", ""), ['line 9: key "field2" already set in map']),
        (
            YAML.format("\n  field2: val3", "\nimmutable: false"),
            [
                'line 9: key "field2" already set in map',
                'line 11: key "immutable" already set in map',
            ],
        ),
    ],
)
def test_keys_that_are_there_twice(text: str, warnings: list[str]) -> None:
    """``TestParseYAMLWarnings``."""

    async def story(http: Http, _: Api) -> None:
        found = await http.send("POST", MAPS, text.encode(), content_type="application/yaml")
        assert found.status == 201
        assert _warnings(found) == warnings

    play(story)


def _warnings(found: Response) -> list[str]:
    texts = [text.decode() for name, text in found.headers if name == b"warning"]
    return [json.loads(text.removeprefix("299 - ")) for text in texts]


@pytest.mark.parametrize(
    ("error", "status"),
    [
        (NotFound("foos", "bar", group="legacy.kubernetes.io"), {
            "code": 404, "reason": "NotFound",
            "message": 'foos.legacy.kubernetes.io "bar" not found',
            "details": {"group": "legacy.kubernetes.io", "kind": "foos", "name": "bar"}}),
        (AlreadyExists("foos", "bar"), {
            "code": 409, "reason": "AlreadyExists", "message": 'foos "bar" already exists',
            "details": {"kind": "foos", "name": "bar"}}),
        (Conflict("foos", "bar", "failure"), {
            "code": 409, "reason": "Conflict",
            "message": 'Operation cannot be fulfilled on foos "bar": failure',
            "details": {"kind": "foos", "name": "bar"}}),
        (Forbidden("pod", "mypod", "why"), {
            "code": 403, "reason": "Forbidden", "message": 'pod "mypod" is forbidden: why',
            "details": {"kind": "pod", "name": "mypod"}}),
    ],
    ids=lambda value: type(value).__name__,
)  # fmt: skip
def test_errors_as_statuses(error: ApiError, status: Object) -> None:
    """``TestAPIStatus``, and the form of ``TestForbidden``."""
    common = {"kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Failure"}
    assert error.status() == {**common, **status}


@pytest.mark.default_roles
def test_paths_that_are_forbidden() -> None:
    """``TestForbidden``: text of the client is escaped."""

    async def story(http: Http, _: Api) -> None:
        user = http.acting_as(User("NAME"))
        for path, shown in (("/whatever", "/whatever"), ("/%3Cscript%3E", "/&lt;script&gt;")):
            code, status = await user.ask("GET", path)
            assert code == 403
            assert status["message"] == f'forbidden: User "NAME" cannot get path "{shown}"'

    play(story)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("accepted", "size", "is_compressed"),
    [
        ("gzip", 1 << 18, True),
        ("gzip", 10, False),
        ("deflate, , gzip,", 1 << 18, True),
        ("deflate", 1 << 18, False),
        (", ,  other, nothing, what, ", 1 << 18, False),
    ],
)
def test_what_is_compressed(accepted: str, size: int, is_compressed: bool) -> None:
    """``TestSerializeObject``, with the feature that is on by default."""

    async def story(http: Http, api: Api) -> None:
        await api.create(config_map("a", x="x" * size))
        found = await http.send("GET", f"{MAPS}/a", accept_encoding=accepted)
        assert ((b"content-encoding", b"gzip") in found.headers) == is_compressed

    play(story)
