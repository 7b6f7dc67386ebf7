"""Watches over HTTP: each event is sent immediately as a line of JSON.

Source: ``staging/src/k8s.io/apiserver/pkg/endpoints/handlers/watch.go`` of Kubernetes;
``staging/src/k8s.io/streaming/pkg/httpstream/wsstream/stream.go`` of Kubernetes.
"""

import base64
from collections.abc import Awaitable, Callable
from contextlib import suppress
from io import BytesIO
from typing import Final

import orjson

from kactors.actors.errors import RequestError
from kactors.actors.stream_reader import StreamReader
from kactors.api.codec import decode
from kactors.api.errors import BadRequest, NotAcceptable
from kactors.api.objects import Object
from kactors.api.requests import ApiResponse, WatchBatch, WatchEvent
from kactors.apiserver.http.media_types import JSON, PROTOBUF, Form
from kactors.apiserver.http.protobuf_answers import encode_event
from kactors.apiserver.http.shared_watches import SharedWatch, plain_line
from kactors.apiserver.http.table import Rows, partial
from kactors.apiserver.http.writing import AnswerOptions, response_of
from kactors.runtime import EndOfChannel, open_nursery
from kactors.transport.http.messages import BodyWriter, Response
from kactors.transport.http.server import Exchange, Send
from kactors.transport.http.websocket import WebSocket, accept_websocket, is_websocket, protocols_of

_ERROR: Final = "ERROR"
_NO_CACHE: Final = (b"cache-control", b"no-cache, private")


#: The content types of event streams, by media type; YAML has none.
_TYPES: Final = {JSON: b"application/json", PROTOBUF: f"{PROTOBUF};stream=watch".encode()}


Encode = Callable[[WatchEvent], bytes]


async def serve_watch(
    exchange: Exchange,
    events: StreamReader[WatchBatch],
    asked: AnswerOptions,
    wall_ns: Callable[[], int],
    shared: SharedWatch | None = None,
) -> Response | None:
    """Send the events of a watch, or return an error response if it is refused.

    Args:
        exchange: the HTTP request.
        events: the events; the first batch confirms that the watch was accepted.
        asked: the format of the objects.
        wall_ns: reads the wall clock, for the ages in tables.
        shared: the shared watch that provides the events, or None.

    Raises:
        RequestError: the apiserver does not answer.
        BadRequest: the conversion is not supported.
        NotAcceptable: the client accepts only YAML, or prefers it; it cannot be streamed.
    """
    encode = _encoder(asked, wall_ns)
    first = await events.receive()
    if first.events and first.events[0].type == _ERROR:
        status = decode(first.events[0].body)
        if status["code"] != 410:  # which watchers expect among the events
            return response_of(ApiResponse(status["code"], first.events[0].body), asked)
    if asked.form.media_type not in _TYPES:
        types = ", ".join(f"{media_type};stream=watch" for media_type in _TYPES)
        raise NotAcceptable(f"only the following media types are accepted: {types}")

    async def follow(out: BodyWriter) -> None:
        """Send the events of a shared watch until this client's own watch ends."""
        assert shared is not None, "the caller looks"
        async with open_nursery() as nursery:

            async def await_end() -> None:
                with suppress(EndOfChannel, RequestError):
                    await events.receive()
                nursery.cancel_scope.cancel()

            nursery.start_soon(await_end)
            await shared.serve(out, int(asked.query["resourceVersion"]))
            nursery.cancel_scope.cancel()

    async def produce(send: Send) -> None:
        batch = first
        try:
            while True:
                if batch.events:
                    await send(b"".join([encode(event) for event in batch.events]))
                batch = await events.receive()
        except EndOfChannel, RequestError:
            return  # watchers go on from their last revision

    if is_websocket(exchange.request):
        await send_events(exchange, produce, binary=asked.form.media_type == PROTOBUF)
    else:
        headers = ((b"content-type", _TYPES[asked.form.media_type]), _NO_CACHE)
        await exchange.respond(200, headers, produce if shared is None else follow)
    return None


def _encoder(asked: AnswerOptions, wall_ns: Callable[[], int]) -> Encode:
    """Return a function that encodes a watch event as a line."""
    form, resource = asked.form, asked.resource
    if form.media_type == PROTOBUF:
        return lambda event: encode_event(event.type, _event_object(event, form))
    if not form.transform or resource is None:
        return plain_line
    if form.transform != "Table":
        return lambda event: _line(event, lambda obj: partial(obj, form.version))
    rows = Rows(resource, form.version, asked.query.get("includeObject", ""))
    named = True

    def table(obj: Object) -> Object:
        nonlocal named
        metadata = {"resourceVersion": obj["metadata"].get("resourceVersion", "")}
        table = rows.table([obj], metadata, wall_ns(), named=named)
        named = False
        return table

    return lambda event: _line(event, table)


def _event_object(event: WatchEvent, form: Form) -> Object:
    obj = decode(event.body, event.revision)
    return partial(obj, form.version) if form.transform and event.type != _ERROR else obj


def _line(event: WatchEvent, transform: Callable[[Object], Object]) -> bytes:
    """Encode an event as a line of JSON, and convert its object unless it is a ``Status``."""
    if event.type == _ERROR:
        return plain_line(event)
    obj = transform(decode(event.body, event.revision))
    return orjson.dumps({"type": event.type, "object": obj}) + b"\n"


_BASE64: Final = "base64.binary.k8s.io"
_STREAM: Final = ("", "binary.k8s.io", _BASE64)


Produce = Callable[[Send], Awaitable[None]]
"""Produces a stream with the given send function; the stream ends when it returns."""


async def send_stream(exchange: Exchange, produce: Produce) -> None:
    """Send a stream of bytes over a WebSocket, in base64 if the client requests it.

    Raises:
        BadRequest: the client offers no supported protocol.
    """
    offered = protocols_of(exchange.request) or [""]
    protocol = next((name for name in offered if name in _STREAM), None)
    if protocol is None:
        raise BadRequest(f"requested protocol(s) are not supported: {offered}; supports {_STREAM}")
    socket = await accept_websocket(exchange, protocol)

    async def send(data: bytes) -> None:
        if protocol == _BASE64:
            await socket.send_text(base64.b64encode(data).decode())
        else:
            await socket.send(data)

    await send(b"")  # by which the client knows that the stream has begun
    await _until_closed(socket, produce, send)


async def send_events(exchange: Exchange, produce: Produce, *, binary: bool) -> None:
    """Send each event as one WebSocket message: a line of text, or protobuf without its length."""
    offered = protocols_of(exchange.request)
    socket = await accept_websocket(exchange, offered[0] if offered else "")

    async def send(data: bytes) -> None:
        for line in data.splitlines(keepends=True):
            await socket.send_text(line.decode())

    async def send_binary(data: bytes) -> None:
        frames = BytesIO(data)
        while length := frames.read(4):
            await socket.send(frames.read(int.from_bytes(length, "big")))

    await _until_closed(socket, produce, send_binary if binary else send)


async def _until_closed(socket: WebSocket, produce: Produce, send: Send) -> None:
    """Send a stream until it ends or the client closes the connection."""
    async with open_nursery() as nursery:

        async def await_end() -> None:
            while await socket.receive() is not None:
                pass  # clients have nothing to say
            nursery.cancel_scope.cancel()

        nursery.start_soon(await_end)
        await produce(send)
        await socket.close()
        nursery.cancel_scope.cancel()
