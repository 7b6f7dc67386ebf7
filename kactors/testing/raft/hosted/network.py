"""The network between members on simulated hosts: TCP, UDP, and calls without sockets.

Datagrams and calls are messages of the harness's own `Network`, so they can be lost, repeated and
reordered. TCP has the simulated kernels' connections, whose links get the same faults as rules.
"""

import json
import pickletools
import re
import sys
import zlib
from collections import Counter
from collections.abc import Callable, Iterable
from contextlib import suppress
from functools import partial
from typing import Any, Final

import attrs
import msgpack

from kactors.console.redaction.known import redact
from kactors.console.redaction.logins import without_logins
from kactors.programs.network.datagrams import Datagram, Datagrams
from kactors.testing.raft.hosted.glue import Address
from kactors.testing.raft.schedules.dice import mix
from kactors.testing.raft.schedules.schedule import Effect
from kactors.testing.raft.simulation.network import Network
from kactors.transport.latency import Bimodal
from kactors.transport.link import ANY, LinkRule
from kactors.transport.streams.sim.ports import is_loopback
from kactors.transport.streams.sim.tcp_stack import TcpStack
lazy from kactors.programs.grpcio.descriptions import describe_packet
lazy from kactors.testing.raft.hosted.world import HostedWorld

#: The free ports of each host, which differ because the hosts share the loopback address.
_FREE_PORTS: Final = 4000
#: This many datagrams on a link in one election timeout are a storm.
_STORM_DATAGRAMS: Final = 200
#: For this many timeouts, the link then loses one datagram in that many.
_DAMPED_TIMEOUTS: Final = 10
_DAMPED_ONE_IN: Final = 16
#: The usual lengths of a header before a message.
_HEADERS: Final = (0, 4, 8, 2, 10, 12, 16)
_NOISE: Final = re.compile(r"<[^<>]*>|[^!-~]+")
_INTERNALS: Final = re.compile(r"__dict__|__pydantic_extra__ None .*?__pydantic_private__ None")


@attrs.frozen(eq=False)
class Packet:
    """Bytes on their way, with the action at their arrival."""

    data: bytes
    arrive: Callable[[], None] = lambda: None
    label: str = ""

    def __str__(self) -> str:
        return redact(f"{self.label} {readable(self.data)}".strip())  # before it is cut off


def readable(data: bytes) -> str:
    r"""Return what a message says, as far as that shows in JSON, msgpack, pickle or plain text.

    Example:
        >>> readable(b'\x00\x00\x00\x0b{"term": 1}')
        'term=1'
    """
    if b" HTTP/1." in data[:200] or data.startswith(b"HTTP/1."):
        head, _, body = data.partition(b"\r\n\r\n")
        return f"{readable(head.splitlines()[0].replace(b'HTTP/1.', b'http'))} {readable(body)}"
    if (call := _grpc_text(data)) is not None:
        return call
    data = without_logins(data)
    for length in _HEADERS:
        for decode in (json.loads, _pickled_values, partial(msgpack.unpackb, strict_map_key=False)):
            with suppress(Exception):
                if isinstance(value := decode(data[length:]), dict):
                    return " ".join(f"{name}={part!r}" for name, part in value.items())
                if isinstance(value, list) and value:
                    return " ".join(map(_printable, value))
    text = data.decode("latin-1")
    is_opaque = re.search(r"[\w=+/-]{80}", text) or 3 * len(re.findall("[^ -~]", text)) > len(text)
    return f"{len(data)} bytes" if is_opaque else _printable(text)


def _grpc_text(data: bytes) -> str | None:
    """Describe a packet of gRPC; other Rafts are spared the import of protobuf and HTTP/2."""
    if "grpc" not in sys.modules:
        return None
    text = describe_packet(data, readable)
    return text and _printable(text)


