"""Measurements of a scheduler: the duration of attempts, and the CPU time of each plugin."""

from collections.abc import Callable
from typing import Any, Final

from kactors.bench.clock import wall_ns
from kactors.bench.meters.pending_pods import PendingPods
from kactors.bench.notices import distortion
from kactors.bench.results.plugin_times import PluginTimes
from kactors.bench.results.record import WorkloadRecord
from kactors.bench.settings import Settings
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


class MeasuredCore(SchedulerCore):
    """A scheduler core that records the durations of attempts and plugins during the measurement.

    Args:
        record: receives the durations.
        pending: knows whether the measurement is under way.
        seed, vector: see `SchedulerCore`.

    Attributes:
        error: the exception that has ended an attempt, such as that of a plugin.
    """

    def __init__(
        self,
        record: WorkloadRecord,
        pending: PendingPods,
        settings: Settings,
        seed: int,
        *,
        vector: bool = True,
    ) -> None:
        config = settings.config_for(record.workload)
        super().__init__(config, seed=seed, registry=settings.registry(), vector=vector)
        self._record = record
        self._pending = pending
        self.error: Exception | None = None
        if self.config.extenders:
            text = (
                "extenders cannot be reached, so each request to them fails: remove them from "
                "the configuration, or measure a kube-scheduler with --scheduler"
            )
            record.warnings.append(distortion("extenders", text))
        if settings.profile:
            record.profile = self._watch_plugins()

    def schedule_one(self, now_ns: int) -> SchedulingAttempt | None:
        """Schedule the next pod; return None if none is ready."""
        began = wall_ns()
        try:
            attempt = super().schedule_one(now_ns)
        except Exception as error:
            self.error = error
            raise
        # A pod that is being deleted is skipped, which upstream does not count as an attempt.
        if attempt is not None and self._pending.collected and not attempt.pod.terminating:
            elapsed = (wall_ns() - began) / 1e9
            self._record.attempts[_result(attempt)].observe(elapsed)
        return attempt

    def _watch_plugins(self) -> PluginTimes:
        """Measure the calls of plugins, which makes the core slower."""
        times = PluginTimes()
        for framework in self.frameworks.values():
            for plugin in framework.plugins:
                for point, kind in EXTENSION_POINTS.items():
                    for method in _METHODS[point] if isinstance(plugin, kind) else ():
                        self._time(plugin, method, point, plugin.name, times)
        if isinstance(self.algorithm, VectorAlgorithm):
            for method, label in _STEPS.items():
                self._time(self.algorithm.engine, method, "filter, score", label, times)
        return times

    def _time(self, owner: object, method: str, point: str, name: str, times: PluginTimes) -> None:
        inner: Callable[..., Any] = getattr(owner, method)

        def timed_method(*arguments: Any, **more: Any) -> Any:
            if self._pending.collected is None:
                return inner(*arguments, **more)
            times.enter()
            began = wall_ns()
            try:
                return inner(*arguments, **more)
            finally:
                times.leave(point, name, wall_ns() - began)

        setattr(owner, method, timed_method)


def _result(attempt: SchedulingAttempt) -> str:
    """Return the result of an attempt, named as in upstream's metric."""
    if attempt.binding is not None:
        return "scheduled"
    reasons = [effect.reason for effect in attempt.effects if isinstance(effect, PatchPodStatus)]
    return "error" if "SchedulerError" in reasons else "unschedulable"
