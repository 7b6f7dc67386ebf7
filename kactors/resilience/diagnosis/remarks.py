"""Relates the remarks of a check to its numbered findings, and to an earlier result.

A *remark* is a notice that is no `Finding` of the table, such as one about an unset variable.
"""

from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from kactors.api.meta import name_of, namespace_of
from kactors.api.objects import Object
from kactors.evidence.notice import Notice
from kactors.resilience.diagnosis.baseline import Baseline
from kactors.resilience.diagnosis.findings import Finding
from kactors.resilience.inputs.custom_resources import title_of
from kactors.resilience.inputs.intake import Intake
from kactors.resilience.inputs.lifecycle import ROLLOUT, UPGRADE
from kactors.resilience.terms import Cause, Severity
lazy from kactors.scenario.charts.misspellings import is_misspelt_value

#: The case of a remark that a finding stands for, so that accepting that finding is enough.
_DIAGNOSED: Final = "diagnosed"


def of_old_release(old: Iterable[Notice], new: Iterable[Notice]) -> Iterator[Notice]:
    """Yield what limits the test of an upgrade, among the remarks about reading the old release.

    Its findings do not count, or no change could repair them. Nor do values that its chart does
    not read, which may be meant for the new one.
    """
    ids = {remark.id for remark in new}
    for remark in old:
        if remark.kind != "finding" and remark.id not in ids and not is_misspelt_value(remark):
            yield remark.reworded(f"in the old release: {remark}")


def is_among(remark: Notice, earlier: Iterable[Notice]) -> bool:
    """Return whether an earlier result had a remark, perhaps with further names in it."""

    def parts(notice: Notice) -> tuple[object, set[str]]:
        others = {key: value for key, value in notice.fields.items() if key != "names"}
        return (notice.code, others), set(notice.fields.get("names", "").split())

    subject, names = parts(remark)
    return any(
        other.id == remark.id or (subject == other_subject and names <= other_names)
        for other in earlier
        for other_subject, other_names in [parts(other)]
    )


def beside_findings(
    remarks: Sequence[Notice],
    findings: Sequence[Finding],
    intake: Intake,
    baseline: Baseline | None,
) -> Iterator[Notice]:
    """Yield the remarks, each as a mere warning if a finding reports the same, or its cause."""
    has_failed_upgrade = any(remark.code == "deployer-failed" for remark in remarks) or any(
        finding.severity is Severity.BROKEN and not {ROLLOUT, UPGRADE}.isdisjoint(finding.events)
        for finding in findings
    )
    for remark in remarks:
        if remark.id == "upgrade-not-tested:rollback":
            is_diagnosed = has_failed_upgrade
        else:
            is_diagnosed = not remark.case and _is_diagnosed(remark, findings, intake, baseline)
        yield remark.in_case(_DIAGNOSED) if is_diagnosed else remark


def _is_diagnosed(
    remark: Notice, findings: Sequence[Finding], intake: Intake, baseline: Baseline | None
) -> bool:
    def parts(cause: Cause) -> list[tuple[Object, str]]:
        """Return the object and the detail of each mistake with a cause."""
        mistakes = (one for one in findings if one.is_mistake and one.cause is cause)
        return [(one.subject, detail) for one in mistakes for detail in one.parts]

    match remark.code, remark.fields:
        case (("source-not-found" | "dependency-cycle"), {"object": user, **others}):
            lost = [(title_of(obj), detail) for obj, detail in parts(Cause.MISSING_OBJECT)]
            return (user, others.get("source", "cycle")) in lost
        case "fields-dropped", {"names": names}:
            refused = {
                (title_of(obj), path)
                for obj, detail in parts(Cause.REFUSED)
                for path in detail.split()
            }
            dropped = {
                (title_of(obj), path)
                for obj, path in intake.unknown_fields
                if path in names.split() and obj["kind"] != "CustomResourceDefinition"
            }
            return bool(dropped) and dropped <= refused
        case "objects-left-out", {"reason": "duplicate" | "old-version", "names": names}:
            titles = " ".join(title_of(obj) for obj, _ in parts(Cause.REFUSED))
            return set(names.split()) <= set(titles.split())
        case "job-not-finished", {"name": name}:
            jobs = {f"Job {name}", f"CronJob {name}"}
            broken = (one for one in findings if one.severity is Severity.BROKEN)
            return any(title_of(one.subject) in jobs for one in broken)
        case "removed-by-upgrade", {"names": address}:
            return any(
                address.startswith(f"{name_of(service)}.{namespace_of(service)} {port} ")
                for service, port in parts(Cause.SERVICE_GONE)
            )
        case "upgrade-not-tested", {"reason": reason, **others}:
            # What has never run has no upgrade, and a change that repairs it must be able to pass.
            label = others["name"] if reason == "old-down" else ""
            return bool(baseline and baseline.does_not_install(label))
    return False
