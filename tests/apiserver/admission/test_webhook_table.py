"""Webhooks judge requests as the rows of upstream's own tests say.

A row has the kind of the webhooks, their names, paths and fields, what is sent, and what comes of
it. Upstream's tests are under the Apache License 2.0. Left out are panics, configurations that no
client can create any more, and what differs in the connection alone; names have three parts.
"""

import base64
from pathlib import Path
from typing import Any

import pytest

from kactors.api.objects import Object
from kactors.runtime import sleep
from kactors.transport.http.messages import Response
from tests.apiserver.admission.test_webhooks import RULE, configuration, webhook
from tests.apiserver.audit.test_annotations import of
from tests.apiserver.audit.test_auditor import recorded
from tests.apiserver.cluster import Api, config_map
from tests.apiserver.http.fronts import Http
from tests.tables import rows

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("without_default_roles")]

TABLE = Path(__file__).parent / "tables" / "webhooks.jsonl"
MAPS = "/api/v1/namespaces/test/configmaps"


def patch(text: str) -> Object:
    """Return an answer with a JSON patch."""
    encoded = base64.b64encode(text.encode()).decode()
    return {"allowed": True, "patchType": "JSONPatch", "patch": encoded}


NOTED = {"auditAnnotations": {"key1": "value1"}}
ANSWERS: dict[str, Object | Response] = {
    "allow": {"allowed": True, **NOTED},
    "noop": {"allowed": True},
    "invalidAnnotation": {"allowed": True, "auditAnnotations": {"invalid*key": "value1"}},
    "disallow": {"allowed": False, "status": {"code": 403}},
    "disallowReason": {
        "allowed": False,
        "status": {"code": 403, "message": "you shall not pass"},
    },
    "shouldNotBeCalled": {"allowed": False, "status": {"code": 418}},
    "internalErr": Response(500, b"webhook internal server error", "text/plain"),
    "nonStatusError": Response(503, b"bad", "text/plain"),
    "nilResponse": Response(200, b"{}", "application/json"),
    "removeLabel": {**patch('[{"op": "remove", "path": "/metadata/labels/remove"}]'), **NOTED},
    "addLabel": patch('[{"op": "add", "path": "/metadata/labels/added", "value": "test"}]'),
    "invalidPatch": patch("[{"),
    "invalidMutation": patch('[{"op": "add", "CORRUPTED_KEY":}]'),
}


def judge(request: Object) -> Object | Response:
    """Answer as the path says."""
    return ANSWERS[request["path"].removeprefix("/").partition("?")[0]]


def configured(kind: str, hooks: list[list[Any]]) -> Object:
    """Return the configuration of a row's webhooks."""
    made = configuration(f"{kind.title()}WebhookConfiguration")
    (one,) = made["webhooks"]
    made["webhooks"] = []
    for name, path, more in hooks:
        client = {**one["clientConfig"], "url": f"https://client:8443/{path}"}
        rules = [{**RULE, "operations": ["CREATE"]}]
        made["webhooks"].append(
            {**one, "name": name, "clientConfig": client, "rules": rules, **more}
        )
    return made


def test_requests_end_as_upstreams_do() -> None:
    """With the same codes, texts, labels and annotations of audit events."""
    table = list(rows(TABLE))
    answers: list[tuple[int, Any]] = []

    async def story(http: Http, api: Api) -> None:
        metadata = {"name": "test", "labels": {"runlevel": "0"}}
        await api.create({"apiVersion": "v1", "kind": "Namespace", "metadata": metadata})
        async with webhook(judge):
            for number, (kind, hooks, given, _) in enumerate(table):
                made = configured(kind, hooks)
                await api.create(made)
                await sleep(0.2)
                sent = config_map(f"m{number}", "test")
                sent["metadata"]["labels"] = {"pod.name": "my-pod", **given.get("labels", {})}
                query = "?dryRun=All" if given.get("dryRun") else ""
                answers.append(await http.ask("POST", MAPS + query, sent))
                plural = f"{kind}webhookconfigurations"
                await api.delete(plural, "", "judge")
                await sleep(0.2)

    rules = "- {level: Request, omitStages: [RequestReceived], verbs: [create]}"
    noted = of("configmaps", recorded(rules, story))
    different = []
    for row, (code, body), found in zip(table, answers, noted, strict=True):
        wanted = row[-1]
        labels = body.get("metadata", {}).get("labels")
        same = (
            code == wanted["code"]
            and wanted["message"] in body.get("message", "")
            and wanted.get("labels", labels) == labels
            and found == wanted["annotations"]
        )
        if not same:
            different.append((row[:3], wanted, code, body.get("message"), labels, found))
    assert different == []
