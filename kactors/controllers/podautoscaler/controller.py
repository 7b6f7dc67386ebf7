"""The HorizontalPodAutoscaler controller, which scales the targets of autoscalers."""

from collections.abc import Sequence
from contextlib import suppress
from typing import ClassVar

import attrs

from kactors.api.errors import ApiError, Conflict, MalformedSelector
from kactors.api.labels import LabelSelector
from kactors.api.meta import (
    generation_of,
    is_true,
    key_of,
    labels_of,
    name_of,
    namespace_of,
    uid_of,
)
from kactors.api.objects import Object, field, replaced
from kactors.api.quantity import milli_value
from kactors.api.times import format_time
from kactors.client.errors import ClientError
from kactors.client.events import NORMAL, WARNING
from kactors.client.rate_limiter import RateLimiter
from kactors.client.resource_client import ResourceClient
from kactors.client.rest import retry_on_conflict
from kactors.controllers.kinds import DEFINITIONS, Kinds
from kactors.controllers.object_controller import ObjectController
from kactors.controllers.podautoscaler.metrics import Metrics
from kactors.controllers.podautoscaler.proposals import Failed, MetricResult, ScaleTarget, propose
from kactors.controllers.podautoscaler.replica_calculator import Tolerances
from kactors.controllers.podautoscaler.scaling_rules import (
    ScaleEvent,
    ScalingHistory,
    limited,
    limited_by_behavior,
    message_of,
)
from kactors.controllers.pods import SECOND
from kactors.interpreter import classes

HISTORY_SECONDS = 3600
"""The longest stabilization window."""
_AT_ZERO = ("True", "ScaledToZero", "the HPA controller scaled the workload to zero")
_NOT_AT_ZERO = ("False", "NotScaledToZero", "the HPA controller did not scale the workload to zero")


class _ScalingFailed(Exception):
    """The autoscaler cannot act now; its conditions contain the reason."""


@classes.define
class _Status:
    """The new status of an autoscaler."""

    conditions: list[Object]
    now: str

    def set(self, kind: str, status: str, reason: str, message: str) -> None:
        """Set a condition; source: ``setConditionInList``."""
        new_condition = {"type": kind, "status": status, "reason": reason, "message": message}
        for index, condition in enumerate(self.conditions):
            if condition["type"] == kind:
                changed = condition["status"] != status
                since = self.now if changed else condition.get("lastTransitionTime", self.now)
                self.conditions[index] = {**new_condition, "lastTransitionTime": since}
                return
        self.conditions.append({**new_condition, "lastTransitionTime": self.now})


