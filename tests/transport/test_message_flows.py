"""Messages that travel as over TCP are late instead of lost, and keep their order."""

from functools import partial
from itertools import accumulate, islice

import pytest

from kactors.actors import World
from kactors.faults import (
    At,
    Clog,
    Constant,
    Cut,
    Delay,
    Duplicate,
    For,
    Loss,
    Pause,
    Reorder,
    Stop,
    Throttle,
)
from kactors.transport.envelope import Address, Envelope, Kind
from kactors.transport.message_flows import Carriage, MessageFlows
from kactors.transport.retransmission import pauses_ns


def during(seconds):
    return {"start": At(0), "end": For(seconds)}


class Wire:
    """The hosts a and b, which give a silent connection up after 5 s."""

    def __init__(self, world, carriages=None):
        self.world, self.carriage, self.arrived, self.times = world, Carriage.SHARED, [], {}
        world.network.flows = MessageFlows(world.network, carriages or self._carriage_of)
        for name in "ab":
            world.add_host(name)
        world.run_for(1)
        world.network.on_delivered.append(self._note)

    def _carriage_of(self, _):
        return self.carriage, 5

    def _note(self, envelope):
        if envelope.payload:
            self.arrived.append(envelope)
            self.times.setdefault(envelope.id, round(self.world.time - 1, 1))

    def strike(self, fault):
        self.world.inject(fault)
        self.world.run_for(0.001)

    def send(self, number, then, *, way="ab", actor="x", kind=Kind.REPLY, deadline_ns=-1):
        source, target = (Address(host, actor) for host in way)
        envelope = Envelope(kind, source, 1, target, 0, number, 0, deadline_ns, b"." * 500)
        self.world.hosts[source.host].system.sender.put(envelope)
        self.world.run_for(then)


@pytest.fixture
def wire():
    with World(1) as world:
        yield Wire(world)


@pytest.mark.parametrize(
    ("is_syn", "measured"),
    [(False, [0.22, 0.42, 0.86, 1.69, 3.36, 6.78]), (True, [1.03, 2.04, 3.07, 4.09, 5.12, 7.13])],
)
def test_packets_are_repeated_at_the_times_measured_on_linux(is_syn, measured):
    times = [time_ns / 1e9 for time_ns in accumulate(islice(pauses_ns(is_syn=is_syn), 6))]
    assert times == pytest.approx(measured, rel=0.05)


@pytest.mark.parametrize("carriage", [Carriage.SHARED, Carriage.DATAGRAM])
@pytest.mark.parametrize(
    "fault",
    [
        Loss("a", "b", 0.3, **during(1)),
        Duplicate("a", "b", 0.5, **during(1)),
        Reorder("a", "b", 0.5, spread=1, **during(1)),
        Throttle("a", "b", 5000, backlog_bytes=1000, **during(1)),
        Cut("a", "b", **during(1)),
    ],
    ids=lambda fault: fault.kind,
)
def test_only_datagrams_are_lost_repeated_or_overtaken(wire, fault, carriage):
    wire.carriage = carriage
    wire.strike(fault)
    for number in range(200):
        wire.send(number, then=0.01)
    wire.world.run_for(5)
    is_intact = [envelope.id for envelope in wire.arrived] == [*range(200)]
    assert is_intact == (carriage is Carriage.SHARED)
    assert not any(link.flows for link in wire.world.network.rules.links())


@pytest.mark.parametrize(
    ("carriage", "fault", "arrival"),
    [
        (Carriage.SHARED, Cut("a", "b", **during(0.1)), 0.2),
        (Carriage.SHARED, Cut("a", "b", **during(2)), 3.4),
        (Carriage.SHARED, Cut("a", "b", **during(4)), None),
        (Carriage.SHARED, Clog("a", "b", **during(7)), 7),
        (Carriage.SHARED, Stop("b", **during(2)), 2),
        (Carriage.SHARED, Pause("b", **during(2)), 3.4),
        (Carriage.SHARED, Pause("b", **during(26)), 27),
        (Carriage.SHARED, Pause("b", **during(30)), 45),
        (Carriage.FRESH, Cut("a", "b", **during(0.1)), 1),
        (Carriage.FRESH, Cut("b", "a", one_way=True, **during(2.5)), 3),
        (Carriage.FRESH, Delay("a", "b", Constant(0.1), **during(1)), 0.3),
        (Carriage.OWN, Delay("a", "b", Constant(0.1), **during(1)), 0.1),
    ],
)
def test_the_time_of_arrival(wire, carriage, fault, arrival):
    wire.carriage = carriage
    wire.strike(fault)
    wire.send(1, then=50)
    assert wire.times.get(1) == arrival


