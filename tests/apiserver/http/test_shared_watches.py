"""Clients that watch the same share one watch, and notice nothing of it."""

import json
from collections.abc import Awaitable, Callable
from typing import Any
from unittest.mock import AsyncMock, Mock

import pytest

from kactors.api.codec import encode
from kactors.api.requests import WatchEvent
from kactors.apiserver.authentication.user import User
from kactors.apiserver.cache.watch_cache import RingLimits
from kactors.apiserver.http import shared_watches
from kactors.runtime import open_nursery, sleep
from tests.apiserver.cluster import Api, config_map
from tests.apiserver.http.fronts import Http, play

MAPS = "/api/v1/namespaces/default/configmaps"


async def names(http: Http, path: str, until: str) -> list[str]:
    """Return the names in the events of a watch, up to a certain one, or to its end."""
    found: list[str] = []
    headers = ((b"authorization", f"Bearer {http.token}".encode()),)
    async with http.client.open("GET", path, headers=headers) as answer:
        assert answer.status == 200
        rest = b""
        while until not in found and (data := await answer.read()):
            *lines, rest = (rest + data).split(b"\n")
            found += [json.loads(line)["object"]["metadata"]["name"] for line in lines]
    return found


async def events(http: Http, path: str) -> list[tuple[str, int | None]]:
    """Return the types of the events of a watch, with the codes of errors, up to its end."""
    answer = await http.send("GET", path)
    found = [json.loads(line) for line in answer.body.splitlines()]
    return [(event["type"], event["object"].get("code")) for event in found]


async def revision_of(api: Api) -> int:
    """Return the present revision."""
    made = await api.create(config_map("now"))
    return int(made["metadata"]["resourceVersion"])


def gather(*works: Callable[[], Awaitable[Any]]) -> Callable[[Callable[[], Awaitable[Any]]], Any]:
    """Return what runs several works beside a further one, and returns their results."""

    async def beside(main: Callable[[], Awaitable[Any]]) -> list[Any]:
        results: list[Any] = [None] * len(works)

        async def one(number: int) -> None:
            results[number] = await works[number]()

        async with open_nursery() as nursery:
            for number in range(len(works)):
                nursery.start_soon(one, number)
                await sleep(0.2)
            await main()
        return results

    return beside


def test_each_client_gets_every_event_after_its_revision() -> None:
    """Whether it came first, joined later, or had seen an earlier revision."""

    async def story(http: Http, api: Api) -> None:
        before = await revision_of(api)
        for name in "ab":
            await api.create(config_map(name))
        after = int((await api.get("configmaps", "default", "b"))["metadata"]["resourceVersion"])

        def watching(revision: int) -> Callable[[], Awaitable[Any]]:
            path = f"{MAPS}?watch=true&resourceVersion={revision}"
            return lambda: names(http, path, "z")

        async def write() -> None:
            for name in "cdz":
                await api.create(config_map(name))

        watches = [watching(revision) for revision in (after, after, after, before, after, before)]
        found = await gather(*watches)(write)
        late, early = list("cdz"), list("abcdz")
        assert found == [late, late, late, early, late, early]

    play(story)


@pytest.mark.slow
def test_a_shared_watch_ends_for_each_client_by_itself() -> None:
    async def story(http: Http, api: Api) -> None:
        path = f"{MAPS}?watch=true&resourceVersion={await revision_of(api)}"

        async def write() -> None:
            await sleep(3)
            await api.create(config_map("z"))

        short = lambda: names(http, f"{path}&timeoutSeconds=1", "z")  # noqa: E731
        long = lambda: names(http, path, "z")  # noqa: E731
        assert await gather(long, long, short, long)(write) == [["z"], ["z"], [], ["z"]]

    play(story)


@pytest.mark.slow
def test_rights_are_checked_for_each_client() -> None:
    async def story(http: Http, api: Api) -> None:
        binding = {
            "apiVersion": "rbac.authorization.k8s.io/v1",
            "kind": "ClusterRoleBinding",
            "metadata": {"name": "alice"},
            "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole",
                        "name": "view"},
            "subjects": [{"apiGroup": "rbac.authorization.k8s.io", "kind": "User",
                          "name": "alice"}],
        }  # fmt: skip
        await api.create(binding)
        path = f"{MAPS}?watch=true&resourceVersion={await revision_of(api)}"
        alice = http.acting_as(User("alice", ("system:authenticated",)))
        await sleep(1)
        watching = lambda: names(alice, path, "z")  # noqa: E731

        async def write() -> None:
            await api.delete("clusterrolebindings", "", "alice")
            await sleep(1)
            assert (await alice.ask("GET", path))[0] == 403
            await api.create(config_map("z"))

        assert await gather(watching, watching)(write) == [["z"], ["z"]]

    play(story)


@pytest.mark.slow
def test_a_revision_that_is_too_old_is_refused_beside_others() -> None:
    """The client gets the event ERROR with code 410, by which it knows that it has to list."""

    async def story(http: Http, api: Api) -> None:
        for name in "abc":
            await api.create(config_map(name))
        now = await revision_of(api)

        async def old() -> list[Any]:
            await sleep(0.5)
            return [await events(http, f"{MAPS}?watch=true&resourceVersion=1") for _ in range(3)]

        async def write() -> None:
            await sleep(2)
            await api.create(config_map("z"))

        long = lambda: names(http, f"{MAPS}?watch=true&resourceVersion={now}", "z")  # noqa: E731
        found = await gather(old, long, old, long)(write)
        assert found == [[[("ERROR", 410)]] * 3, ["z"]] * 2

    play(story, ring=RingLimits(fresh_seconds=0.0, least=2))


@pytest.mark.slow
def test_a_client_sees_nothing_older_than_its_revision() -> None:
    async def story(http: Http, api: Api) -> None:
        now = await revision_of(api)

        async def write() -> None:
            for name in "cdz":
                await api.create(config_map(name))

        def watching(after: int) -> Callable[[], Awaitable[Any]]:
            return lambda: names(http, f"{MAPS}?watch=true&resourceVersion={after}", "z")

        found = await gather(*(watching(now + ahead) for ahead in (0, 0, 2)))(write)
        assert found == [list("cdz"), list("cdz"), ["z"]]

    play(story)


@pytest.mark.parametrize(("limit", "sent"), [("_REMEMBERED", 0), ("_WAITING_MAX", 3)])
def test_a_client_that_falls_behind_gets_neither_a_gap_nor_an_endless_queue(
    limit: str, sent: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(shared_watches, limit, 1)
    out = Mock(send_chunks=AsyncMock(), send_nowait=lambda _: 0)

    async def story(_http: Http, _api: Api) -> None:
        shared = shared_watches.SharedWatch(1)
        async with open_nursery() as nursery:
            for revision in range(2, 9):
                shared.put(WatchEvent("ADDED", encode(config_map("a")), revision))
                if revision == 3:
                    nursery.start_soon(shared.serve, out, 1)
                    await sleep(0.1)
            shared.end()

    play(story)
    assert sum(call.args[0].count(b"ADDED") for call in out.send_chunks.mock_calls) == sent
