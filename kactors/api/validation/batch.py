"""The rules of Jobs and CronJobs.

Source: kubernetes pkg/apis/batch/validation/validation.go.
"""

import re
from collections.abc import Sequence
from typing import Final

from kactors.api.features import validated_with
from kactors.api.field_errors import FieldError, invalid, not_supported, required
from kactors.api.labels import LabelSelector
from kactors.api.meta import get_condition, name_of, uid_of
from kactors.api.names import is_dns1123_label
from kactors.api.objects import Object, deep_copy, field, take_field
from kactors.api.schema.types import as_internal
from kactors.api.validation import rules as k8s
from kactors.api.validation.common import (
    domain_prefixed_path,
    shown_map,
    shown_selector,
    validate_label_selector,
)
from kactors.api.validation.job_policies import FAILURE_POLICY, validate_success_policy
from kactors.api.validation.metadata import immutable
from kactors.api.validation.workloads import (
    labels_of_template,
    validate_template,
    validate_template_labels,
)
lazy from kactors.api.cron_schedule import MalformedSchedule, UnknownTimeZone, parse_schedule

_SCHEDULING: Final = ("nodeSelector", "tolerations", "schedulingGates")
_LONGEST_CRON_JOB: Final = 52
_ZONE: Final = re.compile(r"[A-Za-z._0-9+-]{1,14}")


def validate_job(job: Object, old: Object | None = None) -> list[FieldError]:
    """Return the errors in a Job."""
    spec: Object = job.get("spec") or {}
    checks_labels = old is None or (
        _has_prefixed_labels(old) and not validated_with("JobLabelUpdates")
    )
    errors = validate_generated_selector(job) if checks_labels else []
    errors += _selected_spec(spec, None if old is None else old.get("spec") or {})
    completions = spec.get("completions") or 0
    if spec.get("completionMode") == "Indexed" and completions > 0:
        name = name_of(job)
        last = f"{name}-{completions - 1}"
        if is_dns1123_label(last):
            detail = f"will not able to create pod with invalid DNS label: {last}"
            errors.append(invalid("metadata.name", name, detail))
    return errors


def _selected_spec(spec: Object, old: Object | None) -> list[FieldError]:
    """Return the errors in the spec of a Job, which has a selector."""
    errors = _spec(spec, "spec", old)
    selector = spec.get("selector")
    selector_errors = (
        [required("spec.selector")]
        if selector is None
        else validate_label_selector(selector, "spec.selector")
    )
    errors += selector_errors
    if selector is None or not selector_errors:
        errors += validate_template_labels(selector, spec.get("template") or {}, "spec.template")
    return errors


def _spec(spec: Object, path: str, old: Object | None) -> list[FieldError]:
    """Return the errors in the spec of a Job, or of the Jobs of a CronJob."""
    return _SPEC(spec, path, spec=spec, old_template=(old or {}).get("template"))


def _check_restart_policy(policy: str, path: str, spec: Object) -> list[FieldError]:
    if policy in {"", "Always"}:
        return [required(path, 'valid values: "OnFailure", "Never"')]
    if policy == "OnFailure" and "podFailurePolicy" in spec:
        detail = 'only "Never" is supported when podFailurePolicy is specified'
        return [invalid(path, policy, detail)]
    return k8s.enum("OnFailure", "Never")(policy, path)


def _check_replacement_policy(policy: str, path: str, spec: Object) -> list[FieldError]:
    valid = ("Failed",) if "podFailurePolicy" in spec else ("Failed", "TerminatingOrFailed")
    return k8s.enum(*valid)(policy, path)


def _check_failed_within_completions(spec: Object, path: str) -> list[FieldError]:
    rule = k8s.maximum(spec["completions"], "must be less than or equal to completions")
    return k8s.pointer("maxFailedIndexes", rule)(spec, path)


_OF_MANY: Final = k8s.maximum(
    10_000,
    "must be less than or equal to 10000 when completions are above 100000 and used with backoff "
    "limit per index",
)
_MANY_COMPLETIONS: Final = k8s.table(
    k8s.required_pointer(
        "maxFailedIndexes", detail="must be specified when completions is above 100000"
    ),
    k8s.optional("parallelism", _OF_MANY),
    k8s.optional("maxFailedIndexes", _OF_MANY),
)


def _check_many_completions(spec: Object, path: str) -> list[FieldError]:
    return _MANY_COMPLETIONS(spec, path) if (spec.get("completions") or 0) > 100_000 else []


