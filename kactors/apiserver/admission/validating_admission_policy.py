"""ValidatingAdmissionPolicy: refuses requests by CEL expressions of users.

A policy applies where a binding selects it.

Source: ``staging/src/k8s.io/apiserver/pkg/admission/plugin/policy/validating`` of Kubernetes.
"""

from collections.abc import Iterator
from contextlib import suppress
from typing import Any, Final, NamedTuple

from kactors.api.errors import ApiError, Cause, ExpressionError, StatusDetails
from kactors.api.go_text import json_text
from kactors.api.meta import name_of
from kactors.api.objects import Object
from kactors.apiserver.admission.matching import Budget, OutOfBudget, converted, evaluate_named
from kactors.apiserver.admission.plugin import AdmissionRequest
from kactors.apiserver.admission.policies import BoundPolicy, PolicyPlugin
lazy from kactors.api.expressions import evaluate

_KIND: Final = "ValidatingAdmissionPolicy"
#: Maximum bytes of a message that an expression returns.
_LONGEST_MESSAGE: Final = 5 * 1024
_LONGEST_NOTE: Final = 10 * 1024
_AUDITED_MAX: Final = 50
_CODES: Final = {
    "Invalid": 422,
    "Forbidden": 403,
    "Unauthorized": 401,
    "RequestEntityTooLarge": 413,
}
#: Annotates the audit events of a request that fails a validation.
_FAILURE: Final = "validation.policy.admission.k8s.io/validation_failure"


class _Failure(NamedTuple):
    """A failed validation: its index in the policy, and the message."""

    number: int
    message: str
    reason: str = "Invalid"


class ValidatingAdmissionPolicy(PolicyPlugin):
    """The admission plugin for ValidatingAdmissionPolicies."""

    policies = "validatingadmissionpolicies"
    bindings = "validatingadmissionpolicybindings"

    async def validate(self, request: AdmissionRequest) -> None:
        """Evaluate the policies that are bound to the request.

        Raises:
            ApiError: a policy denies the request.
        """
        denials: list[tuple[str, str]] = []
        notes: dict[str, dict[str, None]] = {}
        audited: list[Object] = []
        for bound in await self.bound(request):
            if bound.problem:  # of the configuration: whatever the actions are
                if not bound.is_tolerant:
                    denials.append((_denial_message(bound, bound.problem), "Invalid"))
                continue
            seen = await converted(self.backend, request, bound.form)
            denials += _judge(bound, seen, notes, audited)
        if audited:
            request.note(_FAILURE, json_text(audited[:_AUDITED_MAX]))
        for name, texts in notes.items():
            request.note(name, ", ".join(texts))
        if denials:
            raise _denial_error(request, *denials[0])


def _judge(
    bound: BoundPolicy,
    request: AdmissionRequest,
    notes: dict[str, dict[str, None]],
    audited: list[Object],
) -> Iterator[tuple[str, str]]:
    """Evaluate a policy and carry out the ``validationActions`` of its binding.

    Args:
        request: converted to the version that the policy expects.
        notes: a dictionary to which the policy's ``auditAnnotations`` are added.
        audited: a list to which the failures with the action ``Audit`` are added.

    Yields:
        the message and the reason of each denial.
    """
    budget = Budget()
    try:
        known = bound.known(request, budget)
    except ExpressionError as problem:
        if not bound.is_tolerant:
            yield from _act(bound, request, _Failure(0, str(problem)), audited)
        return
    if known is None:
        return
    for failure in _failures(bound, known, budget):
        yield from _act(bound, request, failure, audited)
    policy, audit_budget = name_of(bound.policy), Budget()
    for annotation in bound.spec.get("auditAnnotations") or ():
        try:
            text = evaluate_named(annotation["valueExpression"], known, audit_budget)
        except ExpressionError as problem:
            if not bound.is_tolerant:
                yield _denial_message(bound, str(problem)), "Invalid"
            continue
        if text is not None and (text := text.strip()):
            shown = text.encode()[:_LONGEST_NOTE].decode(errors="ignore")
            notes.setdefault(f"{policy}/{annotation['key']}", {})[shown] = None


def _act(
    bound: BoundPolicy, request: AdmissionRequest, failure: _Failure, audited: list[Object]
) -> Iterator[tuple[str, str]]:
    """Carry out the ``validationActions`` for a failed validation; yield the denial, if any."""
    actions = bound.binding["spec"].get("validationActions") or ["Deny"]
    for action in actions:
        match action:
            case "Deny":
                yield _denial_message(bound, failure.message), failure.reason
            case "Warn":
                request.warnings.append(
                    f"Validation failed for {_KIND} {bound.name}: {failure.message}"
                )
            case "Audit":
                value = {
                    "message": failure.message,
                    "policy": name_of(bound.policy),
                    "binding": name_of(bound.binding),
                    "expressionIndex": failure.number,
                    "validationActions": actions,
                }
                audited.append(value)


def _failures(bound: BoundPolicy, known: dict[str, Any], budget: Budget) -> list[_Failure]:
    """Return the failed validations; a single one if the cost budget is exceeded."""
    failures = []
    for number, validation in enumerate(bound.spec.get("validations") or ()):
        try:
            if evaluate_named(validation["expression"], known, budget) is not True:
                message = _message(validation, known)
                failures.append(_Failure(number, message, validation.get("reason") or "Invalid"))
        except OutOfBudget as problem:
            return [] if bound.is_tolerant else [_Failure(0, str(problem))]
        except ExpressionError as problem:
            if not bound.is_tolerant:
                failures.append(_Failure(number, str(problem)))
    return failures


def _denial_message(bound: BoundPolicy, why: str) -> str:
    return f"{_KIND} {bound.name} denied request: {why}"


def _message(validation: Object, known: dict[str, Any]) -> str:
    """Return the message of a failed validation.

    The ``messageExpression`` takes precedence, unless its result is empty, too long or has several
    lines.
    """
    message = ""
    with suppress(ExpressionError):
        if text := validation.get("messageExpression"):
            message = str(evaluate(text, known)).strip()
    if message and "\n" not in message and len(message.encode()) <= _LONGEST_MESSAGE:
        return message
    own = (validation.get("message") or "").strip()
    return own or f"failed expression: {validation['expression'].strip()}"


def _denial_error(request: AdmissionRequest, message: str, reason: str) -> ApiError:
    forbidden = request.refusal(message)
    details = StatusDetails(
        name=forbidden.details.name,
        group=forbidden.details.group,
        kind=forbidden.details.kind,
        causes=(Cause("", message),),
    )
    error = ApiError(forbidden.message, details, code=_CODES.get(reason, 422))
    error.reason = reason
    return error
