"""The interfaces through which kactors tests an implementation of Raft.

The *harness* (`kactors.testing.raft`) simulates a cluster of the implementation, injects faults,
and checks Raft's invariants after every step. To be tested, an implementation provides three
things, usually through a small subclass of `Adapter`:

* an `Implementation`, which creates disks and starts members;
* a `Storage`, the disk of one member, which is all that survives a crash;
* a `Member`, one running Raft node. Members are identified by integers.

The other protocols here are optional extensions of these. An implementation lists its optional
features as `Capability` values, and the harness uses no others. It may also list `Trait` values,
which are promises beyond Raft's safety that are then checked, too; see `DeclaringImplementation`.

Theory of operation
===================

The harness owns time, the network, the disks and the state machines. A member does no I/O and
nothing by itself: it only reacts to calls, as in etcd/raft. After each call the harness takes every
`Output` that the member has (etcd's ``Ready``), and does the following for each:

0. Send ``messages_now``.
1. Write ``records`` to the member's `Storage`, one after the other, and then call
   ``persisted(number)``. With ``sync``, this takes time, and a crash meanwhile keeps only the first
   few records. A crash may also lose earlier records that were not synced.
2. Send ``messages``.
3. Restore ``snapshot`` if there is one, apply ``committed``, answer ``reads``, call
   ``applied(index)``, and pass ``answers`` on to the clients.

A member may have several outputs under way; each step is done in the order of the outputs. With
``Trait.APPLIES_EARLY``, step 3 may come before step 1. After a crash the harness calls
`Implementation.start` with the same storage.

Messages and records may be any values, because the harness only passes them on. A message must not
be changed once it is sent.
"""

from abc import ABC, abstractmethod
from collections.abc import Callable, Sequence
from enum import StrEnum
from types import ModuleType
from typing import Any, NamedTuple, Protocol, TypeAlias

import attrs

from kactors.checking.raft_view import DurableState, LogView, MemberView, Promise
from kactors.testing.raft.adapters.descriptions import describe_message
from kactors.testing.raft.adapters.meanings import Meaning
from kactors.testing.raft.adapters.traits import Trait
from kactors.testing.raft.schedules.knobs import Knobs


class Rng(Protocol):
    """A random number generator, the only source of randomness in a test of Raft."""

    def below(self, bound: int) -> int:
        """Draw an integer in ``[0, bound)``."""


class Capability(StrEnum):
    """The capabilities of an implementation beyond elections and replication."""

    #: Linearizable reads, with `FullMember.read`.
    READS = "reads"
    #: Log compaction with `FullMember.compact`, and snapshots from leaders.
    SNAPSHOTS = "snapshots"
    #: Membership changes, with `FullMember.change`.
    MEMBERSHIP = "membership"
    #: Leadership transfer, with `FullMember.transfer`.
    TRANSFER = "transfer"
    #: A member that lost its disk may come back with an empty one, without its votes and entries.
    REJOIN = "rejoin"
    #: Pre-vote and check-quorum: a member without a quorum disturbs no other.
    UNDISTURBED = "undisturbed"


class Command(NamedTuple):
    """A committed entry to apply; empty ``data`` does not change the state machine."""

    index: int  # type: ignore[assignment]  # hides a method of tuple that is not needed
    term: int
    data: bytes


class Output(NamedTuple):
    """The output of a member; the module describes the order of its parts.

    Attributes:
        number: identifies the output in `Member.persisted`; it grows with each output.
        records: the records to write; each is written atomically by `Storage.write`.
        sync: whether the records must be durable before ``messages`` are sent, and before
            ``snapshot`` and ``committed`` are applied.
        messages_now: pairs of a receiver and a message that need not wait for the disk.
        messages: such pairs that are sent after the records were written.
        snapshot: ``(index, data)``: a state that replaces that of the state machine.
        committed: the entries to apply to the state machine, in order.
        reads: ``(context, index)``: reads that may be answered once ``index`` is applied. The
            context is the value that identified the read in `FullMember.read`.
        reads_dropped: the contexts of reads that will not be answered; for ``Trait.READ_INDEX``.
        answers: the member's own answers to clients, if it gives any. For a write, an answer is
            ``(command, result)``: True confirms the command, `CommandRefused` promises that it is
            never committed, and False leaves that open. For a read, it is ``(context, result)``,
            where the result is the index or the last command that the read has seen.
    """

    number: int
    records: tuple[Any, ...] = ()
    sync: bool = False
    messages_now: tuple[tuple[int, Any], ...] = ()
    messages: tuple[tuple[int, Any], ...] = ()
    snapshot: tuple[int, bytes] | None = None
    committed: tuple[Command, ...] = ()
    reads: tuple[tuple[Any, int], ...] = ()
    reads_dropped: tuple[Any, ...] = ()
    answers: tuple[tuple[Any, Any], ...] = ()


