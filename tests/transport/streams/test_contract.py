"""The promises of a byte stream, in both worlds."""

import errno
import weakref
from collections.abc import Callable
from typing import Any

import pytest

from kactors.runtime import Event, cancel_scope, current_host, move_on_after, open_nursery, sleep
from kactors.runtime.contexts import OWNER, Owner
from kactors.runtime.live.backend import current_backend
from kactors.transport.streams import (
    AddressInUse,
    ByteStream,
    ConnectionRefused,
    ConnectionReset,
    HostNotFound,
    PortNotAllowed,
    StreamBusy,
    StreamClosed,
)
from tests.transport.streams.conftest import Two

Run = Callable[[Any], Any]


async def read_all(stream: ByteStream) -> bytes:
    """Return everything up to the end."""
    parts = []
    while part := await stream.receive_some():
        parts.append(part)
    return b"".join(parts)


def test_what_one_side_sends_the_other_receives(run: Run) -> None:
    async def main(two: Two) -> None:
        ours, theirs = await two.pair()
        await ours.send_all(b"hello, ")
        await ours.send_all(b"world")
        await ours.send_eof()
        assert await read_all(theirs) == b"hello, world"
        await theirs.send_all(b"and back")
        assert await ours.receive_some() == b"and back"
        await theirs.aclose()
        assert await ours.receive_some() == b""
        assert await ours.receive_some() == b""
        await ours.aclose()

    run(main)


def test_no_more_is_received_than_asked_for(run: Run) -> None:
    """The rest stays for the next call."""

    async def main(two: Two) -> None:
        ours, theirs = await two.pair()
        await ours.send_all(b"abcdef")
        with pytest.raises(ValueError, match="from 1 on"):
            await theirs.receive_some(-1)
        assert await theirs.receive_some(1) == b"a"
        assert await theirs.receive_some(2) == b"bc"
        await ours.aclose()
        assert await read_all(theirs) == b"def"
        await theirs.aclose()

    run(main)


def test_a_sender_waits_for_a_receiver_that_does_not_keep_up(run: Run) -> None:
    """Some megabytes fit between the two; the rest waits until there is room."""
    data = bytes(range(256)) * 65_536  # 16 MiB

    async def main(two: Two) -> None:
        ours, theirs = await two.pair()
        done = []

        async def send() -> None:
            await ours.send_all(data)
            done.append(True)
            await ours.aclose()

        async with open_nursery() as nursery:
            nursery.start_soon(send)
            await sleep(0.1)
            assert not done
            assert await read_all(theirs) == data
        assert done
        await theirs.aclose()

    run(main)


def test_a_port_at_which_nothing_listens_refuses(run: Run) -> None:
    """The error says where."""

    async def main(two: Two) -> None:
        listener = await two.server.listen(0)
        await listener.aclose()
        with pytest.raises(ConnectionRefused, match=f":{listener.port}: nothing listens there"):
            await two.client.connect(two.address, listener.port)

    run(main)


def test_a_name_that_means_nothing_is_an_error(run: Run) -> None:
    """No waiting for it."""

    async def main(two: Two) -> None:
        with pytest.raises(HostNotFound, match=r"nowhere\.invalid"):
            await two.client.connect("nowhere.invalid", 80)

    run(main)


def test_a_port_is_taken_once(run: Run) -> None:
    async def main(two: Two) -> None:
        first = await two.server.listen(0)
        with pytest.raises(AddressInUse, match=f":{first.port} already"):
            await two.server.listen(first.port)
        await first.aclose()
        second = await two.server.listen(first.port)
        assert second.port == first.port
        await second.aclose()

    run(main)


def test_a_host_does_not_listen_at_the_address_of_another(run: Run) -> None:
    """The error says what to give instead."""

    async def main(two: Two) -> None:
        with pytest.raises(HostNotFound, match="give"):
            await two.server.listen(0, host="192.0.2.1")

    run(main)


def test_closing_with_unread_bytes_resets_the_connection(run: Run) -> None:
    """Bytes that the other side had received before can still be read there."""

    async def main(two: Two) -> None:
        ours, theirs = await two.pair()
        await ours.send_all(b"never read")
        await theirs.send_all(b"read in the end")
        await sleep(0.05)
        await theirs.aclose()
        await sleep(0.05)
        assert await ours.receive_some() == b"read in the end"
        with pytest.raises(ConnectionReset):
            await ours.receive_some()
        with pytest.raises(ConnectionReset):
            await ours.send_all(b"more")
        with pytest.raises(ConnectionReset):
            await ours.send_eof()
        await ours.aclose()

    run(main)


def test_sending_to_a_side_that_has_closed_ends_in_a_reset(run: Run) -> None:
    """The first bytes find out, the next are refused."""

    async def main(two: Two) -> None:
        ours, theirs = await two.pair()
        await theirs.aclose()
        assert await ours.receive_some() == b""
        await ours.send_all(b"too late")
        await sleep(0.05)
        with pytest.raises(ConnectionReset):
            await ours.send_all(b"too late")
        await ours.aclose()

    run(main)


def test_a_stream_that_this_side_has_closed_is_of_no_use(run: Run) -> None:
    """Closing twice is fine."""

    async def main(two: Two) -> None:
        ours, theirs = await two.pair()
        await ours.aclose()
        await ours.aclose()
        with pytest.raises(StreamClosed):
            await ours.send_all(b"x")
        with pytest.raises(StreamClosed):
            await ours.receive_some()
        await theirs.send_eof()
        with pytest.raises(StreamClosed):
            await theirs.send_all(b"x")
        await theirs.aclose()

    run(main)


