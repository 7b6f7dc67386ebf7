"""The Raft driver and the storage of an etcd member."""

from typing import Final

from kactors.etcd.errors import EtcdError, LeaderChanged, NoLeader, NotLeader, TooManyRequests
from kactors.etcd.server.applier import Applier, EntryResult
from kactors.etcd.server.snapshot import SnapshotDecoder
from kactors.etcd.server.store import Store
from kactors.raft.core import Raft
from kactors.replication import driver
from kactors.replication.driver_interface import DriverCallbacks, DriverErrors
from kactors.replication.storage import ReplicaStorage

_ERRORS: Final[DriverErrors[EtcdError]] = DriverErrors(
    not_leader=lambda leader: NoLeader() if leader is None else NotLeader(leader),
    overloaded=TooManyRequests,
    leader_changed=LeaderChanged,
)


class MemberStorage(ReplicaStorage[Store]):
    """The log and the snapshots of an etcd member, in the root of its disk."""

    @staticmethod
    def new_decoder() -> SnapshotDecoder:
        """Return a decoder for one snapshot."""
        return SnapshotDecoder()

    @staticmethod
    def empty_content() -> Store:
        """Return the store of a member that joins."""
        return Store()


class Driver(driver.Driver[Store, EntryResult, EtcdError]):
    """Runs the Raft core of an etcd member, and refuses requests with etcd's errors."""

    applier: Applier

    def __init__(
        self,
        raft: Raft,
        storage: MemberStorage,
        applier: Applier,
        callbacks: DriverCallbacks,
        *,
        tick_seconds: float,
    ) -> None:
        super().__init__(
            raft, storage, applier, callbacks, tick_seconds=tick_seconds, errors=_ERRORS
        )
