"""A server's side of gRPC: our HTTP/2, and the ``h2`` library.

Both get the same bytes, written by a client that uses ``h2``, and both answer them with messages of
the same size. There is no socket: what is measured is the protocol alone, from bytes to messages
and back. ``h2`` yields events; what makes a gRPC call of them is as short as it can be.

Run with ``python -m benchmarks.http2 [--quick] [--json]``.
"""

from collections.abc import Callable, Iterator
from typing import Any, Final

from h2.config import H2Configuration
from h2.connection import H2Connection
from h2.events import DataReceived, RequestReceived, StreamEnded
from h2.settings import SettingCodes

from benchmarks.report import Row, command, compare, cpu_ns_per_call
from kactors.actors import World
from kactors.transport.grpc.call import Call, framed
from kactors.transport.grpc.server import GrpcServer, Session, Unary

PATH: Final = "/etcdserverpb.KV/Put"
REQUEST: Final = [
    (":method", "POST"),
    (":scheme", "http"),
    (":path", PATH),
    (":authority", "127.0.0.1:2379"),
    ("content-type", "application/grpc"),
    ("user-agent", "grpc-go/1.71.1"),
    ("te", "trailers"),
]
_MOST: Final = 2**31 - 1
_WINDOW: Final = 65535

Server = Callable[[list[bytes], bytes], int]
"""Serves a connection that brings these pieces; returns how many bytes it has sent."""


def traffic(calls: int, together: int, *, message: bytes, deadlines: bool = False) -> list[bytes]:
    """Return what a client sends: so many calls, of which several arrive in one read.

    With deadlines, each call says how much time is left; so no two have the same headers.
    """
    client = H2Connection(H2Configuration(header_encoding="utf-8"))
    client.initiate_connection()
    client.update_settings({SettingCodes.INITIAL_WINDOW_SIZE: _MOST})
    client.increment_flow_control_window(_MOST - _WINDOW)
    pieces = [client.data_to_send()]
    # Credit for the calls' data, as a server gives it; nothing else is needed from one.
    client.outbound_flow_control_window = _MOST
    for number in range(calls):
        stream = 2 * number + 1
        deadline = [("grpc-timeout", f"{4_999_999 - number}u")] if deadlines else []
        client.send_headers(stream, REQUEST + deadline)
        client.send_data(stream, framed(message), end_stream=True)
        if (number + 1) % together == 0:
            pieces.append(client.data_to_send())
    return pieces


def ours(pieces: list[bytes], answer: bytes) -> int:
    """Serve a connection with `kactors.transport.grpc`."""

    def serve(call: Call, _message: bytes) -> None:
        call.answer(answer)

    def fail(bug: Exception) -> None:
        raise bug

    no_tasks: Any = _NoTasks()
    session = Session(GrpcServer({PATH: Unary(serve)}, on_bug=fail), no_tasks, "", "")
    sent = 0
    for piece in pieces:
        session.connection.feed(piece)
        sent += len(session.connection.take_output())
    return sent


class _NoTasks:
    """Starts no task: the only one would look whether deadlines are over."""

    def start_soon(self, *_: object, **__: object) -> None:
        pass


def theirs(pieces: list[bytes], answer: bytes) -> int:
    """Serve a connection with ``h2``."""
    server = H2Connection(H2Configuration(client_side=False, header_encoding="utf-8"))
    server.initiate_connection()
    bodies: dict[int, bytes] = {}
    sent = 0
    for piece in pieces:
        for event in server.receive_data(piece):
            if isinstance(event, RequestReceived):
                bodies[event.stream_id] = b""
            elif isinstance(event, DataReceived):
                bodies[event.stream_id] += event.data
                server.acknowledge_received_data(event.flow_controlled_length, event.stream_id)
            elif isinstance(event, StreamEnded):
                assert bodies.pop(event.stream_id), "a call has a message"
                _answer(server, event.stream_id, framed(answer))
        sent += len(server.data_to_send())
    return sent


def _answer(server: H2Connection, stream: int, body: bytes) -> None:
    server.send_headers(stream, [(":status", "200"), ("content-type", "application/grpc")])
    room = server.max_outbound_frame_size
    for start in range(0, len(body), room):
        server.send_data(stream, body[start : start + room])
    server.send_headers(stream, [("grpc-status", "0")], end_stream=True)


def rows(quick: bool) -> Iterator[Row]:
    """Measure small calls, one or ten in a read, and calls with a large answer."""
    with World(0) as world:  # our side reads the time for calls with a deadline
        world.add_host("server")
        yield from world.call("server", lambda _system: _rows(quick))


async def _rows(quick: bool) -> list[Row]:
    rows = []
    seconds, rounds = (0.002, 3) if quick else (0.2, 9)
    for label, calls, together, deadlines, answer in (
        ("a put, alone", 200, 1, False, bytes(30)),
        ("a put, ten in a read", 200, 10, False, bytes(30)),
        ("a put with a deadline", 200, 1, True, bytes(30)),
        ("a range of 1 MiB", 5, 1, False, bytes(2**20)),
    ):
        pieces = traffic(calls, together, message=bytes(280), deadlines=deadlines)

        def measure(
            server: Server, pieces: list[bytes] = pieces, answer: bytes = answer, calls: int = calls
        ) -> Callable[[], float]:
            assert server(pieces, answer) > calls * len(answer)
            connection = cpu_ns_per_call(lambda: server(pieces, answer), seconds=seconds)
            return lambda: connection() / calls

        row = compare(
            label,
            measure(ours),
            measure(theirs),
            unit="ns/call",
            baseline_name="h2",
            rounds=rounds,
        )
        rows.append(row)
    return rows


main = command("http2", rows, about="Calls of gRPC at a server, against the h2 library.")

if __name__ == "__main__":
    main()
