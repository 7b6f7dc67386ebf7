"""The API proxy: forwards HTTP requests to servers in pods, and to extension servers.

The apiserver has already authorized the request and located the pod. Connections go through the
pod's kubelet. Servers receive the proxy's path in the header ``X-Forwarded-Uri``; for those that
ignore it, links and redirects in the response are rewritten.

Source: ``staging/src/k8s.io/apimachinery/pkg/util/proxy/upgradeaware.go`` of Kubernetes.
"""

import gzip
import html
import re
import zlib
from collections.abc import Callable
from html.parser import HTMLParser
from typing import Final
from urllib.parse import quote, urlsplit, urlunsplit

import attrs

from kactors.actors.actor import Actor
from kactors.actors.errors import RequestError
from kactors.actors.stream_reader import StreamReader
from kactors.api.errors import ServiceUnavailable
from kactors.api.objects import Object
from kactors.api.requests import ApiResponse
from kactors.apiserver.http.health import TEXT
from kactors.apiserver.service_resolver import PodNetwork
from kactors.runtime import TooSlowError
from kactors.transport.envelope import Address
from kactors.transport.http.client import HttpClient, client_context
from kactors.transport.http.messages import Header, MalformedMessage, Request, Response
from kactors.transport.http.server import Exchange, Send
from kactors.transport.streams import StreamBroken, StreamError

# Links in the answers of proxied servers, which must lead through the proxy again.
#
# A server behind ``services/NAME/proxy`` knows nothing of that path, and names its own pages by
# paths that begin with a slash. So do its redirections.
#
# Source: ``staging/src/k8s.io/apimachinery/pkg/util/proxy/transport.go`` of Kubernetes.


#: The attributes of HTML elements that have links.
_LINKS: Final = {
    "a": ("href",),
    "applet": ("codebase",),
    "area": ("href",),
    "audio": ("src",),
    "base": ("href",),
    "blockquote": ("cite",),
    "body": ("background",),
    "button": ("formaction",),
    "command": ("icon",),
    "del": ("cite",),
    "embed": ("src",),
    "form": ("action",),
    "frame": ("longdesc", "src"),
    "head": ("profile",),
    "html": ("manifest",),
    "iframe": ("longdesc", "src"),
    "img": ("longdesc", "src", "usemap"),
    "input": ("src", "usemap", "formaction"),
    "ins": ("cite",),
    "link": ("href",),
    "object": ("classid", "codebase", "data", "usemap"),
    "q": ("cite",),
    "script": ("src",),
    "source": ("src",),
    "video": ("poster", "src"),
}
_ATTRIBUTE: Final = re.compile(
    r"""(?<![^\s=/>"'])([^\s=/>"']+)(\s*=\s*)("[^"]*"|'[^']*'|[^\s>]+)"""
)


#: The characters, besides letters and digits, that need no escaping in a path.
_SAFE: Final = "/%:@!$&'()*+,;=~-._"


#: A compressed page that grows beyond this is passed on as it is.
_PAGE_MAX: Final = 32 << 20


@attrs.frozen
class ProxyLinks:
    """Rewrites links so that they lead through the proxy.

    Attributes:
        prefix: the path of the proxy, without a trailing slash.
        hosts: the names under which the client or the proxy addresses the server.

    Example:
        >>> links = ProxyLinks("/api/v1/namespaces/a/services/web/proxy", ("127.0.0.1:8001",))
        >>> links.through("/login/")
        '/api/v1/namespaces/a/services/web/proxy/login/'
        >>> links.through("http://example.com/login"), links.through("login")
        ('http://example.com/login', 'login')
    """

    prefix: str
    hosts: tuple[str, ...]

    def through(self, link: str) -> str:
        """Return a link that leads through the proxy; links to other servers are unchanged."""
        try:
            parts = urlsplit(link)
        except ValueError:
            return link
        path = quote(parts.path, safe=_SAFE)
        if (parts.netloc and parts.netloc not in self.hosts) or not path.startswith("/"):
            return urlunsplit(parts._replace(path=path))
        if not path.startswith(self.prefix):
            path = self.prefix + path
        return urlunsplit(parts._replace(path=path))

    def rewritten(self, page: bytes, encoding: str) -> bytes:
        """Rewrite the links in an HTML page.

        Args:
            page: the response body.
            encoding: its ``Content-Encoding``; only gzip is supported, other content is unchanged.
        """
        if encoding == "gzip":
            unpacked = zlib.decompressobj(wbits=31)
            try:
                data = unpacked.decompress(page, _PAGE_MAX)
            except zlib.error:
                return page
            if unpacked.unconsumed_tail:
                return page
            return gzip.compress(self.rewritten(data, ""), mtime=0)
        if encoding:
            return page
        text = page.decode("utf-8", "surrogateescape")
        return _Page(text, self.through).text().encode("utf-8", "surrogateescape")