@attrs.frozen
class Change:
    """A membership change, like etcd's ``ConfChangeV2``.

    In a joint configuration, decisions need a majority of both the old and the new voters. A change
    without any members ends such a configuration.

    Attributes:
        voters: the members that become voters.
        learners: the members that become learners, whatever their role was.
        removed: the members that leave the cluster.
        style: 0 for a simple change where possible, 1 for a joint configuration that is left
            automatically, 2 for one that must be left explicitly.
    """

    voters: tuple[int, ...] = ()
    learners: tuple[int, ...] = ()
    removed: tuple[int, ...] = ()
    style: int = 0


class Members(NamedTuple):
    """The membership of a cluster, like etcd's ``ConfState``; each tuple is sorted.

    Attributes:
        voters: the voters; in a joint configuration, the new ones.
        learners: the members that receive the log, but do not vote.
        outgoing: the old voters of a joint configuration.
        demoted: the old voters that become learners when the joint configuration ends.
        auto_leave: whether the leader ends the joint configuration by itself.
    """

    voters: tuple[int, ...]
    outgoing: tuple[int, ...] = ()
    learners: tuple[int, ...] = ()
    demoted: tuple[int, ...] = ()
    auto_leave: bool = False


class Storage(DurableState, Protocol):
    """The contents of a disk, as found after a restart.

    From `DurableState` it has the saved term, vote and log, which the harness reads to check that a
    member has persisted what its messages claim.

    Two further methods are optional. ``snapshot_metadata()`` returns the term and the `Members` of
    the latest snapshot, which are then compared with the log. ``corrupt()`` damages a part that the
    member can do without, and returns whether there was one.
    """

    def write(self, record: Any) -> None:
        """Write one record of an `Output`."""

    @property
    def snapshot(self) -> tuple[int, bytes] | None:
        """The latest snapshot, as ``(index, data)``."""


@attrs.frozen(kw_only=True)
class Seat:
    """The arguments that a member is started with.

    Attributes:
        member: the id of the member.
        storage: its disk, from `Implementation.bootstrap` or `Implementation.empty`.
        knobs: the settings of the run, such as the timeouts in ticks.
        boot: counts the starts of this member, from 1.
        chance: ``chance(term, attempt)`` returns the random number generator for one election
            timeout. Use it instead of your own generator: each timeout is then independent of
            earlier draws, so a failure more often survives when the harness removes faults to
            simplify it.
        applied_index: the last log index that the state machine contains.
        joining: whether the member joins an existing cluster, so that its storage may be empty.
        observe: called with each trace event, by implementations that write traces.
        power: called by members that write to their disk themselves, before each write, with the
            messages that were sent before it; the harness may cut the power at that point.
        monotonic_ns: returns the time since this start. It may drift, but never jumps.
        wall_ns: returns the time since 1970, which faults set ahead and back.
    """

    member: int
    storage: Any
    knobs: Knobs
    boot: int
    chance: Callable[[int, int], Rng]
    applied_index: int = 0
    joining: bool = False
    observe: Callable[[Any], None] | None = None
    power: Callable[[Sequence[tuple[int, Any]]], None] | None = None
    # `int()` returns 0, so by default both clocks stand still.
    monotonic_ns: Callable[[], int] = int
    wall_ns: Callable[[], int] = int


class Member(LogView, Protocol):
    """A running member. Any exception is reported as a bug.

    From `LogView` it has ``entry(index)``, with which the harness reads its log.
    """

    def tick(self) -> None:
        """Advance the member's timers by one tick, which stands for ``Knobs.tick_ms``."""

    def receive(self, sender: int, message: Any) -> None:
        """Process a message, which may be delayed, repeated, or from before a restart."""

    def propose(self, data: bytes) -> Any:
        """Propose a command; return whether it was accepted. Accepted ones may still be lost.

        It may also return `CommandRefused`, or a future for a result as in `Output.answers`.
        """

    def output(self) -> Output | None:
        """Return the next output, ``None`` if there is none."""

    def persisted(self, number: int) -> None:
        """Record that all outputs up to ``number`` are durable."""

    def applied(self, index: int) -> None:
        """Record that the state machine has applied all entries up to ``index``."""

    def view(self) -> MemberView:
        """Return the member's role, term and indexes, for the checks after every step."""


