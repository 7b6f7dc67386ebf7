"""Validation of a Job's success and failure policies.

Source: kubernetes pkg/apis/batch/validation/validation.go, ``validatePodFailurePolicy``,
``validateSuccessPolicy``.
"""

import re
from typing import Final

from kactors.api.field_errors import OMITTED, FieldError, invalid, required
from kactors.api.go_text import quoted
from kactors.api.objects import Object, field
from kactors.api.quantity import whole_number
from kactors.api.schema.types import as_internal
from kactors.api.validation import rules as k8s


def _choice(name: str, *valid: str) -> k8s.Rule:
    """Return the row of a required enumeration whose error lists the values even if it is empty."""
    detail = f"valid values: [{' '.join(map(quoted, valid))}]"
    return k8s.required(name, k8s.enum(*valid), detail=detail)


def _check_fail_index(action: str, path: str, spec: Object) -> list[FieldError]:
    if action != "FailIndex" or "backoffLimitPerIndex" in spec:
        return []
    return [invalid(path, action, "requires the backoffLimitPerIndex to be set")]


def _check_container_exists(name: str, path: str, spec: Object) -> list[FieldError]:
    pod: Object = field(spec, "template", "spec", default={})
    containers = (*(pod.get("containers") or ()), *(pod.get("initContainers") or ()))
    if any(container.get("name") == name for container in containers):
        return []
    detail = "must be one of the container or initContainer names in the pod template"
    return [invalid(path, name, detail)]


def _check_exit_codes(codes: Object, path: str) -> list[FieldError]:
    values, path = codes.get("values"), f"{path}.values"
    if not values:
        return [invalid(path, values, "at least one value is required")]
    return _EXIT_CODES(values, path, zero_allowed=codes.get("operator") != "In")


def _check_one_requirement(rule: Object, path: str) -> list[FieldError]:
    has_codes = "onExitCodes" in rule
    if has_codes != bool(rule.get("onPodConditions")):
        return []
    both = "specifying both OnExitCodes and OnPodConditions is not supported"
    neither = "specifying one of OnExitCodes and OnPodConditions is required"
    return [invalid(path, OMITTED, both if has_codes else neither)]


_NOT_ZERO: Final = k8s.satisfies(bool, "must not be 0 for the In operator")
_EXIT_CODES: Final = k8s.table(
    k8s.max_items(255),
    k8s.items(k8s.unless("zero_allowed", _NOT_ZERO), k8s.unique()),
    k8s.satisfies(lambda codes: codes == sorted(codes), "must be ordered"),
)
_FAILURE_RULE: Final = k8s.table(
    k8s.optional("action", k8s.using(_check_fail_index, "spec")),
    _choice("action", "Count", "FailIndex", "FailJob", "Ignore"),
    k8s.pointer(
        "onExitCodes",
        _choice("operator", "In", "NotIn"),
        k8s.pointer("containerName", k8s.using(_check_container_exists, "spec")),
        _check_exit_codes,
    ),
    k8s.optional(
        "onPodConditions",
        k8s.max_items(20),
        k8s.items(k8s.text("type", k8s.LABEL_KEY), _choice("status", "False", "True", "Unknown")),
    ),
    _check_one_requirement,
)
FAILURE_POLICY: Final = k8s.optional("rules", k8s.max_items(20), k8s.items(_FAILURE_RULE))
"""The option ``spec`` is the Job's spec."""


def validate_success_policy(policy: Object, path: str, spec: Object) -> list[FieldError]:
    """Return the errors in the success policy of a Job."""
    if spec.get("completionMode") != "Indexed":
        shown = as_internal("batch.SuccessPolicy", policy)
        return [invalid(path, shown, "requires indexed completion mode")]
    return _SUCCESS_POLICY(policy, path, completions=spec.get("completions") or 0)


def _check_success_rule(rule: Object, path: str, completions: int) -> list[FieldError]:
    errors: list[FieldError] = []
    count, indexes = rule.get("succeededCount"), rule.get("succeededIndexes")
    total = 0
    if count is None and indexes is None:
        detail = "at least one of succeededCount or succeededIndexes must be specified"
        errors.append(required(path, detail))
    if indexes is not None:
        field_path = f"{path}.succeededIndexes"
        errors += k8s.max_length(64 * 1024)(indexes, field_path)
        counted = count_indexes(indexes, completions)
        if isinstance(counted, str):
            errors.append(
                invalid(field_path, indexes, f"error parsing succeededIndexes: {counted}")
            )
        else:
            total = counted
    if count is not None:
        field_path = f"{path}.succeededCount"
        errors += k8s.NON_NEGATIVE(count, field_path)
        limits = {"the number of specified completions": completions}
        if indexes is not None:
            limits["the number of indexes in the specified succeededIndexes field"] = total
        errors += [
            invalid(field_path, count, f"must be less than or equal to {limit} ({source})")
            for source, limit in limits.items()
            if count > limit
        ]
    return errors


_SUCCESS_POLICY: Final = k8s.required(
    "rules",
    k8s.max_items(20),
    k8s.items(k8s.using(_check_success_rule, "completions")),
    detail="at least one rules must be specified when the successPolicy is specified",
)


def read_intervals(text: str, completions: int) -> list[tuple[int, int] | str]:
    """Parse indexes such as ``1,3-5`` to intervals (first, last); return the error if invalid."""
    return [_parse_interval(part, completions) for part in text.split(",")] if text else []


def _parse_interval(text: str, completions: int) -> tuple[int, int] | str:
    ends = text.split("-")
    if len(ends) > 2:
        return (
            f"the fragment {quoted(text)} violates the requirement that an index interval can have "
            "at most two parts separated by '-'"
        )
    numbers = []
    for end in ends:
        if not re.fullmatch("[+]?[0-9]+", end) or whole_number(end) >= 1 << 63:
            return f"cannot convert string to integer for index: {quoted(end)}"
        if int(end) >= completions:
            return f"too large index: {quoted(end)}"
        numbers.append(int(end))
    if len(numbers) == 2 and numbers[0] >= numbers[1]:
        return f"non-increasing order, previous: {numbers[0]}, current: {numbers[1]}"
    return numbers[0], numbers[-1]


def count_indexes(text: str, completions: int) -> int | str:
    """Return the number of indexes in a text such as ``1,3-5``, or the error if it is invalid."""
    total, last = 0, -1
    for interval in read_intervals(text, completions):
        if isinstance(interval, str):
            return interval
        if interval[0] <= last:
            return f"non-increasing order, previous: {last}, current: {interval[0]}"
        total += interval[1] - interval[0] + 1
        last = interval[1]
    return total
