"""Shrinks a story that differs: first its actions, then the fields of their bodies.

A round on a real control plane takes about as long for many candidates as for one. So one round
tries every single removal, and the next tries ever more of the successful ones together.
"""

from collections.abc import Callable, Collection, Iterator, Sequence
from typing import Any, Final

from tools.stories.story import OUTAGE_VERBS, Story, outages_of

#: The keys and positions that lead to a part of a story.
_Place = tuple[int | str, ...]
#: Says of each candidate whether it still shows the difference.
Check = Callable[[Sequence[Story]], Sequence[bool]]

#: Without these, a request is refused, or a story depends on timing.
_NEEDED: Final = frozenset((
    "apiVersion", "kind", "metadata", "name", "image", "selector", "behavior",
    "terminationGracePeriodSeconds", "automountServiceAccountToken",
))  # fmt: skip


def _actions(story: Story) -> Iterator[_Place]:
    for number, step in enumerate(story):
        for position, action in enumerate(step):
            if action["do"] not in OUTAGE_VERBS and (action["do"], action["on"]) != (
                "create",
                "nodes",
            ):
                yield number, position


def _fields(story: Story) -> Iterator[_Place]:
    def below(value: Any, place: _Place) -> Iterator[_Place]:
        if isinstance(value, list):
            for position, item in enumerate(value):
                yield from below(item, (*place, position))
        elif isinstance(value, dict):
            for key in (key for key in value if key not in _NEEDED):
                if len(value) > 1 and "$NS" not in str(value[key]):  # which keeps stories apart
                    yield (*place, key)
                yield from below(value[key], (*place, key))

    for step, position in _actions(story):
        yield from below(story[int(step)][int(position)].get("body"), (step, position, "body"))


def _without(story: Story, places: Collection[_Place]) -> Story:
    def pruned(value: Any, place: _Place) -> Any:
        if not isinstance(value, dict | list):
            return value
        items = value.items() if isinstance(value, dict) else enumerate(value)
        kept = {
            key: pruned(item, (*place, key)) for key, item in items if (*place, key) not in places
        }
        return kept if isinstance(value, dict) else list(kept.values())

    # Outages keep their steps, so that all candidates can share a control plane. In the first step
    # the namespace gets its service account.
    first, *others = pruned(story, ())
    return [first, *(step for step in others if step or outages_of(story))]


def shrink(story: Story, check: Check, *, with_fields: bool) -> Story:
    """Return a smaller story that passes a check, or the story itself."""
    for places_in in (_actions, _fields) if with_fields else (_actions,):
        while places := list(places_in(story)):
            passed = check([_without(story, {place}) for place in places])
            # Later actions depend on earlier ones, so they go first.
            spare = [place for place, passes in zip(places, passed, strict=True) if passes][::-1]
            if not spare:
                break
            candidates = [_without(story, spare[: last + 1]) for last in range(len(spare))]
            passed = [True, *check(candidates[1:])]
            story = [
                candidate for candidate, passes in zip(candidates, passed, strict=True) if passes
            ][-1]
            if passed[-1]:
                break
    return story
