"""The pods that wait to be scheduled, and the waiting times of the measured ones.

Source: kubernetes test/integration/scheduler_perf/executor.go (``runBarrierOp``,
``waitUntilPodsScheduledInNamespace``).
"""

from collections.abc import Collection, Iterator, Mapping

import attrs

from kactors.api.labels import LabelSelector
from kactors.api.meta import get_condition, key_of
from kactors.api.objects import Object, field
from kactors.bench.clock import Clock
from kactors.bench.errors import Stuck
from kactors.bench.notices import doubt
from kactors.bench.progress import Progress
from kactors.bench.results.record import WorkloadRecord
from kactors.bench.workloads.config import Collected
from kactors.bench.workloads.operations import Barrier, CreatePods
from kactors.runtime import Event


@attrs.define(eq=False)
class Goal:
    """The number of scheduled, or attempted, pods in a namespace for which an operation waits.

    Any pods count, so those that fit nowhere do not hold up others in their namespace. The wait
    also ends when none of the pods that were pending is left, as after their preemption.

    Attributes:
        reached: the keys of the pods that count.
        left: the keys of the pods that were pending at the beginning, and still are.
    """

    namespace: str
    count: int
    attempted: bool = False
    selector: LabelSelector | None = None
    reached: set[str] = attrs.field(factory=set)
    left: dict[str, None] = attrs.field(factory=dict)

    @property
    def is_met(self) -> bool:
        """Whether the wait is over."""
        return len(self.reached) >= self.count or not self.left


def stuck(keys: Collection[str], state: str, reason: str) -> Stuck:
    """Return the error for pods that stay pending, with the scheduler's reason for the first."""
    cause = (
        f"({reason.rstrip('.')}): give the workload nodes on which they fit, or fewer pods"
        if reason
        else "(the scheduler never tried it): check its schedulerName, gates and PodGroup"
    )
    return Stuck(f"{len(keys)} pods {state}, the first of them {next(iter(keys))} {cause}")


