"""Parsing of HTTP requests: path, query and headers.

Clients often repeat requests, for instance controllers with the same headers. So the results are
cached by the raw bytes.
"""

import re
from base64 import urlsafe_b64decode
from collections import OrderedDict
from collections.abc import Mapping, Sequence
from functools import lru_cache
from typing import Final
from urllib.parse import parse_qsl, unquote

import attrs
from cryptography import x509
from cryptography.x509.oid import NameOID

from kactors.api.errors import BadRequest
from kactors.api.requests import Impersonation
from kactors.apiserver.authentication.tokens import TokenAuthority
from kactors.apiserver.authentication.user import AUTHENTICATED, User
from kactors.apiserver.messages import CachedRead
from kactors.transport.http.messages import Header, Request
from kactors.transport.http.websocket import PROTOCOL_HEADER, is_websocket, protocols_of

# From the path of a request to what it is about.
#
# Source: ``staging/src/k8s.io/apiserver/pkg/endpoints/request/requestinfo.go`` of Kubernetes.


_VERBS: Final = {
    "GET": "get",
    "POST": "create",
    "PUT": "update",
    "PATCH": "patch",
    "DELETE": "delete",
}
_ON_ALL: Final = {"get": "list", "delete": "deletecollection"}


#: The subresources of a namespace, as opposed to resources in it.
_OF_NAMESPACES: Final = ("status", "finalize")


@attrs.frozen(slots=True)
class ResourcePath:
    """The resource, object or subresource that a path refers to.

    Attributes:
        group, version, resource: the group is empty for the core group.
        namespace: empty for all namespaces, and for cluster-scoped kinds.
        name: empty for all objects.
        subresource: empty for the object itself.
        rest: the remaining path after a subresource such as ``proxy``.
        watch: whether the path has the deprecated form ``/api/v1/watch/...``.
    """

    group: str
    version: str
    resource: str
    namespace: str = ""
    name: str = ""
    subresource: str = ""
    rest: str = ""
    watch: bool = False

    def verb(self, method: str) -> str:
        """Return the API verb for an HTTP method; the method itself if it has no equivalent."""
        verb = _VERBS.get(method, method.lower())
        if self.watch:
            return "watch" if verb == "get" else method
        return verb if self.name else _ON_ALL.get(verb, verb)


def segments_of(path: str) -> tuple[str, ...]:
    """Return the segments of a decoded path; a trailing slash is ignored."""
    return tuple(unquote(path.strip("/")).split("/"))


def place_of(segments: Sequence[str]) -> ResourcePath | None:
    """Parse a path below ``/api/VERSION`` or ``/apis/GROUP/VERSION``; None if it is invalid."""
    first = 2 if segments[0] == "api" else 3
    if segments[0] not in {"api", "apis"} or len(segments) <= first:
        return None
    group = "" if first == 2 else segments[1]
    version, parts = segments[first - 1], segments[first:]
    watch = parts[0] == "watch" and len(parts) > 1
    if watch:
        parts = parts[1:]
    namespace = ""
    if parts[0] == "namespaces" and len(parts) > 2 and parts[2] not in _OF_NAMESPACES:
        namespace, parts = parts[1], parts[2:]
        if not namespace:
            return ResourcePath(group, version, "")
    resource, name, subresource, *rest = (*parts, "", "")[: max(3, len(parts))]
    rest_of_path = "/".join(rest)
    return ResourcePath(group, version, resource, namespace, name, subresource, rest_of_path, watch)


#: Begins the protocol of a WebSocket that is a token in base64.
TOKEN_PROTOCOL: Final = "base64url.bearer.authorization.k8s.io."  # noqa: S105 - a prefix


_IDENTITIES: Final = 1000
_EXTRA: Final = b"impersonate-extra-"


@attrs.define
class Identities:
    """Converts client certificates to bearer tokens.

    A certificate's subject becomes a token of the cluster's own authority, which the apiserver
    reads as any other: the common name is the user, organisations are groups.

    Source: ``staging/src/k8s.io/apiserver/pkg/authentication/request`` of Kubernetes, ``x509``,
    ``bearertoken`` and ``websocket``.

    Attributes:
        authority: issues the tokens.
    """

    authority: TokenAuthority
    _tokens: OrderedDict[bytes, str] = attrs.field(factory=OrderedDict)

    def token_of(self, certificate: bytes | None) -> str:
        """Return a token for the user of a certificate; empty if it contains no user."""
        if certificate is None:
            return ""
        token = self._tokens.get(certificate)
        if token is None:
            user = user_in(certificate)
            token = self._tokens[certificate] = (
                "" if user is None else self.authority.for_user(user)
            )
            if len(self._tokens) > _IDENTITIES:
                self._tokens.popitem(last=False)
        return token


def bearer_token_in(request: Request) -> str:
    """Return the bearer token of a request; empty if there is none."""
    scheme, _, token = request.header(b"authorization").strip().partition(" ")
    if scheme.lower() == "bearer" and token.strip():
        return token.strip()
    return _token_among_protocols(request) if is_websocket(request) else ""