def test_closing_wakes_the_task_that_receives(run: Run) -> None:
    async def main(two: Two) -> None:
        ours, theirs = await two.pair()

        async def receive() -> None:
            with pytest.raises(StreamClosed):
                await ours.receive_some()

        async with open_nursery() as nursery:
            nursery.start_soon(receive)
            await sleep(0.01)
            await ours.aclose()
        await theirs.aclose()

    run(main)


def test_closing_a_listener_wakes_the_task_that_accepts(run: Run) -> None:
    async def main(two: Two) -> None:
        listener = await two.server.listen(0)

        async def accept() -> None:
            with pytest.raises(StreamClosed):
                await listener.accept()

        async with open_nursery() as nursery:
            nursery.start_soon(accept)
            await sleep(0.01)
            await listener.aclose()

    run(main)


def test_two_tasks_do_not_receive_on_one_stream(run: Run) -> None:
    """The second gets an error, the first goes on."""

    async def main(two: Two) -> None:
        ours, theirs = await two.pair()
        got = []

        async def receive() -> None:
            got.append(await ours.receive_some())

        async with open_nursery() as nursery:
            nursery.start_soon(receive)
            await sleep(0.01)
            with pytest.raises(StreamBusy):
                await ours.receive_some()
            await theirs.send_all(b"x")
        assert got == [b"x"]
        await ours.aclose()
        await theirs.aclose()

    run(main)


def test_a_cancelled_receive_loses_no_bytes(run: Run) -> None:
    async def main(two: Two) -> None:
        ours, theirs = await two.pair()
        with move_on_after(0.01) as scope:
            await ours.receive_some()
        assert scope.cancelled_caught
        await theirs.send_all(b"kept")
        await sleep(0.05)
        with cancel_scope() as scope:
            scope.cancel()
            await ours.receive_some()
        assert await ours.receive_some() == b"kept"
        await ours.aclose()
        await theirs.aclose()

    run(main)


@pytest.mark.parametrize("world_kind", ["trio", "asyncio"], indirect=True)
def test_the_end_of_a_live_world_closes_its_sockets(run):
    async def main(two):
        return [*await two.pair(), await two.server.listen(0)]

    assert [opened._socket.fileno() for opened in run(main)] == [-1, -1, -1]


@pytest.mark.parametrize("world_kind", ["trio", "asyncio"], indirect=True)
def test_a_crash_closes_the_connection_that_a_paused_host_has_not_taken_yet(run, monkeypatch):
    async def main(two):
        host, sockets = current_host().world.hosts["server"], []
        backend, connected = type(host.world.backend), Event()
        connect_tcp = backend.connect_tcp

        async def connect_and_pause(*args):
            sockets.append(await connect_tcp(*args))
            host.pause()
            connected.set()
            return sockets[0]

        monkeypatch.setattr(backend, "connect_tcp", connect_and_pause)
        host.spawn(two.server.connect, two.address, (await two.client.listen(0)).port)
        await connected.wait()
        host.crash()
        return sockets[0]

    with run(main) as opened:
        assert opened.fileno() == -1


def test_sends_that_need_not_wait_do_not_collide(run):
    async def main(two):
        ours, theirs = await two.pair()
        async with open_nursery() as nursery:
            for _ in range(200):
                nursery.start_soon(ours.send_all, b"x")
        await ours.aclose()
        assert await read_all(theirs) == b"x" * 200

    run(main)


@pytest.mark.parametrize("world_kind", ["trio", "asyncio"], indirect=True)
def test_a_missing_socket_file_is_not_called_a_reset(run, tmp_path):
    async def main(two):
        with pytest.raises(ConnectionRefused, match="nothing listens"):
            await two.client.connect_unix(str(tmp_path / "s"))

    run(main)


@pytest.mark.parametrize(("host", "spell"), [("0.0.0.0", int), ("127.0.0.1", str)])
def test_a_host_reaches_itself_by_the_wildcard_and_by_a_port_as_text(run, host, spell):
    async def main(two):
        listener = await two.client.listen(spell(0))
        await (await two.client.connect(host, spell(listener.port))).aclose()
        assert await read_all(await listener.accept()) == b""

    run(main)


@pytest.mark.parametrize("world_kind", ["sim"], indirect=True)
def test_a_port_that_no_real_network_has_gives_a_warning(run):
    async def main(two):
        with pytest.warns(UserWarning, match="no port 70000"):
            await two.client.listen(70_000)

    run(main)


@pytest.mark.parametrize("world_kind", ["trio", "asyncio"], indirect=True)
def test_an_actor_does_not_keep_its_closed_listeners(run):
    async def main(two):
        OWNER.set(Owner(main))
        listener = weakref.ref(await two.client.listen(0))
        await listener().aclose()
        assert listener() is None

    run(main)


@pytest.mark.parametrize("world_kind", ["trio", "asyncio"], indirect=True)
def test_a_forbidden_connection_is_not_blamed_on_listening(run, tmp_path, monkeypatch):
    async def forbid(*_):
        raise OSError(errno.EACCES, "Permission denied")

    async def main(two):
        monkeypatch.setattr(type(current_backend()), "connect_unix", forbid)
        with pytest.raises(PortNotAllowed, match="may not use this address"):
            await two.client.connect_unix(str(tmp_path / "s"))

    run(main)
