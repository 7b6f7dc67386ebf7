"""Binding cycles: pods whose node was chosen, but which are not bound yet.

Source: kubernetes pkg/scheduler/framework/runtime/waiting_pods_map.go,
pkg/scheduler/schedule_one.go (``bindingCycle``).
"""

import attrs

from kactors.interpreter import classes
from kactors.scheduler.effects import Effect
from kactors.scheduler.framework.cycle_state import CycleState
from kactors.scheduler.framework.framework import Framework
from kactors.scheduler.pod_info import PodInfo
from kactors.scheduler.queue.nominator import QueuedPod


@classes.define(eq=False)
class Binding:
    """A binding cycle: the chosen node, and the remaining steps.

    Attributes:
        pod: the assumed pod.
        queued: the same pod's entry in the queue.
        framework: the profile that decided.
        state: the state of the scheduling cycle.
        effects: the steps that bind the pod, in order; empty while Permit plugins delay it.
        pre_bind_count: the number of these steps that come before Bind.
        waits_for: plugins whose approval is missing, with the time at which they reject.
        nominated: whether the pod's status names the node, because the binding takes a while.
    """

    pod: PodInfo
    queued: QueuedPod
    framework: Framework
    state: CycleState
    effects: tuple[Effect, ...] = ()
    waits_for: dict[str, int] = attrs.field(factory=dict)
    nominated: bool = False
    pre_bind_count: int = 0


class WaitingPods:
    """The pods that Permit plugins delay."""

    def __init__(self) -> None:
        self._bindings: dict[str, Binding] = {}

    def __len__(self) -> int:
        return len(self._bindings)

    def __contains__(self, uid: object) -> bool:
        return uid in self._bindings

    def add(self, binding: Binding) -> None:
        """Add a waiting pod."""
        self._bindings[binding.pod.uid] = binding

    def allow(self, uid: str, plugin: str) -> Binding | None:
        """Record a plugin's approval; return the binding if no other plugin has to approve."""
        binding = self._bindings.get(uid)
        if binding is None:
            return None
        binding.waits_for.pop(plugin, None)
        if binding.waits_for:
            return None
        return self._bindings.pop(uid)

    def reject(self, uid: str) -> Binding | None:
        """Stop waiting; return the binding, which must be undone."""
        return self._bindings.pop(uid, None)

    def take_expired(self, now_ns: int) -> list[tuple[Binding, str]]:
        """Remove the pods whose wait has timed out; return each with the plugin that delayed it."""
        expired = [
            (binding, min(binding.waits_for, key=binding.waits_for.__getitem__))
            for binding in self._bindings.values()
            if min(binding.waits_for.values()) <= now_ns
        ]
        for binding, _ in expired:
            del self._bindings[binding.pod.uid]
        return expired

    def next_expiry_ns(self) -> int | None:
        """Return when the next wait is over; None if no pod waits."""
        return min(
            (until for binding in self._bindings.values() for until in binding.waits_for.values()),
            default=None,
        )
