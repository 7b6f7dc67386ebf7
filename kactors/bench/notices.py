"""The findings, gaps and warnings that several parts of a benchmark share."""

from collections.abc import Iterable
from typing import Final

from kactors.evidence.notice import Notice

#: The advice for the findings with each code. It is shown once, since there may be many of them.
_REMEDIES: Final = {
    "invalid-placement": (
        "The figures of a run with invalid placements cannot be trusted. Check the scheduler's "
        "plugins and configuration, and that the pods fit on the nodes."
    ),
    "exception": "Correct the plugin at the line that is named, and measure again.",
    "workload-failed": (
        "A workload that has failed has no valid figures. Correct the cause in the workload or the "
        "scheduler, and measure again."
    ),
    "threshold-missed": (
        "The speed depends on the machine. Measure again on an idle one, or adapt the workload's "
        "threshold to yours."
    ),
    "regression": (
        "Look for the change since the baseline that has caused the regression. If it is intended, "
        "write a new baseline with --json and without --baseline, or raise --tolerance."
    ),
}


def omission(topic: str, text: str) -> Notice:
    """Return the gap that an option, a setting or a field has no effect."""
    return Notice("input-without-effect", text, topic=topic)


def needless(topic: str, text: str) -> Notice:
    """Return the warning about input without an effect, without which the figures are right."""
    return omission(topic, text).in_case("needless")


def assumption(topic: str, text: str) -> Notice:
    """Return the warning about how missing or ambiguous input was read."""
    return Notice("input-assumed", text, topic=topic)


def unmeasured(topic: str, text: str) -> Notice:
    """Return the gap that a figure, a threshold or a comparison that was asked for is missing."""
    return Notice("not-measured", text, topic=topic)


def unmeasured_extra(topic: str, text: str) -> Notice:
    """Return the warning that a further figure or check is missing."""
    return unmeasured(topic, text).in_case("unasked")


def distortion(topic: str, text: str) -> Notice:
    """Return the gap that the figures are known to be off."""
    return Notice("figures-distorted", text, topic=topic)


def doubt(topic: str, text: str) -> Notice:
    """Return the warning about something to allow for when the figures are read."""
    return distortion(topic, text).in_case("slight")


def named(name: str, notice: Notice) -> Notice:
    """Return a notice as one of a workload or a policy."""
    return notice.within(name=name).reworded(f"{name}: {notice}")


def invalid_placement(rule: str, text: str) -> Notice:
    """Return the finding that a scheduler has broken a rule."""
    return Notice("invalid-placement", text, rule=rule)


def regression(name: str, figure: str, change: object) -> Notice:
    """Return the finding that a figure of a workload or a policy is worse than in the baseline."""
    return Notice("regression", f"regression: {name}: {change}", name=name, figure=figure)


def remedies(findings: Iterable[Notice]) -> list[str]:
    """Return the advice for the findings whose own texts do not say what to do."""
    # Neither a new baseline nor a tolerance helps a workload that has no throughput.
    codes = {one.code for one in findings if one.fields.get("figure") != "no-throughput"}
    return [remedy for code, remedy in _REMEDIES.items() if code in codes]


def still_waiting(count: int, first: str, reason: str) -> Notice:
    """Return the warning about the pods that have no node at the end of a replay."""
    text = (
        f"pods that still wait at the end: {count:,}; the first is {first}: "
        f"{reason.removesuffix('.')}; check that the nodes can take these pods"
    )
    return Notice("pods-still-wait", text)
