"""WebSocket and SPDY, which connections are upgraded to."""

from wsproto.connection import Connection, ConnectionType
from wsproto.events import Ping

from kactors.runtime import open_nursery, sleep
from kactors.runtime.sim import run as simulate
from kactors.transport.http.spdy import SpdySession
from kactors.transport.http.websocket import WebSocket
from tests.transport.http2.streams import MemoryStream

MESSAGES = [b"a" * 100, b"b" * 100]


def events_at(client: MemoryStream) -> list:
    """Return the events of a WebSocket that have reached its client."""
    frames = Connection(ConnectionType.CLIENT)
    frames.receive_data(client.take())
    return list(frames.events())


def test_the_frames_of_spdy_streams_that_send_at_once_stay_whole():
    async def main():
        ends = MemoryStream.pair(piece=10)
        client, server = (SpdySession(end.receive_some, end.send_all) for end in ends)
        opened = [await client.open({}) for _ in MESSAGES]
        accepted = [await server.accept() for _ in MESSAGES]
        async with open_nursery() as nursery:
            for stream, message in zip(accepted, MESSAGES, strict=True):
                nursery.start_soon(stream.send, message)
        await ends[1].send_eof()
        await client.accept()
        return [await stream.receive() for stream in opened]

    assert simulate(main) == MESSAGES


def test_websocket_messages_that_are_sent_at_once_stay_whole():
    async def main():
        client, server = MemoryStream.pair(piece=10)
        socket = WebSocket(server)
        async with open_nursery() as nursery:
            for message in MESSAGES:
                nursery.start_soon(socket.send, message)
        return sorted(event.data for event in events_at(client))

    assert simulate(main) == MESSAGES


def test_a_ping_that_crosses_the_closing_frame_is_not_answered():
    async def main():
        client, server = MemoryStream.pair()
        socket, ping = WebSocket(server), Connection(ConnectionType.CLIENT).send(Ping())
        async with open_nursery() as nursery:
            nursery.start_soon(socket.receive)
            await sleep(1.0)
            await socket.close()
            await client.send_all(ping)
        return [event.code for event in events_at(client)]

    assert simulate(main) == [1000]


def test_a_client_is_told_that_its_frame_is_invalid():
    async def main():
        client, server = MemoryStream.pair()
        await client.send_all(b"\x82\x01a")  # without a mask
        assert await WebSocket(server).receive() is None
        return [event.code for event in events_at(client)]

    assert simulate(main) == [1002]
