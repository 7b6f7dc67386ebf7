"""Kinds in another version than the one in which they are stored."""

import pytest

from kactors.actors import Address
from kactors.api.codec import encode_value
from kactors.api.objects import Object
from kactors.api.requests import ApiRequest, ApiResponse
from kactors.api.schema import conform
from tests.apiserver.cluster import CLIENT, Api, Cluster, opened

__all__ = ["CLIENT"]

SCALER: Object = {
    "metadata": {"name": "web"},
    "spec": {
        "scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"},
        "maxReplicas": 3,
        "targetCPUUtilizationPercentage": 60,
    },
}


async def ask(api: Api, verb: str, path: str, name: str = "", **more: object) -> ApiResponse:
    """Ask for what is at a group, version and resource of the namespace ``default``."""
    group, version, resource = path.split("/")
    body = more.pop("body", None)
    request = ApiRequest(
        verb, group, version, resource, "default", name,
        body=b"" if body is None else encode_value(body), token=api.token, **more,
    )  # fmt: skip

    answer = await api.system.ref(Address(api.replicas[0], "apiserver")).request(request)
    assert answer.code < 400, opened(answer)
    return answer


@pytest.mark.slow
def test_an_autoscaler_is_the_same_in_both_versions() -> None:
    """Fields that the older version lacks are in its annotations, and survive a patch."""

    async def story(api: Api) -> None:
        old, new = "autoscaling/v1/horizontalpodautoscalers", "autoscaling/v2"
        new = f"{new}/horizontalpodautoscalers"
        made = opened(await ask(api, "create", old, body=SCALER))
        assert made["apiVersion"] == "autoscaling/v1"
        assert made["spec"]["targetCPUUtilizationPercentage"] == 60

        stored = opened(await ask(api, "get", new, "web"))
        (metric,) = stored["spec"]["metrics"]
        assert metric["resource"]["target"]["averageUtilization"] == 60

        memory = {"type": "Resource", "resource": {"name": "memory", "target": {
            "type": "AverageValue", "averageValue": "1Gi"}}}  # fmt: skip
        patch = {"spec": {"metrics": [metric, memory]}}
        merge = "application/merge-patch+json"
        await ask(api, "patch", new, "web", body=patch, content_type=merge)
        patch = {"spec": {"maxReplicas": 5}}
        changed = opened(await ask(api, "patch", old, "web", body=patch, content_type=merge))
        assert changed["spec"]["maxReplicas"] == 5
        assert conform("autoscaling.v1.HorizontalPodAutoscaler", changed).unknown == ()

        stored = opened(await ask(api, "get", new, "web"))
        assert stored["spec"]["metrics"] == [memory, metric], "a write as v1 puts CPU last"
        assert stored["spec"]["maxReplicas"] == 5

    with Cluster() as cluster:
        cluster.run(story)


def test_events_have_newer_names_in_their_own_group() -> None:
    """Lists and field selectors as well."""

    async def story(api: Api) -> None:
        event = {
            "apiVersion": "v1", "kind": "Event", "metadata": {"name": "e", "namespace": "default"},
            "involvedObject": {"kind": "Pod", "name": "p", "namespace": "default"}, "message": "m",
        }  # fmt: skip
        await api.create(event)
        query = {"fieldSelector": "regarding.name=p"}
        (item,) = (await ask(api, "list", "events.k8s.io/v1/events", query=query)).items
        found = opened(ApiResponse(200, item.body))
        assert (found["note"], found["regarding"]["kind"]) == ("m", "Pod")
        assert found["apiVersion"] == "events.k8s.io/v1"

    with Cluster() as cluster:
        cluster.run(story)


def test_the_options_of_a_converted_update_are_called_update_options() -> None:
    async def story(api: Api) -> None:
        target = "autoscaling", "v1", "horizontalpodautoscalers", "default", "web"
        request = ApiRequest("update", *target, query={"dryRun": "x"}, token=api.token)
        answer = await api.system.ref(Address(api.replicas[0], "apiserver")).request(request)
        assert opened(answer)["details"]["kind"] == "UpdateOptions"

    with Cluster() as cluster:
        cluster.run(story)