def _token_among_protocols(request: Request) -> str:
    """Return the bearer token in the header ``Sec-WebSocket-Protocol``; empty if there is none.

    Scripts in browsers cannot set other headers. A malformed token is returned unchanged, and so is
    one without any other protocol; both are refused later.
    """
    offered = protocols_of(request)
    tokens = [name for name in offered if name.startswith(TOKEN_PROTOCOL)]
    if len(tokens) != 1:
        return " ".join(tokens)
    encoded = tokens[0].removeprefix(TOKEN_PROTOCOL)
    if len(offered) == 1 or re.search("[^0-9A-Za-z_-]", encoded):  # Python would skip those
        return tokens[0]
    try:
        return urlsafe_b64decode(encoded + "=" * (-len(encoded) % 4)).decode()
    except ValueError:
        return tokens[0]


def without_token(request: Request) -> Request:
    """Return a WebSocket request without the token among its protocols.

    The server must select one of the other protocols.
    """
    if not any(name.startswith(TOKEN_PROTOCOL) for name in protocols_of(request)):
        return request
    protocols = ",".join(
        name for name in protocols_of(request) if not name.startswith(TOKEN_PROTOCOL)
    )
    headers = [header for header in request.headers if header[0] != PROTOCOL_HEADER]
    return attrs.evolve(request, headers=(*headers, (PROTOCOL_HEADER, protocols.encode("latin-1"))))


def user_in(certificate: bytes) -> User | None:
    """Return the user of a verified client certificate; None if it contains no user."""
    subject = x509.load_der_x509_certificate(certificate).subject
    names = [
        str(attribute.value) for attribute in subject.get_attributes_for_oid(NameOID.COMMON_NAME)
    ]
    organizations = subject.get_attributes_for_oid(NameOID.ORGANIZATION_NAME)
    groups = [str(attribute.value) for attribute in organizations]
    return User(names[-1], (*groups, AUTHENTICATED)) if names and names[-1] else None


def impersonation_in(request: Request) -> Impersonation | None:
    """Return the identity in a request's impersonation headers, or ``None`` without them."""
    user = request.header(b"impersonate-user")
    groups = tuple(request.values(b"impersonate-group"))
    uid = request.header(b"impersonate-uid")
    extra = tuple(
        (unquote(name.removeprefix(_EXTRA).decode("latin-1")), value.decode("latin-1"))
        for name, value in request.headers
        if name.startswith(_EXTRA)
    )
    return Impersonation(user, groups, uid, extra) if user or groups or uid or extra else None


#: Maximum number of cached requests, and maximum bytes of each.
_REMEMBERED: Final = 1024
_BYTES_MAX: Final = 8192


#: Source: ``defaultMaxParams`` in Go's net/url.
_PARAMETERS_MAX: Final = 10_000
_CACHED: Final = {"resourceVersion": "0"}


@attrs.frozen
class RequestInfo:
    """A parsed HTTP request.

    Attributes:
        place: the resource that the path refers to; None for a non-resource path.
        query: the query parameters; of repeated ones, the first value.
        token: the bearer token; empty if there is none.
        impersonation: the identity to impersonate, or None.
        accept: the header ``Accept``.
        read: the equivalent `CachedRead`, if the request can be answered from the cache; else None.
    """

    segments: tuple[str, ...]
    place: ResourcePath | None
    query: Mapping[str, str]
    token: str
    impersonation: Impersonation | None
    accept: str
    read: CachedRead | None


def _parts(target: str) -> tuple[tuple[str, ...], ResourcePath | None, dict[str, str]]:
    """Return a request target's path segments, the resource they refer to, and the query."""
    path, _, text = target.partition("?")
    segments = segments_of(path)
    if text.count("&") >= _PARAMETERS_MAX:
        raise BadRequest("number of URL query parameters exceeded limit")
    query = dict(reversed(parse_qsl(text, keep_blank_values=True))) if text else {}
    return segments, place_of(segments), query


def request_info(request: Request, certified: str) -> RequestInfo:
    """Parse an HTTP request.

    Args:
        certified: a token for the client's certificate; empty without one.

    Raises:
        BadRequest: the query has too many parameters.
    """
    headers = tuple(request.headers)
    size = len(request.target)
    for name, value in headers:
        size += len(name) + len(value)
    read = _remembered if size <= _BYTES_MAX else _parse_request
    return read(request.method, request.target, headers, certified)


def _parse_request(
    method: str, target: str, headers: tuple[Header, ...], certified: str
) -> RequestInfo:
    segments, api_target, query = _parts(target)
    request = Request(method, target, headers)
    token = certified or bearer_token_in(request)
    impersonation = impersonation_in(request)
    read = None
    if (
        method == "GET"
        and api_target is not None
        and api_target.name
        and not (api_target.subresource or api_target.watch)
        and query == _CACHED
        and impersonation is None
    ):
        read = CachedRead(
            api_target.group,
            api_target.version,
            api_target.resource,
            api_target.namespace,
            api_target.name,
            token,
        )
    return RequestInfo(
        segments, api_target, query, token, impersonation, request.header(b"accept"), read
    )


_remembered = lru_cache(maxsize=_REMEMBERED)(_parse_request)
