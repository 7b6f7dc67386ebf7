"""Whatever the faults, what arrives is the beginning of what was sent, in order."""

from array import array
from collections.abc import Callable
from functools import cache
from typing import Any

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from kactors.actors import System, World
from kactors.runtime import Lock, open_nursery, sleep
from kactors.transport.latency import Uniform
from kactors.transport.link import LinkRule, same_everywhere
from kactors.transport.streams import ByteStream, StreamBroken, listen, network_of

pytestmark = pytest.mark.slow

RULES = st.builds(
    LinkRule,
    cut=st.booleans(),
    clog=st.booleans(),
    loss=st.sampled_from([0.0, 0.3, 1.0]),
    duplicate=st.sampled_from([0.0, 0.5]),
    reorder=st.sampled_from([0.0, 0.5]),
    throughput=st.sampled_from([None, 1e6]),
)
STEPS = st.lists(
    st.one_of(
        st.tuples(st.just("send"), st.integers(0, 400_000)),
        st.tuples(st.just("wait"), st.sampled_from([0.0, 0.001, 0.3, 5.0])),
        st.tuples(st.sampled_from([("a", "b"), ("b", "a")]), RULES),
        st.tuples(st.sampled_from(["heal", "pause", "resume"]), st.sampled_from("ab")),
        st.tuples(st.sampled_from(["reboot", "bounce"]), st.just("b")),
    ),
    max_size=12,
)


@cache
def _words() -> bytes:
    return array("I", range(12 * 100_000)).tobytes()


def pattern(begin: int, size: int) -> bytes:
    """Return bytes that tell where they stood in what was sent."""
    return _words()[begin : begin + size]


class Course:
    """Does the steps, while ``a`` sends to ``b``."""

    def __init__(self, world: World) -> None:
        self.world = world
        self.received: list[bytes] = []
        self.sent = 0
        self.lock = Lock()
        self.broken = self.ended = False
        for name in "ab":
            world.add_host(name)
        world.add_host("conductor")
        world.hosts["b"].machine.boot = self.serve
        world.hosts["b"].machine.restart()
        world.run_for(0.1)

    async def serve(self) -> None:
        """Receive from the first connection of each life; what comes then is another matter."""
        stream = await (await listen(7)).accept()
        try:
            while part := await stream.receive_some(100_000):
                self.received.append(part)
            self.ended = True
        except StreamBroken:
            self.broken = True

    def do(self, step: Any, argument: Any) -> None:
        """Do one step that takes no time."""
        rules, machines = self.world.network.rules, self.world.hosts
        actions: dict[str, Callable[[], None]] = {
            "heal": rules.clear_all,
            "pause": lambda: machines[argument].machine.pause(),  # noqa: PLW0108 - or no host
            "resume": lambda: machines[argument].machine.resume(),  # noqa: PLW0108 - or no host
            "reboot": lambda: self.world.crash("b", power=False),
            "bounce": lambda: self.world.crash("b"),
        }
        if isinstance(step, tuple):
            rules.set("mess", *step, argument)
        else:
            actions[step]()
        if step in {"reboot", "bounce"}:
            machines["b"].machine.restart()

    async def run(self, steps: list[Any]) -> None:
        """Do all steps, then heal everything and close."""
        stream = await network_of(self.world.hosts["a"].machine).connect("b", 7)
        async with open_nursery() as nursery:
            for step, argument in steps:
                if step == "wait":
                    await sleep(argument)
                elif step == "send":
                    nursery.start_soon(self.send, stream, argument)
                else:
                    self.do(step, argument)
            self.do("heal", None)
            for host in "ab":
                self.do("resume", host)
        await stream.aclose()
        await sleep(300.0)

    async def send(self, stream: ByteStream, size: int) -> None:
        """Send the next piece, when those before it have left."""
        async with self.lock:
            begin, self.sent = self.sent, self.sent + size
            try:
                await stream.send_all(pattern(begin, size))
            except StreamBroken:
                self.broken = True


@settings(max_examples=120)
@given(steps=STEPS, seed=st.integers(0, 1000))
@example(
    steps=[(("b", "a"), LinkRule(clog=True)), ("send", 400_000), ("wait", 0.3), ("reboot", "b")],
    seed=0,
)
def test_what_arrives_is_a_prefix_of_what_was_sent(steps: list[Any], seed: int) -> None:
    with World(seed, latency_of=same_everywhere(Uniform(0.0, 0.01))) as world:
        course = Course(world)

        async def main(_: System) -> None:
            await course.run(steps)

        world.call("conductor", main)
        received = b"".join(course.received)
        assert received == pattern(0, len(received))
        if not any(step in {"reboot", "bounce"} for step, _ in steps):
            assert course.ended
            assert not course.broken
            assert len(received) == course.sent
