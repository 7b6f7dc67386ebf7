"""Streams, protocols, plain sockets and UDP on loopback. The network settles after each line."""

import ast
import asyncio
import contextlib
import inspect
import io
import os
import select
import shlex
import socket
import struct
import sys
from pathlib import Path

from kactors.actors import World
from kactors.programs.current import current
from kactors.programs.native import NativeUnavailable, check_available
from tests.differential.harness import draw, failure, on_host, split

HERE = "127.0.0.1"
ASIDE = "127.89.0.1"
"""An address of the loopback interface at which no other program of the machine listens."""
RESET = socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0)
WORDS = {
    "I": [0, 1],
    "L": [0, 2],
    "C": [1, 3],
    "J": [0, 1, 2, 3],
    "DATA": [b"x", b"one\ntwo\n", b"", "b'z'*3000"],
    "N": [1, 4, 5000],
    "HOW": ["socket.SHUT_WR", "socket.SHUT_WR", "socket.SHUT_RDWR", "socket.SHUT_RD"],
    "NAME": ["'sockname'", "'peername'"],
    "HOST": ["ASIDE", "ASIDE", "'127.89.0.2'", "'::1'", "'::1'", "'::ffff:' + ASIDE"],
    "OPTION": ["socket.SO_REUSEADDR", "socket.SO_KEEPALIVE"],
}
OF_SOCKETS = """s[$I].recv($N); s[$I].recv($N, socket.MSG_PEEK); s[$I].recv_into(bytearray($N))
    s[$I].send($DATA); s[$I].sendall($DATA); s[$I].close(); s[$I].setblocking(False)
    s[$I].getsockopt(socket.SOL_SOCKET, socket.SO_ERROR); s[$I].getpeername()[0]; events(s[$I])
    s[$I].getsockname()[0]; list(map(len, select.select([s[$I]], [s[$I]], [], 0)))"""
TEMPLATES = {
    "streams": """w[$I].write($DATA); w[$I].write($DATA); w[$I].writelines([b'a', $DATA or b'b'])
        w[$I].drain(); r[$I].read($N); r[$I].read(); r[$I].readline(); r[$I].readexactly($N)
        r[$I].at_eof(); w[$I].write_eof(); w[$I].close(); w[$I].wait_closed(); w[$I].is_closing()
        w[$I].transport.abort(); w[$I].get_extra_info('socket').setsockopt(*RESET)
        w[$I].get_extra_info($NAME)[0]; server.close(); server.close() or server.wait_closed()
        asyncio.wait_for(r[$I].readline(), 0); w[$I].write($DATA) or w[$I].drain()""",
    "protocols": """t[$I].write($DATA); t[$I].write($DATA); t[$I].write(b'bad'); t[$I].write_eof()
        t[$I].close(); t[$I].abort(); t[$I].pause_reading(); t[$I].resume_reading()
        t[$I].is_closing(); t[$I].is_reading(); t[$I].get_write_buffer_size(); server.close()""",
    "sockets": f"""{OF_SOCKETS}; s[$I].recv($N); s[$I].send($DATA); s[$I].shutdown($HOW)
        s[$I].setsockopt(*RESET); s[$I].makefile('rb').readline(); s[$I].dup().close()
        s[$I].sendmsg([$DATA, $DATA]); os.read(s[$I].fileno(), $N)
        os.write(s[$I].fileno(), b'raw'); s[$I].connect(server.getsockname())""",
    "datagrams": """t[$I].sendto($DATA, at[$I]); t[1].sendto($DATA); t[0].sendto($DATA, at[1])
        t[1].sendto(b'bad'); t[1].sendto(b'z'*70000); t[$I].close(); t[$I].abort()
        t[$I].is_closing(); t[1].get_extra_info($NAME)[0]""",
    "udp": f"""{OF_SOCKETS}; s[$I].sendto($DATA, at[$I]); s[$I].sendto($DATA, at[$I])
        s[$I].recvfrom($N)[1] in at; s[$I].connect(at[$I]); s[0].connect(at[1])
        s[$I].sendto(bytes(65508), at[$I]); s[$I].shutdown($HOW); s[$I].listen()""",
    # The sockets 0 and 2 serve, 1 and 3 are clients; 2 and 3 are of IPv6.
    "ports": """s[$L].bind(($HOST, port)); s[$L].getsockname()[0]; listen(s[$L], ($HOST, port))
        listen(s[0], (ASIDE, port)); listen(s[2], ('::1', port)); s[$C].connect(($HOST, port))
        s[1].connect((ASIDE, port)) or s[1].getsockname()[0]; s[$C].connect_ex(($HOST, port))
        s[3].connect(($HOST, port)) or s[3].getsockname()[0]; accept(s, $L); renew(s, $J)
        s[$J].setsockopt(socket.SOL_SOCKET, $OPTION, 7); events(s[$J]); s[$C].setblocking(False)
        s[$J].getsockopt(socket.SOL_SOCKET, $OPTION); s[$J].getpeername()[0]; s[$J].send(b'x')
        s[$J].getsockopt(socket.SOL_SOCKET, socket.SO_ACCEPTCONN); s[$J].recv(1)""",
}


