"""The settings of a replica and of its snapshots."""

from collections.abc import Iterable
from typing import Any, Final

import attrs

from kactors.actors.supervision import Validator, above, at_least
from kactors.interpreter import classes
from kactors.replication.errors import ReplicaConfigError

ELECTION_TICKS: Final = 10
_OFF_OR_POSITIVE: Final[Validator] = attrs.validators.optional(above(0))


@classes.frozen(kw_only=True)
class SnapshotPolicy:
    """How often a member takes a snapshot, and how much of the log it keeps afterwards.

    Attributes:
        entries: the number of applied entries between two snapshots.
        size_bytes: the size of applied entries between two snapshots, if it is reached first.
        catch_up_entries: the number of entries kept after a snapshot, so that a member that lags
            slightly needs no snapshot; half of ``entries`` by default.
        catch_up_bytes: the maximum size of these entries.

    Raises:
        PolicyError: a number is out of range.
    """

    entries: int = attrs.field(default=10_000, validator=at_least(1))
    size_bytes: int = attrs.field(default=64 << 20, validator=at_least(0))
    catch_up_entries: int = attrs.field(
        default=attrs.Factory(lambda policy: policy.entries // 2, takes_self=True),
        validator=at_least(0),
    )
    catch_up_bytes: int = attrs.field(default=32 << 20, validator=at_least(0))


@classes.frozen(kw_only=True)
class ReplicaConfig:
    """The settings of a `Replica`; the defaults suit a group in one data centre.

    Attributes:
        election_seconds: a follower waits this long, and up to twice this long, for a leader. The
            leader sends ten heartbeats in this time.
        snapshots: when to take snapshots.
        sessions_max: the number of clients whose latest results are remembered. When another
            client comes, the one that has been idle longest loses its session.
        compare_seconds: the least time between two comparisons of live replicas' states; None
            turns them off. A simulation always compares.
        compare_values_max: the size of the largest state that a live replica examines value by
            value when snapshots have different bytes. It does nothing else meanwhile.

    Raises:
        PolicyError: a number is out of range.
    """

    election_seconds: float = attrs.field(default=1.0, validator=above(0))
    snapshots: SnapshotPolicy = attrs.field(factory=SnapshotPolicy)
    sessions_max: int = attrs.field(default=10_000, validator=at_least(1))
    compare_seconds: float | None = attrs.field(default=1.0, validator=_OFF_OR_POSITIVE)
    compare_values_max: int = attrs.field(default=300_000, validator=at_least(1))

    @property
    def tick_seconds(self) -> float:
        """The interval between ticks of the Raft clock."""
        return self.election_seconds / ELECTION_TICKS


def host_names(members: Iterable[str]) -> tuple[str, ...]:
    """Return the names of a group's hosts, sorted.

    Raises:
        ReplicaConfigError: ``members`` is not a list of different host names.
    """
    names: tuple[Any, ...] = () if isinstance(members, str) else tuple(members)
    if not names or not all(isinstance(name, str) and name and "/" not in name for name in names):
        raise ReplicaConfigError(
            f"members is {members!r}: give the names of hosts, such as ['a', 'b', 'c']"
        )
    if len(dict.fromkeys(names)) < len(names):
        raise ReplicaConfigError(f"members is {names!r}: name each host only once")
    return tuple(sorted(names))