class _Page(HTMLParser):
    """An HTML parser that rewrites links, and copies everything else."""

    def __init__(self, text: str, through: Callable[[str], str]) -> None:
        super().__init__(convert_charrefs=False)
        self._source = text
        self._through = through
        self._lines = [0, *(match.end() for match in re.finditer("\n", text))]
        self._edits: list[tuple[int, int, str]] = []
        self.feed(text)

    def text(self) -> str:
        """Return the page with its links rewritten."""
        pieces, offset = [], 0
        for start, end, replacement in self._edits:
            pieces += [self._source[offset:start], replacement]
            offset = end
        return "".join((*pieces, self._source[offset:]))

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        """Record a tag whose links change."""
        del attrs
        names, text = _LINKS.get(tag), self.get_starttag_text()
        if names is None or text is None:
            return

        def replaced(match: re.Match[str]) -> str:
            """Return an attribute with its URL rewritten."""
            name, equals, value = match.groups()
            if name.lower() not in names:
                return match.group()
            old = html.unescape(value[1:-1] if value[0] in "\"'" else value)
            new = self._through(old)
            return match.group() if new == old else f'{name}{equals}"{html.escape(new)}"'

        rewritten = _ATTRIBUTE.sub(replaced, text)
        if rewritten != text:
            line, column = self.getpos()
            start = self._lines[line - 1] + column
            self._edits.append((start, start + len(text), rewritten))


#: Headers that are about one connection alone.
_OF_CONNECTION: Final = frozenset(
    (b"connection", b"keep-alive", b"proxy-authenticate", b"proxy-authorization", b"te",
     b"trailer", b"transfer-encoding", b"upgrade", b"host", b"content-length", b"authorization",
     b"expect")
)  # fmt: skip


#: Set anew for the server behind the proxy.
_FORWARDED: Final = frozenset((b"x-forwarded-for", b"x-forwarded-uri"))


#: Headers of an answer that are written anew, or are about the server's own pages.
_OF_ANSWER: Final = frozenset(
    (
        b"content-type",
        b"date",
        b"access-control-allow-credentials",
        b"access-control-allow-headers",
        b"access-control-allow-methods",
        b"access-control-allow-origin",
    )
)


_NO_REDIRECTS: Final = b"the backend attempted to redirect this request, which is not permitted"


async def proxied(
    actor: Actor,
    new_session: Callable[[], str],
    exchange: Exchange | Request,
    kubelet: Address,
    pod_location: Object,
) -> Response:
    """Forward a request to a pod, and return the response.

    Args:
        actor: sends requests to the kubelet.
        new_session: returns a unique name for each connection.
        exchange: the client's exchange. If it is only a request, the pod does not receive the
            client's address.
        kubelet: the address of the kubelet on the pod's node.
        pod_location: as the apiserver returns it: UID, port, and whether the server uses TLS. Its
            certificate is not verified, because it is meant for clients within the cluster.

    Raises:
        ServiceUnavailable: there is no response.
    """
    request = exchange if isinstance(exchange, Request) else exchange.request
    prefix, target = prefix_of(request.target), path_behind(request.target)
    if not target.startswith("/"):  # pages without a directory have links that lead nowhere
        path, mark, query = request.target.partition("?")
        if request.method in {"GET", "HEAD"}:
            return Response(301, headers=((b"location", f"{path}/{mark}{query}".encode()),))
        target = f"/{target}"
    network = PodNetwork(actor, new_session, kubelet, pod_location["uid"])
    tls = client_context(verify=False) if pod_location.get("tls") else None
    client = HttpClient(network, "localhost", pod_location["port"], tls=tls)
    headers = forwarded_headers(exchange, prefix + target.partition("?")[0])
    try:
        answer = await client.request(request.method, target, headers=headers, body=request.body)
    except (StreamError, MalformedMessage, RequestError, TooSlowError) as problem:
        raise ServiceUnavailable(f"error trying to reach service: {problem}") from problem
    finally:
        await client.aclose()
    return _passed_on(answer, ProxyLinks(prefix, (request.header(b"host"),)))


