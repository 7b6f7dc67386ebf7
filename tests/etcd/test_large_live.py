"""Large data in live members: the cluster serves on, no member ends, and their memory is bounded.

``KACTORS_LARGE_MB=100`` makes it as large as that, and ``pytest -s`` shows what was measured.
It runs only with ``KACTORS_TEST_PROFILE=nightly``.
"""

import os
import signal
import time  # noqa: TID251 - processes live in real time

import attrs
import pytest
import trio  # noqa: TID251 - processes are live

from kactors.actors import Address
from kactors.etcd.client import EtcdClient
from kactors.etcd.client_errors import ClusterUnavailable, OutcomeUnknown
from kactors.etcd.errors import EtcdError, LearnerNotReady
from kactors.etcd.messages import Range, Watch
from tests.etcd.processes import Processes

pytestmark = [pytest.mark.slow, pytest.mark.live]

MB = int(os.environ.get("KACTORS_LARGE_MB", "20"))
VALUE = bytes(1_000_000)
ALL = (b"large/", b"large0")
PATIENCE_SECONDS = 280.0


@attrs.define
class Pulse:
    """Small puts, one after the other, that show whether the cluster serves.

    Attributes:
        acknowledged: how many were.
        longest_gap_s: between two of them.
    """

    acknowledged: int = 0
    longest_gap_s: float = 0.0

    async def run(self, client: EtcdClient) -> None:
        """Put until cancelled."""
        last = time.monotonic()
        while True:
            try:
                await client.put(b"pulse", b"%d" % self.acknowledged)
            except EtcdError, OutcomeUnknown, ClusterUnavailable:
                continue
            self.acknowledged += 1
            now = time.monotonic()
            self.longest_gap_s = max(self.longest_gap_s, now - last)
            last = now
            await trio.sleep(0.02)


async def insist(client: EtcdClient, key: bytes) -> None:
    """Put a megabyte, again if the outcome is unknown."""
    while True:
        try:
            await client.put(key, VALUE)
        except EtcdError, OutcomeUnknown, ClusterUnavailable:
            continue
        return


async def catch_up(client: EtcdClient, name: str) -> float:
    """Wait until a member has applied what the others have now; return the seconds."""
    began = time.monotonic()
    target = (await client.put(b"mark", b"")).header.revision
    with trio.fail_after(PATIENCE_SECONDS):
        while True:
            with trio.move_on_after(5):
                try:
                    status = await client.status(Address(name, "etcd"))
                    if status.header.revision >= target:
                        return time.monotonic() - began
                except Exception:  # noqa: BLE001 - it is not there yet
                    pass
            await trio.sleep(0.1)


@pytest.mark.nightly
def test_large_data_in_live_members() -> None:
    """One is away during large writes, one comes anew; all is read, watched and deleted."""
    pulse = Pulse()
    told: dict[str, object] = {}

    async def play(members: Processes) -> None:
        async with members.client(timeout=60.0) as client:
            leader = await members.leader(client, seconds=PATIENCE_SECONDS)
            away = next(name for name in members.names if name != leader)
            async with trio.open_nursery() as nursery:
                nursery.start_soon(pulse.run, client)
                members.signal(away, signal.SIGKILL)
                members.wait(away)
                for number in range(MB):
                    await insist(client, b"large/%04d" % number)
                members.start(away)
                told["caught up after being away, s"] = round(await catch_up(client, away), 1)

                place = f"tcp://m4@{members.endpoints['m4']}"
                added = await client.member_add(place)
                members.start("m4", existing=True)
                with trio.fail_after(PATIENCE_SECONDS):
                    while True:
                        try:
                            await client.member_promote(added.member.id)
                            break
                        except LearnerNotReady, ClusterUnavailable, EtcdError:
                            await trio.sleep(0.2)
                began = time.monotonic()
                assert len((await client.range(Range(*ALL))).kvs) == MB
                told["range, s"] = round(time.monotonic() - began, 1)
                began = time.monotonic()
                deleted = await client.delete(*ALL, prev_kv=True)
                assert len(deleted.prev_kvs) == MB
                told["delete with what was there, s"] = round(time.monotonic() - began, 1)
                revision = deleted.header.revision
                async with client.watch(Watch(*ALL, revision, prev_kv=True)) as watch:
                    assert len((await anext(watch)).events) == MB
                nursery.cancel_scope.cancel()

    with Processes() as members:
        trio.run(play, members)
        for name in (*members.names, "m4"):
            told[f"{name}: most memory, MB"] = members.most_memory_mb(name)
            assert members.is_running(name), members.log(name)
            assert members.most_memory_mb(name) < 200 + 12 * MB

    print(f"\n{MB} MB: {told}; {pulse}")  # noqa: T201 - for `pytest -s`
    assert pulse.acknowledged > 10
