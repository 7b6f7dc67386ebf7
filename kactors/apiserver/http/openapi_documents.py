"""The endpoints for OpenAPI documents, which are generated at the first request.

Source: ``pkg/handler/handler.go`` and ``pkg/handler3/handler.go`` of k8s.io/kube-openapi.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from hashlib import blake2b
from typing import Final
from urllib.parse import parse_qs

import attrs
import orjson

from kactors import __version__
from kactors.api.objects import Object
from kactors.api.resource import Resource
from kactors.apiserver.http.media_types import JSON, clauses_of
from kactors.apiserver.http.openapi import document, swagger
from kactors.apiserver.http.openapi_merging import merge_specs
from kactors.apiserver.http.openapi_protobuf import v2_to_protobuf, v3_to_protobuf
from kactors.transport.http.messages import Header, Request, Response

_PROTOBUF: Final = "application/com.github.proto-openapi.spec.{}.v1.0+protobuf"
_OLD_PROTOBUF: Final = "application/com.github.proto-openapi.spec.{}@v1.0+protobuf"
_VARY: Final[Header] = (b"vary", b"Accept")

Write = Callable[[Object], bytes]


@attrs.define
class OpenApiDocuments:
    """Serves one OpenAPI v3 document for each group version, and a single v2 document."""

    _encoded: dict[tuple[str, str], tuple[str, bytes]] = attrs.field(factory=dict)

    def index(self, served: Iterable[Resource], others: Mapping[str, str]) -> Object:
        """Return the paths of all v3 documents; each contains a hash of the document.

        Args:
            others: the documents of extension servers.
        """
        urls = {
            group_path: _document_url(group_path, _hash(resources))
            for group_path, resources in _places(served).items()
        }
        return {
            "paths": {
                group_path: {"serverRelativeURL": url}
                for group_path, url in {**others, **urls}.items()
            }
        }

    def of_version(
        self, request: Request, served: Iterable[Resource], path: str
    ) -> Response | None:
        """Return the v3 document of ``api/v1`` or ``apis/GROUP/VERSION``, or None if unknown."""
        resources = _places(served).get(path)
        if resources is None:
            return None
        asked = parse_qs(request.target.partition("?")[2]).get("hash", [""])[0]
        state = _hash(resources)
        if asked and asked != state:
            return Response(
                301, headers=((b"location", _document_url(path, state).encode()), _VARY)
            )
        lasting: tuple[Header, ...] = ((b"cache-control", b"public, immutable"),) if asked else ()
        return self._document_response(request, "v3", path, resources, lasting)

    def of_all(
        self, request: Request, served: Iterable[Resource], others: Sequence[tuple[str, bytes]] = ()
    ) -> Response:
        """Return the OpenAPI v2 document.

        Args:
            request: the client's request.
            others: the group versions of extension servers, and their OpenAPI v2 documents.
        """
        return self._document_response(request, "v2", "", list(served), others=others)

    def _document_response(
        self,
        request: Request,
        version: str,
        group_path: str,
        resources: list[Resource],
        headers: tuple[Header, ...] = (),
        others: Sequence[tuple[str, bytes]] = (),
    ) -> Response:
        media_type = _accepted(request.header(b"accept"), version)
        if not media_type:
            return Response(406, headers=(_VARY,))
        state = _hash(resources, *(body for _, body in others))
        headers = (*headers, (b"etag", f'"{state}"'.encode()), _VARY)
        if request.header(b"if-none-match") == f'"{state}"':
            return Response(304, b"", media_type, headers)
        before = self._encoded.get((media_type, group_path))
        if before is None or before[0] != state:
            make, write = (
                (swagger, v2_to_protobuf) if version == "v2" else (document, v3_to_protobuf)
            )
            merged = make(resources)
            for group_version, spec in others:
                merged = merge_specs(merged, orjson.loads(spec), f"/apis/{group_version}/")
            body = (orjson.dumps if media_type == JSON else write)(merged)
            before = self._encoded[media_type, group_path] = (state, body)
        return Response(200, before[1], media_type, headers)


def as_accepted(document: Response, accept: str) -> Response:
    """Return a v3 document in protobuf if it is in JSON and the client prefers protobuf."""
    media_type = _accepted(accept, "v3")
    if document.status != 200 or document.content_type != JSON or media_type in {"", JSON}:
        return document
    body = v3_to_protobuf(orjson.loads(document.body))
    return attrs.evolve(document, body=body, content_type=media_type)


def _accepted(accept: str, version: str) -> str:
    """Return the media type of the response; empty if no accepted type is supported."""
    protobuf = _PROTOBUF.format(version)
    offered = {JSON: JSON, protobuf: protobuf, _OLD_PROTOBUF.format(version): protobuf}
    for clause in clauses_of(accept or "*/*"):
        for media_type, answered in offered.items():
            if clause.matches(media_type):
                return answered
    return ""


def _document_url(group_path: str, state: str) -> str:
    return f"/openapi/v3/{group_path}?hash={state}"


def _places(served: Iterable[Resource]) -> dict[str, list[Resource]]:
    """Return the resources by the path of their document."""
    by_path: dict[str, list[Resource]] = {}
    for resource in served:
        root = "apis" if resource.group else "api"
        by_path.setdefault(f"{root}/{resource.api_version}", []).append(resource)
    return by_path


def _hash(resources: Iterable[Resource], *others: bytes) -> str:
    """Return a hash that changes with the description of resources."""
    text = "\n".join(
        f"{resource.api_version} {resource.plural} {resource.structure or resource.schema} "
        f"{resource.minor} {resource.kind} {resource.list_kind} {resource.namespaced} "
        f"{[part.name for part in resource.subresources]} {sorted(resource.field_labels)}"
        for resource in resources
    )
    whole = f"{__version__}\n{text}".encode() + b"".join(others)
    return blake2b(whole, digest_size=16).hexdigest()
