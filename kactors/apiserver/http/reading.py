"""Parsing of HTTP request bodies in JSON, YAML or protobuf.

Source: ``staging/src/k8s.io/apiserver/pkg/endpoints/handlers/negotiation`` of Kubernetes.
"""

import json
from collections.abc import Collection, Iterator
from itertools import chain, islice
from typing import Any, Final

import attrs
import orjson
import yaml

from kactors.api.codec import encode_value
from kactors.api.errors import ApiError, BadRequest, RequestEntityTooLarge, UnsupportedMediaType
from kactors.api.features import MINOR, enabled
from kactors.api.go_text import HEAD_TYPE, json_fault
from kactors.api.objects import Object
from kactors.api.resource import Resource
from kactors.api.schema import conform
from kactors.apiserver.http.media_types import ACCEPTED, JSON, PROTOBUF, YAML
from kactors.apiserver.http.protobuf import decode_protobuf
from kactors.transport.http.messages import Request
from kactors.wire import WireError, encode_decoded
from kactors.wire.documents import MalformedDocument, read_documents

_PATCHES: Final = (
    "application/json-patch+json",
    "application/merge-patch+json",
    "application/strategic-merge-patch+json",
    "application/apply-patch+yaml",
)
_BODY_MAX: Final = 3 << 20


#: The number of lines and elements of YAML that are read within a second.
_YAML_MAX: Final = 50_000


def media_type_of(request: Request) -> str:
    """Return the media type of a body without parameters; JSON if there is no ``Content-Type``."""
    return request.header(b"content-type").partition(";")[0].strip().lower() or JSON


class NoConsumer(ApiError):
    """415: the handler supports no patch of this media type.

    Upstream's web framework returns this error, without going through the API's error handling.
    """

    code, reason = 415, "UnsupportedMediaType"

    def __init__(self) -> None:
        super().__init__("415: Unsupported Media Type")

    def status(self) -> Object:
        """Return the ``Status`` object, whose ``details`` are empty."""
        return {**super().status(), "details": {}}


class NoYaml(Exception):
    """A body is not valid YAML.

    Attributes:
        detail: the error message of Go's YAML parser. It counts lines from 0 (except in errors of
            the scanner), and omits the number of the first line.
    """

    def __init__(self, problem: yaml.MarkedYAMLError) -> None:
        marks = (problem.problem_mark, problem.context_mark)
        line = next((mark.line for mark in marks if mark is not None and mark.line), 0)
        if line and isinstance(problem, yaml.scanner.ScannerError):
            line += 1
        line_text = f"line {line}: " if line else ""
        self.detail = f"yaml: {line_text}{problem.problem or problem.context}"
        super().__init__(self.detail)


def body_of(
    request: Request,
    kind: str = "",
    repeated: list[tuple[int, str]] | None = None,
    minor: int = MINOR,
) -> bytes:
    """Return a request body in the apiserver's encoding; empty if there is none.

    Args:
        request: the HTTP request.
        kind: the built-in kind that the body must have; empty for any.
        repeated: a list to which duplicate YAML keys are added, with their lines; None to refuse
            them.
        minor: the second number of the cluster's release.

    Raises:
        RequestEntityTooLarge: the body is too large.
        UnsupportedMediaType: the media type is not supported.
        BadRequest: the body is malformed.
    """
    if request.too_large:
        raise RequestEntityTooLarge(f"limit is {_BODY_MAX}")
    media_type = media_type_of(request)
    if kind and media_type == JSON:
        _check_object(request.body, kind)
    if not request.body:
        return b""
    if request.method == "PATCH":
        if media_type not in _PATCHES:
            raise NoConsumer()
        value = _decode_patch(request.body, media_type, repeated, minor)
    elif media_type == JSON:
        value = _decode_json(request.body)
    elif media_type == YAML:
        try:
            value = _sorted(_yaml(request.body, repeated))
        except NoYaml as problem:
            raise _unrecognized(kind, problem.detail, request.body) from problem
    elif media_type == PROTOBUF:
        value = decode_protobuf(request.body)
    else:
        raise UnsupportedMediaType(ACCEPTED)
    if value is None and request.method != "PATCH":
        value = {}
    try:
        return encode_decoded(value) if media_type == JSON else encode_value(value)
    except WireError as problem:
        raise BadRequest(f"the body of the request could not be read: {problem}") from problem


