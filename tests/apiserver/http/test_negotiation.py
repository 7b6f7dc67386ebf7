"""The table of upstream's content negotiation, and clients of earlier releases.

Source: ``TestNegotiate`` in ``endpoints/handlers/negotiation/negotiate_test.go`` of Kubernetes. Its
rows about servers without media types are left out: this one has some. Where a client accepts
protobuf before JSON, upstream answers in protobuf and we in JSON, which costs less here; the row
stands in `QUICKER`.
"""

import json
import struct
from collections.abc import Iterator

import pytest
import yaml

from kactors.api.errors import NotAcceptable
from kactors.api.objects import Object
from kactors.api.registry import REGISTRY
from kactors.apiserver.http.media_types import (
    JSON,
    PLAIN,
    PROTOBUF,
    YAML,
    Form,
    aggregated_form,
    document_form,
    form_of,
)
from kactors.apiserver.http.protobuf import decode_protobuf
from kactors.apiserver.http.table import Rows
from kactors.transport.http.messages import Response
from tests.apiserver.cluster import Api, config_map
from tests.apiserver.http.fronts import Http, play

pytestmark = pytest.mark.usefixtures("without_default_roles")

MAPS = "/api/v1/namespaces/default/configmaps"
META = "g=meta.k8s.io;v=v1"
PARTIAL = Form(JSON, "PartialObjectMetadata")


@pytest.mark.parametrize(
    ("accept", "form"),
    [
        ("", PLAIN),
        ("*/*", PLAIN),
        ("application/json", PLAIN),
        (PROTOBUF, Form(PROTOBUF)),
        ("application/json; pretty=1", PLAIN),
        ("unrecognized/stuff,application/json; pretty=1", PLAIN),
        ("application/json;as=BOGUS;v=v1beta1;g=meta.k8s.io, application/json", PLAIN),
        ("application/BOGUS, application/json", PLAIN),
        # Ours, of the rules in `RequestScope.AllowsMediaTypeTransform` and of goautoneg:
        ("*/*, application/yaml;q=0.1", Form(YAML)),
        ("application/json;q=0.5, application/yaml", Form(YAML)),
        (f"application/json;as=Table;{META}, application/json", Form(JSON, "Table")),
        (f"application/json;as=Table;g=meta.k8s.io;v=v2, {YAML}", Form(YAML)),
        ("application/json;as=Table, application/yaml", Form(YAML)),
        ("application/json;g=meta.k8s.io, application/yaml", Form(YAML)),
        ("application/json;sv=v2, application/yaml;sv=v1", Form(YAML)),
        ("application/yaml;stream=watch, application/json;stream=watch", PLAIN),
        (f"{PROTOBUF};as=Table;{META}, application/json", PLAIN),
        (f"{PROTOBUF};as=PartialObjectMetadata;{META},{JSON}", Form(PROTOBUF, PARTIAL.transform)),
    ],
)
def test_a_form_is_chosen_as_upstream_does(accept: str, form: Form) -> None:
    """By weight, then before wildcards, then in the client's order."""
    assert form_of(accept) == form


QUICKER = [
    (f"{PROTOBUF},application/json", PLAIN),
    (f"{PROTOBUF},*/*", PLAIN),
    (f"{PROTOBUF};as=PartialObjectMetadata;{META},{JSON};as=PartialObjectMetadata;{META}", PARTIAL),
]


@pytest.mark.parametrize(("accept", "form"), QUICKER)
def test_the_same_answer_in_json_is_preferred(accept: str, form: Form) -> None:
    assert form_of(accept) == form


@pytest.mark.parametrize("accept", ["application", "text/html", "application/json;sv=v2"])
def test_what_no_handler_writes_is_refused(accept: str) -> None:
    with pytest.raises(NotAcceptable, match="application/json, application/yaml"):
        form_of(accept)


