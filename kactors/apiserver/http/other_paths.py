"""Non-resource paths: version, discovery, OpenAPI, OpenID Connect, health and metrics."""

from collections.abc import Sequence
from hashlib import sha512
from typing import Final
from urllib.parse import unquote

import orjson

from kactors.actors.actor import Actor
from kactors.api.objects import Object
from kactors.api.registry import REGISTRY
from kactors.api.resource import Resource
from kactors.apiserver.authentication.tokens import TokenAuthority
from kactors.apiserver.errors import UnknownMethod, UnknownPath
from kactors.apiserver.http import discovery
from kactors.apiserver.http.config import HttpFrontConfig
from kactors.apiserver.http.custom import CustomKinds
from kactors.apiserver.http.discovery import (
    Extensions,
    extension_kinds,
    with_groups,
    with_items,
    with_versions,
)
from kactors.apiserver.http.health import TEXT, HealthChecks
from kactors.apiserver.http.media_types import (
    JSON,
    PLAIN,
    Form,
    aggregated_form,
    document_form,
    refuse_unknown,
    status_form,
)
from kactors.apiserver.http.openapi_documents import OpenApiDocuments, as_accepted
from kactors.apiserver.http.requests import impersonation_in
from kactors.apiserver.http.writing import (
    AnswerOptions,
    json_response,
    refusal,
    response_in,
    response_of,
)
from kactors.apiserver.messages import CheckPath, ExtensionDocument, ExtensionSpecs
from kactors.transport.http.messages import Request, Response

_READS = ("GET", "HEAD")


#: The read-only roots of paths.
_READ_ONLY = ("api", "apis", "version")


#: The other groups belong to custom resources and extension servers.
BUILT_IN: Final = frozenset(resource.group for resource in REGISTRY.served())


def not_found() -> Response:
    """Return the 404 response of Go's HTTP server."""
    return Response(404, b"404 page not found\n", TEXT)


class OtherPaths:
    """Handles requests to non-resource paths.

    Args:
        actor: sends requests to the apiserver.
        config: the settings of the front end.
        custom: provides the custom resources.
    """

    def __init__(self, actor: Actor, config: HttpFrontConfig, custom: CustomKinds) -> None:
        self._actor = actor
        self._config = config
        self._custom = custom
        self._openapi = OpenApiDocuments()
        self._health = HealthChecks(actor, config)

    async def handle(self, request: Request, segments: Sequence[str], token: str) -> Response:
        """Handle a request, if its user may access the path.

        Raises:
            RequestError: the apiserver does not answer.
        """
        path, _, query = request.target.partition("?")
        accept = request.header(b"accept")
        is_health = self._health.covers(segments)
        # Load balancers and probes need an answer also while the apiserver cannot authorize.
        if is_health and not token:
            return await self._health.answer(segments, query)
        asked = CheckPath(unquote(path), request.method.lower(), token, impersonation_in(request))
        answer = await self._actor.request(
            self._config.apiserver, asked, timeout=self._config.request_seconds
        )
        if answer.code != 200:
            return response_of(answer, AnswerOptions(None, PLAIN, {}, 0, status_form(accept)))
        if is_health:
            return await self._health.answer(segments, query)
        if request.method not in _READS and segments[0] in _READ_ONLY:
            return refusal(UnknownMethod(), accept)
        if segments == ("metrics",):
            return await self._health.metrics()
        if segments == ("metrics", "slis"):
            return self._health.indicators()
        address = request.header(b"host")
        if document := openid_document(segments, self._config.authority, address):
            return document
        others = Extensions()
        if segments[0] == "apis" or segments[:2] == ("openapi", "v3"):
            others = await extension_kinds(self._actor, self._config)
        served = await self._custom.served()
        if segments == ("openapi", "v2"):
            asked_specs = ExtensionSpecs()
            found_specs = await self._actor.request(
                self._config.apiserver, asked_specs, timeout=self._config.request_seconds
            )
            return self._openapi.of_all(request, served, found_specs.specs)
        if segments[:2] == ("openapi", "v3") and len(segments) > 2:
            group_path = "/".join(segments[2:])
            return self._openapi.of_version(request, served, group_path) or await self._extension(
                request, group_path
            )
        return self._discovery_response(request, segments, served, others)

    async def _extension(self, request: Request, group_path: str) -> Response:
        """Return an OpenAPI v3 document of an extension server."""
        headers = tuple(
            [(name, request.header(name.encode())) for name in ("accept", "if-none-match")]
        )
        query = request.target.partition("?")[2]
        asked = ExtensionDocument(
            group_path, query, tuple([header for header in headers if header[1]])
        )
        answer = await self._actor.request(
            self._config.apiserver, asked, timeout=self._config.request_seconds
        )
        if not answer.headers:  # no server has answered
            return (
                not_found()
                if answer.code == 404
                else response_of(answer, AnswerOptions(None, PLAIN, {}, 0))
            )
        answer_headers = dict(answer.headers)
        media_type = answer_headers.pop("content-type", "")
        response = Response(
            answer.code,
            answer.body,
            media_type,
            tuple(
                [(name.encode(), text.encode("latin-1")) for name, text in answer_headers.items()]
            ),
        )
        return as_accepted(response, request.header(b"accept"))

    def _discovery_response(
        self,
        request: Request,
        segments: Sequence[str],
        served: Sequence[Resource],
        others: Extensions,
    ) -> Response:
        accept = request.header(b"accept")
        document: Object | None = None
        match segments:
            case ("",):
                return json_response(200, discovery.root(served))
            case ("version",):
                refuse_unknown(accept, written=(JSON,))
                version_info = discovery.version_info(self._config.minor)
                return Response(200, orjson.dumps(version_info, option=orjson.OPT_INDENT_2), JSON)
            case ("openapi", "v3"):
                return json_response(200, self._openapi.index(served, others.documents))
            case ("api" | "apis" as root,) if form := aggregated_form(accept):
                whole = with_items(discovery.aggregated(served, core=root == "api"), others.kinds)
                return _aggregated(request, whole, form)
            case ("api",):
                document = discovery.versions(request.header(b"host"))
            case ("apis",):
                document = with_groups(discovery.group_list(served), others.kinds)
            case ("api", version):
                document = discovery.resource_list(served, "", version)
            case ("apis", group):
                document = with_versions(discovery.group_of(served, group), others.kinds, group)
            case ("apis", group, version):
                document = discovery.resource_list(served, group, version)
        if document is None:
            known = segments[0] == "api" or (len(segments) == 3 and segments[1] in BUILT_IN)
            return refusal(UnknownPath(), accept) if known else not_found()
        return response_in(document_form(accept), document)


