"""Checks that a member on a simulated host comes back with what it has promised to its peers.

Neither its messages nor its files can be read, and a correct member may send one thing while it
still saves another. So a term, a vote or a committed entry counts as promised only in two cases:

* Since the member has had it, it has led, or has sent something to the candidate or the leader of
  that term. It has then had half an election timeout without a sync or a pause, in which any Raft
  that means to save it has done so.
* An election or a commit has depended on it: without it, no majority has the vote or the entry.

``start`` may return a member before that has read its files. So a member is judged only when it has
a term, and has sent something or rested again.
"""

from collections import deque
from enum import nonmember
from typing import Final, NamedTuple

from kactors.checking.raft_view import Role
from kactors.checking.raft_violations import RaftCheck
from kactors.testing.raft.hosted.state import State
lazy from kactors.testing.raft.hosted.member import HostedProcess

#: Calls of `Promises.rest`, a tenth of an election timeout apart, after which all is saved.
_RESTS: Final = 6


class Durability(RaftCheck):
    """The rules about promises; the values are readable descriptions."""

    group = nonmember("durability")

    TERM = "durability: a term that a member has acted in survives its restart"
    VOTE = "durability: a vote that a member has sent survives its restart"
    ENTRY = "durability: an entry that a member has acknowledged survives its restart"


class Ballot(NamedTuple):
    """A vote for a member that was a candidate at that time; ``key`` is that of `State.vote`."""

    term: int
    key: str
    candidate: int


class _Told(NamedTuple):
    """The state in which a member has last led or answered its leader, and its last sent vote."""

    state: State = State()
    ballot: Ballot | None = None


class _Debt(NamedTuple):
    """The promises with which a member has stopped.

    Attributes:
        state: its last state.
        ballot: the last vote that it has sent.
        settled: the part of this that it has had the time to save.
        committed: the highest index that was committed by then.
    """

    state: State
    ballot: Ballot | None
    settled: _Told
    committed: int


