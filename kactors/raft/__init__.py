"""Raft without I/O: events in, one `Ready` out.

It contains only the consensus protocol: no clock, no unseeded random numbers, no disk, no network,
no state machine. Start with `kactors.raft.ready`, the contract with the driver; then read
`kactors.raft.core`.
"""

from typing import TYPE_CHECKING

from kactors.interpreter.exports import export_on_demand

if TYPE_CHECKING:
    from kactors.raft.config import Chance as Chance
    from kactors.raft.config import Config as Config
    from kactors.raft.config import ReadMode as ReadMode
    from kactors.raft.config import Rng as Rng
    from kactors.raft.configuration import Action as Action
    from kactors.raft.configuration import ConfChange as ConfChange
    from kactors.raft.configuration import Configuration as Configuration
    from kactors.raft.configuration import MemberChange as MemberChange
    from kactors.raft.configuration import Transition as Transition
    from kactors.raft.core import Raft as Raft
    from kactors.raft.errors import ConfChangeRefused as ConfChangeRefused
    from kactors.raft.errors import ConfRefusal as ConfRefusal
    from kactors.raft.errors import DropReason as DropReason
    from kactors.raft.errors import InvalidConfig as InvalidConfig
    from kactors.raft.errors import LogLost as LogLost
    from kactors.raft.errors import NotLeader as NotLeader
    from kactors.raft.errors import ProposalDropped as ProposalDropped
    from kactors.raft.errors import RaftError as RaftError
    from kactors.raft.errors import ReadDropped as ReadDropped
    from kactors.raft.errors import StorageLost as StorageLost
    from kactors.raft.errors import TransferRefused as TransferRefused
    from kactors.raft.messages import AppendEntries as AppendEntries
    from kactors.raft.messages import AppendEntriesReply as AppendEntriesReply
    from kactors.raft.messages import Entry as Entry
    from kactors.raft.messages import Heartbeat as Heartbeat
    from kactors.raft.messages import HeartbeatReply as HeartbeatReply
    from kactors.raft.messages import InstallSnapshot as InstallSnapshot
    from kactors.raft.messages import InstallSnapshotReply as InstallSnapshotReply
    from kactors.raft.messages import Message as Message
    from kactors.raft.messages import PreVote as PreVote
    from kactors.raft.messages import PreVoteReply as PreVoteReply
    from kactors.raft.messages import Propose as Propose
    from kactors.raft.messages import ReadIndex as ReadIndex
    from kactors.raft.messages import ReadIndexReply as ReadIndexReply
    from kactors.raft.messages import RequestVote as RequestVote
    from kactors.raft.messages import RequestVoteReply as RequestVoteReply
    from kactors.raft.messages import SnapshotMetadata as SnapshotMetadata
    from kactors.raft.messages import TimeoutNow as TimeoutNow
    from kactors.raft.messages import TransferLeadership as TransferLeadership
    from kactors.raft.ready import Chunk as Chunk
    from kactors.raft.ready import ChunkRequest as ChunkRequest
    from kactors.raft.ready import HardState as HardState
    from kactors.raft.ready import ReadState as ReadState
    from kactors.raft.ready import Ready as Ready
    from kactors.raft.ready import SoftState as SoftState
    from kactors.raft.role import Role as Role
    from kactors.raft.snapshot import Incoming as Incoming
    from kactors.raft.status import MemberProgress as MemberProgress
    from kactors.raft.status import Status as Status
    from kactors.raft.storage import LogStorage as LogStorage
    from kactors.raft.storage import MemoryLog as MemoryLog
    from kactors.raft.trace import Observer as Observer
    from kactors.raft.trace import TraceEvent as TraceEvent
else:
    export_on_demand(__name__, in_vars=True)
