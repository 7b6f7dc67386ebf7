"""Raft without I/O: events in, one `Ready` out.

It contains only the consensus protocol: no clock, no unseeded random numbers, no disk, no network,
no state machine. Start with `kactors.raft.ready`, the contract with the driver; then read
`kactors.raft.core`.
"""

lazy from kactors.raft.config import Chance as Chance
lazy from kactors.raft.config import Config as Config
lazy from kactors.raft.config import ReadMode as ReadMode
lazy from kactors.raft.config import Rng as Rng
lazy from kactors.raft.configuration import Action as Action
lazy from kactors.raft.configuration import ConfChange as ConfChange
lazy from kactors.raft.configuration import Configuration as Configuration
lazy from kactors.raft.configuration import MemberChange as MemberChange
lazy from kactors.raft.configuration import Transition as Transition
lazy from kactors.raft.core import Raft as Raft
lazy from kactors.raft.errors import ConfChangeRefused as ConfChangeRefused
lazy from kactors.raft.errors import ConfRefusal as ConfRefusal
lazy from kactors.raft.errors import DropReason as DropReason
lazy from kactors.raft.errors import InvalidConfig as InvalidConfig
lazy from kactors.raft.errors import LogLost as LogLost
lazy from kactors.raft.errors import NotLeader as NotLeader
lazy from kactors.raft.errors import ProposalDropped as ProposalDropped
lazy from kactors.raft.errors import RaftError as RaftError
lazy from kactors.raft.errors import ReadDropped as ReadDropped
lazy from kactors.raft.errors import StorageLost as StorageLost
lazy from kactors.raft.errors import TransferRefused as TransferRefused
lazy from kactors.raft.messages import AppendEntries as AppendEntries
lazy from kactors.raft.messages import AppendEntriesReply as AppendEntriesReply
lazy from kactors.raft.messages import Entry as Entry
lazy from kactors.raft.messages import Heartbeat as Heartbeat
lazy from kactors.raft.messages import HeartbeatReply as HeartbeatReply
lazy from kactors.raft.messages import InstallSnapshot as InstallSnapshot
lazy from kactors.raft.messages import InstallSnapshotReply as InstallSnapshotReply
lazy from kactors.raft.messages import Message as Message
lazy from kactors.raft.messages import PreVote as PreVote
lazy from kactors.raft.messages import PreVoteReply as PreVoteReply
lazy from kactors.raft.messages import Propose as Propose
lazy from kactors.raft.messages import ReadIndex as ReadIndex
lazy from kactors.raft.messages import ReadIndexReply as ReadIndexReply
lazy from kactors.raft.messages import RequestVote as RequestVote
lazy from kactors.raft.messages import RequestVoteReply as RequestVoteReply
lazy from kactors.raft.messages import SnapshotMetadata as SnapshotMetadata
lazy from kactors.raft.messages import TimeoutNow as TimeoutNow
lazy from kactors.raft.messages import TransferLeadership as TransferLeadership
lazy from kactors.raft.ready import Chunk as Chunk
lazy from kactors.raft.ready import ChunkRequest as ChunkRequest
lazy from kactors.raft.ready import HardState as HardState
lazy from kactors.raft.ready import ReadState as ReadState
lazy from kactors.raft.ready import Ready as Ready
lazy from kactors.raft.ready import SoftState as SoftState
lazy from kactors.raft.role import Role as Role
lazy from kactors.raft.snapshot import Incoming as Incoming
lazy from kactors.raft.status import MemberProgress as MemberProgress
lazy from kactors.raft.status import Status as Status
lazy from kactors.raft.storage import LogStorage as LogStorage
lazy from kactors.raft.storage import MemoryLog as MemoryLog
lazy from kactors.raft.trace import Observer as Observer
lazy from kactors.raft.trace import TraceEvent as TraceEvent
