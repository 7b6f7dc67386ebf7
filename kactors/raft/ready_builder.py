"""The collector of the core's pending work, which it hands to the driver as a `Ready`."""

from typing import Any, Final

from kactors.raft import trace
from kactors.raft.messages import Entry, Message
from kactors.raft.ready import Chunk, ChunkRequest, HardState, ReadState, Ready, SoftState
from kactors.raft.role import Role
from kactors.wire import maker
lazy from kactors.raft.core import Raft

_make_ready: Final = maker(Ready)
_make_hard_state: Final = maker(HardState)


class ReadyBuilder:
    """The messages and other work collected since the last `Ready`.

    Attributes:
        now: messages that can be sent before the disk is written.
        promises: messages that must not be sent before the state that they report is durable.
        configuration_changed: whether the next `Ready` must contain the configuration.
    """

    __slots__ = (
        "_number",
        "_saved_hard",
        "_saved_soft",
        "chunk_requests",
        "chunks",
        "configuration_changed",
        "now",
        "promises",
        "read_states",
        "reads_dropped",
    )

    def __init__(self, hard_state: HardState) -> None:
        self._number = 0
        self._saved_hard = (
            hard_state.term,
            hard_state.vote,
            hard_state.recovering,
            hard_state.disk,
            hard_state.commit_index,
        )
        self._saved_soft: tuple[Role, int | None] = (Role.FOLLOWER, None)
        self._reset_batch()
        self.configuration_changed = True

    def _reset_batch(self) -> None:
        self.now: list[tuple[int, Message]] = []
        self.promises: list[tuple[int, Message]] = []
        self.chunk_requests: list[ChunkRequest] = []
        self.chunks: list[Chunk] = []
        self.read_states: list[ReadState] = []
        self.reads_dropped: list[Any] = []
        self.configuration_changed = False

    def _holds_something(self) -> bool:
        return bool(
            self.promises
            or self.configuration_changed
            or self.read_states
            or self.reads_dropped
            or self.chunk_requests
            or self.chunks
        )

    def take(self, raft: "Raft") -> Ready | None:
        """Return the collected work, or ``None`` if there is none."""
        # Properties are written out: many calls find nothing, and there are many of them.
        log, saved = raft.log, self._saved_hard
        # Never the index of entries that are not durable yet: the hard state is written before
        # them. If the write is torn between the two, the disk may hold other entries in their
        # place, and must not call them committed.
        if log.snapshot is not None:
            *_, commit = saved
            unwritten = log.has_unwritten_snapshot
        else:
            commit, unwritten = log.commit_index, False
            if commit >= log.offset:
                commit = log.offset - 1
        hard = (raft.term, raft.vote, raft.recovering, raft.disk, commit)
        soft = (raft.role, raft.leader)
        hard_changed, soft_changed = hard != saved, soft != self._saved_soft
        has_writes = hard_changed or log.handed <= log.last_index or unwritten
        committed = log.take_committed() if log.applying_index < log.commit_index else ()
        if not (self.now or has_writes or committed or soft_changed or self._holds_something()):
            return None
        self._number += 1
        entries: tuple[Entry, ...] = ()
        snapshot = None
        if has_writes:
            vote_term = raft.term if raft.role is Role.CANDIDATE else 0
            entries, snapshot = log.begin_write(self._number, vote_term)
        ready = _make_ready(  # the fields in their order
            self._number,
            _hard_state(hard) if hard_changed else None,
            entries,
            snapshot,
            tuple(self.chunks),
            must_sync(hard, saved) or bool(entries) or snapshot is not None,
            tuple(self.promises),
            tuple(self.now),
            tuple(self.chunk_requests),
            committed,
            tuple(self.read_states),
            tuple(self.reads_dropped),
            SoftState(*soft) if soft_changed else None,
            raft.membership.active if self.configuration_changed else None,
        )
        self._saved_hard, self._saved_soft = hard, soft
        self._reset_batch()
        if raft.observe is not None:
            trace.ready(raft)
        return ready


_Hard = tuple[int, int | None, bool, int, int]


def must_sync(hard: _Hard, saved: _Hard) -> bool:
    """Return whether ``hard`` must be durable at once: anything but the commit index changed."""
    return hard[:4] != saved[:4]


def _hard_state(hard: _Hard) -> HardState:
    term, vote, recovering, disk, commit_index = hard
    return _make_hard_state(term, vote, commit_index, recovering, disk)