def _check_object(body: bytes, kind: str) -> None:
    """Raise `BadRequest`, with upstream's message, unless a body is a JSON object.

    Source: ``k8s.io/apimachinery/pkg/runtime/serializer`` of Kubernetes.
    """
    start = body.lstrip()[:1]
    if start in {b"{", b"n"} and body.rstrip()[-1:] in {b"}", b"l"}:
        return
    json_type = {b"[": "array", b'"': "string", b"t": "bool", b"f": "bool"}.get(start, "number")
    why = f"json: cannot unmarshal {json_type} into Go value of type {HEAD_TYPE}"
    if start in {b"", b"{"}:
        why = "unexpected end of JSON input"
    raise _unrecognized(kind, f"couldn't get version/kind; json parse error: {why}", body)


def _unrecognized(kind: str, why: str, body: bytes) -> BadRequest:
    """Return the error for a body that is not an object; it contains the beginning of the body.

    Source: ``transformDecodeError`` in ``endpoints/handlers/rest.go`` of Kubernetes.
    """
    whole = body.lstrip()[:1] == b"{"
    shown = body[:1024].decode("utf-8", "replace") if whole else body[:512].hex()
    wanted = f" (must be of type {kind})" if kind else ""
    return BadRequest(f"the object provided is unrecognized{wanted}: {why} ({shown or '<empty>'})")


def _decode_patch(
    body: bytes, media_type: str, repeated: list[tuple[int, str]] | None, minor: int
) -> Any:
    is_checked_first = enabled("PatchMessages", minor)
    if not media_type.endswith("+yaml"):
        try:
            return orjson.loads(body)
        except orjson.JSONDecodeError as problem:
            if is_checked_first:
                raise BadRequest("invalid JSON patch") from problem
            begin = "" if "strategic" in media_type else "error decoding patch: "
            raise BadRequest(f"{begin}{json_fault(problem)}") from problem
    try:
        return _yaml(body, repeated)
    except NoYaml as problem:
        if is_checked_first:
            raise BadRequest(f"error encoding patch: {problem.detail}") from problem
        reason = f"error converting YAML to JSON: {problem.detail}"
        raise BadRequest(f"error decoding YAML: {reason}") from problem


def _sorted(value: Any) -> Any:
    """Sort the keys of a value from YAML, as Go does; this determines which error comes first."""
    return orjson.loads(orjson.dumps(value, option=orjson.OPT_SORT_KEYS))


def _decode_json(body: bytes) -> Any:
    try:
        return orjson.loads(body)
    except orjson.JSONDecodeError as problem:
        raise BadRequest(f"the body of the request is no JSON: {problem}") from problem


def _yaml(body: bytes, repeated: list[tuple[int, str]] | None) -> Any:
    """Return the value of the first document in a YAML body."""
    try:
        return orjson.loads(body)  # which clients send as YAML, too
    except orjson.JSONDecodeError:
        pass
    # Estimated before parsing, which is slow enough to stall all other requests.
    if body.count(b"\n") + body.count(b",") > _YAML_MAX:
        raise RequestEntityTooLarge(f"YAML of more than {_YAML_MAX} lines: send it as JSON")
    try:
        first = next(read_documents(body, repeated), None)
    except MalformedDocument as problem:
        if isinstance(problem.__cause__, yaml.MarkedYAMLError):
            raise NoYaml(problem.__cause__) from problem
        raise BadRequest(f"the body of the request is no YAML: {problem}") from problem
    return None if first is None else first.value


#: Maximum problems in one message, as upstream's.
_NAMED_MAX: Final = 100


@attrs.frozen
class Ambiguous:
    """A body with duplicate fields.

    Attributes:
        value: the body's value, with duplicates resolved as upstream does.
        faults: a message for each duplicate or unknown field.
    """

    value: Any
    faults: tuple[str, ...]


class Pairs(list[tuple[str, Any]]):
    """A JSON object as a list of all its key-value pairs, including duplicates."""


