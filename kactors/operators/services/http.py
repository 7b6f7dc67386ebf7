"""A small HTTP server for asyncio."""

import asyncio
import sys
from collections.abc import Callable, Mapping
from typing import Final
from urllib.parse import parse_qsl, unquote, urlsplit

import attrs

from kactors.transport.http.messages import MalformedMessage, Request, head_of
from kactors.transport.http.server import HttpLimits, RequestParser

_LIMITS: Final = HttpLimits(body_bytes=sys.maxsize)
_READ_BYTES: Final = 1 << 16


@attrs.frozen
class ServiceRequest:
    """An HTTP request.

    Attributes:
        method: such as ``GET``.
        path: without its escapes.
        query: the last value of each name.
        headers: the headers by their names in lower case.
        body: all of it.
    """

    method: str
    path: str
    query: Mapping[str, str]
    headers: Mapping[str, str]
    body: bytes = b""


@attrs.frozen
class ServiceResponse:
    """An HTTP response."""

    status: int = 200
    body: bytes = b""
    headers: Mapping[str, str] = attrs.field(factory=dict)


async def serve_requests(port: int, answer: Callable[[ServiceRequest], ServiceResponse]) -> None:
    """Answer requests until cancelled."""

    async def connected(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        parser = RequestParser(_LIMITS)
        try:
            while request := await _read_request(parser, reader, writer):
                _write_response(writer, request, answer(_service_request(request)))
                await writer.drain()
                if not request.keep_alive:
                    return
        except MalformedMessage, OSError, ValueError:
            pass  # the connection has ended, or this is no HTTP
        finally:
            writer.close()

    server = await asyncio.start_server(connected, port=port)
    await server.serve_forever()


async def _read_request(
    parser: RequestParser, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
) -> Request | None:
    """Return the next request; None if the connection ends before it is complete."""
    has_invited_body = False
    while not parser.requests:
        if parser.expects and parser.in_body and not has_invited_body:
            writer.write(head_of(100, ()))
            has_invited_body = True
        data = await reader.read(_READ_BYTES)
        if not data:
            return None
        parser.feed(data)
    request = parser.requests.popleft()
    # As S3 does, invite even a body that is empty or has arrived already.
    if request.header(b"expect").lower() == "100-continue" and not has_invited_body:
        writer.write(head_of(100, ()))
    return request


def _service_request(request: Request) -> ServiceRequest:
    url = urlsplit(request.target)
    query = dict(parse_qsl(url.query, keep_blank_values=True))
    headers = {name.decode(): value.decode("latin-1") for name, value in request.headers}
    return ServiceRequest(request.method, unquote(url.path), query, headers, request.body)


def _write_response(
    writer: asyncio.StreamWriter, request: Request, answer: ServiceResponse
) -> None:
    headers = {"Content-Length": str(len(answer.body)), **answer.headers}
    encoded = [(name.encode(), value.encode("latin-1")) for name, value in headers.items()]
    writer.write(head_of(answer.status, encoded))
    if request.method != "HEAD":
        writer.write(answer.body)
