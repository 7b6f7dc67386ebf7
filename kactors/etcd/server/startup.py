"""The startup of a member: opens its storage, or creates it for a new or a joining member.

A member with an empty disk is either new or has lost its data, which only the other members know. A
member that was configured to bootstrap a cluster asks them first. If any of them has seen it
running before, it joins instead, without a vote (`kactors.raft.recovery`), under the ID that the
members know for its address: its old one, or a new one if it was removed and added again meanwhile.
Otherwise it waits until all members have answered. A majority is not enough: those members may have
lost their disks, too, and then only the absent ones know. So a new cluster begins once all of its
members have been up. To begin without one, leave it out of the configuration and add it later.

Some of the other members may have lost their disks, too, and so remember no member. Then only the
answers of members with their data count: a member that none of them has seen bootstraps, with its
vote, because without it there might be no majority, and all would wait for ever. If no member has
its data, the member joins.

This cannot detect every case: not a member that loses its disk before any other member has applied
its start, nor the loss of all disks at once. Operators who empty a disk on purpose should set
``joining``.
"""

from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Final

from kactors.actors.actor import Actor
from kactors.actors.errors import RequestError
from kactors.etcd.driver.driver import MemberStorage
from kactors.etcd.errors import EtcdError
from kactors.etcd.member_url import MemberUrl
from kactors.etcd.messages.cluster import Member, MemberList, MemberListResponse
from kactors.etcd.server.config import MemberConfig
from kactors.etcd.server.membership import HasStarted, Membership, MemoryLost, Publish
from kactors.etcd.server.snapshot import dump
from kactors.etcd.server.store import Store
from kactors.raft.storage import BOOTSTRAP_INDEX, BOOTSTRAP_TERM
from kactors.replication.errors import REPLACE_MEMBER, MemberFailed
from kactors.replication.storage import STARTS_MAX, founding_state, joining_state
from kactors.runtime import open_nursery, sleep
from kactors.runtime.disk import Disk
from kactors.storage.errors import WalCorruptError
from kactors.transport.envelope import Address
from kactors.wire import evolve

_ASK_SECONDS: Final = 1.0
_PAUSE_SECONDS: Final = 0.2


#: Rounds without an answer after which the log names the awaited members.
_ROUNDS_TOLD: Final = 10


async def open_storage(
    actor: Actor, config: MemberConfig, log: Callable[[str], None], empty: Callable[[bool], None]
) -> MemberStorage:
    """Open the member's disk, and initialize it first if it is empty.

    Args:
        log: called with messages for the administrator.
        empty: called if the disk is empty, with whether the cluster is known to exist already. It
            is called again if other members have seen this one before.

    Raises:
        MemberFailed, OSError: the disk cannot be used.
    """
    disk = actor.host.disk
    if not await MemberStorage.exists(disk):
        # Reported only after the look at the disk. A member that said "I have seen nobody" before
        # that let one with a lost disk begin the cluster anew, with a vote.
        empty(config.joining)
        if config.joining:
            await _join(actor, config, log)
        elif await _was_seen(actor, config, log):
            log("this member's disk is empty, but others have seen it: it has no vote for now")
            empty(True)
            # A member that was replaced meanwhile has a new ID, known to the current members only.
            await _join(actor, config, log, linearizable=True)
        else:
            await begin_cluster(disk, config)
    try:
        storage = await MemberStorage.open(
            disk,
            segment_bytes=config.segment_bytes,
            preallocate=config.preallocate,
            ahead_bytes=config.ahead_bytes,
        )
    except WalCorruptError as problem:
        raise MemberFailed(f"{problem}: {REPLACE_MEMBER}") from problem
    _check_owner(storage, config)
    return storage


def _check_owner(storage: MemberStorage, config: MemberConfig) -> None:
    """Check that a disk belongs to the configured member.

    Otherwise this member would vote and acknowledge in the name of another. A member with a changed
    URL is still the same member, and is accepted.

    Raises:
        MemberFailed: the disk belongs to another member.
    """
    membership = storage.store.membership
    owner = membership.get(storage.head.member_id)
    if owner is None or config.url in owner.peer_urls:
        return
    others = {url: name for name, url in config.initial if name != config.name}
    taken = any(config.url in member.peer_urls for member in membership.members)
    if taken or any(url in others for url in owner.peer_urls):
        raise MemberFailed(
            f"this disk is that of member {owner.id:x} at {' '.join(owner.peer_urls)}, and member "
            f"{config.name!r} is at {config.url}: each member needs a disk of its own; if that of "
            f"{config.name!r} is lost, {REPLACE_MEMBER}"
        )


