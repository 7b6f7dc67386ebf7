"""The texts about a batch of stories, and about one story."""

import json
from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from typing import Any, Final

import attrs

from tools.stories.accepted import reason_to_accept
from tools.stories.comparison import VERDICTS, Difference, Result, differences_at
from tools.stories.pictures import Picture
from tools.stories.story import Story

_WIDTH: Final = 260
_EXAMPLES: Final = 3
_LINES: Final = 4


def _brief(difference: Difference) -> str:
    """Return a difference in one line, with long values cut to where they begin to differ."""
    texts = [json.dumps(difference.real), json.dumps(difference.simulated)]
    unequal = (at for at, (one, other) in enumerate(zip(*texts, strict=False)) if one != other)
    if max(map(len, texts)) > _WIDTH and (start := next(unequal, 0) - 80) > 0:
        texts = ["..." + text[start:] for text in texts]
    real, simulated = (text[:_WIDTH] + "..." if len(text) > _WIDTH else text for text in texts)
    return f"{difference.key} {difference.path}: {real} | {simulated}"


def _groups(results: Sequence[Result]) -> dict[str, dict[str, list[Difference]]]:
    """Return the differences by signature and place. Those of one step mostly share a cause."""
    groups = defaultdict[str, dict[str, list[Difference]]](dict)
    for result in results:
        related = defaultdict[tuple[int, str], list[Difference]](list)
        for difference in result.differences:
            related[
                difference.step, difference.key if difference.key.startswith("dry-run") else ""
            ].append(difference)
        for (step, _), found in related.items():
            place = f"{result.name}@{step}{'' if found[0] in result.confirmed else '?'}"
            groups[found[0].signature][place] = found
    return dict(sorted(groups.items()))


def summary(results: Sequence[Result], missing: Sequence[str]) -> dict[str, Any]:
    """Return the results of a batch as JSON; ``missing`` are the stories without a recording."""
    return {
        "verdicts": {word: sum(result.verdict == word for result in results) for word in VERDICTS},
        "not_recorded": list(missing),
        "steps": {
            "compared": sum(result.compared for result in results),
            "after_parting": sum(result.recorded - result.compared for result in results),
            "not_at_rest": sum(result.steps - result.recorded for result in results),
        },
        "accepted": Counter(reason for result in results for reason in result.accepted),
        "signatures": {signature: list(places) for signature, places in _groups(results).items()},
        "stories": [attrs.asdict(result) for result in results],
    }


def batch_lines(results: Sequence[Result], missing: Sequence[str]) -> Iterator[str]:
    """Yield the report about a batch."""
    if groups := _groups(results):
        yield "Places are STORY@STEP, with ? if unconfirmed. Values are REAL | KACTORS.\n"
    for signature, places in groups.items():
        yield f"{signature}: {' '.join(places)}"
        examples = {str((found[0].real, found[0].simulated)): at for at, found in places.items()}
        for place in list(examples.values())[:_EXAMPLES]:
            yield from (
                f"    {place} {_brief(difference)}" for difference in places[place][:_LINES]
            )
            if len(places[place]) > _LINES:
                yield f"    {place} and {len(places[place]) - _LINES} more"
        yield ""
    for result in results:
        if result.error:
            yield f"{result.name} has failed: {result.error}"
        if result.recorded < result.steps:
            yield f"{result.name}@{result.recorded} did not come to rest on the real side."
    totals = summary(results, missing)
    if totals["accepted"]:
        yield "Stories with accepted differences:"
        yield from (f"{count:6} {reason}" for reason, count in totals["accepted"].most_common())
    yield "Stories:"
    yield from (f"{count:6} {word}: {VERDICTS[word]}" for word, count in totals["verdicts"].items())
    if missing:
        yield f"{len(missing):6} not compared, because they have no recording: {missing[0]}, ..."
    yield (
        "Steps: {compared} compared. Not compared: {after_parting} after the sides had parted, "
        "{not_at_rest} because the real side did not come to rest."
    ).format_map(totals["steps"])


def step_lines(story: Story) -> Iterator[str]:
    """Yield a line for each action."""
    for number, step in enumerate(story):
        for action in step:
            rest = {key: value for key, value in action.items() if key not in {"do", "on"}}
            yield f"{number:3} {action['do']} {action['on']} {json.dumps(rest)}"


def object_lines(
    step: int, real: Sequence[Picture], simulated: Sequence[Picture], whole: Sequence[str]
) -> Iterator[str]:
    """Yield the objects of both sides around a step, with the fields that change or differ.

    Args:
        whole: the beginnings of the keys of objects that are shown with all their fields.
    """
    yield f"\nStep {step}, as BEFORE -> AFTER. With !, the sides differ: REAL | KACTORS."
    differing = {
        (difference.key, difference.path)
        for difference in differences_at(step, real[step], simulated[step])
        if not reason_to_accept(str(difference))
    }
    earlier = {key: leaves for key, leaves in real[step - 1].items() if step and "to" not in leaves}
    pictures = {"before": earlier, "real": real[step], "kactors": simulated[step]}
    for key in sorted(earlier | real[step] | simulated[step]):
        sides = ", ".join(side for side, picture in pictures.items() if key in picture)
        yield f"{'!' if (key, 'exists') in differing else ' '} {key} ({sides})"
        before, left, right = (picture.get(key, {}) for picture in pictures.values())
        for path in sorted(before | left | right):
            old, new, ours = (json.dumps(leaves.get(path)) for leaves in (before, left, right))
            start = f"     {path}: {f'{old} -> ' if before and old != new else ''}{new}"
            has_changed = before and left and old != new and "managedFields" not in path
            is_central = path in {"state", "name", "code", "refusal.message", "spec.replicas"}
            if (key, path) in differing:
                yield f"!{start} | {ours}"
            elif has_changed or is_central or key.startswith(tuple(whole)):
                yield f" {start}" if new == ours else f" {start} | {ours}"
