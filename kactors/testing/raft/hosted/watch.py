"""Checks the state of a member on a simulated host after each of its steps.

Unlike a class that the harness calls, such a member can be caught in the middle of an update: it
may raise its term, wait for the disk, and only then give up its vote or its office. So a change of
the role, the term or the vote, a shorter log, and what may be half of a compaction count once the
member has come to rest. A change that a crash interrupts does not count at all.
"""

from typing import Any, Final

from kactors.checking.raft_view import MemberView, Role
from kactors.checking.raft_violations import Invariant
from kactors.evidence.notice import Notice
from kactors.search.error_locations import located
from kactors.testing.raft.checks.coverage import Circumstance
from kactors.testing.raft.hosted.evidence import Change
from kactors.testing.raft.hosted.state import Entry, State, StateReader
from kactors.testing.raft.simulation.world import Conduct
lazy from kactors.testing.raft.hosted.member import HostedProcess, Life

#: Longer than the steps of one update take, and shorter than any message.
_REST_NS: Final = 50_000
_COMPACTED: Final = (
    "the log was compacted, so the rules about logs were not checked after that: in the file "
    'that defines start(), set STATE = {"first_index": "ATTRIBUTE"} to the attribute of a member '
    "that grows by one with each entry that is dropped"
)
_NO_CANDIDATES: Final = (
    "no member was seen as a candidate, so one vote in a term was not checked: in the file that "
    'defines start(), set STATE = {"role": "ATTRIBUTE"} to the attribute of a member that tells '
    'candidates from followers, or STATE = {"vote": None} if there is none'
)


class _Blocked(BaseException):
    """An attribute of a member waits for a lock."""


