"""Rounds of trouble for live members under load; every answer of every client is checked.

    python -m tests.etcd.live_rounds --rounds 30

Three members, each a process with TLS and a disk. In each round one of them is killed, stopped for
a while, finds its disk full, or is killed and loses its disk and is replaced. Meanwhile the actors'
client, ``etcdctl`` and ``aetcd`` put and get the same keys. In the end every key is read once more,
and the whole history has to be linearizable: so no acknowledged write is lost, and no read was
stale. A kind of client is one function of `LOADS`.
"""

import asyncio
import contextlib
import shutil
import signal
import subprocess
from collections import Counter
from collections.abc import Awaitable, Callable
from functools import partial
from pathlib import Path

import aetcd
import attrs
import click
import trio  # noqa: TID251 - processes are live

from kactors.checking import Get, Operation, Put, Verdict, check
from kactors.checking.history import write_history
from kactors.etcd.client import EtcdClient
from kactors.etcd.client.recording import History
from kactors.etcd.client_errors import ClusterUnavailable, OutcomeUnknown
from kactors.etcd.errors import EtcdError, LearnerNotReady
from kactors.runtime.clock import NANOSECONDS
from tests.etcd.processes import Processes

KEYS = 30
STOPPED_SECONDS = 3.0
CALM_SECONDS = 3.0
#: For what takes as long as the machine lets it.
PATIENCE_SECONDS = 300.0
Action = Put | Get
#: Errors after which it is unknown if a write has happened, or a read has no answer.
TROUBLE = (EtcdError, OutcomeUnknown, ClusterUnavailable)


@attrs.define
class Campaign:
    """One run.

    Attributes:
        members: the processes.
        client: the actors' way to them; they are one host.
        history: what all clients did.
        over: whether the loads shall end.
        now_ns: the clock of the history, for any thread.
    """

    members: Processes
    client: EtcdClient
    history: History = attrs.field(factory=History)
    over: bool = False
    now_ns: Callable[[], int] = lambda: 0
    _count: int = 0

    def next_action(self, client: str) -> Action:
        """Return what a client does next: a get, or a put of a value that no other put has."""
        self._count = count = self._count + 1
        key = b"key-%d" % (count * 7 % KEYS)
        return Get(key) if count % 3 == 0 else Put(key, b"%s-%d" % (client.encode(), count))

    def note(
        self, client: str, action: Action, call_ns: int, *, known: bool, found: object
    ) -> None:
        """Write down an operation; one whose outcome is not known may have happened, or may yet."""
        end = self.now_ns() if known else None
        self.history.operations.append(
            Operation(client=client, action=action, call_ns=call_ns, return_ns=end, result=found)
        )


# Clients -------------------------------------------------------------------------------------


async def load_by_actors(campaign: Campaign, number: int) -> None:
    """Put and get with the client of the project's own components."""
    name = f"actors-{number}"
    client = EtcdClient.sharing(campaign.client, history=campaign.history, name=name)
    while not campaign.over:
        action = campaign.next_action(name)
        with contextlib.suppress(*TROUBLE):
            if isinstance(action, Put):
                await client.put(action.key, action.value)
            else:
                await client.get(action.key)
        await trio.sleep(0.02)


async def load_by_etcdctl(campaign: Campaign, number: int) -> None:
    """Put and get with ``etcdctl``, a process for each."""
    endpoints = ",".join([campaign.members.fronts[name] for name in campaign.members.names])
    command = ["etcdctl", "--endpoints", endpoints, "--command-timeout", "5s"]
    while not campaign.over:
        action = campaign.next_action(f"etcdctl-{number}")
        key = action.key.decode()
        what = ["put", key, action.value.decode()] if isinstance(action, Put) else ["get", key]
        call_ns = campaign.now_ns()
        done = await trio.run_process(
            [*command, *what], capture_stdout=True, stderr=subprocess.DEVNULL, check=False
        )
        lines = done.stdout.splitlines()
        found = lines[1] if isinstance(action, Get) and len(lines) > 1 else None
        campaign.note(f"etcdctl-{number}", action, call_ns, known=done.returncode == 0, found=found)
        await trio.sleep(0.1)


async def load_by_aetcd(campaign: Campaign, number: int) -> None:
    """Put and get with ``aetcd``, on asyncio in a thread; each client stays with one member."""
    await trio.to_thread.run_sync(partial(asyncio.run, _use_aetcd(campaign, number)))


async def _use_aetcd(campaign: Campaign, number: int) -> None:
    members = campaign.members
    host, port = members.fronts[members.names[number % len(members.names)]].split(":")
    while not campaign.over:
        with contextlib.suppress(Exception):  # a library of others: whatever it raises
            async with aetcd.Client(host=host, port=int(port), timeout=5) as client:
                while not campaign.over:
                    await _once_with_aetcd(campaign, number, client)
                    await asyncio.sleep(0.05)
        await asyncio.sleep(0.5)


async def _once_with_aetcd(campaign: Campaign, number: int, client: aetcd.Client) -> None:
    action = campaign.next_action(f"aetcd-{number}")
    call_ns = campaign.now_ns()
    known, found = False, None
    try:
        if isinstance(action, Put):
            await client.put(action.key, action.value)
        else:
            answer = await client.get(action.key)
            found = None if answer is None else answer.value
        known = True
    finally:
        campaign.note(f"aetcd-{number}", action, call_ns, known=known, found=found)


