"""The comparison of live replicas, which stops one whose state differs from the majority's.

The leader begins a *round* by naming the last index of its log, which no member has passed yet.
Each member hashes its snapshot when it has applied that entry, and sends the hash to all others.
Nothing is written to the log, so a member of an earlier release only ignores some messages. If the
hashes differ, later rounds are *detailed*: they add a `Fingerprint`, which costs more and alone can
show that states differ.

Each member judges only itself, so a leader is judged like any other:

* If a majority of the voters has its state, it serves.
* If a majority has another state, or all voters have answered and no state has a majority, it
  stops for good.
* If a voter differs and the deciding ones have not answered, it refuses clients until they do.

The model is etcd's corruption check.
"""

from collections.abc import Callable, Mapping
from typing import Final

from kactors.actors.actor import Actor
from kactors.raft.core import Raft
from kactors.raft.messages import Entry
from kactors.raft.role import Role
from kactors.replication.canonical import digest
from kactors.replication.config import ReplicaConfig
from kactors.replication.errors import SnapshotFailed
from kactors.replication.fingerprint import fingerprint, version_of
from kactors.replication.peer_messages import CompareAt, StateHash
from kactors.replication.state import ReplicatedState
from kactors.runtime import Event
from kactors.transport.envelope import Address

#: The time between two rounds, as a multiple of the time that hashing has taken.
_REST_FACTOR: Final = 100
#: The limit of that time; a process that was suspended meanwhile has measured far too much.
_REST_SECONDS_MAX: Final = 600.0
#: The number of rounds for which a member that lags can still send its hash.
_ROUNDS_KEPT: Final = 16
_PATIENCE_SECONDS: Final = 60.0


