"""The balancer: chooses one of several apiservers for each request.

Theory of operation
===================

A client is *sticky*: it stays with one replica, because a replica that has answered once has the
client's revisions in its cache. The first replica is random, so that clients are distributed. The
client changes to another one when its replica is *suspect*: a request to it has failed, or one is
unanswered and no message has arrived for a while. Because of the second rule, only the first few
requests wait for a timeout when a host dies.

A replica that has failed stays suspect until it answers. It does not become trusted again by time
alone: then requests would regularly time out at a host that is still down. Instead the client sends
a *probe*: a cheap request, sent together with one to another replica, after a pause that doubles
with each failure and each probe. A client without requests sends no probes. While every replica is
suspect, the requests themselves are the probes: they go to the replica whose pause ends first.

A replica that has answered a probe may be used again, but those that have not failed come first,
and clients do not change back to it. Only the answer to a request, not to a probe, clears a
failure. Otherwise a replica that can read but not write would keep a kubelet that renews its Lease
every ten seconds.

Requests that were under way at the same time fail for the same reason, so they count as one
failure. The clients of one program share a balancer (`Client.connect`): a program that has watches
open at a replica soon detects that it is gone, which saves its other clients, such as one that
rarely writes, a failed request.

When a replica becomes suspect, the client also pings it if watches are open there
(`ReplicaLiveness`).

A balancer that *keeps connections* stays with a silent replica until client-go would give up its
connection (`kactors.client.connection`). Its watches are still cut and opened again meanwhile,
which stands for the retransmissions of TCP.

gRPC does the same: an unhealthy backend gets no calls before its health check reports that it
serves again, and the check is repeated with exponential backoff (gRFC A17, client-side health
checking).
"""

import math
from collections.abc import Callable, Sequence
from typing import Final, Protocol

import attrs

from kactors.client.connection import Connection
from kactors.interpreter import classes
from kactors.runtime import Random, current_time
from kactors.transport.envelope import Address

# The liveness of one replica, for all watches that one client has open at it.
#
# Theory of operation
# ===================
#
# A watch without events may be idle, or its host may be down. All watches at one replica fail
# together, so they share one timeout. Any message received on any of them counts as a sign of
# life, here called a *word*: an event, or a heartbeat of its stream.
#
# * After `ClientConfig.ping` seconds without a message the replica is pinged.
# * It is pinged at once if a request to it has failed or is overdue.
# * If no message arrives within `ClientConfig.silence` seconds of the ping, the replica is lost,
#   and all watches at it are closed at once: each resumes at another replica from its last
#   revision.
#
# Opening the first watch at a replica counts as a ping. A replica that sends messages is not
# pinged, and one answer serves all watches, so this costs a client at most one exchange per
# ``ping`` seconds, however many watches it has.
#
# Upstream's clients have one HTTP/2 connection to a replica, ping it after 30 s without a frame,
# and give it up 15 s later (``golang.org/x/net/http2``, `ReadIdleTimeout`, set by apimachinery
# ``util/net``).


#: A clock counts nanoseconds, and sums of floats do not: it may be that early when a wait is over.
MOMENT: Final = 1e-6


class Listener(Protocol):
    """One open watch, as the balancer sees it."""

    @property
    def heard_at(self) -> float:
        """The time of the latest message from it."""
        ...

    def ask_for_word(self) -> None:
        """Ping the replica until it answers."""
        ...

    def wake(self) -> None:
        """Read `ReplicaLiveness.deadline` again, because it has changed."""
        ...

    def cut(self) -> None:
        """Close the watch, because the replica is lost."""
        ...