def test_whole_custom_objects_have_no_protobuf() -> None:
    accept = f"{PROTOBUF};as=PartialObjectMetadata;{META}"
    assert form_of(accept, protobuf=False).media_type == PROTOBUF
    assert form_of(f"{PROTOBUF},{YAML}", protobuf=False) == Form(YAML)


def test_documents_are_not_converted() -> None:
    wanted = "application/json;g=apidiscovery.k8s.io;v={};as=APIGroupDiscoveryList,application/json"
    assert document_form(wanted.format("v2")) == PLAIN
    assert aggregated_form(wanted.format("v2")) == PLAIN
    assert aggregated_form(wanted.format("v2beta1")) is None
    assert aggregated_form("application/json") is None


def test_documents_are_refused_in_other_types() -> None:
    """The version is JSON alone; the lists of groups and resources have the forms of objects."""

    async def story(http: Http, _: Api) -> None:
        for path, accept, code in (
            ("/version", "application/yaml", 406),
            ("/version", "application/json, */*", 200),
            ("/apis", "application/yaml", 200),
            ("/apis", "text/html", 406),
            ("/apis/apps/v1", "text/html", 406),
        ):
            assert (await http.send("GET", path, accept=accept)).status == code, (path, accept)

    play(story)


def test_no_stream_is_written_in_yaml() -> None:
    """A client that accepts nothing else, or prefers it, gets 406."""

    async def story(http: Http, _: Api) -> None:
        for accept in ("application/yaml", "application/yaml, application/json"):
            found = await http.send("GET", f"{MAPS}?watch=1", accept=accept)
            assert found.status == 406
            assert yaml.safe_load(found.body)["message"] == (
                "only the following media types are accepted: application/json;stream=watch, "
                "application/vnd.kubernetes.protobuf;stream=watch"
            )

    play(story)


def test_every_kind_has_a_row_for_a_bookmark() -> None:
    """It has no more than a revision, and tables of watches show it like any object."""
    for resource in REGISTRY.served():
        bookmark = {
            "kind": resource.kind,
            "apiVersion": resource.api_version,
            "metadata": {"resourceVersion": "7"},
        }
        table = Rows(resource, "v1", "").table([bookmark], {}, 10**18)
        assert len(table["rows"]) == 1, resource.plural


def test_a_table_tells_when_the_present_state_is_complete() -> None:
    """The bookmark that ends it has its metadata, even if the client wants no objects."""

    async def story(http: Http, api: Api) -> None:
        await api.create(config_map("a"))
        query = "watch=1&sendInitialEvents=true&allowWatchBookmarks=true&includeObject=None"
        query += "&resourceVersionMatch=NotOlderThan&timeoutSeconds=2"
        accept = f"{JSON};as=Table;{META}"
        found = await http.send("GET", f"{MAPS}?{query}", accept=accept)
        first, second, *_ = [table for _, table in _events(found)]
        assert first["rows"][0]["cells"][0] == "a"
        assert first["rows"][0]["object"] is None
        assert first["columnDefinitions"]
        assert second["columnDefinitions"] is None
        annotations = second["rows"][0]["object"]["metadata"]["annotations"]
        assert annotations == {"k8s.io/initial-events-end": "true"}

    play(story)


# -- clients -------------------------------------------------------------------------------------

#: What kubectl 1.28 sends to learn which resources there are (client-go 0.26 to 0.29).
DISCOVERY = (
    "application/json;g=apidiscovery.k8s.io;v=v2beta1;as=APIGroupDiscoveryList,application/json"
)
AGENT = "kubectl/v1.28.4 (linux/amd64) kubernetes/bae2c62"


