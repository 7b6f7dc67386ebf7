"""Tests of requests that create several objects."""

import pytest

from kactors.actors import Address
from kactors.actors.requester import HostRequester
from kactors.api.codec import decode
from kactors.api.errors import (
    AlreadyExists,
    ApiError,
    Conflict,
    NotFound,
    ServiceUnavailable,
    Unauthorized,
)
from kactors.api.meta import name_of
from kactors.api.objects import Object, field
from kactors.api.requests import ApiRequest, ApiResponse
from kactors.apiserver.api import Api as Handlers
from kactors.apiserver.authentication.user import node_user
from kactors.client.config import ClientConfig
from kactors.client.errors import WriteOutcomeUnknown
from kactors.client.events import NORMAL, TOGETHER_MAX, EventRecorder
from kactors.client.rest import Client
from kactors.client.session import Guard
from kactors.runtime import current_time, open_nursery, sleep
from kactors.transport.link import LinkRule
from tests.apiserver.cluster import ADMIN, AUTHORITY, Api, Cluster, config_map, pod, service_account

pytestmark = pytest.mark.usefixtures("without_default_roles")


def connect(api: Api) -> tuple[Client, list[ApiRequest]]:
    """Return the client of an administrator, and the requests that it will have sent."""
    replicas = [Address(name, "apiserver") for name in api.replicas]
    client = Client.connect(HostRequester(api.system), ClientConfig(replicas=replicas, token=ADMIN))
    call, requests = client.session.call, []

    async def counted(request: ApiRequest, guard: Guard | None = None) -> ApiResponse:
        requests.append(request)
        return await call(request, guard)

    client.session.call = counted  # type: ignore[method-assign]  # counts, and calls it
    return client, requests


def test_each_object_is_judged_alone() -> None:
    """One that is refused keeps none of the others away, and each has a revision of its own."""

    async def story(api: Api) -> None:
        client, requests = connect(api)
        maps = client.resource("configmaps")
        await api.create(config_map("b", x="1"))

        first, second, third = await maps.create_all([config_map(name, x="2") for name in "abc"])

        assert (first, third) == (None, None)
        assert isinstance(second, AlreadyExists)
        found = await api.list("configmaps", "default")
        assert [obj["data"]["x"] for obj in found] == ["2", "1", "2"]
        assert len({obj["metadata"]["resourceVersion"] for obj in found}) == 3
        assert len(requests) == 1

    with Cluster() as cluster:
        cluster.run(story)


def test_what_etcd_does_not_answer_is_the_outcome_of_all() -> None:
    """As for one object: unknown if it was perhaps written, else repeated while there is time."""

    async def story(api: Api) -> None:
        client, _ = connect(api)
        maps, rules = client.resource("configmaps"), cluster.world.network.rules
        await maps.create_all([config_map("a")])
        rules.set("deaf", "m1", "a1", LinkRule(cut=True))
        with pytest.raises(WriteOutcomeUnknown):
            await maps.create_all([config_map("b"), config_map("c")])
        rules.clear("deaf")

        cluster.world.crash("m1")
        with pytest.raises(ServiceUnavailable):
            await maps.create_all([config_map("d"), config_map("e")])
        cluster.world.hosts["m1"].machine.restart()
        await sleep(10)
        names = [name_of(config_map) for config_map in await api.list("configmaps", "default")]
        assert names == ["a", "b", "c"]

    with Cluster() as cluster:
        cluster.run(story)


def test_bindings_of_one_moment_go_in_few_requests() -> None:
    """Each has an outcome of its own, and a pod is bound once."""

    async def story(api: Api) -> None:
        client, requests = connect(api)
        await api.create(service_account())
        made = [await api.create(pod(f"p{number}")) for number in range(20)]
        gone: Object = {"metadata": {"name": "gone", "namespace": "default", "uid": "x"}}
        outcomes: dict[str, type[Exception]] = {}

        async def bind(obj: Object, node: str) -> None:
            try:
                await client.resource("pods").bind(obj, node)
            except ApiError as refusal:
                outcomes[node] = type(refusal)

        async with open_nursery() as nursery:
            for obj in (*made, gone):
                nursery.start_soon(bind, obj, name_of(obj))
        await bind(made[0], "other")

        assert outcomes == {"gone": NotFound, "other": Conflict}
        found = await api.list("pods", "default")
        assert all(field(pod, "spec", "nodeName") == name_of(pod) for pod in found)
        assert len(requests) == 3

    with Cluster() as cluster:
        cluster.run(story)


def test_events_that_wait_together_go_in_few_requests() -> None:
    """Every one is stored, in the order in which it was recorded."""
    names = [f"p{number:02}" for number in range(3 * TOGETHER_MAX)]

    async def story(api: Api) -> None:
        client, requests = connect(api)
        recorder = EventRecorder(client, "tester")
        for name in names:
            recorder.event(pod(name), NORMAL, "Tested", "it was tested")
        async with open_nursery() as nursery:
            nursery.start_soon(recorder.run)
            while recorder.unwritten:
                await sleep(0.01)
            nursery.cancel_scope.cancel()

        found = await api.list("events", "default")
        found.sort(key=lambda obj: int(obj["metadata"]["resourceVersion"]))
        assert [event["involvedObject"]["name"] for event in found] == names
        assert recorder.dropped == 0
        assert len(requests) == 3

    with Cluster() as cluster:
        cluster.run(story)


def test_the_events_of_a_kubelet_take_one_write_to_etcd_and_are_all_audited() -> None:
    async def story(api: Api) -> None:
        token = AUTHORITY.for_user(node_user("n1"))
        config = ClientConfig(replicas=[Address("a1", "apiserver")], token=token)
        events = Client.connect(HostRequester(api.system), config).resource("events")
        await api.list("events", "default")
        audited = []
        cluster.servers["a1"].audit.append(
            lambda user, _, response: audited.append((user.name, response.code, current_time()))
        )
        about = {"kind": "Pod", "namespace": "default", "name": "web"}

        await events.create_all(
            [
                {"metadata": {"name": name, "namespace": "default"}, "involvedObject": about}
                for name in "abc"
            ]
        )

        assert audited == 3 * [("system:node:n1", 201, audited[0][2])]

    with Cluster() as cluster:
        cluster.run(story)


def test_a_token_that_ends_before_the_write_is_refused(monkeypatch: pytest.MonkeyPatch) -> None:
    plan = Handlers.plan

    async def refuse(*_: object) -> None:
        raise Unauthorized("Unauthorized")

    async def plan_and_end_the_token(self: Handlers, requests: list[ApiRequest]) -> object:
        planned = await plan(self, requests)
        monkeypatch.setattr(Handlers, "user_of", refuse)
        return planned

    async def story(api: Api) -> None:
        client, _ = connect(api)
        monkeypatch.setattr(Handlers, "plan", plan_and_end_the_token)

        refusals = await client.resource("configmaps").create_all([*map(config_map, "ab")])

        assert [type(refusal) for refusal in refusals] == [Unauthorized, Unauthorized]

    with Cluster() as cluster:
        cluster.run(story)


def test_bodies_that_are_none_are_refused() -> None:
    async def story(api: Api) -> None:
        client, _ = connect(api)
        request = ApiRequest(
            "create", "", "v1", "pods", "default", "a", "binding", token=ADMIN, further=(b"\xc1",)
        )
        answer = await client.call(request)
        assert [decode(obj.body)["code"] for obj in answer.items] == [405, 400]
        assert await api.list("pods", "default") == []

    with Cluster() as cluster:
        cluster.run(story)
