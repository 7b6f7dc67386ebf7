"""Passes HTTP requests on to extension servers, behind authorization and the filters.

Source: ``staging/src/k8s.io/kube-aggregator/pkg/apiserver/handler_proxy.go`` of Kubernetes.
"""

from collections.abc import Awaitable, Callable
from contextlib import AsyncExitStack
from functools import partial

from kactors.actors.stream_writer import StreamWriter
from kactors.api.codec import encode
from kactors.api.errors import ApiError, ServiceUnavailable
from kactors.api.requests import ApiRequest, ApiResponse
from kactors.apiserver.api import Api
from kactors.apiserver.authentication.user import ANONYMOUS
from kactors.apiserver.filters import Handlers
from kactors.apiserver.messages import CheckPath, ExtensionRequest
from kactors.transport.http.client import Answer


async def forward(
    api: Api, handlers: Handlers, request: ExtensionRequest, out: StreamWriter[ApiResponse]
) -> None:
    """Send the responses that `ExtensionRequest` describes."""
    answer: Answer | None = None

    async def begin(asked: ApiRequest | CheckPath) -> ApiResponse:
        nonlocal answer
        user = ANONYMOUS
        try:
            user = await api.user_of(asked)
            api.authorize(user, asked)
            answer = await stack.enter_async_context(api.aggregator.forward(user, request))
            headers = [(name.decode(), text.decode("latin-1")) for name, text in answer.headers]
            head = ApiResponse(answer.status, headers=tuple(headers))
        except ApiError as refusal:
            head = ApiResponse(refusal.code, encode(refusal.status()))
        if isinstance(asked, ApiRequest):
            for listener in api.audit:
                listener(user, asked, head)
        return head

    # The filters end with the head, so that a stream does not keep a seat.
    handle: Callable[..., Awaitable[ApiResponse]] = begin
    for filter_ in handlers.filters:
        handle = partial(filter_, handle)
    try:
        async with AsyncExitStack() as stack:
            await out.send(await handle(request.asked))
            while answer is not None and (piece := await answer.read()):
                await out.send(ApiResponse(200, piece))
    except ServiceUnavailable:
        await out.send(ApiResponse(502))
