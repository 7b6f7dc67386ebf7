"""The startup of a replica: opens its storage, after founding or joining a group if it is empty.

A replica with an empty disk is either a first member of a new group, or it has lost its data. In
the second case it must not vote, because it may have voted before (`kactors.raft.recovery`). The
replicas tell the cases apart without a flag that somebody could set wrongly.

Each empty disk gets a random number. A replica *founds* the group when all first members have
answered twice with the same empty disks. They were then all empty at one moment, which a single
round does not show: between two of its answers, the others may found a group and lose a disk. So no
log in the group is older than this disk, and no earlier disk of this host can have voted in it. The
word of one member that has founded the group with this very disk is enough, too. If any member has
a log that began without this disk, the replica *joins* instead: it asks the group for its ID, and
the leader lets it vote once it has caught up.

The group's ID is derived from the numbers of the founders' disks. So a group that is founded anew
under the same host names never takes the messages of an earlier one for its own.
"""

from collections.abc import Mapping
from contextlib import suppress
from hashlib import blake2b
from typing import Final
from urllib.parse import quote

from kactors.actors.actor import Actor
from kactors.actors.errors import RequestError
from kactors.raft.storage import BOOTSTRAP_INDEX
from kactors.replication.addresses import AddressBook, addresses_of
from kactors.replication.errors import MemberFailed, Redirect
from kactors.replication.messages import ListMembers
from kactors.replication.peer_messages import STARTED, AskFounding, Founding
from kactors.replication.state import ReplicatedState, StateStorage
from kactors.replication.storage import STARTS_MAX, founding_state, joining_state
from kactors.runtime import current_time, open_nursery, sleep
from kactors.storage.errors import WalCorruptError, join
from kactors.storage.wal import SEGMENT_BYTES
from kactors.transport.envelope import Address
from kactors.wire import WireError, decode, encode, evolve

_ASK_SECONDS: Final = 1.0
_PAUSE_SECONDS: Final = 0.1
#: A replica that has waited this long logs what it waits for.
_PATIENCE_SECONDS: Final = 5.0
_FOUNDING_FILE: Final = "founding"
_DIFFERS_FILE: Final = "differs"


