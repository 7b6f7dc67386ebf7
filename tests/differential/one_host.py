"""One host with stalls: strict clocks, loopback without delay, socket pairs and Unix sockets."""

import asyncio
import datetime as dt
import os
import select
import socket
import tempfile
import threading  # noqa: TID251 - the programs wait as threads do
import time  # noqa: TID251 - only comparisons that always hold are results

from tests.differential import net

CLOCKS = {
    "time": time.time,
    "monotonic": time.monotonic,
    "loop": lambda: asyncio.get_running_loop().time(),
    "datetime": lambda: dt.datetime.now(dt.UTC).timestamp(),  # noqa: TID251 - as above
}
WORDS = net.WORDS | {
    "CLOCK": list(map(repr, CLOCKS)),
    "SECONDS": [0.0001, 0.0003, 0.001],
    "WAIT": ["time.sleep", "threading.Event().wait", "idle", "asyncio.sleep", "time_out"],
    "PATH": ["at[0]", "at[0]", "at[1]", "at[1]", "at[2]", "at[3]", "'x' * 200"],
    "SOME": [b"x", "b'z'*3000"],
}
OF_CONNECTIONS = """s[$I].recv($N); s[$I].recv($N, socket.MSG_PEEK); s[$I].send($DATA)
    s[$I].sendall($SOME); s[$I].close(); s[$I].setblocking(False); s[$I].shutdown($HOW)
    events(s[$I]); s[$I].getsockopt(socket.SOL_SOCKET, socket.SO_ERROR); s[$I].dup().close()
    s[$I].getpeername() in at; s[$I].getsockname() in at; s[$I].sendmsg([$DATA, $DATA])
    os.write(s[$I].fileno(), b'raw'); receive(s[$I], $N); s[$I].recv_into(bytearray($N))"""
# A second call in the same line shows what the first one has done before it has returned.
AT_ONCE = """s[$I].send($SOME), events(s[0]), events(s[1]); s[$I].recv($N); s[$I].recv($N)
    s[$I].send($SOME), s[$I].send($SOME); s[0].close(), events(s[1]); s[1].close(), events(s[0])"""
STREAMS = net.TEMPLATES["streams"].replace("w[$I].get_extra_info('socket').setsockopt(*RESET)", "")
STREAMS = STREAMS.replace("w[$I].get_extra_info($NAME)[0]", "w[$I].get_extra_info($NAME) in at")
TEMPLATES = {
    "clocks": """lasts($CLOCK, $WAIT, $SECONDS); lasts($CLOCK, $WAIT, $SECONDS)
        time.monotonic_ns() < time.monotonic_ns(); time.perf_counter() < time.perf_counter()
        order_of_sleeps($SECONDS); order_of_timers($SECONDS)""",
    "sockets": f"""{AT_ONCE}; s[$I].shutdown($HOW), events(s[0]), events(s[1])
        s[$I].setsockopt(*RESET); dial(server); server.close()""",
    "udp": f"{AT_ONCE}; s[$I].connect(at[$I]); s[$I].sendto($DATA, at[$I]), events(s[$I])",
    "ports": net.TEMPLATES["ports"],
    "streams": net.TEMPLATES["streams"],
    "protocols": net.TEMPLATES["protocols"],
    **{f"{way} streams": STREAMS for way in ("pair", "unix")},
    **{f"{way} protocols": net.TEMPLATES["protocols"] for way in ("pair", "unix")},
    **{f"{way} sockets": OF_CONNECTIONS for way in ("pair", "unix")},
    "pair datagrams": OF_CONNECTIONS,
    "stream names": """s[$L].bind($PATH); s[$L].listen(); listen(s[$L], $PATH); listen(s[0], at[0])
        s[$C].connect($PATH); s[$J].connect(at[0]); s[$C].bind($PATH); take(s, $L); renew(s, $J)
        events(s[$J]); s[$J].getsockname() in at; s[$J].getpeername() in at; s[$J].send(b'x')
        s[$J].recv(1); os.unlink(at[0]); os.path.exists(at[0]); s[$L].listen(0)
        s[$J].getsockopt(socket.SOL_SOCKET, socket.SO_ACCEPTCONN); s[$J].shutdown($HOW)""",
    "datagram names": """s[$J].bind($PATH); s[0].bind(at[0]); s[1].bind(at[1]); renew(s, $J)
        s[$J].connect($PATH); s[$J].sendto($DATA, $PATH); s[$J].sendto($DATA, at[$I])
        s[$J].send($DATA); s[$I].recvfrom($N)[1] in at; s[$I].recv($N); events(s[$J])
        s[$J].getpeername() in at; os.unlink(at[0]); s[$J].listen(); s[$J].shutdown($HOW)""",
}
generate = net.programs_of(TEMPLATES, WORDS)