def forwarded_headers(exchange: Exchange | Request, path: str) -> tuple[Header, ...]:
    """Return the headers of a request for the server behind a proxy; see `proxied`."""
    request = exchange if isinstance(exchange, Request) else exchange.request
    forwarded = list(request.values(b"x-forwarded-for"))
    if isinstance(exchange, Exchange):
        forwarded.append(exchange.stream.peer.rpartition(":")[0].strip("[]"))
    named = ",".join(request.values(b"connection")).lower().replace(" ", "").split(",")
    left_out = _OF_CONNECTION | _FORWARDED | {name.encode("latin-1") for name in named}
    return (
        *(header for header in request.headers if header[0] not in left_out),
        (b"x-forwarded-for", ", ".join(forwarded).encode("latin-1", "replace")),
        (b"x-forwarded-uri", path.encode("latin-1", "replace")),
    )


async def relay(
    exchange: Exchange, head: ApiResponse, parts: StreamReader[ApiResponse]
) -> Response | None:
    """Send the answer of an extension server as it arrives; see `ExtensionRequest`."""
    received = dict(head.headers)
    if 300 <= head.code < 400 and received.get("location"):
        return Response(502, _NO_REDIRECTS, TEXT)
    left_out = (_OF_CONNECTION | _OF_ANSWER) - {b"content-type"}
    if head.code in {204, 304} or (
        "content-length" in received and "transfer-encoding" not in received
    ):
        left_out -= {b"content-length"}
        exchange.request = attrs.evolve(exchange.request, chunks=False)

    async def produce(send: Send) -> None:
        async for part in parts:
            if part.code != 200:
                raise StreamBroken("the extension server has not finished its answer")
            await send(part.body)

    headers = [(name.encode(), text.encode("latin-1")) for name, text in head.headers]
    await exchange.respond(
        head.code, [pair for pair in headers if pair[0] not in left_out], produce
    )
    return None


def _passed_on(answer: Response, links: ProxyLinks) -> Response:
    """Return a pod's response as the client of the proxy receives it."""
    passed: list[Header] = []
    encoding, moved = "", False
    for name, value in answer.headers:
        if name == b"location":
            value, moved = links.through(value.decode("latin-1")).encode("latin-1", "replace"), True
        elif name == b"content-encoding":
            encoding = value.decode("latin-1")
        if name not in _OF_CONNECTION | _OF_ANSWER:
            passed.append((name, value))
    body = answer.body
    if not moved and answer.content_type.partition(";")[0].strip() == "text/html":
        body = links.rewritten(body, encoding)
    return Response(answer.status, body, answer.content_type, tuple(passed))


def prefix_of(target: str) -> str:
    """Return the part of a request target up to ``/proxy``.

    Example:
        >>> prefix_of("/api/v1/namespaces/proxy/pods/web:80/proxy/a/b?c=d")
        '/api/v1/namespaces/proxy/pods/web:80/proxy'
        >>> prefix_of("/api/v1/nodes/n1/proxy/stats/summary")
        '/api/v1/nodes/n1/proxy'
    """
    parts = target.partition("?")[0].split("/")
    return "/".join(parts[: 8 if parts[3:4] == ["namespaces"] else 6])


def path_behind(target: str) -> str:
    """Return the part of a request target after ``/proxy``, including the query.

    Example:
        >>> path_behind("/api/v1/namespaces/proxy/pods/web:80/proxy/a/b?c=d")
        '/a/b?c=d'
        >>> path_behind("/api/v1/namespaces/proxy/pods/web:80/proxy")
        ''
    """
    path, mark, query = target.partition("?")
    return path[len(prefix_of(target)) :] + mark + query
