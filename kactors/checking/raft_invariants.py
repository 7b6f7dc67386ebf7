"""A monitor for the safety properties of Raft, which checks every step of every member.

`RaftObserver` gets every event and remembers what must stay true. The cost of an event is
proportional to what it changes, so every step of a long run can be checked. The observer does not
depend on an implementation: it reads a `MemberView`, a log, and the content of the disk.

Sources: Raft paper, Figure 3 (election safety to state machine safety); the rest are the
promises that those rest on: section 5.2 (one vote in a term), section 5.1 (terms do not go
back), section 5.5 and Figure 2 (persist before answering), thesis 6.4 (reads).
"""

from collections.abc import Callable, Sequence
from typing import Any

import attrs

from kactors.checking.raft_view import (
    Ack,
    DurableState,
    LogView,
    MemberView,
    Promise,
    Role,
    Vote,
    holds,
    is_majority,
    members_text,
)
from kactors.checking.raft_violations import Invariant, Violation


@attrs.frozen
class _Decided:
    """A committed entry, and the term in which it was first known to be committed."""

    term: int
    payload: Any
    known_in: int


class _Seen:
    """The last view of a member in its current incarnation, and the terms in its log."""

    __slots__ = ("terms", "view")

    def __init__(self, view: MemberView) -> None:
        self.view = view
        self.terms: dict[int, int] = {}


