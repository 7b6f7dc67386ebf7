"""A small client of the Kubernetes API over HTTP, for any API server.

It does little besides sending and parsing, because it shares the machine with what it measures.
"""

from collections.abc import AsyncIterator, Callable
from contextlib import suppress
from http import HTTPStatus
from typing import Final, NamedTuple, NoReturn
from urllib.parse import quote

import orjson

from kactors.api.meta import key_of, name_of, namespace_of
from kactors.api.objects import Object
from kactors.bench.errors import BenchError
from kactors.bench.meters.live.kubeconfig import Endpoint
from kactors.client.informer import ResourceEventHandler
from kactors.runtime import TooSlowError, sleep
from kactors.transport.http.client import HttpClient
from kactors.transport.http.messages import HttpError
from kactors.transport.streams import StreamError, StreamNetwork

_PAGE: Final = 500
_TIMEOUT_SECONDS: Final = 70.0
_PAUSE_SECONDS: Final = 0.1
#: How often a request is sent that the server answers with 429, with growing pauses.
_TRIES: Final = 40
_JSON: Final = (b"content-type", b"application/json")
_MERGE_PATCH: Final = (b"content-type", b"application/merge-patch+json")


class Refused(BenchError):
    """An API server has answered with an error.

    Attributes:
        status: the HTTP status.
    """

    def __init__(self, status: int, text: str) -> None:
        super().__init__(text)
        self.status = status


class Kind(NamedTuple):
    """A kind of objects; ``base`` is the path of its group and version."""

    base: str
    plural: str
    namespaced: bool

    def path(self, namespace: str = "") -> str:
        """Return the path of the objects in a namespace, or in all of them."""
        scope = f"/namespaces/{quote(namespace, safe='')}" if self.namespaced and namespace else ""
        return f"{self.base}{scope}/{self.plural}"

    def path_of(self, obj: Object) -> str:
        """Return the path of an object."""
        return f"{self.path(namespace_of(obj))}/{quote(name_of(obj), safe='')}"


PODS: Final = Kind("/api/v1", "pods", namespaced=True)
NODES: Final = Kind("/api/v1", "nodes", namespaced=False)
EVENTS: Final = Kind("/api/v1", "events", namespaced=True)
NAMESPACES: Final = Kind("/api/v1", "namespaces", namespaced=False)


