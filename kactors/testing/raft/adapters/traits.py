"""Traits: the promises of an implementation beyond safety, which the harness then checks.

Raft leaves much open: when a leader sends, when a change of the members takes effect, whether there
is a pre-vote. So an implementation names its choices in an attribute ``traits``, and each check
applies only to what is named. Traits are separate from `Capability`, because an adapter that says
``frozenset(Capability)`` must not promise more with each release.
"""

from enum import StrEnum
from typing import Final


class Trait(StrEnum):
    """A promise of an implementation beyond the safety of Raft.

    The rules of single steps need ``Implementation.meaning``.
    """

    #: It follows Figure 2 of the paper in each step, and answers with its next output.
    FIGURE_2 = "figure 2"
    #: Election timeouts are random, from ``Knobs.election_ticks`` to twice that, and a leader
    #: sends heartbeats every ``Knobs.heartbeat_ticks``.
    TIMERS = "timers"
    #: It has a pre-vote if ``Knobs.pre_vote`` says so (thesis, section 9.6).
    PRE_VOTE = "pre-vote"
    #: If ``Knobs.check_quorum`` says so, a leader without a quorum steps down, and one with a
    #: quorum is protected from candidates (thesis, sections 6.2 and 4.2.3).
    CHECK_QUORUM = "check-quorum"
    #: It does not wait for a tick or a client to do what it can do now: a new leader commits an
    #: entry of its term, and entries, commit indexes and reads are passed on at once.
    PROMPT = "prompt"
    #: It keeps to the limits in `Knobs`, sends nothing that was acknowledged, and skips a whole
    #: term of conflicting entries with each probe.
    FLOW_CONTROL = "flow control"
    #: Reads are confirmed by rounds of heartbeats, or by a lease (thesis, section 6.4).
    READ_INDEX = "read index"
    #: A transfer of leadership works as in section 3.10 of the thesis.
    TIMEOUT_NOW = "timeout now"
    #: One change of the members is under way at a time, and takes effect when it is committed.
    #: Needs ``Implementation.change_in``.
    CHANGES_AT_COMMIT = "changes at commit"
    #: Only a learner that has caught up becomes a voter (thesis, section 4.2.1).
    LEARNERS_FIRST = "learners first"
    #: A leader tells a member of its removal, and hands over when it is removed itself.
    FAREWELL = "farewell"
    #: A refused command is never committed, and an accepted one at most once unless forwarded.
    AT_MOST_ONCE = "at most once"
    #: The driver may apply the committed entries of an output before it writes the records.
    APPLIES_EARLY = "applies early"
    #: An entry is on the member's own disk before it is applied, and so is all else once the
    #: driver has written every output.
    DURABLE = "durable"
    #: Members have the methods of `kactors.testing.raft.adapters.protocol.HintedMember`.
    HINTS = "hints"


#: The traits that can be checked without the meanings of messages.
_WITHOUT_MEANINGS: Final = frozenset({Trait.AT_MOST_ONCE, Trait.APPLIES_EARLY, Trait.HINTS})


def missing_for_traits(implementation: object) -> str:
    """Return what an implementation lacks for the traits that it declares; empty if nothing."""
    traits = traits_of(implementation)
    if unknown := sorted(map(repr, traits - frozenset(Trait))):
        return f"its traits have {', '.join(unknown)}: use members of kactors.testing.raft.Trait"
    needs = (
        ("meaning", "message", traits - _WITHOUT_MEANINGS),
        ("change_in", "payload", traits & {Trait.CHANGES_AT_COMMIT}),
    )
    for method, parameter, needing in needs:
        if needing and not hasattr(implementation, method):
            names = ", ".join(sorted(Trait(trait).name for trait in needing))
            return f"it declares {names}, and so needs a method {method}({parameter})"
    return ""


def traits_of(implementation: object) -> frozenset[Trait]:
    """Return the traits that an implementation declares; none if it has no such attribute."""
    return frozenset(getattr(implementation, "traits", ()))
