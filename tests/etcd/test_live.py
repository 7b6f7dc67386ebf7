"""Three processes over TLS: what was acknowledged survives whatever befalls one of them.

``KACTORS_LIVE_PUTS=10000`` makes the load that of the recorded run.
"""

import os
import shutil
import signal
from collections.abc import Awaitable, Callable
from contextlib import suppress

import attrs
import pytest
import trio  # noqa: TID251 - processes are live
import trio.testing  # noqa: TID251 - processes are live

from kactors.checking import Put, Verdict, check
from kactors.etcd.client import EtcdClient
from kactors.etcd.client.recording import History
from kactors.etcd.client_errors import ClusterUnavailable, OutcomeUnknown
from kactors.etcd.errors import EtcdError, LearnerNotReady, NoSpace, NotEnoughStarted
from tests.etcd.processes import Processes

pytestmark = [pytest.mark.slow, pytest.mark.live]

PUTS = int(os.environ.get("KACTORS_LIVE_PUTS", "300"))
CLIENTS = 20

Trouble = Callable[[Processes, EtcdClient, str], Awaitable[None]]


@attrs.define
class Load:
    """Puts and reads of many clients, recorded.

    Attributes:
        prefix: of the keys.
        history: of everybody.
        done: puts that were tried.
        under_way: set when a third of them were.
    """

    prefix: bytes
    history: History = attrs.field(factory=History)
    done: int = 0
    under_way: trio.Event = attrs.field(factory=trio.Event)

    async def run(self, client: EtcdClient) -> None:
        """Put until `PUTS` were tried."""
        async with trio.open_nursery() as nursery:
            for number in range(CLIENTS):
                nursery.start_soon(self._one, client, number)

    async def _one(self, client: EtcdClient, number: int) -> None:
        name = f"c{number}"
        while self.done < PUTS:
            step = self.done = self.done + 1
            if step == PUTS // 3:
                self.under_way.set()
            key = b"%s-%d" % (self.prefix, step % 100)
            with suppress(EtcdError, OutcomeUnknown, ClusterUnavailable):
                await self._recorded(client, name, key, step)

    async def _recorded(self, client: EtcdClient, name: str, key: bytes, step: int) -> None:
        recorded = EtcdClient.sharing(client, history=self.history, name=name)
        await recorded.put(key, b"value-%d" % step)
        if step % 5 == 0:
            await recorded.get(key)


def shake(*troubles: Trouble) -> str:
    """Run a load during each trouble in turn, and check it. Return m1's log."""
    with Processes() as processes:

        async def play(trouble: Trouble, load: Load) -> None:
            async with processes.client() as client:
                await processes.until_all_serve(client)
                leader = await processes.leader(client)
                async with trio.open_nursery() as nursery:
                    nursery.start_soon(load.run, client)
                    await load.under_way.wait()
                    await trouble(processes, client, leader)
                await processes.leader(client)
                await look(client, load)

        for trouble in troubles:
            load = Load(trouble.__name__.encode())
            trio.run(play, trouble, load)
            verdict = check(load.history.operations)
            assert verdict.verdict is Verdict.LINEARIZABLE, (trouble.__name__, verdict.failure)
            acknowledged = [op for op in load.history.operations if op.return_ns and not op.error]
            assert len(acknowledged) > PUTS // 2, trouble.__name__
        return processes.log("m1")


async def look(client: EtcdClient, load: Load) -> None:
    """Read every key into the history, so that the checker misses what was lost."""
    keys = sorted({op.action.key for op in load.history.operations if isinstance(op.action, Put)})
    reader = EtcdClient.sharing(client, history=load.history, name="reader")
    for key in keys:
        assert isinstance(key, bytes)
        await reader.get(key)


async def kill(processes: Processes, client: EtcdClient, leader: str) -> None:
    """``kill -9`` of the leader loses nothing, and another member leads."""
    processes.signal(leader, signal.SIGKILL)
    others = [name for name in processes.names if name != leader]
    await processes.leader(client, among=others)
    processes.wait(leader)
    processes.start(leader)


async def stop(processes: Processes, client: EtcdClient, leader: str) -> None:
    """A leader that stands still for a while is replaced, and does no harm when it goes on."""
    processes.signal(leader, signal.SIGSTOP)
    others = [name for name in processes.names if name != leader]
    await processes.leader(client, among=others)
    await trio.sleep(0.5)
    processes.signal(leader, signal.SIGCONT)


async def replace(processes: Processes, client: EtcdClient, leader: str) -> None:
    """Killed, wiped, removed, added, promoted: the member is as good as before."""
    wiped = next(name for name in processes.names if name != leader)
    processes.signal(wiped, signal.SIGKILL)
    processes.wait(wiped)
    shutil.rmtree(processes.directory / wiped)
    member = next(m for m in await client.members() if m.name == wiped)
    with trio.fail_after(120):
        while True:
            try:
                await client.member_remove(member.id)
                break
            except NotEnoughStarted:  # the leader has not heard from the third member lately
                await trio.sleep(0.1)
    added = await client.member_add(f"tcp://{wiped}@{processes.endpoints[wiped]}")
    processes.start(wiped, existing=True)
    with trio.fail_after(120):
        while True:
            try:
                await client.member_promote(added.member.id)
                break
            except LearnerNotReady, ClusterUnavailable:
                await trio.sleep(0.1)


def test_nothing_is_lost_when_a_leader_is_killed_or_stopped_or_a_member_is_wiped() -> None:
    shake(kill, stop, replace)


def test_a_put_under_way_to_a_killed_member_ends_at_once() -> None:
    """It ends because the member is gone; the client's timeout has another message."""

    async def put(client: EtcdClient) -> None:
        with pytest.raises(OutcomeUnknown, match="is gone"):
            await client.put(b"key", b"2")

    with Processes(2) as processes:

        async def play() -> None:
            async with processes.client(timeout=120.0) as client, trio.open_nursery() as nursery:
                leader = await processes.leader(client)
                await client.put(b"key", b"1")  # from now on the client knows who leads
                for name in processes.names:
                    if name != leader:  # nobody is left who could help to commit the next one
                        processes.signal(name, signal.SIGSTOP)
                nursery.start_soon(put, client)
                await trio.testing.wait_all_tasks_blocked(0.1)  # the put has been sent
                processes.signal(leader, signal.SIGKILL)

        trio.run(play)


@pytest.mark.nightly
def test_a_disk_that_is_full_stops_its_member_only() -> None:
    """A member whose log cannot grow ends and says why; the others go on."""

    async def fill_disk(processes: Processes, _client: EtcdClient, _leader: str) -> None:
        processes.fill_disk("m1")
        with trio.move_on_after(120):  # it may lag behind the others
            while "has failed" not in processes.log("m1"):
                await trio.sleep(0.05)

    log = shake(fill_disk)
    assert "the log in 'wal' has failed" in log


def test_the_quota_is_kept_live() -> None:
    """A store that is full says so to whoever puts, and reads go on."""
    with Processes(1, options=("--quota-bytes", "20000")) as processes:

        async def play() -> None:
            async with processes.client() as client:
                await processes.leader(client)
                with pytest.raises(NoSpace):
                    await fill(client)
                assert await client.get(b"key-0") is not None

        trio.run(play)


async def fill(client: EtcdClient) -> None:
    """Put until it is refused."""
    for number in range(100):
        await client.put(b"key-%d" % number, b"x" * 500)
