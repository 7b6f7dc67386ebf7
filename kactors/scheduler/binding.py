"""Binding cycles: pods whose node was chosen, but which are not bound yet.

Source: kubernetes pkg/scheduler/framework/runtime/waiting_pods_map.go,
pkg/scheduler/schedule_one.go (``bindingCycle``).
"""

from typing import TYPE_CHECKING

import attrs

from kactors.scheduler.algorithm import FitError
from kactors.scheduler.effects import Effect
from kactors.scheduler.errors import CycleError
from kactors.scheduler.framework.cycle_state import CycleState
from kactors.scheduler.framework.framework import Framework
from kactors.scheduler.framework.plugin import Code, Status
from kactors.scheduler.plugins.gang_scheduling import GangScheduling
from kactors.scheduler.pod_info import PodInfo
from kactors.scheduler.queue.nominator import QueuedPod

if TYPE_CHECKING:
    from kactors.scheduler.schedule_one import ScheduleOne, SchedulingAttempt


@attrs.define(eq=False)
class Binding:
    """A binding cycle: the chosen node, and the remaining steps.

    Attributes:
        pod: the assumed pod.
        queued: the same pod's entry in the queue.
        framework: the profile that decided.
        state: the state of the scheduling cycle.
        effects: the steps that bind the pod, in order; empty while Permit plugins delay it.
        waits_for: plugins whose approval is missing, with the time at which they reject.
    """

    pod: PodInfo
    queued: QueuedPod
    framework: Framework
    state: CycleState
    effects: tuple[Effect, ...] = ()
    waits_for: dict[str, int] = attrs.field(factory=dict)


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


def schedule_group(
    cycles: "ScheduleOne",
    framework: Framework,
    queued: list[QueuedPod],
    *,
    wanted: int,
    there: int,
    now_ns: int,
) -> "list[SchedulingAttempt]":
    """Try to find nodes for the pods of a group; return the result for each.

    All are tried one after the other on one state of the cluster, each beside those before it. So
    two groups never hold half of what the other needs, as they would if their pods waited for each
    other on their nodes.

    Source: kubernetes pkg/scheduler/schedule_one_podgroup.go.

    Args:
        cycles: carries out the steps of an attempt.
        framework: the pods' profile.
        queued: the pods, the most important first.
        wanted: the minimum number of pods in the group that need nodes.
        there: the number of pods in the group that have nodes already.
        now_ns: the time.
    """
    bindings: list[Binding] = []
    refused: list[tuple[QueuedPod, FitError | CycleError | Status]] = []
    for member in queued:
        try:
            choice = cycles.choose(framework, member)
        except (FitError, CycleError) as error:
            refused.append((member, error))
            continue
        if isinstance(choice, Status):
            refused.append((member, choice))
        else:
            bindings.append(choice)
    if len(bindings) + there >= wanted:
        return [
            *(cycles.finish(binding, now_ns) for binding in bindings),
            *(cycles.refuse(member, why, now_ns) for member, why in refused),
        ]
    for binding in reversed(bindings):
        cycles.take_back(binding)
    text = (
        f"the pod group needs {wanted} pods at once, and {len(bindings) + there} of them fit: "
        "none is scheduled"
    )
    status = Status(Code.UNSCHEDULABLE, (text,), GangScheduling.name)
    return [
        *(cycles.refuse(member, why, now_ns) for member, why in refused),
        *(cycles.refuse(binding.queued, status, now_ns) for binding in bindings),
    ]
