"""Priority and fairness in front of an apiserver, in the simulated world."""

from collections.abc import Awaitable, Callable
from typing import Any

import pytest

from kactors.api.errors import Invalid, TooManyRequests
from kactors.api.objects import Object
from kactors.apiserver.authentication.user import (
    AUTHENTICATED,
    KUBE_SCHEDULER,
    User,
    component_user,
)
from kactors.apiserver.flow_control.flow_control import (
    FlowControlConfig,
    RequestAttributes,
    matches,
)
from kactors.apiserver.flow_control.priority_level import LevelSettings, PriorityLevel
from kactors.runtime import current_time, current_time_ns, open_nursery, sleep
from tests.apiserver.cluster import Api, Cluster
from tests.apiserver.http.fronts import Http, play

FEW = FlowControlConfig(requests_max=24)
LEASE = {
    "apiVersion": "coordination.k8s.io/v1",
    "kind": "Lease",
    "metadata": {"name": "kube-scheduler", "namespace": "kube-system"},
}
NOISY = User("noisy", (AUTHENTICATED,))


def flow_schema(name: str, level: str, precedence: int) -> Object:
    """Return a schema for all that authenticated users do."""
    rule = {
        "subjects": [{"kind": "Group", "group": {"name": AUTHENTICATED}}],
        "resourceRules": [
            {"verbs": ["*"], "apiGroups": ["*"], "resources": ["*"], "namespaces": ["*"],
             "clusterScope": True}
        ],
    }  # fmt: skip
    return {
        "apiVersion": "flowcontrol.apiserver.k8s.io/v1",
        "kind": "FlowSchema",
        "metadata": {"name": name},
        "spec": {
            "priorityLevelConfiguration": {"name": level},
            "matchingPrecedence": precedence,
            "rules": [rule],
        },
    }


async def until_there(api: Api) -> None:
    """Return once the defaults exist and have their status."""
    while True:
        schemas = await api.list("flowschemas")
        if len(schemas) == 11 and all("status" in schema for schema in schemas):
            return
        await sleep(0.5)


async def let_in(api: Api, user: str) -> None:
    """Give a user the right to read."""
    binding = {
        "apiVersion": "rbac.authorization.k8s.io/v1",
        "kind": "ClusterRoleBinding",
        "metadata": {"name": user},
        "roleRef": {
            "apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "view"
        },
        "subjects": [{"kind": "User", "name": user, "apiGroup": "rbac.authorization.k8s.io"}],
    }  # fmt: skip
    await api.create(binding)
    await sleep(0.5)


async def beside_noise(api: Api, work: Callable[[], Awaitable[Any]]) -> tuple[int, float]:
    """Work while a user sends 400 requests at once.

    Returns:
        How many of these were refused, and how long the work took, in seconds.
    """
    noisy, refused = api.acting_as(NOISY), 0

    async def ask() -> None:
        nonlocal refused
        try:
            await noisy.list("configmaps")
        except TooManyRequests:
            refused += 1

    async with open_nursery() as nursery:
        for _ in range(400):
            nursery.start_soon(ask)
        await sleep(0.001)
        began = current_time()
        await work()
        took = current_time() - began
    return refused, took


@pytest.mark.slow
def test_a_noisy_client_does_not_hold_up_elections() -> None:
    async def story(api: Api) -> tuple[float, int, float, int]:
        await until_there(api)
        await let_in(api, "noisy")
        scheduler = api.acting_as(component_user(KUBE_SCHEDULER))
        began = current_time()
        lease = await scheduler.create(LEASE)
        alone = current_time() - began
        renewed = {**lease, "spec": {"holderIdentity": "a"}}
        refused, took = await beside_noise(api, lambda: scheduler.update(renewed))
        return alone, refused, took, current_time_ns()

    def run() -> tuple[float, int, float, int]:
        with Cluster(seed=3, flow_control=FEW) as cluster:
            return cluster.run(story)

    alone, refused, took, _ = found = run()
    assert 0 < refused < 400
    assert took < 3 * alone
    assert run() == found


@pytest.mark.slow
def test_schemas_decide_who_is_held_up() -> None:
    """With elections in the level of the noise, which has one seat and no queues."""

    async def story(api: Api) -> None:
        await until_there(api)
        await let_in(api, "noisy")
        await api.create(flow_schema("all-alike", "catch-all", 2))
        await sleep(1)
        scheduler = api.acting_as(component_user(KUBE_SCHEDULER))

        async def elect() -> None:
            with pytest.raises(TooManyRequests):
                await scheduler.create(LEASE)

        refused, _ = await beside_noise(api, elect)
        assert refused > 300

    with Cluster(flow_control=FEW) as cluster:
        cluster.run(story)


