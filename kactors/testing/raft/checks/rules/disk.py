"""The rules of a member's disk: it is consistent at any time, and complete after all writes.

A power loss in the middle of a write is rare in a schedule. So the disk is looked at after each
record, as if the member had to start from it.
"""

from kactors.checking.raft_view import MemberView
from kactors.testing.raft.adapters.protocol import Storage
from kactors.testing.raft.checks.configurations import describe_members
from kactors.testing.raft.checks.rules.rulebook import Rule, Rulebook


class DiskRules:
    """The disk of one member."""

    def __init__(self, book: Rulebook, member: int, storage: Storage) -> None:
        self._book = book
        self._member = member
        self._storage = storage
        self._metadata = getattr(storage, "snapshot_metadata", None)
        self._snapshot_index = 0

    def _report(self, rule: Rule, text: str) -> None:
        self._book.report(rule, self._member, text)

    def wrote_part(self) -> None:
        """Check the disk between two records of a write."""
        disk = self._storage
        last = disk.entry(disk.last_index)
        if last is None and self._metadata and disk.snapshot:
            last = self._metadata()
        last_term = last[0] if last else 0
        if last_term > disk.term:
            self._report(
                Rule.WRITES_IN_ORDER,
                f"stored entry {disk.last_index} of term {last_term} while its disk was still in "
                f"term {disk.term}; after a power loss it could use that term again",
            )
        index = min(disk.commit_index, disk.last_index)
        stored, committed = disk.entry(index), self._book.committed(index)
        if stored is not None and committed is not None and stored[0] != committed[0]:
            self._report(
                Rule.WRITES_IN_ORDER,
                f"stored commit index {disk.commit_index} while its disk still had another entry "
                f"{index}; after a power loss it would apply that one",
            )

    def wrote(self) -> None:
        """Check the metadata of a new snapshot."""
        snapshot, history = self._storage.snapshot, self._book.history
        if self._metadata is None or snapshot is None or snapshot[0] == self._snapshot_index:
            return
        index = self._snapshot_index = snapshot[0]
        term, members = self._metadata()
        committed = self._book.committed(index)
        if committed is not None and term != committed[0]:
            text = f"stored a snapshot of entry {index} with term {term}, not {committed[0]}"
            self._report(Rule.SNAPSHOT_METADATA, text)
        elif history is not None and members != history.at(index):
            self._report(
                Rule.SNAPSHOT_METADATA,
                f"stored a snapshot of entry {index} with {describe_members(members)}, but the log "
                f"up to there gives {describe_members(history.at(index))}",
            )

    def compare(self, view: MemberView) -> None:
        """Check that the disk has the state in memory, after all outputs are written."""
        disk = self._storage
        entry = disk.entry(view.last_index)
        last_term = view.last_term if entry is None else entry[0]
        stored = (disk.term, disk.vote, disk.last_index, last_term)
        in_memory = (view.term, view.vote, view.last_index, view.last_term)
        if stored != in_memory:
            text = "term {}, vote {} and a log that ends at entry {} of term {}"
            self._report(
                Rule.DISK_IS_MEMORY,
                f"has {text.format(*in_memory)}, but with all outputs written its disk has "
                f"{text.format(*stored)}",
            )
