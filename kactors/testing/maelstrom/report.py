"""The result of ``kactors maelstrom``, as JSON and as text."""

from typing import Any, Final

from kactors.evidence.verdict import Judgement
from kactors.search.campaign import Campaign
from kactors.search.subject_hunt import verdict_text
from kactors.testing.maelstrom.run import MaelstromOutcome, logs_of
from kactors.testing.maelstrom.settings import Settings

#: How much of the end of a log is read for each line that is shown.
_LINE_BYTES: Final = 1 << 14


def as_json(campaign: Campaign, outcome: MaelstromOutcome | None, wall_s: float) -> dict[str, Any]:
    """Return the JSON object of ``--json``.

    Args:
        campaign: the tests until the first failure.
        outcome: the outcome of the failed test, or of the last one; None if there was none.
        wall_s: the duration in real seconds.
    """
    saved = next(iter(campaign.new_failures), None)
    return {
        "tests": campaign.runs,
        "failed": campaign.runs - campaign.held,
        "failures": [failure.as_json() for failure in campaign.failures.values()],
        "seed": None if outcome is None else outcome.settings.seed,
        "problems": [] if outcome is None else list(outcome.problems),
        "faults": [] if outcome is None else [repr(fault) for fault in outcome.plan],
        "facts": {} if outcome is None else outcome.facts,
        "replay": (saved and saved.again) or None,
        "file": str(saved.file) if saved and saved.file else None,
        "virtual_s": round(campaign.virtual_s, 3),
        "wall_s": round(wall_s, 3),
        "complete": campaign.complete,
    }


def as_text(outcome: MaelstromOutcome, count: int, judgement: Judgement) -> str:
    """Return the text for the failed test, or for the last of ``count`` tests."""
    settings = outcome.settings
    lines = []
    if judgement.verdict == "violated":
        lines.append(f"{settings.workload} failed with seed {settings.seed}:")
        lines += [*(outcome.new_findings or outcome.problems), *judgement.warning_lines()]
        if outcome.plan:
            lines += ["", "Faults:", *(f"  {fault!r}" for fault in outcome.plan)]
    else:
        tests = "the test has passed" if count == 1 else f"all {count} tests have passed"
        lines.append(verdict_text(judgement, f"{settings.workload}: {tests}"))
    facts = ", ".join(f"{value:,} {name}" for name, value in outcome.facts.items())
    lines += ["", f"{facts}; {outcome.virtual_s:.0f} s of virtual time"]
    return "\n".join(lines)


def log_lines(settings: Settings, count: int = 3) -> list[str]:
    """Return the last lines of each node's standard error, below the node's name."""
    ends = logs_of(settings, count * _LINE_BYTES)
    logs = {name: text.splitlines()[-count:] for name, text in ends.items() if text}
    return [line for name, lines in logs.items() for line in (f"--- {name}", *lines)]