class ReplicaLiveness:
    """The open watches at one replica.

    Args:
        ping: seconds without a message after which the replica is pinged.
        silence: seconds that it may take to answer the ping.
    """

    def __init__(self, *, ping: float, silence: float) -> None:
        self._ping = ping
        self._silence = silence
        self._listeners: dict[Listener, None] = {}
        self._asked_at: float | None = None
        self._deadline = math.inf

    def __len__(self) -> int:
        return len(self._listeners)

    def join(self, listener: Listener) -> None:
        """Add a watch that was just opened."""
        self._listeners[listener] = None
        if len(self._listeners) == 1:
            self._start_deadline()

    def leave(self, listener: Listener) -> None:
        """Remove a watch; do nothing if it was cut."""
        was_first = listener is self._first_listener
        self._listeners.pop(listener, None)
        if was_first and self._first_listener is not None:
            self._first_listener.wake()

    def deadline(self, listener: Listener) -> float:
        """Return when a watch must call `look`; infinity for all but the first one."""
        return self._deadline if listener is next(iter(self._listeners), None) else math.inf

    def look(self) -> None:
        """Ping the replica after too long a silence; cut all watches if a ping went unanswered."""
        now = current_time()
        if self._first_listener is None or now < self._deadline - MOMENT:
            return
        word_at = max([listener.heard_at for listener in self._listeners])
        if self._asked_at is not None and word_at <= self._asked_at:
            self._cut_off_listeners()
        elif now - word_at < self._ping - MOMENT:
            self._asked_at = None
            self._deadline = word_at + self._ping
        else:
            self._send_probe()

    def answered(self, now: float) -> None:
        """Record the reply to a ping, so that no `look` is needed at its deadline."""
        if self._listeners:
            self._asked_at, self._deadline = None, now + self._ping

    def doubt(self) -> None:
        """Ping the replica now, because a request to it has failed or is overdue."""
        if self._first_listener is not None and self._asked_at is None:
            self._send_probe()
            self._first_listener.wake()

    @property
    def _first_listener(self) -> Listener | None:
        return next(iter(self._listeners), None)

    def _send_probe(self) -> None:
        self._start_deadline()
        if self._first_listener is not None:
            self._first_listener.ask_for_word()

    def _start_deadline(self) -> None:
        self._asked_at = current_time()
        self._deadline = self._asked_at + self._silence

    def _cut_off_listeners(self) -> None:
        listeners, self._listeners = self._listeners, {}
        self._asked_at, self._deadline = None, math.inf
        for listener in listeners:
            listener.cut()


PING_SECONDS: Final = 5.0
PAUSE_LONGEST: Final = 30.0
_PAUSE_FIRST: Final = 1.0


def is_never_down(_host: str) -> bool:
    """Return False: by default a client learns of a host's state only from its answers."""
    return False


@classes.define
class _Replica:
    address: Address
    liveness: ReplicaLiveness
    connection: Connection = attrs.field(factory=Connection)
    failures: int = 0  # and probes, since it has answered a request last
    suspect_since: float | None = None  # when it has failed, unless it has passed a probe since
    pause_until: float = 0.0  # no probe before
    heard_at: float = -math.inf
    pending: dict[int, float] = attrs.field(factory=dict)  # number -> when it was sent

    def suspected(self, now: float, silence: float) -> bool:
        """Return whether the replica has failed, or has not answered for too long."""
        return self.suspect_since is not None or self.silent_in(now, silence) <= MOMENT

    def silent_in(self, now: float, silence: float) -> float:
        """Return the seconds until its oldest request is overdue, if no message arrives."""
        if not self.pending:
            return math.inf
        oldest = next(iter(self.pending.values()))
        return max(oldest, self.heard_at) + silence - now

    def heard(self) -> None:
        """Record an answer of the replica."""
        self.heard_at = current_time()
        self.suspect_since = None

    def pause(self, random: Random) -> None:
        """Do not probe the replica for a while, which doubles each time."""
        pause: float = min(_PAUSE_FIRST * 2.0 ** min(self.failures, 16), PAUSE_LONGEST)
        self.failures += 1
        self.pause_until = current_time() + pause * (1.0 + 0.2 * random.random())


@classes.define(eq=False)
class Attempt:
    """One request to one replica.

    Attributes:
        sent_at: the time at which it was sent.
        unheard: whether no message from the replica has arrived for so long that it may be gone.
    """

    number: int
    address: Address
    sent_at: float
    unheard: bool
    _replica: _Replica = attrs.field(repr=False)
    _random: Random = attrs.field(repr=False)
    _silence: float = attrs.field(repr=False)

    @property
    def liveness(self) -> ReplicaLiveness:
        """The watches that are open at the replica."""
        return self._replica.liveness

    @property
    def connection(self) -> Connection:
        """The client's connection to the replica."""
        return self._replica.connection

    @property
    def silent_in(self) -> float:
        """Seconds until the replica is suspect if no message arrives; 0 or less if it is now."""
        return self._replica.silent_in(current_time(), self._silence)

    def answered(self) -> None:
        """Record that the replica has replied, successfully or not."""
        replica = self._replica
        replica.pending.pop(self.number, None)
        replica.heard()
        replica.connection.answered(replica.heard_at)
        replica.failures = 0

    def failed(self, *, silently: bool = False) -> None:
        """Record that the replica has failed or not replied, so that others are used."""
        replica = self._replica
        is_request = replica.pending.pop(self.number, None) is not None
        if not silently:
            replica.connection.close()
        elif is_request:
            replica.connection.stall()
        if replica.suspect_since is None or self.sent_at > replica.suspect_since:
            replica.suspect_since = current_time()
            replica.pause(self._random)
        replica.liveness.doubt()

    def given_up(self) -> None:
        """Record that the request was cancelled; a long wait counts as a failure."""
        if self.silent_in <= MOMENT:
            self.failed(silently=True)
        else:
            self.abandoned()

    def abandoned(self) -> None:
        """Record that the reply is not needed: neither a success nor a failure."""
        self._replica.pending.pop(self.number, None)


