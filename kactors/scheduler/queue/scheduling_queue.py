"""The scheduling queue: pods without a node, in an active, a backoff and an unschedulable part.

Each pod is in one of these states:

* *gated*: a PreEnqueue plugin excludes it;
* *active*: it can be scheduled, by priority;
* *in flight*: it was popped, and the attempt to schedule it has not ended;
* *backoff*: it failed, a relevant event has happened since, and its backoff has not ended;
* *unschedulable*: it failed, and no event has happened since that could change the result.

Source: kubernetes pkg/scheduler/backend/queue/scheduling_queue.go.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Any, Final

from kactors.interpreter import classes
from kactors.scheduler.config import SchedulerConfig
from kactors.scheduler.framework.plugin import PreEnqueuePlugin, QueueSortPlugin
from kactors.scheduler.pod_info import PodInfo
from kactors.scheduler.queue.backoff_queue import BackoffQueue, Heap
from kactors.scheduler.queue.events import Happening, InFlight, changes_of_pod
from kactors.scheduler.queue.hints import Hints, Strategy
from kactors.scheduler.queue.nominator import Nominator, QueuedPod


@classes.frozen
class QueueContents:
    """The number of pods in each part of the queue."""

    active: int
    backoff: int
    unschedulable: int
    gated: int
    in_flight: int


class SchedulingQueue:
    """The scheduling queue, shared by all profiles.

    Attributes:
        place_of: if set, as in the replay of a trace, it gives each pod's place in the queue, and
            so replaces the QueueSort plugin and the backoff of pods that found no node.
    """

    #: The period of the check for pods that have been unschedulable for too long.
    FLUSH_INTERVAL_NS: Final = 30_000_000_000
    _RETURNS_MAX: Final = 16

    def __init__(
        self,
        *,
        sort: QueueSortPlugin,
        pre_enqueue: Mapping[str, Sequence[PreEnqueuePlugin]],
        hints: Hints,
        nominator: Nominator,
        config: SchedulerConfig,
    ) -> None:
        self.place_of: Callable[[PodInfo], tuple[Any, ...]] | None = None
        self._sort = sort
        self._pre_enqueue = pre_enqueue
        self._hints = hints
        self._nominator = nominator
        self._flush_ns = config.unschedulable_flush_ns
        self._active: Heap[QueuedPod] = Heap()
        self._backoff = BackoffQueue(
            config.pod_initial_backoff_ns, config.pod_max_backoff_ns, sort.sort_key
        )
        self._waiting = UnschedulablePods()
        self._in_flight = InFlight()
        self._popped: dict[str, QueuedPod] = {}
        self._next_flush_ns: int | None = None

    # -- the pods' own changes -------------------------------------------------------------

    def add(self, pod: PodInfo, now_ns: int) -> None:
        """Add a new pod."""
        self._nominator.nominate(pod)
        self._move_to_active(QueuedPod(pod, added_ns=now_ns, timestamp_ns=now_ns))

    def update(self, pod: PodInfo, now_ns: int) -> None:
        """Replace a pod by its new state, and add it if it is missing."""
        uid = pod.uid
        if uid in self._in_flight:
            queued = self._popped[uid]
            for event in changes_of_pod(queued.pod, pod):
                self._in_flight.happened(Happening(event, queued.pod, pod, only_for=uid))
            self._nominator.update(pod, queued.pod)
            queued.pod = pod
            return
        waiting = self._active.get(uid)
        if waiting is not None:
            self._nominator.update(pod, waiting.pod)
            waiting.pod = pod
            self._active.add(uid, self._active_key(waiting), waiting)
            return
        waiting = self._backoff.get(uid)
        if waiting is not None:
            self._nominator.update(pod, waiting.pod)
            waiting.pod = pod
            self._backoff.add(waiting)
            return
        waiting = self._waiting.get(uid)
        if waiting is not None:
            old, waiting.pod = waiting.pod, pod
            self._nominator.update(pod, old)
            self._update_waiting(waiting, old, now_ns)
            return
        self.add(pod, now_ns)

    def update_assumed(self, pod: PodInfo) -> None:
        """Keep the new state of a pod that is being bound, in case it has to be tried again."""
        if pod.uid in self._popped:
            self._popped[pod.uid].pod = pod

    def find(self, uid: str) -> PodInfo | None:
        """Return the newest known state of a queued pod; None if it is not queued."""
        queued = (
            self._popped.get(uid)
            or self._active.get(uid)
            or self._backoff.get(uid)
            or self._waiting.get(uid)
        )
        return None if queued is None else queued.pod

    def unschedulable(self, uid: str) -> QueuedPod | None:
        """Return the entry of a pod that waits for an event; None if it is elsewhere."""
        return self._waiting.get(uid)

    def delete(self, uid: str) -> None:
        """Remove a pod that was deleted or has a node; no error if it is unknown."""
        if self._nominator.highest:
            self._nominator.withdraw(uid)
        if uid in self._popped:
            self.done(uid)
        elif uid in self._active.names:
            self._active.remove(uid)
        elif uid in self._backoff.names:
            self._backoff.remove(uid)
        elif uid in self._waiting.names:
            self._waiting.remove(uid)

    # -- attempts --------------------------------------------------------------------------

    def pop(self, now_ns: int) -> QueuedPod | None:
        """Return the next pod to schedule; None if none is ready.

        If no other pod is ready, one whose backoff has not ended is returned. The caller must pass
        every popped pod to `requeue` or `done`.
        """
        self.flush(now_ns)
        queued = self._active.pop() or self._backoff.pop_early()
        return None if queued is None else self._move_to_in_flight(queued)

    def take(self, uid: str) -> QueuedPod | None:
        """Return a particular pod to schedule; None if it is not in the queue.

        Gated pods are not returned.
        """
        waiting = self._waiting.get(uid)
        if waiting is not None and waiting.gated_by:
            return None
        queued = self._active.remove(uid) or self._backoff.remove(uid) or self._waiting.remove(uid)
        return None if queued is None else self._move_to_in_flight(queued)

    def _move_to_in_flight(self, queued: QueuedPod) -> QueuedPod:
        queued.attempts += 1
        queued.rejected_by = queued.pending_by = frozenset()
        queued.gated_by = ""
        self._in_flight.add(queued.pod.uid)
        self._popped[queued.pod.uid] = queued
        return queued

    def done(self, uid: str) -> None:
        """End the attempt for a pod that needs no retry."""
        self._in_flight.done(uid)
        self._popped.pop(uid, None)

    def requeue(self, queued: QueuedPod, now_ns: int) -> None:
        """End a failed attempt, and queue the pod again by the plugins that rejected it."""
        uid = queued.pod.uid
        if uid not in self._in_flight:
            return  # It was deleted meanwhile.
        queued.timestamp_ns = now_ns
        queued.backoff_until_ns = None
        if queued.rejected_by or queued.pending_by:
            queued.unschedulable_count += 1
            queued.error_count = 0
            strategy = max(
                (self._hints.strategy(queued, event) for event in self._in_flight.events_for(uid)),
                default=Strategy.SKIP,
            )
        else:
            queued.error_count += 1
            strategy = Strategy.AFTER_BACKOFF
        self.done(uid)
        self._nominator.update(queued.pod)
        self._requeue(queued, strategy, now_ns)

    # -- what happens in the cluster -------------------------------------------------------

    def move_all(
        self,
        happening: Happening,
        now_ns: int,
        worth: Callable[[PodInfo], bool] | None = None,
    ) -> int:
        """Move the pods that an event may help; return their number.

        Args:
            now_ns: the time.
            worth: a quick check before the queueing hints are called.
        """
        self._in_flight.happened(happening)
        moved = 0
        if not self._waiting.names:
            return moved
        plugins = self._hints.interested(happening.event)
        for queued in self._waiting if plugins is None else self._waiting.refused_by(plugins):
            if worth is not None and not worth(queued.pod):
                continue
            strategy = self._hints.strategy(queued, happening)
            if strategy is not Strategy.SKIP:
                self._waiting.remove(queued.pod.uid)
                self._requeue(queued, strategy, now_ns)
                moved += queued.pod.uid not in self._waiting
        return moved

    def activate(self, uid: str) -> None:
        """Let a pod be tried without an event or a backoff."""
        queued = self._waiting.remove(uid) or self._backoff.remove(uid)
        if queued is not None:
            self._move_to_active(queued)

    def reorder(self, uid: str) -> None:
        """Ask `place_of` again for a pod; no error if it is not ready to be tried."""
        if (queued := self._active.get(uid)) is not None:
            self._active.add(uid, self._active_key(queued), queued)

    def back_off(self, uid: str, now_ns: int) -> None:
        """Move a pod to the backoff queue after an error.

        This is for failures after an attempt. Upstream retries the pod at once (``Activate``),
        which never ends if the next attempt fails without any time passing.
        """
        queued = self._waiting.remove(uid) or self._backoff.remove(uid)
        if queued is not None:
            queued.timestamp_ns = now_ns
            queued.backoff_until_ns = None
            queued.error_count += 1
            self._requeue(queued, Strategy.AFTER_BACKOFF, now_ns)

    # -- time ------------------------------------------------------------------------------

    def flush(self, now_ns: int) -> None:
        """Move pods whose backoff has ended, or that have waited for an event for five minutes."""
        if self._backoff.names:
            while (queued := self._backoff.pop_ready(now_ns)) is not None:
                self._move_to_active(queued)
        if self._next_flush_ns is None:
            self._next_flush_ns = now_ns + self.FLUSH_INTERVAL_NS
        if now_ns < self._next_flush_ns:
            return
        elapsed_ns = now_ns - self._next_flush_ns + self.FLUSH_INTERVAL_NS
        self._next_flush_ns = now_ns + self.FLUSH_INTERVAL_NS
        for queued in self._waiting:
            overdue_ns = now_ns - queued.timestamp_ns - self._flush_ns
            # A pod that stays gated keeps its timestamp, so it is due once in each further period.
            if overdue_ns > 0 and (
                not queued.gated_by or (overdue_ns - 1) % (self._flush_ns or 1) < elapsed_ns
            ):
                self._waiting.remove(queued.pod.uid)
                self._requeue(queued, Strategy.AFTER_BACKOFF, now_ns)

    def next_flush_ns(self) -> int | None:
        """Return when `flush` will next have an effect, without further events; None for never."""
        times = [self._backoff.next_ready_ns(), self._next_flush_ns if len(self._waiting) else None]
        return min((time for time in times if time is not None), default=None)

    # -- looking in ------------------------------------------------------------------------

    def __len__(self) -> int:
        """Return the number of pods without a node, including those being scheduled."""
        return len(self._active) + len(self._backoff) + len(self._waiting) + len(self._in_flight)

    def __contains__(self, uid: object) -> bool:
        return (
            uid in self._active.names
            or uid in self._popped
            or uid in self._backoff.names
            or uid in self._waiting.names
        )

    @property
    def has_ready(self) -> bool:
        """Return whether `pop` would return a pod now."""
        return bool(len(self._active) or len(self._backoff))

    def pending(self) -> QueueContents:
        """Return the number of pods in each part of the queue."""
        gated = sum(1 for queued in self._waiting if queued.gated_by)
        return QueueContents(
            active=len(self._active),
            backoff=len(self._backoff),
            unschedulable=len(self._waiting) - gated,
            gated=gated,
            in_flight=len(self._in_flight),
        )

    # -- below -----------------------------------------------------------------------------

    def _update_waiting(self, queued: QueuedPod, old: PodInfo, now_ns: int) -> None:
        for event in changes_of_pod(old, queued.pod):
            strategy = self._hints.strategy(queued, Happening(event, old, queued.pod))
            if strategy is not Strategy.SKIP:
                self._waiting.remove(queued.pod.uid)
                self._requeue(queued, strategy, now_ns)
                return

    def _requeue(self, queued: QueuedPod, strategy: Strategy, now_ns: int) -> None:
        if strategy is Strategy.SKIP:
            self._waiting.add(queued)
            return
        has_place = self.place_of is not None and not queued.error_count
        if has_place and now_ns > queued.timestamp_ns:
            queued.unschedulable_count = 0  # Only the failures of one instant count.
        # Pods that keep waking each other in one instant back off, or they would block others.
        if has_place and queued.unschedulable_count < self._RETURNS_MAX:
            self._move_to_active(queued)
        elif strategy is Strategy.AFTER_BACKOFF and self._backoff.backs_off(queued, now_ns):
            if not self._is_gated(queued):
                self._backoff.add(queued)
        else:
            self._move_to_active(queued)

    def _move_to_active(self, queued: QueuedPod) -> None:
        if not self._is_gated(queued):
            self._active.add(queued.pod.uid, self._active_key(queued), queued)

    def _active_key(self, queued: QueuedPod) -> tuple[Any, ...]:
        return self.place_of(queued.pod) if self.place_of else self._sort.sort_key(queued)

    def _is_gated(self, queued: QueuedPod) -> bool:
        """Run the PreEnqueue plugins; return whether one of them rejects the pod."""
        for plugin in self._pre_enqueue.get(queued.pod.needs.scheduler_name, ()):
            if plugin.pre_enqueue(queued.pod) is not None:
                queued.gated_by = plugin.name
                queued.rejected_by = frozenset((plugin.name,))
                self._waiting.add(queued)
                return True
        queued.gated_by = ""
        return False


class UnschedulablePods:
    """The unschedulable pods, by uid and by the plugins that rejected them.

    Most events interest few plugins, and most waiting pods wait for others: looking at all of them
    for each pod that is bound elsewhere would take longer than scheduling.

    Source: kubernetes pkg/scheduler/backend/queue/unschedulable_pods.go; the index is ours.

    Attributes:
        names: their uids; a look at it is faster than a call of a method.
    """

    def __init__(self) -> None:
        self._sequence = 0
        self._pods: dict[str, tuple[int, QueuedPod]] = {}
        self.names = self._pods.keys()
        self._by_plugin: dict[str, dict[str, None]] = {}

    def __len__(self) -> int:
        return len(self._pods)

    def __contains__(self, uid: object) -> bool:
        return uid in self._pods

    def __iter__(self) -> Iterator[QueuedPod]:
        """Yield the pods, longest waiting first."""
        return iter([queued for _, queued in self._pods.values()])

    def get(self, uid: str) -> QueuedPod | None:
        """Return a pod; None if it is not here."""
        entry = self._pods.get(uid)
        return None if entry is None else entry[1]

    def add(self, queued: QueuedPod) -> None:
        """Add a pod, whose rejecting plugins must not change while it is here."""
        uid = queued.pod.uid
        self.remove(uid)
        self._sequence += 1
        self._pods[uid] = (self._sequence, queued)
        for plugin in sorted(queued.rejected_by | queued.pending_by):
            self._by_plugin.setdefault(plugin, {})[uid] = None

    def remove(self, uid: str) -> QueuedPod | None:
        """Remove a pod and return it; None if it is not here."""
        entry = self._pods.pop(uid, None)
        if entry is None:
            return None
        queued = entry[1]
        for plugin in queued.rejected_by | queued.pending_by:
            del self._by_plugin[plugin][uid]
        return queued

    def refused_by(self, plugins: Iterable[str]) -> list[QueuedPod]:
        """Return the pods that at least one of these plugins rejected, longest waiting first."""
        uids: dict[str, None] = {}
        for plugin in plugins:
            if plugin in self._by_plugin:
                uids |= self._by_plugin[plugin]
        return [
            queued for _, queued in sorted(map(self._pods.__getitem__, uids), key=_sequence_number)
        ]


def _sequence_number(entry: tuple[int, QueuedPod]) -> int:
    return entry[0]
