"""Passes HTTP requests on to extension servers, behind authorization and the filters.

Source: ``staging/src/k8s.io/kube-aggregator/pkg/apiserver/handler_proxy.go`` of Kubernetes.
"""

from collections.abc import Awaitable, Callable
from contextlib import AsyncExitStack
from functools import partial

from kactors.actors.errors import RequestError
from kactors.actors.stream_writer import StreamWriter
from kactors.api.codec import encode
from kactors.api.errors import ApiError
from kactors.api.requests import ApiRequest, ApiResponse
from kactors.apiserver.api import Api
from kactors.apiserver.filters import Handlers
from kactors.apiserver.messages import CheckPath, ExtensionRequest
from kactors.transport.http.client import Answer
from kactors.transport.http.messages import MalformedMessage
from kactors.transport.streams import StreamError


async def forward(
    api: Api, handlers: Handlers, request: ExtensionRequest, out: StreamWriter[ApiResponse]
) -> None:
    """Send the responses that `ExtensionRequest` describes."""
    answer: Answer | None = None

    async def begin(asked: ApiRequest | CheckPath) -> ApiResponse:
        nonlocal answer
        try:
            user = await api.authorized_user(asked)
            answer = await stack.enter_async_context(api.aggregator.forward(user, request))
        except ApiError as refusal:
            return ApiResponse(refusal.code, encode(refusal.status()))
        headers = [(name.decode(), text.decode("latin-1")) for name, text in answer.headers]
        return ApiResponse(answer.status, headers=tuple(headers))

    # The filters end with the head, so that a stream does not keep a seat.
    handle: Callable[..., Awaitable[ApiResponse]] = begin
    for filter_ in handlers.filters:
        handle = partial(filter_, handle)
    async with AsyncExitStack() as stack:
        await out.send(await handle(request.asked))
        try:
            while answer is not None and (piece := await answer.read()):
                await out.send(ApiResponse(200, piece))
        except (StreamError, MalformedMessage, RequestError):
            await out.send(ApiResponse(502))
