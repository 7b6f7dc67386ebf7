"""Replicated state machines on Raft: write ``apply``, ``snapshot`` and ``restore``.

Users need `Replica`, `ReplicaClient` and the errors. The modules, in the order of reading:

* `state`: the user's state machine, with the sessions and members that are replicated beside it;
* `replica`, `config`, `startup`, `peer_messages`: the actor on each host, and how it finds its
  group and talks to it;
* `client`, `messages`: finding the leader, and repeating commands so that they are applied once;
* `values`: the encoding of commands, results and snapshots;
* `comparison`, `state_checker`: finding a replica that differs, live and in a simulation, by the
  `fingerprint` of its state, which consists of `canonical` forms;
* `addresses`: telling transports where the members are.

The remaining modules connect a Raft core to a disk and a network, for `Replica` and for etcd:

* `driver` is the loop that writes, sends and applies, with `applier`, `reads` and `peer_batcher`;
* `driver_interface` has the callbacks and errors that the driver needs from its owner;
* `storage`, `log_records` and `snapshots` keep the log and the snapshots;
* `membership` decides when a change of members is safe.
"""

from kactors.interpreter.exports import declare_exports
lazy from kactors.replication.client import ReplicaClient as ReplicaClient
lazy from kactors.replication.config import ReplicaConfig as ReplicaConfig
lazy from kactors.replication.config import SnapshotPolicy as SnapshotPolicy
lazy from kactors.replication.errors import ClusterUnavailable as ClusterUnavailable
lazy from kactors.replication.errors import CommandFailed as CommandFailed
lazy from kactors.replication.errors import MemberFailed as MemberFailed
lazy from kactors.replication.errors import MembershipRefused as MembershipRefused
lazy from kactors.replication.errors import OutcomeUnknown as OutcomeUnknown
lazy from kactors.replication.errors import ReplicaConfigError as ReplicaConfigError
lazy from kactors.replication.errors import ReplicasDiffer as ReplicasDiffer
lazy from kactors.replication.messages import GroupMember as GroupMember
lazy from kactors.replication.replica import Replica as Replica
lazy from kactors.replication.state import StateMachine as StateMachine
lazy from kactors.storage.live_disk import LiveDisk as LiveDisk
lazy from kactors.storage.segment import Record as Record
lazy from kactors.storage.wal import Wal as Wal

declare_exports(globals())
