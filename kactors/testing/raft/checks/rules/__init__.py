"""The rules of single steps: what a member must do, and must not do, after each event.

Most bugs of progress hide behind a retry: a vote that is wrongly refused costs one more election,
and a commit that is missed comes with the next write. Their symptom needs a rare schedule, but the
wrong step itself is common. These rules object to that step, during the faults, and name it.

A rule counts the member's own ticks and the messages that it has received, so no fault of the
network or of a clock can excuse it. It applies only if the implementation declares its `Trait`.

`rulebook` lists the rules. `member` gets the events of one member, and passes them on to
`elections`, `disk` and, while the member leads, to `leadership`, `replication`, `reads` and
`farewell`.
"""

from kactors.testing.raft.checks.rules.member import MemberRules
from kactors.testing.raft.checks.rules.rulebook import Rule, Rulebook

__all__ = ["MemberRules", "Rule", "Rulebook"]
