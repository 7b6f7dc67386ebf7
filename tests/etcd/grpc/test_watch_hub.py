"""Watches that a front serves together: each gets its events, once and in order."""

import pytest

from kactors.errors import KactorsError
from kactors.etcd.grpc.client import GrpcEtcdClient, WatchStream
from kactors.etcd.grpc.messages import MESSAGES, Message
from kactors.etcd.grpc.watch_hub import WatchHub
from kactors.etcd.messages import Header, WatchResponse
from kactors.runtime import move_on_after, open_nursery, sleep
from kactors.runtime.random import Random, stream
from tests.etcd.grpc.store import Store
from tests.seeds import usually

RequestOp, PutRequest = MESSAGES["RequestOp"], MESSAGES["PutRequest"]


class BrokenHub(KactorsError):
    """Ends the stream of a hub."""


KEYS = [b"a", b"a1", b"a2", b"b", b"b1", b"c"]
RANGES = [(b"a", b""), (b"a", b"b"), (b"a1", b""), (b"b", b"c"), (b"\0", b"\0"), (b"a1", b"b1")]

Seen = tuple[int, bytes, int]
"""A revision, a key, and whether it was deleted."""


class Watched:
    """One watch, and what it has delivered."""

    def __init__(self, key: bytes, end: bytes, start: int, filters: list[int]) -> None:
        self.key, self.end, self.start, self.filters = key, end, start, filters
        self.seen: list[Seen] = []
        self.complete = 0  # the revision of the latest progress

    def wants(self, event: Seen) -> bool:
        """Return whether an event belongs to the watch."""
        revision, key, deleted = event
        ranged = key == self.key if not self.end else self.key <= key
        within = not self.end or self.end == b"\0" or key < self.end
        return revision >= self.start and ranged and within and deleted not in self.filters


async def read(stream: WatchStream, watches: dict[int, Watched], slow: float) -> None:
    """Take responses; nothing may come after the progress that covers it."""
    async for response in stream:
        if response.watch_id == -1:
            for watched in watches.values():
                watched.complete = response.header.revision
        elif response.events:
            watched = watches[response.watch_id]
            for event in response.events:
                assert event.kv.mod_revision > watched.complete, "it came after its progress"
                watched.seen.append((event.kv.mod_revision, event.kv.key, event.type))
                assert event.kv.mod_revision <= response.header.revision
        if slow:
            await sleep(slow)


async def write(client: GrpcEtcdClient, rng: Random, steps: int) -> list[Seen]:
    """Write at random, sometimes much at one revision; return the events."""
    log: list[Seen] = []
    for _ in range(steps):
        key = rng.choice(KEYS)
        match rng.randrange(8):
            case 0:
                answer = await client.delete(key)
                log += [(answer.header.revision, key, 1)] * answer.deleted
            case 1:
                size = rng.choice([10, 200_000])
                puts = [RequestOp(request_put=PutRequest(key=k, value=bytes(size))) for k in KEYS]
                revision = (await client.txn(success=puts)).header.revision
                log += [(revision, key, 0) for key in KEYS]
            case _:
                log.append(((await client.put(key, b"v")).header.revision, key, 0))
        if rng.random() < 0.2:
            await sleep(rng.random() * 0.05)
    return log


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(usually(2, nightly=6)))
def test_every_watch_gets_its_events_once_and_in_order(seed: int) -> None:
    """Whether it begins in the past, at once or later, and however slowly its client reads."""
    rng = stream(seed, "watches")

    async def story(client: GrpcEtcdClient) -> None:
        log = await write(client, rng, 10)
        all_watches: list[Watched] = []
        async with open_nursery() as nursery:
            for number in range(5):
                other = await nursery.start(connect)
                watching = await nursery.start(open_watch, other)
                watches = {}
                nursery.start_soon(read, watching, watches, rng.choice([0.0, 0.0, 0.02]))
                for watch_id in range(1, rng.randrange(2, 5)):
                    now = log[-1][0]
                    start = rng.choice([now + 1, now + 1, max(2, now - 5), now + 4])
                    key, end = rng.choice(RANGES)
                    watched = Watched(key, end, start, rng.choice([[], [], [0], [1]]))
                    watches[watch_id] = watched
                    await watching.create(
                        key,
                        range_end=end,
                        start_revision=start,
                        watch_id=watch_id,
                        filters=watched.filters,
                        prev_kv=rng.random() < 0.3,
                    )
                all_watches += watches.values()
                log += await write(client, rng, 15 + number)
                await watching.ask_for_progress()
            log += await write(client, rng, 20)
            await sleep(10)
            nursery.cancel_scope.cancel()
        for watched in all_watches:
            wanted = [event for event in log if watched.wants(event)]
            assert watched.seen == wanted, (watched.key, watched.end, watched.start)

    async def connect(*, task_status):  # type: ignore[no-untyped-def]
        async with GrpcEtcdClient.connected("m1") as other:
            task_status.started(other)
            await sleep(1e6)

    async def open_watch(other, *, task_status):  # type: ignore[no-untyped-def]
        async with other.watch(b"none") as stream:
            task_status.started(stream)
            await sleep(1e6)

    with Store(seed=seed) as store:
        store.ask(story)