def test_the_defaults_are_kept() -> None:
    """Mandatory schemas cannot be changed; a schema without its level says so."""

    async def story(api: Api) -> None:
        await until_there(api)
        exempt = await api.get("flowschemas", "", "exempt")
        spec = {**exempt["spec"], "matchingPrecedence": 7}
        with pytest.raises(Invalid, match="must equal the fixed value"):
            await api.update({**exempt, "spec": spec})
        await api.create(flow_schema("lost", "nowhere", 77))
        await sleep(3)
        assert (await api.get("flowschemas", "", "exempt"))["spec"] == exempt["spec"]
        (condition,) = (await api.get("flowschemas", "", "lost"))["status"]["conditions"]
        assert (condition["type"], condition["status"]) == ("Dangling", "True")

    with Cluster(flow_control=FEW, replicas=2) as cluster:
        cluster.run(story)


@pytest.mark.slow
def test_answers_over_http_name_schema_and_level() -> None:
    """By their uids; a refusal says when to come back."""

    async def story(http: Http, api: Api) -> None:
        await until_there(api)
        await let_in(api, "noisy")
        await api.create(flow_schema("all-alike", "catch-all", 2))
        await sleep(1)
        level = await api.get("prioritylevelconfigurations", "", "catch-all")
        noisy, statuses = http.acting_as(NOISY), []
        path = "/api/v1/configmaps"

        async def ask() -> None:
            found = await noisy.send("GET", path)
            headers = dict(found.headers)
            named = headers[b"x-kubernetes-pf-prioritylevel-uid"].decode()
            assert named == level["metadata"]["uid"]
            statuses.append((found.status, headers.get(b"retry-after")))

        async with open_nursery() as nursery:
            for _ in range(20):
                nursery.start_soon(ask)
        assert set(statuses) == {(200, None), (429, b"1")}

    play(story, flow_control=FEW)


@pytest.fixture
def entered(monkeypatch) -> list[tuple[PriorityLevel, int]]:
    """The level and the width of each request that asks for seats."""
    seen, enter = [], PriorityLevel.enter

    async def noted(level, flow, width, patience_s):
        seen.append((level, width))
        return await enter(level, flow, width, patience_s)

    monkeypatch.setattr(PriorityLevel, "enter", noted)
    return seen


def test_a_list_is_as_wide_as_its_objects_and_its_level_allow(entered) -> None:
    """The level has 49 seats, of which 15 % are 8."""

    async def story(api: Api) -> None:
        await until_there(api)
        await let_in(api, "noisy")
        for query in ({}, {"fieldSelector": "metadata.name=default"}):
            await api.acting_as(NOISY).list("namespaces", **query)

    config = FlowControlConfig(requests_max=600)
    with Cluster(flow_control=config, stands_for=(("namespaces", 1000),)) as cluster:
        cluster.run(story)
    assert [width for _, width in entered] == [8, 1]


def test_a_level_with_a_backlog_keeps_its_seats_when_a_schema_changes(entered) -> None:
    async def story(api: Api) -> None:
        await until_there(api)
        await let_in(api, "noisy")
        await api.acting_as(NOISY).list("namespaces")
        ((level, _),) = entered
        settings = level.settings
        async with open_nursery() as nursery:
            for _ in range(50):
                nursery.start_soon(level.enter, "noisy", 1, 15)
            await api.create(flow_schema("other", "catch-all", 9999))
            await sleep(1)
            await api.list("namespaces")
            nursery.cancel_scope.cancel()
        assert level.settings == settings

    with Cluster(flow_control=FEW) as cluster:
        cluster.run(story)


def test_a_flow_does_not_pay_for_an_earlier_rush() -> None:
    async def story(_: Api) -> None:
        level = PriorityLevel(
            LevelSettings(seats=1, queues=64, length=50), current_time, lambda _: 0
        )
        served = []

        async def ask(flow: str) -> None:
            ticket = await level.enter(flow, 1, 15)
            served.append(flow)
            await sleep(0.1)
            level.leave(ticket)

        for flows in (["old"] * 20, ["new"] * 20 + ["old"]):
            served.clear()
            async with open_nursery() as nursery:
                for flow in flows:
                    nursery.start_soon(ask, flow)
                    await sleep(0.001)
        assert served.index("old") < 5

    with Cluster() as cluster:
        cluster.run(story)


@pytest.mark.parametrize("url", ["/apis", "/apis/", "/apis/*"])
def test_a_url_in_a_schema_covers_the_paths_below_it(url: str) -> None:
    schema = flow_schema("paths", "exempt", 2)
    schema["spec"]["rules"][0]["nonResourceRules"] = [{"verbs": ["*"], "nonResourceURLs": [url]}]
    assert matches(schema, NOISY, RequestAttributes("get", path="/apis/apps"))
    assert not matches(schema, NOISY, RequestAttributes("get", path="/apiserver"))