class Comparison:
    """Compares one live replica with the others; see `kactors.replication.state.Comparer`.

    Args:
        actor: the replica.
        raft: its core.
        state: its state.
        group: the ID of its group.
        config: its settings.

    Attributes:
        objection: the reason for which the replica must refuse clients; empty if there is none.
        differs: set when the replica must stop for good.
    """

    def __init__(
        self, actor: Actor, raft: Raft, state: ReplicatedState, group: int, config: ReplicaConfig
    ) -> None:
        self._actor = actor
        self._raft = raft
        self._state = state
        self._group = group
        self._config = config
        self._now: Callable[[], float] = actor.life.system.now
        self._version = version_of(state.machine)
        self._wanted: dict[int, bool] = {}  # by index, whether the round is detailed
        self._rounds: dict[int, dict[int, StateHash]] = {}  # by index and member
        self._began = self._agreed = self._now()
        self._rest_seconds = 0.0
        self._too_large_bytes = 0
        self._judged_index = 0
        self._logged: dict[str, str] = {}
        self.objection = ""
        self.differs = Event()

    def restored(self) -> None:
        """Do nothing: the next round compares a state that has come from a snapshot."""

    def commanded(self, command: bytes, result: bytes) -> None:
        """Do nothing: only states are compared."""

    def queried(self, query: bytes, result: bytes) -> None:
        """Do nothing: only states are compared."""

    def applied(self, entry: Entry) -> None:
        """Send the hash of the state if a round has named this entry."""
        if entry.index in self._wanted:
            self._send_hash(detailed=self._wanted.pop(entry.index))

    def ticked(self) -> None:
        """Begin a round if this replica leads and one is due; warn if rounds have no result."""
        if self._config.compare_seconds is None:
            return
        now, interval = self._now(), max(self._config.compare_seconds, self._rest_seconds)
        if self._raft.role is Role.LEADER and now - self._began >= interval:
            self._began = now
            detailed = any(map(_bytes_differ, self._rounds.values()))
            request = CompareAt(self._group, self._raft.log.last_index, detailed)
            self._send_to_others(request)
            self.compare_at(request)
        if now - self._agreed > _PATIENCE_SECONDS + 3 * interval:
            self._log_once(
                "unconfirmed",
                "for over a minute no majority has confirmed this replica's state: "
                + (self.objection or "members are down, or run other versions"),
            )

    def compare_at(self, request: CompareAt) -> None:
        """Take part in a round."""
        if request.group != self._group or self._config.compare_seconds is None:
            return
        if request.index == self._state.applied_index:
            self._send_hash(detailed=request.detailed)
        elif request.index > self._state.applied_index:
            self._wanted[request.index] = request.detailed
            if len(self._wanted) > _ROUNDS_KEPT:
                del self._wanted[min(self._wanted)]

    def receive(self, report: StateHash) -> None:
        """Take a member's hash, and judge this replica."""
        if report.group != self._group or self.differs.is_set():
            return
        reports = self._rounds.setdefault(report.index, {})
        reports[report.member] = report
        if len(self._rounds) > _ROUNDS_KEPT:
            del self._rounds[min(self._rounds)]
        own = reports.get(self._raft.member)
        if own is not None and report.index >= self._judged_index:
            self._judge(own, reports)

    def _send_hash(self, *, detailed: bool) -> None:
        began = self._now()
        try:
            report = self._hash(detailed=detailed)
        except SnapshotFailed:
            self._rest_seconds = _REST_SECONDS_MAX  # each attempt logs a traceback
            return
        self._began = self._now()
        self._rest_seconds = min(_REST_FACTOR * (self._began - began), _REST_SECONDS_MAX)
        self._send_to_others(report)
        self.receive(report)

    def _hash(self, *, detailed: bool) -> StateHash:
        state = self._state
        snapshot, data = state.snapshot()
        packed, forms = digest(data), None
        before = self._rounds.get(state.applied_index, {}).get(self._raft.member)
        if before is not None and before.packed == packed and before.detailed >= detailed:
            return before  # an idle group does not examine its state again
        if detailed and not 0 < self._too_large_bytes < 2 * len(data):
            forms = fingerprint(state.machine, snapshot, self._config.compare_values_max)
            self._too_large_bytes = 0 if forms else len(data)
        return StateHash(
            self._group,
            self._raft.member,
            state.applied_index,
            self._version,
            packed,
            detailed,
            forms and forms.hashed(),
        )

    def _send_to_others(self, message: object) -> None:
        for member, host in self._state.hosts.items():
            if member != self._raft.member:
                self._actor.send(Address(host, self._actor.name), message)

    def _judge(self, own: StateHash, reports: Mapping[int, StateHash]) -> None:
        for report in reports.values():
            self._explain(own, report)
        voters = self._raft.membership.active.voters
        votes = [reports[voter] for voter in voters if voter in reports]
        agreeing = [vote for vote in votes if _equal(own, vote)]
        differing = [vote for vote in votes if _equal(own, vote) is False]
        if 2 * len(agreeing) > len(voters):
            self._judged_index, self._agreed, self.objection = own.index, self._now(), ""
            self._logged.pop("unconfirmed", None)
        elif differing:
            self._judged_index = own.index
            hosts = " and ".join(self._host_of(vote) for vote in differing)
            self.objection = f"its state at position {own.index} differs from that of {hosts}"
            largest = max(sum(bool(_equal(one, other)) for other in differing) for one in differing)
            if 2 * largest > len(voters):
                self.objection += ", who are a majority"
                self.differs.set()
            elif len(agreeing) + len(differing) == len(voters):
                self.objection += ", and no state has a majority"
                self.differs.set()
            else:
                self.objection += ", and it waits for the other members to decide"

    def _explain(self, own: StateHash, report: StateHash) -> None:
        """Log it when the state of a member differs, or cannot be compared."""
        host, equal = self._host_of(report), _equal(own, report)
        if equal:
            self._logged.pop(host, None)
        elif equal is False:
            self._log_once(host, f"the state of {host} differs from this replica's", error=True)
        elif own.version != report.version:
            problem = "it runs another version of the state machine or of Python"
            self._log_once(host, f"the state of {host} is not compared: {problem}")
        elif own.detailed and report.detailed:
            self._log_once(
                host,
                f"the snapshot of {host} has other bytes than this replica's, and the state is too "
                "large to tell whether it differs: raise ReplicaConfig.compare_values_max",
                error=True,
            )

    def _host_of(self, report: StateHash) -> str:
        return self._state.hosts.get(report.member, f"member {report.member}")

    def _log_once(self, subject: str, text: str, *, error: bool = False) -> None:
        if subject not in self._logged or (error and self._logged[subject] != text):
            self._logged[subject] = text
            logger = self._actor.logger
            (logger.error if error else logger.warning)("%s", text)


def _bytes_differ(reports: Mapping[int, StateHash]) -> bool:
    """Return whether two members of one version have different snapshots."""
    snapshots = {(report.version, report.packed) for report in reports.values()}
    return len(snapshots) > len({version for version, _ in snapshots})


def _equal(one: StateHash, other: StateHash) -> bool | None:
    """Return whether two states are equal; None if their hashes cannot tell."""
    if one.packed == other.packed:
        return True
    if one.version != other.version or one.fingerprint is None or other.fingerprint is None:
        return None
    return one.fingerprint.matches(other.fingerprint)
