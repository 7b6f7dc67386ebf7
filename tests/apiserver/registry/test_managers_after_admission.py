"""Managers of fields that admission has changed.

The rows of senseless managers are those of ``fieldmanager/admission_test.go`` of k8s.io/apiserver
(Apache License 2.0).
"""

import base64
import json
from typing import Any

import pytest

from kactors.api.objects import Object
from tests.apiserver.admission.test_policies import binding, mutating
from tests.apiserver.admission.test_webhooks import configuration, run, webhook
from tests.apiserver.cluster import Api, config_map, opened

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("without_default_roles")]

VALID = {
    "manager": "test",
    "operation": "Apply",
    "apiVersion": "v1",
    "fieldsType": "FieldsV1",
    "fieldsV1": {"f:metadata": {"f:labels": {"f:test-label": {}}}},
}


def patching(patch: list[Object]) -> Object:
    """Return the answer of a webhook with a patch."""
    encoded = base64.b64encode(json.dumps(patch).encode()).decode()
    return {"allowed": True, "patch": encoded, "patchType": "JSONPatch"}


@pytest.mark.parametrize(
    ("change", "fault"),
    [
        ({"apiVersion": ""}, "apiVersion must not be empty"),
        ({"operation": "invalid operation"}, "operation must be `Apply` or `Update`"),
        (
            {"fieldsType": "invalid fieldsType"},
            'invalid fieldsType "invalid fieldsType" in managed fields entry 0',
        ),
        ({"manager": ""}, ""),
    ],
)
def test_senseless_managers_are_taken_back(change: dict[str, Any], fault: str) -> None:
    """The object is written with those that it had before, and the client is warned."""
    patch = [{"op": "replace", "path": "/metadata/managedFields", "value": [{**VALID, **change}]}]

    async def story(api: Api) -> None:
        await api.create(configuration("MutatingWebhookConfiguration"))
        async with webhook(lambda _: patching(patch)):
            made = await api.ask(
                "create",
                "configmaps",
                "default",
                body=config_map("a", x="1"),
                query={"fieldManager": "client"},
            )
        (entry,) = opened(made)["metadata"]["managedFields"]
        assert entry.get("manager", "") == ("client" if fault else "")
        assert [text.rpartition("requests: ")[2] for text in made.warnings] == [fault] * bool(fault)

    run(story)


@pytest.mark.parametrize("changer", ["webhook", "policy", "patch", "apply"])
def test_a_change_of_managed_fields_does_not_reach_objects_that_share_them(changer: str) -> None:
    path = "/metadata/managedFields/0/fieldsV1/f:data/f:x"
    removal = [{"op": "remove", "path": path}]
    only_changed = [{"name": "changed", "expression": "request.name == 'changed'"}]
    policy = mutating(
        "remove", f'[JSONPatch{{op: "remove", path: "{path}"}}]', matchConditions=only_changed
    )

    def owns_x(obj: Object) -> bool:
        entries = {entry["manager"]: entry for entry in obj["metadata"]["managedFields"]}
        return "f:x" in entries["me"]["fieldsV1"]["f:data"]

    async def story(api: Api) -> None:
        async def create(name: str) -> Object:
            return await api.create(config_map(name, x="1", y="1"), fieldManager="me")

        if changer == "webhook":
            kind = "MutatingWebhookConfiguration"
            await api.create(configuration(kind, matchConditions=only_changed))
        if changer == "policy":
            await api.create(policy)
            await api.create(binding(policy))
        async with webhook(lambda _: patching(removal)):
            before, changed = await create("before"), await create("changed")
        if changer == "patch":
            changed = await api.patch("configmaps", "default", "changed", removal)
        if changer == "apply":
            answer = await api.ask(
                "patch",
                "configmaps",
                "default",
                "changed",
                body=config_map("changed", x="2"),
                content_type="application/apply-patch+yaml",
                query={"fieldManager": "other", "force": "true"},
            )
            changed = opened(answer)
        after = await create("after")

        assert (owns_x(before), owns_x(changed), owns_x(after)) == (True, False, True)
        # Only objects of the same second share their fields.
        assert after["metadata"]["managedFields"] == before["metadata"]["managedFields"]

    run(story)
