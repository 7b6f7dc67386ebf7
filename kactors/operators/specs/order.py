"""The order of the experiments with one sample, and which of them share a copy of the cluster.

Experiments with a lower priority come first. A planned change has that of its `SpecChange`: from 0
for a field of one of Kubernetes' types to 2 for an arbitrary text, and more for deep or repeated
fields. So a delay below 1 keeps an experiment among the changes that resemble its cause, and one of
2 or more puts it behind most planned changes. Only these ranges matter, not the exact numbers.
"""

from collections.abc import Mapping, Sequence
from typing import Final

from kactors.operators.specs.changes import SpecChange
from kactors.operators.specs.probes import Probe
from kactors.operators.specs.runs import Reaction

#: How much later than its cause an experiment comes.
DELAYS: Final[Mapping[str, float]] = {
    # The edits of a failed change have not been tested at all yet.
    "edit of a failed change": 0.3,
    # The operator has stopped at a missing Secret, so the field's code is still untested.
    "with placeholders": 0.5,
    # Objects that are created but never updated are a common bug, and this needs no new copy.
    "in new part": 0.5,
    # A creation costs a whole copy. A single edit gets it at once, as a suspicion has led to it.
    "creation with one edit": 0,
    # The change was ignored, or has switched or removed something: a creation often differs then.
    "promising creation": 0.8,
    # The change was applied, so a creation will probably agree with it.
    "other creation": 1.4,
    # The edits have worked together; only operators that compare some fields fail with one alone.
    "edit of an applied change": 1.3,
    # Most operators treat all bad values alike, so each correction waits longer than the last, ...
    "each correction": 1,
    # ... but the first one stays close to its bad value.
    "head start of corrections": -0.5,
    # One of the changes has spoiled a shared creation, and has hidden the others.
    "half of a failed creation": 1,
    # The operator cannot be blamed for the difference yet, so narrowing it down is rarely of use.
    "half of an unjudged creation": 3,
    # These two look for races in changes that have worked. The first has a creation's many steps
    # to go wrong in, the second only the start of one rolling update.
    "during creation": 2,
    "taken back at once": 2.5,
    # A guessed field without effect probably does not exist, so its other values can wait.
    "other value of a guessed field": 3,
    # No change causes the deletion of an object, so this counts from 0. A missing object is less
    # common than the bugs of typed changes, and more common than those of arbitrary texts.
    "deletion": 1.5,
    # A later sample runs mostly the code that the first one has run.
    "each later sample": 0.8,
}
#: The priority of experiments that lead to a finding.
URGENT: Final = -1

#: The experiments that share one copy of the cluster, and how far apart their priorities may be.
_BATCH: Final = 40
_BATCH_RANGE: Final = 1.0
#: The changes that share one creation.
_SHARED_MAX: Final = 8


def next_batch(queue: Sequence[Probe], reactions: Mapping[SpecChange, Reaction]) -> list[Probe]:
    """Return the first experiments of a sorted queue that can share a copy of the cluster.

    Args:
        reactions: those of the running resource to the changes so far.
    """
    first = queue[0]
    if not first.creates:
        near = (one for one in queue if one.priority <= first.priority + _BATCH_RANGE)
        return [probe for probe in near if not probe.creates][:_BATCH]
    probes = [first]
    for probe in queue[1:]:
        if len(probes) < _SHARED_MAX and all(_may_share(probe, one, reactions) for one in probes):
            probes.append(probe)
    return probes


def _may_share(one: Probe, other: Probe, reactions: Mapping[SpecChange, Reaction]) -> bool:
    """Return whether two changes can be tried in one creation, which costs a whole copy."""
    if not all(
        probe.mode == "created" and len(probe.changes) == 1 and not probe.is_part
        for probe in (one, other)
    ):
        return False
    # Changes without any effect stay among themselves, to see whether they have one here.
    has_effect = {bool(reactions[probe.change].changed) for probe in (one, other)}
    return len(has_effect) == 1 and not one.change.overlaps(other.change)
