"""The order in which kube-scheduler would try the waiting pods, without all of its attempts.

Whenever a pod ends, kube-scheduler tries all pods that lack room: a *pass*. Those whose backoff
has ended come first, and the others in the order in which it ends; then the QueueSort plugin
decides, usually by priority and the time of the last attempt. After a few passes a pod has the
longest backoff. All such pods keep their order from pass to pass, so only *young* ones can move.

Source: kubernetes pkg/scheduler/backend/queue/scheduling_queue.go (AddUnschedulableIfNotPresent)
and backoff_queue.go (lessBackoffCompletedWithPriority). ADR 64 has the reasons.
"""

from collections.abc import Iterable
from typing import Any

import attrs

from kactors.scheduler.core import SchedulerCore
from kactors.scheduler.pod_groups import group_of
from kactors.scheduler.pod_info import PodInfo
from kactors.scheduler.queue.backoff_queue import BackoffQueue
from kactors.scheduler.queue.nominator import QueuedPod

#: A `_Waiter`'s lag, the key of the QueueSort plugin, its rank, and its UID.
Place = tuple[int, tuple[Any, ...], int, str]


@attrs.define
class _Waiter:
    """A pod without a node.

    Attributes:
        timestamp_ns, rank: they order pods as the times of their last attempts would.
        lag_ns: how much later than that of the old pods its backoff ends in this pass.
    """

    arrived_ns: int
    timestamp_ns: int
    rank: int
    failures: int = 0
    lag_ns: int = 0


class RetryOrder:
    """The places of the waiting pods of a replay, whether they are in the queue or the backlog.

    Attributes:
        sort: the QueueSort plugin.
    """

    def __init__(self, core: SchedulerCore) -> None:
        self.sort = next(iter(core.frameworks.values())).plugins.queue_sort[0]
        self._core = core
        self._waiters: dict[str, _Waiter] = {}
        self._young: dict[str, _Waiter] = {}
        self._passed_ns = self._last_rank = self._first_rank = 0

    def add(self, uid: str, now_ns: int) -> None:
        """Put a new pod behind all others."""
        self._last_rank += 1
        self._waiters[uid] = self._young[uid] = _Waiter(now_ns, now_ns, self._last_rank)

    def remove(self, uid: str) -> None:
        """Forget a pod; no error if it does not wait."""
        self._waiters.pop(uid, None)
        self._young.pop(uid, None)

    def failed(self, uid: str) -> None:
        """Count the first attempt of a pod, so that it backs off in a pass of the same instant."""
        if waiter := self._young.get(uid):
            waiter.failures = waiter.failures or 1

    def is_behind(self, uid: str) -> bool:
        """Return whether the backoff of a pod puts it behind the old ones in this pass."""
        return self._waiters[uid].lag_ns > 0

    def place_of(self, pod: PodInfo) -> Place:
        """Return the place of a waiting pod."""
        uid = pod.uid
        if name := group_of(pod):
            # A gang has one place, so that the member which did not fit is tried first next time.
            first = next(iter(self._core.groups.members(pod.namespace, name)), uid)
            uid = first if first in self._waiters else uid
        waiter = self._waiters[uid]
        key = self.sort.sort_key(QueuedPod(pod, waiter.arrived_ns, waiter.timestamp_ns))
        return waiter.lag_ns, key, waiter.rank, uid

    def followers(self, uid: str) -> Iterable[str]:
        """Return the queued pods that have the place of a pod: itself, or the gang it leads."""
        pod = self._core.queue.find(uid)
        if pod is None or not (name := group_of(pod)):
            return (uid,)
        members = self._core.groups.members(pod.namespace, name)
        return members if next(iter(members), None) == uid else (uid,)

    def begin_pass(self, now_ns: int) -> list[str]:
        """Count an attempt for every pod; return the UIDs of those that get another place."""
        config, window_ns = self._core.config, BackoffQueue.WINDOW_NS
        initial_ns, longest_ns = config.pod_initial_backoff_ns, config.pod_max_backoff_ns

        def ready_ns(end_ns: int) -> int:
            # Backoffs end in whole windows, and all that have ended are equal.
            return max(end_ns // window_ns, now_ns // window_ns - 1) * window_ns

        moved, old_ns = [], ready_ns(self._passed_ns + longest_ns)
        for uid, waiter in tuple(self._young.items()):
            # A pod is also tried when it arrives.
            waiter.failures = waiter.failures or int(waiter.arrived_ns < now_ns)
            backoff_ns = min((initial_ns << waiter.failures) // 2, longest_ns)
            tried_ns = max(waiter.arrived_ns, self._passed_ns)
            end_ns = tried_ns + backoff_ns if waiter.failures else -window_ns
            lag_ns = ready_ns(end_ns) - old_ns
            if lag_ns or waiter.lag_ns:
                moved.append(uid)
            if not lag_ns and waiter.failures and backoff_ns == longest_ns:
                del self._young[uid]
            waiter.lag_ns = lag_ns
            waiter.failures += 1
        self._passed_ns = now_ns
        self._renumber([self._waiters[uid] for uid in moved], now_ns)
        return moved

    def _renumber(self, waiters: list[_Waiter], now_ns: int) -> None:
        """Keep the pods that are tried before or after the old ones there in later passes."""
        waiters.sort(key=lambda waiter: (waiter.lag_ns, waiter.rank))
        for waiter in reversed(waiters):
            if waiter.lag_ns < 0:
                self._first_rank -= 1
                waiter.timestamp_ns = waiter.rank = self._first_rank
        for waiter in waiters:
            if waiter.lag_ns > 0:
                self._last_rank += 1
                waiter.timestamp_ns, waiter.rank = now_ns, self._last_rank
