"""The faults that fit the points of a run, and the order in which a sweep tries them."""

from __future__ import annotations

from collections.abc import Callable, Collection, Hashable, Iterable, Iterator, Sequence
from itertools import chain, zip_longest
from operator import attrgetter
from typing import Any, Final, NamedTuple
from urllib.parse import quote, unquote

import attrs

from kactors.console.plain_text import listed
from kactors.errors import KactorsError
from kactors.faults import Bounce, Clog, Cut, Fault, For, Kill, Point, Reboot, Reset, Stop, When
from kactors.faults.names import name_of
from kactors.testing.sweeps.timeline import Event, Origin, command_of

#: The classes of the faults that a sweep tries.
SWEEP_KINDS: Final[tuple[type[Fault], ...]] = (Bounce, Kill, Reset, Cut, Stop, Reboot)
#: The names of those that strike a link, and so both of its hosts.
OF_LINKS: Final = ("reset", "cut")
#: A power failure that keeps a random part of what was not synced; ``bounce`` keeps nothing.
PARTIAL: Final = "bounce-partly"
_DOWN_S: Final = 1.0
_ALIKE_IN_RECOVERY: Final = 3
_BY_NAME: Final = {name_of(kind): kind for kind in SWEEP_KINDS} | {PARTIAL: Bounce}
#: The point that each kind of fault needs, for users; see `Targets`.
NEEDS: Final = {
    "bounce": "a message or a change of a file on one of the `hosts`",
    "kill": "a message or a change of a file on one of the `hosts`",
    "reset": "a send over TCP between two hosts",
    "cut": "a message between two hosts",
    "stop": "a message on one of the `hosts`",
    "reboot": "a message on one of the `hosts` that has a program, or an actor with `on_stop`",
}


def why_not_offered(name: str) -> str:
    """Return why a sweep has no fault that ``--kactors-fault`` names, and what to change."""
    if name in NEEDS or name == "crash":
        return "the sweep's `kinds` lack it, so add it there, or leave it out of --kactors-fault"
    return f"a sweep has only {listed(NEEDS, len(NEEDS))}, so leave it out of --kactors-fault"


class Aim(NamedTuple):
    """One fault at one point.

    Attributes:
        fault: the name of its class, or `PARTIAL`.
        victim: the host that it strikes; for a link, the sender.
        kind, host, peer, number: those of the point's `Event`.
    """

    fault: str
    victim: str
    kind: str
    host: str
    peer: str
    number: int

    def __str__(self) -> str:
        return "/".join(quote(str(part), safe="") for part in self)

    @classmethod
    def parse(cls, text: str) -> Aim:
        """Parse the text that ``str`` returns.

        Raises:
            KactorsError: the text is malformed.
        """
        match [unquote(part) for part in text.split("/")]:
            case [fault, victim, kind, host, peer, n] if fault in _BY_NAME and n.isdecimal():
                return cls(fault, victim, kind, host, peer, int(n))
        raise KactorsError(f"{text!r} is no fault of a sweep: copy it from the sweep's failure")

    @property
    def class_name(self) -> str:
        """The name by which options choose the fault."""
        return name_of(_BY_NAME[self.fault])

    @property
    def target(self) -> str:
        """The host or the link that the fault strikes."""
        return f"{self.host}-to-{self.peer}" if self.fault in OF_LINKS else self.victim

    def is_at(self, event: Event) -> bool:
        """Return whether an event is the point."""
        return self[2:] == (event.kind, event.host, event.peer, event.number)

    def cause_at(self, point: Event) -> dict[str, str]:
        """Return the fields that tell two causes of one failed assertion apart."""
        request = point.request or Origin(command=command_of(point.subject))
        # In executables and libraries, all that is known is what the victim was doing with whom.
        partner = self.peer if self.victim == self.host else self.host
        exchange = "-".join(filter(None, ("with", partner or "disk", request.command)))
        place = point.functions or request.functions or exchange
        return {"fault": self.class_name, "target": self.target, "place": place}

    def faults(self, stall: float) -> Iterator[Fault]:
        """Yield the faults of a plan that make it up."""
        start = When(Point(self.kind, self.host, self.peer or "*"), self.number)
        kind: Any = _BY_NAME[self.fault]
        if kind is Reset:
            yield Reset(self.host, self.peer, start=start)
        elif kind is Cut:
            yield Cut(self.host, self.peer, one_way=True, start=start, end=For(stall))
        else:
            yield kind(self.victim, start=start, end=For(stall if kind is Stop else _DOWN_S))
        if kind is Stop and self.kind == "send":
            # An actor or an executable cannot be stopped within its step, so its data wait, too.
            yield Clog(self.victim, "*", one_way=True, start=start, end=For(stall))


