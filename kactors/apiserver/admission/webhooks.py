"""MutatingAdmissionWebhook and ValidatingAdmissionWebhook: call the admission webhooks of users.

A webhook is called with an ``AdmissionReview``, see `kactors.apiserver.webhook_client`. Mutating
webhooks are called one after the other, each with the object as changed by the previous one.
Validating webhooks are called concurrently.

Source: ``staging/src/k8s.io/apiserver/pkg/admission/plugin/webhook`` of Kubernetes.
"""

import base64
import json
import math
from collections.abc import Iterator
from typing import Any, ClassVar, Final

from kactors.api.behaviour_annotations import SIMULATED_WEBHOOKS
from kactors.api.errors import (
    BY_WEBHOOK,
    ApiError,
    BadRequest,
    ExpressionError,
    InternalError,
    PatchFailed,
    Timeout,
    from_status,
)
from kactors.api.go_text import json_fault, json_text
from kactors.api.meta import annotations_of, name_of
from kactors.api.objects import Object, field
from kactors.api.patch import apply_json_patch
from kactors.api.schema import conform
from kactors.apiserver.admission.matching import (
    GROUP,
    conditions_hold,
    converted,
    matching_form,
    names_resource,
    namespace_labels,
    review_of,
    selects,
    selects_object,
    taken_over,
    variables_of,
)
from kactors.apiserver.admission.plugin import AdmissionRequest, Operation, Plugin
from kactors.apiserver.audit.policy import REQUEST
from kactors.apiserver.cache.watch_cache import Caches
from kactors.apiserver.cache.watchers import EVERYTHING
from kactors.runtime import current_time, move_on_at, open_nursery
lazy from kactors.apiserver.admission.authorizer import rights_of
lazy from kactors.apiserver.webhook_client import WebhookFailed, call

_TIMEOUT_SECONDS: Final = 10


#: The versions of ``AdmissionReview`` that are sent, if a webhook accepts them.
_VERSIONS: Final = ("v1", "v1beta1")


#: Side effects with which a webhook is called for a dry run.
_WITHOUT_EFFECT: Final = ("None", "NoneOnDryRun")


#: The name of a call by its number, in annotations of audit events.
_CALL_NAME: Final = "round_0_index_{}"
_UNDECODABLE: Final = "received undecodable patch in webhook response"


def may_call_webhooks(caches: Caches, group: str, resource: str) -> bool:
    """Return whether any webhook has a rule for a resource, whatever else the rule requires."""
    for configurations in ("mutatingwebhookconfigurations", "validatingwebhookconfigurations"):
        cache = caches.of(GROUP, configurations)
        if not cache.empty and any(
            names_resource(rule, group, resource)
            for entry in cache.select(EVERYTHING)
            for webhook in entry.object.get("webhooks") or ()
            for rule in webhook.get("rules") or ()
        ):
            return True
    return False


