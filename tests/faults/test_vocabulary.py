"""The named faults, their targets, and the difference between a pause and a stop."""

import socket
from functools import partial

import pytest

from kactors.actors import Actor, Address, World, handles
from kactors.faults import At, Bounce, Constant, FaultPlan, For, Hold, Messages, Pause, Stop
from kactors.faults.vocabulary import VOCABULARY, add_roles, draw_named_fault
from kactors.runtime import sleep, stream
from kactors.testing.maelstrom.messages import Line


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore::kactors.faults.UntestedWarning")  # its hosts are idle
@pytest.mark.parametrize("name", VOCABULARY)
@pytest.mark.parametrize("size", [1, 2, 3, 5])
def test_every_named_fault_starts_in_every_group_that_is_large_enough(name, size):
    members = [f"m{number}" for number in range(size)]
    for seed in range(4):
        faults = draw_named_fault(name, stream(seed), members, 1.0, 2.0, victim="m0")
        with World(seed=seed) as world:
            for member in members:
                world.add_host(member)
            add_roles(
                world.roles, members, leader=lambda: "m0", last_acknowledger=lambda: members[-1]
            )
            injector = world.inject(FaultPlan(faults))
            world.run_for(5)
            struck = {host for span in injector.spans() for host in span.fault.hosts()}

            assert len(injector.spans()) == len(faults)
            assert bool(faults) == (size >= VOCABULARY[name].least_members)
            if faults and name.startswith("bounce-"):
                assert len(struck) == (size if name == "bounce-all" else size // 2 + 1)


def connects_at_two_seconds(*faults):
    """Return whether a connection to a Python program is accepted while the faults last."""
    results = []

    def serve():
        with socket.create_server(("", 80)) as listener:
            while True:
                listener.accept()[0].close()

    def connect():
        try:
            socket.create_connection(("a", 80), timeout=0.5).close()
        except TimeoutError:
            results.append(False)
        else:
            results.append(True)

    with World(seed=1) as world:
        world.add_host("a").run_program(serve)
        world.inject(FaultPlan(faults))
        world.run_for(2)
        assert world.simulation.hosts["a"].paused
        world.add_host("b").run_program(connect)
        world.run_for(1)
    return results[0]


@pytest.mark.parametrize(
    ("kinds", "connects"),
    [
        ({Stop: 5}, True),
        ({Pause: 5}, False),
        ({Pause: 5, Stop: 4}, False),
        ({Pause: 5, Stop: 0.5}, False),
        ({Pause: 0.5, Stop: 5}, True),
    ],
)
def test_the_kernel_of_a_stopped_host_accepts_connections_unless_it_is_paused(kinds, connects):
    faults = [kind("a", start=At(1), end=For(seconds)) for kind, seconds in kinds.items()]

    assert connects_at_two_seconds(*faults) == connects


def test_a_stop_does_not_return_after_a_restart():
    stops = [Stop("a", start=At(1), end=For(seconds)) for seconds in (3, 9)]
    with World(seed=1) as world:
        world.add_host("a")
        world.inject(FaultPlan((*stops, Bounce("a", start=At(2), end=For(1)))))
        world.run_for(5)

        assert not world.simulation.hosts["a"].paused


class Sleeper(Actor):
    """Notes when its timer expires and when a message comes."""

    def __init__(self, events):
        self.events = events

    async def on_start(self):
        self.after(1.0, lambda: self.events.append("timer"))

    @handles
    def deliver(self, line: Line) -> None:
        self.events.append(line.text)


class Sender(Actor):
    """Sends two messages while the sleeper is stopped."""

    async def on_start(self):
        for seconds, text in ((1.1, "first"), (1.2, "second")):
            self.after(seconds, partial(self.send, Address("a", "sleeper"), Line(text)))


def test_the_messages_of_a_stopped_actor_keep_their_order_and_race_with_its_timer():
    orders = set()
    for seed in range(12):
        events = []
        with World(seed=seed) as world:
            world.add_host("a").deploy(partial(Sleeper, events), "sleeper")
            world.add_host("b").deploy(Sender, "sender")
            world.inject(FaultPlan((Stop("a", start=At(0.5), end=For(2)),)))
            world.run_for(2)
            assert events == []
            world.run_for(1)
        orders.add(tuple(events))

    assert orders == {("timer", "first", "second"), ("first", "second", "timer")}


def test_a_follower_without_a_number_is_the_first():
    roles = {}
    add_roles(roles, ["a", "b", "c"], leader=lambda: "a", last_acknowledger=lambda: "a")

    assert roles["@follower"]() == "b"


@pytest.mark.parametrize("kind", [Pause, Stop])
@pytest.mark.parametrize("is_held", [False, True])
def test_no_message_overtakes_those_that_have_waited_for_their_host(kind, is_held):
    async def send(system):
        for text in "1234":  # the last one arrives at the instant at which the host resumes
            await sleep(1)
            system.ref("a/sleeper").send(Line(text))

    for seed in range(4):
        events = []
        with World(seed, latency_of=lambda *_: Constant(0.5)) as world:
            world.add_host("a").deploy(partial(Sleeper, events), "sleeper")
            world.add_host("b").spawn(send)
            world.inject(kind("a", start=At(2), end=For(2.5)))
            if is_held:
                world.inject(Hold(Messages(), start=At(0), end=For(3)))
            world.run_for(5)

        assert events == ["timer", *"1234"]
