"""The configuration of one member. All times are ticks of the driver's clock."""

from collections.abc import Callable
from enum import Enum
from typing import Protocol, TypeAlias

from kactors.interpreter import classes
from kactors.raft.errors import InvalidConfig

_MIB = 1 << 20


class Rng(Protocol):
    """A source of random numbers."""

    def below(self, bound: int) -> int:
        """Draw an integer in ``[0, bound)``."""


#: ``chance(term, attempt)`` returns the random source for one election timeout. It must depend on
#: the member, too. With such keys, one draw more or less does not change any other.
Chance: TypeAlias = Callable[[int, int], Rng]


class ReadMode(Enum):
    """The method by which a leader confirms that it still leads before it answers a read."""

    #: A quorum confirms each batch of reads: safe whatever the clocks do.
    QUORUM = "quorum"
    #: A quorum that answered lately suffices: safe while clocks run at similar rates and
    #: the driver delivers the ticks of a pause before anything else.
    LEASE = "lease"


@classes.frozen(kw_only=True)
class Config:
    """The configuration of one member.

    Attributes:
        member: this member's id, positive.
        boot: a positive number that is new at each start of this member.
        chance: the source of random numbers for the election timeouts.
        joining: the storage may be empty; see `kactors.raft.recovery`.
        election_ticks: a follower waits this long, and up to twice this long, for a leader;
            a leader without a quorum steps down after this long.
        heartbeat_ticks: between heartbeats; less than ``election_ticks``.
        pre_vote: ask before opening a term (thesis, 9.6).
        check_quorum: a leader without a quorum steps down, and members protect a leader
            whose messages they receive (thesis, 6.2 and 4.2.3).
        read_mode: the method by which a leader confirms its leadership before a read.
        lease_ticks: how long a leader may answer reads by itself after a quorum has responded; less
            than ``election_ticks``, and the difference bounds the tolerated clock drift. 0 means
            four fifths of ``election_ticks``.
        max_append_entries: maximum number of entries in one `AppendEntries`, at least 1.
        max_append_bytes: maximum bytes in one `AppendEntries`; a single larger entry is sent alone.
        max_inflight_messages: maximum number of unacknowledged `AppendEntries` to one member.
        max_inflight_bytes: maximum number of unacknowledged bytes to one member.
        max_uncommitted_bytes: a leader drops proposals while more bytes than this are uncommitted;
            a single larger proposal is accepted if nothing else is uncommitted.
        max_applying_bytes: maximum bytes of entries handed to the driver and not applied yet; a
            single larger entry is handed out alone.
        max_pending_reads: maximum number of reads that wait at one member.
        snapshot_chunk_bytes: size of the data in one `InstallSnapshot`.
        snapshot_window: maximum number of unacknowledged snapshot chunks to one member.
        forward_proposals: followers pass proposals on to the leader.
    """

    member: int
    boot: int
    chance: Chance
    joining: bool = False
    election_ticks: int = 10
    heartbeat_ticks: int = 1
    pre_vote: bool = True
    check_quorum: bool = True
    read_mode: ReadMode = ReadMode.QUORUM
    lease_ticks: int = 0
    max_append_entries: int = 1024
    max_append_bytes: int = _MIB
    max_inflight_messages: int = 256
    max_inflight_bytes: int = 64 * _MIB
    max_uncommitted_bytes: int = 256 * _MIB
    max_applying_bytes: int = 64 * _MIB
    max_pending_reads: int = 16_384
    snapshot_chunk_bytes: int = 256 * 1024
    snapshot_window: int = 8
    forward_proposals: bool = True

    def __attrs_post_init__(self) -> None:
        for name in (
            "member",
            "boot",
            "heartbeat_ticks",
            "max_append_entries",
            "max_append_bytes",
            "max_inflight_messages",
            "max_inflight_bytes",
            "max_uncommitted_bytes",
            "max_applying_bytes",
            "max_pending_reads",
            "snapshot_chunk_bytes",
            "snapshot_window",
        ):
            if getattr(self, name) < 1:
                raise InvalidConfig(f"{name} is {getattr(self, name)}, it must be at least 1")
        if self.election_ticks <= self.heartbeat_ticks:
            raise InvalidConfig(
                f"election_ticks {self.election_ticks} must be above "
                f"heartbeat_ticks {self.heartbeat_ticks}"
            )
        if not 0 <= self.lease_ticks < self.election_ticks:
            raise InvalidConfig(
                f"lease_ticks {self.lease_ticks} must be in [0, {self.election_ticks})"
            )
        if self.read_mode is ReadMode.LEASE and not self.check_quorum:
            raise InvalidConfig(
                "lease reads need check_quorum: set check_quorum=True, or choose another read_mode"
            )

    @property
    def lease_length_ticks(self) -> int:
        """The duration of a lease, counted from when the confirmed heartbeat was sent."""
        return self.lease_ticks or self.election_ticks * 4 // 5
