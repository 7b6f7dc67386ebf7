"""Answers in protobuf say what those in JSON do."""

import struct

import pytest

from kactors.api.errors import NotAcceptable
from kactors.api.objects import Object
from kactors.apiserver.http.protobuf import decode_protobuf
from kactors.apiserver.http.protobuf_answers import encode_protobuf
from tests.apiserver.cluster import Api, config_map
from tests.apiserver.http.fronts import Http, play

pytestmark = pytest.mark.usefixtures("without_default_roles")

PROTOBUF = "application/vnd.kubernetes.protobuf"
MAPS = "/api/v1/namespaces/default/configmaps"


OBJECTS: list[Object] = [
    {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "s"}, "data": {"k": "dg=="}},
    {"apiVersion": "v1", "kind": "Pod",
     "metadata": {"name": "p", "generation": 3, "creationTimestamp": "2006-01-02T15:04:05Z",
                  "managedFields": [{"manager": "m", "fieldsV1": {"f:spec": {}}}]},
     "spec": {"containers": [{"name": "c", "resources": {"limits": {"cpu": "1", "memory": "2Gi"}},
                              "livenessProbe": {"httpGet": {"port": "web", "path": "/"}}}],
              "volumes": [{"name": "v", "emptyDir": {"sizeLimit": "5Mi"}}]}},
    {"apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "metadata": {"name": "b"},
     "spec": {"minAvailable": 3, "selector": {"matchLabels": {"a": "b"}}}},
    {"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
     "metadata": {"name": "d"},
     "spec": {"group": "g", "versions": [{"name": "v2", "subresources": {"status": {}}},
                                         {"name": "v1", "schema": {"openAPIV3Schema": {
         "type": "object", "additionalProperties": {"type": "string"},
         "properties": {"a": {"items": {"type": "number", "maximum": 1.5, "enum": [1, "x"]}},
                        "b": {"additionalProperties": False}}}}}]}},
]  # fmt: skip


@pytest.mark.parametrize("obj", OBJECTS, ids=lambda obj: obj["kind"])
def test_what_is_written_can_be_read(obj: Object) -> None:
    assert decode_protobuf(encode_protobuf(obj)) == obj


def test_custom_objects_have_no_such_form() -> None:
    """Clients that accept protobuf alone are refused, as upstream."""
    with pytest.raises(NotAcceptable):
        encode_protobuf({"apiVersion": "example.com/v1", "kind": "Box", "metadata": {}})


def test_a_client_that_accepts_protobuf_alone() -> None:
    async def story(http: Http, api: Api) -> None:
        await api.create(config_map("a", x="1"))
        found = await http.send("GET", f"{MAPS}/a", accept=PROTOBUF)
        assert found.content_type == PROTOBUF
        assert decode_protobuf(found.body)["data"] == {"x": "1"}
        listed = (await http.send("GET", MAPS, accept=PROTOBUF)).body
        assert listed.startswith(b"k8s\0\n\x13\n\x02v1\x12\rConfigMapList")
        assert b"\n\x01x\x12\x011" in listed  # the entry of its data
        missing = await http.send("GET", f"{MAPS}/b", accept=PROTOBUF)
        assert (missing.status, decode_protobuf(missing.body)["reason"]) == (404, "NotFound")
        accepted = f"{PROTOBUF}, application/json"
        assert (await http.send("GET", MAPS, accept=accepted)).content_type == "application/json"
        watched = await http.send("GET", f"{MAPS}?watch=1&timeoutSeconds=1",
                                  accept=f"{PROTOBUF};stream=watch")  # fmt: skip
        assert watched.content_type == f"{PROTOBUF};stream=watch"
        (size,) = struct.unpack(">I", watched.body[:4])
        assert len(watched.body) == size + 4
        assert b"ADDED" in watched.body
        table = f"{PROTOBUF};as=Table;v=v1;g=meta.k8s.io"
        assert (await http.send("GET", MAPS, accept=table)).status == 406

    play(story)