Load = Callable[[Campaign, int], Awaitable[None]]

#: How many clients of each kind there are.
LOADS: dict[Load, int] = {load_by_actors: 4, load_by_etcdctl: 1, load_by_aetcd: 2}


# Trouble -------------------------------------------------------------------------------------


async def kill(members: Processes, _client: EtcdClient, victim: str) -> None:
    """End a process without a word, and start it again."""
    members.signal(victim, signal.SIGKILL)
    members.wait(victim)
    members.start(victim)


async def stop(members: Processes, _client: EtcdClient, victim: str) -> None:
    """Let a process stand still for longer than an election timeout."""
    members.signal(victim, signal.SIGSTOP)
    await trio.sleep(STOPPED_SECONDS)
    members.signal(victim, signal.SIGCONT)


async def fill_disk(members: Processes, _client: EtcdClient, victim: str) -> None:
    """Let a member's log find no room, which ends it, and start it again when there is some."""
    members.fill_disk(victim)
    await trio.to_thread.run_sync(partial(members.wait, victim, PATIENCE_SECONDS))
    members.start(victim)


async def replace(members: Processes, client: EtcdClient, victim: str) -> None:
    """Kill a member, empty its disk, and put a new one in its place."""
    members.signal(victim, signal.SIGKILL)
    members.wait(victim)
    shutil.rmtree(members.directory / victim)
    member = next(member for member in await _insist(client.members) if member.name == victim)
    await _insist(partial(client.member_remove, member.id))
    place = f"tcp://{victim}@{members.endpoints[victim]}"
    added = await _insist(partial(client.member_add, place))
    members.start(victim, existing=True)
    await _insist(partial(client.member_promote, added.member.id))


async def _insist(work: Callable[[], Awaitable[object]]) -> object:
    """Do something until it succeeds."""
    with trio.fail_after(PATIENCE_SECONDS):
        while True:
            try:
                return await work()
            except LearnerNotReady, ClusterUnavailable, EtcdError:
                await trio.sleep(0.3)


TROUBLES = (kill, stop, fill_disk, replace)


async def _play(members: Processes, rounds: int, history: History, counts: Counter[str]) -> None:
    async with members.client(timeout=10.0) as client:
        campaign = Campaign(members, client, history, now_ns=_clock())
        await members.leader(client, seconds=PATIENCE_SECONDS)
        async with trio.open_nursery() as nursery:
            for load, count in LOADS.items():
                for number in range(count):
                    nursery.start_soon(load, campaign, number)
            for number in range(rounds):
                await _round(campaign, number, counts)
            campaign.over = True
        reader = EtcdClient.sharing(client, history=history, name="reader")
        for number in range(KEYS):
            await _insist(partial(reader.get, b"key-%d" % number))


async def _round(campaign: Campaign, number: int, counts: Counter[str]) -> None:
    """Bring trouble to the leader in some rounds, and to another member in others."""
    members, client = campaign.members, campaign.client
    leader = await members.leader(client, seconds=PATIENCE_SECONDS)
    followers = [name for name in members.names if name != leader]
    victim = followers[number % 2] if number // len(TROUBLES) % 2 else leader
    trouble = TROUBLES[number % len(TROUBLES)]
    began = trio.current_time()
    await trouble(members, client, victim)
    await trio.sleep(CALM_SECONDS)
    await members.leader(client, seconds=PATIENCE_SECONDS)
    counts[trouble.__name__] += 1
    who = f"{victim}, the leader" if victim == leader else victim
    took, done = trio.current_time() - began, len(campaign.history.operations)
    click.echo(f"{number + 1:3} {trouble.__name__:9} {who:14} {took:6.1f} s, {done} operations")


def _clock() -> Callable[[], int]:
    clock = trio.lowlevel.current_clock()  # the one that `History` reads, for threads, too
    return lambda: round(clock.current_time() * NANOSECONDS)


def play(rounds: int, history_file: Path | None = None) -> Verdict:
    """Play so many rounds; say what the history is."""
    counts: Counter[str] = Counter()
    history = History()
    with Processes(fronts=True) as members:
        trio.run(_play, members, rounds, history, counts)
    operations = history.operations
    if history_file is not None:
        with history_file.open("w") as out:
            write_history(operations, out)
    outcome = check(operations)
    by_kind = Counter(
        operation.client.partition("-")[0] for operation in operations if operation.return_ns
    )
    unknown = sum(operation.unknown for operation in operations)
    click.echo(f"{dict(counts)}; answered: {dict(by_kind)}; unknown: {unknown}")
    click.echo(f"{outcome.verdict}: {len(operations)} operations")
    if outcome.failure is not None:
        click.echo(str(outcome.failure))
    return outcome.verdict


@click.command()
@click.option("--rounds", type=click.IntRange(min=1), default=30, show_default=True)
@click.option("--history", type=click.Path(path_type=Path), help="Write what clients did here.")
def main(rounds: int, history: Path | None) -> None:
    """Play rounds of trouble on three live members; exit with 0 if the history is linearizable."""
    raise SystemExit(play(rounds, history) is not Verdict.LINEARIZABLE)


if __name__ == "__main__":
    main()
