"""Patches and applied configurations, answered as a real kube-apiserver 1.36 has answered them."""

import json
import re
from pathlib import Path
from typing import Any

import pytest

from kactors.api.objects import field
from kactors.runtime import sleep
from tests.apiserver.cluster import Api
from tests.apiserver.http.fronts import Http, play
from tests.tables import rows

CASES = Path(__file__).parent / "cases"
#: What differs from run to run, and what stands for it in the table.
PASSING = {
    r"[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}": "UUID",
    r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?Z": "TIME",
    r"(resourceVersion\W+)\d+": r"\1RV",
}
NAMED = {"resourceVersion": "RV", "clusterIP": "VIP", "clusterIPs": "VIP", "nodePort": "VIP"}


def comparable(value: Any, name: str = "") -> Any:
    """Return an answer without what differs from run to run; some lists have no order."""
    if isinstance(value, dict):
        return {key: comparable(child, key) for key, child in value.items()}
    if isinstance(value, list):
        made = [comparable(child, name) for child in value]
        return sorted(made, key=json.dumps) if name.endswith(("managedFields", "causes")) else made
    if name in NAMED:
        return NAMED[name]
    if isinstance(value, str):
        for pattern, word in PASSING.items():
            value = re.sub(pattern, word, value)
    return value


def _canonical(answer: Any) -> Any:
    """Return an answer whose fields are sorted, as lists are sorted by their text."""
    return json.loads(json.dumps(answer, sort_keys=True))


async def ask(http: Http, step: list[Any]) -> tuple[int, Any, list[str]]:
    """Return the status, the answer and the warnings of a row's request."""
    method, path, content_type, body, *_ = step
    if isinstance(body, dict) and "raw" in body:
        body = body["raw"].encode()
    elif body is None and method == "PATCH":
        body = b"null"
    headers = {"content_type": content_type or "application/json", "user_agent": "tester/1"}
    found = await http.send(method, path, body, **headers)
    said = [text.decode() for key, text in found.headers if key.lower() == b"warning"]
    return found.status, json.loads(found.body), said


@pytest.mark.slow
def test_patches_are_answered_as_by_a_real_apiserver() -> None:
    """The rows are one story: what each finds was made by those before it."""

    async def story(http: Http, _: Api) -> list[Any]:
        wrong = []
        for name, *step in rows(CASES / "patches.jsonl"):
            if not step:
                await sleep(name)
                continue
            *_, code, expected, warnings = step
            status, answer, said = await ask(http, step)
            answer = comparable(_canonical(answer))
            if (status, answer, said) != (code, comparable(_canonical(expected)), warnings):
                wrong.append((name, status, answer, said))
        return wrong

    assert play(story, manage_fields=True, minor=36) == []


@pytest.mark.slow
def test_each_kind_has_the_managers_that_it_has_in_a_real_apiserver() -> None:
    """When it is created, applied to and patched, and its status; so it is for JSON patches."""

    async def story(http: Http, _: Api) -> list[Any]:
        wrong = []
        for name, *step in rows(CASES / "managers.jsonl"):
            *_, code, expected, warnings = step
            status, answer, said = await ask(http, step)
            parts = {path: field(answer, *path.split(".")) for path in expected}
            parts = comparable(_canonical(parts))
            if (status, parts, said) != (code, comparable(_canonical(expected)), warnings):
                wrong.append((name, status, parts, said))
        return wrong

    assert play(story, manage_fields=True, minor=36) == []


def test_kubectl_applies_a_null_annotation_as_an_empty_one() -> None:
    path = "/api/v1/namespaces/default/configmaps/a?fieldManager=kubectl"
    last = "kubectl.kubernetes.io/last-applied-configuration"

    async def story(http: Http, api: Api) -> None:
        head = {"apiVersion": "v1", "kind": "ConfigMap"}
        meta = {"name": "a", "namespace": "default"}
        await api.create({**head, "metadata": {**meta, "annotations": {last: "{}"}}})
        sent = {**head, "metadata": {**meta, "annotations": {"z": None}}}
        code, obj = await http.ask("PATCH", path, sent, content_type="application/apply-patch+yaml")
        assert code == 200
        assert obj["metadata"]["annotations"]["z"] == ""
        assert '"z":""' in obj["metadata"]["annotations"][last]

    play(story)
