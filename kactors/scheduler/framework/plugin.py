"""The extension points: the interfaces that plugins implement.

A plugin is a class that inherits one base class for each extension point that it implements. If a
method may return a `Status`, None means success. The extension points are:

=============  ==========================================================================
PreEnqueue     may keep a pod out of the active queue
QueueSort      orders the active queue; one plugin for all profiles
PreFilter      prepares, may restrict the nodes; Skip leaves out this plugin's Filter
Filter         decides for one node whether the pod may run there
PostFilter     runs when no node passed: makes room, if it can
PreScore       prepares; Skip leaves out this plugin's Score
Score          0 to 100 for one node, or any number if there is a normalisation
Reserve        notes what the pod will use; is undone in the reverse order
Permit         approves, rejects, or lets the pod wait
PreBind, Bind  answer with effects: what must be done outside before the pod is bound
PostBind       is called after the pod is bound
=============  ==========================================================================

Plugins never wait: PreBind and Bind return effects, see `kactors.scheduler.effects`.

Source: kubernetes staging/src/k8s.io/kube-scheduler/framework/interface.go.
"""

import abc
import enum
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any, ClassVar

import attrs

from kactors.interpreter import classes
from kactors.scheduler.framework.cluster_event import (
    Action,
    ClusterEvent,
    EventResource,
    Hint,
    PluginEvent,
)
from kactors.scheduler.framework.cycle_state import CycleState
from kactors.scheduler.node_info import NodeInfo
from kactors.scheduler.pod_info import PodInfo
lazy from kactors.scheduler.effects import Effect
lazy from kactors.scheduler.queue.nominator import QueuedPod

# The answers of plugins: success is ``None``, everything else is a `Status`.
#
# Source: kubernetes staging/src/k8s.io/kube-scheduler/framework/interface.go (``Code``,
# ``Status``).


class Code(enum.IntEnum):
    """Status codes, in upstream's order."""

    SUCCESS = 0
    ERROR = 1
    UNSCHEDULABLE = 2
    UNSCHEDULABLE_AND_UNRESOLVABLE = 3
    WAIT = 4
    SKIP = 5
    PENDING = 6


@classes.frozen
class Status:
    """The result of a plugin, other than success.

    Attributes:
        code: the kind of result.
        reasons: human-readable reasons, one sentence each.
        plugin: the name of the plugin; set by the framework if it is empty.
    """

    code: Code
    reasons: tuple[str, ...] = ()
    plugin: str = ""

    @property
    def rejected(self) -> bool:
        """Return whether the status is a rejection, not an error."""
        return self.code in _REJECTIONS

    @property
    def message(self) -> str:
        """The reasons in one line."""
        return ", ".join(self.reasons)

    def named(self, plugin: str) -> "Status":
        """Return this status with the name of the plugin that returned it."""
        return self if self.plugin else attrs.evolve(self, plugin=plugin)


_REJECTIONS = (Code.UNSCHEDULABLE, Code.UNSCHEDULABLE_AND_UNRESOLVABLE, Code.PENDING)


