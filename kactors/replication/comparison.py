"""The comparison of live replicas, which stops one whose state differs from the majority's.

Each *replica* (or *member*) of a Raft group applies the same log to its copy of the user's state
machine. If that code is not deterministic, the copies drift apart unnoticed. This module detects
that on real ("live") hosts, as etcd's corruption check does. Simulations use
`kactors.replication.state_checker` instead. Each replica has one `Comparison`, and calls it after
each applied entry, at each tick of its clock, and with the messages of the others.

The leader begins a *round* by naming the last index of its log, which no member has passed yet.
Each member hashes its snapshot when it has applied that entry, and sends this *report* (a
`StateHash`) to all others. Nothing is written to the log.

Equal hashes prove equal states. Different hashes prove nothing, because equal states can have
different bytes, for example from the order of a set. So after a mismatch, rounds are *detailed*:
reports add a *fingerprint*, the hash of a canonical form of the state, which is expensive to
compute. Fingerprints are compared only between members with the same *version*, a hash of the code
that shapes the state.

Each member judges only itself, so a leader is judged like any other:

* If a majority of the voters has its state, it serves.
* If a majority has another state, or all voters have answered and no state has a majority, it
  stops for good.
* If a voter differs and the deciding ones have not answered, it refuses clients until they do.
"""

from collections.abc import Callable, Mapping, Sequence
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
#: A replica warns if no majority has confirmed its state for this time plus three rounds.
_PATIENCE_SECONDS: Final = 60.0