def idle(seconds):
    select.select([], [], [], seconds)


async def time_out(seconds):
    try:
        await asyncio.wait_for(asyncio.Event().wait(), seconds)
    except TimeoutError:
        return


async def lasts(clock, wait, seconds):
    """Return whether a wait measures at least its timeout."""
    began = CLOCKS[clock]()
    if asyncio.iscoroutine(waiting := wait(seconds)):
        await waiting
    return CLOCKS[clock]() - began >= seconds


async def order_of_sleeps(seconds):
    sleeps = [asyncio.create_task(asyncio.sleep(seconds, number)) for number in range(7)]
    return [await sleep for sleep in asyncio.as_completed(sleeps)]


async def order_of_timers(seconds):
    order = []
    for number in range(7):
        asyncio.get_running_loop().call_later(seconds, order.append, number)
    await asyncio.sleep(seconds)
    return order


def dial(server):
    """Return what has happened when a `connect` that does not wait has returned."""
    with socket.socket() as client:
        client.setblocking(False)
        return client.connect_ex(server.getsockname()), net.events(client), net.events(server)


async def receive(sock, size):
    sock.setblocking(False)
    return await asyncio.get_running_loop().sock_recv(sock, size)


def take(sockets, index):
    sockets[len(sockets)], address = sockets[index].accept()
    return bool(address)


class Folder(tempfile.TemporaryDirectory):
    """The folder of the sockets' files, which also stands for their server if there is one."""

    server = None

    def close(self):
        if self.server is not None:
            self.server.close()

    async def wait_closed(self):
        if self.server is not None:
            await self.server.wait_closed()


async def connect(kind, heard):
    """Return the variables of a program, as `net.connect` does."""
    way, _, kind = kind.rpartition(" ")
    if not way:
        return await net.connect("sockets" if kind == "clocks" else kind, heard)
    loop, r, w, t, s = asyncio.get_running_loop(), {}, {}, {}, {}
    folder = Folder(prefix="unix")
    at = [f"{folder.name}/a", f"\0{folder.name}".encode(), f"{folder.name}/no/b", folder.name]
    ends = [lambda side=side: net.Recorder(side, t, heard) for side in (0, 1)]
    sort = socket.SOCK_DGRAM if "datagram" in way + kind else socket.SOCK_STREAM
    if kind == "names":
        s = {number: socket.socket(socket.AF_UNIX, sort) for number in range(4)}
    elif way == "pair":
        for side, end in enumerate(socket.socketpair(type=sort)):
            if kind == "streams":
                r[side], w[side] = await asyncio.open_connection(sock=end)
            elif kind == "protocols":
                await loop.create_connection(ends[side], sock=end)
            else:
                s[side] = end
    elif kind == "streams":

        def keep(reader, writer):
            r[0], w[0] = reader, writer

        folder.server = await asyncio.start_unix_server(keep, at[0])
        r[1], w[1] = await asyncio.open_unix_connection(at[0])
    elif kind == "protocols":
        folder.server = await loop.create_unix_server(ends[0], at[1])
        await loop.create_unix_connection(ends[1], at[1])
    else:
        folder.server, s[1] = socket.socket(socket.AF_UNIX), socket.socket(socket.AF_UNIX)
        net.listen(folder.server, at[0])
        s[1].connect(at[0])
        s[0] = folder.server.accept()[0]
    for end in s.values():
        end.settimeout(2 * net.pause())
    await net.settle()
    return {"r": r, "w": w, "t": t, "s": s, "server": folder, "at": at, "end": folder.cleanup}


FUNCTIONS = idle, time_out, lasts, order_of_sleeps, order_of_timers, dial, receive, take
NAMES = {one.__name__: one for one in (*FUNCTIONS, os, threading, time)}
RUNNERS = net.runners(connect, NAMES, rounds=8, timing="stalls")