class Trial(NamedTuple):
    """The faults of one run.

    Attributes:
        point: the event at which the last of them strikes.
        round: the number of trials before it with the same fault at a like point.
    """

    aims: tuple[Aim, ...]
    point: Event
    round: int = 0


@attrs.frozen
class Targets:
    """The hosts and the kinds of faults that a sweep may use.

    Attributes:
        kinds: the names of the classes of faults.
        hosts: all hosts of the world.
        victims: those that may crash and stall.
        with_shutdown: those on which a reboot reaches a program or an `Actor.on_stop`.
    """

    kinds: Collection[str]
    hosts: Collection[str]
    victims: Collection[str]
    with_shutdown: Collection[str]

    def trials(self, points: Sequence[Event], earlier: tuple[Aim, ...] = ()) -> list[Trial]:
        """Return a trial for each fault that fits each point.

        Any beginning of the list is as varied as it can be: the kinds of faults and their victims
        take turns, and points that are alike are repeated only when all others had a try.
        """
        writers = {point.host for point in points if point.channel == "disk"}
        fitting = [
            Trial((*earlier, aim), point)
            for point in points
            for aim in self._aims_at(point)
            if aim.fault != PARTIAL or aim.victim in writers
        ]
        fitting.sort(
            key=lambda trial: ([*_BY_NAME].index(trial.aims[-1].fault), not trial.point.lines)
        )
        alike = grouped(fitting, lambda trial: (trial.aims[-1][:2], trial.point.likeness))
        rounds = zip_longest(*map(typical_first, alike))
        return [
            trial._replace(round=number)
            for number, trials in enumerate(rounds)
            for trial in in_turns(grouped(filter(None, trials), lambda trial: trial.aims[-1][:2]))
        ]

    def _aims_at(self, point: Event) -> Iterator[Aim]:
        if any(name and name not in self.hosts for name in (point.host, point.peer)):
            return  # no plan can name an address without a host, or a host that comes later
        for fault, victim in self._faults_at(point):
            aim = Aim(fault, victim, point.kind, point.host, point.peer, point.number)
            if (
                aim.class_name in self.kinds
                and (victim in self.victims or (fault in OF_LINKS and point.peer in self.victims))
                and (fault != "reboot" or victim in self.with_shutdown)
            ):
                yield aim

    def _faults_at(self, point: Event) -> Iterator[tuple[str, str]]:
        """Yield each fault with its victim, except where another point has the same effect."""
        host, peer = point.host, point.peer
        is_remote = peer not in {host, ""}
        # The receiver of a send crashes at the delivery.
        for victim in (host, peer) if is_remote and point.kind != "send" else (host,):
            yield from (("bounce", victim), ("kill", victim))
        if point.channel == "disk" or point.kind == "send":
            yield PARTIAL, host
        if point.kind in {"send", "delivery"}:
            yield from (("stop", host), ("reboot", host))
        if is_remote and point.kind in {"send", "connect"}:
            yield "cut", host
        if is_remote and point.kind == "send" and point.channel == "tcp":
            yield "reset", host


def recovery_of(events: Sequence[Event], aim: Aim, usual: Collection[Hashable]) -> list[Event]:
    """Return the points for a second fault, in a run with one.

    These are the first few of each sort that a run without faults lacks, and the victim's last
    point, where a crash makes it read what its recovery has left.

    Args:
        usual: the `Event.likeness` of each point in a run without faults.
    """
    struck = next((index for index, event in enumerate(events) if aim.is_at(event)), len(events))
    later = [event for event in events[struck + 1 :] if event.kind]
    unusual = (event for event in later if event.likeness not in usual)
    sorts = grouped(unusual, attrgetter("likeness"))
    points = [event for alike in sorts for event in alike[:_ALIKE_IN_RECOVERY]]
    last = [event for event in later if event.host == aim.victim][-1:]
    return list(dict.fromkeys((*points, *last)))


def in_turns[T](groups: Iterable[Sequence[T]]) -> Iterator[T]:
    """Yield the first item of each group, then the second of each, and so on."""
    return filter(None, chain.from_iterable(zip_longest(*groups)))


def grouped[T](items: Iterable[T], key: Callable[[T], Hashable]) -> list[list[T]]:
    """Return the items with each key, in the order of their first ones."""
    groups: dict[Hashable, list[T]] = {}
    for item in items:
        groups.setdefault(key(item), []).append(item)
    return list(groups.values())


def typical_first[T](items: list[T]) -> list[T]:
    """Begin in the middle, where there is both earlier work to lose and later work to disturb."""
    return list(dict.fromkeys((items[len(items) // 2], items[-1], *items)))
