"""Parses forwarded requests and responses, to know when clients are waiting.

The bytes are passed on unchanged. They are parsed to know for how long a stopped cluster has to run
to answer, and which writes a saved scenario has to repeat.
"""

from collections import deque
from collections.abc import Callable
from typing import Final
from urllib.parse import parse_qsl

import httptools

from kactors.apiserver.options import is_true
from kactors.transport.http.messages import MalformedMessage, Request
from kactors.transport.http.server import HttpLimits, RequestParser

_LIMITS: Final = HttpLimits()
_CONTINUE: Final = 100
_SWITCHING: Final = 101


class Conversation:
    """The requests of one client and their answers.

    Args:
        answered: called with each request and the status code, when the response has begun.

    Attributes:
        upgraded: whether the connection has changed to another protocol, such as that of ``kubectl
            exec``.
    """

    def __init__(self, answered: Callable[[Request, int], None]) -> None:
        self.upgraded = False
        self._answered = answered
        self._requests = RequestParser(_LIMITS)
        self._pending: deque[Request] = deque()
        self._responses = httptools.HttpResponseParser(self)
        self._broken = self._refused = False

    @property
    def waits(self) -> bool:
        """True if the client waits for an answer that the cluster can give without delay."""
        if self._broken:
            return not self._refused
        return bool(self._pending) or self._requests.in_head or self._requests.in_body

    def sent(self, data: bytes) -> None:
        """Parse bytes that the client has sent."""
        if self.upgraded or self._broken:
            return
        try:
            self._requests.feed(data)
        except MalformedMessage:
            self._broken = True  # the apiserver refuses it, and ends the connection
            return
        while self._requests.requests:
            self._pending.append(self._requests.requests.popleft())

    def received(self, data: bytes) -> None:
        """Parse bytes that the apiserver has sent."""
        self._refused = self._broken
        if self.upgraded or self._broken:
            return
        try:
            self._responses.feed_data(data)
        except httptools.HttpParserUpgrade:
            self._mark_upgraded()
        except httptools.HttpParserError:
            self._broken = self._refused = True

    # -- called by httptools -------------------------------------------------------------

    def on_headers_complete(self) -> None:
        """Process the head of a response, which completes the answer if the body is a stream."""
        status = self._responses.get_status_code()
        if status == _CONTINUE or not self._pending:
            return
        request = self._pending[0]
        self._answered(request, status)
        if status == _SWITCHING:
            self._mark_upgraded()
        elif _is_stream(request):
            self._pending.popleft()

    def on_message_complete(self) -> None:
        """Process the end of a response."""
        if self._responses.get_status_code() != _CONTINUE and self._pending:
            self._pending.popleft()

    def _mark_upgraded(self) -> None:
        self.upgraded = True
        self._pending.clear()


def _is_stream(request: Request) -> bool:
    """Return whether the response is a stream: a watch, or a followed log."""
    path, _, query = request.target.partition("?")
    flags = dict(parse_qsl(query, keep_blank_values=True))
    return is_true(flags, "watch") or is_true(flags, "follow") or "/watch/" in path
