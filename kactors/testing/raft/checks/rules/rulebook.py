"""The list of rules, and what the rules of all members of a run share."""

from collections.abc import Callable
from enum import Enum
from typing import Any

from kactors.checking.raft_violations import Violation, cause_of
from kactors.testing.raft.adapters.meanings import Meaning
from kactors.testing.raft.adapters.traits import Trait, missing_for_traits, traits_of
from kactors.testing.raft.checks.configurations import History
from kactors.testing.raft.errors import HarnessError
from kactors.testing.raft.schedules.knobs import Knobs


class _Liveness(str):
    """The text of a rule of progress."""

    __slots__ = ()


class Rule(Enum):
    """A rule, with the trait that promises it; those of progress begin with ``liveness``."""

    TERMS = Trait.FIGURE_2, "a member adopts a newer term, and begins one only to campaign"
    VOTES_FOR_CURRENT_LOG = Trait.FIGURE_2, "a vote goes only to a log that is up to date"
    ELECTED_BY_QUORUM = Trait.FIGURE_2, "a leader has the votes of a quorum"
    COMMITS_BY_QUORUM = Trait.FIGURE_2, "a leader commits its own entries, once a quorum has them"
    KEEPS_ACKNOWLEDGED = Trait.FIGURE_2, "a member keeps what it has acknowledged in its term"
    REJECTS_GAPS = Trait.FIGURE_2, "a member rejects entries that do not continue its log"
    ACKNOWLEDGES_MATCH = Trait.FIGURE_2, "a member acknowledges only entries of its leader's log"
    ANSWERS = Trait.FIGURE_2, _Liveness("a member answers candidates and leaders")
    GRANTS_VOTES = Trait.FIGURE_2, _Liveness("a vote is refused only for a reason")
    COUNTS_VOTES = Trait.FIGURE_2, _Liveness("a candidate counts its votes")
    FOLLOWS = Trait.FIGURE_2, _Liveness("a member takes the entries and commits of its leader")
    COMMITS = Trait.FIGURE_2, _Liveness("a leader commits what a quorum has acknowledged")
    STAYS = Trait.FIGURE_2, _Liveness("a leader steps down only for a reason")
    RETRIES = Trait.FIGURE_2, _Liveness("a leader sends again what a member lacks")
    CAMPAIGNS = Trait.TIMERS, _Liveness("a voter without a leader campaigns")
    WAITS = Trait.TIMERS, _Liveness("a member campaigns only after an election timeout")
    RANDOM_TIMEOUTS = Trait.TIMERS, _Liveness("each election timeout is random")
    HEARTBEATS = Trait.TIMERS, _Liveness("a leader sends heartbeats to all members")
    ASKS_FIRST = Trait.PRE_VOTE, _Liveness("a term begins only after a successful pre-vote")
    PRE_VOTE_IS_FREE = Trait.PRE_VOTE, _Liveness("a pre-vote changes no term and no vote")
    PROTECTS = Trait.CHECK_QUORUM, _Liveness("a leader that is heard is protected from candidates")
    STEPS_DOWN = Trait.CHECK_QUORUM, _Liveness("a leader without a quorum steps down")
    SENDS = Trait.PROMPT, _Liveness("a leader passes on entries and commits at once")
    APPLIES = Trait.PROMPT, _Liveness("a member applies what is committed")
    ACCEPTS = Trait.PROMPT, _Liveness("a request is refused only for a reason")
    LIMITS = Trait.FLOW_CONTROL, "a member keeps to the limits of flow control"
    NO_WASTE = Trait.FLOW_CONTROL, _Liveness("a leader sends only what a member may lack")
    CONFIRMS_READS = Trait.READ_INDEX, "a read is confirmed by a quorum or by a valid lease"
    SERVES_READS = Trait.READ_INDEX, _Liveness("a confirmed read is answered")
    DROPS_READS = Trait.READ_INDEX, _Liveness("a read that cannot be answered is given back")
    TRANSFERS = Trait.TIMEOUT_NOW, _Liveness("leadership goes to a voter that has caught up")
    CONFIGURATION = Trait.CHANGES_AT_COMMIT, "a member has the configuration that its log gives"
    ONE_CHANGE = Trait.CHANGES_AT_COMMIT, "a leader takes one valid change at a time"
    VOTERS_LEAD = Trait.CHANGES_AT_COMMIT, "only voters campaign and lead"
    LEAVES_JOINT = (
        Trait.CHANGES_AT_COMMIT,
        _Liveness("a joint configuration is left when it is due"),
    )
    TELLS_REMOVED = (
        Trait.FAREWELL,
        _Liveness("a removal is announced, and a removed leader hands over"),
    )
    PROMOTES = Trait.LEARNERS_FIRST, "only a learner that has caught up becomes a voter"
    SNAPSHOT_METADATA = Trait.DURABLE, "a snapshot has the term and configuration of its index"
    DISK_IS_MEMORY = Trait.DURABLE, "a member's disk has its term, vote and log"
    WRITES_IN_ORDER = Trait.DURABLE, "a disk is consistent after each record of a write"
    APPLIES_DURABLE = Trait.DURABLE, "a member applies only entries that are on its disk"
    AT_MOST_ONCE = Trait.AT_MOST_ONCE, "a command is committed at most as often as it was accepted"

    def __init__(self, trait: Trait, text: str) -> None:
        self.trait = trait
        self.is_of_progress = isinstance(text, _Liveness)
        self.text = f"liveness: {text}" if self.is_of_progress else text


