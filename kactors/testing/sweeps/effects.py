"""The effects in a run: the changes of state around which faults most often reveal a bug.

A host that sends just after it has changed its disk tells a peer about an effect. If either of them
forgets it then, the two disagree. This takes no knowledge of the protocol. Where the state is in
memory, no change can be seen, so each answer may be an effect.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Collection, Hashable, Iterable, Iterator, Sequence
from typing import Final, NamedTuple

from kactors.testing.sweeps.timeline import CLIENT, Event

_ANSWER_NS: Final = 50_000_000
"""The longest time from a change of a disk to the send that tells of it."""
_WRITES_STRUCK: Final = 2
"""Of a line's changes, the first is between two lines, and the second may follow a truncation."""

#: A host, its peer, and the number of their connection.
_Side = tuple[str, str, int]
#: A fault, its victim, and its point.
_Strike = tuple[str, str, Event | None]


class Effect(NamedTuple):
    """A change of state, and the points around it.

    Attributes:
        point: the send that tells a peer of it, or else the change of the disk itself.
        request: the peer's last send on that connection.
        arrival: the delivery of ``point``.
        is_synced: whether a power failure should not undo it.
    """

    point: Event
    request: Event | None = None
    arrival: Event | None = None
    is_synced: bool = False

    @property
    def is_users(self) -> bool:
        """True if the user's code has made it or asked for it, and not a library by itself."""
        return bool(self.point.lines or (self.request and self.request.lines))

    def strikes(self) -> list[_Strike]:
        """Return the faults that leave it half done, with their victims and their points."""
        server, caller = self.point.host, self.point.peer
        if self.point.channel == "disk":
            return [("kill", server, self.point)]
        # The server forgets what it has confirmed, which is likely only without a sync.
        power_failure = ("bounce", server, self.arrival)
        strikes: list[_Strike] = [("reset", server, self.point)]  # the caller gets an error
        if not self.is_synced:
            strikes.append(power_failure)
        strikes.append(("kill", caller, self.arrival))  # the caller does not take its next step
        if caller == CLIENT or self.point.lines:  # the server leaves what it has put off undone
            strikes.append(("kill", server, self.arrival))
        strikes += [
            ("reset", caller, self.request),  # it does not happen
            ("cut", server, self.point),  # the caller's timeout ends, if it has one
            ("stop", caller, self.arrival),  # others act on it before the caller does
        ]
        if self.is_synced:
            strikes.append(power_failure)
        return strikes


def effects_in(points: Sequence[Event], check: Iterable[Event] = ()) -> list[Effect]:
    """Return the effects in the points of a run, in their order.

    Args:
        check: the events of its check, which tell the logs from the files with data.
    """
    synced = {_file_of(point) for point in points if point.kind == "sync"}
    # A check only reads, so a file that it makes a host write, and that is never synced, is a log.
    logs = {_file_of(event) for event in check if event.kind == "write"} - synced
    points = [
        point
        for point in points
        if point.channel != "disk" or not (_file_of(point) in logs or _is_bytecode(point))
    ]
    exchanges = _exchanges(points)
    after_sync = set(_sends_after(points, synced))
    durable = {send.host for send in after_sync}
    # What a database does not sync is a cache, but the user's own code may have forgotten to.
    unsynced = {_file_of(point) for point in points if point.lines or point.host not in durable}
    on_disk = set(_sends_after(points, synced | unsynced))
    in_memory = {
        answer for answer in _answers(points) if answer.host not in durable or answer.peer == CLIENT
    }
    own_writes = set(_first_writes(points))
    return [
        exchanges.get(point, Effect(point))._replace(is_synced=point in after_sync)
        for point in points
        if point in on_disk or point in in_memory or point in own_writes
    ]


