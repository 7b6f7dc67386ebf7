"""Custom objects and their watches after a change or the deletion of their definition."""

import pytest

from kactors.api.codec import decode
from kactors.api.requests import ApiRequest, ApiWatch
from kactors.runtime import sleep
from kactors.transport.envelope import Address
from tests.apiserver.cluster import Api, Cluster
from tests.apiserver.test_custom_resources import Boxes, box, define, definition, run

pytestmark = pytest.mark.usefixtures("without_default_roles")

BOXES = ("customresourcedefinitions", "", "boxes.example.com")
FIELDS = "/spec/versions/0/schema/openAPIV3Schema/properties/spec/properties"


@pytest.mark.parametrize(
    ("path", "seen"), [(f"{FIELDS}/lid", []), ("/metadata/labels", ["no lid"])]
)
def test_a_watch_ends_with_the_spec_that_it_began_with(path: str, seen: list[str]) -> None:
    async def story(api: Api) -> None:
        await define(api)
        watch = ApiWatch("example.com", "v1", "boxes", "", {"timeoutSeconds": "5"}, api.token)
        async with api.system.ref(Address("a1", "apiserver")).open_stream(watch) as stream:
            await sleep(1)
            await api.patch(*BOXES, [{"op": "add", "path": path, "value": {"type": "string"}}])
            await sleep(1)
            await Boxes(api).create(box(lid="open"))
            boxes = [decode(event.body) async for batch in stream for event in batch.events]
        assert [found["spec"].get("lid", "no lid") for found in boxes] == seen

    run(story)


async def stop_serving(api: Api) -> None:
    paths = [f"/spec/versions/{index}/served" for index in (0, 1)]
    await api.patch(*BOXES, [{"op": "add", "path": path, "value": False} for path in paths])


async def add_dead_webhook(api: Api) -> None:
    rule = {"apiGroups": ["*"], "apiVersions": ["*"], "resources": ["boxes"], "operations": ["*"]}
    webhook = {
        "name": "boxes.example.com",
        "sideEffects": "None",
        "admissionReviewVersions": ["v1"],
        "clientConfig": {"service": {"name": "gone", "namespace": "default"}},
        "rules": [rule],
    }
    await api.create(
        {
            "apiVersion": "admissionregistration.k8s.io/v1",
            "kind": "ValidatingWebhookConfiguration",
            "metadata": {"name": "boxes"},
            "webhooks": [webhook],
        }
    )


@pytest.mark.parametrize("hinder", [stop_serving, add_dead_webhook])
def test_objects_that_no_client_could_delete_go_with_their_definition(hinder) -> None:
    async def story(api: Api) -> None:
        await define(api)
        await Boxes(api).create(box())
        await hinder(api)
        await api.delete(*BOXES)
        await sleep(2)
        await define(api)
        assert not (await Boxes(api).ask("list")).items

    run(story)


def test_a_late_replica_spares_the_objects_of_a_recreated_definition(monkeypatch) -> None:
    async def story(api: Api) -> None:
        storage = cluster.servers["a2"].backend.storage
        page = type(storage).page

        async def late_page(self, *args, **options):
            await sleep(5 if self is storage else 0)
            return await page(self, *args, **options)

        await define(api)
        await Boxes(api).create(box())
        monkeypatch.setattr(type(storage), "page", late_page)
        await api.delete(*BOXES)
        await sleep(2)
        await define(api)
        await Boxes(api).create(box())
        await sleep(5)
        assert await Boxes(api).get()

    with Cluster(replicas=2) as cluster:
        cluster.run(story)


@pytest.mark.parametrize("label", ["spec.size", "metadata.namespace"])
def test_a_cluster_scoped_kind_has_only_its_name_as_a_field_label(label: str) -> None:
    async def story(api: Api) -> None:
        await api.create(definition(scope="Cluster"))
        await sleep(1)
        query = {"fieldSelector": f"{label}=a"}
        request = ApiRequest(
            "list", "example.com", "v1beta1", "boxes", query=query, token=api.token
        )
        answer = await api.system.ref(Address("a1", "apiserver")).request(request)
        assert decode(answer.body)["message"] == f"field label not supported: {label}"

    run(story)
