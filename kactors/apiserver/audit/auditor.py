"""The auditor: records the requests of one replica according to the audit policy.

Source: ``staging/src/k8s.io/apiserver/pkg/endpoints/filters/audit.go`` of Kubernetes.
"""

from collections.abc import Awaitable, Callable, Sequence
from typing import Final

import orjson

from kactors.api.codec import decode, encode
from kactors.api.errors import ApiError, InternalError
from kactors.api.requests import ApiRequest, ApiResponse, ApiWatch, WatchBatch
from kactors.api.times import format_duration
from kactors.apiserver.audit.event import DECISION, Asked, AuditRecord, Notes
from kactors.apiserver.audit.policy import NONE, AuditedRequest, Policy, Rule
from kactors.apiserver.authentication.user import User
from kactors.apiserver.handlers.watch import Sink, failure
from kactors.apiserver.messages import CheckPath
from kactors.apiserver.request_info import attributes_of
from kactors.interpreter import classes
from kactors.wire import evolve
lazy from kactors.apiserver.audit.outputs import Output

_AUDIT_ID: Final = "audit-id"
_RECEIVED: Final = "RequestReceived"
_STARTED: Final = "ResponseStarted"
_COMPLETE: Final = "ResponseComplete"
_PANIC: Final = "Panic"
_REASON: Final = "authorization.k8s.io/reason"
_TOTAL: Final = "apiserver.latency.k8s.io/total"
#: Minimum duration of a request that gets this annotation.
_SLOW_NS: Final = 500 * 10**6
#: Subresources whose answers have a beginning and an end, as watches have.
_LASTING: Final = ("attach", "exec", "log", "portforward", "proxy")
#: The user of a request whose token is refused.
_NOBODY: Final = User("")


@classes.frozen
class AuditConfig:
    """The configuration of the audit log.

    Attributes:
        policy: selects the requests to record, and the level of detail.
        write: called with each event, a line of JSON.
    """

    policy: Policy
    write: Callable[[bytes], None]


@classes.frozen
class Auditor:
    """Records an audit event before and after each request is handled.

    Attributes:
        config: the policy, and the function that writes events.
        authenticate: returns the user of a bearer token.
        user_of: returns the effective user of a request, after impersonation.
        reason_of: returns the rule that authorizes a request; empty if unknown.
        wall_ns: reads the host's wall clock.
        new_id: returns a new ``auditID``.
        outputs: receive the events; if empty, the configured function does.
    """

    config: AuditConfig
    authenticate: Callable[[str], Awaitable[User]]
    user_of: Callable[[Asked], Awaitable[User]]
    reason_of: Callable[[User, Asked], str]
    wall_ns: Callable[[], int]
    new_id: Callable[[], str]
    outputs: "Sequence[Output]" = ()

    async def answer[RequestT: (ApiRequest, CheckPath)](
        self, handle: Callable[[RequestT], Awaitable[ApiResponse]], request: RequestT
    ) -> ApiResponse:
        """Handle a request, and record its stages."""

        def ignore_notes(asked: RequestT, _: Notes | None) -> Awaitable[ApiResponse]:
            return handle(asked)

        return await self.answer_annotated(ignore_notes, request)

    async def answer_annotated[RequestT: (ApiRequest, CheckPath)](
        self, handle: Callable[[RequestT, Notes | None], Awaitable[ApiResponse]], request: RequestT
    ) -> ApiResponse:
        """Handle a request, and record its stages with annotations.

        Args:
            handle: called with the request and the annotations; these are None if it is not
                audited.
            request: the client's request.
        """
        try:
            stages = await self._begin(request, request.verb)
        except InternalError as refusal:
            return ApiResponse(refusal.code, encode(refusal.status()))
        if stages is None:
            return await handle(request, None)
        try:
            response: ApiResponse = await handle(request, stages.notes)
        except Exception as fault:
            await stages.fail(fault)
            raise
        lasts = request.verb == "watch" or getattr(request, "subresource", "") in _LASTING
        if lasts or stages.record.user is _NOBODY:
            await stages.write(_STARTED, stages.begun(response))
        await stages.write(_COMPLETE, stages.ended(response))
        return evolve(response, headers=(*response.headers, (_AUDIT_ID, stages.record.number)))

    async def watch(
        self, handle: Callable[[ApiWatch, Sink], Awaitable[None]], request: ApiWatch, out: Sink
    ) -> None:
        """Serve a watch, and record its stages."""
        try:
            stages = await self._begin(request, "watch")
        except InternalError as refusal:
            await out.send(failure(refusal))
            return
        if stages is None:
            await handle(request, out)
            return
        watched = _WatchedSink(out, stages)
        try:
            await handle(request, watched)
        finally:
            watched.begin()
            stages.hand_over(_COMPLETE, watched.response)

    async def _begin(self, request: Asked, verb: str) -> "_Stages | None":
        """Record that a request was received; return None if the policy does not record it.

        Raises:
            InternalError: an output in strict mode could not write the event.
        """
        user = acting = _NOBODY
        try:
            user = acting = await self.authenticate(request.token)
            acting = await self.user_of(request)
        except ApiError:
            pass  # it is refused, and that is recorded
        # By the sender, who could otherwise leave the log by impersonating an omitted user.
        rule = self.config.policy.rule_for(_audited_request(user, request, verb))
        if rule.level == NONE:
            return None
        number = "" if request.origin is None else request.origin.audit_id
        policy = self.config.policy
        omit = rule.omit_managed_fields
        record = AuditRecord(
            number=number or self.new_id(),
            level=rule.level,
            request=request,
            verb=verb,
            user=user,
            impersonated=None if acting is user else acting,
            received_ns=self.wall_ns(),
            omit_managed_fields=policy.omit_managed_fields if omit is None else omit,
        )
        stages = _Stages(self, record, rule)
        if not await stages.write(_RECEIVED, None):
            raise InternalError("failed to store audit event")
        return stages


