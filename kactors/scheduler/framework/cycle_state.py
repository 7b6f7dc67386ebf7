"""The state that plugins share during one attempt to schedule one pod.

Source: kubernetes pkg/scheduler/framework/cycle_state.go.
"""

import copy
from collections.abc import Callable
from typing import Any, Protocol

import attrs

from kactors.api.features import MINOR
from kactors.interpreter import classes
from kactors.runtime.random import Random
from kactors.scheduler.cache import Cache
from kactors.scheduler.cluster_view import ClusterView
from kactors.scheduler.errors import NoSuchStateError
from kactors.scheduler.node_info import ClusterSnapshot
from kactors.scheduler.pod_groups import PodGroups
from kactors.scheduler.queue.nominator import Nominator
lazy from kactors.scheduler.framework.framework import Framework
lazy from kactors.scheduler.framework.plugin import NodeStatuses
lazy from kactors.scheduler.plugins.default_preemption import DefaultPreemption
lazy from kactors.scheduler.plugins.inter_pod_affinity import AffinityFilterState
lazy from kactors.scheduler.plugins.pod_topology_spread import FilterState
lazy from kactors.scheduler.plugins.victims import Candidate
lazy from kactors.scheduler.pod_info import PodInfo


class Shortcut(Protocol):
    """Results that the algorithm has computed for all nodes, so that plugins need not do so."""

    def spread_state(self, pod: "PodInfo") -> "Callable[[], FilterState] | None":
        """Return a function for the state of PodTopologySpread; None without hard constraints."""

    def affinity_state(self, pod: "PodInfo") -> "Callable[[], AffinityFilterState] | None":
        """Return a function for the state of InterPodAffinity; None if no affinity applies."""

    def least_harm(
        self,
        plugin: "DefaultPreemption",
        state: "CycleState",
        pod: "PodInfo",
        statuses: "NodeStatuses",
    ) -> "Candidate | dict[str, int] | None":
        """Return the best candidate for preemption, or the number of unsuitable nodes by reason.

        None if each node has to be checked separately.
        """


class _LazyState:
    """A value that is computed when it is first read."""

    __slots__ = ("_cached", "_make")

    def __init__(self, make: Callable[[], Any]) -> None:
        self._make = make
        self._cached: Any = None

    def get(self) -> Any:
        if self._cached is None:
            self._cached = self._make()
        return self._cached

    def clone(self) -> "_LazyState":
        return _LazyState(lambda: self.get().clone())


class CycleState:
    """The data that plugins store during one scheduling cycle.

    Values that add_pod or remove_pod change must have a ``clone`` method, because preemption works
    on a copy of the state.

    Attributes:
        written: the values by key; do not change it.
        skip_filter: plugins whose PreFilter returned Skip.
        skip_score: plugins whose PreScore returned Skip.
        shortcut: the results of the vector implementation; None in the plain one.
    """

    __slots__ = ("shortcut", "skip_filter", "skip_score", "written")

    def __init__(self) -> None:
        self.written: dict[str, Any] = {}
        self.skip_filter: frozenset[str] = frozenset()
        self.skip_score: frozenset[str] = frozenset()
        self.shortcut: Shortcut | None = None

    def write(self, key: str, value: object) -> None:
        """Store a value, replacing one with the same key."""
        self.written[key] = value

    def write_later(self, key: str, make: Callable[[], object]) -> None:
        """Store a function that computes a value on first access; the value needs ``clone``."""
        self.written[key] = _LazyState(make)

    def read[S](self, key: str, kind: type[S]) -> S:
        """Return a stored value; raise an error if there is none.

        Raises:
            NoSuchStateError: no value was written for this key.
        """
        value = self.written.get(key)
        if value is None:
            raise NoSuchStateError(key)
        if isinstance(value, kind):
            return value
        if isinstance(value, _LazyState):
            value = self.written[key] = value.get()
        assert isinstance(value, kind), f"state {key!r} is a {type(value).__name__}"
        return value

    def find[S](self, key: str, kind: type[S]) -> S | None:
        """Return a stored value; None if there is none."""
        return self.read(key, kind) if key in self.written else None

    def clone(self) -> "CycleState":
        """Return a copy in which plugins can add and remove pods."""
        other = CycleState()
        other.skip_filter = self.skip_filter
        other.skip_score = self.skip_score
        other.shortcut = self.shortcut
        for key, value in self.written.items():
            clone = getattr(value, "clone", None)
            other.written[key] = copy.copy(value) if clone is None else clone()
        return other


@classes.define(eq=False, kw_only=True)
class Handle:
    """The interface of the scheduler for its plugins.

    Source: kubernetes staging/src/k8s.io/kube-scheduler/framework/interface.go (``Handle``).

    Attributes:
        cache: nodes and pods; plugins only read.
        view: other objects.
        chance: the stream for choices that upstream leaves to chance.
        framework: the profile that the plugin belongs to; set before the first cycle.
        groups: pods that are scheduled together.
        minor: the second number of the cluster's release.
    """

    cache: Cache
    view: ClusterView
    nominator: Nominator
    chance: Random
    framework: "Framework | None" = None
    groups: PodGroups = attrs.field(factory=PodGroups)
    minor: int = MINOR

    @property
    def snapshot(self) -> ClusterSnapshot:
        """The nodes at the beginning of the scheduling cycle."""
        return self.cache.snapshot()

    @property
    def profile(self) -> "Framework":
        """The profile that the plugin belongs to."""
        assert self.framework is not None, "a plugin asked for its profile while it was built"
        return self.framework
