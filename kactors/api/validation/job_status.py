"""Validation of a Job's status."""

from typing import Any, Final

from kactors.api.field_errors import OMITTED, FieldError, duplicate, invalid, required
from kactors.api.meta import get_condition, is_true
from kactors.api.objects import Object
from kactors.api.schema.types import as_internal
from kactors.api.validation import rules as k8s
from kactors.api.validation.job_policies import count_indexes, read_intervals

_COUNTS: Final = k8s.non_negative("active", "succeeded", "failed", "ready", "terminating")
_CONDITIONS: Final = "status.conditions"
_UNCOUNTED: Final = "uncountedTerminatedPods"


def validate_job_status(new: Object, old: Object) -> list[FieldError]:
    """Return the errors in a change of a Job's status."""
    if (new.get("status") or {}) == (old.get("status") or {}) and not is_true(new, "Failed"):
        return []
    return _Change(new, old).validate()


class _Change:
    """The statuses before and after a change."""

    def __init__(self, new: Object, old: Object) -> None:
        self._new = new
        self._old = old
        self._spec: Object = new.get("spec") or {}
        self._status: Object = new.get("status") or {}
        self._before: Object = old.get("status") or {}

    def _changed(self, *names: str) -> bool:
        """Return whether any of these fields, or conditions (in upper case), has changed."""
        return any(
            is_true(self._new, name) != is_true(self._old, name)
            if name[0].isupper()
            else (self._status.get(name) or None) != (self._before.get(name) or None)
            for name in names
        )

    def _finished_changed(self) -> bool:
        return any(is_true(self._new, name) for name in ("Complete", "Failed")) != any(
            is_true(self._old, name) for name in ("Complete", "Failed")
        )

    def validate(self) -> list[FieldError]:
        """Return the errors of the changed status."""
        return [
            *_COUNTS(self._status, "status"),
            *_check_uncounted(self._status.get(_UNCOUNTED) or {}, f"status.{_UNCOUNTED}"),
            *self._outcome(),
            *self._finished(),
            *self._index_errors(),
            *self._pod_count_errors(),
            *self._success(),
            *self._backsteps(),
        ]

    def _errors_of_rules(self, *rules: tuple[bool, str, Any, str]) -> list[FieldError]:
        return [invalid(path, value, detail) for broken, path, value, detail in rules if broken]

    def _outcome(self) -> list[FieldError]:
        """Check that a Job has only one final condition, and the completion time if complete."""
        new, status = self._new, self._status
        complete, failed = is_true(new, "Complete"), is_true(new, "Failed")
        began, ended = status.get("startTime"), status.get("completionTime")
        path, timed = "status.completionTime", self._changed("Complete", "completionTime")
        errors = self._errors_of_rules(
            (
                complete and failed and self._changed("Complete", "Failed"),
                _CONDITIONS,
                OMITTED,
                "cannot set Complete=True and Failed=true conditions",
            ),
            (
                complete
                and is_true(new, "FailureTarget")
                and self._changed("Complete", "FailureTarget"),
                _CONDITIONS,
                OMITTED,
                "cannot set Complete=True and FailureTarget=true conditions",
            ),
            (
                bool(ended) and not complete and timed,
                path,
                ended,
                "cannot set completionTime when there is no Complete=True condition",
            ),
        )
        if complete and not ended and timed:
            errors.append(required(path, "completionTime is required for Complete jobs"))
        return errors + self._errors_of_rules(
            (
                bool(ended and began and ended < began)
                and self._changed("startTime", "completionTime"),
                path,
                ended,
                "must be equal to or after `startTime`",
            ),
            (
                failed
                and not is_true(new, "FailureTarget")
                and self._changed("Failed", "failedIndexes"),
                _CONDITIONS,
                OMITTED,
                "cannot set Failed=True condition without the FailureTarget=true condition",
            ),
            (
                complete
                and not is_true(new, "SuccessCriteriaMet")
                and self._changed("Complete", "SuccessCriteriaMet"),
                _CONDITIONS,
                OMITTED,
                "cannot set Complete=True condition without the SuccessCriteriaMet=true condition",
            ),
        )

    def _is_finished(self) -> bool:
        return is_true(self._new, "Complete") or is_true(self._new, "Failed")

    def _finished(self) -> list[FieldError]:
        """Check that a finished Job has no active or uncounted pods."""
        status = self._status
        if not self._is_finished():
            return []
        over = self._finished_changed()
        errors = self._errors_of_rules(
            (
                (status.get("active") or 0) > 0 and (over or self._changed("active")),
                "status.active",
                status.get("active"),
                "active>0 is invalid for finished job",
            ),
        )
        idle = self._spec.get("suspend") and self._spec.get("completions") == 0
        if not status.get("startTime") and (over or self._changed("startTime")) and not idle:
            errors.append(required("status.startTime", "startTime is required for finished job"))
        uncounted = status.get(_UNCOUNTED) or {}
        if any(uncounted.values()) and (over or self._changed(_UNCOUNTED)):
            shown = as_internal("batch.UncountedTerminatedPods", uncounted)
            detail = "must be empty for finished job"
            errors.append(invalid(f"status.{_UNCOUNTED}", shown, detail))
        return errors

    def _index_errors(self) -> list[FieldError]:
        status, spec = self._status, self._spec
        completions, per_index = spec.get("completions"), spec.get("backoffLimitPerIndex")
        done, failed = status.get("completedIndexes") or "", status.get("failedIndexes")
        errors: list[FieldError] = []
        done_changed = self._changed("completedIndexes")
        failed_changed = failed != self._before.get("failedIndexes")  # empty is not absent here
        for name, text, checked in (
            ("completedIndexes", done, done_changed),
            ("failedIndexes", failed or "", failed_changed and per_index is not None),
        ):
            if checked and completions is not None:
                fault = count_indexes(text, completions)
                if isinstance(fault, str):
                    detail = f"error parsing {name}: {fault}"
                    errors.append(invalid(f"status.{name}", text, detail))
        errors += self._errors_of_rules(
            (
                done_changed and bool(done) and spec.get("completionMode") != "Indexed",
                "status.completedIndexes",
                done,
                "cannot set non-empty completedIndexes when non-indexed completion mode",
            ),
            (
                failed_changed and failed is not None and per_index is None,
                "status.failedIndexes",
                failed,
                "cannot set non-null failedIndexes when backoffLimitPerIndex is null",
            ),
        )
        if (done_changed or failed_changed) and completions is not None and failed is not None:
            overlap = _overlap(done, failed, completions)
            if overlap is not None:
                detail = f"failedIndexes and completedIndexes overlap at index: {overlap}"
                errors.append(invalid("status.failedIndexes", failed, detail))
        return errors

    def _pod_count_errors(self) -> list[FieldError]:
        status = self._status
        ending, ready = status.get("terminating") or 0, status.get("ready") or 0
        return self._errors_of_rules(
            (
                ending > 0
                and self._is_finished()
                and (self._finished_changed() or self._changed("terminating")),
                "status.terminating",
                ending,
                "terminating>0 is invalid for finished job",
            ),
            (
                "ready" in status
                and ready > (status.get("active") or 0)
                and self._changed("ready", "active"),
                "status.ready",
                ready,
                "cannot set more ready pods than active",
            ),
        )

    def _success(self) -> list[FieldError]:
        """Check the success criteria and that no failure condition is present."""
        new = self._new
        met = is_true(new, "SuccessCriteriaMet")
        return self._errors_of_rules(
            (
                met and is_true(new, "Failed"),
                _CONDITIONS,
                OMITTED,
                "cannot set SuccessCriteriaMet=True and Failed=true conditions",
            ),
            (
                met and is_true(new, "FailureTarget"),
                _CONDITIONS,
                OMITTED,
                "cannot set SuccessCriteriaMet=True and FailureTarget=true conditions",
            ),
            (
                "successPolicy" in self._spec and not met and is_true(new, "Complete"),
                _CONDITIONS,
                OMITTED,
                (
                    "cannot set Complete=True for Job with SuccessPolicy unless "
                    "SuccessCriteriaMet=True"
                ),
            ),
        )

    def _backsteps(self) -> list[FieldError]:
        """Check that final conditions remain, and that counts do not decrease."""
        new, old, status, before = self._new, self._old, self._status, self._before
        errors = [
            invalid(_CONDITIONS, OMITTED, f"cannot disable the terminal {kind}=True condition")
            for kind in ("Failed", "Complete", "FailureTarget")
            if is_true(old, kind) and not is_true(new, kind)
        ]
        elastic = self._spec.get("completionMode") == "Indexed" and self._spec.get(
            "completions"
        ) == self._spec.get("parallelism")
        for name in ("failed", "succeeded"):
            count = status.get(name) or 0
            if count < (before.get(name) or 0) and (name == "failed" or not elastic):
                errors.append(
                    invalid(f"status.{name}", count, f"cannot decrease the {name} counter")
                )
        ended, began = status.get("completionTime"), status.get("startTime")
        resuming = (
            is_true(old, "Suspended")
            and (get_condition(new, "Suspended") or {}).get("status") == "False"
        )
        moved = bool(before.get("startTime")) and began != before["startTime"]
        criteria = "SuccessCriteriaMet"
        return errors + self._errors_of_rules(
            (
                bool(ended and before.get("completionTime")) and self._changed("completionTime"),
                "status.completionTime",
                ended,
                "field is immutable",
            ),
            (
                moved and not resuming and not self._spec.get("suspend"),
                "status.startTime",
                began,
                "field is immutable for unsuspended job once set",
            ),
            (
                is_true(old, criteria) and not is_true(new, criteria),
                _CONDITIONS,
                OMITTED,
                "cannot disable the SuccessCriteriaMet=True condition",
            ),
            (
                is_true(old, "Complete") and not is_true(old, criteria) and is_true(new, criteria),
                _CONDITIONS,
                OMITTED,
                "cannot set SuccessCriteriaMet=True for Job already has Complete=true conditions",
            ),
        )


def _check_uncounted(uncounted: Object, path: str) -> list[FieldError]:
    errors = []
    seen: list[str] = []
    for part in ("succeeded", "failed"):
        for index, uid in enumerate(uncounted.get(part) or ()):
            if not uid:
                errors.append(invalid(f"{path}.{part}[{index}]", uid, "must not be empty"))
            elif uid in seen:
                errors.append(duplicate(f"{path}.{part}[{index}]", uid))
            seen.append(uid)
    return errors


def _overlap(done: str, failed: str, completions: int) -> int | None:
    """Return the first index that two lists of intervals have in common; None if there is none."""
    intervals = sorted(
        (interval, side)
        for side, text in enumerate((done, failed))
        for interval in read_intervals(text, completions)
        if not isinstance(interval, str)
    )
    highest = [-1, -1]
    for (first, last), side in intervals:
        if first <= highest[1 - side]:
            return first
        highest[side] = max(highest[side], last)
    return None
