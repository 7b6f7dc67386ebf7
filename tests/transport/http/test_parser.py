"""From bytes to requests, however they are cut."""

from contextlib import suppress

from hypothesis import given
from hypothesis import strategies as st

from kactors.transport.http.messages import MalformedMessage, Request
from kactors.transport.http.server import HttpLimits, RequestParser

TOKENS = st.text("abcdefghijklmnopqrstuvwxyz-", min_size=1, max_size=12)
REQUESTS = st.builds(
    lambda method, path, headers, body: (method, path, headers, body),
    st.sampled_from(["GET", "POST", "PUT", "PATCH", "DELETE"]),
    st.text("abc/%?=&", max_size=20).map("/".__add__),
    st.lists(st.tuples(TOKENS.map("x-".__add__), TOKENS), max_size=5),
    st.binary(max_size=50),
)


@given(st.lists(REQUESTS, max_size=4), st.data())
def test_requests_are_the_same_wherever_their_bytes_are_cut(
    requests: list[tuple[str, str, list[tuple[str, str]], bytes]], data: st.DataObject
) -> None:
    """A network may deliver one byte at a time."""
    sent = b"".join(
        f"{method} {path} HTTP/1.1\r\n".encode()
        + b"".join(f"{name}: {value}\r\n".encode() for name, value in headers)
        + b"content-length: %d\r\n\r\n%b" % (len(body), body)
        for method, path, headers, body in requests
    )
    places = data.draw(st.lists(st.integers(0, len(sent)), max_size=6).map(sorted))
    parser = RequestParser(HttpLimits())
    for start, end in zip([0, *places], [*places, len(sent)], strict=True):
        if start < end:
            parser.feed(sent[start:end])
    found = [
        (request.method, request.target, [(n.decode(), v.decode()) for n,
            v in request.headers[:-1]],
         request.body)
        for request in parser.requests
    ]  # fmt: skip
    assert found == requests
    assert not parser.in_head
    assert not parser.in_body


@given(st.lists(st.binary(max_size=200), max_size=5))
def test_any_bytes_end_in_requests_or_in_a_refusal(pieces: list[bytes]) -> None:
    parser = RequestParser(HttpLimits(head_bytes=100, body_bytes=50))
    with suppress(MalformedMessage):
        for piece in pieces:
            parser.feed(piece)
    assert all(len(request.body) <= 50 for request in parser.requests)


def test_a_large_body_is_refused_while_another_exception_is_handled() -> None:
    parser = RequestParser(HttpLimits(body_bytes=1))
    try:
        raise ValueError  # noqa: TRY301 - the server runs in a program's except clause
    except ValueError:
        parser.feed(b"POST / HTTP/1.1\r\ncontent-length: 2\r\n\r\nab")

    assert [request.too_large for request in parser.requests] == [True]


def parsed(data: bytes) -> Request:
    """Return the only request in some bytes."""
    parser = RequestParser(HttpLimits())
    parser.feed(data)
    (request,) = parser.requests
    return request


def test_a_trailer_is_no_header() -> None:
    request = parsed(b"PUT / HTTP/1.1\r\ntransfer-encoding: chunked\r\n\r\n0\r\na: b\r\n\r\n")
    assert request.header(b"a") == ""


def test_spaces_around_a_value_are_no_part_of_it() -> None:
    assert parsed(b"GET / HTTP/1.1\r\na:  b \t\r\n\r\n").header(b"a") == "b"


def test_a_connection_of_http_1_0_is_not_kept() -> None:
    """Such a client waits for the connection's end unless the response says keep-alive."""
    assert not parsed(b"GET / HTTP/1.0\r\nconnection: keep-alive\r\n\r\n").keep_alive


def test_the_offer_of_an_unknown_protocol_does_not_lose_the_body() -> None:
    offer = b"connection: upgrade\r\nupgrade: TLS/1.2\r\n"
    assert parsed(b"PUT / HTTP/1.1\r\n%bcontent-length: 2\r\n\r\nab" % offer).body == b"ab"