_INDEXED: Final = k8s.table(
    k8s.required_pointer("completions", detail="when completion mode is Indexed"),
    k8s.optional(
        "parallelism",
        k8s.maximum(
            100_000, "must be less than or equal to 100000 when completion mode is Indexed"
        ),
    ),
    k8s.having("completions", _check_failed_within_completions),
    k8s.optional("maxFailedIndexes", k8s.maximum(100_000)),
    k8s.having("backoffLimitPerIndex", _check_many_completions),
)
_NOT_INDEXED: Final = k8s.table(
    k8s.pointer("backoffLimitPerIndex", k8s.rejected("requires indexed completion mode")),
    k8s.pointer("maxFailedIndexes", k8s.rejected("requires indexed completion mode")),
)
_SPEC: Final = k8s.table(
    k8s.non_negative("parallelism", "completions", "activeDeadlineSeconds", "backoffLimit"),
    k8s.non_negative("ttlSecondsAfterFinished", "backoffLimitPerIndex", "maxFailedIndexes"),
    k8s.having(
        "maxFailedIndexes",
        k8s.required_pointer("backoffLimitPerIndex", detail="when maxFailedIndexes is specified"),
    ),
    k8s.pointer("managedBy", domain_prefixed_path, k8s.max_length(63)),
    k8s.first(
        k8s.pointer("completionMode", k8s.enum("NonIndexed", "Indexed")),
        k8s.when("completionMode", "Indexed", _INDEXED, otherwise=_NOT_INDEXED),
    ),
    k8s.pointer("podFailurePolicy", FAILURE_POLICY),
    k8s.pointer("successPolicy", k8s.using(validate_success_policy, "spec")),
    k8s.pointer("podReplacementPolicy", k8s.using(_check_replacement_policy, "spec")),
    k8s.struct(
        "template",
        k8s.using(validate_template, "old_template"),
        k8s.struct("spec", k8s.text("restartPolicy", k8s.using(_check_restart_policy, "spec"))),
    ),
)


def _has_prefixed_labels(job: Object) -> bool:
    """Return whether a Job's pod template has the prefixed labels of newer versions."""
    labels = labels_of_template((job.get("spec") or {}).get("template") or {})
    return all(f"batch.kubernetes.io/{name}" in labels for name in ("job-name", "controller-uid"))


def validate_generated_selector(job: Object) -> list[FieldError]:
    """Return an error if a generated selector does not select exactly the Job's own pods."""
    spec: Object = job.get("spec") or {}
    selector = spec.get("selector")
    if spec.get("manualSelector") or selector is None:
        return []
    own = {
        f"{prefix}{name}": value
        for prefix in ("", "batch.kubernetes.io/")
        for name, value in (("controller-uid", uid_of(job)), ("job-name", name_of(job)))
    }
    labels = labels_of_template(spec.get("template") or {})
    errors = []
    for key, value in own.items():
        path = f"spec.template.metadata.labels[{key}]"
        if key not in labels:
            errors.append(required(path, f"must be '{value}'"))
        elif labels[key] != value:
            errors.append(invalid(path, shown_map(labels), f"must be '{value}'"))
    if not validate_label_selector(selector, "") and not LabelSelector.from_object(
        selector
    ).matches(own):
        detail = "`selector` not auto-generated"
        errors.append(invalid("spec.selector", shown_selector(selector), detail))
    return errors


def validate_job_update(new: Object, old: Object) -> list[FieldError]:
    """Return the errors in an update of a Job, most of whose spec is immutable."""
    after: Object = new.get("spec") or {}
    before: Object = old.get("spec") or {}
    errors = validate_job(new, old)
    errors += _selected_spec(after, before) if errors else []  # upstream looks twice
    errors += _completions(after, before)
    selector, known = (shown_selector(spec.get("selector")) for spec in (after, before))
    errors += immutable(selector, known, "spec.selector")
    errors += _check_template_update(after.get("template") or {}, before.get("template") or {}, old)
    structs = {"podFailurePolicy": "batch.PodFailurePolicy", "successPolicy": "batch.SuccessPolicy"}
    for name in (
        "completionMode",
        "podFailurePolicy",
        "backoffLimitPerIndex",
        "managedBy",
        "successPolicy",
    ):
        present, former = after.get(name), before.get(name)
        if name in structs and present != former:
            present, former = (as_internal(structs[name], value) for value in (present, former))
        errors += immutable(present, former, f"spec.{name}")
    return errors


def _completions(after: Object, before: Object) -> list[FieldError]:
    """Allow the completions of an Indexed Job to change together with its parallelism."""
    path, completions = "spec.completions", after.get("completions")
    if after.get("completionMode") != "Indexed":
        return immutable(completions, before.get("completions"), path)
    if completions in {None, before.get("completions"), after.get("parallelism")}:
        return []
    return [invalid(path, completions, "can only be modified in tandem with spec.parallelism")]


def _check_template_update(template: Object, was: Object, job: Object) -> list[FieldError]:
    if template == was:
        return []
    if not _is_at_rest(job):
        shown = as_internal("core.PodTemplateSpec", template)
        return immutable(shown, as_internal("core.PodTemplateSpec", was), "spec.template")
    wanted: Object = template.get("spec") or {}
    known = as_internal("core.PodSpec", _with_plan_of(wanted, was.get("spec") or {}))
    return immutable(as_internal("core.PodSpec", wanted), known, "spec.template.spec")


