"""Scaling limits: how far and how fast an autoscaler changes the replicas.

Source: kubernetes pkg/controller/podautoscaler/horizontal.go: stabilizeRecommendation,
convertDesiredReplicasWithRules, and their likes for ``spec.behavior``.
"""

from collections.abc import Iterable
from math import ceil
from typing import Final

import attrs

from kactors.api.objects import Object, field
from kactors.controllers.podautoscaler.replica_calculator import INT32_MAX
from kactors.controllers.pods import SECOND
from kactors.interpreter import classes

DOWNSCALE_SECONDS: Final = 300
"""``--horizontal-pod-autoscaler-downscale-stabilization``."""
_FACTOR: Final = 2
_LEAST: Final = 4

_MESSAGES: Final = {
    "DesiredWithinRange": "the desired count is within the acceptable range",
    "ScaleUpLimit": ("the desired replica count is increasing faster than the maximum scale rate"),
    "ScaleDownLimit": (
        "the desired replica count is decreasing faster than the maximum scale rate"
    ),
    "TooManyReplicas": "the desired replica count is more than the maximum replica count",
    "TooFewReplicas": "the desired replica count is less than the minimum replica count",
    "ReadyForNewScale": "recommended size matches current size",
    "ScaleDownStabilized": (
        "recent recommendations were higher than current one, applying the highest recent "
        "recommendation"
    ),
    "ScaleUpStabilized": (
        "recent recommendations were lower than current one, applying the lowest recent "
        "recommendation"
    ),
}


def message_of(reason: str) -> str:
    """Return the message for a condition with this reason."""
    return _MESSAGES[reason]


@classes.frozen
class ScaleEvent:
    """A number of replicas with its time, in nanoseconds."""

    replicas: int
    at_ns: int


@classes.define
class ScalingHistory:
    """The recent recommendations and scalings of one target.

    Attributes:
        recommendations: the recommended numbers of replicas, before limits are applied.
        added: replicas by which it has grown.
        removed: replicas by which it has shrunk.
    """

    recommendations: list[ScaleEvent] = attrs.field(factory=list)
    added: list[ScaleEvent] = attrs.field(factory=list)
    removed: list[ScaleEvent] = attrs.field(factory=list)

    def forget_before(self, at_ns: int) -> None:
        """Remove recommendations that are too old for all windows."""
        self.recommendations = [event for event in self.recommendations if event.at_ns >= at_ns]

    def note_scaling(self, behavior: Object, before: int, after: int, now_ns: int) -> None:
        """Record that the target was scaled; source: ``storeScaleEvent``."""
        changes, rules = (self.added, "scaleUp") if after > before else (self.removed, "scaleDown")
        policies = field(behavior, rules, "policies", default=())
        since = now_ns - max((policy["periodSeconds"] for policy in policies), default=0) * SECOND
        # An outdated entry is replaced, even if a policy of the other direction still counts it.
        outdated = (index for index, change in enumerate(changes) if change.at_ns < since)
        place = max(outdated, default=len(changes))
        changes[place : place + 1] = [ScaleEvent(abs(after - before), now_ns)]


@classes.frozen
class Limited:
    """The replicas after all limits.

    Attributes:
        replicas: the number of replicas within the limits.
        stabilized: the reason of the condition ``AbleToScale``.
        is_limited: whether a limit has changed the number.
        limit: the reason of the condition ``ScalingLimited``.
    """

    replicas: int
    stabilized: str
    is_limited: bool
    limit: str


def limited(
    history: ScalingHistory, current: int, desired: int, least: int, most: int, now_ns: int
) -> Limited:
    """Return the replicas for an autoscaler without ``spec.behavior``.

    It decreases at most to the highest recommendation of the last five minutes, and increases at
    most to twice the present number, or to four.
    """
    since = now_ns - DOWNSCALE_SECONDS * SECOND
    recent = [
        recommendation.replicas
        for recommendation in history.recommendations
        if recommendation.at_ns >= since
    ]
    wanted = max([desired, *recent])
    history.recommendations.append(ScaleEvent(desired, now_ns))
    fastest = max(_FACTOR * current, _LEAST)
    ceiling, reason = (fastest, "ScaleUpLimit") if most > fastest else (most, "TooManyReplicas")
    if wanted < least:
        replicas, reason = least, "TooFewReplicas"
    elif wanted > ceiling:
        replicas = ceiling
    else:
        replicas, reason = wanted, "DesiredWithinRange"
    stabilized = "ReadyForNewScale" if wanted == desired else "ScaleDownStabilized"
    return Limited(replicas, stabilized, replicas != wanted, reason)