class _Webhooks(Plugin):
    """Base of the plugins that call mutating and validating webhooks."""

    operations: ClassVar[tuple[Operation, ...]] = tuple(Operation)
    configurations: ClassVar[str]
    mutating: ClassVar[bool] = False
    #: The prefix of the annotations of audit events.
    domain: ClassVar[str]

    def __init_subclass__(cls) -> None:
        cls.configured_by = (GROUP, cls.configurations)

    def _webhooks(self, request: AdmissionRequest) -> Iterator[tuple[str, Object]]:
        """Yield all webhooks, each with the name of its configuration.

        Requests for webhook configurations and admission policies are not sent to any webhook.
        """
        if request.resource.group == GROUP:
            return
        for entry in self.backend.caches.of(GROUP, self.configurations).select(EVERYTHING):
            simulated = annotations_of(entry.object).get(SIMULATED_WEBHOOKS, "").split()
            for webhook in entry.object.get("webhooks") or ():
                mark = {SIMULATED_WEBHOOKS: webhook["name"] in simulated}
                yield name_of(entry.object), webhook | mark

    async def _seen(self, webhook: Object, request: AdmissionRequest) -> AdmissionRequest | None:
        """Return the request as a webhook expects it; None if the webhook does not match.

        Raises:
            Forbidden: a match condition failed, and the ``failurePolicy`` is ``Fail``.
        """
        rules, policy = webhook.get("rules") or (), webhook.get("matchPolicy")
        form = matching_form(self.backend, request, policy, rules)
        if form is None or not selects_object(webhook.get("objectSelector"), request):
            return None
        if not await self._selects_namespace(webhook.get("namespaceSelector"), request):
            return None
        seen = await converted(self.backend, request, form)
        try:
            known = {**variables_of(seen), **rights_of(self.backend.authorizer, request)}
            holds = conditions_hold(webhook.get("matchConditions"), known)
        except ExpressionError as problem:
            if webhook.get("failurePolicy") == "Ignore":
                return None
            raise request.refusal(str(problem)) from problem
        return seen if holds else None

    async def _selects_namespace(self, selector: Object | None, request: AdmissionRequest) -> bool:
        """Return whether the selector matches the request's namespace, or it has none."""
        if not selector:
            return True
        labels = await namespace_labels(self, request)
        return labels is None or selects(selector, labels)

    async def _judge(self, webhook: Object, request: AdmissionRequest, call_name: str) -> list[Any]:
        """Call a webhook and return its patch; empty if there is none.

        Args:
            request: converted to the version that the webhook expects.
            call_name: identifies this call in audit annotations.

        Raises:
            ApiError: the webhook denies the request, or the call failed and the ``failurePolicy``
                is ``Fail``.
        """
        name = webhook["name"]
        if request.dry_run and webhook.get("sideEffects") not in _WITHOUT_EFFECT:
            raise BadRequest(f'{BY_WEBHOOK} "{name}" does not support dry run')
        try:
            answer = await self._call_webhook(webhook, request)
            for key, text in (answer.get("auditAnnotations") or {}).items():
                request.note(f"{name}/{key}", str(text))
            request.warnings += [str(warning) for warning in answer.get("warnings") or ()]
            if answer.get("allowed") is True:
                return _operations(answer.get("patch") or "")
        except WebhookFailed as problem:
            if webhook.get("failurePolicy") == "Ignore" or self.backend.webhooks_fail_open:
                request.note(f"failed-open.{self.domain}{call_name}", name)
                return []
            raise InternalError(f'failed calling webhook "{name}": {problem}') from problem
        raise _refusal(name, answer.get("status") or {})

    async def _call_webhook(self, webhook: Object, request: AdmissionRequest) -> Object:
        accepted = webhook.get("admissionReviewVersions") or _VERSIONS
        version = next((version for version in accepted if version in _VERSIONS), None)
        if version is None:
            raise WebhookFailed(
                "could not create admission objects: webhook does not accept known AdmissionReview "
                "versions (v1, v1beta1)"
            )
        uid = self.backend.uid()
        body = {
            "kind": "AdmissionReview",
            "apiVersion": f"admission.k8s.io/{version}",
            "request": {
                **review_of(request, uid),
                "object": request.object,
                "oldObject": request.old,
            },
        }
        seconds = webhook.get("timeoutSeconds") or _TIMEOUT_SECONDS
        with move_on_at(request.ends_at):
            answer = await call(
                webhook["clientConfig"],
                body,
                resolve=self.backend.resolve_service,
                timeout_s=seconds,
                query=f"timeout={math.ceil(min(seconds, request.ends_at - current_time()))}s",
                is_simulated=bool(webhook.get(SIMULATED_WEBHOOKS)),
            )
            return verified(answer, uid, version, mutating=self.mutating)
        # The failurePolicy does not help here: kubernetes/kubernetes#128162.
        raise Timeout(
            "request did not complete within requested timeout - context deadline exceeded "
            f'(while calling webhook "{webhook["name"]}")'
        )


