"""The programs of `tests.differential.net` over TLS: with asyncio, and with blocking sockets."""

import ssl
from contextlib import suppress
from functools import cache

import trustme

from tests.differential import net

TEMPLATES = {
    "streams": net.TEMPLATES["streams"],
    "protocols": net.TEMPLATES["protocols"],
    # Only lengths count, because a socket reads ciphertext after `unwrap`.
    "sockets": """s[$I].send($DATA); s[$I].sendall($DATA); len(s[$I].recv($N)); s[$I].version()
        s[$I].recv_into(bytearray($N)); s[$I].pending(); unwrap(s[$I]); s[$I].close()
        socket.socket.shutdown(s[$I], $HOW); s[$I].setsockopt(*RESET); s[$I].setblocking(False)
        len(s[$I].makefile('rb').read($N) or b''); s[$I].getpeername()[0]; events(s[$I])
        setattr(s[$I], 'suppress_ragged_eofs', False); s[$I].sendall(bytes(16000))
        s[$I].getsockopt(socket.SOL_SOCKET, socket.SO_ERROR); len(s[$I].recv($N))""",
}
generate = net.programs_of(TEMPLATES, net.WORDS)


@cache
def contexts():
    authority = trustme.CA()
    server, client = (
        ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER),
        ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT),
    )
    authority.issue_cert(net.HERE).configure_cert(server)
    authority.configure_trust(client)
    return server, client


def unwrap(sock):
    """End TLS; after a failed write, OpenSSL reports whichever error number was left over."""
    try:
        sock.unwrap()
    except TimeoutError, ssl.SSLWantReadError:
        raise
    except OSError:
        return "fails"
    return "ends"


async def connect(kind, heard):
    server, client = contexts()
    names = await net.connect(kind, heard, tls=({"ssl": server}, {"ssl": client}))
    if ends := names["s"]:
        later = {"do_handshake_on_connect": False}
        ends[0] = server.wrap_socket(ends[0], server_side=True, **later)
        ends[1] = client.wrap_socket(ends[1], server_hostname=net.HERE, **later)
        for side in (1, 0, 1, 0):
            ends[side].setblocking(False)
            with suppress(ssl.SSLWantReadError):
                ends[side].do_handshake()
            await net.settle(2)
            ends[side].settimeout(2 * net.pause())
    await net.settle(2)
    return names


RUNNERS = net.runners(connect, {"unwrap": unwrap}, rounds=5)
