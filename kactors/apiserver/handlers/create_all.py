"""Requests that create several objects, each with the same result as a separate request.

A client with many objects to write at once, such as events, sends one message, and the apiserver
sends one message to etcd. Each object has a revision of its own. Upstream has no such request, and
clients over HTTP cannot send it.
"""

from collections.abc import Awaitable, Callable, Sequence
from typing import Final

from kactors.api.codec import encode
from kactors.api.errors import ApiError
from kactors.api.meta import name_of
from kactors.api.requests import ApiRequest, ApiResponse, StoredObject
from kactors.apiserver.api import Api
from kactors.apiserver.handlers.bodies import read_body
from kactors.apiserver.storage import ETCD_ERRORS, to_api_error
from kactors.wire import evolve, maker

_request, _response, _stored = maker(ApiRequest), maker(ApiResponse), maker(StoredObject)
#: The objects of larger requests are written one by one.
_TOGETHER_BYTES: Final = 256 << 10

Answer = Callable[[ApiRequest], Awaitable[ApiResponse]]


async def create_all(api: Api, answer: Answer, request: ApiRequest) -> ApiResponse:
    """Create the objects in the ``body`` and the ``further`` bodies of a request.

    Args:
        api: writes several objects together, if no filters are configured.
        answer: handles a request for one object.
        request: the request with several bodies.
    """
    requests = [_with_body(request, body) for body in (request.body, *request.further)]
    together = (
        answer == api.answer and sum(len(single.body) for single in requests) < _TOGETHER_BYTES
    )
    try:
        done = await _create_together(api, requests) if together else [None] * len(requests)
    except ETCD_ERRORS as problem:  # one answer for all: the client repeats what it may
        failure = to_api_error(problem)
        return ApiResponse(failure.code, encode(failure.status()))
    answers = [
        response or await _answer_alone(answer, single)
        for response, single in zip(done, requests, strict=True)
    ]
    items = [
        _stored(single_answer.body if single_answer.code >= 400 else b"", single_answer.revision)
        for single_answer in answers
    ]
    return ApiResponse(201, items=tuple(items))


async def _create_together(api: Api, requests: Sequence[ApiRequest]) -> list[ApiResponse | None]:
    """Create objects with one request to etcd; return None for those to create separately.

    Raises: `ETCD_ERRORS`.
    """
    done: list[ApiResponse | None] = [None] * len(requests)
    try:
        planned = await api.plan(requests)
        if not any(planned):
            return done
        user = await api.user_of(requests[0])  # again, since the token may have ended meanwhile
    except ApiError:
        return done  # nothing was written: each request alone meets the same error
    places = [index for index, plan in enumerate(planned) if plan is not None]
    new = [plan for plan in planned if plan is not None]
    revisions = await api.backend.storage.write_all(new)
    for position, stored, revision in zip(places, new, revisions, strict=True):
        if revision:
            done[position] = response = _response(201, stored.body, revision, (), "", None, (), ())
            for listener in api.audit:
                listener(user, requests[position], response)
    return done


async def _answer_alone(answer: Answer, request: ApiRequest) -> ApiResponse:
    """Handle the request for one object; for a subresource, take the name from the body."""
    if request.subresource:
        try:
            request = evolve(request, name=name_of(read_body(request.body)))
        except ApiError as refusal:
            return ApiResponse(refusal.code, encode(refusal.status()))
    return await answer(request)


def _with_body(request: ApiRequest, body: bytes) -> ApiRequest:
    return _request(
        request.verb,
        request.group,
        request.version,
        request.resource,
        request.namespace,
        "",
        request.subresource,
        request.query,
        body,
        request.content_type,
        request.token,
        request.impersonation,
        request.origin,
        (),
        False,
    )