def _refusal(name: str, status: Object) -> ApiError:
    """Return the error for a request that a webhook denies."""
    message = f'{BY_WEBHOOK} "{name}" denied the request'
    if status.get("message"):
        message += f": {status['message']}"
    elif status.get("reason"):
        message += f": {status['reason']}"
    else:
        message += " without explanation"
    code = max(status.get("code") or 0, 400)
    return from_status({**status, "message": message, "code": code, "status": "Failure"})


class MutatingAdmissionWebhook(_Webhooks):
    """The admission plugin that calls mutating webhooks, which change objects by JSON patches."""

    configurations = "mutatingwebhookconfigurations"
    mutating = True
    domain = "mutation.webhook.admission.k8s.io/"

    async def admit(self, request: AdmissionRequest) -> None:
        """Call the matching webhooks one after the other.

        Raises:
            ApiError: a webhook denies the request, or a required call failed.
        """
        for number, (configured_by, webhook) in enumerate(self._webhooks(request)):
            # With the number, because webhooks of different configurations may have the same name.
            name = f"webhook {webhook['name']} {number}"
            seen = await self._seen(webhook, request)
            if seen is None or not request.reinvocation.is_due(name, request.object):
                continue
            call_name = f"round_{int(request.reinvocation.again)}_index_{number}"
            identity = {"configuration": configured_by, "webhook": webhook["name"]}
            changed = False
            try:
                if operations := await self._judge(webhook, seen, call_name):
                    patched = _patched(webhook, seen, operations)
                    changed = patched != seen.object
                    _note_patch(request, call_name, identity, operations)
                    await taken_over(self.backend, request, seen.resource, patched)
            finally:
                # Also after a denial or a failed call, as upstream's audit annotations.
                text = json_text({**identity, "mutated": changed})
                request.note(f"{self.domain}{call_name}", text)
            policy = webhook.get("reinvocationPolicy") or "Never"
            request.reinvocation.note(name, request.object, policy=policy, changed=changed)


def _note_patch(
    request: AdmissionRequest, call_name: str, identity: Object, operations: list[Any]
) -> None:
    """Add a webhook's patch to the request's audit annotations."""
    shown = [dict(sorted(operation.items())) for operation in operations]
    text = json_text({**identity, "patch": shown, "patchType": "JSONPatch"})
    request.note(f"patch.webhook.admission.k8s.io/{call_name}", text, REQUEST)


def _operations(patch: str) -> list[Any]:
    """Return the JSON patch operations in a webhook's response.

    Raises:
        WebhookFailed: the patch is malformed.
    """
    try:
        operations = json.loads(base64.b64decode(patch, validate=True)) if patch else []
    except json.JSONDecodeError as problem:
        raise WebhookFailed(f"{_UNDECODABLE}: {json_fault(problem)}") from problem
    except ValueError as problem:
        raise WebhookFailed(f"{_UNDECODABLE}: {problem}") from problem
    if operations is None:  # how Go encodes a list to which nothing was appended
        return []
    if not isinstance(operations, list) or not all(isinstance(item, dict) for item in operations):
        raise WebhookFailed(f"{_UNDECODABLE}: it is no list of operations")
    return operations


def _patched(webhook: Object, request: AdmissionRequest, operations: list[Any]) -> Object:
    """Return the object changed by a webhook's patch.

    Raises:
        InternalError: the patch cannot be applied.
    """
    if request.object is None:
        raise InternalError(
            f'{BY_WEBHOOK} "{webhook["name"]}" attempted to modify the object, which is not '
            "supported for this operation"
        )
    body = request.body
    try:
        patched: Object = apply_json_patch(request.object, operations)
        # Like a client, a webhook cannot add what the schema does not have.
        if body.structure is not None:
            patched = body.structure.conform(patched).obj
            body.strategy.default(patched)
        elif request.operation is not Operation.CONNECT:
            patched = conform(body.schema, patched, body.minor).obj
    except (PatchFailed, BadRequest, ValueError) as problem:
        raise InternalError(str(problem)) from problem
    return patched


