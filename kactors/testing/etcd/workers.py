"""The clients of a run, with a coroutine for each kind of work."""

from collections.abc import Awaitable, Callable, Iterable, Iterator
from contextlib import suppress
from typing import Any, Final

import attrs

from kactors.actors import System
from kactors.actors.errors import RequestError
from kactors.actors.requester import HostRequester
from kactors.etcd.client import EtcdClient
from kactors.etcd.client.client import create_revision, value, version
from kactors.etcd.client_errors import ClusterUnavailable, OutcomeUnknown
from kactors.etcd.errors import Compacted, EtcdError, FutureRevision
from kactors.etcd.messages.kv import DeleteRange, Operation, Put, Range, Txn
from kactors.etcd.messages.watch import Watch
from kactors.runtime import sleep
from kactors.testing.etcd.answers import Answers
from kactors.testing.etcd.cluster import Cluster
from kactors.testing.etcd.model import Model
from kactors.testing.etcd.schedule import Work, Worker
from kactors.testing.etcd.violation import Promise, Violation, shown
from kactors.testing.etcd.watching import Watching
from kactors.testing.raft.schedules.dice import Dice

_TIMEOUT = 3.0
_ATTEMPT_TIMEOUT = 0.7


@attrs.define(eq=False)
class KeptAlive:
    """One lease of one client.

    Attributes:
        promised_ns: the true time before which it must not expire.
        answers: the number of renewals.
    """

    lease: int
    ttl: int
    promised_ns: int
    answers: int = 0


def lease_violations(model: Model, leases: Iterable[KeptAlive]) -> Iterator[Violation]:
    """Yield leases that expired too early."""
    for lease in leases:
        ended_ns = model.ended.get(lease.lease)
        if ended_ns is not None and ended_ns < lease.promised_ns:
            early = (lease.promised_ns - ended_ns) / 1e9
            yield Violation(
                Promise.LEASE_EARLY,
                f"Lease {lease.lease} of {lease.ttl} s, kept alive {lease.answers} times, ended "
                f"{early:.3f} s early.",
            )


@attrs.define(eq=False)
class ClientRecords:
    """The records that all clients share.

    Attributes:
        resting: clients begin nothing new, and slow readers hurry.
        busy: the number of active clients.
        watches: every watch, also those that have ended.
        leases: every lease that was granted.
    """

    cluster: Cluster
    answers: Answers
    resting: bool = False
    busy: int = 0
    watches: list[Watching] = attrs.field(factory=list)
    leases: list[KeptAlive] = attrs.field(factory=list)


class ClientState:
    """The state of one running client.

    Attributes:
        name: the name in histories.
        client: its way to the members.
        dice: the source of its random choices.
        seen: the latest revision that it has received.
        step: the number of its operations so far.
    """

    def __init__(
        self, records: ClientRecords, number: int, worker: Worker, system: System, seed: int
    ) -> None:
        cluster = records.cluster
        self.records = records
        self.worker = worker
        self.name = f"{worker.work.value}-{number}"
        self.client = EtcdClient(
            HostRequester(system),
            cluster.addresses(worker.home),
            timeout=_TIMEOUT,
            attempt_timeout=_ATTEMPT_TIMEOUT,
        )
        self.dice = Dice(seed, number, worker.pick)
        self.number = number
        self.seen = 1
        self.step = 0
        self.now_ns: Callable[[], int] = lambda: cluster.world.simulation.kernel.now_ns

    def key(self, prefix: bytes = b"k") -> bytes:
        """Return a random key."""
        return prefix + b"%d" % self.dice.below(self.records.cluster.knobs.keys)

    def value(self) -> bytes:
        """Return a new unique value."""
        return b"%d-%d-%d" % (self.number, self.step, self.dice.below(1000))


#: All keys that clients write: ``k...`` singly, ``t...`` in transactions, ``u...`` with leases.
RANGE_START: Final = b"k"
RANGE_END: Final = b"v"
#: Errors that a cluster in trouble may answer with.
TROUBLE: Final = (EtcdError, OutcomeUnknown, ClusterUnavailable, RequestError)
_NS: Final = 1_000_000_000


async def work(
    system: System, records: ClientRecords, number: int, worker: Worker, seed: int
) -> None:
    """Repeat a worker's work until the clients are stopped; watches continue."""
    state = ClientState(records, number, worker, system, seed)
    if worker.work in {Work.WATCH, Work.SLOW_WATCH}:
        await _watch(state)
        return
    records.busy += 1
    step = _STEPS[worker.work]
    while not records.resting:
        state.step += 1
        with suppress(*TROUBLE):  # the answers have it
            await step(state)
        await sleep(worker.pace_ms / 1000)
    records.busy -= 1


async def _send_and_record(state: ClientState, request: Any) -> Any:
    session = state.client.session
    send = session.read if isinstance(request, Range) else session.write
    try:
        answer = await state.records.answers.note(state.name, request, send(request))
    except (Compacted, FutureRevision) as refusal:
        # Clients read only at revisions that they have seen, so none of them is in the future.
        truth = state.records.cluster.truth
        if isinstance(request, Range) and (
            isinstance(refusal, FutureRevision) or request.revision >= truth.model.compacted
        ):
            text = f"Client {state.name} got {refusal!r} for {shown(request)}, which exists."
            truth.note(Promise.ANSWER, text, "refused")
        raise
    state.seen = max(state.seen, answer.header.revision)
    return answer


async def _random_write(state: ClientState) -> None:
    key, dice = state.key(), state.dice
    match dice.below(8):
        case 0 | 1 | 2 | 3:
            await _send_and_record(state, Put(key, state.value(), prev_kv=dice.below(2) == 1))
        case 4 | 5:
            await _send_and_record(state, DeleteRange(key, prev_kv=dice.below(2) == 1))
        case _:
            await _send_and_record(state, Range(key))