@classes.frozen
class Probe:
    """A request that checks whether a suspect replica works again."""

    address: Address
    _replica: _Replica = attrs.field(repr=False)

    def passed(self) -> None:
        """Record that the replica has answered the probe."""
        self._replica.heard()


class Balancer:
    """Tracks the health of replicas, and chooses one; see the module.

    Args:
        replicas: the addresses of the replicas, at least one.
        random: the source of the first choice and of jitter.
        silence: seconds after which a replica that has not answered a request is suspect.
        ping: seconds without a message from the watches at a replica after which it is pinged.
        keeps_connections: whether to stay with a silent replica for as long as client-go does.
        is_down: returns whether a host is known to be off; its replica is the last choice.
    """

    def __init__(
        self,
        replicas: Sequence[Address],
        random: Random,
        *,
        silence: float,
        ping: float = PING_SECONDS,
        keeps_connections: bool = False,
        is_down: Callable[[str], bool] = is_never_down,
    ) -> None:
        self._is_down = is_down
        self._keeps_connections = keeps_connections
        self.silence = silence
        self._random = random
        self._replicas = [
            _Replica(address, ReplicaLiveness(ping=ping, silence=silence))
            for address in dict.fromkeys(replicas)
        ]
        self._current = random.below(len(self._replicas))
        self._numbers = 0

    @property
    def current(self) -> Address:
        """The replica that was chosen last."""
        return self._replicas[self._current].address

    def begin(self) -> Attempt:
        """Choose a replica for one request; the caller reports the outcome to the result."""
        now = current_time()
        replica = self._choose_replica(now)
        self._numbers += 1
        replica.pending[self._numbers] = now
        unheard = now - replica.heard_at > self.silence
        return Attempt(
            self._numbers, replica.address, now, unheard, replica, self._random, self.silence
        )

    def probes(self, beside: Attempt) -> tuple[Probe, ...]:
        """Return the probes to send beside a request, one for each suspect whose pause is over.

        Not to the replica that the request itself goes to. The next pause begins now.
        """
        suspects = [replica for replica in self._replicas if replica.suspect_since is not None]
        if not suspects:
            return ()
        now = current_time()
        due = [
            replica
            for replica in suspects
            if replica.pause_until <= now and replica.address != beside.address
        ]
        for replica in due:
            replica.pause(self._random)
        return tuple(Probe(replica.address, replica) for replica in due)

    def all_suspected(self) -> bool:
        """Return whether every replica that the client could use now is suspect."""
        now = current_time()
        return self.stuck_seconds() > 0 or all(
            replica.suspected(now, self.silence) or self._is_avoided(replica)
            for replica in self._replicas
        )

    def stuck_seconds(self) -> float:
        """Return the time for which the client still stays with a suspect replica; 0 for none."""
        if not self._keeps_connections:
            return 0.0
        replica, now = self._replicas[self._current], current_time()
        left = replica.connection.lost_at - now
        return left if left > MOMENT and replica.suspected(now, self.silence) else 0.0

    def _is_avoided(self, replica: _Replica) -> bool:
        """Return whether a replica is passed over untried, so that it never becomes suspect."""
        return not self._keeps_connections and self._is_down(replica.address.host)

    def _choose_replica(self, now: float) -> _Replica:
        replicas, current = self._replicas, self._current
        if (
            self._is_avoided(replicas[current])
            or replicas[current].failures
            or replicas[current].suspected(now, self.silence)
        ):
            replicas[current].liveness.doubt()
            if self.stuck_seconds():
                return replicas[current]
            ring = [*range(current + 1, len(replicas)), *range(current + 1)]
            self._current = min(ring, key=lambda index: self._cost(replicas[index], now))
        return replicas[self._current]

    def _cost(self, replica: _Replica, now: float) -> tuple[bool, bool, float, int]:
        """Order replicas: those without suspicion, then those whose pause ends first."""
        suspected = replica.suspected(now, self.silence)
        pause_until = max(now, replica.pause_until) if suspected else 0.0
        return self._is_down(replica.address.host), suspected, pause_until, replica.failures