def ambiguous_body(request: Request, resource: Resource) -> Ambiguous | None:
    """Return the duplicate fields of a body, or None if it has none.

    The apiserver finds the latter by itself. But who reads JSON into objects sees no field twice,
    so that bodies which have some are read here once more, for one message with all that is wrong.

    Source: ``vendor/sigs.k8s.io/json`` of Kubernetes.

    Args:
        request: a request that creates or replaces an object.
    """
    if media_type_of(request) != JSON or request.method not in {"POST", "PUT"}:
        return None
    if _has_unique_keys(request.body):
        return None
    seen = False

    def pairs(members: list[tuple[str, Any]]) -> Any:
        """Build an object, and note whether a key is repeated."""
        nonlocal seen
        obj = dict(members)
        if len(obj) < len(members):
            seen = True
        return obj

    try:
        json.loads(request.body, object_pairs_hook=pairs)
        if not seen:
            return None
        whole = json.loads(request.body, object_pairs_hook=Pairs)
        is_custom = resource.structure is not None
        value = _merged(whole, deep=not is_custom)
        unknown = _unknown_fields(value, resource)
    except ValueError, RecursionError, BadRequest:
        return None  # it is refused elsewhere
    if is_custom:  # whose decoder knows no fields: they are compared with the schema later
        further = (f'unknown field "{path}"' for path in unknown)
        faults = chain(faults_in(whole, "", ()), further)
    else:
        faults = chain(faults_in(whole, "", frozenset(unknown)))
    return Ambiguous(value, tuple(islice(faults, _NAMED_MAX)))


def _has_unique_keys(body: bytes) -> bool:
    """Return True if JSON certainly repeats no key; three times as fast as looking at the keys.

    A repeated key is lost when the value is written again, and its colon with it. Only an escaped
    colon could make up for that.
    """
    if b"\\u003a" in body or b"\\u003A" in body:
        return False
    try:
        return orjson.dumps(orjson.loads(body)).count(b":") == body.count(b":")
    except orjson.JSONDecodeError, orjson.JSONEncodeError:
        return False


def _unknown_fields(value: Any, resource: Resource) -> tuple[str, ...]:
    if not isinstance(value, dict):
        return ()
    form = resource.structure
    if form is not None:
        return form.conform(value).unknown
    return conform(resource.schema, value, resource.minor).unknown


def _merged(value: Any, *, deep: bool) -> Any:
    """Resolve duplicate fields as Go does: for known kinds, duplicate objects are merged.

    Example:
        >>> _merged(Pairs([("a", Pairs([("b", 1)])), ("a", Pairs([("c", 2)]))]), deep=True)
        {'a': {'b': 1, 'c': 2}}
    """
    if isinstance(value, Pairs):
        obj: dict[str, Any] = {}
        for name, inner in value:
            after, before = _merged(inner, deep=deep), obj.get(name)
            both = deep and isinstance(after, dict) and isinstance(before, dict)
            obj[name] = _deep_merge(before, after) if both else after
        return obj
    return [_merged(item, deep=deep) for item in value] if isinstance(value, list) else value


def _deep_merge(before: Any, after: Any) -> Any:
    if isinstance(before, dict) and isinstance(after, dict):
        return {**before, **{name: _deep_merge(before.get(name), after[name]) for name in after}}
    return after


def faults_in(value: Any, path: str, unknown: Collection[str]) -> Iterator[str]:
    """Yield a message for each duplicate or unknown field, in their order in the body."""
    if isinstance(value, Pairs):
        seen: dict[str, bool] = {}  # and whether that was said
        for name, inner in value:
            here = f"{path}.{name}" if path else name
            is_unknown = here in unknown
            if (is_unknown or name in seen) and not seen.get(name):
                yield f'{"unknown" if is_unknown else "duplicate"} field "{here}"'
                seen[name] = True
            seen.setdefault(name, False)
            if not is_unknown:
                yield from faults_in(inner, here, unknown)
    elif isinstance(value, list):
        for index, inner in enumerate(value):
            yield from faults_in(inner, f"{path}[{index}]", unknown)