def test_a_client_gives_its_connection_to_a_paused_host_up(wire):
    wire.strike(Pause("b", **during(7)))
    wire.send(1, then=8, kind=Kind.SEND)
    wire.send(2, then=30)
    assert wire.times == {2: 8}


def test_a_lost_message_blocks_only_its_own_connection(wire):
    wire.strike(Cut("a", "b", **during(1.9)))
    wire.send(1, then=2)
    wire.send(2, then=0, actor="x/child")
    wire.send(3, then=2, actor="y")
    assert wire.times == {1: 3.4, 2: 3.4, 3: 2}


def test_a_later_message_reveals_a_loss_before_the_timeout(wire):
    wire.strike(Cut("a", "b", **during(0.05)))
    wire.send(1, then=0.1)
    wire.send(2, then=1)
    assert wire.times == {1: 0.1, 2: 0.1}


def test_without_acknowledgements_a_flow_stops_until_the_other_end_is_heard(wire):
    wire.strike(Cut("b", "a", one_way=True, **during(1.9)))
    for number, then in enumerate((0.3, 0.3, 1.4)):
        wire.send(number, then)
    wire.send(3, then=2, way="ba")
    assert wire.times == {0: 0, 1: 0.3, 2: 2, 3: 2}


def test_after_a_long_cut_a_new_connection_works_at_once(wire):
    wire.strike(Cut("a", "b", **during(7.9)))
    for number in range(9):
        wire.send(number, then=1)
    assert wire.times == {8: 8}


@pytest.mark.parametrize("way", ["ab", "ba"])
@pytest.mark.parametrize(("client", "times"), [("x", {2: 2, 3: 2}), ("y", {1: 3.4, 2: 2, 3: 3.4})])
def test_a_client_that_connects_anew_leaves_its_own_backoff_behind(wire, way, client, times):
    wire.strike(Cut("a", "b", **during(1.9)))
    wire.send(1, then=2, way=way)
    wire.carriage = Carriage.REDIAL
    wire.send(2, then=0.01, actor=client)
    wire.carriage = Carriage.SHARED
    wire.send(3, then=3, way=way)
    assert wire.times == times


def test_an_idle_stream_does_not_make_its_connection_back_off(wire):
    wire.strike(Cut("a", "b", **during(1.9)))
    wire.send(1, then=2, kind=Kind.STREAM_HEARTBEAT)
    wire.send(2, then=2)
    assert wire.times == {2: 2}


def test_the_wait_counts_against_a_deadline(wire):
    wire.strike(Cut("a", "b", **during(1)))
    wire.send(1, then=2, kind=Kind.REQUEST, deadline_ns=10**9)
    assert [envelope.deadline_ns for envelope in wire.arrived] == [0]


def test_a_host_that_has_crashed_repeats_nothing(wire):
    wire.strike(Cut("a", "b", **during(1)))
    wire.send(1, then=0.5)
    wire.world.hosts["a"].machine.crash()
    wire.world.run_for(5)
    assert not wire.arrived


@pytest.mark.parametrize("host", ["a", "b"])
def test_the_end_of_a_program_ends_the_backoff_and_loses_nothing(wire, host):
    wire.strike(Cut("a", "b", **during(1.9)))
    wire.send(1, then=2)
    wire.world.network.flows.on_died(Address(host, "x"))
    wire.world.run_for(5)
    assert wire.times == {1: 2.2}


@pytest.mark.parametrize(("actor", "order"), [("counter", [0, 1]), ("kube-apiserver", [1, 0])])
@pytest.mark.kubernetes
def test_an_administrator_has_separate_connections_only_to_components(actor, order):
    from kactors.cluster.connections import carriage_of

    with World(1) as world:
        wire = Wire(world, partial(carriage_of, "a"))
        wire.strike(Cut("a", "b", **during(0.05)))
        wire.send(0, then=0.1, actor=actor, kind=Kind.SEND)
        wire.send(1, then=1, actor=actor, kind=Kind.REQUEST)
        assert list(wire.times) == order