class FullMember(Member, Protocol):
    """A member with all optional capabilities."""

    def read(self, context: Any) -> bool:
        """Request a linearizable read, which is answered in `Output.reads`."""

    def change(self, change: Change) -> bool:
        """Propose a membership change as leader; return whether it was accepted."""

    def transfer(self, to: int) -> bool:
        """Transfer leadership, or request that from the leader; return whether it was accepted."""

    def compact(self, index: int, data: bytes, keep: int) -> None:
        """Store ``data`` as the state machine's snapshot at ``index``.

        Write it with the next output; then drop the log before it, except ``keep`` entries.
        """


class HintedMember(Member, Protocol):
    """A member with the further calls that etcd/raft offers to its caller; see ``Trait.HINTS``."""

    def campaign(self) -> None:
        """Campaign now, as after an election timeout."""

    def forget_leader(self) -> None:
        """Forget the leader, and so grant votes again at once, unless leases depend on that."""

    def report_unreachable(self, member: int) -> None:
        """Record that messages to ``member`` are probably lost."""

    def propose_many(self, commands: Sequence[bytes]) -> bool:
        """Propose all commands or none; return whether they were accepted."""


class Implementation(Protocol):
    """A Raft implementation under test."""

    @property
    def name(self) -> str:
        """The name of the implementation in messages."""

    @property
    def capabilities(self) -> frozenset[Capability]:
        """The capabilities of the implementation."""

    def bootstrap(self, member: int, voters: tuple[int, ...]) -> Storage:
        """Return the disk of one of the ``voters`` with which the cluster begins."""

    def empty(self, member: int) -> Storage:
        """Return the disk of a new or wiped member."""

    def start(self, seat: Seat) -> Member:
        """Start a member with its disk."""

    def promises(self, sender: int, to: int, message: Any) -> tuple[Promise, ...]:
        """Return what must be on the sender's disk before ``message`` is sent; empty if unknown.

        For example, a granted vote promises that the term and the vote are durable.
        """

    def describe(self, message: Any) -> str:
        """Return ``message`` as one line of text, for reports."""


#: The forms in which users can pass their Raft: an `Implementation`; the plain class of a node, for
#: which the harness derives an adapter; or a module that starts members with their own I/O.
Testable: TypeAlias = Implementation | type[Any] | ModuleType


class DeclaringImplementation(Implementation, Protocol):
    """An implementation that declares its choices, so that each of its steps can be checked."""

    @property
    def traits(self) -> frozenset[Trait]:
        """The promises that it makes beyond the safety of Raft."""

    def meaning(self, message: Any) -> Meaning:
        """Translate one of its messages into Raft's terms, such as a request for a vote."""

    def change_in(self, payload: Any) -> Change | None:
        """Return the change in an entry's payload, or None; for ``Trait.CHANGES_AT_COMMIT``."""


class Adapter(ABC):
    """A base class for an `Implementation`; subclasses define `new_disk` and `start`.

    Attributes:
        name: the name of the implementation in failures.
        capabilities: the features that it supports in addition to elections and replication.
        always_leases: whether reads may rely on a lease even without ``Knobs.lease_reads``.
        monotonic_leases: whether leases are measured by `Seat.monotonic_ns`. Unlike a count of
            ticks, they then have to hold when the process is stopped for a while.
    """

    name: str = "the Raft under test"
    capabilities: frozenset[Capability] = frozenset()
    always_leases: bool = False
    monotonic_leases: bool = False

    @abstractmethod
    def new_disk(self, member: int) -> Storage:
        """Return the disk of a new member."""

    @abstractmethod
    def start(self, seat: Seat) -> Member:
        """Start a member with its storage."""

    def bootstrap(self, member: int, voters: tuple[int, ...]) -> Storage:
        """Return the disk of an initial member, from `new_disk`."""
        del voters
        return self.new_disk(member)

    def empty(self, member: int) -> Storage:
        """Return the disk of a new or wiped member, from `new_disk`."""
        return self.new_disk(member)

    def promises(self, sender: int, to: int, message: Any) -> tuple[Promise, ...]:
        """Return no promises, so that messages are not checked against the sender's disk."""
        del sender, to, message
        return ()

    def describe(self, message: Any) -> str:
        """Describe a message with its ``__str__`` or ``__repr__``, or else with its fields."""
        return describe_message(message)
