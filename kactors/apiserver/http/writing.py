"""Conversion of API responses to HTTP responses: format, indentation and compression."""

import zlib
from collections.abc import Iterable, Mapping, Sequence
from functools import lru_cache
from typing import Any, Final
from urllib.parse import parse_qs

import attrs
import orjson

from kactors.api.codec import decode
from kactors.api.errors import ApiError
from kactors.api.objects import Object
from kactors.api.requests import ApiResponse
from kactors.api.resource import Resource
from kactors.apiserver.http.media_types import JSON, PLAIN, PROTOBUF, YAML, Form, status_form
from kactors.apiserver.http.protobuf_answers import encode_protobuf
from kactors.apiserver.http.table import transformed
from kactors.runtime import checkpoint
from kactors.transport.http.messages import Header, Request, Response
from kactors.wire.yaml_writer import yaml_text

_NO_CACHE: Final[Header] = (b"cache-control", b"no-cache, private")


#: The JSON of objects up to this size is remembered.
_SMALL: Final = 32_768


#: Larger answers are not written in the style of YAML, which takes a second for some megabytes.
_YAML_BYTES_MAX: Final = 1 << 18


#: The number of characters of all warnings of an answer, and of each if they are more.
_WARNINGS_MAX: Final = 4096
_LONG_WARNING_MAX: Final = 256


@attrs.frozen(slots=True)
class AnswerOptions:
    """The parts of a request that determine the format of its response.

    Attributes:
        resource: the requested resource; None if it does not exist.
        form: the accepted format.
        now_ns: the current time in nanoseconds since 1970, for the ages in tables.
        refused: the accepted format of an error.
    """

    resource: Resource | None
    form: Form
    query: Mapping[str, str]
    now_ns: int
    refused: Form = PLAIN


def json_response(status: int, value: Any, *headers: Header) -> Response:
    """Return a response with a JSON body."""
    return Response(status, orjson.dumps(value) + b"\n", headers=(_NO_CACHE, *headers))


def response_in(
    form: Form, value: Any, status: int = 200, headers: Iterable[Header] = ()
) -> Response:
    """Return a response whose body is encoded in the given format."""
    if form.media_type == JSON:
        return json_response(status, value, *headers)
    if form.media_type == PROTOBUF:
        return Response(status, encode_protobuf(value), PROTOBUF, (_NO_CACHE, *headers))
    body = orjson.dumps(value, option=orjson.OPT_SORT_KEYS)
    if len(body) <= _YAML_BYTES_MAX:  # JSON is YAML, too, and does not hold others up
        body = yaml_text(value, sort=True).encode()
    return Response(status, body, YAML, (_NO_CACHE, *headers))


def refusal(problem: ApiError, accept: str = "") -> Response:
    """Return the response for an error, in a format that the client accepts."""
    status = problem.status()
    return response_in(status_form(accept), status, problem.code, _retry_after(status))


def stored_object(
    body: bytes, revision: int, status: int = 200, headers: Iterable[Header] = ()
) -> Response:
    """Return a response with one stored object in JSON."""
    return Response(status, json_of(body, revision) + b"\n", JSON, (_NO_CACHE, *headers))


def json_of(body: bytes, revision: int) -> bytes:
    """Return a stored object in JSON, which its writer, its readers and its watchers all get."""
    return _remembered_json(body, revision) if len(body) <= _SMALL else _json(body, revision)


def _json(body: bytes, revision: int) -> bytes:
    return orjson.dumps(decode(body, revision))


_remembered_json = lru_cache(maxsize=1024)(_json)


def _shown_warnings(warnings: Iterable[str]) -> Sequence[str]:
    """Remove duplicate warnings, and truncate them if their total length is too large.

    Source: ``staging/src/k8s.io/apiserver/pkg/endpoints/filters/warning.go`` of Kubernetes.
    """
    texts = [*dict.fromkeys(filter(None, warnings))]
    if sum(map(len, texts)) <= _WARNINGS_MAX:
        return texts
    size, shortened = 0, []
    for text in texts:
        if size >= _WARNINGS_MAX:
            break
        shortened.append(text[:_LONG_WARNING_MAX])
        size += len(shortened[-1])
    return shortened


def response_of(answer: ApiResponse, asked: AnswerOptions) -> Response:
    """Convert an API response to an HTTP response.

    Raises:
        NotAcceptable, BadRequest: the requested format is not available.
    """
    headers = [(b"warning", _warning(text)) for text in _shown_warnings(answer.warnings)]
    headers += [(name.encode(), text.encode("latin-1", "replace")) for name, text in answer.headers]
    if answer.code >= 400 or asked.resource is None:
        status = decode(answer.body)
        return response_in(asked.refused, status, answer.code, headers + _retry_after(status))
    if answer.body and asked.form is PLAIN:
        return stored_object(answer.body, answer.revision, answer.code, headers)
    obj = _object_of(answer, asked.resource, alone=not asked.form.transform)
    if asked.form.transform and (obj.get("apiVersion"), obj.get("kind")) != ("v1", "Status"):
        obj = transformed(obj, asked.resource, asked.form, asked.query, asked.now_ns)
    return response_in(asked.form, obj, answer.code, headers)


