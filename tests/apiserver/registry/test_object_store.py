"""Tests of the decisions to write, to refuse, or to leave an object as it is."""

from unittest.mock import AsyncMock, patch

import pytest

from kactors.api.errors import InternalError
from kactors.apiserver.admission.chain import AdmissionChain
from kactors.runtime import sleep
from tests.apiserver.cluster import Api, Cluster, config_map, pod, refusal, service_account
from tests.apiserver.http.fronts import Http, play
from tests.apiserver.test_custom_resources import BETA, box, definition, schema

pytestmark = pytest.mark.usefixtures("without_default_roles")

BOXES = "/apis/example.com/v1/namespaces/default/boxes"


def test_a_refusal_of_the_latest_state_is_not_retried() -> None:
    async def story(api: Api) -> None:
        await api.create(config_map("a"))
        await sleep(0.1)
        flaky = AsyncMock(side_effect=[InternalError("the webhook is down"), None])
        with patch.object(AdmissionChain, "validate", flaky):
            problem = await refusal(api.patch("configmaps", "default", "a", {"data": {"b": "c"}}))
        assert "the webhook is down" in str(problem)

    with Cluster() as cluster:
        cluster.run(story)


def test_a_status_can_change_from_a_number_to_a_boolean() -> None:
    async def story(http: Http, api: Api) -> None:
        free = definition()
        free["spec"]["versions"][0] |= {"schema": schema(status=BETA), "selectableFields": []}
        await api.create(free)
        await sleep(2)
        _, obj = await http.ask("POST", BOXES, box())
        for sent, stored in ((0, 0), (0.0, 0), (False, False)):
            _, obj = await http.ask("PUT", f"{BOXES}/b/status", {**obj, "status": {"x": sent}})
            assert obj["status"]["x"] is stored

    play(story)


def test_a_custom_kind_named_namespace_is_deleted_like_any_other() -> None:
    async def story(http: Http, api: Api) -> None:
        await api.create(definition(names={"plural": "boxes", "kind": "Namespace"}))
        await sleep(2)
        held = {"name": "b", "finalizers": ["example.com/held"]}
        await http.ask("POST", BOXES, {**box(), "kind": "Namespace", "metadata": held})
        _, marked = await http.ask("DELETE", f"{BOXES}/b")
        assert (marked["metadata"]["generation"], marked.get("status")) == (2, None)

    play(story)


def test_a_repeated_eviction_writes_nothing() -> None:
    async def story(api: Api) -> None:
        await api.create(service_account())
        await api.create(pod("p", node="n1"))
        states = []
        for _ in range(2):
            await api.post("pods", "default", "p", "eviction", {"metadata": {"name": "p"}})
            states.append(await api.get("pods", "default", "p"))
        assert states[0] == states[1]

    with Cluster() as cluster:
        cluster.run(story)