def late_syncs(points: Iterable[Event]) -> Iterator[tuple[Event, bool]]:
    """Yield the syncs that a send has not waited for, each with whether its data were written then.

    The peer may rely on such a send, and the sync may be over before it arrives. Data that are
    written only after the send count unless something has just arrived that may have asked for it.
    """
    unsynced: dict[str, set[str]] = {}
    told: dict[str, set[str]] = {}
    # For each host that has sent since its last sync, the time from which a sync is unasked.
    unasked_ns: dict[str, int] = {}
    for point in points:
        host, file = point.host, point.subject
        files, told_of = unsynced.setdefault(host, set()), told.setdefault(host, set())
        if point.kind == "sync":
            # Only the first one after a send, because a failure before the next would lose less.
            is_unasked = host in unasked_ns and point.at_ns >= unasked_ns.pop(host)
            if file in told_of or is_unasked:
                yield point, file in told_of
            told_of.discard(file)
            files.discard(file)
        elif point.channel == "disk":
            files.add(file)
        elif point.kind == "send" and point.peer != host:
            told_of.update(files)
            files.clear()
            unasked_ns[host] = point.at_ns
        elif point.kind == "delivery" and point.peer != host and host in unasked_ns:
            unasked_ns[host] = point.at_ns + _ANSWER_NS


def _file_of(point: Event) -> Hashable:
    return point.host, point.subject


def _is_bytecode(point: Event) -> bool:
    return "/__pycache__" in point.subject


def _side_of(point: Event) -> _Side:
    return point.host, point.peer, point.connection


def _exchanges(points: Iterable[Event]) -> dict[Event, Effect]:
    """Return each send with the request before it, and with its delivery."""
    exchanges: dict[Event, Effect] = {}
    requests: dict[_Side, Event] = {}
    under_way: dict[tuple[_Side, str], deque[Event]] = {}
    for point in points:
        if point.kind == "send":
            exchanges[point] = Effect(point, requests.get(_side_of(point)))
            under_way.setdefault((_side_of(point), point.subject), deque()).append(point)
        elif point.kind == "delivery":
            sender = point.peer, point.host, point.connection
            if sends := under_way.get((sender, point.subject)):
                send = requests[_side_of(point)] = sends.popleft()
                exchanges[send] = exchanges[send]._replace(arrival=point)
    return exchanges


def _sends_after(points: Iterable[Event], files: Collection[Hashable]) -> Iterator[Event]:
    """Yield the sends before which one of some files has changed, since the peer's last word."""
    changes: dict[str, tuple[int, int]] = {}
    last_use: dict[_Side, int] = {}
    for index, point in enumerate(points):
        if point.channel == "disk" and _file_of(point) in files:
            changes[point.host] = index, point.at_ns
        elif point.kind in {"send", "delivery"}:
            changed, changed_ns = changes.get(point.host, (-1, 0))
            is_news = changed > last_use.get(_side_of(point), -1)
            if point.kind == "send" and is_news and point.at_ns - changed_ns <= _ANSWER_NS:
                yield point
            last_use[_side_of(point)] = index


def _answers(points: Iterable[Event]) -> Iterator[Event]:
    """Yield the first send of each answer, except in the handshake before a line's own request."""
    asked: set[_Side] = set()
    latest: dict[_Side, Event] = {}
    for point in points:
        side = _side_of(point)
        if point.kind == "delivery":
            asked.add(side)
        elif point.kind == "send" and point.request is not None and side in asked:
            asked.remove(side)
            if side in latest and not _is_handshake(latest[side], point):
                yield latest[side]
            latest[side] = point
    yield from latest.values()


def _is_handshake(answer: Event, following: Event) -> bool:
    """Return whether one line has caused two answers, with different requests."""
    first, second = answer.request, following.request
    assert first is not None and second is not None, "these are answers"  # noqa: PT018 - one fact
    return bool(first.lines) and first.lines == second.lines and first.command != second.command


def _first_writes(points: Iterable[Event]) -> Iterator[Event]:
    """Yield the first changes of a disk that each execution of a line of the user's makes."""
    counts: dict[str, tuple[Hashable, int]] = {}
    for point in points:
        lines, count = counts.get(point.host, ((), 0))
        is_own_write = point.channel == "disk" and bool(point.lines)
        count = count + 1 if is_own_write and point.lines == lines else int(is_own_write)
        counts[point.host] = point.lines, count
        if 0 < count <= _WRITES_STRUCK:
            yield point
