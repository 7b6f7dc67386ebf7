"""The listener: what it does when the system runs short."""

import os
import resource
import socket
from pathlib import Path

import pytest

from tests.transport.envelopes import envelope
from tests.transport.stations import on_both_loops, place

pytestmark = pytest.mark.live


def next_descriptor() -> int:
    """Return the number that the next open file will get."""
    number = os.dup(0)
    os.close(number)
    return number


@on_both_loops
async def test_without_descriptors_it_waits_for_better_times(tmp_path: Path) -> None:
    """A process that has no descriptor left counts it, and accepts again once it has."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    async with place("tcp", tmp_path) as here:
        server = await here.open("server")
        host, port = server.endpoint.split(":")
        with socket.socket() as early:
            try:
                resource.setrlimit(resource.RLIMIT_NOFILE, (next_descriptor(), hard))
                early.connect((host, int(port)))
                await server.wait_counted("failed: accept: EMFILE")
            finally:
                resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))
            honest = await here.open("honest", listen=None, peers={"server": server.endpoint})
            honest.transport.send(envelope("honest", "server"))

            await server.wait_received(1)