class Rulebook:
    """The rules that apply to one run.

    Args:
        committed: returns the term and the payload of a committed entry; None if it is unknown.
        liveness: whether the rules of progress apply.

    Attributes:
        has_leases: whether reads may rely on a lease.
        broken: the first violation of a rule; None if there is none.
        excuses: as in `RaftObserver`.
        meaning: translates a message; None if the implementation cannot.
        history: the committed configurations; None if the implementation does not show them.
        wiped_in: ``{member: term}`` of the last loss of each member's disk.
        leases_until_ns: ``{member: time}`` until which a stopped member had to protect a leader.
        leaders: for the term of each present leader, whether its log may have an index and term.
        read_requests: ``(member, term, number)`` of all requests for a read index.

    Raises:
        HarnessError: the implementation lacks a method that one of its traits needs.
    """

    def __init__(
        self,
        implementation: Any,
        knobs: Knobs,
        committed: Callable[[int], tuple[int, Any] | None],
        *,
        liveness: bool = True,
    ) -> None:
        if problem := missing_for_traits(implementation):
            raise HarnessError(f"{implementation.name} cannot be tested: {problem}")
        self.committed = committed
        self.knobs = knobs
        self.traits = traits = traits_of(implementation)
        self.pre_vote = knobs.pre_vote and Trait.PRE_VOTE in traits
        self.check_quorum = knobs.check_quorum and Trait.CHECK_QUORUM in traits
        self.has_leases = knobs.lease_reads or getattr(implementation, "always_leases", False)
        self.broken: Violation | None = None
        self.excuses: Callable[[Violation], bool] = lambda _: False
        self.meaning: Callable[[Any], Meaning] | None = (
            getattr(implementation, "meaning", None) if traits else None
        )
        self.history: History | None = None
        if Trait.CHANGES_AT_COMMIT in traits:
            self.history = History(tuple(range(1, knobs.members + 1)), implementation.change_in)
        self.wiped_in: dict[int, int] = {}
        self.leases_until_ns: dict[int, int] = {}
        self.read_requests: set[tuple[int, int, int]] = set()
        self.leaders: dict[int, Callable[[int, int], bool]] = {}
        self._liveness = liveness

    def report(self, rule: Rule, member: int, text: str) -> None:
        """Record a violation, if the rule applies; ``text`` continues ``Member 3``."""
        applies = self._liveness or not rule.is_of_progress
        if applies and self.broken is None and rule.trait in self.traits:
            space = "" if text.startswith(",") else " "
            cause = cause_of("step", rule.name)
            violation = Violation(rule.text, f"Member {member}{space}{text}.", member, cause=cause)
            if not self.excuses(violation):
                self.broken = violation
