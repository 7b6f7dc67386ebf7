"""The text that a terminal shows of a comparison with other programs."""

import json
from collections.abc import Iterator
from typing import Any, Final

from kactors.console.plain_text import listed
from kactors.scenario.comparison import Comparison

#: Maximum objects named for one difference, and maximum characters of a value.
_NAMED: Final = 3
_LONG: Final = 200


def comparison_lines(comparison: Comparison, inconclusive: str = "") -> Iterator[str]:
    """Yield a comparison; equal differences of several objects are grouped.

    Args:
        inconclusive: why it proves nothing, if that is so.
    """
    verdict = "alike" if comparison.alike else "DIFFERENT"
    if inconclusive:
        verdict = f"INCONCLUSIVE: {inconclusive}"
    yield (f"{comparison.scenario}, seed {comparison.seed}: {verdict}")
    for name, outcome in (("built-in", comparison.ours), ("programs", comparison.theirs)):
        if outcome is not None:
            times = f"{outcome.virtual_s:.0f} virtual s in {outcome.wall_s:.1f} s"
            yield (f"  {name}: {outcome.verdict}, {times}; {outcome.detail_text}")
    objects: dict[tuple[str, str, str], list[str]] = {}
    for difference in comparison.differences:
        key = (difference.field, _value_text(difference.ours), _value_text(difference.theirs))
        objects.setdefault(key, []).append(difference.what)
    for (field, ours, theirs), names in objects.items():
        yield (f"  {listed(names, _NAMED)}")
        first = next((n for n, one in enumerate(ours) if one != theirs[n : n + 1]), len(ours))
        values = f"built-in {_excerpt(ours, first)}, programs {_excerpt(theirs, first)}"
        yield f"    {field or 'number'}: {values}"
    if objects:
        yield (
            "  Your programs leave another final state than the built-in components: correct them, "
            "or accept the differences that are intended."
        )


def _value_text(value: Any) -> str:
    return "none" if value is None else value if isinstance(value, str) else json.dumps(value)


def _excerpt(text: str, position: int) -> str:
    """Return a short text whole, and of a long one the part around a position."""
    start = max(0, min(position - _LONG // 2, len(text) - _LONG))
    excerpt = text[start : start + _LONG]
    if start > 0:
        excerpt = "..." + excerpt
    if len(text) > start + _LONG:
        excerpt += "..."
    return excerpt
