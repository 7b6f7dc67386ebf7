"""URLs as Go's ``url.Parse`` and ``url.ParseRequestURI`` read them.

Source: Go's ``net/url/url.go``.
"""

import ipaddress
import re
from typing import Final
from urllib.parse import quote, unquote, unquote_to_bytes

import attrs

from kactors.api.go_text import quoted
from kactors.interpreter import classes

_SCHEME: Final = re.compile(r"([A-Za-z][A-Za-z0-9+.-]*):")
_BAD_ESCAPE: Final = re.compile(r"%(?![0-9A-Fa-f]{2}).{0,2}", re.DOTALL)
#: In a host, the only ASCII character that may be escaped is the percent sign.
_BAD_HOST_ESCAPE: Final = re.compile(r"%(?!25|[89A-Fa-f][0-9A-Fa-f]).{0,2}", re.DOTALL)
_USER: Final = re.compile(r"[A-Za-z0-9\-._:~!$&'()*+,;=%@]*")


#: Compiled when it is first used, as its range takes long.
_BAD_IN_HOST: Final = r"[^A-Za-z0-9\-._~!$&'()*+,;=:\[\]<>\"%\x80-\U0010ffff]"
_PATH_PLAIN: Final = re.compile(r"[A-Za-z0-9\-._~$&+,/:;=@!'()*%\[\]]*")


class MalformedUrl(ValueError):
    """A text is not a valid URL; the message is Go's."""


@classes.frozen
class Url:
    """A URL and its parts."""

    text: str
    scheme: str = ""
    host: str = ""
    path: str = ""
    query: str = ""
    fragment: str = ""
    user: str = ""

    @property
    def hostname(self) -> str:
        """The host without a port and without brackets."""
        if self.host.startswith("["):
            return self.host[1:].partition("]")[0]
        return self.host.rpartition(":")[0] if ":" in self.host else self.host

    @property
    def port(self) -> str:
        """The port; empty if none is given."""
        _, colon, port = self.host.rpartition("]")[2].rpartition(":")
        return port if colon else ""


def parse_url(text: str) -> Url:
    """Return a URL of any form, relative ones included.

    Raises:
        MalformedUrl: ``text`` is not a URL.
    """
    text, _, fragment = text.partition("#")
    url = _parse_url(text, via_request=False)
    if bad := _BAD_ESCAPE.search(fragment):
        raise _malformed_error(f"{text}#{fragment}", f'invalid URL escape "{bad.group()}"')
    return attrs.evolve(url, fragment=fragment)


def parse_request_uri(text: str) -> Url:
    """Return an absolute URL, or an absolute path.

    Raises:
        MalformedUrl: ``text`` is neither.
    """
    if not text:
        raise _malformed_error(text, "empty url")
    return _parse_url(text, via_request=True)


def _parse_url(text: str, via_request: bool) -> Url:
    if any(character < " " or character == "\x7f" for character in text):
        raise _malformed_error(text, "net/url: invalid control character in URL")
    if text == "*":
        return Url(text, path=text)
    if text.startswith(":"):
        raise _malformed_error(text, "missing protocol scheme")
    match = _SCHEME.match(text)
    scheme = match[1].lower() if match else ""
    rest, _, query = (text[match.end() :] if match else text).partition("?")
    if not rest.startswith("/"):
        if scheme:
            return Url(text, scheme, query=query)
        if via_request:
            raise _malformed_error(text, "invalid URI for request")
        if ":" in rest.partition("/")[0]:
            raise _malformed_error(text, "first path segment in URL cannot contain colon")
    host = user = ""
    has_authority = scheme or (not via_request and not rest.startswith("///"))
    if has_authority and rest.startswith("//"):
        authority, slash, path = rest[2:].partition("/")
        rest = slash + path
        user = authority.rpartition("@")[0]
        host = _parse_host(text, authority)
    if bad := _BAD_ESCAPE.search(rest):
        raise _malformed_error(text, f'invalid URL escape "{bad.group()}"')
    return Url(text, scheme, host, _escape_path(rest), query, user=user)


def _malformed_error(text: str, why: str) -> MalformedUrl:
    return MalformedUrl(f"parse {quoted(text)}: {why}")


def _parse_host(text: str, authority: str) -> str:
    user, at, host = authority.rpartition("@")
    if at and not _USER.fullmatch(user):
        raise _malformed_error(text, "net/url: invalid userinfo")
    port = host
    if host.startswith("["):
        inside, bracket, port = host.rpartition("]")
        if not bracket:
            raise _malformed_error(text, "missing ']' in host")
        try:
            ipaddress.IPv6Address(inside[1:].partition("%25")[0])
        except ValueError:
            raise _malformed_error(text, "invalid IP-literal") from None
    elif ":" in host:
        port = host[host.rindex(":") :]
    else:
        port = ""
    if port and not re.fullmatch(r":[0-9]*", port):
        raise _malformed_error(text, f'invalid port "{port}" after host')
    if bad := re.search(_BAD_IN_HOST, host):
        raise _malformed_error(text, f'invalid character "{bad.group()}" in host name')
    if bad := _BAD_HOST_ESCAPE.search(host) or _BAD_ESCAPE.search(user):
        raise _malformed_error(text, f'invalid URL escape "{bad.group()}"')
    return unquote(host)


def _escape_path(path: str) -> str:
    if _PATH_PLAIN.fullmatch(path):
        return path
    return quote(unquote_to_bytes(path.encode("utf-8", "replace")), safe="$&+,/:;=@")
