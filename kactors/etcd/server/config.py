"""The configuration of an etcd member."""

from hashlib import blake2b
from typing import Final

import attrs

from kactors.etcd.client_errors import BadMemberConfig
from kactors.etcd.lease.keeper import ExpiryConfig
from kactors.etcd.member_url import (
    DEFAULT_ELECTION_TICKS,
    DEFAULT_QUOTA_BYTES,
    DEFAULT_TICK_SECONDS,
    MemberUrl,
)
from kactors.etcd.messages.cluster import Member
from kactors.interpreter import classes
from kactors.storage.wal import SEGMENT_BYTES

#: etcd's ``--max-request-bytes``.
DEFAULT_REQUEST_BYTES_MAX: Final = 1_572_864
_ID_BYTES: Final = 6


@classes.frozen(kw_only=True)
class MemberConfig:
    """The settings of one member; the defaults are etcd's where etcd has the setting.

    Attributes:
        name: the name of this member in ``initial``.
        initial: ``(name, URL)`` of all initial members of a new cluster. For a member that joins,
            of some existing members and itself.
        joining: whether this member was added to an existing cluster.
        token: distinguishes clusters with the same initial members.
        tick_seconds: the interval between ticks of the member's Raft clock.
        election_ticks: a follower waits this long, and up to twice this long, for a leader.
        heartbeat_ticks: the interval between a leader's heartbeats.
        snapshot_entries: the number of applied entries between two snapshots.
        snapshot_bytes: the size of applied entries between two snapshots, if it is reached first.
        catch_up_entries: the number of entries kept after a snapshot, for members that lag
            slightly.
        catch_up_bytes: the maximum size of these entries.
        snapshot_chunk_bytes: the size of the chunks in which a snapshot is sent to another member.
        segment_bytes: the size of the write-ahead log's files.
        preallocate: whether to fill log files with zeros in advance, which makes syncs faster.
        ahead_bytes: see `Wal.open`.
        quota_bytes: the maximum size of the store; 0 for no limit.
        request_bytes_max: the maximum size of a request.
        txn_ops_max: the maximum number of operations in a transaction.
        progress_seconds: the interval between progress notifications of an idle watch.
        watch_events_max: the maximum number of events in a response, if the watch permits
            fragments.
        watches_max: the maximum number of concurrent watches.
        corruption_seconds: the interval between comparisons of the members' hashes; 0 disables
            them.
        learners_max: the maximum number of learners in the cluster.
        expiry: the timing of leases.
        client_urls: the URLs of the gRPC front end beside this member, if there is one.

    Raises:
        BadMemberConfig: the settings contradict each other.
    """

    name: str
    initial: tuple[tuple[str, str], ...]
    joining: bool = False
    token: str = "kactors"  # noqa: S105 - names a cluster, no secret
    tick_seconds: float = DEFAULT_TICK_SECONDS
    election_ticks: int = DEFAULT_ELECTION_TICKS
    heartbeat_ticks: int = 1
    snapshot_entries: int = 10_000
    catch_up_entries: int = 5_000
    snapshot_bytes: int = 64 << 20
    catch_up_bytes: int = 32 << 20
    snapshot_chunk_bytes: int = 256 * 1024
    segment_bytes: int = SEGMENT_BYTES
    preallocate: bool = False
    ahead_bytes: int = 0
    quota_bytes: int = DEFAULT_QUOTA_BYTES
    request_bytes_max: int = DEFAULT_REQUEST_BYTES_MAX
    txn_ops_max: int = 128
    progress_seconds: float = 600.0
    watch_events_max: int = 1000
    watches_max: int = 50_000
    corruption_seconds: float = 0.0
    learners_max: int = 1
    expiry: ExpiryConfig = attrs.field(factory=ExpiryConfig)
    client_urls: tuple[str, ...] = ()

    def __attrs_post_init__(self) -> None:
        names = [name for name, _ in self.initial]
        if len(dict.fromkeys(names)) != len(names):
            raise BadMemberConfig(f"the initial members {names} repeat a name: give each its own")
        if self.name not in names:
            raise BadMemberConfig(
                f"member {self.name!r} is not among the initial members {names}: add it, with its "
                "URL"
            )
        if not self.tick_seconds > 0 or self.snapshot_entries < 1 or self.catch_up_entries < 0:
            raise BadMemberConfig(
                f"tick_seconds is {self.tick_seconds}, snapshot_entries {self.snapshot_entries}, "
                f"catch_up_entries {self.catch_up_entries}: give at least 1, or more than 0 s"
            )
        for _, url in self.initial:
            MemberUrl.parse(url)

    @property
    def url(self) -> str:
        """The URL of this member."""
        return dict(self.initial)[self.name]

    @property
    def election_seconds(self) -> float:
        """The shortest election timeout."""
        return self.tick_seconds * self.election_ticks

    def members(self) -> tuple[Member, ...]:
        """Return the initial members, sorted by ID.

        Raises:
            BadMemberConfig: two members have the same ID.
        """
        members = {
            member_id(self.token, url): Member(member_id(self.token, url), name, (url,))
            for name, url in self.initial
        }
        if len(members) != len(self.initial):
            raise BadMemberConfig(
                f"two initial members of {self.initial} are at the same place: give each its own"
            )
        return tuple([members[number] for number in sorted(members)])

    def cluster_id(self) -> int:
        """Return the ID of the cluster, derived from its initial members."""
        return _hash_48_bits("cluster", self.token, *(str(member.id) for member in self.members()))


def member_id(token: str, url: str, *salt: str) -> int:
    """Return the ID of a member, derived from its URL.

    Args:
        salt: makes the ID of a later member unique, because IDs are never used again.
    """
    return _hash_48_bits("member", token, url, *salt)


def _hash_48_bits(*parts: str) -> int:
    """Return a positive 48-bit hash, which JSON can represent exactly."""
    digest = blake2b("\x1f".join(parts).encode(), digest_size=_ID_BYTES).digest()
    return max(1, int.from_bytes(digest, "big"))
