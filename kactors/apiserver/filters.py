"""The filters in front of the API: auditing, then priority and fairness.

Source: ``staging/src/k8s.io/apiserver/pkg/server/config.go`` of Kubernetes,
`DefaultBuildHandlerChain`.
"""

from collections.abc import Awaitable, Callable, Sequence
from functools import partial

from kactors.api.requests import ApiRequest, ApiResponse, ApiWatch
from kactors.apiserver.api import Api
from kactors.apiserver.audit.auditor import AuditConfig, Auditor
from kactors.apiserver.audit.event import Notes
from kactors.apiserver.authentication.user import User
from kactors.apiserver.flow_control.flow_control import FlowControl, FlowControlConfig, FlowFilter
from kactors.apiserver.handlers.create_all import create_all
from kactors.apiserver.handlers.watch import Sink
from kactors.apiserver.messages import CheckPath
from kactors.apiserver.request_info import attributes_of
from kactors.interpreter import classes
from kactors.runtime import current_time
lazy from kactors.apiserver.audit.outputs import Output

_FLOW_CONTROL = "flowcontrol.apiserver.k8s.io"


@classes.frozen
class Handlers:
    """The functions that handle a replica's requests.

    Attributes:
        answer: handles resource requests.
        check_path: handles non-resource requests.
        flow_control: the limits that requests are subject to, or None.
        create_all: handles a request that creates several objects as a whole; None if each of them
            goes through ``answer``.
        filters: each calls a handler with a request; the outermost is last.
    """

    answer: Callable[[ApiRequest], Awaitable[ApiResponse]]
    watch: Callable[[ApiWatch, Sink], Awaitable[None]]
    check_path: Callable[[CheckPath], Awaitable[ApiResponse]]
    flow_control: FlowControl | None = None
    create_all: Callable[[ApiRequest], Awaitable[ApiResponse]] | None = None
    filters: Sequence[Callable[..., Awaitable[ApiResponse]]] = ()


def filtered(
    api: Api,
    flow_control: FlowControlConfig,
    audit: AuditConfig | None,
    outputs: "Sequence[Output]" = (),
) -> Handlers:
    """Return the handlers of an API, with the configured filters in front.

    Args:
        api: handles the requests.
        flow_control: the settings of priority and fairness.
        audit: the configuration of the audit log; None disables it.
        outputs: the outputs of the audit log.
    """
    handlers, flows = Handlers(api.answer, api.watch, api.check_path), None
    if flow_control.requests_max:
        flows = _flow_filter(api, flow_control)
        handlers = Handlers(
            partial(flows.answer, api.answer),
            partial(flows.watch, api.watch),
            partial(flows.answer, api.check_path),
            flows.control,
            partial(flows.answer, partial(create_all, api, api.answer))
            if flow_control.batches
            else None,
            (flows.answer,),
        )
    if audit is None:
        return handlers
    return _with_audit(api, handlers, flows, audit, outputs)


def _flow_filter(api: Api, config: FlowControlConfig) -> FlowFilter:
    caches = api.backend.caches

    def objects_of(group: str, resource: str) -> int:
        return caches.size_of(group, resource) * api.meter.weight_of(group, resource)

    control = FlowControl(
        config,
        caches.of(_FLOW_CONTROL, "flowschemas"),
        caches.of(_FLOW_CONTROL, "prioritylevelconfigurations"),
        current_time,
    )
    return FlowFilter(control, api.user_of, objects_of)


def _with_audit(
    api: Api,
    inner: Handlers,
    flows: FlowFilter | None,
    config: AuditConfig,
    outputs: "Sequence[Output]",
) -> Handlers:
    def reason_of(user: User, request: ApiRequest | ApiWatch | CheckPath) -> str:
        rbac = api.authorizer.rbac
        if isinstance(request, CheckPath):
            return rbac.reason_for_path(user, request.verb, request.path)
        verb = request.verb if isinstance(request, ApiRequest) else "watch"
        return rbac.reason(attributes_of(user, verb, request))

    async def answer(request: ApiRequest, notes: Notes | None) -> ApiResponse:
        handle = partial(api.answer, notes=notes)
        return await (handle(request) if flows is None else flows.answer(handle, request))

    auditor = Auditor(
        config,
        api.authenticator.authenticate,
        api.user_of,
        reason_of,
        api.backend.wall_ns,
        api.backend.uid,
        outputs,
    )
    return Handlers(
        partial(auditor.answer_annotated, answer),
        partial(auditor.watch, inner.watch),
        partial(auditor.answer, inner.check_path),
        inner.flow_control,
        filters=(*inner.filters, auditor.answer),
    )
