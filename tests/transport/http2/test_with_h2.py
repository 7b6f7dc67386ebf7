"""Our end of HTTP/2 against the ``h2`` library's, without I/O."""

from typing import Any

import h2.config
import h2.connection
import h2.events
import hpack
import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from kactors.transport.http2.connection import Http2Connection
from kactors.transport.http2.headers import HeaderDecoder, Headers, encode_headers
from kactors.transport.http2.stream import AnswerTemplate, Stream

pytestmark = pytest.mark.slow

names = st.text("abcdefgh-", min_size=1, max_size=12).map(lambda name: f"x{name}")
values = st.text(st.characters(codec="ascii", min_codepoint=0x21, max_codepoint=0x7E), max_size=60)
requests = st.lists(
    st.tuples(st.dictionaries(names, values, max_size=5), st.binary(max_size=300)), max_size=12
)
PSEUDO = {":method": "POST", ":scheme": "http", ":path": "/x", ":authority": "a"}


class Taker:
    """Takes what comes on one stream; a server's answers with what it was sent, eight times."""

    def __init__(self, stream: Stream | None, headers: Headers) -> None:
        self.stream = stream
        self.headers = dict(headers)
        self.body = b""
        self.ended = False

    def on_headers(self, headers: Headers, *, ended: bool) -> None:
        """Add headers, or trailers."""
        self.headers |= headers
        self.ended |= ended

    def on_data(self, data: bytes, *, ended: bool) -> None:
        """Add data; answer when it is complete."""
        self.body += data
        self.ended |= ended
        if ended and self.stream is not None:
            trailers = encode_headers([("x-size", str(len(self.body)))])
            template = AnswerTemplate(encode_headers([(":status", "200")]), trailers)
            self.stream.answer(template, self.body * 8)

    def on_reset(self, code: int) -> None:
        """Fail: nothing is reset here."""
        raise AssertionError(f"reset with {code}")

    def on_room(self) -> None:
        """Take no note."""


@settings(max_examples=30)
@given(requests)
def test_a_server_reads_what_h2_writes_and_the_other_way_round(
    sent: list[tuple[dict[str, str], bytes]],
) -> None:
    """With dynamic tables, Huffman's code, and windows that are used up."""
    takers: list[Taker] = []

    def accept(stream: Stream, headers: Headers) -> Taker:
        takers.append(Taker(stream, headers))
        return takers[-1]

    server = Http2Connection(accept)
    client = h2.connection.H2Connection(h2.config.H2Configuration(header_encoding="utf-8"))
    client.initiate_connection()
    answers: dict[int, bytes] = {}
    sizes: list[str] = []

    def exchange() -> None:
        while True:
            said = client.data_to_send()
            if said:
                server.feed(said)
            if not server.out:
                return
            for event in client.receive_data(server.take_output()):
                _note(event)

    def _note(event: Any) -> None:
        if isinstance(event, h2.events.DataReceived):
            answers[event.stream_id] = answers.get(event.stream_id, b"") + event.data
            client.acknowledge_received_data(event.flow_controlled_length, event.stream_id)
        elif isinstance(event, h2.events.TrailersReceived):
            sizes.append(dict(event.headers)["x-size"])
        assert not isinstance(event, h2.events.ConnectionTerminated | h2.events.StreamReset)

    for number, (headers, body) in enumerate(sent):
        stream = 2 * number + 1
        client.send_headers(stream, [*PSEUDO.items(), *headers.items()])
        client.send_data(stream, body, end_stream=True)
        if number % 3:
            exchange()
    exchange()
    assert [taker.headers for taker in takers] == [PSEUDO | headers for headers, _ in sent]
    bodies = {2 * number + 1: body * 8 for number, (_, body) in enumerate(sent)}
    assert answers | {key: b"" for key in bodies if key not in answers} == bodies
    assert sizes == [str(len(body)) for _, body in sent]
    assert not len(server)


@settings(max_examples=30)
@given(requests)
def test_a_client_reads_what_an_h2_server_writes(
    sent: list[tuple[dict[str, str], bytes]],
) -> None:
    """Headers, data and the end of each stream."""
    client = Http2Connection()
    server = h2.connection.H2Connection(
        h2.config.H2Configuration(client_side=False, header_encoding="utf-8")
    )
    server.initiate_connection()
    takers = []
    for headers, body in sent:
        taker = Taker(None, {})
        stream = client.open(encode_headers([*PSEUDO.items(), *headers.items()]), taker)
        stream.send_data(body)
        stream.end()
        takers.append(taker)
    received: dict[int, dict[str, str]] = {}
    while client.out:
        for event in server.receive_data(client.take_output()):
            if isinstance(event, h2.events.RequestReceived):
                received[event.stream_id] = dict(event.headers)
            elif isinstance(event, h2.events.StreamEnded):
                headers, body = sent[event.stream_id // 2]
                server.send_headers(event.stream_id, [(":status", "200"), *headers.items()])
                server.send_data(event.stream_id, body, end_stream=True)
        client.feed(server.data_to_send())
    assert list(received.values()) == [PSEUDO | headers for headers, _ in sent]
    assert [(taker.body, taker.ended) for taker in takers] == [(body, True) for _, body in sent]
    assert [taker.headers for taker in takers] == [{":status": "200"} | h for h, _ in sent]
    assert not len(client)


@given(st.lists(st.tuples(st.integers(0, 4096), st.dictionaries(names, values, max_size=5))))
@example([(35, {"xa": "b"})])  # this entry fills the table
def test_a_peer_may_resize_its_table_between_blocks(blocks) -> None:
    encoder, decoder = hpack.Encoder(), HeaderDecoder()
    for size, headers in blocks:
        encoder.header_table_size = size
        for _ in range(2):  # the second block refers to the table
            assert decoder.decode(encoder.encode(headers)) == headers