def _pickled_values(data: bytes) -> list[Any]:
    """Return the names and values in a pickle, which is not loaded: its classes are a member's."""
    constants = {"NONE": "None", "NEWTRUE": "True", "NEWFALSE": "False"}
    values: list[Any] = []
    memo: dict[Any, Any] = {}  # a repeated text is only a reference to the first
    for code, value, _ in pickletools.genops(data if data[0] == 0x80 else b""):
        if code.name.endswith(("MEMOIZE", "PUT")):
            memo[len(memo) if value is None else value] = values[-1]
        elif code.name not in {"PROTO", "FRAME"}:
            values.append(memo[value] if "GET" in code.name else constants.get(code.name, value))
    text = " ".join(_printable(value) for value in values if value is not None)
    return _INTERNALS.sub("", text).split()


def _printable(value: Any) -> str:
    return " ".join(_NOISE.sub(" ", str(value)).split())


class HostedNetwork(Network):
    """All links between the hosts of a world."""

    def __init__(self, world: "HostedWorld", deliver_at: Callable[..., None]) -> None:
        super().__init__(world.seed, world.knobs, deliver_at)
        self._world = world
        self._rules = world.machines.network.rules
        tcp = world.machines.network.tcp
        self._members = {
            tcp.stack(Address.of(member).name): member
            for member in range(1, world.knobs.members + 1)
        }
        self._owners = {Address.of(member).port: stack for stack, member in self._members.items()}
        #: The faults with rules, and their owners' names.
        self._effects: dict[Effect, str] = {}
        self._datagrams: Counter[tuple[int, int, int]] = Counter()
        self._damped_until: dict[tuple[int, int], int] = {}
        for stack, member in self._members.items():
            stack.next_port += (member - 1) * _FREE_PORTS
        tcp.port_owner, tcp.on_data = self._owner_of, self._note_data
        tcp.on_send = self._note_send
        Datagrams.of(tcp).carrier = self._carry
        self._set_weather()

    def _set_weather(self) -> None:
        """Give connections the latency and the losses that messages have."""
        typical = self._latency_ns / 1e9
        latency = Bimodal(typical / 2, typical * 3 / 2, typical * 8, 1 / 16)
        # Each lost segment stops its connection for 200 ms, so a tenth does as much harm.
        self._rules.set("weather", ANY, ANY, LinkRule(latency=latency, loss=self._loss / 10_000))

    def _owner_of(self, source: TcpStack, port: int) -> TcpStack:
        """Return the host that listens at a port of the loopback address, or did so last."""
        for stack in (source, *self._members):
            if port in stack.ports or port in stack.datagram_ports:
                self._owners[port] = stack
                break
        return self._owners.get(port, source)

    def _note_send(self, source: TcpStack, target: TcpStack) -> None:
        self._world.member(self._members[source]).sent(self._members.get(target))

    def _note_data(self, source: TcpStack, target: TcpStack, data: bytes) -> None:
        world, sender, receiver = self._world, self._members[source], self._members[target]
        self.fingerprint = zlib.crc32(b"%d" % world.now_ns, self.fingerprint & 0xFFFFFFFF)
        world.member(receiver).idle_steps = 0
        is_header = len(data) <= max(_HEADERS) and not re.search(b"[A-Za-z]{2}", data)
        if world.recorder is not None and source is not target and not is_header:
            if _grpc_text(data) == "":
                return  # it only manages a connection of gRPC
            packet = Packet(data)
            world.recorder.sent(world.now_ns, sender, receiver, 0, packet)
            world.recorder.received(world.now_ns, sender, receiver, packet)

    def _carry(self, source: TcpStack, datagram: Datagram) -> None:
        address, port = datagram.target
        is_local = is_loopback(address) or address == "0.0.0.0"  # noqa: S104 - simulated
        target = self._owner_of(source, port) if is_local else source.network.find(address, source)

        def arrive() -> None:
            receiver = target.datagram_ports.find(*datagram.target, datagram.sender)
            if receiver is not None:
                receiver.receive(datagram)

        if target in self._members:
            sender = self._world.member(self._members[source])
            sender.send(self._members[target], Packet(datagram.data, arrive))

    def send(self, now_ns: int, source: int, target: int, term: int, message: Any) -> None:
        """Send a datagram or a call, unless a storm makes its link lose it."""
        may_be_lost = self._world.knobs.damps_storms and not message.label  # calls have labels
        if not (may_be_lost and self._sheds(source, target)):
            super().send(now_ns, source, target, term, message)

    def _sheds(self, source: int, target: int) -> bool:
        """Count a datagram, and return whether it is lost.

        Members that answer each other for ever would use up the steps of a run before it has a
        verdict. A loss ends such an exchange, and no Raft may depend on a single datagram.
        """
        world = self._world
        period = world.now_ns // world.timeout_ns
        self._datagrams[source, target, period] += 1
        if (count := self._datagrams[source, target, period]) == _STORM_DATAGRAMS:
            self._damped_until[source, target] = period + _DAMPED_TIMEOUTS
            text = f"sends member {target} so many datagrams that some are lost from now on"
            world.note(source, "answer", text)
        is_damped = period < self._damped_until.get((source, target), 0)
        return is_damped and not mix(world.seed, world.now_ns + count) % _DAMPED_ONE_IN

    # What faults do

    def _add_rule(self, effect: Effect, pairs: Iterable[tuple[int, int]], rule: LinkRule) -> None:
        name = f"fault at {self._world.now_ns} {len(self._effects)}"
        owner = self._effects.setdefault(effect, name)
        for source, target in pairs:
            self._rules.set(owner, Address.of(source).name, Address.of(target).name, rule)

    def _remove_rules(self, effect: Effect) -> None:
        if (owner := self._effects.get(effect)) is not None:
            self.note_effects()
            self._rules.clear(owner)

    def note_effects(self) -> None:
        """Mark the faults that have affected a connection, including those that still last."""
        for effect, owner in self._effects.items():
            effect.felt = effect.felt or self._rules.felt(owner) > 0

    def cut(self, effect: Effect, pairs: Iterable[tuple[int, int]]) -> None:
        """Lose all packets on these links until `mend`."""
        links = list(pairs)
        super().cut(effect, links)
        self._add_rule(effect, links, LinkRule(cut=True))

    def mend(self, effect: Effect) -> None:
        """End the disconnections by ``effect``."""
        super().mend(effect)
        self._remove_rules(effect)

    def hold(self, effect: Effect, pairs: Iterable[tuple[int, int]]) -> None:
        """Delay all packets on these links until `release`."""
        links = list(pairs)
        super().hold(effect, links)
        self._add_rule(effect, links, LinkRule(clog=True))

    def release(self, now_ns: int, effect: Effect, *, backwards: bool = False) -> None:
        """Deliver the packets delayed by ``effect``, unless another fault delays them."""
        super().release(now_ns, effect, backwards=backwards)
        self._remove_rules(effect)

    def begin_burst(self, burst: tuple[Effect, int, int]) -> None:
        """Raise the rates of lost or repeated packets; TCP discards those that are repeated."""
        super().begin_burst(burst)
        members = self._members.values()
        links = [(source, target) for source in members for target in members if source != target]
        self._add_rule(burst[0], links, LinkRule(loss=burst[1] / 1000))

    def end_burst(self, burst: tuple[Effect, int, int]) -> None:
        """Let the rates be normal again."""
        super().end_burst(burst)
        self._remove_rules(burst[0])

    def reset_connections(self, member: int | None) -> int:
        """Reset the connections of one member, or of all, to others; return their number."""
        endpoints = [
            endpoint
            for stack, owner in self._members.items()
            for endpoint in stack.endpoints
            if member in (None, owner) and endpoint.opened and endpoint.peer.stack is not stack
        ]
        for endpoint in endpoints:
            endpoint.on_reset()
            endpoint.peer.on_reset()
        return len(endpoints)

    def calm_down(self, now_ns: int, *, latency_ms: int) -> None:
        """End all faults of the network."""
        super().calm_down(now_ns, latency_ms=latency_ms)
        self._set_weather()

    def heal(self, now_ns: int) -> None:
        """End all disconnections, and deliver all delayed packets."""
        super().heal(now_ns)
        for effect in self._effects:
            self._remove_rules(effect)