class NodeStatuses:
    """The rejection of each node.

    Nodes that no filter has checked share one status, as in upstream's ``NodeToStatus``: a
    pre-filter that selects a few nodes need not write thousands of entries.
    """

    def __init__(self, absent: Status | None = None) -> None:
        self.absent = absent or _ABSENT
        self._statuses: dict[str, Status] = {}
        self._counts: dict[Status, int] | None = None

    def __len__(self) -> int:
        """Count the nodes that have a status of their own."""
        return len(self._statuses)

    def __contains__(self, node: object) -> bool:
        """Return whether a node has a status of its own."""
        return node in self._statuses

    def __iter__(self) -> Iterator[tuple[str, Status]]:
        """Yield node and status, in the order in which they were refused."""
        return iter(self._statuses.items())

    def get(self, node: str) -> Status:
        """Return the status of a node; by default the common status of absent nodes."""
        return self._statuses.get(node, self.absent)

    def set(self, node: str, status: Status) -> None:
        """Set the status of a node."""
        if self._counts is not None:
            before = self._statuses.get(node)
            if before is status:
                return
            self._adjust_count(before, -1)
            self._adjust_count(status, 1)
        self._statuses[node] = status

    def update(self, statuses: Mapping[str, Status]) -> None:
        """Set many statuses; most of them are the same object."""
        if self._counts is not None:
            for node in statuses.keys() & self._statuses.keys():
                self._adjust_count(self._statuses[node], -1)
            objects = dict(zip(map(id, statuses.values()), statuses.values(), strict=True))
            for key, count in Counter(map(id, statuses.values())).items():
                self._adjust_count(objects[key], count)
        self._statuses.update(statuses)

    def discard(self, node: str) -> None:
        """Remove the status of a node; no error if it has none."""
        before = self._statuses.pop(node, None)
        if self._counts is not None:
            self._adjust_count(before, -1)

    def counts(self) -> Mapping[Status, int]:
        """Return the number of nodes for each status."""
        if self._counts is None:
            self._counts = {}
            known, self._statuses = self._statuses, {}
            self.update(known)
        return self._counts

    def with_code(self, code: Code, nodes: Iterable[str]) -> frozenset[str]:
        """Return those of the nodes whose status has a code."""
        if self.absent.code is code:
            others = {name for name, status in self._statuses.items() if status.code is not code}
            return frozenset(nodes) - others
        if all(count.code is not code for count in self.counts()):
            return frozenset()
        return frozenset([name for name, status in self._statuses.items() if status.code is code])

    def copy(self) -> "NodeStatuses":
        """Return a copy that can be changed independently."""
        other = NodeStatuses(self.absent)
        other._statuses = self._statuses.copy()
        other._counts = dict(self.counts())
        return other

    def _adjust_count(self, status: Status | None, change: int) -> None:
        assert self._counts is not None, "they are counted from the first question on"
        if status is not None:
            count = self._counts.get(status, 0) + change
            if count:
                self._counts[status] = count
            else:
                del self._counts[status]


_ABSENT = Status(Code.UNSCHEDULABLE_AND_UNRESOLVABLE)


MAX_NODE_SCORE = 100


class Plugin(abc.ABC):
    """A plugin of the scheduling framework."""

    name: ClassVar[str]
    #: True if Reserve and PreBind act only on what PreFilter has written: they are not called for
    #: pods for which no plugin wrote anything, which is most of them.
    needs_state: ClassVar[bool] = False

    def events_to_register(self) -> Sequence[PluginEvent]:
        """Return the events that may make a pod schedulable that this plugin rejected.

        By default these are all events, as for upstream's plugins without ``EnqueueExtensions``.
        """
        every_event = ClusterEvent(EventResource.WILDCARD, ~Action(0))
        if isinstance(self, ReservePlugin | PermitPlugin):
            return (PluginEvent(every_event, _unless_taken_back),)
        rejects = isinstance(self, PreEnqueuePlugin | PreFilterPlugin | FilterPlugin)
        return (PluginEvent(every_event),) if rejects else ()


def _unless_taken_back(_pod: PodInfo, old: object, new: object) -> Hint:
    """Skip the removal of a pod that was never bound, or rejected pods would wake each other."""
    if new is None and isinstance(old, PodInfo) and old.node_name:
        return Hint.QUEUE if old.pod["spec"].get("nodeName") else Hint.SKIP
    return Hint.QUEUE


class PreEnqueuePlugin(Plugin):
    """Keeps pods out of the active queue until they are ready."""

    @abc.abstractmethod
    def pre_enqueue(self, pod: PodInfo, /) -> Status | None:
        """Return why the pod must not enter the active queue yet; None if it may."""


class QueueSortPlugin(Plugin):
    """A plugin that orders the queue of pods."""

    @abc.abstractmethod
    def sort_key(self, queued: "QueuedPod", /) -> tuple[Any, ...]:
        """Return the sorting key of a pod; the smallest comes first."""


@classes.frozen
class NodeRestriction:
    """The result of a PreFilter that restricts the feasible nodes.

    Attributes:
        names: no other node needs to be looked at.
        plugins: the names of the plugins with this result; filled in by the framework.
    """

    names: frozenset[str]
    plugins: tuple[str, ...] = ()


class PreFilterPlugin(Plugin):
    """A plugin that prepares data for its filter, once for each pod."""

    @abc.abstractmethod
    def pre_filter(
        self, state: CycleState, pod: PodInfo, nodes: Sequence[NodeInfo], /
    ) -> NodeRestriction | Status | None:
        """Prepare; may restrict the nodes, reject the pod, or skip this plugin's filter."""

    def add_pod(self, state: CycleState, pod: PodInfo, added: PodInfo, node: NodeInfo, /) -> None:
        """Change the state as if ``added`` were on the node as well."""

    def remove_pod(
        self, state: CycleState, pod: PodInfo, removed: PodInfo, node: NodeInfo, /
    ) -> None:
        """Change the state as if ``removed`` were not on the node."""


