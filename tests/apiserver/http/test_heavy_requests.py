"""Requests that are meant to keep a server busy end soon, and leave it to others."""

import base64
import json
from typing import Any

import pytest

from kactors.api.objects import Object
from kactors.runtime import open_nursery
from tests.apiserver.cluster import Api, config_map, service_account
from tests.apiserver.http.fronts import Http, play
from tests.apiserver.test_custom_resources import define, definition, schema
from tests.work import costs_less_than

pytestmark = pytest.mark.usefixtures("without_default_roles")

MAPS = "/api/v1/namespaces/default/configmaps"
SIZE = 300_000
#: In units of `costs_less_than`. Work that grows with the square of the size costs 250 and more.
COST_MAX = 100


def heavy() -> dict[str, tuple[str, str, Any, int]]:
    """Return requests by what they have too much of: method, path, body and expected code."""
    number = range(20_000)
    start = {"v": "meta.k8s.io/v1", "rv": 1, "start": "a" * (SIZE // 2)}
    token = base64.urlsafe_b64encode(json.dumps(start).encode()).decode()
    values = ",".join(f"v{index}" for index in number)
    unequal = ",".join(f"k{index}!=v" for index in number)
    names = ",".join(f"metadata.name!=v{index}" for index in number[:10_000])
    bad_keys = {f"k {index}": "v" for index in number}
    twice = b",".join([b'"a":1'] * 50_000)
    return {
        "values": ("GET", f"{MAPS}?labelSelector=a+in+({values})", None, 200),
        "requirements": ("GET", f"{MAPS}?labelSelector={unequal}", None, 200),
        "parentheses": ("GET", f"{MAPS}?labelSelector={'(' * SIZE}", None, 400),
        "fields": ("GET", f"{MAPS}?fieldSelector={names}", None, 200),
        "escapes": ("GET", f"{MAPS}?fieldSelector=metadata.name={'%5C' * (SIZE // 3)}", None, 200),
        "parameters": ("GET", MAPS + "?" + "a=1&" * (SIZE // 4), None, 400),
        "path": ("GET", "/api/v1/" + "a/" * (SIZE // 2), None, 404),
        "token": ("GET", f"{MAPS}?limit=1&continue={'A' * SIZE}", None, 400),
        "start of a token": ("GET", f"{MAPS}?limit=1&continue={token}", None, 200),
        "depth": ("POST", MAPS, b'{"a":' * SIZE + b"1" + b"}" * SIZE, 400),
        "lists in lists": ("POST", MAPS, b"[" * SIZE + b"]" * SIZE, 400),
        "duplicates": ("POST", MAPS, b'{"metadata":{"name":"x"},' + twice + b"}", 201),
        "faults": ("POST", MAPS, {"metadata": {"name": "b"}, "data": bad_keys}, 422),
    }


@pytest.mark.slow
def test_each_ends_soon_and_others_are_served() -> None:
    async def story(http: Http, api: Api) -> None:
        await api.create(service_account())
        for number in range(50):
            await api.create(config_map(f"m{number}", a="1"))
        for what, (method, path, body, code) in heavy().items():
            with costs_less_than(COST_MAX, what):
                answer = await http.send(method, path, body)
            assert answer.status == code, (what, answer.body[:300])
            assert (await http.send("GET", f"{MAPS}/m1")).status == 200, what

    play(story)


BOXES = "/apis/example.com/v1/namespaces/default/boxes"


def stopping() -> dict[str, tuple[str, str, Any, str, int]]:
    """Return requests meant to stop a server: method, path, body, its type and expected code."""

    def box(**spec: Any) -> Object:
        return {"apiVersion": "example.com/v1", "kind": "Box", "metadata": {"name": "x"},
                "spec": spec}  # fmt: skip

    copies = [{"op": "copy", "from": "/data", "path": f"/data/x{at}"} for at in range(40)]
    patch = "application/json-patch+json"
    words = [f"w{at}" for at in range(100_000)]
    nested = b'{"kind":"Box","apiVersion":"example.com/v1","spec":{"free":' + b'{"a":' * SIZE
    return {
        "pattern": ("POST", BOXES, box(name="a" * SIZE + "!"), "application/json", 422),
        "copies": ("PATCH", f"{MAPS}/m", copies, patch, 422),
        "set": ("POST", BOXES, box(tags=[*words, "w7"]), "application/json", 422),
        "nesting": ("POST", BOXES, nested + b"1" + b"}" * (SIZE + 2), "application/json", 400),
    }


async def note(answers: list[int], http: Http, *request: Any) -> None:
    """Send a request, and add the code of the answer."""
    method, path, body, kind = request
    answers.append((await http.send(method, path, body, content_type=kind)).status)


@pytest.mark.slow
def test_patterns_copies_sets_and_nesting_end_soon() -> None:
    properties = {
        "name": {"type": "string", "pattern": "^(a+)+$"},
        "tags": {"type": "array", "items": {"type": "string"}, "x-kubernetes-list-type": "set"},
        "free": {"type": "object", "x-kubernetes-preserve-unknown-fields": True},
    }
    made = definition()
    version = made["spec"]["versions"][0]
    version["schema"] = schema(spec={"type": "object", "properties": properties})
    del version["selectableFields"]

    async def story(http: Http, api: Api) -> None:
        await define(api, made)
        await api.create(config_map("m", a="1"))
        for what, (method, path, body, kind, code) in stopping().items():
            answers: list[int] = []
            with costs_less_than(COST_MAX / 3, what):
                async with open_nursery() as nursery:
                    nursery.start_soon(note, answers, http, method, path, body, kind)
                    nursery.start_soon(note, answers, http, "GET", f"{MAPS}/m", None, "")
            assert sorted(answers) == [200, code], what

    play(story)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("body", "code"),
    [
        (b"a: &a [x,x,x,x,x,x,x,x,x]\n" + b"".join(
            b"%c: &%c [%s]\n" % (98 + level, 98 + level, b",".join([b"*%c" % (97 + level)] * 9))
            for level in range(12)
        ), 400),
        (b"data:\n" + b"  k: v\n" * 250_000, 413),
        (b"a: " + b"[" * 200_000, 400),
    ],
    ids=["aliases", "lines", "depth"],
)  # fmt: skip
def test_yaml(body: bytes, code: int) -> None:
    async def story(http: Http, _api: Api) -> None:
        with costs_less_than(COST_MAX, "YAML"):
            answer = await http.send("POST", MAPS, body, content_type="application/yaml")
        assert answer.status == code

    play(story)


def test_long_warnings_are_cut() -> None:
    """As upstream: 4096 characters in all, and 256 of each if that is not enough."""

    async def story(http: Http, api: Api) -> None:
        await api.create(service_account())
        unknown = {f"{'x' * 400}{index}": 1 for index in range(90)}
        answer = await http.send("POST", MAPS, {"metadata": {"name": "a"}, **unknown})
        texts = [value for name, value in answer.headers if name == b"warning"]
        assert len(texts) == 16
        assert {len(text) for text in texts} == {len(b'299 - "') + 256 + len(b'\\"')}

    play(story)
