"""A service that appends numbers to a file, with a switch for each of several bugs."""

import os
import signal
import socket
import sys
import time  # noqa: TID251 - a simulated program's
from functools import partial
from pathlib import Path

FILE = Path("/var/lib/ledger")


def serve(bug):
    def leave(*_):
        FILE.write_text("")
        sys.exit()

    if bug == "wipes at exit":
        signal.signal(signal.SIGTERM, leave)
    if bug == "cannot restart" and FILE.exists():
        raise RuntimeError("the ledger is locked")
    if bug == "rewrites at start" and FILE.exists():
        FILE.write_text(FILE.read_text())
    with socket.create_server(("0.0.0.0", 7000)) as listener, FILE.open("a+") as file:
        os.fsync(file.fileno())
        while True:
            with listener.accept()[0] as client:
                try:
                    answer(bug, client, file)
                except OSError:
                    continue


def answer(bug, client, file):
    client.settimeout(1)
    request = client.recv(100).decode()
    file.seek(0)
    numbers = file.read().split()
    if request == "list":
        client.sendall(" ".join(("all", *numbers)).encode())
    elif request:
        if bug == "early answer":
            client.sendall(b"ok")
        if request not in numbers or bug == "no key":
            file.write(f"{request} ")
            file.flush()
        if bug != "no sync":
            os.fsync(file.fileno())
        if bug != "early answer":
            client.sendall(b"ok")


def setup(bug, world):
    world.add_host("ledger").run_program(partial(serve, bug), name="ledger", restart_after=1)


def ask_once(request):
    with socket.create_connection(("ledger", 7000), timeout=3) as connection:
        connection.sendall(request.encode())
        if not (reply := connection.recv(100)):
            raise ConnectionError("no answer")
        return reply.decode()


def ask(request):
    for _ in range(60):
        try:
            return ask_once(request)
        except OSError:
            time.sleep(1)
    raise AssertionError("the ledger does not recover")


def workload():
    return [number for number in "12" if ask(number)]


def check(acknowledged):
    assert ask("list").split()[1:] == acknowledged
