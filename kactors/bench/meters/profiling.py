"""Measurements of a scheduler: the duration of attempts, and the CPU time of each plugin."""

from collections.abc import Callable
from typing import Any, Final

from kactors.bench.clock import Clock, wall_ns
from kactors.bench.results.plugin_times import PluginTimes
from kactors.bench.results.record import WorkloadRecord
from kactors.scheduler.core import SchedulerCore
from kactors.scheduler.effects import PatchPodStatus
from kactors.scheduler.framework.framework import EXTENSION_POINTS
from kactors.scheduler.schedule_one import SchedulingAttempt
from kactors.scheduler.vector.algorithm import VectorAlgorithm

_METHODS: Final = {
    "preEnqueue": ("pre_enqueue",), "queueSort": ("sort_key",), "preFilter": ("pre_filter",),
    "filter": ("filter",), "postFilter": ("post_filter",), "preScore": ("pre_score",),
    "score": ("score", "normalize_scores"), "reserve": ("reserve", "unreserve"),
    "permit": ("permit",), "preBind": ("pre_bind",), "bind": ("bind",), "postBind": ("post_bind",),
}  # fmt: skip
#: The steps of the vector form, with their names in reports.
_STEPS: Final = {
    "refresh": "all nodes at once: changes of nodes and pods",
    "signature": "all nodes at once: room, taints, affinity, scores",
    "spread": "all nodes at once: PodTopologySpread",
    "affinity": "all nodes at once: InterPodAffinity",
}


def watch_plugins(core: SchedulerCore) -> PluginTimes:
    """Measure all plugin calls of a core from now on, which makes it slower."""
    times = PluginTimes()
    for framework in core.frameworks.values():
        for plugin in framework.plugins:
            for point, kind in EXTENSION_POINTS.items():
                if isinstance(plugin, kind):
                    for method in _METHODS[point]:
                        _time_method(plugin, method, point, plugin.name, times)
    if isinstance(core.algorithm, VectorAlgorithm):
        for method, label in _STEPS.items():
            _time_method(core.algorithm.engine, method, "filter, score", label, times)
    return times


def _time_method(owner: object, method: str, point: str, name: str, times: PluginTimes) -> None:
    inner: Callable[..., Any] = getattr(owner, method)

    def timed_method(*arguments: Any, **more: Any) -> Any:
        times.enter()
        began = wall_ns()
        try:
            return inner(*arguments, **more)
        finally:
            times.leave(point, name, wall_ns() - began)

    setattr(owner, method, timed_method)


class MeasuredCore(SchedulerCore):
    """A scheduler core that records the duration of attempts while measured pods are pending.

    Args:
        record: receives the durations.
        clock: the machine's clock.
        arguments: the arguments of `SchedulerCore`.
    """

    def __init__(self, record: WorkloadRecord, clock: Clock, *arguments: Any, **more: Any) -> None:
        super().__init__(*arguments, **more)
        self._record = record
        self._clock = clock

    def schedule_one(self, now_ns: int) -> SchedulingAttempt | None:
        """Schedule the next pod; return None if none is ready."""
        began = self._clock()
        attempt = super().schedule_one(now_ns)
        if attempt is not None and self._record.throughput is not None:
            elapsed = (self._clock() - began) / 1e9
            self._record.attempts[_result(attempt)].observe(elapsed)
        return attempt


def _result(attempt: SchedulingAttempt) -> str:
    """Return the result of an attempt, named as in upstream's metric."""
    if attempt.binding is not None:
        return "scheduled"
    reasons = [effect.reason for effect in attempt.effects if isinstance(effect, PatchPodStatus)]
    return "error" if "SchedulerError" in reasons else "unschedulable"