class HorizontalPodAutoscalerController(ObjectController):
    """Evaluates each autoscaler at fixed intervals.

    Source: kubernetes pkg/controller/podautoscaler/horizontal.go, reconcileAutoscaler.

    Attributes:
        sync_seconds: ``--horizontal-pod-autoscaler-sync-period``.
    """

    component: ClassVar[str] = "horizontal-pod-autoscaler"
    sync_seconds: ClassVar[float] = 15.0

    def setup(self) -> None:
        """Watch autoscalers and pods."""
        self._histories: dict[str, ScalingHistory] = {}
        self._selectors: dict[str, LabelSelector] = {}
        autoscalers = self.observes(
            "horizontalpodautoscalers",
            lambda autoscaler: (key_of(autoscaler),),
            batch_seconds=self.sync_seconds,
        )
        self.autoscalers = autoscalers.lister
        self._generations: dict[str, tuple[str, int]] = {}
        if self.has_feature("HPAGeneration"):
            self.observes("horizontalpodautoscalers", self._if_changed)
        self.pods = self.observes("pods", lambda _: ()).lister
        self.kinds = Kinds(self.observes(DEFINITIONS, lambda _: ()))
        self.metrics = Metrics(self.client, self.informers, self.pods, self.kinds)

    def _if_changed(self, autoscaler: Object) -> tuple[str, ...]:
        """Return the key of an autoscaler that is new or has a new spec, to evaluate it at once."""
        uid, generation = self._generations.get(key_of(autoscaler), ("", 0))
        is_known = uid == uid_of(autoscaler) and generation >= generation_of(autoscaler)
        return () if is_known else (key_of(autoscaler),)

    def rate_limiter(self) -> RateLimiter[str]:
        """Return a rate limiter with a constant delay."""
        return _Interval(self.sync_seconds)

    async def reconcile(self, key: str) -> float | None:
        """Scale the target of one autoscaler."""
        autoscaler = self.autoscalers.get_by_key(key)
        if autoscaler is None:
            self._histories.pop(key, None)
            self._selectors.pop(key, None)
            self._generations.pop(key, None)
            return None
        self._generations[key] = (uid_of(autoscaler), generation_of(autoscaler))
        conditions = list(field(autoscaler, "status", "conditions", default=()))
        status = _Status(conditions, format_time(self.now_ns()))
        try:
            result = await self._reconcile_scale(key, autoscaler, status)
        except _ScalingFailed:
            result = autoscaler.get("status") or {"desiredReplicas": 0}
        await self.write_status(
            "horizontalpodautoscalers", autoscaler, {**result, "conditions": status.conditions}
        )
        return self.sync_seconds

    async def _reconcile_scale(self, key: str, autoscaler: Object, status: _Status) -> Object:
        client, scale = await self._scale_of(autoscaler, status)
        spec: Object = autoscaler["spec"]
        current: int = field(scale, "spec", "replicas", default=0)
        least, most = spec.get("minReplicas", 1), spec["maxReplicas"]
        now_ns = self.now_ns()
        history = self._histories.setdefault(key, ScalingHistory([ScaleEvent(current, now_ns)]))
        history.forget_before(now_ns - HISTORY_SECONDS * SECOND)
        metrics: list[Object] = []
        desired, reason = current, ""
        # Zero replicas that a user has set turn the autoscaler off, unlike its own.
        if current == 0 and not is_true(autoscaler, "ScaledToZero"):
            message = "scaling is disabled since the replica count of the target is zero"
            status.set("ScalingActive", "False", "ScalingDisabled", message)
        elif current > most:
            desired, reason = most, "Current number of replicas above Spec.MaxReplicas"
        elif 0 < current < least:
            desired, reason = least, "Current number of replicas below Spec.MinReplicas"
        else:
            wanted, metrics, metric = await self._ask_metrics(autoscaler, scale, status)
            if wanted is None:
                return self._build_status(autoscaler, current, None, metrics)
            if wanted != current:
                reason = (
                    f"{metric} above target" if wanted > current else "All metrics below target"
                )
            desired = self._limit(spec, history, current, wanted, status)
            if current == 0 and desired < least:
                desired, reason = (
                    least,
                    reason or "Current number of replicas below Spec.MinReplicas",
                )
        if desired != current:
            if not await self._write_replicas(autoscaler, client, scale, desired, reason, status):
                return self._build_status(autoscaler, current, None, metrics)
            if self.has_feature("HPAScaleToZero"):
                status.set("ScaledToZero", *(_NOT_AT_ZERO if desired else _AT_ZERO))
            if spec.get("behavior"):
                history.note_scaling(spec["behavior"], current, desired, now_ns)
            return {
                **self._build_status(autoscaler, current, desired, metrics),
                "lastScaleTime": status.now,
            }
        return self._build_status(autoscaler, current, desired, metrics)

    def _build_status(
        self, autoscaler: Object, current: int, desired: int | None, metrics: Sequence[Object]
    ) -> Object:
        before: Object = autoscaler.get("status") or {}
        new_status: Object = {
            "currentReplicas": current,
            "desiredReplicas": before.get("desiredReplicas", 0) if desired is None else desired,
        }
        if self.has_feature("HPAGeneration"):
            new_status["observedGeneration"] = generation_of(autoscaler)
        if "lastScaleTime" in before:
            new_status["lastScaleTime"] = before["lastScaleTime"]
        if metrics:
            new_status["currentMetrics"] = list(metrics)
        return new_status

    # -- the target ------------------------------------------------------------------------------

    async def _scale_of(self, autoscaler: Object, status: _Status) -> tuple[ResourceClient, Object]:
        """Return the client and the ``Scale`` of an autoscaler's target.

        Raises:
            _ScalingFailed: the target has no scale subresource.
        """
        target = autoscaler["spec"]["scaleTargetRef"]
        kind, version = target["kind"], target.get("apiVersion") or "v1"
        resource = self.kinds.find_in_any_version(version, kind)
        problem: Exception | str
        if resource is None:
            problem = f'no matches for kind "{kind}" in group "{version.rpartition("/")[0]}"'
        else:
            client = self.client.resource(resource.names)
            try:
                return client, await self._read_scale(client, autoscaler, target["name"], status)
            except (ApiError, ClientError) as error:
                problem = error
        self.recorder.event(autoscaler, WARNING, "FailedGetScale", str(problem))
        message = f"the HPA controller was unable to get the target's current scale: {problem}"
        status.set("AbleToScale", "False", "FailedGetScale", message)
        raise _ScalingFailed

    @staticmethod
    async def _read_scale(
        client: ResourceClient, autoscaler: Object, name: str, status: _Status
    ) -> Object:
        scale = await client.get_scale(name, namespace_of(autoscaler))
        message = "the HPA controller was able to get the target's current scale"
        status.set("AbleToScale", "True", "SucceededGetScale", message)
        return scale

    async def _write_replicas(
        self,
        autoscaler: Object,
        client: ResourceClient,
        scale: Object,
        replicas: int,
        reason: str,
        status: _Status,
    ) -> bool:
        """Scale the target; return whether that has succeeded."""

        async def write() -> None:
            nonlocal scale
            try:
                await client.update_scale(replaced(scale, replicas, "spec", "replicas"))
            except Conflict:
                with suppress(ApiError, ClientError):  # the next attempt reads it again
                    scale = await client.get_scale(name_of(scale), namespace_of(scale))
                raise

        try:
            await retry_on_conflict(write)
        except (ApiError, ClientError) as problem:
            message = f"New size: {replicas}; reason: {reason}; error: {problem}"
            self.recorder.event(autoscaler, WARNING, "FailedRescale", message)
            message = f"the HPA controller was unable to update the target scale: {problem}"
            status.set("AbleToScale", "False", "FailedUpdateScale", message)
            return False
        message = f"the HPA controller was able to update the target scale to {replicas}"
        status.set("AbleToScale", "True", "SucceededRescale", message)
        message = f"New size: {replicas}; reason: {reason}"
        self.recorder.event(autoscaler, NORMAL, "SuccessfulRescale", message)
        return True

    # -- the metrics -----------------------------------------------------------------------------

    async def _ask_metrics(
        self, autoscaler: Object, scale: Object, status: _Status
    ) -> tuple[int | None, list[Object], str]:
        """Return the highest proposal of all metrics, their statuses, and the metric's name.

        If some metrics fail, the others can only increase the number of replicas; otherwise the
        result is ``None``.

        Source: ``computeReplicasForMetrics``.
        """
        target = self._target(autoscaler, scale, status)
        if target is None:
            return None, [], ""
        best: MetricResult | None = None
        failures: list[Failed] = []
        statuses: list[Object] = []
        specs = field(autoscaler, "spec", "metrics", default=())
        for spec in specs:
            result = await propose(self.metrics, target, spec)
            if isinstance(result, Failed):
                self.recorder.event(autoscaler, WARNING, result.reason, result.cause)
                failures.append(result)
                statuses.append({"type": ""})
                continue
            statuses.append(result.status)
            if best is None or not best.replicas or result.replicas > best.replicas:
                best = result
        if best is None or (failures and best.replicas < target.wanted):
            first = failures[0]
            message = f"the HPA was unable to compute the replica count: {first.cause}"
            status.set("ScalingActive", "False", first.reason, message)
            summary = (
                f"invalid metrics ({len(failures)} invalid out of {len(specs)}), first error is"
            )
            self.recorder.event(
                autoscaler, WARNING, "FailedComputeMetricsReplicas", f"{summary}: {first.message}"
            )
            return None, statuses, ""
        message = f"the HPA was able to successfully calculate a replica count from {best.name}"
        status.set("ScalingActive", "True", "ValidMetricFound", message)
        return best.replicas, statuses, best.name

    def _target(self, autoscaler: Object, scale: Object, status: _Status) -> ScaleTarget | None:
        """Return the target with its pods; ``None`` if its selector is unusable.

        Source: ``validateAndParseSelector``.
        """
        text: str = field(scale, "status", "selector", default="")

        def fail_scaling(event: str, reason: str, cause: str, message: str) -> None:
            self.recorder.event(autoscaler, WARNING, event, cause)
            status.set("ScalingActive", "False", reason, message)
            self.recorder.event(autoscaler, WARNING, "FailedComputeMetricsReplicas", cause)

        if not text:
            missing = "the HPA target's scale is missing a selector"
            fail_scaling("SelectorRequired", "InvalidSelector", "selector is required", missing)
            return None
        try:
            selector = LabelSelector.parse(text)
        except MalformedSelector as problem:
            cause = (
                "couldn't convert selector into a corresponding internal selector object: "
                f"{problem}"
            )
            fail_scaling("InvalidSelector", "InvalidSelector", cause, cause)
            return None
        namespace = namespace_of(autoscaler)
        self._selectors[key_of(autoscaler)] = selector
        pods = self.pods.list(namespace, selector)
        if rivals := self._rivals(autoscaler, pods):
            both = " ".join(f"{{{name} {namespace}}}" for name in rivals)
            cause = f"pods by selector {text} are controlled by multiple HPAs: [{both}]"
            fail_scaling("AmbiguousSelector", "AmbiguousSelector", cause, cause)
            return None
        return ScaleTarget(
            namespace=namespace,
            selector=selector,
            pods=pods,
            wanted=field(scale, "spec", "replicas", default=0),
            present=field(scale, "status", "replicas", default=0),
            tolerances=_tolerances(autoscaler),
            now_ns=self.now_ns(),
            swaps_message=not self.has_feature("ObjectMetricMessage"),
        )

    def _rivals(self, autoscaler: Object, pods: Sequence[Object]) -> list[str]:
        """Return the names of all autoscalers that select the same pods, if there are several."""
        namespace = namespace_of(autoscaler)
        names = [
            key.rpartition("/")[2]
            for key, selector in self._selectors.items()
            if key.rpartition("/")[0] == namespace
            and any(selector.matches(labels_of(pod)) for pod in pods)
            and self.autoscalers.get_by_key(key) is not None
        ]
        return sorted(names) if len(names) > 1 else []

    def _limit(
        self, spec: Object, history: ScalingHistory, current: int, wanted: int, status: _Status
    ) -> int:
        """Return the replicas within all limits, and record in the status which limit applied."""
        least, most = spec.get("minReplicas", 1), spec["maxReplicas"]
        if behavior := spec.get("behavior"):
            decision = limited_by_behavior(
                behavior, history, current, wanted, least, most, self.now_ns()
            )
        else:
            decision = limited(history, current, wanted, least, most, self.now_ns())
        status.set("AbleToScale", "True", decision.stabilized, message_of(decision.stabilized))
        limit = "True" if decision.is_limited else "False"
        status.set("ScalingLimited", limit, decision.limit, message_of(decision.limit))
        return decision.replicas


def _tolerances(autoscaler: Object) -> Tolerances:
    """Return the tolerances of an autoscaler; source: ``tolerancesForHpa``."""
    tolerances = Tolerances()
    behavior = field(autoscaler, "spec", "behavior", default={})
    down, up = (field(behavior, name, "tolerance") for name in ("scaleDown", "scaleUp"))
    if down is not None:
        tolerances = attrs.evolve(tolerances, down=milli_value(down) / 1000)
    return tolerances if up is None else attrs.evolve(tolerances, up=milli_value(up) / 1000)


@classes.frozen
class _Interval(RateLimiter[str]):
    """A rate limiter with a constant delay.

    Source: ``FixedItemIntervalRateLimiter``.
    """

    seconds: float

    def when(self, item: str) -> float:
        """Return the delay."""
        del item
        return self.seconds

    def forget(self, item: str) -> None:
        """Do nothing: no failures are recorded."""

    def num_requeues(self, item: str) -> int:
        """Return 1, as upstream."""
        del item
        return 1