def programs_of(templates, words):
    """Return the function `generate` for templates by their kinds of programs."""

    def generate(rng):
        kind = rng.choice(list(templates))
        some = split(templates[kind])
        return [kind, *draw(rng, some, words, 6), *draw(rng, some, words, 6)]

    return generate


generate = programs_of(TEMPLATES, WORDS)


def events(sock, mask=select.POLLIN | select.POLLOUT):
    poller = select.poll()
    poller.register(sock, mask)
    return [events for _, events in poller.poll(0)]


def listen(sock, address):
    """Listen at an address; a socket that is not bound would listen at all of the machine's."""
    sock.bind(address)
    sock.listen()


def accept(sockets, index):
    """Accept a connection and keep it; return the addresses of its two ends."""
    accepted, address = sockets[index].accept()
    sockets[len(sockets)] = accepted
    return accepted.getsockname()[0], address[0], len(address)


def renew(sockets, index):
    with sockets[index] as old:
        sockets[index] = socket.socket(old.family, old.type)
        sockets[index].settimeout(old.gettimeout())


class Recorder(asyncio.Protocol):
    """Notes the calls of its transport."""

    def __init__(self, side, transports, heard):
        self.side, self.transports, self.heard = side, transports, heard

    def note(self, call, result=""):
        self.heard.append((f"{self.side} {call}()", result))

    def connection_made(self, transport):
        self.transports[self.side] = transport

    def data_received(self, data, sender=None):
        self.note("received", data)
        if data == b"bad":
            raise ValueError("a parser rejects its input")

    datagram_received = data_received

    def eof_received(self):
        self.note("eof_received")
        return self.side == 0

    def error_received(self, error):
        self.note("error_received", failure(error))

    def connection_lost(self, error):
        self.note("connection_lost", error and failure(error))


def pause():
    """Return the seconds that a packet takes at most; a seed may delay it by some milliseconds."""
    return 0.001 if current.thread is None else 0.02


async def settle(rounds=4):
    for _ in range(rounds):  # turns of the loop count, so a busy machine does no harm
        await asyncio.sleep(pause())