def test_a_quiet_watch_reports_its_progress_while_others_are_busy() -> None:
    """Once in an interval, with a revision up to which it is complete."""

    async def story(client: GrpcEtcdClient) -> list[int]:
        revisions = []
        async with client.watch(b"quiet", progress_notify=True) as watch:
            assert (await anext(watch)).created
            async with open_nursery() as nursery:
                nursery.start_soon(keep_busy, client)
                with move_on_after(35.0):
                    async for response in watch:
                        assert (response.watch_id, len(response.events)) == (0, 0)
                        revisions.append(response.header.revision)
                nursery.cancel_scope.cancel()
        return revisions

    async def keep_busy(client: GrpcEtcdClient) -> None:
        while True:
            await client.put(b"busy", b"")
            await sleep(0.5)

    with Store(progress_seconds=10.0) as store:
        revisions = store.ask(story)
        assert len(revisions) == 3, revisions
        assert revisions == sorted(set(revisions))


def test_watches_that_have_caught_up_share_one_stream_of_the_member() -> None:
    async def story(client: GrpcEtcdClient) -> int:
        async with client.watch(b"a") as watch:
            for number in range(1, 50):
                await watch.create(b"a%d" % (number % 5), watch_id=number)
            await sleep(1.0)
            return len(store.member("m1").parts.watches)

    with Store() as store:
        assert store.ask(story) == 1


def test_a_hub_that_ends_lets_its_watches_go_on(monkeypatch: pytest.MonkeyPatch) -> None:
    """No event is missing, and none comes twice."""
    take = WatchHub._take
    count = 0

    def fail_now_and_then(hub: WatchHub, response: object) -> None:
        nonlocal count
        count += 1
        if count % 7 == 0:
            raise BrokenHub
        take(hub, response)  # type: ignore[arg-type]

    monkeypatch.setattr(WatchHub, "_take", fail_now_and_then)

    async def story(client: GrpcEtcdClient) -> list[int]:
        found: list[int] = []
        async with client.watch(b"a") as watch:
            for _ in range(60):
                await client.put(b"a", b"")
            while len(found) < 60:
                found += [event.kv.mod_revision for event in (await anext(watch)).events]
        return found

    with Store() as store:
        assert store.ask(story) == list(range(2, 62))
    assert count > 7


async def responses_of(watch: WatchStream) -> list[Message]:
    """Return the responses of the next second."""
    responses = []
    with move_on_after(1.0):
        while True:
            responses.append(await anext(watch))
    return responses


def test_watches_go_on_after_the_last_request_of_their_client() -> None:
    async def story(client: GrpcEtcdClient) -> None:
        async with client.open("Watch", "Watch") as call:
            watch = WatchStream(call)
            await watch.create(b"a")
            call.end()
            await anext(watch)
            await client.put(b"a", b"")
            assert (await anext(watch)).events

    with Store() as store:
        store.ask(story)


@pytest.mark.parametrize("key", [b"a", b"b"])
def test_an_unanswered_request_for_progress_does_not_block_later_ones(key: bytes) -> None:
    """A watch has no progress to report before its start revision."""

    async def story(client: GrpcEtcdClient) -> None:
        async with client.watch(b"a", start_revision=4) as watch:
            await watch.ask_for_progress()
            await responses_of(watch)
            for _ in range(3):
                await client.put(key, b"")
            await watch.ask_for_progress()
            last = (await responses_of(watch))[-1]
            assert (last.watch_id, last.header.revision) == (-1, 4)

    with Store() as store:
        store.ask(story)


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(usually(2, nightly=4)))
@pytest.mark.parametrize("asks_first", [True, False])
def test_progress_is_in_order_with_the_events_of_a_watch_that_catches_up(
    asks_first: bool, seed: int
) -> None:
    """Clients resume all watches after the reported revision: they would miss or repeat events."""

    async def story(client: GrpcEtcdClient) -> list[Message]:
        for _ in range(8):
            await client.put(b"old", bytes(600_000))
        async with client.watch(b"new") as watch:
            await responses_of(watch)
            if asks_first:
                await watch.create(b"old", start_revision=6)
                await watch.ask_for_progress()
            await watch.create(b"old", start_revision=1)
            if not asks_first:
                await watch.ask_for_progress()
            for _ in range(3):
                await client.put(b"new", b"")
            return await responses_of(watch)

    with Store(seed=seed) as store:
        responses = store.ask(story)
    sent = complete = 0
    for response in responses:
        if response.created:
            complete = 0
        elif response.watch_id == -1:
            complete = response.header.revision
            assert complete >= sent
        for event in response.events:
            assert event.kv.mod_revision > complete
            sent = max(sent, event.kv.mod_revision)
    assert any(response.watch_id == -1 for response in responses)


def test_no_watch_joins_a_hub_between_the_fragments_of_a_revision(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """It would miss its events in the earlier fragments."""
    hubs: list[WatchHub] = []
    take = WatchHub._take
    monkeypatch.setattr(WatchHub, "_take", lambda hub, _: hubs.append(hub))

    async def story(client: GrpcEtcdClient) -> None:
        async with client.watch(b"a") as watch:
            await responses_of(watch)
            take(hubs[0], WatchResponse(Header(revision=2), fragment=True))
            await watch.create(b"b")
            await responses_of(watch)
            assert len(hubs[0]) == 1

    with Store() as store:
        store.ask(story)


def test_a_pending_request_for_progress_waits_for_a_new_watch() -> None:
    async def story(client: GrpcEtcdClient) -> None:
        async with client.watch(b"a") as watch:
            await watch.create(b"b", start_revision=9, watch_id=5)
            await watch.ask_for_progress()
            await watch.create(b"c", start_revision=9)
            await watch.cancel(5)
            assert all(response.watch_id != -1 for response in await responses_of(watch))

    with Store() as store:
        store.ask(story)