class Watch:
    """The observed state of one member, over all its lives.

    Attributes:
        state: the latest state that counts.
        has_sent: whether the member has sent anything since it last voted.
    """

    #: The observer takes this for the member's disk; `entry` also covers compacted entries.
    last_index = 0

    def __init__(self, member: "HostedProcess") -> None:
        self._member = member
        self._world = member.world
        self._reader: StateReader | None = None
        self.state = self._latest = State()
        self._is_looking = self._is_waiting = self._is_new = self.has_sent = False
        self._applied = self._read_ns = 0
        self._unreadable_since_ns: int | None = None
        #: The commit index with which its log has become empty in this life, if it still is.
        self._emptied_at = 0
        #: The candidate that it has voted for in each term, and the term of the latest vote.
        self._votes: dict[int, str] = {}
        self._voted_in: int | None = None

    def started(self, life: "Life") -> None:
        """Begin to watch a life of the member."""
        assert life.glue is not None, "it has started the member"
        self._reader = StateReader(self._world.implementation.layout, life.glue.pointers, life.node)
        self._is_new, self._applied, self._read_ns = True, 0, self._world.now_ns
        self._unreadable_since_ns = None
        self._world.started(life)

    def stopped(self) -> None:
        """Forget what the member has not told anybody."""
        if self._voted_in is not None and not self.has_sent:
            self._votes.pop(self._voted_in, None)
        self._reader = self._voted_in = self._member.view = None
        self._is_waiting, self._emptied_at = False, 0

    def look(self) -> None:
        """Read the member's state; only its own threads may call this."""
        if self._is_looking:
            raise _Blocked
        if self._reader is None:
            return
        self._is_looking = True
        try:
            latest = self._with_placeholder_filled(self._reader.read())
        except (Exception, _Blocked) as error:  # noqa: BLE001 - it may be missing for a moment
            if self._unreadable_ns() > self._world.timeout_ns:
                why = "it waits for a lock" if isinstance(error, _Blocked) else located(error)
                text = (
                    f"at times a member's state could not be read: {why}; "
                    "in the file that defines start(), let the dictionary STATE name attributes "
                    "or functions that can always be read"
                )
                self._world.warn(Notice("state-unreadable", text))
            return
        finally:
            self._is_looking = False
        self._read_ns, self._unreadable_since_ns = self._world.now_ns, None
        self._member.promises.stepped(latest)
        if self._emptied_at and latest.log:
            self._check_new_beginning(latest)
        if latest == self._latest and (self._is_waiting or not self._is_new):
            return
        self._member.idle_steps = 0
        evidence = self._world.evidence
        if evidence is not None and not self._is_new:
            evidence.changes.append(
                Change(self._read_ns, self._member.member, self._latest, latest)
            )
        if latest.vote != self._latest.vote:
            self.has_sent = False
        self._latest, before = latest, self.state
        has_election_step = (
            latest.role != before.role or latest.term != before.term or latest.vote != before.vote
        )
        if self._is_new or has_election_step or self._is_cutting(before, latest):
            if not self._is_waiting:
                self._is_waiting = True
                self._world.after(_REST_NS, self._accept_at_rest, self._reader)
        else:
            self._accept()

    def _unreadable_ns(self) -> int:
        """Return for how long the state could not be read, since the disk or a pause held it up."""
        member, now_ns = self._member, self._world.now_ns
        if self._unreadable_since_ns is None:
            self._unreadable_since_ns = now_ns
        # A member may hold a lock, or be halfway through an update, for as long as these last.
        held_up_until_ns = max(member.sync_done_ns, member.resumed_ns)
        return now_ns - max(self._unreadable_since_ns, held_up_until_ns)

    def _is_cutting(self, before: State, state: State) -> bool:
        """Return whether a log may be in the middle of a truncation or of a compaction."""
        if "first_index" in self._world.implementation.layout.paths:
            # That number and the log may not fit each other yet, after anything but an append.
            return (state.dropped, state.log[: len(before.log)]) != (before.dropped, before.log)
        return state.last_index < before.last_index

    def _with_placeholder_filled(self, state: State) -> State:
        """Restore a first entry that stands for a snapshot: it has the right term, or is blank."""
        if state.dropped and state.log:
            first, index = state.log[0], state.dropped + 1
            # One step may both commit and compact the entry.
            known = self._world.observer.decided(index) or self.state.entry(index)
            if known is not None and (first.term == known[0] or not any(first)):
                return state._replace(log=(Entry(*known), *state.log[1:]))
        return state

    def peek(self) -> State | None:
        """Return the member's state in the middle of a step; None if it cannot be read now."""
        if self._is_looking or self._reader is None:
            return None
        self._is_looking = True
        try:
            return self._reader.read()
        except Exception, _Blocked:  # noqa: BLE001 - an update is under way
            return None
        finally:
            self._is_looking = False

    def _accept_at_rest(self, reader: StateReader, *, was_busy: bool = False) -> None:
        member = self._member
        if reader is not self._reader:
            return
        is_busy = bool(member.pauses or member.host.files.mirror.syncs)
        if is_busy or was_busy:
            wait_ns = self._world.timeout_ns // 1000 if is_busy else _REST_NS
            self._world.after(wait_ns, lambda: self._accept_at_rest(reader, was_busy=is_busy))
        else:
            self._is_waiting = False
            self._accept()

    def _accept(self) -> None:
        """Check the latest state against the rules."""
        world, member, before = self._world, self._member, self.state
        state, is_new, self._is_new = self._latest, self._is_new, False
        if world.sees_logs and self._has_lost_its_indexes(state, is_new=is_new):
            world.lose_sight_of_logs(_COMPACTED)
            shape = world.implementation.layout.shape
            if shape is not None and shape.index is not None and not is_new:
                self._emptied_at = before.commit_index
        if not world.sees_logs:
            state = State(*state[:3])
        # By Figure 2 a follower's commit index may go back, and some let it pass their log's end.
        commit = max(0, min(state.commit_index, state.last_index))
        if not is_new and world.sees_logs:
            commit = max(commit, before.commit_index)
        self.state = state = state._replace(commit_index=commit)
        if not is_new and "term" in world.implementation.layout.paths:
            self._check_vote(before, state)
        last = state.entry(state.last_index)
        view = MemberView(
            state.role,
            state.term,
            world.candidates.get(state.vote or ""),
            commit,
            state.dropped + 1,
            state.last_index,
            last.term if last else 0,
            tuple(world.processes),
        )
        member.view = view
        self._tell_observer(view, is_new=is_new)
        if state.log[: len(before.log)] != before.log:
            world.observer.recheck_committed(member.member, state)
        world.coverage.stepped(member.member, view)
        rewritten = world.observer.rewritten(member.member) if state.log != before.log else range(0)
        if is_new and member.boot > 1:
            member.note(Circumstance.RESTARTED)
        elif rewritten:
            member.note(Circumstance.TRUNCATING)
        elif state.last_index > before.last_index and state.role is Role.FOLLOWER:
            world.last_acknowledger = member.member
        if world.recorder is not None:
            world.recorder.viewed(world.now_ns, member.member, view, rewritten)
        for index in range(self._applied + 1, commit + 1):
            world.committed(member.member, index, state.entry(index))
        self._applied = commit

    def _tell_observer(self, view: MemberView, *, is_new: bool) -> None:
        observer, member = self._world.observer, self._member.member
        has_terms = "term" in self._world.implementation.layout.paths
        role = view.role if has_terms else Role.FOLLOWER
        # A first term of -1 may follow None or 0, once the member has read its disk.
        view = view._replace(vote=None, role=role, term=max(0, view.term))
        if is_new:
            disk: Any = self  # the real one cannot be read: a missing sync shows after a restart
            observer.started(member, view, self.state, disk)
        else:
            observer.stepped(member, view, self.state)

    def _has_lost_its_indexes(self, state: State, *, is_new: bool) -> bool:
        """Return whether a log has been compacted, and nothing says by how many entries."""
        observer, layout = self._world.observer, self._world.implementation.layout
        if layout.shape is None or "first_index" in layout.paths:
            return False
        if layout.shape.index is not None:  # which tells, unless no entry is left
            is_leader, before = state.role is Role.LEADER, self.state
            was_leader = before.role is Role.LEADER and before.term == state.term
            if is_leader and was_leader and before.last_index > state.commit_index:
                return False  # no snapshot has entries that are not committed
            had_entries = is_leader or (bool(before.log) and not is_new)
            return had_entries and not state.log and state.commit_index > 0
        if "compaction" not in layout.paths:
            return False
        # The second entry, because the first may be a placeholder for the snapshot.
        first, second = observer.decided(2), state.entry(2)
        has_moved = (
            first is not None
            and second not in (None, first)
            and any(observer.decided(index) == second for index in range(3, observer.highest + 1))
        )
        is_short = state.commit_index > state.last_index and (
            state.role is Role.LEADER
            or state.last_index < self.state.commit_index
            or state.entry(1) != observer.decided(1)
        )
        return has_moved or is_short or _has_lost_its_front(self.state.log, state.log)

    def _check_new_beginning(self, state: State) -> None:
        """Check that a log which was emptied goes on after its committed entries."""
        member, first = self._member.member, state.dropped + 1
        committed, self._emptied_at = self._emptied_at, 0
        if first < committed:  # the last of them may stand for the snapshot
            text = (
                f"Member {member} emptied its log when entry {committed} was committed. That was "
                f"no compaction, because the log then began again with entry {first}."
            )
            self._world.observer.note(Conduct.KEEPS_COMMITTED, text, member)

    def _check_vote(self, before: State, state: State) -> None:
        """Check that the member's vote cannot help two candidates of one term.

        The vote of an earlier term may linger, a member may clear its vote or give it to the known
        leader, and a candidate may give up. None of that is a second vote.
        """
        world, member, term, vote = self._world, self._member.member, state.term, state.vote
        has_changed = state.role != before.role or state.term != before.term
        is_candidate = state.role is not Role.FOLLOWER and has_changed
        skips_campaign = is_candidate and state.role is Role.LEADER
        if skips_campaign and vote is not None and vote == before.vote and not world.candidates:
            world.warn(Notice("state-not-observed", _NO_CANDIDATES, part="candidate"))
        if vote is None or (vote == before.vote and not is_candidate):
            return
        if is_candidate and vote != before.vote:
            world.candidates.setdefault(vote, member)
        candidate = world.candidates.get(vote)
        if candidate not in (None, member):
            world.last_voter = member
        leader = world.observer.leaders.get(term)
        if candidate is None or candidate == leader or (candidate == member) != is_candidate:
            return
        first = self._votes.setdefault(term, vote)
        earlier = world.candidates[first]
        self._votes[term], self._voted_in = vote, term
        if first != vote and (earlier != member or leader == member):
            names = ["itself" if one == member else f"member {one}" for one in (earlier, candidate)]
            text = f"Member {member} voted for {names[0]} and for {names[1]} in term {term}."
            world.observer.note(Invariant.VOTE_ONCE, text, member)

    def entry(self, index: int) -> Entry | None:
        """Return a committed entry if the member may have it on its disk; else None.

        It may acknowledge entries before it comes to rest, and an acknowledgement may arrive when
        it has restarted and not yet read its files.
        """
        if (decided := self._world.observer.decided(index)) is None:
            return None
        entry, states = Entry(*decided), (self.state, self._latest, self._member.promises.owed)
        return entry if any(state.has(index, entry) for state in states) else None


def _has_lost_its_front(earlier: tuple[Entry, ...], log: tuple[Entry, ...]) -> bool:
    """Return whether the last commands of a log have moved to its front, after any placeholder."""
    ends = (earlier[start:] for start in range(2, len(earlier)))
    return log[: len(earlier)] != earlier and any(
        log[1 : len(end) + 1] == end and any(entry.commands for entry in end) for end in ends
    )
