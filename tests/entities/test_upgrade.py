"""A running group of release 0.3.0 is upgraded host by host, with old and new clients at work."""

import asyncio
import shutil
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from kactors.entities import BackupError, open_node
from kactors.entities.placement import Placement
from kactors.entities.replicated_store import GetView
from tests.entities import upgrade_node
from tests.entities.notebooks import MEMBERS
from tests.entities.test_processes import Nodes
from tests.entities.upgrade_node import IDS, REMINDER_STEP, GetCounts, Greet, Tally

pytestmark = [pytest.mark.slow, pytest.mark.live, pytest.mark.nightly]

CHECKOUT = Path(__file__).parents[2]
RELEASE = "84d96a5c"
CLIENTS = ("old", "new")
JOINED = "the entities run on"
SNAPSHOT = "snapshot at "


@pytest.fixture(scope="module")
def release(tmp_path_factory):
    folder = tmp_path_factory.mktemp("release")
    archive = folder / "release.zip"
    command = ["git", "archive", "--output", archive, RELEASE, "kactors"]
    if not shutil.which("git") or subprocess.run(command, cwd=CHECKOUT, check=False).returncode:
        pytest.skip(f"it needs a clone with the commit {RELEASE}")
    shutil.unpack_archive(archive, folder)
    return folder


class Releases(Nodes):
    """Processes, each of which runs the kactors of some folder."""

    def launch(self, name, folder):
        (self.directory / f"{name}.log").unlink(missing_ok=True)
        program = [sys.executable, "-P", upgrade_node.__file__, name, str(self.directory)]
        self.spawn(name, ["env", f"PYTHONPATH={folder}", *program])

    async def stop(self, name, folder):
        assert await self.end(name, signal.SIGTERM) == 0, self.log(name)
        assert f"runs {folder}/kactors/" in self.log(name)
        assert "Traceback" not in self.log(name)

    async def wait_for_log(self, name, *texts):
        while not all(text in self.log(name) for text in texts):
            await self.poll()

    async def wait_for_count(self, client, name, count):
        for one in IDS:
            while (found := (await counts_of(client, one)).get(name, 0)) < count:
                await self.poll()
            assert found == count

    async def wait_for_progress(self, client, *names):
        before = {one: await counts_of(client, one) for one in IDS}
        for one, counts in before.items():
            for name in names:
                while (await counts_of(client, one)).get(name) == counts.get(name):
                    await self.poll()


async def counts_of(client, entity_id):
    return await client.ref(Tally, entity_id).request(GetCounts(), timeout=120)


async def upgrade(nodes, client, release):
    for name in (*MEMBERS, "old"):
        nodes.launch(name, release)
    nodes.launch("new", CHECKOUT)
    for name in MEMBERS:
        await nodes.wait_for_log(name, JOINED, SNAPSHOT)
    for name in MEMBERS:
        await nodes.wait_for_progress(client, *CLIENTS, "ticks")
        await nodes.stop(name, release)
        nodes.launch(name, CHECKOUT)
        await nodes.wait_for_log(name, JOINED, SNAPSHOT)


async def story(table, release, backup):
    with Releases(table) as nodes:
        async with open_node([], "test", nodes.peers, None, tls=None) as client:
            await upgrade(nodes, client, release)
            for one, other in zip(IDS, reversed(IDS), strict=True):
                await client.ref(Tally, one).request(Greet(other))
                assert await anext(client.ref(Tally, one).subscribe(0)) == (1, other)
            await nodes.wait_for_progress(client, *CLIENTS, "ticks")
            await nodes.stop("old", release)
            await nodes.stop("new", CHECKOUT)
            rounds = {one: int((nodes.directory / f"{one}.rounds").read_text()) for one in CLIENTS}
            reminders = sum(count // REMINDER_STEP for count in rounds.values())
            expected = {**rounds, "reminders": reminders, "posts": 1}
            for name, count in expected.items():
                await nodes.wait_for_count(client, name, count)
            assert await client.ids(Tally) == IDS
            assert await client.backup(backup) == len(IDS)
            await client.ref(Tally, IDS[0]).delete()
            assert await counts_of(client, IDS[0]) == {}
            assert await client.ids(Tally) == IDS[1:]
    with Releases(None) as nodes:
        for name in MEMBERS:
            nodes.launch(name, CHECKOUT)
        async with open_node([], "test", nodes.peers, None, tls=None) as client:
            for name in MEMBERS:
                await nodes.wait_for_log(name, JOINED)
            await client.restore(backup)
            for name, count in expected.items():
                await nodes.wait_for_count(client, name, count)


async def mixed_story(table, release, backup):
    with Releases(table) as nodes:
        for name in MEMBERS:
            nodes.launch(name, release if name == "c" else CHECKOUT)
        async with open_node([], "test", nodes.peers, None, tls=None) as client:
            for name in MEMBERS:
                await nodes.wait_for_log(name, JOINED)
            assert await client.backup(backup) == 0
            with pytest.raises(BackupError, match=r"0\.3\.0 runs on c:"):
                await client.restore(backup)
            hosts = Placement(await client.group.query(GetView()))
            deleted = next(one for one in IDS if hosts.owner(f"Tally:{one}") == "a")
            await client.ref(Tally, deleted).delete()
            await nodes.wait_for_log("a", "its id stays", "0.3.0 runs on c:")
            assert await client.backup(backup) == 1
            await nodes.stop("c", release)
            nodes.launch("c", CHECKOUT)
            while await client.backup(backup):
                await nodes.poll()


@pytest.fixture(params=["built-in", "PostgreSQL"])
def table(request):
    if request.param == "built-in":
        return None
    return request.getfixturevalue("server").dsn, request.node.originalname[:40]


def test_an_upgrade_loses_nothing_and_old_entities_get_all_features(table, release, tmp_path):
    asyncio.run(asyncio.wait_for(story(table, release, tmp_path / "backup"), 400))


def test_removals_and_restores_wait_for_the_upgrade_of_all_hosts(table, release, tmp_path):
    asyncio.run(asyncio.wait_for(mixed_story(table, release, tmp_path / "backup"), 400))
