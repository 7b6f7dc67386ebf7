"""Conversations are followed without taking part."""

import pytest

from kactors.play.conversation import Conversation
from kactors.transport.http.messages import Request

HEAD = b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\n"


class Client:
    """A connection and what was answered on it."""

    def __init__(self) -> None:
        self.answers: list[tuple[str, int]] = []
        self.conversation = Conversation(self._take)

    def _take(self, request: Request, status: int) -> None:
        self.answers.append((request.target, status))


def test_a_client_waits_from_its_first_byte_to_the_last_of_the_answer() -> None:
    client = Client()
    talk = client.conversation

    talk.sent(b"GET /a HT")
    assert talk.waits
    talk.sent(b"TP/1.1\r\nhost: x\r\n\r\n")
    talk.received(HEAD + b"o")
    assert talk.waits
    talk.received(b"k")

    assert not talk.waits
    assert client.answers == [("/a", 200)]


@pytest.mark.parametrize("query", [b"watch=true", b"watch=True", b"a=b&follow=True"])
def test_a_watch_is_answered_with_its_head(query: bytes) -> None:
    client = Client()
    client.conversation.sent(b"GET /pods?%b HTTP/1.1\r\nhost: x\r\n\r\n" % query)

    client.conversation.received(b"HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n")

    assert not client.conversation.waits


def test_an_upgraded_connection_is_no_longer_read() -> None:
    client = Client()
    client.conversation.sent(
        b"POST /exec HTTP/1.1\r\nhost: x\r\nupgrade: SPDY/3.1\r\nconnection: Upgrade\r\n\r\n"
    )

    client.conversation.received(
        b"HTTP/1.1 101 Switching Protocols\r\nupgrade: SPDY/3.1\r\nconnection: Upgrade\r\n\r\n\x80"
    )
    client.conversation.received(b"\x00\x01")

    assert client.conversation.upgraded
    assert not client.conversation.waits


def test_what_is_no_http_waits_for_its_refusal_alone() -> None:
    client = Client()

    client.conversation.sent(b"\x16\x03\x01 nonsense\r\n\r\n")
    assert client.conversation.waits
    client.conversation.received(b"HTTP/1.1 400 Bad Request\r\ncontent-length: 0\r\n\r\n")

    assert not client.conversation.waits
