"""The same operations of the network and the disk, made by each sort of code on the host ``a``."""

import asyncio
import os
import socket
import threading  # noqa: TID251 - for simulated programs
import time  # noqa: TID251 - for simulated programs
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path

from greenlet import greenlet

from kactors.actors import Actor, Address, World, handles
from kactors.faults.points import Points
from kactors.runtime import sleep
from kactors.wire import message

PORT = 7000


def change_files():
    """Append to a new file, sync and rename it, and delete another one."""
    number = os.open("/srv/draft", os.O_WRONLY | os.O_CREAT | os.O_APPEND)
    os.write(number, b"x")
    os.fsync(number)
    os.write(number, b"y")
    os.close(number)
    Path("/srv/draft").rename("/srv/final")
    Path("/srv/old").unlink()


def blocking(kind=socket.SOCK_STREAM):
    def talk():
        with socket.socket(type=kind) as connection:
            connection.connect(("b", PORT))
            connection.send(b"1")
            connection.recv(1)
            connection.send(b"2")
            change_files()
            connection.send(b"3")

    time.sleep(1)
    thread = threading.Thread(target=talk)
    thread.start()
    thread.join()


async def with_asyncio():
    await asyncio.sleep(1)
    reader, writer = await asyncio.open_connection("b", PORT)
    writer.write(b"1")
    await reader.read(1)
    writer.write(b"2")
    change_files()
    writer.write(b"3")
    writer.close()


async def with_greenlet():
    """Make most operations in a greenlet of the program, as SQLAlchemy's asyncio layer does."""

    def go_on():
        writer.write(b"2")
        change_files()
        writer.write(b"3")

    await asyncio.sleep(1)
    reader, writer = await asyncio.open_connection("b", PORT)
    greenlet(writer.write).switch(b"1")
    await reader.read(1)
    greenlet(go_on).switch()
    writer.close()


SCRIPT = f"""bash -c 'cd /srv; sleep 1; exec 3<>/dev/tcp/b/{PORT}; printf 1 >&3; read -n 1 <&3
printf 2 >&3; printf x >> draft; sync draft; printf y >> draft; mv draft final; rm old
printf 3 >&3'"""


def listen(heard, kind):
    """Note what arrives, and answer the first byte."""
    with socket.socket(type=kind) as server, suppress(ConnectionError):
        server.bind(("", PORT))
        if kind == socket.SOCK_DGRAM:
            while True:
                data, sender = server.recvfrom(1)
                heard.append(data.decode())
                if data == b"1":
                    server.sendto(b"!", sender)
        server.listen()
        with server.accept()[0] as connection:
            while data := connection.recv(1):
                heard.append(data.decode())
                if data == b"1":
                    connection.send(b"!")


@message("tests.faults.word")
class Word:
    """A message between `Talker` and `Listener`."""

    text: str


class Talker(Actor):
    """Makes the operations as an actor."""

    async def on_start(self):
        await self.host.disk.make_directory("srv")
        await self.host.disk.open("srv/old", create=True)
        await sleep(1)
        self.send(Address("b", "listener"), Word("1"))

    @handles
    async def go_on(self, _: Word) -> None:
        disk = self.host.disk
        self.send(Address("b", "listener"), Word("2"))
        file = await disk.open("srv/draft", create=True)
        await file.append(b"x")
        await file.sync()
        await file.append(b"y")
        await disk.rename("srv/draft", "srv/final")
        await disk.delete("srv/old")
        self.send(Address("b", "listener"), Word("3"))


class Listener(Actor):
    """Does what `listen` does."""

    def __init__(self, heard):
        self._heard = heard

    @handles
    def hear(self, word: Word) -> None:
        self._heard.append(word.text)
        if word.text == "1":
            self.send(Address("a", "talker"), Word("!"))


PROGRAMS = {
    "asyncio": with_asyncio,
    "greenlet": with_greenlet,
    "threads": blocking,
    "udp": partial(blocking, socket.SOCK_DGRAM),
    "executable": SCRIPT,
}


@contextmanager
def world_of(sort, seed=1, **options):
    """Yield a world just before the first operation, and the list of what ``b`` hears."""
    heard = []
    with World(seed, **options) as world:
        a, b = world.add_host("a"), world.add_host("b")
        if sort == "actor":
            a.deploy(Talker, "talker")
            b.deploy(partial(Listener, heard), "listener")
        else:
            kind = socket.SOCK_DGRAM if sort == "udp" else socket.SOCK_STREAM
            b.run_program(partial(listen, heard, kind), name="listener")
            a.run_program("touch /srv/old" if sort == "executable" else _make_old, name="first")
            a.run_program(PROGRAMS[sort], name="talker")
        world.run_for(0.5)
        yield world, heard


def _make_old():
    Path("/srv").mkdir(exist_ok=True)
    Path("/srv/old").touch()


def points_of(world):
    """Return the list to which the operations of ``a`` are added, with the paths of files."""
    points = []

    def note(operation):
        if operation.host == "a":
            path = operation.subject if operation.channel == "disk" else ""
            points.append(f"{operation.kind} {path.lstrip('/')}".strip())

    Points.of(world).listeners.append(note)
    return points


def files_of(world, sort):
    """Return the contents of the files of ``a``, by their names."""
    machine = world.hosts["a"].machine
    if sort == "executable":
        from kactors.programs.native import disk_of

        return {path.name: path.read_text() for path in (disk_of(machine) / "srv").iterdir()}
    disk = machine.disk
    return {Path(path).name: disk.content(path).decode() for path in disk.paths()}
