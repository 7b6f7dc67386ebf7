"""Alarms: problems of the cluster, because of which some requests are refused.

Source: ``server/etcdserver/api/v3alarm`` and ``apply/uber_apply.go`` of etcd.
"""

from collections.abc import Iterable
from typing import Final

from kactors.etcd.errors import CorruptCluster, NoSpace
from kactors.etcd.member_url import DEFAULT_QUOTA_BYTES
from kactors.etcd.messages.kv import Compact, DeleteRange, Operation, Put, Txn
from kactors.etcd.messages.lease import LeaseExpire, LeaseGrant, LeaseRevoke
from kactors.etcd.messages.maintenance import ActiveAlarm, Alarm, AlarmAction, AlarmType
from kactors.etcd.mvcc.kvstore import VERSION_OVERHEAD_BYTES
from kactors.interpreter import classes

#: Requests that are refused while members hold different data: they would spread the damage.
_TOUCHING_DATA: Final = (Put, DeleteRange, Txn, Compact, LeaseGrant, LeaseRevoke, LeaseExpire)


class Alarms:
    """The active alarms, a part of the replicated state."""

    def __init__(self, active: Iterable[ActiveAlarm] = ()) -> None:
        self._active = dict.fromkeys(active)

    @property
    def active(self) -> tuple[ActiveAlarm, ...]:
        """All active alarms, sorted by member and type."""
        return tuple(sorted(self._active, key=lambda alarm: (alarm.member_id, alarm.alarm)))

    def is_on(self, kind: AlarmType) -> bool:
        """Return whether any member has an active alarm of a type."""
        return any(alarm.alarm is kind for alarm in self._active)

    def handle(self, request: Alarm) -> tuple[ActiveAlarm, ...]:
        """Execute an `Alarm` request; return the listed, activated or deactivated alarms."""
        if request.action is AlarmAction.ACTIVATE:
            if request.alarm is AlarmType.NONE:
                return ()
            raised = ActiveAlarm(request.member_id, request.alarm)
            self._active[raised] = None
            return (raised,)
        meant = tuple([alarm for alarm in self.active if _request_matches_alarm(request, alarm)])
        if request.action is AlarmAction.DEACTIVATE:
            for alarm in meant:
                del self._active[alarm]
        return meant

    def check_readable(self) -> None:
        """Raise an error if the data may be corrupt.

        Raises:
            CorruptCluster: members have different data.
        """
        if self.is_on(AlarmType.CORRUPT):
            raise CorruptCluster

    def check_writable(self, command: object) -> None:
        """Raise an error if an active alarm forbids a command.

        Raises:
            CorruptCluster: members have different data.
            NoSpace: the command would add data, and a storage quota is exhausted.
        """
        if not self._active:
            return
        if isinstance(command, _TOUCHING_DATA):
            self.check_readable()
        if self.is_on(AlarmType.NOSPACE) and cost_bytes(command):
            raise NoSpace


def _request_matches_alarm(request: Alarm, alarm: ActiveAlarm) -> bool:
    return request.member_id in (0, alarm.member_id) and request.alarm in (
        AlarmType.NONE,
        alarm.alarm,
    )


LEASE_BYTES = 64


@classes.frozen
class Quota:
    """The maximum size of a store in bytes; 0 for no limit.

    A member compares before it proposes; when a request would not fit it raises the alarm NOSPACE
    through the log, and from then on every member refuses what costs anything, at the same place of
    the log. Deletions, compactions and reads cost nothing.

    Source: ``server/storage/quota.go`` of etcd.
    """

    bytes_max: int = DEFAULT_QUOTA_BYTES

    def allows(self, request: object, size_bytes: int) -> bool:
        """Return whether a store of ``size_bytes`` has space for the data in ``request``."""
        cost = cost_bytes(request)
        return not cost or not self.bytes_max or size_bytes + cost <= self.bytes_max


def cost_bytes(request: object) -> int:
    """Return how many bytes a request can add to a store; for a transaction, the larger branch."""
    match request:
        case Put():
            return VERSION_OVERHEAD_BYTES + len(request.key) + len(request.value)
        case Txn():
            return max(_branch_cost_bytes(request.success), _branch_cost_bytes(request.failure))
        case LeaseGrant():
            return LEASE_BYTES
        case _:
            return 0


def _branch_cost_bytes(branch: Iterable[Operation]) -> int:
    return sum(map(cost_bytes, branch))
