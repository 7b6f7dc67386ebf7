"""Tables of upstream's own tests of the queue.

Source: kubernetes pkg/scheduler/backend/queue (``scheduling_queue_test.go`` and
``backoff_queue_test.go``), Apache License 2.0. Rows about switched-off features, metrics and broken
internal states have no counterpart here.
"""

from collections.abc import Mapping, Sequence

import pytest

from kactors.scheduler.config import SchedulerConfig
from kactors.scheduler.framework.cluster_event import (
    Action,
    ClusterEvent,
    EventResource,
    Hint,
    PluginEvent,
)
from kactors.scheduler.plugins.queueing import PrioritySort
from kactors.scheduler.queue.backoff_queue import BackoffQueue
from kactors.scheduler.queue.events import ASSIGNED_POD_ADD, EVERYTHING, NODE_ADD, Happening
from kactors.scheduler.queue.hints import Hints, Strategy
from kactors.scheduler.queue.nominator import Nominator, QueuedPod
from kactors.scheduler.queue.scheduling_queue import SchedulingQueue
from tests.scheduler.making import info

SECOND = 1_000_000_000
Q, S = Hint.QUEUE, Hint.SKIP
PROFILE = "default-scheduler"
EVENTS = {
    "node": NODE_ADD,
    "pod": ASSIGNED_POD_ADD,
    "volume": ClusterEvent(EventResource.PERSISTENT_VOLUME, Action.ADD),
    "claim": ClusterEvent(EventResource.PERSISTENT_VOLUME_CLAIM, Action.ADD),
    "driver": ClusterEvent(EventResource.CSI_NODE, Action.UPDATE),
    "label": ClusterEvent(EventResource.NODE, Action.UPDATE_NODE_LABEL),
    "node update": ClusterEvent(
        EventResource.NODE, Action.UPDATE_NODE_LABEL | Action.UPDATE_NODE_TAINT
    ),
    "any added": ClusterEvent(EventResource.WILDCARD, Action.ADD),
    "anything": EVERYTHING,
}
Registered = Sequence[tuple[int, str, Hint]]
"""Numbers of plugins with the events that they want, and what they say to them."""


def hints(registered: Registered, asked: list[int]) -> Hints:
    """Return the hints of some plugins, which note when they are asked."""

    def event(plugin: int, name: str, says: Hint) -> tuple[str, PluginEvent]:
        return str(plugin), PluginEvent(EVENTS[name], lambda *_: asked.append(plugin) or says)

    return Hints({PROFILE: [event(*pair) for pair in registered]})


def names(*plugins: int) -> frozenset[str]:
    """Return the names of plugins."""
    return frozenset(map(str, plugins))


#: Plugins that refused the pod, those that it waits for, the event, what is registered; what
#: becomes of the pod, and how many plugins are asked.
WORTH: Mapping[
    str, tuple[Sequence[int], Sequence[int], str, Registered, Strategy, int]
] = {
    "nobody wants the event": ([1], [], "node", [(1, "pod", Q)], Strategy.SKIP, 0),
    "a wildcard": ([1], [], "anything", [], Strategy.AFTER_BACKOFF, 0),
    "a plugin that it waits for": (
        [1, 3], [2], "node", [(1, "node", Q), (2, "node", Q), (3, "node", Q), (4, "node", Q)],
        Strategy.IMMEDIATELY, 2,
    ),
    "one of two says so": (
        [1, 2], [], "node", [(1, "node", S), (2, "node", Q)], Strategy.AFTER_BACKOFF, 2,
    ),
    "others do not count": (
        [1, 2], [], "node", [(1, "node", S), (2, "node", S), (3, "node", Q)], Strategy.SKIP, 2,
    ),
    "an update of labels": (
        [1, 2], [], "label",
        [(1, "label", Q), (2, "label", Q), (1, "node update", Q), (1, "node", Q)],
        Strategy.AFTER_BACKOFF, 1,
    ),
    "whatever is added": ([1], [], "node", [(1, "any added", Q)], Strategy.AFTER_BACKOFF, 1),
    "whatever happens": ([1], [], "node update", [(1, "anything", Q)], Strategy.AFTER_BACKOFF, 1),
}  # fmt: skip