def _object_of(answer: ApiResponse, resource: Resource, *, alone: bool) -> Object:
    """Return the object or list in a response; built-in items have no kind if ``alone``."""
    if answer.body:
        return decode(answer.body, answer.revision)
    metadata: Object = {"resourceVersion": str(answer.revision)}
    is_custom = resource.structure is not None and bool(resource.storage_prefix)  # not metrics
    if answer.continue_token or (is_custom and alone):
        metadata["continue"] = answer.continue_token
    if answer.remaining is not None:
        metadata["remainingItemCount"] = answer.remaining
    items = [decode(stored.body, stored.revision) for stored in answer.items]
    return {
        "kind": resource.list_kind,
        "apiVersion": resource.api_version,
        "metadata": metadata,
        "items": [_item(item) for item in items] if alone and not is_custom else items,
    }


def _item(obj: Object) -> Object:
    """Return an object as an item of a list, which omits its kind."""
    return {key: value for key, value in obj.items() if key not in {"kind", "apiVersion"}}


def _retry_after(status: Object) -> list[Header]:
    seconds = (status.get("details") or {}).get("retryAfterSeconds")
    return [(b"retry-after", b"%d" % seconds)] if seconds else []


def _warning(text: str) -> bytes:
    """Return the value of a ``Warning`` header (RFC 9111) with the code 299."""
    printable = "".join(character if character.isprintable() else " " for character in text)
    quoted = printable.replace("\\", "\\\\").replace('"', '\\"')
    return f'299 - "{quoted}"'.encode()


_PEOPLE: Final = ("curl", "Wget", "Mozilla/5.0")
_TRUE: Final = ("1", "t", "T", "true", "TRUE", "True")


#: Only responses below these paths are pretty-printed; others are passed on unchanged.
_ROOTS: Final = ("/api", "/apis")


def pretty(request: Request, response: Response) -> Response:
    """Indent a JSON response if the client is a browser or curl, or requests it.

    Source: ``staging/src/k8s.io/apiserver/pkg/endpoints/handlers/negotiation/negotiate.go`` of
    Kubernetes, `isPrettyPrint`.
    """
    if response.content_type != JSON or not _wants_pretty_output(request):
        return response
    value = orjson.loads(response.body)
    return attrs.evolve(response, body=orjson.dumps(value, option=orjson.OPT_INDENT_2) + b"\n")


def _wants_pretty_output(request: Request) -> bool:
    path, _, query = request.target.partition("?")
    if not path.startswith(_ROOTS) or "/proxy" in path:
        return False
    if "pretty" in query and (pretty := parse_qs(query).get("pretty")):
        return pretty[0] in _TRUE
    return request.header(b"user-agent").startswith(_PEOPLE)


_MOST_PLAIN: Final = 128 << 10
_LEVEL: Final = 1


#: Other clients are served between pieces of this size.
_PIECE: Final = 1 << 20
_GZIP: Final = 31  # window bits that make zlib write gzip's format
_HEADERS: Final = ((b"content-encoding", b"gzip"), (b"vary", b"Accept-Encoding"))


async def compressed(request: Request, response: Response) -> Response:
    """Compress a response if it is large and the client accepts gzip.

    Source: ``staging/src/k8s.io/apiserver/pkg/endpoints/handlers/responsewriters/writers.go`` of
    Kubernetes: above 128 KiB, and fast rather than small.
    """
    body = response.body
    if len(body) <= _MOST_PLAIN or not _accepts_gzip(request.header(b"accept-encoding")):
        return response
    packer = zlib.compressobj(_LEVEL, zlib.DEFLATED, _GZIP)
    parts = []
    for start in range(0, len(body), _PIECE):
        parts.append(packer.compress(body[start : start + _PIECE]))
        await checkpoint()
    parts.append(packer.flush())
    headers = (*response.headers, *_HEADERS)
    return Response(response.status, b"".join(parts), response.content_type, headers)


def _accepts_gzip(header: str) -> bool:
    """Return whether a header ``Accept-Encoding`` allows gzip.

    Example:
        >>> [_accepts_gzip(text) for text in ("gzip", "br;q=1, gzip;q=0.5", "gzip;q=0", "")]
        [True, True, False, False]
    """
    for clause in header.split(","):
        name, _, weight = clause.partition(";")
        if name.strip() == "gzip":
            return weight.replace(" ", "") not in {"q=0", "q=0.0"}
    return False