class PendingPods:
    """The pods without a node, and those without a scheduling attempt.

    Args:
        record: receives the throughput and the waiting times.
        clock: measures the waiting times.

    Attributes:
        collected: selects the measured pods; None outside of the measurement.
    """

    def __init__(self, record: WorkloadRecord, clock: Clock) -> None:
        self.collected: Collected | None = None
        self._record = record
        self._clock = clock
        self._unbound: dict[str, str] = {}
        self._untried: dict[str, str] = {}
        self._created_ns: dict[str, int] = {}
        self._labels: dict[str, Mapping[str, str]] = {}
        self._existing: dict[str, dict[str, None]] = {}  # by namespace
        self._namespace_of: dict[str, str] = {}
        self._unwaited: dict[str, int] = {}  # pods for the next barrier, by namespace
        self._goal: Goal | None = None

    def created(
        self,
        key: str,
        namespace: str,
        labels: Mapping[str, str] | None = None,
        now_ns: int | None = None,
        *,
        has_node: bool = False,
    ) -> None:
        """Add a pod that is about to be created, by default at the clock's time."""
        self._namespace_of[key] = namespace
        self._existing.setdefault(namespace, {})[key] = None
        if not has_node:
            self._unbound[key] = self._untried[key] = namespace
        if labels:
            self._labels[key] = labels
        self._created_ns[key] = self._clock() if now_ns is None else now_ns

    def tried(self, key: str) -> bool:
        """Record a scheduling attempt; return whether it is the pod's first."""
        namespace = self._untried.pop(key, None)
        if namespace is not None and self._goal is not None and self._goal.attempted:
            self._count(self._goal, key, namespace)
        return namespace is not None

    def bound(self, key: str, *, skipped_ns: int = 0) -> bool:
        """Record that a pod has a node; return whether this was unknown.

        Args:
            skipped_ns: the offset of the clock from that of the machine, because of skipped delays.
        """
        namespace = self._unbound.pop(key, None)
        if namespace is not None and self._goal is not None:
            self._count(self._goal, key, namespace)
        wanted = self.collected
        if (
            namespace is not None
            and wanted is not None
            and wanted.counts(namespace, self._labels.get(key))
        ):
            throughput = self._record.throughput
            assert throughput is not None, "measured pods are created after the clock was started"
            now_ns = self._clock()
            throughput.scheduled(now_ns - skipped_ns)
            self._record.waits.observe((now_ns - self._created_ns[key]) / 1e9)
        return namespace is not None

    def removed(self, key: str) -> None:
        """Remove a deleted pod."""
        self._untried.pop(key, None)
        self._unbound.pop(key, None)
        self._labels.pop(key, None)
        self._created_ns.pop(key, None)
        if (namespace := self._namespace_of.pop(key, None)) is not None:
            del self._existing[namespace][key]
        if self._goal is not None:
            self._goal.reached.discard(key)
            self._goal.left.pop(key, None)

    def goals(self, operation: Barrier | CreatePods) -> Iterator[Goal]:
        """Yield what an operation waits for; each goal is kept up to date until the next one."""
        if isinstance(operation, Barrier):
            namespaces = operation.namespaces or tuple(self._unwaited)
            count_of = self._unwaited.get if operation.attempted else self._unwaited.pop
            for name in namespaces:
                count = count_of(name, 0)
                yield self._track(Goal(name, count, operation.attempted, operation.selector))
        elif operation.goes_on:
            before = self._unwaited.get(operation.namespace, 0)
            self._unwaited[operation.namespace] = before + operation.count
        else:
            yield self._track(Goal(operation.namespace, operation.count))
        self._goal = None

    def _track(self, goal: Goal) -> Goal:
        pending = self.left((goal.namespace,), attempted=goal.attempted, selector=goal.selector)
        goal.left = dict.fromkeys(pending)
        for key in self._existing.get(goal.namespace, ()):
            if key not in goal.left:
                self._count(goal, key, goal.namespace)
        self._goal = goal
        return goal

    def _count(self, goal: Goal, key: str, namespace: str) -> None:
        if namespace == goal.namespace and (
            goal.selector is None or goal.selector.matches(self._labels.get(key) or {})
        ):
            goal.reached.add(key)
            goal.left.pop(key, None)

    def warn_if_pending(self, operation: CreatePods, keys: list[str]) -> None:
        """Warn if other pods have ended an operation's wait before its own were scheduled."""
        if pending := sum(key in self._unbound for key in keys):
            text = (
                f"step {operation.index} ended with {pending} of its {len(keys)} pods pending: as "
                f"upstream, it waits for any {len(keys)} pods of namespace {operation.namespace}; "
                "give the step its own namespace to wait for its own pods"
            )
            self._record.warnings.append(doubt("pending-pods", text))

    def is_left(self, key: str, *, attempted: bool = False) -> bool:
        """Return whether a pod has no node, or, if ``attempted``, no scheduling attempt."""
        return key in (self._untried if attempted else self._unbound)

    def left(
        self,
        namespaces: tuple[str, ...],
        *,
        attempted: bool = False,
        selector: LabelSelector | None = None,
    ) -> list[str]:
        """Return the pending pods in these namespaces (empty for all), the oldest first."""
        waiting = self._untried if attempted else self._unbound
        return [
            key
            for key, pod_namespace in waiting.items()
            if (not namespaces or pod_namespace in namespaces)
            and (selector is None or selector.matches(self._labels.get(key) or {}))
        ]


#: Pods between two progress reports.
_EVERY = 50


class PodWatcher(PendingPods):
    """Updates the pending pods from an informer.

    `created` must be called before a pod is created.
    """

    def __init__(self, record: WorkloadRecord, progress: Progress, clock: Clock) -> None:
        super().__init__(record, clock)
        self._progress = progress
        self._changed = Event()

    async def wait(self, namespaces: tuple[str, ...]) -> None:
        """Wait until all pods that are pending now have a node."""
        for key in self.left(namespaces):
            while self.is_left(key):  # one by one: later pods wait no more
                changed = self._changed = Event()
                await changed.wait()

    async def reach(self, goal: Goal) -> None:
        """Wait until the latest of the `goals` is met."""
        while not goal.is_met:
            changed = self._changed = Event()
            await changed.wait()

    # -- called by the informer ------------------------------------------------------------

    def on_add(self, obj: Object, *, is_in_initial_list: bool) -> None:
        """Record a new pod."""
        del is_in_initial_list
        self._on_pod_changed(obj)

    def on_update(self, old: Object, new: Object) -> None:
        """Record a change of a pod."""
        del old
        self._on_pod_changed(new)

    def on_delete(self, obj: Object, *, final_state_unknown: bool) -> None:
        """Record the deletion of a pod, and whether it was preempted."""
        del final_state_unknown
        self.removed(key_of(obj))
        if get_condition(obj, "DisruptionTarget") is not None:
            self._record.evicted.append(obj)
        self._changed.set()

    def _on_pod_changed(self, pod: Object) -> None:
        key = key_of(pod)
        if get_condition(pod, "PodScheduled") is not None and self.tried(key):
            self._changed.set()
        if field(pod, "spec", "nodeName") and self.bound(key):
            self._changed.set()
            throughput = self._record.throughput
            if throughput is not None and throughput.count and not throughput.count % _EVERY:
                self._progress(throughput.count)