async def _join(
    actor: Actor, config: MemberConfig, log: Callable[[str], None], *, linearizable: bool = False
) -> None:
    """Ask the other members for the ID of this member, and initialize the disk with it."""
    others = _peer_addresses(config)
    logged = False
    while True:
        for address in others:
            response = await _request_member_list(actor, address, linearizable=linearizable)
            if response is None:
                continue
            for member in response.members:
                if config.url in member.peer_urls:
                    await begin_joining(
                        actor.host.disk,
                        config,
                        response.header.cluster_id,
                        member.id,
                        starts=max(1, actor.random("starts").below(STARTS_MAX)),
                    )
                    return
                if await _corrected(actor, others, config.url, member):
                    logged = True
                    break  # the next list has it
            if not logged:
                logged = True
                log(f"{address.host} knows no member at {config.url}: add it, I wait")
        await sleep(_PAUSE_SECONDS)


async def _corrected(actor: Actor, others: Sequence[Address], url: str, member: Member) -> bool:
    """Add the host's name to the URL of a member that was added with only its address.

    Returns:
        Whether the member is the one at ``url``.
    """
    endpoint = MemberUrl.parse(url).endpoint
    if endpoint is None or f"tcp://{endpoint}@{endpoint}" not in member.peer_urls:
        return False
    corrected = Publish(evolve(member, peer_urls=(url,)))
    for address in others:
        with suppress(RequestError, EtcdError):  # another one leads
            await actor.request(address, corrected, timeout=_ASK_SECONDS)
            break
    return True


async def _request_member_list(
    actor: Actor, address: Address, *, linearizable: bool
) -> MemberListResponse | None:
    try:
        return await actor.request(address, MemberList(linearizable), timeout=_ASK_SECONDS)
    except RequestError, EtcdError:
        return None


async def _was_seen(actor: Actor, config: MemberConfig, log: Callable[[str], None]) -> bool:
    """Ask the other members whether this one has run before.

    Repeats the question until one member has seen it, or all have answered that they have not.
    """
    others = _peer_addresses(config)
    me = own_id(config, config.members())
    answers: dict[Address, bool | None] = {}
    rounds = 0
    while len(answers) < len(others) and not any(answers.values()):
        silent = [other for other in others if other not in answers]
        if rounds == _ROUNDS_TOLD:
            names = " and ".join([peer.host for peer in silent])
            log(f"{names} must say whether this cluster is new: I wait")
        rounds += 1
        await _ask_all(actor, silent, me, answers)
    if any(answers.values()) or None not in answers.values():
        return any(answers.values())
    for address, answer in answers.items():
        # A member whose own disk is empty for an unknown reason has seen no member: ignore it.
        if (
            answer is False
            and await _request_member_list(actor, address, linearizable=False) is not None
        ):
            return False
    return True


async def _ask_all(
    actor: Actor, others: Sequence[Address], me: int, answers: dict[Address, bool | None]
) -> None:
    """Ask all other members whether this one has run before."""

    async def ask(address: Address) -> None:
        """Ask one member, and store its answer."""
        try:
            answer = await actor.request(address, HasStarted(me), timeout=_ASK_SECONDS / 2)
        except MemoryLost:
            answers[address] = None
        except RequestError, EtcdError:
            await sleep(_PAUSE_SECONDS)
        else:
            answers[address] = answer.started

    async with open_nursery() as nursery:
        for address in others:
            nursery.start_soon(ask, address)


def _peer_addresses(config: MemberConfig) -> tuple[Address, ...]:
    return tuple(
        [MemberUrl.parse(url).address for name, url in config.initial if name != config.name]
    )


async def begin_cluster(disk: Disk, config: MemberConfig, store: Store | None = None) -> None:
    """Initialize an empty disk for an initial member of a new cluster.

    Every initial member must be initialized in the same way, and only once. A member that has
    lost its disk must join instead.

    Args:
        disk: the empty disk.
        store: the initial state from a backup, including leases and alarms but not the members;
            None for an empty store.

    Raises:
        OSError: the disk has failed.
    """
    members = config.members()
    store = Store() if store is None else store
    store.applied_index, store.applied_term = BOOTSTRAP_INDEX, BOOTSTRAP_TERM
    store.membership = Membership(members)
    head, first = founding_state(
        config.cluster_id(),
        own_id(config, members),
        [member.id for member in members],
        b"".join(dump(store)),
    )
    await MemberStorage.create(
        disk, head, first, segment_bytes=config.segment_bytes, preallocate=config.preallocate
    )


async def begin_joining(
    disk: Disk, config: MemberConfig, cluster_id: int, member_id: int, *, starts: int
) -> None:
    """Initialize an empty disk for a member that was added to an existing cluster.

    Args:
        disk: the empty disk.
        member_id: the ID that the cluster has assigned to the member.
        starts: see `joining_state`.

    Raises:
        OSError: the disk has failed.
    """
    head = joining_state(cluster_id, member_id, starts)
    await MemberStorage.create(
        disk, head, None, segment_bytes=config.segment_bytes, preallocate=config.preallocate
    )


def own_id(config: MemberConfig, members: Sequence[Member]) -> int:
    """Return the ID of the configured member among ``members``."""
    return next(member.id for member in members if config.url in member.peer_urls)