class RaftObserver:
    """Monitors a cluster; only the first violation, ``broken``, is reliable.

    Attributes:
        broken: the first violation; ``None`` if there is none.
        excuses: returns whether a violation is passed over, so that it hides no later one.
        leaders: ``{term: member}`` of all leaders so far.
        highest: the highest index known to be committed.
        unseen: members that have run without being observed, and so may hold any entry.
    """

    def __init__(self) -> None:
        self.broken: Violation | None = None
        self.excuses: Callable[[Violation], bool] = lambda _: False
        self.leaders: dict[int, int] = {}
        self.highest = 0
        self.unseen: set[int] = set()
        self._seen: dict[int, _Seen] = {}
        self._disks: dict[int, DurableState] = {}
        #: Wiped disks, whose entries counted towards quorums while they existed.
        self._graves: dict[int, list[DurableState]] = {}
        # The saved term, vote and commit index.
        self._durable: dict[int, tuple[int, int | None, int]] = {}
        #: ``{(index, term): (term before, payload)}`` of every entry in any log ever.
        self._entries: dict[tuple[int, int], tuple[int | None, Any]] = {}
        self._decided: dict[int, _Decided] = {}
        #: ``{(member, life, term): candidate}``.
        self._votes: dict[tuple[int, int, int], int] = {}
        self._lives: dict[int, int] = {}
        self._wiped: set[int] = set()
        self._states: dict[int, Any] = {}
        #: The leader that committed `highest`, and its views just after and before that.
        self._latest: tuple[int, MemberView, MemberView] | None = None
        self._rewritten: dict[int, range] = {}

    def decided(self, index: int) -> tuple[int, Any] | None:
        """Return the term and payload of the entry committed at ``index``, or None if unknown."""
        entry = self._decided.get(index)
        return None if entry is None else (entry.term, entry.payload)

    def rewritten(self, member: int) -> range:
        """Return the indexes that the last change of a member's log removed or replaced."""
        return self._rewritten.get(member, range(0))

    def forget_logs(self) -> None:
        """Forget all entries, because later views will have empty logs."""
        self._decided.clear()
        self.highest, self._latest = 0, None
        for member, seen in self._seen.items():
            self._seen[member] = _Seen(
                seen.view._replace(commit_index=0, last_index=0, last_term=0)
            )

    # Lives

    def started(self, member: int, view: MemberView, log: LogView, disk: DurableState) -> None:
        """Record that a member has started with the state on ``disk``."""
        self._disks[member] = disk
        self.unseen.discard(member)
        floor, *_ = self._durable.get(member, (view.term,))
        if view.term < floor:
            self.note(
                Invariant.MONOTONE_TERM,
                f"Member {member} restarted in term {view.term}, but had saved term {floor}.",
                member,
            )
        durable = self._durable.get(member)
        if durable is not None:
            saved_term, saved_vote, saved_commit = durable
            # The commit index on disk may cover entries that the crash has lost.
            if view.commit_index < min(saved_commit, view.last_index):
                self.note(
                    Invariant.MONOTONE_COMMIT,
                    f"Member {member} restarted with commit index {view.commit_index}, although it "
                    f"had saved {saved_commit}.",
                    member,
                )
            self._durable[member] = (saved_term, saved_vote, min(saved_commit, view.commit_index))
        # From here on all is news: the log is read again whole.
        blank = view._replace(role=Role.FOLLOWER, commit_index=0, last_index=0, last_term=0)
        self._seen[member] = _Seen(blank)
        self.stepped(member, view, log)

    def stopped(self, member: int) -> None:
        """Record that a member has stopped or crashed."""
        self._seen.pop(member, None)

    def wiped(self, member: int) -> None:
        """Record that a member's disk was replaced by an empty one; its promises remain valid."""
        if member in self._disks:
            self._graves.setdefault(member, []).append(self._disks.pop(member))
        self._durable.pop(member, None)
        self._wiped.add(member)

    # Steps

    def stepped(self, member: int, view: MemberView, log: LogView) -> None:
        """Check the changes of a member's state after a step."""
        seen = self._seen[member]
        before = seen.view
        if view == before:
            return
        if view.term < before.term:
            self.note(
                Invariant.MONOTONE_TERM,
                f"The term of member {member} went back from {before.term} to {view.term}.",
                member,
            )
        elif view.term == before.term and self._breaks_vote(view.term, before.vote, view.vote):
            self.note(
                Invariant.VOTE_ONCE,
                _double_vote_message(member, view.term, before.vote, view.vote),
                member,
            )
        if (view.last_index, view.last_term) != (before.last_index, before.last_term):
            self._check_log(member, seen, view, log)
        if view.commit_index != before.commit_index:
            self._check_commit(member, before, view, log)
        if view.role is Role.LEADER and (
            before.role is not Role.LEADER or view.term != before.term
        ):
            self._check_leader(member, view, log)
        if before.recovering and not view.recovering and member in self._wiped:
            # The others have released it from what it promised before.
            self._wiped.discard(member)
            self._lives[member] = self._lives.get(member, 0) + 1
            self._check_release(member, view, log)
        seen.view = view

    def recheck_committed(self, member: int, log: LogView) -> None:
        """Read a member's committed entries again, because `stepped` looks only at a log's end."""
        view = self._seen[member].view
        for index in range(view.first_index, view.commit_index + 1):
            entry, decided = log.entry(index), self.decided(index)
            if entry is None or decided is None or entry == decided:
                continue
            if entry[1] or entry[0] != decided[0]:  # it may discard a command that it has applied
                self.note(
                    Invariant.STATE_MACHINE_SAFETY,
                    f"Member {member} replaced the committed entry {index}, "
                    f"{_short_repr(decided[1])} of term {decided[0]}, by {_short_repr(entry[1])} "
                    f"of term {entry[0]}.",
                    member,
                )

    def _breaks_vote(self, term: int, first: int | None, then: int | None) -> bool:
        """Return whether a change of a member's vote within a term can lead to a second leader.

        A vote for a loser may be cleared, or replaced by the winner, whose majority stays intact.
        """
        if first in (None, then):
            return False
        leader = self.leaders.get(term, first)
        return leader == first or then not in (None, leader)

    def _check_log(self, member: int, seen: _Seen, view: MemberView, log: LogView) -> None:
        terms, before = seen.terms, seen.view
        fresh: list[tuple[int, int, Any]] = []
        for index in range(view.last_index, view.first_index - 1, -1):
            entry = log.entry(index)
            assert entry is not None, f"member {member} has no entry at {index}: {view}"
            if terms.get(index) == entry[0]:
                break
            fresh.append((index, *entry))
        for index in range(view.last_index + 1, before.last_index + 1):
            terms.pop(index, None)
        leads = view.role is Role.LEADER and before.role is Role.LEADER
        lowest = fresh[-1][0] if fresh else view.last_index + 1
        self._rewritten[member] = range(lowest, before.last_index + 1)
        if leads and view.term == before.term and lowest <= before.last_index:
            self.note(
                Invariant.LEADER_APPEND_ONLY,
                f"Member {member}, leader of term {view.term}, removed or replaced entry {lowest} "
                "of its own log.",
                member,
            )
        for index, term, payload in reversed(fresh):
            terms[index] = term
            # Below the first index a snapshot may have replaced what we remember.
            previous = terms.get(index - 1) if index > view.first_index else None
            self._compare_entry(member, index, term, previous, payload)

    def _compare_entry(
        self, member: int, index: int, term: int, previous: int | None, payload: Any
    ) -> None:
        known = self._entries.setdefault((index, term), (previous, payload))
        if known[0] is None:
            self._entries[index, term] = (previous, known[1])
        elif previous is not None and previous != known[0]:
            self.note(
                Invariant.LOG_MATCHING,
                f"Entry {index} of term {term} follows an entry of term {previous} in the log of "
                f"member {member}, but one of term {known[0]} in another log.",
                member,
            )
        if known[1] != payload:
            self.note(
                Invariant.LOG_MATCHING,
                f"Entry {index} of term {term} is {_short_repr(payload)} in the log of member "
                f"{member}, "
                f"but {_short_repr(known[1])} in another log.",
                member,
            )

    def _check_commit(
        self, member: int, before: MemberView, view: MemberView, log: LogView
    ) -> None:
        if view.commit_index < before.commit_index:
            self.note(
                Invariant.MONOTONE_COMMIT,
                f"The commit index of member {member} went back from {before.commit_index} to "
                f"{view.commit_index}.",
                member,
            )
        if view.commit_index > view.last_index:
            self.note(
                Invariant.STATE_MACHINE_SAFETY,
                f"Member {member} committed entry {view.commit_index}, but its log ends at entry "
                f"{view.last_index}.",
                member,
            )
            return
        for index in range(max(before.commit_index + 1, view.first_index), view.commit_index + 1):
            entry = log.entry(index)
            assert entry is not None, f"member {member} has no committed entry at {index}: {view}"
            self._record_committed(member, index, entry, view.term)
        if view.commit_index > self.highest:
            self.highest = view.commit_index
            if view.role is Role.LEADER:
                self._latest = (member, view, before)
                self._check_quorum()

    def _record_committed(
        self, member: int, index: int, entry: tuple[int, Any], known_in: int
    ) -> None:
        decided = self._decided.get(index)
        if decided is None:
            self._decided[index] = _Decided(entry[0], entry[1], known_in)
        elif (decided.term, decided.payload) != entry:
            self.note(
                Invariant.STATE_MACHINE_SAFETY,
                f"Member {member} committed {_short_repr(entry[1])} of term {entry[0]} as entry "
                f"{index}, where {_short_repr(decided.payload)} of term {decided.term} was "
                "committed "
                "before.",
                member,
            )

    def _check_quorum(self, also: int | None = None) -> None:
        """Check that a quorum has the highest committed entry, and so all before it.

        Args:
            also: a member that has the entry, regardless of its disk.
        """
        if self._latest is None:
            return
        member, view, before = self._latest
        index = view.commit_index
        decided = self._decided.get(index)
        if decided is None:  # compacted before it was seen
            return
        term = decided.term
        holders = self._members_holding(index, term)
        if also is not None and also not in holders:
            holders.append(also)
        # The entry itself may have brought the present configuration.
        if any(
            is_majority(configuration.voters, holders)
            and (not configuration.outgoing or is_majority(configuration.outgoing, holders))
            for configuration in (view, before)
        ):
            return
        stored = f"{members_text(holders)} {'has' if len(holders) < 2 else 'have'} stored"
        needed = f"a majority of {members_text(view.voters)}"
        if view.outgoing:
            needed += f" and one of {members_text(view.outgoing)} are needed"
        else:
            needed += " is needed"
        self.note(
            Invariant.COMMITTED_ON_QUORUM,
            f"Member {member}, leader of term {view.term}, committed entry {index}, which "
            f"{'only ' if holders else ''}{stored}; {needed}.",
            member,
        )

    def _check_release(self, member: int, view: MemberView, log: LogView) -> None:
        """Check that a quorum remains without the lost disk of a member that may vote again."""
        self._graves.pop(member, None)
        has_all = view.last_index >= self.highest and log.entry(self.highest) is not None
        self._check_quorum(also=member if has_all else None)

    def _members_holding(self, index: int, term: int) -> list[int]:
        # A wiped member counts, too: until the others have decided without it, it does not
        # vote, so no leader can be elected by a majority that does not know of the entry.
        held = list(self._disks.items())
        for member, graves in self._graves.items():
            held.extend((member, grave) for grave in graves)
        return sorted({member for member, disk in held if holds(disk, index, term)} | self.unseen)

    def _check_leader(self, member: int, view: MemberView, log: LogView) -> None:
        first = self.leaders.setdefault(view.term, member)
        if first != member:
            self.note(
                Invariant.ELECTION_SAFETY,
                f"Members {first} and {member} were both leaders of term {view.term}.",
                member,
            )
        for index in range(self.highest, view.first_index - 1, -1):
            decided = self._decided.get(index)
            if decided is None or decided.known_in >= view.term:
                continue
            entry = log.entry(index)
            if entry is None or entry[0] != decided.term:
                actual = (
                    f"its log ends at entry {view.last_index}"
                    if entry is None
                    else f"its entry {index} is one of term {entry[0]}"
                )
                hint = ""
                if decided.term < decided.known_in:
                    hint = (
                        f" The entry was of term {decided.term}: a leader may count copies only of "
                        "entries of its own term (section 5.4.2 of the paper)."
                    )
                self.note(
                    Invariant.LEADER_COMPLETENESS,
                    f"Member {member} became leader of term {view.term} without entry {index}, "
                    f"which had been committed in term {decided.known_in}; {actual}.{hint}",
                    member,
                )
            return  # by log matching it has all before, too

    # Disks and messages

    def wrote(self, member: int, disk: DurableState) -> None:
        """Record that data of a member has become durable."""
        term, vote, commit_index = disk.term, disk.vote, disk.commit_index
        before = self._durable.get(member)
        if before is not None:
            saved_term, saved_vote, saved_commit = before
            if term < saved_term:
                self.note(
                    Invariant.MONOTONE_TERM,
                    f"Member {member} saved term {term} after term {saved_term}.",
                    member,
                )
            elif term == saved_term and self._breaks_vote(term, saved_vote, vote):
                self.note(
                    Invariant.VOTE_ONCE,
                    _double_vote_message(member, term, saved_vote, vote),
                    member,
                )
            if commit_index < saved_commit:
                self.note(
                    Invariant.MONOTONE_COMMIT,
                    f"Member {member} saved commit index {commit_index} after {saved_commit}.",
                    member,
                )
        self._durable[member] = (term, vote, commit_index)

    def sent(self, member: int, promises: Sequence[Promise], disk: DurableState) -> None:
        """Check that a member's disk supports the ``promises`` in a message that it sends."""
        for promise in promises:
            if isinstance(promise, Vote):
                self._check_vote(member, promise, disk)
            else:
                self._check_ack(member, promise, disk)

    def _check_vote(self, member: int, vote: Vote, disk: DurableState) -> None:
        if disk.term < vote.term or (disk.term == vote.term and disk.vote != vote.candidate):
            self.note(
                Invariant.PERSISTED_BEFORE_SENT,
                f"Member {member} sent a vote for member {vote.candidate} in term {vote.term} "
                "before it had saved it: its disk has "
                f"{'no vote' if disk.vote is None else f'a vote for member {disk.vote}'} in term "
                f"{disk.term}.",
                member,
            )
        key = (member, self._lives.get(member, 0), vote.term)
        first = self._votes.setdefault(key, vote.candidate)
        if first != vote.candidate:
            self.note(
                Invariant.VOTE_ONCE,
                _double_vote_message(member, vote.term, first, vote.candidate),
                member,
            )

    def _check_ack(self, member: int, ack: Ack, disk: DurableState) -> None:
        # In a newer term the entries may be replaced already, by a leader that cannot have been
        # elected if the acknowledgement counts: then it may leave.
        if disk.term < ack.term or (disk.term == ack.term and disk.last_index < ack.index):
            self.note(
                Invariant.PERSISTED_BEFORE_SENT,
                f"Member {member} acknowledged entry {ack.index} in term {ack.term} before it had "
                f"saved it: its disk has term {disk.term} and a log that ends at entry "
                f"{disk.last_index}.",
                member,
            )

    # State machines and reads

    def applied(self, member: int, index: int, expected: int, state: Any) -> None:
        """Check that a member applies entries in order, with the same result as others.

        Args:
            expected: the index that was due.
            state: identifies the resulting state.
        """
        if index != expected:
            self.note(
                Invariant.EXACTLY_ONCE,
                f"Member {member} applied entry {index} when entry {expected} was next.",
                member,
            )
        known = self._states.setdefault(index, state)
        if known != state:
            self.note(
                Invariant.STATE_MACHINE_SAFETY,
                f"After entry {index} the state machine of member {member} differs from that of "
                "another member.",
                member,
            )

    def restored(self, member: int, index: int, state: Any) -> None:
        """Check the state that a member has loaded from a snapshot at ``index``."""
        if self._states.setdefault(index, state) != state:
            self.note(
                Invariant.SNAPSHOT_IS_STATE,
                f"Member {member} restored a snapshot of entry {index} that differs from the state "
                "of other members after that entry.",
                member,
            )

    def answered(self, member: int, index: int, asked_at: int) -> None:
        """Check that a read at ``index`` is linearizable.

        ``asked_at`` is the value of `highest` when the read was requested.
        """
        if index < asked_at:
            self.note(
                Invariant.LINEARIZABLE_READ,
                f"Member {member} answered a read from its state after entry {index}, although "
                f"entry {asked_at} had been committed before the read began.",
                member,
            )

    def note(self, invariant: str, text: str, member: int, place: str = "", **fields: str) -> None:
        """Record a violation, unless there is an earlier one; other monitors may call this, too."""
        if self.broken is None:
            violation = Violation.of(invariant, text, member, place, **fields)
            if not self.excuses(violation):
                self.broken = violation


def _double_vote_message(member: int, term: int, first: int | None, then: int | None) -> str:
    first_name, other = (
        "itself" if voter == member else f"member {voter}" for voter in (first, then)
    )
    if then is None:
        return f"Member {member} voted for {first_name} in term {term}, and then forgot its vote."
    return f"Member {member} voted for {first_name} and for {other} in term {term}."


def _short_repr(payload: Any) -> str:
    text = repr(payload)
    return text if len(text) <= 60 else f"{text[:60]}..."
