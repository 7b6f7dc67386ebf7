"""The rules of elections: timers, votes, pre-votes, and the protection of a leader.

Source: paper, Figure 2 and section 5.2; thesis, sections 3.10, 4.2.3 and 9.6.
"""

from collections.abc import Callable
from typing import Final

from kactors.checking.raft_view import MemberView, Role, members_text
from kactors.testing.raft.adapters.meanings import Meaning, TimeoutNow, VoteReply, VoteRequest
from kactors.testing.raft.checks.configurations import (
    describe_members,
    has_quorum,
    is_voter,
    members_of,
)
from kactors.testing.raft.checks.rules.rulebook import Rule, Rulebook

#: Equal timeouts in a row are reported when the odds against them are this high.
_IMPOSSIBLE_ODDS: Final = 10**10


class ElectionRules:
    """The elections of one member, from its start to its stop.

    Implementations differ in what restarts the election timer. So there are two counts: one since
    the last event that must restart it, and one since the last event that may.

    Args:
        is_installing: returns whether a leader's snapshot is not on the member's disk yet.

    Attributes:
        ticks: the ticks since the start.
        leader: the leader that the member has heard in its present term and role.
        heard_at: the tick of that leader's last message.
        lease_ticks: the ticks for which the member must still protect the leader of its last life.
    """

    def __init__(self, book: Rulebook, member: int, is_installing: Callable[[], bool]) -> None:
        self._book = book
        self._member = member
        self._is_installing = is_installing
        self._timeout = book.knobs.election_ticks
        self.ticks = self.heard_at = self.lease_ticks = 0
        self.leader: int | None = None
        self._must_wait_from = -self._timeout
        self._may_wait_from = self._drained_at = 0
        self._is_overdue = False
        self._last_wait = self._equal_waits = 0
        self._forced_terms: set[int] = set()
        #: The answers to the member's own campaigns in this term, as ``(voter, is a pre-vote)``.
        self._granted: set[tuple[int, bool]] = set()
        self._refused: set[tuple[int, bool]] = set()
        #: The request of the present campaign, and the grants that certainly count for it.
        self._asked: VoteRequest | None = None
        self._fresh: set[int] = set()
        #: Whether a pre-vote may have replaced it; its requests may still be waiting for the disk.
        self._may_be_replaced = False
        #: What the next output owes to candidates, and the pre-votes that it must not grant.
        self._owed: dict[tuple[int, bool], tuple[bool, VoteRequest]] = {}
        self._unasked: set[int] = set()
        self._forbidden: dict[int, tuple[Rule, str] | None] = {}

    def _report(self, rule: Rule, text: str) -> None:
        self._book.report(rule, self._member, text)

    def _may_campaign(self, view: MemberView) -> bool:
        return is_voter(view, self._member) and not view.recovering and not self._is_installing()

    # Timers

    def ticked(self, before: MemberView) -> None:
        """Count a tick, before its effects are looked at."""
        self.ticks += 1
        if before.role is Role.LEADER:
            return
        if self._asked is not None and self.ticks - self._must_wait_from >= self._timeout:
            self.may_have_restarted()
        if self.has_lost_leader() and self._may_campaign(before):
            self._is_overdue = True

    def may_have_restarted(self) -> None:
        """Forget the present campaign, because a pre-vote may have replaced it unseen."""
        self._fresh.clear()
        self._may_be_replaced = True
        if self._asked is not None and not self._asked.pre_vote:
            self._asked = None

    def heard(self, leader: int) -> None:
        """Record a message from the leader of the member's term."""
        self.leader = leader
        self.heard_at = self._must_wait_from = self._may_wait_from = self.ticks
        self._is_overdue = False

    def hears_leader(self) -> bool:
        """Return whether the member has heard its leader within an election timeout."""
        return self.leader is not None and self.ticks - self.heard_at < self._timeout

    def has_lost_leader(self) -> bool:
        """Return whether the longest election timeout has passed without a leader or a vote."""
        return self.ticks - self._may_wait_from >= 2 * self._timeout

    def protection_ticks(self) -> int:
        """Return the whole ticks for which the member still has to protect its leader."""
        return self.heard_at + self._timeout - self.ticks - 1 if self.hears_leader() else 0

    def _may_restart_timer(self, *, campaigns: bool = False) -> None:
        wait = self.ticks - self._may_wait_from
        self._may_wait_from, self._is_overdue = self.ticks, False
        # After many ticks at once, the moment of the campaign is unknown.
        if campaigns and wait >= self._timeout and self.ticks - self._drained_at <= 1:
            self._equal_waits = self._equal_waits + 1 if wait == self._last_wait else 0
            self._last_wait = wait
            if self._timeout**self._equal_waits >= _IMPOSSIBLE_ODDS:
                self._report(
                    Rule.RANDOM_TIMEOUTS,
                    f"waited exactly {wait} ticks before each of {self._equal_waits + 1} campaigns",
                )

    # Terms and roles

    def changed(
        self, before: MemberView, view: MemberView, cause: Meaning | None, *, told: bool
    ) -> None:
        """Check a new term or role; ``told`` says that the driver has asked for a campaign."""
        opened = view.term > before.term and view.vote == self._member
        forced = isinstance(cause, TimeoutNow) and cause.term >= before.term
        began = (before.role is Role.FOLLOWER and view.role is not Role.FOLLOWER) or (
            opened and not isinstance(cause, VoteReply)
        )
        if began or opened or view.role is Role.LEADER:
            self._check_campaign(view, is_asked_for=forced or told or not began)
        if (began or opened) and view.role is Role.CANDIDATE:
            self._unasked = {*view.voters, *view.outgoing} - {self._member}
        if opened and forced:
            self._forced_terms.add(view.term)
        elif opened and self._book.pre_vote:
            self._check_supporters(view, pre_vote=True)
        elif not opened and view.term > max(before.term, cause.term if cause else 0):
            self._report(Rule.TERMS, f"went from term {before.term} to {view.term} without cause")
        if view.term != before.term:
            self._granted.clear()
            self._refused.clear()
        if view.role is Role.LEADER:
            self._check_supporters(view, pre_vote=False)
        self._may_restart_timer(campaigns=began and not forced and not told)
        if began or opened:
            self._must_wait_from = self.ticks
        self.leader = self._asked = None
        self._may_be_replaced = False
        self._fresh.clear()

    def _check_campaign(self, view: MemberView, *, is_asked_for: bool) -> None:
        waited = self.ticks - self._must_wait_from
        if not self._may_campaign(view):
            reason = "has lost its disk" if view.recovering else "is still installing a snapshot"
            reason = reason if is_voter(view, self._member) else "is not a voter"
            self._report(Rule.VOTERS_LEAD, f"campaigned although it {reason}")
        elif waited < self._timeout and not is_asked_for:
            self._report(
                Rule.WAITS,
                f"campaigned {waited} ticks after it had heard a leader, voted or campaigned; the "
                f"election timeout is {self._timeout} ticks",
            )

    def _check_supporters(self, view: MemberView, *, pre_vote: bool) -> None:
        supporters = {self._member} | {voter for voter, pre in self._granted if pre == pre_vote}
        if not has_quorum(view, supporters):
            self._report(
                Rule.ASKS_FIRST if pre_vote else Rule.ELECTED_BY_QUORUM,
                f"{'began' if pre_vote else 'became leader of'} term {view.term} with the "
                f"{'pre-votes' if pre_vote else 'votes'} of only "
                f"{members_text(sorted(supporters))}; it has {describe_members(members_of(view))}",
            )

    def told_to_campaign(self, request: TimeoutNow, before: MemberView, view: MemberView) -> None:
        """Check that the target of a transfer begins a term."""
        is_due = request.term == before.term == view.term and before.role is Role.FOLLOWER
        if is_due and self._may_campaign(before):
            self._report(Rule.TRANSFERS, "did not begin a term when its leader asked it to")

    # As a voter

    def requested(
        self, sender: int, request: VoteRequest, before: MemberView, view: MemberView
    ) -> None:
        """Check what a request for a vote has changed, and note the answer that is due."""
        is_newer = request.term > before.term
        logs = (request.last_term, request.last_index), (before.last_term, before.last_index)
        objection = self._objection(sender, request, before)
        if request.pre_vote:
            if (view.term, view.vote) != (before.term, before.vote):
                self._report(
                    Rule.PRE_VOTE_IS_FREE,
                    f"changed its term or vote when member {sender} only asked for a pre-vote",
                )
            # Of several requests before one output, one that may be granted is enough.
            if objection is None or sender not in self._forbidden:
                self._forbidden[sender] = objection
        elif view.vote == sender and view.term == request.term:
            self._may_restart_timer()
            if (before.term, before.vote) != (view.term, sender):
                self._must_wait_from = self.ticks
                if objection is not None:
                    self._report(objection[0], f"voted for member {sender}, {objection[1]}")
        elif view.term > before.term and objection and objection[0] is Rule.PROTECTS:
            self._report(Rule.PROTECTS, f"adopted the term of candidate {sender}, {objection[1]}")
        # A pre-vote may be refused for a leader's sake even without check-quorum (thesis, 9.6).
        is_sticky = self._book.check_quorum or self._book.has_leases or request.pre_vote
        if is_sticky and not request.forced and self._may_protect(before):
            return
        if is_newer and not request.pre_vote and view.term < request.term:
            self._report(Rule.TERMS, f"ignored term {request.term} of candidate {sender}")
        if request.pre_vote:
            # Of two equal rivals, one may go first.
            is_free = is_newer and not (before.role is Role.CANDIDATE and logs[0] == logs[1])
        else:
            is_open = before.vote == sender or (before.vote is None and self.leader is None)
            is_free = is_newer or (request.term == before.term and is_open)
        must_grant = is_free and objection is None and bool(before.voters)
        if must_grant or (sender, request.pre_vote) not in self._owed:
            self._owed[sender, request.pre_vote] = must_grant, request

    def _objection(
        self, sender: int, request: VoteRequest, before: MemberView
    ) -> tuple[Rule, str] | None:
        """Return the rule that forbids the vote, with the reason; None if none does."""
        if self._book.check_quorum and request.term > before.term and not request.forced:
            if before.role is Role.LEADER:
                return Rule.PROTECTS, "although it was the leader itself"
            if self.hears_leader() and sender != self.leader:
                since = self.ticks - self.heard_at
                return Rule.PROTECTS, f"{since} ticks after it had heard leader {self.leader}"
            if self.ticks < self.lease_ticks and before.last_index:
                return Rule.PROTECTS, "although it had confirmed a lease just before its restart"
        if (request.last_term, request.last_index) < (before.last_term, before.last_index):
            return Rule.VOTES_FOR_CURRENT_LOG, "whose log is behind its own"
        if before.recovering:
            return Rule.VOTES_FOR_CURRENT_LOG, "although it has lost its disk"
        return None

    def backs_lease(self, before: MemberView) -> bool:
        """Return whether a follower may ignore a newer term to keep its leader's lease safe."""
        return self._book.has_leases and before.role is Role.FOLLOWER and self._may_protect(before)

    def _may_protect(self, before: MemberView) -> bool:
        """Return whether the member may drop requests for votes, even those of its own leader."""
        if before.role is Role.LEADER:
            return True
        if self._book.has_leases and self.ticks < self._timeout:
            return True
        return self.leader is not None and self.ticks - self._may_wait_from < self._timeout

    def replied(self, to: int, reply: VoteReply) -> None:
        """Check an answer in the member's output."""
        key = to, bool(reply.pre_vote_for)
        if key in self._owed and (reply.granted or not self._owed[key][0]):
            del self._owed[key]
        if reply.granted and reply.pre_vote_for and (objection := self._forbidden.get(to)):
            self._report(objection[0], f"granted a pre-vote to member {to}, {objection[1]}")

    # As a candidate

    def asked(self, voter: int, request: VoteRequest, view: MemberView) -> None:
        """Check a request in the member's output."""
        self._unasked.discard(voter)
        self._may_restart_timer(campaigns=True)
        is_current = request.term == view.term + request.pre_vote and view.role is Role.CANDIDATE
        is_fresh = self.ticks - self._must_wait_from < self._timeout and not self._may_be_replaced
        if is_current and (request.pre_vote or is_fresh):
            self._asked = request
        # The flag only overrides the protection of a leader, so a Raft without that needs none.
        is_mislabelled = request.forced != (request.term in self._forced_terms)
        if is_mislabelled and self._book.check_quorum and not request.pre_vote:
            self._report(
                Rule.TRANSFERS,
                f"{'claimed' if request.forced else 'did not say'} that its leader had asked for "
                f"the election of term {request.term}",
            )

    def answered(self, sender: int, reply: VoteReply, before: MemberView, view: MemberView) -> None:
        """Count an answer to the member's campaign, and check the result."""
        pre_vote = bool(reply.pre_vote_for)
        if (reply.pre_vote_for or reply.term) != before.term + pre_vote:
            return
        (self._granted if reply.granted else self._refused).add((sender, pre_vote))
        if self._asked is None or self._asked.pre_vote != pre_vote or view.term != before.term:
            return
        if reply.granted and (sender, pre_vote) not in self._refused:
            self._fresh.add(sender)
        kind = "pre-votes" if pre_vote else "votes"
        if view.role is Role.CANDIDATE and has_quorum(view, {self._member, *self._fresh}):
            self._report(
                Rule.COUNTS_VOTES,
                f"did not win with the {kind} of "
                f"{members_text(sorted({self._member, *self._fresh}))}; it has "
                f"{describe_members(members_of(view))}",
            )
        elif view.role is Role.FOLLOWER and self._may_campaign(view):
            voters = {*view.voters, *view.outgoing}
            if has_quorum(
                view, {voter for voter in voters if (voter, pre_vote) not in self._refused}
            ):
                self._report(Rule.COUNTS_VOTES, f"gave up while it could still get enough {kind}")

    def drained(self) -> None:
        """Check that the outputs so far have all that was due."""
        self._drained_at = self.ticks
        if self._is_overdue:
            self._report(
                Rule.CAMPAIGNS,
                f"did not campaign, {self.ticks - self._may_wait_from} ticks after it had last "
                f"heard a leader, voted or campaigned; the election timeout is {self._timeout} "
                "ticks",
            )
        if self._unasked:
            self._report(
                Rule.CAMPAIGNS, f"campaigned without asking {members_text(sorted(self._unasked))}"
            )
        for (candidate, pre_vote), (must_grant, request) in self._owed.items():
            wish = f"{'pre-vote' if pre_vote else 'vote'} in term {request.term}"
            if must_grant:
                self._report(
                    Rule.GRANTS_VOTES,
                    f"did not give member {candidate} its {wish}, although that log is up to date, "
                    "the vote was free, and there was no leader to protect",
                )
            self._report(Rule.ANSWERS, f"did not answer member {candidate}'s request for a {wish}")
        self._owed.clear()
        self._forbidden.clear()
