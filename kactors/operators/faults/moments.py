"""The moments of a run without faults at which a disturbance is likely to show a bug."""

import re
from bisect import bisect_right
from collections.abc import Iterator, Sequence
from enum import IntEnum

import attrs

from kactors.operators.runs.observation import ObjectEvent, Observed, Written
from kactors.scenario.runner.end_state import CLAIMS, HOLD_DATA


class Rank(IntEnum):
    """The order in which plans are tried."""

    LIKELIEST = 0
    VERY_LIKELY = 1
    LIKELY = 2
    POSSIBLE = 3
    UNLIKELY = 4


@attrs.frozen
class Moment:
    """A write with its effect, and the effects of the writes around it in the same attempt.

    Attributes:
        repeated: whether an equal write comes earlier, here or in another workload.
        dismantling: whether the user has just deleted a resource.
        usual_words: the words that all names of created objects have.
    """

    write: Written
    event: ObjectEvent
    former: ObjectEvent | None
    following: ObjectEvent | None
    repeated: bool
    dismantling: bool
    usual_words: frozenset[str]

    @property
    def rank(self) -> Rank:
        """The likelihood that a crash here leaves work undone for good."""
        event, following = self.event, self.following
        if following is None or self.repeated:
            return Rank.UNLIKELY if self.repeated else Rank.POSSIBLE
        if event.effect == following.effect == "created":
            # One check often guards several objects with similar names, or all volumes of a member.
            common = _words_of(event.family) & _words_of(following.family) - self.usual_words
            kind = {event.resource.removesuffix("s")}
            related = event.resource == CLAIMS or bool(common - kind)
            likeliest = event.resource == following.resource and related
        elif event.effect == "deleted":
            # A deletion removes what is checked; but a finalizer repeats its work until the end.
            likeliest = not self.dismantling
        elif event.is_custom and following.is_custom:
            # The second of two records of one action is often not written again.
            fills = any(path.startswith("+status") for path in following.details)
            acted = self.former is not None and not self.former.is_custom
            return Rank.LIKELIEST if acted and fills else Rank.POSSIBLE
        else:
            # After a change, the next attempt finds nothing to do, and so nothing to record.
            likeliest = event.effect == "changed" and following.is_custom
            if likeliest and not (
                any("metadata.annotations" not in path for path in event.details)
                and any(not path.endswith("status.conditions") for path in following.details)
            ):  # an annotation starts nothing, and conditions are computed anew in each attempt
                return Rank.VERY_LIKELY
        return Rank.LIKELIEST if likeliest else Rank.LIKELY


@attrs.frozen
class Reversal:
    """A deletion by the component of an object that is created again.

    Attributes:
        step_s: the time of the last step before the deletion.
        again_s: the time of the object's last creation.
        is_replacement: whether that creation comes before the next step.
    """

    deletion: ObjectEvent
    step_s: float
    again_s: float
    is_replacement: bool

    @property
    def at_s(self) -> float:
        """The time of the deletion."""
        return self.deletion.at_s

    @property
    def reaction_s(self) -> float:
        """The time from the step to the deletion."""
        return self.at_s - self.step_s

    def keeps_data(self) -> bool:
        """Return whether the deletion loses no data."""
        return self.deletion.resource not in HOLD_DATA


def reversals(
    seen: Observed, steps: Sequence[float], effects: Sequence[ObjectEvent]
) -> Iterator[Reversal]:
    """Yield the deletions among the effects of writes whose objects are created again."""
    for deletion in (event for event in effects if event.effect == "deleted"):
        again = [
            later.at_s
            for later in seen.events
            if (later.title, later.effect) == (deletion.title, "created")
            and later.at_s > deletion.at_s
        ]
        if again:
            step = bisect_right(steps, deletion.at_s)
            is_replacement = bisect_right(steps, again[-1]) == step
            yield Reversal(deletion, steps[step - 1] if step else 0.0, again[-1], is_replacement)


def _words_of(name: str) -> frozenset[str]:
    return frozenset(re.findall(r"[a-z]+", name))


def usual_words_of(events: Sequence[ObjectEvent]) -> frozenset[str]:
    """Return the words that are in more than half of the names of created objects."""
    names = [_words_of(event.family) for event in events if event.effect == "created"]
    return frozenset(
        word for name in names for word in name if 2 * sum(word in n for n in names) > len(names)
    )
