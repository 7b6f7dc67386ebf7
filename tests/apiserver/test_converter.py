"""Custom resources in versions that a webhook converts."""

import base64
import json
import ssl
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from typing import Any

import pytest

from kactors.actors import Address
from kactors.api.codec import decode
from kactors.api.errors import InternalError, NotFound
from kactors.api.objects import Object
from kactors.api.requests import ApiWatch
from kactors.runtime import open_nursery, sleep
from kactors.transport.http.messages import Response
from kactors.transport.http.server import Exchange, HttpConnection, HttpLimits
from kactors.transport.streams import listen
from tests.apiserver.admission.test_webhooks import CA, RULE, SERVER, configuration, webhook
from tests.apiserver.cluster import Api, Cluster, refusal
from tests.apiserver.test_custom_resources import Boxes, definition

pytestmark = pytest.mark.usefixtures("without_default_roles")

Convert = Callable[[Object, str], Object]


@asynccontextmanager
async def converting(convert: Convert) -> AsyncIterator[None]:
    """Serve a webhook for conversion on the client's host, at port 8443."""

    async def handle(exchange: Exchange) -> Response:
        request = json.loads(exchange.request.body)["request"]
        version = request["desiredAPIVersion"]
        response = {
            "uid": request["uid"],
            "result": {"status": "Success"},
            "convertedObjects": [convert(obj, version) for obj in request["objects"]],
        }
        return Response(200, json.dumps({"response": response}).encode(), "application/json")

    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    SERVER.configure_cert(context)
    listener = await listen(8443, tls=context)
    async with open_nursery() as nursery:

        async def accept() -> None:
            while True:
                stream = await listener.accept()
                nursery.start_soon(HttpConnection(stream, handle, HttpLimits(), lambda: 0).run)

        nursery.start_soon(accept)
        yield
        nursery.cancel_scope.cancel()
    await listener.aclose()


def rename(obj: Object, version: str) -> Object:
    """Return a box whose one field is ``size`` in v1, and ``width`` in v1beta1."""
    old, new = ("width", "size") if version.endswith("/v1") else ("size", "width")
    made = {**obj, "apiVersion": version, "spec": {new: obj["spec"][old]}}
    made["metadata"] = {**obj["metadata"], "name": "ignored", "labels": {"by": "webhook"}}
    return made


def versions(stored: str) -> list[Object]:
    """Return both versions, one of which is stored."""

    def version(name: str, field: str) -> Object:
        spec = {"type": "object", "properties": {field: {"type": "integer"}}}
        schema = {"type": "object", "properties": {"spec": spec}}
        return {
            "name": name,
            "served": True,
            "storage": name == stored,
            "schema": {"openAPIV3Schema": schema},
        }

    return [version("v1", "size"), version("v1beta1", "width")]


def converted_boxes() -> Object:
    """Return the definition of boxes with a webhook for conversion."""
    bundle = base64.b64encode(CA.cert_pem.bytes()).decode()
    client = {"url": "https://client:8443/convert", "caBundle": bundle}
    webhook = {"clientConfig": client, "conversionReviewVersions": ["v1"]}
    return definition(
        versions=versions("v1"), conversion={"strategy": "Webhook", "webhook": webhook}
    )


def box(version: str, **spec: Any) -> Object:
    """Return a box to be created."""
    return {
        "apiVersion": f"example.com/{version}",
        "kind": "Box",
        "metadata": {"name": "b"},
        "spec": spec,
    }


async def events(api: Api, version: str) -> list[Object]:
    """Return the objects of a watch's first batch."""
    request = ApiWatch("example.com", version, "boxes", "default", {}, api.token)
    target = api.system.ref(Address(api.replicas[0], "apiserver"))
    async with target.open_stream(request) as stream:
        batch = await stream.receive()
    return [decode(event.body) for event in batch.events]


@pytest.mark.parametrize(("sent", "judged"), [("v1", "v1beta1"), ("v1beta1", "v1")])
def test_admission_sees_a_custom_object_in_its_own_version(sent: str, judged: str) -> None:
    rule = RULE | {"apiGroups": ["example.com"], "apiVersions": [judged], "resources": ["boxes"]}

    def judge(request: Object) -> Object:
        patch = [{"op": "add", "path": "/spec/fixed", "value": request["object"]["apiVersion"]}]
        encoded = base64.b64encode(json.dumps(patch).encode()).decode()
        return {"allowed": True, "patch": encoded, "patchType": "JSONPatch"}

    async def story(api: Api) -> None:
        await api.create(definition())
        await api.create(configuration("MutatingWebhookConfiguration", rules=[rule]))
        await sleep(1)
        async with webhook(judge):
            made = await Boxes(api, sent).create(box(sent, size=3))
        assert made["spec"]["fixed"] == f"example.com/{judged}"

    with Cluster() as cluster:
        cluster.run(story)