def test_is_pod_worth_requeuing() -> None:
    """``Test_isPodWorthRequeuing``: which hints are called, and what follows from them."""
    found = {}
    for name, (refused, waits, event, registered, _, _) in WORTH.items():
        asked: list[int] = []
        queued = QueuedPod(info(), 0, 0, rejected_by=names(*refused), pending_by=names(*waits))
        strategy = hints(registered, asked).strategy(queued, Happening(EVENTS[event]))
        found[name] = strategy, len(asked)

    assert found == {name: row[-2:] for name, row in WORTH.items()}


#: How many pods there are, what happens ("+1" pops a pod, "-1" gives it back after an error,
#: "-1:2" says that plugin 2 refused it, "-1:2?1" that it waits for plugin 1 as well), what is
#: registered; and which pods are then active, in backoff, unschedulable.
IN_FLIGHT: Mapping[str, tuple[int, str, Registered, str, str, str]] = {
    "an error": (
        2, "claim +1 volume +2 node -1", [(1, "volume", Q), (1, "node", Q), (1, "claim", Q)],
        "", "1", "",
    ),
    "two errors": (2, "claim +1 volume +2 node -1 driver -2", [(1, "volume", Q)], "", "12", ""),
    "the one in the middle": (3, "claim +1 volume +2 node +3 pod -2", [(1, "pod", Q)], "", "2", ""),
    "events before do not count": (1, "anything +1 pod -1:1", [(1, "pod", S)], "", "", "1"),
    "no plugin refused it": (1, "+1 pod -1", [(1, "pod", Q)], "", "1", ""),
    "no event that helps": (1, "+1 node -1:1", [(1, "pod", Q)], "", "", "1"),
    "the hint says no": (1, "+1 pod -1:1", [(1, "pod", S)], "", "", "1"),
    "it waits for a plugin": (
        1, "+1 pod -1:23?1", [(3, "pod", S), (2, "pod", Q), (1, "pod", Q)], "1", "", "",
    ),
    "one of two says yes": (1, "+1 pod -1:12", [(2, "pod", S), (1, "pod", Q)], "", "1", ""),
    "while another is in flight": (
        2, "+1 node +2 pod -1 -2:23?1", [(3, "pod", S), (2, "pod", Q), (1, "pod", Q)], "2", "1", "",
    ),
}  # fmt: skip


def places(count: int, actions: str, registered: Registered) -> tuple[str, str, str]:
    """Return which pods are active, in backoff and unschedulable in the end."""
    queue = SchedulingQueue(
        sort=PrioritySort(),
        pre_enqueue={},
        hints=hints(registered, []),
        nominator=Nominator(),
        config=SchedulerConfig(),
    )
    for number in range(1, count + 1):
        queue.add(info(str(number), priority=10 - number), 0)
    popped: dict[str, QueuedPod] = {}
    for action in actions.split():
        match action[0]:
            case "+":
                found = queue.pop(0)
                assert found is not None
                assert found.pod.name == action[1]
                popped[action[1]] = found
            case "-":
                number, _, why = action[1:].partition(":")
                refused, _, waits = why.partition("?")
                popped[number].rejected_by, popped[number].pending_by = map(
                    frozenset, (refused, waits)
                )
                queue.requeue(popped.pop(number), 0)
            case _:
                queue.move_all(Happening(EVENTS[action]), 0)
    active = queue.pending().active
    waiting = queue.pending().unschedulable
    first = [found.pod.name for found in (queue.pop(0) for _ in range(active)) if found]
    then = [found.pod.name for found in iter(lambda: queue.pop(60 * SECOND), None)]
    left = sorted({str(number) for number in range(1, count + 1)} - {*first, *then, *popped})
    assert len(left) == waiting
    return "".join(first), "".join(sorted(then)), "".join(left)


