"""Messages to an apiserver besides API requests, for example to check its health."""

from kactors.actors.request import Request, StreamRequest
from kactors.api.requests import ApiRequest, ApiResponse, Impersonation, Origin
from kactors.wire import message


@message("apiserver.health")
class Health(Request["HealthResponse"]):
    """Requests the health of a replica, as upstream's ``/livez`` and ``/readyz``."""


@message("apiserver.health_response")
class HealthResponse:
    """The health of a replica.

    Attributes:
        ready: whether the watch caches are filled and the bootstrap policy exists.
        revision: the latest revision in its caches.
        problems: the reasons for which it is not ready, one sentence each.
        watchers: the number of open watches.
        failed: upstream's names of the failed health checks.
    """

    ready: bool
    revision: int
    problems: tuple[str, ...] = ()
    watchers: int = 0
    failed: tuple[str, ...] = ()


@message("apiserver.custom_definitions")
class CustomDefinitions(Request["CustomDefinitionsResponse"]):
    """Requests the CustomResourceDefinitions that a replica serves.

    Attributes:
        known: the ``state`` of the requester's latest response; empty if it has none.
    """

    known: str = ""


@message("apiserver.custom_definitions_response")
class CustomDefinitionsResponse:
    """The served CustomResourceDefinitions, encoded in msgpack.

    Attributes:
        definitions: the definitions; empty if they have not changed.
        state: a string that changes with the definitions.
    """

    definitions: tuple[bytes, ...]
    state: str = ""


@message("apiserver.extension_kinds")
class ExtensionKinds(Request["ExtensionKindsResponse"]):
    """Requests the resources that extension servers provide."""


@message("apiserver.extension_kinds_response")
class ExtensionKindsResponse:
    """The resources of all available extension servers.

    Attributes:
        lists: the ``APIResourceList`` of each server, in msgpack.
        documents: the paths of their OpenAPI v3 documents, such as ``apis/GROUP/VERSION``, and the
            URLs at which these can be read.
    """

    lists: tuple[bytes, ...]
    documents: tuple[tuple[str, str], ...] = ()


@message("apiserver.extension_specs")
class ExtensionSpecs(Request["ExtensionSpecsResponse"]):
    """Requests the OpenAPI v2 documents of the extension servers."""


@message("apiserver.extension_specs_response")
class ExtensionSpecsResponse:
    """The OpenAPI v2 documents of the extension servers.

    Attributes:
        specs: the group and version of each server, such as ``metrics.example.com/v1``, and its
            document in JSON.
    """

    specs: tuple[tuple[str, bytes], ...] = ()


@message("apiserver.extension_document")
class ExtensionDocument(Request[ApiResponse]):
    """Requests an OpenAPI v3 document of an extension server.

    Attributes:
        path: a path from `ExtensionKindsResponse.documents`.
        query: the raw query of the client's request.
        headers: the headers to forward.
    """

    path: str
    query: str = ""
    headers: tuple[tuple[str, str], ...] = ()


@message("apiserver.check_path")
class CheckPath(Request[ApiResponse]):
    """A request to check a user's right to a non-resource path; 200 means allowed.

    Attributes:
        path: such as ``/version``.
        verb: the HTTP method in lower case.
        token: the client's bearer token; empty for anonymous.
        origin: the client's address and user agent; None if the apiserver does not need them.
    """

    path: str
    verb: str = "get"
    token: str = ""
    impersonation: Impersonation | None = None
    origin: Origin | None = None


@message("apiserver.extension_request")
class ExtensionRequest(StreamRequest[ApiResponse]):
    """An HTTP request for an extension server, to be passed on unread.

    The first response has the status and the headers, and each further one a part of the body, or
    the code 502 if the rest is lost. A refusal by the apiserver is one response, with a ``Status``
    as its body. There is no response if no extension server has the group's version.

    Attributes:
        asked: the request as it is authorized and audited, without a body.
        target: the path and the query, as they were sent.
        upgrade: whether the client requests another protocol.
    """

    group: str
    version: str
    asked: ApiRequest | CheckPath
    method: str
    target: str
    headers: tuple[tuple[bytes, bytes], ...]
    body: bytes
    upgrade: bool = False


@message("apiserver.cached_read")
class CachedRead(Request[ApiResponse]):
    """A request for one cached object, answered without waiting.

    The response has the code 0 if the cache cannot answer; then send an `ApiRequest`, which has the
    same attributes.
    """

    group: str
    version: str
    resource: str
    namespace: str
    name: str
    token: str = ""
