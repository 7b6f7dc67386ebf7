"""The result of ``kactors store``: its verdict, its JSON and its text."""

from typing import Any, Final

from kactors.evidence.verdict import Evidence, Judgement
from kactors.plain_text import counted
from kactors.search.campaign import Campaign
from kactors.search.subject_hunt import verdict_text
from kactors.testing.stores.failover import failover_evidence
from kactors.testing.stores.run import ANSWERS_MIN, StoreOutcome
from kactors.testing.stores.store import Store

#: Lines of each member's output that a failure shows without --logs.
_LAST_LINES: Final = 3
_TOO_FEW_ANSWERS: Final = (
    "too few requests were answered to say whether the store keeps its promises. See how long "
    "they take, and which fail, with: --no-faults --history FILE --logs"
)


def as_json(
    campaign: Campaign, failure: StoreOutcome | None, wall_s: float, *, is_hunt: bool = True
) -> dict[str, Any]:
    """Return the JSON object of ``--json``.

    Args:
        campaign: the runs until the first failure.
        failure: the outcome of the smallest schedule that fails; None if none does.
        wall_s: its duration in real seconds.
        is_hunt: whether the schedules were random ones, in which enough requests must be answered.
    """
    answered = campaign.sums.get("answered", 0)
    saved = next(iter(campaign.new_failures), None)
    violation = promise = None
    if failure is not None:
        violation = failure.new_findings[0]
        promise = failure.kinds[violation.id]
    return {
        "schedules": campaign.runs,
        "violation": violation,
        "promise": promise,
        "faults": [] if failure is None else [repr(fault) for fault in failure.schedule.plan],
        "operations": [] if failure is None else [str(step) for step in failure.schedule.steps],
        "clients": None if failure is None else failure.schedule.clients,
        "replay": (saved and saved.again) or None,
        "file": str(saved.file) if saved and saved.file else None,
        "failures": [failure.as_json() for failure in campaign.failures.values()],
        "answered": answered,
        "enough_answers": not is_hunt or _has_enough_answers(campaign),
        "unknown": campaign.sums.get("unknown", 0),
        "complete": campaign.complete,
        "wall_s": round(wall_s, 3),
    }


def _has_enough_answers(campaign: Campaign) -> bool:
    return campaign.sums.get("answered", 0) >= ANSWERS_MIN * campaign.runs


def hunt_evidence(store: Store, campaign: Campaign) -> list[Evidence]:
    """Return the evidence that a hunt needs, besides that of a single run."""
    answers = Evidence("enough-answers", _TOO_FEW_ANSWERS, _has_enough_answers(campaign))
    if campaign.new_failures:  # so the hunt may have ended before it came to a failover
        return [answers]
    return [answers, *failover_evidence(store, campaign.probes)]


def as_text(body: dict[str, Any], failure: StoreOutcome | None, judgement: Judgement) -> str:
    """Return the text for the JSON object of a hunt."""
    schedules = counted(body["schedules"], "schedule")
    promise = "other promise" if judgement.accepted_findings else "promise"
    result = body["violation"] or f"No {promise} was broken in {schedules}."
    lines = [verdict_text(judgement, result)]
    if failure is not None:
        lines += failure_lines(failure)
        lines += ["", f"Again: {body['replay']}"] if body["replay"] else []
    requests = f"{body['answered']:,} answered, {body['unknown']:,} with an unknown outcome"
    lines += ["", f"Schedules: {body['schedules']}. Requests: {requests}."]
    return "\n".join(lines)


def failure_lines(outcome: StoreOutcome) -> list[str]:
    """Return the faults and the operations of a failing run."""
    schedule = outcome.schedule
    lines = [f"Also: {finding.with_id}" for finding in outcome.new_findings[1:]]
    lines += ["", f"Faults, with {counted(schedule.clients, 'client')}:"]
    lines += [f"  {fault!r}" for fault in schedule.plan] or ["  none"]
    if schedule.steps:
        lines += ["Operations:", *(f"  {step}" for step in schedule.steps)]
    return lines


def log_lines(outcome: StoreOutcome, *, whole: bool = False) -> list[str]:
    """Return the output of each member, or its last lines, below the member's name."""
    lines = []
    for member, log in outcome.logs.items():
        if shown := log.splitlines()[0 if whole else -_LAST_LINES :]:
            lines += [f"--- {member}", *shown]
    return lines