class Promises:
    """The promises of one member, over all its lives.

    Attributes:
        lost: the rule that it has broken last, with the term or the index; None if there is none.
    """

    def __init__(self, member: "HostedProcess") -> None:
        self._member = member
        self._world = member.world
        self._leaders = member.world.observer.leaders
        self._state = State()
        self._first_term: int | None = None
        self._highest_term = 0
        self._ballot: Ballot | None = None
        self._told = _Told()
        self._recipients: set[int] = set()
        self._rests: deque[_Told] = deque(maxlen=_RESTS)
        #: The term and the key of each vote that it has shown, and has not lost in a restart.
        self._votes: set[tuple[int, str | None]] = set()
        self._debt: _Debt | None = None
        #: Its states since its restart, until it is judged.
        self._states: list[State] = []
        self.lost: tuple[Durability, int] | None = None

    @property
    def owed(self) -> State:
        """The state with which the member has stopped, until it is judged; else an empty one."""
        return State() if self._debt is None else self._debt.state

    def sent(self, peer: int) -> None:
        """Record that the member sends something, in a state that its next step will show."""
        self._recipients.add(peer)

    def stepped(self, state: State) -> None:
        """Record the state after a step."""
        if self._first_term is None:
            self._first_term = state.term
        if state[1:3] != self._state[1:3]:
            self._note_vote(state)
        self._state = state
        if self._debt is not None and [state] != self._states[-1:]:
            self._states.append(state)
        if self._recipients:
            ballot = self._ballot
            is_sent = ballot is not None and (
                ballot.candidate in self._recipients or state.role is Role.LEADER
            )
            # A candidate may raise its term only to ask for pre-votes, and a follower promises
            # nothing by what it sends to other followers.
            leader = self._leaders.get(state.term)
            is_told = state.role is not Role.CANDIDATE and (
                leader in self._recipients or leader == self._member.member
            )
            self._told = _Told(
                state if is_told else self._told.state, ballot if is_sent else self._told.ballot
            )
            self._recipients.clear()
            self._judge(has_acted=True)

    def _all(self) -> list["Promises"]:
        return [self._world.member(member).promises for member in self._world.processes]

    def _note_vote(self, state: State) -> None:
        self._highest_term = max(self._highest_term, state.term)
        self._votes.add((state.term, state.vote))
        if self._told.ballot is not None and self._told.ballot.term == state.term:
            # It has given up that vote by itself, which `Watch` judges.
            self._told = self._told._replace(ballot=None)
        self._state, self._ballot = state, None
        if state.term == self._first_term == 0:  # it also shows this term before it reads its disk
            return
        for other in self._all():
            # Not a vote that is given to a known leader, or that lingers from an earlier term.
            if state.vote is not None and other._state[:3] == (Role.CANDIDATE, *state[1:3]):
                self._ballot = Ballot(state.term, state.vote, other._member.member)

    def rest(self) -> None:
        """Count a tenth of an election timeout, unless the member cannot have saved in it."""
        member = self._member
        if member.view is not None and not (member.pauses or member.host.files.mirror.syncs):
            self._rests.append(self._told)
            if len(self._rests) == _RESTS:
                self._judge(has_acted=False)

    def stopped(self) -> None:
        """Keep the promises until the member is back; unjudged ones of an earlier life remain."""
        settled = self._rests[0] if len(self._rests) == _RESTS else _Told()
        if self._debt is None and self._world.implementation.saves:
            self._debt = _Debt(
                self._state, self._told.ballot, settled, self._world.observer.highest
            )
        self._ballot, self._told = None, _Told()
        for collection in (self._rests, self._states, self._recipients):
            collection.clear()

    # After a restart

    def _judge(self, *, has_acted: bool) -> None:
        debt = self._debt
        if debt is None or not self._states or self._state.term <= (self._first_term or 0):
            return
        if self._check_vote(debt) or self._check_term(debt):
            self._debt = None
        elif has_acted:  # some read their log later than their term
            self._debt = None
            self._check_entries(debt)

    def _report(self, rule: Durability, number: int, text: str) -> None:
        member = self._member.member
        self.lost = rule, number
        self._world.observer.note(rule, f"Member {member} came back {text}.", member)

    def _is_majority(self, count: int) -> bool:
        return 2 * count > len(self._world.processes)

    def _check_vote(self, debt: _Debt) -> bool:
        if debt.ballot is None:
            return False
        term, key, candidate = debt.ballot
        is_own = candidate == self._member.member
        since = [state for state in self._states if state.term >= term]
        if (since and since[0].term > term) or any(
            state.term == term
            and state.vote is not None
            and (is_own or state.role is not Role.CANDIDATE)
            for state in since
        ):
            return False
        self._votes.discard((term, key))
        bound = sum(
            other._highest_term > term
            or (term, key) in other._votes
            or other._member.member in self._world.observer.unseen
            for other in self._all()
        )
        was_needed = self._leaders.get(term) == candidate and not self._is_majority(bound)
        if debt.ballot != debt.settled.ballot and not was_needed:
            return False
        first = self._states[0].term
        vote = "with which it had led" if is_own else f"that it had sent to member {candidate} in"
        text = f"without the vote {vote} term {term}"
        if first < term:
            text = f"in term {first}, {text}"
        self._report(Durability.VOTE, term, text)
        return True

    def _check_term(self, debt: _Debt) -> bool:
        term = min(debt.settled.state.term, debt.state.term)
        if any(state.term >= term for state in self._states):
            return False
        text = f"in term {self._states[0].term}, although it had sent messages in term {term}"
        self._report(Durability.TERM, term, text)
        return True

    def _check_entries(self, debt: _Debt) -> None:
        world, before = self._world, debt.state
        indexes = range(before.dropped + 1, before.last_index + 1)
        # A snapshot may have replaced the log, unless a command is still in its place.
        if "compaction" in world.implementation.layout.paths and not any(
            entry.commands and entry == before.entry(index)
            for index, entry in enumerate(self._states[0].log, self._states[0].dropped + 1)
        ):
            return
        lost = [
            index
            for index in indexes
            if world.observer.decided(index) == before.entry(index)
            and not any(state.has(index, before.entry(index)) for state in self._states)
        ]
        settled = debt.settled.state
        # A leader may send entries before it saves them, as long as it does not count itself.
        last = settled.commit_index if settled.role is Role.LEADER else debt.committed
        promised = [
            index
            for index in lost
            if (index <= last and settled.entry(index) == before.entry(index))
            or not self._is_majority(sum(other._may_have(index) for other in self._all()))
        ]
        if promised:
            text = f"without entry {promised[0]}, which it had acknowledged and which is committed"
            self._report(Durability.ENTRY, promised[0], text)

    def _may_have(self, index: int) -> bool:
        member = self._member
        return member.member in self._world.observer.unseen or member.watch.entry(index) is not None