def _is_at_rest(job: Object) -> bool:
    """Return whether a Job is suspended, and has no pods.

    While it is, a queue controller may change on which nodes its pods run, and with which
    resources.

    Source: pkg/registry/batch/job/strategy.go, ``shouldAllowMutablePodTemplate``.
    """
    if not field(job, "spec", "suspend"):
        return False
    condition = get_condition(job, "Suspended") or {}
    never = field(job, "status", "startTime") is None
    return (never or condition.get("status") == "True") and not field(job, "status", "active")


def _with_plan_of(wanted: Object, spec: Object) -> Object:
    """Return ``spec`` with the resources and scheduling directives of another pod spec."""
    copied: Object = deep_copy(spec)
    for name in _SCHEDULING:
        take_field(copied, wanted, name)
    affinity = copied.setdefault("affinity", {})
    take_field(affinity, wanted.get("affinity") or {}, "nodeAffinity")
    if not affinity and "affinity" not in wanted:
        del copied["affinity"]
    for name in ("containers", "initContainers"):
        pairs: Sequence[tuple[Object, Object]] = list(
            zip(copied.get(name) or (), wanted.get(name) or (), strict=False)
        )
        for old, new in pairs:
            if old["name"] == new.get("name") and len(copied[name]) == len(wanted[name]):
                take_field(old, new, "resources")
    return copied


def validate_cron_job_create(cron_job: Object) -> list[FieldError]:
    """Return the errors in a new CronJob, whose name must leave room for those of its Jobs."""
    errors = _check_cron_job(cron_job.get("spec") or {}, None)
    if len(name := name_of(cron_job)) > _LONGEST_CRON_JOB:
        detail = f"must be no more than {_LONGEST_CRON_JOB} characters"
        errors.append(invalid("metadata.name", name, detail))
    return errors


def validate_cron_job_update(new: Object, old: Object) -> list[FieldError]:
    """Return the errors in a change of a CronJob."""
    return _check_cron_job(new.get("spec") or {}, old.get("spec") or {})


def _check_cron_job(spec: Object, old: Object | None) -> list[FieldError]:
    former: Object = old or {}
    return _CRON_JOB_SPEC(
        spec,
        "spec",
        had_zone_in_schedule="TZ" in (former.get("schedule") or ""),
        same_time_zone=former.get("timeZone") == spec.get("timeZone"),
        old_job=field(former, "jobTemplate", "spec"),
    )


def _check_schedule(spec: Object, spec_path: str, may_have_zone: bool) -> list[FieldError]:
    path, text = f"{spec_path}.schedule", spec["schedule"]
    errors = []
    times = re.sub(r"^(CRON_)?TZ=\S* *", "", text)
    try:
        parse_schedule(times)
    except MalformedSchedule as problem:
        errors.append(invalid(path, text, problem.why))
    if "TZ" in text and not may_have_zone:
        detail = "cannot use TZ or CRON_TZ in schedule, use timeZone field instead"
        errors.append(invalid(path, text, detail))
    elif "TZ" in text and spec.get("timeZone") is not None:
        detail = "cannot use both timeZone field and TZ or CRON_TZ in schedule"
        errors.append(invalid(path, text, detail))
    return errors


def _check_time_zone(name: str, path: str) -> list[FieldError]:
    if not name:
        return [invalid(path, name, "timeZone must be nil or non-empty string")]
    unknown = invalid(path, name, f"unknown time zone {name}")
    for part in name.split("/"):
        if part in {".", ".."} or part.startswith("-") or not _ZONE.fullmatch(part):
            return [unknown]
    errors = []
    if name.lower() == "local":
        detail = "timeZone must be an explicit time zone as defined in "
        errors.append(invalid(path, name, f"{detail}https://www.iana.org/time-zones"))
    if name != "Local":
        try:
            parse_schedule("* * * * *", name)
        except UnknownTimeZone:
            errors.append(unknown)
    return errors


def _forbid_selector(job: Object, path: str) -> list[FieldError]:
    errors = []
    if (selector := job.get("selector")) is not None:
        detail = "`selector` will be auto-generated"
        errors.append(invalid(f"{path}.selector", shown_selector(selector), detail))
    if job.get("manualSelector"):
        errors.append(not_supported(f"{path}.manualSelector", True, ("nil", "false")))
    return errors


_CRON_JOB_SPEC: Final = k8s.table(
    k8s.first(k8s.required("schedule"), k8s.using(_check_schedule, "had_zone_in_schedule")),
    k8s.non_negative("startingDeadlineSeconds"),
    k8s.unless("same_time_zone", k8s.pointer("timeZone", _check_time_zone)),
    k8s.text("concurrencyPolicy", k8s.enum("Allow", "Forbid", "Replace")),
    k8s.struct("jobTemplate", k8s.struct("spec", k8s.using(_spec, "old_job"), _forbid_selector)),
    k8s.non_negative("successfulJobsHistoryLimit", "failedJobsHistoryLimit"),
)
