"""Managers of fields that a webhook has changed.

The rows are those of ``fieldmanager/admission_test.go`` of k8s.io/apiserver (Apache License 2.0).
"""

import base64
import json
from typing import Any

import pytest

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
    answer = {
        "allowed": True,
        "patch": base64.b64encode(json.dumps(patch).encode()).decode(),
        "patchType": "JSONPatch",
    }

    async def story(api: Api) -> None:
        await api.create(configuration("MutatingWebhookConfiguration"))
        async with webhook(lambda _: answer):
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