def test_kubectl_1_28_finds_the_resources() -> None:
    """It understands ``v2beta1`` of the aggregated document, and else asks for each group."""

    async def story(http: Http, _: Api) -> None:
        found = set()
        for root in ("/api", "/apis"):
            answer = await http.send(
                "GET", f"{root}?timeout=32s", accept=DISCOVERY, user_agent=AGENT
            )
            assert answer.status == 200
            assert answer.content_type == "application/json"  # else it reads a version 2 as beta
            known = json.loads(answer.body)
            groups = [f"{root}/{version}" for version in known.get("versions", ())] + [
                f"{root}/{version['groupVersion']}"
                for group in known.get("groups", ())
                for version in group["versions"]
            ]
            for path in groups:
                status, listed = await http.ask(
                    "GET", f"{path}?timeout=32s", accept="application/json, */*", user_agent=AGENT
                )
                assert (status, listed["kind"]) == (200, "APIResourceList")
                found |= {resource["name"] for resource in listed["resources"]}
        assert {"pods", "deployments", "clusterroles"} <= found

    play(story)


def test_a_client_with_the_aggregated_document_does_not_get_it_again() -> None:
    async def story(http: Http, _: Api) -> None:
        accept = f"{JSON};g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList,{DISCOVERY}"
        first = await http.send("GET", "/apis", accept=accept)
        tag = dict(first.headers)[b"etag"].decode()
        assert first.content_type == f"{JSON};g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList"
        again = await http.send("GET", "/apis", accept=accept, if_none_match=tag)
        assert (again.status, again.body) == (304, b"")

    play(story)


#: What the metadata client of client-go 0.28 sends, and what one sends that knows protobuf alone.
INFORMERS = {
    "client-go": "application/vnd.kubernetes.protobuf;as={0};g=meta.k8s.io;v=v1,"
    "application/json;as={0};g=meta.k8s.io;v=v1,application/json",
    "protobuf": "application/vnd.kubernetes.protobuf;as={0};g=meta.k8s.io;v=v1",
}


@pytest.mark.parametrize("accept", INFORMERS.values(), ids=INFORMERS)
def test_a_metadata_informer_keeps_its_watch(accept: str) -> None:
    """Each event has the metadata of an object, bookmarks too; else it lists everything again."""

    async def story(http: Http, api: Api) -> None:
        await api.create(config_map("a", x="1"))
        lists = accept.format("PartialObjectMetadataList")
        listed = _decoded(
            await http.send("GET", f"{MAPS}?limit=500&resourceVersion=0", accept=lists)
        )
        assert listed["kind"] == "PartialObjectMetadataList"
        assert [obj["metadata"]["name"] for obj in listed["items"]] == ["a"]
        assert "data" not in listed["items"][0]

        await api.create(config_map("b", x="1"))
        revision = listed["metadata"]["resourceVersion"]
        watched = await http.send(
            "GET",
            f"{MAPS}?allowWatchBookmarks=true&resourceVersion={revision}&timeoutSeconds=20"
            "&watch=true",
            accept=accept.format("PartialObjectMetadata"),
        )
        events = list(_events(watched))
        assert [kind for kind, _ in events] == ["ADDED", "BOOKMARK"]
        for _, obj in events:
            assert (obj["kind"], obj["apiVersion"]) == ("PartialObjectMetadata", "meta.k8s.io/v1")
            assert int(obj["metadata"]["resourceVersion"]) > int(revision)

    play(story)


def _decoded(found: Response) -> Object:
    assert found.status == 200, found.body
    made: Object = (
        decode_protobuf(found.body) if found.content_type == PROTOBUF else json.loads(found.body)
    )
    return made


def _events(found: Response) -> Iterator[tuple[str, Object]]:
    """Yield the types and the objects of a watch's events."""
    body = found.body
    if found.content_type == JSON:
        for line in body.splitlines():
            event = json.loads(line)
            yield event["type"], event["object"]
        return
    while body:
        (size,) = struct.unpack(">I", body[:4])
        frame, body = body[4 : 4 + size], body[4 + size :]
        kind = frame[2 : 2 + frame[1]].decode()
        yield kind, decode_protobuf(frame[frame.index(b"k8s\0") :])
