"""The clients on one real node: ``caller.py CALLS``, where CALLS is a JSON list of `Calls`.

It prints the Service, the start and the outcome of each call. It starts whenever its node boots,
and so imports nothing of kactors.
"""

import asyncio
import itertools
import json
import random
import re
import socket
import sys
import time
from typing import Any

# An unanswered packet leaves an entry in conntrack, which would send a later call from the same
# port to the same pod, even minutes after that pod is gone. So no port is used twice. The range
# begins above the ports of the kubelet and kube-proxy, which could not be bound.
_PORTS = itertools.cycle(range(11000, 32000))


async def _connect(address: str, port: int, kind: int = socket.SOCK_STREAM) -> socket.socket:
    connection = socket.socket(type=kind)
    connection.setblocking(False)
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    connection.bind(("", next(_PORTS)))
    await asyncio.get_running_loop().sock_connect(connection, (address, port))
    return connection


async def _receive(connection: socket.socket) -> bytes:
    return await asyncio.get_running_loop().sock_recv(connection, 4096)


async def _resolve(name: str, server: str) -> str:
    """Return the address of a Service; empty if DNS does not give one."""
    if name[0].isdigit():
        return name
    labels = f"{name}.default.svc.cluster.local.".encode().split(b".")
    question = b"".join(bytes([len(label)]) + label for label in labels) + b"\0\1\0\1"
    try:
        with await _connect(server, 53, socket.SOCK_DGRAM) as connection:
            connection.send(b"\0\1\1\0\0\1\0\0\0\0\0\0" + question)
            answer = await _receive(connection)
    except OSError:
        return ""
    return socket.inet_ntoa(answer[-4:]) if answer[7] else ""


def _is_open(connection: socket.socket) -> bool:
    try:
        connection.recv(1)
    except OSError as problem:
        return isinstance(problem, BlockingIOError)
    return False


async def _attempt(calls: dict[str, Any], idle: list[socket.socket]) -> str:
    """Make a call, over an idle connection if there is one; return its outcome."""
    idle[:] = filter(_is_open, idle)
    if idle:
        connection = idle.pop()
    elif address := await _resolve(calls["service"], calls["dns"]):
        connection = await _connect(address, calls["port"])
    else:
        return "lookup failed"
    connection.send(b"\n" if calls["keep_alive"] else b"GET / HTTP/1.0\r\n\r\n")
    answer = b""
    while not (app := re.search(rb"app=(.*)\n", answer)):
        if not (part := await _receive(connection)):
            return "refused"
        answer += part
    # After a reboot, a stale endpoint can have the address of another application's pod.
    if app[1].decode() != calls["app"]:
        return "misrouted"
    if calls["keep_alive"]:
        idle.append(connection)
    return "served"


async def _call(calls: dict[str, Any], idle: list[socket.socket]) -> None:
    began = time.monotonic()
    try:
        async with asyncio.timeout(calls["timeout_s"]):
            outcome = await _attempt(calls, idle)
    except ConnectionError:
        outcome = "refused"
    except OSError:  # also if ARP has given up
        outcome = "timed out"
    print(json.dumps([calls["service"], began, outcome]), flush=True)


async def _keep_calling(calls: dict[str, Any]) -> None:
    idle: list[socket.socket] = []
    async with asyncio.TaskGroup() as group:
        while True:
            group.create_task(_call(calls, idle))
            await asyncio.sleep(calls["period_s"] * (0.5 + random.random()))


async def _main() -> None:
    await asyncio.gather(*map(_keep_calling, json.loads(sys.argv[1])))


if __name__ == "__main__":
    asyncio.run(_main())