class Api:
    """Sends requests to one API server, each concurrent one over a connection of its own."""

    def __init__(self, network: StreamNetwork, endpoint: Endpoint) -> None:
        self._network = network
        self._endpoint = endpoint
        self._idle: list[HttpClient] = []
        self._kinds: dict[tuple[str, str], Kind] = {}
        self._headers = [(b"accept", b"application/json"), (b"user-agent", b"kactors-bench")]
        if endpoint.token:
            self._headers.append((b"authorization", f"Bearer {endpoint.token}".encode()))

    def _client(self) -> HttpClient:
        to = self._endpoint
        return HttpClient(self._network, to.host, to.port, tls=to.tls, server_name=to.server_name)

    async def send(self, method: str, path: str, body: Object | None = None) -> bytes:
        """Send a request, and return the body of its answer; a patch is a merge patch.

        Raises:
            Refused: the server answers with an error.
            BenchError: the server does not answer.
        """
        data = b"" if body is None else orjson.dumps(body, option=orjson.OPT_NON_STR_KEYS)
        headers = (*self._headers, _MERGE_PATCH if method == "PATCH" else _JSON)
        client = self._idle.pop() if self._idle else self._client()
        try:
            for tries in range(1, _TRIES + 1):
                response = await client.request(
                    method,
                    self._endpoint.prefix + path,
                    headers=headers,
                    body=data,
                    timeout=_TIMEOUT_SECONDS,
                )
                if response.status != HTTPStatus.TOO_MANY_REQUESTS:
                    break
                await sleep(tries * _PAUSE_SECONDS)
        except (StreamError, HttpError, TooSlowError) as problem:
            reason = str(problem) or f"no answer in {_TIMEOUT_SECONDS:g} s"
            raise BenchError(
                f"the API server cannot be reached: {reason}; check the kubeconfig, and that the "
                "cluster runs"
            ) from problem
        finally:
            self._idle.append(client)
        if response.status >= HTTPStatus.MULTIPLE_CHOICES:
            raise _refusal(response.status, response.body, f"{method} {path}")
        return response.body

    async def get(self, path: str) -> Object:
        """Return an object or a list; empty if there is none."""
        try:
            return dict(orjson.loads(await self.send("GET", path)))
        except Refused as refusal:
            if refusal.status != HTTPStatus.NOT_FOUND:
                raise
            return {}
        except (ValueError, TypeError) as problem:
            raise BenchError(
                f"GET {path}: the answer is not that of an API server; check the server in the "
                "kubeconfig"
            ) from problem

    async def pages(self, path: str, selector: str = "") -> AsyncIterator[Object]:
        """Yield the pages of a list."""
        query, token = f"{path}?limit={_PAGE}&labelSelector={quote(selector)}", ""
        while page := await self.get(query + (f"&continue={quote(token)}" if token else "")):
            yield page
            if not (token := page["metadata"].get("continue")):
                break

    async def objects(self, path: str, selector: str = "") -> list[Object]:
        """Return all objects of a list."""
        return [obj async for page in self.pages(path, selector) for obj in page["items"] or ()]

    async def count(self, path: str) -> int:
        """Return the number of objects, without listing them."""
        page = await self.get(f"{path}?limit=1")
        remaining = (page.get("metadata") or {}).get("remainingItemCount") or 0
        return len(page.get("items") or ()) + int(remaining)

    async def kind_of(self, obj: Object) -> Kind:
        """Return the kind of an object.

        Raises:
            BenchError: the server does not serve it.
        """
        version = obj.get("apiVersion") or "v1"
        for _ in range(20):  # a new CRD takes a moment
            if kind := self._kinds.get((version, obj["kind"])):
                return kind
            if obj["kind"] not in await self._discover(version):
                await sleep(_PAUSE_SECONDS)
        raise BenchError(
            f"the cluster does not serve the kind {obj['kind']} of {version}: install its CRD, or "
            "enable that API"
        )

    async def all_kinds(self) -> list[Kind]:
        """Return the kinds whose objects can be listed and deleted."""
        groups = (await self.get("/apis")).get("groups") or ()
        kinds: list[Kind] = []
        for version in ("v1", *(group["preferredVersion"]["groupVersion"] for group in groups)):
            with suppress(Refused):  # an extension server is down
                kinds += (await self._discover(version)).values()
        return kinds

    async def _discover(self, version: str) -> dict[str, Kind]:
        base = f"/apis/{version}" if "/" in version else f"/api/{version}"
        kinds = {
            resource["kind"]: Kind(base, resource["name"], resource["namespaced"])
            for resource in (await self.get(base)).get("resources") or ()
            if {"list", "delete"} <= set(resource["verbs"])
        }
        self._kinds |= {(version, name): kind for name, kind in kinds.items()}
        return kinds

    async def follow(
        self,
        path: str,
        selector: str,
        known: dict[str, Object],
        handler: ResourceEventHandler,
        on_listed: Callable[[], None],
    ) -> NoReturn:
        """Keep the objects in ``known`` up to date, by key, and report each change."""

        def apply(kind: str, obj: Object) -> None:
            if kind == "DELETED":
                known.pop(key_of(obj), None)
                handler.on_delete(obj, final_state_unknown=False)
            elif kind != "BOOKMARK":
                old = known.get(key_of(obj), obj)
                known[key_of(obj)] = obj
                handler.on_update(old, obj)

        while True:
            missing, version = dict(known), ""
            async for page in self.pages(path, selector):
                version = page["metadata"]["resourceVersion"]
                for obj in page["items"] or ():
                    missing.pop(key_of(obj), None)
                    apply("MODIFIED", obj)
            for obj in missing.values():
                apply("DELETED", obj)
            on_listed()
            while version:  # a busy server ends watches now and then
                query = f"watch=true&labelSelector={quote(selector)}&resourceVersion={version}"
                version = await self._watch(f"{path}?{query}", version, apply)
                await sleep(_PAUSE_SECONDS / 10)

    async def _watch(self, path: str, version: str, apply: Callable[[str, Object], None]) -> str:
        """Read one watch to its end; return the latest version, or nothing to list again."""
        client, rest = self._client(), b""
        try:
            target = self._endpoint.prefix + path
            async with client.open("GET", target, headers=self._headers) as answer:
                if answer.status in {HTTPStatus.GONE, HTTPStatus.TOO_MANY_REQUESTS}:
                    return ""
                if answer.status != HTTPStatus.OK:
                    raise _refusal(answer.status, await answer.read_all(), f"GET {path}")
                while data := await answer.read():
                    *lines, rest = (rest + data).split(b"\n")
                    for event in map(orjson.loads, filter(None, lines)):
                        if event["type"] == "ERROR":
                            return ""
                        version = event["object"]["metadata"]["resourceVersion"]
                        apply(event["type"], event["object"])
        except StreamError, HttpError:
            return ""  # the list reports it if the server has gone
        finally:
            await client.aclose()
        return version

    async def aclose(self) -> None:
        """Close all connections."""
        for client in self._idle:
            await client.aclose()


def _refusal(status: int, body: bytes, request: str) -> Refused:
    try:
        message = orjson.loads(body)["message"]
    except ValueError, LookupError, TypeError:
        message = body[:200].decode(errors="replace")
    return Refused(
        status, f"the API server refuses {request.partition('?')[0]}: {status} {message}"
    )