async def _random_read(state: ClientState) -> None:
    dice = state.dice
    match dice.below(4):
        case 0:
            await _send_and_record(state, Range(state.key()))
        case 1:
            await _send_and_record(state, Range(state.key(), serializable=True))
        case 2:
            await _send_and_record(state, Range(RANGE_START, RANGE_END, limit=dice.below(3)))
        case _:
            past = max(1, state.seen - dice.below(10))
            await _send_and_record(state, Range(RANGE_START, RANGE_END, revision=past))


async def _random_txn(state: ClientState) -> None:
    dice = state.dice
    first, second = state.key(b"t"), state.key(b"t") + b"x"
    past = Range(RANGE_START, RANGE_END, revision=max(1, state.seen - dice.below(30)))
    conditions = (
        version(first).equals(0),
        create_revision(first).greater(1),
        value(first).differs(b"nothing"),
        version(second).less(3),
    )
    compare = conditions[: dice.below(3)] if dice.below(2) else conditions[1 + dice.below(3) :][:1]
    put = Put(first, state.value(), prev_kv=True)
    both: tuple[Operation, ...] = (put, Put(second, state.value()), Range(first))
    success: tuple[Operation, ...] = (
        both,
        (put, past),
        (DeleteRange(first, prev_kv=True), Put(second, state.value())),
        (past, *both),
    )[dice.below(4)]
    failure: tuple[Operation, ...] = (Put(first, state.value()), Range(b"t", b"u"))
    await _send_and_record(state, Txn(compare, success, failure))


async def _random_lease(state: ClientState) -> None:
    dice, client = state.dice, state.client
    call_ns = state.now_ns()
    granted = await client.grant(2 + dice.below(4))
    lease = KeptAlive(granted.id, granted.ttl, call_ns + granted.ttl * _NS)
    state.records.leases.append(lease)
    await _send_and_record(state, Put(state.key(b"u"), state.value(), lease=lease.lease))
    for _ in range(dice.below(6)):
        await sleep(granted.ttl * (1 + dice.below(2)) / 3)
        if state.records.resting:
            return
        call_ns = state.now_ns()
        answer = await client.keep_alive_once(lease.lease)
        lease.promised_ns = max(lease.promised_ns, call_ns + answer.ttl * _NS)
        lease.answers += 1
    if dice.below(8) == 0:
        await client.revoke(lease.lease)


async def _random_compaction(state: ClientState) -> None:
    dice = state.dice
    match dice.below(3):
        case 0:
            await _send_and_record(state, Range(RANGE_START, RANGE_END))
            await state.client.compact(max(1, state.seen - dice.below(20)))
        case 1:
            await _send_and_record(state, Put(state.key(), state.value()))
            await state.client.compact(state.seen, physical=dice.below(2) == 1)
        case _:
            key = state.key()
            await _send_and_record(state, Put(key, state.value()))
            gone = await _send_and_record(state, DeleteRange(key))
            edge = gone.header.revision
            await state.client.compact(edge, physical=True)
            request = Watch(RANGE_START, RANGE_END, start_revision=edge)
            watch = Watching(state.client.session, f"{state.name}-{state.step}", request)
            await _consume_responses(state, watch, most=1)
            await _send_and_record(state, Range(RANGE_START, RANGE_END, revision=edge))


async def _random_leader_move(state: ClientState) -> None:
    members = await state.client.members()
    await state.client.move_leader(members[state.dice.below(len(members))].id)


_STEPS: Final[dict[Work, Callable[[ClientState], Awaitable[None]]]] = {
    Work.WRITE: _random_write,
    Work.READ: _random_read,
    Work.TXN: _random_txn,
    Work.LEASE: _random_lease,
    Work.COMPACT: _random_compaction,
    Work.MOVE: _random_leader_move,
}


# Watches ------------------------------------------------------------------------------------


async def _watch(state: ClientState) -> None:
    """Watch until cancelled, and restart after compactions."""
    pick = state.worker.pick
    start = (0, 1, 0, 12)[pick % 4]
    while True:
        request = Watch(
            *((RANGE_START, RANGE_END) if pick // 4 % 2 else (b"k0", b"")),
            start_revision=start,
            progress_notify=pick // 8 % 2 == 1,
            prev_kv=pick // 16 % 2 == 1,
            no_put=pick // 32 % 4 == 1,
            no_delete=pick // 32 % 4 == 2,
            fragment=pick // 128 % 2 == 1,
        )
        watch = Watching(state.client.session, state.name, request)
        try:
            await _consume_responses(state, watch)
        except Compacted as gone:
            start = gone.compact_revision
        except EtcdError:
            await sleep(state.worker.pace_ms / 1000)
            start = watch.next_revision


async def _consume_responses(state: ClientState, watch: Watching, most: int = 1 << 60) -> None:
    """Record a number of responses at the worker's speed, and check why the watch ends."""
    slow = state.worker.work is Work.SLOW_WATCH
    state.records.watches.append(watch)
    try:
        async with watch:
            async for response in watch:
                watch.note(response)
                most -= 1
                if not most:
                    return
                if slow and not state.records.resting:
                    await sleep(state.worker.pace_ms / 1000)
    except Compacted as gone:
        truth = state.records.cluster.truth
        if not watch.next_revision < gone.compact_revision <= truth.model.compacted:
            text = (
                f"The {watch.record} was told at revision {watch.next_revision} that the compact "
                f"revision is {gone.compact_revision}; the log gives {truth.model.compacted}."
            )
            truth.note(Promise.WATCH, text, "COMPACTED")
        raise
    finally:
        watch.left = True