class FilterPlugin(Plugin):
    """A plugin that decides whether a pod can run on a node."""

    @abc.abstractmethod
    def filter(self, state: CycleState, pod: PodInfo, node: NodeInfo, /) -> Status | None:
        """Return why the pod cannot run on the node; None if it can."""


@classes.frozen
class PostFilterResult:
    """The result of a PostFilter plugin for a pod without a feasible node.

    Attributes:
        nominated_node: the node on which the pod will fit soon; an empty name removes a nomination,
            and None keeps it.
        effects: the necessary steps.
        message: what was done, or the reason if nothing was.
    """

    nominated_node: str | None
    effects: "tuple[Effect, ...]" = ()
    message: str = ""


class PostFilterPlugin(Plugin):
    """A plugin that can make an unschedulable pod schedulable, for example by preemption."""

    @abc.abstractmethod
    def post_filter(
        self, state: CycleState, pod: PodInfo, statuses: NodeStatuses, /
    ) -> PostFilterResult | Status:
        """Try to make the pod schedulable; return a status on an error, or if not applicable."""

    def post_filter_failed(self, uid: str, /) -> None:
        """Handle the failure of the effects that `post_filter` has returned for a pod."""


class PreScorePlugin(Plugin):
    """A plugin that prepares data for its scores, once for each pod."""

    @abc.abstractmethod
    def pre_score(
        self, state: CycleState, pod: PodInfo, nodes: Sequence[NodeInfo], /
    ) -> Status | None:
        """Prepare for the feasible nodes; the result may skip this plugin's scores."""


class ScorePlugin(Plugin):
    """A plugin that scores feasible nodes."""

    @abc.abstractmethod
    def score(self, state: CycleState, pod: PodInfo, node: NodeInfo, /) -> int:
        """Return 0 to 100, or any integer if `normalize_scores` is overridden."""

    def normalize_scores(
        self, _state: CycleState, _pod: PodInfo, _nodes: Sequence[NodeInfo], scores: list[int], /
    ) -> list[int]:
        """Return the scores of all feasible nodes, 0 to 100 each."""
        return scores


class ReservePlugin(Plugin):
    """A plugin that reserves resources for a pod before it is bound."""

    @abc.abstractmethod
    def reserve(self, state: CycleState, pod: PodInfo, node: str, /) -> Status | None:
        """Reserve resources; a returned status aborts the attempt."""

    @abc.abstractmethod
    def unreserve(self, state: CycleState, pod: PodInfo, node: str, /) -> None:
        """Undo `reserve`, even if that has failed or was never called."""

    def pod_left(self, pod: PodInfo, node: str, /) -> None:
        """Free what a bound pod has reserved, now that it has ended or was deleted.

        Upstream's plugins watch pods themselves for this. It is called for every pod that leaves
        a node, including those that another profile or an earlier scheduler has placed.
        """


@classes.frozen
class Wait:
    """The answer of a Permit plugin that needs more time.

    Attributes:
        timeout_ns: afterwards the pod is rejected.
    """

    timeout_ns: int


class PermitPlugin(Plugin):
    """A plugin that can delay or reject a pod before it is bound."""

    @abc.abstractmethod
    def permit(self, state: CycleState, pod: PodInfo, node: str, /) -> Status | Wait | None:
        """Return None to approve the pod, a `Wait` to delay it, or a status to reject it."""


class PreBindPlugin(Plugin):
    """A plugin that prepares the binding of a pod, for example its volumes."""

    @abc.abstractmethod
    def pre_bind(
        self, state: CycleState, pod: PodInfo, node: str, /
    ) -> "Sequence[Effect] | Status":
        """Return the effects to execute before the pod is bound."""


class BindPlugin(Plugin):
    """A plugin that binds a pod to its node."""

    @abc.abstractmethod
    def bind(self, state: CycleState, pod: PodInfo, node: str, /) -> "Sequence[Effect] | Status":
        """Return the effects that bind the pod; a Skip leaves it to the next plugin."""


class PostBindPlugin(Plugin):
    """A plugin that is called after a pod was bound."""

    @abc.abstractmethod
    def post_bind(self, state: CycleState, pod: PodInfo, node: str, /) -> None:
        """Handle the successful binding of a pod."""