@classes.frozen
class _Stages:
    """Records the stages of one request."""

    auditor: Auditor
    record: AuditRecord
    rule: Rule

    @property
    def notes(self) -> Notes:
        """The annotations of the request's events."""
        return Notes(self.record.level, self.record.annotations)

    def _line(self, stage: str, response: ApiResponse | None) -> bytes:
        """Return the event of a stage as a line of JSON; empty if the policy omits the stage."""
        auditor = self.auditor
        if stage in self.rule.omit_stages or stage in auditor.config.policy.omit_stages:
            return b""
        if self.record.user is _NOBODY and stage != _STARTED:
            return b""  # upstream records a failed authentication once
        return orjson.dumps(self.record.event(stage, auditor.wall_ns(), response)) + b"\n"

    async def write(self, stage: str, response: ApiResponse | None) -> bool:
        """Record a stage; return whether the request may continue."""
        if not (line := self._line(stage, response)):
            return True
        if not self.auditor.outputs:
            self.auditor.config.write(line)
        stored = [await output.write(line) for output in self.auditor.outputs]
        return all(stored)

    def hand_over(self, stage: str, response: ApiResponse) -> None:
        """Record a stage without waiting for the output."""
        if not (line := self._line(stage, response)):
            return
        if not self.auditor.outputs:
            self.auditor.config.write(line)
        for output in self.auditor.outputs:
            output.hand_over(line)

    def note_decision(self, code: int) -> None:
        """Annotate the authorization decision, derived from the response's status code."""
        if code == 401 or self.record.user is _NOBODY:
            return
        record = self.record
        acting = record.impersonated or record.user
        self.notes.add(DECISION, "forbid" if code == 403 else "allow")
        self.notes.add(_REASON, self.auditor.reason_of(acting, record.request))

    def begun(self, response: ApiResponse) -> ApiResponse:
        """Annotate the start of a long-running response."""
        self.note_decision(response.code)
        return response

    def ended(self, response: ApiResponse) -> ApiResponse:
        """Annotate the completed response; one that took long also with its duration."""
        self.note_decision(response.code)
        spent = self.auditor.wall_ns() - self.record.received_ns
        if spent > _SLOW_NS:
            self.notes.add(_TOTAL, format_duration(spent))
        return response

    async def fail(self, fault: Exception) -> None:
        """Record an internal error during the request."""
        status = {**InternalError("").status(), "message": f"APIServer panic'd: {fault}"}
        await self.write(_PANIC, ApiResponse(InternalError.code, encode(status)))


class _WatchedSink:
    """Forwards the events of a watch, and records when the response starts."""

    def __init__(self, out: Sink, stages: _Stages) -> None:
        self.response = ApiResponse(200)
        self._out = out
        self._stages = stages
        self._begun = False

    async def send(self, batch: WatchBatch, /) -> None:
        """Send a batch."""
        if not self._begun and batch.events and batch.events[0].type == "ERROR":
            body = batch.events[0].body
            self.response = ApiResponse(decode(body)["code"], body)
        self.begin()
        await self._out.send(batch)

    def begin(self) -> None:
        """Record once that the watch was accepted or refused."""
        if not self._begun:
            self._begun = True
            self._stages.hand_over(_STARTED, self._stages.begun(self.response))


def _audited_request(user: User, request: Asked, verb: str) -> AuditedRequest:
    if isinstance(request, CheckPath):
        return AuditedRequest(user=user.name, groups=user.groups, verb=verb, path=request.path)
    asked = attributes_of(user, verb, request)
    return AuditedRequest(
        user=user.name,
        groups=user.groups,
        verb=verb,
        group=request.group,
        resource=request.resource,
        subresource=asked.subresource,
        namespace=asked.namespace,
        name=asked.name,
    )
