"""Snapshot transfer in chunks, which can resume after an interruption.

The core moves metadata, offsets and chunks; the bytes belong to the driver: a leader's
driver answers each `ChunkRequest` with `Raft.send_chunk`, a receiver's driver writes each
`Chunk` to a pending file, which ``Ready.snapshot`` declares complete.

Chunks are sent in a window and acknowledged cumulatively; a receiver takes only the one it
wants next, and its reply names that one. Equal metadata mean equal bytes, so a transfer
goes on where it was even if the leader restarted or another leads now.

Source: paper, section 7; thesis, section 5.3.
"""

from kactors.interpreter import classes
from kactors.raft import election, membership, recovery, replication
from kactors.raft.messages import (
    InstallSnapshot,
    InstallSnapshotReply,
    SnapshotMetadata,
)
from kactors.raft.progress import Progress, ProgressState, SnapshotTransfer
from kactors.raft.ready import Chunk, ChunkRequest
lazy from kactors.raft.core import Raft


@classes.define
class Incoming:
    """The receiver's state of a snapshot transfer; all bytes before ``offset`` were received."""

    snapshot: SnapshotMetadata
    offset: int = 0


# Sending


def begin(raft: "Raft", progress: Progress) -> None:
    """Start to send the latest snapshot to a member, if it is active."""
    latest = raft.storage.snapshot
    # Not to a silent member, as in etcd/raft: a snapshot is large, and the member is probably down.
    if is_active(raft, progress) and latest.index >= raft.log.first_index - 1 > 0:
        progress.become_snapshot(latest)
        return
    if progress.state is not ProgressState.PROBE:
        progress.become_probe()
    progress.paused = True


def is_active(raft: "Raft", progress: Progress) -> bool:
    """Return whether the member has sent a message within the last election timeout."""
    return raft.now - progress.active_tick < raft.config.election_ticks


def request_chunks(raft: "Raft", to: int, progress: Progress) -> None:
    """Request as many chunks from the driver as the window permits."""
    transfer = progress.transfer
    assert transfer is not None, f"member {to} needs a snapshot that was not chosen"
    size = raft.config.snapshot_chunk_bytes
    while has_more(transfer) and has_room(raft, transfer):
        raft.ready_builder.chunk_requests.append(
            ChunkRequest(to, transfer.snapshot, transfer.next_offset, size)
        )
        transfer.next_offset += size


def has_more(transfer: SnapshotTransfer) -> bool:
    """Return whether there are chunks left to request; an empty snapshot consists of one."""
    return transfer.next_offset < max(1, transfer.snapshot.size_bytes)


def has_room(raft: "Raft", transfer: SnapshotTransfer) -> bool:
    """Return whether the window permits another chunk."""
    window_bytes = raft.config.snapshot_window * raft.config.snapshot_chunk_bytes
    return transfer.next_offset - transfer.acked < window_bytes


def send_chunk(raft: "Raft", request: ChunkRequest, data: bytes) -> None:
    """Send a chunk that the driver has read, if the member still needs it."""
    transfer = wanted_by(raft, request)
    if transfer is None:
        return
    end = min(request.offset + request.size_bytes, transfer.snapshot.size_bytes)
    assert len(data) == end - request.offset, (
        f"bytes [{request.offset}, {end}) of the snapshot of {transfer.snapshot.index} "
        f"were asked for, {len(data)} bytes came"
    )
    done = end == transfer.snapshot.size_bytes
    raft.send(request.to, InstallSnapshot(raft.term, request.snapshot, request.offset, data, done))


def wanted_by(raft: "Raft", request: ChunkRequest) -> SnapshotTransfer | None:
    """Return the transfer that ``request`` belongs to, or ``None`` if the chunk is not needed."""
    progress = raft.progress.get(request.to)
    transfer = None if progress is None else progress.transfer
    if transfer is None or transfer.snapshot != request.snapshot:
        return None
    return transfer if request.offset >= transfer.acked else None