def test_a_webhook_converts_between_versions() -> None:
    """For reads, writes, patches, lists and watches; of metadata it may change the labels alone."""

    async def story(api: Api) -> None:
        await api.create(converted_boxes())
        await sleep(1)
        stable, beta = Boxes(api), Boxes(api, "v1beta1")
        async with converting(rename):
            made = await beta.create(box("v1beta1", width=3))
            read = await stable.get()
            patched = await beta.patch({"spec": {"width": 4}})
            listed = decode((await beta.ask("list")).items[0].body)
            (watched,) = await events(api, "v1beta1")
            again = await stable.get()
        direct = await stable.get()

        assert (made["metadata"]["name"], made["spec"]) == ("b", {"width": 3})
        assert read["metadata"]["labels"] == {"by": "webhook"}
        assert (read["apiVersion"], read["spec"]) == ("example.com/v1", {"size": 3})
        assert patched["spec"] == listed["spec"] == watched["spec"] == {"width": 4}
        assert again["spec"] == direct["spec"] == {"size": 4}

    with Cluster() as cluster:
        cluster.run(story)


def test_objects_are_judged_by_the_version_of_the_request() -> None:
    """Before they are converted, with a webhook or without; the stored version asks nothing."""

    async def story(api: Api) -> None:
        made = definition(versions=versions("v1"))
        for version, field in zip(made["spec"]["versions"], ("size", "width"), strict=True):
            spec = version["schema"]["openAPIV3Schema"]["properties"]["spec"]
            spec["required"] = [field]
            spec["properties"][field]["maximum"] = 9
        await api.create(made)
        await sleep(1)
        stable, beta = Boxes(api), Boxes(api, "v1beta1")
        plain = await beta.create(box("v1beta1", width=3))
        await stable.ask("delete", "b")
        conversion = converted_boxes()["spec"]["conversion"]
        changed = {"spec": {"conversion": conversion}}
        await api.patch("customresourcedefinitions", "", "boxes.example.com", changed)
        await sleep(1)
        async with converting(rename):
            missing = await refusal(beta.create(box("v1beta1", size=3)))
            await beta.create(box("v1beta1", width=3))
            great = await refusal(beta.patch({"spec": {"width": 10}}))
            await beta.patch({"spec": {"width": 4}})
            after = await stable.get()

        assert (plain["apiVersion"], after["spec"]) == ("example.com/v1beta1", {"size": 4})
        assert str(missing) == 'Box.example.com "b" is invalid: spec.width: Required value'
        assert str(great).endswith("spec.width in body should be less than or equal to 9")

    with Cluster() as cluster:
        cluster.run(story)


def test_field_selectors_are_about_the_requested_version() -> None:
    """Lists, watches and deletions select by fields that the stored version does not have."""

    async def story(api: Api) -> None:
        made = converted_boxes()
        for version, path in zip(
            made["spec"]["versions"], (".spec.size", ".spec.width"), strict=True
        ):
            version["selectableFields"] = [{"jsonPath": path}]
        await api.create(made)
        await sleep(1)
        beta, query = Boxes(api, "v1beta1"), {"fieldSelector": "spec.width=3"}

        async def names() -> list[str]:
            found = await beta.ask("list", query=query)
            return [decode(item.body)["metadata"]["name"] for item in found.items]

        async with converting(rename):
            for name, width in (("a", 3), ("b", 4)):
                obj = box("v1beta1", width=width)
                await beta.create({**obj, "metadata": {"name": name}})
            start = (await beta.ask("list")).revision
            request = ApiWatch(
                "example.com", "v1beta1", "boxes", "default",
                {**query, "resourceVersion": str(start)}, api.token,
            )  # fmt: skip
            seen: list[tuple[str, str, int]] = []
            target = api.system.ref(Address(api.replicas[0], "apiserver"))
            async with target.open_stream(request) as stream:
                for name, width in (("b", 5), ("b", 3), ("a", 6), ("a", 7), ("b", 3)):
                    change = {"metadata": {"annotations": {"to": str(width)}}}
                    await beta.patch({**change, "spec": {"width": width}}, name)
                listed = await names()
                await beta.ask("deletecollection", query=query)
                while len(seen) < 3:
                    for event in (await stream.receive()).events:
                        obj = decode(event.body)
                        seen.append((event.type, obj["metadata"]["name"], obj["spec"]["width"]))
            rest = await names(), len((await beta.ask("list")).items)
            wrong = await refusal(beta.ask("list", query={"fieldSelector": "spec.size=3"}))

        assert seen == [("ADDED", "b", 3), ("DELETED", "a", 3), ("DELETED", "b", 3)]
        assert (listed, rest) == (["b"], ([], 1))
        assert str(wrong) == "field label not supported: spec.size"

    with Cluster() as cluster:
        cluster.run(story)


