"""The reference log, against which every member is checked.

`Truth` is called whenever a member applies an entry. The first member determines the entry, which
the `Model` then applies as well; every other member must apply the same entry with the same result.
"""

from collections.abc import Callable, Sequence

from kactors.etcd.key_range import KeyRange
from kactors.etcd.server.applier import MemberUpdated
from kactors.etcd.server.store import Store
from kactors.raft.messages import Entry
from kactors.testing.etcd.model import Model
from kactors.testing.etcd.violation import Promise, Violation, shown
from kactors.wire import decode

_ALL = KeyRange.of(b"\0", b"\0")


class Truth:
    """The committed entries, and the last one that each member has applied.

    Args:
        now_ns: returns the true time.

    Attributes:
        broken: the first promise that was not kept.
        model: the state after all that is known.
    """

    def __init__(self, now_ns: Callable[[], int]) -> None:
        self.broken: Violation | None = None
        self.model = Model()
        self._now_ns = now_ns
        #: index -> (term, data, change); the first entry is at 1 or after the first snapshot.
        self._entries: dict[int, tuple[int, bytes, object]] = {}
        #: index -> (revision, compacted, leases) after it.
        self._after: dict[int, tuple[int, int, tuple[int, ...]]] = {}
        self._applied: dict[str, int] = {}

    @property
    def last_index(self) -> int:
        """The last index that any member has applied."""
        return max(self._after, default=0)

    def applied_index(self, member: str) -> int:
        """Return the last index that a member has applied, even if it is down now."""
        return self._applied.get(member, 0)

    def note(self, promise: Promise, text: str, detail: str = "") -> None:
        """Record a violation, unless there is an earlier one."""
        if self.broken is None:
            self.broken = Violation(promise, text, detail)

    # What members do --------------------------------------------------------------------------

    def began(self, member: str, store: Store) -> None:
        """Record that a member has started, or loaded a snapshot."""
        index = store.applied_index
        self._applied[member] = index
        if not self._after:
            self._after[index] = (self.model.revision, self.model.compacted, self.model.leases)
        if index and index not in self._after:
            text = f"Member {member} began at entry {index}, which no member has applied."
            self.note(Promise.ONE_LOG, text, "start")
            return
        self.check_whole(member, store)

    def applied(self, member: str, entries: Sequence[Entry], store: Store) -> None:
        """Check the entries that a member has applied to ``store``."""
        before = self._applied.get(member, 0)
        for entry in entries:
            self._check_applied_entry(member, entry)
        self._applied[member] = entries[-1].index
        if self.broken is not None:
            return
        if store.applied_index != entries[-1].index:
            self.note(
                Promise.EXACTLY_ONCE,
                f"Member {member} was given entries up to {entries[-1].index}, but its store is "
                f"at entry {store.applied_index}.",
                "index",
            )
            return
        self._compare_revisions_and_leases(member, store)
        self._compare_history(member, store, self._after.get(before, (1, 0, ()))[0])

    def _check_applied_entry(self, member: str, entry: Entry) -> None:
        index = entry.index
        if index != self._applied.get(member, 0) + 1:
            self.note(
                Promise.EXACTLY_ONCE,
                f"Member {member} applied entry {index} after {self._applied.get(member, 0)}.",
                "order",
            )
        self._applied[member] = index
        content = (entry.term, entry.data, entry.change)
        known = self._entries.get(index)
        if known is None:
            if index in self._after or index != self.last_index + 1:
                text = f"Member {member} applied entry {index}, before which entries are missing."
                self.note(Promise.ONE_LOG, text, "gap")
                return
            self._entries[index] = content
            if entry.data:
                command = decode(entry.data)
                if not isinstance(command, MemberUpdated):
                    self.model.apply(entry.term, command, self._now_ns())
            self._after[index] = (self.model.revision, self.model.compacted, self.model.leases)
        elif known != content:
            self.note(
                Promise.ONE_LOG,
                f"Member {member} applied {_shown(content)} as entry {index}, where another member "
                f"had applied {_shown(known)}.",
                "entry",
            )

    # What they come to ------------------------------------------------------------------------

    def _compare_revisions_and_leases(self, member: str, store: Store) -> None:
        """Check revisions and leases."""
        index = store.applied_index
        revision, compacted, leases = self._after[index]
        self._compare_state(member, index, "revision", store.mvcc.revision, revision)
        self._compare_state(member, index, "compact revision", store.mvcc.compacted, compacted)
        self._compare_state(
            member, index, "leases", tuple([lease.id for lease in store.lessor]), leases
        )

    def _compare_history(self, member: str, store: Store, since: int) -> None:
        """Check all changes after a revision."""
        mvcc, index = store.mvcc, store.applied_index
        since = max(since, mvcc.compacted)
        actual = [change.kv for change in mvcc.log[mvcc.position(since + 1) :]]
        upto = self._after[index][0]
        expected = [
            kv
            for change in self.model.history[max(0, since - 1) : upto - 1]
            for kv, _ in change.changes
        ]
        self._compare_state(member, index, f"changes after {since}", actual, expected)

    def check_whole(self, member: str, store: Store) -> None:
        """Check the complete state of a member at its applied index."""
        index = store.applied_index
        if index not in self._after or self.broken is not None:
            return
        self._compare_revisions_and_leases(member, store)
        mvcc = store.mvcc
        if self.broken is None:
            state = self.model.state(self._after[index][0])
            self._compare_state(member, index, "keys", mvcc.range(_ALL), list(state.values()))
            self._compare_history(member, store, mvcc.compacted)
            hanging = {kv.key: kv.lease for kv in state.values() if kv.lease}
            actual = {key: lease.id for lease in store.lessor for key in lease.keys}
            self._compare_state(member, index, "keys of leases", actual, hanging)

    def _compare_state(
        self, member: str, index: int, name: str, actual: object, expected: object
    ) -> None:
        if actual != expected:
            text = (
                f"After entry {index} member {member} has the {name} {shown(actual):.300}, but "
                f"the log gives {shown(expected):.300}."
            )
            self.note(Promise.ONE_STATE, text, name.split(" after ", maxsplit=1)[0])


def _shown(entry: tuple[int, bytes, object]) -> str:
    """Return an entry for messages."""
    term, data, change = entry
    return f"{shown(decode(data) if data else change):.300} of term {term}"
