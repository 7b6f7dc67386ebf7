"""Full buffers: back-pressure, and what a close or a reset does to data that wait.

Buffers differ in size, so a line fills or empties them altogether, and no result counts bytes.
"""

import socket

from tests.differential import net

FLOOD = 1_500_000
"""More than the buffers of the sockets and of a stream reader hold."""
TEMPLATES = {
    "streams": """flood(w[$I].transport); flood(w[$I].transport); w[$I].drain()
        empty(r[$I]); empty(r[$I]); w[$I].transport.get_write_buffer_size() > 0; w[$I].write_eof()
        w[$I].close(); w[$I].transport.abort(); w[$I].is_closing(); w[$I].wait_closed()
        r[$I].at_eof()""",
    "protocols": """flood(t[0]); flood(t[0]); t[1].pause_reading(); t[1].pause_reading()
        t[1].resume_reading(); t[0].get_write_buffer_size() > 0; t[0].write_eof(); t[0].close()
        t[$I].abort(); t[$I].is_closing(); t[0].set_write_buffer_limits(0)""",
    "sockets": """fill(s[$I]); fill(s[$I]); take(s[$I]); take(s[$I]); s[$I].close()
        events(s[$I], select.POLLIN); s[$I].shutdown(socket.SHUT_WR); s[$I].setsockopt(*RESET)
        s[$I].getsockopt(socket.SOL_SOCKET, socket.SO_ERROR)""",
}
generate = net.programs_of(TEMPLATES, net.WORDS)


def flood(transport):
    transport.write(bytes(1 if transport.get_write_buffer_size() else FLOOD))


async def empty(reader):
    """Read until the end, or until the line is cancelled."""
    while await reader.read(FLOOD):
        pass


async def fill(sock):
    """Send until the socket takes nothing, even after the network has settled."""
    is_full = False
    while True:
        try:
            while sock.send(bytes(100_000)):
                is_full = False
        except BlockingIOError:
            if is_full:
                return
            is_full = True
            await net.settle(1)


async def take(sock):
    """Receive until nothing more comes; return whether that is the end."""
    is_empty = False
    while True:
        try:
            while sock.recv(FLOOD):
                is_empty = False
        except BlockingIOError:
            if is_empty:
                return False
            is_empty = True
            await net.settle(1)
        else:
            return True


class Recorder(net.Recorder):
    """Notes back-pressure, but no data, which come in pieces of any size."""

    def data_received(self, data):
        pass

    def pause_writing(self):
        self.note("pause_writing")

    def resume_writing(self):
        self.note("resume_writing")


async def connect(kind, heard):
    names = await net.connect(kind, heard, protocol=Recorder)
    carriers = [*names["t"].values(), *names["w"].values()]
    for sock in [*names["s"].values(), *(one.get_extra_info("socket") for one in carriers)]:
        sock.setblocking(False)
        # Otherwise Linux lets the buffers grow with the speed of the machine.
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 150_000)
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 150_000)
    return names


RUNNERS = net.runners(
    connect, {"flood": flood, "empty": empty, "fill": fill, "take": take}, rounds=12
)