class ValidatingAdmissionWebhook(_Webhooks):
    """The admission plugin that calls validating webhooks, which accept or deny requests."""

    configurations = "validatingwebhookconfigurations"
    domain = "validating.webhook.admission.k8s.io/"

    async def validate(self, request: AdmissionRequest) -> None:
        """Call all matching webhooks concurrently.

        Raises:
            ApiError: a webhook denies the request, or a required call failed.
        """
        views = [(hook, await self._seen(hook, request)) for _, hook in self._webhooks(request)]
        due = [(webhook, seen) for webhook, seen in views if seen is not None]
        if len(due) < 2:
            for webhook, seen in due:
                await self._judge(webhook, seen, _CALL_NAME.format(0))
            return
        problems: list[ApiError] = []

        async def judge(number: int, webhook: Object, seen: AdmissionRequest) -> None:
            try:
                await self._judge(webhook, seen, _CALL_NAME.format(number))
            except ApiError as problem:
                problems.append(problem)

        async with open_nursery() as nursery:
            for number, (webhook, seen) in enumerate(due):
                nursery.start_soon(judge, number, webhook, seen)
        if problems:
            raise problems[0]


_EXPECTED: Final = "admission.k8s.io/v1, Kind=AdmissionReview"
_TYPES: Final = {
    "status": dict,
    "status.code": int,
    "warnings": list,
    "patch": str,
    "auditAnnotations": dict,
}


def verified(review: Object, uid: str, version: str, *, mutating: bool) -> Object:
    """Check the ``AdmissionReview`` that a webhook has returned, and return its response.

    Source: ``staging/src/k8s.io/apiserver/pkg/admission/plugin/webhook/request/admissionreview.go``
    of Kubernetes, `VerifyAdmissionResponse`.

    Args:
        version: the version of the review that was sent; versions before ``v1`` are not checked.
        mutating: whether the webhook may change the object.

    Raises:
        WebhookFailed: the review is not a valid response to the request.

    Example:
        >>> review = {"response": {"uid": "7", "allowed": True}}
        >>> verified(review, "7", "v1beta1", mutating=False)
        {'uid': '7', 'allowed': True}
    """
    problem = _response_problem(review, uid, version, mutating=mutating)
    if problem:
        raise WebhookFailed(f"received invalid webhook response: {problem}")
    response: Object = review["response"]
    return response


def _response_problem(review: Object, uid: str, version: str, *, mutating: bool) -> str:
    response = review.get("response")
    if not isinstance(response, dict):
        return "webhook response was absent"
    for path, expected in _TYPES.items():
        if not isinstance(field(response, *path.split(".")), expected | None):
            return f"response.{path} has the wrong type"
    if version != "v1":
        return ""
    if response.get("uid") != uid:
        return f'expected response.uid="{uid}", got "{response.get("uid") or ""}"'
    group, _, review_version = str(review.get("apiVersion") or "").rpartition("/")
    kind = f"{group}/{review_version}, Kind={review.get('kind') or ''}"
    if kind != _EXPECTED:
        return f"expected webhook response of {_EXPECTED}, got {kind}"
    patch, patch_type = response.get("patch"), response.get("patchType")
    if not mutating:
        if patch:
            return "validating webhook may not return response.patch"
        return "" if patch_type is None else "validating webhook may not return response.patchType"
    if patch and patch_type is None:
        return "webhook returned response.patch but not response.patchType"
    if patch_type is not None and not patch:
        return "webhook returned response.patchType but not response.patch"
    if patch_type not in {None, "JSONPatch"}:
        return f'webhook returned invalid response.patchType of "{patch_type}"'
    return ""