def test_in_flight_pods() -> None:
    """``Test_InFlightPods``: events during an attempt decide where the pod goes after it."""
    found = {name: places(*row[:3]) for name, row in IN_FLIGHT.items()}

    assert found == {name: row[3:] for name, row in IN_FLIGHT.items()}


def backoff(initial_ns: int = SECOND, max_ns: int = 10 * SECOND) -> BackoffQueue:
    """Return an empty queue."""
    return BackoffQueue(initial_ns, max_ns, PrioritySort().sort_key)


def test_calculate_backoff_duration(monkeypatch: pytest.MonkeyPatch) -> None:
    """``TestBackoffQueue_calculateBackoffDuration``: it doubles up to the maximum."""
    monkeypatch.setattr(BackoffQueue, "WINDOW_NS", 1)
    table = [
        (1, 32, 0, -1), (3, 1000, 5, 48), (1, 32, 16, 32),
        (1, 2**31 - 1, 32, 2**31 - 1), (1, 2**63 - 1, 64, 2**62),
    ]  # fmt: skip
    found = []
    for initial_ns, max_ns, count, _ in table:
        queue = backoff(initial_ns, max_ns)
        queue.add(QueuedPod(info(), 0, 0, unschedulable_count=count))
        found.append((queue.next_ready_ns() or 0) - 1)

    assert found == [row[-1] for row in table]


def ready(queue: BackoffQueue, now_ns: int) -> list[str]:
    """Return the names of the pods whose backoff is over."""
    return [found.pod.name for found in iter(lambda: queue.pop_ready(now_ns), None)]


def test_pop_all_backoff_completed() -> None:
    """``TestBackoffQueue_popAllBackoffCompleted``: after errors and after refusals alike."""
    now = 100 * SECOND
    counts = {"0": (-2, 1, 0), "1": (1, 1, 0), "2": (-2, 0, 1), "3": (1, 0, 1)}
    for pods, wanted in {"": "", "01": "0", "23": "2", "0123": "02", "02": "02", "13": ""}.items():
        queue = backoff()
        for name in pods:
            seconds, refusals, errors = counts[name]
            queued = QueuedPod(info(name), 0, now + seconds * SECOND)
            queued.unschedulable_count, queued.error_count = refusals, errors
            queue.add(queued)
        assert ready(queue, now) == [*wanted]
        assert len(queue) == len(pods) - len(wanted)


def test_backoff_queue_ordering() -> None:
    """``TestBackoffQueueOrdering``: of those that end together, the more important first."""
    now, queue = 100 * SECOND, backoff()
    table = "0 1 0, 1 1 1000, 2 2 1999, 3 1 2000, 4 2 2000, 5 1 3000"
    for name, priority, milliseconds in (row.split() for row in table.split(", ")):
        since = now - int(milliseconds) * 10**6
        pod = info(name, priority=int(priority))
        queue.add(QueuedPod(pod, 0, since, unschedulable_count=1))

    assert ready(queue, now) == ["5", "4", "2", "3"]


@pytest.mark.parametrize(
    ("plugins", "hint", "seconds", "place"),
    [
        ("?1", Q, 0, "active"),
        ("1", Q, 0, "backoff"),
        ("1", Q, 2, "active"),
        ("1", S, 0, "unschedulable"),
    ],
)
def test_move_all_with_queueing_hint(plugins: str, hint: Hint, seconds: int, place: str) -> None:
    """``TestPriorityQueue_MoveAllToActiveOrBackoffQueueWithQueueingHint``."""
    queue = SchedulingQueue(
        sort=PrioritySort(),
        pre_enqueue={},
        hints=hints([(1, "node", hint)], []),
        nominator=Nominator(),
        config=SchedulerConfig(),
    )
    queue.add(info(), 0)
    queued = queue.pop(0)
    assert queued is not None
    refused, _, waits = plugins.partition("?")
    queued.rejected_by, queued.pending_by = frozenset(refused), frozenset(waits)
    queue.requeue(queued, 0)

    queue.move_all(Happening(NODE_ADD), seconds * SECOND)

    assert getattr(queue.pending(), place) == 1