def give_up(raft: "Raft", request: ChunkRequest) -> None:
    """Restart replication to a member whose snapshot can no longer be read."""
    if wanted_by(raft, request) is not None:
        progress = raft.progress[request.to]
        progress.become_probe()
        progress.paused = True


def nudge(progress: Progress) -> None:
    """Resend the snapshot's chunks if there was no progress for too long."""
    transfer = progress.transfer
    assert transfer is not None, "a member in state snapshot has no transfer"
    # Reads cause heartbeats too, so the number of replies alone does not measure time.
    if progress.nudged_tick != progress.active_tick:
        progress.nudged_tick = progress.active_tick
        transfer.nudge()


def is_overtaken(progress: Progress) -> bool:
    """Return whether the member has the snapshot being sent, but needs a later one."""
    transfer = progress.transfer
    return transfer is not None and progress.match_index >= transfer.snapshot.index


def on_install_snapshot_reply(raft: "Raft", message: InstallSnapshotReply, sender: int) -> None:
    """Advance the window, or return to the chunk that the receiver requests."""
    progress = raft.progress.get(sender)
    if progress is None:
        return
    if not replication.note_contact(raft, progress, message.disk):
        return
    transfer = progress.transfer
    if transfer is None or transfer.snapshot.index != message.index:
        return
    if message.offset > transfer.acked:
        transfer.acked = message.offset
        transfer.next_offset = max(transfer.next_offset, message.offset)
    elif not message.accepted and message.chunk_offset == transfer.acked:
        # It refused the very chunk that should have fitted: it lost what it had.
        transfer.rewind(message.offset)


# Receiving


def on_install_snapshot(raft: "Raft", message: InstallSnapshot, sender: int) -> None:
    """Store a received chunk, or tell the leader that none is needed."""
    election.follow(raft, sender)
    snapshot = message.snapshot
    if is_covered(raft, snapshot):
        if snapshot.index > raft.log.commit_index:
            replication.commit_to(raft, snapshot.index)
        raft.incoming = None
        replication.acknowledge(raft, sender, raft.log.commit_index)
        return
    if raft.log.has_unwritten_snapshot:
        # The chunks of one `Ready` belong to one snapshot: its leader sends this one again.
        return
    incoming = receiving(raft, snapshot)
    if is_whole(incoming):
        # A crash came between the last chunk and the installation: no further chunk is wanted.
        install(raft, snapshot, sender)
        return
    accepted = message.offset == incoming.offset
    if accepted:
        raft.ready_builder.chunks.append(Chunk(snapshot, message.offset, message.data))
        incoming.offset += len(message.data)
        if message.done:
            install(raft, snapshot, sender)
            return
    raft.send(
        sender,
        InstallSnapshotReply(
            raft.term,
            snapshot.index,
            message.offset,
            incoming.offset,
            accepted,
            recovery.announced(raft),
        ),
    )


def is_covered(raft: "Raft", snapshot: SnapshotMetadata) -> bool:
    """Return whether this log already contains everything up to ``snapshot``.

    Then the log must be kept: it may contain later entries that this member has acknowledged.
    """
    return snapshot.index <= raft.log.commit_index or raft.log.matches(
        snapshot.index, snapshot.term
    )


def receiving(raft: "Raft", snapshot: SnapshotMetadata) -> Incoming:
    """Return the transfer of ``snapshot``; a new one replaces that of another snapshot."""
    if raft.incoming is None or raft.incoming.snapshot != snapshot:
        raft.incoming = Incoming(snapshot)
    return raft.incoming


def is_whole(incoming: Incoming) -> bool:
    """Return whether all chunks have arrived; an empty snapshot consists of one."""
    return incoming.offset >= incoming.snapshot.size_bytes > 0


def install(raft: "Raft", snapshot: SnapshotMetadata, leader: int) -> None:
    """Replace the log with a complete snapshot, and acknowledge it after it is durable."""
    raft.incoming = None
    raft.log.restore(snapshot)
    membership.restore(raft, snapshot.index, snapshot.configuration)
    replication.acknowledge(raft, leader, snapshot.index)