class Comparison:
    """Compares one live replica with the others.

    It implements `kactors.replication.state.Comparer`, some of whose hooks only simulations need.

    Args:
        actor: the replica.
        raft: its Raft state, for its role, its log and the voters.
        state: the user's state machine, with the hosts of the members.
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
        #: The rounds whose index is not applied here yet: by index, whether it is detailed.
        self._pending_rounds: dict[int, bool] = {}
        #: The reports of the latest rounds, by index and member.
        self._rounds: dict[int, dict[int, StateHash]] = {}
        #: The times of the last round, and of the last one in which a majority had this state.
        self._last_round_at = self._confirmed_at = self._now()
        #: The least time until the next round, which keeps hashing to about 1% of the time.
        self._rest_seconds = 0.0
        #: The size of the last snapshot that was too large for a fingerprint; 0 if it was not.
        self._too_large_bytes = 0
        #: The index of the last round with a verdict. Late reports must not overturn it.
        self._judged_index = 0
        #: The last message about each subject (a host, or "unconfirmed"), so as not to repeat it.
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
        if entry.index in self._pending_rounds:
            self._send_hash(detailed=self._pending_rounds.pop(entry.index))

    def ticked(self) -> None:
        """Begin a round if this replica leads and one is due; warn if rounds have no result."""
        if self._config.compare_seconds is None:
            return
        now = self._now()
        interval = max(self._config.compare_seconds, self._rest_seconds)
        if self._raft.role is Role.LEADER and now - self._last_round_at >= interval:
            self._last_round_at = now
            detailed = any(map(_bytes_differ, self._rounds.values()))
            request = CompareAt(self._group, self._raft.log.last_index, detailed)
            self._send_to_others(request)
            self.compare_at(request)
        if now - self._confirmed_at > _PATIENCE_SECONDS + 3 * interval:
            reason = self.objection or "members are down, or run other versions"
            self._log_once(
                "unconfirmed",
                f"for over a minute no majority has confirmed this replica's state: {reason}",
            )

    def compare_at(self, request: CompareAt) -> None:
        """Take part in a round: report now or when its index is applied, unless that is past."""
        if request.group != self._group or self._config.compare_seconds is None:
            return
        if request.index == self._state.applied_index:
            self._send_hash(detailed=request.detailed)
        elif request.index > self._state.applied_index:
            self._pending_rounds[request.index] = request.detailed
            if len(self._pending_rounds) > _ROUNDS_KEPT:
                del self._pending_rounds[min(self._pending_rounds)]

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
        """Send this replica's report to the others, and count it in its own round."""
        began = self._now()
        try:
            report = self._own_report(detailed=detailed)
        except SnapshotFailed:
            self._rest_seconds = _REST_SECONDS_MAX  # each attempt logs a traceback
            return
        self._last_round_at = self._now()
        self._rest_seconds = min(_REST_FACTOR * (self._last_round_at - began), _REST_SECONDS_MAX)
        self._send_to_others(report)
        self.receive(report)

    def _own_report(self, *, detailed: bool) -> StateHash:
        """Return the report on the present state; raise `SnapshotFailed` if ``snapshot`` fails."""
        state = self._state
        snapshot, data = state.snapshot()
        packed = digest(data)
        before = self._rounds.get(state.applied_index, {}).get(self._raft.member)
        if before is not None and before.packed == packed and (before.detailed or not detailed):
            return before  # an idle group does not examine its state again
        # A state that was too large for a fingerprint is tried again when it has shrunk to half.
        is_too_large = 0 < self._too_large_bytes < 2 * len(data)
        hashed_fingerprint = None
        if detailed and not is_too_large:
            canonical = fingerprint(state.machine, snapshot, self._config.compare_values_max)
            if canonical is None:
                self._too_large_bytes = len(data)
            else:
                self._too_large_bytes = 0
                hashed_fingerprint = canonical.hashed()
        return StateHash(
            self._group,
            self._raft.member,
            state.applied_index,
            self._version,
            packed,
            detailed,
            hashed_fingerprint,
        )

    def _send_to_others(self, message: object) -> None:
        for member, host in self._state.hosts.items():
            if member != self._raft.member:
                self._actor.send(Address(host, self._actor.name), message)

    def _judge(self, own: StateHash, reports: Mapping[int, StateHash]) -> None:
        """Decide from the reports of one round whether this replica serves, waits or stops."""
        for report in reports.values():
            self._log_difference(own, report)
        voters = self._raft.membership.active.voters
        votes = [reports[voter] for voter in voters if voter in reports]
        # A vote that cannot be compared with this replica's is in neither list.
        agreeing = [vote for vote in votes if _equal(own, vote)]
        differing = [vote for vote in votes if _equal(own, vote) is False]
        if 2 * len(agreeing) > len(voters):
            self._judged_index = own.index
            self._confirmed_at = self._now()
            self.objection = ""
            self._logged.pop("unconfirmed", None)
        elif differing:
            self._judged_index = own.index
            hosts = " and ".join(self._host_of(vote) for vote in differing)
            self.objection = f"its state at position {own.index} differs from that of {hosts}"
            if 2 * _largest_agreement(differing) > len(voters):
                self.objection += ", who are a majority"
                self.differs.set()
            elif len(agreeing) + len(differing) == len(voters):
                self.objection += ", and no state has a majority"
                self.differs.set()
            else:
                self.objection += ", and it waits for the other members to decide"

    def _log_difference(self, own: StateHash, report: StateHash) -> None:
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
        """Log the first message about a subject, and later only errors with another text."""
        if subject not in self._logged or (error and self._logged[subject] != text):
            self._logged[subject] = text
            if error:
                self._actor.logger.error("%s", text)
            else:
                self._actor.logger.warning("%s", text)


def _bytes_differ(reports: Mapping[int, StateHash]) -> bool:
    """Return whether two members of one version have different snapshots."""
    snapshots = {(report.version, report.packed) for report in reports.values()}
    return len(snapshots) > len({version for version, _ in snapshots})


def _largest_agreement(reports: Sequence[StateHash]) -> int:
    """Return the greatest number of these reports that have the same state."""
    largest = 0
    for report in reports:
        equal = [other for other in reports if _equal(report, other)]
        largest = max(largest, len(equal))
    return largest


def _equal(one: StateHash, other: StateHash) -> bool | None:
    """Return whether two states are equal; None if their hashes cannot tell."""
    if one.packed == other.packed:
        return True
    if one.version != other.version or one.fingerprint is None or other.fingerprint is None:
        return None
    return one.fingerprint.matches(other.fingerprint)