def limited_by_behavior(
    behavior: Object,
    history: ScalingHistory,
    current: int,
    desired: int,
    least: int,
    most: int,
    now_ns: int,
) -> Limited:
    """Return the replicas for an autoscaler with ``spec.behavior``."""
    up, down = behavior.get("scaleUp") or {}, behavior.get("scaleDown") or {}
    wanted = _stabilized(up, down, history, current, desired, now_ns)
    history.recommendations.append(ScaleEvent(desired, now_ns))
    if wanted == desired:
        stabilized = "ReadyForNewScale"
    else:
        stabilized = "ScaleUpStabilized" if desired >= current else "ScaleDownStabilized"
    replicas, reason = wanted, "DesiredWithinRange"
    if wanted > current:
        fastest = max(current, _limit(up, history, current, now_ns, growing=True))
        ceiling, limit = (fastest, "ScaleUpLimit") if most > fastest else (most, "TooManyReplicas")
        if wanted > ceiling:
            replicas, reason = ceiling, limit
    elif wanted < current:
        fastest = min(current, _limit(down, history, current, now_ns, growing=False))
        floor, limit = (fastest, "ScaleDownLimit") if least < fastest else (least, "TooFewReplicas")
        if wanted < floor:
            replicas, reason = floor, limit
    return Limited(replicas, stabilized, replicas != wanted, reason)


def _stabilized(
    up: Object, down: Object, history: ScalingHistory, current: int, desired: int, now_ns: int
) -> int:
    """Return the recommendation, stabilised by the recent ones.

    Source: ``stabilizeRecommendationWithBehaviors``.
    """
    up_since = now_ns - field(up, "stabilizationWindowSeconds", default=0) * SECOND
    seconds = field(down, "stabilizationWindowSeconds", default=DOWNSCALE_SECONDS)
    down_since = now_ns - seconds * SECOND
    recent = history.recommendations
    lowest = min(
        [
            desired,
            *(
                recommendation.replicas
                for recommendation in recent
                if recommendation.at_ns > up_since
            ),
        ]
    )
    highest = max(
        [
            desired,
            *(
                recommendation.replicas
                for recommendation in recent
                if recommendation.at_ns > down_since
            ),
        ]
    )
    return min(max(current, lowest), highest)


def _limit(
    rules: Object, history: ScalingHistory, current: int, now_ns: int, *, growing: bool
) -> int:
    """Return the most extreme number of replicas that the policies of one direction permit.

    Source: ``calculateScaleUpLimitWithScalingRules``, ``calculateScaleDownLimitWithBehaviors``.
    """
    select = rules.get("selectPolicy") or "Max"
    if select == "Disabled":
        return current
    limits: list[int] = []
    for policy in rules.get("policies") or ():
        since = now_ns - policy["periodSeconds"] * SECOND
        start = (
            current
            - _replicas_changed_since(history.added, since)
            + _replicas_changed_since(history.removed, since)
        )
        value = policy["value"]
        if policy["type"] == "Pods":
            limits.append(start + value if growing else start - value)
        elif growing:  # as upstream: 10 % more than 100 are 111
            limits.append(ceil(start * (1 + value / 100)))
        else:
            limits.append(int(start * (1 - value / 100)))
    if not limits:
        return INT32_MAX if growing else 0
    return max(limits) if growing == (select == "Max") else min(limits)


def _replicas_changed_since(changes: Iterable[ScaleEvent], since_ns: int) -> int:
    return sum(change.replicas for change in changes if change.at_ns > since_ns)