def _aggregated(request: Request, whole: Object, form: Form) -> Response:
    """Return the aggregated discovery document, or 304 if the client has its latest version.

    Source: ``endpoints/discovery/aggregated/etag.go`` of Kubernetes.
    """
    tag = f'"{sha512(orjson.dumps(whole)).hexdigest().upper()}"'
    headers = ((b"etag", tag.encode()), (b"vary", b"Accept"), (b"cache-control", b"public"))
    media_type = f"{form.media_type}{discovery.AGGREGATED}"
    if request.header(b"if-none-match") == tag:
        return Response(304, b"", media_type, headers)
    return Response(200, response_in(form, whole).body, media_type, headers)


CONFIGURATION: Final = (".well-known", "openid-configuration")
KEYS: Final = ("openid", "v1", "jwks")
_CACHED: Final = ((b"cache-control", b"public, max-age=3600"),)


def openid_document(
    segments: Sequence[str], authority: TokenAuthority, address: str
) -> Response | None:
    """Return an OpenID Connect discovery document, or ``None`` for other paths.

    Source: ``pkg/serviceaccount/openidmetadata.go`` and ``pkg/routes/openidmetadata.go`` of
    Kubernetes.

    Args:
        authority: issues the cluster's tokens.
        address: the host and port at which the client has reached the apiserver.
    """
    keys = authority.public_keys()
    if tuple(segments) == KEYS:
        return Response(200, orjson.dumps(keys), "application/jwk-set+json", _CACHED)
    if tuple(segments) != CONFIGURATION:
        return None
    document = {
        "issuer": authority.issuer,
        "jwks_uri": f"https://{address}/{'/'.join(KEYS)}",
        "response_types_supported": ["id_token"],
        "subject_types_supported": ["public"],
        "id_token_signing_alg_values_supported": sorted({key["alg"] for key in keys["keys"]}),
    }
    return Response(200, orjson.dumps(document), "application/json", _CACHED)
