"""Rolling updates: the number of replicas for each ReplicaSet.

All functions compute numbers of replicas. Of each ReplicaSet, at most the desired number counts as
available: its surplus pods are about to be deleted, and must not allow another ReplicaSet to
shrink. Upstream achieves the same by waiting until the surplus pods are gone.

Source: kubernetes pkg/controller/deployment/rolling.go, sync.go,
util/deployment_util.go (ResolveFenceposts, NewRSNewReplicas, GetReplicaSetProportion).
"""

from collections.abc import Iterable, Sequence

import attrs

from kactors.api.objects import Object, field
from kactors.controllers.fields import scaled_value
from kactors.interpreter import classes


@classes.frozen
class SetCount:
    """The counts of one ReplicaSet.

    Attributes:
        created_ns: the creation time.
        replicas: the desired replicas.
        available: the available replicas in its status.
        max_replicas: the maximum size of the Deployment when this ReplicaSet was last scaled; 0 if
            unknown.
    """

    name: str
    created_ns: int
    replicas: int
    available: int
    max_replicas: int = 0

    @property
    def surely_available(self) -> int:
        """The number of pods that remain available while the ReplicaSet is being scaled."""
        return min(self.available, self.replicas)

    def with_replicas(self, replicas: int) -> "SetCount":
        """Return a copy with another number of replicas."""
        return attrs.evolve(self, replicas=replicas)


@classes.frozen
class Limits:
    """The desired replicas of a Deployment, with the maximum surge and unavailability."""

    desired: int
    max_surge: int
    max_unavailable: int

    @property
    def most(self) -> int:
        """The maximum number of pods."""
        return self.desired + self.max_surge

    @property
    def least_available(self) -> int:
        """The minimum number of available pods."""
        return self.desired - self.max_unavailable


def limits_of(deployment: Object) -> Limits:
    """Return the limits of a Deployment; surge and unavailability are 0 unless it rolls.

    Raises:
        MalformedPercentage: a limit is neither a number nor a percentage.
    """
    desired: int = field(deployment, "spec", "replicas", default=1)
    strategy = field(deployment, "spec", "strategy", default={})
    if strategy.get("type", "RollingUpdate") != "RollingUpdate":
        return Limits(desired, 0, 0)
    rolling = strategy.get("rollingUpdate") or {}
    surge = scaled_value(rolling.get("maxSurge", "25%"), desired, round_up=True)
    unavailable = scaled_value(rolling.get("maxUnavailable", "25%"), desired, round_up=False)
    if surge == 0 and unavailable == 0:
        # Validation forbids zeros, but percentages may come to none; nothing could move then.
        unavailable = 1
    return Limits(desired, surge, min(unavailable, desired))


def total(sets: Iterable[SetCount]) -> int:
    """Return the total number of desired replicas."""
    return sum(replica_set.replicas for replica_set in sets)


def new_set_replicas(limits: Limits, new: SetCount, olds: Sequence[SetCount]) -> int:
    """Return the number of replicas for the new ReplicaSet."""
    if new.replicas >= limits.desired:
        return limits.desired
    room = limits.most - total(olds) - new.replicas
    return new.replicas + max(0, min(room, limits.desired - new.replicas))


def old_sets_replicas(limits: Limits, new: SetCount, olds: Sequence[SetCount]) -> dict[str, int]:
    """Return the old ReplicaSets to scale down, with their new number of replicas.

    Unavailable replicas are removed first, because that does not reduce availability; then
    available ones, from the oldest ReplicaSet on, down to the required minimum.
    """
    # What the new one lacks counts as if it were needed: old pods must not go for pods that may
    # never come up.
    lacking = new.replicas - new.surely_available
    spare = total(olds) + new.replicas - limits.least_available - lacking
    if spare <= 0:
        return {}
    sets = {old.name: old for old in sorted(olds, key=lambda replica_set: replica_set.created_ns)}
    for name, old in sets.items():
        count = min(spare, old.replicas - old.surely_available)
        sets[name] = old.with_replicas(old.replicas - count)
        spare -= count
    available = sum(replica_set.surely_available for replica_set in (*olds, new))
    spare = available - limits.least_available
    for name, old in sets.items():
        count = max(0, min(spare, old.replicas))
        sets[name] = old.with_replicas(old.replicas - count)
        spare -= count
    return {
        old.name: sets[old.name].replicas for old in olds if sets[old.name].replicas != old.replicas
    }


def proportional_replicas(
    limits: Limits, sets: Sequence[SetCount], status_replicas: int
) -> dict[str, int]:
    """Return the replicas of each active ReplicaSet after the Deployment was scaled.

    During an update each ReplicaSet gets a share in proportion to its size; the largest gets the
    rest from rounding.

    Args:
        limits: the new limits.
        sets: the ReplicaSets with replicas.
        status_replicas: the replicas in the Deployment's status, for ReplicaSets without
            ``max_replicas``.
    """
    allowed = limits.most if limits.desired > 0 else 0
    to_add = allowed - total(sets)
    newest_first = to_add > 0
    ordered = sorted(
        sets,
        key=lambda candidate: (
            -candidate.replicas,
            -candidate.created_ns if newest_first else candidate.created_ns,
        ),
    )
    sizes: dict[str, int] = {}
    added = 0
    for replica_set in ordered:
        share = _share(limits, replica_set, status_replicas, to_add - added) if to_add else 0
        sizes[replica_set.name] = replica_set.replicas + share
        added += share
    if ordered:
        largest = ordered[0].name
        sizes[largest] = max(0, sizes[largest] + to_add - added)
    return sizes


def _share(limits: Limits, replica_set: SetCount, status_replicas: int, left: int) -> int:
    """Return the change of one ReplicaSet's replicas, out of ``left`` to distribute."""
    if replica_set.replicas == 0 or left == 0:
        return 0
    if limits.desired == 0:
        return max(-replica_set.replicas, left) if left < 0 else 0
    before = replica_set.max_replicas or status_replicas
    if before == 0:
        return 0
    size = (2 * replica_set.replicas * limits.most + before) // (
        2 * before
    )  # rounded to the nearest
    change = size - replica_set.replicas
    return min(change, left) if left > 0 else max(change, left)