async def connect(kind, heard, *, tls=({}, {}), protocol=Recorder):
    """Return the variables of a program: two ends, 0 for the server and 1 for the client."""
    loop, r, w, t, s = asyncio.get_running_loop(), {}, {}, {}, {}
    server = at = port = None
    ends = [lambda side=side: protocol(side, t, heard) for side in (0, 1)]
    if kind == "streams":

        def keep(reader, writer):
            r[0], w[0] = reader, writer

        server = await asyncio.start_server(keep, HERE, 0, **tls[0])
        r[1], w[1] = await asyncio.open_connection(*server.sockets[0].getsockname(), **tls[1])
    elif kind == "protocols":
        server = await loop.create_server(ends[0], HERE, 0, **tls[0])
        await loop.create_connection(ends[1], *server.sockets[0].getsockname(), **tls[1])
    elif kind == "datagrams":
        await loop.create_datagram_endpoint(ends[0], (HERE, 0))
        await loop.create_datagram_endpoint(ends[1], (HERE, 0), t[0].get_extra_info("sockname"))
        at = [t[side].get_extra_info("sockname") for side in (0, 1)]
    elif kind == "sockets":
        server = socket.create_server((HERE, 0))
        s[1] = socket.create_connection(server.getsockname())
        s[0] = server.accept()[0]
        for end in s.values():
            end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    elif kind == "udp":
        for side in (0, 1):
            s[side] = socket.socket(type=socket.SOCK_DGRAM)
            s[side].bind((HERE, 0))
        at = [end.getsockname() for end in s.values()]
    else:
        s = dict(enumerate(map(socket.socket, 2 * [socket.AF_INET] + 2 * [socket.AF_INET6])))
        server, port = socket.socket(), unused_port()
        server.bind(("127.89.0.9", port))  # keeps other programs from the port
    for end in s.values():
        end.settimeout(2 * pause())
    await settle()
    return {"r": r, "w": w, "t": t, "s": s, "server": server, "at": at, "port": port}


def unused_port():
    """Return a port that no socket of any address has."""
    with socket.socket(socket.AF_INET6) as sock:
        sock.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 0)
        sock.bind(("::", 0))
        return sock.getsockname()[1]


async def evaluate(line, names):
    try:
        value = eval(line, names)
        return repr(await value if inspect.isawaitable(value) else value)
    except asyncio.CancelledError:
        return "!waits"
    except Exception as error:  # noqa: BLE001 - it is compared
        return failure(error)


def runners(connect, names, rounds=4, **settings):
    """Return the `RUNNERS` for a function like `connect`, and the further names of the lines."""

    async def execute(lines):
        heard, results = [], []
        known = globals() | names | await connect(lines[0], heard)
        for line in lines[1:]:
            task = asyncio.create_task(evaluate(line, known))
            await settle(rounds)
            task.cancel()
            results += [(line, await task), *sorted(heard, key=lambda one: one[0][0])]
            results.append(("", "!quiet"))
            heard.clear()
        transports = [*known["t"].values(), *(writer.transport for writer in known["w"].values())]
        for transport in transports:
            with contextlib.suppress(Exception):
                transport.abort()
        for end in filter(None, [known["server"], *known["s"].values()]):
            end.close()
        await settle()
        known.get("end", bool)()
        return results

    def real(lines, _seed):
        return asyncio.run(execute(lines))

    def simulated(lines, seed):
        return on_host(execute, lines, seed, **settings)

    return [real, simulated]


def executable(lines, seed):
    """Run the original under the tracer; only for some seeds, because its imports take long."""
    if seed % 20:
        return None
    try:
        check_available()
    except NativeUnavailable:
        return None
    code = f"""import logging, sys; logging.disable(); sys.path.insert(0, sys.argv[1])
from tests.differential.net import RUNNERS; print(RUNNERS[0]({lines!r}, 0))"""
    root = str(Path(__file__).parents[2])
    command = shlex.join(["env", sys.executable, "-Wignore", "-c", code, root])
    with World(seed) as world, contextlib.redirect_stderr(io.StringIO()):
        program = world.add_host("h").run_program(command, restart_after=None)
        world.run_until(lambda: bool(program.exits), timeout=60)
        assert [one.status for one in program.exits] == [0], program.output[-250:]
        return ast.literal_eval(program.output)


RUNNERS = [*runners(connect, {"os": os}), executable]
