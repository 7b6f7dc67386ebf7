"""The result of ``kactors store``: its verdict, its JSON and its text."""

import io
import json
from typing import Any, Final

import attrs

from kactors.checking import write_history
from kactors.checking.events import event_as_json
from kactors.checking.operation import time_text
from kactors.console.plain_text import counted, listed
from kactors.evidence.notice import Notice
from kactors.evidence.verdict import Coverage, Evidence, Judgement
from kactors.faults.fault import Fault
from kactors.search.campaign import Campaign
from kactors.search.subject_hunt import verdict_text
from kactors.testing.stores.elements import events_of
from kactors.testing.stores.failover import failover_evidence
from kactors.testing.stores.losses import loss_lines
from kactors.testing.stores.run import WRITE_AFTER, WRITE_IN, StoreOutcome
from kactors.testing.stores.schedule import Measurements, possible_families
from kactors.testing.stores.store import Store, offered_workloads

#: Lines of each member's output that a failure shows without --logs.
_LAST_LINES: Final = 3
#: Answers to a smaller share of the requests that the clients could have made prove nothing.
_SHARE_OF_ANSWERS_MIN: Final = 1 / 7
_TOO_FEW_ANSWERS: Final = (
    "too few requests were answered to say whether the store keeps its promises. See how long "
    "they take, and which fail, with: --no-faults --history FILE --logs"
)


def as_json(
    campaign: Campaign,
    failure: StoreOutcome | None,
    wall_s: float,
    *,
    is_hunt: bool = True,
    measurements: Measurements | None = None,
) -> dict[str, Any]:
    """Return the JSON object of ``--json``.

    Args:
        campaign: the runs until the first failure.
        failure: the outcome of the smallest schedule that fails; None if none does.
        wall_s: its duration in real seconds.
        is_hunt: whether the schedules were random ones, in which enough requests must be answered.
        measurements: those to which the schedules were scaled.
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
        "workload": None if failure is None else failure.schedule.workload,
        "lost_files": [
            {"member": member, **attrs.asdict(file)}
            for member, files in (failure.lost_files.items() if failure else ())
            for file in files
        ],
        "replay": (saved and saved.again) or None,
        "file": str(saved.file) if saved and saved.file else None,
        "failures": [failure.as_json() for failure in campaign.failures.values()],
        "answered": answered,
        "enough_answers": not is_hunt or _has_enough_answers(campaign),
        "unknown": campaign.sums.get("unknown", 0),
        "start_s": measurements and measurements.start_s,
        "failover_s": measurements and measurements.failover_s,
        "complete": campaign.complete,
        "wall_s": round(wall_s, 3),
    }


def _has_enough_answers(campaign: Campaign) -> bool:
    sums = campaign.sums
    return sums.get("served", 0) >= _SHARE_OF_ANSWERS_MIN * sums.get("requests", 0)


def hunt_evidence(store: Store, campaign: Campaign, measurements: Measurements) -> list[Evidence]:
    """Return the evidence that a hunt needs, besides that of a single run."""
    evidence = [Evidence("enough-answers", _TOO_FEW_ANSWERS, _has_enough_answers(campaign))]
    if campaign.new_failures:  # so the hunt may have ended before it came to the rest
        return evidence
    evidence += failover_evidence(store, campaign.probes, measurements)
    probes, faults = campaign.probes, possible_families(store)
    faults = [name for name in faults if WRITE_AFTER.format(name) not in probes]
    lack = (
        f"no write was acknowledged after these kinds of faults: {listed(faults)}. "
        "Make more runs or longer ones (--runs, or `duration` of the Store)"
    )
    evidence.append(Evidence("write-after-each-fault", lack, not faults, can_be_waived=True))
    workloads = [name for name in measurements.workloads if WRITE_IN.format(name) not in probes]
    lack = (
        f"no write was acknowledged in these workloads: {listed(workloads)}. Make more runs "
        "(--runs), or see why writes fail with: --no-faults --history FILE --logs"
    )
    evidence.append(Evidence("write-in-each-workload", lack, not workloads, can_be_waived=True))
    return evidence


def with_gaps(coverage: Coverage) -> Coverage:
    """Return the coverage of a hunt: each listed fault or operation that no run tested is a gap."""
    untested = {key: remark.in_case("") for key, remark in coverage.untested.items() if remark}
    return attrs.evolve(coverage, untested=untested)


def as_text(
    body: dict[str, Any], campaign: Campaign, failure: StoreOutcome | None, judgement: Judgement
) -> str:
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
    if body["failover_s"] is not None:
        lines[-1] += f" A failover takes {body['failover_s']:g} s."
    if tried := sorted(kind for kind, counts in campaign.faults.items() if counts.fired):
        lines.append(f"Faults that were injected: {', '.join(tried)}.")
    return "\n".join(lines)


def failure_lines(outcome: StoreOutcome) -> list[str]:
    """Return the faults and the operations of a failing run."""
    schedule = outcome.schedule
    lines = [f"Also: {finding.with_id}" for finding in outcome.new_findings[1:]]
    if losses := list(loss_lines(outcome.history, outcome.lost_files, outcome.hung_writes)):
        lines += ["", *losses]
    heading = f"Faults, with {counted(schedule.clients, 'client')}"
    if schedule.workload != "registers":
        heading += f" and the workload {schedule.workload}"
    if schedule.age:
        heading += f", after {schedule.age:g} s without any"
    lines += ["", f"{heading}:"]
    lines += [f"  {fault!r}  # {_beginning(outcome, fault)}" for fault in schedule.plan] or [
        "  none"
    ]
    if schedule.steps:
        lines += ["Operations:", *(f"  {step}" for step in schedule.steps)]
    return lines


def _beginning(outcome: StoreOutcome, fault: Fault) -> str:
    """Return when a fault has begun by the clock of the history, which starts before its own."""
    began_ns = outcome.begins_ns.get(fault)
    return "never began" if began_ns is None else f"at {time_text(began_ns)}"


def other_workloads(outcome: StoreOutcome) -> list[Notice]:
    """Return a warning for each workload of a client that a single run has left out."""
    return [
        Notice(
            "operation-not-tested",
            f"this run has not tested the workload {name}: to test it, run --schedule {number}",
            case="drawn",
            operation=name,
        )
        for number, name in enumerate(offered_workloads(outcome.methods))
        if name != outcome.schedule.workload
    ]


def history_text(outcome: StoreOutcome) -> str:
    """Return the operations of a run's workload as the JSON lines that ``kactors check`` reads."""
    lines = io.StringIO()
    if outcome.schedule.workload == "registers":
        write_history(outcome.history, lines)
    else:
        events = map(event_as_json, events_of(outcome.history))
        lines.writelines(f"{json.dumps(event)}\n" for event in events)
    return lines.getvalue()


def log_lines(outcome: StoreOutcome, *, whole: bool = False) -> list[str]:
    """Return the output of each member, or its last lines, below the member's name."""
    lines = []
    for member, log in outcome.logs.items():
        if shown := log.splitlines()[0 if whole else -_LAST_LINES :]:
            lines += [f"--- {member}", *shown]
    return lines
