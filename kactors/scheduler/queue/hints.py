"""Queueing hints: the events that are worth another attempt, for each rejected pod.

Source: kubernetes pkg/scheduler/backend/queue/scheduling_queue.go (``isPodWorthRequeuing``).
"""

import enum
from collections.abc import Mapping, Sequence

from kactors.scheduler.framework.cluster_event import (
    ClusterEvent,
    EventResource,
    Hint,
    PluginEvent,
)
from kactors.scheduler.queue.events import Happening
from kactors.scheduler.queue.nominator import QueuedPod


class Strategy(enum.IntEnum):
    """The time of a pod's next attempt after an event."""

    SKIP = 0
    AFTER_BACKOFF = 1
    IMMEDIATELY = 2


class Hints:
    """The queueing hints of all plugins, by profile."""

    def __init__(self, events: Mapping[str, Sequence[tuple[str, PluginEvent]]]) -> None:
        """Create the table from each profile's plugin names and their registered events."""
        self._events = events
        self._interested: dict[tuple[EventResource, int], dict[str, None]] = {}
        self._asked: dict[tuple[str, EventResource, int], list[tuple[str, PluginEvent]]] = {}

    def interested(self, event: ClusterEvent) -> dict[str, None] | None:
        """Return the plugins that subscribe to an event; None for all."""
        if event.resource is EventResource.WILDCARD:
            return None
        key = (event.resource, event.action)
        plugins = self._interested.get(key)
        if plugins is None:
            plugins = self._interested[key] = {
                plugin: None for name in self._events for plugin, _ in self._wanted(name, event)
            }
        return plugins

    def strategy(self, queued: QueuedPod, happening: Happening) -> Strategy:
        """Return the queue for a pod after an event, by the hints of the rejecting plugins."""
        rejectors = queued.rejected_by | queued.pending_by
        event = happening.event
        if not rejectors or event.resource is EventResource.WILDCARD:
            return Strategy.AFTER_BACKOFF
        strategy = Strategy.SKIP
        for plugin, wanted in self._wanted(queued.pod.needs.scheduler_name, event):
            if plugin not in rejectors:
                continue
            hint = wanted.hint
            if hint is not None and (hint(queued.pod, happening.old, happening.new) is Hint.SKIP):
                continue
            if plugin in queued.pending_by:
                return Strategy.IMMEDIATELY
            strategy = Strategy.AFTER_BACKOFF
            if not queued.pending_by:
                break
        return strategy

    def _wanted(self, profile: str, event: ClusterEvent) -> list[tuple[str, PluginEvent]]:
        """Return the subscriptions of a profile that match an event."""
        key = (profile, event.resource, int(event.action))
        hints = self._asked.get(key)
        if hints is None:
            hints = self._asked[key] = [
                (plugin, wanted)
                for plugin, wanted in self._events.get(profile, ())
                if wanted.event.matches(event)
            ]
        return hints
