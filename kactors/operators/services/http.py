"""A small HTTP server for asyncio."""

import asyncio
from collections.abc import Callable, Mapping
from http import HTTPStatus
from urllib.parse import parse_qsl, unquote, urlsplit

import attrs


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
        try:
            while True:
                request = await _read_request(reader, writer)
                _write_response(writer, request, answer(request))
                await writer.drain()
                if "close" in request.headers.get("connection", "").lower():
                    return
        except asyncio.IncompleteReadError, asyncio.LimitOverrunError, OSError, ValueError:
            pass  # the connection has ended, or this is no HTTP
        finally:
            writer.close()

    server = await asyncio.start_server(connected, port=port)
    await server.serve_forever()


async def _read_request(
    reader: asyncio.StreamReader, writer: asyncio.StreamWriter
) -> ServiceRequest:
    head = (await reader.readuntil(b"\r\n\r\n")).decode("latin-1")
    first, *lines = head.rstrip("\r\n").split("\r\n")
    method, target, _ = first.split(" ")
    fields = (line.partition(":") for line in lines)
    headers = {name.strip().lower(): value.strip() for name, _, value in fields}
    if headers.get("expect", "").lower() == "100-continue":
        writer.write(b"HTTP/1.1 100 Continue\r\n\r\n")
    if headers.get("transfer-encoding", "").lower() == "chunked":
        body = await _read_chunks(reader)
    else:
        body = await reader.readexactly(int(headers.get("content-length", 0)))
    url = urlsplit(target)
    query = dict(parse_qsl(url.query, keep_blank_values=True))
    return ServiceRequest(method, unquote(url.path), query, headers, body)


async def _read_chunks(reader: asyncio.StreamReader) -> bytes:
    """Return the body of a chunked request."""
    body = bytearray()
    while size := int((await reader.readuntil(b"\r\n")).partition(b";")[0], 16):
        body += (await reader.readexactly(size + 2))[:-2]
    while await reader.readuntil(b"\r\n") != b"\r\n":
        pass  # trailers
    return bytes(body)


def _write_response(
    writer: asyncio.StreamWriter, request: ServiceRequest, answer: ServiceResponse
) -> None:
    headers = {"Content-Length": str(len(answer.body)), **answer.headers}
    lines = [f"HTTP/1.1 {answer.status} {HTTPStatus(answer.status).phrase}"]
    lines += [f"{name}: {value}" for name, value in headers.items()]
    writer.write("\r\n".join([*lines, "", ""]).encode("latin-1"))
    if request.method != "HEAD":
        writer.write(answer.body)
