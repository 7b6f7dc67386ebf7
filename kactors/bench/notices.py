"""The findings and the warnings that several parts of a benchmark share."""

from kactors.evidence.notice import Notice, without_details


def as_note(text: str) -> Notice:
    """Return a note on what was ignored, assumed or not measured, unless it has its own code."""
    if isinstance(text, Notice):
        return text
    return Notice("benchmark-note", text, topic=without_details(text))


def named(name: str, text: str) -> Notice:
    """Return a finding or a note as one of a workload or a policy."""
    return as_note(text).within(name=name).reworded(f"{name}: {text}")


def invalid_placement(rule: str, text: str) -> Notice:
    """Return the finding that a scheduler has broken a rule."""
    return Notice("invalid-placement", text, rule=rule)


def regression(name: str, figure: str, change: object) -> Notice:
    """Return the finding that a figure of a workload or a policy is worse than in the baseline."""
    return Notice("regression", f"regression: {name}: {change}", name=name, figure=figure)


def still_waiting(count: int, first: str, reason: str) -> Notice:
    """Return the warning about the pods that have no node at the end of a replay."""
    text = f"pods that still wait at the end: {count:,}; the first is {first}: {reason}"
    return Notice("pods-still-wait", text)