class Startup:
    """Opens the storage of one replica.

    Args:
        actor: the replica.
        hosts: the members with which it is configured, sorted.
        state: the initial state, which becomes the first snapshot of a new group.

    Attributes:
        founding: what the replica tells others about its disk; None until that is durable.
        status: what the replica is doing, in words.
    """

    def __init__(self, actor: Actor, hosts: tuple[str, ...], state: ReplicatedState) -> None:
        self._actor = actor
        self._hosts = hosts
        self._state = state
        self._disk = actor.host.disk
        self._directory = f"replica-{quote(actor.name, safe='')}"
        self._others = [host for host in hosts if host != actor.host.name]
        self._began = current_time()
        self._logged = ""
        self.founding: Founding | None = None
        self.status = "it is opening its disk"

    async def open_storage(self) -> StateStorage:
        """Open the replica's storage, and initialize it first if it is empty.

        Raises:
            MemberFailed, OSError: the disk cannot be used.
        """
        path = join(self._directory, _DIFFERS_FILE)
        if await self._disk.exists(path):
            async with await self._disk.open(path) as file:
                raise self._differs((await file.read(0, file.size)).decode(errors="replace"))
        founding = await self._load_founding()
        await self._save(founding)
        if founding.is_starting:
            if not founding.founders and self._actor.host.name in self._hosts:
                founding = await self._find_founders(founding)
                await self._save(founding)
            if founding.founders:
                await self._found(founding)
            else:
                await self._join()
            await self._save(evolve(founding, disk=STARTED))
        try:
            return await StateStorage.open(
                self._disk,
                segment_bytes=SEGMENT_BYTES,
                preallocate=False,
                directory=self._directory,
            )
        except WalCorruptError as problem:
            raise self._damaged(problem) from problem

    async def forbid_restart(self, reason: str) -> MemberFailed:
        """Keep a replica whose state differs from starting again; return the error to stop with."""
        try:
            await self._replace_file(_DIFFERS_FILE, reason.encode())
        except OSError as problem:  # after a restart, the next comparison stops it again
            self._actor.logger.warning("the disk cannot record that the state differs: %s", problem)
        return self._differs(reason)

    def _differs(self, reason: str) -> MemberFailed:
        return MemberFailed(
            f"this replica does not serve, because {reason}. If an upgrade has changed the shape "
            "of the snapshot, give the state machine's class a new value of the attribute "
            "state_version. If a majority still serves, delete the directory "
            f"{self._directory} on this host's disk, and the replica gets their state. If not, "
            "keep all directories and see 'When replicas differ' in the guide."
        )

    async def _load_founding(self) -> Founding:
        """Return the stored `Founding`, or a new one for an empty disk; replace a lost log."""
        path = join(self._directory, _FOUNDING_FILE)
        founding = Founding(self._hosts, disk=STARTED)
        has_past = await self._disk.exists(path)
        if has_past:
            async with await self._disk.open(path) as file:
                try:
                    founding = decode(await file.read(0, file.size), Founding)
                except WireError as problem:
                    raise self._damaged(problem) from problem
        if founding.founders and founding.is_starting:
            return founding  # the replica has crashed while it founded the group
        if founding.is_starting:
            return evolve(founding, hosts=self._hosts)
        if await StateStorage.exists(self._disk, self._directory):
            return founding
        if has_past:  # only the log is lost; founding a new group would delete the snapshots
            await self._join()
            return founding
        return Founding(self._hosts, disk=self._random_number(1 << 62))

    async def _save(self, founding: Founding) -> None:
        """Replace the file with the `Founding` atomically, and only then tell others about it."""
        await self._replace_file(_FOUNDING_FILE, encode(founding))
        self.founding = founding

    async def _replace_file(self, name: str, data: bytes) -> None:
        disk, path = self._disk, join(self._directory, name)
        temporary = f"{path}.new"
        await disk.make_directory(self._directory)
        await disk.sync_directory()
        if await disk.exists(temporary):
            await disk.delete(temporary)
        async with await disk.open(temporary, create=True) as file:
            await file.append(data)
            await file.sync()
        await disk.rename(temporary, path)
        await disk.sync_directory(self._directory)

    def _damaged(self, problem: Exception) -> MemberFailed:
        return MemberFailed(
            f"{problem}: delete the directory {self._directory} on this host's disk, and the "
            "replica gets the state from the others. But keep it unless a majority still serves."
        )

    def _random_number(self, bound: int) -> int:
        # The time is part of the key, because a live program may be started twice with one seed.
        return 1 + self._actor.random("disk", self._actor.host.clock.wall_ns()).below(bound - 1)

    def _note_waiting(self, status: str) -> None:
        self.status = status
        if status != self._logged and current_time() - self._began > _PATIENCE_SECONDS:
            self._logged = status
            self._actor.logger.warning("the replica has not started: %s", status)

    # Founding ---------------------------------------------------------------------------------

    async def _find_founders(self, own: Founding) -> Founding:
        """Return ``own`` with the disks that found the group; with none if it must join."""
        me = self._actor.host.name
        seen: tuple[int, ...] = ()
        while True:
            answers = {me: own, **await self._ask_others()}
            if any(_excludes(answer, me, own.disk) for answer in answers.values()):
                return own
            for host in sorted(answers):
                if answers[host].founders:
                    return evolve(answers[host], disk=own.disk)
            silent = [host for host in self._hosts if host not in answers]
            differing = [host for host in sorted(answers) if answers[host].hosts != self._hosts]
            if differing:
                self._note_waiting(
                    f"its members are {list(self._hosts)}, but those of {differing[0]} are "
                    f"{list(answers[differing[0]].hosts)}; give all first members the same list"
                )
            elif silent:
                self._note_waiting(
                    f"a new group starts when all members are up, and {', '.join(silent)} "
                    "did not answer"
                )
            else:
                disks = tuple(answers[host].disk for host in self._hosts)
                if disks == seen:
                    return evolve(own, founders=disks)
                seen = disks
                continue
            await sleep(_PAUSE_SECONDS)

    async def _ask_others(self) -> Mapping[str, Founding]:
        answers: dict[str, Founding] = {}

        async def ask(host: str) -> None:
            """Ask one member, and store its answer."""
            with suppress(RequestError, Redirect):  # then it is asked again
                answers[host] = await self._actor.request(
                    Address(host, self._actor.name), AskFounding(), timeout=_ASK_SECONDS
                )

        async with open_nursery() as nursery:
            for host in self._others:
                nursery.start_soon(ask, host)
        return answers

    async def _found(self, founding: Founding) -> None:
        state = self._state
        state.applied_index = BOOTSTRAP_INDEX
        state.hosts = dict(enumerate(founding.hosts, 1))
        group = int.from_bytes(blake2b(repr(founding.founders).encode(), digest_size=6).digest())
        me = founding.founders.index(founding.disk) + 1
        head, first = founding_state(group, me, list(state.hosts), b"".join(state.dump()))
        await StateStorage.create(
            self._disk,
            head,
            first,
            segment_bytes=SEGMENT_BYTES,
            preallocate=False,
            directory=self._directory,
        )

    # Joining ----------------------------------------------------------------------------------

    async def _join(self) -> None:
        group, member = await self._find_own_id()
        await StateStorage.create(
            self._disk,
            joining_state(group, member, self._random_number(STARTS_MAX)),
            None,
            segment_bytes=SEGMENT_BYTES,
            preallocate=False,
            directory=self._directory,
        )

    async def _find_own_id(self) -> tuple[int, int]:
        """Wait until the group has this host as a member; return the IDs of both."""
        me = self._actor.host.name
        hosts, book = dict.fromkeys(self._others), AddressBook()
        while True:
            status = "its disk has no log, and it needs a majority of the group to join"
            for host in list(hosts):
                try:
                    group = await self._actor.request(
                        Address(host, self._actor.name), ListMembers(), timeout=_ASK_SECONDS
                    )
                except RequestError, Redirect:
                    continue
                book.learn(self._actor.life.system, addresses_of(group))
                for member in group.members:
                    if member.host == me:
                        return group.id, member.id
                    hosts[member.host] = None
                status = f"the group has no member {me!r}; call add_member({me!r}) on a client"
                break
            self._note_waiting(status)
            await sleep(_PAUSE_SECONDS)


def _excludes(answer: Founding, host: str, disk: int) -> bool:
    """Return whether a replica belongs to a group that began without this disk of ``host``."""
    if answer.founders:
        return (host, disk) not in zip(answer.hosts, answer.founders, strict=True)
    return not answer.is_starting
