"""Entities in real time: on asyncio and trio, in real processes, and in a real PostgreSQL."""

import asyncio
from functools import partial

import pytest
import trio  # noqa: TID251 - one of the live loops
from hypothesis import given, settings
from hypothesis import strategies as st

from benchmarks.entity_failover import Load, trial
from kactors.actors import GaveUpError, LiveWorld, serves
from kactors.entities import (
    EntityClient,
    EntityFailed,
    PostgresStore,
    Row,
    deploy_entities,
)
from kactors.entities.placement import shard_of
from kactors.entities.replicated_store import EntityTables, ReplicatedStore
from kactors.replication import LiveDisk, ReplicaConfig
from kactors.runtime import Event, fail_after
from tests.entities.notebooks import MEMBERS, Append, Erase, Note, Notebook, Read, Schedule

pytestmark = [pytest.mark.slow, pytest.mark.live]

LOOPS = {"asyncio": lambda main: asyncio.run(main()), "trio": trio.run}


class Ringing(Notebook):
    """Tells the test about its notes, and has bugs."""

    def __init__(self, rung, crashed):
        self.rung, self.crashed = rung, crashed

    def note(self, note: Note) -> None:
        super().note(note)
        self.rung.set()

    @serves
    async def erase(self, request: Erase) -> None:
        self.state.lines.clear()
        if request.text == "task" and not self.crashed.is_set():  # then the client tries again
            self.after(0, self.crash)
            await Event().wait()
        if request.text == "cancelled":
            raise asyncio.CancelledError
        self.fail()

    def crash(self):
        self.crashed.set()
        self.fail()

    def fail(self):
        raise AssertionError("a bug")


async def live_story(folder, store=None, meanwhile=lambda: None):
    quick = ReplicaConfig(election_seconds=0.2)
    with LiveDisk(folder / "a") as a, LiveDisk(folder / "b") as b, LiveDisk(folder / "c") as c:
        for expected in ("ab", "abab"):  # the second world has the disks of the first
            rung, crashed = Event(), Event()
            kinds = [partial(Ringing, rung, crashed)]
            async with LiveWorld() as world:
                for name, disk in zip(MEMBERS, (a, b, c), strict=True):
                    host = world.add_host(name, disk=disk)
                    deploy_entities(host, kinds, MEMBERS, store=store, replicas=quick)
                notebook = EntityClient(host.system, MEMBERS).ref(Ringing, "1")
                await notebook.request(Append("a"))
                meanwhile()
                for how in ("handler", "cancelled", "task"):
                    with pytest.raises(EntityFailed):
                        await notebook.request(Erase(how))
                assert crashed.is_set()
                await notebook.request(Schedule("b", 0))
                await rung.wait()
                # The note is not committed yet, and while hosts join, another one may be asked.
                with fail_after(60):
                    while (text := await notebook.request(Read())) == expected[:-1]:
                        pass
                assert text == expected
                assert not world.given_up


@pytest.mark.parametrize("loop", LOOPS)
def test_entities_run_live_and_their_bugs_end_no_host(loop, tmp_path):
    LOOPS[loop](partial(live_story, tmp_path))


def test_entities_in_postgres_survive_a_crash_of_the_server(server, tmp_path):
    def restart():
        server.crash()
        server.start()

    asyncio.run(live_story(tmp_path, partial(PostgresStore, server.dsn, "order"), restart))


def test_postgres_on_trio_is_refused_with_the_remedy():
    async def main():
        async with LiveWorld() as world:
            store = partial(PostgresStore, "postgresql://")
            deploy_entities(world.add_host("d"), [Notebook], MEMBERS, store=store)
            await trio.sleep_forever()

    with pytest.raises(GaveUpError, match="open LiveWorld under asyncio"):
        trio.run(main)


class Unreplicated:
    """The client of a group, which calls one state machine directly."""

    def __init__(self):
        self.tables = EntityTables()

    async def apply(self, command):
        return self.tables.apply(command)

    async def query(self, query):
        return self.tables.query(query)


KEYS = ["A:1", "A:2", "B:1"]
ROWS = st.builds(
    Row,
    st.sampled_from(KEYS),
    st.integers(1, 3),
    st.binary(max_size=2),
    st.none() | st.integers(0, 9),
)


@settings(max_examples=25)
@given(batches=st.lists(st.lists(ROWS, min_size=1, max_size=4), min_size=2, max_size=6))
def test_both_stores_give_the_same_answers(server, batches):
    async def answers(store):
        results = []
        for batch in batches:
            saved = []
            while len(saved) < len(batch):
                saved += await store.save(batch[len(saved) :])
            due = await store.due([*map(shard_of, KEYS[:2])], 5, 10)
            results += [saved, await store.load(KEYS), await store.versions(KEYS), sorted(due)]
        store.close()
        return results

    async def main():
        postgres = PostgresStore(server.dsn, "public.given")  # a statement has this alias
        await postgres._fetch("TRUNCATE {table}")
        assert await answers(postgres) == await answers(ReplicatedStore(Unreplicated()))

    asyncio.run(main())


@pytest.mark.nightly
def test_processes_lose_nothing_when_they_are_killed_paused_restarted_and_added():
    *_, total = asyncio.run(trial("built-in store", None, 200, 0.5))
    assert total.ours > 200


@pytest.mark.parametrize("count", [0, 2])
def test_the_trial_objects_to_an_addition_that_is_lost_or_applied_twice(count):
    class Wrong:
        def ref(self, *_):
            return self

        async def request(self, _):
            return count

    with pytest.raises(AssertionError, match="not 1 to 1"):
        asyncio.run(Load(Wrong(), 1).add(0, 1))