def test_objects_from_before_another_version_was_stored_are_converted() -> None:
    """Until they are written anew; without the webhook they cannot be read."""

    async def story(api: Api) -> None:
        await api.create(converted_boxes())
        await sleep(1)
        stable, beta = Boxes(api), Boxes(api, "v1beta1")
        await stable.create(box("v1", size=3))
        changed = {"spec": {"versions": versions("v1beta1")}}
        await api.patch("customresourcedefinitions", "", "boxes.example.com", changed)
        await sleep(1)
        problem = await refusal(beta.get())
        async with converting(rename):
            before = await beta.get()
            await beta.patch({"spec": {"width": 4}})
        after = await beta.get()

        assert isinstance(problem, InternalError)
        assert "conversion webhook for example.com/v1beta1, Kind=Box failed" in str(problem)
        assert (before["spec"], after["spec"]) == ({"width": 3}, {"width": 4})

    with Cluster() as cluster:
        cluster.run(story)


@pytest.mark.slow
def test_fields_are_owned_by_the_names_of_each_managers_version() -> None:
    """A webhook converts the objects that are compared; what a manager leaves out goes."""

    def convert(obj: Object, version: str) -> Object:
        old, new = ("width", "size") if version.endswith("/v1") else ("size", "width")
        given = obj.get("spec") or {}
        spec = {new if name == old else name: value for name, value in given.items()}
        return {**obj, "apiVersion": version, "spec": spec}

    async def story(api: Api) -> None:
        await api.create(converted_boxes())
        await sleep(1)

        async def applied(version: str, manager: str, force: str = "", **spec: Any) -> Object:
            answer = await Boxes(api, version).ask(
                "patch",
                "b",
                body=box(version, **spec),
                content_type="application/apply-patch+yaml",
                query={"fieldManager": manager, **({"force": force} if force else {})},
            )
            return decode(answer.body)

        async with converting(convert):
            await applied("v1", "one", size=3)
            refused = await refusal(applied("v1beta1", "two", width=4))
            shared = await applied("v1beta1", "two", width=3)
            taken = await applied("v1beta1", "two", force="true", width=4)
            left = await applied("v1", "two")

        assert str(refused) == 'Apply failed with 1 conflict: conflict with "one": .spec.size'
        owned = [
            (field["manager"], field["apiVersion"], field["fieldsV1"]["f:spec"])
            for field in shared["metadata"]["managedFields"]
        ]
        assert sorted(owned) == [
            ("one", "example.com/v1", {"f:size": {}}),
            ("two", "example.com/v1beta1", {"f:width": {}}),
        ]
        assert [field["manager"] for field in taken["metadata"]["managedFields"]] == ["two"]
        assert (taken["spec"], left.get("spec")) == ({"width": 4}, {})

    with Cluster() as cluster:
        cluster.run(story)


def test_a_webhook_that_loses_objects_is_not_believed() -> None:
    async def story(api: Api) -> None:
        await api.create(converted_boxes())
        await sleep(1)
        async with converting(lambda obj, _: obj):
            problem = await refusal(Boxes(api, "v1beta1").create(box("v1beta1", width=3)))
        assert "an object is not of the version example.com/v1" in str(problem)

    with Cluster() as cluster:
        cluster.run(story)


def test_the_status_of_a_missing_object_is_not_found_without_the_webhook() -> None:
    async def story(api: Api) -> None:
        boxes = converted_boxes()
        boxes["spec"]["versions"][0]["subresources"] = {"status": {}}
        await api.create(boxes)
        await sleep(1)
        body = {**box("v1"), "metadata": {"name": "b", "resourceVersion": "1"}}
        problem = await refusal(Boxes(api).ask("update", "b", subresource="status", body=body))
        assert isinstance(problem, NotFound)

    with Cluster() as cluster:
        cluster.run(story)
