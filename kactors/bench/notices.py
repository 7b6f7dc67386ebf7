"""The findings and the warnings that several parts of a benchmark share."""

from kactors.evidence.notice import Notice


def omission(topic: str, text: str) -> Notice:
    """Return the warning that an option, a setting or a field has no effect."""
    return Notice("input-without-effect", text, topic=topic)


def assumption(topic: str, text: str) -> Notice:
    """Return the warning about how missing or ambiguous input was read."""
    return Notice("input-assumed", text, topic=topic)


def unmeasured(topic: str, text: str) -> Notice:
    """Return the warning that something was not measured, checked or compared."""
    return Notice("not-measured", text, topic=topic)


def doubt(topic: str, text: str) -> Notice:
    """Return the warning about something that distorts the figures."""
    return Notice("figures-distorted", text, topic=topic)


def named(name: str, notice: Notice) -> Notice:
    """Return a finding or a warning as one of a workload or a policy."""
    return notice.within(name=name).reworded(f"{name}: {notice}")


def invalid_placement(rule: str, text: str) -> Notice:
    """Return the finding that a scheduler has broken a rule."""
    return Notice("invalid-placement", text, rule=rule)


def regression(name: str, figure: str, change: object) -> Notice:
    """Return the finding that a figure of a workload or a policy is worse than in the baseline."""
    return Notice("regression", f"regression: {name}: {change}", name=name, figure=figure)


def still_waiting(count: int, first: str, reason: str) -> Notice:
    """Return the warning about the pods that have no node at the end of a replay."""
    text = (
        f"pods that still wait at the end: {count:,}; the first is {first}: {reason}; check that "
        "the nodes can take these pods"
    )
    return Notice("pods-still-wait", text)
