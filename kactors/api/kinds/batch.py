"""Job and CronJob."""

from kactors.api.defaults import default_template, fill, part
from kactors.api.meta import labels_of, name_of, uid_of
from kactors.api.objects import Object
from kactors.api.strategy import GarbageCollection, Rules, Strategy
from kactors.api.validation.batch import (
    validate_cron_job_create,
    validate_cron_job_update,
    validate_job,
    validate_job_update,
)
from kactors.api.validation.job_status import validate_job_status
from kactors.api.validation.pod_warnings import cron_job_warnings, job_warnings

CONTROLLER_UID = "batch.kubernetes.io/controller-uid"
"""The label by which a Job selects its pods."""


_REPLACED = "TerminatingOrFailed"


def default_failure_policy(spec: Object) -> None:
    """Set the status of pod conditions in a failure policy to True."""
    for rule in (spec.get("podFailurePolicy") or {}).get("rules") or ():
        for pattern in rule.get("onPodConditions") or ():
            fill(pattern, status="True")


class JobStrategy(Strategy):
    """The rules of Jobs, whose pods run until they succeed."""

    rules = Rules(
        validate_job,
        validate_job_update,
        validate_job_status,
        rechecked=("metadata", "change"),
        warnings=job_warnings,
    )
    pod_spec = ("spec", "template", "spec")
    has_generation = True
    garbage_collection = GarbageCollection.ORPHAN
    deletion_warning = (
        "child pods are preserved by default when jobs are deleted; set "
        "propagationPolicy=Background to remove them or set propagationPolicy=Orphan to suppress "
        "this warning"
    )

    def default(self, obj: Object) -> None:
        """Set one completion, one pod at a time, and six retries."""
        spec = part(obj, "spec")
        if spec.get("completions") is None and spec.get("parallelism") is None:
            spec["completions"] = 1
        per_index = spec.get("backoffLimitPerIndex") is not None
        fill(
            spec,
            parallelism=1,
            backoffLimit=2**31 - 1 if per_index else 6,
            completionMode="NonIndexed",
            suspend=False,
            podReplacementPolicy=_REPLACED if spec.get("podFailurePolicy") is None else "Failed",
            manualSelector=False,
        )
        default_failure_policy(spec)
        if default_template(spec) and not labels_of(obj):
            # The same map as the template's, as upstream: `prepare_for_create` tells by that.
            part(obj, "metadata")["labels"] = spec["template"]["metadata"]["labels"]

    def prepare_for_create(self, obj: Object) -> None:
        """Generate the selector from the uid, so that no two Jobs share pods."""
        super().prepare_for_create(obj)
        spec = part(obj, "spec")
        if spec.get("manualSelector"):
            return
        labels = part(part(part(spec, "template"), "metadata"), "labels")
        by_default = not labels_of(obj) or obj["metadata"]["labels"] is labels
        # Upstream keeps the labels without a prefix, by which existing tools select pods.
        for prefix in ("", "batch.kubernetes.io/"):
            labels.setdefault(f"{prefix}controller-uid", uid_of(obj))
            labels.setdefault(f"{prefix}job-name", name_of(obj))
        part(part(spec, "selector"), "matchLabels").setdefault(CONTROLLER_UID, uid_of(obj))
        if by_default:
            part(obj, "metadata")["labels"] = dict(labels)


class CronJobStrategy(Strategy):
    """The rules of CronJobs, which create Jobs on a schedule.

    Source: kubernetes pkg/registry/batch/cronjob/strategy.go.
    """

    rules = Rules(
        validate_cron_job_create,
        validate_cron_job_update,
        status_rechecked=(),
        warnings=cron_job_warnings,
    )
    pod_spec = ("spec", "jobTemplate", "spec", "template", "spec")
    has_generation = True

    def default(self, obj: Object) -> None:
        """Allow concurrent Jobs, and set the history limits."""
        spec = part(obj, "spec")
        fill(
            spec,
            concurrencyPolicy="Allow",
            suspend=False,
            successfulJobsHistoryLimit=3,
            failedJobsHistoryLimit=1,
        )
        job = part(part(spec, "jobTemplate"), "spec")
        default_failure_policy(job)
        default_template(job)
